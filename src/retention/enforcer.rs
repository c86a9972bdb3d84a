//! Enforces retention: removes segments as soon as they have expired.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::clock::{Clock, ClockReading};
use super::{Retention, SegmentFacts};
use crate::log::{CatalogError, Log, LogError, Offset, Record, SegmentInfo};
use crate::text::time::now_us;

/// The time between two calls of [`RetentionEnforcer::tick`].
pub(crate) const TICK: Duration = Duration::from_secs(1);

/// One safety check may fail without a bug, if the packer has shrunk a segment since the size rule has counted it.
const N_FAILURES_TO_REPORT: u64 = 2;

/// A log whose old segments may be removed.
pub(crate) trait RetainedLog {
    /// The segments that are still kept.
    fn segments(&self) -> Vec<SegmentInfo>;

    /// The times of these records; see [`timestamps`].
    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError>;

    /// Seals the active segment, if the log can.
    fn seal(&self) -> Result<(), LogError>;

    /// Removes the segments that lie wholly below an offset, and returns the new lowest one.
    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError>;
}

/// The offsets from which a log keeps its records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeepFrom {
    /// The result of the log's size rule, or 0 without one. The segments below it go.
    pub(crate) for_size: Offset,
    /// The stable offset. No limit removes the records from here on.
    pub(crate) stable: Offset,
}

/// Reads the times of records. One that has none, or can't be read, gives `None`. `read` has to be a raw read, or a
/// segment that ends in an aborted record would never expire.
pub(crate) fn timestamps(
    offsets: &[Offset],
    read: impl Fn(Offset) -> Result<Record, LogError>,
) -> Result<Vec<Option<u64>>, LogError> {
    let time = |offset: &Offset| match read(*offset) {
        Err(LogError::Corrupt(_) | LogError::Lost { .. } | LogError::OutOfRange { .. }) => Ok(None),
        read => read.map(|record| record.timestamp_us),
    };
    offsets.iter().map(time).collect()
}

/// Like [`timestamps`]. A record that compaction has removed gets the newest time of its pack.
pub(crate) fn timestamps_of_open(
    log: &Log,
    offsets: &[Offset],
) -> Result<Vec<Option<u64>>, LogError> {
    let time = |offset: &Offset| match timestamps(&[*offset], |offset| log.read_raw(offset)) {
        Err(LogError::Compacted { .. }) => {
            let pack = log.segments().into_iter().rfind(|segment| segment.base_offset <= *offset);
            Ok(pack.and_then(|pack| log.pack_timestamp_us(pack.base_offset)))
        }
        times => Ok(times?[0]),
    };
    offsets.iter().map(time).collect()
}

/// The segments by which retention goes. A removal ends where one of them does, so it never ends with a gap.
fn without_gaps(log: &dyn RetainedLog) -> Vec<SegmentInfo> {
    log.segments().into_iter().filter(|segment| !segment.is_gap).collect()
}

/// The state of retention for one log.
#[derive(Debug, Default)]
pub(crate) struct RetentionEnforcer {
    clock: Clock,
    /// The times of each segment's newest record, and of the active one's oldest. They never change, so each is read
    /// once.
    times: BTreeMap<Offset, Option<u64>>,
    /// The time of the first check.
    started: Option<Instant>,
    /// The time of the last check, its limits, and the base offset of the segment that was active after it.
    last_check: Option<(Instant, Retention, Option<Offset>)>,
    /// [`KeepFrom::for_size`] at the last check.
    last_for_size: Offset,
    /// How many removals in a row have failed their safety check.
    n_failed_checks: u64,
    /// The log start offset after the latest removal.
    pub(crate) removed_to: Offset,
}

impl RetentionEnforcer {
    /// Makes the next tick check the log.
    pub(super) const fn end_pause(&mut self) {
        self.last_check = None;
    }

    /// Checks the log if the pause is over, or if it has new limits, a new segment or more to remove by size.
    pub(crate) fn tick(
        &mut self,
        log: &dyn RetainedLog,
        retention: Retention,
        keep_from: KeepFrom,
    ) {
        let active = || log.segments().last().map(|segment| segment.base_offset);
        let is_recent = |(at, limits, base): (Instant, _, _)| {
            at.elapsed() < retention.pause() && limits == retention && base == active()
        };
        if self.last_check.is_some_and(is_recent) && keep_from.for_size <= self.last_for_size {
            return;
        }

        self.last_for_size = keep_from.for_size;
        let before = active();
        let started = *self.started.get_or_insert_with(Instant::now);
        let reading = ClockReading { wall_us: now_us(), running: started.elapsed() };
        let checked = self.check(log, retention, keep_from, reading);
        // A segment that this check has started is no reason for another one.
        let base = if matches!(checked, Ok(true)) { active() } else { before };
        self.last_check = Some((Instant::now(), retention, base));

        match checked {
            // The log is being closed or deleted, the leader has changed, or the failure has been reported already.
            Ok(_)
            | Err(
                LogError::Closed
                | LogError::NoLeader
                | LogError::Damaged { .. }
                | LogError::StoreLost { .. }
                | LogError::Failed { .. }
                | LogError::Catalog(CatalogError::NoSuchLog { .. }),
            ) => {}
            Err(error) => tracing::warn!(%error, "retention failed, and will be retried"),
        }
    }

