//! The one reader of `read`. It prints the records of a log, of several logs or of a topic, from a directory or a
//! server, and waits for more. A cursor and a group differ only in where they start, and in their commits.
//!
//! A single log keeps its scan open, and goes straight to the output. Several logs, and a log with context, go through
//! the merge, and are polled.

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::RangeInclusive;
use std::slice;
use std::time::Duration;

use super::buffer::Role;
use super::decoding::EncodedRecords;
use super::latest::Latest;
use super::merge::{Merge, MergedPartition};
use super::printer::{Printer, Written};
use super::range;
use super::source::{MergePlace, ReadSource, raised_start};
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::output::is_reader_gone;
use crate::cli::target::{OpenScan, ScanRequest, Target, entry_of};
use crate::error::StableCode;
use crate::log::{GapList, LogEntry, LogName, Offset, TopicSummary};
use crate::platform;
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::SpanEnd;
use crate::text::time::now_us;
use crate::text::words::offset_range;

/// The pause before `--follow` polls.
const PAUSE: Duration = Duration::from_millis(200);

/// A read of so many offsets enlarges a pipe on standard output. With the usual 64 KiB, each write would wait for the
/// pipe's reader. Shorter reads leave it alone, because the kernel limits the memory of all pipes of a user.
const LONG_READ_OFFSETS: u64 = 1 << 16;
const LONG_READ_PIPE_BYTES: usize = 256 << 10;

pub(super) struct RecordReader<'a> {
    pub(super) source: &'a ReadSource<'a>,
    /// There is at least one.
    pub(super) partitions: Vec<MergedPartition>,
    /// The scan of a single log, once it is open.
    scan: Option<OpenScan>,
    /// Whether more records are waited for. That ends once the time of `--until` has passed.
    follows: bool,
    /// The number of matches that `--count` still allows.
    pub(super) remaining: u64,
    /// The matches of the last call of [`RecordReader::read`].
    pub(super) written: Written,
    /// A new cursor leaves out the records before this time, in Unix microseconds.
    pub(super) start_time_us: Option<u64>,
    /// The records outside of these places are beyond `--tail` or `--count`, so a search needn't see them.
    first_wanted: MergePlace,
    last_wanted: MergePlace,
    /// With context: the partition of the last record that was printed.
    last_index: Option<usize>,
    /// `None` if the search can't miss an encoded record, or has already met one.
    encoded: Option<EncodedRecords>,
}

/// Looks a topic up, and says if it has a hole.
pub(super) fn describe(source: &ReadSource<'_>, name: &LogName) -> Result<TopicSummary, Failure> {
    let topic = source.target.topic(name)?;
    if let Some(hole) = topic.hole() {
        source.context.note(&format!("{hole}; all logs are read"));
    }
    Ok(topic)
}

/// Whether the time at which the range ends has passed.
fn has_passed(source: &ReadSource<'_>) -> bool {
    source.args.end_time_us().is_some_and(|end_us| now_us() >= end_us)
}

