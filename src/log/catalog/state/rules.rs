//! The rules for changes of the catalog, which turn a change into edits or reject it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::transaction_table::{id_bytes, state_bytes};
use super::{
    BYTES_PER_LOG, Catalog, MAX_BYTES, MAX_BYTES_FOR_NEW_NAMES, cursor_bytes, group_bytes,
    log_bytes,
};
use crate::log::catalog::access::AccessChange;
use crate::log::catalog::baseline::Baselines;
use crate::log::catalog::bucket::Eviction;
use crate::log::catalog::change::{Change, Edit, GroupChange};
use crate::log::catalog::cursor::{Cursor, CursorUpdate};
use crate::log::catalog::entry::LogEntry;
use crate::log::catalog::feature::StoredFeature;
use crate::log::catalog::settings::LogSettings;
use crate::log::catalog::successor::Successor;
use crate::log::catalog::transaction::{
    OpenTransaction, PendingCursor, ProducerEpoch, TransactionChange, TransactionState,
};
use crate::log::transactions::{NumberEdit, TransactionOutcome};
use crate::log::types::{CatalogError, ConfigError, LogId, LogName, Offset, TransactionError};
use crate::log::writing::writer::unix_micros;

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
                check_compaction(settings.compact, log.eviction)?;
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
                check_compaction(log.may_be_compacted(), *eviction)?;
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

/// Rejects a compacted log with evicted records. Compaction would purge delete markers whose values are in the bucket.
pub(super) fn check_compaction(is_compacted: bool, eviction: Eviction) -> Result<(), CatalogError> {
    if is_compacted && eviction.has_records() {
        return Err(CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted));
    }
    Ok(())
}

/// The catalog's rules and lookups for a server with a bucket.
impl Catalog {
    pub(super) fn put_eviction(&mut self, name: &LogName, eviction: Eviction) {
        if let Some(log) = self.logs.get_mut(name) {
            log.eviction = Eviction { was_compacted: log.eviction.was_compacted, ..eviction };
        }
    }

    /// Whether logs may have evicted records.
    pub(crate) fn evicts(&self) -> bool {
        self.bucket.as_ref().is_some_and(|bucket| bucket.evicts)
    }

    /// Whether any log has records that are only in the bucket.
    pub(crate) fn has_evicted_records(&self) -> bool {
        self.logs().any(|log| log.eviction.has_records())
    }

    /// The evicted records of a log. Costs no lookup on a server that doesn't evict.
    pub(crate) fn eviction(&self, name: &LogName) -> Eviction {
        let log = if self.evicts() { self.logs.get(name) } else { None };
        log.map(|log| log.eviction).unwrap_or_default()
    }

    /// The offset from which a log has to keep its aborts although their records have left the disk. A node that
    /// catches up may remove records before it learns that they were evicted, so this holds for all logs of a server
    /// that evicts.
    pub(crate) fn aborts_kept_from(&self, name: &LogName) -> Option<Offset> {
        self.evicts().then(|| self.eviction(name).start)
    }

    /// The catalog of a backup: the logs with their settings, cursors, numbers and baselines, and the transactional
    /// ids. It has no ACL rules and no users, so a restore can't bring back a revoked right or reveal a credential.
    pub(crate) fn for_backup(&self) -> Catalog {
        let as_copied = |log: &LogEntry| {
            let mut log = log.clone();
            log.eviction = Eviction::default();
            log.swap_end = Offset(0);
            log
        };
        let mut catalog = Catalog::of(self.logs().map(as_copied), []).with_transactions_of(self);
        if self.features.contains(StoredFeature::ColumnBlocks) {
            catalog.features.insert(StoredFeature::ColumnBlocks);
        }
        Catalog { baselines: self.baselines_for_copies(), ..catalog }
    }

    /// The baselines that a copy takes over, without which version 0.1.9 writes no counts there. Copies of
    /// uncompressed batches need counts at once, but a server may not have stored its baselines yet.
    pub(crate) fn baselines_for_copies(&self) -> Option<Baselines> {
        let has_batches = self.features.contains(StoredFeature::UncompressedBatches);
        self.baselines.clone().or_else(|| has_batches.then(Baselines::default))
    }
}

