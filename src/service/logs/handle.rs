//! `LogHandle`: any [`CommitLog`] as one type, so that handlers are compiled once for all logs.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::log::{Frames, LogId, TimeRules};
use crate::service::{
    Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, LogDetails, LogInfo, Offset,
    PendingAppend, Producer, Record, ScanLimits, ServiceError,
};

/// A log of any kind. Cheap to clone.
#[derive(Clone)]
pub(crate) struct LogHandle {
    pub(crate) id: LogId,
    log: Arc<dyn AnyLog>,
    /// Looks up the rules of the log's topic. A stream keeps its handle while they change.
    time_rules: Option<Arc<dyn Fn() -> TimeRules + Send + Sync>>,
}

impl LogHandle {
    pub(crate) fn new(id: LogId, log: Arc<impl CommitLog>) -> LogHandle {
        LogHandle { id, log, time_rules: None }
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

    /// Submits a batch, which is idempotent if it has a producer.
    pub(crate) fn submit_by(
        &self,
        batch: Batch,
        producer: Option<Producer>,
    ) -> BoxFuture<'_, Result<PendingAppend, ServiceError>> {
        match producer {
            Some(producer) => self.log.submit_as(batch, producer),
            None => self.log.submit(batch),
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
