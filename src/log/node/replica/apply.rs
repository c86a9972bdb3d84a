//! Brings committed entries into a node's logs, and makes their results durable with checkpoints. Those results include
//! the producer tables and the outcomes of transactions.
//!
//! The applier: executes committed entries. It checks no limit and reads no clock, because the leader has made all such
//! decisions, and every node has to reach the same state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Replica;
use super::applied_log::AppliedLog;
use super::round::Command;
use super::wal_entry::WalEntry;
use crate::locks::Mutex;
use crate::log::catalog::{Checkpoint, Edit, Extent, LogEntry, StoredLog};
use crate::log::copies::restore::VerifiedChunk;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::message::DecodeError;
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::log::Log;
use crate::log::log::producers::{ProducerBudget, ProducerTable, TableCopy};
use crate::log::node::wal::Boundary;
use crate::log::raft::RaftDir;
use crate::log::reading::view::SegmentInfo;
use crate::log::system::dir::LogDir;
use crate::log::system::overlap::overlap_syncs;
use crate::log::transactions::{AbortedRange, NumberEdit, Numbers, OUTCOMES_FILE, Outcomes};
use crate::log::types::{EntryId, LogError, LogId, LogName, Offset, check_removal};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

impl Replica {
    /// Applies the next entry, and calls `changed` for each log that it creates, appends to or deletes, or whose
    /// stable offset it may move. `entry` is `None` for a blank entry or a change of membership.
    ///
    /// Returns `false` if the entry is a round that was skipped. That happens if the last executed round isn't the one
    /// that the leader had decided before this one, because the leader's decisions then rest on a different state.
    ///
    /// If the disk is full, the caller can repeat the call, which continues with the command that failed. Any other
    /// failure stops the applier until the node restarts.
    pub(crate) fn apply(
        &self,
        id: EntryId,
        entry: Option<WalEntry<'_>>,
        changed: &mut dyn FnMut(LogId),
    ) -> Result<bool, LogError> {
        self.apply_from(id, entry, FrameSource::Foreign, changed)
    }

    /// Like [`Replica::apply`], for a caller that knows whether this process has encoded the entry.
    pub(crate) fn apply_from(
        &self,
        id: EntryId,
        entry: Option<WalEntry<'_>>,
        source: FrameSource,
        changed: &mut dyn FnMut(LogId),
    ) -> Result<bool, LogError> {
        let mut applier = self.applier.lock();
        self.check_working()?;

        let last_round = self.last_round();
        let plain = entry.map(WalEntry::to_plain).transpose();
        let plain = plain.map_err(|flaw| self.fail(self.unreadable(id, flaw)))?;
        let round = plain.as_ref().map(|plain| plain.to_round(last_round)).transpose();
        let round = round.map_err(|flaw| self.fail(self.unreadable(id, flaw)))?;

        // A round was decided on the outcome of the one before it, so it is executed only directly after that one.
        let is_skipped = round.as_ref().is_some_and(|round| round.after != last_round);
        let round = if is_skipped { None } else { round };
        let commands = round.as_ref().map_or(&[][..], |round| &round.commands);
        if applier.n_executed == 0 && commands.iter().any(|(_, command)| command.changes_logs()) {
            let mut state = self.state();
            state.catalog_before_round = Some(Arc::clone(&state.catalog));
        }

        while let Some((log, command)) = commands.get(applier.n_executed) {
            if let n_edits @ 1.. = self.edit_catalog(&commands[applier.n_executed..], changed) {
                applier.n_executed += n_edits;
                continue;
            }
            if let Command::Replace(logs) = command {
                self.replace(id, logs).into_iter().for_each(&mut *changed);
                applier.n_executed += 1;
                continue;
            }

            let executed = self.execute(id, *log, command, source, &mut applier.buffer);
            executed
                .map_err(|error| if error.is_full_disk() { error } else { self.fail(error) })?;
            applier.n_executed += 1;

            // The caller also takes each call for progress, or a round with many new logs would look like a stalled
            // disk.
            if command.creates_log() || command.appends() || matches!(command, Command::Delete) {
                changed(*log);
            }
        }

        applier.n_executed = 0;
        let mut state = self.state();
        state.catalog_before_round = None;
        if state.applied.is_none_or(|last| last.term != id.term)
            && state.logs.values().all(|log| log.extent().append_offset == Offset(0))
        {
            state.empty_in_term = Some(id.term);
        }
        state.applied = Some(id);
        state.saved_bytes += entry.map_or(0, WalEntry::saved_bytes) as u64;
        state.last_round = round.map_or(last_round, |round| round.id);
        state.note_fingerprint();
        Ok(!is_skipped)
    }

