//! The log's part in transactions: it follows the catalog, holds its readers back during a join, and saves its aborts.

use std::sync::Arc;

use super::tailing_readers::TailingReaders;
use crate::log::catalog::{LogEntry, OutcomeWatch};
use crate::log::format::record::Record;
use crate::log::log::Log;
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::types::{LogError, Offset, TransactionError};

/// Keeps the stable offset from passing `end` until it is dropped.
///
/// A log joins a transaction at its end, but appends go on while the catalog is written. Without the hold, readers
/// could pass that end, and the stable offset would then go back.
#[derive(Debug)]
pub(crate) struct StableHold {
    pub(crate) end: Offset,
    view: Arc<View>,
    tailing_readers: Arc<TailingReaders>,
}

impl Drop for StableHold {
    fn drop(&mut self) {
        self.view.visibility().release(self.end);
        self.tailing_readers.wake_all();
    }
}

impl Log {
    /// The stable offset: the end that the log had when it joined its oldest open transaction, or else its
    /// [next offset](Log::next_offset). Readers get only the records below it.
    #[must_use]
    pub(crate) fn stable_offset(&self) -> Offset {
        self.view.stable_offset()
    }

    /// What has become of the log's transactions. After [damage](Log::outcomes_damage), all are undecided.
    pub(crate) fn outcomes(&self) -> Arc<Outcomes> {
        self.view.outcomes()
    }

    /// The error if the file `outcomes` is missing, outdated or damaged.
    pub(crate) fn outcomes_damage(&self) -> Option<LogError> {
        self.view.outcomes_damage()
    }

    /// Like [`Log::read`], also for a record that is aborted or undecided.
    pub(crate) fn read_raw(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read(offset)
    }

    /// Like [`Log::scan`], up to the log's end, and with the records that are aborted or undecided.
    pub(crate) fn scan_raw(&self, from: Offset) -> Result<Scan, LogError> {
        Scan::new(&self.view, from)
    }

    /// Takes the log's part of the newest catalog, and wakes its readers. Calls must not overlap.
    pub(crate) fn follow_catalog(&self, numbers: &Numbers) {
        self.view.visibility().update(|sources| sources.catalog = Some(numbers.clone()));
        self.tailing_readers.wake_all();
    }

    /// Follows a standalone catalog for the first time. `known` may be outdated, and saves reading the catalog.
    pub(super) fn adopt_catalog(
        &self,
        watch: &OutcomeWatch,
        known: Option<&LogEntry>,
    ) -> Result<(), LogError> {
        let sources = self.view.visibility().sources();
        let entry = match known.filter(|known| !sources.is_ahead_of(&known.numbers)) {
            Some(known) => Some(known.clone()),
            None => watch.entry()?,
        };
        let Some(LogEntry { numbers, deleted_to, .. }) = entry else { return Ok(()) };
        self.hide_before(deleted_to);
        if sources.is_ahead_of(&numbers) {
            self.view.visibility().update(OutcomeSources::note_replaced_catalog);
        }
        self.follow_catalog(&numbers);
        Ok(())
    }

    /// Holds the stable offset at the log's end, in the order of its appends.
    pub(crate) fn hold_stable_offset(&self) -> StableHold {
        let _writer = self.writer();
        self.hold_stable_offset_at(self.view.append_offset())
    }

    /// Takes a hold again at the `end` of an earlier one, as for a log that was reopened meanwhile.
    pub(crate) fn hold_stable_offset_at(&self, end: Offset) -> StableHold {
        self.view.visibility().hold(end);
        let tailing_readers = Arc::clone(&self.tailing_readers);
        StableHold { end, view: Arc::clone(&self.view), tailing_readers }
    }

    /// Whether the log has the file `outcomes`.
    pub(crate) fn has_saved_outcomes(&self) -> bool {
        self.view.visibility().sources().file.is_some()
    }

    /// Saves the file `outcomes` durably, and returns the aborts that the catalog may forget. A log without
    /// transactions and deleted records gets no file. After a failure the log still accepts appends.
    ///
    /// The aborts of removed records are dropped, except from `kept_from` on: those records may be in a bucket.
    pub(crate) fn save_outcomes(&self, kept_from: Option<Offset>) -> Result<Vec<u64>, LogError> {
        let _saving = self.saving.lock();
        let sources = self.view.visibility().sources();
        let deleted_to = self.deleted_to();
        let folded = self.fold(&sources, kept_from)?;
        let folded = folded.or_else(|| (deleted_to > Offset(0)).then(Outcomes::default));
        // A backup's file is ahead of its catalog, and has to stay so until the backup is settled.
        let Some(folded) = folded.filter(|folded| !folded.is_backup()) else {
            return Ok(Vec::new());
        };
        let folded = Outcomes { deleted_to, ..folded };
        let saved = Vec::from_iter(sources.catalog.iter().flat_map(Numbers::unsaved_aborts));
        // A file that has the aborts already is written again, since a killed process may not have synced its name.
        if !saved.is_empty() || sources.file.as_ref() != Some(&folded) {
            folded.save(&self.dir)?;
            self.view.visibility().update(|sources| sources.file = Some(folded));
        }
        Ok(saved)
    }

    /// The file's aborts together with the catalog's, encoded for a copy of the log. Empty if the log has never been in
    /// a transaction.
    pub(crate) fn export_outcomes(&self, kept_from: Option<Offset>) -> Result<Vec<u8>, LogError> {
        self.folded_outcomes(kept_from)?.map_or(Ok(Vec::new()), |folded| folded.encode())
    }

    /// Like [`Log::export_outcomes`], but not encoded.
    pub(crate) fn folded_outcomes(
        &self,
        kept_from: Option<Offset>,
    ) -> Result<Option<Outcomes>, LogError> {
        self.fold(&self.view.visibility().sources(), kept_from)
    }

    /// The outcomes as the file would have them; `None` if the log has never been in a transaction.
    fn fold(
        &self,
        sources: &OutcomeSources,
        kept_from: Option<Offset>,
    ) -> Result<Option<Outcomes>, LogError> {
        self.outcomes_damage().map_or(Ok(()), Err)?;
        let outcomes = sources.outcomes();
        if outcomes.is_unused() {
            return Ok(None);
        }
        // A bucket keeps the records that the log has lost before its oldest segment, and so needs their aborts.
        let kept_from = kept_from.into_iter().chain(self.lost_start().map(|lost| lost.start)).min();
        // The writer checks a number under this lock, so no record of these aborts can land beyond the end.
        let writer = self.writer();
        let lowest = self.view.first_local();
        let offsets = kept_from.map_or(lowest, |kept| kept.min(lowest))..writer.highest_end();
        drop(writer);
        // A copy of the log learns of deleted records from its own version of the catalog.
        Ok(Some(Outcomes { deleted_to: Offset(0), ..outcomes.folded(offsets) }))
    }

    /// Rejects a log that has an open transaction.
    pub(super) fn check_none_open(&self) -> Result<(), LogError> {
        if self.outcomes().stable_limit().is_none() {
            return Ok(());
        }
        let log =
            self.dir.name().map_or_else(|| self.dir.path.display().to_string(), str::to_owned);
        Err(TransactionError::Open { log }.into())
    }
}

#[cfg(test)]
#[cfg(all(feature = "program", not(feature = "shuttle")))]
pub(super) mod tests;
