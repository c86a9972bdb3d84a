//! Merges the records of several logs by time, in bounded memory. Within a log, times never go back.
//!
//! Each partition has a buffer with its share of a budget, which holds records as they are to be printed. A record that
//! exceeds the share is alone in its buffer. While memory is short, only its time is kept, and it is read again later.
//! A read with context keeps all that it has read.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io;
use std::ops::Range;

use super::buffer::{Buffer, Buffered, Role, Surroundings};
use super::filter_args::FilterVerdict;
use super::renderer::Renderer;
use super::source::ReadSource;
use super::tail;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::ScanRequest;
use crate::log::{LogEntry, Offset, ReadStop, RecordRef};
use crate::records::filter::RecordFilter;

/// The bytes that the buffers share, and the bounds of one share.
const SHARED_BYTES: usize = 16 << 20;
const MIN_SHARE_BYTES: usize = 2 << 10;
const MAX_SHARE_BYTES: usize = 1 << 20;

/// The most bytes in all buffers, with the records that exceed their share.
const MAX_HELD_BYTES: usize = 32 << 20;

/// The offsets that the first scan of a partition asks for, and the most by which the next one asks for more.
const FIRST_STEP: u64 = 64;
const MAX_STEP_GROWTH: u64 = 8;

/// A read with context has to get every record. After so many offsets without a match, it searches for the next one.
const QUIET_OFFSETS: u64 = 8192;

/// One of the logs that are read.
pub(super) struct MergedPartition {
    pub(super) log: LogEntry,
    pub(super) renderer: Renderer,
    /// The offsets behind the buffer that can be read now.
    pub(super) unread: Range<Offset>,
    /// The offset at which the read ends, even with `--follow`.
    pub(super) limit: Option<Offset>,
    /// Why the log can't be read up to its end.
    pub(super) stop: Option<ReadStop>,
    /// The offsets that a search would have begun with, if the log hadn't lost its first segments.
    pub(super) lost_start: Option<Range<Offset>>,
    /// For `--follow`: the tag of the record before the end of `unread`, if that is known.
    pub(super) last_tag: Option<u64>,
    /// The first offset that was searched, and not yet checked for encoded records.
    pub(super) searched_from: Offset,
    pub(super) surroundings: Option<Surroundings>,
    /// How many records of context are still to be printed after the last match.
    pub(super) n_owed: u64,
    /// The offsets that the next scan asks for. A server sends all that it is asked for, so they should fit the buffer.
    step: u64,
    /// The gaps before this offset were reported.
    reported_before: Offset,
    buffer: Buffer,
}

/// The source of a merge, and what it selects.
pub(super) struct Merge<'a> {
    pub(super) source: &'a ReadSource<'a>,
    /// Whether the caller only needs the order of all records. They then have no text, and damage is skipped silently.
    pub(super) only_orders: bool,
}

impl MergedPartition {
    pub(super) fn new(
        source: &ReadSource<'_>,
        log: LogEntry,
        unread: Range<Offset>,
    ) -> MergedPartition {
        let context = source.args.filter.context();
        MergedPartition {
            renderer: source.renderer(&log),
            log,
            limit: None,
            stop: None,
            lost_start: None,
            last_tag: None,
            searched_from: unread.start,
            surroundings: context.map(|size| Surroundings::new(size, unread.start)),
            n_owed: 0,
            step: FIRST_STEP,
            reported_before: unread.start,
            buffer: Buffer::default(),
            unread,
        }
    }

    /// Lets the read begin at another offset.
    pub(super) fn start_at(&mut self, offset: Offset) {
        self.unread.start = offset;
        self.searched_from = offset;
        self.reported_before = offset;
        self.buffer = Buffer::default();
    }

    pub(super) fn number(&self) -> u32 {
        self.log.name.partition_number()
    }

    /// The offset before which each record is emitted, filtered out, or reported as missing.
    pub(super) fn position(&self) -> Offset {
        self.buffer.records.front().map_or(self.unread.start, |record| record.offset)
    }

    /// How far the read goes if the log has this stable offset.
    pub(super) fn end_at(&self, stable_offset: Offset) -> Offset {
        self.limit.map_or(stable_offset, |limit| limit.min(stable_offset))
    }

    /// Takes a reason why the log can't be read up to its end, which a scan has found.
    pub(super) fn stop_at(&mut self, stop: ReadStop) {
        self.stop = Some(stop);
        if stop.offset() < self.unread.end {
            self.unread.end = stop.offset();
            self.last_tag = None;
        }
    }
}

