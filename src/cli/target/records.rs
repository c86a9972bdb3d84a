//! The records of a target's logs: their offsets and frames, scans, truncation, and the reads of a backup.

#[cfg(feature = "program")]
mod server;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

#[cfg(feature = "program")]
use self::server::ServerScan;
use super::Target;
use super::directory::Directory;
use super::logs::entry_of;
use super::sink::{Gap, ScanRequest, Sink};
use crate::backup::{BackupError, Cut, Source, SourceBounds};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::held_back::note_stop;
use crate::cli::reporting::recovery_notes;
#[cfg(feature = "program")]
use crate::cli::system::blocking_client::resolve_on_server;
use crate::cli::system::log_dir;
#[cfg(feature = "program")]
use crate::client::LogStatus;
use crate::error::StableCode;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::copies::backup::notes::AsOf;
use crate::log::{
    Ballast, CatalogReader, Eviction, FileLoss, FrameForm, Frames, Log, LogConfig, LogEntry,
    LogError, LogId, LogName, LogReader, LogSummary, Offset, Purpose, ReadStop, RecordRef,
    RemovalFacts, RemovalKind, RemovalPlan, Scan, SegmentInfo, SegmentSize, VisitEnd, Visitor,
    counted_for_hold,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadRange, SpanEnd, resolve_in_directory};
use crate::text::remedy::warn_of_lost_start;
use crate::text::time::now_us;
use crate::text::time_point::TimePoint;

/// How long a writer may take to recover the last records after a crash. Readers don't see them meanwhile.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The records that a log holds now.
pub(crate) struct LogOffsets {
    /// From the log start offset to the stable offset.
    pub(crate) offsets: Range<Offset>,
    /// The offset of the next append.
    pub(crate) append_offset: Offset,
    /// Why that is beyond the stable offset, if it is.
    pub(crate) stop: Option<ReadStop>,
    /// Damage that opening the log has found.
    pub(crate) damage: Option<Failure>,
    /// The first of the offsets that a standalone log has lost before its oldest segment.
    pub(crate) first_lost: Option<Offset>,
    /// The average size of a record on a server's disk, or else 0.
    pub(crate) record_bytes: u64,
}

/// A range, and how far its log could be read at the same moment.
pub(crate) struct Resolved {
    pub(crate) range: ReadRange,
    pub(crate) stable_offset: Offset,
    /// Why that isn't the end of the log.
    pub(crate) stop: Option<ReadStop>,
}

impl Target {
    /// The offsets that `spec` stands for now.
    pub(crate) fn resolve(&self, log: &LogEntry, spec: OffsetSpec) -> Result<ReadRange, Failure> {
        self.resolve_at(log, spec, now_us())
    }

    /// Like [`Target::resolve`], with relative times that count from `now_us`.
    pub(crate) fn resolve_at(
        &self,
        log: &LogEntry,
        spec: OffsetSpec,
        now_us: u64,
    ) -> Result<ReadRange, Failure> {
        Ok(self.resolve_as(log, spec, SpanEnd::Position, now_us)?.range)
    }

    /// Like [`Target::resolve_at`], also for a search.
    pub(crate) fn resolve_as(
        &self,
        log: &LogEntry,
        spec: OffsetSpec,
        span_end: SpanEnd,
        now_us: u64,
    ) -> Result<Resolved, Failure> {
        Ok(match self {
            Target::Directory(dir) => {
                let reader = dir.refreshed(log)?;
                let start = match span_end {
                    // A cursor may point at an evicted record, and mustn't skip it.
                    SpanEnd::Position => reader.log_start()?,
                    SpanEnd::Search => reader.first_readable(),
                };
                let range = resolve_in_directory(spec, span_end, &reader, start, now_us)?;
                Resolved { range, stable_offset: reader.stable_offset(), stop: reader.stop() }
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let status = server.call(server.of(log).info(&spec.times(now_us)))?;
                let gaps = server.gaps_for(spec, &log.name)?;
                let range = resolve_on_server(spec, span_end, &status, &gaps, now_us)?;
                Resolved { range, stable_offset: status.next, stop: status.stop() }
            }
        })
    }

