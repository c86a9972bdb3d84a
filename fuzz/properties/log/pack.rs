//! A pack's head and blocks: whatever decodes is bounded, has ascending offsets, and survives being written again.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use crate::log::base::format::checksum;
use crate::log::base::format::pack::{BlockHeader, MAX_DECODED_BYTES, PackHead, claimed_position};
use crate::log::base::types::CorruptReason;
use crate::log::segment::pack::block::Block;

/// Takes `bytes` as a frame of a pack, as they are and with a valid checksum in place of their last four.
///
/// # Panics
/// A property doesn't hold.
pub fn pack(bytes: &[u8]) {
    check(bytes);
    let covered = &bytes[..bytes.len().saturating_sub(4)];
    check(&[covered, &checksum::of(covered).to_le_bytes()].concat());
}

fn check(frame: &[u8]) {
    if let Ok(head) = PackHead::decode(frame) {
        assert_eq!(PackHead::decode(&head.encode()), Ok(head));
    }
    let claimed = claimed_position(frame);
    if let Ok((header, data)) = BlockHeader::decode(frame) {
        assert_eq!(claimed, Some(header.position));
        assert_eq!(BlockHeader::decode(&header.encode(data)), Ok((header, data)));
    }
    let Ok(block) = Block::decode(frame.to_vec()) else { return };
    let Ok(frames) = block.frames() else { return };
    assert!(frames.len() as u64 <= MAX_DECODED_BYTES.max(frame.len() as u64));
    let mut allowed = block.header.offsets.clone();
    let _: Result<(), CorruptReason> = block.for_each(|record, _| {
        assert!(allowed.contains(&record.offset));
        allowed.start = record.offset.next();
        Ok(())
    });
}
