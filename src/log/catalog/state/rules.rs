//! The rules for changes of the catalog, which turn a change into edits or reject it.

use std::sync::Arc;

use super::{
    BYTES_PER_LOG, Catalog, MAX_BYTES, MAX_BYTES_FOR_NEW_NAMES, bucket, cursor_bytes, group_bytes,
};
use crate::log::catalog::access::AccessChange;
use crate::log::catalog::change::{Change, Edit};
use crate::log::catalog::cursor::CursorUpdate;
use crate::log::catalog::settings::LogSettings;
use crate::log::transactions::NumberEdit;
use crate::log::types::{CatalogError, LogId, LogName};

impl Catalog {
    /// Applies a change, or nothing of it, and returns its results.
    pub(crate) fn apply(&mut self, change: &Change) -> Result<Vec<Edit>, CatalogError> {
        let edits = self.edits_of(change)?;
        edits.iter().cloned().for_each(|edit| self.put(edit));
        Ok(edits)
    }

    /// Checks a change against the rules, and returns its results without applying them. This is the one place that
    /// turns a change into results. A standalone server encodes them in the tail of its catalog, and a leader in a
    /// round.
    pub(crate) fn edits_of(&self, change: &Change) -> Result<Vec<Edit>, CatalogError> {
        change.validate()?;

        let edit = match change {
            Change::All(changes) => return self.edits_of_all(changes),
            Change::SetCursors(updates) => return self.edits_of_cursors(updates),
            Change::Group(name, change) => return self.edits_of_group(name, change),
            Change::Transaction(id, change) => return self.edits_of_transaction(id, change),
            Change::Create { name, id, settings, max_logs } => {
                self.check_create(name, settings, *max_logs)?;
                self.check_size(BYTES_PER_LOG + name.as_str().len() as u64, 0, MAX_BYTES)?;
                Edit::Create(name.clone(), *id, *settings)
            }
            Change::Configure { name, id, change } => {
                let log = self.find(name, Some(*id))?;
                let first = self.logs.get(&name.topic_name()).unwrap_or(log);
                let settings = first.definition.settings_after(log.settings, *change);
                bucket::check_compaction(settings.compact, log.eviction)?;
                let definition = (!log.definition.is_empty())
                    .then(|| log.definition.without_outdated(&log.settings, change, &settings));
                Edit::Configure(name.clone(), settings, definition)
            }
            Change::Define { name, id, change } => {
                let old = &self.find(name, Some(*id))?.definition;
                let definition = old.changed(change);
                // A retention may be needed to free the disk, so it may use the reserve.
                let max =
                    if change.sets_only_retention() { MAX_BYTES } else { MAX_BYTES_FOR_NEW_NAMES };
                self.check_size(definition.n_bytes(), old.n_bytes(), max)?;
                Edit::Define(name.clone(), definition)
            }
            Change::Stage(log) => self.edit_to_stage(log)?,
            Change::Publish(logs) => return self.edits_to_publish(logs),
            Change::Replace { successors, live } => return self.edits_to_replace(successors, live),
            Change::Delete { name, id } => self.edit_to_delete(name, *id)?,
            Change::Forget(id) => Edit::Forget(*id),
            Change::DeleteCursor { name, id, cursor, expected } => {
                let found = self.find(name, Some(*id))?.find_cursor(cursor)?;
                expected.check(cursor, Some(found))?;
                self.check_movable(name, cursor)?;
                Edit::DeleteCursor(name.clone(), cursor.clone())
            }
            Change::UpdateGroup(name, state) => return self.edits_of_group_update(name, state),
            Change::SetGroup(name, state) => {
                let old_bytes = group_bytes(name, self.groups.get(name));
                let new_bytes = group_bytes(name, state.as_ref());
                self.check_size(new_bytes, old_bytes, self.max_bytes_for(name))?;
                Edit::SetGroup(name.clone(), state.clone())
            }
            Change::ForgetAborts(name, id, saved) => {
                self.find(name, Some(*id))?;
                Edit::Number(name.clone(), NumberEdit::Forget(saved.clone()))
            }
            Change::ForgetSwap(name, id) => {
                Edit::ForgetSwap(self.find(name, Some(*id))?.name.clone())
            }
            Change::Use(feature) => Edit::Use(*feature),
            Change::SetBaselines(baselines) => Edit::SetBaselines(baselines.clone()),
            Change::Access(change) => return Ok(self.edits_of_access(change)),
            Change::SetBucket(state) => Edit::SetBucket(Arc::clone(state)),
            Change::SetEviction(name, id, eviction) => {
                let log = self.find(name, Some(*id))?;
                bucket::check_compaction(log.may_be_compacted(), *eviction)?;
                Edit::SetEviction(name.clone(), *eviction)
            }
            Change::DeleteRecords(name, id, before) => {
                self.find(name, Some(*id))?;
                Edit::DeleteRecords(name.clone(), *before)
            }
        };
        Ok(vec![edit])
    }

    /// A change of ACL rules or users that changes nothing has no edit, so that nothing is written.
    fn edits_of_access(&self, change: &AccessChange) -> Vec<Edit> {
        let edits = self.access.evaluate(change).edits;
        if edits.is_empty() { Vec::new() } else { vec![Edit::Access(edits)] }
    }

    /// Each change depends on those before it, so they are tried on a copy.
    fn edits_of_all(&self, changes: &[Change]) -> Result<Vec<Edit>, CatalogError> {
        let mut changed = self.clone();
        let mut edits = Vec::new();
        for change in changes {
            edits.extend(changed.apply(change)?);
        }
        Ok(edits)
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
        self.check_not_restoring(name)?;
        self.check_not_replacing(name)?;
        if self.n_stored() >= max_logs {
            return Err(CatalogError::TooManyLogs { max: max_logs });
        }
        Ok(())
    }

    fn edits_of_cursors(
        &self,
        updates: &[(LogName, LogId, CursorUpdate)],
    ) -> Result<Vec<Edit>, CatalogError> {
        let mut cursors = Vec::new();
        let mut removed_bytes = 0;
        for (name, id, update) in updates {
            let old = self.find(name, Some(*id))?.cursor(&update.name);
            let mut cursor = update.apply(old)?;
            if old.is_none_or(|old| old.offset != cursor.offset) {
                self.check_movable(name, &cursor.name)?;
            }
            // The server has checked this, but the group may have committed since.
            if update.is_foreign && self.is_group_offset(name, &cursor.name) {
                let reason = "its name belongs to a consumer group that the caller may not use";
                return Err(CatalogError::bad_cursor(&cursor.name, reason));
            }
            cursor.is_group |= !cursor.is_foreign && self.marks.has(&cursor.name, name.topic());
            cursors.push(cursor);
            removed_bytes += old.map_or(0, cursor_bytes);
        }
        let max_bytes = cursors.iter().map(|cursor| self.max_bytes_for(&cursor.name)).min();
        let added_bytes = cursors.iter().map(cursor_bytes).sum();
        self.check_size(added_bytes, removed_bytes, max_bytes.unwrap_or(MAX_BYTES))?;
        let logs = updates.iter().map(|(name, ..)| name.clone());
        Ok(logs.zip(cursors).map(|(log, cursor)| Edit::SetCursor(log, cursor)).collect())
    }
}
