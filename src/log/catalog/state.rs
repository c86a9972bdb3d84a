//! The catalog in memory, and the rules for its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::cursor::{Cursor, CursorUpdate, Expected};
use super::entry::LogEntry;
use super::settings::{LogSettings, SettingsChange};
use crate::log::types::{CatalogError, LogId, LogName};

/// The default limit on the number of named logs.
pub(crate) const DEFAULT_MAX_LOGS: u64 = 10_000;

/// The limit on the size of the catalog, which each change rewrites.
const MAX_BYTES: u64 = 32 << 20;

/// Upper bounds on the encoding of a log and of a cursor, without their text.
const BYTES_PER_LOG: u64 = 64;
const BYTES_PER_CURSOR: u64 = 32;

/// The logs of a directory at one moment, with their settings and cursors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// With the default log. Entries are shared, since each change copies the catalog.
    logs: BTreeMap<LogName, Arc<LogEntry>>,
    /// Deleted logs whose directories may still exist.
    pub(super) deleted: BTreeSet<LogId>,
    /// The members of Kafka's consumer groups, as the server has encoded them.
    groups: BTreeMap<String, Arc<[u8]>>,
    /// An upper bound on the size of the encoded logs and groups.
    n_bytes: u64,
}

/// A change of the catalog. It names a log by name and id, so that it never reaches a re-created one.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Create {
        name: LogName,
        id: LogId,
        settings: LogSettings,
        max_logs: u64,
    },
    Configure {
        name: LogName,
        id: LogId,
        change: SettingsChange,
    },
    Delete {
        name: LogName,
        id: LogId,
    },
    /// Drops the mark of a deleted log whose directory is gone.
    Forget(LogId),
    /// All or none.
    SetCursors(Vec<(LogName, LogId, CursorUpdate)>),
    DeleteCursor {
        name: LogName,
        id: LogId,
        cursor: String,
        expected: Expected,
    },
    /// Stores the state of a consumer group, or removes it.
    #[cfg_attr(not(feature = "program"), allow(dead_code, reason = "only a server has groups"))]
    SetGroup(String, Option<Arc<[u8]>>),
}

impl Change {
    /// Rejects what no state of the catalog can make acceptable.
    pub(crate) fn validate(&self) -> Result<(), CatalogError> {
        match self {
            Change::Create { settings, .. } => settings.validate(),
            Change::Configure { name, change, .. } => {
                reject_default(name, "the default log has the settings of its writer's flags")?;
                LogSettings::default().changed(*change).validate()
            }
            Change::Delete { name, .. } => {
                reject_default(name, "the default log can't be deleted, only truncated")
            }
            Change::Forget(_) => Ok(()),
            Change::SetCursors(updates) => {
                let mut seen = BTreeSet::new();
                updates.iter().try_for_each(|(_, id, update)| {
                    match seen.insert((id, &update.name)) {
                        true => update.validate(),
                        false => {
                            Err(CatalogError::bad_cursor(&update.name, "the request sets it twice"))
                        }
                    }
                })
            }
            Change::DeleteCursor { cursor: name, .. } | Change::SetGroup(name, _) => {
                Cursor::check_name(name)
            }
        }
    }
}

impl Default for Catalog {
    fn default() -> Catalog {
        Catalog::of([], BTreeSet::new())
    }
}

impl Catalog {
    pub(super) fn of(
        logs: impl IntoIterator<Item = LogEntry>,
        deleted: BTreeSet<LogId>,
    ) -> Catalog {
        let logs = [LogEntry::default()].into_iter().chain(logs);
        let logs: BTreeMap<_, _> = logs.map(|log| (log.name.clone(), Arc::new(log))).collect();
        let n_bytes = logs.values().map(|log| log_bytes(log)).sum();
        Catalog { logs, deleted, groups: BTreeMap::new(), n_bytes }
    }

    /// All logs, the default one too, sorted by name.
    pub fn logs(&self) -> impl Iterator<Item = &LogEntry> {
        self.logs_after(None)
    }

    pub(crate) fn logs_after(&self, name: Option<&LogName>) -> impl Iterator<Item = &LogEntry> {
        let start = name.map_or(Bound::Unbounded, Bound::Excluded);
        self.logs.range((start, Bound::Unbounded)).map(|(_, log)| &**log)
    }

    /// The number of logs besides the default one.
    #[must_use]
    pub fn n_named(&self) -> u64 {
        self.logs.len() as u64 - 1
    }

