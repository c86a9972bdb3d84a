//! The sizes and tags of a frame, and its length prefix.

use crate::log::types::{CorruptReason, MAX_RECORD_BYTES_LIMIT};

pub(super) use crate::log::format::headers::TAG_HEADER;

/// Bytes of the length prefix.
pub(in crate::log) const PREFIX_BYTES: u64 = 8;

/// Bytes of the checksum's value, at the end of a payload.
pub(super) const CHECKSUM_BYTES: usize = 4;

/// The shortest frame that proglog writes: prefix, timestamp, checksum.
pub(in crate::log) const MIN_FRAME_BYTES: u64 = 8 + 9 + 5;

/// More than a frame can take in addition to value, key and headers: the prefix, tags, lengths and
/// numbers.
pub(in crate::log) const MAX_OVERHEAD_BYTES: u64 = 128;

/// The longest payload that any writer can have produced.
pub(in crate::log) const MAX_PAYLOAD_BYTES: u64 = MAX_RECORD_BYTES_LIMIT + MAX_OVERHEAD_BYTES;

pub(super) const TAG_VALUE: u8 = 0x0A;
pub(super) const TAG_OFFSET: u8 = 0x10;
pub(super) const TAG_TERM: u8 = 0x18;
pub(super) const TAG_TYPE: u8 = 0x20;
pub(super) const TAG_TIMESTAMP: u8 = 0x29;
pub(super) const TAG_UNSYNCED: u8 = 0x30;
pub(super) const TAG_KEY: u8 = 0x3A;
pub(super) const TAG_MORE: u8 = 0x48;
pub(super) const TAG_RAFT_INDEX: u8 = 0x50;
pub(super) const TAG_PRODUCER: u8 = 0x5A;
pub(super) const TAG_SEQUENCE: u8 = 0x60;
pub(super) const TAG_TRANSACTION: u8 = 0x70;
pub(in crate::log) const TAG_CRC: u8 = 0x7D;

/// Reads a length prefix. Returns the length of the whole frame, with the prefix, or an error if no
/// writer can have produced such a frame.
#[inline]
pub(in crate::log) fn frame_len(prefix: [u8; 8]) -> Result<u64, CorruptReason> {
    let length = u64::from_be_bytes(prefix);
    if length > MAX_PAYLOAD_BYTES {
        return Err(CorruptReason::BadLength { length });
    }
    Ok(PREFIX_BYTES + length)
}

/// Whether `frame` is `n_bytes` long by its length prefix.
pub(in crate::log) fn has_length(frame: &[u8], n_bytes: u64) -> bool {
    frame.first_chunk().is_some_and(|prefix| frame_len(*prefix) == Ok(n_bytes))
}