    /// The readable offsets of a listed log. A summary only says that a log can't be read, so the log is asked for the
    /// failure.
    pub(crate) fn offsets(&self, log: &LogSummary) -> Result<Range<Offset>, Failure> {
        if log.n_segments == 0 {
            return Ok(self.bounds(&entry_of(log), Offset(0))?.offsets);
        }
        Ok(if self.root().is_some() { log.first_local } else { log.lowest }..log.next)
    }

    /// Where and why reading stops before the end of a listed log, if it does.
    pub(crate) fn stop(&self, log: &LogSummary) -> Option<ReadStop> {
        match self {
            _ if log.next >= log.append_offset => None,
            Target::Directory(dir) => dir.reader(&entry_of(log)).ok()?.stop(),
            #[cfg(feature = "program")]
            Target::Server(_) => Some(ReadStop::Open { offset: log.next }),
        }
    }

    /// The offsets of a log, of which the records before `seen` were read earlier.
    pub(crate) fn bounds(&self, log: &LogEntry, seen: Offset) -> Result<LogOffsets, Failure> {
        match self {
            Target::Directory(dir) => {
                let reader = dir.existing(log)?;
                if reader.has_writer() && reader.append_offset() < seen {
                    reader.wait_for(Offset(seen.0 - 1), RECOVERY_TIMEOUT)?;
                }
                let inventory = reader.inventory()?;
                let damage = inventory.damage(Purpose::Read).next().cloned();
                let damage = damage.map(|damage| LogError::Corrupt(damage).into());
                let offsets = reader.first_readable()..reader.stable_offset();
                let stop = reader.stop();
                let first_lost = inventory.first_lost();
                let append_offset = reader.append_offset();
                Ok(LogOffsets { offsets, append_offset, stop, damage, first_lost, record_bytes: 0 })
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let status = server.call(server.of(log).info(&[]))?;
                let stop = status.stop();
                let LogStatus { append_offset, first_lost, .. } = status;
                let damage = status.refusal.filter(|(code, _)| code == StableCode::Damaged.name());
                let damage = damage.map(|(_, message)| {
                    Failure::new(StableCode::Damaged, message)
                        .hint("`proglog verify` says what to do, and works while the server runs")
                });
                let offsets = status.lowest..status.next;
                let record_bytes = status.size_bytes / append_offset.since(status.lowest).max(1);
                Ok(LogOffsets { offsets, append_offset, stop, damage, first_lost, record_bytes })
            }
        }
    }

    /// The first frames of a range within the bounds: at least one, unless the range is empty.
    pub(crate) fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, Failure> {
        self.frames_as(log, range, FrameForm::Expanded)
    }

