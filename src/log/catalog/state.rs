//! The catalog in memory: its lookups, its size, and how it stores edits. `rules` turns changes into edits.
//!
//! All collections are persistent: a copy shares them, and a change copies only the path to what it touches.

pub(super) mod groups;
mod rules;
mod transaction_table;

use std::ops::Bound;
use std::sync::Arc;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use self::transaction_table::TransactionTable;
use super::access::StoredAccess;
use super::baseline::Baselines;
use super::bucket::BucketState;
use super::change::Edit;
use super::cursor::Cursor;
use super::definition::{Definition, TimeRules};
use super::entry::LogEntry;
use super::feature::{FeatureSet, GATES, StoredFeature};
use super::members::GENERATION_FLOOR;
use super::release::Release;
use super::settings::LogSettings;
use crate::log::catalog::transaction::{ProducerEpoch, TransactionState};
use crate::log::transactions::{NumberEdit, Numbers};
use crate::log::types::{CatalogError, LogId, LogName, Offset, TransactionError};
use transaction_table::state_bytes;

/// The default limit on the number of named logs.
pub(crate) const DEFAULT_MAX_LOGS: u64 = 10_000;

/// The limit on the size of the catalog, which is written as one item.
const MAX_BYTES: u64 = 32 << 20;

/// The limit for new groups, new names of cursors, and definitions. The rest is reserved, so that they never lock out
/// the groups and cursors at work.
const MAX_BYTES_FOR_NEW_NAMES: u64 = MAX_BYTES / 10 * 9;

/// Upper bounds on the encoding of a log and of a cursor, without their text.
const BYTES_PER_LOG: u64 = 64;
const BYTES_PER_CURSOR: u64 = 32;

/// The logs of a directory at one moment, with their settings and cursors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// The id that Kafka's clients know a standalone server by. A node's catalog has none, nor has that of a backup, or
    /// one that a version before 0.1.3 has created.
    pub(crate) cluster_id: Option<u64>,
    /// The state of the server's bucket, if it has ever written to one.
    pub(crate) bucket: Option<Arc<BucketState>>,
    /// The stored features that have ever been in use; see [`Catalog::uses`].
    pub(in crate::log) features: FeatureSet,
    /// Set once packs may have counts, and never unset.
    pub(crate) baselines: Option<Baselines>,
    /// The logs of the topics that are being restored; see `rules`.
    staged: RedBlackTreeMapSync<LogName, LogEntry>,
    /// With the default log.
    logs: RedBlackTreeMapSync<LogName, LogEntry>,
    /// For each name of a cursor, the logs that have one.
    logs_by_cursor: RedBlackTreeMapSync<Box<str>, RedBlackTreeSetSync<LogName>>,
    marks: Marks,
    /// Deleted logs whose directories may still exist.
    deleted: RedBlackTreeSetSync<LogId>,
    /// The members of Kafka's consumer groups, as the server has encoded them.
    groups: RedBlackTreeMapSync<String, Arc<[u8]>>,
    transactions: TransactionTable,
    /// The ACL rules and users. They have a size limit of their own, and no copy of the logs has them.
    pub(super) access: Arc<StoredAccess>,
    /// See [`Catalog::forget_all_aborts`].
    discards_aborts: bool,
    /// An upper bound on the size of the encoded logs, groups and transactional ids, without the aborts that wait.
    n_bytes: u64,
}

impl Default for Catalog {
    fn default() -> Catalog {
        Catalog::of([LogEntry::default()], [])
    }
}

impl Catalog {
    /// `logs` has to include the default log.
    pub(super) fn of(
        logs: impl IntoIterator<Item = LogEntry>,
        deleted: impl IntoIterator<Item = LogId>,
    ) -> Catalog {
        let mut catalog = Catalog {
            cluster_id: None,
            bucket: None,
            features: FeatureSet::default(),
            baselines: None,
            staged: RedBlackTreeMapSync::new_sync(),
            logs: RedBlackTreeMapSync::new_sync(),
            logs_by_cursor: RedBlackTreeMapSync::new_sync(),
            marks: Marks::default(),
            deleted: deleted.into_iter().collect(),
            groups: RedBlackTreeMapSync::new_sync(),
            transactions: TransactionTable::default(),
            access: Arc::default(),
            discards_aborts: false,
            n_bytes: 0,
        };
        logs.into_iter().for_each(|log| catalog.put_entry(log));
        catalog
    }

