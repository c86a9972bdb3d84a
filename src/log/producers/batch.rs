//! A batch of an idempotent producer: its sender's claims, and a table's entry for it.

use crate::log::format::checksum;
use crate::log::format::producer::ProducerStamp;
use crate::log::format::record::{NewRecord, RecordRef};
use crate::log::format::reserved_headers::Reserved;
use crate::log::format::stored_batch::StoredBatch;
use crate::log::types::Offset;

/// Sequences count records, modulo this number, as in Kafka.
pub(crate) const SEQUENCE_MODULUS: u64 = 1 << 31;

/// The epoch that marks an idempotency key in a frame.
pub(crate) const KEY_EPOCH: u16 = u16::MAX;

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

/// A batch's fingerprint, which tells a retry from another batch with the same sequence. Timestamps are left out, since
/// the log may set them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(super) n_records: u32,
    pub(super) checksum: u32,
}

impl Content {
    pub(crate) fn of<'a>(records: impl Iterator<Item = NewRecord<'a>>) -> Content {
        let mut content = Content::default();
        for record in records {
            let headers = record.headers.iter().map(|header| (&*header.name, &*header.value));
            content.add(record.value, record.key, record.record_type, headers);
        }
        content
    }

    pub(crate) const fn checksum(self) -> u32 {
        self.checksum
    }

    fn add<'a>(
        &mut self,
        value: &[u8],
        key: Option<&[u8]>,
        record_type: u32,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) {
        self.n_records += 1;
        self.add_part(0, value);
        key.inspect(|key| self.add_part(1, key));
        if record_type != 0 {
            self.add_part(2, &record_type.to_le_bytes());
        }
        for (name, value) in headers.filter(|(name, _)| !Reserved::may_be_dropped(name)) {
            self.add_part(3, name.as_bytes());
            self.add_part(3, value);
        }
    }

    /// Mixes in the kind and the length, so that bytes which move to another part change the checksum.
    fn add_part(&mut self, kind: u32, bytes: &[u8]) {
        let boundary = (bytes.len() as u32) << 2 | kind;
        self.checksum = checksum::extend(self.checksum.rotate_left(1) ^ boundary, bytes);
    }
}

/// A producer's batch in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProducerBatch {
    pub(super) stamp: ProducerStamp,
    pub(super) content: Content,
    pub(super) first_offset: Offset,
}

impl ProducerBatch {
    /// `None` if the batch has no producer.
    pub(super) fn of_stored(batch: &StoredBatch) -> Option<ProducerBatch> {
        let content = Content {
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
            let content = Content::default();
            self.unfinished = Some(ProducerBatch { stamp, content, first_offset: record.offset });
        }
        let content = &mut self.unfinished.as_mut()?.content;
        content.add(record.value, record.key, record.record_type, record.headers.iter());
        self.unfinished.take_if(|_| !record.batch().has_more)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_bytes_in_other_parts_are_other_content() {
        let keyed = |value, key| NewRecord { key: Some(key), ..NewRecord::new(value) };
        let contents = [
            [NewRecord::new(b"ab"), NewRecord::new(b"c")],
            [NewRecord::new(b"a"), NewRecord::new(b"bc")],
            [keyed(b"a", b"b"), NewRecord::new(b"c")],
            [keyed(b"ab", b""), NewRecord::new(b"c")],
            [NewRecord { record_type: 1, ..NewRecord::new(b"ab") }, NewRecord::new(b"c")],
        ]
        .map(|records| Content::of(records.into_iter()));
        for (number, content) in contents.iter().enumerate() {
            assert!(!contents[..number].contains(content), "{number}");
        }
    }
}
