//! Decides which segments a pass rewrites, and which of them become one pack. Reads no file.

use std::sync::Arc;
use std::time::Duration;

use super::options::PackOptions;
use crate::log::format::pack::Aging;
use crate::log::segments::segment::Segment;
use crate::log::types::Offset;

/// A sealed segment that may be rewritten.
#[derive(Clone, Debug)]
pub(super) struct Input {
    pub(super) segment: Arc<Segment>,
    pub(super) first_timestamp_us: u64,
    pub(super) last_timestamp_us: u64,
    /// Whether it still stores records that the cluster has truncated.
    pub(super) has_trimmed: bool,
}

/// The limits of one pass's compaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compaction {
    /// Records are removed for successors below this offset.
    pub(super) limit: Offset,
    /// Delete markers below this offset are purged.
    pub(super) purge_to: Offset,
    pub(super) aging: Aging,
    /// True if some delete markers haven't begun their retention period. The first pack is then rewritten to record
    /// its start.
    starts_aging: bool,
}

/// Neighbours that become one pack.
#[derive(Debug)]
pub(super) struct MergeGroup {
    pub(super) inputs: Vec<Input>,
    pub(super) is_compacted: bool,
}

impl Compaction {
    /// `clean_to` is at most `limit`.
    pub(super) fn new(
        inputs: &[Input],
        (clean_to, limit): (Offset, Offset),
        retain_deletes: Option<Duration>,
        now_us: u64,
    ) -> Compaction {
        // The record before `clean_to` stays, so that the log never loses its last one.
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

    /// A pack that is compacted further must not get a lower `compacted_to`.
    fn takes(&self, segment: &Segment) -> bool {
        segment.base < self.limit && segment.compacted_to() <= self.limit
    }

    fn changes(&self, segment: &Segment, is_first: bool) -> bool {
        let Some(head) = &segment.pack else { return true };
        head.compacted_to < self.limit
            || head.has_marker_below(self.purge_to)
            || (is_first && (self.starts_aging || self.purge_to > Offset(0)))
    }
}

/// The groups that have to be rewritten, the oldest first.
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
        let n_bytes = max_packed_bytes(&input.segment, options);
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
    groups.retain(|group| {
        let [Input { segment, has_trimmed, .. }] = &group.inputs[..] else { return true };
        let is_compressed = segment.pack.as_ref().is_some_and(|head| head.is_compressed);
        let changes = |it: Compaction| it.changes(segment, Some(segment.base) == first_pack);
        *has_trimmed
            || (options.compress && !is_compressed)
            || (group.is_compacted && compaction.is_some_and(changes))
    });
    groups
}

/// About the most that a segment adds to a pack. Without compression, a compressed one grows.
fn max_packed_bytes(segment: &Segment, options: &PackOptions) -> u64 {
    segment.extent().end.max(if options.compress { 0 } else { segment.frame_bytes() })
}

impl MergeGroup {
    fn continues_with(&self, input: &Input, options: &PackOptions) -> bool {
        let (Some(first), Some(last)) = (self.inputs.first(), self.inputs.last()) else {
            return false;
        };
        let span_us = input.last_timestamp_us.saturating_sub(first.first_timestamp_us);
        self.is_compacted
            && last.segment.next() == input.segment.base
            && options.merge_age.is_none_or(|age| span_us <= micros(age))
    }

    /// An upper bound on the size of the group's pack, with an allowance for the headers of blocks and the table.
    pub(super) fn max_packed_bytes(&self, options: &PackOptions) -> u64 {
        let n_bytes: u64 = self.segments().map(|it| max_packed_bytes(it, options)).sum();
        n_bytes + n_bytes / 100 + 4096
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.inputs.iter().map(|input| &input.segment)
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
