//! `MemberLog`: the Raft log of a cluster node, as a sequence of entries.
//!
//! A running node uses it as its WAL, in the folder `wal` of its directory. In format 2 it was the default log itself.
//!
//! An entry is a batch of records, which lies in the log's segments, or a control entry, which lies in the journal
//! `raft/control`. Users see the records of committed entries ([`MemberLog::records`]), here and in other processes.
//!
//! Invariants
//! - A control entry is written only once all earlier records are durable, and is durable before any later record is
//!   written. So a missing entry is damage, never a torn tail.
//! - A tail truncation or wipe is recorded in the journal first. After a crash, opening finishes it.
//! - Nothing is acknowledged, and no vote saved, until everything written before it is durable.
//! - The watermark in `raft/durable` is raised before an acknowledgement. A log that holds less than that doesn't open.
//! - Only records of committed entries are visible to users, and only whole batches.

mod entry;
mod entry_index;
mod for_tests;
mod open;
mod read;
#[cfg(test)]
mod tests;

use std::path::Path;

use crate::locks::{Mutex, MutexGuard};
use crate::log::checking::losses::OLD_VOTE;
use crate::log::log::{CommittedLog, Log};
use crate::log::raft::{
    CommittedEnd, CommittedFile, ControlEntry, DurableFile, Journal, Keep, PendingRemoval, RaftDir,
    Watermark,
};
use crate::log::types::{LogError, Offset, Recovery};
use crate::log::writing::batch::Origin;
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::{Appended, Writer};
use entry_index::{Batch, EntryIndex};

pub use crate::log::raft::{Boundary, Control, NodeIdentity, Vote};
pub use crate::log::types::EntryId;
pub use entry::{Lag, NewEntry, Payload, StoredEntry, StoredPayload};
pub use open::{Seat, Summary};

/// The Raft log of one cluster node. Threads share it by reference or in an `Arc`.
///
/// Calls that write wait for each other, but not for [`MemberLog::sync`], which runs while others append.
#[derive(Debug)]
pub struct MemberLog {
    log: Log,
    records: CommittedLog,
    /// Where the entries are. Held briefly, never across a system call. If both are locked, `files` is locked first.
    index: Mutex<EntryIndex>,
    /// Locked while entries are written or truncated.
    files: Mutex<RaftFiles>,
    /// The bytes of the stores that were purged since the log was opened. Locked while segments are purged or the
    /// snapshot moves: after `files`, and before `durable_file`.
    purged_bytes: Mutex<u64>,
    /// Locked after `files`, and before `index`.
    durable_file: Mutex<DurableFile>,
    committed_file: CommittedFile,
    identity: NodeIdentity,
    /// The newest segment in which the scrub or a read has found damage: its base offset, and what is wrong.
    pub(in crate::log::node) damage: Mutex<Option<(Offset, String)>>,
}

/// The files of `raft/` that are written together with records.
#[derive(Debug)]
struct RaftFiles {
    dir: RaftDir,
    journal: Journal,
    vote: Option<Vote>,
    /// Why this node may neither vote nor acknowledge anything.
    failure: Option<LogError>,
    /// The disk-full error that interrupted a journaled removal. Entries appended now would be removed at the next
    /// start.
    interruption: Option<LogError>,
}

