//! Idempotent producers: a batch names who sends it, and its sequence, so that a retry isn't appended twice.
//!
//! `log::producers` has the rules.

use aws_lc_rs::digest::{Context, SHA256};

use crate::log::producers::{Claim, KEY_EPOCH, SEQUENCE_MODULUS};
use crate::log::{Offset, ProducerError, ProducerStamp};

const MAX_ID_BYTES: usize = 255;
const MAX_EPOCH: u16 = i16::MAX as u16;

/// The sender of a batch, and the batch's place among the sender's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub(crate) claim: Claim,
}

impl Producer {
    /// A batch of producer `id` whose first record has this `sequence`. The ids of different subjects never collide.
    ///
    /// # Errors
    /// The id isn't 1 to 255 bytes long, the epoch is over 32767, or the sequence isn't below 2^31.
    pub fn new(
        subject: &str,
        id: &[u8],
        epoch: u64,
        sequence: u64,
    ) -> Result<Producer, ProducerError> {
        let epoch = u16::try_from(epoch).ok().filter(|epoch| *epoch <= MAX_EPOCH);
        let epoch = epoch.ok_or(ProducerError::Invalid("an epoch is at most 32767"))?;
        if sequence >= SEQUENCE_MODULUS {
            return Err(ProducerError::Invalid("a sequence is at most 2147483647, and then 0"));
        }
        let stamp =
            ProducerStamp { id: hash(b'p', subject, id)?, epoch, sequence: sequence as u32 };
        Ok(Producer { claim: Claim::of(stamp) })
    }

    /// An idempotency key: a producer of one batch.
    ///
    /// # Errors
    /// The key isn't 1 to 255 bytes long.
    pub fn key(subject: &str, key: &[u8]) -> Result<Producer, ProducerError> {
        let stamp = ProducerStamp { id: hash(b'k', subject, key)?, epoch: KEY_EPOCH, sequence: 0 };
        Ok(Producer { claim: Claim::of(stamp) })
    }

    /// A number that is the same for every attempt of this producer, and looks random otherwise.
    pub(crate) const fn hash_of_id(&self) -> u32 {
        let [first, second, third, fourth, ..] = self.claim.stamp.id;
        u32::from_le_bytes([first, second, third, fourth])
    }

    /// Names a next offset that the sender saw before its first attempt. With it, a retry is never appended twice,
    /// however late it comes.
    #[must_use]
    pub const fn not_before(self, offset: Option<Offset>) -> Producer {
        Producer { claim: Claim { not_before: offset, ..self.claim } }
    }

    /// Kafka's rule: if the log has never seen this producer, the batch may have any sequence.
    pub(crate) const fn starting_anywhere(self) -> Producer {
        Producer { claim: Claim { may_start_anywhere: true, ..self.claim } }
    }

    /// Makes the batch part of the open transaction that has this number in the batch's log.
    pub(crate) const fn in_transaction(self, number: u64) -> Producer {
        Producer { claim: Claim { transaction: number, ..self.claim } }
    }
}

/// Cryptographic, so that no subject can choose an id that is another's.
fn hash(kind: u8, subject: &str, id: &[u8]) -> Result<[u8; 16], ProducerError> {
    if id.is_empty() || id.len() > MAX_ID_BYTES {
        return Err(ProducerError::Invalid("an id or a key has 1 to 255 bytes"));
    }
    let mut hash = Context::new(&SHA256);
    for part in [&[kind, id.len() as u8], id, subject.as_bytes()] {
        hash.update(part);
    }
    Ok(hash.finish().as_ref().first_chunk().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_and_kinds_have_ids_of_their_own() {
        let ids = [
            Producer::new("a", b"bc", 0, 0),
            Producer::new("ca", b"b", 0, 0),
            Producer::new("b", b"bc", 0, 0),
            Producer::key("a", b"bc"),
        ]
        .map(|producer| producer.expect("valid").claim.stamp.id);
        assert_eq!(std::collections::BTreeSet::from(ids).len(), ids.len());
    }
}