/// Staged logs: those of a topic that is being restored, until it is published.
///
/// Staged logs are kept apart, so clients, retention, compaction, backups and the bucket don't find them.
/// Only code that keeps files, such as a node's checkpoint, asks for the *stored* logs, which include them.
///
/// Invariant: a topic's staged logs are published together. Live logs of their names exist only beside a `replacement`.
impl Catalog {
    /// The staged logs, sorted by name.
    pub(crate) fn staged_logs(&self) -> impl Iterator<Item = &LogEntry> {
        self.staged.values()
    }

    /// All logs that have a directory.
    pub(crate) fn stored_logs(&self) -> impl Iterator<Item = &LogEntry> {
        self.logs().chain(self.staged_logs())
    }

    /// The number of logs that count towards `--max-logs`.
    pub(in crate::log) fn n_stored(&self) -> u64 {
        self.n_named() + self.staged.size() as u64
    }

    /// The staged logs of a topic, by partition.
    pub(crate) fn staged_topic(&self, topic: &LogName) -> Vec<&LogEntry> {
        (0..).map_while(|number| self.staged.get(&topic.partition(number)?)).collect()
    }

    pub(crate) fn is_staged(&self, name: &LogName, id: LogId) -> bool {
        self.staged.get(name).is_some_and(|log| log.id == id)
    }

    /// Whether the topic of this log is being restored, and is hidden because it has no live logs.
    pub(crate) fn is_restoring(&self, log: &LogName) -> bool {
        let topic = log.topic_name();
        self.staged.contains_key(&topic) && self.logs_of_topic(&topic).next().is_none()
    }

    /// Partition 0 of the live or the staged topic that a log belongs to.
    pub(in crate::log) fn first_partition_of(&self, log: &LogEntry) -> Option<&LogEntry> {
        let logs = if self.is_staged(&log.name, log.id) { &self.staged } else { &self.logs };
        logs.get(&log.name.topic_name())
    }

    /// Whether the live or the staged topic that a log belongs to has the partition with this number. A copy's catalog
    /// may not list all partitions yet, so the log's own number counts, too.
    pub(in crate::log) fn has_partition(&self, log: &LogEntry, number: u32) -> bool {
        let logs = if self.is_staged(&log.name, log.id) { &self.staged } else { &self.logs };
        log.name.partition_number() >= number
            || log.name.partition(number.cast_signed()).is_some_and(|name| logs.contains_key(&name))
    }

    pub(in crate::log) fn check_not_restoring(&self, log: &LogName) -> Result<(), CatalogError> {
        if self.is_restoring(log) {
            return Err(CatalogError::TopicRestoring { name: log.topic().to_owned() });
        }
        Ok(())
    }

    /// The error for a name that no published log has. During a restore it must not be `NoSuchLog`, or
    /// `backup --prune` would delete the copy that is being restored.
    pub(super) fn why_unlisted(&self, name: &LogName, id: Option<LogId>) -> CatalogError {
        match self.check_not_restoring(name) {
            Ok(()) => CatalogError::NoSuchLog { name: name.to_string() },
            Err(restoring) => {
                id.and_then(|id| self.find_staged(name, id).err()).unwrap_or(restoring)
            }
        }
    }

    /// Like [`Catalog::find`], but finds a staged log, too. Without an id, a live log of the name goes first.
    pub(crate) fn find_stored(
        &self,
        name: &LogName,
        id: Option<LogId>,
    ) -> Result<&LogEntry, CatalogError> {
        match self.staged.get(name) {
            Some(log) if id == Some(log.id) => Ok(log),
            Some(log) if id.is_none() && !self.logs.contains_key(name) => Ok(log),
            _ => self.find(name, id),
        }
    }

    /// The staged log with this name and id. The id fences the delayed requests of an earlier restore.
    pub(crate) fn find_staged(&self, name: &LogName, id: LogId) -> Result<&LogEntry, CatalogError> {
        match self.staged.get(name) {
            Some(log) if log.id == id => Ok(log),
            _ if self.staged.contains_key(&name.topic_name()) => {
                Err(CatalogError::LogReplaced { name: name.to_string() })
            }
            _ => {
                self.check_unpublished(&name.topic_name())?;
                Err(CatalogError::NoSuchTopic { name: name.topic().to_owned() })
            }
        }
    }