    /// Whether no log had ever had a record when this term began.
    pub(crate) fn was_empty_in(&self, term: u64) -> bool {
        self.state().empty_in_term == Some(term)
    }

    pub(super) fn unreadable(&self, id: EntryId, flaw: DecodeError) -> LogError {
        match flaw {
            DecodeError::Newer => LogError::NewerFormat { path: self.wal.path().to_owned() },
            DecodeError::Damage(reason) => {
                self.damaged(format!("entry {id} of its WAL can't be decoded: {reason}"))
            }
        }
    }

    /// Executes the commands at the start of `commands` that only edit the catalog, and returns their number. They
    /// take effect in one step, so a reader of the catalog sees all cursors and outcomes of a change, or none.
    fn edit_catalog(
        &self,
        commands: &[(LogId, Command<'_>)],
        changed: &mut dyn FnMut(LogId),
    ) -> usize {
        let mut state = self.state();
        let to_edit = |(id, command): &(LogId, Command<'_>)| {
            let Command::Edit(edit) = command else { return None };
            Some(edit.clone().in_log(&state.logs.get(id)?.name))
        };
        let edits = Vec::from_iter(commands.iter().map_while(to_edit));
        let n_edits = edits.len();
        edits.into_iter().for_each(|edit| state.change(|catalog| catalog.put(edit)));
        drop(state);
        for (id, command) in &commands[..n_edits] {
            if let Command::Edit(Edit::Number(..)) = command
                && let Some(log) = self.log(*id)
            {
                log.follow(log.files().log(), &self.numbers(&log.name));
                changed(*id);
            }
            if let Command::Edit(Edit::DeleteRecords(_, before)) = command
                && let Some(log) = self.log(*id)
            {
                self.hide_deleted(&log, *before);
            }
        }
        n_edits
    }

    /// Swaps staged logs for the live ones of their topics in one step, and returns the ids of the deleted logs.
    fn replace(&self, entry: EntryId, logs: &[LogEntry]) -> Vec<LogId> {
        let mut state = self.state();
        let replaced = Arc::make_mut(&mut state.catalog).put_successors(logs.to_vec());
        for id in &replaced {
            if let Some(log) = state.logs.remove(id) {
                log.mark_deleted();
                state.deleted.push(log);
            }
        }
        state.reshaped_before = entry.index + 1;
        drop(state);
        self.folder.note_deleted(&replaced);
        replaced
    }

    /// Executes one command that isn't an edit. If that fails, the command has no effect on the applied state.
    fn execute(
        &self,
        entry: EntryId,
        id: LogId,
        command: &Command<'_>,
        source: FrameSource,
        buffer: &mut WriteBuffer,
    ) -> Result<(), LogError> {
        let log = match (self.log(id), command) {
            (None, Command::Create(name, settings)) => {
                return self.create_log(entry, name, id, Edit::Create(name.clone(), id, *settings));
            }
            (None, Command::Stage(log)) => {
                return self.create_log(entry, &log.name, id, Edit::Stage(log.clone()));
            }
            (Some(log), _) if !command.creates_log() => log,
            _ => {
                let reason = format!(
                    "it creates log {id} although that log exists, or changes it although it doesn't exist. \
                     This is a bug in proglog"
                );
                return Err(LogError::EntryRefused { index: entry.index, reason });
            }
        };

        let name = &log.name;
        match command {
            Command::Append(frames, bounds) => {
                self.append(&log, entry, frames, *bounds, source, buffer)?
            }
            Command::AppendPack(head, frames) => {
                self.append_pack(&log, VerifiedChunk::new(*head, frames.to_vec())?)?
            }
            Command::Trim(lowest) => {
                log.trim(*lowest);
                self.state().reshaped_before = entry.index + 1;
            }
            Command::Configure(settings) => {
                self.state().change(|catalog| catalog.put_settings(name, *settings));
                // The new settings take effect when the log is reopened.
                self.close_log(&log, &mut log.exclusive())?;
            }
            Command::Define(definition) => {
                self.state().change(|catalog| catalog.put_definition(name, definition.clone()));
            }
            Command::Delete => {
                // The entry is committed, so the deletion is durable. Only a user deletes a log that isn't staged.
                if !self.catalog().is_staged(name, id) {
                    self.folder.note_deleted(&[id]);
                }
                let mut state = self.state();
                log.mark_deleted();
                state.change(|catalog| catalog.remove_stored(name, id));
                state.logs.remove(&id);
                state.deleted.push(Arc::clone(&log));
                state.reshaped_before = entry.index + 1;
            }
            Command::Create(..) | Command::Stage(_) | Command::Replace(_) | Command::Edit(_) => {}
        }
        Ok(())
    }

    fn append(
        &self,
        log: &Arc<AppliedLog>,
        entry: EntryId,
        frames: &[u8],
        time_bounds: Option<TimeBounds>,
        source: FrameSource,
        buffer: &mut WriteBuffer,
    ) -> Result<(), LogError> {
        self.with_log(log, |open| {
            let appended = log.producers.with_table(open, |producers| {
                let mut received = ReceivedBatch::of_round(frames, Some(entry), source)?;
                received.time_bounds = time_bounds;
                open.append_received(&received, buffer)?;
                debug_assert_eq!(
                    log.extent().append_offset.plus(received.size.n_records),
                    open.append_offset(),
                    "this node would have other records than the round has given to its peers"
                );
                producers.note_received(open, &received);
                Ok(())
            });
            appended.map_err(|error| self.fail_if_broken(open, error))?;

            let before = log.extent();
            let append_offset = open.append_offset();
            let last_timestamp_us = open.last_timestamp_us().unwrap_or(0);
            open.commit(append_offset);
            log.set_extent(Extent { append_offset, last_timestamp_us, ..before });
            self.state().n_appended += append_offset.since(before.append_offset);
            Ok(())
        })
    }

    fn append_pack(&self, log: &Arc<AppliedLog>, chunk: VerifiedChunk) -> Result<(), LogError> {
        let catalog = self.catalog();
        let layout = catalog.pack_layout(catalog.find_staged(&log.name, log.id)?);
        let extent = chunk.follow(log.extent(), u64::MAX)?;
        let n_records = chunk.n_records();
        self.with_log(log, |open| {
            chunk
                .append_to(open, layout, u64::MAX)
                .map_err(|error| self.fail_if_broken(open, error))?;
            open.commit(extent.append_offset);
            log.set_extent(extent);
            self.state().n_appended += n_records;
            Ok(())
        })
    }

    /// Stops the applier if a failed append has left its log unable to resume.
    fn fail_if_broken(&self, log: &Log, error: LogError) -> LogError {
        if log.permanent_rejection().is_some() { self.fail(error) } else { error }
    }

    /// Creates the files of a log, and then stores the `edit` that lists it.
    fn create_log(
        &self,
        entry: EntryId,
        name: &LogName,
        id: LogId,
        edit: Edit,
    ) -> Result<(), LogError> {
        let dir = self.create_files(name, id)?;
        let first = SegmentInfo::new(Offset(0)..Offset(0), 0, 0);
        let budget = &self.producer_budget;
        let log = AppliedLog::new((name.clone(), id), dir, Extent::default(), vec![first], budget);
        let mut state = self.state();
        state.change(|catalog| catalog.put(edit));
        state.logs.insert(id, log);
        state.reshaped_before = entry.index + 1;
        Ok(())
    }
}

/// How long an applied entry may wait for a checkpoint.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// How long the WAL keeps old entries for followers that lag. The time is limited because those entries may hold
/// records that have since been trimmed or deleted.
const MAX_WAL_AGE: Duration = Duration::from_secs(3600);

/// A smaller WAL isn't worth the checkpoint and the new segment that it takes to release it early.
const MIN_RELEASED_BYTES: u64 = 4 << 20;

/// The state at the applied entry.
struct Captured {
    checkpoint: Checkpoint,
    logs: Vec<(Arc<AppliedLog>, StoredLog)>,
    deleted: Vec<Arc<AppliedLog>>,
    /// The producer tables that have changed since they were saved.
    tables: TableCopies,
    /// The bytes that compression has saved in the entries between the last checkpoint and this one.
    saved_bytes: u64,
}

// Takes checkpoints while the applier keeps running, and decides how much of the WAL may be purged after them.

impl StoredLog {
    /// Whether the active segment has trimmed records. It has to be sealed before it can be removed.
    fn needs_sealing(&self) -> bool {
        self.segment < self.extent.first_local
    }
}

fn is_older(timestamp_us: Option<u64>, age: Duration, now_us: u64) -> bool {
    timestamp_us.is_some_and(|at| Duration::from_micros(now_us.saturating_sub(at)) >= age)
}

impl Replica {
    /// Whether a checkpoint is due, which it is in these cases:
    ///
    /// - The last checkpoint came from a snapshot.
    /// - A log was created, deleted or trimmed. Its files are listed or removed only by a checkpoint.
    /// - A newer format was first used. Commands and the previous release learn of that from the checkpoint.
    /// - The WAL has a damaged segment, which can be purged only behind a checkpoint.
    /// - The producer tables of closed logs exceed the memory budget. Only those that a checkpoint has saved can go.
    /// - The entries since the last checkpoint are so large or so old that a restart would have much to replay.
    ///   Their size is counted without compression.
    pub(crate) fn needs_checkpoint(&self, now_us: u64) -> bool {
        let (durable, next_index, reshaped_before, saved_bytes) = {
            let state = self.state();
            let durable = Arc::clone(&state.durable);
            (durable, state.next_index(), state.reshaped_before, state.saved_bytes)
        };
        let has_new_format = || self.state().catalog.has_new_feature(&durable.catalog);
        let is_behind = || {
            let start = self.wal.start_of(durable.next_index());
            start.and_then(|start| self.wal.lag_from(start)).map_or(true, |lag| {
                lag.store_bytes + saved_bytes >= self.config.wal_bytes / 4
                    || is_older(lag.oldest_us, MAX_WAIT, now_us)
            })
        };
        durable.is_installed
            || reshaped_before > durable.next_index()
            || durable.logs.values().any(StoredLog::needs_sealing)
            || next_index > durable.next_index() && self.damaged_wal_segment().is_some()
            || next_index > durable.next_index()
                && (self.producer_budget.is_exceeded_by_closed_logs()
                    || has_new_format()
                    || is_behind())
    }

    /// By how much the WAL may grow before it is purged.
    pub(crate) fn wal_room_bytes(&self) -> u64 {
        self.config.wal_bytes.saturating_sub(self.wal.records().size_bytes())
    }

    /// Makes the applied state durable, and then removes the files of what was trimmed or deleted. If this fails
    /// because the disk is full, it can be called again.
    pub(crate) fn checkpoint(&self) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;

        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs.iter().filter(|log| log.stored().needs_sealing()) {
            // Continue if sealing fails. On a full disk, this checkpoint may be what frees space, by removing the other
            // segments. The sync below reports any other failure.
            let _ = self.ballast.retry(|| self.seal(log));
        }

        let Some(Captured { checkpoint, logs, deleted, tables, saved_bytes }) = self.capture()?
        else {
            return Ok(());
        };
        let durable = self.durable();
        if checkpoint == *durable {
            return Ok(());
        }

        // A leader may have applied an entry that only its followers have synced. Sync the WAL, so that the checkpoint
        // never gets ahead of it.
        self.wal.sync()?;
        let written = logs.iter().filter(|(log, now)| durable.logs.get(&log.id) != Some(now));
        let written = Vec::from_iter(written.map(|(log, _)| log));
        overlap_syncs(&written, |log| log.sync().map_err(|failure| self.fail(failure)))?;
        self.sync_new_logs(logs.iter().map(|(log, _)| log))?;
        self.check_working()?;
        debug_assert!(
            logs.iter().all(|(log, stored)| log.is_durable_to(stored.extent.append_offset)),
            "a power cut would take records that the checkpoint counts on"
        );

        self.save(checkpoint)?;
        self.state().deleted.drain(..deleted.len());
        self.state().saved_bytes -= saved_bytes;

        // Save the producer tables before removing segments, because a saved table is valid only while the log still
        // has all records after it. Tables that don't fit on the disk are tried again after the removals.
        let unsaved = self.save_producers(tables);
        // Deleted logs go first, since removing them needs no free space.
        deleted.iter().try_for_each(|log| self.remove_deleted(log))?;
        let removed = logs.iter().try_for_each(|(log, stored)| self.remove_trimmed(log, stored));
        self.save_producers(unsaved);
        self.save_deletions();
        removed
    }

    pub(super) fn save(&self, checkpoint: Checkpoint) -> Result<(), LogError> {
        let raft = RaftDir::of(&self.folder.root);
        let saved = self.ballast.retry_checkpoint(|| checkpoint.save(&raft));
        saved.map_err(|error| if error.is_full_disk() { error } else { self.fail(error) })?;
        self.state().durable = Arc::new(checkpoint);
        Ok(())
    }

    /// Pauses the applier, and copies the state that the checkpoint will record. Returns `None` if a full disk has left
    /// an entry half applied.
    fn capture(&self) -> Result<Option<Captured>, LogError> {
        let applier = self.applier.lock();
        if applier.n_executed > 0 {
            return Ok(None);
        }

        let Boundary { last, membership, .. } = self.applied_boundary()?;
        let state = self.state();
        let mut checkpoint = Checkpoint {
            last,
            membership,
            last_round: state.last_round,
            n_appended: state.n_appended,
            is_installed: false,
            catalog: Arc::clone(&state.catalog),
            logs: BTreeMap::new(),
        };
        let saved_bytes = state.saved_bytes;
        let deleted = state.deleted.clone();
        let logs = Vec::from_iter(state.logs.values().cloned());
        drop(state);

        let copy =
            |log: &Arc<AppliedLog>| Some((Arc::clone(log), log.producers.copy_if_changed()?));
        let tables = logs.iter().filter_map(copy).collect();
        let logs = Vec::from_iter(logs.iter().map(|log| (Arc::clone(log), log.stored())));
        checkpoint.logs.extend(logs.iter().map(|(log, stored)| (log.id, *stored)));
        Ok(Some(Captured { checkpoint, logs, deleted, tables, saved_bytes }))
    }

    /// The last applied entry, and the membership as of that one.
    pub(crate) fn applied_boundary(&self) -> Result<Boundary, LogError> {
        self.applied().map_or(Ok(Boundary::default()), |applied| self.wal.boundary_after(applied))
    }

    fn remove_trimmed(&self, log: &Arc<AppliedLog>, stored: &StoredLog) -> Result<(), LogError> {
        // Keep the checkpoint's last segment even if it has been sealed since, because a restart cuts the log back into
        // it.
        let before = stored.extent.first_local.min(stored.segment);
        if log.second_base().is_none_or(|second| second > before) {
            return Ok(());
        }
        let is_covered =
            self.durable().logs.get(&log.id).is_some_and(|it| before <= it.extent.first_local);
        if let Err(failure) = check_removal(is_covered, "the node's checkpoint still has them") {
            failure.report();
            tracing::error!(log = log.name.as_str(), "{failure}");
            return Ok(());
        }
        let remove = || self.with_log(log, |log| log.truncate_before(before));
        match self.ballast.retry_checkpoint(remove) {
            Err(_) if log.check_exists().is_err() => Ok(()),
            removed => removed.map(drop),
        }
    }

    pub(super) fn remove_deleted(&self, log: &AppliedLog) -> Result<(), LogError> {
        debug_assert!(
            !self.durable().logs.contains_key(&log.id),
            "a restart would miss a log of its checkpoint"
        );
        // The log's records no longer matter, and so neither does a failure to close it.
        let _ = log.exclusive().close();
        self.open.remove(log.id);
        self.folder.remove(&log.dir.path)
    }

    /// Prepares to release the WAL early, which no peer needs below the entry `needed_from`: seals its active segment,
    /// unless that is small. Returns the index of the last sealed entry, if neither a peer nor the applier needs it.
    /// The caller may purge up to that entry once a checkpoint covers it.
    pub(crate) fn prepare_release(&self, needed_from: u64) -> Result<Option<u64>, LogError> {
        let wal = self.wal.records();
        if wal.size_bytes() < MIN_RELEASED_BYTES {
            return Ok(None);
        }
        if wal.segments().last().is_some_and(|active| active.store_bytes >= MIN_RELEASED_BYTES) {
            self.wal.seal()?;
        }
        let [.., sealed, _active] = &wal.segments()[..] else { return Ok(None) };
        let last = self.wal.entry_of(Offset(sealed.next_offset.0.saturating_sub(1)))?.index;
        Ok((last < needed_from.min(self.state().next_index())).then_some(last))
    }

    /// The base offset of the newest segment that is known to be damaged, while the WAL still has it.
    pub(super) fn damaged_wal_segment(&self) -> Option<Offset> {
        let base = self.wal.damage.lock().as_ref()?.0;
        (self.wal.log().view().segments().first()?.base <= base).then_some(base)
    }

    /// Returns the index of the last entry that may be purged from the WAL. Only whole segments that the checkpoint
    /// covers are purged, and only while the WAL exceeds its size limit, or they are older than `MAX_WAL_AGE`, or one
    /// is damaged. This also seals an active segment that has become old or damaged, so that it can be purged later.
    pub(crate) fn purge_limit(&self, now_us: u64) -> Result<Option<u64>, LogError> {
        let wal = self.wal.records();
        let durable = self.durable();
        let has_age =
            |offset, age| Ok::<_, LogError>(is_older(self.wal.time_of(offset)?, age, now_us));
        let damaged = self.damaged_wal_segment();
        if let Some(active) = wal.segments().last()
            && (damaged == Some(active.base_offset)
                || has_age(active.base_offset, MAX_WAL_AGE / 4)?)
        {
            self.wal.seal()?;
        }

        let segments = wal.segments();
        let end = self.wal.start_of(durable.next_index())?;
        let mut n_bytes = wal.size_bytes();
        let mut last = None;
        for segment in &segments[..segments.len().saturating_sub(1)] {
            let newest = Offset(segment.next_offset.0.saturating_sub(1));
            let must_go = n_bytes > self.config.wal_bytes
                || damaged.is_some_and(|it| segment.base_offset <= it);
            if segment.next_offset > end || !must_go && !has_age(newest, MAX_WAL_AGE)? {
                break;
            }
            n_bytes = n_bytes.saturating_sub(segment.store_bytes + segment.index_bytes);
            last = Some(newest);
        }

        match last.map(|last| self.wal.entry_of(last)).transpose() {
            Err(LogError::Corrupt(_)) => Ok(durable.last.map(|last| last.index)),
            found => {
                let index = found?.map(|entry| entry.index);
                debug_assert!(
                    index < Some(durable.next_index()),
                    "a restart would miss entries that no checkpoint covers"
                );
                Ok(index)
            }
        }
    }
}

pub(super) type TableCopies = Vec<(Arc<AppliedLog>, TableCopy)>;

/// The producer tables of a node, by which a leader recognizes a retried append. The applier updates the tables, and
/// each checkpoint saves those that have changed. If a table can't be completed from its saved file, a background scan
/// of the log rebuilds it, so that no append has to wait for that scan after a failover.
impl Replica {
    pub(crate) fn producer_budget(&self) -> &ProducerBudget {
        &self.producer_budget
    }

