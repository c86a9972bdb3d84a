//! The errors for a backup that can't be continued from its source, each with a hint on what to do.

use std::ops::Range;
use std::path::Path;

use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::quoted;
use crate::log::backup::MAX_GAP_RECORDS;
use crate::log::backup::outcomes::Conflict;
use crate::log::{Catalog, LogError, LogName, Offset};

/// The error code for a backup that doesn't match the start of the source's log.
pub(crate) const CODE: &str = "backup_mismatch";

pub(crate) const NEW_BACKUP: &str = "check that this is the right source. If it is, keep this backup and start a new \
                                     one in another directory";

fn describe(offsets: &Range<Offset>) -> String {
    match offsets.end.since(offsets.start) {
        0 => "no records".to_owned(),
        1 => format!("offset {}", offsets.start),
        _ => format!("offsets {} to {}", offsets.start, offsets.end.0 - 1),
    }
}

pub(crate) fn about(failure: Failure, log: &LogName, offsets: &Range<Offset>) -> Failure {
    let failure = failure.field("log", log.as_str());
    failure.field("first_offset", offsets.start.0).field("end_offset", offsets.end.0)
}

pub(crate) fn mismatch(log: &LogName, offsets: &Range<Offset>, reason: &str) -> Failure {
    let message =
        format!("the backup of {log} doesn't match the start of the source's log: {reason}");
    about(Failure::new(Exit::Precondition, CODE, message), log, offsets).hint(NEW_BACKUP)
}

/// The source and the backup have different records at `offset`. `copied` is the range of offsets in the backup.
pub(crate) fn other_record(log: &LogName, copied: &Range<Offset>, offset: Offset) -> Failure {
    let reason = format!(
        "the backup holds {}, but the source has a different record at offset {offset}. The source is a different \
         log, or was restored from an older backup",
        describe(copied)
    );
    mismatch(log, copied, &reason)
}

/// Only one side has a record at `offset`, and compaction doesn't explain why the other lacks it.
pub(crate) fn unmatched_record(log: &LogName, copied: &Range<Offset>, offset: Offset) -> Failure {
    let reason = format!(
        "the backup holds {}, and only one of the two logs has a record at offset {offset}. Compaction doesn't \
         explain that, because the other log has no newer record with that key. The source is a different log, or \
         was restored from an older backup",
        describe(copied)
    );
    mismatch(log, copied, &reason)
}

/// The backup has the offsets `beyond`, which lie past the end of the source.
pub(crate) fn shorter(log: &LogName, beyond: &Range<Offset>) -> Failure {
    let reason = format!(
        "the source ends before {}, which the backup holds. The source is a different log, or was restored from an \
         older backup",
        describe(beyond)
    );
    mismatch(log, beyond, &reason)
}

/// The source has the offsets `deleted`, which the backup hides because its source had deleted them.
pub(crate) fn undeleted(log: &LogName, deleted: &Range<Offset>) -> Failure {
    let reason = format!(
        "the source has {}, which an earlier run has found deleted. The source is the directory of a node that lags, \
         or was restored from an older backup",
        describe(deleted)
    );
    mismatch(log, deleted, &reason)
}

/// The source and the backup disagree about a transaction.
pub(crate) fn other_transactions(
    log: &LogName,
    copied: &Range<Offset>,
    conflict: Conflict,
) -> Failure {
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
    mismatch(log, copied, &reason)
}

/// In each attempt of a pass, the source has compacted this log beyond the transactions that the attempt has copied.
pub(crate) fn overtaken(log: &LogName) -> Failure {
    let message = format!(
        "the source compacts {log} as fast as it is copied, so the backup has kept its earlier cursors and transactions"
    );
    Failure::new(Exit::Damaged, "incomplete_copy", message)
        .field("log", log.as_str())
        .hint("run the command again, or raise the log's --compact-min-lag")
}

/// In the last attempt of a pass, the source has deleted records that weren't copied, and that a copied cursor needs.
pub(crate) fn passed_cursor(log: &LogName) -> Failure {
    let message = format!(
        "the source deletes records of {log} as fast as they are copied, so the backup lacks some that one of its \
         cursors has yet to read"
    );
    Failure::new(Exit::Damaged, "incomplete_copy", message)
        .field("log", log.as_str())
        .hint("run the command again, or delete records less often")
}

/// A server has sent records of transactions, but not its catalog.
pub(crate) fn no_catalog(log: &LogName) -> Failure {
    let message = format!(
        "{log} has transactions, but the call GetCatalog has failed: a proxy doesn't pass it, or the server was \
         upgraded during this run"
    );
    Failure::new(Exit::Precondition, "upgrade_needed", message)
}

/// The backup has rejected the source's frames, because they are invalid or don't continue its last record.
pub(crate) fn rejected(log: &LogName, offsets: &Range<Offset>, reason: &str) -> Failure {
    mismatch(log, offsets, &format!("the backup can't append {}: {reason}", describe(offsets)))
}

/// The source has removed these offsets, and the backup doesn't have them.
pub(crate) fn gap(log: &LogName, lost: &Range<Offset>) -> Failure {
    let message =
        format!("the source has removed {} of {log}, which the backup lacks", describe(lost));
    let hint = match lost.end.since(lost.start) <= MAX_GAP_RECORDS {
        true => {
            "add --accept-loss to mark these records as lost and continue, or start another backup in a new directory"
        }
        false => {
            "too many records are missing to mark them as lost: start another backup in a new directory"
        }
    };
    about(Failure::new(Exit::NotInLog, "backup_gap", message), log, lost).hint(hint)
}

