//! Idempotent producers: a batch names who sends it, and its sequence, so that a retry isn't appended twice.
//!
//! `table` has the rules, and `rebuild` reads the state that they need from the log's newest frames.

pub(super) mod rebuild;
pub(super) mod table;

use aws_lc_rs::digest::{Context, SHA256};

use crate::log::{Offset, ProducerError, ProducerStamp, Reserved, extend_checksum};

/// Sequences count records, modulo this number, as in Kafka.
pub(crate) const SEQUENCE_MODULUS: u64 = 1 << 31;

const MAX_ID_BYTES: usize = 255;
const MAX_EPOCH: u16 = i16::MAX as u16;

/// The epoch that marks an idempotency key in a frame.
const KEY_EPOCH: u16 = u16::MAX;

/// The sender of a batch, and the batch's place among the sender's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub(crate) stamp: ProducerStamp,
    pub(crate) not_before: Option<Offset>,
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
        Ok(Producer { stamp, not_before: None })
    }

    /// An idempotency key: a producer of one batch.
    ///
    /// # Errors
    /// The key isn't 1 to 255 bytes long.
    pub fn key(subject: &str, key: &[u8]) -> Result<Producer, ProducerError> {
        let stamp = ProducerStamp { id: hash(b'k', subject, key)?, epoch: KEY_EPOCH, sequence: 0 };
        Ok(Producer { stamp, not_before: None })
    }

    /// Whether this is an idempotency key.
    pub(crate) const fn is_key(&self) -> bool {
        self.stamp.epoch == KEY_EPOCH
    }

    /// Names a next offset that the sender saw before its first attempt. With it, a retry is never appended twice,
    /// however late it comes.
    #[must_use]
    pub const fn not_before(self, offset: Option<Offset>) -> Producer {
        Producer { not_before: offset, ..self }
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

/// A batch's fingerprint, which tells a retry from another batch with the same sequence. Timestamps are left out, since
/// the log may set them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Content {
    n_records: u32,
    checksum: u32,
}

impl Content {
    pub(crate) fn of(records: &[super::NewRecord]) -> Content {
        let mut content = Content::default();
        for record in records {
            let headers = record.headers.iter().map(|header| (&*header.name, &*header.value));
            content.add(&record.value, record.key.as_deref(), record.record_type, headers);
        }
        content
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
        self.checksum = extend_checksum(self.checksum.rotate_left(1) ^ boundary, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::NewRecord;

    #[test]
    fn the_same_bytes_in_other_parts_are_other_content() {
        let keyed =
            |value, key: &'static str| NewRecord { key: Some(key.into()), ..NewRecord::new(value) };
        let contents = [
            vec![NewRecord::new("ab"), NewRecord::new("c")],
            vec![NewRecord::new("a"), NewRecord::new("bc")],
            vec![keyed("a", "b"), NewRecord::new("c")],
            vec![keyed("ab", ""), NewRecord::new("c")],
            vec![NewRecord { record_type: 1, ..NewRecord::new("ab") }, NewRecord::new("c")],
        ]
        .map(|records| Content::of(&records));
        for (number, content) in contents.iter().enumerate() {
            assert!(!contents[..number].contains(content), "{number}");
        }
    }

    #[test]
    fn subjects_and_kinds_have_ids_of_their_own() {
        let ids = [
            Producer::new("a", b"bc", 0, 0),
            Producer::new("ca", b"b", 0, 0),
            Producer::new("b", b"bc", 0, 0),
            Producer::key("a", b"bc"),
        ]
        .map(|producer| producer.expect("valid").stamp.id);
        assert_eq!(std::collections::BTreeSet::from(ids).len(), ids.len());
    }
}
