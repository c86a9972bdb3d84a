//! Removes the oldest segments of a target's log.

use std::ops::Range;

use super::Target;
use super::directory::Directory;
use super::records::Bounds;
use super::sink::ScanRequest;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::recovery_notes;
use crate::log::{
    Ballast, Eviction, Log, LogConfig, LogEntry, LogError, LogName, Offset, RemovalFacts,
    RemovalKind, RemovalPlan, SegmentInfo, SegmentSize, counted_for_hold,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::remedy::warn_of_lost_start;
use crate::text::time_point::TimePoint;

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
        let Bounds { offsets, first_lost, .. } = self.bounds(log, Offset(0))?;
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
