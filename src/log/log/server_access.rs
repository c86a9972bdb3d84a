//! The methods of `Log` that only a server and `append --rotate` need: for size limits and disk space, for transactions
//! and the scrub of their outcomes, for consensus, and for a node that applies entries.

use std::mem;
use std::ops::Range;
use std::sync::Arc;

use super::tailing_readers::TailingReaders;
use crate::log::catalog::{LogEntry, OutcomeWatch};
#[cfg(feature = "program")]
use crate::log::format::item;
use crate::log::format::record::Record;
use crate::log::index::Index;
use crate::log::log::producers::transfer;
use crate::log::log::{CommittedLog, Log};
use crate::log::opening::missing_files::FileLoss;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::reading::scan::Scan;
use crate::log::reading::segment_size::SegmentSize;
use crate::log::reading::view::View;
#[cfg(feature = "program")]
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
#[cfg(feature = "program")]
use crate::log::transactions::OUTCOMES_FILE;
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::types::{CommitPolicy, LogError, Offset, TransactionError};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

impl Log {
    /// What each segment counts towards a size limit.
    pub(crate) fn segment_sizes(&self) -> Vec<SegmentSize> {
        SegmentSize::of_all(&self.view)
    }

    /// The files that are gone, and that the log doesn't have open either.
    pub(crate) fn missing_files(&self) -> FileLoss {
        FileLoss::of(&self.view, &self.recovery)
    }

    /// Rolls at the latest at this size, until the log is closed. It is for a log that was opened before its server's
    /// size limit was known.
    pub(crate) fn lower_segment_bytes(&self, max_bytes: u64) {
        self.writer().lower_segment_bytes(max_bytes);
    }

    /// Frees the disk space that is reserved ahead of the records, and reserves no more in the active segment.
    pub(crate) fn release_preallocation(&self) {
        self.writer().release_preallocation();
    }

    /// Like [`Log::seal`], also while appends wait for free space. Compacting the segment may be what frees some.
    pub(crate) fn seal_to_pack(&self) -> Result<(), LogError> {
        let mut writer = self.writer();
        writer.resume_without_space()?;
        if writer.is_active_empty() { Ok(()) } else { writer.roll() }
    }
}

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

/// The log's part in transactions: it follows the catalog, holds its readers back during a join, and saves its aborts.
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
    fn check_none_open(&self) -> Result<(), LogError> {
        if self.outcomes().stable_limit().is_none() {
            return Ok(());
        }
        let log =
            self.dir.name().map_or_else(|| self.dir.path.display().to_string(), str::to_owned);
        Err(TransactionError::Open { log }.into())
    }
}

/// The log's methods for a consensus layer, which decides what is committed, and truncates what never will be.
impl Log {
    /// The end of the committed records, as defined by [`CommitPolicy`]: [`Log::truncate_after`] never removes those
    /// below it. [`Log::durable_offset`] says what survives a power failure. It is at most the stable offset.
    #[must_use]
    pub(crate) fn committed_offset(&self) -> Offset {
        self.committed.stable_offset()
    }

    /// The log as its users should see it, if a consensus layer decides what is committed.
    #[must_use]
    pub(crate) fn committed(&self) -> CommittedLog {
        CommittedLog::new(Arc::clone(&self.committed))
    }

    /// Marks all records below `up_to` as committed, for [`CommitPolicy::Explicit`], and wakes the
    /// threads that wait for them. The committed offset never decreases, and never passes the end of
    /// the log. Doesn't wait for a write or a sync.
    pub(crate) fn commit(&self, up_to: Offset) {
        if self.config.commit == CommitPolicy::OnAppend {
            return;
        }
        let _committing = self.committing.lock();
        let up_to = up_to.min(self.view.append_offset());
        if up_to > self.committed.append_offset() {
            self.committed.set_append_offset(up_to);
        }
    }

    /// Hides the records below `offset` from readers of committed records.
    pub(in crate::log) fn raise_trimmed_to(&self, offset: Offset) {
        self.committed.raise_trimmed_to(offset);
    }