    /// The log of this name.
    ///
    /// # Errors
    /// `NoSuchLog`.
    pub fn get(&self, name: &LogName) -> Result<&LogEntry, CatalogError> {
        self.find(name, None)
    }

    /// The log of this name, which has to have `id` if one is given.
    pub(crate) fn find(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<&LogEntry, CatalogError> {
        match self.logs.get(name) {
            Some(log) if id.is_none_or(|id| id == log.id) => Ok(log),
            Some(_) => Err(CatalogError::LogReplaced { name: name.to_string() }),
            None => Err(CatalogError::NoSuchLog { name: name.to_string() }),
        }
    }

    /// The stored consumer groups, sorted by name.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.groups.iter().map(|(name, state)| (&**name, &**state))
    }

    pub(in crate::log) fn deleted(&self) -> impl Iterator<Item = LogId> {
        self.deleted.iter().copied()
    }

    /// Applies a change, or nothing of it. Returns the cursors that it has set.
    pub(crate) fn apply(&mut self, change: &Change) -> Result<Vec<Cursor>, CatalogError> {
        change.validate()?;
        match change {
            Change::Create { name, id, settings, max_logs } => {
                self.check_create(name, settings, *max_logs)?;
                self.check_size(BYTES_PER_LOG + name.as_str().len() as u64, 0)?;
                self.put_log(name.clone(), *id, *settings);
            }
            Change::Configure { name, id, change } => {
                let settings = self.find(name, Some(*id))?.settings.changed(*change);
                self.put_settings(name, settings);
            }
            Change::Delete { name, id } => {
                self.find(name, Some(*id))?;
                self.remove_log(name);
                self.deleted.insert(*id);
            }
            Change::Forget(id) => drop(self.deleted.remove(id)),
            Change::SetCursors(updates) => return self.set_cursors(updates),
            Change::DeleteCursor { name, id, cursor, expected } => {
                let found = self.find(name, Some(*id))?.find_cursor(cursor)?;
                expected.check(cursor, Some(found))?;
                self.remove_cursor(name, cursor);
            }
            Change::SetGroup(name, state) => {
                let old_bytes = group_bytes(name, self.groups.get(name));
                self.check_size(group_bytes(name, state.as_ref()), old_bytes)?;
                self.put_group(name, state.clone());
            }
        }
        Ok(Vec::new())
    }

    /// Rejects a log that can't be created, before its directory is.
    pub(in crate::log) fn check_create(
        &self,
        name: &LogName,
        settings: &LogSettings,
        max_logs: u64,
    ) -> Result<(), CatalogError> {
        settings.validate()?;
        if self.logs.contains_key(name) {
            return Err(CatalogError::LogExists { name: name.to_string() });
        }
        if self.n_named() >= max_logs {
            return Err(CatalogError::TooManyLogs { max: max_logs });
        }
        Ok(())
    }

    fn set_cursors(
        &mut self,
        updates: &[(LogName, LogId, CursorUpdate)],
    ) -> Result<Vec<Cursor>, CatalogError> {
        let mut cursors = Vec::new();
        let mut removed_bytes = 0;
        for (name, id, update) in updates {
            let old = self.find(name, Some(*id))?.cursor(&update.name);
            cursors.push(update.apply(old)?);
            removed_bytes += old.map_or(0, cursor_bytes);
        }
        self.check_size(cursors.iter().map(cursor_bytes).sum(), removed_bytes)?;
        for ((name, ..), cursor) in updates.iter().zip(&cursors) {
            self.put_cursor(name, cursor.clone());
        }
        Ok(cursors)
    }

    /// The same without the marks of deleted logs, which a cluster doesn't need.
    pub(in crate::log) fn without_marks(&self) -> Catalog {
        Catalog { deleted: BTreeSet::new(), ..self.clone() }
    }

    /// Adds a log. Like the next six methods it applies no rule, since a cluster's leader has done that.
    pub(in crate::log) fn put_log(&mut self, name: LogName, id: LogId, settings: LogSettings) {
        let log = LogEntry { name: name.clone(), id, settings, ..LogEntry::default() };
        self.n_bytes += log_bytes(&log);
        self.logs.insert(name, Arc::new(log));
    }

    #[cfg(feature = "directory")]
    pub(in crate::log) fn put_entry(&mut self, log: LogEntry) {
        self.remove_log(&log.name);
        self.n_bytes += log_bytes(&log);
        self.logs.insert(log.name.clone(), Arc::new(log));
    }