    /// All logs, the default one too, sorted by name.
    pub fn logs(&self) -> impl Iterator<Item = &LogEntry> {
        self.logs_after(None)
    }

    pub(crate) fn logs_after(&self, name: Option<&LogName>) -> impl Iterator<Item = &LogEntry> {
        let start = name.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.logs.range((start, Bound::Unbounded)).map(|(_, log)| log)
    }

    /// The logs `TOPIC` and `TOPIC~N`, also those behind a missing one, sorted by name.
    pub(crate) fn logs_of_topic(&self, topic: &LogName) -> impl Iterator<Item = &LogEntry> {
        let others = topic.partition(1).into_iter().flat_map(|second| self.logs.range(second..));
        let others = others.map(|(_, log)| log);
        let others = others.take_while(|log| log.name.topic() == topic.as_str());
        self.logs.get(topic).into_iter().chain(others)
    }

    /// The logs that have a cursor of this name, sorted by name.
    pub(crate) fn logs_with_cursor(&self, cursor: &str) -> impl Iterator<Item = &LogEntry> {
        let names = self.logs_by_cursor.get(cursor).into_iter().flatten();
        names.filter_map(|name| self.logs.get(name))
    }

    /// The distinct names of all cursors, sorted.
    pub(crate) fn cursor_names(&self) -> impl Iterator<Item = &str> {
        self.logs_by_cursor.keys().map(|name| &**name)
    }

    /// The number of logs besides the default one.
    #[must_use]
    pub(crate) fn n_named(&self) -> u64 {
        self.logs.size() as u64 - 1
    }

    /// The size that counts towards the limit, and that limit.
    pub(crate) const fn usage_bytes(&self) -> (u64, u64) {
        (self.n_bytes, MAX_BYTES)
    }