    /// Returns whether it has sealed a segment.
    fn check(
        &mut self,
        log: &dyn RetainedLog,
        retention: Retention,
        keep_from: KeepFrom,
        reading: ClockReading,
    ) -> Result<bool, LogError> {
        let mut segments = without_gaps(log);
        let mut now_us = None;
        let mut seals = false;
        if let Some(active) = segments.last().filter(|_| retention.max_age.is_some()) {
            self.look_up_times(log, &segments)?;
            let newest = segments.iter().rfind(|it| it.next_offset > it.base_offset);
            let newest_us = newest.and_then(|segment| self.last_time(segment));
            now_us = self.clock.now(reading, newest_us);
            let oldest_us = self.times.get(&active.base_offset).copied().flatten();
            seals = active.next_offset > active.base_offset
                && newest_us.is_some()
                && now_us.is_some_and(|now_us| retention.is_due_for_sealing(oldest_us, now_us));
        }
        if seals {
            // On a full disk, removing segments matters most.
            log.seal().or_else(|error| if error.is_full_disk() { Ok(()) } else { Err(error) })?;
            segments = without_gaps(log);
            self.look_up_times(log, &segments)?;
        }

        let facts = |segment: &SegmentInfo| SegmentFacts {
            next: segment.next_offset,
            bytes: segment.store_bytes + segment.index_bytes,
            last_timestamp_us: self.last_time(segment),
        };
        let kept: Vec<SegmentFacts> = segments.iter().map(facts).collect();
        let stable = kept.iter().map(|kept| kept.next).take_while(|next| *next <= keep_from.stable);
        let stable = stable.last();
        let start_for = |for_size| retention.new_start(&kept, now_us, for_size).min(stable);
        let check = |start| retention.check_start(&kept, now_us, start);

        let mut new_start = start_for(keep_from.for_size);
        let failure = new_start.and_then(|start| check(start).err());
        self.n_failed_checks = if failure.is_some() { self.n_failed_checks + 1 } else { 0 };
        if let Some(failure) = failure {
            if self.n_failed_checks < N_FAILURES_TO_REPORT {
                tracing::warn!(
                    "retention keeps some records for now, since the log's files don't exceed its limits"
                );
            } else if self.n_failed_checks == N_FAILURES_TO_REPORT {
                failure.report();
                tracing::error!("retention is held up: {failure}");
            }
            // The limit of age still applies if only that of size is at fault.
            new_start = start_for(Offset(0)).filter(|start| check(*start).is_ok());
        }

        if let Some(new_start) = new_start {
            let lowest = log.truncate_before(new_start)?;
            self.removed_to = lowest;
            let gone = &kept[..kept[..kept.len() - 1].partition_point(|kept| kept.next <= lowest)];
            let segments = gone.len();
            let bytes = gone.iter().map(|gone| gone.bytes).sum::<u64>();
            if segments > 0 {
                tracing::info!(
                    lowest = lowest.0,
                    segments,
                    bytes,
                    "retention removed old segments"
                );
            }
        }
        Ok(seals)
    }

    fn look_up_times(
        &mut self,
        log: &dyn RetainedLog,
        segments: &[SegmentInfo],
    ) -> Result<(), LogError> {
        let has_records = |segment: &&SegmentInfo| segment.next_offset > segment.base_offset;
        let newest =
            segments.iter().filter(has_records).map(|segment| Offset(segment.next_offset.0 - 1));
        let oldest = segments.last().filter(has_records).map(|active| active.base_offset);
        let mut times = BTreeMap::new();
        let mut unknown = Vec::new();
        for offset in newest.chain(oldest) {
            match self.times.get(&offset) {
                Some(time) => drop(times.insert(offset, *time)),
                None => unknown.push(offset),
            }
        }
        if !unknown.is_empty() {
            times.extend(unknown.iter().copied().zip(log.timestamps(&unknown)?));
        }
        self.times = times;
        Ok(())
    }

    /// The time of the newest record up to the end of a segment.
    fn last_time(&self, segment: &SegmentInfo) -> Option<u64> {
        *self.times.get(&Offset(segment.next_offset.0.checked_sub(1)?))?
    }
}

#[cfg(test)]
mod tests;
