//! The advice that comes first wherever damage in a standalone log is reported.

/// A backup never reads again what it has copied, so one more run completes it although its source is damaged.
pub(crate) const RESTORE_FIRST: &str = "if a backup or a bucket has these records, none has to be lost: bring it up to date \
                                        with `proglog backup DEST` or `proglog bucket flush`, and `proglog restore` it \
                                        into an empty directory";
