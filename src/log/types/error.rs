//! The errors of a log. Each message says what is wrong and where. Programs tell failures apart by [`LogError::code`],
//! and find the numbers of the message in [`LogError::numbers`].
//!
//! The messages name no flag and no command, because any program may embed the log. The command line adds those.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use super::catalog_error::CatalogError;
use super::config::ConfigError;
use super::corruption::{CorruptReason, Corruption};
use super::offset::Offset;
use super::producer_error::ProducerError;
use super::transaction_error::TransactionError;
use crate::error::{ErrorClass, StableCode};

/// Any failure of the log layer. Cheap to clone, because one failed write is reported to every thread that waits for
/// it.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum LogError {
    /// The offset is not in the log.
    #[error("offset {offset} is out of range: the log holds {lowest} up to, not including, {next}")]
    OutOfRange {
        /// The offset that was requested.
        offset: Offset,
        /// The first offset still kept.
        lowest: Offset,
        /// The offset the next append will get.
        next: Offset,
    },
    /// The bytes of a record are not what was written.
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    /// The record was damaged, and [`repair`](crate::log::repair) replaced it with a tombstone.
    #[error(
        "the record at offset {offset} is lost: a repair discarded it, or a backup accepted its loss"
    )]
    Lost {
        /// The offset that was requested.
        offset: Offset,
    },
    /// Compaction has removed the record.
    #[error(
        "the record at offset {offset} was removed by compaction, because its key has a newer record or was deleted; \
         or the log has a gap there, as after a promotion or in a copy of Kafka"
    )]
    Compacted {
        /// The offset that was requested.
        offset: Offset,
    },
    /// The record belongs to a transaction that was aborted.
    #[error("the record at offset {offset} belongs to a transaction that was aborted")]
    Aborted {
        /// The offset that was requested.
        offset: Offset,
    },
    /// The record has left the disk, and only a server reads it from its bucket.
    #[error(
        "the record at offset {offset} is only in the server's bucket: the directory begins at offset {first_local}"
    )]
    #[non_exhaustive]
    Evicted {
        /// The offset that was requested.
        offset: Offset,
        /// The first offset on the disk.
        first_local: Offset,
    },

    /// A request to a server's bucket has failed, or the bucket lacks what the request needs.
    #[error("the bucket is unavailable: {reason}")]
    BucketUnavailable {
        /// The reason, as a clause.
        reason: String,
    },

    /// An object in a bucket, other than a pack, is missing or damaged.
    #[error("{} can't be used, since {reason}", path.display())]
    BucketDamaged {
        /// The URL of the object.
        path: PathBuf,
        /// The reason, as a clause.
        reason: &'static str,
    },

    /// The server has no bucket, or must not write to it.
    #[error("{reason}")]
    BucketRejected {
        /// The reason, and what to do.
        reason: String,
    },

    /// The file that lists a log's aborted transactions is unusable, so it is unknown which records may be read.
    #[error(
        "{}, which lists the log's aborted transactions, is damaged: {reason}",
        path.display()
    )]
    OutcomesDamaged {
        /// The path of the file.
        path: PathBuf,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// Another writer has the directory open.
    #[error("{} is in use by another writer: stop it, or use another directory", dir.display())]
    InUse {
        /// The log's directory.
        dir: PathBuf,
    },
    /// The first record of the batch would not get the offset that the caller expects.
    #[error("expected offset {expected}, but the next append gets {next}: nothing was appended")]
    OffsetMismatch {
        /// The offset that the caller expects.
        expected: Offset,
        /// The offset that the next append gets.
        next: Offset,
    },
    /// A record is larger than [`LogConfig::max_record_bytes`](crate::log::LogConfig::max_record_bytes).
    #[error("record of {bytes} bytes is over the limit of {max}: nothing was appended")]
    RecordTooLarge {
        /// The size of value, key and headers together.
        bytes: u64,
        /// The limit in force.
        max: u64,
    },
    /// A batch is larger than one write may be. Append its records in several batches.
    #[error("batch of {bytes} bytes is over the limit of {max}: nothing was appended")]
    BatchTooLarge {
        /// The size of the whole batch.
        bytes: u64,
        /// The limit in force.
        max: u64,
    },
    /// A record has the type of tombstones, which readers never see.
    #[error(
        "record type {record_type} is reserved for records lost to damage: nothing was appended"
    )]
    ReservedType {
        /// The type of the record.
        record_type: u32,
    },
    /// A record for a compacted log has no key. Only servers and the command line check this.
    #[error(
        "record {record} of the batch has no key, which a compacted log requires: nothing was appended"
    )]
    KeyRequired {
        /// The number of the first such record in its batch, from 1.
        record: u64,
    },
    /// The batch has no record, so there is no offset to return.
    #[error("the batch holds no record")]
    EmptyBatch,
    /// The highest offset is taken, so nothing more can be appended.
    #[error("the log has no offsets left: the next one is {next}")]
    NoOffsetsLeft {
        /// The offset the next append would get.
        next: Offset,
    },
    /// An earlier write or sync failed. What the disk holds is unknown until the log is opened again.
    #[error("the log rejects appends after a failure ({cause}) until it is opened again")]
    Failed {
        /// The first failure.
        cause: Box<LogError>,
    },
    /// A thread panicked while it wrote to the log.
    #[error("a thread panicked while it wrote to the log")]
    Panicked,
    /// The cluster has no leader that could serve the request.
    #[error("the cluster has no leader with a quorum: nothing was done")]
    NoLeader,
    /// The log is replicated, and this node still lacks records that were committed.
    #[error("this node lacks records that its cluster has committed: nothing was done")]
    CatchingUp,
    /// This node was removed from the cluster that holds the log.
    #[error("this node was removed from its cluster: use another node")]
    Removed,
    /// This node is waiting to bootstrap or join a cluster, which may need its peers to start.
    #[error("this node waits for its cluster: {reason}")]
    WaitsForCluster {
        /// The reason why the node waits, as a clause.
        reason: String,
    },
    /// This node is unavailable after a failure, until it is restarted.
    #[error("this node is unavailable: {cause}")]
    TakesNoPart {
        /// The failure, as a clause.
        cause: String,
    },
    /// This node's disk has stalled, so the node is unavailable for now.
    #[error("this node's disk hasn't finished a write for {seconds} s")]
    DiskHangs {
        /// How long it has been stalled.
        seconds: u64,
    },
    /// The log was closed.
    #[error("the log is closed")]
    Closed,
    /// Opening found damage, so the log can only be read until [`repair`](crate::log::repair) has fixed it.
    #[error(
        "{} has damaged data ({n_findings} found, the first: {first}), so appends are rejected until it is repaired",
        dir.display()
    )]
    Damaged {
        /// The log's directory.
        dir: PathBuf,
        /// The number of damaged places.
        n_findings: u64,
        /// The first damaged place.
        first: Box<Corruption>,
    },
    /// The store that takes a standalone log's appends was deleted or replaced. The open file may be the only copy of
    /// its records, and stays readable until the log is closed.
    #[error(
        "{} was deleted or replaced while the log was open, so appends are rejected",
        path.display()
    )]
    #[non_exhaustive]
    StoreLost {
        /// The path of the store.
        path: PathBuf,
        /// The offsets of its records.
        offsets: Range<Offset>,
    },
    /// A file with a node's persistent Raft state is missing or damaged. That state exists nowhere else, so the node
    /// can't continue under the same ID.
    #[error("{} can't be used, since {reason}", path.display())]
    MemberDamaged {
        /// The path of the file.
        path: PathBuf,
        /// The reason, as a clause.
        reason: &'static str,
    },
    /// The directory of a cluster's node has lost something that the node had acknowledged, so the node must not vote.
    #[error("the node in {} is damaged: {finding}", dir.display())]
    #[non_exhaustive]
    NodeDamaged {
        /// The log's directory.
        dir: PathBuf,
        /// The loss or damage, as a clause.
        finding: String,
    },
    /// The log belongs to a cluster, which decides what is appended and removed.
    #[error(
        "{} belongs to a cluster node, so only that node may write to it",
        dir.display()
    )]
    ClusterMember {
        /// The log's directory.
        dir: PathBuf,
    },
    /// The directory is a backup or a restored copy, which takes no records of its own until it is promoted.
    #[error(
        "{} is {}, and hasn't been promoted: {}",
        dir.display(),
        if *is_backup { "a backup" } else { "a restored copy" },
        if *is_backup {
            "a writer could remove records that only this backup has"
        } else {
            "new records could get offsets that its source has given out"
        }
    )]
    #[non_exhaustive]
    UnpromotedCopy {
        /// The directory of the copy.
        dir: PathBuf,
        /// Whether it is a backup, rather than the result of a restore.
        is_backup: bool,
    },
    /// The node keeps its Raft log in a folder of its own, and its directory holds the applied records.
    #[error("this node's Raft log is its WAL, {}", wal.display())]
    #[non_exhaustive]
    Migrated {
        /// The folder of the WAL.
        wal: PathBuf,
    },
    /// The directory belongs to no cluster.
    #[error("{} belongs to no cluster node", dir.display())]
    NotAMember {
        /// The log's directory.
        dir: PathBuf,
    },
    /// A new cluster node needs an empty directory.
    #[error("{} holds records, but a new cluster node begins with an empty log", dir.display())]
    HasRecords {
        /// The log's directory.
        dir: PathBuf,
    },
    /// An entry of a cluster's log can't be appended.
    #[error("entry {index} can't be appended: {reason}")]
    EntryRefused {
        /// The entry's index.
        index: u64,
        /// Why it is rejected.
        reason: String,
    },
    /// An entry isn't in a cluster's log, at least not any more.
    #[error("entry {index} isn't in the log, which begins with entry {first}")]
    NoSuchEntry {
        /// The entry's index.
        index: u64,
        /// The first index that is kept.
        first: u64,
    },
    /// An entry of a cluster's log is missing between others, so this node can't say what it has acknowledged.
    #[error("entry {index} of the cluster's log is missing at offset {offset}")]
    EntryMissing {
        /// The entry's index.
        index: u64,
        /// The offset where it should be.
        offset: Offset,
    },
    /// The file has something that this version of proglog doesn't know. It isn't damaged.
    #[error(
        "{} was written by a newer version of proglog: use that version or a later one",
        path.display()
    )]
    NewerFormat {
        /// The path of the file.
        path: PathBuf,
    },
    /// A cluster's node was asked to remove committed records.
    #[error(
        "the record at offset {offset} can't be truncated: all before offset {committed} are committed"
    )]
    Committed {
        /// The first offset that would have been removed.
        offset: Offset,
        /// The first offset that is not committed.
        committed: Offset,
    },
    /// The directory holds another log than the one that was read before, or has lost its newest records.
    #[error(
        "{} holds another log by now, or has lost its newest records: {}",
        dir.display(),
        if offset < next {
            format!("record {offset} is not the one that was read before")
        } else {
            format!("records up to {offset} were read before, and now it ends before offset {next}")
        }
    )]
    Replaced {
        /// The log's directory.
        dir: PathBuf,
        /// The last offset that was read.
        offset: Offset,
        /// The offset that the next append gets now.
        next: Offset,
    },
    /// There is no log to read. [`Log::open`](crate::log::Log::open) creates one.
    #[error("{} is not a log: there is no such directory", dir.display())]
    NoSuchLog {
        /// The directory that was to be opened.
        dir: PathBuf,
    },
    /// A link leads to a directory that doesn't exist, often because its volume isn't mounted.
    #[error(
        "{} is a link to {}, which doesn't exist: mount the volume that it belongs to, or create that directory",
        link.display(),
        target.display()
    )]
    DanglingLink {
        /// The link: the path that was to be opened, or one of its parents.
        link: PathBuf,
        /// The path that the link names.
        target: PathBuf,
    },
    /// There is no segment with that base offset.
    #[error("{} has no segment {base}", dir.display())]
    NoSuchSegment {
        /// The log's directory.
        dir: PathBuf,
        /// The base offset that was requested.
        base: Offset,
    },
    /// The path of the log's directory leads to a file.
    #[error("{} is a file, not a log directory", path.display())]
    NotADirectory {
        /// The path of the file.
        path: PathBuf,
    },
    /// A request about named logs or cursors is rejected.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// A batch of an idempotent producer is rejected.
    #[error(transparent)]
    Producer(#[from] ProducerError),
    /// A node of the cluster isn't known to support the request.
    #[error(
        "a node of this cluster is too old for this request, or hasn't reported its version: nothing was done"
    )]
    UpgradeNeeded,
    /// The configuration cannot work.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The disk is full. If an append failed for that reason, [`Log::resume`](crate::log::Log::resume) accepts appends
    /// again once there is free space.
    #[error(
        "disk full: can't {action} {} ({source}); what was acknowledged is safe",
        path.display()
    )]
    DiskFull {
        /// The operation that failed, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: Arc<io::Error>,
    },
    /// A system call failed.
    #[error("can't {action} {}: {source}", path.display())]
    Io {
        /// The operation that failed, as a verb.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: Arc<io::Error>,
    },
}

