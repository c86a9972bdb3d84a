//! Creates and opens the log of a cluster node. Opening finishes what a crash has interrupted.

use std::path::Path;
use std::sync::Arc;

use super::entry_index::EntryIndex;
use super::{MemberLog, RaftFiles};
use crate::locks::Mutex;
use crate::log::catalog::{CatalogFile, LogsFolder};
use crate::log::checking::losses;
use crate::log::log::Log;
use crate::log::raft::{
    Boundary, CommittedFile, ControlLog, DurableFile, FreshStart, Identity, Journal, Pending,
    RaftDir, Vote, Watermark,
};
use crate::log::system::dir::{Listing, LogDir};
use crate::log::system::fs::{FileSystem, OsFileSystem};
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
        identity: Identity,
        snapshot: &Boundary,
    ) -> Result<MemberLog, LogError> {
        let raft = RaftDir::of(&dir);
        raft.create()?;
        CommittedFile::remove(&raft)?;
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

        let mut identity = Identity::load(&raft)?;
        let watermark = Watermark::load(&raft, identity)?;
        let vote = Vote::load(&raft)?;
        let journal = Journal::open(&raft)?;

        if journal.state().pending() == Some(Pending::Wipe) {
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
            Some(Pending::Truncate { after }) => {
                self.first_record_of(after.map_or(0, |after| after + 1), next_offset)
            }
            // A log that is wiped was emptied before it was opened.
            Some(Pending::Wipe) | None => Ok(next_offset),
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
        let Listing { segments, has_producers, .. } = dir.list()?;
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
    controls
        .entries()
        .values()
        .next_back()
        .map(|entry| entry.id)
        .into_iter()
        .chain(batch)
        .max_by_key(|id| id.index)
}