    /// The changes that stage the logs of whole topics, in place of those of an earlier restore. It also fails for
    /// what would prevent publishing them now, so that no records are sent in vain.
    pub(crate) fn plan_staging(
        &self,
        logs: &[&LogEntry],
        max_logs: u64,
    ) -> Result<Vec<Change>, CatalogError> {
        let topics = topics_of(logs);
        if !logs.iter().all(|log| log.is_replacement) {
            topics.iter().try_for_each(|topic| self.check_unpublished(topic))?;
            self.check_unconsumed(&topics)?;
        }
        let old = Vec::from_iter(topics.iter().flat_map(|topic| self.staged_topic(topic)));
        let free = max_logs.saturating_sub(self.n_stored() - old.len() as u64);
        if logs.len() as u64 > free {
            return Err(CatalogError::TooManyPartitions { requested: logs.len() as u32, free });
        }
        let n_bytes = |logs: &[&LogEntry]| logs.iter().copied().map(log_bytes).sum();
        self.check_size(n_bytes(logs), n_bytes(&old), MAX_BYTES_FOR_NEW_NAMES)?;
        let deleted = old.iter().map(|log| Change::Delete { name: log.name.clone(), id: log.id });
        Ok(deleted
            .chain(logs.iter().map(|log| Change::Stage(Box::new(log.with_cursors([])))))
            .collect())
    }

    /// Fails as [`Catalog::plan_staging`] would once the topics of these logs are deleted. Returns the logs that those
    /// topics have now, be they published or staged. Replacements need no deletion, so they get only the staged ones.
    pub(crate) fn check_staging(
        &self,
        logs: &[&LogEntry],
        max_logs: u64,
    ) -> Result<Vec<LogEntry>, CatalogError> {
        let mut existing = Vec::new();
        let mut without = self.clone();
        let needs_deletion = !logs.iter().all(|log| log.is_replacement);
        for topic in topics_of(logs) {
            if needs_deletion {
                for log in self.logs_of_topic(&topic) {
                    without.remove_log(&log.name);
                    existing.push(log.clone());
                }
            }
            existing.extend(self.staged_topic(&topic).into_iter().cloned());
        }
        without.plan_staging(logs, max_logs)?;
        Ok(existing)
    }

    /// The changes that drop the staged logs of some topics. With an id, a topic's first log has to have it, so that a
    /// delayed request leaves a later restore alone.
    pub(crate) fn plan_cancellation(&self, topics: &[(LogName, Option<LogId>)]) -> Vec<Change> {
        let named =
            topics.iter().filter(|(topic, id)| id.is_none_or(|id| self.is_staged(topic, id)));
        let topics = BTreeSet::from_iter(named.map(|(topic, _)| topic));
        let logs = topics.into_iter().flat_map(|topic| self.staged_topic(topic));
        logs.map(|log| Change::Delete { name: log.name.clone(), id: log.id }).collect()
    }

    /// The ids of these logs, if their run has staged them already.
    pub(crate) fn staged_by_same_run(&self, logs: &[&LogEntry]) -> Option<Vec<LogId>> {
        let id_of = |log: &&LogEntry| {
            let staged = self.staged.get(&log.name)?;
            (log.restore_run != 0 && staged.restore_run == log.restore_run).then_some(staged.id)
        };
        logs.iter().map(id_of).collect()
    }

    /// Whether these very logs are published already. A repeated request must then change nothing, since it would
    /// rewind their groups.
    pub(crate) fn has_published(&self, logs: &[&LogEntry]) -> bool {
        logs.iter().all(|log| self.find(&log.name, Some(log.id)).is_ok())
    }

    /// Whether no staged log has this one's name, and no live one either unless it is to be replaced.
    pub(in crate::log::catalog) fn is_free_to_stage(&self, log: &LogEntry) -> bool {
        !self.staged.contains_key(&log.name)
            && (log.is_replacement || !self.logs.contains_key(&log.name))
    }

