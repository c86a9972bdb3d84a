//! The methods of `MemberLog` that deal with its files as a whole: they create, open, check and inspect them, force a
//! new cluster, and scrub the Raft state. Opening finishes what a crash has interrupted.

use std::path::Path;
use std::sync::Arc;

use super::entry_index::EntryIndex;
use super::read::entry_id;
use super::{MemberLog, NewEntry, Payload, RaftFiles};
use crate::locks::Mutex;
use crate::log::catalog::{CatalogFile, LogsFolder};
use crate::log::checking::losses::{self, view};
use crate::log::format::frame::BatchFields;
#[cfg(feature = "program")]
use crate::log::format::item;
use crate::log::format::item::FileKind;
use crate::log::log::Log;
use crate::log::raft::{
    Boundary, CommittedFile, Control, ControlLog, DurableFile, FreshStart, Journal, NodeIdentity,
    PendingRemoval, RaftDir, Vote, Watermark,
};
use crate::log::reading::scan::Scan;
use crate::log::reading::view::View;
use crate::log::system::dir::{DirListing, LogDir};
use crate::log::system::fs::{FileSystem, OsFileSystem};
#[cfg(feature = "program")]
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CommitPolicy, EntryId, LogConfig, LogError, Offset, SyncPolicy};
use crate::log::writing::writer::Role;

impl MemberLog {
    /// Whether `dir` belongs to a cluster node.
    ///
    /// # Errors
    /// `NoSuchLog`, `NotADirectory`, or an I/O error.
    pub fn exists_in(dir: &Path) -> Result<bool, LogError> {
        let dir = LogDir::open(Arc::new(OsFileSystem), dir)?;
        RaftDir::of(&dir).is_member()
    }

    /// Creates and opens the log in an empty directory that is locked.
    pub(in crate::log) fn create_in(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
        identity: NodeIdentity,
        snapshot: &Boundary,
    ) -> Result<MemberLog, LogError> {
        let raft = RaftDir::of(&dir);
        raft.create()?;
        // An earlier node may have left this file. Writing the others syncs the folder.
        raft.remove(FileKind::Committed)?;
        FreshStart::remove(&raft)?;
        Vote::save(None, &raft)?;
        Journal::create(&raft, snapshot.clone())?;
        // The last file, since a directory with it belongs to a node.
        identity.save(&raft)?;
        MemberLog::recover(dir, lock, config)
    }

