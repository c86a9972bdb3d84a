//! The *backlog* of a log with a size limit: the records that wait for the packer, and so don't count yet.
//!
//! The packer reports here how its passes end. Retention measures the backlog, and reports it if it is large, or
//! if packing fails.

use std::collections::BTreeMap;

use bytesize::ByteSize;

use crate::locks::Mutex;
use crate::log::{Baselines, Catalog, LogId};

/// What the packer and retention know about the packed logs of a server.
#[derive(Debug, Default)]
pub(crate) struct Backlogs {
    logs: Mutex<BTreeMap<LogId, Backlog>>,
    /// The baselines that this server applies as long as the catalog has none.
    unstored_baselines: Mutex<Baselines>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Backlog {
    /// The number of passes that have ended. A pass may make segments count without changing their sizes.
    pub(super) n_passes: u64,
    /// Why the last pass has failed, if it has.
    pub(super) failure: Option<String>,
    /// Whether that pass ran while the disk was full, and the disk has been full ever since.
    pub(super) is_stuck: bool,
    /// The size of the backlog if it is reported, and otherwise 0.
    pub(super) large_bytes: u64,
}

impl Backlogs {
    pub(super) fn get(&self, log: LogId) -> Backlog {
        self.logs.lock().get(&log).cloned().unwrap_or_default()
    }

    pub(super) fn update(&self, log: LogId, change: impl FnOnce(&mut Backlog)) {
        change(self.logs.lock().entry(log).or_default());
    }

    /// Forgets the logs that are deleted, or aren't packed any more.
    pub(super) fn retain(&self, is_packed: impl Fn(&LogId) -> bool) {
        self.logs.lock().retain(|log, _| is_packed(log));
    }

    /// The baselines that apply with this catalog. They also say what the records of each log wait for.
    pub(super) fn baselines(&self, catalog: &Catalog) -> Baselines {
        catalog.baselines.clone().unwrap_or_else(|| self.unstored_baselines.lock().clone())
    }

    pub(super) fn set_unstored_baselines(&self, baselines: Baselines) {
        *self.unstored_baselines.lock() = baselines;
    }
}

impl Backlog {
    /// Says how large the backlog is and why, if it is reported. Otherwise says only why packing fails, if it does.
    pub(super) fn describe(&self, is_compacted: bool) -> Option<String> {
        let failure = self.failure.as_ref().map(|failure| format!("packing fails: {failure}"));
        if self.large_bytes == 0 {
            return failure;
        }
        let cause = match failure {
            Some(failure) => failure,
            None if is_compacted => {
                "compaction waits for a hold, a transaction or --compact-min-lag, or is behind"
                    .to_owned()
            }
            None => "records arrive faster than they are compressed".to_owned(),
        };
        let size = ByteSize(self.large_bytes);
        Some(format!("{size} don't count towards the size limit yet, because {cause}"))
    }
}
