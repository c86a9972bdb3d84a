//! Lets a server's log recognize its own stores. `segment/own_store.rs` says how.

use crate::log::log::Log;
use crate::log::segment::Segment;
use crate::log::segment::own_store::{FirstFrame, FirstFrames};
use crate::log::types::LogError;

impl Log {
    /// Makes reads fail in a store that is replaced from now on, or that no longer has its `known` first frame. Has to
    /// be called before the log is shared.
    pub(crate) fn know_stores(&self, known: &FirstFrames) {
        self.view.set_knows_stores();
        // A damaged log may have a foreign store already. The right one must not count as foreign when it is put back.
        let is_intact = self.recovery.damage.is_empty();
        for segment in self.view.segments().iter().filter(|it| it.base < it.next()) {
            let read = || FirstFrame::in_dir(&self.dir, segment.base).filter(|_| is_intact);
            segment.first_frame.set(known.get(&segment.base).copied().or_else(read));
        }
    }

    /// Makes a standalone log reject appends if its active store was deleted or replaced, and returns whether that is
    /// why it rejects them. A sync may have found the loss first. Waits for the writer only if the store is lost.
    pub(crate) fn reject_if_store_is_lost(&self) -> bool {
        if self.view.lost_active(Segment::is_removed_or_replaced).is_none() {
            return false;
        }
        let mut writer = self.writer();
        let rejection = writer.check_store().err().or_else(|| writer.rejection());
        matches!(rejection, Some(LogError::StoreLost { .. }))
    }

    /// Whether someone has deleted a store that is still open, so that its records are gone once it is closed.
    pub(crate) fn reads_deleted_store(&self) -> bool {
        // The lock keeps out retention and packing, which remove stores on purpose.
        let _removing = self.removing.lock();
        let segments = self.view.segments();
        let mut kept = segments.iter().filter(|it| it.base >= self.view.segments_start());
        kept.any(|segment| segment.files_if_open().is_some() && segment.is_removed())
    }

    pub(in crate::log) fn first_frames(&self) -> FirstFrames {
        let segments = self.view.segments();
        // An empty segment may remember the frame of a write that has failed.
        let filled = segments.iter().filter(|it| it.base < it.next());
        filled.filter_map(|it| Some((it.base, it.first_frame.get()?))).collect()
    }
}