    /// Like [`Target::frames`], in either form.
    pub(crate) fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, Failure> {
        match self {
            Target::Directory(dir) => {
                let reader = dir.reader(log)?;
                let offset = range.start;
                let frames = reader.frames_as(range, form)?;

                // A node's packs leave out truncated records, which a copy must not take for compacted ones.
                let lowest = if frames.begin_with(offset) {
                    offset
                } else {
                    dir.catalog()?.trimmed_to(log)?
                };
                if offset < lowest {
                    let next = reader.append_offset();
                    return Err(LogError::OutOfRange { offset, lowest, next }.into());
                }
                Ok(frames)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => server.call(server.of(log).frames(range, form)),
        }
    }
}

/// How long to wait for a record in a directory before checking whether to go on.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How far a scan has come.
pub(crate) struct Scanned {
    /// The offset at which to continue.
    pub(crate) next: Offset,
    /// May reach beyond `next`.
    pub(crate) gaps: Vec<Gap>,
    /// Why the range can't be read beyond `next`. The directory of a node or of a backup may have transactions that its
    /// catalog doesn't know, and only a scan finds them.
    pub(crate) stop: Option<ReadStop>,
}

/// Gets a record. Returns `false` to end the scan before it.
pub(crate) type Take<'a> = &'a mut dyn FnMut(&RecordRef<'_>) -> bool;

/// A scan that keeps its files or its stream open, and notices if another log takes the place of its own.
#[allow(clippy::large_enum_variant, reason = "a command has one at a time")]
pub(crate) enum OpenScan {
    Files(Arc<LogReader>, Scan),
    #[cfg(feature = "program")]
    Server(ServerScan),
}

/// The sink of [`Target::scan`].
struct Collector<'a> {
    take: Take<'a>,
    gaps: Vec<Gap>,
    is_full: bool,
}

/// Reads the records and the gaps of a target's log: in one call, or with a scan that stays open and can wait for more.
impl Target {
    /// Offers `take` the matching records of a range. A failure behind some records is left to the next call.
    pub(crate) fn scan(
        &self,
        log: &LogEntry,
        request: &ScanRequest<'_>,
        take: Take<'_>,
    ) -> Result<Scanned, Failure> {
        let Range { start, end } = request.offsets;
        let mut scan = self.open_scan(log, request, 0)?;
        let mut sink = Collector { take, gaps: Vec::new(), is_full: false };
        let read = scan.read(request, &mut sink);

        let gaps = sink.gaps;
        match read {
            Err(failure) if scan.position() <= start => Err(failure),
            Ok(()) if !sink.is_full => {
                let stop = scan.stop().filter(|stop| stop.offset() < end);
                Ok(Scanned { next: stop.map_or(end, |stop| stop.offset().max(start)), gaps, stop })
            }
            _ => Ok(Scanned { next: scan.position().min(end), gaps, stop: None }),
        }
    }

    /// Opens a scan at the start of a request. A server sends at most `max_records` at a time, unless that is 0.
    #[cfg_attr(not(feature = "program"), expect(unused_variables, reason = "it is for a server"))]
    pub(crate) fn open_scan(
        &self,
        log: &LogEntry,
        request: &ScanRequest<'_>,
        max_records: u32,
    ) -> Result<OpenScan, Failure> {
        match self {
            Target::Directory(dir) => {
                let reader = dir.reader(log)?;
                let scan = reader.scan(request.offsets.start).map_err(|it| updated(it, &reader))?;
                Ok(OpenScan::Files(reader, scan))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                Ok(OpenScan::Server(ServerScan::new(server, log, request, max_records)))
            }
        }
    }
}

impl OpenScan {
    /// Reads on up to the end of the request, until the sink stops it, or until no more records are visible. Each call
    /// has to have the filter with which the scan was opened.
    pub(crate) fn read(
        &mut self,
        request: &ScanRequest<'_>,
        sink: &mut impl Sink,
    ) -> Result<(), Failure> {
        match self {
            OpenScan::Files(reader, scan) => {
                read_files(scan, request, sink).map_err(|error| updated(error, reader))
            }
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.read(request.offsets.end, sink),
        }
    }

    /// The offset before which each record was taken, filtered out, or reported as missing.
    pub(crate) fn position(&self) -> Offset {
        match self {
            OpenScan::Files(_, scan) => scan.position(),
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.position,
        }
    }

    /// Where and why reading a directory stops before the end of its log. A server's stream doesn't tell.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        match self {
            OpenScan::Files(reader, _) => reader.stop(),
            #[cfg(feature = "program")]
            OpenScan::Server(_) => None,
        }
    }

    /// Waits for the offset `next` while `goes_on` allows that, and returns the offset up to which the scan can read
    /// then. Notes it if a transaction is the reason for the wait.
    pub(crate) fn wait(
        &mut self,
        next: Offset,
        context: &Context,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<Option<Offset>, Failure> {
        match self {
            OpenScan::Files(reader, scan) => loop {
                if reader.wait_for(next, CHECK_INTERVAL)? {
                    return Ok(Some(reader.stable_offset()));
                }
                // Only the scan notices that a shorter log has taken the place of its own.
                if reader.stable_offset() < next {
                    scan.next_record().transpose()?;
                }
                note_stop(context, &context.log, reader.stop());
                if !goes_on() {
                    return Ok(None);
                }
            },
            #[cfg(feature = "program")]
            OpenScan::Server(scan) => scan.wait(next, context, goes_on),
        }
    }
}

