//! Removes all segments, and starts the first one of an empty log.

use super::active_segment::start_segment;
use super::space_needed::SpaceNeeded;
use crate::log::reading::time_index::TimeEntry;
use crate::log::system::dir::SegmentFiles;
use crate::log::types::{LogError, Offset};
use crate::log::writing::writer::Writer;

impl Writer {
    /// Removes all segments, the newest first, and starts one at `offset`. The caller has hidden all records from
    /// readers.
    pub(in crate::log) fn reset_to(&mut self, offset: Offset) -> Result<(), LogError> {
        self.n_truncations += 1;
        self.replace_all(offset).map_err(|failure| self.latch_once(failure))
    }

    fn replace_all(&mut self, offset: Offset) -> Result<(), LogError> {
        debug_assert!(self.bounds.is_none(), "the bounds would claim the removed segments");
        let mut segments = (*self.view.segments()).clone();
        while let Some(newest) = segments.pop() {
            self.view.set_segments(segments.clone());
            self.dir.remove_segment(SegmentFiles::whole(newest.base))?;
        }
        let started = start_segment(&self.dir, &self.config, offset);
        let segment = started.map_err(|failure| {
            self.latch_until_space(failure, SpaceNeeded::FirstSegment(offset))
        })?;
        self.last_timestamp_us = 0;
        self.published_timestamp_us = 0;
        self.view.set_last_timestamp_us(0);
        self.next = offset;
        self.new_times = TimeEntry::at(offset);
        self.append_to(segment)?;
        self.set_synced(offset);
        self.view.set_segments_start(offset);
        self.view.set_append_offset(offset);
        Ok(())
    }
}
