//! Decides when a log is sealed and packed, without I/O or a clock.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::log::{MAX_ACTIVE_BYTES, Offset, PackStatus, Packed};

/// Compaction is due once the bytes that it hasn't seen exceed this, and those that it has.
const MIN_DIRTY_BYTES: u64 = 16 << 20;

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
    /// The dirty bytes that the last compaction had to leave, for a hold or the minimum lag.
    left_bytes: u64,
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
        let new_bytes = status.dirty_bytes.saturating_sub(self.left_bytes);
        let old_bytes = status.clean_bytes + self.left_bytes;
        let is_large = new_bytes > MIN_DIRTY_BYTES.max(old_bytes) && is_rested;
        match self.seal.filter(|_| policy.compact) {
            Some((limit, at)) if now - at >= policy.delay => {
                Step::Pass { compact_before: Some(limit) }
            }
            // The pass will compress, too.
            Some(_) => Step::Wait,
            None if policy.compact && has_work && (is_late || is_large) => Step::SealForCompaction,
            None if !policy.compress => Step::Wait,
            None if status.uncompressed_bytes > 0 && is_rested => {
                Step::Pass { compact_before: None }
            }
            None if status.active_bytes >= MAX_ACTIVE_BYTES => Step::Seal,
            None => Step::Wait,
        }
    }

    pub(super) const fn sealed(&mut self, limit: Offset, now: Instant) {
        self.seal = Some((limit, now));
    }

    /// A pass that was stopped, or has left keys, is due again at once. `status` has to be up to date.
    pub(super) fn passed(
        &mut self,
        compacted_before: Option<Offset>,
        packed: &Packed,
        now: Instant,
    ) {
        if packed.is_stopped || (packed.has_more_keys && packed.n_segments > 0) {
            return;
        }
        self.seal = None;
        self.failure = None;
        self.idle_since = (packed.n_segments == 0).then_some(now);
        if let Some(limit) = compacted_before {
            self.last_compaction = Some(now);
            self.left_bytes =
                if self.status.clean_to < limit { self.status.dirty_bytes } else { 0 };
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
        schedule.passed(Some(Offset(5)), &Packed::default(), now);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + MINUTE), Step::Wait);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + HOUR), Step::SealForCompaction);
        schedule.status.dirty_bytes = MIN_DIRTY_BYTES + 1;
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now), Step::Wait);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + MINUTE), Step::SealForCompaction);
    }

    #[test]
    fn what_a_pass_had_to_leave_does_not_make_the_next_one_due() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        schedule.status.dirty_bytes = 2 * MIN_DIRTY_BYTES;
        schedule.passed(Some(Offset(5)), &Packed { n_segments: 1, ..Packed::default() }, now);
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now), Step::Wait);
        schedule.status.dirty_bytes = 4 * MIN_DIRTY_BYTES + 1;
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now), Step::SealForCompaction);
    }

    #[test]
    fn keys_that_did_not_fit_are_compacted_at_once() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        schedule.sealed(Offset(5), now);
        let packed = Packed { n_segments: 1, has_more_keys: true, ..Packed::default() };
        schedule.passed(Some(Offset(5)), &packed, now + MINUTE);
        let pass = Step::Pass { compact_before: Some(Offset(5)) };
        assert_eq!(schedule.next_step(COMPACT, Offset(9), now + MINUTE), pass);
    }

    #[test]
    fn failures_back_off_until_a_pass_succeeds() {
        let now = Instant::now();
        let mut schedule = Schedule::default();
        assert_eq!([schedule.failed(now), schedule.failed(now)], [FIRST_RETRY, 2 * FIRST_RETRY]);
        assert!(!schedule.may_try(now + FIRST_RETRY) && schedule.may_try(now + 2 * FIRST_RETRY));
        schedule.passed(None, &Packed::default(), now);
        assert_eq!((schedule.failed(now), schedule.n_failures), (FIRST_RETRY, 3));
    }
}
