//! The advice that comes first wherever damage in a standalone log is reported.

/// A backup never reads again what it has copied, so one more run completes it although its source is damaged. A
/// restore replaces all logs, so that run has to copy all: `-d DIR` keeps a note from adding `--log` to the command.
pub(crate) const RESTORE_FIRST: &str = "if a backup has these records, none has to be lost: stop all writers, run \
    `proglog -d DIR backup DEST` once more (for a bucket, `proglog bucket flush`), and `restore` that into an \
    empty directory, even if the run reports this damage";
