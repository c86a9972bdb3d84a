//! Removes the oldest segments of a target's log.

use std::ops::Range;

use super::Target;
use super::directory::Directory;
use super::records::Bounds;
use super::scans::ScanRequest;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::recovery_notes;
use crate::log::node::replica::Ballast;
use crate::log::{
    Change, Eviction, Log, LogConfig, LogEntry, LogError, LogName, Offset, SegmentInfo,
    counted_for_hold, held_before,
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
                let segments = dir.reader(log)?.segments();
                let before = request.unheld(dir, &log.name, &segments, context)?;
                let removal = Removal::predict(&segments, before);
                let entry = dir.entry(&log.name)?;
                let eviction = evicted_after(&entry, &segments, before);
                Ok(removal.with_evicted(&entry, eviction, &segments))
            }
            #[cfg(feature = "program")]
            Target::Server(server) => {
                let mut lowest = request.before;
                if request.is_dry_run {
                    request.check(offsets)?;
                    lowest = lowest.min(server.call(server.client.describe_log(&log.name))?.next);
                } else {
                    lowest = server.call(server.of(log).truncate_before(request.before))?;
                }
                if lowest < request.before {
                    context.note("only whole segments are removed, and none that a cursor or an open transaction holds");
                }
                let records = lowest.0.saturating_sub(offsets.start.0);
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

    /// Lowers `before` as far as cursors and open transactions hold records.
    fn unheld(
        &self,
        dir: &Directory,
        name: &LogName,
        segments: &[SegmentInfo],
        context: &Context,
    ) -> Result<Offset, LogError> {
        let entry = dir.entry(name)?;
        let hold = entry.hold();
        let sizes = || Ok(dir.reader(&entry)?.segment_sizes());
        let counted = counted_for_hold(segments.to_vec(), self.hold_bytes, sizes)?;
        let held = held_before(&counted, self.before, hold, self.hold_bytes);
        let end = entry.numbers.stable_limit().map_or(held, |stable| stable.min(held));

        let last_removed =
            segments.iter().rfind(|it| it.base_offset < end && it.next_offset <= end);
        if let Some(hold) = hold
            && last_removed.is_some_and(|segment| segment.next_offset > hold)
        {
            tracing::warn!(
                "a cursor holds {name} from offset {hold} on, but is more than --hold-bytes behind: this truncation \
                 includes records that it hasn't read"
            );
        } else if let Some(hold) = hold
            && held < self.before
        {
            context.note(&format!(
                "a cursor holds the records from offset {hold} on; `proglog cursors list` shows it"
            ));
        }

        let Some(stable) = entry.numbers.stable_limit().filter(|stable| *stable < held) else {
            return Ok(held);
        };
        context.note(&format!(
            "an open transaction holds the records from offset {stable} on; `proglog transactions list` shows it"
        ));
        Ok(stable)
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
        let trimmed = self.check(&(log.first_readable()..log.append_offset())).and_then(|()| {
            let before = self.unheld(dir, name, &segments, context)?;
            let entry = dir.entry(name)?;
            let eviction = evicted_after(&entry, &segments, before);
            if eviction != entry.eviction {
                // Without this, the removed records would count as evicted.
                let file = &dir.catalog()?.file;
                let change = || file.change(Change::SetEviction(name.clone(), *id, eviction));
                Ballast::of_catalog(file).retry_keeping(0, change)?;
            }
            let removal = Removal::between(&segments, log.trim(before)?)
                .with_evicted(&entry, eviction, &segments);
            if entry.swap_end > Offset(0) && removal.records > 0 {
                dir.catalog()?.file.change(Change::ForgetSwap(name.clone(), *id))?;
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

/// What a truncation leaves of a log's evicted records.
fn evicted_after(entry: &LogEntry, segments: &[SegmentInfo], before: Offset) -> Eviction {
    let first_local = segments.first().map_or(Offset(0), |first| first.base_offset);
    let removed = first_local..Removal::predict(segments, before).lowest;
    entry.eviction_after_truncation(before, removed).unwrap_or(entry.eviction)
}

impl Removal {
    /// Adds the evicted records that are removed, since the log's entry gets this `eviction`.
    fn with_evicted(
        self,
        entry: &LogEntry,
        eviction: Eviction,
        segments: &[SegmentInfo],
    ) -> Removal {
        let first_local = segments.first().map_or(Offset(0), |first| first.base_offset);
        let n_evicted =
            eviction.first_retained(first_local).since(entry.eviction.first_retained(first_local));
        let lowest = eviction.first_retained(self.lowest).max(entry.deleted_to);
        // Records that were deleted earlier don't count again.
        let records = (self.records + n_evicted).min(lowest.since(entry.deleted_to));
        Removal { records, lowest, ..self }
    }

    /// The noun for what `records` counts.
    pub(crate) const fn unit(&self) -> &'static str {
        if self.is_compacted { "offset" } else { "record" }
    }

    /// The removal that truncating before `before` would make.
    fn predict(segments: &[SegmentInfo], before: Offset) -> Removal {
        let gone = segments.iter().take_while(|segment| segment.next_offset <= before);
        let lowest = gone.last().map(|segment| segment.next_offset);
        let first = segments.first().map(|segment| segment.base_offset);
        Removal::between(segments, lowest.or(first).unwrap_or_default())
    }

    /// The segments that lie before the lowest offset.
    fn between(segments: &[SegmentInfo], lowest: Offset) -> Removal {
        let gone = || segments.iter().take_while(|segment| segment.base_offset < lowest);
        let records = gone().map(|segment| segment.next_offset.since(segment.base_offset)).sum();
        let bytes = gone().map(|segment| segment.store_bytes + segment.index_bytes).sum();
        let segments = RemovedSegments { count: gone().count() as u64, bytes };
        Removal { records, lowest, segments: Some(segments), is_compacted: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_segments_wholly_before_it_go() {
        let segments = [(10, 20), (20, 30), (30, 35)].map(|(base, next)| SegmentInfo {
            base_offset: Offset(base),
            next_offset: Offset(next),
            store_bytes: 100,
            index_bytes: 12,
        });
        for (before, lowest, n_segments) in [
            (0, 10, 0),
            (10, 10, 0),
            (19, 10, 0),
            (20, 20, 1),
            (29, 20, 1),
            (30, 30, 2),
            (34, 30, 2),
        ] {
            let removed = Removal::predict(&segments, Offset(before));
            let RemovedSegments { count, bytes } = removed.segments.expect("of a directory");
            assert_eq!((removed.lowest.0, count), (lowest, n_segments), "{before}");
            assert_eq!(bytes, 112 * n_segments);
            assert_eq!(removed.records, 10 * n_segments);
        }
        assert_eq!(Removal::predict(&segments, Offset(35)).records, 25);
        assert_eq!(Removal::predict(&[], Offset(0)).segments.map(|it| it.count), Some(0));
    }
}