fn read_files(
    scan: &mut Scan,
    request: &ScanRequest<'_>,
    sink: &mut impl Sink,
) -> Result<(), LogError> {
    loop {
        let visited = scan.visit(request.offsets.end, request.filter, sink);
        for offsets in scan.take_lost() {
            sink.skip(Gap { offsets, damage: None });
        }
        match visited {
            Err(LogError::Corrupt(corruption)) if request.skips_corrupt => {
                let offsets = scan.skip_corrupt()?;
                if offsets.is_empty() {
                    return Err(LogError::Corrupt(corruption));
                }
                sink.skip(Gap { offsets, damage: Some(corruption.to_string()) });
            }
            Err(error) => return Err(error),
            Ok(VisitEnd::Reached | VisitEnd::Stopped | VisitEnd::Paused) => return Ok(()),
        }
    }
}

/// The failure of a scan. If retention has overtaken it, that names the offsets that the log has now, since the reader
/// knows only those that it has found at its start.
fn updated(error: LogError, reader: &LogReader) -> Failure {
    match error {
        LogError::OutOfRange { offset, lowest, .. }
            if offset < lowest && reader.refresh().is_ok() =>
        {
            let lowest = lowest.max(reader.first_readable());
            LogError::OutOfRange { offset, lowest, next: reader.append_offset() }.into()
        }
        error => error.into(),
    }
}

impl Visitor for Collector<'_> {
    fn take(&mut self, record: &RecordRef<'_>) -> bool {
        self.is_full = !(self.take)(record);
        !self.is_full
    }
}

impl Sink for Collector<'_> {
    fn skip(&mut self, gap: Gap) {
        self.gaps.push(gap);
    }
}

/// The value of `--before`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TruncatePoint {
    Offset(u64),
    End,
    Time(TimePoint),
}

/// A request to remove the segments whose records are all before an offset.
#[derive(Clone, Copy)]
pub(crate) struct Truncation {
    pub(crate) before: Offset,
    /// How much holding cursors may keep in a directory. A server has its own limit.
    pub(crate) hold_bytes: u64,
    pub(crate) is_dry_run: bool,
}

/// The records that were removed, or would be.
pub(crate) struct Removal {
    pub(crate) records: u64,
    pub(crate) lowest: Offset,
    /// `None` for a server, which doesn't tell where its segments begin. Its dry run therefore gives upper limits.
    pub(crate) segments: Option<RemovedSegments>,
    /// Whether the log is compacted. `records` then counts offsets, of which some have no record any more.
    pub(crate) is_compacted: bool,
}

pub(crate) struct RemovedSegments {
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

/// Removes the oldest segments of a target's log.
impl Target {
    /// Finds a log and its offsets. Unlike [`Target::bounds`], this needs no permission to consume.
    pub(crate) fn describe(&self, name: &LogName) -> Result<(LogEntry, Range<Offset>), Failure> {
        match self {
            Target::Directory(dir) => {
                let log = if name.is_default() { LogEntry::default() } else { dir.entry(name)? };
                let reader = dir.existing(&log)?;
                Ok((log, reader.first_readable()..reader.append_offset()))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let log = server.call(server.client.describe_log(name))?;
                Ok((LogEntry::new(log.name, log.id, log.settings), log.lowest..log.append_offset))
            }
        }
    }

