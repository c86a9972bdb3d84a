//! The header of a record batch: where its fields are, and how the server writes it for a fetch.

use std::ops::Range;

use bytes::{Buf, BufMut};

use crate::log::{StoredFrame, extend_checksum};

pub(super) const HEADER_BYTES: usize = 61;

/// The field with the number of bytes that follow it.
pub(super) const LENGTH: Range<usize> = 8..12;

/// The position of the magic byte, which is the same in every format, and of the first byte that the checksum covers.
pub(super) const MAGIC_AT: usize = 16;
pub(super) const CHECKSUMMED_AT: usize = 21;

/// The attribute of a batch whose records all have its greatest timestamp, as the time of their append.
pub(super) const APPEND_TIME_BIT: i16 = 0x08;

/// The attributes of a batch that belongs to a transaction, and of one that has a marker in place of records.
pub(super) const TRANSACTIONAL_BIT: i16 = 0x10;
pub(super) const CONTROL_BIT: i16 = 0x20;

/// The header of a fetched batch.
pub(super) struct BatchHeader {
    pub(super) base_offset: u64,
    pub(super) attributes: i16,
    pub(super) last_delta: i32,
    /// The timestamp to which those of the records are relative.
    pub(super) base_timestamp: i64,
    pub(super) max_timestamp: i64,
    /// Both the id and the epoch of the producer; -1 for none.
    pub(super) producer: i16,
    pub(super) count: i32,
}

impl BatchHeader {
    /// The header of a batch that has no records yet.
    pub(super) const fn new(base_offset: u64, base_timestamp: i64, attributes: i16) -> BatchHeader {
        BatchHeader {
            base_offset,
            attributes,
            last_delta: 0,
            base_timestamp,
            max_timestamp: i64::MIN,
            producer: -1,
            count: 0,
        }
    }

    /// Counts the next record.
    pub(super) fn add(&mut self, offset: u64, timestamp: i64) {
        self.count += 1;
        self.last_delta = (offset - self.base_offset) as i32;
        self.max_timestamp = self.max_timestamp.max(timestamp);
    }

    /// The complete header under which the records of a stored batch are sent.
    pub(super) fn of_stored(stored: &StoredFrame<'_>) -> [u8; HEADER_BYTES] {
        let summary = &stored.batch.summary;
        let base_timestamp = summary.base_timestamp_ms.cast_signed();
        let attributes = summary.codec.map_or(0, |codec| codec as i16);
        let header = BatchHeader {
            last_delta: summary.n_records as i32 - 1,
            max_timestamp: summary.max_timestamp_ms.cast_signed(),
            count: summary.n_records as i32,
            ..BatchHeader::new(stored.batch.offset.0, base_timestamp, attributes)
        };
        let mut bytes = [0; HEADER_BYTES];
        header.write_fields(&mut bytes);
        let checksum = stored.checksum_after(&bytes[CHECKSUMMED_AT..]);
        set_length_and_checksum(&mut bytes, HEADER_BYTES + stored.compressed.len(), checksum);
        bytes
    }

    /// Writes this header and the checksum into the start of a batch whose records are complete.
    pub(super) fn write_to(&self, batch: &mut [u8]) {
        self.write_fields(batch);
        seal(batch);
    }

    fn write_fields(&self, batch: &mut [u8]) {
        let mut header = &mut batch[..HEADER_BYTES];
        header.put_u64(self.base_offset);
        // Room for the length, no leader epoch, the magic byte, and room for the checksum.
        header.put_slice(&[0, 0, 0, 0, 0xFF, 0xFF, 0xFF, 0xFF, 2, 0, 0, 0, 0]);
        header.put_i16(self.attributes);
        header.put_i32(self.last_delta);
        header.put_i64(self.base_timestamp);
        header.put_i64(self.max_timestamp);
        header.put_i64(self.producer.into());
        header.put_i16(self.producer);
        // No sequence.
        header.put_i32(-1);
        header.put_i32(self.count);
    }
}

/// Sets the length and the checksum of a batch.
pub(super) fn seal(batch: &mut [u8]) {
    let checksum = extend_checksum(0, &batch[CHECKSUMMED_AT..]);
    set_length_and_checksum(batch, batch.len(), checksum);
}

fn set_length_and_checksum(header: &mut [u8], batch_bytes: usize, checksum: u32) {
    header[LENGTH].copy_from_slice(&((batch_bytes - LENGTH.end) as u32).to_be_bytes());
    header[MAGIC_AT + 1..CHECKSUMMED_AT].copy_from_slice(&checksum.to_be_bytes());
}

/// Takes the first of several batches that the server has written.
pub(super) fn take_batch<'a>(batches: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = batches.get(LENGTH)?.get_u32();
    batches.split_off(..LENGTH.end + length as usize)
}
