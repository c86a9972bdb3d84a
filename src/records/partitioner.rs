//! Chooses the partition of a record, as Kafka's clients do. The command line, HTTP and the client all use this.

use std::ops::Range;

use crc_fast::CrcAlgorithm;

use super::new_record::TopicRecord;
use crate::log::{CatalogError, LogName, Offset};

/// A [`KeyCheck`] reads this many of the newest records, in each of this many partitions.
const CHECKED_RECORDS: u64 = 8;
const CHECKED_PARTITIONS: usize = 16;

/// The hash function that maps a key to a partition. All producers of a topic have to use the same one, or the records
/// of one key end up in two partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Partitioner {
    /// The default of Java's client, kafka-python and kafkajs.
    #[default]
    Murmur2,
    /// The default of librdkafka, and so of kcat and of Confluent's clients.
    Crc32,
    /// The default of sarama, and so of kaf.
    #[value(alias = "sarama")]
    Fnv1a,
}

impl Partitioner {
    /// All partitioners, in the order of the variants.
    pub(crate) const ALL: [Partitioner; 3] =
        [Partitioner::Murmur2, Partitioner::Crc32, Partitioner::Fnv1a];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Partitioner::Murmur2 => "murmur2",
            Partitioner::Crc32 => "crc32",
            Partitioner::Fnv1a => "fnv1a",
        }
    }

    pub(crate) fn partition_of(self, key: &[u8], n_partitions: u32) -> u32 {
        let hash = match self {
            // Java has no unsigned numbers, so its client clears the sign.
            Partitioner::Murmur2 => murmur2(key) & 0x7FFF_FFFF,
            Partitioner::Crc32 => crc_fast::checksum(CrcAlgorithm::Crc32IsoHdlc, key) as u32,
            // sarama takes the hash as a signed number, and negates a negative remainder.
            Partitioner::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        };
        hash % n_partitions
    }
}

/// FNV-1a of 32 bits.
fn fnv1a(bytes: &[u8]) -> u32 {
    const OFFSET_BASIS: u32 = 0x811C_9DC5;
    const PRIME: u32 = 0x0100_0193;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(PRIME))
}

/// MurmurHash2 of 32 bits, with the seed that Kafka uses.
fn murmur2(bytes: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_B28C;
    const FACTOR: u32 = 0x5BD1_E995;
    let (words, rest) = bytes.as_chunks::<4>();
    let mut hash = SEED ^ bytes.len() as u32;
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ (word >> 24)).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let word = rest.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(FACTOR);
    hash ^ (hash >> 15)
}

/// The value of `--partition`, which overrides the partitions that records name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartitionChoice {
    /// All records go to this partition.
    Number(u32),
    /// The key decides, even for a record that names a partition.
    Key,
}

impl PartitionChoice {
    pub(crate) fn parse(text: &str) -> Result<PartitionChoice, String> {
        if text == "key" {
            return Ok(PartitionChoice::Key);
        }
        let number = text.parse().map(PartitionChoice::Number);
        number.map_err(|_| format!("`{text}` is neither the number of a partition nor `key`"))
    }

    pub(crate) fn apply_to(self, record: &mut TopicRecord) {
        record.partition = match self {
            PartitionChoice::Number(partition) => Some(partition),
            PartitionChoice::Key => None,
        };
    }
}

/// Assigns records to the partitions of one topic.
#[derive(Clone, Debug)]
pub(crate) struct Router {
    pub(crate) topic: LogName,
    /// At least 1. Logs behind a missing partition don't count, since Kafka's clients don't see them.
    pub(crate) n_partitions: u32,
    pub(crate) partitioner: Partitioner,
    /// Selects the partition of the records without a key. It starts at random, and is advanced for each batch.
    pub(crate) batch_number: u32,
}

impl Router {
    pub(crate) fn new(
        topic: &LogName,
        n_partitions: usize,
        partitioner: Partitioner,
    ) -> Result<Router, CatalogError> {
        if n_partitions == 0 {
            return Err(CatalogError::TopicHasHole { name: topic.to_string(), partition: 0 });
        }
        let n_partitions = n_partitions as u32;
        let batch_number = fastrand::u32(..);
        Ok(Router { topic: topic.clone(), n_partitions, partitioner, batch_number })
    }

    /// The partition that the record names; or else that of its key; or else that of the current batch.
    pub(crate) fn partition_of(&self, record: &TopicRecord) -> Result<u32, CatalogError> {
        match (record.partition, &record.record.key) {
            (Some(partition), _) => self.check_exists(partition).map(|()| partition),
            (None, Some(key)) => Ok(self.partitioner.partition_of(key, self.n_partitions)),
            (None, None) => Ok(self.batch_number % self.n_partitions),
        }
    }

    pub(crate) fn check_exists(&self, partition: u32) -> Result<(), CatalogError> {
        if partition < self.n_partitions {
            return Ok(());
        }
        let name = self.topic.to_string();
        Err(CatalogError::NoSuchPartition { name, partition, n_partitions: self.n_partitions })
    }

    /// Sends the next records without a key to the next partition.
    pub(crate) const fn start_next_batch(&mut self) {
        self.batch_number = self.batch_number.wrapping_add(1);
    }
}

