//! The known damage in one file of a server. The serialized names are part of the format.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::log::{FileDamage, LogId};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) log: String,
    pub(crate) log_id: u64,
    /// The base offset of the segment; `None` for the file `outcomes`.
    pub(crate) segment: Option<u64>,
    /// From the first damaged record to the last one, if they are known.
    pub(crate) offsets: Option<Range<u64>>,
    pub(crate) reason: String,
    /// See [`FileDamage::foreign`]. After a restart, only this shows that the store is foreign.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) foreign: Option<(u32, u32)>,
}

impl Finding {
    pub(crate) fn new(id: LogId, log: String, damage: FileDamage) -> Finding {
        Finding {
            log,
            log_id: id.0,
            segment: damage.segment.map(|base| base.0),
            offsets: damage.offsets.map(|offsets| offsets.start.0..offsets.end.0),
            reason: damage.reason,
            foreign: damage.foreign,
        }
    }

    pub(crate) fn is_in_same_file(&self, other: &Finding) -> bool {
        self.log_id == other.log_id && self.segment == other.segment
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "log {} is damaged", self.log)?;
        if let Some(Range { start, end }) = self.offsets {
            match end.saturating_sub(1) {
                last if last > start => write!(f, " at offsets {start} to {last}")?,
                _ => write!(f, " at offset {start}")?,
            }
        }
        write!(f, " ({})", self.reason)
    }
}
