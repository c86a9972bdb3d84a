//! Expands a stored batch to the frames of its records.
//!
//! 1. The records are decompressed, to exactly the length that the frame names.
//! 2. Each record gets the next offset. The first has the frame's timestamp, and each later one the greater of its
//!    predecessor's and its own. A record whose own time is thereby lost keeps it in a reserved header.
//! 3. All records but the last say that more follow, and only the first names the producer.
//!
//! Invariant: these rules never change, because the tags that clients keep depend on them.

use std::borrow::Cow;

use super::kafka_records::KafkaRecords;
use super::sections::SectionWriter;
use super::{BatchSummary, EXPECTED_GROWTH_BYTES, MAX_EXPANDED_BYTES, StoredBatch, StoredFrame};
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::frame::{self, BatchFields, MAX_OVERHEAD_BYTES, Stamp};
use crate::log::format::kafka_fields::{MALFORMED, Parsed};
use crate::log::format::reserved_headers::MAX_CREATED_BYTES;
use crate::log::format::{batch_decoders, compression};
use crate::log::types::CorruptReason;

const UNDECODABLE: CorruptReason = CorruptReason::Malformed("a batch that can't be decompressed");
pub(in crate::log) const MISMATCH: CorruptReason =
    CorruptReason::Malformed("a batch whose records aren't those that its frame describes");

/// The frames of the records of a stored batch.
#[derive(Debug)]
pub(in crate::log) struct Expansion {
    /// All frames, back to back.
    pub(in crate::log) frames: Vec<u8>,
}

impl StoredFrame<'_> {
    /// Decompresses the records, and encodes a frame for each.
    pub(in crate::log) fn expand(&self) -> Result<Expansion, CorruptReason> {
        let summary = &self.batch.summary;
        let plain = &*decompress(summary, self.compressed)?;
        let n_records = summary.n_records as usize;
        let mut frames = Vec::with_capacity(plain.len() + n_records * EXPECTED_GROWTH_BYTES);
        let mut records = KafkaRecords::new(plain, summary.base_timestamp_ms);
        let mut sections = SectionWriter::default();
        for _ in 0..summary.n_records {
            expand_next(&self.batch, &mut records, &mut frames).map_err(|_| MISMATCH)?;
            if frames.len() as u64 > MAX_EXPANDED_BYTES {
                return Err(MISMATCH);
            }
            if summary.codec.is_none() {
                sections.note(plain, records.place());
            }
        }

        let is_as_described = records.is_at_end()
            && records.content_bytes == summary.content_bytes
            && records.max_timestamp_ms == summary.max_timestamp_ms
            && sections.table == self.sections.table;
        if is_as_described { Ok(Expansion { frames }) } else { Err(MISMATCH) }
    }
}

/// The most bytes of the frame to which a record with this much content expands.
pub(super) const fn max_frame_bytes(content_bytes: u64) -> u64 {
    content_bytes + MAX_CREATED_BYTES + MAX_OVERHEAD_BYTES
}

/// Reads the next record of a batch, and appends its frame.
#[inline]
pub(super) fn expand_next(
    batch: &StoredBatch,
    records: &mut KafkaRecords<'_>,
    frames: &mut Vec<u8>,
) -> Parsed<()> {
    let number = records.n_records;
    let before_us = batch.timestamp_us.max(records.max_timestamp_ms.saturating_mul(1000));
    let record = records.next_record()?;
    let own_us = record.timestamp_us.unwrap_or(0);
    if number == 0 && own_us > before_us {
        return Err(MALFORMED);
    }
    let timestamp_us = before_us.max(own_us);
    let has_more = number + 1 < batch.summary.n_records;
    let stamp = Stamp {
        offset: batch.offset.plus(number),
        term: batch.term,
        timestamp_us: Some(timestamp_us),
        unsynced: batch.unsynced.saturating_add(number as u32),
        batch: BatchFields { has_more, raft_index: batch.raft_index },
        producer: if number == 0 { batch.producer } else { None },
        transaction: batch.transaction,
        created_ms: record.displaced_ms(timestamp_us),
    };
    frame::encode(frames, &record, &stamp);
    Ok(())
}

pub(super) fn decompress<'a>(
    summary: &BatchSummary,
    compressed: &'a [u8],
) -> Result<Cow<'a, [u8]>, CorruptReason> {
    let Some(codec) = summary.codec else { return Ok(Cow::Borrowed(compressed)) };
    let mut plain = Vec::new();
    match batch_decoders::decompress(codec, compressed, summary.plain_bytes, &mut plain) {
        Ok(()) if plain.len() == summary.plain_bytes => Ok(Cow::Owned(plain)),
        // The C library has decoded the batch before it was stored. If only this build's decoder fails, the batch must
        // not look like damage, which a repair would discard.
        _ if codec == BatchCodec::Zstd && !compression::CAN_COMPRESS => Err(CorruptReason::Newer),
        _ => Err(UNDECODABLE),
    }
}
