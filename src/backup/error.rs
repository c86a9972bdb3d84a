//! Why a backup or a restore fails, as a whole or for one log. The command line adds the hints.

#[cfg(feature = "program")]
pub(super) mod kafka;

use std::ops::Range;
use std::path::PathBuf;

use serde_json::{Map, Value};
use thiserror::Error;

#[cfg(feature = "program")]
use self::kafka::KafkaCopyError;
#[cfg(feature = "program")]
use crate::client::kafka::KafkaError;
use crate::error::{ErrorClass, StableCode};
use crate::log::{LogError, LogName, Offset};
use crate::text::words::{counted, offset_range, quoted};

/// A failure of a backup or a restore. A field `backup` is the path of the destination.
#[derive(Debug, Error)]
pub(crate) enum BackupError {
    #[error("the copy was stopped")]
    Stopped,

    /// A directory or a server couldn't be read.
    #[error(transparent)]
    Source(Box<SourceError>),

    /// The backup's own files couldn't be read or written.
    #[error("{error}")]
    Destination { error: Box<LogError>, backup: PathBuf },

    #[cfg(feature = "program")]
    #[error(transparent)]
    Kafka(#[from] KafkaCopyError),

    #[error("the server lists no log that you are allowed to read")]
    NothingPermitted,

    #[error("the server's ACL hides logs from you, so the backup lacks them")]
    HiddenLogs,

    #[error("--exclude leaves no log to copy")]
    AllExcluded,

    #[error("{} is a backup of a Kafka cluster", quoted(backup.as_os_str()))]
    BackupOfKafka { backup: PathBuf },

    /// The destination has transactional ids that no backup has copied.
    #[error("{} has transactional ids of its own, so it is a server's directory", quoted(backup.as_os_str()))]
    DirectoryOfServer { backup: PathBuf },

    /// The destination has taken over from its source, or is about to.
    #[error("{} was promoted, so it is no longer a copy", quoted(backup.as_os_str()))]
    Promoted { backup: PathBuf },

    /// The destination has stored ACL rules or users, and nothing in common with the source.
    #[error("{} has the stored ACL rules or users of another server", quoted(backup.as_os_str()))]
    OtherServersAccess { backup: PathBuf },

    /// `mismatch.rs` has the reasons.
    #[error("the backup of {log} doesn't match the start of the source's log: {reason}")]
    Mismatch { log: LogName, offsets: Range<Offset>, reason: String },

    /// Nothing shows that the backup was made from this source. It may be the wrong one, or a server that has started
    /// on an empty disk.
    #[error(
        "{} has a copy of {log}, which the source has deleted, replaced or never had. The two have no log or record \
         in common, so this may be the wrong source, and the backup wasn't changed",
        quoted(backup.as_os_str())
    )]
    NothingInCommon { log: LogName, backup: PathBuf },

    #[error("the source has removed {} of {log}, which the backup lacks", offset_range(lost))]
    Gap { log: LogName, lost: Range<Offset> },

    #[error(
        "the source has purged delete markers among {} of {log}, which the backup lacks. The backup may therefore \
         still have keys that were deleted",
        offset_range(offsets)
    )]
    MissedDeletes { log: LogName, offsets: Range<Offset>, backup: PathBuf },

    #[error("the backup of {log} {}", loss.describe(offsets))]
    LacksRecords { log: LogName, offsets: Range<Offset>, loss: LossCause, backup: PathBuf },

    /// The source reports a lost start, and now begins at `source_start`.
    #[error(
        "the source has lost {} of {log}, and this backup lacks them, too. It has got all later records",
        offset_range(offsets)
    )]
    SourceLacksRecords { log: LogName, offsets: Range<Offset>, source_start: Offset },

    /// The log is compacted, and the source still has the records that the repair has discarded.
    #[error(
        "a repair has discarded the newest records of the backup of {log}, so the backup may lack keys, or still have \
         keys that were deleted"
    )]
    LostEnd { log: LogName, backup: PathBuf },

    /// In each attempt of a pass, the source has compacted the log beyond the transactions of the cut.
    #[error(
        "the source compacts {log} as fast as it is copied, so the backup has kept its earlier cursors and transactions"
    )]
    Overtaken { log: LogName },

    /// The copy of a compacted log has to reach the source's compaction, and comes no closer to it.
    #[error(
        "the producers of {log} are faster than its copy, which therefore can't get the newest value of every key. \
         The backup keeps what it had of that log"
    )]
    Outpaced { log: LogName },

    /// In each attempt of a pass, retention has removed records of the cut before they were copied.
    #[error(
        "the source removes records of {log} faster than they are copied, so the backup can't catch up"
    )]
    Outrun { log: LogName },

    #[error(
        "the source deletes records of {log} as fast as they are copied, so the backup lacks some that one of its \
         cursors has yet to read"
    )]
    PassedCursor { log: LogName },

    /// The source had compacted some records away, and the copy hasn't reached the newer records with their keys.
    #[error("the copy of {log} in {} hasn't finished: some keys may be missing", quoted(backup.as_os_str()))]
    MissingKeys { log: LogName, backup: PathBuf },

    #[error(
        "the first copy into {} hasn't finished: an earlier run began to copy {log}, and this run left that log out",
        quoted(backup.as_os_str())
    )]
    LeftUnfinished { log: LogName, backup: PathBuf },

    /// The backup has the log, and the source neither lists it nor says that it is deleted.
    #[error("{log} wasn't copied, because the source doesn't list it")]
    Unlisted { log: LogName },

    /// A standalone source has lost the files with these offsets. The `cause` is how reading them has failed.
    #[error("the source has lost the files with {} of {log}: {cause}", offset_range(offsets))]
    MissingFiles { log: LogName, offsets: Range<Offset>, cause: Box<BackupError> },

    // Each of the following variants adds a circumstance to its `cause`, whose class and code it keeps.
    /// The cause has occurred in this log or topic.
    #[error("{}", describe_in_log(log, cause))]
    InLog { log: LogName, cause: Box<BackupError> },

    /// The source's log has lost its outcomes, so nothing of it was copied.
    #[error("{cause}")]
    LostOutcomes { cause: Box<BackupError> },

    /// A standalone source has lost all segments of a log.
    #[error("{cause}")]
    LostLog { cause: Box<BackupError> },

    #[error("{cause}. This run has copied the logs that the server still has in its memory")]
    LostCatalog { cause: Box<BackupError> },

    /// The source doesn't match a copy that an earlier run has set aside in `dir`.
    #[error("{cause}")]
    InSetAside { dir: PathBuf, cause: Box<BackupError> },

    /// The failed log isn't part of the cut that the other logs have reached.
    #[error(
        "{cause}. The backup may lack records or cursors of committed transactions in this log"
    )]
    OutsideOfCut { cause: Box<BackupError> },

    #[error("{cause}. The same kind of error occurs in {}", counted(*n_others, "other partition"))]
    InManyPartitions { n_others: u64, cause: Box<BackupError> },
}

