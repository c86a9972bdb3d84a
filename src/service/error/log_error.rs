//! Converts between the log's errors and the service's. The log's error has the message and the numbers.

use super::ServiceError;
use crate::log::{CatalogError, LogError, TransactionError};

impl From<LogError> for ServiceError {
    fn from(error: LogError) -> ServiceError {
        match error {
            LogError::OutOfRange { offset, lowest, next } => {
                ServiceError::OutOfRange { offset, lowest, next }
            }
            LogError::Corrupt(corruption) => ServiceError::Corrupt(corruption),
            LogError::Lost { offset } => ServiceError::Lost { offset },
            LogError::InUse { .. } => ServiceError::InUse(error),
            LogError::OffsetMismatch { expected, next } => {
                ServiceError::OffsetMismatch { expected, next }
            }
            LogError::RecordTooLarge { bytes, max } => ServiceError::RecordTooLarge { bytes, max },
            LogError::BatchTooLarge { bytes, max } => ServiceError::BatchTooLarge { bytes, max },
            LogError::ReservedType { record_type } => ServiceError::ReservedType { record_type },
            LogError::EmptyBatch => ServiceError::EmptyBatch,
            // After the disk was full, the log rejects appends with `Failed`. Callers have to see the cause, because
            // this failure clears once there is free space, without reopening the log.
            LogError::Failed { cause } if cause.is_full_disk() => {
                ServiceError::DiskFull(*cause)
            }
            // All of these stop appends until an operator has acted.
            LogError::Failed { .. }
            // This one isn't `Damaged`, because a backup would then take its complete copy for an incomplete one.
            | LogError::StoreLost { .. }
            | LogError::NoOffsetsLeft { .. }
            | LogError::MemberDamaged { .. }
            | LogError::NodeDamaged { .. }
            | LogError::EntryMissing { .. }
            | LogError::ClusterMember { .. }
            | LogError::NewerFormat { .. }
            | LogError::Removed
            | LogError::TakesNoPart { .. }
            // The service has no variants of its own for these.
            | LogError::Catalog(_)
            | LogError::Producer(_)
            | LogError::KeyRequired { .. }
            | LogError::Compacted { .. }
            | LogError::Aborted { .. }
            | LogError::BucketDamaged { .. }
| LogError::BucketRejected { .. }
| LogError::UpgradeNeeded
// These are transient.
| LogError::BucketUnavailable { .. }
            | LogError::WaitsForCluster { .. }
            | LogError::NoLeader
            | LogError::DiskHangs { .. }
            | LogError::CatchingUp => ServiceError::Failed(error),
            LogError::Closed => ServiceError::Closed,
            LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => {
                ServiceError::Damaged(error)
            }
            LogError::DiskFull { .. } => ServiceError::DiskFull(error),
            LogError::Io { .. } => ServiceError::Io(error),
            // No call of the service returns these. They come from opening a log, reading it while another process
            // writes, truncating the tail, repairing, and from Raft entries.
            LogError::Committed { .. }
            | LogError::NoSuchLog { .. }
            | LogError::DanglingLink { .. }
            | LogError::Replaced { .. }
            | LogError::Evicted { .. }
            | LogError::NoSuchSegment { .. }
            | LogError::NotADirectory { .. }
            | LogError::GapTooWide { .. }
            | LogError::Config(_)
            | LogError::Migrated { .. }
            | LogError::NotAMember { .. }
            | LogError::HasRecords { .. }
            | LogError::EntryRefused { .. }
            | LogError::NoSuchEntry { .. }
            // A panic of the storage thread ends the process, so no caller ever gets this one.
            | LogError::Panicked => ServiceError::Internal { message: error.to_string() },
        }
    }
}

impl From<TransactionError> for ServiceError {
    fn from(error: TransactionError) -> ServiceError {
        LogError::from(error).into()
    }
}

