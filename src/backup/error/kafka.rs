//! The errors that only a backup of Kafka has.

use std::ops::Range;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::client::kafka::{KafkaError, KafkaErrorKind};
use crate::error::StableCode;
use crate::log::copies::backup::kafka_record::Unstorable;
use crate::log::{CatalogError, LogChoice, LogName, Offset};
use crate::text::words::{offset_range, quoted};

/// A failure of a backup of Kafka. A field `backup` is the path of the destination.
#[derive(Debug, Error)]
pub(crate) enum KafkaCopyError {
    #[error(transparent)]
    Client(KafkaError),

    #[error("{log} is one partition, and --kafka copies only whole topics")]
    OnePartition { log: LogChoice },

    #[error("Kafka lists no topic to copy")]
    NoTopics,

    /// Kafka rejects the one topic that is to be copied.
    #[error("{topic} can't be copied: {cause}")]
    UnreadableTopic { topic: LogName, cause: KafkaError },

    #[error("{topic} can't be copied: it is one of Kafka's internal topics, or is excluded")]
    UnselectedTopic { topic: LogName },

    /// Apache Kafka has the same rules for names as proglog, so only another implementation can have such a topic.
    #[error(
        "the topic \"{name}\" wasn't copied: a name must have 1 to 249 of the characters A-Z a-z 0-9 . _ -"
    )]
    BadTopicName { name: String },

    #[error("{} has logs that weren't copied from Kafka", quoted(backup.as_os_str()))]
    NotFromKafka { backup: PathBuf },

    #[error(
        "{} is a backup of the Kafka cluster \"{own_id}\", but the source is the cluster \"{id}\"",
        quoted(backup.as_os_str())
    )]
    OtherCluster { own_id: String, id: String, backup: PathBuf },

    #[error("{topic} has another id than its copy, so it was deleted and created again in Kafka")]
    Recreated { topic: LogName },

    /// The log has records that no backup has copied from Kafka, and so have the `other_topics`.
    #[error(
        "{log} was created or appended to in {} by something other than this backup, such as a server{}",
        quoted(backup.as_os_str()),
        the_same_of(other_topics)
    )]
    Changed { log: LogName, other_topics: Vec<String>, backup: PathBuf },

    #[error("the source has removed {} of {log}, which the backup lacks", offset_range(lost))]
    Gap { log: LogName, lost: Range<Offset>, is_compacted: bool },

    #[error(
        "the copy of {log} hasn't reached Kafka's end for longer than the topic's delete.retention.ms. Kafka may have \
         purged delete markers from offset {} on, so the copy may keep keys that were deleted",
        offsets.start
    )]
    MissedDeletes { log: LogName, offsets: Range<Offset> },

    #[error(
        "Kafka compacts {log} as fast as it is copied, so the copy may lack the newest values of some keys"
    )]
    Behind { log: LogName },

    #[error("the record at offset {offset} of {log} can't be stored: it {}", fault(reason))]
    UnstorableRecord { log: LogName, offset: Offset, reason: Unstorable, backup: PathBuf },

    /// The groups' offsets don't fit into the catalog.
    #[error(transparent)]
    TooManyOffsets(CatalogError),

    /// `groups` names them in words, as in `groups a and b`.
    #[error(
        "the offsets of {groups} weren't copied completely: the name isn't allowed, or the metadata exceeds 4096 bytes"
    )]
    UnstorableGroups { groups: String },

    #[error("the offsets of {groups} weren't copied: {cause}")]
    UnreadableGroups { groups: String, cause: KafkaError },

    /// Clients can't move to the copy yet. The remedies follow the order of the reasons.
    #[error("the copy isn't final: {}", reasons.join("; "))]
    NotFinal { reasons: Vec<String>, remedies: Vec<String> },
}

impl KafkaCopyError {
    /// The error for one log that has records which no backup has copied from Kafka.
    pub(in crate::backup) fn changed(log: &LogName, backup: &Path) -> KafkaCopyError {
        let backup = backup.to_owned();
        KafkaCopyError::Changed { log: log.clone(), other_topics: Vec::new(), backup }
    }

    pub(super) fn code(&self) -> StableCode {
        match self {
            KafkaCopyError::Client(cause) | KafkaCopyError::UnreadableTopic { cause, .. } => {
                code_of(cause.kind)
            }
            KafkaCopyError::OnePartition { .. } | KafkaCopyError::UnselectedTopic { .. } => {
                StableCode::Usage
            }
            KafkaCopyError::NoTopics => StableCode::NoSuchTopic,
            KafkaCopyError::BadTopicName { .. } => StableCode::BadTopicName,
            KafkaCopyError::NotFromKafka { .. }
            | KafkaCopyError::OtherCluster { .. }
            | KafkaCopyError::Recreated { .. }
            | KafkaCopyError::Changed { .. } => StableCode::BackupMismatch,
            KafkaCopyError::Gap { .. } | KafkaCopyError::MissedDeletes { .. } => {
                StableCode::BackupGap
            }
            KafkaCopyError::Behind { .. } => StableCode::IncompleteCopy,
            KafkaCopyError::UnstorableRecord { .. } => StableCode::UnstorableRecord,
            KafkaCopyError::TooManyOffsets(error) => error.stable_code(),
            KafkaCopyError::UnstorableGroups { .. } => StableCode::UnstorableGroup,
            KafkaCopyError::UnreadableGroups { .. } => StableCode::GroupsUnreadable,
            KafkaCopyError::NotFinal { .. } => StableCode::NotFinal,
        }
    }

    pub(super) const fn log(&self) -> Option<&LogName> {
        match self {
            KafkaCopyError::Recreated { topic: log }
            | KafkaCopyError::Changed { log, .. }
            | KafkaCopyError::Gap { log, .. }
            | KafkaCopyError::MissedDeletes { log, .. }
            | KafkaCopyError::Behind { log }
            | KafkaCopyError::UnstorableRecord { log, .. } => Some(log),
            _ => None,
        }
    }
}

const fn code_of(kind: KafkaErrorKind) -> StableCode {
    match kind {
        KafkaErrorKind::Interrupted => StableCode::Interrupted,
        KafkaErrorKind::Config => StableCode::Usage,
        KafkaErrorKind::Unavailable
        | KafkaErrorKind::NewLeader
        | KafkaErrorKind::NoRecords { .. } => StableCode::Unavailable,
        KafkaErrorKind::Login => StableCode::Unauthenticated,
        KafkaErrorKind::Denied => StableCode::PermissionDenied,
        KafkaErrorKind::Protocol => StableCode::KafkaProtocol,
        KafkaErrorKind::UnknownTopic => StableCode::NoSuchTopic,
        KafkaErrorKind::OtherTopic => StableCode::BackupMismatch,
        KafkaErrorKind::OutOfRange { .. } => StableCode::BackupGap,
        KafkaErrorKind::Corrupt { .. } => StableCode::Corrupt,
        KafkaErrorKind::OldFormat { .. } | KafkaErrorKind::TooLarge { .. } => {
            StableCode::UnstorableRecord
        }
    }
}

fn the_same_of(topics: &[String]) -> String {
    if topics.is_empty() {
        return String::new();
    }
    format!(". The same is true of {}", topics.join(", "))
}

fn fault(reason: &Unstorable) -> String {
    match reason {
        Unstorable::TooLarge { bytes, max } => format!("has {bytes} bytes, and the limit is {max}"),
        Unstorable::ReservedHeader { name } => {
            format!("has a header with the name {name}, which is reserved for proglog")
        }
        Unstorable::HeaderNotUtf8 => "has a header whose name isn't UTF-8".to_owned(),
    }
}
