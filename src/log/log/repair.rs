//! Puts a repaired segment into the log.

use crate::log::log::Log;
use crate::log::packing::repair::RepairedSegment;
use crate::log::packing::repair_error::RepairError;

impl Log {
    /// Replaces a damaged segment with its new pack, if `check` agrees. No pass runs meanwhile.
    pub(in crate::log) fn swap_repaired(
        &self,
        repaired: RepairedSegment,
        check: impl FnOnce(&RepairedSegment) -> Result<(), RepairError>,
    ) -> Result<(), RepairError> {
        let _packing = self.packing.lock();
        // A pass uses the same temporary names, so this has to be dropped before the lock is.
        let mut repaired = repaired;
        self.permanent_rejection().map_or(Ok(()), Err)?;
        check(&repaired)?;
        let mut input = repaired.find_input(&self.view)?;
        if !repaired.rest().is_empty() {
            input =
                self.split_withheld(&input, repaired.rest().start)?.ok_or(RepairError::Changed)?;
        }
        repaired.new.move_to(&self.dir)?;
        let is_swapped = self.swap(&[input], &repaired.new, &repaired.pack)?;
        if is_swapped { Ok(()) } else { Err(RepairError::Changed) }
    }
}