    /// The offset of a point in a log whose `offsets` are known. They are extended if the log has grown meanwhile.
    pub(crate) fn resolve_point(
        &self,
        log: &LogEntry,
        offsets: &mut Range<Offset>,
        point: TruncatePoint,
        now_us: u64,
    ) -> Result<Offset, Failure> {
        match point {
            TruncatePoint::Offset(offset) => Ok(Offset(offset)),
            TruncatePoint::End => Ok(offsets.end),
            TruncatePoint::Time(time) => {
                let spec = OffsetSpec::Times { from: Some(time), to: None };
                let before = self.resolve_at(log, spec, now_us)?.from;
                offsets.end = offsets.end.max(before);
                self.sparing_lost_start(log, before)
            }
        }
    }

    /// Lowers the offset of a time so that a truncation doesn't accept a lost start, unless a record after the lost
    /// ones is older than that time. Otherwise the lost records may be newer.
    fn sparing_lost_start(&self, log: &LogEntry, before: Offset) -> Result<Offset, Failure> {
        let LogOffsets { offsets, first_lost, .. } = self.bounds(log, Offset(0))?;
        let Some(first_lost) = first_lost.filter(|first| *first < before) else {
            return Ok(before);
        };

        let offsets = offsets.start.max(first_lost)..before;
        let request = ScanRequest { offsets, filter: None, skips_corrupt: true, max_bytes: 1 };
        let mut has_older = false;
        if !request.offsets.is_empty() {
            self.scan(log, &request, &mut |_| {
                has_older = true;
                false
            })?;
        }
        if has_older {
            return Ok(before);
        }
        warn_of_lost_start(&log.name, first_lost);
        Ok(first_lost)
    }

    /// Truncates a log whose `offsets` are known.
    pub(crate) fn truncate(
        &self,
        log: &LogEntry,
        offsets: &Range<Offset>,
        request: &Truncation,
        context: &Context,
    ) -> Result<Removal, Failure> {
        let removal = self.remove_segments(log, offsets, request, context)?;
        Ok(Removal { is_compacted: log.settings.compact, ..removal })
    }

    fn remove_segments(
        &self,
        log: &LogEntry,
        offsets: &Range<Offset>,
        request: &Truncation,
        context: &Context,
    ) -> Result<Removal, Failure> {
        match self {
            Target::Directory(dir) => {
                request.check(offsets)?;
                if !request.is_dry_run {
                    return request.execute(dir, log, context);
                }
                let reader = dir.reader(log)?;
                let entry = dir.entry(&log.name)?;
                let segments = reader.segments();
                let plan = request.plan(
                    &entry,
                    &segments,
                    offsets.end,
                    || Ok(reader.segment_sizes()),
                    context,
                )?;
                Ok(Removal::of(&entry, &segments, plan.eviction, plan.first_local))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                // The gaps have to be known before they are removed.
                let summary = server.call(server.client.describe_log(&log.name))?;
                let mut lowest = request.before;
                if request.is_dry_run {
                    request.check(offsets)?;
                    lowest = lowest.min(summary.next);
                } else {
                    lowest = server.call(server.of(log).truncate_before(request.before))?;
                }
                if lowest < request.before {
                    context.note("only whole segments are removed, and none that a cursor or an open transaction holds");
                }
                let records = summary.gaps.n_records(offsets.start..lowest);
                Ok(Removal { records, lowest, segments: None, is_compacted: false })
            }
        }
    }
}

impl Truncation {
    /// Rejects an offset past the end of the log. It is probably a typing error, and would remove more than was meant.
    fn check(&self, &Range { start: lowest, end: next }: &Range<Offset>) -> Result<(), LogError> {
        if self.before > next {
            return Err(LogError::OutOfRange { offset: self.before, lowest, next });
        }
        Ok(())
    }

    /// Plans the truncation of a log in a directory, and says what holds its records.
    fn plan<'a>(
        &self,
        entry: &'a LogEntry,
        segments: &[SegmentInfo],
        append_offset: Offset,
        sizes: impl FnOnce() -> Result<Vec<SegmentSize>, LogError>,
        context: &Context,
    ) -> Result<RemovalPlan<'a>, LogError> {
        let facts = RemovalFacts {
            entry,
            segments: &counted_for_hold(segments.to_vec(), self.hold_bytes, sizes)?,
            first_local: segments.first().map_or(Offset(0), |first| first.base_offset),
            stable_offset: entry.numbers.stable_limit().unwrap_or(append_offset),
            append_offset,
            hold_bytes: self.hold_bytes,
        };
        let plan = facts.plan(RemovalKind::Truncation, self.before)?;

