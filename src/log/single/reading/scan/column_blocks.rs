//! Searches or prints a whole block in columns, without making frames of its records.
//!
//! The checksums of the block and of its columns vouch for those records. Damage is only reported by
//! [`Scan::next_record`], so any failure leaves the rest of the block to that method.

use super::Scan;
use crate::log::base::format::record::RecordRef;
use crate::log::base::types::{Offset, Position};
use crate::log::frames::selection::{Part, Selector, Sieve, Visitor};

impl Scan {
    /// If a block in columns begins at the scan's position, and all of it is wanted, offers its records to `visitor`.
    /// Returns the length of the block's frames, 0 if it leaves the block alone, or `None` if the visitor has stopped
    /// the scan.
    pub(super) fn take_block(
        &mut self,
        to: Offset,
        selector: Option<&dyn Selector>,
        visitor: &mut impl Visitor,
    ) -> Option<u64> {
        let in_pack = self.current.as_ref().and_then(|current| current.blocks.as_ref());
        if !in_pack.is_some_and(|blocks| blocks.is_between_blocks(self.at)) {
            return Some(0);
        }
        let max_records = match selector {
            Some(selector) if selector.literal_part() == Some(Part::Value) => u64::MAX,
            Some(_) => 0,
            None => visitor.max_lines(),
        };
        let is_readable = self.view.n_truncations() == self.n_truncations
            && self.at >= self.view.first_readable().max(self.view.first_local());
        if max_records == 0 || !is_readable {
            return Some(0);
        }

        let end = to.min(self.visible_end());
        let Some(blocks) = self.current.as_mut().and_then(|it| it.blocks.as_mut()) else {
            return Some(0);
        };
        let segment = blocks.pack().head.base;
        let Some(block) = blocks.enter_next_block() else { return Some(0) };
        let header = &block.header;
        if header.offsets.end > end || header.n_records > max_records {
            return Some(0);
        }
        let Some(columns) = block.ordinary_columns() else { return Some(0) };
        let Ok(values) = columns.values() else { return Some(0) };

        let Some(selector) = selector else {
            if !visitor.take_lines(header.offsets.clone(), header.n_records, &values) {
                return None;
            }
            self.at = header.offsets.end;
            return Some(header.decoded_bytes);
        };

        let mut is_stopped = false;
        let mut searched = Ok(());
        if let Some(first_hit) = selector.find_literal(&values) {
            let mut sieve = Sieve::new(Some(selector));
            let position = Position(header.position);
            searched = columns.visit(
                &values,
                |place| place.end > first_hit && sieve.may_match(&values, place),
                |record| {
                    let record = RecordRef { segment, position, ..*record };
                    is_stopped = selector.matches(&record) && !visitor.take(&record);
                    self.at = if is_stopped { record.offset } else { record.offset.next() };
                    !is_stopped
                },
            );
        }
        if searched.is_ok() && !is_stopped {
            self.at = header.offsets.end;
        }
        (!is_stopped).then_some(header.decoded_bytes)
    }
}