    fn edit_to_stage(&self, log: &LogEntry) -> Result<Edit, CatalogError> {
        if !self.is_free_to_stage(log) {
            return Err(CatalogError::LogExists { name: log.name.to_string() });
        }
        Ok(Edit::Stage(Box::new(log.clone())))
    }

    fn edits_to_publish(&self, logs: &[LogEntry]) -> Result<Vec<Edit>, CatalogError> {
        let logs = Vec::from_iter(logs);
        if self.has_published(&logs) {
            return Ok(Vec::new());
        }
        let published = self.published_entries(&logs, 0)?;
        let topics = topics_of(&logs);
        topics.iter().try_for_each(|topic| self.check_unpublished(topic))?;
        self.check_unconsumed(&topics)?;
        Ok(published.into_iter().map(|log| Edit::Publish(Box::new(log))).collect())
    }

    /// The staged logs of whole topics, with the cursors of these entries. They have to fit into the catalog once other
    /// logs have freed `freed_bytes`.
    fn published_entries(
        &self,
        logs: &[&LogEntry],
        freed_bytes: u64,
    ) -> Result<Vec<LogEntry>, CatalogError> {
        // The cursors' idle times start again, or the groups of an old backup would expire at once.
        let updated_us = unix_micros();
        let mut entries = Vec::new();
        let mut added_bytes = 0;
        for log in logs {
            let staged = self.find_staged(&log.name, log.id)?;
            let mut published =
                staged.with_cursors(log.cursors().map(|it| Cursor { updated_us, ..it.clone() }));
            published.restore_run = 0;
            published.is_replacement = false;
            added_bytes += log_bytes(&published).saturating_sub(log_bytes(staged));
            entries.push(published);
        }
        if topics_of(logs).iter().flat_map(|topic| self.staged_topic(topic)).count() > logs.len() {
            return Err(CatalogError::bad_restore(
                "it would publish only some partitions of a topic",
            ));
        }
        self.check_size(added_bytes, freed_bytes, MAX_BYTES)?;
        Ok(entries)
    }

    fn check_unpublished(&self, topic: &LogName) -> Result<(), CatalogError> {
        match self.logs_of_topic(topic).next() {
            Some(_) => Err(CatalogError::TopicExists { name: topic.to_string() }),
            None => Ok(()),
        }
    }

    /// A member that has consumed the deleted topic may be beyond the restored end, and would skip new records.
    fn check_unconsumed(&self, topics: &BTreeSet<LogName>) -> Result<(), CatalogError> {
        for (group, _) in self.groups() {
            let consumed = self.members(group).topics();
            if topics.iter().any(|topic| consumed.contains(topic.as_str())) {
                self.check_inactive(group)?;
            }
        }
        Ok(())
    }

    pub(in crate::log) fn put_staged(&mut self, log: LogEntry) {
        self.features.insert(StoredFeature::StagedLogs);
        if log.is_replacement {
            self.features.insert(StoredFeature::Replacements);
        }
        self.n_bytes += log_bytes(&log);
        self.unmark_deleted(log.id);
        self.staged.insert_mut(log.name.clone(), log);
    }

    pub(super) fn unstage(&mut self, name: &LogName) {
        self.n_bytes -= self.staged.get(name).map_or(0, log_bytes);
        self.staged.remove_mut(name);
    }
}

pub(super) fn topics_of(logs: &[&LogEntry]) -> BTreeSet<LogName> {
    logs.iter().map(|log| log.name.topic_name()).collect()
}

/// The rules for replacing a live topic by staged logs of the same names. `log/copies/restore` has the steps.
///
/// Invariants
/// - While a topic has both live and staged logs, it gains and loses no live log.
/// - One edit deletes all its live logs and publishes all its staged ones.
impl Catalog {
    /// Fails if the topic of this log has both live and staged logs.
    fn check_not_replacing(&self, log: &LogName) -> Result<(), CatalogError> {
        if self.staged.contains_key(&log.topic_name()) && !self.is_restoring(log) {
            return Err(CatalogError::TopicReplacing { name: log.topic().to_owned() });
        }
        Ok(())
    }

