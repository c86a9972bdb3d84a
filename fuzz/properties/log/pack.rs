//! A pack's head and blocks: whatever decodes is bounded, has ascending offsets, and survives being written again.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use crate::log::format::checksum;
use crate::log::format::columns::ColumnPart;
use crate::log::format::compression::Effort;
use crate::log::format::pack::{
    BlockHeader, BlockKind, MAX_DECODED_BYTES, PackHead, claimed_position,
};
use crate::log::segment::pack::block::Block;
use crate::log::types::{CorruptReason, Offset};

/// Takes `bytes` as a frame of a pack, as they are and with a valid checksum in place of their last four.
///
/// # Panics
/// A property doesn't hold.
pub fn pack(bytes: &[u8]) {
    check(bytes);
    let covered = &bytes[..bytes.len().saturating_sub(4)];
    check(&[covered, &checksum::of(covered).to_le_bytes()].concat());
    check_columns(bytes);
}

/// Few mutations get past zstd and the checksum of a part. So this takes `bytes` as the content of both parts: a byte
/// with the number of records, one with the length of the values, those values, and the other fields.
fn check_columns(bytes: &[u8]) {
    let [n_records, value_bytes, content @ ..] = bytes else { return };
    let Some((values, fields)) = content.split_at_checked(usize::from(*value_bytes)) else {
        return;
    };
    let mut data = vec![1, 0, 0, 0, 0];
    if ColumnPart::write(&mut data, values, Effort::default())
        .and_then(|()| ColumnPart::write(&mut data, fields, Effort::default()))
        .is_none()
    {
        return;
    }
    let header = BlockHeader {
        kind: BlockKind::Columns,
        position: 0,
        offsets: Offset(0)..Offset(u64::MAX),
        n_records: u64::from(*n_records),
        decoded_bytes: 22 * u64::from(*n_records) + content.len() as u64,
        timestamp_us: 0,
    };
    check(&header.encode(&data));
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
    if let Some(columns) = block.ordinary_columns()
        && let Ok(values) = columns.values()
    {
        assert!(values.len() as u64 <= MAX_DECODED_BYTES);
        let _ = columns.visit(
            &values,
            |line| values[line].ends_with(b"\n"),
            |record| {
                assert!(block.header.offsets.contains(&record.offset));
                true
            },
        );
    }
    let Ok(frames) = block.frames() else { return };
    assert!(frames.len() as u64 <= MAX_DECODED_BYTES.max(frame.len() as u64));
    let mut allowed = block.header.offsets.clone();
    let _: Result<(), CorruptReason> = block.for_each(|record, _| {
        assert!(allowed.contains(&record.offset));
        allowed.start = record.offset.next();
        Ok(())
    });
}
