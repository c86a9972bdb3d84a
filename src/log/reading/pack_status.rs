//! How much of a log is packed, and how much a pass would have to do.

use super::view::View;
use crate::log::segments::index::ENTRY_BYTES;
use crate::log::segments::segment::Segment;
use crate::log::types::Offset;

/// The packs of a log, and the work that waits for the next pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackStatus {
    /// The number of packs.
    pub n_packs: u64,
    /// The size of their files.
    pub packed_bytes: u64,
    /// What their records would take in plain segments.
    pub unpacked_bytes: u64,
    /// The size of the sealed segments that aren't compressed.
    pub uncompressed_bytes: u64,
    /// The size of the active segment.
    pub active_bytes: u64,
    /// No record is superseded by one below this offset. The greatest offset if there is no record.
    pub clean_to: Offset,
    /// The size of the segments that end after `clean_to`, with the active one.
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
}

impl PackStatus {
    pub(in crate::log) fn of(view: &View) -> PackStatus {
        let segments = view.segments();
        let clean_to = segments.clean_to();
        let mut status = PackStatus { clean_to, ..PackStatus::default() };
        let active = segments.last().map(|active| active.base);
        for segment in segments.iter() {
            status.add(segment, Some(segment.base) == active);
        }
        status
    }

    fn add(&mut self, segment: &Segment, is_active: bool) {
        let n_bytes = segment.extent().end + segment.index_bytes();
        if segment.next() > self.clean_to {
            self.dirty_bytes += n_bytes;
        } else {
            self.clean_bytes += n_bytes;
        }
        let Some(head) = &segment.pack else {
            *if is_active { &mut self.active_bytes } else { &mut self.uncompressed_bytes } +=
                n_bytes;
            return;
        };
        self.n_packs += 1;
        self.packed_bytes += n_bytes;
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