    /// Rejects deleting a live log beside its replacement. Older clients advise a deletion to cancel a restore.
    fn edit_to_delete(&self, name: &LogName, id: LogId) -> Result<Edit, CatalogError> {
        self.find_stored(name, Some(id))?;
        if !self.is_staged(name, id) {
            self.check_not_replacing(name)?;
        } else if self.logs_of_topic(&name.topic_name()).next().is_some() {
            return Ok(Edit::Unstage(name.clone(), id));
        }
        Ok(Edit::Delete(name.clone()))
    }

    /// The edits that swap staged logs for the live ones, which have to be as in `copied`.
    fn edits_to_replace(
        &self,
        successors: &[Successor],
        copied: &[LogEntry],
    ) -> Result<Vec<Edit>, CatalogError> {
        let entries = Vec::from_iter(successors.iter().map(|log| &log.entry));
        if self.has_published(&entries) {
            return Ok(Vec::new());
        }
        for log in &entries {
            if !self.find_staged(&log.name, log.id)?.is_replacement {
                return Err(CatalogError::bad_restore("it wasn't begun as a replacement"));
            }
        }
        let live = self.replaced_by(&entries);
        check_unchanged(&live, copied)?;
        live.iter().try_for_each(|log| self.check_no_transaction(log))?;

        let mut merged = Vec::new();
        let mut removals = BTreeMap::new();
        for topic in topics_of(&entries) {
            let own = successors.iter().filter(|log| log.entry.name.topic() == topic.as_str());
            let own = Vec::from_iter(own.cloned());
            let consumers = self.consumers_of(&topic);
            let live = Vec::from_iter(self.logs_of_topic(&topic));
            merged.extend(Successor::merge_cursors(&own, &live, &consumers));
            // The members have to join again, and so go back to the new offsets. Their commits fail until then.
            removals
                .extend(consumers.iter().map(|it| (*it, Edit::SetGroup((*it).to_owned(), None))));
        }
        let freed_bytes = live.into_iter().map(log_bytes).sum();
        let mut published = self.published_entries(&Vec::from_iter(&merged), freed_bytes)?;
        let ends = BTreeMap::from_iter(entries.iter().map(|log| (log.id, log.swap_end)));
        published.iter_mut().for_each(|log| log.swap_end = ends[&log.id]);
        Ok([Edit::Replace(published)].into_iter().chain(removals.into_values()).collect())
    }

    pub(super) fn forget_swap(&mut self, name: &LogName) {
        if let Some(log) = self.logs.get_mut(name) {
            log.swap_end = Offset(0);
        }
    }

    /// The live logs of the topics that these logs belong to.
    pub(crate) fn replaced_by(&self, logs: &[&LogEntry]) -> Vec<&LogEntry> {
        topics_of(logs).iter().flat_map(|topic| self.logs_of_topic(topic)).collect()
    }

    /// A transaction would lose the records or the offsets that it has in this log, and commit all the same.
    fn check_no_transaction(&self, log: &LogEntry) -> Result<(), CatalogError> {
        let open = self.open_transactions().filter_map(|(_, state)| state.open.as_ref());
        let mut pending = open.flat_map(|open| open.cursors.keys());
        if log.numbers.stable_limit().is_some() || pending.any(|(_, name)| *name == log.name) {
            return Err(TransactionError::Open { log: log.name.to_string() }.into());
        }
        Ok(())
    }

    /// The groups whose members consume a topic.
    fn consumers_of(&self, topic: &LogName) -> Vec<&str> {
        let groups = self.groups().map(|(group, _)| group);
        groups.filter(|group| self.members(group).topics().contains(topic.as_str())).collect()
    }

    /// Puts published logs in place of their topics' live and staged ones. Returns the ids of the former live logs.
    pub(in crate::log) fn put_successors(&mut self, logs: Vec<LogEntry>) -> Vec<LogId> {
        let replaced = self.replaced_by(&Vec::from_iter(&logs));
        let replaced = Vec::from_iter(replaced.into_iter().map(|log| (log.name.clone(), log.id)));
        replaced.iter().for_each(|(name, _)| self.remove_log(name));
        for log in logs {
            self.unstage(&log.name);
            self.put_entry(log);
        }
        replaced.into_iter().map(|(_, id)| id).collect()
    }
}

