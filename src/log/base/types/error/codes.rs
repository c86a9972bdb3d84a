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
            LogError::GapTooWide { .. } => "gap_too_wide",
            LogError::NoOffsetsLeft { .. } => "no_offsets_left",
            LogError::Busy { .. } => "busy",
            LogError::Failed { .. } | LogError::StoreLost { .. } => "failed",
            LogError::Panicked => "panicked",
            LogError::WaitsForCluster { .. } => "starting",
            LogError::NoLeader => "no_leader",
            LogError::CatchingUp => "catching_up",
            LogError::TakesNoPart { .. } | LogError::DiskHangs { .. } | LogError::Removed => {
                "takes_no_part"
            }
            LogError::Closed => "closed",
            LogError::Damaged { .. } | LogError::OutcomesDamaged { .. } => "damaged",
            LogError::MemberDamaged { .. } | LogError::NodeDamaged { .. } => "member_damaged",
            LogError::ClusterMember { .. } | LogError::Migrated { .. } => "cluster_member",
            LogError::NewerFormat { .. } => "newer_format",
            LogError::NotAMember { .. } => "not_a_member",
            LogError::HasRecords { .. } => "has_records",
            LogError::EntryRefused { .. } => "entry_refused",
            LogError::NoSuchEntry { .. } => "no_such_entry",
            LogError::EntryMissing { .. } => "entry_missing",
            LogError::Committed { .. } => "committed",
            LogError::Replaced { .. } => "log_replaced",
            LogError::NoSuchLog { .. } => "no_such_log",
            LogError::DanglingLink { .. } => "dangling_link",
            LogError::NoSuchSegment { .. } => "no_such_segment",
            LogError::NotADirectory { .. } => "not_a_directory",
            LogError::Catalog(error) => error.code(),
            LogError::Producer(error) => error.code(),
            LogError::UpgradeNeeded => "upgrade_needed",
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
            LogError::Busy { waiting_bytes } => vec![("waiting_bytes", *waiting_bytes)],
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
