//! A batch of an idempotent producer: its sender's claims, and a table's entry for it.

use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredBatch;
use crate::log::types::Offset;

pub(crate) use crate::log::format::content::BatchContent;

/// Sequences count records, modulo this number, as in Kafka.
pub(crate) const SEQUENCE_MODULUS: u64 = 1 << 31;

/// The epoch that marks an idempotency key in a frame.
pub(crate) const KEY_EPOCH: u16 = u16::MAX;

/// The hash that stands for a producer's id, or for a key.
pub(super) type ProducerId = [u8; 16];

/// A sender's claims about its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) stamp: ProducerStamp,
    /// A next offset that the sender saw before its first attempt.
    pub(crate) not_before: Option<Offset>,
    /// Kafka's rule: a producer that the log has never seen needn't begin at sequence 0.
    pub(crate) may_start_anywhere: bool,
    /// The number that the batch's transaction has in the log; 0 if it belongs to none.
    pub(crate) transaction: u64,
}

impl Claim {
    pub(crate) const fn of(stamp: ProducerStamp) -> Claim {
        Claim { stamp, not_before: None, may_start_anywhere: false, transaction: 0 }
    }
}

/// A producer's batch in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerBatch {
    pub(super) stamp: ProducerStamp,
    pub(super) content: BatchContent,
    pub(super) first_offset: Offset,
}

impl ProducerBatch {
    /// `None` if the batch has no producer.
    pub(super) fn of_stored(batch: &StoredBatch) -> Option<ProducerBatch> {
        let content = BatchContent {
            n_records: batch.summary.n_records as u32,
            checksum: batch.producer_checksum,
        };
        Some(ProducerBatch { stamp: batch.producer?, content, first_offset: batch.offset })
    }

    pub(super) fn next_sequence(&self, epoch: u16) -> u32 {
        let after = u64::from(self.stamp.sequence) + u64::from(self.content.n_records);
        if epoch == self.stamp.epoch { (after % SEQUENCE_MODULUS) as u32 } else { 0 }
    }

    pub(super) fn is_followed_by(&self, stamp: &ProducerStamp) -> bool {
        stamp.epoch >= self.stamp.epoch && stamp.sequence == self.next_sequence(stamp.epoch)
    }
}

/// Finds the batches of producers among consecutive records.
#[derive(Debug, Default)]
pub(super) struct BatchFinder {
    unfinished: Option<ProducerBatch>,
}

impl BatchFinder {
    /// Returns the producer's batch that ends with this record, if one does.
    pub(super) fn push(&mut self, record: &RecordRef<'_>) -> Option<ProducerBatch> {
        if let Some(stamp) = record.producer() {
            let content = BatchContent::default();
            self.unfinished = Some(ProducerBatch { stamp, content, first_offset: record.offset });
        }
        let content = &mut self.unfinished.as_mut()?.content;
        content.add(record.value, record.key, record.record_type, record.headers.iter());
        if record.batch().has_more { None } else { self.unfinished.take() }
    }
}