    /// Opens the log of a node, and recovers it. The policies of `config` don't matter: a node always syncs what it
    /// acknowledges, and the cluster decides what is committed.
    ///
    /// If there is damage, entries can be read, but [`MemberLog::refusal`] says why new ones are rejected.
    ///
    /// # Errors
    /// `NotAMember`; `Migrated`, if the node's Raft log is its WAL; `MemberDamaged`, if the node's persistent Raft
    /// state is unreadable; `NodeDamaged`, if it has lost something that it had acknowledged: then nothing was changed.
    /// The errors of [`Log::open`].
    pub fn open_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
    ) -> Result<MemberLog, LogError> {
        config.validate()?;
        let (dir, lock) = MemberLog::lock(fs, dir)?;
        MemberLog::recover(dir, lock, config)
    }

    pub(in crate::log) fn recover(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
    ) -> Result<MemberLog, LogError> {
        let raft = RaftDir::of(&dir);
        // The last replacement of a file may have failed halfway: the rename is visible, but maybe not durable.
        raft.sync()?;
        // Before recovery, which would take what is left of an acknowledged batch for a torn tail.
        losses::check(&dir)?;

        let mut identity = NodeIdentity::load(&raft)?;
        let watermark = Watermark::load(&raft, identity)?;
        let vote = Vote::load(&raft)?;
        let journal = Journal::open(&raft)?;

        if journal.state().pending() == Some(PendingRemoval::Wipe) {
            for segment in dir.list()?.segments.into_iter().rev() {
                dir.remove_segment(segment)?;
            }
        }

        let snapshot = journal.state().snapshot().clone();
        let config = LogConfig {
            initial_offset: snapshot.next_offset,
            sync: SyncPolicy::Always,
            commit: CommitPolicy::Explicit,
            ..config
        };
        let log = Log::recover(dir, lock, config, Role::Member)?;

        let committed_file = CommittedFile::open_or_create(&raft)?;
        identity.n_starts += 1;
        identity.save(&raft)?;
        let vote_term = vote.map_or(0, |vote| vote.term);
        let durable_file =
            DurableFile::create(&raft, identity, Watermark { vote_term, ..watermark })?;

        let index = EntryIndex::new(journal.state().clone(), snapshot.last);
        let files = RaftFiles { dir: raft, journal, vote, failure: None, interruption: None };
        let mut member = MemberLog {
            records: log.committed(),
            log,
            index: Mutex::new(index),
            files: Mutex::new(files),
            purged_bytes: Mutex::new(0),
            durable_file: Mutex::new(durable_file),
            committed_file,
            identity,
            damage: Mutex::default(),
        };

        member.finish_recovery()?;
        member.raise_watermark();
        member.finish_fresh_start()?;
        Ok(member)
    }

    /// Finishes what was being removed, and checks that no entry is missing. Changes nothing in a damaged log, of which
    /// the rest can be read.
    fn finish_recovery(&self) -> Result<(), LogError> {
        let mut files = self.files();
        let is_damaged = self.log.refusal().is_some();
        let end = match self.end_of_entries(files.journal.state()) {
            Err(_) if is_damaged => self.boundary().next_offset,
            end => end?,
        };
        if !is_damaged && files.journal.state().pending().is_some() {
            self.log.truncate_after(end)?;
            files.journal.finish()?;
        }
        let last_batch = match self.last_batch(end) {
            Err(_) if is_damaged => None,
            last_batch => last_batch?,
        };
        {
            let mut entries = self.index();
            entries.last = newest(files.journal.state(), last_batch).or(entries.last);
            entries.next_offset = end;
        }
        if !is_damaged && let Err(damage) = self.check_entries(files.journal.state()) {
            files.latch(damage);
        }
        drop(files);
        self.commit_saved()
    }

    /// The offset after the last record that survives a pending truncation.
    fn end_of_entries(&self, controls: &ControlLog) -> Result<Offset, LogError> {
        let next_offset = self.log.append_offset();
        match controls.pending() {
            Some(PendingRemoval::Truncate { after }) => {
                self.first_record_of(after.map_or(0, |after| after + 1), next_offset)
            }
            // A log that is wiped was emptied before it was opened.
            Some(PendingRemoval::Wipe) | None => Ok(next_offset),
        }
    }

    /// The entry of the last record before `end`, if it lies after the snapshot.
    fn last_batch(&self, end: Offset) -> Result<Option<EntryId>, LogError> {
        if end <= self.boundary().next_offset.max(self.log.first_readable()) {
            return Ok(None);
        }
        self.entry_of(Offset(end.0 - 1)).map(Some)
    }

    /// Restores the commit index that was saved last, as far as the log still has those entries.
    fn commit_saved(&self) -> Result<(), LogError> {
        let snapshot = self.boundary();
        let saved = CommittedFile::load(&RaftDir::of(self.log.dir()))?.unwrap_or_default();
        self.log.commit(snapshot.next_offset.max(saved.next_offset));
        self.log.raise_trimmed_to(snapshot.floor);
        match saved.next_index.checked_sub(1).map_or(Ok(()), |index| self.commit(index)) {
            // The last committed entry is unknown, but users see its records.
            Err(LogError::Corrupt(_)) => Ok(()),
            committed => committed,
        }
    }

    /// Locks the directory of a node that isn't running.
    pub(in crate::log) fn lock(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
    ) -> Result<(LogDir, WriterLock), LogError> {
        let dir = LogDir::open(fs, dir)?;
        if !RaftDir::of(&dir).is_member()? {
            losses::check(&dir)?;
            return Err(LogError::NotAMember { dir: dir.path });
        }
        let lock = WriterLock::take(&dir)?;
        if RaftDir::of(&dir).has_wal()? {
            return Err(LogError::Migrated { wal: dir.wal().path });
        }
        Ok((dir, lock))
    }

    /// Removes what a crash has left of an earlier attempt to make a log, and what a standalone server or a restore has
    /// left without storing anything. Rejects a directory with records, named logs or cursors.
    pub(in crate::log) fn remove_empty_log(dir: &LogDir) -> Result<(), LogError> {
        let folder = LogsFolder::of(dir);
        let catalog_path = CatalogFile::new(folder.clone()).path();
        let DirListing { segments, has_producers, .. } = dir.list()?;
        let mut is_used = false;
        for segment in segments.iter().filter(|segment| segment.has_store) {
            let path = dir.store_path(segment.base);
            let failed = |error| LogError::io("stat", &path, error);
            is_used |= dir.fs.identify(&path).map_err(failed)?.1 > 0;
        }
        let has_folder = folder.exists()?;
        // An earlier attempt makes neither that folder nor that file, so a later start is that of a log whose records
        // were removed.
        if has_folder || has_producers {
            is_used |= segments.iter().any(|segment| segment.base > Offset(0));
        }
        if has_folder {
            is_used |= !folder.list()?.is_empty()
                || !CatalogFile::read_at(&folder.dir, &catalog_path)
                    .is_ok_and(|catalog| catalog.is_none_or(|catalog| catalog.is_unused()));
        }
        if is_used {
            return Err(LogError::HasRecords { dir: dir.path.clone() });
        }

        if has_folder {
            // All nodes of a cluster have to begin with the same catalog.
            folder.dir.remove_if_there(&catalog_path)?;
            folder.end_copy()?;
        }
        segments.into_iter().try_for_each(|segment| dir.remove_segment(segment))
    }
}

