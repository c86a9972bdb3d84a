//! Builds a frame from the fields of a message, for frames that aren't a record: a pack's, and a stored batch.

use super::layout::{CHECKSUM_BYTES, PREFIX_BYTES, TAG_CRC};
use crate::log::format::checksum;
use crate::log::format::message::MessageWriter;

/// Begins a frame of about `n_bytes`. The message's fields follow the space for its length prefix.
pub(in crate::log) fn begin_message(n_bytes: usize) -> MessageWriter {
    let mut frame = Vec::with_capacity(n_bytes);
    frame.resize(PREFIX_BYTES as usize, 0);
    MessageWriter::after(frame)
}

/// Sets the length prefix, and adds the checksum.
pub(in crate::log) fn end_message(message: MessageWriter) -> Vec<u8> {
    let mut frame = message.into_bytes();
    frame.push(TAG_CRC);
    let payload_bytes = (frame.len() + CHECKSUM_BYTES) as u64 - PREFIX_BYTES;
    frame[..PREFIX_BYTES as usize].copy_from_slice(&payload_bytes.to_be_bytes());
    let checksum = checksum::of(&frame);
    frame.extend_from_slice(&checksum.to_le_bytes());
    frame
}
