//! Merges the records of a topic's logs by time, in bounded memory. Within a log, times never go back.
//!
//! Each partition has a buffer with its share of a budget, which holds records as they are to be printed. A record that
//! exceeds the share is alone in its buffer. While memory is short, only its time is kept, and it is read again later.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io;
use std::ops::Range;

use super::printer::{DISCARDED, missing_note};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::system::stop::Stop;
use crate::cli::target::{Gap, ScanRequest, Target};
use crate::log::{LogEntry, Offset, RecordRef};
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

/// Appends a record of a partition to a buffer, as it is to be printed. Returns `false` to leave it out.
pub(super) type Render<'a> = &'a dyn Fn(&RecordRef<'_>, u32, &mut Vec<u8>) -> Result<bool, Failure>;

/// One log of the topic.
pub(super) struct Partition {
    pub(super) log: LogEntry,
    /// The offsets behind the buffer that are still to be read.
    pub(super) unread: Range<Offset>,
    /// For `--follow`: the tag of the record before the end of `unread`, if that is known.
    pub(super) last_tag: Option<u64>,
    /// The offsets that the next scan asks for. A server sends all that it is asked for, so they should fit the buffer.
    step: u64,
    /// The gaps before this offset were reported.
    reported_before: Offset,
    buffer: Buffer,
}

#[derive(Default)]
struct Buffer {
    records: VecDeque<Buffered>,
    text: Vec<u8>,
}

struct Buffered {
    timestamp_us: Option<u64>,
    offset: Offset,
    /// The record's place in the buffer's text.
    text: Range<usize>,
}

/// The source of a merge, and what it selects.
pub(super) struct Merge<'a> {
    pub(super) target: &'a Target,
    pub(super) context: &'a Context,
    pub(super) stop: &'a Stop,
    pub(super) render: Render<'a>,
    pub(super) filter: Option<RecordFilter>,
    /// Older records are left out. In Unix microseconds.
    pub(super) start_time_us: Option<u64>,
    pub(super) skips_corrupt: bool,
    /// Whether a damaged record was skipped.
    pub(super) has_skipped: bool,
}

impl Partition {
    pub(super) fn new(log: LogEntry, unread: Range<Offset>) -> Partition {
        let reported_before = unread.start;
        let buffer = Buffer::default();
        Partition { log, unread, last_tag: None, step: FIRST_STEP, reported_before, buffer }
    }

    pub(super) fn number(&self) -> u32 {
        self.log.name.partition_number()
    }

    /// The offset before which each record is emitted, filtered out, or reported as missing.
    pub(super) fn position(&self) -> Offset {
        self.buffer.records.front().map_or(self.unread.start, |record| record.offset)
    }
}

impl Buffer {
    fn n_bytes(&self) -> usize {
        self.text.len() + self.records.len() * size_of::<Buffered>()
    }
}

