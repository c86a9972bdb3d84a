//! Finds frames in bytes without knowing where one starts.

use super::frame::{self, HEAD_BYTES, PREFIX_BYTES};

/// The first position in `block` where a frame may start. Unused space is all zeros, which can't be
/// a length prefix, so it is skipped a word at a time.
pub(in crate::log) fn find_head(block: &[u8]) -> Option<usize> {
    const WORD: usize = PREFIX_BYTES as usize;
    let n_zeros = WORD * block.chunks_exact(WORD).take_while(|word| **word == [0; WORD]).count();
    let skipped = n_zeros.saturating_sub(WORD - 1);
    let found = block[skipped..].windows(HEAD_BYTES).position(frame::may_start_with);
    found.map(|at| skipped + at)
}
