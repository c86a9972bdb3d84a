//! Why a request about named logs or cursors is rejected.

use std::path::PathBuf;

use thiserror::Error;

use super::config::ConfigError;
use super::offset::Offset;
use super::transaction_error::TransactionError;
use crate::error::StableCode;

/// How much of an invalid name a message quotes.
const MAX_QUOTED_CHARS: usize = 64;

/// Why a request about named logs or cursors is rejected. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CatalogError {
    /// The name isn't valid, or not for this request.
    #[error("{name:?} can't be used as the name of a log: {reason}")]
    BadLogName {
        /// The start of the name.
        name: String,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// A setting of a log is out of range.
    #[error(transparent)]
    BadLogSettings(ConfigError),
    /// The name or the note of a cursor isn't valid.
    #[error("cursor {name:?} isn't valid: {reason}")]
    BadCursor {
        /// The start of the name.
        name: String,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// The log was never created, or has been deleted.
    #[error("there is no log `{name}`")]
    NoSuchLog {
        /// The name that was requested.
        name: String,
    },
    /// The name is taken.
    #[error("log `{name}` exists already")]
    LogExists {
        /// The name that was requested.
        name: String,
    },
    /// The log with this name has another id than the request names.
    #[error("log `{name}` has another id: it was deleted and created again")]
    LogReplaced {
        /// The name that was requested.
        name: String,
    },
    /// The limit on the number of logs is reached.
    #[error("there are {max} named logs already, which is the limit")]
    TooManyLogs {
        /// The limit in force.
        max: u64,
    },
    /// The name is that of a log, but not of a topic that can be changed.
    #[error("`{name}` can't be used as a topic: {reason}")]
    BadTopicName {
        /// The name that was requested.
        name: String,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// No log belongs to this topic.
    #[error("there is no topic `{name}`")]
    NoSuchTopic {
        /// The name that was requested.
        name: String,
    },
    /// A record or a request names a partition that the topic doesn't have.
    #[error("topic `{name}` has no partition {partition}: its last one is {}", n_partitions.saturating_sub(1))]
    NoSuchPartition {
        /// The topic's name.
        name: String,
        /// The partition that was requested.
        partition: u32,
        /// The number of partitions that the topic has.
        n_partitions: u32,
    },
    /// The topic's producers use another partitioner, so a key would get records in two partitions.
    #[error(
        "the newest keys of topic `{name}` are in the partitions that the partitioner {fits} chooses"
    )]
    PartitionerMismatch {
        /// The topic's name.
        name: String,
        /// The name of the partitioner that explains where the keys are.
        fits: &'static str,
    },
    /// The topic's first partition exists.
    #[error("topic `{name}` exists already")]
    TopicExists {
        /// The name that was requested.
        name: String,
    },
    /// The topic can't be created or grow, since it has logs behind a missing partition.
    #[error("topic `{name}` has logs behind its missing partition {partition}")]
    TopicHasHole {
        /// The topic's name.
        name: String,
        /// The lowest partition that is missing.
        partition: u32,
    },
    /// The number of partitions is out of range.
    #[error("the topic can have {min} to {max} partitions, not {requested}")]
    BadPartitions {
        /// The number that was requested.
        requested: u32,
        /// The number that the topic has, or 1.
        min: u32,
        /// The limit for any topic.
        max: u32,
    },
    /// New partitions would exceed the limit on the number of logs.
    #[error("each partition is a log, and the limit of logs allows {free} more, not {requested}")]
    TooManyPartitions {
        /// The number of new partitions.
        requested: u32,
        /// The number of logs that can still be created.
        free: u64,
    },
    /// The catalog has no space for the change.
    #[error("the catalog of logs and cursors would exceed its limit of {max} bytes")]
    Full {
        /// The limit in force.
        max: u64,
    },
    /// The catalog can't be read, so named logs, cursors and holds are unknown.
    #[error("the catalog {} is damaged: {reason}", path.display())]
    Damaged {
        /// The path of the file.
        path: PathBuf,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// The catalog lists a log whose segments are gone.
    #[error("the segments of log `{name}` are missing from {}", dir.display())]
    LogMissing {
        /// The log's name.
        name: String,
        /// The directory that should have them.
        dir: PathBuf,
    },
    /// The log has no cursor of this name.
    #[error("there is no cursor {name:?}")]
    NoSuchCursor {
        /// The name that was requested.
        name: String,
    },
    /// Compare-and-set failed: the cursor isn't where the request expects it.
    #[error("cursor {name:?} {}, but was expected {}", is_at(*actual), to_be_at(*expected))]
    CursorMismatch {
        /// The cursor's name.
        name: String,
        /// The expected offset; `None` if no cursor was expected.
        expected: Option<Offset>,
        /// The cursor's offset; `None` if it doesn't exist.
        actual: Option<Offset>,
    },
    /// The name of a consumer group isn't valid.
    #[error("group {name:?} isn't valid: {reason}")]
    BadGroup {
        /// The start of the name.
        name: String,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// No consumer group of this name has members or offsets.
    #[error("there is no group {name:?}")]
    NoSuchGroup {
        /// The name that was requested.
        name: String,
    },
    /// A consumer group has no offset that could be shifted or deleted.
    #[error(
        "group {name:?} has no offset in {}topic `{topic}`",
        partition.map(|number| format!("partition {number} of ")).unwrap_or_default()
    )]
    NoSuchOffset {
        /// The group's name.
        name: String,
        /// The topic that was requested.
        topic: String,
        /// The partition, if only one was requested.
        partition: Option<u32>,
    },
    /// The offsets of a consumer group can't be changed while it has members, or offsets in an open transaction.
    #[error("group {name:?} has {} would undo the change", obstacle(*n_members))]
    GroupActive {
        /// The group's name.
        name: String,
        /// The number of its members; 0 if an open transaction is the obstacle.
        n_members: u64,
    },
    /// A request about a transaction is rejected.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// The topic can't be used until `topics restore` has finished.
    #[error("topic `{name}` is being restored")]
    TopicRestoring {
        /// The topic's name.
        name: String,
    },
    /// A request of `topics restore` is malformed.
    #[error("the restore isn't valid: {reason}")]
    BadRestore {
        /// The reason, as a clause.
        reason: String,
    },
    /// Retention could remove records of a log as soon as it is restored.
    #[error("retention could remove records of `{name}` at once: {reason}")]
    BeyondRetention {
        /// The log's name.
        name: String,
        /// The limit that the records exceed, as a clause.
        reason: String,
    },
    /// A restore would fill a disk so far that other topics could soon be affected.
    #[error("the restore doesn't fit: {reason}")]
    RestoreTooLarge {
        /// The disk and its free space, as a clause.
        reason: String,
    },
    /// The topic can't gain or lose a log until `topics restore --replace` has finished.
    #[error("topic `{name}` is being replaced from a backup")]
    TopicReplacing {
        /// The topic's name.
        name: String,
    },
    /// The topic wasn't replaced, because it has records that its replacement lacks.
    #[error("topic `{name}` has got new records since they were last copied")]
    TopicBusy {
        /// The topic's name.
        name: String,
    },
    /// The topic rejects appends for a moment, so that `topics restore --replace` can copy its last records.
    #[error("appends to topic `{name}` are paused while it is replaced: nothing was appended")]
    TopicPaused {
        /// The topic's name.
        name: String,
    },
    /// Only the server's schema registry may append to the topic.
    #[error("topic `{name}` belongs to the server's schema registry: nothing was appended")]
    TopicReserved {
        /// The topic's name.
        name: String,
    },
}

