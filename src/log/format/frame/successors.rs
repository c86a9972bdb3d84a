//! Recognizes the frames that follow a decoded one in its batch, which is faster than decoding them.
//!
//! Lines that were appended together differ only in their values, and in `offset` and `unsynced`, which both grow by
//! one. So the fields after the next value are known in advance, and one comparison checks them. That is as strict as
//! decoding: the expected bytes are those of a frame that was decoded, with two bytes counted up.

use std::array;

use super::layout::{CHECKSUM_BYTES, PREFIX_BYTES, TAG_VALUE};
use crate::log::format::protobuf::{Fields, bytes_field_len, varint_len};
use crate::log::format::record::RecordRef;

/// The most bytes between a frame's value and its checksum that are compared. A node's frames need up to 32.
const FIELDS_BYTES: usize = 32;

/// The last bytes before a frame's checksum.
type Words = [u64; FIELDS_BYTES / 8];

/// What the next frames have after their values, if they are successors of a record.
pub(in crate::log) struct Successors {
    /// The bytes of the last frame, which `step` turns into those of the next one.
    fields: Words,
    step: Words,
    /// Selects the bytes after the value.
    mask: Words,
    /// The length of those fields and the checksum.
    n_after_value: usize,
    /// How many steps remain until one of the two bytes would overflow.
    n_left: u64,
}

impl Successors {
    /// `record` is the content of `frame`, and has a value and a checksum. Returns `None` if successors are unlikely.
    #[inline(always)]
    pub(in crate::log) fn of(frame: &[u8], record: &RecordRef<'_>) -> Option<Successors> {
        let RecordRef { offset, term, unsynced, .. } = *record;
        let n_after_value =
            frame.len() - PREFIX_BYTES as usize - bytes_field_len(record.value.len());
        // A number that is 0 has no field, and so no byte to count up.
        if record.key.is_some() || record.record_type != 0 || offset.0 == 0 || unsynced == 0 {
            return None;
        }
        if record.timestamp_us.is_none() || !record.batch().has_more {
            return None;
        }
        let start = (FIELDS_BYTES + CHECKSUM_BYTES).checked_sub(n_after_value)?;

        // A varint begins with its lowest seven bits.
        let term_bytes = if term == 0 { 0 } else { 1 + varint_len(term) };
        let offset_at = start + 1;
        let unsynced_at = offset_at + varint_len(offset.0) + term_bytes + 9 + 1;
        let one_at = |at: usize, word: usize| u64::from(at / 8 == word) << (at % 8 * 8);
        let mask_of =
            |word: usize| u64::MAX.unbounded_shl(8 * start.saturating_sub(8 * word) as u32);
        Some(Successors {
            fields: words_of(frame)?,
            step: array::from_fn(|word| one_at(offset_at, word) | one_at(unsynced_at, word)),
            mask: array::from_fn(mask_of),
            n_after_value,
            n_left: 0x7F - (offset.0 & 0x7F).max(u64::from(unsynced & 0x7F)),
        })
    }

    /// If `frame` is the next successor, turns `record` into its record, except for the position. The caller has
    /// verified the checksum, and makes no further call after `false`.
    #[inline(always)]
    pub(in crate::log) fn advance<'a>(
        &mut self,
        frame: &'a [u8],
        record: &mut RecordRef<'a>,
    ) -> bool {
        let (Some(found), Some(checksum)) = (words_of(frame), frame.last_chunk()) else {
            return false;
        };
        let mut difference = 0;
        for (word, found) in found.iter().enumerate() {
            self.fields[word] = self.fields[word].wrapping_add(self.step[word]);
            difference |= (self.fields[word] ^ found) & self.mask[word];
        }
        let mut fields = Fields { rest: &frame[PREFIX_BYTES as usize..] };
        if difference != 0 || self.n_left == 0 || !fields.take_tag(TAG_VALUE) {
            return false;
        }
        let Ok(value) = fields.bytes_not_empty() else { return false };
        if fields.rest.len() != self.n_after_value {
            return false;
        }

        self.n_left -= 1;
        record.value = value;
        record.offset = record.offset.next();
        record.unsynced += 1;
        record.checksum = Some(u32::from_le_bytes(*checksum));
        record.frame_bytes = frame.len() as u64;
        true
    }
}

#[inline(always)]
fn words_of(frame: &[u8]) -> Option<Words> {
    let (words, _) = frame.last_chunk::<{ FIELDS_BYTES + CHECKSUM_BYTES }>()?.as_chunks();
    let word = |at: usize| u64::from_le_bytes(words[at]);
    Some([word(0), word(1), word(2), word(3)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::frame::{BatchFields, Stamp, decode_in_run, encode};
    use crate::log::format::record::NewRecord;
    use crate::log::types::Offset;

    fn frame_of(value_bytes: usize, first: &Stamp, n_before: u32) -> Vec<u8> {
        let offset = first.offset.plus(n_before.into());
        let stamp = Stamp { offset, unsynced: first.unsynced + n_before, ..*first };
        let mut frame = Vec::new();
        encode(&mut frame, &NewRecord::new(&vec![b'v'; value_bytes]), &stamp);
        frame
    }

    fn stamps() -> impl Iterator<Item = Stamp> {
        let numbers =
            [(1, 1, 0), (100, 300, 0), (16_380, 5, 0), (1 << 35, 120, 0), (70_000, 9, 200)];
        numbers.into_iter().map(|(offset, unsynced, term)| Stamp {
            offset: Offset(offset),
            term,
            timestamp_us: Some(1_700_000_000_000_000),
            unsynced,
            batch: BatchFields { has_more: true, raft_index: term * 1000 },
            ..Stamp::default()
        })
    }

    #[test]
    fn successors_are_what_decoding_gives_until_a_byte_overflows() {
        for stamp in stamps() {
            let frames = Vec::from_iter((0..200).map(|n| frame_of(20 + 3 * n as usize, &stamp, n)));
            let mut record = decode_in_run(&frames[0]).unwrap();
            let mut successors = Successors::of(&frames[0], &record).unwrap();
            for frame in &frames[1..] {
                if !successors.advance(frame, &mut record) {
                    break;
                }
                assert_eq!(format!("{record:?}"), format!("{:?}", decode_in_run(frame).unwrap()));
            }
            assert!(record.offset.0 % 128 == 127 || record.unsynced % 128 == 127, "{record:?}");
        }
    }

    #[test]
    fn a_frame_with_any_other_field_is_no_successor() {
        for stamp in stamps() {
            let [first, next] = [0, 1].map(|n_before| frame_of(30, &stamp, n_before));
            let value = PREFIX_BYTES as usize + 2..PREFIX_BYTES as usize + 32;
            for at in PREFIX_BYTES as usize..next.len() - CHECKSUM_BYTES {
                for bit in 0..8 {
                    let mut changed = next.clone();
                    changed[at] ^= 1 << bit;
                    let mut record = decode_in_run(&first).unwrap();
                    let mut successors = Successors::of(&first, &record).unwrap();
                    let is_successor = successors.advance(&changed, &mut record);
                    assert_eq!(is_successor, value.contains(&at), "byte {at}, bit {bit}");
                }
            }
        }
    }
}
