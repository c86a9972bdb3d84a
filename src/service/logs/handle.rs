//! `LogHandle`: any [`CommitLog`] as one type, so that handlers are compiled once for all logs.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::bucket::evicted::Attempt;
use super::cold_reads;
use super::reads::LocalCopy;
use crate::bucket::Access;
use crate::log::{FrameForm, Frames, LogError, LogId, MissingFiles, PackStatus, Scan, TimeRules};
use crate::service::{
    Append, Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, LogDetails, LogInfo, Meter,
    Offset, PendingAppend, Producer, Receipt, Record, ScanLimits, ServiceError,
};

/// A log of any kind. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogHandle {
    pub(crate) id: LogId,
    log: Arc<dyn AnyLog>,
    /// This server's copy of the log, unless the log is known only as a [`CommitLog`].
    copy: Option<Arc<dyn AnyCopy>>,
    /// Looks up the rules of the log's topic. A stream keeps its handle while they change.
    time_rules: Option<Arc<dyn Fn() -> TimeRules + Send + Sync>>,
}

impl LogHandle {
    pub(crate) fn new(id: LogId, log: Arc<impl CommitLog>) -> LogHandle {
        LogHandle { id, log, copy: None, time_rules: None }
    }

    /// A handle of a log whose files this server has.
    pub(crate) fn of_copy(id: LogId, log: Arc<impl CommitLog + LocalCopy>) -> LogHandle {
        LogHandle { copy: Some(Arc::clone(&log) as _), ..LogHandle::new(id, log) }
    }

    pub(super) fn with_time_rules(
        self,
        look_up: impl Fn() -> TimeRules + Send + Sync + 'static,
    ) -> LogHandle {
        LogHandle { time_rules: Some(Arc::new(look_up)), ..self }
    }

    /// The rules of the log's topic, as this server knows them now. Never waits.
    pub(crate) fn time_rules(&self) -> TimeRules {
        self.time_rules.as_ref().map(|look_up| look_up()).unwrap_or_default()
    }

    /// [`CommitLog::info`], and the append offset. That is beyond `next` only if a transaction holds back records, and
    /// never because of a concurrent append.
    pub(crate) fn info_and_end(&self) -> (LogInfo, Offset) {
        let end = self.append_offset();
        let info = self.info();
        let end = end.max(info.next);
        (info, end)
    }

    /// The offsets from the log's start to its stable offset. This costs less than all of [`CommitLog::info`].
    pub(crate) fn readable(&self) -> Range<Offset> {
        if let Some(copy) = &self.copy {
            return copy.readable();
        }
        let info = self.info();
        info.lowest..info.next
    }

    /// The meter for reads that bypass [`CommitLog::scan`].
    pub(crate) fn meter(&self) -> Meter {
        self.copy.as_ref().map(|copy| copy.meter().clone()).unwrap_or_default()
    }

    /// Calls `work` with a scan of this server's copy, which blocks the thread. Returns `None` if that fails. The caller
    /// then has to use [`CommitLog::scan`], which in a cluster confirms the bounds of the log and gets damaged records
    /// from a peer.
    pub(crate) fn blocking_scan<T>(
        &self,
        from: Offset,
        mut work: impl FnMut(Scan) -> Result<T, LogError>,
    ) -> Option<T> {
        let mut result = None;
        let mut work = |scan| work(scan).map(|output| result = Some(output));
        self.copy.as_ref()?.blocking_scan(from, &mut work).ok()?;
        result
    }