/// The newest of the control entries and the last batch.
fn newest(controls: &ControlLog, batch: Option<EntryId>) -> Option<EntryId> {
    let control = controls.entries().values().next_back().map(|entry| entry.id);
    control.into_iter().chain(batch).max_by_key(|id| id.index)
}

/// How many bytes of the newest records are read: more than can have been in flight at a crash.
const MAX_CHECKED_BYTES: u64 = 64 << 20;

/// Checks, when a node's log is opened, that no entry is missing.
///
/// Records are dense, which the segments ensure. What could be missing is a control entry, or the records next to one.
/// So what lies on both sides of each control entry has to continue its index. Among the newest records, which a crash
/// may have damaged, every batch is checked.
impl MemberLog {
    /// Checks the whole log, except batches that were durable long before the crash.
    fn check_entries(&self, controls: &ControlLog) -> Result<(), LogError> {
        let start = controls.snapshot().next_offset;
        let end = self.log.append_offset();
        if self.log.first_readable() > start || end < start {
            let index = controls.snapshot().last.map_or(0, |last| last.index + 1);
            return Err(LogError::EntryMissing { index, offset: start });
        }

        for control in controls.entries().values() {
            let id = control.id;
            let offset = control.next_offset;
            let before = self.adjacent(controls, id.index.checked_sub(1), offset.0.checked_sub(1));
            let after = self.adjacent(controls, id.index.checked_add(1), Some(offset.0));

            // A record with bit rot is not a missing entry: other nodes have copies.
            let follows = match before {
                Err(LogError::Corrupt(_)) => true,
                before => before?.map_or(id.index == 0, |before| {
                    before.index + 1 == id.index && before.term <= id.term
                }),
            };
            let is_followed = match after {
                Err(LogError::Corrupt(_)) => true,
                after => {
                    after?.is_none_or(|after| id.index + 1 == after.index && id.term <= after.term)
                }
            };

            if !follows || !is_followed || offset > end {
                return Err(LogError::EntryMissing { index: id.index, offset });
            }
        }

        self.check_newest(controls, end)
    }

    /// The entry next to a control entry: another one with this index, or the batch of the record at this offset.
    /// `None` if there is neither.
    fn adjacent(
        &self,
        controls: &ControlLog,
        index: Option<u64>,
        offset: Option<u64>,
    ) -> Result<Option<EntryId>, LogError> {
        let snapshot = controls.snapshot();
        let Some(index) = index else { return Ok(None) };
        if let Some(control) = controls.entries().get(&index) {
            return Ok(Some(control.id));
        }
        if let Some(last) = snapshot.last.filter(|last| last.index >= index) {
            return Ok(Some(last));
        }
        let is_there =
            |offset: &u64| (snapshot.next_offset.0..self.log.append_offset().0).contains(offset);
        offset.filter(is_there).map(|offset| self.entry_of(Offset(offset))).transpose()
    }

