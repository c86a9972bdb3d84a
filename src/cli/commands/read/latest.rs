//! `read --latest`: the newest record of each key that isn't deleted, found by one scan, in memory.

use std::collections::HashMap;
use std::io::Write;
use std::ops::Range;

use super::filter_args::FilterVerdict;
use super::source::{MergePlace, ReadSource};
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::progress;
use crate::cli::system::rescue;
use crate::cli::target::{LogOffsets, ScanRequest};
use crate::error::StableCode;
use crate::log::{LogEntry, LogName, LogSummary, Offset, RecordRef};
use crate::records::filter::RecordFilter;

/// Appends a record to a buffer, as it is to be printed.
type Render<'a> = &'a dyn Fn(&RecordRef<'_>, &mut Vec<u8>) -> Result<FilterVerdict, Failure>;

/// The newest record of each key in the logs scanned so far.
pub(super) struct Latest<'a> {
    source: &'a ReadSource<'a>,
    filter: RecordFilter,
    /// The partition of each log that was scanned.
    partitions: Vec<u32>,
    topics: Vec<Keys>,
    /// The index in `topics` of the log that is being scanned.
    topic_index: usize,
    /// The number of keys that have records in several partitions.
    n_split: u64,
    /// The first of those keys, and two of its partitions.
    first_split: Option<(Vec<u8>, u32, u32)>,
}

/// The keys of one topic, which has nothing to do with those of another. Records without a key count as one more key.
#[derive(Default)]
struct Keys {
    topic: String,
    by_key: HashMap<Vec<u8>, Newest>,
    keyless: Newest,
}

#[derive(Default)]
struct Newest {
    place: MergePlace,
    /// No match for a delete marker, and for a record that the filter rejects.
    verdict: FilterVerdict,
    text: Vec<u8>,
    /// The first partition in which the key was found, and whether it was found in another one, too.
    first_partition: Option<u32>,
    is_split: bool,
}