    /// Fails if the catalog would be too large with these entries in place of those with the same names.
    pub(crate) fn check_room_for(&self, logs: &[LogEntry]) -> Result<(), CatalogError> {
        let replaced = logs.iter().filter_map(|log| self.logs.get(&log.name));
        self.check_size(logs.iter().map(log_bytes).sum(), replaced.map(log_bytes).sum(), MAX_BYTES)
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
            None => Err(self.why_unlisted(name, id)),
        }
    }

    /// The rules of the topic that a log belongs to.
    pub(crate) fn time_rules(&self, log: &LogName) -> TimeRules {
        let first = self.logs.get(&log.topic_name());
        first.map(|first| first.definition.time_rules()).unwrap_or_default()
    }

    /// See [`LogEntry::deleted_to`]. It is 0 for a log that doesn't exist.
    pub(crate) fn deleted_to(&self, name: &LogName) -> Offset {
        // Each fetch asks this for each of its partitions, and most catalogs have nothing to look up.
        if !self.features.contains(StoredFeature::ExactLogStart) {
            return Offset(0);
        }
        self.logs.get(name).map_or(Offset(0), |log| log.deleted_to)
    }

    /// The stored consumer groups, sorted by name.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.groups.iter().map(|(name, state)| (&**name, &**state))
    }

    /// The stored ACL rules and users. The pointer stays the same until they change.
    pub(crate) const fn access(&self) -> &Arc<StoredAccess> {
        &self.access
    }

    /// Removes all ACL rules and users.
    pub(in crate::log) fn clear_access(&mut self) {
        self.access = Arc::default();
    }

    pub(in crate::log) fn deleted(&self) -> impl Iterator<Item = LogId> {
        self.deleted.iter().copied()
    }

    /// A copy of the catalog without its id and the marks of deleted logs, which a cluster doesn't need.
    pub(in crate::log) fn for_cluster(&self) -> Catalog {
        Catalog { cluster_id: None, deleted: RedBlackTreeSetSync::new_sync(), ..self.clone() }
    }

    /// Whether this has nothing that a user has stored: no named log, cursor, group, transactional id, rule or user,
    /// and no state of a bucket.
    pub(in crate::log) fn is_unused(&self) -> bool {
        self.logs().eq([&LogEntry::default()])
            && self.staged.is_empty()
            && self.groups.is_empty()
            && self.transactions == TransactionTable::default()
            && self.access.is_empty()
            && self.bucket.is_none()
    }

    pub(super) fn is_marked_deleted(&self, id: LogId) -> bool {
        self.deleted.contains(&id)
    }

    pub(super) fn mark_deleted(&mut self, id: LogId) {
        self.deleted.insert_mut(id);
    }

    fn unmark_deleted(&mut self, id: LogId) {
        self.deleted.remove_mut(&id);
    }

    /// Adds a log. Like the other `put` and `remove` methods it applies no rule, since a cluster's leader has done
    /// that.
    pub(in crate::log) fn put_log(&mut self, name: LogName, id: LogId, settings: LogSettings) {
        self.put_entry(LogEntry::new(name, id, settings));
    }

    pub(in crate::log) fn put_entry(&mut self, log: LogEntry) {
        self.unlist_log(&log.name);
        self.n_bytes += log_bytes(&log);
        if log.deleted_to > Offset(0) {
            self.features.insert(StoredFeature::ExactLogStart);
        }
        if log.swap_end > Offset(0) {
            self.features.insert(StoredFeature::SwapEnds);
        }
        if log.cursors().any(|cursor| cursor.is_foreign) {
            self.features.insert(StoredFeature::ForeignCursors);
        }
        log.cursors().for_each(|cursor| self.index_cursor(&log.name, &cursor.name));
        log.cursors().for_each(|cursor| self.marks.add(&log.name, cursor));
        self.logs.insert_mut(log.name.clone(), log);
    }

    pub(in crate::log) fn put_settings(&mut self, name: &LogName, settings: LogSettings) {
        if let Some(log) = self.logs.get_mut(name) {
            // Without a bucket the mark is left out, so that older versions can still read the catalog.
            log.eviction.was_compacted |=
                self.bucket.is_some() && log.settings.compact && !settings.compact;
            log.settings = settings;
        }
    }

    pub(in crate::log) fn put_definition(&mut self, name: &LogName, definition: Definition) {
        if let Some(log) = self.logs.get_mut(name) {
            self.n_bytes = self.n_bytes + definition.n_bytes() - log.definition.n_bytes();
            log.definition = definition;
        }
    }

    pub(in crate::log) fn put_deleted_to(&mut self, name: &LogName, offset: Offset) {
        if let Some(log) = self.logs.get_mut(name) {
            log.deleted_to = log.deleted_to.max(offset);
            log.swap_end = Offset(0);
            self.features.insert(StoredFeature::ExactLogStart);
        }
    }

    /// Removes a live or a staged log. The two may have the same name.
    pub(in crate::log) fn remove_stored(&mut self, name: &LogName, id: LogId) {
        if self.is_staged(name, id) { self.unstage(name) } else { self.remove_log(name) }
    }

    pub(in crate::log) fn remove_log(&mut self, name: &LogName) {
        self.unlist_log(name);
        self.leave_transactions(name);
    }

    fn unlist_log(&mut self, name: &LogName) {
        let Some(log) = self.logs.get(name).cloned() else { return };
        self.n_bytes -= log_bytes(&log);
        log.cursors().for_each(|cursor| self.unindex_cursor(name, &cursor.name));
        log.cursors().for_each(|cursor| self.marks.remove(name, cursor));
        self.logs.remove_mut(name);
    }

    pub(in crate::log) fn put_cursor(&mut self, name: &LogName, cursor: Cursor) {
        let Some(log) = self.logs.get_mut(name) else { return };
        if cursor.is_foreign {
            self.features.insert(StoredFeature::ForeignCursors);
        }
        let old = log.cursor(&cursor.name);
        if old.is_none_or(|old| old.is_group != cursor.is_group) {
            old.inspect(|old| self.marks.remove(name, old));
            self.marks.add(name, &cursor);
        }
        let old_bytes = old.map(cursor_bytes);
        self.n_bytes = self.n_bytes + cursor_bytes(&cursor) - old_bytes.unwrap_or(0);
        let new = old_bytes.is_none().then(|| (log.name.clone(), cursor.name.clone()));
        log.put_cursor(cursor);
        if let Some((log, cursor)) = new {
            self.index_cursor(&log, &cursor);
        }
    }

    pub(in crate::log) fn remove_cursor(&mut self, name: &LogName, cursor: &str) {
        let Some(log) = self.logs.get_mut(name) else { return };
        self.n_bytes -= log.cursor(cursor).map_or(0, cursor_bytes);
        log.cursor(cursor).inspect(|old| self.marks.remove(name, old));
        log.remove_cursor(cursor);
        self.unindex_cursor(name, cursor);
    }

    pub(in crate::log) fn put_group(&mut self, name: &str, state: Option<Arc<[u8]>>) {
        self.n_bytes += group_bytes(name, state.as_ref());
        self.n_bytes -= group_bytes(name, self.groups.get(name));
        match state {
            Some(state) => self.groups.insert_mut(name.to_owned(), state),
            None => drop(self.groups.remove_mut(name)),
        }
    }

    /// Stores one result of a change.
    pub(crate) fn put(&mut self, edit: Edit) {
        match edit {
            Edit::Create(log, id, settings) => {
                self.put_log(log, id, settings);
                self.unmark_deleted(id);
            }
            Edit::Configure(log, settings, definition) => {
                self.put_settings(&log, settings);
                if let Some(definition) = definition {
                    self.put_definition(&log, definition);
                }
            }
            Edit::Define(log, definition) => self.put_definition(&log, definition),
            Edit::Delete(log) => {
                let Ok(id) = self.find_stored(&log, None).map(|log| log.id) else { return };
                self.remove_stored(&log, id);
                self.mark_deleted(id);
            }
            Edit::Unstage(log, id) => {
                self.unstage(&log);
                self.mark_deleted(id);
            }
            Edit::Replace(logs) => {
                self.put_successors(logs).into_iter().for_each(|id| self.mark_deleted(id));
            }
            Edit::Stage(log) => self.put_staged(*log),
            Edit::Publish(log) => {
                self.unstage(&log.name);
                self.put_entry(*log);
            }
            Edit::Forget(id) => self.unmark_deleted(id),
            Edit::SetCursor(log, cursor) => self.put_cursor(&log, cursor),
            Edit::DeleteCursor(log, cursor) => self.remove_cursor(&log, &cursor),
            Edit::SetGroup(name, state) => self.put_group(&name, state),
            Edit::SetTransaction(id, state) => self.put_transaction(&id, state),
            Edit::Number(log, edit) => self.edit_numbers(&log, &edit),
            Edit::ForgetSwap(log) => self.forget_swap(&log),
            Edit::Use(feature) => self.features.insert(feature),
            Edit::SetBaselines(baselines) => self.baselines = Some(baselines),
            Edit::Access(edits) => {
                self.features.insert(StoredFeature::Access);
                let access = Arc::make_mut(&mut self.access);
                edits.into_iter().for_each(|edit| access.put(edit));
            }
            Edit::SetBucket(state) => self.bucket = Some(state),
            Edit::SetEviction(log, eviction) => self.put_eviction(&log, eviction),
            Edit::DeleteRecords(log, before) => self.put_deleted_to(&log, before),
        }
    }

    fn index_cursor(&mut self, log: &LogName, cursor: &str) {
        match self.logs_by_cursor.get_mut(cursor) {
            Some(logs) => logs.insert_mut(log.clone()),
            None => {
                self.logs_by_cursor.insert_mut(cursor.into(), [log.clone()].into_iter().collect());
            }
        }
    }

    fn unindex_cursor(&mut self, log: &LogName, cursor: &str) {
        let Some(logs) = self.logs_by_cursor.get_mut(cursor) else { return };
        logs.remove_mut(log);
        if logs.is_empty() {
            self.logs_by_cursor.remove_mut(cursor);
        }
    }

    /// The limit up to which the group or the cursors of this name may grow the catalog.
    fn max_bytes_for(&self, name: &str) -> u64 {
        let is_known = self.logs_by_cursor.contains_key(name)
            || self.groups.contains_key(name)
            || name == GENERATION_FLOOR;
        if is_known { MAX_BYTES } else { MAX_BYTES_FOR_NEW_NAMES }
    }

    /// A change that doesn't grow the catalog always passes.
    fn check_size(
        &self,
        added_bytes: u64,
        removed_bytes: u64,
        max: u64,
    ) -> Result<(), CatalogError> {
        let n_bytes = self.n_bytes + added_bytes - removed_bytes;
        if n_bytes > max.max(self.n_bytes) {
            return Err(CatalogError::Full { max });
        }
        Ok(())
    }
}