impl MemberLog {
    fn files(&self) -> MutexGuard<'_, RaftFiles> {
        self.files.lock()
    }

    fn index(&self) -> MutexGuard<'_, EntryIndex> {
        self.index.lock()
    }

    pub(in crate::log) const fn log(&self) -> &Log {
        &self.log
    }

    pub(crate) fn path(&self) -> &Path {
        &self.log.dir().path
    }

    /// Starts a new segment, so that the active one can be purged.
    pub(in crate::log) fn seal(&self) -> Result<(), LogError> {
        let files = self.files();
        files.check(&self.log)?;
        self.log.seal()
    }

    /// This node's ID, cluster ID and incarnation.
    #[must_use]
    pub fn identity(&self) -> NodeIdentity {
        self.identity
    }

    /// Why the log rejects entries and votes: damage, or an I/O error. Entries can still be read. `None` if it accepts
    /// them.
    #[must_use]
    pub fn refusal(&self) -> Option<LogError> {
        self.files().rejection(&self.log)
    }

    /// Why the log rejects entries and votes until it is reopened. `None` if it accepts them, or if the only cause is a
    /// full disk: then [`MemberLog::resume`] helps once there is free space.
    #[must_use]
    pub fn lasting_refusal(&self) -> Option<LogError> {
        self.files().failure().or_else(|| self.log.permanent_rejection())
    }

    /// This log, if a Raft node may vote with it: opening has found no damage, and its vote fits its entries.
    pub(crate) fn into_intact(self) -> Result<MemberLog, LogError> {
        let has_old_vote =
            self.vote().zip(self.last()).is_some_and(|(vote, last)| vote.is_older_than(last));
        let finding = match self.lasting_refusal() {
            None if has_old_vote => OLD_VOTE.to_owned(),
            None => return Ok(self),
            Some(LogError::Damaged { first, .. }) => first.to_string(),
            Some(missing @ LogError::EntryMissing { .. }) => missing.to_string(),
            Some(failure) => return Err(failure),
        };
        Err(LogError::NodeDamaged { dir: self.log.dir().path.clone(), finding })
    }

    /// The recovery report: the problems that opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        self.log.recovery()
    }

    /// The committed records, as users see them.
    #[must_use]
    pub fn records(&self) -> &CommittedLog {
        &self.records
    }

    /// The snapshot after which the log begins.
    #[must_use]
    pub fn boundary(&self) -> Boundary {
        self.index().snapshot().clone()
    }

    /// The newest entry, durable or not. The snapshot's last entry if none follows it.
    #[must_use]
    pub fn last(&self) -> Option<EntryId> {
        self.index().last
    }

    /// The vote that was saved last.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.files().vote
    }

    /// Saves a vote durably, after syncing everything that was appended: a leader takes a vote as proof that those
    /// entries are durable.
    ///
    /// # Errors
    /// Why the log rejects votes, or an I/O error. After `DiskFull`, see [`MemberLog::resume`].
    pub fn save_vote(&self, vote: Vote) -> Result<(), LogError> {
        let mut files = self.files();
        files.check(&self.log)?;
        self.log.sync()?;
        let saved = Vote::save(Some(vote), &files.dir);
        saved.map_err(|failure| match failure.is_full_disk() {
            // The earlier vote is still there.
            true => failure,
            false => files.latch(failure),
        })?;
        files.vote = Some(vote);
        self.note_vote(vote.term);
        self.raise_watermark();
        Ok(())
    }

    /// Makes everything that was appended before the call durable, and returns the newest durable entry. Concurrent
    /// callers share a sync.
    ///
    /// # Errors
    /// An I/O error, now or earlier. The log rejects entries until it's opened again, or resumed.
    pub fn sync(&self) -> Result<Option<EntryId>, LogError> {
        self.log.sync()?;
        let durable = self.last_durable()?;
        self.raise_watermark();
        Ok(durable)
    }

    /// Advances the commit index to `index`, which makes the records of the entries up to it visible. Waits for no
    /// write or sync.
    ///
    /// # Errors
    /// A failed read. Only old entries need a read.
    pub fn commit(&self, index: u64) -> Result<(), LogError> {
        let Some(last) = self.last() else { return Ok(()) };
        let index = index.min(last.index);
        if self.committed().is_some_and(|committed| committed.index >= index) {
            return Ok(());
        }
        let Some(id) = self.id_at(index)? else { return Ok(()) };
        let next_offset = self.start_of(index + 1)?;
        let log_start = self.index().controls.log_start_at(index);
        // In this order, since the log start offset may be as high as the committed offset.
        self.log.commit(next_offset);
        self.log.raise_trimmed_to(log_start);
        // Last, since a caller that sees a committed entry reads its records next.
        let mut entries = self.index();
        let is_newer = entries.committed.is_none_or(|committed| committed.index < index);
        entries.committed = if is_newer { Some(id) } else { entries.committed };
        Ok(())
    }

    /// The newest entry that is known to be committed. After opening that may be an older one, since it is saved only
    /// periodically.
    #[must_use]
    pub fn committed(&self) -> Option<EntryId> {
        self.index().committed
    }

    /// Accepts entries and votes again after a full disk, as [`Log::resume`] does.
    ///
    /// # Errors
    /// Why the log still rejects them.
    pub fn resume(&self) -> Result<(), LogError> {
        let mut files = self.files();
        self.log.resume()?;
        if files.failure().is_none() && files.interruption.is_some() {
            self.finish_removal(&mut files)?;
        }
        files.check(&self.log)
    }

    /// Syncs everything, and closes the log as [`Log::close`] does.
    ///
    /// # Errors
    /// The first I/O error.
    pub fn close(&self) -> Result<(), LogError> {
        let _files = self.files();
        let closed = self.log.close();
        self.raise_watermark();
        self.save_committed().and(closed)
    }
}

