//! The file `kafka-source`: which Kafka cluster a backup copies, and how far each copy has come.
//! `docs/internals/format-kafka-backup.md` specifies its bytes.

use std::collections::BTreeMap;

use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MessageReader};
use crate::log::types::{LogError, LogId, Offset};

/// The content of the file `kafka-source`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KafkaSource {
    /// Empty if the cluster doesn't tell its id.
    pub(crate) cluster_id: String,
    /// The logs that are copies of the cluster's partitions.
    pub(crate) logs: BTreeMap<LogId, PartitionProgress>,
}

/// What a backup has to know about the copy of a partition, beyond its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionProgress {
    /// No run has copied beyond this offset. If the log is longer, something else has appended to it.
    pub(crate) max_end: Offset,
    /// The copy has every delete marker that Kafka had at this time, unless it has no older value of the marker's key.
    pub(crate) complete_us: u64,
    /// Whether the copy has ever reached the end of its partition.
    pub(crate) has_reached_end: bool,
    /// From when on Kafka may purge newer markers, by the topic's settings at `complete_us`. `None` if it wasn't
    /// compacted then. Raising `delete.retention.ms` later doesn't bring purged markers back.
    pub(crate) expires_us: Option<u64>,
}

impl KafkaSource {
    pub(super) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::KafkaSource, |message| {
            message.bytes(3, self.cluster_id.as_bytes());
            message.repeated(4, &self.logs, |message, (id, progress)| {
                message.fixed_64(1, id.0);
                message.number(2, progress.max_end.0);
                message.fixed_64(3, progress.complete_us);
                message.number(4, progress.has_reached_end.into());
                message.optional_number(5, progress.expires_us);
            });
        })
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<KafkaSource, DecodeError> {
        item::decode_single(FileKind::KafkaSource, bytes, |message| {
            Ok(KafkaSource {
                cluster_id: message.text(3)?.to_owned(),
                logs: message.repeated(4, read_log)?.into_iter().collect(),
            })
        })
    }
}

fn read_log(message: &mut MessageReader<'_>) -> Result<(LogId, PartitionProgress), DecodeError> {
    let id = LogId(message.fixed_64(1)?);
    let max_end = Offset(message.number(2)?);
    let complete_us = message.fixed_64(3)?;
    let has_reached_end = message.flag(4)?;
    let expires_us = message.optional_number(5)?;
    Ok((id, PartitionProgress { max_end, complete_us, has_reached_end, expires_us }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_these_bytes_and_any_flipped_bit_is_damage() {
        let progress = PartitionProgress {
            max_end: Offset(300),
            complete_us: 5,
            has_reached_end: true,
            expires_us: Some(9),
        };
        let source =
            KafkaSource { cluster_id: "k1".to_owned(), logs: [(LogId(7), progress)].into() };
        let bytes = source.encode().unwrap();
        let message = b"\x08\x01\x10\x0a\x1a\x02k1\x22\x19\x09\x07\0\0\0\0\0\0\0\x10\xac\x02\
            \x19\x05\0\0\0\0\0\0\0\x20\x01\x28\x09";
        assert_eq!(item::split(&bytes), Some((&message[..], &[][..])));
        assert_eq!(KafkaSource::decode(&bytes), Ok(source));
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(matches!(KafkaSource::decode(&damaged), Err(DecodeError::Damage(_))), "{bit}");
        }
    }
}
