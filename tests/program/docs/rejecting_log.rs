//! A log that rejects every call with one error.

use proglog::log::DEFAULT_MAX_RECORD_BYTES;
use proglog::service::{
    Batch, Chunk, CommitLog, Durability, LogDetails, LogInfo, Offset, PendingAppend, Record,
    ScanLimits, ServiceError,
};

/// The error of every call.
pub(crate) struct RejectingLog(pub(crate) ServiceError);

impl CommitLog for RejectingLog {
    async fn submit(&self, _: Batch) -> Result<PendingAppend, ServiceError> {
        Err(self.0.clone())
    }

    async fn read(&self, _: Offset) -> Result<Record, ServiceError> {
        Err(self.0.clone())
    }

    async fn scan(&self, _: Offset, _: ScanLimits) -> Result<Chunk, ServiceError> {
        Err(self.0.clone())
    }

    async fn wait_for(&self, _: Offset) -> Result<(), ServiceError> {
        Err(self.0.clone())
    }

    async fn offset_at_time(&self, _: u64) -> Result<Offset, ServiceError> {
        Err(self.0.clone())
    }

    async fn truncate_before(&self, _: Offset) -> Result<Offset, ServiceError> {
        Err(self.0.clone())
    }

    async fn refused(&self) -> ServiceError {
        std::future::pending().await
    }

    async fn ready(&self) {}

    fn info(&self) -> LogInfo {
        LogInfo {
            lowest: Offset(0),
            next: Offset(0),
            committed: Offset(0),
            durability: Durability::Os,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            refusal: None,
            disk: None,
        }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        Err(self.0.clone())
    }
}
