//! An example of each error that a call to a server's logs can return.

use std::io;
use std::sync::Arc;

use crate::log::{
    CatalogError, ConfigError, CorruptReason, Corruption, LogConfig, LogError, Offset, Position,
    ProducerError, RecoveryProgress, TransactionError,
};
use crate::service::ServiceError;

/// Returns the examples. A code has several if their statuses or hints differ. A test fails if a code has none.
pub fn all() -> impl Iterator<Item = ServiceError> {
    let progress = RecoveryProgress { n_examined: 0, n_segments: 1, position: 0, store_bytes: 1 };
    let of_server = [
        ServiceError::starting(progress),
        ServiceError::timestamp_ahead(2, 1),
        ServiceError::busy(1),
        ServiceError::disk_nearly_full(95, 90),
        ServiceError::answer_lost(),
        ServiceError::internal("a bug"),
    ];
    let of_logs = of_log().into_iter().chain(of_catalog().into_iter().map(LogError::from));
    of_logs.map(ServiceError::from).chain(of_server)
}

fn name() -> String {
    "a".to_owned()
}

fn of_log() -> Vec<LogError> {
    let offset = Offset(2);
    let next = Offset(5);
    let corruption = Corruption {
        segment: Offset(0),
        offset,
        position: Position(66),
        reason: CorruptReason::BadLength { length: 0 },
        path: "0.store".into(),
    };
    let source = Arc::new(io::Error::from(io::ErrorKind::Other));
    vec![
        LogError::OutOfRange { offset: Offset(1), lowest: offset, next },
        LogError::OutOfRange { offset: Offset(9), lowest: offset, next },
        LogError::Corrupt(corruption.clone()),
        LogError::Lost { offset },
        LogError::InUse { dir: "data".into() },
        LogError::OffsetMismatch { expected: offset, next },
        LogError::RecordTooLarge { bytes: 2, max: 1 },
        LogError::BatchTooLarge { bytes: 2, max: 1 },
        LogError::ReservedType { record_type: 1 },
        LogError::EmptyBatch,
        LogError::NoLeader,
        LogError::CatchingUp,
        LogError::Removed,
        LogError::DiskHangs { seconds: 9 },
        LogError::Failed { cause: Box::new(LogError::Closed) },
        LogError::Closed,
        LogError::Damaged { dir: "data".into(), n_findings: 1, first: Box::new(corruption) },
        LogError::DiskFull { action: "write to", path: "0.store".into(), source: source.clone() },
        LogError::Io { action: "read", path: "0.store".into(), source },
        LogError::UpgradeNeeded,
        LogError::KeyRequired { record: 1 },
        LogError::Compacted { offset },
        LogError::Aborted { offset },
        LogError::BucketUnavailable { reason: name() },
        LogError::BucketDamaged { path: "root".into(), reason: "" },
        LogError::BucketRejected { reason: name() },
        ProducerError::Invalid("").into(),
        ProducerError::SequenceReused { first_offset: offset }.into(),
        ProducerError::Unknown { next: offset }.into(),
        ProducerError::Fenced { epoch: 1 }.into(),
        ProducerError::OutOfOrder { sequence: 2, expected: 1 }.into(),
    ]
}

fn of_catalog() -> Vec<CatalogError> {
    let offset = Offset(2);
    let invalid = LogConfig { segment_bytes: 0, ..LogConfig::default() }.validate();
    vec![
        CatalogError::BadLogName { name: name(), reason: "" },
        CatalogError::BadLogSettings(invalid.expect_err("no segment is that small")),
        CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted),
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
        TransactionError::BadTimeout { max_ms: 7 }.into(),
        TransactionError::UnknownProducer.into(),
        TransactionError::Fenced.into(),
        TransactionError::NotOpen.into(),
        TransactionError::TooManyIds.into(),
        TransactionError::TooManyAborts { log: name() }.into(),
        TransactionError::DefaultLog.into(),
        TransactionError::Open { log: name() }.into(),
    ]
}
