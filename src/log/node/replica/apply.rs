//! The applier: executes committed entries. It checks no limit and reads no clock, because the leader has made all such
//! decisions, and every node has to reach the same state.

use std::sync::Arc;

use super::applied_log::AppliedLog;
use super::round::Command;
use super::wal_entry::WalEntry;
use super::{Replica, State};
use crate::log::catalog::{Catalog, Edit, Extent, LogEntry};
use crate::log::copies::restore::Chunk;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::message::DecodeError;
use crate::log::log::Log;
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{EntryId, LogError, LogId, LogName, Offset};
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
            if command.creates_log()
                || matches!(command, Command::Append(_) | Command::AppendPack(..) | Command::Delete)
            {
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
            Command::Append(frames) => self.append(&log, entry, frames, source, buffer)?,
            Command::AppendPack(head, frames) => {
                self.append_pack(&log, Chunk::new(*head, frames.to_vec())?)?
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
        source: FrameSource,
        buffer: &mut WriteBuffer,
    ) -> Result<(), LogError> {
        self.with_log(log, |open| {
            let appended = log.producers.with_table(open, |producers| {
                let received = ReceivedBatch::of_round(frames, Some(entry), source)?;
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

    fn append_pack(&self, log: &Arc<AppliedLog>, chunk: Chunk) -> Result<(), LogError> {
        let catalog = self.catalog();
        let layout = catalog.pack_layout(catalog.find_staged(&log.name, log.id)?);
        let extent = chunk.follow(log.extent(), u64::MAX)?;
        let n_records = chunk.n_records();
        self.with_log(log, |open| {
            open.append_chunk(chunk, layout, u64::MAX)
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

impl State {
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Catalog)) {
        change(Arc::make_mut(&mut self.catalog));
    }
}
