//! Settles a backup, so that it can be written to: aborts the transactions that its catalog hasn't decided. No producer
//! could ever end them, because a backup has fenced all producers.
//!
//! The files get the aborts first, then the catalog closes the numbers, and the marks are removed last. Readers see
//! the same records after each step, and after a crash the marks make the next start repeat all steps.

use crate::log::catalog::LogEntry;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::directory::reader::LogReader;
use crate::log::system::dir::LogDir;
use crate::log::transactions::{AbortedRange, Numbers, Outcomes};
use crate::log::types::{LogError, Offset};

impl CatalogReader {
    /// Settles all logs that are marked as a backup's. None of them may be open for writing.
    pub(crate) fn settle_backup(&self) -> Result<(), LogError> {
        let catalog = self.load()?;
        let named = || catalog.logs().filter(|log| !log.name.is_default());
        for log in named().filter(|log| log.deleted_to > Offset(0)) {
            self.remove_stale_segments(log)?;
        }
        self.settle(named())
    }

    /// Removes the segments of deleted records, if a backup has kept them although it has missed their delete markers.
    /// Snapshots and uploads copy all segments, and would reject such a log as stale.
    fn remove_stale_segments(&self, log: &LogEntry) -> Result<(), LogError> {
        // Requests for a log report why it can't be opened.
        let status = self.read(log).map(|log| log.pack_status());
        if !status.is_ok_and(|status| status.clean_to < status.purged_to) {
            return Ok(());
        }
        let dir = self.file.folder.log_dir(&log.name, log.id);
        let mut deleted = dir.list()?.segments;
        deleted.retain(|files| files.next_base.is_some_and(|end| end <= log.deleted_to));
        deleted.into_iter().try_for_each(|files| dir.remove_segment(files))
    }

    /// Settles those of these logs that are marked. Nobody else may write them meanwhile. A log with damaged outcomes is
    /// skipped, because it rejects appends anyway.
    pub(in crate::log) fn settle<'a>(
        &self,
        logs: impl Iterator<Item = &'a LogEntry>,
    ) -> Result<(), LogError> {
        let mut settled = Vec::new();
        for log in logs {
            let dir = self.file.folder.log_dir(&log.name, log.id);
            let file = match Outcomes::load(&dir) {
                Err(LogError::OutcomesDamaged { .. } | LogError::NewerFormat { .. }) => None,
                loaded => loaded?,
            };
            if let Some(file) = file.filter(|file| file.is_backup() && file.covers(&log.numbers)) {
                let outcomes = abort_undecided(&file, &log.numbers, &self.read(log)?);
                outcomes.save(&dir)?;
                settled.push((log, dir, outcomes));
            }
        }
        if settled.is_empty() {
            return Ok(());
        }

        self.file.update(|catalog| {
            for (log, _, outcomes) in &settled {
                catalog.put_numbers(&log.name, outcomes.numbers().clone());
            }
        })?;

        let n_aborted = |(log, _, outcomes): &(&LogEntry, _, Outcomes)| {
            outcomes.numbers().n_aborts() - log.numbers.n_aborts()
        };
        if let n_logs @ 1.. = settled.iter().filter(|log| n_aborted(log) > 0).count() {
            let most = settled.iter().map(n_aborted).max().unwrap_or(0);
            tracing::warn!(
                n_logs,
                most_in_one_log = most,
                "transactions that were still open in the backup were aborted"
            );
        }

        settled.into_iter().try_for_each(|(_, dir, outcomes)| unmark(outcomes, &dir))
    }
}

/// Aborts the catalog's open numbers, and those from its next number up to the file's, whose frames the log may have.
fn abort_undecided(file: &Outcomes, numbers: &Numbers, log: &LogReader) -> Outcomes {
    let end = log.append_offset();
    let known = file.with_numbers(numbers, end);
    let next = known.numbers().next();
    let open = numbers.open().map(|(number, _)| AbortedRange::of(number, end));
    let newer = AbortedRange { first: numbers.next(), last: next - 1, end };
    let mut settled = known.with_aborts(open.chain((numbers.next() < next).then_some(newer)));
    // The count follows from the catalog's alone, so that repeating this step gives the same.
    let n_undecided = numbers.open().count() as u64 + (next - numbers.next());
    settled.numbers = Numbers::new(next, [], [], numbers.n_aborts() + n_undecided);
    settled
}

fn unmark(mut outcomes: Outcomes, dir: &LogDir) -> Result<(), LogError> {
    outcomes.is_backup = false;
    outcomes.save(dir)
}