    /// Completes `table`, in which a leader has noted only the batches that it decided itself, with the older batches
    /// from the applier's table.
    pub(crate) fn rebuild_producers(
        &self,
        log: &Arc<AppliedLog>,
        table: &mut ProducerTable,
    ) -> Result<(), LogError> {
        let (applied, end) = match log.producers.complete_table(table.start()) {
            Some(applied) => applied,
            None => self.with_log(log, |open| {
                log.producers.rebuild_beside(open, |applied, end| (applied.clone(), end))
            })?,
        };
        table.rebuild(applied, end);
        Ok(())
    }

    /// A log's table for a peer's snapshot, or no bytes if the log is deleted. The table may be ahead of the snapshot,
    /// and so have forgotten some batches. The peer would forget those, too, as it applies the later entries.
    pub(crate) fn export_producers(&self, id: LogId) -> Result<Vec<u8>, LogError> {
        // No producer can append to a staged log, and each pack of its restore would outdate the scan.
        let log = self.log(id).filter(|log| !self.catalog().is_staged(&log.name, id));
        let Some(log) = log else { return Ok(Vec::new()) };
        match self.with_log(&log, |open| log.producers.export(open)) {
            Err(_) if log.check_exists().is_err() => Ok(Vec::new()),
            exported => exported,
        }
    }

