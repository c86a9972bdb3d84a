//! How much of a log is packed, and how much a pass would have to do.

use super::view::View;
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::segment_size::share;
use crate::log::segment::Segment;
use crate::log::types::Offset;

/// The packs of a log, and the work that waits for the next pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackStatus {
    /// The number of packs. The other figures leave out the gaps among them.
    pub n_packs: u64,
    /// The size of their files.
    pub packed_bytes: u64,
    /// What their records would take in plain segments.
    pub unpacked_bytes: u64,
    /// The number of offsets in compacted packs that have no record any more.
    pub n_removed: u64,
    /// The size of the sealed segments that aren't compressed.
    pub uncompressed_bytes: u64,
    /// The size of the active segment.
    pub active_bytes: u64,
    /// No record is superseded by one below this offset. The greatest offset if there is no record.
    pub clean_to: Offset,
    /// About the size of the records from `clean_to` on.
    pub dirty_bytes: u64,
    /// The size of the others.
    pub clean_bytes: u64,
    /// A copy of the log is whole only if it reaches this offset.
    pub compacted_to: Offset,
    /// The offset after the last delete marker that was purged.
    pub purged_to: Offset,
    /// Whether a delete marker is the only record of its key, so that it can be purged once it is old enough.
    pub has_purgeable_markers: bool,
    /// When the newest pack was written, in Unix microseconds.
    pub last_pass_us: Option<u64>,
    /// Whether some records are in packs without a count, which only older versions wrote.
    pub(crate) has_uncounted: bool,
}

impl PackStatus {
    /// Whether a pass has compacted the log. The gaps in a copy of Kafka don't count.
    pub(crate) fn was_compacted(&self) -> bool {
        self.compacted_to > crate::log::format::pack::ONLY_GAPS
    }

    pub(in crate::log) fn of(view: &View) -> PackStatus {
        PackStatus::starting_at(view, Offset(0))
    }

    /// The status of a log that was truncated before `start`. A node's first pack may begin earlier, and the records
    /// that it lacks there don't count as removed by compaction.
    pub(in crate::log) fn starting_at(view: &View, start: Offset) -> PackStatus {
        let segments = view.segments();
        let clean_to = segments.clean_to();
        let mut status = PackStatus { clean_to, ..PackStatus::default() };
        let active = segments.last().map(|active| active.base);
        for segment in segments.without_gaps() {
            status.add(segment, Some(segment.base) == active, view.first_readable().max(start));
        }
        status.n_packs = segments.iter().filter(|segment| segment.pack.is_some()).count() as u64;
        // A gap has nothing to compact.
        status.clean_to = segments.gaps().skip(clean_to);
        status
    }

    /// What the records of packs would take more in plain segments.
    #[must_use]
    pub const fn saved_bytes(&self) -> u64 {
        self.unpacked_bytes.saturating_sub(self.packed_bytes)
    }

    fn add(&mut self, segment: &Segment, is_active: bool, lowest: Offset) {
        let n_bytes = segment.extent().end + segment.index_bytes();
        let n_offsets = segment.extent().n_records;
        let n_records = segment.pack.as_ref().map_or(n_offsets, |head| head.n_records);
        let n_dirty = segment.next().since(self.clean_to).min(n_records);
        let dirty_bytes = share(n_bytes, n_dirty, n_records);
        self.dirty_bytes += dirty_bytes;
        self.clean_bytes += n_bytes - dirty_bytes;
        let Some(head) = &segment.pack else {
            *if is_active { &mut self.active_bytes } else { &mut self.uncompressed_bytes } +=
                n_bytes;
            return;
        };
        self.has_uncounted |= head.count.is_none() && head.n_records > 0;
        self.packed_bytes += n_bytes;
        if head.compacted_to > Offset(0) {
            self.n_removed += head.end.since(head.base.max(lowest)).saturating_sub(n_records);
        }
        let index_bytes = head.n_records.saturating_mul(ENTRY_BYTES);
        self.unpacked_bytes =
            self.unpacked_bytes.saturating_add(head.frame_bytes).saturating_add(index_bytes);
        self.uncompressed_bytes += if head.is_compressed { 0 } else { n_bytes };
        self.compacted_to = self.compacted_to.max(head.compacted_to);
        self.purged_to = self.purged_to.max(head.purged_to);
        self.has_purgeable_markers |=
            head.has_marker_below(Offset(self.clean_to.0.saturating_sub(1)));
        self.last_pass_us = self.last_pass_us.max(Some(head.written_us));
    }
}