impl RaftFiles {
    fn failure(&self) -> Option<LogError> {
        self.failure.clone().or_else(|| self.journal.rejection())
    }

    fn rejection(&self, log: &Log) -> Option<LogError> {
        self.failure().or_else(|| self.interruption.clone()).or_else(|| log.refusal())
    }

    /// Like [`RaftFiles::check`], for changes that write no records: they may fit on a disk that is too full for
    /// records.
    fn check_controls(&self, log: &Log) -> Result<(), LogError> {
        let rejection = self.failure().or_else(|| self.interruption.clone());
        rejection.or_else(|| log.permanent_rejection()).map_or(Ok(()), Err)
    }

    fn check(&self, log: &Log) -> Result<(), LogError> {
        self.rejection(log).map_or(Ok(()), Err)
    }

    /// Rejects entries and votes until a removal is finished: by [`MemberLog::resume`] after a full disk, otherwise at
    /// the next start.
    fn interrupt(&mut self, failure: LogError, log: &Log) -> LogError {
        let has_failed = self.journal.rejection().is_some() || log.permanent_rejection().is_some();
        if has_failed || !failure.is_full_disk() {
            return self.latch(failure);
        }
        self.interruption.insert(failure).clone()
    }

    /// Rejects entries and votes from now on.
    fn latch(&mut self, failure: LogError) -> LogError {
        self.failure.get_or_insert(failure).clone()
    }
}