impl Merge<'_> {
    /// Calls `emit` for the unread records, the oldest first, until it returns `false`. It gets the index of the
    /// partition, the record and its text. Of records with the same time, that of the lower index comes first.
    pub(super) fn run(
        &self,
        partitions: &mut [MergedPartition],
        mut emit: impl FnMut(usize, &Buffered, &[u8]) -> io::Result<bool>,
    ) -> anyhow::Result<()> {
        let share =
            (SHARED_BYTES / partitions.len().max(1)).clamp(MIN_SHARE_BYTES, MAX_SHARE_BYTES);
        let mut held_bytes = 0;
        let mut heads = BinaryHeap::new();
        for (index, partition) in partitions.iter_mut().enumerate() {
            let time = self.peek(partition, share, &mut held_bytes)?;
            heads.extend(time.map(|time| Reverse((time, index))));
        }
        while let Some(Reverse((_, index))) = heads.pop() {
            let partition = &mut partitions[index];
            held_bytes -= partition.buffer.n_bytes();
            self.fill(partition, share)?;
            // All entries of one record leave the buffer together, since a buffer that is dropped is read again.
            while let Some(mut record) = partition.buffer.records.pop_front() {
                if let Some(surroundings) = &mut partition.surroundings
                    && record.role != Role::Undecoded
                {
                    record.is_apart |= surroundings.pass_gaps(record.offset);
                }
                if !emit(index, &record, &partition.buffer.text[record.text.clone()])? {
                    return Ok(());
                }
                if partition.position() != record.offset {
                    break;
                }
            }
            let time = self.peek(partition, share, &mut held_bytes)?;
            heads.extend(time.map(|time| Reverse((time, index))));
        }
        Ok(())
    }

    /// The time of a partition's next record, if there is one. Adds the buffer to `held_bytes`, or drops it.
    fn peek(
        &self,
        partition: &mut MergedPartition,
        share: usize,
        held_bytes: &mut usize,
    ) -> Result<Option<u64>, Failure> {
        self.fill(partition, share)?;
        let Some(&Buffered { time_us, offset, .. }) = partition.buffer.records.front() else {
            return Ok(None);
        };
        let n_bytes = partition.buffer.n_bytes();
        let is_short = n_bytes > share && *held_bytes + n_bytes > MAX_HELD_BYTES;
        if is_short && partition.surroundings.is_none() {
            partition.unread.start = offset;
            partition.buffer = Buffer::default();
        }
        *held_bytes += partition.buffer.n_bytes();
        Ok(Some(time_us))
    }

    /// Scans until the buffer has a record, or the partition has no more.
    fn fill(&self, partition: &mut MergedPartition, share: usize) -> Result<(), Failure> {
        while partition.buffer.records.is_empty() {
            partition.buffer = Buffer::default();
            self.skip_to_next_match(partition)?;
            if partition.unread.is_empty() {
                break;
            }
            self.scan(partition, share)?;
        }
        Ok(())
    }

    /// With context: passes a long stretch without a match at the speed of a search. The record before the next match's
    /// context is read, too, so that the surroundings see that something is left out.
    fn skip_to_next_match(&self, partition: &mut MergedPartition) -> Result<(), Failure> {
        let MergedPartition { log, unread, surroundings: Some(surroundings), .. } = partition
        else {
            return Ok(());
        };
        let is_quiet = unread.start.since(surroundings.quiet_from) >= QUIET_OFFSETS;
        if self.only_orders
            || !is_quiet
            || surroundings.is_after_match()
            || unread.start >= unread.end
        {
            return Ok(());
        }

        let filters = &self.source.args.filter;
        let filter = filters.stored();
        let request =
            ScanRequest { offsets: unread.clone(), filter, skips_corrupt: true, max_bytes: 1 };
        let scanned = self.source.scan(log, &request, &mut |_| false)?;
        // The scan that follows has to report a gap.
        let next = scanned.gaps.iter().map(|gap| gap.offsets.start).fold(scanned.next, Offset::min);
        let n_records = filters.context().map_or(0, |size| size.n_before).saturating_add(1);
        let passed = unread.start..next.max(unread.start);
        surroundings.quiet_from = passed.end;
        unread.start = tail::start_of_last(self.source, log, passed, n_records)?;
        Ok(())
    }

    fn scan(&self, partition: &mut MergedPartition, share: usize) -> Result<(), Failure> {
        let MergedPartition { log, renderer, unread, surroundings, step, buffer, .. } = partition;
        let args = self.source.args;
        let span = args.filter.span();
        let (filter, n_offsets) = match surroundings {
            _ if self.only_orders => (None, *step),
            Some(_) => (span.as_ref(), QUIET_OFFSETS.min(*step)),
            None => (args.filter.stored(), *step),
        };
        let request = ScanRequest {
            offsets: unread.start..unread.start.plus(n_offsets).min(unread.end),
            filter,
            skips_corrupt: args.skip_corrupt || self.only_orders,
            max_bytes: share as u32,
        };

        let mut text = Vec::new();
        let mut taken = Ok(true);
        let scanned = self.source.scan(log, &request, &mut |record| {
            taken = match surroundings.as_mut() {
                _ if self.only_orders => add(record, None, buffer, share),
                None => add(record, Some(&*renderer), buffer, share),
                Some(_) if buffer.n_bytes() > share => Ok(false),
                Some(surroundings) => judge(record, renderer, args.filter.stored(), &mut text)
                    .map(|verdict| surroundings.add(record, verdict, &mut text, buffer))
                    .map(|()| true),
            };
            matches!(taken, Ok(true))
        })?;
        taken.map_err(|failure| self.source.in_log(log, failure))?;
        buffer.text.shrink_to_fit();
        buffer.records.shrink_to_fit();

        // The next scan covers as many offsets as should fill three quarters of the share.
        let n_scanned = scanned.next.since(unread.start).max(1);
        let n_fitting =
            n_scanned.saturating_mul(share as u64 * 3 / 4) / buffer.n_bytes().max(1) as u64;
        *step = n_fitting.clamp(1, n_scanned.saturating_mul(MAX_STEP_GROWTH));

        unread.start = scanned.next;
        if let Some(stop) = scanned.stop {
            partition.stop_at(stop);
        }
        if !self.only_orders {
            let unreported = partition.reported_before..scanned.next;
            for gap in scanned.gaps {
                if let Some(surroundings) = &mut partition.surroundings {
                    surroundings.gap_starts.push(gap.offsets.start);
                }
                self.source.report(&partition.log, gap, &unreported, "");
            }
        }
        partition.reported_before = partition.reported_before.max(scanned.next);
        Ok(())
    }
}