        match (plan.overtaken_hold, plan.held_from) {
            (Some(hold), _) => tracing::warn!(
                "a cursor holds {} from offset {hold} on, but is more than --hold-bytes behind: this truncation \
                 includes records that it hasn't read",
                entry.name
            ),
            (None, Some(hold)) => context.note(&format!(
                "a cursor holds the records from offset {hold} on; `proglog cursors list` shows it"
            )),
            (None, _) => {}
        }
        let stable = facts.stable_offset;
        if stable < self.before {
            context.note(&format!(
                "an open transaction holds the records from offset {stable} on; `proglog transactions list` shows it"
            ));
        }
        Ok(plan)
    }

    fn execute(
        &self,
        dir: &Directory,
        LogEntry { name, id, .. }: &LogEntry,
        context: &Context,
    ) -> Result<Removal, Failure> {
        let opened = if name.is_default() {
            Log::open(&dir.root, LogConfig::default())
        } else {
            dir.locked().and_then(|logs| logs.get_unsettled(name))
        };
        let log = opened.map_err(|error| self.explain(error))?;
        if !name.is_default() {
            // The log may have been replaced before the lock was taken.
            dir.locked()?.list()?.find(name, Some(*id)).map_err(LogError::from)?;
        }
        recovery_notes::print(context, log.recovery());

        let segments = log.segments();
        let trimmed = dir.entry(name).and_then(|entry| {
            let plan = self.plan(
                &entry,
                &segments,
                log.append_offset(),
                || Ok(log.segment_sizes()),
                context,
            )?;
            if let Some(change) = plan.eviction_change() {
                let file = &dir.catalog()?.file;
                Ballast::of_catalog(file).retry_keeping(0, || file.change(change.clone()))?;
            }
            let removal = Removal::of(&entry, &segments, plan.eviction, log.trim(plan.before)?);
            if let Some(change) = plan.final_change(removal.lowest) {
                dir.catalog()?.file.change(change)?;
            }
            Ok(removal)
        });

        let closed = log.close();
        let removal = trimmed?;
        closed?;
        Ok(removal)
    }

    /// Adds a hint if a server has the log open, because then only that server can remove segments.
    fn explain(&self, error: LogError) -> Failure {
        let LogError::InUse { dir } = &error else { return error.into() };
        let dir = dir.display();
        let message =
            format!("{dir} is in use by another writer, and only that can remove segments");
        let hint = format!(
            "if that is a server, ask it: `proglog truncate --before {} --server HOST:PORT`; if it is another \
             command, wait until it ends. A service's `append` removes old records by itself if it has --rotate",
            self.before
        );
        Failure { message, ..Failure::from(&error) }.hint(hint)
    }
}

impl Removal {
    /// Counts what is gone once the disk begins at `first_local`, and the log's entry has this `eviction`.
    fn of(
        entry: &LogEntry,
        segments: &[SegmentInfo],
        eviction: Option<Eviction>,
        first_local: Offset,
    ) -> Removal {
        let gone = || segments.iter().take_while(|segment| segment.base_offset < first_local);
        let bytes = gone().map(|segment| segment.store_bytes + segment.index_bytes).sum();

        let eviction = eviction.unwrap_or(entry.eviction);
        let old_first_local = segments.first().map_or(Offset(0), |first| first.base_offset);
        let old_start = entry.eviction.first_retained(old_first_local);
        let lowest = eviction.first_retained(first_local).max(entry.deleted_to);
        Removal {
            // Records that were deleted earlier don't count again.
            records: SegmentInfo::gaps_in(segments)
                .n_records(old_start.max(entry.deleted_to)..lowest),
            lowest,
            segments: Some(RemovedSegments { count: gone().count() as u64, bytes }),
            is_compacted: false,
        }
    }

