//! Decides when a log is sealed and packed, without I/O or a clock.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::log::{Offset, PackStatus, Packed};

/// Compaction is due once the bytes that it hasn't seen exceed this, and those that it has.
const MIN_DIRTY_BYTES: u64 = 16 << 20;

/// A compressed log's active segment is sealed at this size.
const MAX_ACTIVE_BYTES: u64 = 64 << 20;

/// The pause after a pass that could do nothing, as behind a hold.
const IDLE_PAUSE: Duration = Duration::from_secs(60);

/// The pause after a failure, which doubles with each further one.
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(1800);

/// The settings that are in force for a log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    pub(super) compress: bool,
    pub(super) compact: bool,
    /// Whether delete markers expire.
    pub(super) purges: bool,
    pub(super) max_lag: Duration,
    pub(super) delay: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Seal,
    /// Seals, which fixes the limit of a pass and starts its delay.
    SealForCompaction,
    /// Without a limit, the pass only compresses.
    Pass {
        compact_before: Option<Offset>,
    },
}

/// What the packer remembers of one log.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    pub(super) status: PackStatus,
    /// The log's offsets and number of segments when `status` was read.
    pub(super) shape: Option<(Range<Offset>, usize)>,
    pub(super) n_failures: u64,
    /// The limit and the time of a seal whose pass is still to come.
    seal: Option<(Offset, Instant)>,
    last_compaction: Option<Instant>,
    /// When the last pass ended, if it did nothing.
    idle_since: Option<Instant>,
    /// The time of the last failure and the pause after it, until a pass succeeds.
    failure: Option<(Instant, Duration)>,
}

impl Schedule {
    pub(super) fn may_try(&self, now: Instant) -> bool {
        self.failure.is_none_or(|(at, pause)| now - at >= pause)
    }

    /// `next` is the log's next offset.
    pub(super) fn next_step(&self, policy: Policy, next: Offset, now: Instant) -> Step {
        let status = &self.status;
        let is_rested = self.idle_since.is_none_or(|since| now - since >= IDLE_PAUSE);
        let has_work = status.clean_to < next || (policy.purges && status.has_purgeable_markers);
        let is_late = self.last_compaction.is_none_or(|last| now - last >= policy.max_lag);
        let is_large = status.dirty_bytes > MIN_DIRTY_BYTES.max(status.clean_bytes) && is_rested;
        match self.seal.filter(|_| policy.compact) {
            Some((limit, at)) if now - at >= policy.delay => {
                Step::Pass { compact_before: Some(limit) }
            }
            // The pass will compress, too.
            Some(_) => Step::Wait,
            None if policy.compact && has_work && (is_late || is_large) => Step::SealForCompaction,
            None if !policy.compress => Step::Wait,
            None if status.active_bytes >= MAX_ACTIVE_BYTES => Step::Seal,
            None if status.uncompressed_bytes > 0 && is_rested => {
                Step::Pass { compact_before: None }
            }
            None => Step::Wait,
        }
    }

    pub(super) const fn sealed(&mut self, limit: Offset, now: Instant) {
        self.seal = Some((limit, now));
    }

    /// A pass that was stopped is due again at once.
    pub(super) fn passed(&mut self, has_compacted: bool, packed: &Packed, now: Instant) {
        self.shape = None;
        if packed.is_stopped {
            return;
        }
        self.seal = None;
        self.failure = None;
        self.idle_since = (packed.n_segments == 0).then_some(now);
        if has_compacted {
            self.last_compaction = Some(now);
        }
    }

    /// Returns the pause before the next attempt.
    pub(super) fn failed(&mut self, now: Instant) -> Duration {
        let pause = self.failure.map_or(FIRST_RETRY, |(_, pause)| (2 * pause).min(LAST_RETRY));
        self.failure = Some((now, pause));
        self.shape = None;
        self.n_failures += 1;
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const HOUR: Duration = Duration::from_secs(3600);
    const COMPACT: Policy =
        Policy { compress: false, compact: true, purges: false, max_lag: HOUR, delay: MINUTE };

    #[test]
    fn compaction_waits_for_its_delay_and_then_for_bytes_or_the_maximum_lag() {
        let start = Instant::now();
        let mut schedule = Schedule::default();
        assert_eq!(schedule.next_step(COMPACT, Offset(0), start), Step::Wait);
        assert_eq!(schedule.next_step(COMPACT, Offset(5), start), Step::SealForCompaction);
        schedule.sealed(Offset(5), start);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), start), Step::Wait);
        let now = start + MINUTE;
        let pass = Step::Pass { compact_before: Some(Offset(5)) };
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now), pass);
        schedule.passed(true, &Packed::default(), now);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + MINUTE), Step::Wait);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + HOUR), Step::SealForCompaction);
        schedule.status.dirty_bytes = MIN_DIRTY_BYTES + 1;
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now), Step::Wait);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + MINUTE), Step::SealForCompaction);
    }

    #[test]
    fn failures_back_off_until_a_pass_succeeds() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        assert_eq!([schedule.failed(now), schedule.failed(now)], [FIRST_RETRY, 2 * FIRST_RETRY]);
        assert!(!schedule.may_try(now + FIRST_RETRY) && schedule.may_try(now + 2 * FIRST_RETRY));
        schedule.passed(false, &Packed::default(), now);
        assert_eq!((schedule.failed(now), schedule.n_failures), (FIRST_RETRY, 3));
    }
}