fn log_bytes(log: &LogEntry) -> u64 {
    let cursors: u64 = log.cursors().map(cursor_bytes).sum();
    BYTES_PER_LOG + log.name.as_str().len() as u64 + log.definition.n_bytes() + cursors
}

fn group_bytes(name: &str, state: Option<&Arc<[u8]>>) -> u64 {
    state.map_or(0, |state| BYTES_PER_CURSOR + (name.len() + state.len()) as u64)
}

fn cursor_bytes(cursor: &Cursor) -> u64 {
    BYTES_PER_CURSOR + (cursor.name.len() + cursor.note.len()) as u64
}

// The index of marked cursors, by which a group's topics are found without looking at any cursor.

/// For each group, the number of its marked cursors in each topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Marks(RedBlackTreeMapSync<Box<str>, RedBlackTreeMapSync<Box<str>, u64>>);

impl Marks {
    fn has(&self, group: &str, topic: &str) -> bool {
        self.0.get(group).is_some_and(|topics| topics.contains_key(topic))
    }

    fn topics(&self, group: &str) -> impl Iterator<Item = &str> {
        self.0.get(group).into_iter().flat_map(|topics| topics.keys()).map(|topic| &**topic)
    }

    /// The first group whose name is greater than `name`.
    fn group_after(&self, name: &str) -> Option<&str> {
        let mut later = self.0.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        later.next().map(|(name, _)| &**name)
    }

