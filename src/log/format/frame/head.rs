//! Conclusions from the first bytes of a frame, without reading the rest.

use super::layout::{
    MAX_PAYLOAD_BYTES, PREFIX_BYTES, TAG_CRC, TAG_HEADER, TAG_KEY, TAG_MORE, TAG_OFFSET,
    TAG_RAFT_INDEX, TAG_TERM, TAG_TIMESTAMP, TAG_TYPE, TAG_VALUE, frame_len,
};
use crate::log::format::protobuf::{Fields, varint_len};

/// Bytes that [`may_start_with`] needs: the length prefix and the first tag.
pub(in crate::log) const HEAD_BYTES: usize = PREFIX_BYTES as usize + 1;

/// Whether a frame can start with `head`, which has [`HEAD_BYTES`]. Most other bytes fail this test.
pub(in crate::log) fn may_start_with(head: &[u8]) -> bool {
    let Some((prefix, rest)) = head.split_first_chunk::<8>() else { return false };
    let length = u64::from_be_bytes(*prefix);
    if !(2..=MAX_PAYLOAD_BYTES).contains(&length) {
        return false;
    }
    let Some(tag) = rest.first() else { return false };
    matches!(
        *tag,
        TAG_VALUE
            | TAG_OFFSET
            | TAG_TERM
            | TAG_TYPE
            | TAG_TIMESTAMP
            | TAG_KEY
            | TAG_HEADER
            | TAG_MORE
            | TAG_RAFT_INDEX
            | TAG_CRC
    )
}

/// The first position in `block` where a frame may start. Unused space is all zeros, which can't be
/// a length prefix, so it is skipped a word at a time.
pub(in crate::log) fn find_head(block: &[u8]) -> Option<usize> {
    const WORD: usize = PREFIX_BYTES as usize;
    let n_zeros = WORD * block.chunks_exact(WORD).take_while(|word| **word == [0; WORD]).count();
    let skipped = n_zeros.saturating_sub(WORD - 1);
    let found = block[skipped..].windows(HEAD_BYTES).position(may_start_with);
    found.map(|at| skipped + at)
}

/// The longest frame of a tombstone, which has only numeric fields and no batch fields.
pub(in crate::log) const MAX_TOMBSTONE_BYTES: u64 = PREFIX_BYTES + 11 + 11 + 6 + 9 + 6 + 5;

/// Whether a frame with this length prefix is short enough for a tombstone.
#[inline]
pub(in crate::log) fn may_be_tombstone(prefix: &[u8]) -> bool {
    let prefix = prefix.first_chunk();
    prefix.is_some_and(|prefix| u64::from_be_bytes(*prefix) <= MAX_TOMBSTONE_BYTES - PREFIX_BYTES)
}

/// Where the value ends in the frame that starts with `head`, counted from the start of the frame.
/// `None` if there is no value, or it would reach past the end of the frame: then one of the two
/// lengths is damaged.
pub(in crate::log) fn end_of_value(head: &[u8]) -> Option<u64> {
    let (prefix, payload) = head.split_first_chunk::<8>()?;
    let frame_len = frame_len(*prefix).ok()?;
    let (&TAG_VALUE, rest) = payload.split_first()? else { return None };
    let value_len = Fields { rest }.varint().ok()?;
    let end = (PREFIX_BYTES + 1 + varint_len(value_len) as u64).checked_add(value_len)?;
    (end <= frame_len).then_some(end)
}

/// Bytes that [`end_of_value`] needs: the length prefix, and tag and length of the value.
pub(in crate::log) const VALUE_HEAD_BYTES: usize = PREFIX_BYTES as usize + 1 + 10;

/// Whether a frame has a value, which a tombstone never has.
#[inline(always)]
pub(in crate::log) fn has_value(frame: &[u8]) -> bool {
    frame.get(PREFIX_BYTES as usize) == Some(&TAG_VALUE)
}
