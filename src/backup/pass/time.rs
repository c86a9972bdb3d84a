//! Decides up to which time a copy lacks no record, and which logs hold that time back.
//!
//! A log has *stalled* if a pass has failed for it, even only for lack of old records, or if the copy has it and a flag
//! or an ACL leaves it out. So have the logs that an ACL has always hidden, unless they aren't wanted. A log that the
//! source no longer has hasn't stalled.

use std::collections::BTreeSet;

use super::{BackupPass, Finished};
use crate::backup::error::BackupError;
use crate::backup::outcome::Outcome;
use crate::backup::source::Cut;
use crate::log::copies::backup::as_of::{AsOf, HiddenLogs};
use crate::log::{LogEntry, LogName};

impl BackupPass<'_> {
    /// Stores the time that the source had before the cut was read, unless a log has stalled. The backup must have that
    /// cut. The pass was to copy the logs `selected`, and has left out the logs `excluded`.
    pub(super) fn store_time(
        &self,
        of_source: AsOf,
        selected: &[LogName],
        excluded: &[LogEntry],
        finished: &[Finished],
        outcome: &Outcome,
    ) -> Result<(), BackupError> {
        // The time would mark the directory as a copy, and so keep its own server from starting.
        if !outcome.has_only_damage() && self.backup.is_in_service() {
            return Ok(());
        }

        let current = finished.iter().filter(|log| log.is_complete).map(|log| &log.entry.name);
        let current = BTreeSet::from_iter(current);
        let failed = outcome.failures.iter().filter_map(BackupError::log);
        let mut stalled = BTreeSet::from_iter(failed.filter(|log| !current.contains(log)).cloned());
        stalled.extend(outcome.hidden.iter().cloned());
        let lacking = finished.iter().filter(|log| log.lack.is_some() || log.has_passed_cursor);
        stalled.extend(lacking.map(|log| log.entry.name.clone()));

        // Each of the copy's other logs is either left out, or gone from the source.
        let mut as_of = of_source;
        let catalog = self.own(self.backup.catalog())?;
        let selected = BTreeSet::from_iter(selected);
        let excluded_ids = BTreeSet::from_iter(excluded.iter().map(|log| log.id));
        let is_begun =
            |own: &&LogEntry| !own.name.is_default() || self.backup.has_default_records();
        let is_other =
            |own: &&LogEntry| !selected.contains(&own.name) && !stalled.contains(&own.name);
        let others = Vec::from_iter(catalog.logs().filter(is_begun).filter(is_other));
        let mut unlisted = Vec::new();
        for own in others {
            if excluded_ids.contains(&own.id) {
                stalled.insert(own.name.clone());
            } else if self.options.selects(&own.name) {
                // The pass has asked the source about this log, and hasn't failed.
                as_of.deleted.insert(own.name.clone());
            } else {
                unlisted.push(own);
            }
        }
        for (own, is_deleted) in self.ask_if_deleted(unlisted)? {
            let logs = if is_deleted { &mut as_of.deleted } else { &mut stalled };
            logs.insert(own.name.clone());
        }
        // A call that a signal has ended says nothing about its log.
        self.stop.check()?;

        if !stalled.is_empty() {
            as_of.time_us = as_of.time_us.min(self.time_of_stalled(&stalled));
        }
        let never_copied = excluded.iter().filter(|log| !stalled.contains(&log.name));
        as_of.excluded.extend(never_copied.map(|log| log.name.clone()));
        as_of.only = self.options.listed().cloned().or(as_of.only);
        as_of.deleted.retain(|log| catalog.get(log).is_ok());
        as_of.stalled.retain(|log| self.options.selects(log));
        as_of.stalled.extend(stalled);
        self.put_time(&as_of)
    }

    /// Adds what the copy doesn't get from a source with this cut. A source that is itself a copy has stated its own.
    pub(super) fn with_omissions(&self, mut as_of: AsOf, cut: &Cut) -> AsOf {
        as_of.has_stored_access |= cut.has_stored_access;
        let has_missing = cut.hides_logs || as_of.hidden == HiddenLogs::Missing;
        if self.options.only.is_some() {
            as_of.hidden = HiddenLogs::None;
        } else if has_missing && self.options.is_visible_only {
            as_of.hidden = HiddenLogs::Unwanted;
        } else if cut.hides_logs {
            as_of.hidden = HiddenLogs::Missing;
            as_of.time_us = as_of.time_us.min(self.time_of_hidden());
        }
        as_of
    }

    /// Notes a log that has kept the whole backup at its previous cut. A directory in service gets no mark for that.
    pub(super) fn store_overtaken(&self, log: &LogName) -> Result<(), BackupError> {
        if self.backup.is_in_service() {
            return Ok(());
        }
        let mut as_of = self.backup.as_of().unwrap_or_default();
        as_of.time_us = self.time_of_stalled(&BTreeSet::from([log.clone()]));
        as_of.stalled.insert(log.clone());
        self.put_time(&as_of)
    }

    fn put_time(&self, as_of: &AsOf) -> Result<(), BackupError> {
        self.own(self.backup.put_as_of(as_of))?;
        self.observer.note_time(as_of);
        Ok(())
    }

    /// The copy's previous time, unless that didn't include the hidden logs.
    fn time_of_hidden(&self) -> Option<u64> {
        let previous = self.backup.as_of()?;
        let were_left_out = previous.hidden == HiddenLogs::Unwanted || previous.only.is_some();
        if were_left_out { None } else { previous.time_us }
    }

    /// The copy's previous time, unless that didn't include one of these logs.
    fn time_of_stalled(&self, stalled: &BTreeSet<LogName>) -> Option<u64> {
        let previous = self.backup.as_of()?;
        let was_left_out = |log: &LogName| {
            previous.excluded.contains(log)
                || previous.only.as_ref().is_some_and(|only| !only.covers(log))
        };
        if stalled.difference(&previous.stalled).any(was_left_out) {
            None
        } else {
            previous.time_us
        }
    }
}
