//! The one table of statuses, in HTTP and gRPC, for the errors of a log.
//!
//! Each code has its meaning in a comment that begins with "Error" and the code, here or where a request is rejected
//! before it reaches a log. A test writes docs/reference/errors.md from those comments.

use hyper::StatusCode;
use tonic::Code;

use crate::log::{CatalogError, LogError, ProducerError, TransactionError};
use crate::service::ServiceError;

/// How an error is reported to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StatusRow {
    pub(super) http: StatusCode,
    pub(super) grpc: Code,
    /// The seconds after which a retry may succeed; `None` if an operator has to act first.
    pub(super) retry_after: Option<u32>,
}

const fn row(http: StatusCode, grpc: Code) -> StatusRow {
    StatusRow { http, grpc, retry_after: None }
}

const fn temporary(http: StatusCode, grpc: Code, seconds: u32) -> StatusRow {
    StatusRow { http, grpc, retry_after: Some(seconds) }
}

/// Finds the row of an error. An offset below the log is gone (410), one above it isn't there yet (416). gRPC's
/// `FAILED_PRECONDITION` tells clients not to retry until the cause is fixed.
pub(super) const fn status_row(error: &ServiceError) -> StatusRow {
    match error {
        // Error `offset_out_of_range`: The record was removed (410, below `lowest`), or doesn't exist yet (416, `next`
        // or above). A reader whose records retention removes meanwhile gets whole records, and then this error. The
        // path `/` returns 404 instead, as the Go original does.
        ServiceError::OutOfRange { offset, lowest, .. } if offset.0 < lowest.0 => {
            row(StatusCode::GONE, Code::OutOfRange)
        }
        ServiceError::OutOfRange { .. } => row(StatusCode::RANGE_NOT_SATISFIABLE, Code::OutOfRange),
        // Error `lost`: A repair has discarded the record.
        ServiceError::Lost { .. } => row(StatusCode::GONE, Code::DataLoss),
        // Error `compacted`: Compaction has removed the one record that you asked for. A read of a range, or a stream,
        // continues with the next record. In a log that was copied from Kafka, the offsets of transaction markers and
        // of aborted records give this error, too. `read --latest` reports it, with the field `log` instead of
        // `offset`, if delete markers may have been purged while it was reading. `ReadFrames` returns it with
        // `FAILED_PRECONDITION` if the log is compacted and the client doesn't set `accepts_compacted`: upgrade the
        // program that makes the backup.
        // Error `aborted`: The record belongs to a transaction that was aborted. A read of a range skips it.
        ServiceError::Failed(LogError::Compacted { .. } | LogError::Aborted { .. }) => {
            row(StatusCode::GONE, Code::NotFound)
        }
        // Error `corrupt`: The record is damaged on disk, or in the bucket if it was evicted.
        ServiceError::Corrupt(_) => row(StatusCode::INTERNAL_SERVER_ERROR, Code::DataLoss),
        // Error `in_use`: Another process is writing to the log.
        ServiceError::InUse(_) => row(StatusCode::CONFLICT, Code::FailedPrecondition),
        // Error `offset_mismatch`: The batch wasn't appended, because it wouldn't get its expected offset. See
        // docs/retries.md.
        ServiceError::OffsetMismatch { .. } => {
            row(StatusCode::PRECONDITION_FAILED, Code::FailedPrecondition)
        }
        // Error `record_too_large`: The record exceeds its limit, which docs/reliability.md lists.
        // Error `batch_too_large`: The batch exceeds its limit, which docs/reliability.md lists. If the error has no
        // numbers, the request had more than 100,000 records or more than 500,000 headers.
        ServiceError::RecordTooLarge { .. } | ServiceError::BatchTooLarge { .. } => {
            row(StatusCode::PAYLOAD_TOO_LARGE, Code::InvalidArgument)
        }
        // Error `empty_batch`: The batch has no records.
        // Error `reserved_type`: The record has the type that is reserved for the tombstones that `repair` writes.
        // Error `key_required`: A record for a compacted log has no key, so the whole batch is rejected. Kafka's
        // clients get `INVALID_RECORD`.
        // Error `timestamp_ahead`: The record's time is further in the future than `--max-timestamp-ahead` or the
        // topic's own limit allows.
        ServiceError::EmptyBatch
        | ServiceError::ReservedType { .. }
        | ServiceError::Failed(LogError::KeyRequired { .. })
        | ServiceError::TimestampAhead { .. } => {
            row(StatusCode::BAD_REQUEST, Code::InvalidArgument)
        }
        // Error `busy`: The server has too many bytes in flight, or too many passwords to check. Retry.
        ServiceError::Busy { .. } => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::ResourceExhausted, 1)
        }
        // Error `starting`: The log is being recovered, or the node is waiting for its cluster. gRPC's health check
        // says `NOT_SERVING` meanwhile. Retry.
        ServiceError::Starting { .. } | ServiceError::Failed(LogError::WaitsForCluster { .. }) => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 1)
        }
        // Error `closed`: The server is stopping. Retry.
        ServiceError::Closed => temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 10),
        // Error `no_leader`: The cluster has no leader. Retry.
        // Error `catching_up`: This node doesn't have all committed records yet. Retry, preferably on another node.
        // Error `takes_no_part`: This node has failed or was removed, or its disk is stalled or full. Use another node.
        ServiceError::Failed(
            LogError::NoLeader | LogError::CatchingUp | LogError::DiskHangs { .. },
        ) => temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 1),
        // Other nodes are still available, and gRPC clients fail over only after this status.
        ServiceError::Failed(LogError::TakesNoPart { .. } | LogError::Removed) => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable)
        }
        // Error `bucket_unavailable`: The request needs the bucket, which the server can't use now. Retry.
        ServiceError::Failed(LogError::BucketUnavailable { .. }) => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 5)
        }
        // Error `bucket_rejected`: The server has no bucket, or must not write to it, for example because it is fenced.
        ServiceError::Failed(LogError::BucketRejected { .. }) => {
            row(StatusCode::CONFLICT, Code::FailedPrecondition)
        }
        ServiceError::Failed(LogError::Catalog(error)) => catalog_row(error),
        // Error `bad_producer`: The producer's id, epoch or sequence number, or the idempotency key, is invalid.
        ServiceError::Failed(LogError::Producer(ProducerError::Invalid(_))) => {
            row(StatusCode::BAD_REQUEST, Code::InvalidArgument)
        }
        // Error `sequence_reused`: The idempotency key or sequence number was already used for different records.
        ServiceError::Failed(LogError::Producer(ProducerError::SequenceReused { .. })) => {
            row(StatusCode::UNPROCESSABLE_ENTITY, Code::FailedPrecondition)
        }
        // Error `producer_unknown`: The log can't tell whether it already has this batch. See
        // docs/retries.md#producers.
        // Error `producer_fenced`: Another instance of the producer has appended with a higher epoch.
        // Error `sequence_out_of_order`: The sequence number is neither the next one nor that of a recent batch.
        // Error `upgrade_needed`: The request needs a newer version of proglog on the leader or on all nodes. See
        // docs/upgrading.md.
        ServiceError::Failed(LogError::Producer(_) | LogError::UpgradeNeeded) => {
            row(StatusCode::CONFLICT, Code::FailedPrecondition)
        }
        // Error `failed`: A write or sync has failed. Appends are rejected until a restart, but reads work.
        // Error `damaged`: The log is damaged. Appends are rejected until it is repaired, but reads work.
        // Error `bucket_damaged`: An object in the bucket is missing or damaged. If that object is a pack, the code is
        // `corrupt`.
        ServiceError::Failed(_) | ServiceError::Damaged(_) => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::FailedPrecondition)
        }
        // Error `disk_full`: The disk filled up during a write. Appends are rejected until there is enough free space.
        // See docs/failures.md#the-disk-is-full.
        ServiceError::DiskFull(_) => row(StatusCode::INSUFFICIENT_STORAGE, Code::ResourceExhausted),
        // Error `disk_nearly_full`: The disk has reached `--disk-high`. Appends are rejected until its use has fallen
        // below `--disk-low`. Retry.
        ServiceError::DiskNearlyFull { .. } => {
            temporary(StatusCode::INSUFFICIENT_STORAGE, Code::ResourceExhausted, 5)
        }
        // Error `io`: The server had an I/O error. Its own log output has the details.
        // Error `internal`: The server had an internal error. Its own log output has the details.
        ServiceError::Io(_) | ServiceError::Internal { .. } => {
            row(StatusCode::INTERNAL_SERVER_ERROR, Code::Internal)
        }
        // Error `answer_lost`: The request may or may not have taken effect, so sending an append again may store it
        // twice, unless it is a safe retry as in docs/retries.md. This happens if the log stopped before the request
        // was acknowledged; if a cluster's leader changed or didn't respond before that; or if the server had no memory
        // for the long response to a change. proglog's own client reports it, too, if it has lost a response, and its
        // retry finds a topic, a cursor or a group that others have used.
        ServiceError::AnswerLost => row(StatusCode::INTERNAL_SERVER_ERROR, Code::Unknown),
    }
}