    /// The noun for what `records` counts.
    pub(crate) const fn unit(&self) -> &'static str {
        if self.is_compacted { "offset" } else { "record" }
    }
}

/// A target as the source of a backup.
impl Target {
    /// A directory as `reader` shows it. As a source, it begins the `undeleted` logs at the given offsets.
    pub(crate) fn to_restore(
        root: &Path,
        reader: CatalogReader,
        undeleted: BTreeMap<LogId, Offset>,
    ) -> Target {
        Target::Directory(Directory::to_restore(root, reader, undeleted))
    }

    /// Fails for a default log that has only its bounds left, as opening does for a named one. A copy then stays as it
    /// is, instead of getting a gap.
    fn check_has_segments(&self, log: &LogEntry) -> Result<(), Failure> {
        match self {
            Target::Directory(dir)
                if log.name.is_default() && dir.reader(log)?.has_lost_all_segments() =>
            {
                let root = dir.root.display();
                let message = format!("the segments of the default log are missing from {root}");
                Err(Failure::new(StableCode::LogMissing, message).hint("put those files back"))
            }
            _ => Ok(()),
        }
    }

    fn undeleted_start(&self, log: &LogEntry) -> Option<Offset> {
        match self {
            Target::Directory(dir) => dir.undeleted.get(&log.id).copied(),
            #[cfg(feature = "program")]
            Target::Server(_) => None,
        }
    }
}

impl Source for Target {
    fn check_complete(&self) -> Result<(), BackupError> {
        Ok(self.root().map_or(Ok(()), log_dir::check_complete)?)
    }

    fn as_of(&self, now_us: u64) -> AsOf {
        match self {
            Target::Directory(dir) => dir.as_of(now_us),
            // A node confirms its catalog and its offsets with a quorum.
            #[cfg(feature = "program")]
            Target::Server(_) => AsOf::at(now_us),
        }
    }

    fn list(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, BackupError> {
        let mut logs = match only {
            Some(only) => self.logs_covered_by(only)?,
            None => self.logs(None)?,
        };
        for log in logs.iter_mut().filter(|log| self.undeleted_start(log).is_some()) {
            log.deleted_to = Offset(0);
        }
        Ok(logs)
    }

    #[cfg(feature = "program")]
    fn list_from_memory(&self) -> Option<Vec<LogEntry>> {
        let Target::Server(server) = self else { return None };
        let logs = server.call(server.client.list_logs_from_memory()).ok()?;
        Some(logs.iter().map(super::logs::entry_of).collect())
    }

    fn id_of(&self, name: &LogName) -> Result<LogId, BackupError> {
        Ok(self.logs(Some(name))?.remove(0).id)
    }

    fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, BackupError> {
        match self {
            Target::Directory(dir) => {
                dir.catalog().and_then(|catalog| catalog.deleted_among(ids)).map_err(of_directory)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.client.deleted_among(ids))?),
        }
    }