    /// Truncates the tail: removes the records from `offset` on. For consensus layers.
    ///
    /// # Errors
    /// `Committed` if one of them is committed, `OutOfRange` if `offset` is not in the log, `Catalog` if the log has an
    /// open transaction, `Damaged`, `Closed`, or an I/O error. After an I/O error in mid-truncation, the log rejects
    /// appends until it's opened again; after a full disk [`Log::resume`] finishes the truncation.
    pub(crate) fn truncate_after(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        // After a failed `truncate_before` the list still begins with the segment that was being
        // removed. It must not become the newest one, since its files may be gone.
        self.remove_below(self.view.first_local(), &mut lock)?;

        let mut writer = self.group_commit.writer();
        writer.check_writable()?;
        let lowest = self.view.first_local();
        let next = self.view.append_offset();
        if offset < lowest || offset > next {
            return Err(self.view.out_of_range(offset));
        }
        if offset == next {
            return Ok(());
        }

        self.check_none_open()?;
        let committing = self.committing.lock();
        let committed =
            self.committed.append_offset().max(self.packed_end()).max(self.deleted_to());
        if offset < committed {
            return Err(LogError::Committed { offset, committed });
        }
        if let Some(batch) =
            self.view.stored_batch_at(offset)?.filter(|batch| batch.offset < offset)
        {
            // A server has acknowledged the batch, and its frame can't be cut.
            return Err(LogError::Committed { offset, committed: batch.end() });
        }

        self.dir.remove_producers()?;
        writer.truncate_after(offset, committing)
    }

    /// Records below this offset are in packs or have superseded others, so they were committed.
    fn packed_end(&self) -> Offset {
        let segments = self.view.segments();
        let heads = segments.iter().filter_map(|segment| segment.pack.as_ref());
        heads.map(|head| head.end.max(head.compacted_to)).max().unwrap_or_default()
    }
}

/// The log's methods for a cluster node that applies entries to it: frames in, frames out, and a complete sync.
impl Log {
    /// Appends frames that have the next offsets, all or none. After a full disk the call can be repeated.
    pub(in crate::log) fn append_received(
        &self,
        batch: &ReceivedBatch<'_>,
        buffer: &mut WriteBuffer,
    ) -> Result<(), LogError> {
        let mut writer = self.writer();
        writer.resume()?;
        writer.check_received(batch)?;
        writer.roll_if_full(batch.size)?;
        mem::swap(writer.buffer_mut(), buffer);
        let written = writer.stage_received(batch).and_then(|_| writer.write_staged());
        mem::swap(writer.buffer_mut(), buffer);
        written
    }

    /// The first frames of a range, whether they are committed or not.
    pub(crate) fn read_frames(&self, range: Range<Offset>) -> Result<Frames, LogError> {
        self.read_frames_as(range, FrameForm::Expanded)
    }

    /// Like [`Log::read_frames`], in either form.
    pub(crate) fn read_frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        Frames::read(&self.view, range, form)
    }

    /// The saved producer table, for a copy of this log. Empty if there is none.
    pub(crate) fn saved_producers(&self) -> Result<Vec<u8>, LogError> {
        transfer::export(&self.dir, &self.view)
    }

    /// Makes the records durable together with their index entries, so that no recovery has to read them.
    pub(in crate::log) fn sync_with_index(&self) -> Result<(), LogError> {
        // A log that waits for free space has to be synced, too: a checkpoint may be what frees some.
        self.permanent_rejection().map_or(Ok(()), Err)?;
        self.group_commit.sync(self.config.observer.as_ref())?;
        let segments = self.view.segments();
        let Some(active) = segments.last() else { return Ok(()) };
        let Index::Mapped(index) = &active.files()?.index else { return Ok(()) };
        let synced = index.file().sync_all();
        synced.map_err(|error| LogError::io("sync", &self.dir.index_path(active.base), error))
    }

    /// Syncs the files of all segments, whoever has written them.
    pub(in crate::log) fn sync_all_files(&self) -> Result<(), LogError> {
        let bases = self.segments().into_iter().map(|segment| segment.base_offset);
        for path in bases.flat_map(|base| [self.dir.store_path(base), self.dir.index_path(base)]) {
            self.dir.sync_file(&path)?;
        }
        self.dir.sync()
    }
}

// The scrub of an open log's file `outcomes`.

#[cfg(feature = "program")]
impl Log {
    /// Writes the file anew if it was damaged after the log has read or saved it.
    pub(crate) fn scrub_outcomes(&self) -> Result<Option<FileFault>, LogError> {
        let _saving = self.saving.lock();
        let sources = self.view.visibility().sources();
        let Some(saved) = &sources.file else { return Ok(None) };
        let path = self.dir.path.join(OUTCOMES_FILE);
        rewrite_if_damaged(&path, item::is_single, || saved.save(&self.dir))
    }
}

#[cfg(test)]
#[cfg(all(feature = "program", not(feature = "shuttle")))]
pub(super) mod tests;