    /// Calls `work` with a scan of evicted records, and never waits for the bucket. Returns `None` if the record at
    /// `from` isn't evicted.
    pub(crate) async fn with_cold_scan<T: Send + 'static>(
        &self,
        from: Offset,
        work: impl FnOnce(Scan) -> Result<T, LogError> + Send + 'static,
    ) -> Result<Option<Attempt<T>>, ServiceError> {
        let Some(copy) = &self.copy else { return Ok(None) };
        let (sender, mut result) = oneshot::channel();
        let work = move |scan| work(scan).map(|output| drop(sender.send(output)));
        Ok(match copy.with_cold_scan(from, Box::new(work)).await? {
            Some(Attempt::Done(())) => result.try_recv().ok().map(Attempt::Done),
            Some(Attempt::Waiting(arrival)) => Some(Attempt::Waiting(arrival)),
            None => None,
        })
    }

    /// The first offset that can be read from this server's disk. Never waits.
    pub(crate) fn first_readable(&self) -> Offset {
        self.copy.as_ref().and_then(|copy| copy.first_local()).unwrap_or_else(|| self.info().lowest)
    }

    /// See [`LocalCopy::frames_as`]. A log without a copy has only expanded frames.
    pub(crate) fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> BoxFuture<'_, Result<Frames, ServiceError>> {
        match &self.copy {
            Some(copy) => copy.frames_as(range, form),
            None => self.log.frames(range),
        }
    }

    /// How far this server's copy is compacted.
    pub(super) async fn pack_status(&self) -> Result<PackStatus, ServiceError> {
        match &self.copy {
            Some(copy) => copy.pack_status().await,
            None => Ok(PackStatus::default()),
        }
    }

    /// See [`LocalCopy::missing_files`].
    pub(crate) async fn missing_files(&self) -> Result<MissingFiles, ServiceError> {
        match &self.copy {
            Some(copy) => copy.missing_files().await,
            None => Ok(MissingFiles::default()),
        }
    }

    /// Whether this server's disk has the record at `offset`, and it is intact.
    pub(super) async fn is_intact_at(&self, offset: Offset) -> Result<bool, ServiceError> {
        match &self.copy {
            Some(copy) if offset >= self.first_readable() => {
                Ok(!copy.is_damaged_at(offset).await?)
            }
            _ => Ok(false),
        }
    }

    /// See [`LocalCopy::first_lost`].
    pub(crate) fn first_lost(&self) -> Option<Offset> {
        self.copy.as_ref()?.first_lost()
    }

    /// See [`LocalCopy::submit_append`]. A log without a copy is the default one, which has the server's limit.
    pub(crate) fn submit_append(
        &self,
        append: Append,
    ) -> BoxFuture<'_, Result<PendingAppend, ServiceError>> {
        match (&self.copy, append.producer) {
            (Some(copy), _) => copy.submit_append(append),
            (None, Some((claim, _))) => self.log.submit_as(append.into_batch(), Producer { claim }),
            (None, None) => self.log.submit(append.into_batch()),
        }
    }

    /// Looks for an earlier attempt that has stored these records, and never appends them.
    pub(super) async fn find_stored(
        &self,
        append: Append,
    ) -> Result<Option<Receipt>, ServiceError> {
        if append.producer.is_none() || self.copy.is_none() {
            return Ok(None);
        }
        let pending = self.submit_append(append.into_duplicate_probe()).await?;
        match pending.receipt().await {
            Err(
                ServiceError::OffsetMismatch { .. }
                | ServiceError::BatchTooLarge { .. }
                | ServiceError::ReservedType { .. }
                | ServiceError::TimestampAhead { .. }
                | ServiceError::Failed(LogError::KeyRequired { .. } | LogError::Producer(_)),
            ) => Ok(None),
            // After any other error, such as a lost leader, the records may be stored all the same.
            result => result.map(Some),
        }
    }
}

impl Deref for LogHandle {
    type Target = dyn AnyLog;

    fn deref(&self) -> &Self::Target {
        &*self.log
    }
}

impl fmt::Debug for LogHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogHandle")
    }
}

type ScanWork = Box<dyn FnOnce(Scan) -> Result<(), LogError> + Send>;

/// [`LocalCopy`] as a trait object, for what handlers need beyond [`CommitLog`].
trait AnyCopy: Send + Sync {
    fn submit_append(&self, append: Append) -> BoxFuture<'_, Result<PendingAppend, ServiceError>>;

    fn meter(&self) -> &Meter;

    fn readable(&self) -> Range<Offset>;

    fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> BoxFuture<'_, Result<Frames, ServiceError>>;

    fn blocking_scan(
        &self,
        from: Offset,
        work: &mut dyn FnMut(Scan) -> Result<(), LogError>,
    ) -> Result<(), ServiceError>;

    /// `None` if the log has no evicted records.
    fn first_local(&self) -> Option<Offset>;

    fn first_lost(&self) -> Option<Offset>;

    fn is_damaged_at(&self, offset: Offset) -> BoxFuture<'_, Result<bool, ServiceError>>;

    fn missing_files(&self) -> BoxFuture<'_, Result<MissingFiles, ServiceError>>;

    fn pack_status(&self) -> BoxFuture<'_, Result<PackStatus, ServiceError>>;