const fn catalog_row(error: &CatalogError) -> StatusRow {
    match error {
        // Error `bad_log_name`: The log's name or id is invalid.
        // Error `bad_log_settings`: A setting is invalid.
        // Error `bad_topic_name`: The name belongs to a single partition, to the default log or to an internal topic of
        // Kafka.
        // Error `bad_partitions`: The number of partitions is out of range.
        // Error `bad_group`: The name of a consumer group is invalid, or a reset doesn't say where to move the group.
        // Error `bad_restore`: A request of `topics restore` is malformed, or a log lacks some of its records.
        // Error `bad_transaction`: A transactional id is empty, or longer than 255 bytes.
        // Error `bad_cursor`: The cursor's name or note is invalid.
        CatalogError::BadLogName { .. }
        | CatalogError::BadLogSettings(_)
        | CatalogError::BadTopicName { .. }
        | CatalogError::BadPartitions { .. }
        | CatalogError::BadGroup { .. }
        | CatalogError::BadRestore { .. }
        | CatalogError::Transaction(
            TransactionError::BadId
            | TransactionError::BadTimeout { .. }
            | TransactionError::DefaultLog,
        )
        | CatalogError::BadCursor { .. } => row(StatusCode::BAD_REQUEST, Code::InvalidArgument),
        // Error `no_such_log`: No log has this name.
        // Error `no_such_topic`: No topic has this name.
        // Error `no_such_partition`: The topic doesn't have the partition that a record or the request names.
        // Error `no_such_group`: No consumer group of this name has members or offsets.
        // Error `no_such_offset`: The group has no offset in the topic or partition, so there is none to shift or
        // delete.
        // Error `no_such_transaction`: No producer has this transactional id.
        // Error `no_such_cursor`: No cursor of the log has this name.
        CatalogError::NoSuchLog { .. }
        | CatalogError::NoSuchTopic { .. }
        | CatalogError::NoSuchPartition { .. }
        | CatalogError::NoSuchGroup { .. }
        | CatalogError::NoSuchOffset { .. }
        | CatalogError::Transaction(
            TransactionError::NoSuchId { .. } | TransactionError::UnknownProducer,
        )
        | CatalogError::NoSuchCursor { .. } => row(StatusCode::NOT_FOUND, Code::NotFound),
        // Error `log_exists`: A log already has this name.
        // Error `topic_exists`: A topic already has this name. `topics restore` needs `--replace` then.
        CatalogError::LogExists { .. } | CatalogError::TopicExists { .. } => {
            row(StatusCode::CONFLICT, Code::AlreadyExists)
        }
        // Error `cursor_mismatch`: The cursor is at `actual`, not at `expected`. A missing number means that there is
        // no cursor.
        CatalogError::CursorMismatch { .. } => {
            row(StatusCode::PRECONDITION_FAILED, Code::FailedPrecondition)
        }
        // Error `log_replaced`: The log isn't the one that the client used before: the request's `log_id` or its tag
        // `previous` doesn't match. The Rust client also reports this by itself, if it reconnects and finds that the
        // server has different records than before.
        // Error `too_many_logs`: The server has as many named logs as `--max-logs` allows.
        // Error `too_many_partitions`: The new partitions would exceed the limit on the number of logs.
        // Error `topic_has_hole`: The topic lacks a partition, but has partitions with higher numbers. See
        // docs/topics.md#holes.
        // Error `topic_restoring`: The topic's restore is unfinished. Kafka's clients get `UNKNOWN_TOPIC_OR_PARTITION`.
        // See docs/undo.md.
        // Error `topic_replacing`: The topic can't be deleted, or gain or lose a partition, until
        // `topics restore --replace` has finished, or `--cancel` has ended it. Kafka's clients get `POLICY_VIOLATION`.
        // Error `topic_busy`: `topics restore --replace` hasn't caught up with the topic's producers, and has left the
        // topic as it is.
        // Error `topic_reserved`: With `--registry`, only the server appends to `_schemas`. Kafka's clients get
        // `INVALID_TOPIC_EXCEPTION`. See docs/registry.md.
        // Error `beyond_retention`: A partition of a restored topic exceeds the topic's or the server's limit of age or
        // size, so retention could remove its records at once. See docs/undo.md#bring-the-topic-back.
        // Error `restore_too_large`: A restore would fill a disk beyond `--disk-low`, or to within five points of
        // `--disk-high`. See docs/undo.md#limits-of-topics-restore.
        // Error `partitioner_mismatch`: The topic's keys were placed by another partitioner. See docs/topics.md.
        // Error `group_active`: The group has members or an open transaction, whose commit would undo the change.
        // Without `--replace`, `topics restore` gets this error if a member of any group subscribes to the topic.
        // Error `transaction_not_open`: The transactional id has no open transaction to abort.
        // Error `catalog_full`: The catalog, which lists logs, cursors and groups, has reached its size limit. See
        // docs/topics.md#a-full-catalog.
        CatalogError::LogReplaced { .. }
        | CatalogError::TooManyLogs { .. }
        | CatalogError::TooManyPartitions { .. }
        | CatalogError::TopicHasHole { .. }
        | CatalogError::TopicRestoring { .. }
        | CatalogError::TopicReplacing { .. }
        | CatalogError::TopicBusy { .. }
        | CatalogError::TopicReserved { .. }
        | CatalogError::BeyondRetention { .. }
        | CatalogError::RestoreTooLarge { .. }
        | CatalogError::PartitionerMismatch { .. }
        | CatalogError::GroupActive { .. }
        | CatalogError::Transaction(_)
        | CatalogError::Full { .. } => row(StatusCode::CONFLICT, Code::FailedPrecondition),
        // Error `topic_paused`: `topics restore --replace` pauses the topic's appends for up to three seconds. Retry.
        // Kafka's clients get `NOT_LEADER_OR_FOLLOWER`.
        CatalogError::TopicPaused { .. } => {
            temporary(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable, 1)
        }
        // Error `catalog_damaged`: The catalog of logs is damaged. See docs/logs.md#a-damaged-catalog.
        // Error `log_missing`: The log's directory is missing.
        CatalogError::Damaged { .. } | CatalogError::LogMissing { .. } => {
            row(StatusCode::SERVICE_UNAVAILABLE, Code::FailedPrecondition)
        }
    }
}
