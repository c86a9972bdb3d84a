//! Why a restore of topics fails. The command line adds the hints.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use thiserror::Error;

use crate::client::ClientError;
use crate::decoding::DEFAULT_TOPIC;
use crate::error::{ErrorClass, StableCode};
use crate::log::{CatalogError, LogError, LogName, Offset};
use crate::records::partitioner::Partitioner;
use crate::text::time::exact_duration;
use crate::text::words::{counted, exact_bytes, offset_range};

/// A failure of a restore of topics.
#[derive(Debug, Error)]
pub(crate) enum RestoreError {
    /// A directory couldn't be read.
    #[error("{error}")]
    Directory { error: Box<LogError>, dir: PathBuf },

    /// A request that reads from the server has failed.
    #[error(transparent)]
    Read(#[from] ClientError),

    /// The check or a step of the restore has failed.
    #[error(transparent)]
    Step(ClientError),

    /// In a dry run: the server would reject a chunk.
    #[error(transparent)]
    WouldReject(Box<LogError>),

    /// The topics' logs break a rule of the catalog, or don't fit on a disk.
    #[error(transparent)]
    Log(Box<LogError>),

    /// A standalone server has crashed, and lost the staged records that it hadn't synced.
    #[error("{}", LogError::OffsetMismatch { expected: *expected, next: *next })]
    LostChunks { expected: Offset, next: Offset },

    /// The live topic has logs behind this missing partition.
    #[error("{}", CatalogError::TopicHasHole { name: topic.to_string(), partition: *partition })]
    LiveHole { topic: LogName, partition: u32 },

    #[error("{log} can't be replaced in its state: {problem}")]
    LiveProblem { log: LogName, problem: String },

    #[error(
        "{log} has lost {}, and the backup doesn't reach over all of that",
        offset_range(offsets)
    )]
    LostStart { log: LogName, offsets: Range<Offset> },

    #[error("the server doesn't let this caller read {log}")]
    NotReadable { log: LogName },

    #[error("{log} no longer has the records that were copied")]
    ChangedHistory { log: LogName },

    #[error(
        "the live topic has the backup's history, but its log {log} ends before the backup does"
    )]
    ShorterThanBackup { log: LogName },

    #[error(
        "the live topic has the backup's history, but its log {log} has another record than the backup at offset \
         {offset}"
    )]
    OtherRecord { log: LogName, offset: Offset },

    #[error(
        "topic {topic} already has records of this copy at other offsets, as after an earlier restore, so they \
         would be there twice"
    )]
    RestoredBefore { topic: LogName },

    #[error(
        "topic {topic} lacks only {} that compaction has removed since the backup, and would remove again",
        counted(*n_records, "record")
    )]
    OnlyCompacted { topic: LogName, n_records: u64 },

    #[error(
        "version {version} of the subject {subject:?} has another schema in {DEFAULT_TOPIC} than in the backup, whose \
         schema would be lost"
    )]
    OtherSchema { subject: String, version: i32 },

    /// The live topic has removed them before the run began.
    #[error(
        "topic {topic}: the live topic has removed records that the backup never got, so deleted keys could return"
    )]
    RemovedMarkers { topic: LogName },

    /// The live topic has removed them during the run.
    #[error(
        "{log} may have removed delete markers before they were copied, so their keys could return"
    )]
    MissedMarkers { log: LogName },

    #[error(
        "topic {topic}: a newer record isn't in the partition that {} chooses for its key, as the backup's keys are, so \
         deleted keys and old values could return",
        fits.name()
    )]
    MisplacedKey { topic: LogName, fits: Partitioner },

    /// The server's swap wouldn't guard the clients. A leader of version 0.1.9 first has to hear from every member.
    #[error("a node hasn't reported its version since it has restarted, or runs an older one")]
    OlderNode,

    /// `clients` has the ids and addresses of the producers.
    #[error(
        "topic {topic} is compacted, and its running producers could go on with the old number of partitions, so \
         their deletions would miss their keys: {}",
        clients.join(", ")
    )]
    RunningProducers { topic: LogName, clients: Vec<String> },

    /// `clients` were connected before the server restarted, or before another node took the lead.
    #[error(
        "topic {topic} is compacted, and its server has restarted or changed, so nothing shows that these producers \
         have stopped. If they go on with the old number of partitions, their deletions would miss their keys: {}",
        clients.join(", ")
    )]
    UnseenProducers { topic: LogName, clients: Vec<String> },

    #[error("{log} would be compacted, but a live record has no key")]
    KeyRequired { log: LogName },

    #[error("the limit of {} could remove live records from {log} at once", exact_bytes(*max))]
    BeyondSize { log: LogName, max: u64 },

    #[error("the limit of {} could remove live records from {log} at once", exact_duration(*max))]
    BeyondAge { log: LogName, max: Duration },

    // Each of the following variants adds a circumstance to its `cause`, whose class and code it keeps.
    /// Too many offsets in a row are damaged, and the backup has compacted them.
    #[error("{cause}")]
    CompactedCover { cause: Box<RestoreError> },

    /// The topics stay staged.
    #[error("{cause}")]
    Unfinished { cause: Box<RestoreError> },

    /// The request that publishes the topics has failed, or only its response.
    #[error("{cause}")]
    Unpublished { cause: Box<RestoreError> },

    /// A replacement has failed after it had begun. Unless it `is_cancelled`, its logs may still be staged.
    #[error("{cause}")]
    GivenUp { cause: Box<RestoreError>, is_cancelled: bool },
}

impl From<LogError> for RestoreError {
    fn from(error: LogError) -> RestoreError {
        RestoreError::Log(Box::new(error))
    }
}

impl From<CatalogError> for RestoreError {
    fn from(error: CatalogError) -> RestoreError {
        LogError::from(error).into()
    }
}

impl RestoreError {
    /// Whether the server has rejected a request with this code.
    pub(super) fn is(&self, code: StableCode) -> bool {
        matches!(self, RestoreError::Read(error) | RestoreError::Step(error) if error.stable_code() == code)
    }

    /// Whether no node can read the requested records of a live log.
    pub(super) fn is_live_damage(&self) -> bool {
        matches!(self, RestoreError::Read(error) if error.stable_code().row().class == ErrorClass::Damaged)
    }
}
