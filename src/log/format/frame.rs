//! A frame: one record as a length prefix and a protobuf payload that ends in a checksum.
//!
//! `docs/internals/format-segments.md`, "Store", specifies it. The encoding is canonical: fields ascend, zero values
//! are left out, numbers take as few bytes as they can. Decoding accepts nothing else, so that a damaged frame of
//! proglog isn't taken for one of the Go original, whose frames have no checksum.
//!
//! Invariant: [`decode`] accepts only bytes that a writer has produced. For frames with a checksum
//! that is as certain as CRC-32C makes it.

mod decode;
mod encode;
mod head;
mod layout;
mod run;
mod successors;

pub(in crate::log) use decode::{
    MAX_NUMBERS_BYTES, MAX_UNCHECKSUMMED_TAIL_BYTES, TransactionHint, decode, decode_in_run,
    decode_with, has_right_checksum, is_unchecksummed_tail, numbers_after_value, rest_of,
};
pub(in crate::log) use encode::{
    BatchFields, Stamp, begin_message, encode, encode_again, encode_into, encode_with_rest,
    end_message,
};
pub(in crate::log) use head::{
    HEAD_BYTES, MAX_TOMBSTONE_BYTES, VALUE_HEAD_BYTES, end_of_value, find_head, has_value,
    may_be_tombstone, may_start_with,
};
pub(in crate::log) use layout::{
    MAX_OVERHEAD_BYTES, MIN_FRAME_BYTES, PREFIX_BYTES, TAG_CRC, frame_len, has_length,
};
pub(in crate::log) use run::verify_run;
pub(in crate::log) use successors::Successors;

#[cfg(test)]
mod tests;
