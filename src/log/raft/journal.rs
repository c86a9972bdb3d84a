//! The journal `control`: a node's snapshot, the control entries after it, and any pending removal of records.
//!
//! Invariants
//! - One write appends one item, and is synced before the next one. So only the last item can be cut short, and it is
//!   applied entirely or not at all.
//! - An item is written only if reading the journal again accepts it.

pub(super) mod control_item;
pub(super) mod control_log;
#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use self::control_item::ControlItem;
use self::control_log::ControlLog;
use super::dir::RaftDir;
use super::types::{Boundary, ControlEntry};
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::DecodeError;
use crate::log::format::torn_tail::is_torn;
use crate::log::system::fs::{self, Access, StorageFile};
#[cfg(feature = "program")]
use crate::log::system::rewriting::{FileFault, rewrite_if_damaged};
use crate::log::types::LogError;

const KIND: FileKind = FileKind::Control;

/// The open journal. Each change is durable when its function returns.
#[derive(Debug)]
pub(in crate::log) struct Journal {
    dir: RaftDir,
    file: Arc<dyn StorageFile>,
    /// Where the next item is written.
    end: u64,
    state: ControlLog,
    /// The first failure after which it is unknown what the disk holds.
    failure: Option<LogError>,
}

/// The part of the log that stays when a snapshot is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum Keep {
    /// Entries after the snapshot. The log has the snapshot's entry, or had it.
    EntriesAfter,
    /// No entries. The log lacks the snapshot's entry, or has a conflicting one, so it is emptied.
    Nothing,
}

impl ControlLog {
    /// Reads the journal of a node that may be running, and changes nothing.
    pub(in crate::log) fn load(dir: &RaftDir) -> Result<ControlLog, LogError> {
        let file = dir.open_required(KIND, Access::Read)?;
        let bytes = dir.read(KIND, &*file)?;
        replay(&bytes).map(|(state, _)| state).map_err(|flaw| dir.error(KIND, flaw))
    }
}

impl Journal {
    /// Creates the journal of a new node. One that exists is replaced.
    pub(in crate::log) fn create(dir: &RaftDir, snapshot: Boundary) -> Result<Journal, LogError> {
        Journal::write_all(dir, ControlLog::new(snapshot, false))
    }

    /// Opens the journal. Removes what a crash has left of an item that was being written.
    pub(in crate::log) fn open(dir: &RaftDir) -> Result<Journal, LogError> {
        let file = dir.open_required(KIND, Access::ReadWrite)?;
        let bytes = dir.read(KIND, &*file)?;
        let (state, last_item) = replay(&bytes).map_err(|flaw| dir.error(KIND, flaw))?;
        let failed = |action| move |error| LogError::io(action, &dir.path(KIND), error);
        if last_item.end < bytes.len() {
            file.set_len(last_item.end as u64).map_err(failed("truncate the torn tail of"))?;
        }
        // The last sync may have failed. The kernel then treats the pages as clean, and only another write gets the
        // item to disk.
        let position = last_item.start as u64;
        let end = last_item.end as u64;
        fs::write_full(&*file, &bytes[last_item], position).map_err(failed("rewrite"))?;
        file.sync_all().map_err(failed("sync"))?;
        dir.sync()?;
        Ok(Journal { dir: dir.clone(), file, end, state, failure: None })
    }

    pub(in crate::log) fn state(&self) -> &ControlLog {
        &self.state
    }

    /// Adds entries, all or none. All records before them have to be durable.
    pub(in crate::log) fn add_entries(&mut self, entries: &[ControlEntry]) -> Result<(), LogError> {
        if entries.is_empty() {
            return Ok(());
        }
        self.append(ControlItem::Entries(entries.to_vec()))
    }

    /// Records the intent to remove all entries after the one with this index; `None` removes every entry. Nothing can
    /// be added until [`Journal::finish`].
    pub(in crate::log) fn begin_truncation(&mut self, after: Option<u64>) -> Result<(), LogError> {
        self.append(ControlItem::Cut { after })
    }

    /// Records that the pending removal is complete and durable.
    pub(in crate::log) fn finish(&mut self) -> Result<(), LogError> {
        self.append(ControlItem::Done)
    }

    /// Installs a snapshot, and replaces the journal atomically: after a crash, it's the old one or the new one. After
    /// [`Keep::Nothing`], nothing can be added until [`Journal::finish`].
    pub(in crate::log) fn replace(
        &mut self,
        snapshot: Boundary,
        keep: Keep,
    ) -> Result<(), LogError> {
        self.check_working()?;
        let state = match keep {
            Keep::EntriesAfter => self.state.after(snapshot).map_err(|rule| self.rejected(rule))?,
            Keep::Nothing => ControlLog::new(snapshot, true),
        };
        self.replace_with(state)
    }

