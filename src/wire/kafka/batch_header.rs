//! The header of a record batch: where its fields are, how they are read, and how the server writes them for a fetch.

use std::ops::Range;

use bytes::{Buf, BufMut};

use crate::log::{BatchCodec, StoredFrame, extend_checksum};

pub(super) const HEADER_BYTES: usize = 61;

/// The field with the number of bytes that follow it.
pub(super) const LENGTH: Range<usize> = 8..12;

/// The position of the magic byte, which is the same in every format, and of the first byte that the checksum covers.
pub(super) const MAGIC_AT: usize = 16;
pub(super) const CHECKSUMMED_AT: usize = 21;

/// The attributes that hold the number of the codec, which is 0 for none.
pub(super) const CODEC_BITS: i16 = 0x07;

/// The attribute of a batch whose records all have its greatest timestamp, as the time of their append.
pub(super) const APPEND_TIME_BIT: i16 = 0x08;

/// The attributes of a batch that belongs to a transaction, and of one that has a marker in place of records.
pub(super) const TRANSACTIONAL_BIT: i16 = 0x10;
pub(super) const CONTROL_BIT: i16 = 0x20;

/// The header of a batch of format 2, without its length and checksum.
pub(super) struct BatchHeader {
    pub(super) base_offset: u64,
    pub(super) attributes: i16,
    /// The last offset, relative to the first. Compaction leaves both as they were, whichever records it removes.
    pub(super) last_delta: i32,
    /// The timestamp to which those of the records are relative. After compaction this may be the delete horizon.
    pub(super) base_timestamp: i64,
    pub(super) max_timestamp: i64,
    /// This field and the next two are -1 if the producer isn't idempotent.
    pub(super) producer_id: i64,
    pub(super) producer_epoch: i16,
    pub(super) base_sequence: i32,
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
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            count: 0,
        }
    }

    /// Reads the header at the start of `batch`, and checks nothing. Returns `None` if it is cut off.
    #[inline(always)]
    pub(super) fn read(batch: &[u8]) -> Option<BatchHeader> {
        let header = batch.get(..HEADER_BYTES)?;
        let rest = &mut &header[CHECKSUMMED_AT..];
        Some(BatchHeader {
            base_offset: u64::from_be_bytes(*header.first_chunk()?),
            attributes: i16::from_be_bytes(take(rest)?),
            last_delta: i32::from_be_bytes(take(rest)?),
            base_timestamp: i64::from_be_bytes(take(rest)?),
            max_timestamp: i64::from_be_bytes(take(rest)?),
            producer_id: i64::from_be_bytes(take(rest)?),
            producer_epoch: i16::from_be_bytes(take(rest)?),
            base_sequence: i32::from_be_bytes(take(rest)?),
            count: i32::from_be_bytes(take(rest)?),
        })
    }

    /// Whether any of these attributes is set.
    #[inline]
    pub(super) const fn has(&self, attributes: i16) -> bool {
        self.attributes & attributes != 0
    }

    /// Returns `None` if the batch is uncompressed, or its codec is unknown.
    #[inline]
    pub(super) fn codec(&self) -> Option<BatchCodec> {
        BatchCodec::with_number((self.attributes & CODEC_BITS).cast_unsigned().into())
    }

    /// The producer's id and epoch, and the first sequence, if the producer is idempotent.
    #[inline]
    pub(super) fn producer(&self) -> Option<(i64, i16, i32)> {
        (self.producer_id >= 0).then_some((
            self.producer_id,
            self.producer_epoch,
            self.base_sequence,
        ))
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
        header.put_i64(self.producer_id);
        header.put_i16(self.producer_epoch);
        header.put_i32(self.base_sequence);
        header.put_i32(self.count);
    }
}

#[inline(always)]
pub(super) fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    rest.split_off(..N)?.try_into().ok()
}

/// The size of the batch that begins here, according to its length field; `None` if that is negative or cut off.
#[inline]
pub(super) fn declared_bytes(batch: &[u8]) -> Option<usize> {
    Some(LENGTH.end + usize::try_from(batch.get(LENGTH)?.get_i32()).ok()?)
}

/// Verifies the checksum of a whole batch.
#[inline]
pub(super) fn has_valid_checksum(batch: &[u8]) -> bool {
    batch[MAGIC_AT + 1..CHECKSUMMED_AT]
        == extend_checksum(0, &batch[CHECKSUMMED_AT..]).to_be_bytes()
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
    let n_bytes = declared_bytes(batches)?;
    batches.split_off(..n_bytes)
}