/// Adds a record to a buffer, without text if there is no renderer. Returns `false` if it exceeds the share.
fn add(
    record: &RecordRef<'_>,
    renderer: Option<&Renderer>,
    buffer: &mut Buffer,
    share: usize,
) -> Result<bool, Failure> {
    let n_records = buffer.records.len();
    let start = buffer.text.len();
    let verdict =
        renderer.map_or(Ok(FilterVerdict::MATCH), |it| it.render(record, &mut buffer.text))?;
    buffer.add(record, verdict, start);
    let fits = buffer.n_bytes() <= share || n_records == 0;
    if !fits {
        buffer.records.truncate(n_records);
        buffer.text.truncate(start);
    }
    Ok(fits)
}

/// Renders a record that no scan has filtered into `text`, and decides whether it is a match.
fn judge(
    record: &RecordRef<'_>,
    renderer: &Renderer,
    filter: Option<&RecordFilter>,
    text: &mut Vec<u8>,
) -> Result<FilterVerdict, Failure> {
    text.clear();
    let verdict = renderer.render(record, text)?;
    Ok(if filter.is_none_or(|it| it.matches(record)) { verdict } else { FilterVerdict::default() })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::super::args::ReadArgs;
    use super::*;
    use crate::cli::reporting::context::Context;
    use crate::cli::system::stop::Stop;
    use crate::cli::target::Target;
    use crate::log::{Append, LogConfig, LogName, LogSet, LogSettings, NewRecord};

    /// Each value is printed so often that only two records fit into memory.
    const N_COPIES: usize = 200;
    const VALUE_BYTES: usize = MAX_HELD_BYTES / 5 * 2 / N_COPIES;
    const TEXT_BYTES: usize = N_COPIES * VALUE_BYTES + 1;

    #[derive(Parser)]
    struct Read {
        #[command(flatten)]
        args: ReadArgs,
    }

    #[test]
    fn large_records_are_dropped_from_memory_and_read_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let set = LogSet::open(dir.path(), LogConfig::default()).expect("opened");
        let names = ["t", "t~1", "t~2", "t~3"].map(|name| LogName::new(name).expect("a name"));
        // The oldest records are in the last partitions, whose buffers are dropped first.
        for (name, letters) in names.iter().rev().zip([b"ab", b"cd", b"ef", b"gh"]) {
            set.create(name, LogSettings::default()).expect("created");
            let log = set.get(name).expect("opened");
            let values = letters.map(|letter| vec![letter; VALUE_BYTES]);
            let records = Vec::from_iter(values.iter().map(|value| NewRecord::new(value)));
            log.append(&Append::new(&records)).expect("appended");
        }
        let args = Read::parse_from(["read", "--format", &"%v".repeat(N_COPIES)]).args;
        let context = Context::default();
        let target = Target::directory(dir.path());
        let source = ReadSource::new(&args, &context, target, Stop::default(), Vec::new());
        let catalog = set.list().expect("a catalog");
        let partitions = || {
            let logs = names.iter().map(|name| catalog.get(name).expect("a log").clone());
            Vec::from_iter(logs.map(|log| MergedPartition::new(&source, log, Offset(0)..Offset(2))))
        };
        let merge = Merge { source: &source, only_orders: false };

        let mut stopped = partitions();
        merge.run(&mut stopped, |_, _, _| Ok(false)).expect("merged");
        let held_bytes: usize = stopped.iter().map(|partition| partition.buffer.n_bytes()).sum();
        assert!(held_bytes <= MAX_HELD_BYTES + TEXT_BYTES, "{held_bytes} bytes are held");

        let mut printed = Vec::new();
        let merged = merge.run(&mut partitions(), |_, _, text| {
            printed.push((text[0], text.len()));
            Ok(true)
        });
        merged.expect("merged");
        assert_eq!(printed, b"abcdefgh".map(|letter| (letter, TEXT_BYTES)));
    }
}
