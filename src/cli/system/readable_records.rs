//! Counts the intact records that a repair would discard. It discards a damaged stored batch whole, although a read
//! can still verify the batch's other sections.

use std::ops::Range;

use crate::cli::reporting::output::counted;
use crate::log::{CatalogReader, LogEntry, LogError, LogReader, Offset, RepairStep};

/// The records of one log that can be read now, but not after a repair.
pub(crate) struct ReadableRecords {
    pub(crate) count: u64,
    /// A range that has all of them.
    offsets: Range<Offset>,
    /// Whether there is more damage than the plan lists, so that there may be more such records.
    is_lower_bound: bool,
}

impl ReadableRecords {
    /// Reads the records that `steps` would discard. `None` if none of them can be read.
    pub(crate) fn find(
        steps: &[RepairStep],
        reader: &CatalogReader,
        entry: &LogEntry,
    ) -> Option<ReadableRecords> {
        let ranges = Vec::from_iter(steps.iter().filter_map(|step| match step {
            RepairStep::GiveUp { offsets, bytes: 1.., .. } => Some(offsets),
            _ => None,
        }));
        let start = ranges.first()?.start;
        let log = reader.read(entry).ok()?;
        let mut count = 0;
        let mut end = start;
        for &offsets in &ranges {
            // The records behind a failure can't be read, and so don't count.
            let _ = count_readable(&log, offsets, &mut count);
            end = end.max(offsets.end);
        }

        let is_lower_bound = steps.iter().any(|step| matches!(step, RepairStep::GiveUpMore { .. }));
        let end = if is_lower_bound { log.stable_offset() } else { end.min(log.stable_offset()) };
        let offsets = start.max(log.first_readable())..end;
        (count > 0).then_some(ReadableRecords { count, offsets, is_lower_bound })
    }

    /// Says how many they were, after a repair has discarded them.
    pub(crate) fn loss(&self) -> String {
        format!(
            "with the damaged records, the repair has discarded {} that could still be read",
            self.amount()
        )
    }

    fn amount(&self) -> String {
        let records = counted(self.count, "record");
        if self.is_lower_bound { format!("at least {records}") } else { records }
    }

    /// Says how many they are, and how to save them.
    pub(crate) fn warning(&self) -> String {
        format!(
            "with the damaged records, a repair discards {} that can still be read. To save them first, redirect the \
             output of `proglog read --offset {}:{} --skip-corrupt --format json` to a file",
            self.amount(),
            self.offsets.start,
            self.offsets.end
        )
    }
}

/// Adds the records of a range that `read --skip-corrupt` prints to `count`.
fn count_readable(
    log: &LogReader,
    offsets: &Range<Offset>,
    count: &mut u64,
) -> Result<(), LogError> {
    let mut scan = log.scan(offsets.start.max(log.first_readable()))?;
    while scan.position() < offsets.end {
        match scan.next_record() {
            None => break,
            Some(Ok(record)) => *count += u64::from(record.offset < offsets.end),
            Some(Err(LogError::Corrupt(_))) => {
                if scan.skip_corrupt()?.is_empty() {
                    break;
                }
            }
            Some(Err(error)) => return Err(error),
        }
    }
    Ok(())
}
