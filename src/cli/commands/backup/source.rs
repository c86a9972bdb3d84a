//! What a backup needs of its source, a directory or a server.

use std::ops::Range;

use crate::cli::reporting::failure::Failure;
use crate::log::{Cursor, Frames, LogEntry, LogName, Offset};

/// The records that a log holds now.
pub(super) struct Bounds {
    pub(super) offsets: Range<Offset>,
    /// Damage that opening the log has found.
    pub(super) damage: Option<Failure>,
}

/// The logs to be copied. An entry stands for the log with its id, never for one that was created in its place.
pub(super) trait Source: Sync {
    /// The logs that the caller may see; with `only`, just that one, or `no_such_log`.
    fn logs(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, Failure>;

    fn cursors(&self, log: &LogEntry) -> Result<Vec<Cursor>, Failure>;

    /// The offsets of a log, of which the records before `copied` were read earlier.
    fn bounds(&self, log: &LogEntry, copied: Offset) -> Result<Bounds, Failure>;

    /// The first frames of a range within the bounds: at least one, unless it is empty.
    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, Failure>;

    /// Whether the log is certainly gone. One that the caller may not see isn't.
    fn has_deleted(&self, log: &LogEntry) -> bool {
        !log.name.is_default()
            && match self.logs(Some(&log.name)) {
                Ok(found) => found.iter().all(|found| found.id != log.id),
                Err(failure) => {
                    failure.code == "no_such_log" && !failure.fields.contains_key("dir")
                }
            }
    }
}
