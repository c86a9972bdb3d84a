//! Sorts error codes into classes. A directory and a server name their errors by the same codes.

use crate::log::LogError;

/// What kind of trouble an error is. Each class has an exit code, and tells a backup whether other logs are affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorClass {
    /// The input, the system or the network has failed.
    Failed,
    /// The request can never succeed as it is.
    Usage,
    /// Damaged data was found.
    Damaged,
    /// The log doesn't have an offset.
    NotInLog,
    /// A precondition doesn't hold, such as that a named log exists.
    Precondition,
    /// Another writer has the directory.
    InUse,
    /// The work was asked to stop.
    Interrupted,
}

impl ErrorClass {
    pub(crate) fn of(error: &LogError) -> ErrorClass {
        match error {
            // A directory that doesn't exist has the same code as a named log that doesn't.
            LogError::NoSuchLog { .. } => ErrorClass::Failed,
            _ => ErrorClass::of_code(error.code()),
        }
    }

    pub(crate) fn of_code(code: &str) -> ErrorClass {
        match code {
            "offset_out_of_range"
            | "lost"
            | "compacted"
            | "evicted"
            | "aborted"
            | "log_replaced"
            | "no_such_segment" => ErrorClass::NotInLog,
            "corrupt" | "damaged" | "gap_too_wide" | "member_damaged" | "catalog_damaged"
            | "bucket_damaged" | "log_missing" => ErrorClass::Damaged,
            "in_use" => ErrorClass::InUse,
            "offset_mismatch"
            | "committed"
            | "cluster_member"
            | "no_such_log"
            | "log_exists"
            | "too_many_logs"
            | "no_such_topic"
            | "no_such_partition"
            | "partitioner_mismatch"
            | "topic_exists"
            | "topic_has_hole"
            | "topic_restoring"
            | "topic_replacing"
            | "topic_busy"
            | "topic_reserved"
            | "beyond_retention"
            | "restore_too_large"
            | "too_many_partitions"
            | "catalog_full"
            | "no_such_cursor"
            | "cursor_mismatch"
            | "no_such_group"
            | "no_such_offset"
            | "group_active"
            | "no_such_transaction"
            | "transaction_not_open"
            | "transaction_open"
            | "too_many_transactions"
            | "bucket_rejected"
            | "upgrade_needed"
            | "sequence_reused"
            | "producer_unknown"
            | "producer_fenced"
            | "sequence_out_of_order" => ErrorClass::Precondition,
            "config" | "bad_log_name" | "bad_log_settings" | "bad_cursor" | "bad_topic_name"
            | "bad_partitions" | "bad_group" | "bad_transaction" => ErrorClass::Usage,
            _ => ErrorClass::Failed,
        }
    }
}
