//! Staged logs: those of a topic that is being restored, until it is published.
//!
//! Staged logs are kept apart, so clients, retention, compaction, backups and the bucket don't find them.
//! Only code that keeps files, such as a node's checkpoint, asks for the *stored* logs, which include them.
//!
//! Invariant: a topic's staged logs are published together. Live logs of their names exist only beside a `replacement`.

use std::collections::BTreeSet;

use super::{Catalog, MAX_BYTES, MAX_BYTES_FOR_NEW_NAMES, log_bytes};
use crate::log::catalog::change::{Change, Edit};
use crate::log::catalog::cursor::{Cursor, unix_micros};
use crate::log::catalog::entry::LogEntry;
use crate::log::catalog::feature::StoredFeature;
use crate::log::types::{CatalogError, LogId, LogName};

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

    pub(super) fn edit_to_stage(&self, log: &LogEntry) -> Result<Edit, CatalogError> {
        if !self.is_free_to_stage(log) {
            return Err(CatalogError::LogExists { name: log.name.to_string() });
        }
        Ok(Edit::Stage(Box::new(log.clone())))
    }

    pub(super) fn edits_to_publish(&self, logs: &[LogEntry]) -> Result<Vec<Edit>, CatalogError> {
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
    pub(super) fn published_entries(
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