impl<'a> RecordReader<'a> {
    pub(super) fn of_logs(
        source: &'a ReadSource<'a>,
        logs: Vec<LogEntry>,
        spec: OffsetSpec,
    ) -> anyhow::Result<RecordReader<'a>> {
        let follows = source.args.follow && !has_passed(source);
        let mut gaps = Vec::new();
        if logs.len() > 1 && matches!(spec, OffsetSpec::Newest(_)) {
            for log in &logs {
                gaps.push(source.target.summary(log)?.gaps);
            }
        }
        let partitions = logs.into_iter().map(|log| range::of_log(source, log, spec, follows));
        RecordReader::new(source, partitions.collect::<Result<_, _>>()?, &gaps, spec, follows)
    }

    pub(super) fn of_topic(
        source: &'a ReadSource<'a>,
        topic: &TopicSummary,
        spec: OffsetSpec,
    ) -> anyhow::Result<RecordReader<'a>> {
        let follows = source.args.follow && !has_passed(source);
        let gaps = Vec::from_iter(topic.logs.iter().map(|log| log.gaps.clone()));
        let partitions = topic.logs.iter().map(|log| range::of_summary(source, log, spec, follows));
        RecordReader::new(source, partitions.collect::<Result<_, _>>()?, &gaps, spec, follows)
    }

    fn new(
        source: &'a ReadSource<'a>,
        mut partitions: Vec<MergedPartition>,
        gaps: &[GapList],
        spec: OffsetSpec,
        follows: bool,
    ) -> anyhow::Result<RecordReader<'a>> {
        let args = source.args;
        let mut first_wanted = MergePlace::default();
        if let OffsetSpec::Newest(n_records) = spec
            && partitions.len() > 1
        {
            first_wanted = range::keep_newest(source, &mut partitions, gaps, n_records)?;
        }
        if let Some(n_matches) = args.range.n_last()
            && !args.commits()
        {
            let first_match = range::keep_last_matches(source, &mut partitions, n_matches)?;
            first_wanted = first_wanted.max(first_match);
        }
        check_lost_starts(source, &partitions, first_wanted)?;

        // A list has only the logs that the caller may see. Reading reports whatever is wrong with the target.
        let first_log = &partitions[0].log.name;
        let encoded =
            args.decoding.encoded_records(&args.filter, &args.server, source.context, first_log)?;
        let needs_list = source.target.root().is_some() || encoded.is_some();
        let listed =
            if needs_list { source.target.logs(None).unwrap_or_default() } else { Vec::new() };
        check_evicted(source, &listed, &partitions, first_wanted);

        // A cursor or a group commits what is in the pipe, so a worker that dies would lose more with a larger one. A
        // read that follows would keep that memory for good.
        let remaining = args.count.unwrap_or(u64::MAX);
        let lengths = partitions.iter().map(|it| it.unread.end.since(it.unread.start));
        let n_offsets = lengths.fold(0, u64::saturating_add);
        if n_offsets.min(remaining) >= LONG_READ_OFFSETS && !args.commits() && !follows {
            let _ = platform::enlarge_stdout_pipe(LONG_READ_PIPE_BYTES);
        }

        let mut reader = RecordReader {
            source,
            partitions,
            scan: None,
            follows,
            remaining,
            written: Written::default(),
            start_time_us: None,
            first_wanted,
            last_wanted: MergePlace::LAST,
            last_index: None,
            encoded: encoded.filter(|_| EncodedRecords::has_schemas(&listed)),
        };
        reader.prepare_to_follow()?;
        if args.follow {
            source.stop.start_watching()?;
        }
        Ok(reader)
    }

    /// Remembers the last record of each partition, so that [`poll`] notices a log that has lost it.
    fn prepare_to_follow(&mut self) -> Result<(), Failure> {
        if self.follows && self.polls() {
            let target = &self.source.target;
            for partition in &mut self.partitions {
                partition.last_tag = tag_before(&partition.log, partition.unread.end, target)?;
            }
        }
        Ok(())
    }

    /// Whether `--follow` polls. A topic with one partition may get more.
    fn polls(&self) -> bool {
        self.source.args.merges() || self.source.args.filter.context().is_some()
    }

    /// Prints the newest record of each key, and leaves only later records unread.
    pub(super) fn print_latest(&mut self, out: &mut impl Write) -> anyhow::Result<()> {
        let mut latest = Latest::new(self.source);
        for MergedPartition { log, renderer, unread, .. } in &mut self.partitions {
            let end = latest.scan(log, &|record, text| renderer.render(record, text))?;
            *unread = end..end;
        }
        self.remaining -= latest.print(out)?;
        Ok(self.prepare_to_follow()?)
    }

    /// Prints up to `max_records` of the matches that are there now. The output is flushed even after a failure.
    pub(super) fn read(&mut self, out: &mut impl Write, max_records: u64) -> anyhow::Result<()> {
        self.written = Written::default();
        let max_records = max_records.min(self.remaining);
        let printed = match &self.partitions[..] {
            [MergedPartition { surroundings: None, .. }] => self.print_single(out, max_records),
            _ => self.print_merged(out, max_records),
        };
        self.remaining -= self.written.n_records;
        out.flush()?;
        printed?;

        let wanted = self.first_wanted..=self.last_wanted;
        if let Some(encoded) = &mut self.encoded
            && check_encoded(self.source, encoded, &mut self.partitions, &wanted)?
        {
            self.encoded = None;
        }
        Ok(())
    }

    fn print_single(&mut self, out: &mut impl Write, max_records: u64) -> anyhow::Result<()> {
        if max_records == 0 {
            return Ok(());
        }
        let source = self.source;
        let args = source.args;
        let partition = &mut self.partitions[0];
        let request = ScanRequest {
            offsets: partition.unread.clone(),
            filter: args.filter.stored(),
            skips_corrupt: args.skip_corrupt,
            max_bytes: 0,
        };
        let scan = match &mut self.scan {
            Some(scan) => scan,
            none => {
                // A server can count the matches, unless they have to be decoded.
                let n_wanted = if args.filter.decoded().is_some() { 0 } else { self.remaining };
                let n_wanted = u32::try_from(n_wanted).unwrap_or(0);
                let scan = source.target.open_scan(&partition.log, &request, n_wanted);
                none.insert(scan.map_err(|failure| source.in_log(&partition.log, failure))?)
            }
        };

        let mut printer = Printer::new(source, partition, out, max_records);
        printer.start_time_us = self.start_time_us;
        let printed = printer.print(scan, &request);
        self.written = printer.written;

        let is_full = self.written.n_records == max_records;
        let next = if is_full { self.written.last.next() } else { scan.position() };
        partition.unread.start = next.min(request.offsets.end).max(request.offsets.start);
        if let Some(stop) = scan.stop() {
            partition.stop_at(stop);
        }
        printed
    }

    fn print_merged(&mut self, out: &mut impl Write, max_records: u64) -> anyhow::Result<()> {
        let source = self.source;
        let merge = Merge { source, only_orders: false };
        let context = source.args.filter.context();
        let separator = context.and(source.args.format().separator(source.args.delimiter()));
        let last_index = &mut self.last_index;
        let mut print = |index: usize, is_apart: bool, text: &[u8]| {
            if let Some(separator) = &separator
                && last_index.replace(index).is_some_and(|last| last != index || is_apart)
            {
                out.write_all(separator)?;
            }
            out.write_all(text)
        };

        let mut n_owed = Vec::from_iter(self.partitions.iter().map(|partition| partition.n_owed));
        if max_records > 0 {
            merge.run(&mut self.partitions, |index, record, text| {
                let place = MergePlace { time_us: record.time_us, index, offset: record.offset };
                match record.role {
                    Role::Undecoded if place < self.first_wanted => return Ok(true),
                    Role::Undecoded => {
                        source.count_undecoded();
                        return Ok(true);
                    }
                    Role::Context => n_owed[index] = n_owed[index].saturating_sub(1),
                    Role::Match => {
                        n_owed[index] = context.map_or(0, |size| size.n_after);
                        self.written.add(record.offset);
                        self.written.index = index;
                        if self.written.n_records == self.remaining {
                            self.last_wanted = place;
                        }
                    }
                }
                print(index, record.is_apart, text)?;
                Ok(self.written.n_records < max_records)
            })?;
        }

        // The matches that `--count` allows still get their context, in which further matches may be.
        let has_all = self.written.n_records == self.remaining;
        for index in (self.written.index..n_owed.len()).chain(0..self.written.index) {
            let partition = &mut self.partitions[index];
            let n_owed = &mut n_owed[index];
            if has_all && *n_owed > 0 {
                merge.run(slice::from_mut(partition), |_, record, text| {
                    if record.role != Role::Undecoded {
                        *n_owed -= 1;
                        print(index, record.is_apart, text)?;
                    }
                    Ok(*n_owed > 0)
                })?;
            }
            partition.n_owed = *n_owed;
        }
        Ok(())
    }

    /// Waits for more records. Returns `false` if the read has ended.
    pub(super) fn wait(&mut self) -> Result<bool, Failure> {
        if self.remaining == 0 && self.partitions.iter().all(|partition| partition.n_owed == 0) {
            return Ok(false);
        }
        let is_complete =
            |it: &MergedPartition| it.limit.is_some_and(|limit| it.position() >= limit);
        let goes_on = self.follows && !self.partitions.iter().all(is_complete);

        // An open scan notes a transaction only once it has to wait, since a busy log nearly always has one.
        if !goes_on || self.polls() {
            for MergedPartition { log, limit, stop, .. } in &self.partitions {
                // An end that was given as a time is at most the stable offset, so reaching that counts.
                let stop = stop.filter(|stop| limit.is_none_or(|limit| limit >= stop.offset()));
                note_stop(self.source.context, &log.name, stop);
            }
        }
        if goes_on { self.follow().map_err(if_removed) } else { Ok(false) }
    }

    fn follow(&mut self) -> Result<bool, Failure> {
        let source = self.source;
        if self.polls() {
            self.scan = None;
        }
        let mut news = None;
        if let Some(scan) = &mut self.scan {
            let goes_on =
                || source.stop.check().is_ok() && !is_reader_gone() && !has_passed(source);
            news = scan.wait(self.partitions[0].unread.start, source.context, &goes_on)?;
        } else {
            source.stop.sleep(PAUSE)?;
        }
        source.stop.check()?;
        if news.is_none() && is_reader_gone() {
            return Ok(false);
        }

        // The clock is read first, so that the last round has all that was stored in time.
        self.follows = !has_passed(source);
        if self.scan.is_none() {
            poll(source, &mut self.partitions)?;
            return Ok(true);
        }
        let partition = &mut self.partitions[0];
        partition.unread.end = match news {
            // A batch of a cursor has all records that are there, and not only those of one chunk.
            Some(end) if self.follows && !source.args.commits() => partition.end_at(end),
            _ => current_end(source, partition)?,
        };
        Ok(true)
    }
}