impl From<TransactionError> for LogError {
    fn from(error: TransactionError) -> LogError {
        LogError::Catalog(error.into())
    }
}

impl LogError {
    /// The name of this kind of failure, for programs. It never changes. The command line, HTTP and gRPC show the same
    /// names.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.stable_code().row().name
    }

    pub(crate) const fn stable_code(&self) -> StableCode {
        match self {
            LogError::OutOfRange { .. } => StableCode::OffsetOutOfRange,
            LogError::Corrupt(_) => StableCode::Corrupt,
            LogError::Aborted { .. } => StableCode::Aborted,
            LogError::Evicted { .. } => StableCode::Evicted,
            LogError::BucketDamaged { .. } => StableCode::BucketDamaged,
            LogError::BucketUnavailable { .. } => StableCode::BucketUnavailable,
            LogError::BucketRejected { .. } => StableCode::BucketRejected,
            LogError::Lost { .. } => StableCode::Lost,
            LogError::Compacted { .. } => StableCode::Compacted,
            LogError::InUse { .. } => StableCode::InUse,
            LogError::OffsetMismatch { .. } => StableCode::OffsetMismatch,
            LogError::RecordTooLarge { .. } => StableCode::RecordTooLarge,
            LogError::BatchTooLarge { .. } => StableCode::BatchTooLarge,
            LogError::ReservedType { .. } => StableCode::ReservedType,
            LogError::KeyRequired { .. } => StableCode::KeyRequired,
            LogError::EmptyBatch => StableCode::EmptyBatch,
            LogError::NoOffsetsLeft { .. } => StableCode::NoOffsetsLeft,
            // A lost store isn't `damaged`, because a backup would then take its complete copy for an incomplete one.
            LogError::Failed { .. } | LogError::StoreLost { .. } => StableCode::Failed,
            LogError::Panicked => StableCode::Panicked,
            LogError::WaitsForCluster { .. } => StableCode::Starting,
            LogError::NoLeader => StableCode::NoLeader,
            LogError::CatchingUp => StableCode::CatchingUp,
            LogError::TakesNoPart { .. } | LogError::DiskHangs { .. } | LogError::Removed => {
                StableCode::TakesNoPart
            }
            LogError::Closed => StableCode::Closed,
            LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => StableCode::Damaged,
            LogError::MemberDamaged { .. } | LogError::NodeDamaged { .. } => {
                StableCode::MemberDamaged
            }
            LogError::ClusterMember { .. } | LogError::Migrated { .. } => StableCode::ClusterMember,
            LogError::UnpromotedCopy { .. } => StableCode::UnpromotedCopy,
            LogError::NewerFormat { .. } => StableCode::NewerFormat,
            LogError::NotAMember { .. } => StableCode::NotAMember,
            LogError::HasRecords { .. } => StableCode::HasRecords,
            LogError::EntryRefused { .. } => StableCode::EntryRefused,
            LogError::NoSuchEntry { .. } => StableCode::NoSuchEntry,
            LogError::EntryMissing { .. } => StableCode::EntryMissing,
            LogError::Committed { .. } => StableCode::Committed,
            LogError::Replaced { .. } => StableCode::LogReplaced,
            LogError::NoSuchLog { .. } => StableCode::NoSuchLog,
            LogError::DanglingLink { .. } => StableCode::DanglingLink,
            LogError::NoSuchSegment { .. } => StableCode::NoSuchSegment,
            LogError::NotADirectory { .. } => StableCode::NotADirectory,
            LogError::Catalog(error) => error.stable_code(),
            LogError::Producer(error) => error.stable_code(),
            LogError::UpgradeNeeded => StableCode::UpgradeNeeded,
            LogError::Config(_) => StableCode::Config,
            LogError::DiskFull { .. } => StableCode::DiskFull,
            LogError::Io { .. } => StableCode::Io,
        }
    }

    /// The class of the error, which gives a command's exit code.
    pub(crate) fn class(&self) -> ErrorClass {
        match self {
            // A directory that doesn't exist has the same code as a named log that doesn't.
            LogError::NoSuchLog { .. } => ErrorClass::Failed,
            _ => self.stable_code().row().class,
        }
    }

    /// The name of the log, topic, cursor or group that the error is about.
    pub(crate) fn resource(&self) -> Option<&str> {
        if let LogError::Catalog(error) = self { error.resource() } else { None }
    }

    /// The numbers in the message, by name, for programs.
    #[must_use]
    pub fn numbers(&self) -> Vec<(&'static str, u64)> {
        match self {
            LogError::OutOfRange { offset, lowest, next } => {
                vec![("offset", offset.0), ("lowest", lowest.0), ("next", next.0)]
            }
            LogError::Corrupt(Corruption { segment, offset, position, .. }) => {
                vec![("offset", offset.0), ("segment", segment.0), ("position", position.0)]
            }
            LogError::Lost { offset }
            | LogError::Compacted { offset }
            | LogError::Aborted { offset } => vec![("offset", offset.0)],
            LogError::Evicted { offset, first_local } => {
                vec![("offset", offset.0), ("first_local", first_local.0)]
            }
            LogError::OffsetMismatch { expected, next } => {
                vec![("expected", expected.0), ("next", next.0)]
            }
            LogError::RecordTooLarge { bytes, max } | LogError::BatchTooLarge { bytes, max } => {
                vec![("bytes", *bytes), ("max", *max)]
            }
            LogError::ReservedType { record_type } => vec![("type", u64::from(*record_type))],
            LogError::KeyRequired { record } => vec![("record", *record)],
            LogError::NoOffsetsLeft { next } => vec![("next", next.0)],
            LogError::DiskHangs { seconds } => vec![("seconds", *seconds)],
            LogError::Damaged { n_findings, .. } => vec![("findings", *n_findings)],
            LogError::Committed { offset, committed } => {
                vec![("offset", offset.0), ("committed", committed.0)]
            }
            LogError::Replaced { offset, next, .. } => {
                vec![("offset", offset.0), ("next", next.0)]
            }
            LogError::NoSuchSegment { base, .. } => vec![("segment", base.0)],
            LogError::EntryRefused { index, .. } => vec![("index", *index)],
            LogError::NoSuchEntry { index, first } => vec![("index", *index), ("first", *first)],
            LogError::EntryMissing { index, offset } => {
                vec![("index", *index), ("offset", offset.0)]
            }
            LogError::Catalog(error) => error.numbers(),
            LogError::Producer(error) => error.numbers(),
            _ => Vec::new(),
        }
    }

    /// Whether a call failed because a file doesn't exist. After another machine has removed an open file, a file
    /// server calls its handle stale.
    pub(in crate::log) fn is_not_found(&self) -> bool {
        use io::ErrorKind::{NotFound, StaleNetworkFileHandle};
        let LogError::Io { source, .. } = self else { return false };
        matches!(source.kind(), NotFound | StaleNetworkFileHandle)
    }

    /// Whether the disk can't deliver the bytes. Other errors, such as too many open files, say nothing about them.
    pub(crate) fn is_disk_fault(&self) -> bool {
        use rustix::io::Errno;
        let LogError::Io { source, .. } = self else { return false };
        // A direct read passes on the errors of the block layer for a bad sector and for a wrong checksum.
        matches!(
            Errno::from_io_error(source),
            Some(Errno::IO | Errno::NODATA | Errno::ILSEQ | Errno::BADMSG)
        )
    }

    /// The base offset of the segment on whose store a call has failed.
    pub(in crate::log) fn store_base(&self) -> Option<Offset> {
        let LogError::Io { path, .. } = self else { return None };
        path.file_name()?.to_str()?.strip_suffix(".store")?.parse().ok().map(Offset)
    }

    /// Whether a call failed because the disk is full, or because an earlier one did.
    pub(crate) fn is_full_disk(&self) -> bool {
        match self {
            LogError::DiskFull { .. } => true,
            LogError::Failed { cause } => cause.is_full_disk(),
            _ => false,
        }
    }

    /// The same error, for a call after which it is unknown what the disk holds. Free space alone doesn't fix that.
    pub(in crate::log) fn into_unknown(self) -> LogError {
        match self {
            LogError::DiskFull { action, path, source } => LogError::Io { action, path, source },
            other => other,
        }
    }

    /// The error for a system call that failed on `path`.
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> LogError {
        let path = path.to_path_buf();
        if source
            .get_ref()
            .is_some_and(|reason| reason.downcast_ref() == Some(&CorruptReason::Newer))
        {
            return LogError::NewerFormat { path };
        }
        let source = Arc::new(source);
        match source.kind() {
            io::ErrorKind::StorageFull
            | io::ErrorKind::QuotaExceeded
            | io::ErrorKind::FileTooLarge => LogError::DiskFull { action, path, source },
            _ => LogError::Io { action, path, source },
        }
    }
}

