//! The rules for replacing a live topic by staged logs of the same names. `log/copies/restore` has the steps.
//!
//! Invariants
//! - While a topic has both live and staged logs, it gains and loses no live log.
//! - One edit deletes all its live logs and publishes all its staged ones.

use std::collections::BTreeMap;

use super::staging::topics_of;
use super::{Catalog, log_bytes};
use crate::log::catalog::change::Edit;
use crate::log::catalog::entry::LogEntry;
use crate::log::catalog::successor::Successor;
use crate::log::types::{CatalogError, LogId, LogName, Offset, TransactionError};

impl Catalog {
    /// Fails if the topic of this log has both live and staged logs.
    pub(super) fn check_not_replacing(&self, log: &LogName) -> Result<(), CatalogError> {
        if self.staged.contains_key(&log.topic_name()) && !self.is_restoring(log) {
            return Err(CatalogError::TopicReplacing { name: log.topic().to_owned() });
        }
        Ok(())
    }

    /// Rejects deleting a live log beside its replacement. Older clients advise a deletion to cancel a restore.
    pub(super) fn edit_to_delete(&self, name: &LogName, id: LogId) -> Result<Edit, CatalogError> {
        self.find_stored(name, Some(id))?;
        if !self.is_staged(name, id) {
            self.check_not_replacing(name)?;
        } else if self.logs_of_topic(&name.topic_name()).next().is_some() {
            return Ok(Edit::Unstage(name.clone(), id));
        }
        Ok(Edit::Delete(name.clone()))
    }

    /// The edits that swap staged logs for the live ones, which have to be as in `copied`.
    pub(super) fn edits_to_replace(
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
        let mut live = Vec::new();
        for topic in topics_of(logs) {
            live.extend(self.logs_of_topic(&topic));
        }
        live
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

#[cfg(test)]
mod tests;
