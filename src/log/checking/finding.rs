//! Findings of a check, with a message for people and a name for programs.

use crate::log::types::{Offset, Position};

/// A problem that a check found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of finding.
    pub kind: FindingKind,
    /// Base offset of the segment. For a stray file, the first segment's base offset.
    pub segment: Offset,
    /// The offset that is concerned, or the first of several.
    pub offset: Offset,
    /// Position in the store.
    pub position: Position,
    /// Says what is wrong, and in which file.
    pub message: String,
}

impl Finding {
    /// A finding about a directory or a segment as a whole.
    pub(super) fn of_whole(kind: FindingKind, offset: Offset, message: String) -> Finding {
        Finding { kind, segment: offset, offset, position: Position(0), message }
    }
}

/// The kinds of [`Finding`]s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FindingKind {
    /// The bytes of a record aren't those that were written.
    CorruptRecord,
    /// Offsets between two segments are missing.
    MissingRecords,
    /// Two segments hold the same offsets.
    Overlap,
    /// A segment has an index, but no store.
    MissingStore,
    /// A record's timestamp is below the previous record's.
    TimeWentBack,
    /// The field `unsynced` of a record counts more records than there can be.
    ImpossibleBatch,
    /// One of a cluster node's files in the folder `raft` is missing, damaged or stale.
    MemberFile,
    /// Entries of a cluster's log are missing: between two records, or at one of its ends.
    MissingEntry,
    /// There are bytes after the last record. They were never acknowledged as durable.
    TornTail,
    /// Index entries don't match the store, or the segment wasn't closed.
    StaleIndex,
    /// A segment has a store, but no index.
    MissingIndex,
    /// A crash has left an empty segment.
    EmptyLeftover,
    /// A file in the directory doesn't belong to the log.
    StrayFile,
    /// The directory is a first backup or a restore that hasn't finished, so records, logs and cursors may be missing.
    IncompleteCopy,
    /// The log can't tell which of its transactions were aborted: the file `outcomes` is missing or damaged, or it
    /// doesn't fit the catalog or the records.
    UnknownOutcomes,
    /// A segment is compacted less far than delete markers have been purged, so deleted keys may be back.
    RevivedKeys,
}

impl FindingKind {
    /// The name in machine-readable output.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            FindingKind::CorruptRecord => "corrupt_record",
            FindingKind::MissingRecords => "missing_records",
            FindingKind::Overlap => "overlap",
            FindingKind::MissingStore => "missing_store",
            FindingKind::TimeWentBack => "time_went_back",
            FindingKind::ImpossibleBatch => "impossible_batch",
            FindingKind::MemberFile => "member_file",
            FindingKind::MissingEntry => "missing_entry",
            FindingKind::TornTail => "torn_tail",
            FindingKind::StaleIndex => "stale_index",
            FindingKind::MissingIndex => "missing_index",
            FindingKind::EmptyLeftover => "empty_leftover",
            FindingKind::StrayFile => "stray_file",
            FindingKind::IncompleteCopy => "incomplete_copy",
            FindingKind::UnknownOutcomes => "unknown_outcomes",
            FindingKind::RevivedKeys => "revived_keys",
        }
    }

    /// Whether data is damaged. If not, the next open for writing, or a repair, recovers the log
    /// without loss.
    #[must_use]
    pub fn is_damage(self) -> bool {
        match self {
            FindingKind::CorruptRecord
            | FindingKind::MissingRecords
            | FindingKind::Overlap
            | FindingKind::MissingStore
            | FindingKind::TimeWentBack
            | FindingKind::ImpossibleBatch
            | FindingKind::MemberFile
            | FindingKind::MissingEntry
            | FindingKind::UnknownOutcomes
            | FindingKind::RevivedKeys
            | FindingKind::IncompleteCopy => true,
            FindingKind::TornTail
            | FindingKind::StaleIndex
            | FindingKind::MissingIndex
            | FindingKind::EmptyLeftover
            | FindingKind::StrayFile => false,
        }
    }
}
