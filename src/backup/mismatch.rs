//! The ways in which the backup of a log can differ from the start of its source's log.

use std::ops::Range;

use super::error::BackupError;
use crate::log::copies::backup::log_copy::Conflict;
use crate::log::{LogName, Offset};
use crate::text::words::offset_range;

fn mismatch(log: &LogName, offsets: &Range<Offset>, reason: String) -> BackupError {
    BackupError::Mismatch { log: log.clone(), offsets: offsets.clone(), reason }
}

/// The source and the backup have different records at `offset`. `copied` is the range of offsets in the backup.
pub(super) fn other_record(log: &LogName, copied: &Range<Offset>, offset: Offset) -> BackupError {
    let reason = format!(
        "the backup holds {}, but the source has a different record at offset {offset}. The source is a different \
         log, or was restored from an older backup",
        offset_range(copied)
    );
    mismatch(log, copied, reason)
}

/// Only one side has a record at `offset`, and compaction doesn't explain why the other lacks it.
pub(super) fn unmatched_record(
    log: &LogName,
    copied: &Range<Offset>,
    offset: Offset,
) -> BackupError {
    let reason = format!(
        "the backup holds {}, and only one of the two logs has a record at offset {offset}. Compaction doesn't \
         explain that, because the other log has no newer record with that key. The source is a different log, or \
         was restored from an older backup",
        offset_range(copied)
    );
    mismatch(log, copied, reason)
}

/// The backup has the offsets `beyond`, which lie past the end of the source.
pub(super) fn shorter(log: &LogName, beyond: &Range<Offset>) -> BackupError {
    let reason = format!(
        "the source ends before {}, which the backup holds. The source is a different log, or was restored from an \
         older backup",
        offset_range(beyond)
    );
    mismatch(log, beyond, reason)
}

/// The source has the offsets `deleted`, which the backup hides because its source had deleted them.
pub(super) fn undeleted(log: &LogName, deleted: &Range<Offset>) -> BackupError {
    let reason = format!(
        "the source has {}, which an earlier run has found deleted. The source is the directory of a node that lags, \
         or was restored from an older backup",
        offset_range(deleted)
    );
    mismatch(log, deleted, reason)
}

/// An unfinished restore has left out the offsets `skipped`, which this run would have to restore.
pub(super) fn begun_later(log: &LogName, skipped: &Range<Offset>) -> BackupError {
    let reason = format!(
        "an unfinished restore has left out {}, perhaps for lack of --include-deleted. Restore into an empty directory",
        offset_range(skipped)
    );
    mismatch(log, skipped, reason)
}

/// The source and the backup disagree about a transaction.
pub(super) fn other_transactions(
    log: &LogName,
    copied: &Range<Offset>,
    conflict: Conflict,
) -> BackupError {
    let reason = match conflict {
        Conflict::SourceIsOlder(number) => format!(
            "the backup is ahead of the source in the log's transaction {number}. The source is the directory of a \
             node that lags, or was restored from an older backup"
        ),
        Conflict::OtherOutcome(number) => format!(
            "one of the two has committed the log's transaction {number}, and the other has aborted it. The source \
             was restored from an older backup, or a server has used this backup"
        ),
    };
    mismatch(log, copied, reason)
}

/// The backup has rejected the source's frames, because they are invalid or don't continue its last record.
pub(super) fn rejected(log: &LogName, offsets: &Range<Offset>, reason: &str) -> BackupError {
    mismatch(log, offsets, format!("the backup can't append {}: {reason}", offset_range(offsets)))
}

/// Kafka has another record at this offset than the copy, or has one where the copy has a gap.
pub(super) fn other_record_in_kafka(
    log: &LogName,
    copied: &Range<Offset>,
    offset: Offset,
) -> BackupError {
    let reason = format!(
        "Kafka has a different record at offset {offset}. It has lost records and used their offsets again, or the \
         topic was created again"
    );
    mismatch(log, copied, reason)
}