/// Fails unless the `live` logs are exactly those that were `copied`, with the same settings.
fn check_unchanged(live: &[&LogEntry], copied: &[LogEntry]) -> Result<(), CatalogError> {
    let by_id = BTreeMap::from_iter(copied.iter().map(|log| (log.id, log)));
    for log in live {
        // The server changes the producers' codec by itself, so that doesn't count.
        let is_same = |copy: &&LogEntry| {
            copy.name == log.name
                && copy.settings == log.settings
                && copy.definition.texts().eq(log.definition.texts())
        };
        if !by_id.get(&log.id).is_some_and(is_same) {
            let reason = format!("{} was created or configured since it began", log.name);
            return Err(CatalogError::bad_restore(reason));
        }
    }
    if copied.len() > live.len() {
        return Err(CatalogError::bad_restore("a live log was deleted since it began"));
    }
    Ok(())
}

/// The part of the catalog that transactional ids may take. Some clients make a new id for each transaction.
const MAX_ID_BYTES: u64 = 8 << 20;

type Edits = Result<Vec<Edit>, CatalogError>;

/// The rules for transactions. They are the same for a standalone server and for a cluster.
///
/// Each rule turns a request into edits, which are stored in one step. So the end of a transaction closes its numbers
/// in all logs and sets all its cursors, or does nothing.
impl Catalog {
    /// The results of a change of a transactional id. A retry has none.
    pub(crate) fn edits_of_transaction(&self, id: &str, change: &TransactionChange) -> Edits {
        TransactionChange::check_id(id)?;

        let edits = match change {
            TransactionChange::Init { timeout_ms, named, new_producer_id, max_timeout_ms } => {
                if !(1..=*max_timeout_ms).contains(timeout_ms) {
                    return Err(TransactionError::BadTimeout { max_ms: *max_timeout_ms }.into());
                }
                match self.transaction(id) {
                    Some(old) => self.restart(id, old, *named, *timeout_ms, *new_producer_id)?,
                    None => self.add_id(id, *timeout_ms, *new_producer_id, *max_timeout_ms)?,
                }
            }
            TransactionChange::Join { producer, logs } => self.join(id, *producer, logs)?,
            TransactionChange::SetCursors { producer, group, cursors, needs_members } => {
                self.add_cursors(id, *producer, group, cursors, *needs_members)?
            }
            TransactionChange::End { producer, outcome } => self.end(id, *producer, *outcome)?,
            TransactionChange::Abort { started_us, new_producer_id } => {
                self.abort(id, *started_us, *new_producer_id)?
            }
            TransactionChange::Expire { before_us } => {
                let is_idle = |it: &TransactionState| it.open.is_none() && it.used_us < *before_us;
                let expires = self.transaction(id).is_some_and(is_idle);
                Vec::from_iter(expires.then(|| Edit::SetTransaction(id.to_owned(), None)))
            }
        };

        if cfg!(debug_assertions) {
            edits.iter().for_each(|edit| self.assert_atomic(change, edit, &edits));
        }
        Ok(edits)
    }

    /// Asserts that one of the `edits` of a change lets no transaction take effect in part.
    fn assert_atomic(&self, change: &TransactionChange, edit: &Edit, edits: &[Edit]) {
        let outcome = match change {
            TransactionChange::End { outcome, .. } => Some(*outcome),
            _ => None,
        };
        if let Edit::SetCursor(..) = edit {
            debug_assert_eq!(
                outcome,
                Some(TransactionOutcome::Commit),
                "a group would skip records whose results aren't committed"
            );
        }
        let Edit::SetTransaction(id, new) = edit else { return };
        let Some(TransactionState { producer, open: Some(open), .. }) = self.transaction(id) else {
            return;
        };
        let keeps_producer = new.as_ref().is_some_and(|new| new.producer == *producer);
        if new.as_ref().is_some_and(|new| new.open.is_some()) {
            debug_assert!(keeps_producer, "a producer would commit the records of its predecessor");
            return;
        }
        let closed =
            edits.iter().filter(|it| matches!(it, Edit::Number(_, NumberEdit::Close { .. })));
        debug_assert_eq!(closed.count(), open.logs.len(), "readers would wait forever");
        debug_assert!(
            outcome.is_some() || !keeps_producer,
            "a producer would commit the rest of an aborted transaction"
        );
    }

