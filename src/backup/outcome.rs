//! The result of a pass.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use super::error::BackupError;
use crate::error::ErrorClass;
use crate::log::{LogName, Offset};

/// What a pass has changed, and which logs have failed.
#[derive(Default)]
pub(crate) struct Outcome {
    /// The number of logs that were to be copied.
    pub(super) n_logs: usize,
    pub(crate) logs: Vec<Copied>,
    /// At most one failure per log.
    pub(crate) failures: Vec<BackupError>,
    /// Whether a later pass may copy something, even if every log has failed in this one.
    pub(super) may_recover: bool,
    /// The logs of the backup that the source's ACL hides, if `--accept-loss` accepts that.
    pub(crate) hidden: Vec<LogName>,
}

/// What a pass has changed in the backup of one log.
#[derive(Default)]
pub(crate) struct Copied {
    pub(crate) name: LogName,
    /// The durable records in the backup; `None` if the log was deleted.
    pub(crate) offsets: Option<Range<Offset>>,
    pub(crate) n_copied: u64,
    pub(crate) n_lost: u64,
    pub(crate) n_pruned: u64,
    /// Whether the copy had records, but its newest ones couldn't be compared with the source.
    pub(crate) is_uncompared: bool,
    /// Whether the source has lost compacted records, which may have deleted keys that the copy has from earlier runs.
    pub(crate) may_lack_deletes: bool,
    /// Whether the log has transactions, and the source hasn't sent all its transactional ids.
    pub(crate) may_lack_ids: bool,
    /// If the source has deleted this log and created it again: the directory in which the old log's copy was set
    /// aside.
    pub(crate) set_aside: Option<PathBuf>,
}

impl Outcome {
    /// Whether `--follow` has a reason to run another pass.
    pub(crate) const fn may_continue(&self) -> bool {
        self.may_recover || self.failures.len() < self.n_logs
    }

    /// Adds the outcome of a step for further logs.
    pub(super) fn add(&mut self, other: Outcome) {
        let Outcome { n_logs, logs, failures, may_recover, hidden } = other;
        self.n_logs += n_logs;
        self.logs.extend(logs);
        self.failures.extend(failures);
        self.may_recover |= may_recover;
        self.hidden.extend(hidden);
    }

    /// Adds what an `earlier` attempt of the same pass has changed.
    pub(super) fn add_earlier(&mut self, earlier: Vec<Copied>) {
        let positions =
            self.logs.iter().enumerate().map(|(position, log)| (log.name.clone(), position));
        let positions = BTreeMap::from_iter(positions);
        for earlier in earlier {
            let Some(log) = positions.get(&earlier.name).map(|at| &mut self.logs[*at]) else {
                self.logs.push(earlier);
                continue;
            };
            log.n_copied += earlier.n_copied;
            log.n_lost += earlier.n_lost;
            log.n_pruned += earlier.n_pruned;
            log.is_uncompared |= earlier.is_uncompared;
            log.may_lack_deletes |= earlier.may_lack_deletes;
            log.set_aside = log.set_aside.take().or(earlier.set_aside);
        }
    }

    /// The position in `failures` of the first log whose backup doesn't match its source.
    pub(super) fn find_mismatch(&self) -> Option<usize> {
        self.failures.iter().position(BackupError::is_mismatch)
    }

    /// Whether nothing has failed but for damage. Any other failure may be due to records of the destination's own.
    pub(super) fn has_only_damage(&self) -> bool {
        self.failures.iter().all(|failure| failure.class() == ErrorClass::Damaged)
    }

    /// Whether the pass has removed records or logs from the backup.
    pub(crate) fn has_pruned(&self) -> bool {
        let is_deleted = |log: &Copied| log.offsets.is_none() && log.set_aside.is_none();
        self.logs.iter().any(|log| log.n_pruned > 0 || is_deleted(log))
    }
}

impl Copied {
    pub(crate) const fn has_changed(&self) -> bool {
        self.offsets.is_none()
            || self.set_aside.is_some()
            || self.n_copied + self.n_lost + self.n_pruned > 0
    }
}