// `read --follow` without an open scan: looks for new records and partitions, and for logs that have lost records.

/// Adds the new records, and the new partitions of a topic. Fails if a log that was being read is gone or replaced.
fn poll(source: &ReadSource<'_>, partitions: &mut Vec<MergedPartition>) -> Result<(), Failure> {
    if let Some(topic) = &source.args.topic {
        return poll_topic(source, topic, partitions);
    }
    for partition in partitions {
        let end = current_end(source, partition)?;
        advance(partition, end, &source.target)?;
    }
    Ok(())
}

fn poll_topic(
    source: &ReadSource<'_>,
    topic: &LogName,
    partitions: &mut Vec<MergedPartition>,
) -> Result<(), Failure> {
    let target = &source.target;
    let topic = target.topic(topic)?;
    let mut known = BTreeMap::from_iter(partitions.drain(..).map(|it| (it.log.id, it)));
    for log in &topic.logs {
        let offsets = target.offsets(log)?;
        let new = || MergedPartition::new(source, entry_of(log), offsets.start..offsets.start);
        let mut partition = known.remove(&log.id).unwrap_or_else(new);
        partition.stop = target.stop(log);
        let end = end_at(source, &mut partition, offsets.end)?;
        advance(&mut partition, end, target)?;
        partitions.push(partition);
    }
    let Some(gone) = known.into_values().next() else { return Ok(()) };
    let message = format!("log {} was deleted while it was followed", gone.log.name);
    Err(Failure::new(StableCode::LogReplaced, message)
        .hint("run it again, for the logs that the topic has now"))
}

