//! Step 3 of a pass: decides which delete markers are purged, which segments are rewritten, and which of them are
//! merged into one pack. The planning reads no file.

use std::sync::Arc;
use std::time::Duration;

use super::options::PackOptions;
use crate::log::format::pack::Aging;
use crate::log::segment::Segment;
use crate::log::types::Offset;

/// A sealed segment that may be rewritten.
#[derive(Clone, Debug)]
pub(super) struct Input {
    pub(super) segment: Arc<Segment>,
    pub(super) first_timestamp_us: u64,
    pub(super) last_timestamp_us: u64,
    /// About the size of its frames once its stored batches are expanded.
    pub(super) expanded_bytes: u64,
    /// Whether it still stores records that the cluster has truncated.
    pub(super) has_trimmed: bool,
    /// Whether its new pack is compressed.
    pub(super) compresses: bool,
}

/// The offsets up to which one pass compacts and purges. The documentation of `packing` has a drawing of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compaction {
    /// A record is removed only if it has a successor below this offset.
    pub(super) limit: Offset,
    /// Delete markers below this offset are purged.
    pub(super) purge_to: Offset,
    /// The timer for delete markers that the new packs get in their heads.
    pub(super) aging: Aging,
    /// True if this pass starts the timer, because there are delete markers below `clean_to` and the timer covers none
    /// of them. The first pack is then rewritten to store the timer.
    starts_aging: bool,
}

/// Adjacent segments that are rewritten as one pack.
#[derive(Debug)]
pub(super) struct MergeGroup {
    pub(super) inputs: Vec<Input>,
    /// Whether the pass compacts the group. If not, the group is a single segment, which is rewritten only to compress
    /// it or to drop truncated records.
    pub(super) is_compacted: bool,
}

impl Compaction {
    /// Reads the timer for delete markers from the first pack, and decides what this pass does with it:
    ///
    /// - If the timer covers some markers and hasn't run for `retain_deletes` yet, it keeps running.
    /// - If it has run for that long, the markers that it covers are purged, and it starts again.
    /// - If it covers no marker, it starts again.
    ///
    /// `clean_to` must not be greater than `limit`.
    pub(super) fn new(
        inputs: &[Input],
        (clean_to, limit): (Offset, Offset),
        retain_deletes: Option<Duration>,
        now_us: u64,
    ) -> Compaction {
        // The timer leaves out the record just before `clean_to`. That may be the log's last record, which is never
        // purged, even if it is a delete marker.
        let renewed = Aging { offset: Offset(clean_to.0.saturating_sub(1)), since_us: now_us };
        let mut compaction =
            Compaction { limit, purge_to: Offset(0), aging: renewed, starts_aging: false };
        let Some(retain_deletes) = retain_deletes else { return compaction };
        let heads = || inputs.iter().filter_map(|input| input.segment.pack.as_deref());
        let has_marker_below = |offset| heads().any(|head| head.has_marker_below(offset));
        let running = heads().next().map(|head| head.aging);
        match running.filter(|running| has_marker_below(running.offset)) {
            Some(running) if now_us.saturating_sub(running.since_us) < micros(retain_deletes) => {
                compaction.aging = running;
            }
            Some(running) => compaction.purge_to = running.offset.min(renewed.offset),
            None => compaction.starts_aging = has_marker_below(renewed.offset),
        }
        compaction
    }

    /// Whether this pass compacts the segment. It leaves out a pack that an earlier pass has compacted beyond this
    /// pass's limit, because rewriting that pack would lower its `compacted_to`.
    fn takes(&self, segment: &Segment) -> bool {
        segment.base < self.limit && segment.compacted_to() <= self.limit
    }

    /// Whether compaction would change the segment's records or its head. `is_first` is true for the log's first pack,
    /// which also has to be rewritten when the timer for delete markers starts, because passes read the timer from
    /// there.
    fn changes(&self, segment: &Segment, is_first: bool) -> bool {
        let Some(head) = &segment.pack else { return true };
        head.compacted_to < self.limit
            || head.has_marker_below(self.purge_to)
            || (is_first && (self.starts_aging || self.purge_to > Offset(0)))
    }
}

/// Divides the inputs into merge groups, and returns those that have to be rewritten, the oldest first.
pub(super) fn groups(
    inputs: Vec<Input>,
    compaction: Option<Compaction>,
    options: &PackOptions,
) -> Vec<MergeGroup> {
    let first_pack = inputs.iter().find(|input| input.segment.pack.is_some());
    let first_pack = first_pack.map(|input| input.segment.base);

    let mut groups: Vec<MergeGroup> = Vec::new();
    let mut group_bytes = 0;
    for input in inputs {
        let is_compacted = compaction.is_some_and(|compaction| compaction.takes(&input.segment));
        let n_bytes = max_packed_bytes(&input);
        group_bytes += n_bytes;
        let fits = is_compacted && group_bytes <= options.merge_bytes;
        match groups.last_mut().filter(|group| fits && group.continues_with(&input, options)) {
            Some(group) => group.inputs.push(input),
            None => {
                groups.push(MergeGroup { inputs: vec![input], is_compacted });
                group_bytes = n_bytes;
            }
        }
    }

    // A segment that is alone in its group is rewritten only if that changes it.
    groups.retain(|group| {
        let [Input { segment, has_trimmed, compresses, .. }] = &group.inputs[..] else {
            return true;
        };
        let changes = |it: Compaction| it.changes(segment, Some(segment.base) == first_pack);
        *has_trimmed
            || (*compresses && !segment.is_compressed())
            || (group.is_compacted && compaction.is_some_and(changes))
    });
    groups
}

/// Estimates the most bytes that a segment can add to a pack. Without compression, its stored batches grow to the size
/// of their frames.
fn max_packed_bytes(input: &Input) -> u64 {
    input.segment.extent().end.max(if input.compresses { 0 } else { input.expanded_bytes })
}

impl MergeGroup {
    /// Whether `input` may join the group: the group is compacted, `input` follows it directly, both or neither get
    /// compressed, and together they span at most `merge_age`. The caller checks the size.
    fn continues_with(&self, input: &Input, options: &PackOptions) -> bool {
        let (Some(first), Some(last)) = (self.inputs.first(), self.inputs.last()) else {
            return false;
        };
        let span_us = input.last_timestamp_us.saturating_sub(first.first_timestamp_us);
        self.is_compacted
            && last.segment.next() == input.segment.base
            && last.compresses == input.compresses
            && options.merge_age.is_none_or(|age| span_us <= micros(age))
    }

    /// An upper bound on the size of the group's pack, with an allowance for the header of each block and for the table
    /// that lists the blocks.
    pub(super) fn max_packed_bytes(&self) -> u64 {
        let n_bytes: u64 = self.inputs.iter().map(max_packed_bytes).sum();
        n_bytes + n_bytes / 100 + 4096
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.inputs.iter().map(|input| &input.segment)
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