    fn replace_with(&mut self, state: ControlLog) -> Result<(), LogError> {
        let replaced = Journal::write_all(&self.dir, state);
        *self = replaced.map_err(|error| match error.is_full_disk() {
            // The old one is still there.
            true => error,
            false => self.fail(error),
        })?;
        Ok(())
    }

    fn write_all(dir: &RaftDir, state: ControlLog) -> Result<Journal, LogError> {
        let items = state.to_items().map(|item| item.encode());
        let bytes = items.collect::<Result<Vec<_>, _>>()?.concat();
        let file = dir.replace(KIND, &bytes)?;
        Ok(Journal { dir: dir.clone(), file, end: bytes.len() as u64, state, failure: None })
    }

    fn append(&mut self, item: ControlItem) -> Result<(), LogError> {
        self.check_working()?;
        self.state.check(&item).map_err(|rule| self.rejected(rule))?;
        let bytes = item.encode()?;
        let path = self.dir.path(KIND);
        if let Err(error) = fs::write_full(&*self.file, &bytes, self.end) {
            let error = LogError::io("write", &path, error);
            return Err(if self.truncate_unfinished(&error) { error } else { self.fail(error) });
        }
        let synced = self.file.sync_all();
        synced.map_err(|error| self.fail(LogError::io("sync", &path, error)))?;
        self.end += bytes.len() as u64;
        self.state.apply(item);
        Ok(())
    }

    /// Truncates an item that was partly written to a full disk, so that the journal can continue. The next item is
    /// written only after the sync: a crash could leave parts of both.
    fn truncate_unfinished(&self, error: &LogError) -> bool {
        let cut = || self.file.set_len(self.end).and_then(|()| self.file.sync_all());
        error.is_full_disk() && cut().is_ok()
    }

    /// Why the journal rejects changes: an earlier one has failed.
    pub(in crate::log) fn rejection(&self) -> Option<LogError> {
        let cause = self.failure.clone()?;
        Some(LogError::Failed { cause: Box::new(cause) })
    }

    fn check_working(&self) -> Result<(), LogError> {
        self.rejection().map_or(Ok(()), Err)
    }

    fn fail(&mut self, error: LogError) -> LogError {
        self.failure = Some(error.clone());
        error
    }

    /// The error for a change that would break a rule of the journal. Nothing was written.
    fn rejected(&self, rule: &'static str) -> LogError {
        let error = io::Error::new(ErrorKind::InvalidInput, rule);
        LogError::io("write", &self.dir.path(KIND), error)
    }
}

#[cfg(feature = "program")]
impl Journal {
    /// Writes the journal anew if its file doesn't add up to its state. One with a pending removal is left alone, since
    /// a new file couldn't record that.
    pub(in crate::log) fn scrub(&mut self) -> Result<Option<FileFault>, LogError> {
        if self.state.pending().is_some() {
            return Ok(None);
        }
        let state = self.state.clone();
        let is_right = |bytes: &[u8]| {
            replay(bytes).is_ok_and(|(stored, last)| stored == state && last.end == bytes.len())
        };
        let path = self.dir.path(KIND);
        rewrite_if_damaged(&path, is_right, || self.replace_with(state.clone()))
    }
}

/// Reads a journal. Returns what it says and where its last intact item lies; a torn one may follow.
fn replay(bytes: &[u8]) -> Result<(ControlLog, Range<usize>), DecodeError> {
    let Some((message, mut rest)) = item::split(bytes) else {
        return Err(DecodeError::Damage("its first item is damaged"));
    };
    let ControlItem::Start { snapshot, wipe } = ControlItem::decode(message)? else {
        return Err(DecodeError::Damage("it has lost its beginning"));
    };
    let mut state = ControlLog::new(snapshot, wipe);
    let mut last_item = 0..bytes.len() - rest.len();
    while !rest.is_empty() {
        let Some((message, after)) = item::split(rest) else {
            if is_torn(rest, last_item.end) {
                break;
            }
            return Err(DecodeError::Damage("one of its items is damaged"));
        };
        let item = ControlItem::decode(message)?;
        state.check(&item).map_err(|_| DecodeError::Damage("its items contradict each other"))?;
        state.apply(item);
        last_item = last_item.end..bytes.len() - after.len();
        rest = after;
    }
    Ok((state, last_item))
}