    /// Counts a cursor, if it is marked.
    fn add(&mut self, log: &LogName, cursor: &Cursor) {
        if cursor.is_group {
            self.count(&cursor.name, log.topic(), 1);
        }
    }

    fn remove(&mut self, log: &LogName, cursor: &Cursor) {
        if cursor.is_group {
            self.count(&cursor.name, log.topic(), -1);
        }
    }

    fn count(&mut self, group: &str, topic: &str, change: i64) {
        let mut topics = self.0.get(group).cloned().unwrap_or_default();
        match topics.get(topic).copied().unwrap_or(0).saturating_add_signed(change) {
            0 => drop(topics.remove_mut(topic)),
            n_cursors => topics.insert_mut(topic.into(), n_cursors),
        }
        if topics.is_empty() {
            self.0.remove_mut(group);
        } else {
            self.0.insert_mut(group.into(), topics);
        }
    }
}

/// Lookups of a catalog's transactions, and changes to which no rule applies.
impl Catalog {
    pub(crate) fn transaction(&self, id: &str) -> Option<&TransactionState> {
        self.transactions.get(id)
    }

    /// The transactional ids that are greater than `after`, sorted.
    pub(crate) fn transactions_after<'a>(
        &'a self,
        after: &str,
    ) -> impl Iterator<Item = (&'a str, &'a TransactionState)> + use<'a> {
        self.transactions.after(after)
    }

    /// The ids that have an open transaction, sorted.
    pub(crate) fn open_transactions(&self) -> impl Iterator<Item = (&str, &TransactionState)> {
        self.transactions.open()
    }

    pub(crate) fn n_transactional_ids(&self) -> u64 {
        self.transactions.len()
    }

    /// Whether a producer has used a transactional id in this directory. The ids that a backup has copied don't count.
    pub(crate) fn has_own_transactional_ids(&self) -> bool {
        self.transactions_after("").any(|(_, state)| !state.producer.is_retired())
    }

    /// The ids without an open transaction that were last used before this Unix time, the longest idle one first.
    pub(crate) fn idle_ids(&self, before_us: u64) -> impl Iterator<Item = &str> {
        self.transactions.idle_before(before_us)
    }

    /// The state of an id, unless the producer isn't its current instance.
    pub(crate) fn check_producer(
        &self,
        id: &str,
        producer: ProducerEpoch,
    ) -> Result<&TransactionState, CatalogError> {
        let knows = |state: &&TransactionState| {
            state.producer.id == producer.id
                || state.retired_producer() == Some(ProducerEpoch::retired(producer.id))
        };
        match self.transaction(id).filter(knows) {
            Some(state) if state.producer == producer => Ok(state),
            Some(_) => Err(TransactionError::Fenced.into()),
            None => Err(TransactionError::UnknownProducer.into()),
        }
    }

    /// Whether a timeout has fenced this producer, and no other one has started with its id since.
    pub(crate) fn has_timed_out(&self, id: &str, producer: ProducerEpoch) -> bool {
        self.transaction(id).is_some_and(|state| state.has_timed_out(producer))
    }

    /// The number that a producer's open transaction has in a log.
    pub(crate) fn number_in(
        &self,
        id: &str,
        producer: ProducerEpoch,
        log: &LogName,
        log_id: LogId,
    ) -> Result<u64, CatalogError> {
        let open = self.check_producer(id, producer)?.open.as_ref();
        match open.and_then(|open| open.logs.get(log)) {
            Some((joined, number)) if *joined == log_id => Ok(*number),
            _ => Err(TransactionError::NotOpen.into()),
        }
    }

    pub(crate) fn has_pending_cursor(&self, group: &str, log: &LogName) -> bool {
        self.transactions.has_pending(group, Some(log))
    }

    pub(crate) fn has_pending_cursors(&self, group: &str) -> bool {
        self.transactions.has_pending(group, None)
    }

    /// Makes this copy drop a log's aborts whenever its numbers change. A leader's decider never learns that they were
    /// saved, so they would pile up in its copy.
    pub(crate) const fn forget_all_aborts(&mut self) {
        self.discards_aborts = true;
    }

    pub(in crate::log) fn put_transaction(
        &mut self,
        id: &str,
        state: Option<Arc<TransactionState>>,
    ) {
        self.n_bytes += state_bytes(id, state.as_deref());
        self.n_bytes -= state_bytes(id, self.transaction(id));
        self.transactions.put(id, state);
    }

    /// Gives a catalog without transactional ids those of another one. They are shared, not copied.
    fn with_transactions_of(mut self, other: &Catalog) -> Catalog {
        self.transactions = other.transactions.clone();
        self.n_bytes += self.transactions.n_bytes();
        self
    }

    pub(in crate::log) fn put_numbers(&mut self, name: &LogName, numbers: Numbers) {
        if let Some(log) = self.logs.get_mut(name) {
            log.numbers = numbers;
        }
    }

    fn edit_numbers(&mut self, name: &LogName, edit: &NumberEdit) {
        let Some(log) = self.logs.get_mut(name) else { return };
        log.numbers.apply(edit);
        if self.discards_aborts {
            log.numbers = log.numbers.without_aborts();
        }
    }

    /// Takes a deleted log and its pending cursors out of their transactions, which can still commit.
    fn leave_transactions(&mut self, name: &LogName) {
        let changed = Vec::from_iter(self.open_transactions().filter_map(|(id, state)| {
            let open = state.open.as_ref()?;
            let has_log =
                open.logs.contains_key(name) || open.cursors.keys().any(|(_, log)| log == name);
            has_log.then(|| (id.to_owned(), state.clone()))
        }));
        for (id, mut state) in changed {
            if let Some(open) = &mut state.open {
                open.logs.remove(name);
                open.cursors.retain(|(_, log), _| log != name);
            }
            self.put_transaction(&id, Some(Arc::new(state)));
        }
    }
}

/// Says which stored features a catalog has in use, and what therefore prevents a rollback.
///
/// Invariant: each use of such a feature shows in the catalog, so no other file has to be read to decide this.
impl Catalog {
    /// Whether a feature is in use.
    pub(crate) fn uses(&self, feature: StoredFeature) -> bool {
        self.features.contains(feature)
    }

    /// Describes each feature in use that `release` can't read.
    pub(crate) fn rollback_obstacles(&self, release: Release) -> Vec<&'static str> {
        let newer = GATES.iter().filter(|gate| gate.since > release);
        newer.filter(|gate| self.uses(gate.feature)).map(|gate| gate.obstacle).collect()
    }

    /// Whether a stored feature is in use that an `earlier` state of this catalog didn't have.
    pub(crate) fn has_new_feature(&self, earlier: &Catalog) -> bool {
        StoredFeature::all().any(|feature| self.uses(feature) && !earlier.uses(feature))
    }
}

#[cfg(test)]
mod tests;