/// Why a copy lacks records that it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossCause {
    /// The copy was begun or pruned at a later start than the source has now.
    BegunLater,
    /// The copy has lost its first segments, and the source still has records of them.
    StartInSource,
    /// The copy has lost a segment between two others, and the source still has records from before the end of that.
    MiddleInSource,
    /// The copy has lost its first segments, and the source lacks those records, too.
    Start,
    /// The copy has lost a segment between two others, and the source lacks those records, too.
    Middle,
    /// The copy has lost its last segments, and the source ends earlier than they did.
    End,
}

impl LossCause {
    fn describe(self, offsets: &Range<Offset>) -> String {
        let range = offset_range(offsets);
        let end = offsets.end;
        let copied = "New records are still copied";
        match self {
            LossCause::BegunLater => format!(
                "lacks {range}, which the source has. The copy was begun or pruned at a later start, so the source \
                 has probably been restored since. {copied}"
            ),
            LossCause::StartInSource => {
                format!(
                    "has lost its oldest segments, so it lacks {range}, which the source has. {copied}"
                )
            }
            LossCause::Start => {
                format!("has lost {range}, which the source no longer has. {copied}")
            }
            LossCause::MiddleInSource => {
                format!("has lost a segment before offset {end}. {copied}")
            }
            LossCause::Middle => format!(
                "has lost a segment before offset {end}, whose records the source no longer has. {copied}"
            ),
            LossCause::End => format!("has lost {range}, and the source doesn't have all of them"),
        }
    }
}

/// The failure of a call to a directory or a server. The engine reads its class and its code, and passes it on.
#[derive(Debug, Error)]
#[error("{message}")]
pub(crate) struct SourceError {
    pub(crate) class: ErrorClass,
    pub(crate) code: StableCode,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    /// The name of what the error is about.
    pub(crate) resource: Option<Box<str>>,
    /// The values in the message, for programs.
    pub(crate) fields: Map<String, Value>,
}

#[cfg(feature = "program")]
impl From<KafkaError> for BackupError {
    fn from(error: KafkaError) -> BackupError {
        KafkaCopyError::Client(error).into()
    }
}

