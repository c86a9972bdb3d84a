//! Decides when a log is sealed and packed. This code does no I/O and reads no clock: the caller passes in the time.

use std::time::{Duration, Instant};

use crate::log::{LogError, MAX_ACTIVE_BYTES, Offset, PackStatus, Packed, early_seal_bytes};

/// Compaction is due once the dirty bytes, which no pass has compacted yet, exceed both this size and the size of the
/// compacted part of the log.
const MIN_DIRTY_BYTES: u64 = 16 << 20;

/// A compressed log is sealed this long after its active segment has become large enough for an early seal. The delay
/// lets a busy log fill the segment first.
const EARLY_SEAL_DELAY: Duration = Duration::from_secs(10);

/// The pause after a pass that could do nothing.
const IDLE_PAUSE: Duration = Duration::from_secs(60);

/// The first and the longest pause after a failure. The pause doubles with each further failure.
const FIRST_RETRY: Duration = Duration::from_secs(10);
const LAST_RETRY: Duration = Duration::from_secs(1800);

/// The settings that are in force for a log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    pub(super) compress: bool,
    /// The records below this offset get compressed even without `compress`.
    pub(super) compress_to: Offset,
    pub(super) compact: bool,
    /// Whether delete markers expire.
    pub(super) purges: bool,
    pub(super) max_lag: Duration,
    pub(super) delay: Duration,
    pub(super) size_limit: Option<u64>,
    /// The size at which a segment is full.
    pub(super) segment_bytes: u64,
}

/// The state of a log and of its disk at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    /// The log's next offset.
    pub(super) next: Offset,
    /// Whether appends are rejected because the disk is full or nearly full.
    pub(super) lacks_space: bool,
    pub(super) now: Instant,
}

/// Lowers the limit of a pass to the first record that a hold or the minimum lag keeps.
pub(super) type LowerLimit<'a> = &'a mut dyn FnMut(Offset) -> Result<Offset, LogError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PackerStep {
    Wait,
    Seal,
    /// Seals the active segment for a compaction. The log's current end becomes the limit of the pass, which runs after
    /// the policy's `delay`.
    SealForCompaction,
    /// Runs a pass. Without `compact_before`, the pass only compresses.
    Pass {
        compact_before: Option<Offset>,
    },
}

/// What the status of a log depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) lowest: Offset,
    pub(super) n_segments: usize,
    /// The base offset of the active segment.
    pub(super) active: Option<Offset>,
    /// The next offset, if the log is compacted.
    pub(super) next: Option<Offset>,
}

/// The seals, passes and failures of one log so far.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    pub(super) status: PackStatus,
    /// The log's shape when `status` was read.
    pub(super) shape: Option<Shape>,
    pub(super) n_failures: u64,
    /// Since when the active segment has been large enough for an early seal.
    large_since: Option<Instant>,
    /// After `SealForCompaction`, until its pass has finished: the limit of that pass, and the time of the seal.
    seal: Option<(Offset, Instant)>,
    last_compaction: Option<Instant>,
    /// The limit that the last compaction was meant to reach, if a hold or the minimum lag stopped it earlier. Another
    /// pass runs as soon as all records below this limit are released.
    unreached_limit: Option<Offset>,
    /// When the last pass ended, if it did nothing.
    idle_since: Option<Instant>,
    /// The time of the last failure and the pause after it, until a pass succeeds.
    failure: Option<(Instant, Duration)>,
    /// Whether the disk lacked space at the last check.
    pub(super) lacked_space: bool,
}

impl Schedule {
    /// Ends the pause after a failure when the disk fills up, since a pass may then use the space that it had to leave
    /// for appends, and when the disk has space again.
    pub(super) const fn note_space(&mut self, lacks_space: bool) {
        if lacks_space != self.lacked_space {
            self.failure = None;
        }
        self.lacked_space = lacks_space;
    }

    /// Whether the pause after a failure is running.
    pub(super) fn is_paused(&self, now: Instant) -> bool {
        self.failure.is_some_and(|(at, pause)| now - at < pause)
    }

    /// Lets the next compaction begin as if the maximum lag had passed.
    pub(super) const fn make_compaction_due(&mut self) {
        self.last_compaction = None;
    }

    /// Notes whether the active segment in `status` is large enough for an early seal.
    pub(super) fn note_active_size(&mut self, now: Instant) {
        let is_large = self.status.active_bytes >= early_seal_bytes(self.status.packed_bytes);
        self.large_since = is_large.then_some(self.large_since.unwrap_or(now));
    }

