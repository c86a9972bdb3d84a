//! Decides whether a producer's compressed records may be stored as they are, for consumers to get without another
//! compression.
//!
//! Invariant: a client decodes such a batch to the same records as one that is built from the log. So only the usual
//! encoding is accepted, and nothing of the producer's header is kept but the codec and the base timestamp.

use super::framing;
use crate::log::{BatchCodec, BatchSummary, CompressedRecords};

/// Copies the compressed records of a batch, if they may be stored. `plain` is their decompressed form. They still have
/// to be validated by decoding them.
pub(super) fn storable(
    codec: BatchCodec,
    compressed: &[u8],
    plain: &[u8],
    base_timestamp: i64,
) -> Option<CompressedRecords> {
    if !framing::is_usual(codec, compressed, plain.len()) {
        return None;
    }
    let base_timestamp_ms = u64::try_from(base_timestamp).ok()?;
    let mut records = Shortest { rest: plain, content_bytes: 0 };
    let first_timestamp_ms = base_timestamp_ms.checked_add_signed(records.record()?)?;
    let mut max_timestamp_ms = first_timestamp_ms;
    let mut n_records = 1;
    while !records.rest.is_empty() {
        max_timestamp_ms =
            max_timestamp_ms.max(base_timestamp_ms.checked_add_signed(records.record()?)?);
        n_records += 1;
    }
    let summary = BatchSummary {
        codec,
        n_records,
        base_timestamp_ms,
        max_timestamp_ms,
        plain_bytes: plain.len(),
        compressed_bytes: compressed.len(),
        content_bytes: records.content_bytes,
    };
    CompressedRecords::new(summary, first_timestamp_ms, compressed)
}

/// Skips records, but only those without attributes whose numbers all have their shortest encoding. Clients limit the
/// length of a varint, and the log keeps no attributes.
struct Shortest<'a> {
    rest: &'a [u8],
    /// The bytes of the keys, values and headers so far.
    content_bytes: u64,
}

impl Shortest<'_> {
    /// Skips a record, and returns the delta of its timestamp.
    fn record(&mut self) -> Option<i64> {
        let _length = self.varint()?;
        self.rest = self.rest.strip_prefix(&[0])?;
        let timestamp_delta = self.varint()?;
        let _offset_delta = self.varint()?;
        self.bytes()?;
        self.bytes()?;
        for _header in 0..self.varint()? {
            self.bytes()?;
            self.bytes()?;
        }
        Some(timestamp_delta)
    }

    fn bytes(&mut self) -> Option<()> {
        let length = self.varint()?.max(0).cast_unsigned();
        self.rest = self.rest.get(usize::try_from(length).ok()?..)?;
        self.content_bytes += length;
        Some(())
    }

    fn varint(&mut self) -> Option<i64> {
        let mut number = 0_u64;
        let mut shift = 0;
        loop {
            let byte = *self.rest.split_off_first()?;
            if (shift > 0 && byte == 0) || (shift == 63 && byte > 1) {
                return None;
            }
            number |= u64::from(byte & 0x7F) << shift;
            if byte < 0x80 {
                return Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
            }
            shift += 7;
        }
    }
}
