//! Finds the next intact frame after damage.

use std::io;

use super::{FrameCursor, RecordPosition};
use crate::log::format::frame::{self, PREFIX_BYTES, VALUE_HEAD_BYTES};
use crate::log::frames::frame_error::{FrameError, if_intact};
use crate::log::frames::frame_summary::FrameSummary;
use crate::log::index::Index;
use crate::log::types::{CorruptReason, Offset, Position};

/// How many bytes a search for frames looks at together. Few, since reading a frame that is found
/// may move the buffer.
const SEARCH_BLOCK_BYTES: u64 = 4 << 10;

/// The outcome of a search for a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchOutcome {
    Frame(RecordPosition),
    NoFrame,
    /// So many bytes looked like frames that checking all of them would have taken too long.
    Aborted,
}

/// A search may compute checksums of 64 MiB, and of 16 bytes more for each byte that it searches.
const MIN_HASHED_BYTES: u64 = 64 << 20;
const HASHED_BYTES_PER_BYTE: u64 = 16;

impl FrameCursor {
    /// Moves past a bad frame, to the next intact one whose offset is above the expected one and below `limit`. `false`
    /// if there is none before `end`; the cursor hasn't moved then.
    ///
    /// The index is tried first, since it tells frames of the store from bytes of a value that look
    /// like a frame. If it leads nowhere, a frame is looked for at every byte.
    pub(in crate::log) fn resync(
        &mut self,
        index: &Index,
        limit: Offset,
        end: u64,
    ) -> io::Result<bool> {
        // The search moves the buffer, so a stored batch that failed to expand has to be read again.
        self.batch = None;
        let next = match self.next_by_index(index, limit, end)? {
            Some(next) => next,
            None => match self.search(end, |frame| frame.offsets.start < limit)? {
                SearchOutcome::Frame(next) => next,
                SearchOutcome::NoFrame | SearchOutcome::Aborted => return Ok(false),
            },
        };
        self.move_to(next);
        Ok(true)
    }