impl ServiceError {
    /// The error of the log that has the same fields, if there is one.
    pub(super) fn to_log_error(&self) -> Option<LogError> {
        Some(match *self {
            ServiceError::OutOfRange { offset, lowest, next } => {
                LogError::OutOfRange { offset, lowest, next }
            }
            ServiceError::Corrupt(ref corruption) => LogError::Corrupt(corruption.clone()),
            ServiceError::Lost { offset } => LogError::Lost { offset },
            ServiceError::OffsetMismatch { expected, next } => {
                LogError::OffsetMismatch { expected, next }
            }
            ServiceError::RecordTooLarge { bytes, max } => LogError::RecordTooLarge { bytes, max },
            ServiceError::BatchTooLarge { bytes, max } => LogError::BatchTooLarge { bytes, max },
            ServiceError::ReservedType { record_type } => LogError::ReservedType { record_type },
            ServiceError::EmptyBatch => LogError::EmptyBatch,
            ServiceError::Closed => LogError::Closed,
            ServiceError::Failed(
                ref error @ (LogError::Catalog(_)
                | LogError::Producer(_)
                | LogError::KeyRequired { .. }
                | LogError::Compacted { .. }
                | LogError::Aborted { .. }),
            ) => error.clone(),
            _ => return None,
        })
    }

    /// Why a request about a transaction was rejected, if that is this error.
    pub(crate) const fn transaction_error(&self) -> Option<&TransactionError> {
        match self {
            ServiceError::Failed(LogError::Catalog(CatalogError::Transaction(error))) => {
                Some(error)
            }
            _ => None,
        }
    }

    /// The message of the log's error that has the same fields.
    pub(super) fn message_of_log(&self) -> String {
        self.to_log_error().map_or_else(String::new, |error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;
    use crate::log::{CorruptReason, Corruption, Offset, Position};

    fn disk_full() -> LogError {
        let source = Arc::new(io::Error::from(io::ErrorKind::StorageFull));
        LogError::DiskFull { action: "write to", path: "0.store".into(), source }
    }

    #[test]
    fn every_append_after_a_full_disk_says_so() {
        assert_eq!(ServiceError::from(disk_full()).code(), "disk_full");
        let later = LogError::Failed { cause: Box::new(disk_full()) };
        assert_eq!(ServiceError::from(later).code(), "disk_full");
        let other = LogError::Failed { cause: Box::new(LogError::Closed) };
        assert_eq!(ServiceError::from(other).code(), "failed");
    }

    #[test]
    fn what_the_log_rejects_has_its_code_and_its_message() {
        let offset = Offset(2);
        let next = Offset(5);
        let corruption = Corruption {
            segment: Offset(0),
            offset,
            position: Position(7),
            reason: CorruptReason::BadLength { length: 0 },
            path: "0.store".into(),
        };
        let source = Arc::new(io::Error::from(io::ErrorKind::PermissionDenied));
        for error in [
            LogError::OutOfRange { offset: Offset(9), lowest: offset, next },
            LogError::Lost { offset },
            LogError::InUse { dir: "data".into() },
            LogError::OffsetMismatch { expected: offset, next },
            LogError::RecordTooLarge { bytes: 7, max: 5 },
            LogError::BatchTooLarge { bytes: 7, max: 5 },
            LogError::ReservedType { record_type: 1 },
            LogError::EmptyBatch,
            LogError::Closed,
            LogError::Corrupt(corruption.clone()),
            LogError::Damaged { dir: "data".into(), n_findings: 1, first: Box::new(corruption) },
            LogError::Failed { cause: Box::new(LogError::Closed) },
            LogError::Io { action: "read", path: "0.store".into(), source },
            disk_full(),
        ] {
            let converted = ServiceError::from(error.clone());
            assert_eq!(
                (converted.code(), converted.to_string()),
                (error.code(), error.to_string())
            );
        }
    }

    #[test]
    fn a_range_is_kept_for_the_caller() {
        let offset = Offset(9);
        let lowest = Offset(2);
        let next = Offset(5);
        let error = ServiceError::from(LogError::OutOfRange { offset, lowest, next });
        assert!(matches!(
            error,
            ServiceError::OutOfRange { offset: Offset(9), lowest: Offset(2), next: Offset(5) }
        ));
        assert_eq!(error.code(), "offset_out_of_range");
    }
}