    /// Takes a peer's table of a repaired log, if that knows more. This node has applied all that the peer had.
    pub(crate) fn adopt_producers(
        &self,
        log: &Arc<AppliedLog>,
        exported: &[u8],
    ) -> Result<(), LogError> {
        // The scan comes first, so that no checkpoint waits for it.
        self.scan_producers(log)?;
        self.checkpoint()?;
        let _checkpointing = self.checkpointing.lock();
        self.with_log(log, |open| log.producers.adopt(open, exported))
    }

    /// Shrinks the tables to their memory budget, and returns the logs whose tables need [`Replica::scan_producers`].
    pub(crate) fn logs_to_scan(&self) -> Vec<Arc<AppliedLog>> {
        let now = Instant::now();
        self.producer_budget.shrink();
        self.producer_budget.unload_idle(now, 0);
        self.producer_budget.warn_if_exceeded(now);

        let mut logs = Vec::from_iter(self.state().logs.values().cloned());
        // Each pack of a restore outdates its log's table, so a staged log would be scanned again and again.
        let catalog = self.catalog();
        logs.retain(|log| !catalog.is_staged(&log.name, log.id));
        logs.retain(|log| log.producers.needs_scan(&log.dir, log.extent().append_offset));
        logs
    }

    /// Completes a log's table by scanning the log. If the checkpoint covers all of the log's records, this also saves
    /// the table, because an idle node may not take another checkpoint that would save it.
    pub(crate) fn scan_producers(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        self.check_working()?;
        let scanned = self.with_log(log, |open| log.producers.rebuild_beside(open, |_, _| ()));
        scanned.inspect_err(|_| log.producers.note_failed_scan())?;
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;
        let durable_end =
            self.durable().logs.get(&log.id).map_or(Offset(0), |it| it.extent.append_offset);
        let copy = log.producers.copy_if_changed().filter(|copy| copy.end() <= durable_end);
        self.save_producers(Vec::from_iter(copy.map(|copy| (Arc::clone(log), copy))));
        Ok(())
    }

