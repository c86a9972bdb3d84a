//! Finds the offset from which a pass has to keep all records, because they are younger than the log's minimum lag,
//! because a holding cursor hasn't read them, or because an open transaction holds them up.

use std::time::{Duration, Instant};

use crate::log::{
    Log, LogEntry, LogError, Offset, SegmentInfo, SegmentSize, counted_for_hold, held_before,
};
use crate::service::backend::ServedLog;
use crate::text::time::now_us;

/// Bounds on the time between two searches for the first record within the minimum lag.
const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Estimates for the schedule of one log how far a pass could compact. Caches the last search by time.
#[derive(Debug, Default)]
pub(in crate::service) struct KeepFrom {
    last_search: Option<Search>,
}

#[derive(Clone, Copy, Debug)]
struct Search {
    at: Instant,
    lag: Duration,
    first_young: Offset,
}

impl KeepFrom {
    /// Estimates the result of [`of_pass`], and never exceeds it.
    pub(super) fn estimate(
        &mut self,
        log: &dyn ServedLog,
        entry: &LogEntry,
        limit: Offset,
        hold_bytes: u64,
    ) -> Result<Offset, LogError> {
        let limit = self.lowered_for_lag(log, entry, limit)?;
        lowered_for_hold(log.segments(), || log.segment_sizes(), entry, limit, hold_bytes)
    }

    /// Lowers a limit to the first record within the minimum lag. Finding that opens the log, so the result is reused for
    /// a tenth of the lag, within `MIN_PAUSE` and `MAX_PAUSE`.
    pub(in crate::service) fn lowered_for_lag(
        &mut self,
        log: &dyn ServedLog,
        entry: &LogEntry,
        mut limit: Offset,
    ) -> Result<Offset, LogError> {
        if let Some(lag) = entry.settings.compact_min_lag.filter(|lag| !lag.is_zero()) {
            let pause = (lag / 10).clamp(MIN_PAUSE, MAX_PAUSE);
            self.last_search.take_if(|last| last.lag != lag || last.at.elapsed() >= pause);
            if self.last_search.is_none() {
                log.with_files(&mut |files| {
                    let first_young = entry.settings.first_within_lag(files, now_us())?;
                    self.last_search = Some(Search { at: Instant::now(), lag, first_young });
                    Ok(())
                })?;
            }
            limit = self.last_search.map_or(limit, |last| last.first_young.min(limit));
        }
        Ok(limit)
    }
}

/// Lowers the limit of a pass, so that the pass keeps the records that the minimum lag or a holding cursor protects.
pub(crate) fn of_pass(
    log: &Log,
    entry: &LogEntry,
    limit: Offset,
    hold_bytes: u64,
) -> Result<Offset, LogError> {
    let limit = limit.min(entry.settings.first_within_lag(log, now_us())?);
    lowered_for_hold(log.segments(), || Ok(log.segment_sizes()), entry, limit, hold_bytes)
}

/// The offset up to which open transactions let a log be compacted. A pass takes only whole segments. So if the stable
/// offset is in a sealed one, none of that segment's records count, or the log would be sealed again and again in vain.
pub(crate) fn compactable_to(log: &dyn ServedLog) -> Offset {
    let end = log.offsets().end;
    let stable = log.stable_offset();
    if stable >= end {
        return stable;
    }
    let segments = log.segments();
    let sealed = segments.split_last().map_or(&[][..], |(_, sealed)| sealed);
    let blocked = sealed.iter().find(|segment| segment.next_offset > stable);
    blocked.map_or(stable, |segment| segment.base_offset.min(stable))
}

/// Lowers a limit to the log's oldest holding cursor, but by at most `hold_bytes` of segments.
fn lowered_for_hold(
    segments: Vec<SegmentInfo>,
    sizes: impl FnOnce() -> Result<Vec<SegmentSize>, LogError>,
    entry: &LogEntry,
    limit: Offset,
    hold_bytes: u64,
) -> Result<Offset, LogError> {
    let Some(hold) = entry.hold().filter(|hold| *hold < limit) else { return Ok(limit) };
    let mut segments = counted_for_hold(segments, hold_bytes, sizes)?;
    // `held_before` counts only segments that end at or before the limit. The limit may lie within a segment, so cut
    // that segment off there. Its records below the limit can then be held, too.
    segments.retain(|segment| segment.base_offset < limit);
    segments.iter_mut().for_each(|segment| segment.next_offset = segment.next_offset.min(limit));
    Ok(held_before(&segments, limit, Some(hold), hold_bytes).max(hold))
}
