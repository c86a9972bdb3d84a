//! Finds an active store that was deleted or replaced while its log is open. Writes to the open file still succeed, but
//! their records are gone once it is closed.

use std::sync::Arc;

use super::view::View;
use crate::log::segment::Segment;

impl View {
    /// The active segment, if `is_lost` holds for it. Takes no lock.
    pub(in crate::log) fn lost_active(
        &self,
        is_lost: fn(&Segment) -> bool,
    ) -> Option<Arc<Segment>> {
        let active = Arc::clone(self.segments().last()?);
        // A roll and a pass, or a tail truncation, may have just removed the store on purpose. So check that the segment
        // is still the active one, and that its store is still lost.
        let is_active = || self.segments().last().is_some_and(|now| Arc::ptr_eq(now, &active));
        (is_lost(&active) && is_active() && is_lost(&active)).then_some(active)
    }
}