    fn cut(&self, only: Option<&LogName>) -> Result<Cut, BackupError> {
        match self {
            Target::Directory(dir) => dir
                .catalog()
                .and_then(|catalog| Cut::of_directory(catalog, only, |log| dir.refreshed(log)))
                .map(|cut| cut.undeleting(dir.undeleted.keys()))
                .map_err(of_directory),
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let catalog = server.call(server.client.catalog(only))?;
                let mut cut = Cut::new(
                    catalog.logs,
                    catalog.ids,
                    catalog.baselines,
                    catalog.has_stored_access,
                );
                cut.has_columns = catalog.has_columns;
                cut.allows_columns = catalog.allows_columns;
                Ok(cut.hiding_logs(catalog.hides_logs))
            }
        }
    }

    fn bounds_to_copy(&self, log: &LogEntry, seen: Offset) -> Result<SourceBounds, BackupError> {
        let bounds = self.bounds(log, seen)?;
        self.check_has_segments(log)?;
        // The files of a node may still have truncated records, which the catalog's `trimmed_to` leaves out.
        // The catalog is read last, since a server changes it before it evicts.
        // The default log can be read without a catalog, and then has no evicted records.
        let (trimmed_to, entry) = match self {
            Target::Directory(dir) => {
                let trimmed_to = dir.catalog().and_then(|catalog| catalog.trimmed_to(log));
                (trimmed_to.map_err(of_directory)?, dir.entry(&log.name).unwrap_or_default())
            }
            #[cfg(feature = "program")]
            Target::Server(_) => Default::default(),
        };
        let end = bounds.append_offset;
        // Evicted records aren't removed, so a copy must neither skip nor prune them.
        let start = entry.eviction.first_retained(bounds.offsets.start.max(trimmed_to).min(end));

        let unfinished = match self {
            Target::Directory(dir) => dir.check_copied(log, end).err(),
            #[cfg(feature = "program")]
            Target::Server(_) => None,
        };
        let damage = unfinished.or(bounds.damage).map(BackupError::from);

        let start = self.undeleted_start(log).unwrap_or(entry.without_deleted(start..end).start);
        let deleted_to = entry.deleted_to.max(log.deleted_to);
        let removed_to = bounds.first_lost.map_or(start, |lost| lost.max(deleted_to).min(start));
        Ok(SourceBounds {
            offsets: start..end,
            removed_to,
            record_bytes: bounds.record_bytes,
            damage,
        })
    }

    fn check_outcomes(&self, log: &LogEntry) -> Result<(), BackupError> {
        match self {
            Target::Directory(dir) => {
                let damage = dir.reader(log).map_err(of_directory)?.outcomes_damage();
                damage.map(of_directory).map_or(Ok(()), Err)
            }
            // A server checks that by itself.
            #[cfg(feature = "program")]
            Target::Server(_) => Ok(()),
        }
    }

    fn outcomes(&self, log: &LogEntry, end: Offset) -> Result<SourceOutcomes, BackupError> {
        match self {
            Target::Directory(dir) => dir
                .catalog()
                .and_then(|catalog| SourceOutcomes::read(catalog, log, end))
                .map_err(of_directory),
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).outcomes(log, end))?),
        }
    }

    fn frames_as(
        &self,
        log: &LogEntry,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, BackupError> {
        // A directory doesn't say whether its server has a size limit, but its packs show what that server keeps.
        let follows_packs = form == FrameForm::WholeBatches && self.root().is_some();
        let form = if follows_packs { FrameForm::BatchesOfPacks } else { form };
        let mut frames = Target::frames_as(self, log, range, form)?;
        if self.undeleted_start(log).is_some() {
            // The restore has checked that the deleted records need none of the purged markers, or accepts that.
            frames.purged_to = Offset(0);
        }
        Ok(frames)
    }

    fn missing_files(&self, log: &LogEntry) -> Result<FileLoss, BackupError> {
        match self {
            Target::Directory(dir) => {
                if dir.catalog().and_then(CatalogReader::check_standalone).is_err() {
                    return Ok(FileLoss::default());
                }
                Ok(dir.reader(log).map_err(of_directory)?.missing_files())
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).missing_files())?),
        }
    }

    #[cfg_attr(
        not(feature = "program"),
        allow(unused_variables, reason = "only a server needs `end`")
    )]
    fn saved_producers(&self, log: &LogEntry, end: Offset) -> Result<Vec<u8>, BackupError> {
        match self {
            Target::Directory(dir) => {
                dir.refreshed(log).and_then(|log| log.saved_producers()).map_err(of_directory)
            }
            #[cfg(feature = "program")]
            Target::Server(server) => Ok(server.call(server.of(log).saved_producers(end))?),
        }
    }
}

fn of_directory(error: LogError) -> BackupError {
    Failure::from(error).into()
}