    fn with_cold_scan(
        &self,
        from: Offset,
        work: ScanWork,
    ) -> BoxFuture<'_, Result<Option<Attempt<()>>, ServiceError>>;
}

impl<L: LocalCopy + Send> AnyCopy for L {
    fn submit_append(&self, append: Append) -> BoxFuture<'_, Result<PendingAppend, ServiceError>> {
        Box::pin(LocalCopy::submit_append(self, append))
    }

    fn meter(&self) -> &Meter {
        LocalCopy::meter(self)
    }

    fn readable(&self) -> Range<Offset> {
        LocalCopy::readable(self)
    }

    fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> BoxFuture<'_, Result<Frames, ServiceError>> {
        Box::pin(LocalCopy::frames_as(self, range, form))
    }

    fn blocking_scan(
        &self,
        from: Offset,
        work: &mut dyn FnMut(Scan) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        self.blocking_with_records(|log| work(log.scan(from)?))
    }

    fn first_local(&self) -> Option<Offset> {
        Some(self.evicted().ok()??.offsets.end)
    }

    fn first_lost(&self) -> Option<Offset> {
        LocalCopy::first_lost(self)
    }

    fn is_damaged_at(&self, offset: Offset) -> BoxFuture<'_, Result<bool, ServiceError>> {
        Box::pin(self.with_records(move |log| log.is_damaged_at(offset)))
    }

    fn missing_files(&self) -> BoxFuture<'_, Result<MissingFiles, ServiceError>> {
        Box::pin(LocalCopy::missing_files(self))
    }

    fn pack_status(&self) -> BoxFuture<'_, Result<PackStatus, ServiceError>> {
        Box::pin(self.with_records(|log| Ok(log.pack_status())))
    }

    fn with_cold_scan(
        &self,
        from: Offset,
        work: ScanWork,
    ) -> BoxFuture<'_, Result<Option<Attempt<()>>, ServiceError>> {
        Box::pin(cold_reads::attempt(self, (from, Access::Sequential), move |pack| {
            work(pack.scan(from)?)
        }))
    }
}

/// Declares the methods of [`CommitLog`] with boxed futures, and forwards them. One list serves both, so none can fall
/// back to a default.
macro_rules! any_log {
    (
        $(fn $now:ident() -> $value:ty;)*
        $(async fn $later:ident($($argument:ident: $kind:ty),*) -> $output:ty;)*
    ) => {
        /// [`CommitLog`] as a trait object.
        pub(crate) trait AnyLog: Send + Sync {
            $(fn $now(&self) -> $value;)*
            $(fn $later(&self, $($argument: $kind),*) -> BoxFuture<'_, $output>;)*
        }

        impl<L: CommitLog> AnyLog for L {
            $(fn $now(&self) -> $value {
                CommitLog::$now(self)
            })*
            $(fn $later(&self, $($argument: $kind),*) -> BoxFuture<'_, $output> {
                Box::pin(CommitLog::$later(self, $($argument),*))
            })*
        }
    };
}

any_log! {
    fn info() -> LogInfo;
    fn append_offset() -> Offset;
    fn unready() -> Option<ServiceError>;
    fn starting() -> Option<ServiceError>;
    fn cluster() -> Option<ClusterInfo>;
    fn is_replicated() -> bool;
    async fn submit(batch: Batch) -> Result<PendingAppend, ServiceError>;
    async fn submit_as(batch: Batch, producer: Producer) -> Result<PendingAppend, ServiceError>;
    async fn read(offset: Offset) -> Result<Record, ServiceError>;
    async fn scan(from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError>;
    async fn frames(range: Range<Offset>) -> Result<Frames, ServiceError>;
    async fn saved_producers() -> Result<Vec<u8>, ServiceError>;
    async fn outcomes() -> Result<Vec<u8>, ServiceError>;
    async fn wait_for(offset: Offset) -> Result<(), ServiceError>;
    async fn offset_at_time(timestamp_us: u64) -> Result<Offset, ServiceError>;
    async fn truncate_before(offset: Offset) -> Result<Offset, ServiceError>;
    async fn latest_info() -> Result<LogInfo, ServiceError>;
    async fn details() -> Result<LogDetails, ServiceError>;
    async fn change_cluster(change: ClusterChange) -> Result<(), String>;
    async fn refused() -> ServiceError;
    async fn ready() -> ();
    async fn opened() -> ();
}
