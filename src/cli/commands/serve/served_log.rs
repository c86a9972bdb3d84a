//! The log that `serve` offers: standalone or replicated.

use crate::cluster::{ClusterLog, Node};
use crate::service::{
    Batch, Chunk, ClusterChange, ClusterInfo, CommitLog, LocalLog, LogDetails, LogInfo, Offset,
    PendingAppend, Record, ScanLimits, ServiceError,
};

/// One type for both, so that the servers are compiled once.
pub(super) enum ServedLog {
    Local(Box<LocalLog>),
    Cluster(Box<Node>),
}

/// Calls a method of whichever log it is.
macro_rules! call {
    ($self:ident, $log:ident => $call:expr) => {
        match $self {
            ServedLog::Local($log) => $call,
            ServedLog::Cluster(node) => {
                let $log: &ClusterLog = node.log_ref();
                $call
            }
        }
    };
}

impl ServedLog {
    /// Finishes the appends that were accepted, and closes the log.
    pub(super) async fn close(&self) -> Result<(), ServiceError> {
        call!(self, log => log.close().await)
    }
}

impl CommitLog for ServedLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        call!(self, log => log.submit(batch).await)
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        call!(self, log => log.read(offset).await)
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        call!(self, log => log.scan(from, limits).await)
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        call!(self, log => log.wait_for(offset).await)
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        call!(self, log => log.offset_at_time(timestamp_us).await)
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        call!(self, log => log.truncate_before(offset).await)
    }

    fn unready(&self) -> Option<ServiceError> {
        call!(self, log => log.unready())
    }

    async fn refused(&self) -> ServiceError {
        call!(self, log => log.refused().await)
    }

    async fn ready(&self) {
        call!(self, log => log.ready().await)
    }

    fn info(&self) -> LogInfo {
        call!(self, log => log.info())
    }

    async fn latest_info(&self) -> Result<LogInfo, ServiceError> {
        call!(self, log => log.latest_info().await)
    }

    fn cluster(&self) -> Option<ClusterInfo> {
        call!(self, log => log.cluster())
    }

    async fn change_cluster(&self, change: ClusterChange) -> Result<(), String> {
        call!(self, log => log.change_cluster(change).await)
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        call!(self, log => log.details().await)
    }
}