/// The offset up to which a log is to be read now.
fn current_end(
    source: &ReadSource<'_>,
    partition: &mut MergedPartition,
) -> Result<Offset, Failure> {
    let log = source.target.resolve_as(&partition.log, OffsetSpec::Start, SpanEnd::Search, 0)?;
    partition.stop = log.stop;
    end_at(source, partition, log.stable_offset)
}

/// Like [`MergedPartition::end_at`], but first looks whether a new record has reached the `--until` of a cursor or a
/// group.
fn end_at(
    source: &ReadSource<'_>,
    partition: &mut MergedPartition,
    stable_offset: Offset,
) -> Result<Offset, Failure> {
    let args = source.args;
    let is_open = args.commits() && args.end_time_us().is_some() && partition.limit.is_none();
    if is_open && stable_offset > partition.unread.end {
        let range = source.target.resolve(&partition.log, args.offset_without_start())?;
        partition.limit = range.to.filter(|to| *to < stable_offset);
    }
    Ok(partition.end_at(stable_offset))
}

/// Moves the end of a partition. Fails if its log has lost records, as by a restore: new ones reuse their offsets.
fn advance(partition: &mut MergedPartition, end: Offset, target: &Target) -> Result<(), Failure> {
    let log = &partition.log;
    let seen = partition.unread.end;
    if end < seen {
        // A writer hides the last records while it recovers them, and this call waits for that.
        let bounds = target.bounds(log, seen)?;
        if bounds.offsets.end < seen {
            return Err(bounds.damage.unwrap_or_else(|| replaced(log, seen)));
        }
    } else if end > seen {
        // The new tag comes first, so that a restore between the two calls is noticed.
        let last_tag = tag_before(log, end, target)?;
        let tags = partition.last_tag.zip(tag_before(log, seen, target)?);
        if tags.is_some_and(|(old, new)| old != new) {
            return Err(replaced(log, seen));
        }
        partition.last_tag = last_tag;
        partition.unread.end = end;
    }
    Ok(())
}

