//! `read --latest`: the newest record of each key that isn't deleted, found by one scan, in memory.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;

use super::args::ReadArgs;
use super::merge::Render;
use super::printer::{DISCARDED, missing_note};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::progress;
use crate::cli::system::rescue;
use crate::cli::target::{Bounds, Gap, ScanRequest, Target};
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, LogSummary, Offset, RecordRef};
use crate::records::filter::RecordFilter;

/// The bytes that a server sends at a time.
const CHUNK_BYTES: u32 = 1 << 20;

/// The newest record of each key in the logs scanned so far. Records without a key count as one more key.
pub(super) struct Latest<'a> {
    args: &'a ReadArgs,
    context: &'a Context,
    render: Render<'a>,
    filter: RecordFilter,
    by_key: HashMap<Vec<u8>, Newest>,
    keyless: Newest,
    /// The number of keys that have records in several partitions.
    n_split: u64,
    /// The first of those keys, and two of its partitions.
    first_split: Option<(Vec<u8>, u32, u32)>,
    /// Whether a damaged record was skipped.
    pub(super) has_skipped: bool,
}

#[derive(Default)]
struct Newest {
    /// The time, the partition and the offset: the order of `read --topic`.
    order: (Option<u64>, u32, Offset),
    /// False for a delete marker, and for a record that the filter rejects.
    is_shown: bool,
    text: Vec<u8>,
    /// The first partition in which the key was found, and whether it was found in another one, too.
    first_partition: Option<u32>,
    is_split: bool,
}