    /// Adds an id. If the ids have no room left, it replaces those that have been idle for the longest time.
    fn add_id(&self, id: &str, timeout_ms: u32, producer_id: i64, max_timeout_ms: u32) -> Edits {
        let mut edits = Vec::new();
        let mut removed_bytes = 0;
        // A producer may still repeat the end of its last transaction, until the longest timeout has passed.
        let idle_since_us = unix_micros().saturating_sub(u64::from(max_timeout_ms) * 1000);
        let mut idle = self.idle_ids(idle_since_us);
        while self.transactions.id_bytes + id_bytes(id) - removed_bytes > MAX_ID_BYTES {
            let oldest = idle.next().ok_or(TransactionError::TooManyIds)?;
            removed_bytes += id_bytes(oldest);
            edits.push(Edit::SetTransaction(oldest.to_owned(), None));
        }
        self.check_size(id_bytes(id), removed_bytes, MAX_BYTES_FOR_NEW_NAMES)?;
        let state = TransactionState {
            producer: ProducerEpoch { id: producer_id, epoch: 0 },
            previous: None,
            timeout_ms,
            last_outcome: None,
            used_us: 0,
            open: None,
        };
        edits.push(store(id, state));
        Ok(edits)
    }

    /// Gives a known id its next epoch. A producer that names an older epoch is fenced, unless it only retries, or
    /// only a timeout has fenced it.
    fn restart(
        &self,
        id: &str,
        old: &TransactionState,
        named: Option<ProducerEpoch>,
        timeout_ms: u32,
        new_producer_id: i64,
    ) -> Edits {
        if named.is_some_and(|named| named != old.producer && !old.has_timed_out(named)) {
            let is_retry = named == old.previous;
            return if is_retry { Ok(Vec::new()) } else { Err(TransactionError::Fenced.into()) };
        }
        let (mut edits, state) = self.close(old, TransactionOutcome::Abort)?;
        let producer = old.producer.successor(new_producer_id);
        let previous = named.or(old.retired_producer());
        edits.push(store(
            id,
            TransactionState { producer, previous, timeout_ms, last_outcome: None, ..state },
        ));
        Ok(edits)
    }

    fn join(&self, id: &str, producer: ProducerEpoch, logs: &[(LogName, LogId, Offset)]) -> Edits {
        let old = self.check_producer(id, producer)?;
        let mut state = old.clone();
        let open = state.open.get_or_insert_with(|| OpenTransaction {
            started_us: time_after(old.used_us),
            ..OpenTransaction::default()
        });
        let mut edits = Vec::new();
        for (name, log_id, end) in logs {
            if name.is_default() {
                return Err(TransactionError::DefaultLog.into());
            }
            let number = self.find(name, Some(*log_id))?.numbers.next();
            if !open.logs.contains_key(name) {
                open.logs.insert(name.clone(), (*log_id, number));
                edits.push(Edit::Number(name.clone(), NumberEdit::Join { number, end: *end }));
            }
        }
        edits.extend(self.grow(id, old, state, MAX_BYTES)?);
        Ok(edits)
    }

    fn add_cursors(
        &self,
        id: &str,
        producer: ProducerEpoch,
        group: &str,
        cursors: &[(LogName, PendingCursor)],
        needs_members: bool,
    ) -> Edits {
        let old = self.check_producer(id, producer)?;
        let mut state = old.clone();
        let open = state.open.as_mut().ok_or(TransactionError::NotOpen)?;
        GroupChange::check_name(group)?;
        if needs_members && !self.has_members(group) {
            return Err(CatalogError::NoSuchGroup { name: group.to_owned() });
        }
        for (log, cursor) in cursors {
            self.find(log, Some(cursor.id))?;
            update_of(group, cursor).validate()?;
            open.cursors.insert((group.to_owned(), log.clone()), cursor.clone());
        }
        Ok(Vec::from_iter(self.grow(id, old, state, self.max_bytes_for(group))?))
    }

