//! Makes a backup a cut, by the rule of `src/log/copies/backup/cut.rs`.
//!
//! The source's catalog, as the pass has first read it, defines the cut. The copy's catalog gets its cursors and its
//! numbers in one write, after all frames. Until then, the frames of newer transactions count as undecided in the copy,
//! so a backup that is killed still reads and restores as the previous cut.

use std::collections::BTreeSet;

use super::{BackupPass, Finished};
use crate::backup::error::BackupError;
use crate::backup::mismatch;
use crate::backup::outcome::Outcome;
use crate::backup::source::{Bounds, Cut};
use crate::error::ErrorClass;
use crate::log::copies::backup::LogCopy;
use crate::log::copies::backup::outcomes::SourceOutcomes;
use crate::log::{LogEntry, LogName, Offset};
use crate::text::time::now_us;
use crate::text::words::counted;

/// The most logs that a note names.
const MAX_NAMED_LOGS: usize = 10;

impl BackupPass<'_> {
    /// Reads the offsets of a source's log, and then its outcomes. A log that has never been in a transaction as of the
    /// cut has none to read, unless the caller `needs_outcomes`. A copy without outcomes stops at the first frame of a
    /// transaction.
    pub(super) fn read_source(
        &self,
        log: &LogEntry,
        seen: Offset,
        needs_outcomes: bool,
    ) -> Result<(Bounds, SourceOutcomes), BackupError> {
        let mut bounds = self.source.bounds_to_copy(log, seen)?;
        let of_outcomes = |cause: BackupError| match cause.class() {
            ErrorClass::Damaged => BackupError::LostOutcomes { cause: Box::new(cause) },
            _ => cause,
        };
        self.source.check_outcomes(log).map_err(of_outcomes)?;
        // A restore takes all frames, or backups of the restored log couldn't continue into the same directory.
        if log.numbers.is_unused() && !needs_outcomes && !self.options.is_restore {
            return Ok((bounds, SourceOutcomes::unused()));
        }
        let outcomes = self.source.outcomes(log, bounds.offsets.end).map_err(of_outcomes)?;
        // Records whose aborts the source has dropped count as removed, even if it still has some of them.
        let start = bounds.offsets.start.max(outcomes.complete_from());
        if bounds.removed_to == bounds.offsets.start {
            bounds.removed_to = start;
        }
        bounds.offsets.start = start;
        Ok((bounds, outcomes))
    }

    /// Fails if the source and the copy disagree about a transaction.
    pub(super) fn check_outcomes(
        &self,
        log: &LogEntry,
        copy: &LogCopy,
        outcomes: &SourceOutcomes,
    ) -> Result<(), BackupError> {
        let Some(conflict) = self.own(copy.find_conflict(outcomes))? else { return Ok(()) };
        Err(mismatch::other_transactions(&log.name, &copy.offsets(), conflict))
    }

    /// Adds the source's outcomes to those of the copy, after the check for a gap.
    pub(super) fn merge_outcomes(
        &self,
        log: &LogEntry,
        copy: &mut LogCopy,
        outcomes: &SourceOutcomes,
    ) -> Result<(), BackupError> {
        self.check_outcomes(log, copy, outcomes)?;
        let was_unused = copy.numbers().is_unused();
        let n_forgotten = self.own(copy.merge_outcomes(outcomes))?;
        if was_unused && !copy.numbers().is_unused() {
            self.own(self.backup.put_first_numbers(&log.name, copy.numbers()))?;
        }
        if n_forgotten > 0 {
            tracing::warn!(
                "the backup of {} has aborted {} that began before the gap, because the source no longer knows the \
                 outcome",
                log.name,
                counted(n_forgotten as u64, "transaction")
            );
        }
        Ok(())
    }

    /// Finds a log whose new frames the source may have compacted in favor of records that the cut hasn't decided.
    pub(super) fn find_overtaken<'a>(
        &self,
        cut: &Cut,
        logs: &'a [Finished],
    ) -> Result<Option<&'a LogName>, BackupError> {
        let is_beyond = |log: &&Finished| cut.decided(&log.entry).is_overtaken(log.compacted_to);
        if !logs.iter().any(|log| is_beyond(&log)) {
            return Ok(None);
        }
        // If a log's numbers are still those of the cut, no transaction has ended since, so compaction has relied
        // only on commits that the cut has, too.
        let now = self.source.cut(self.options.listed())?;
        let numbers_in = |cut: &Cut, log: &Finished| cut.entry(&log.entry).numbers.without_aborts();
        let has_changed = |log: &&Finished| numbers_in(&now, log) != numbers_in(cut, log);
        Ok(logs.iter().filter(is_beyond).find(has_changed).map(|log| &log.entry.name))
    }

    /// Gives the copy's catalog the entries of these logs and the cut's transactional ids, in one write.
    pub(super) fn write_cut(&self, cut: &Cut, logs: &[Finished]) -> Result<(), BackupError> {
        let entries = Vec::from_iter(logs.iter().map(|log| log.entry.clone()));
        if self.options.is_restore {
            let ids = cut.ids.clone().renewed(now_us());
            return self.own(self.backup.update(&entries, Some(&ids)));
        }
        self.session().update(&entries, Some(&cut.ids))
    }

    /// Compacts the logs with transactions. That has to wait for the copy's new catalog, which says which
    /// of their records are committed.
    pub(super) fn pack_decided(
        &self,
        logs: &[Finished],
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        for Finished { entry, .. } in logs.iter().filter(|log| log.needs_packing) {
            let packed = self.own(self.backup.open_log(entry)).and_then(|mut copy| {
                let packed = self.pack(entry, &mut copy, true, is_first);
                self.own(copy.finish()).and(packed)
            });
            self.tolerate(entry, packed, outcome)?;
        }
        Ok(())
    }

    /// Names the logs whose newest records were left for the next run. A node's directory may lag by a minute.
    pub(super) fn note_stopped(&self, logs: &[Finished]) {
        for log in logs.iter().filter(|log| log.has_stopped).take(MAX_NAMED_LOGS) {
            self.observer.note(&format!(
                "the copy of {} ends before a transaction that is newer than the source's catalog; the next run \
                 continues there",
                log.entry.name
            ));
        }
    }

    /// Says what the source has that the copy doesn't get.
    pub(super) fn note_omissions(&self, cut: &Cut, excluded: &[LogEntry]) {
        if cut.has_transactions() {
            self.note_left_out(excluded);
        }
        if cut.has_stored_access {
            self.observer.note(
                "the source's stored ACL rules and users aren't copied: `proglog acl export` saves the rules, and \
                 passwords have to be set again after a restore",
            );
        }
    }

    /// Says that the logs which `--log` or `--exclude` leave out aren't part of the cut.
    fn note_left_out(&self, excluded: &[LogEntry]) {
        let names = excluded.iter().take(MAX_NAMED_LOGS).map(|log| log.name.to_string());
        let mut names = Vec::from_iter(names);
        if excluded.len() > MAX_NAMED_LOGS {
            names.push(format!("{} more", excluded.len() - MAX_NAMED_LOGS));
        }
        names.extend(self.options.only.as_ref().map(|only| format!("all logs outside of {only}")));
        if !names.is_empty() {
            self.observer.note(&format!(
                "the source has transactions, and the backup may lack their records and cursors in the logs that it \
                 leaves out: {}",
                names.join(", ")
            ));
        }
    }
}

/// Adds to the failure of each log that the log isn't part of the cut.
pub(super) fn note_failed(outcome: &mut Outcome) {
    let failures = outcome.failures.drain(..);
    outcome.failures =
        failures.map(|cause| BackupError::OutsideOfCut { cause: Box::new(cause) }).collect();
}

/// Marks the logs with transactions if a server hasn't sent all its transactional ids. That is no failure, since nothing
/// tells whether those ids have written to these logs.
pub(super) fn note_missing_ids(cut: &Cut, logs: &[Finished], outcome: &mut Outcome) {
    if cut.ids.n_hidden == 0 {
        return;
    }
    let with_transactions = logs.iter().filter(|log| !log.entry.numbers.is_unused());
    let names = BTreeSet::from_iter(with_transactions.map(|log| &log.entry.name));
    for log in outcome.logs.iter_mut().filter(|log| names.contains(&log.name)) {
        log.may_lack_ids = true;
    }
}
