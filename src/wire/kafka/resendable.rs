//! A producer's compressed records, under a header of the server, for consumers to get without another compression.
//!
//! Invariant: a client decodes such a batch to the same records as one that is built from the log. So only the usual
//! encoding is accepted, and nothing of the producer's header is kept but the codec and the base timestamp.

use super::batch_header::{BatchHeader, HEADER_BYTES};
use super::fetched::Batches;
use super::framing;
use crate::log::{BatchCodec, Offset};

/// The most bytes of records before compression. No response has room for more.
const MAX_PLAIN_BYTES: usize = 4 << 20;

/// Compression makes a few short records longer, but not by more than this.
const MAX_GROWTH_BYTES: usize = 128;

/// One compressed batch in a buffer of its own, which has the exact size.
#[derive(Clone, Debug)]
pub(crate) struct Resendable {
    pub(crate) codec: BatchCodec,
    batch: Batches,
}

impl Resendable {
    /// Copies the records of a batch, if they may be sent again. `plain` is their decompressed form. They still have to
    /// be validated by decoding them.
    pub(super) fn of(
        codec: i16,
        compressed: &[u8],
        plain: &[u8],
        base_timestamp: i64,
    ) -> Option<Resendable> {
        let mut header = BatchHeader::new(0, base_timestamp, codec);
        let codec = BatchCodec::with_number(codec.try_into().ok()?)?;
        if plain.len() > MAX_PLAIN_BYTES
            || compressed.len() > plain.len() + MAX_GROWTH_BYTES
            || !framing::is_usual(codec, compressed, plain.len())
        {
            return None;
        }
        let mut rest = Shortest { rest: plain, content_bytes: 0 };
        while !rest.rest.is_empty() {
            let timestamp = base_timestamp.wrapping_add(rest.record()?);
            header.add(header.count as u64, timestamp);
        }
        let mut bytes = [&[0; HEADER_BYTES], compressed].concat();
        header.write_to(&mut bytes);
        let batch = Batches {
            // A batch that compression has made longer mustn't take a response beyond its limits.
            plain_bytes: bytes.len().max(HEADER_BYTES + plain.len()),
            bytes,
            n_records: header.count as u64,
            content_bytes: rest.content_bytes,
        };
        Some(Resendable { codec, batch })
    }

    pub(crate) const fn memory_bytes(&self) -> usize {
        self.batch.bytes.capacity()
    }

    /// The batch, once its offsets are known. Its checksum doesn't cover the first one.
    pub(crate) fn at(mut self, first_offset: Offset) -> Batches {
        self.batch.bytes[..8].copy_from_slice(&first_offset.0.to_be_bytes());
        self.batch
    }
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
