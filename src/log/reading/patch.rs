//! Decides whether a peer's frames may stand in for a damaged range of a compacted log, and decodes them.

use super::frames::Frames;
use crate::log::format::frame;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::reading::pack_status::PackStatus;
use crate::log::types::Offset;

impl Frames {
    /// Whether a reader gets each key's newest value from a log that has the status `own` and ends at `next`, with
    /// these frames in the place of its records from `start` on.
    pub(crate) fn may_patch(&self, start: Offset, own: &PackStatus, next: Offset) -> bool {
        let clean_to = match self.bytes.is_empty() {
            true => own.clean_to,
            false => own.clean_to.min(self.compacted_to.max(start)),
        };
        // The frames before these may have come from a third node. All agree if none has purged more than this one.
        self.purged_to <= own.purged_to && own.purged_to <= clean_to && self.compacted_to <= next
    }

    /// The records. An item is `None` if its frame is damaged, a tombstone, or a whole stored batch.
    pub(crate) fn records(&self) -> impl Iterator<Item = Option<RecordRef<'_>>> {
        let mut rest = &self.bytes[..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let bytes = std::mem::take(&mut rest);
            let mut decode = || {
                let n_bytes = frame::frame_len(*bytes.first_chunk()?).ok()?;
                let (first, after) = bytes.split_at_checked(usize::try_from(n_bytes).ok()?)?;
                rest = after;
                frame::decode(first).ok().filter(|record| record.record_type != TYPE_LOST)
            };
            Some(decode())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_patch_never_hides_a_delete_or_the_newest_value() {
        // The log ends at 100, is clean to 50, and is damaged from 10 on.
        for (own_purged_to, compacted_to, purged_to, is_safe) in [
            (0, 0, 0, true),
            (0, 100, 0, true),
            (40, 60, 40, true),
            (10, 0, 0, true),
            // The successor of a removed record may be beyond this log.
            (0, 101, 0, false),
            // This log may have a value whose marker the peer has purged.
            (40, 90, 60, false),
            // The peer may have a value whose marker this log has purged.
            (40, 30, 0, false),
            (40, 0, 0, false),
        ] {
            let mut own = PackStatus { clean_to: Offset(50), ..PackStatus::default() };
            own.purged_to = Offset(own_purged_to);
            let mut frames = Frames { bytes: vec![1], ..Frames::default() };
            frames.compacted_to = Offset(compacted_to);
            frames.purged_to = Offset(purged_to);
            let may_patch = frames.may_patch(Offset(10), &own, Offset(100));
            assert_eq!(may_patch, is_safe, "{own:?} {frames:?}");
        }
    }
}