    /// The edit that stores a state with more logs or cursors, if the catalog has room. `None` if nothing is new.
    fn grow(
        &self,
        id: &str,
        old: &TransactionState,
        state: TransactionState,
        max_bytes: u64,
    ) -> Result<Option<Edit>, CatalogError> {
        self.check_size(state_bytes(id, Some(&state)), state_bytes(id, Some(old)), max_bytes)?;
        Ok((state != *old).then(|| store(id, state)))
    }

    fn end(&self, id: &str, producer: ProducerEpoch, outcome: TransactionOutcome) -> Edits {
        // A timeout fences a producer only so that it can't commit the rest of its transaction. Once it aborts, it gets
        // its epoch back, because the response has no field for a new one.
        if outcome == TransactionOutcome::Abort
            && let Some(old) = self.transaction(id)
            && old.has_timed_out(producer)
        {
            let state =
                TransactionState { producer, previous: Some(old.next_mark()), ..old.clone() };
            return Ok(vec![store(id, state)]);
        }
        let old = self.check_producer(id, producer)?;
        if old.open.is_none() {
            let is_retry = old.last_outcome == Some(outcome);
            return if is_retry { Ok(Vec::new()) } else { Err(TransactionError::NotOpen.into()) };
        }
        let (mut edits, state) = self.close(old, outcome)?;
        edits.push(store(id, state));
        Ok(edits)
    }

    fn abort(&self, id: &str, started_us: Option<u64>, new_producer_id: i64) -> Edits {
        let old = self.transaction(id);
        let found_us = old.and_then(|old| old.open.as_ref()).map(|open| open.started_us);
        if started_us.is_some() && started_us != found_us {
            return Ok(Vec::new());
        }
        let old = old.ok_or_else(|| TransactionError::NoSuchId { id: id.to_owned() })?;
        found_us.ok_or_else(|| TransactionError::NothingOpen { id: id.to_owned() })?;
        let (mut edits, state) = self.close(old, TransactionOutcome::Abort)?;
        let producer = old.producer.successor(new_producer_id);
        let is_timeout = started_us.is_some();
        let previous = if is_timeout { Some(old.next_mark()) } else { old.retired_producer() };
        edits.push(store(id, TransactionState { producer, previous, ..state }));
        Ok(edits)
    }

    /// The edits of logs and cursors that end the open transaction, if there is one, and the state afterwards. No size
    /// is checked, so that a full catalog never keeps a transaction from ending.
    fn close(
        &self,
        old: &TransactionState,
        outcome: TransactionOutcome,
    ) -> Result<(Vec<Edit>, TransactionState), CatalogError> {
        let state = TransactionState { last_outcome: Some(outcome), open: None, ..*old };
        let Some(open) = &old.open else { return Ok((Vec::new(), state)) };
        let mut edits = Vec::from_iter(open.logs.iter().map(|(name, (_, number))| {
            Edit::Number(name.clone(), NumberEdit::Close { number: *number, outcome })
        }));
        if outcome == TransactionOutcome::Commit {
            for ((group, name), pending) in &open.cursors {
                let current = self.find(name, Some(pending.id))?.cursor(group);
                let mut cursor = update_of(group, pending).apply(current)?;
                cursor.is_group = true;
                edits.push(Edit::SetCursor(name.clone(), cursor));
            }
        }
        Ok((edits, state))
    }
}

fn update_of(group: &str, pending: &PendingCursor) -> CursorUpdate {
    CursorUpdate { note: Some(pending.note.clone()), ..CursorUpdate::new(group, pending.offset) }
}

/// The edit that stores a state, and notes that the id was used.
fn store(id: &str, state: TransactionState) -> Edit {
    let state = TransactionState { used_us: time_after(state.used_us), ..state };
    Edit::SetTransaction(id.to_owned(), Some(Arc::new(state)))
}

/// The present Unix time, but later than `before_us` even if the clock was set back. So the times of an id ascend.
fn time_after(before_us: u64) -> u64 {
    unix_micros().max(before_us.saturating_add(1))
}

#[cfg(test)]
mod tests;