fn obstacle(n_members: u64) -> String {
    match n_members {
        0 => "offsets in an open transaction, whose commit".to_owned(),
        1 => "1 member, whose next commit".to_owned(),
        _ => format!("{n_members} members, whose next commit"),
    }
}

fn is_at(offset: Option<Offset>) -> String {
    offset.map_or("doesn't exist".to_owned(), |offset| format!("is at {offset}"))
}

fn to_be_at(offset: Option<Offset>) -> String {
    offset.map_or("not to exist".to_owned(), |offset| format!("at {offset}"))
}

impl CatalogError {
    pub(crate) fn bad_log_name(name: &str, reason: &'static str) -> CatalogError {
        CatalogError::BadLogName { name: name.chars().take(MAX_QUOTED_CHARS).collect(), reason }
    }

    pub(crate) fn bad_restore(reason: impl Into<String>) -> CatalogError {
        CatalogError::BadRestore { reason: reason.into() }
    }

    pub(in crate::log) fn bad_cursor(name: &str, reason: &'static str) -> CatalogError {
        CatalogError::BadCursor { name: name.chars().take(MAX_QUOTED_CHARS).collect(), reason }
    }

    pub(in crate::log) fn bad_group(name: &str, reason: &'static str) -> CatalogError {
        CatalogError::BadGroup { name: name.chars().take(MAX_QUOTED_CHARS).collect(), reason }
    }

