//! The file `kafka-source`: which Kafka cluster a backup copies, and how far each copy has come.
//! The file `logs/final-ends` has their ends after `--final`. `docs/internals/format-kafka-backup.md` specifies both.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::BackupDir;
use super::as_of::AsOf;
use super::source_starts::{read_notes, write_notes};
use crate::log::catalog::codec::repeated;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader};
use crate::log::system::dir::KAFKA_SOURCE_FILE;
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId, LogName, Offset};

const FINAL_ENDS_FILE: &str = "final-ends";

/// The end of each log whose last run had `--final`, and has succeeded.
type FinalEnds = BTreeMap<LogId, Offset>;

/// The content of the file `kafka-source`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KafkaSource {
    /// Empty if the cluster doesn't tell its id.
    pub(crate) cluster_id: String,
    /// The logs that are copies of the cluster's partitions.
    pub(crate) logs: BTreeMap<LogId, Progress>,
}

/// What a backup has to know about the copy of a partition, beyond its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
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
    fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::KafkaSource, |message| {
            message.bytes(3, self.cluster_id.as_bytes());
            for (id, progress) in &self.logs {
                message.message(4, |message| {
                    message.fixed_64(1, id.0);
                    message.number(2, progress.max_end.0);
                    message.fixed_64(3, progress.complete_us);
                    message.number(4, progress.has_reached_end.into());
                    message.optional_number(5, progress.expires_us);
                });
            }
        })
    }

    fn decode(bytes: &[u8]) -> Result<KafkaSource, DecodeError> {
        let Some((message, [])) = item::split(bytes) else {
            return Err(DecodeError::Damage("its checksum is wrong"));
        };
        item::decode(FileKind::KafkaSource, message, |message| {
            let cluster_id = str::from_utf8(message.bytes(3)?.ok_or(MALFORMED)?);
            let cluster_id = cluster_id.map_err(|_| MALFORMED)?.to_owned();
            Ok(KafkaSource {
                cluster_id,
                logs: repeated(message, 4, read_log)?.into_iter().collect(),
            })
        })
    }
}

fn read_log(message: &mut MessageReader<'_>) -> Result<(LogId, Progress), DecodeError> {
    let id = LogId(message.fixed_64(1)?);
    let max_end = Offset(message.number(2)?);
    let complete_us = message.fixed_64(3)?;
    let has_reached_end = message.flag(4)?;
    let expires_us = message.optional_number(5)?;
    Ok((id, Progress { max_end, complete_us, has_reached_end, expires_us }))
}

impl CatalogReader {
    pub(crate) fn is_of_kafka(&self) -> bool {
        self.file.folder.is_of_kafka()
    }

    /// The topics of which this directory is the final copy from Kafka, and so lacks no record. The ends are compared,
    /// because version 0.1.9 continues a copy without removing its notes.
    pub(crate) fn final_topics(&self) -> Result<BTreeSet<LogName>, LogError> {
        if !self.is_of_kafka() || !self.is_unserved_backup() {
            return Ok(BTreeSet::new());
        }
        let ends = self.final_ends()?;
        let catalog = self.load()?;
        let mut topics = catalog.topic_names();
        for log in catalog.logs().filter(|log| !log.name.is_default()) {
            let ends_at = |end: &Offset| self.read(log).is_ok_and(|it| it.append_offset() == *end);
            if !ends.get(&log.id).is_some_and(ends_at) {
                topics.remove(&log.name.topic_name());
            }
        }
        Ok(topics)
    }

    /// A damaged line is skipped, so that its log isn't final.
    fn final_ends(&self) -> Result<FinalEnds, LogError> {
        let parse_line = |line: &str| -> Option<(LogId, Offset)> {
            let mut words = line.split(' ');
            Some((LogId::parse(words.next()?)?, words.next()?.parse().ok()?))
        };
        Ok(read_notes(&self.file.folder, FINAL_ENDS_FILE)?.lines().filter_map(parse_line).collect())
    }
}

impl BackupDir {
    pub(crate) fn final_topics(&self) -> Result<BTreeSet<LogName>, LogError> {
        self.logs.catalog().final_topics()
    }

    /// Marks the directory as a copy, before a run changes it.
    pub(crate) fn mark_kafka_copy(&self) -> Result<(), LogError> {
        if self.as_of().is_none() {
            self.put_as_of(&AsOf::default())?;
        }
        self.logs.catalog().file.folder.forget_served()
    }

    /// Forgets that the topics which a run `covers` were final, before that run changes them.
    pub(crate) fn forget_final(&self, covers: &dyn Fn(&LogName) -> bool) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        let old = reader.final_ends()?;
        let catalog = reader.load()?;
        let others = catalog.logs().filter(|log| !covers(&log.name.topic_name()));
        let kept =
            FinalEnds::from_iter(others.filter_map(|log| Some((log.id, *old.get(&log.id)?))));
        if kept == old { Ok(()) } else { self.put_final_ends(&kept) }
    }

    /// Notes that the topics which a run `covers` are final. Once all are, the directory ceases to be a copy.
    pub(crate) fn finish_kafka_move(
        &self,
        covers: &dyn Fn(&LogName) -> bool,
    ) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        let catalog = reader.load()?;
        let mut ends = reader.final_ends()?;
        for log in catalog.logs() {
            if !log.name.is_default() && covers(&log.name.topic_name()) {
                ends.insert(log.id, reader.read(log)?.append_offset());
            }
        }
        self.put_final_ends(&ends)?;

        if reader.final_topics()? == catalog.topic_names() {
            reader.file.folder.remove_copy_time()?;
        }
        Ok(())
    }

    fn put_final_ends(&self, ends: &FinalEnds) -> Result<(), LogError> {
        let lines = ends.iter().map(|(id, end)| format!("{id} {end}\n"));
        write_notes(&self.logs.catalog().file.folder, FINAL_ENDS_FILE, lines)
    }

    /// `None` unless this is a backup of Kafka.
    pub(crate) fn kafka_source(&self) -> Result<Option<KafkaSource>, LogError> {
        let dir = self.default.dir();
        let path = dir.path.join(KAFKA_SOURCE_FILE);
        let file = match dir.open_file(&path, Access::Read) {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        let failed = |error| LogError::io("read", &path, error);
        let mut bytes = vec![0; file.len().map_err(failed)?.min(item::MAX_BYTES as u64) as usize];
        fs::read_full(&*file, &mut bytes, 0).map_err(failed)?;
        // A killed run may have renamed the file without syncing its name.
        dir.sync()?;
        match KafkaSource::decode(&bytes) {
            Ok(source) => Ok(Some(source)),
            Err(DecodeError::Newer) => Err(LogError::NewerFormat { path }),
            Err(DecodeError::Damage(reason)) => Err(failed(io::Error::other(format!(
                "it is damaged ({reason}), so this backup can be restored or promoted, but not continued"
            )))),
        }
    }

    /// Replaces the file durably.
    pub(crate) fn save_kafka_source(&self, source: &KafkaSource) -> Result<(), LogError> {
        let dir = self.default.dir();
        let bytes = source.encode()?;
        let path = dir.path.join(KAFKA_SOURCE_FILE);
        dir.replace_file(&path, |file| fs::write_full(&**file, &bytes, 0)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_has_these_bytes_and_any_flipped_bit_is_damage() {
        let progress = Progress {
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
