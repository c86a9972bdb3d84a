//! The file `outcomes` of each log on a node. Each node saves it by itself, and gets it from a peer with a snapshot.
//!
//! The file isn't cut back with its log, so after a restart or a snapshot it may be newer than the catalog. That does
//! no harm: it knows only of committed entries, and the catalog's open and next numbers hide what they have yet to add.
//!
//! Invariant: the catalog forgets an abort only after the file has it durably. So a checkpoint, which has the aborts
//! that still wait, can be taken at any time, and never needs a save.

use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use crate::log::catalog::{Edit, Extent, LogEntry};
use crate::log::log::Log;
use crate::log::system::dir::LogDir;
use crate::log::system::fs;
use crate::log::transactions::{AbortedRange, NumberEdit, Numbers, OUTCOMES_FILE, Outcomes};
use crate::log::types::{LogError, LogName, Offset};

impl Replica {
    /// A log's transaction numbers in the newest catalog.
    pub(crate) fn numbers(&self, name: &LogName) -> Numbers {
        self.state().catalog.get(name).map(|log| log.numbers.clone()).unwrap_or_default()
    }

    /// The first offset on the disk or in the bucket, for a log whose local records begin at `first_local`.
    pub(crate) fn first_retained(&self, name: &LogName, first_local: Offset) -> Offset {
        if first_local == Offset(0) {
            return first_local;
        }
        self.state().catalog.eviction(name).first_retained(first_local)
    }

    /// Reads a log's outcomes for a copy of the log. `open` has its files.
    pub(crate) fn export_outcomes(&self, name: &LogName, open: &Log) -> Result<Vec<u8>, LogError> {
        open.export_outcomes(self.catalog().aborts_kept_from(name))
    }

    /// Saves the files of the logs that have many aborts waiting, and drops those from the catalog. Returns the first
    /// failure, after which the aborts of that log go on waiting.
    pub(crate) fn save_outcomes(&self) -> Result<(), LogError> {
        let catalog = self.catalog();
        let due = catalog.logs().filter(|entry| entry.numbers.needs_save());
        let due = due.filter_map(|entry| self.log(entry.id));
        let save =
            |log| self.save_outcomes_of(&log).or_else(|error| ignore_if_deleted(&log, error));
        due.map(save).fold(Ok(()), Result::and)
    }

    pub(super) fn save_outcomes_of(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;
        // The applier adds an abort to the catalog before the log, so the log has all aborts only between entries.
        let applier = self.applier.lock();
        let aborts = Vec::from_iter(self.numbers(&log.name).unsaved_aborts());
        drop(applier);
        let kept_from = self.catalog().aborts_kept_from(&log.name);
        self.with_log(log, |open| open.save_outcomes(kept_from))?;
        let mut state = self.state();
        // The name may belong to a new log by now.
        log.check_exists()?;
        let forget = Edit::Number(log.name.clone(), NumberEdit::Forget(aborts));
        state.change(|catalog| catalog.put(forget));
        Ok(())
    }

    /// The folder with the files that were fetched for a snapshot, each named after its log's id.
    fn staged_outcomes(&self) -> LogDir {
        let incoming = self.incoming();
        LogDir { path: incoming.path.join(OUTCOMES_FILE), ..incoming }
    }

    /// Keeps a peer's outcomes for a log of a snapshot until that is installed. `None` means that the cluster has
    /// deleted the log since. Returns the log's `extent` without the records whose aborts the peer has dropped, which
    /// the cluster has trimmed since.
    pub(crate) fn stage_outcomes(
        &self,
        entry: &LogEntry,
        extent: Extent,
        outcomes: Option<&Outcomes>,
    ) -> Result<Extent, LogError> {
        let numbers = entry.numbers.without_aborts();
        let of_deleted =
            Outcomes { complete_from: extent.append_offset, numbers, ..Outcomes::default() };
        let outcomes = outcomes.unwrap_or(&of_deleted);
        let bytes = outcomes.encode()?;
        let dir = self.staged_outcomes();
        self.folder.create(&self.incoming())?;
        self.folder.create(&dir)?;
        let path = dir.path.join(entry.id.to_string());
        dir.replace_file(&path, |file| fs::write_full(&**file, &bytes, 0))?;
        Ok(Extent {
            first_local: outcomes.complete_from().clamp(extent.first_local, extent.append_offset),
            ..extent
        })
    }

    /// Replaces the file in a closed log's directory with the staged one, durably, if the snapshot's log has aborts.
    pub(super) fn install_outcomes(&self, entry: &LogEntry, dir: &LogDir) -> Result<(), LogError> {
        if entry.numbers.n_aborts() == 0 {
            return Ok(());
        }
        let staged = self.staged_outcomes().path.join(entry.id.to_string());
        let path = dir.path.join(OUTCOMES_FILE);
        dir.fs.rename(&staged, &path).map_err(|error| LogError::io("rename to", &path, error))?;
        dir.sync()
    }

    /// Takes out of each file what is newer than the applied entries. A new cluster that begins with this node never
    /// gets the entries that it lacks, and gives their numbers and offsets to other transactions.
    pub(super) fn rewind_outcomes(&self) -> Result<(), LogError> {
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs {
            let mut files = log.exclusive();
            let Some(outcomes) = Outcomes::load(&log.dir)? else { continue };
            self.close_log(&log, &mut files)?;
            drop(files);
            log.trim(outcomes.complete_from());
            // The trim has to be durable before the file stops hiding those records.
            if outcomes.complete_from() > log.extent().append_offset {
                self.checkpoint()?;
            }
            let extent = log.extent();
            let extent = Extent {
                first_local: self.first_retained(&log.name, extent.first_local),
                ..extent
            };
            rewound(&outcomes, &self.numbers(&log.name), extent).save(&log.dir)?;
        }
        Ok(())
    }
}

fn ignore_if_deleted(log: &AppliedLog, error: LogError) -> Result<(), LogError> {
    if log.check_exists().is_ok() { Err(error) } else { Ok(()) }
}

/// A log's outcomes as they were when it had these `numbers` and this `extent`.
fn rewound(outcomes: &Outcomes, numbers: &Numbers, extent: Extent) -> Outcomes {
    let mut saved = Vec::new();
    for range in outcomes.saved.iter() {
        let last = range.last.min(numbers.next() - 1);
        let end = range.end.min(extent.append_offset);
        let open = numbers.open().map(|(number, _)| number);
        let mut first = range.first;
        for stop in open.filter(|number| (range.first..=last).contains(number)).chain([last + 1]) {
            saved.extend((first < stop).then(|| AbortedRange { first, last: stop - 1, end }));
            first = stop + 1;
        }
    }
    let rewound = Outcomes {
        saved: saved.into(),
        complete_from: outcomes.complete_from.min(extent.append_offset),
        complete_from_number: outcomes.complete_from_number.min(numbers.next()),
        numbers: numbers.clone(),
        is_backup: false,
        deleted_to: outcomes.deleted_to.min(extent.append_offset),
    };
    rewound.folded(extent.first_local..extent.append_offset)
}