    /// Saves tables as of the durable checkpoint. The caller holds `checkpointing`. Returns the tables that the disk
    /// had no space for.
    pub(super) fn save_producers(&self, copies: TableCopies) -> TableCopies {
        let waiting = Vec::from_iter(copies.into_iter().map(|it| Mutex::new(Some(it))));
        // A save logs its own failure.
        let _ = overlap_syncs(&waiting, |slot| {
            let mut slot = slot.lock();
            *slot = slot
                .take()
                .and_then(|(log, copy)| self.save_table(&log, copy).map(|kept| (log, kept)));
            Ok(())
        });
        self.producer_budget.shrink();
        waiting.iter().filter_map(|slot| slot.lock().take()).collect()
    }

    /// Returns the copy if the disk has no space for it.
    fn save_table(&self, log: &Arc<AppliedLog>, mut copy: TableCopy) -> Option<TableCopy> {
        // A saved table includes the tag of its last record, which may have to be read from the log. If that fails, the
        // table isn't saved, and the next use of the log reports the error.
        let has_tag = !copy.needs_tag() || self.with_log(log, |it| copy.read_tag(it)).is_ok();
        if !has_tag || log.check_exists().is_err() {
            return None;
        }
        // No scan can replace a torn table once the records are compacted or evicted.
        let must_sync = self.settings(&log.name).compact || self.catalog().evicts();
        // Opening the log would remove the new file as the leftover of a crash, so that has to wait.
        let _files = log.files();
        log.producers.save_copy(&log.dir, copy, must_sync)
    }
}

/// The file `outcomes` of each log on a node. Each node saves it by itself, and gets it from a peer with a snapshot.
///
/// The file isn't cut back with its log, so after a restart or a snapshot it may be newer than the catalog. That does
/// no harm: it knows only of committed entries, and the catalog's open and next numbers hide what they have yet to add.
///
/// Invariant: the catalog forgets an abort only after the file has it durably. So a checkpoint, which has the aborts
/// that still wait, can be taken at any time, and never needs a save.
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
        let save = |log: Arc<AppliedLog>| match self.save_outcomes_of(&log) {
            Err(_) if log.check_exists().is_err() => Ok(()),
            saved => saved,
        };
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
        self.incoming().join(OUTCOMES_FILE)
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
        dir.write_file(&path, &bytes)?;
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
        dir.rename(&staged, &path)?;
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
            let mut extent = log.extent();
            extent.first_local = self.first_retained(&log.name, extent.first_local);
            rewound(&outcomes, &self.numbers(&log.name), extent).save(&log.dir)?;
        }
        Ok(())
    }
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