/// The source has purged delete markers among these offsets, so the backup may keep keys that were deleted.
pub(crate) fn stale(log: &LogName, offsets: &Range<Offset>, backup: &Path) -> Failure {
    let message = format!(
        "the source has purged delete markers among {} of {log}, which the backup lacks. The backup may therefore \
         still have keys that were deleted",
        describe(offsets)
    );
    let hint = match log.is_default() {
        true => "start another backup in a new directory".to_owned(),
        false => format!(
            "{}. To prevent this, back up at intervals shorter than the log's --retain-deletes",
            copy_anew(log, backup)
        ),
    };
    about(Failure::new(Exit::NotInLog, "backup_gap", message), log, offsets).hint(hint)
}

/// A repair has discarded the newest records of a compacted log's copy, and the source hasn't lost them.
pub(crate) fn lost_end(log: &LogName, backup: &Path) -> Failure {
    let message = format!(
        "a repair has discarded the newest records of the backup of {log}, so the backup may lack keys, or still have \
         keys that were deleted"
    );
    Failure::new(Exit::NotInLog, "backup_gap", message)
        .field("log", log.as_str())
        .hint(copy_anew(log, backup))
}

fn copy_anew(log: &LogName, backup: &Path) -> String {
    format!(
        "delete the log from the backup with `proglog -d {} logs delete {log} --yes`. The next run then copies the \
         whole log again",
        quoted(backup.as_os_str())
    )
}

/// The copy of a compacted log has ended too early. The source had removed some old records, and the copy hasn't
/// reached the newer records with the same keys, so those keys are missing.
pub(crate) fn partial(log: &LogName, backup: &Path) -> Failure {
    let dir = quoted(backup.as_os_str());
    let message = format!("the copy of {log} in {dir} hasn't finished: some keys may be missing");
    Failure::new(Exit::Damaged, "incomplete_copy", message).field("log", log.as_str()).hint(
        format!(
            "finish the copy from a source that has the whole log. To accept the copy as it is instead, run \
             `proglog -d {dir} --log {log} repair --yes --accept-loss`, and then the same command without --log"
        ),
    )
}

/// The source lacks some logs of the backup, and nothing shows that the backup was made from it. It may be the wrong
/// source, or a server that has started on an empty disk.
pub(crate) fn nothing_in_common(all_lacking: &[LogName], own: &Catalog, backup: &Path) -> Failure {
    let lacking = &all_lacking[0];
    let topic = lacking.topic_name();
    let partitions = own.topic(&topic).unwrap_or_default();
    let lacks_topic =
        partitions.len() > 1 && partitions.iter().all(|log| all_lacking.contains(&log.name));
    let command = if lacks_topic {
        format!("topics delete {topic}")
    } else {
        format!("logs delete {lacking}")
    };
    let message = format!(
        "the source lacks the backup's log {lacking}, and has no log or record in common with the backup"
    );
    let dir = quoted(backup.as_os_str());
    Failure::new(Exit::Precondition, CODE, message).field("log", lacking.as_str()).hint(format!(
        "if the source has lost its data, restore it from {dir}. If the log was deleted on purpose, start another \
         backup in a new directory, or delete the log from this backup with `proglog -d {dir} {command} --yes`"
    ))
}

/// The backup was made from Kafka, and the source is proglog.
pub(crate) fn of_kafka(backup: &Path) -> Failure {
    let message = format!("{} is a backup of a Kafka cluster", quoted(backup.as_os_str()));
    Failure::new(Exit::Precondition, CODE, message)
        .hint("continue it with --kafka, or name another directory as DEST")
}

/// The destination has transactional ids that no backup has copied, which only a server's own directory has.
pub(crate) fn of_server(backup: &Path) -> Failure {
    let backup = quoted(backup.as_os_str());
    let message =
        format!("{backup} has transactional ids of its own, so it is a server's directory");
    Failure::new(Exit::Precondition, CODE, message).hint("name another directory as DEST")
}

/// If `failure` is a mismatch with a copy that was set aside in `dir`, gives it a hint for that case.
pub(crate) fn of_set_aside(failure: Failure, dir: &Path) -> Failure {
    if failure.code != CODE {
        return failure;
    }
    failure.hint(format!(
        "an earlier run set this copy of the log aside. To copy the whole log again, move {} out of the backup",
        quoted(dir.as_os_str())
    ))
}

/// An interrupted run has begun to copy this log and the current run has left it out, so the backup is still
/// incomplete.
pub(crate) fn unfinished(log: &LogName, backup: &Path) -> Failure {
    let dir = quoted(backup.as_os_str());
    let message = format!(
        "the first copy into {dir} hasn't finished: an earlier run began to copy {log}, and this run left that log \
         out"
    );
    Failure::new(Exit::Damaged, "incomplete_copy", message).field("log", log.as_str()).hint(
        format!(
            "run the command once without --log and --exclude, or accept the copy as it is with \
             `proglog -d {dir} repair --yes --accept-loss`"
        ),
    )
}

/// Converts an error in the backup's own files. It gets different hints, because the usual ones would refer to the
/// source.
pub(crate) fn in_backup(error: &LogError, backup: &Path) -> Failure {
    let failure = Failure::from(error);
    let dir = quoted(backup.as_os_str());
    match error {
        _ if failure.exit == Exit::Damaged => failure.hint(format!(
            "the backup is damaged, so start another backup in a new directory. `proglog -d {dir} verify --all` lists \
             the damage"
        )),
        LogError::InUse { .. } => failure.hint("another backup or a server is writing to that directory"),
        LogError::ClusterMember { .. } | LogError::NotADirectory { .. } => {
            failure.hint("name another directory as DEST")
        }
        _ => failure,
    }
}
