//! The ways to get damaged records back from a backup, in the words that all reports of damage use.

use crate::log::{LogName, LogReader, Offset};

/// Says why a truncation at a time leaves a log's lost start to be reported.
pub(crate) fn warn_of_lost_start(log: &LogName, first_lost: Offset) {
    tracing::warn!(
        "log {log} has lost its oldest records, from offset {first_lost} on. They may be newer than that time, so this \
         truncation doesn't accept their loss"
    );
}

/// Whether `topics restore --replace` can work with this log. A server rejects that if it finds the damage already when
/// it opens the log, as with a lost end.
pub(crate) fn is_replaceable(log: &LogReader) -> bool {
    log.recovery().damage.is_empty() && log.outcomes_damage().is_none()
}

/// The cheapest way, if all logs of the topic are replaceable. `server` is an address, or its placeholder.
pub(crate) fn restore_topic(topic: &LogName, server: &str) -> String {
    let flags = format!("--from DEST --replace --dry-run --server {server}");
    let words = if topic.as_str().starts_with('-') {
        format!("{flags} -- {topic}")
    } else {
        format!("{topic} {flags}")
    };
    format!(
        "if the backup in DEST has these records, a running server can mend the topic alone: `proglog topics restore {words}` \
         shows what would change, and the same command without --dry-run does it. That may set groups back, and \
         brings back the removed records that the backup has"
    )
}

/// The way for all damage while a server runs. The backup depends on no condition: a stop closes the server's files,
/// and a deleted one is gone then.
pub(crate) fn restore_all_of_server(server: &str) -> String {
    restore_all(&format!(
        "stop the producers, and run `proglog backup --server {server} DEST` (for a bucket, `proglog bucket flush \
         --server {server}`) before you stop the server, which may have the only copy of a deleted file"
    ))
}

/// The way for all damage in a directory without a server. `-d` keeps a note from adding `--log` to the command.
pub(crate) fn restore_all_of_dir(quoted_dir: &str) -> String {
    restore_all(&format!(
        "run `proglog -d {quoted_dir} backup DEST` into your backup (for a bucket, start the server, and run `proglog \
         bucket flush`)"
    ))
}

/// The way for damage in a backup itself. A repair would give up records that its source may still have.
pub(crate) fn for_backup(quoted_dir: &str) -> String {
    format!(
        "{quoted_dir} is a backup, so don't repair it while its source has these records. If only the newest segments \
         are missing, the next `backup` copies them again. Otherwise keep it, and begin a new backup in another \
         directory. If only segments are missing, `proglog -d NEW_DIR restore {quoted_dir} --accept-loss` restores the \
         other records"
    )
}

/// A backup never reads again what it has copied, so one more run completes it although its source is damaged. A
/// restore replaces all logs, so that run has to copy all.
fn restore_all(last_backup: &str) -> String {
    format!(
        "{last_backup}. If that backup then has these records, none is lost, even if the run reports this damage: \
         `proglog -d NEW_DIR restore DEST` restores all logs into an empty directory (for a bucket, give its URL, and \
         add --take-over --yes), and `proglog -d NEW_DIR promote` shows the last step before it can be served"
    )
}