/// Appends entries.
impl MemberLog {
    /// Appends entries. They can be read at once, but are durable only after [`MemberLog::sync`].
    ///
    /// # Errors
    /// - `EntryRefused`: it doesn't follow the last entry, or isn't a whole batch; `RecordTooLarge`, `BatchTooLarge`,
    ///   `ReservedType`, `EmptyBatch`. Those before it were appended.
    /// - Why the log rejects entries, or an I/O error. Then it rejects entries until it's opened again, or resumed.
    pub fn append(&self, entries: &[NewEntry<'_>]) -> Result<(), LogError> {
        let mut files = self.files();
        // A control entry may fit on a disk that is too full for records. Batches are checked later.
        files.check_controls(&self.log)?;
        self.check_order(entries)?;

        let is_control = |entry: &NewEntry<'_>| matches!(entry.payload, Payload::Control(_));
        for run in entries.chunk_by(|one, next| is_control(one) == is_control(next)) {
            if is_control(&run[0]) {
                self.append_controls(&mut files, run)?;
            } else {
                self.append_batches(run)?;
            }
        }
        Ok(())
    }

    /// Checks that the indexes have no gap, and that terms never fall.
    fn check_order(&self, entries: &[NewEntry<'_>]) -> Result<(), LogError> {
        let index = self.index();
        let mut next_index = index.next_index();
        let mut term = index.last.map_or(0, |last| last.term);
        for EntryId { index, term: its_term } in entries.iter().map(|entry| entry.id) {
            if index != next_index || its_term < term {
                let reason = format!(
                    "the next entry has index {next_index} and at least term {term}, not term {its_term}"
                );
                return Err(LogError::EntryRefused { index, reason });
            }
            next_index = index + 1;
            term = its_term;
        }
        Ok(())
    }

    /// Writes control entries. First syncs all earlier records, and discards what is left of rejected batches: those
    /// may have the same indexes.
    fn append_controls(
        &self,
        files: &mut RaftFiles,
        entries: &[NewEntry<'_>],
    ) -> Result<(), LogError> {
        self.log.sync()?;
        self.log.writer().discard_rejected()?;
        let next_offset = self.log.append_offset();
        let controls = entries.iter().filter_map(|entry| {
            let Payload::Control(control) = &entry.payload else { return None };
            Some(ControlEntry { id: entry.id, next_offset, control: control.clone() })
        });
        let controls: Vec<ControlEntry> = controls.collect();
        files.journal.add_entries(&controls)?;
        let mut index = self.index();
        index.last = controls.last().map(|entry| entry.id).or(index.last);
        index.controls.add(controls);
        Ok(())
    }

    /// Writes batches with one call, up to the first one that is rejected.
    fn append_batches(&self, entries: &[NewEntry<'_>]) -> Result<(), LogError> {
        let mut writer = self.log.writer();
        let mut staged = Vec::new();
        let accepted: Result<(), LogError> = entries.iter().try_for_each(|entry| {
            staged.extend(stage(&mut writer, entry)?.map(|appended| (entry.id, appended)));
            Ok(())
        });
        let written = writer.write_staged();
        drop(writer);
        // Before a write failed, an earlier one may have filled a segment.
        let next_offset = self.log.append_offset();
        let mut index = self.index();
        for (id, Appended { first_offset, last_offset, .. }) in staged {
            if last_offset < next_offset {
                index.add_batch(Batch { id, first_offset }, last_offset.next());
            }
        }
        written.and(accepted)
    }
}

/// Stages a batch; `None` for a control entry.
fn stage(writer: &mut Writer, entry: &NewEntry<'_>) -> Result<Option<Appended>, LogError> {
    match &entry.payload {
        Payload::Control(_) => Ok(None),
        Payload::Batch(records) => {
            let size = writer.check(records.iter(), None)?;
            writer.roll_if_full(size)?;
            writer.stage(records.iter(), entry.id, size, Origin::default(), None).map(Some)
        }
        Payload::Frames(frames) => {
            let batch = ReceivedBatch::new(frames, entry.id)?;
            writer.check_received(&batch)?;
            writer.roll_if_full(batch.size)?;
            writer.stage_received(&batch).map(Some)
        }
    }
}

/// Removes entries: truncates the tail when it conflicts with a new leader's log, and compacts the head up to a
/// snapshot.
impl MemberLog {
    /// Truncates the tail: removes the entries after `index`, or all of them if it is `None`. Returns once the removal
    /// is durable.
    ///
    /// # Errors
    /// `Committed`: one of them is committed, and nothing is removed. Why the log rejects entries, or an I/O error.
    pub fn undo_after(&self, index: Option<u64>) -> Result<(), LogError> {
        let mut files = self.files();
        files.check(&self.log)?;
        let first_removed = index.map_or(0, |index| index + 1);
        if first_removed >= self.index().next_index() {
            return Ok(());
        }
        let offset = self.start_of(first_removed)?;
        let committed = self.committed().map_or(0, |committed| committed.index + 1);
        if first_removed < committed.max(self.index().first_index()) {
            return Err(LogError::Committed { offset, committed: self.log.committed_offset() });
        }
        let last = match index {
            Some(index) => self.id_at(index)?,
            None => None,
        };
        {
            let mut durable_file = self.durable_file();
            durable_file.lower(offset)?;
            files.journal.begin_truncation(index)?;
            let mut entries = self.index();
            entries.begin_removal(files.journal.state().clone());
            entries.truncate(first_removed, last, offset);
        }
        self.finish_removal(&mut files)
    }

    /// Installs a snapshot, so that the log begins after a committed entry. If the log has that very entry, the later
    /// ones are kept; otherwise all of its entries are removed, whatever their indexes are.
    ///
    /// # Errors
    /// Why the log rejects entries, or an I/O error.
    pub fn install(&self, snapshot: &Boundary) -> Result<(), LogError> {
        self.move_snapshot(snapshot)?;
        // This also removes older segments that an earlier call has left, because removing them failed.
        self.remove_purged()
    }

    /// Like [`MemberLog::install`], but leaves the segments before the snapshot to [`MemberLog::remove_purged`].
    fn move_snapshot(&self, snapshot: &Boundary) -> Result<(), LogError> {
        let mut files = self.files();
        let _purging = self.purged_bytes.lock();
        // Removing records may be what frees space on a full disk.
        files.check_controls(&self.log)?;
        let Some(id) = snapshot.last else { return Ok(()) };
        if self.boundary().last.is_some_and(|last| last.index >= id.index) {
            return Ok(());
        }
        if self.id_at(id.index)? == Some(id) {
            // The snapshot implies that all entries up to it were durable here.
            self.log.sync()?;
            files.journal.replace(snapshot.clone(), Keep::EntriesAfter)?;
            self.index().begin_removal(files.journal.state().clone());
            self.raise_watermark();
            return self.commit(id.index);
        }
        files.check(&self.log)?;
        {
            let mut durable_file = self.durable_file();
            durable_file.lower(snapshot.next_offset)?;
            files.journal.replace(snapshot.clone(), Keep::Nothing)?;
            let mut entries = self.index();
            entries.begin_removal(files.journal.state().clone());
            entries.reset();
        }
        self.finish_removal(&mut files)
    }

    /// Removes the segments that lie wholly before the snapshot. That may take long, so entries are appended meanwhile.
    pub(crate) fn remove_purged(&self) -> Result<(), LogError> {
        // With this lock, no snapshot can empty the log and let it begin again below `start`.
        let mut purged_bytes = self.purged_bytes.lock();
        // The snapshot lies beyond the log's end if a full disk has interrupted its installation.
        let start = self.boundary().next_offset.min(self.log.append_offset());
        let purgeable_bytes = || -> u64 {
            let segments = self.log.view().segments();
            let successors = segments.iter().skip(1).take_while(|next| next.base <= start);
            segments.iter().zip(successors).map(|(segment, _)| segment.extent().end).sum()
        };
        let before = purgeable_bytes();
        let removed = self.log.truncate_before(start);
        *purged_bytes += before.saturating_sub(purgeable_bytes());
        removed.map(drop)
    }

    /// Finishes the removal that the journal has recorded. Until then entries are rejected: records that are still
    /// there would be removed at the next start, with all that were appended after them.
    fn finish_removal(&self, files: &mut RaftFiles) -> Result<(), LogError> {
        let next_offset = self.index().next_offset;
        let removed = match files.journal.state().pending() {
            Some(PendingRemoval::Truncate { .. }) => self.log.truncate_after(next_offset),
            Some(PendingRemoval::Wipe) => self.wipe(files.journal.state().snapshot()),
            None => Ok(()),
        };
        let finished = removed.and_then(|()| files.journal.finish());
        finished.map_err(|failure| files.interrupt(failure, &self.log))?;
        files.interruption = None;
        self.raise_watermark();
        Ok(())
    }

    /// Removes all records, and lets the log begin after the snapshot.
    fn wipe(&self, snapshot: &Boundary) -> Result<(), LogError> {
        self.log.reset_to(snapshot.next_offset)?;
        self.log.raise_trimmed_to(snapshot.floor);
        // Only now, since a caller that sees a committed entry reads its records next.
        self.index().committed = snapshot.last;
        Ok(())
    }

    /// Moves the snapshot durably to a committed entry, unless it is there or later. [`MemberLog::remove_purged`] then
    /// removes the segments before it.
    pub(crate) fn forget_up_to(&self, id: EntryId) -> Result<(), LogError> {
        let mut snapshot = self.boundary();
        if snapshot.last.is_none_or(|last| last.index < id.index) {
            snapshot = self.boundary_after(id)?;
        }
        self.move_snapshot(&snapshot)
    }

    /// The snapshot as of this entry: what another node needs to continue after it.
    ///
    /// # Errors
    /// `NoSuchEntry`: the log doesn't have it. A failed read.
    pub fn boundary_after(&self, id: EntryId) -> Result<Boundary, LogError> {
        self.consistently(|| {
            let snapshot = self.boundary();
            if snapshot.last == Some(id) {
                return Ok(snapshot);
            }
            if self.id_at(id.index)? != Some(id) {
                let first = self.index().first_index();
                return Err(LogError::NoSuchEntry { index: id.index, first });
            }
            let next_offset = self.start_of(id.index + 1)?;
            let entries = self.index();
            let membership = entries.controls.membership_at(id.index);
            Ok(Boundary {
                last: Some(id),
                next_offset,
                membership: membership.map(|(id, members)| (id, members.to_vec())),
                floor: entries.controls.log_start_at(id.index),
            })
        })
    }
}

/// Keeps the files `durable` and `committed` up to date.
impl MemberLog {
    /// A removal holds this lock from lowering the watermark until the index has dropped the entries, so that nobody
    /// raises it in between.
    fn durable_file(&self) -> MutexGuard<'_, DurableFile> {
        self.durable_file.lock()
    }

    /// Raises the watermark to the entries that are durable. To be called before they are acknowledged.
    fn raise_watermark(&self) {
        let mut file = self.durable_file();
        let mut watermark = file.watermark();
        let (control, next_offset) = {
            let entries = self.index();
            (entries.controls.newest(), entries.next_offset)
        };
        // Read after the index: until a tail truncation is finished, this offset still counts the records that are
        // being removed.
        let durable = self.log.durable_offset();
        watermark.next_offset = watermark.next_offset.max(next_offset.min(durable));
        if let Some(control) = control.filter(|control| watermark.is_reached_by(Some(*control))) {
            watermark.control_index = control.index;
            watermark.control_term = control.term;
        }
        file.raise(watermark);
    }

    /// Notes the term of a vote that is durable.
    fn note_vote(&self, vote_term: u64) {
        let mut file = self.durable_file();
        let watermark = Watermark { vote_term, ..file.watermark() };
        file.raise(watermark);
    }

    /// Saves which records are committed, for readers in other processes. To be called about once a second. Writes
    /// nothing if nothing has changed.
    ///
    /// # Errors
    /// A failed write.
    pub fn save_committed(&self) -> Result<(), LogError> {
        let next_index = self.committed().map_or(0, |committed| committed.index + 1);
        let next_offset = self.records.stable_offset();
        // Committed records are never truncated, so this copy never has to be lowered.
        let copy = self.durable_file().watermark().up_to(next_offset);
        self.committed_file.store(CommittedEnd { next_offset, next_index }, copy)
    }
}

/// This much of the newest entries stays cached, for followers that lag a little.
const KEPT_BYTES: u64 = 16 << 20;

/// Evicted ranges end at a multiple of this size. So calls are rare, and split none of the kernel's large pages.
const STEP_BYTES: u64 = 4 << 20;

/// The end of what was evicted: a segment's base offset, and a position in its store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evicted(Offset, u64);

/// Evicts the older part of a WAL from the operating system's page cache.
///
/// A WAL is written once and hardly ever read. Its pages would push the logs' records out of the cache, and each write
/// would need fresh memory. In a virtual machine, touching that can cost more than all the rest of an append.
impl MemberLog {
    /// Evicts what has become old since the last call, and advances `evicted`. Call it after a sync, since only clean
    /// pages can be evicted. It changes no content, so errors are ignored.
    pub(crate) fn evict_old_pages(&self, evicted: &mut Evicted) {
        let segments = self.log.view().segments();
        let Evicted(base, position) = *evicted;
        let rest = || segments.iter().filter(move |segment| segment.base >= base);
        let mut n_bytes_left: u64 = rest().map(|segment| segment.extent().end).sum();
        for segment in rest() {
            let length = segment.extent().end;
            let start = if segment.base == base { position } else { 0 };
            let end = n_bytes_left.saturating_sub(KEPT_BYTES);
            let end = if end >= length { length } else { end - end % STEP_BYTES };
            if start < end {
                let _ = segment.files().map(|files| files.store.evict(start..end));
                *evicted = Evicted(segment.base, end);
            }
            n_bytes_left = n_bytes_left.saturating_sub(length);
        }
    }
}