/// The result has the nearest [`ErrorKind`], and [`io::Error::downcast`] returns the `LogError`.
impl From<LogError> for io::Error {
    fn from(error: LogError) -> io::Error {
        io::Error::new(kind_of(&error), error)
    }
}

fn kind_of(error: &LogError) -> ErrorKind {
    match error {
        LogError::Io { source, .. } | LogError::DiskFull { source, .. } => source.kind(),
        LogError::Failed { cause } => kind_of(cause),
        LogError::OutOfRange { .. }
        | LogError::Lost { .. }
        | LogError::Compacted { .. }
        | LogError::Aborted { .. }
        | LogError::Evicted { .. }
        | LogError::NoSuchLog { .. }
        | LogError::NoSuchSegment { .. } => ErrorKind::NotFound,
        LogError::Corrupt(_) | LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => {
            ErrorKind::InvalidData
        }
        LogError::RecordTooLarge { .. }
        | LogError::BatchTooLarge { .. }
        | LogError::ReservedType { .. }
        | LogError::KeyRequired { .. }
        | LogError::EmptyBatch
        | LogError::Config(_) => ErrorKind::InvalidInput,
        LogError::InUse { .. } => ErrorKind::ResourceBusy,
        LogError::NotADirectory { .. } => ErrorKind::NotADirectory,
        _ => ErrorKind::Other,
    }
}