impl BackupError {
    /// The code by which programs know the error.
    pub(crate) fn code(&self) -> StableCode {
        match self {
            BackupError::Stopped => StableCode::Interrupted,
            BackupError::Source(error) => error.code.clone(),
            BackupError::Destination { error, .. } => error.stable_code(),
            #[cfg(feature = "program")]
            BackupError::Kafka(error) => error.code(),
            BackupError::NothingPermitted
            | BackupError::HiddenLogs
            | BackupError::Unlisted { .. } => StableCode::PermissionDenied,
            BackupError::Promoted { .. } => StableCode::Promoted,
            BackupError::AllExcluded => StableCode::Usage,
            BackupError::BackupOfKafka { .. }
            | BackupError::DirectoryOfServer { .. }
            | BackupError::OtherServersAccess { .. }
            | BackupError::Mismatch { .. }
            | BackupError::NothingInCommon { .. } => StableCode::BackupMismatch,
            BackupError::Gap { .. }
            | BackupError::MissedDeletes { .. }
            | BackupError::LostEnd { .. } => StableCode::BackupGap,
            BackupError::Overtaken { .. }
            | BackupError::Outpaced { .. }
            | BackupError::Outrun { .. }
            | BackupError::PassedCursor { .. }
            | BackupError::MissingKeys { .. }
            | BackupError::LeftUnfinished { .. } => StableCode::IncompleteCopy,
            BackupError::LacksRecords { .. } => StableCode::BackupLacksRecords,
            BackupError::SourceLacksRecords { .. } => StableCode::SourceLacksRecords,
            BackupError::MissingFiles { .. } => StableCode::Corrupt,
            BackupError::InLog { cause, .. }
            | BackupError::LostOutcomes { cause }
            | BackupError::LostLog { cause }
            | BackupError::LostCatalog { cause }
            | BackupError::InSetAside { cause, .. }
            | BackupError::OutsideOfCut { cause }
            | BackupError::InManyPartitions { cause, .. } => cause.code(),
        }
    }

    pub(crate) fn class(&self) -> ErrorClass {
        match self {
            BackupError::Source(error) => error.class,
            BackupError::Destination { error, .. } => error.class(),
            // The name comes from Kafka, and not from the command line.
            #[cfg(feature = "program")]
            BackupError::Kafka(error) if error.code() == StableCode::BadTopicName => {
                ErrorClass::Failed
            }
            _ => self.inner().map_or(self.code().row().class, BackupError::class),
        }
    }

    /// The log that has failed, if the error says so.
    pub(crate) fn log(&self) -> Option<&LogName> {
        match self {
            BackupError::Mismatch { log, .. }
            | BackupError::NothingInCommon { log, .. }
            | BackupError::Gap { log, .. }
            | BackupError::MissedDeletes { log, .. }
            | BackupError::LostEnd { log, .. }
            | BackupError::LacksRecords { log, .. }
            | BackupError::SourceLacksRecords { log, .. }
            | BackupError::Unlisted { log }
            | BackupError::Overtaken { log }
            | BackupError::Outpaced { log }
            | BackupError::Outrun { log }
            | BackupError::PassedCursor { log }
            | BackupError::MissingKeys { log, .. }
            | BackupError::MissingFiles { log, .. }
            | BackupError::LeftUnfinished { log, .. }
            | BackupError::InLog { log, .. } => Some(log),
            #[cfg(feature = "program")]
            BackupError::Kafka(error) => error.log(),
            _ => self.inner()?.log(),
        }
    }

    /// The error to which this one adds a circumstance.
    fn inner(&self) -> Option<&BackupError> {
        match self {
            BackupError::InLog { cause, .. }
            | BackupError::LostOutcomes { cause }
            | BackupError::LostLog { cause }
            | BackupError::LostCatalog { cause }
            | BackupError::InSetAside { cause, .. }
            | BackupError::OutsideOfCut { cause }
            | BackupError::InManyPartitions { cause, .. } => Some(cause),
            _ => None,
        }
    }

    /// Makes the error name the log that it concerns.
    pub(super) fn in_log(self, log: &LogName) -> BackupError {
        if self.log() == Some(log) {
            return self;
        }
        BackupError::InLog { log: log.clone(), cause: Box::new(self) }
    }

    /// Whether the error concerns only one log, so that the others can still be copied. An unreachable server or a full
    /// disk, for example, concerns all logs.
    pub(super) fn is_of_one_log(&self) -> bool {
        match self.class() {
            ErrorClass::Damaged | ErrorClass::NotInLog => true,
            ErrorClass::Precondition => self.code() != StableCode::UpgradeNeeded,
            _ => [StableCode::Io, StableCode::NoSuchLog, StableCode::PermissionDenied]
                .contains(&self.code()),
        }
    }

    /// Whether the backup can't be continued from this source, because the two have different histories.
    pub(super) fn is_mismatch(&self) -> bool {
        self.code() == StableCode::BackupMismatch
    }

    /// Whether the source no longer has a requested record on its disk.
    pub(super) fn is_removed_record(&self) -> bool {
        [StableCode::OffsetOutOfRange, StableCode::Evicted].contains(&self.code())
    }

    pub(super) fn is_outrun(&self) -> bool {
        matches!(self, BackupError::Outrun { .. })
            || self.inner().is_some_and(BackupError::is_outrun)
    }

    pub(super) fn has_lost_outcomes(&self) -> bool {
        matches!(self, BackupError::LostOutcomes { .. })
            || self.inner().is_some_and(BackupError::has_lost_outcomes)
    }
}

fn describe_in_log(log: &LogName, cause: &BackupError) -> String {
    match cause.log() {
        Some(_) => cause.to_string(),
        None => format!("{log} wasn't copied completely: {cause}"),
    }
}
