//! Expands a stored batch to the frames of its records.
//!
//! 1. The records are decompressed, to exactly the length that the frame names.
//! 2. Each record gets the next offset. The first has the frame's timestamp, and each later one the greater of its
//!    predecessor's and its own. A record whose own time is thereby lost keeps it in a reserved header.
//! 3. All records but the last say that more follow, and only the first names the producer.
//!
//! Invariant: these rules never change, because the tags that clients keep depend on them.

use super::kafka_records::KafkaRecords;
use super::{BatchSummary, MAX_EXPANDED_BYTES, StoredBatch, StoredFrame};
use crate::log::format::batch_codec::BatchCodec;
use crate::log::format::frame::{self, BatchFields, Stamp};
use crate::log::format::kafka_fields::{MALFORMED, Parsed};
use crate::log::format::{batch_decoders, compression};
use crate::log::types::CorruptReason;

const UNDECODABLE: CorruptReason = CorruptReason::Malformed("a batch that can't be decompressed");
const MISMATCH: CorruptReason =
    CorruptReason::Malformed("a batch whose records aren't those that its frame describes");

/// About how much longer a record's frame is than its encoding in Kafka's batch.
const EXPECTED_GROWTH_BYTES: usize = 40;

/// The frames of the records of a stored batch.
#[derive(Debug)]
pub(in crate::log) struct Expansion {
    /// All frames, back to back.
    pub(in crate::log) frames: Vec<u8>,
}

impl Expansion {
    pub(super) fn of(stored: &StoredFrame<'_>) -> Result<Expansion, CorruptReason> {
        let plain = decompress(&stored.batch.summary, stored.compressed)?;
        Expansion::of_plain(&stored.batch, &plain).map_err(|_| MISMATCH)
    }

    fn of_plain(batch: &StoredBatch, plain: &[u8]) -> Parsed<Expansion> {
        let summary = &batch.summary;
        let n_records = summary.n_records as usize;
        let mut frames = Vec::with_capacity(plain.len() + n_records * EXPECTED_GROWTH_BYTES);
        let mut records = KafkaRecords::new(plain, summary.base_timestamp_ms);
        let mut timestamp_us = batch.timestamp_us;
        for number in 0..summary.n_records {
            let record = records.next_record()?;
            let own_us = record.timestamp_us.unwrap_or(0);
            if number == 0 && own_us > timestamp_us {
                return Err(MALFORMED);
            }
            timestamp_us = timestamp_us.max(own_us);
            let has_more = number + 1 < summary.n_records;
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
            frame::encode(&mut frames, &record, &stamp);
            if frames.len() as u64 > MAX_EXPANDED_BYTES {
                return Err(MALFORMED);
            }
        }
        let is_as_described = records.is_at_end()
            && records.content_bytes == summary.content_bytes
            && records.max_timestamp_ms == summary.max_timestamp_ms;
        if is_as_described { Ok(Expansion { frames }) } else { Err(MALFORMED) }
    }
}

pub(super) fn decompress(
    summary: &BatchSummary,
    compressed: &[u8],
) -> Result<Vec<u8>, CorruptReason> {
    let mut plain = Vec::new();
    match batch_decoders::decompress(summary.codec, compressed, summary.plain_bytes, &mut plain) {
        Ok(()) if plain.len() == summary.plain_bytes => Ok(plain),
        // The C library has decoded the batch before it was stored. If only this build's decoder fails, the batch must
        // not look like damage, which a repair would discard.
        _ if summary.codec == BatchCodec::Zstd && !compression::CAN_COMPRESS => {
            Err(CorruptReason::Newer)
        }
        _ => Err(UNDECODABLE),
    }
}
