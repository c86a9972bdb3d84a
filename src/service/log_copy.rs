//! `LogCopy`: what differs between a standalone server's log and a node's copy of a replicated log.

use std::ops::Range;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::bucket::evicted::Evicted;
use crate::log::{CommittedLog, Log, LogError, Offset};
use crate::service::{
    Append, Chunk, LogDetails, LogInfo, Meter, PendingAppend, ScanLimits, ServiceError,
};

pub(crate) type Reply<'a, T> = BoxFuture<'a, Result<T, ServiceError>>;

/// Work with an open log, for another thread.
pub(crate) type LogWork = Box<dyn FnOnce(&Log) -> Result<(), LogError> + Send>;

/// A server's copy of one log. Only [`LogHandle`](super::handle::LogHandle) calls it, and documents the methods that it
/// passes on. The defaults are those of a standalone server.
pub(crate) trait LogCopy: Send + Sync {
    fn info(&self) -> LogInfo;

    fn readable(&self) -> Range<Offset>;

    fn append_offset(&self) -> Offset;

    fn meter(&self) -> &Meter;

    /// The log's evicted records, if it has any. Never waits.
    fn evicted(&self) -> Result<Option<Evicted>, LogError>;

    fn first_lost(&self) -> Option<Offset> {
        None
    }

    fn submit_append(&self, append: Append) -> Reply<'_, PendingAppend>;

    fn truncate_before(&self, offset: Offset) -> Reply<'_, Offset>;

    fn wait_for(&self, offset: Offset) -> Reply<'_, ()>;

    /// Calls `work` with the open log, on a thread that may block.
    fn with_log(&self, work: LogWork) -> Reply<'_, ()>;

    /// Like [`LogCopy::with_log`], on the calling thread.
    fn blocking_with_log(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), ServiceError>;

    /// The details of the log's files, without regard to evicted records.
    fn details(&self) -> Reply<'_, LogDetails>;

    fn outcomes(&self) -> Reply<'_, Vec<u8>>;

    /// Returns a wait after which the end of this copy isn't stale. No wait is needed to read a record at `offset` that
    /// the copy has.
    fn read_barrier(&self, _offset: Option<Offset>) -> Option<Reply<'_, ()>> {
        None
    }

    /// Fetches a chunk that ends after `from` from a peer, if `error` means that this copy is unreadable.
    fn peer_copy<'a>(
        &'a self,
        _from: Offset,
        _limits: ScanLimits,
        _error: &'a ServiceError,
    ) -> BoxFuture<'a, Option<Chunk>> {
        Box::pin(async { None })
    }
}

impl dyn LogCopy + '_ {
    /// Like [`LogCopy::with_log`], for work that has a result.
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let (sender, result) = oneshot::channel();
        self.with_log(Box::new(move |log| work(log).map(|done| drop(sender.send(done))))).await?;
        result.await.map_err(|_| ServiceError::closed())
    }

    /// Like [`query`](Self::query), with the records that clients may see.
    pub(super) async fn with_records<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.query(move |log| work(&log.committed())).await
    }
}