    /// Checks each batch of the newest records.
    fn check_newest(&self, controls: &ControlLog, end: Offset) -> Result<(), LogError> {
        let segments = self.log.segments();
        let Some(newest) = segments.last() else { return Ok(()) };
        let n_records = newest.next_offset.since(newest.base_offset);
        let mean_bytes = (newest.store_bytes / n_records.max(1)).max(1);
        let n_checked = n_records.min(MAX_CHECKED_BYTES / mean_bytes);
        let snapshot = controls.snapshot();
        let start = Offset(end.0 - n_checked).max(snapshot.next_offset);

        let mut previous = match start == snapshot.next_offset {
            true => snapshot.last.map(|last| (last, BatchFields::default())),
            false => None,
        };
        let is_first = previous.is_none() && start == snapshot.next_offset;
        let mut next_index = if is_first { Some(0) } else { None };

        let mut scan = Scan::with_tombstones(self.log.view(), start)?;
        while let Some(record) = scan.next_record() {
            let record = record?;
            let id = entry_id(&record);
            let continues = match previous {
                Some((last, batch)) if batch.has_more => last == id,
                Some((last, _)) => last.term <= id.term && controls.fills(last.index + 1, id.index),
                None => next_index.take().is_none_or(|first| controls.fills(first, id.index)),
            };
            if !continues {
                return Err(LogError::EntryMissing { index: id.index, offset: record.offset });
            }
            previous = Some((id, record.batch()));
        }
        Ok(())
    }
}

/// Forces a new cluster: makes a node its only member, with the log that it has.
impl MemberLog {
    /// Forces a new cluster: makes the node in `dir` its only member, with the IDs `node` and `cluster`. All of its
    /// entries are kept and committed, whether or not the old cluster had committed them. `members` is the encoded
    /// membership that names only this node.
    ///
    /// A crash leaves the old node, or the new one. If an earlier call was interrupted, this one only finishes that.
    ///
    /// # Errors
    /// The errors of [`MemberLog::open_on`]. If the log rejects entries, the error of [`MemberLog::refusal`]; then
    /// nothing was changed.
    pub fn start_afresh_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        (node, cluster): (u64, u64),
        members: &[u8],
    ) -> Result<MemberLog, LogError> {
        config.validate()?;
        let (dir, lock) = MemberLog::lock(fs, dir)?;
        let raft = RaftDir::of(&dir);
        let was_interrupted = FreshStart::load(&raft)?.is_some();
        let mut member = MemberLog::recover(dir, lock, config)?;
        if !was_interrupted {
            member.files().check(&member.log)?;
            FreshStart { node, cluster, members: members.to_vec() }.save(&raft)?;
            member.finish_fresh_start()?;
        }
        Ok(member)
    }

    /// Changes this node to what `fresh-start` says, if there is such a file. Each step may have been done before.
    fn finish_fresh_start(&mut self) -> Result<(), LogError> {
        let raft = self.files().dir.clone();
        let Some(FreshStart { node, cluster, members }) = FreshStart::load(&raft)? else {
            return Ok(());
        };
        if !self.has_newest_members(&members) {
            self.append_as_leader(node, Control::Membership(members))?;
        }
        // If an earlier attempt got this far, a lower count would look like an old copy of `id`.
        let n_starts = if self.identity.node == node { self.identity.n_starts } else { 1 };
        self.identity = NodeIdentity { node, cluster, n_starts };
        self.identity.save(&raft)?;
        let watermark = self.durable_file().watermark();
        *self.durable_file() = DurableFile::create(&raft, self.identity, watermark)?;
        self.raise_watermark();
        self.last().map_or(Ok(()), |last| self.commit(last.index))?;
        self.save_committed()?;
        FreshStart::remove(&raft)
    }

    fn has_newest_members(&self, members: &[u8]) -> bool {
        self.index().controls.membership_at(u64::MAX).is_some_and(|(_, newest)| newest == members)
    }

    /// Appends an entry in a new term, as if `node` had been elected by itself.
    fn append_as_leader(&self, node: u64, control: Control) -> Result<(), LogError> {
        let last = self.last();
        let vote = self.vote();
        let newest = last.map(|last| last.term).max(vote.map(|vote| vote.term));
        let term = newest.map_or(0, |newest| newest + 1);
        self.save_vote(Vote { term, node: Some(node), committed: true })?;
        let id = EntryId { index: last.map_or(0, |last| last.index + 1), term };
        self.append(&[NewEntry { id, payload: Payload::Control(control) }])
    }
}

/// Inspects a node's directory without changing it.
impl MemberLog {
    pub(in crate::log) fn seat_in(dir: &LogDir) -> Result<Seat, LogError> {
        let raft = RaftDir::of(dir);
        seat(&raft, &ControlLog::load(&raft)?)
    }

