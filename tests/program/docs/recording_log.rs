//! A log that stores nothing, and hands what it is asked for to the test.

use proglog::log::DEFAULT_MAX_RECORD_BYTES;
use proglog::service::{
    AppendAnswer, Batch, Chunk, CommitLog, Durability, LogDetails, LogInfo, Offset, PendingAppend,
    Record, ScanLimits, ServiceError,
};
use tokio::sync::mpsc::UnboundedSender;

/// What a server asks of its log.
pub(crate) enum Asked {
    /// The test has to respond to it.
    Append(Batch, AppendAnswer),
    /// It has failed.
    Scan(ScanLimits),
}

pub(crate) struct RecordingLog(pub(crate) UnboundedSender<Asked>);

impl CommitLog for RecordingLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        let (response, pending) = PendingAppend::new();
        let _ = self.0.send(Asked::Append(batch, response));
        Ok(pending)
    }

    async fn read(&self, _: Offset) -> Result<Record, ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn scan(&self, _: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        let _ = self.0.send(Asked::Scan(limits));
        Err(ServiceError::Closed)
    }

    async fn wait_for(&self, _: Offset) -> Result<(), ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn offset_at_time(&self, _: u64) -> Result<Offset, ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn truncate_before(&self, _: Offset) -> Result<Offset, ServiceError> {
        Err(ServiceError::Closed)
    }

    async fn refused(&self) -> ServiceError {
        std::future::pending().await
    }

    async fn ready(&self) {}

    fn info(&self) -> LogInfo {
        LogInfo {
            lowest: Offset(0),
            next: Offset(1),
            committed: Offset(0),
            durability: Durability::Os,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            refusal: None,
            disk: None,
        }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        Err(ServiceError::Closed)
    }
}
