//! The request that puts staged logs in place of live ones, and its condition.

use std::time::Duration;

use super::restored_log::RestoredLog;
use crate::log::catalog::{Change, LogEntry, Successor};
use crate::log::types::{CatalogError, Offset};

/// How long a swap that has failed may pause the appends to its topics.
pub(crate) const MAX_PAUSE: Duration = Duration::from_secs(3);

/// The last step of replacing some topics.
#[derive(Clone, Debug)]
pub(crate) struct Swap {
    pub(crate) successors: Vec<Successor>,
    /// All live logs of those topics. A topic whose name is free has none.
    pub(crate) live: Vec<CopiedLog>,
    /// Whether appends are paused if only the ends of the live logs have moved.
    pub(crate) may_pause: bool,
}

/// A live log as it was copied.
#[derive(Clone, Debug)]
pub(crate) struct CopiedLog {
    /// The log's name, id, settings and definition.
    pub(crate) entry: LogEntry,
    /// The staged logs have all committed records below this offset.
    pub(crate) end: Offset,
    /// The tag of the record just before `end`, if that was copied.
    pub(crate) last_tag: Option<u64>,
}

impl Swap {
    /// The staged logs with their offsets.
    pub(crate) fn restored(&self) -> Vec<RestoredLog> {
        let restored = |log: &Successor| RestoredLog {
            entry: log.entry.clone(),
            offsets: log.offsets.clone(),
            ..RestoredLog::default()
        };
        self.successors.iter().map(restored).collect()
    }

    /// The change of the catalog, which also stores where the new logs end.
    pub(crate) fn change(&self) -> Change {
        let mut successors = self.successors.clone();
        for log in &mut successors {
            log.entry.swap_end = log.offsets.end;
        }
        let live = self.live.iter().map(|log| log.entry.clone()).collect();
        Change::Replace { successors, live }
    }
}

impl CopiedLog {
    /// Fails unless the live log, whose next record would get the offset `next`, has nothing that wasn't copied. The
    /// caller has to keep appends out from this check until the log is deleted.
    pub(crate) fn check_end(&self, next: Offset) -> Result<(), CatalogError> {
        if next != self.end {
            return Err(CatalogError::TopicBusy { name: self.entry.name.topic().to_owned() });
        }
        Ok(())
    }

    /// Fails if the live log has another last record than the one that was copied. A standalone server that has lost
    /// unsynced records gives their offsets to others.
    pub(crate) fn check_tag(&self, live: Option<u64>) -> Result<(), CatalogError> {
        if self.last_tag.zip(live).is_some_and(|(copied, live)| copied != live) {
            let reason = format!("{} has other records than were copied", self.entry.name);
            return Err(CatalogError::bad_restore(reason));
        }
        Ok(())
    }
}
