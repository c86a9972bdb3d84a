//! Decides when a pass can't wait for the schedule, because the records that it would take count nothing towards the
//! log's size limit. Such a pass includes the active segment, and runs without a delay. This code does no I/O.

use std::ops::Range;

use super::schedule::{LowerLimit, Policy};
use crate::log::{LogError, Offset, PackStatus, SegmentInfo, share};

/// Less than this is never worth an urgent compaction, or a tiny limit would cause one for each append.
const MIN_DIRTY_BYTES: u64 = 64 << 10;

/// A pass that is due at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UrgentPass {
    /// The records below this offset have to be sealed first.
    pub(super) end: Offset,
    /// Whether the pass compacts. If not, it only compresses.
    pub(super) compacts: bool,
    /// The offset up to which holds and the minimum lag let the pass go.
    released_to: Offset,
}

/// The urgent passes of one log.
///
/// A pass may have to leave records waiting, for example damaged ones. Only newer ones make the next pass due, so a
/// log that stays above its limit isn't packed again for each append.
#[derive(Debug, Default)]
pub(super) struct Urgency {
    /// The pass that is due, until it has ended. A node may have to put it off, and needn't seal again then.
    due: Option<UrgentPass>,
    /// How far the last pass of each kind was to go.
    compacted_to: Offset,
    compressed_to: Offset,
}

impl Urgency {
    /// Whether some of the records that a log had when its compression was turned off may still be uncompressed.
    pub(super) fn has_left_over(&self, compress_to: Offset, offsets: &Range<Offset>) -> bool {
        offsets.start.max(self.compressed_to) < compress_to.min(offsets.end)
    }

    /// The pass that is due at once, if there is one.
    pub(super) fn next_pass(
        &mut self,
        policy: Policy,
        status: &PackStatus,
        segments: &[SegmentInfo],
        lower_limit: LowerLimit<'_>,
    ) -> Result<Option<UrgentPass>, LogError> {
        if self.due.is_none_or(|due| due.compacts && !policy.compact) {
            self.due = self.find_pass(policy, status, segments, lower_limit)?;
        }
        Ok(self.due)
    }

    fn find_pass(
        &self,
        policy: Policy,
        status: &PackStatus,
        segments: &[SegmentInfo],
        lower_limit: LowerLimit<'_>,
    ) -> Result<Option<UrgentPass>, LogError> {
        let start = segments.first().map_or(Offset(0), |first| first.base_offset);
        let end = segments.last().map_or(Offset(0), |active| active.next_offset);
        let compression = |end| Some(UrgentPass { end, compacts: false, released_to: end });
        if !policy.compress && self.has_left_over(policy.compress_to, &(start..end)) {
            return Ok(compression(policy.compress_to.min(end)));
        }

        let Some(limit) = policy.size_limit else { return Ok(None) };
        if bytes_within(segments, start..end) <= limit {
            return Ok(None);
        }

        let dirty_from = status.clean_to.max(self.compacted_to);
        // A pass rewrites the older records, too. Under a legacy limit, those may be far more than the limit.
        let min_bytes = (limit.max(status.clean_bytes) / 4).max(MIN_DIRTY_BYTES);
        let is_enough = |to| bytes_within(segments, dirty_from..to) >= min_bytes;
        // Finding the released records may read files, so that comes last.
        if policy.compact && is_enough(end) {
            let released_to = lower_limit(end)?;
            if is_enough(released_to) {
                return Ok(Some(UrgentPass { end, compacts: true, released_to }));
            }
        }

        let uncompressed_bytes = (status.uncompressed_bytes + status.active_bytes)
            .min(bytes_within(segments, self.compressed_to..end));
        let is_due = policy.compress && uncompressed_bytes >= policy.segment_bytes;
        Ok(if is_due { compression(end) } else { None })
    }

    /// Notes that the pass has taken all that it could.
    pub(super) fn finish(&mut self) {
        match self.due.take() {
            Some(pass) if pass.compacts => self.compacted_to = pass.released_to,
            Some(pass) => self.compressed_to = pass.released_to,
            None => {}
        }
    }

    /// Notes that the pass has failed. The next attempt includes the records that arrive meanwhile.
    pub(super) const fn abandon(&mut self) {
        self.due = None;
    }
}

/// About the size of the records at these offsets.
fn bytes_within(segments: &[SegmentInfo], offsets: Range<Offset>) -> u64 {
    let part = |it: &SegmentInfo| {
        let n_within = it.next_offset.min(offsets.end).since(it.base_offset.max(offsets.start));
        share(it.store_bytes + it.index_bytes, n_within, it.next_offset.since(it.base_offset))
    };
    segments.iter().map(part).sum()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const COMPACT: Policy = Policy {
        compress: false,
        compress_to: Offset(0),
        compact: true,
        purges: false,
        max_lag: Duration::MAX,
        delay: Duration::MAX,
        size_limit: Some(1_000_000),
        segment_bytes: 100_000,
    };
    const NO_HOLD: u64 = u64::MAX;

    /// The end of the pass that is due in a log of `n_records`, which take 10 kB each. The first 80 are packed.
    fn due(urgency: &mut Urgency, policy: Policy, n_records: u64, hold: u64) -> Option<u64> {
        let segments = [SegmentInfo::new(Offset(0)..Offset(n_records), 10_000 * n_records, 0)];
        let active_bytes = 10_000 * (n_records - 80);
        let status = PackStatus { clean_to: Offset(80), active_bytes, ..PackStatus::default() };
        let lower_limit = &mut |limit: Offset| Ok(limit.min(Offset(hold)));
        let pass = urgency.next_pass(policy, &status, &segments, lower_limit).expect("a result");
        pass.map(|pass| pass.end.0)
    }

    #[test]
    fn compaction_is_due_above_the_limit_once_a_quarter_of_it_is_released() {
        let urgency = &mut Urgency::default();
        assert_eq!(due(urgency, Policy { size_limit: None, ..COMPACT }, 500, NO_HOLD), None);
        assert_eq!(
            due(urgency, Policy { size_limit: Some(1_100_000), ..COMPACT }, 110, NO_HOLD),
            None
        );
        assert_eq!(due(urgency, COMPACT, 104, NO_HOLD), None);
        assert_eq!(due(urgency, Policy { size_limit: Some(1), ..COMPACT }, 86, NO_HOLD), None);
        assert_eq!(due(urgency, COMPACT, 500, 104), None);
        assert_eq!(due(urgency, COMPACT, 500, 105), Some(500));
        assert_eq!(due(urgency, Policy { compact: false, ..COMPACT }, 500, NO_HOLD), None);
    }

    #[test]
    fn records_that_a_pass_had_to_leave_do_not_make_the_next_one_due() {
        let compress = Policy { compress: true, compact: false, ..COMPACT };
        for (policy, n_new) in [(COMPACT, 25), (compress, 10)] {
            let urgency = &mut Urgency::default();
            assert_eq!(due(urgency, policy, 500, NO_HOLD), Some(500));
            assert_eq!(due(urgency, policy, 501, NO_HOLD), Some(500), "it would seal again");
            urgency.finish();
            assert_eq!(due(urgency, policy, 499 + n_new, NO_HOLD), None);
            assert_eq!(due(urgency, policy, 500 + n_new, NO_HOLD), Some(500 + n_new));
        }
    }
}
