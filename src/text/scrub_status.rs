//! The state of a server's scrub, as `info` and `cluster status` show it.

use std::fmt;

use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ScrubStatus {
    /// `None` if the scrub is off.
    pub(crate) interval_seconds: Option<u64>,
    /// When the last full pass ended, in RFC 3339.
    pub(crate) completed_time: Option<String>,
    /// The number of files in all logs that are known to be damaged.
    pub(crate) damaged_files: u64,
}

impl fmt::Display for ScrubStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.interval_seconds.is_none() {
            f.write_str("off; ")?;
        }
        match &self.completed_time {
            Some(time) => write!(f, "the last full pass ended at {time}"),
            None => f.write_str("no full pass has ended yet"),
        }
    }
}