impl Merge<'_> {
    /// Calls `emit` for the unread records, the oldest first, until it returns `false`. It gets the index of the
    /// partition, the offset and the text. Of records with the same time, that of the lower index comes first.
    pub(super) fn run(
        &mut self,
        partitions: &mut [Partition],
        mut emit: impl FnMut(usize, Offset, &[u8]) -> io::Result<bool>,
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
            if let Some(record) = partition.buffer.records.pop_front()
                && !emit(index, record.offset, &partition.buffer.text[record.text])?
            {
                break;
            }
            let time = self.peek(partition, share, &mut held_bytes)?;
            heads.extend(time.map(|time| Reverse((time, index))));
        }
        Ok(())
    }

    /// The time of a partition's next record, if there is one. Adds the buffer to `held_bytes`, or drops it.
    fn peek(
        &mut self,
        partition: &mut Partition,
        share: usize,
        held_bytes: &mut usize,
    ) -> Result<Option<u64>, Failure> {
        self.fill(partition, share)?;
        let Some(first) = partition.buffer.records.front() else { return Ok(None) };
        let time = first.timestamp_us.unwrap_or(0);
        let n_bytes = partition.buffer.n_bytes();
        if n_bytes > share && *held_bytes + n_bytes > MAX_HELD_BYTES {
            partition.unread.start = first.offset;
            partition.buffer = Buffer::default();
        }
        *held_bytes += partition.buffer.n_bytes();
        Ok(Some(time))
    }

    /// Scans until the buffer has a record, or the partition has no more.
    fn fill(&mut self, partition: &mut Partition, share: usize) -> Result<(), Failure> {
        while partition.buffer.records.is_empty() {
            partition.buffer = Buffer::default();
            if partition.unread.is_empty() {
                break;
            }
            self.stop.check()?;
            self.scan(partition, share).map_err(|failure| self.in_log(&partition.log, failure))?;
        }
        Ok(())
    }

    fn scan(&mut self, partition: &mut Partition, share: usize) -> Result<(), Failure> {
        let Partition { log, unread, step, buffer, .. } = partition;
        let request = ScanRequest {
            offsets: unread.start..unread.start.plus(unread.end.since(unread.start).min(*step)),
            filter: self.filter.as_ref(),
            skips_corrupt: self.skips_corrupt,
            max_bytes: share as u32,
        };

        let number = log.name.partition_number();
        let mut rendered = Ok(true);
        let scanned = self.target.scan(log, &request, &mut |record| {
            let &RecordRef { timestamp_us, offset, .. } = record;
            if timestamp_us < self.start_time_us {
                return true;
            }
            let start = buffer.text.len();
            rendered = (self.render)(record, number, &mut buffer.text);
            if !matches!(rendered, Ok(true)) {
                return rendered.is_ok();
            }
            let text = start..buffer.text.len();
            buffer.records.push_back(Buffered { timestamp_us, offset, text });
            let fits = buffer.n_bytes() <= share || buffer.records.len() == 1;
            if !fits {
                buffer.records.pop_back();
                buffer.text.truncate(start);
            }
            fits
        })?;
        rendered?;
        buffer.text.shrink_to_fit();
        buffer.records.shrink_to_fit();

        // The next scan covers as many offsets as should fill three quarters of the share.
        let n_scanned = scanned.next.since(unread.start).max(1);
        let n_fitting =
            n_scanned.saturating_mul(share as u64 * 3 / 4) / buffer.n_bytes().max(1) as u64;
        *step = n_fitting.clamp(1, n_scanned.saturating_mul(MAX_STEP_GROWTH));

        unread.start = scanned.next;
        if scanned.stop.is_some() {
            note_stop(self.context, &log.name, scanned.stop);
            unread.end = scanned.next;
            partition.last_tag = None;
        }
        self.report(partition, scanned.gaps);
        Ok(())
    }

    /// Reports the gaps that a partition has just passed.
    fn report(&mut self, partition: &mut Partition, gaps: Vec<Gap>) {
        for Gap { offsets, damage } in gaps {
            let why = damage.as_ref().map_or(DISCARDED.to_owned(), |it| format!("skipped: {it}"));
            let first = offsets.start.max(partition.reported_before);
            let end = offsets.end.min(partition.unread.start);
            if let Some(note) = missing_note(first, end.max(first), &why) {
                self.has_skipped |= damage.is_some();
                self.context.note(&format!("{}: {note}", partition.log.name));
            }
        }
        partition.reported_before = partition.reported_before.max(partition.unread.start);
    }

    /// Names the log in a failure, and in the commands of its hint.
    pub(super) fn in_log(&self, log: &LogEntry, mut failure: Failure) -> Failure {
        failure.message = format!("{}: {}", log.name, failure.message);
        self.context.of_log(&log.name).complete_hint(failure).field("log", log.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Append, LogConfig, LogName, LogSet, LogSettings, NewRecord};

    /// Each record is printed this large, so that only two fit into memory.
    const TEXT_BYTES: usize = MAX_HELD_BYTES / 5 * 2;

    #[test]
    fn large_records_are_dropped_from_memory_and_read_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let set = LogSet::open(dir.path(), LogConfig::default()).expect("opened");
        let names = ["t", "t~1", "t~2", "t~3"].map(|name| LogName::new(name).expect("a name"));
        // The oldest records are in the last partitions, whose buffers are dropped first.
        for (name, values) in names.iter().rev().zip([b"ab", b"cd", b"ef", b"gh"]) {
            set.create(name, LogSettings::default()).expect("created");
            let log = set.get(name).expect("opened");
            let records = Vec::from_iter(values.chunks(1).map(NewRecord::new));
            log.append(&Append::new(&records)).expect("appended");
        }
        let catalog = set.list().expect("a catalog");
        let partitions = || {
            let logs = names.iter().map(|name| catalog.get(name).expect("a log").clone());
            Vec::from_iter(logs.map(|log| Partition::new(log, Offset(0)..Offset(2))))
        };
        let context = Context {
            dir: dir.path().to_owned(),
            root: dir.path().to_owned(),
            quiet: true,
            ..Context::default()
        };
        let mut merge = Merge {
            target: &Target::directory(dir.path()),
            context: &context,
            stop: &Stop::default(),
            render: &|record, _, text| {
                text.extend(record.value.repeat(TEXT_BYTES));
                Ok(true)
            },
            filter: None,
            start_time_us: None,
            skips_corrupt: false,
            has_skipped: false,
        };

        let mut stopped = partitions();
        merge.run(&mut stopped, |_, _, _| Ok(false)).expect("merged");
        let held_bytes: usize = stopped.iter().map(|partition| partition.buffer.n_bytes()).sum();
        assert!(held_bytes <= MAX_HELD_BYTES + TEXT_BYTES, "{held_bytes} bytes are held");

        let mut printed = Vec::new();
        let emit = |_, _, text: &[u8]| {
            printed.push((text[0], text.len()));
            Ok(true)
        };
        merge.run(&mut partitions(), emit).expect("merged");
        assert_eq!(printed, b"abcdefgh".map(|value| (value, TEXT_BYTES)));
    }
}