    pub(crate) const fn stable_code(&self) -> StableCode {
        match self {
            CatalogError::BadLogName { .. } => StableCode::BadLogName,
            CatalogError::BadLogSettings(_) => StableCode::BadLogSettings,
            CatalogError::BadCursor { .. } => StableCode::BadCursor,
            CatalogError::NoSuchLog { .. } => StableCode::NoSuchLog,
            CatalogError::LogExists { .. } => StableCode::LogExists,
            CatalogError::LogReplaced { .. } => StableCode::LogReplaced,
            CatalogError::TooManyLogs { .. } => StableCode::TooManyLogs,
            CatalogError::BadTopicName { .. } => StableCode::BadTopicName,
            CatalogError::NoSuchTopic { .. } => StableCode::NoSuchTopic,
            CatalogError::NoSuchPartition { .. } => StableCode::NoSuchPartition,
            CatalogError::PartitionerMismatch { .. } => StableCode::PartitionerMismatch,
            CatalogError::TopicExists { .. } => StableCode::TopicExists,
            CatalogError::TopicHasHole { .. } => StableCode::TopicHasHole,
            CatalogError::BadPartitions { .. } => StableCode::BadPartitions,
            CatalogError::TooManyPartitions { .. } => StableCode::TooManyPartitions,
            CatalogError::Full { .. } => StableCode::CatalogFull,
            CatalogError::Damaged { .. } => StableCode::CatalogDamaged,
            CatalogError::LogMissing { .. } => StableCode::LogMissing,
            CatalogError::NoSuchCursor { .. } => StableCode::NoSuchCursor,
            CatalogError::CursorMismatch { .. } => StableCode::CursorMismatch,
            CatalogError::BadGroup { .. } => StableCode::BadGroup,
            CatalogError::NoSuchGroup { .. } => StableCode::NoSuchGroup,
            CatalogError::NoSuchOffset { .. } => StableCode::NoSuchOffset,
            CatalogError::GroupActive { .. } => StableCode::GroupActive,
            CatalogError::TopicRestoring { .. } => StableCode::TopicRestoring,
            CatalogError::BadRestore { .. } => StableCode::BadRestore,
            CatalogError::BeyondRetention { .. } => StableCode::BeyondRetention,
            CatalogError::RestoreTooLarge { .. } => StableCode::RestoreTooLarge,
            CatalogError::TopicReplacing { .. } => StableCode::TopicReplacing,
            CatalogError::TopicBusy { .. } => StableCode::TopicBusy,
            CatalogError::TopicPaused { .. } => StableCode::TopicPaused,
            CatalogError::TopicReserved { .. } => StableCode::TopicReserved,
            CatalogError::Transaction(error) => error.stable_code(),
        }
    }

    /// The name of the log, topic, cursor or group that the error is about.
    pub(super) fn resource(&self) -> Option<&str> {
        match self {
            CatalogError::NoSuchLog { name }
            | CatalogError::LogExists { name }
            | CatalogError::LogReplaced { name }
            | CatalogError::NoSuchTopic { name }
            | CatalogError::TopicExists { name }
            | CatalogError::TopicRestoring { name }
            | CatalogError::TopicReplacing { name }
            | CatalogError::TopicBusy { name }
            | CatalogError::TopicPaused { name }
            | CatalogError::TopicHasHole { name, .. }
            | CatalogError::TopicReserved { name }
            | CatalogError::BadTopicName { name, .. }
            | CatalogError::NoSuchPartition { name, .. }
            | CatalogError::PartitionerMismatch { name, .. }
            | CatalogError::BeyondRetention { name, .. }
            | CatalogError::LogMissing { name, .. }
            | CatalogError::NoSuchCursor { name }
            | CatalogError::CursorMismatch { name, .. }
            | CatalogError::NoSuchGroup { name }
            | CatalogError::NoSuchOffset { name, .. }
            | CatalogError::GroupActive { name, .. } => Some(name),
            _ => None,
        }
    }

    pub(super) fn numbers(&self) -> Vec<(&'static str, u64)> {
        match self {
            CatalogError::TooManyLogs { max } | CatalogError::Full { max } => vec![("max", *max)],
            CatalogError::TopicHasHole { partition, .. } => {
                vec![("partition", (*partition).into())]
            }
            CatalogError::NoSuchPartition { partition, n_partitions, .. } => {
                vec![("partition", (*partition).into()), ("n_partitions", (*n_partitions).into())]
            }
            CatalogError::BadPartitions { requested, min, max } => {
                let numbers = [("requested", requested), ("min", min), ("max", max)];
                numbers.map(|(name, number)| (name, u64::from(*number))).to_vec()
            }
            CatalogError::TooManyPartitions { requested, free } => {
                vec![("requested", (*requested).into()), ("free", *free)]
            }
            CatalogError::CursorMismatch { expected, actual, .. } => {
                let offsets = [("expected", expected), ("actual", actual)].into_iter();
                offsets.filter_map(|(name, offset)| Some((name, offset.as_ref()?.0))).collect()
            }
            CatalogError::GroupActive { n_members, .. } => vec![("members", *n_members)],
            _ => Vec::new(),
        }
    }
}