    pub(super) fn next_step(
        &self,
        policy: Policy,
        situation: Situation,
        lower_limit: LowerLimit<'_>,
    ) -> Result<PackerStep, LogError> {
        if policy.compact {
            if let Some((limit, at)) = self.seal {
                // No separate pass for compression runs during the delay, because the compacting pass also compresses.
                let is_due = situation.lacks_space || situation.now - at >= policy.delay;
                return Ok(if is_due {
                    PackerStep::Pass { compact_before: Some(limit) }
                } else {
                    PackerStep::Wait
                });
            }
            if let Some(limit) = self.unreached_limit
                && lower_limit(limit)? >= limit
            {
                return Ok(PackerStep::Pass { compact_before: Some(limit) });
            }
            if self.is_compaction_due(policy, situation, lower_limit)? {
                return Ok(PackerStep::SealForCompaction);
            }
        }

        Ok(if !policy.compress {
            PackerStep::Wait
        } else if self.status.uncompressed_bytes > 0 && self.is_rested(situation.now) {
            PackerStep::Pass { compact_before: None }
        } else if self.is_seal_due(situation.now) {
            PackerStep::Seal
        } else {
            PackerStep::Wait
        })
    }

    /// Whether to seal a compressed log.
    fn is_seal_due(&self, now: Instant) -> bool {
        self.status.active_bytes >= MAX_ACTIVE_BYTES
            || self.large_since.is_some_and(|since| now - since >= EARLY_SEAL_DELAY)
    }

    /// Whether to seal the log for a compaction. docs/compaction.md gives the rules, under "When a server packs".
    fn is_compaction_due(
        &self,
        policy: Policy,
        Situation { next, lacks_space, now }: Situation,
        lower_limit: LowerLimit<'_>,
    ) -> Result<bool, LogError> {
        let PackStatus { clean_to, dirty_bytes, clean_bytes, .. } = self.status;
        let is_late = self.last_compaction.is_none_or(|last| now - last >= policy.max_lag);
        if is_late && policy.purges && self.status.has_purgeable_markers {
            return Ok(true);
        }
        let needs_space = lacks_space && self.is_rested(now);
        let min_bytes = MIN_DIRTY_BYTES.max(clean_bytes);
        let is_large = dirty_bytes > min_bytes && self.is_rested(now);
        if clean_to >= next || !(is_late || needs_space || is_large) {
            return Ok(false);
        }
        let n_released = lower_limit(next)?.0.saturating_sub(clean_to.0);
        let released_bytes =
            u128::from(dirty_bytes) * u128::from(n_released) / u128::from(next.since(clean_to));
        // A pass rewrites all older records, too. That isn't worth it for the few records that a holding cursor
        // releases each second as it advances, so wait until enough of them are released.
        let is_recent = self.last_compaction.is_some_and(|last| now - last < IDLE_PAUSE);
        let is_worth_it = (needs_space && (!is_recent || n_released == next.since(clean_to)))
            || (is_large && released_bytes > min_bytes.min(dirty_bytes / 4).into());
        Ok(n_released > 0 && (is_late || is_worth_it))
    }

    /// Whether the pause after a pass that found nothing to do is over.
    fn is_rested(&self, now: Instant) -> bool {
        self.idle_since.is_none_or(|since| now - since >= IDLE_PAUSE)
    }

    pub(super) const fn sealed(&mut self, limit: Offset, now: Instant) {
        self.seal = Some((limit, now));
    }

    /// Records the result of a pass, which had to keep the records from `keep_from` on. If the pass was stopped, or its
    /// keys didn't all fit into memory, the schedule doesn't change, so the next pass is due at once. Returns whether
    /// the pass has finished.
    pub(super) fn passed(
        &mut self,
        compacted_before: Option<Offset>,
        keep_from: Offset,
        packed: &Packed,
        now: Instant,
    ) -> bool {
        if packed.is_stopped || (packed.has_more_keys && packed.n_segments > 0) {
            return false;
        }
        self.failure = None;
        self.large_since = None;
        self.idle_since = (packed.n_segments == 0).then_some(now);
        if let Some(limit) = compacted_before {
            self.seal = None;
            self.last_compaction = Some(now);
            self.unreached_limit = (keep_from < limit).then_some(limit);
        }
        true
    }

    /// Keeps the pause short after a pass that has only skipped a damaged segment, because the next pass can still
    /// compress the newer ones. Returns that pause.
    pub(super) fn skipped_damage(&mut self, now: Instant) -> Duration {
        let pause = self.failure.map_or(FIRST_RETRY, |(_, pause)| pause.min(IDLE_PAUSE));
        self.failure = Some((now, pause));
        pause
    }

    /// Records a failure, and returns the pause before the next attempt.
    pub(super) fn failed(&mut self, seals_again: bool, now: Instant) -> Duration {
        // After a full disk or damage, the next attempt begins with a new seal. The records that were appended
        // meanwhile may supersede more old ones, so that the new packs fit, and they come after the damage.
        if seals_again {
            self.seal = None;
            self.unreached_limit = None;
            self.last_compaction = None;
        }
        let pause = self.failure.map_or(FIRST_RETRY, |(_, pause)| (2 * pause).min(LAST_RETRY));
        self.failure = Some((now, pause));
        self.shape = None;
        self.n_failures += 1;
        pause
    }
}

#[cfg(test)]
mod tests;