impl<'a> Latest<'a> {
    pub(super) fn new(args: &'a ReadArgs, context: &'a Context, render: Render<'a>) -> Latest<'a> {
        Latest {
            args,
            context,
            render,
            filter: args.filter.to_filter().unwrap_or_default(),
            by_key: HashMap::new(),
            keyless: Newest::default(),
            n_split: 0,
            first_split: None,
            has_skipped: false,
        }
    }

    /// Scans a log, and returns the offset at which it has ended.
    ///
    /// Fails if the scan may have read a value whose delete marker was purged ahead of it.
    pub(super) fn scan(&mut self, target: &Target, log: &LogEntry) -> Result<Offset, Failure> {
        if !log.settings.compact {
            return self.scan_to_end(target, log);
        }
        let before = target.summary(log)?;
        let end = self.scan_to_end(target, log)?;
        let after = target.summary(log)?;
        if is_stale(&before, &after) { Err(stale(&log.name)) } else { Ok(end) }
    }

    /// Compaction may remove a record during the scan, for a successor beyond the scan's end. So after a scan with a
    /// gap, another one reads what was appended meanwhile.
    fn scan_to_end(&mut self, target: &Target, log: &LogEntry) -> Result<Offset, Failure> {
        let Bounds { mut offsets, stop, first_lost, .. } = target.bounds(log, Offset(0))?;
        if let Some(first) = first_lost
            && log.settings.compact
        {
            let failure = rescue::lost_keys(&log.name, &(first..offsets.start));
            if !self.args.skip_corrupt {
                return Err(failure);
            }
            self.has_skipped = true;
            self.context.note(&failure.message);
        }
        note_stop(self.context, &log.name, stop);
        // Only the key may be searched for: a record that fails the other conditions still hides the older ones.
        let mut search = self.filter.key.clone().map(|key| RecordFilter::default().key(key));
        loop {
            let n_records = self.scan_range(target, log, &mut offsets, search.take().as_ref())?;
            if n_records == offsets.end.since(offsets.start) {
                return Ok(offsets.end);
            }
            offsets = offsets.end..target.bounds(log, offsets.end)?.offsets.end.max(offsets.end);
        }
    }

    /// Returns the number of records. Shortens the range if reading stops in it.
    fn scan_range(
        &mut self,
        target: &Target,
        log: &LogEntry,
        offsets: &mut Range<Offset>,
        filter: Option<&RecordFilter>,
    ) -> Result<u64, Failure> {
        let Range { start, end } = *offsets;
        let bar = progress::of_records(self.context, "reading", end.since(start));
        let skips_corrupt = self.args.skip_corrupt;
        let mut request =
            ScanRequest { offsets: start..end, filter, skips_corrupt, max_bytes: CHUNK_BYTES };
        let partition = log.name.partition_number();
        let mut n_records = 0;
        while !request.offsets.is_empty() {
            let mut added = Ok(());
            let scanned = target.scan(log, &request, &mut |record| {
                added = self.add(record, partition);
                n_records += 1;
                if n_records % 1024 == 1 {
                    bar.set_position(record.offset.since(start));
                }
                added.is_ok()
            });
            let scanned = added.and(scanned).inspect_err(|_| bar.finish_and_clear())?;
            bar.suspend(|| self.report(scanned.gaps));
            request.offsets.start = scanned.next;
            if scanned.stop.is_some() {
                bar.suspend(|| note_stop(self.context, &log.name, scanned.stop));
                offsets.end = scanned.next;
                break;
            }
        }
        bar.finish_and_clear();
        Ok(n_records)
    }

    fn add(&mut self, record: &RecordRef<'_>, partition: u32) -> Result<(), Failure> {
        if self.filter.key.as_deref().is_some_and(|key| record.key != Some(key)) {
            return Ok(());
        }
        let newest = match record.key {
            Some(key) => match self.by_key.get_mut(key) {
                Some(newest) => newest,
                None => self.by_key.entry(key.to_vec()).or_default(),
            },
            None => &mut self.keyless,
        };
        let first = *newest.first_partition.get_or_insert(partition);
        if let Some(key) = record.key.filter(|_| first != partition && !newest.is_split) {
            newest.is_split = true;
            self.n_split += 1;
            self.first_split.get_or_insert_with(|| (key.to_vec(), first, partition));
        }
        let order = (record.timestamp_us, partition, record.offset);
        if newest.order.1 != partition && order < newest.order {
            return Ok(());
        }
        newest.order = order;
        newest.is_shown = !record.is_delete_marker() && self.filter.matches(record);
        // A reused buffer would keep the memory of each key's longest value, even of a deleted key.
        newest.text = Vec::new();
        if newest.is_shown {
            newest.is_shown = (self.render)(record, partition, &mut newest.text)?;
        }
        Ok(())
    }

    fn report(&mut self, gaps: Vec<Gap>) {
        for Gap { offsets, damage } in gaps {
            self.has_skipped |= damage.is_some();
            let why = damage.map_or(DISCARDED.to_owned(), |it| format!("skipped: {it}"));
            if let Some(note) = missing_note(offsets.start, offsets.end, &why) {
                self.context.note(&format!("{note}: a key may be missing, or have an older value"));
            }
        }
    }

    /// Warns of keys in several partitions, for which the result may differ from what consumers see.
    fn note_split_keys(&self) {
        let Some((key, first, second)) = &self.first_split else { return };
        let key = match str::from_utf8(key) {
            Ok(text) if !text.contains(char::is_control) => format!("`{text}`"),
            _ => format!(
                "{} (in hex)",
                String::from_iter(key.iter().map(|byte| format!("{byte:02x}")))
            ),
        };
        self.context.note(&format!(
            "records of one key are in several partitions, for {} such as {key} in {first} and {second}; the newest \
             record counts here, but compaction and delete markers work only within a partition",
            counted(self.n_split, "key")
        ));
    }

    /// Prints the records, the oldest first, up to `--count`. Returns their number.
    pub(super) fn print(self, out: &mut impl Write) -> std::io::Result<u64> {
        self.note_split_keys();
        let all = self.by_key.into_values().chain([self.keyless]);
        let mut shown = Vec::from_iter(all.filter(|newest| newest.is_shown));
        shown.sort_unstable_by_key(|newest| newest.order);
        shown.truncate(self.args.count.and_then(|it| it.try_into().ok()).unwrap_or(usize::MAX));
        shown.iter().try_for_each(|newest| out.write_all(&newest.text))?;
        out.flush().map(|()| shown.len() as u64)
    }
}

/// Whether a scan between these summaries may have missed a delete. Markers below `clean_to` had no older value left
/// when it began.
fn is_stale(before: &LogSummary, after: &LogSummary) -> bool {
    after.purged_to > before.clean_to.max(before.purged_to)
}

fn stale(log: &LogName) -> Failure {
    let message =
        format!("delete markers of {log} may have been purged before the read got to them");
    Failure::new(StableCode::Compacted, message)
        .field("log", log.as_str())
        .hint("run it again; if that fails, too, raise the log's --retain-deletes")
}

#[cfg(test)]
mod tests;
