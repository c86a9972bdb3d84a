//! An example of each error of a log.

use std::iter::successors;

use proglog::log::{
    CatalogError, CorruptReason, Corruption, LogConfig, LogError, Position, ProducerError,
    TransactionError,
};
use proglog::testing::service::{Offset, RecoveryProgress, ServiceError};

/// Returns each kind of error once, except for `OutOfRange`: an offset below the log and one past its end have
/// different statuses.
pub(crate) fn all() -> impl Iterator<Item = ServiceError> {
    let lowest = Offset(2);
    let next = Offset(5);
    let below = ServiceError::OutOfRange { offset: Offset(1), lowest, next };
    let past = ServiceError::OutOfRange { offset: Offset(9), lowest, next };
    [below].into_iter().chain(successors(Some(past), following)).chain(of_logs_and_producers())
}

fn of_logs_and_producers() -> impl Iterator<Item = ServiceError> {
    let name = String::new;
    let offset = Offset(2);
    let invalid = LogConfig { segment_bytes: 0, ..LogConfig::default() }.validate();
    let of_logs = [
        CatalogError::BadLogName { name: name(), reason: "" },
        CatalogError::BadLogSettings(invalid.expect_err("no segment is that small")),
        CatalogError::BadCursor { name: name(), reason: "" },
        CatalogError::NoSuchLog { name: name() },
        CatalogError::LogExists { name: name() },
        CatalogError::LogReplaced { name: name() },
        CatalogError::TooManyLogs { max: 1 },
        CatalogError::BadTopicName { name: name(), reason: "" },
        CatalogError::NoSuchTopic { name: name() },
        CatalogError::NoSuchPartition { name: name(), partition: 1, n_partitions: 1 },
        CatalogError::PartitionerMismatch { name: name(), fits: "crc32" },
        CatalogError::TopicExists { name: name() },
        CatalogError::TopicRestoring { name: name() },
        CatalogError::TopicReplacing { name: name() },
        CatalogError::TopicBusy { name: name() },
        CatalogError::TopicReserved { name: name() },
        CatalogError::TopicPaused { name: name() },
        CatalogError::BadRestore { reason: name() },
        CatalogError::BeyondRetention { name: name(), reason: name() },
        CatalogError::RestoreTooLarge { reason: name() },
        CatalogError::TopicHasHole { name: name(), partition: 1 },
        CatalogError::BadPartitions { requested: 0, min: 1, max: 2 },
        CatalogError::TooManyPartitions { requested: 2, free: 1 },
        CatalogError::Full { max: 1 },
        CatalogError::Damaged { path: "catalog".into(), reason: "" },
        CatalogError::LogMissing { name: name(), dir: "logs".into() },
        CatalogError::NoSuchCursor { name: name() },
        CatalogError::CursorMismatch { name: name(), expected: Some(offset), actual: Some(offset) },
        CatalogError::BadGroup { name: name(), reason: "" },
        CatalogError::NoSuchGroup { name: name() },
        CatalogError::NoSuchOffset { name: name(), topic: name(), partition: None },
        CatalogError::GroupActive { name: name(), n_members: 1 },
        TransactionError::NoSuchId { id: name() }.into(),
        TransactionError::NothingOpen { id: name() }.into(),
        TransactionError::BadId.into(),
    ];
    let of_producers = [
        ProducerError::Invalid(""),
        ProducerError::SequenceReused { first_offset: offset },
        ProducerError::Unknown { next: offset },
        ProducerError::Fenced { epoch: 1 },
        ProducerError::OutOfOrder { sequence: 2, expected: 1 },
    ];
    let errors = of_logs.map(LogError::from).into_iter().chain(of_producers.map(LogError::from));
    errors
        .chain([
            LogError::UpgradeNeeded,
            LogError::KeyRequired { record: 1 },
            LogError::Compacted { offset },
            LogError::Aborted { offset },
            LogError::BucketUnavailable { reason: name() },
            LogError::BucketDamaged { path: "root".into(), reason: "" },
            LogError::BucketRejected { reason: name() },
        ])
        .map(ServiceError::from)
}

/// Returns the example after `error`. The match has no wildcard, so a new kind can't be forgotten.
fn following(error: &ServiceError) -> Option<ServiceError> {
    let offset = Offset(2);
    Some(match error {
        ServiceError::OutOfRange { .. } => ServiceError::Corrupt(Corruption {
            segment: Offset(0),
            offset,
            position: Position(66),
            reason: CorruptReason::BadLength { length: 0 },
            path: "0.store".into(),
        }),
        ServiceError::Corrupt(_) => ServiceError::Lost { offset },
        ServiceError::Lost { .. } => ServiceError::InUse(LogError::Closed),
        ServiceError::InUse(_) => ServiceError::OffsetMismatch { expected: offset, next: offset },
        ServiceError::OffsetMismatch { .. } => ServiceError::RecordTooLarge { bytes: 2, max: 1 },
        ServiceError::RecordTooLarge { .. } => ServiceError::BatchTooLarge { bytes: 2, max: 1 },
        ServiceError::BatchTooLarge { .. } => ServiceError::ReservedType { record_type: 1 },
        ServiceError::ReservedType { .. } => {
            let progress =
                RecoveryProgress { n_examined: 0, n_segments: 1, position: 0, store_bytes: 1 };
            ServiceError::Starting { progress }
        }
        ServiceError::Starting { .. } => {
            ServiceError::TimestampAhead { timestamp_us: 2, latest_us: 1 }
        }
        ServiceError::TimestampAhead { .. } => ServiceError::EmptyBatch,
        ServiceError::EmptyBatch => ServiceError::Busy { waiting_bytes: 1 },
        ServiceError::Busy { .. } => ServiceError::Failed(LogError::NoLeader),
        ServiceError::Failed(LogError::NoLeader) => ServiceError::Failed(LogError::CatchingUp),
        ServiceError::Failed(LogError::CatchingUp) => ServiceError::Failed(LogError::Removed),
        ServiceError::Failed(LogError::Removed) => ServiceError::Failed(LogError::Closed),
        ServiceError::Failed(_) => ServiceError::Closed,
        ServiceError::Closed => ServiceError::Damaged(LogError::Closed),
        ServiceError::Damaged(_) => ServiceError::DiskFull(LogError::Closed),
        ServiceError::DiskFull(_) => {
            ServiceError::DiskNearlyFull { used_percent: 95, low_percent: 90 }
        }
        ServiceError::DiskNearlyFull { .. } => ServiceError::Io(LogError::Closed),
        ServiceError::Io(_) => ServiceError::AnswerLost,
        ServiceError::AnswerLost => ServiceError::Internal { message: String::new() },
        ServiceError::Internal { .. } => return None,
    })
}
