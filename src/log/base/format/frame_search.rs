//! Finds frames in bytes without knowing where one starts.

use std::ops::Range;

use super::frame::{self, HEAD_BYTES, PREFIX_BYTES};

/// Limits of a search for intact frames: the bytes that are searched, and the positions that only look like the start
/// of one.
const MAX_SEARCHED_BYTES: usize = 16 << 10;
const MAX_FALSE_STARTS: usize = 4;

/// The first position in `block` where a frame may start. Unused space is all zeros, which can't be
/// a length prefix, so it is skipped a word at a time.
pub(in crate::log) fn find_head(block: &[u8]) -> Option<usize> {
    const WORD: usize = PREFIX_BYTES as usize;
    let n_zeros = WORD * block.chunks_exact(WORD).take_while(|word| **word == [0; WORD]).count();
    let skipped = n_zeros.saturating_sub(WORD - 1);
    let found = block[skipped..].windows(HEAD_BYTES).position(frame::may_start_with);
    found.map(|at| skipped + at)
}

/// The first run of consecutive frames in `block` whose checksums hold. Empty if the search hits its limits. The frames
/// may lie in the value of a longer frame.
pub(in crate::log) fn intact_run(block: &[u8]) -> Range<usize> {
    let searched = &block[..block.len().min(MAX_SEARCHED_BYTES)];
    let mut start = 0;
    for _ in 0..=MAX_FALSE_STARTS {
        let Some(at) = find_head(&searched[start..]) else { break };
        start += at;
        let mut end = start;
        while let Some(n_bytes) = intact_frame_len(&block[end..]) {
            end += n_bytes;
        }
        if end > start {
            return start..end;
        }
        start += 1;
    }
    0..0
}

/// Length of the frame at the start of `bytes`, if its checksum holds.
fn intact_frame_len(bytes: &[u8]) -> Option<usize> {
    let n_bytes = frame::frame_len(*bytes.first_chunk()?).ok()?;
    let frame = bytes.get(..usize::try_from(n_bytes).ok()?)?;
    frame::has_right_checksum(frame).then_some(frame.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::base::format::frame::Stamp;
    use crate::log::base::format::record::NewRecord;
    use crate::log::base::types::Offset;

    /// Frames with values of these lengths, and the positions of their boundaries.
    fn frames(value_lens: &[usize]) -> (Vec<u8>, Vec<usize>) {
        let mut store = Vec::new();
        let mut bounds = vec![0];
        for (number, value_len) in value_lens.iter().enumerate() {
            let stamp =
                Stamp { offset: Offset(number as u64), timestamp_us: Some(1), ..Stamp::default() };
            frame::encode(&mut store, &NewRecord::new(&vec![7; *value_len]), &stamp);
            bounds.push(store.len());
        }
        (store, bounds)
    }

    #[test]
    fn a_run_is_found_wherever_a_block_is_cut() {
        let (store, bounds) = frames(&[0, 30, 300, 1, 20]);
        for start in 0..store.len() {
            for end in start..=store.len() {
                let whole = |at: &&usize| (start..=end).contains(*at);
                let first = bounds.iter().find(whole);
                let last = bounds.iter().rfind(whole);
                let expected = match (first, last) {
                    (Some(first), Some(last)) if first < last => first - start..last - start,
                    _ => 0..0,
                };
                assert_eq!(intact_run(&store[start..end]), expected, "{start}..{end}");
            }
        }
    }

    #[test]
    fn a_run_ends_before_a_damaged_frame_and_starts_after_one() {
        let (mut store, bounds) = frames(&[10; 9]);
        store[bounds[3] + 12] ^= 1;
        assert_eq!(intact_run(&store), 0..bounds[3]);
        assert_eq!(intact_run(&store[bounds[3]..]), bounds[4] - bounds[3]..bounds[9] - bounds[3]);
    }

    #[test]
    fn a_search_gives_up_where_frames_are_long_or_much_looks_like_one() {
        let (store, bounds) = frames(&[2 * MAX_SEARCHED_BYTES, 5]);
        assert_eq!(intact_run(&store[1..]), 0..0);
        assert_eq!(intact_run(&store), 0..bounds[2]);
        let false_start = [0, 0, 0, 0, 0, 0, 0, 9, 0x0A];
        let mut block = false_start.repeat(MAX_FALSE_STARTS + 1);
        let n_bytes = block.len();
        block.extend_from_slice(&store[bounds[1]..]);
        assert_eq!(intact_run(&block), 0..0);
        assert_eq!(intact_run(&block[9..]), n_bytes - 9..block.len() - 9);
    }
}