    /// Inspects a directory whose lock the caller holds.
    pub(in crate::log) fn summary_of(dir: &LogDir) -> Result<Summary, LogError> {
        let raft = RaftDir::of(dir);
        losses::check(dir)?;
        let controls = ControlLog::load(&raft)?;
        let seat = seat(&raft, &controls)?;
        let snapshot = controls.snapshot();
        let view = view(dir)?;
        let start = snapshot.next_offset.max(view.first_local());
        let next_offset = match controls.pending() {
            None => view.append_offset().max(start),
            Some(PendingRemoval::Truncate { after }) => MemberLog::end_of(&view, start, after)?,
            Some(PendingRemoval::Wipe) => snapshot.next_offset,
        };
        let last_batch = match next_offset > start {
            true => Some(view.with_record(Offset(next_offset.0 - 1), entry_id)?),
            false => None,
        };
        let last = controls.newest().into_iter().chain(last_batch).max_by_key(|id| id.index);
        let lowest_offset =
            controls.log_start_at(u64::MAX).max(view.first_local()).min(next_offset);
        Ok(Summary { seat, last, lowest_offset, next_offset })
    }

    /// The offset after the last record of the entries up to `after`.
    pub(in crate::log) fn end_of(
        view: &View,
        start: Offset,
        after: Option<u64>,
    ) -> Result<Offset, LogError> {
        let mut from = start;
        let mut to = view.append_offset().max(start);
        while from < to {
            let middle = Offset(from.0.midpoint(to.0));
            match Some(view.with_record(middle, entry_id)?.index) <= after {
                true => from = middle.next(),
                false => to = middle,
            }
        }
        Ok(from)
    }
}

fn seat(raft: &RaftDir, controls: &ControlLog) -> Result<Seat, LogError> {
    let identity = NodeIdentity::load(raft)?;
    if let Some(FreshStart { node, cluster, members }) = FreshStart::load(raft)? {
        let identity = NodeIdentity { node, cluster, n_starts: 0 };
        return Ok(Seat { identity, members: Some(members) });
    }
    let members = controls.membership_at(u64::MAX).map(|(_, members)| members.to_vec());
    Ok(Seat { identity, members })
}

/// A node's identity, and its view of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seat {
    /// The node's ID, cluster ID and incarnation.
    pub identity: NodeIdentity,
    /// The newest membership that it knows, as encoded by the consensus layer; `None` if, as far as this node knows,
    /// the cluster hasn't been bootstrapped.
    pub members: Option<Vec<u8>>,
}

/// The state of a node's log once it is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Whose log it is.
    pub seat: Seat,
    /// The newest entry, committed or not. Of two nodes, the one with the higher term has the more up-to-date log; if
    /// the terms are the same, the one with the higher index.
    pub last: Option<EntryId>,
    /// The log start offset: the first offset that is still kept.
    pub lowest_offset: Offset,
    /// The offset after the last record.
    pub next_offset: Offset,
}

// The scrub of the Raft state without which a node doesn't start: the files `id`, `vote` and `control`.

#[cfg(feature = "program")]
impl MemberLog {
    /// Remembers the segment in which a read of entries has met damage, so that the node purges it soon.
    pub(crate) fn note_damage(&self, error: &LogError) {
        let base = match error {
            LogError::Corrupt(found) => Some(found.segment),
            LogError::EntryMissing { offset, .. } => {
                self.log.view().segments().holding(*offset).map(|segment| segment.base)
            }
            _ if error.is_disk_fault() => error.store_base(),
            _ => None,
        };
        let Some(base) = base else { return };
        let mut known = self.damage.lock();
        if known.as_ref().is_none_or(|(known, _)| *known < base) {
            tracing::error!("the WAL is damaged: {error}");
            *known = Some((base, error.to_string()));
        }
    }

    /// Writes the damaged files anew, and returns those for which that has failed.
    pub(in crate::log) fn scrub_raft_files(&self) -> Result<Vec<FileFault>, LogError> {
        let mut files = self.files();
        // After a failed write, the files may be newer than the memory.
        if files.failure().is_some() {
            return Ok(Vec::new());
        }
        let dir = &files.dir;
        let has_identity = |bytes: &[u8]| {
            item::is_single(bytes) && NodeIdentity::load(dir).is_ok_and(|it| it == self.identity)
        };
        let id =
            rewrite_if_damaged(&dir.path(FileKind::Id), has_identity, || self.identity.save(dir))?;
        let vote = rewrite_if_damaged(
            &dir.path(FileKind::Vote),
            |bytes| item::is_single(bytes) && Vote::load(dir).is_ok_and(|it| it == files.vote),
            || Vote::save(files.vote, dir),
        )?;
        let control = files.journal.scrub()?;
        Ok([id, vote, control].into_iter().flatten().collect())
    }
}