/// The tag of the record before `end`. `None` if that was removed or is damaged, which is for a scan to report.
fn tag_before(log: &LogEntry, end: Offset, target: &Target) -> Result<Option<u64>, Failure> {
    if end == Offset(0) {
        return Ok(None);
    }
    match target.frames(log, end..end) {
        Ok(frames) => Ok(frames.previous_tag),
        Err(failure)
            if failure.code == StableCode::OffsetOutOfRange || failure.exit == Exit::Damaged =>
        {
            Ok(None)
        }
        Err(failure) => Err(failure),
    }
}

fn replaced(log: &LogEntry, seen: Offset) -> Failure {
    let last = seen.0 - 1;
    let message = format!(
        "log {} has lost record {last} while it was followed, as after a restore",
        log.name
    );
    Failure::new(StableCode::LogReplaced, message)
        .field("log", log.name.as_str())
        .hint("new records reuse the lost offsets: run it again, from the time that you need")
}

/// Rewords the failure for a directory that is removed while it is followed. It gets the code of a log that was
/// replaced, because if a directory is removed and created again, either may be noticed first.
fn if_removed(failure: Failure) -> Failure {
    let dir = failure.fields.get("dir").and_then(|dir| dir.as_str());
    match dir {
        Some(dir) if failure.code == StableCode::NoSuchLog => Failure::new(
            StableCode::LogReplaced,
            format!("{dir} was removed while it was followed"),
        )
        .field("dir", dir)
        .hint("run it again once there is a log; `--offset start` begins with its first record"),
        _ => failure,
    }
}

// Finds the records at which a search can't look: those that are lost, only in a bucket, or in need of `--decode`.

