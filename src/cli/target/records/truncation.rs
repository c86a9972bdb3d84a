//! A request to remove the oldest segments of a log, how it is carried out in a directory, and its result.

use std::ops::Range;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::recovery_notes;
use crate::cli::target::directory::Directory;
use crate::log::{
    Ballast, Eviction, Log, LogConfig, LogEntry, LogError, Offset, RemovalFacts, RemovalKind,
    RemovalPlan, SegmentInfo, SegmentSize, counted_for_hold,
};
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

impl Truncation {
    /// Rejects an offset past the end of the log. It is probably a typing error, and would remove more than was meant.
    pub(super) fn check(
        &self,
        &Range { start: lowest, end: next }: &Range<Offset>,
    ) -> Result<(), LogError> {
        if self.before > next {
            return Err(LogError::OutOfRange { offset: self.before, lowest, next });
        }
        Ok(())
    }

    /// Plans the truncation of a log in a directory, and says what holds its records.
    pub(super) fn plan<'a>(
        &self,
        entry: &'a LogEntry,
        segments: &[SegmentInfo],
        append_offset: Offset,
        sizes: impl FnOnce() -> Vec<SegmentSize>,
        context: &Context,
    ) -> Result<RemovalPlan<'a>, LogError> {
        let facts = RemovalFacts {
            entry,
            segments: &counted_for_hold(segments.to_vec(), self.hold_bytes, || Ok(sizes()))?,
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

    pub(super) fn execute(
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
            let sizes = || log.segment_sizes();
            let plan = self.plan(&entry, &segments, log.append_offset(), sizes, context)?;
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
    pub(super) fn of(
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
            is_compacted: entry.settings.compact,
        }
    }

    /// The noun for what `records` counts.
    pub(crate) const fn unit(&self) -> &'static str {
        if self.is_compacted { "offset" } else { "record" }
    }
}
