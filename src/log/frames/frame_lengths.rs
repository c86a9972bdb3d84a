//! The lengths of consecutive frames, as varints: mostly a byte or two each.
//!
//! Recovery reads the frames of a segment to find its end. With their lengths in memory it can
//! write a new index without reading them again.

use super::frame_cursor::RecordPosition;
use crate::log::format::protobuf::{Fields, put_varint};
use crate::log::index::IndexEntry;
use crate::log::types::{Offset, Position};

/// The most memory that the lengths may take. A segment of 1 GiB with records of 1 KiB takes 2 MiB.
const MAX_LENGTHS_BYTES: usize = 16 << 20;

/// The lengths of consecutive frames, from a known position on.
#[derive(Clone, Debug)]
pub(in crate::log) struct FrameLengths {
    start: RecordPosition,
    /// The length of each frame as a varint; `None` if they aren't known or would take too much
    /// memory.
    lengths: Option<Vec<u8>>,
}

impl FrameLengths {
    /// No lengths yet. They are added by [`FrameLengths::note`].
    pub(in crate::log) fn new(start: RecordPosition) -> Self {
        FrameLengths { start, lengths: Some(Vec::new()) }
    }

    /// Lengths that aren't known: to write the index, the frames have to be read again.
    pub(in crate::log) fn unknown(start: RecordPosition) -> Self {
        FrameLengths { start, lengths: None }
    }

    /// Adds the next record, with the length of its frame. In a stored batch, that is 0 for all records but the last.
    #[inline(always)]
    pub(in crate::log) fn note(&mut self, frame_bytes: u64) {
        if let Some(lengths) = &mut self.lengths {
            put_varint(lengths, frame_bytes);
            if lengths.len() > MAX_LENGTHS_BYTES {
                self.lengths = None;
            }
        }
    }

    /// Adds the next records, whose frames are at `positions`, and end at `end`.
    pub(in crate::log) fn note_all(&mut self, positions: &[Position], end: Position) {
        if self.lengths.is_some() {
            for (start, end) in positions.iter().zip(positions.iter().skip(1).chain([&end])) {
                self.note(end.0 - start.0);
            }
        }
    }

    /// The first record, and where its frame starts.
    pub(in crate::log) fn start(&self) -> RecordPosition {
        self.start
    }

    /// The index entries of the frames, in a segment that starts at `base`; `None` if the lengths
    /// aren't known.
    pub(in crate::log) fn entries(&self, base: Offset) -> Option<impl Iterator<Item = IndexEntry>> {
        let mut fields = Fields { rest: self.lengths.as_deref()? };
        let RecordPosition { mut offset, position: Position(mut position) } = self.start;
        Some(std::iter::from_fn(move || {
            let frame_bytes = fields.varint().ok()?;
            let entry =
                IndexEntry { relative: offset.relative_to(base)?, position: Position(position) };
            offset = offset.next();
            position += frame_bytes;
            Some(entry)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::types::RelativeOffset;

    const START: RecordPosition = RecordPosition { offset: Offset(105), position: Position(1000) };

    #[test]
    fn entries_are_where_the_frames_are() {
        let mut lengths = FrameLengths::new(START);
        [22, 300, 1 << 20].into_iter().for_each(|frame_bytes| lengths.note(frame_bytes));
        let entry = |relative, position| IndexEntry {
            relative: RelativeOffset(relative),
            position: Position(position),
        };
        let entries: Vec<IndexEntry> = lengths.entries(Offset(100)).expect("known").collect();
        assert_eq!(entries, [entry(5, 1000), entry(6, 1022), entry(7, 1322)]);
    }

    #[test]
    fn too_many_frames_are_forgotten() {
        let mut lengths = FrameLengths::new(START);
        (0..=MAX_LENGTHS_BYTES).for_each(|_| lengths.note(22));
        assert!(lengths.entries(Offset(100)).is_none());
    }
}
