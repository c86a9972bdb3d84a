//! The machine-readable parts of an error: its code, and the numbers in its message.

use super::LogError;
use crate::log::base::types::corruption::Corruption;

impl LogError {
    /// The name of this kind of failure, for programs. It never changes. The command line, HTTP and gRPC show the same
    /// names.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            LogError::OutOfRange { .. } => "offset_out_of_range",
            LogError::Corrupt(_) => "corrupt",
            LogError::Aborted { .. } => "aborted",
            // Command error `evicted`: The record has left the disk, and only the server reads it from its bucket. Add
            // `--server`.
            LogError::Evicted { .. } => "evicted",
            LogError::BucketDamaged { .. } => "bucket_damaged",
            LogError::BucketUnavailable { .. } => "bucket_unavailable",
            LogError::BucketRejected { .. } => "bucket_rejected",
            LogError::Lost { .. } => "lost",
            LogError::Compacted { .. } => "compacted",
            LogError::InUse { .. } => "in_use",
            LogError::OffsetMismatch { .. } => "offset_mismatch",
            LogError::RecordTooLarge { .. } => "record_too_large",
            LogError::BatchTooLarge { .. } => "batch_too_large",
            LogError::ReservedType { .. } => "reserved_type",
            LogError::KeyRequired { .. } => "key_required",
            LogError::EmptyBatch => "empty_batch",
            // Command error `gap_too_wide`: Too many offsets are missing between two segments for a repair. Check whether
            // the later segment belongs to this log.
            LogError::GapTooWide { .. } => "gap_too_wide",
            // Command error `no_offsets_left`: The log has used its highest offset. Begin a new log.
            LogError::NoOffsetsLeft { .. } => "no_offsets_left",
            LogError::Failed { .. } | LogError::StoreLost { .. } => "failed",
            // Command error `panicked`: A thread has panicked while it wrote to the log, which is a bug. Open the log
            // again.
            LogError::Panicked => "panicked",
            LogError::WaitsForCluster { .. } => "starting",
            LogError::NoLeader => "no_leader",
            LogError::CatchingUp => "catching_up",
            LogError::TakesNoPart { .. } | LogError::DiskHangs { .. } | LogError::Removed => {
                "takes_no_part"
            }
            LogError::Closed => "closed",
            LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => "damaged",
            // Command error `member_damaged`: A file with a node's Raft state is missing or damaged. Replace the node.
            LogError::MemberDamaged { .. } | LogError::NodeDamaged { .. } => "member_damaged",
            // Command error `cluster_member`: The directory belongs to a node of a cluster. Use `--server`.
            LogError::ClusterMember { .. } | LogError::Migrated { .. } => "cluster_member",
            LogError::NewerFormat { .. } => "newer_format",
            // Command error `not_a_member`: The directory belongs to no cluster.
            LogError::NotAMember { .. } => "not_a_member",
            // Command error `has_records`: A new node needs an empty directory. To keep the records, convert it with
            // `cluster init`.
            LogError::HasRecords { .. } => "has_records",
            // Command error `entry_refused`: Only in the library: an entry can't be appended to a Raft log.
            LogError::EntryRefused { .. } => "entry_refused",
            // Command error `no_such_entry`: Only in the library: a Raft log doesn't have this entry.
            LogError::NoSuchEntry { .. } => "no_such_entry",
            // Command error `entry_missing`: A node's Raft log lacks an entry between two others. Replace the node.
            LogError::EntryMissing { .. } => "entry_missing",
            // Command error `committed`: Only in the library: a truncation would remove committed records.
            LogError::Committed { .. } => "committed",
            LogError::Replaced { .. } => "log_replaced",
            LogError::NoSuchLog { .. } => "no_such_log",
            // Command error `dangling_link`: A symbolic link on the way to the log leads nowhere. Mount the volume, or
            // mend the link.
            LogError::DanglingLink { .. } => "dangling_link",
            // Command error `no_such_segment`: No segment begins at this offset.
            LogError::NoSuchSegment { .. } => "no_such_segment",
            // Command error `not_a_directory`: The log's path leads to a file. Give `--dir` the directory that holds
            // the segments.
            LogError::NotADirectory { .. } => "not_a_directory",
            LogError::Catalog(error) => error.code(),
            LogError::Producer(error) => error.code(),
            LogError::UpgradeNeeded => "upgrade_needed",
            // Command error `config`: The configuration file or a setting is invalid. The message names the line or the
            // flag.
            LogError::Config(_) => "config",
            LogError::DiskFull { .. } => "disk_full",
            LogError::Io { .. } => "io",
        }
    }

    /// The numbers in the message, by name, for programs.
    #[must_use]
    #[expect(clippy::too_many_lines, reason = "a table with a row for each error")]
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
            LogError::GapTooWide { segment, next, n_lost } => {
                vec![("segment", segment.0), ("next", next.0), ("lost", *n_lost)]
            }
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
            LogError::InUse { .. }
            | LogError::BucketDamaged { .. }
            | LogError::BucketUnavailable { .. }
            | LogError::BucketRejected { .. }
            | LogError::UpgradeNeeded
            | LogError::OutcomesDamaged { .. }
            | LogError::StoreLost { .. }
            | LogError::EmptyBatch
            | LogError::Failed { .. }
            | LogError::Panicked
            | LogError::Closed
            | LogError::MemberDamaged { .. }
            | LogError::NodeDamaged { .. }
            | LogError::ClusterMember { .. }
            | LogError::Migrated { .. }
            | LogError::NewerFormat { .. }
            | LogError::NotAMember { .. }
            | LogError::HasRecords { .. }
            | LogError::NoSuchLog { .. }
            | LogError::DanglingLink { .. }
            | LogError::NotADirectory { .. }
            | LogError::Config(_)
            | LogError::DiskFull { .. }
            | LogError::WaitsForCluster { .. }
            | LogError::NoLeader
            | LogError::CatchingUp
            | LogError::Removed
            | LogError::TakesNoPart { .. }
            | LogError::Io { .. } => Vec::new(),
        }
    }
}