/// Finds out whether a topic's producers use another partitioner. The caller reads the records, since a directory, a
/// server and a client each do that in their own way.
///
/// The check fails if another partitioner explains the place of every key that was read, and the router's doesn't.
/// Keys that fit none, as in a topic that has grown, are only worth a warning.
pub(crate) struct KeyCheck<'a> {
    router: &'a Router,
    n_partitions_read: usize,
    n_keys: u64,
    /// How many of the keys are where each partitioner puts them, in the order of [`Partitioner::ALL`].
    n_fitting: [u64; Partitioner::ALL.len()],
}

impl<'a> KeyCheck<'a> {
    pub(crate) const fn new(router: &'a Router) -> KeyCheck<'a> {
        KeyCheck { router, n_partitions_read: 0, n_keys: 0, n_fitting: [0; Partitioner::ALL.len()] }
    }

    const fn n_misplaced(&self, partitioner: Partitioner) -> u64 {
        self.n_keys - self.n_fitting[partitioner as usize]
    }

    /// Whether further partitions need not be read. In a topic that fits the router, that is usually so after one.
    pub(crate) fn is_done(&self) -> bool {
        let fitting = Partitioner::ALL.into_iter().filter(|it| self.n_misplaced(*it) == 0);
        self.router.n_partitions == 1
            || (self.n_keys >= CHECKED_RECORDS && fitting.eq([self.router.partitioner]))
            || self.n_partitions_read == CHECKED_PARTITIONS
    }

    /// The offsets to read in a partition that has `offsets`. `None` if it is empty.
    pub(crate) fn offsets_to_read(&mut self, offsets: Range<Offset>) -> Option<Range<Offset>> {
        let start = Offset(offsets.end.0.saturating_sub(CHECKED_RECORDS)).max(offsets.start);
        self.n_partitions_read += usize::from(start < offsets.end);
        (start < offsets.end).then_some(start..offsets.end)
    }

    /// Notes the key of a record. An empty one doesn't count, because librdkafka sends it to a random partition.
    pub(crate) fn note(&mut self, partition: u32, key: Option<&[u8]>) {
        let Some(key) = key.filter(|key| !key.is_empty()) else { return };
        self.n_keys += 1;
        for (partitioner, n_fitting) in Partitioner::ALL.into_iter().zip(&mut self.n_fitting) {
            *n_fitting +=
                u64::from(partitioner.partition_of(key, self.router.n_partitions) == partition);
        }
    }

    /// Fails if only another partitioner fits all keys. Returns a warning if most keys contradict the router's.
    pub(crate) fn finish(self) -> Result<Option<String>, CatalogError> {
        let own = self.router.partitioner;
        let name = &self.router.topic;
        let best =
            Partitioner::ALL.into_iter().min_by_key(|it| self.n_misplaced(*it)).unwrap_or(own);
        if self.n_misplaced(own) > 0 && self.n_misplaced(best) == 0 {
            return Err(CatalogError::PartitionerMismatch {
                name: name.to_string(),
                fits: best.name(),
            });
        }
        if 2 * self.n_misplaced(own) <= self.n_keys {
            return Ok(None);
        }
        let cause = if 2 * self.n_misplaced(best) < self.n_keys {
            format!("most of them fit the partitioner {}", best.name())
        } else {
            "the topic has grown, or its producers choose partitions in another way".to_owned()
        };
        Ok(Some(format!(
            "most of the newest keys of topic {name} aren't in the partitions that {} chooses, so a new value or a \
             delete marker may miss its key: {cause}",
            own.name()
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn router(n_partitions: usize, partitioner: Partitioner) -> Router {
        Router::new(&LogName::new("t").expect("a name"), n_partitions, partitioner).expect("some")
    }

    /// The hashes are those that Kafka's own tests expect of Java's client.
    #[test]
    fn murmur2_is_that_of_kafka() {
        for (key, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), hash, "{key}");
        }
    }

    #[test]
    fn the_key_check_fails_only_if_all_keys_fit_another_partitioner() {
        let check = |place: &dyn Fn(&[u8]) -> u32| {
            let router = router(6, Partitioner::Murmur2);
            let mut check = KeyCheck::new(&router);
            for key in (0..20).map(|number| format!("key-{number}")) {
                check.note(place(key.as_bytes()), Some(key.as_bytes()));
            }
            check.note(5, Some(b""));
            check.finish()
        };
        assert_eq!(check(&|key| Partitioner::Murmur2.partition_of(key, 6)), Ok(None));
        let grown = check(&|key| Partitioner::Crc32.partition_of(key, 1));
        assert!(matches!(grown, Ok(Some(warning)) if warning.contains("has grown")));
        let mismatch = CatalogError::PartitionerMismatch { name: "t".into(), fits: "crc32" };
        assert_eq!(check(&|key| Partitioner::Crc32.partition_of(key, 6)), Err(mismatch));
    }

    #[test]
    fn records_without_a_key_go_to_each_partition_in_turn() {
        let mut router = Router { batch_number: 7, ..router(3, Partitioner::Murmur2) };
        let mut next = || {
            router.start_next_batch();
            router.partition_of(&TopicRecord::default())
        };
        assert_eq!([next(), next(), next()], [Ok(2), Ok(0), Ok(1)]);
    }
}