/// Reports the lost first segments that a search needs. No record before `first_wanted` is asked for.
fn check_lost_starts(
    source: &ReadSource<'_>,
    partitions: &[MergedPartition],
    first_wanted: MergePlace,
) -> Result<(), Failure> {
    let mut losses = Vec::new();
    for (index, MergedPartition { log, lost_start, unread, .. }) in partitions.iter().enumerate() {
        let Some(lost) = lost_start else { continue };
        // Only the oldest record that is left tells how old the lost ones were.
        let mut oldest = MergePlace::LAST;
        let offsets = lost.end..unread.end;
        if !offsets.is_empty() {
            let request = ScanRequest { offsets, filter: None, skips_corrupt: true, max_bytes: 0 };
            source.scan(log, &request, &mut |record| {
                let time_us = record.timestamp_us.unwrap_or(0);
                oldest = oldest.min(MergePlace { time_us, index, offset: record.offset });
                false
            })?;
        }
        if oldest > first_wanted {
            losses.push(format!("{} has lost {}", log.name, offset_range(lost)));
        }
    }
    if !losses.is_empty() {
        source.miss(losses.join("; "), "`proglog verify` says what to do about a lost segment");
    }
    Ok(())
}

/// Reports evicted records that a read of a directory would leave out silently. `logs` is the directory's catalog, and
/// no record before `first_wanted` is asked for.
fn check_evicted(
    source: &ReadSource<'_>,
    logs: &[LogEntry],
    partitions: &[MergedPartition],
    first_wanted: MergePlace,
) {
    let args = source.args;
    // A read with a start fails if it needs an evicted record.
    let has_start = match args.offset {
        OffsetSpec::Start | OffsetSpec::Newest(_) => false,
        spec => spec != args.offset_without_start(),
    };
    if has_start || args.commits() || args.count == Some(0) {
        return;
    }

    for log in logs.iter().filter(|log| log.eviction.has_records()) {
        let Some(index) = partitions.iter().position(|it| it.log.id == log.id) else { continue };
        let unread = &partitions[index].unread;
        let is_enough =
            matches!(args.offset, OffsetSpec::Newest(n) if unread.end.since(unread.start) >= n);
        let newest =
            MergePlace { time_us: log.eviction.last_timestamp_us, index, offset: Offset(0) };
        if is_enough || newest < first_wanted {
            continue;
        }

        let what = format!(
            "the records of {} before offset {} are only in the server's bucket",
            log.name, log.eviction.end
        );
        let hint = "--server reads them, too";
        if args.filter.is_search() {
            return source.miss(what, hint);
        }
        return source.context.note(&format!("{what}; {hint}"));
    }
}

/// Looks for an encoded record among those that were searched since the last call. A scan yields only matches, so this
/// takes a scan of its own. Returns whether it has found one.
fn check_encoded(
    source: &ReadSource<'_>,
    encoded: &mut EncodedRecords,
    partitions: &mut [MergedPartition],
    wanted: &RangeInclusive<MergePlace>,
) -> Result<bool, Failure> {
    let filter = encoded.candidates();
    for (index, partition) in partitions.iter_mut().enumerate() {
        let offsets = partition.searched_from..partition.position();
        partition.searched_from = partition.searched_from.max(offsets.end);
        let mut request =
            ScanRequest { offsets, filter: Some(&filter), skips_corrupt: true, max_bytes: 0 };
        let mut found = None;
        while found.is_none() && !request.offsets.is_empty() {
            let scanned = source.scan(&partition.log, &request, &mut |record| {
                let time_us = record.timestamp_us.unwrap_or(0);
                let place = MergePlace { time_us, index, offset: record.offset };
                if wanted.contains(&place) && encoded.hides_match(record) {
                    found = Some(record.offset);
                }
                found.is_none()
            });
            request.offsets.start = match scanned {
                Ok(scanned) if scanned.stop.is_some() => break,
                Ok(scanned) => scanned.next,
                Err(failure) => raised_start(&failure, request.offsets.start).ok_or(failure)?,
            };
        }

        if let Some(offset) = found {
            let what = format!(
                "it has seen only the bytes of records in Avro or Protobuf, such as offset {offset} of {}",
                partition.log.name
            );
            source
                .miss(what, "--decode searches them as JSON, and --no-decode accepts their bytes");
            return Ok(true);
        }
    }
    Ok(false)
}