impl<'a> Latest<'a> {
    pub(super) fn new(source: &'a ReadSource<'a>) -> Latest<'a> {
        Latest {
            source,
            filter: source.args.filter.stored().cloned().unwrap_or_default(),
            partitions: Vec::new(),
            topics: Vec::new(),
            topic_index: 0,
            n_split: 0,
            first_split: None,
        }
    }

    /// Scans a log, and returns the offset at which it has ended.
    ///
    /// Fails if the scan may have read a value whose delete marker was purged ahead of it.
    pub(super) fn scan(&mut self, log: &LogEntry, render: Render<'_>) -> Result<Offset, Failure> {
        self.partitions.push(log.name.partition_number());
        let topic = log.name.topic();
        let known = self.topics.iter().position(|keys| keys.topic == topic);
        self.topic_index = known.unwrap_or(self.topics.len());
        if known.is_none() {
            self.topics.push(Keys { topic: topic.to_owned(), ..Keys::default() });
        }

        if !log.settings.compact {
            return self.scan_to_end(log, render);
        }
        let before = self.source.target.summary(log)?;
        let end = self.scan_to_end(log, render)?;
        let after = self.source.target.summary(log)?;
        if is_stale(&before, &after) { Err(stale(&log.name)) } else { Ok(end) }
    }

    /// Compaction may remove a record during the scan, for a successor beyond the scan's end. So after a scan with a
    /// gap, another one reads what was appended meanwhile.
    fn scan_to_end(&mut self, log: &LogEntry, render: Render<'_>) -> Result<Offset, Failure> {
        let ReadSource { args, context, target, has_skipped, .. } = self.source;
        let LogOffsets { mut offsets, stop, first_lost, .. } = target.bounds(log, Offset(0))?;
        if let Some(first) = first_lost
            && log.settings.compact
        {
            let failure = rescue::lost_keys(&log.name, &(first..offsets.start));
            if !args.skip_corrupt {
                return Err(failure);
            }
            has_skipped.set(true);
            context.note(&failure.message);
        }
        note_stop(context, &log.name, stop);
        // Only the key may be searched for: a record that fails the other conditions still hides the older ones.
        let mut search = self.filter.key.clone().map(|key| RecordFilter::default().key(key));
        loop {
            let n_records = self.scan_range(log, render, &mut offsets, search.take().as_ref())?;
            if n_records == offsets.end.since(offsets.start) {
                return Ok(offsets.end);
            }
            offsets = offsets.end..target.bounds(log, offsets.end)?.offsets.end.max(offsets.end);
        }
    }

    /// Returns the number of records. Shortens the range if reading stops in it.
    fn scan_range(
        &mut self,
        log: &LogEntry,
        render: Render<'_>,
        offsets: &mut Range<Offset>,
        filter: Option<&RecordFilter>,
    ) -> Result<u64, Failure> {
        let source = self.source;
        let Range { start, end } = *offsets;
        let bar = progress::of_records(source.context, "reading", end.since(start));
        let skips_corrupt = source.args.skip_corrupt;
        let mut request = ScanRequest { offsets: start..end, filter, skips_corrupt, max_bytes: 0 };
        let mut n_records = 0;
        while !request.offsets.is_empty() {
            let mut added = Ok(());
            let scanned = source.scan(log, &request, &mut |record| {
                added = self.add(record, render);
                n_records += 1;
                if n_records % 1024 == 1 {
                    bar.set_position(record.offset.since(start));
                }
                added.is_ok()
            });
            let scanned = added.and(scanned).inspect_err(|_| bar.finish_and_clear())?;
            for gap in scanned.gaps {
                let consequence = ": a key may be missing, or have an older value";
                bar.suspend(|| source.report(log, gap, &request.offsets, consequence));
            }
            request.offsets.start = scanned.next;
            if scanned.stop.is_some() {
                bar.suspend(|| note_stop(source.context, &log.name, scanned.stop));
                offsets.end = scanned.next;
                break;
            }
        }
        bar.finish_and_clear();
        Ok(n_records)
    }

    fn add(&mut self, record: &RecordRef<'_>, render: Render<'_>) -> Result<(), Failure> {
        if self.filter.key.as_deref().is_some_and(|key| record.key != Some(key)) {
            return Ok(());
        }
        let keys = &mut self.topics[self.topic_index];
        let newest = match record.key {
            Some(key) => match keys.by_key.get_mut(key) {
                Some(newest) => newest,
                None => keys.by_key.entry(key.to_vec()).or_default(),
            },
            None => &mut keys.keyless,
        };
        let index = self.partitions.len() - 1;
        let partition = self.partitions[index];
        let first = *newest.first_partition.get_or_insert(partition);
        if let Some(key) = record.key.filter(|_| first != partition && !newest.is_split) {
            newest.is_split = true;
            self.n_split += 1;
            self.first_split.get_or_insert_with(|| (key.to_vec(), first, partition));
        }
        let time_us = record.timestamp_us.unwrap_or(0);
        let place = MergePlace { time_us, index, offset: record.offset };
        if newest.place.index != index && place < newest.place {
            return Ok(());
        }
        newest.place = place;
        newest.verdict = FilterVerdict::default();
        // A reused buffer would keep the memory of each key's longest value, even of a deleted key.
        newest.text = Vec::new();
        if !record.is_delete_marker() && self.filter.matches(record) {
            newest.verdict = render(record, &mut newest.text)?;
        }
        Ok(())
    }

    /// Warns of keys in several partitions, for which the result may differ from what consumers see.
    fn note_split_keys(&self) {
        let Some((key, first, second)) = &self.first_split else { return };
        let key = match str::from_utf8(key) {
            Ok(text) if !text.contains(char::is_control) => format!("`{text}`"),
            _ => format!("{} (in hex)", const_hex::encode(key)),
        };
        self.source.context.note(&format!(
            "records of one key are in several partitions, for {} such as {key} in {first} and {second}; the newest \
             record counts here, but compaction and delete markers work only within a partition",
            counted(self.n_split, "key")
        ));
    }

    /// Prints the records, the oldest first, up to `--count`. Returns their number.
    pub(super) fn print(self, out: &mut impl Write) -> std::io::Result<u64> {
        self.note_split_keys();
        let all =
            self.topics.into_iter().flat_map(|it| it.by_key.into_values().chain([it.keyless]));
        let mut found =
            Vec::from_iter(all.filter(|it| it.verdict.is_match || it.verdict.is_undecoded));
        found.sort_unstable_by_key(|newest| newest.place);
        let mut n_printed = 0;
        for Newest { verdict, text, .. } in found {
            if Some(n_printed) == self.source.args.count {
                break;
            }
            if verdict.is_undecoded {
                self.source.count_undecoded();
            }
            n_printed += u64::from(verdict.is_match);
            out.write_all(&text)?;
        }
        out.flush().map(|()| n_printed)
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
