//! Enforces retention: removes segments as soon as they have expired.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::clock::{Clock, ClockReading};
use super::{Retention, SegmentFacts};
use crate::log::{Ends, Log, LogError, Offset, Record, SegmentInfo};
use crate::text::time::now_us;

/// The time between two calls of [`RetentionEnforcer::tick`].
pub(crate) const TICK: Duration = Duration::from_secs(1);

/// A log whose old segments may be removed.
pub(crate) trait RetainedLog {
    /// The segments that are still kept. Empty on a node that isn't the leader, which decides about them.
    fn segments(&self) -> Vec<SegmentInfo>;

    fn ends(&self) -> Result<Ends, LogError>;

    fn read(&self, offset: Offset) -> Result<Record, LogError>;

    /// Removes the segments that lie wholly below an offset, and returns the new lowest one.
    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError>;
}

impl RetainedLog for Arc<Log> {
    fn segments(&self) -> Vec<SegmentInfo> {
        Log::segments(self)
    }

    fn ends(&self) -> Result<Ends, LogError> {
        Log::ends(self)
    }

    fn read(&self, offset: Offset) -> Result<Record, LogError> {
        Log::read(self, offset)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        Log::truncate_before(self, offset)
    }
}

#[derive(Debug)]
pub(crate) struct RetentionEnforcer<L> {
    retention: Retention,
    log: L,
    clock: Clock,
    /// The time of the newest record of each sealed segment, by base offset. It never changes, so it is read once.
    times: BTreeMap<Offset, Option<u64>>,
    started: Instant,
    /// The time of the last check, and the base offset of the segment that was active then.
    last_check: Option<(Instant, Offset)>,
}

impl<L: RetainedLog> RetentionEnforcer<L> {
    pub(crate) fn new(retention: Retention, log: L) -> RetentionEnforcer<L> {
        let (clock, times) = (Clock::default(), BTreeMap::new());
        RetentionEnforcer {
            retention,
            log,
            clock,
            times,
            started: Instant::now(),
            last_check: None,
        }
    }

    /// Checks the log if the pause is over, or if it has started a new segment since the last check.
    pub(crate) fn tick(&mut self) {
        let segments = self.log.segments();
        let Some(active) = segments.last().map(|segment| segment.base_offset) else { return };
        let is_due = self
            .last_check
            .is_none_or(|(at, base)| at.elapsed() >= self.retention.pause() || base != active);
        if !is_due {
            return;
        }
        self.last_check = Some((Instant::now(), active));
        let reading = ClockReading { wall_us: now_us(), running: self.started.elapsed() };
        match self.check(&segments, reading) {
            // The log is being closed, or its failure has been reported already.
            Ok(()) | Err(LogError::Closed | LogError::Damaged { .. } | LogError::Failed { .. }) => {
            }
            Err(error) => tracing::warn!(%error, "retention failed, and will be retried"),
        }
    }

    fn check(&mut self, segments: &[SegmentInfo], reading: ClockReading) -> Result<(), LogError> {
        let mut now_us = None;
        if self.retention.max_age.is_some() {
            self.look_up_times(segments)?;
            let newest_us = self.log.ends()?.last_timestamp_us;
            now_us = self.clock.now(reading, newest_us);
        }
        let kept: Vec<SegmentFacts> = segments
            .iter()
            .map(|segment| SegmentFacts {
                next: segment.next_offset,
                bytes: segment.store_bytes + segment.index_bytes,
                last_timestamp_us: self.times.get(&segment.base_offset).copied().flatten(),
            })
            .collect();
        let Some(cut) = self.retention.cut(&kept, now_us) else { return Ok(()) };
        let lowest = self.log.truncate_before(cut)?;
        let gone = segments.iter().take_while(|segment| segment.next_offset <= lowest);
        let (n_segments, n_bytes) = gone.fold((0_u64, 0), |(n_segments, n_bytes), segment| {
            (n_segments + 1, n_bytes + segment.store_bytes + segment.index_bytes)
        });
        let lowest = lowest.0;
        tracing::info!(
            lowest,
            segments = n_segments,
            bytes = n_bytes,
            "retention removed old segments"
        );
        Ok(())
    }

    fn look_up_times(&mut self, segments: &[SegmentInfo]) -> Result<(), LogError> {
        let Some((_active, sealed)) = segments.split_last() else { return Ok(()) };
        let lowest = segments[0].base_offset;
        self.times = self.times.split_off(&lowest);
        for segment in sealed {
            if !self.times.contains_key(&segment.base_offset) {
                let time = self.last_time(segment)?;
                self.times.insert(segment.base_offset, time);
            }
        }
        Ok(())
    }

    /// Returns the time of a segment's newest record; `None` if it has none, or can't be read.
    fn last_time(&self, segment: &SegmentInfo) -> Result<Option<u64>, LogError> {
        let last = segment.next_offset.0.checked_sub(1).map(Offset);
        match last.map(|last| self.log.read(last)).transpose() {
            Ok(record) => Ok(record.and_then(|record| record.timestamp_us)),
            Err(LogError::Corrupt(_) | LogError::Lost { .. } | LogError::OutOfRange { .. }) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests;