    /// The next intact frame that an index entry leads to. `None` at the first entry that is missing or leads back.
    fn next_by_index(
        &mut self,
        index: &Index,
        limit: Offset,
        end: u64,
    ) -> io::Result<Option<RecordPosition>> {
        // All entries of a stored batch have the same position, which is tried only once.
        let mut tried = self.position;
        for offset in (self.expected.next().0..limit.0).map(Offset) {
            let Some(position) = index.exact_by_reading(offset.since(self.base)) else {
                return Ok(None);
            };
            if position.0 == tried {
                continue;
            }
            if position.0 <= self.position || position.0 >= end {
                return Ok(None);
            }

            match self.reader.frame_holding(position.0, end, offset) {
                Ok(frame) if frame.offsets.start > self.expected => {
                    return Ok(Some(RecordPosition { offset: frame.offsets.start, position }));
                }
                // The frame is intact, so a later entry may rightly lead to it.
                Err(FrameError::Corrupt(CorruptReason::WrongOffset { .. })) => {}
                Ok(_) | Err(FrameError::Corrupt(_)) => tried = position.0,
                Err(FrameError::Io(error)) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Whether a frame after the bad one proves that the expected record was once durable: its field `unsynced` doesn't
    /// reach back to that record. Also true if the search was aborted, since such a frame may exist.
    pub(in crate::log) fn was_durable(&mut self, end: u64) -> io::Result<bool> {
        let expected = self.expected;
        let vouching = self.search(end, |frame| {
            frame.offsets.start.0.saturating_sub(u64::from(frame.unsynced)) > expected.0
        })?;
        Ok(vouching != SearchOutcome::NoFrame)
    }

    /// Whether proglog wrote the segment, rather than the Go original: a frame before or after the
    /// bad one has a checksum.
    pub(in crate::log) fn is_ours(&mut self, end: u64) -> io::Result<bool> {
        if self.checksummed {
            return Ok(true);
        }
        let ours = self.search(end, |frame| frame.checksum.is_some())?;
        Ok(ours != SearchOutcome::NoFrame)
    }

    /// Where the search for frames after a bad one begins.
    ///
    /// The length prefix and the length of the value may agree on where the value ends. Then at
    /// least one of them is right, and the search begins after the value: it may hold frames of its
    /// own, if somebody keeps a log in a log.
    fn search_start(&mut self, end: u64) -> io::Result<u64> {
        let n_bytes = (VALUE_HEAD_BYTES as u64).min(end.saturating_sub(self.position)) as usize;
        let head = if_intact(self.reader.view(self.position, n_bytes, end))?;
        Ok(self.position + head.and_then(frame::end_of_value).unwrap_or(1))
    }

    /// Looks at every byte after the bad frame for an intact frame that can follow the last record and that `accept`
    /// takes. A frame that can follow but isn't accepted is skipped whole, since frames inside of it belong to its
    /// value.
    ///
    /// The work is bounded, since somebody can make bytes in which a frame seems to start
    /// everywhere.
    fn search(
        &mut self,
        end: u64,
        mut accept: impl FnMut(&FrameSummary) -> bool,
    ) -> io::Result<SearchOutcome> {
        let from = self.search_start(end)?;
        // The frames that were read before the search don't count against its budget.
        self.reader.take_n_hashed();
        let mut budget = MIN_HASHED_BYTES + HASHED_BYTES_PER_BYTE * end.saturating_sub(from);

        let mut position = from;
        while let Some(candidate) = self.next_candidate(position, end)? {
            position = candidate + 1;
            if let Some(frame) = if_intact(self.reader.any_frame(candidate, end))? {
                let offset = frame.offsets.start;
                // Each record between the bad frame and this one takes at least the bytes of a
                // length prefix.
                let n_between = (candidate - self.position) / PREFIX_BYTES;
                let reachable =
                    self.expected.next()..=self.expected.plus(n_between.saturating_add(1));
                let continues = frame.checksum.is_some() || !self.checksummed;
                let is_newer =
                    frame.first_timestamp_us.is_none_or(|time| time >= self.timestamp_us);
                if continues && is_newer && reachable.contains(&offset) {
                    if accept(&frame) {
                        let position = Position(candidate);
                        return Ok(SearchOutcome::Frame(RecordPosition { offset, position }));
                    }
                    position = candidate + frame.n_bytes;
                }
            }

            let Some(left) = budget.checked_sub(self.reader.take_n_hashed()) else {
                return Ok(SearchOutcome::Aborted);
            };
            budget = left;
        }
        Ok(SearchOutcome::NoFrame)
    }

    /// The first position from `from` on where the bytes look like the start of a frame.
    fn next_candidate(&mut self, from: u64, end: u64) -> io::Result<Option<u64>> {
        let mut position = from;
        while position + frame::HEAD_BYTES as u64 <= end {
            let n_bytes = (end - position).min(SEARCH_BLOCK_BYTES) as usize;
            let Some(block) = if_intact(self.reader.view(position, n_bytes, end))? else {
                // The file was truncated meanwhile, and has nothing here.
                return Ok(None);
            };
            if let Some(at) = frame::find_head(block) {
                return Ok(Some(position + at as u64));
            }
            position += (n_bytes - frame::HEAD_BYTES + 1) as u64;
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::frame::Stamp;
    use crate::log::format::record::NewRecord;
    use crate::log::system::fs::testing::file_of;

    #[test]
    fn a_search_is_as_thorough_after_a_long_scan() {
        let value = vec![b'v'; 1 << 19];
        let mut store = Vec::new();
        for (offset, value) in (1..).map(Offset).zip([&value[..], b"bad", b"bad", b"good"]) {
            let stamp = Stamp { offset, timestamp_us: Some(1), ..Stamp::default() };
            frame::encode(&mut store, &NewRecord::new(value), &stamp);
            if value == b"bad" {
                *store.last_mut().unwrap() ^= 1;
            }
        }
        let end = store.len() as u64;
        let start = RecordPosition { offset: Offset(1), position: Position(0) };
        let mut cursor = FrameCursor::new(file_of(&store), Offset(1), start);
        for _ in 0..=MIN_HASHED_BYTES / value.len() as u64 {
            cursor.peek(end).unwrap();
        }
        cursor.next(end).unwrap();
        assert!(cursor.resync(&Index::Absent, Offset(5), end).unwrap());
        assert_eq!(cursor.expected(), Offset(4));
    }
}
