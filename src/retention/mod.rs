//! Retention: which old segments are removed from a log. By default it keeps all.
//!
//! - By age: a segment is removed when its newest record is older than the limit.
//! - By size: see [`size`].
//! - Only whole segments are removed, the oldest first. So that those of a quiet log expire, too, the active one is
//!   sealed once its oldest record has a quarter of the age. Limits of size never remove it.
//! - A gap has no age and no size, and goes only with the first record after it. A consumer whose position is in the
//!   gap would otherwise be out of range, and jump to the end.
//! - Records from the stable offset on stay, since an open transaction has kept readers from them.
//!
//! Nowhere else does the wall clock decide whether records are kept. So [`clock`] checks whether it is plausible.

mod clock;
pub(crate) mod enforcer;
pub(crate) mod legacy;
pub(crate) mod rotation;
pub(crate) mod size;

use std::time::Duration;

use crate::log::{LogSettings, Offset, UnsafeRemoval, check_removal, max_segment_age};

/// How much of a log is kept. Without a limit, records are kept forever.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The age at which records may be removed.
    pub max_age: Option<Duration>,
    /// The most bytes that the segments may take together. No removal leaves less than seven eighths of it.
    pub max_bytes: Option<u64>,
}

/// The facts about a segment that decide whether it is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SegmentFacts {
    /// The offset after its last record.
    next: Offset,
    /// Bytes of its store and its index.
    bytes: u64,
    /// The time of its newest record in Unix microseconds. Records that the Go original wrote have none.
    last_timestamp_us: Option<u64>,
}

impl Retention {
    /// Whether everything is kept.
    #[must_use]
    pub const fn keeps_all(&self) -> bool {
        self.max_age.is_none() && self.max_bytes.is_none()
    }

    /// This retention, overridden by the settings of a named log. A compacted log has only its own: the server's
    /// would remove the newest values of keys.
    pub(crate) fn with(self, settings: &LogSettings) -> Retention {
        let default = if settings.compact { Retention::default() } else { self };
        Retention {
            max_age: settings.retain_age.or(default.max_age).filter(LogSettings::is_limited),
            max_bytes: settings.size_limit(self.max_bytes),
        }
    }

    /// Whether the active segment is to be sealed. Records without a time are older than all that have one.
    fn is_due_for_sealing(&self, oldest_us: Option<u64>, now_us: u64) -> bool {
        let age = Duration::from_micros(now_us.saturating_sub(oldest_us.unwrap_or(0)));
        self.max_age.is_some_and(|max_age| age > max_segment_age(max_age))
    }

    /// The time between two checks. For a limit of age, a tenth of it will do; a log with a limit of size is checked
    /// more often, since a hold or a transaction may release what is too much.
    fn pause(&self) -> Duration {
        const SHORTEST: Duration = Duration::from_secs(1);
        const LONGEST: Duration = Duration::from_secs(60);
        const FOR_BYTES: Duration = Duration::from_secs(10);
        let for_age = self.max_age.map(|age| (age / 10).clamp(SHORTEST, LONGEST));
        let for_bytes = self.max_bytes.map(|_| FOR_BYTES);
        for_age.into_iter().chain(for_bytes).min().unwrap_or(LONGEST)
    }

    /// Returns the offset before which to truncate the log; `None` if nothing is to be removed. `segments` are in
    /// order, and the last one is active. Without a wall-clock time, no segment is too old. A size limit removes the
    /// segments below `keep_from`.
    fn new_start(
        &self,
        segments: &[SegmentFacts],
        now_us: Option<u64>,
        keep_from: Offset,
    ) -> Option<Offset> {
        let (_active, sealed) = segments.split_last()?;
        let too_old = self.max_age.zip(now_us).and_then(|(age, now_us)| {
            let age_us = u64::try_from(age.as_micros()).unwrap_or(u64::MAX);
            n_too_old(sealed, now_us.saturating_sub(age_us))
        });
        let n_too_many = sealed.partition_point(|segment| segment.next <= keep_from);
        let n_gone = too_old.unwrap_or(0).max(n_too_many);
        n_gone.checked_sub(1).map(|last| sealed[last].next)
    }

    /// Checks that a limit justifies removing the records below `start`. This takes no result from [`size`], but
    /// measures the files that remain, since no segment counts more than those. So it notices a rule that keeps
    /// too few bytes, but not a count that is too high.
    fn check_start(
        &self,
        segments: &[SegmentFacts],
        now_us: Option<u64>,
        start: Offset,
    ) -> Result<(), UnsafeRemoval> {
        let rest: u64 = segments.iter().filter(|it| it.next > start).map(|it| it.bytes).sum();
        let is_full = self.max_bytes.is_some_and(|limit| rest >= limit - limit / 8);
        // No removed record is newer than the last of them, or than any later one.
        let times =
            segments.iter().filter(|it| it.next >= start).filter_map(|it| it.last_timestamp_us);
        let age = now_us
            .zip(times.min())
            .map(|(now, time)| Duration::from_micros(now.saturating_sub(time)));
        let is_old = self.max_age.is_some_and(|limit| age >= Some(limit));
        check_removal(is_full || is_old, "they are within the log's limits of age and size")
    }
}

/// Counts the oldest segments up to the last one whose newest record is from before `oldest_us`. Times never decrease
/// within a log, so a segment without a time is at least as old as those after it.
fn n_too_old(sealed: &[SegmentFacts], oldest_us: u64) -> Option<usize> {
    let is_too_old =
        |segment: &SegmentFacts| segment.last_timestamp_us.is_some_and(|last| last < oldest_us);
    sealed.iter().rposition(is_too_old).map(|last| last + 1)
}

#[cfg(test)]
#[cfg(feature = "program")]
mod tests;
