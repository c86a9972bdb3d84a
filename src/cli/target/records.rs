//! The methods of `Target` for the records of its logs: they find offsets, read frames, start a `scan`, and carry out a
//! `truncation`. `backup_source` offers those records to a backup.

mod backup_source;
pub(super) mod scan;
#[cfg(feature = "program")]
mod server;
pub(super) mod truncation;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use self::scan::{Collector, OpenScan, Scanned, Take, updated};
#[cfg(feature = "program")]
use self::server::ServerScan;
use self::truncation::{Removal, TruncatePoint, Truncation};
use super::Target;
use super::directory::Directory;
use super::logs::entry_of;
use super::sink::ScanRequest;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
#[cfg(feature = "program")]
use crate::cli::system::blocking_client::resolve_on_server;
#[cfg(feature = "program")]
use crate::client::LogStatus;
use crate::error::StableCode;
use crate::log::{
    CatalogReader, FrameForm, Frames, LogEntry, LogError, LogId, LogName, LogSummary, Offset,
    Purpose, ReadStop,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadRange, SpanEnd, resolve_in_directory};
use crate::text::remedy::warn_of_lost_start;
use crate::text::time::now_us;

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
    /// The offsets that a standalone log has lost before its oldest segment.
    pub(crate) lost_start: Option<Range<Offset>>,
}

impl Target {
    /// The offsets that `spec` stands for now.
    pub(crate) fn resolve(&self, log: &LogEntry, spec: OffsetSpec) -> Result<ReadRange, Failure> {
        Ok(self.resolve_as(log, spec, SpanEnd::Position, now_us())?.range)
    }

    /// Like [`Target::resolve`], also for a search, and with relative times that count from `now_us`.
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
                Resolved {
                    range,
                    stable_offset: reader.stable_offset(),
                    stop: reader.stop(),
                    lost_start: reader.lost_start()?,
                }
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let status = server.call(server.of(log).info(&spec.times(now_us)))?;
                let gaps = server.gaps_for(spec, &log.name)?;
                let range = resolve_on_server(spec, span_end, &status, &gaps, now_us)?;
                let lost_start = status.first_lost.map(|first| first..status.lowest);
                Resolved { range, stable_offset: status.next, stop: status.stop(), lost_start }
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
                let before = self.resolve_as(log, spec, SpanEnd::Position, now_us)?.range.from;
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
        match self {
            Target::Directory(dir) => {
                request.check(offsets)?;
                if !request.is_dry_run {
                    return request.execute(dir, log, context);
                }
                let reader = dir.reader(log)?;
                let entry = dir.entry(&log.name)?;
                let segments = reader.segments();
                let sizes = || reader.segment_sizes();
                let plan = request.plan(&entry, &segments, offsets.end, sizes, context)?;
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
                if lowest < summary.gaps.skip_back(request.before) {
                    context.note("only whole segments are removed, and none that a cursor or an open transaction holds");
                }
                let records = summary.gaps.n_records(offsets.start..lowest);
                Ok(Removal { records, lowest, segments: None, is_compacted: log.settings.compact })
            }
        }
    }
}

/// What a target needs as the source of a backup or a restore.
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
