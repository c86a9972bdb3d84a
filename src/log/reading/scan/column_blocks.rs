//! Searches or prints a whole block in columns, without making frames of its records.
//!
//! The checksums of the block and of its columns vouch for those records. Damage is only reported by
//! [`Scan::next_record`], so any failure leaves the rest of the block to that method.

use super::Scan;
use crate::log::format::record::RecordRef;
use crate::log::frames::selection::{Part, Selector, Sieve, Visitor};
use crate::log::types::{Offset, Position};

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
        if self.current.as_ref().is_some_and(|current| self.at < current.until) {
            return Some(0);
        }
        // A span of time needs no selector for a block that lies wholly within it.
        let only_times = selector.and_then(Selector::only_times);
        let selector = if only_times.is_some() { None } else { selector };
        let part = selector.and_then(Selector::literal_part);
        let max_records = match selector {
            Some(_) if part.is_some() => u64::MAX,
            Some(_) => 0,
            None => visitor.max_lines(self.at),
        };
        let visible_end = self.visible_end();
        if max_records == 0 || !self.open_compressed(visible_end) {
            return Some(0);
        }

        let Some(blocks) = self.current.as_mut().and_then(|it| it.blocks.as_mut()) else {
            return Some(0);
        };
        let segment = blocks.pack().head.base;
        let Some(block) = blocks.block_starting_at(self.at) else { return Some(0) };
        let header = &block.header;
        let is_wanted = header.offsets.end <= to.min(visible_end)
            && header.n_records <= max_records
            && (selector.is_some() || header.is_dense());
        let Some(columns) = block.ordinary_columns().filter(|_| is_wanted) else { return Some(0) };
        if let Some(times) = only_times
            && (header.timestamp_us >= times.end || columns.oldest_own_time() < Some(times.start))
        {
            return Some(0);
        }

        if let Some(selector) = selector
            && part == Some(Part::KeyOrHeader)
        {
            if !columns.fields().is_ok_and(|fields| selector.find_literal(&fields).is_none()) {
                return Some(0);
            }
            self.at = header.offsets.end;
            return Some(header.decoded_bytes);
        }

        let Ok(values) = columns.values() else { return Some(0) };
        let mut is_stopped = false;
        let mut searched = Ok(());
        if let Some(selector) = selector {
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
        } else {
            is_stopped = !visitor.take_lines(header.offsets.clone(), &values);
        }

        if searched.is_ok() && !is_stopped {
            self.at = header.offsets.end;
        }
        (!is_stopped).then_some(header.decoded_bytes)
    }

    /// Opens the compressed pack that has the scan's position, unless the scan is in it. Returns `false` if there is
    /// none, or if that position needs the care of [`Scan::next_record`].
    fn open_compressed(&mut self, visible_end: Offset) -> bool {
        // Only a record that was read as a frame shows later whether another log has taken this one's place.
        let needs_fingerprint = self.view.is_reopened && self.last.is_none();
        let first = self.view.first_readable().max(self.view.first_local());
        if needs_fingerprint
            || !(first..visible_end).contains(&self.at)
            || self.view.n_truncations() != self.n_truncations
        {
            return false;
        }

        let blocks = self.current.as_ref().and_then(|current| current.blocks.as_ref());
        if let Some(head) = blocks.map(|it| it.pack().head).filter(|head| self.at < head.end) {
            return head.is_compressed;
        }
        !self.is_pinned
            && self.view.segments().holding(self.at).is_some_and(|it| it.is_compressed())
            && matches!(self.open_segment(visible_end), Ok(true))
    }
}