    pub(in crate::log) fn put_settings(&mut self, name: &LogName, settings: LogSettings) {
        self.update(name, |log| log.settings = settings);
    }

    pub(in crate::log) fn remove_log(&mut self, name: &LogName) {
        self.n_bytes -= self.logs.remove(name).map_or(0, |log| log_bytes(&log));
    }

    pub(in crate::log) fn put_cursor(&mut self, name: &LogName, cursor: Cursor) {
        self.remove_cursor(name, &cursor.name);
        self.n_bytes += cursor_bytes(&cursor);
        self.update(name, |log| drop(log.cursors.insert(cursor.name.clone(), cursor)));
    }

    pub(in crate::log) fn remove_cursor(&mut self, name: &LogName, cursor: &str) {
        let mut removed = None;
        self.update(name, |log| removed = log.cursors.remove(cursor));
        self.n_bytes -= removed.as_ref().map_or(0, cursor_bytes);
    }

    pub(in crate::log) fn put_group(&mut self, name: &str, state: Option<Arc<[u8]>>) {
        self.n_bytes += group_bytes(name, state.as_ref());
        self.n_bytes -= group_bytes(name, self.groups.remove(name).as_ref());
        self.groups.extend(state.map(|state| (name.to_owned(), state)));
    }

    fn update(&mut self, name: &LogName, change: impl FnOnce(&mut LogEntry)) {
        if let Some(log) = self.logs.get_mut(name) {
            change(Arc::make_mut(log));
        }
    }

    /// A change that doesn't grow the catalog always passes.
    fn check_size(&self, added_bytes: u64, removed_bytes: u64) -> Result<(), CatalogError> {
        let n_bytes = self.n_bytes + added_bytes - removed_bytes;
        if n_bytes > MAX_BYTES.max(self.n_bytes) {
            return Err(CatalogError::Full { max: MAX_BYTES });
        }
        Ok(())
    }
}

fn reject_default(name: &LogName, reason: &'static str) -> Result<(), CatalogError> {
    if name.is_default() { Err(CatalogError::bad_log_name(name.as_str(), reason)) } else { Ok(()) }
}

fn log_bytes(log: &LogEntry) -> u64 {
    BYTES_PER_LOG + log.name.as_str().len() as u64 + log.cursors().map(cursor_bytes).sum::<u64>()
}

fn group_bytes(name: &str, state: Option<&Arc<[u8]>>) -> u64 {
    state.map_or(0, |state| BYTES_PER_CURSOR + (name.len() + state.len()) as u64)
}

fn cursor_bytes(cursor: &Cursor) -> u64 {
    BYTES_PER_CURSOR + (cursor.name.len() + cursor.note.len()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::catalog::codec::{decode, encode};
    use crate::log::types::Offset;

    fn set(updates: impl IntoIterator<Item = CursorUpdate>) -> Change {
        let of_default = |update| (LogName::default(), LogId::default(), update);
        Change::SetCursors(updates.into_iter().map(of_default).collect())
    }

    #[test]
    fn cursors_are_set_all_or_none() {
        let mut catalog = Catalog::default();
        let a = CursorUpdate::new("a", Offset(1));
        let b = CursorUpdate::new("b", Offset(2));
        for bad in [b.clone().expecting(Expected::At(Offset(0))), a.clone()] {
            catalog.apply(&set([a.clone(), bad])).expect_err("the second one fails");
            assert_eq!(catalog, Catalog::default());
        }
        assert_eq!(catalog.apply(&set([a, b.expecting(Expected::Absent)])).expect("both").len(), 2);
    }

    #[test]
    fn a_full_catalog_fits_its_limit_and_still_moves_cursors() {
        let mut catalog = Catalog::default();
        let long = |n: u64| CursorUpdate {
            note: Some("x".repeat(4096)),
            hold: Some(true),
            ..CursorUpdate::new(format!("{n:0255}"), Offset(u64::MAX))
        };
        let full = (0..).find_map(|n| catalog.apply(&set([long(n)])).err());
        assert_eq!(full, Some(CatalogError::Full { max: MAX_BYTES }));
        catalog.apply(&set([long(0)])).expect("the same size");
        let bytes = encode(&catalog).expect("bytes");
        assert!((MAX_BYTES - 16384..=MAX_BYTES).contains(&(bytes.len() as u64)), "{}", bytes.len());
        assert!(decode(&bytes).is_ok_and(|decoded| decoded == catalog));
    }
}
