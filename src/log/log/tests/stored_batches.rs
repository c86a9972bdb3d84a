//! Logs that mix stored batches and single records, on a simulated disk.
//!
//! - `twins`: every reader gets the same from such a log as from one that has the same records one by one
//! - `damage`: flipped bits, and indexes that are cut
//! - `cache`: how often batches and large blocks are decompressed
//! - `crashes`: kills and power cuts
//! - `runs`: batches that are read into a caller's buffer
//! - `whole_copies`: which batches a copy gets whole, what they count, and which it rejects
//! - `golden`: the bytes
//! - `random_logs`: scans in runs, and copies of packs, on random logs
//! - `mixed`: a random log with every stored form, for the tests of filters
//! - `producer`: encodes and compresses records, without the product's code

mod cache;
mod crashes;
mod damage;
mod golden;
pub(in crate::log) mod mixed;
mod producer;
mod random_logs;
mod runs;
mod twins;
mod whole_copies;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use self::memory_disk::MemoryDisk;
use self::producer::Produced;
use self::random::Random;
use crate::log::for_tests::verify_on;
use crate::log::format::record::NewRecord;
use crate::log::log::producers::BatchContent;
use crate::log::system::simulated::{memory_disk, random};
use crate::log::{
    Appended, BatchCodec, Log, LogConfig, LogError, LogReader, Offset, Origin, ProducerStamp,
    Record, Scan, StorableRecords, Verdict, WriteBuffer,
};

const DIR: &str = "/log";

const FIRST_TIME_MS: u64 = 1_700_000_000_000;

/// A batch as the listener hands it to a log.
struct Sample {
    records: Vec<Record>,
    /// `None` if it is appended record by record.
    compressed: Option<StorableRecords>,
    producer: Option<ProducerStamp>,
}

impl Sample {
    /// Makes a sample of random records. Their timestamps begin near `FIRST_TIME_MS + 100 * number`, and may go back.
    /// With a codec, the sample is a stored batch.
    fn random(
        random: &mut Random,
        number: u64,
        n_records: u64,
        codec: Option<BatchCodec>,
    ) -> Sample {
        loop {
            let records = Vec::from_iter((0..n_records).map(|_| record(random, number, n_records)));
            let stamp = ProducerStamp { id: [number as u8; 16], epoch: 1, sequence: number as u32 };
            let sample = Sample::of(&records, codec, random.happens(50).then_some(stamp));
            if sample.compressed.is_some() == codec.is_some() {
                return sample;
            }
        }
    }

    fn of(
        produced: &[Produced],
        codec: Option<BatchCodec>,
        producer: Option<ProducerStamp>,
    ) -> Sample {
        let records = Vec::from_iter(produced.iter().map(Produced::to_record));
        let compressed = codec.and_then(|codec| {
            let plain = producer::encode(produced);
            let compressed = producer::compress(codec, &plain);
            StorableRecords::check(codec, &compressed, &plain, produced[0].timestamp_ms)
        });
        if let Some(compressed) = &compressed {
            assert_eq!(compressed.content(), BatchContent::of(records.iter().map(borrowed)));
        }
        Sample { records, compressed, producer }
    }

    /// Makes a sample that is an uncompressed batch.
    fn plain(produced: &[Produced], producer: Option<ProducerStamp>) -> Sample {
        let base_ms = produced[0].timestamp_ms;
        let compressed = StorableRecords::check_uncompressed(producer::encode(produced), base_ms);
        assert!(compressed.is_some(), "the records are too few for an uncompressed batch");
        Sample { compressed, ..Sample::of(produced, None, producer) }
    }

    /// Makes an uncompressed batch whose records take about 700 bytes each.
    fn random_plain(random: &mut Random, number: u64, n_records: usize) -> Sample {
        let records = Vec::from_iter((0..n_records).map(|_| record(random, number, 1)));
        let stamp = ProducerStamp { id: [number as u8; 16], epoch: 1, sequence: number as u32 };
        Sample::plain(&records, Some(stamp))
    }

    fn append_to(&self, log: &Log) -> Result<Appended, LogError> {
        self.append_as(log, self.compressed.as_ref())
    }

    fn append_as(
        &self,
        log: &Log,
        compressed: Option<&StorableRecords>,
    ) -> Result<Appended, LogError> {
        let records = self.records.iter().map(borrowed);
        let origin = Origin {
            producer: self.producer,
            transaction: 0,
            keeps_times: true,
            keeps_arrivals: false,
        };
        let mut results = log.append_with(&mut WriteBuffer::default(), |group| {
            match compressed {
                Some(compressed) => group.add_storable(compressed, origin),
                None => group.add(records, None, 0, origin),
            };
        });
        results.remove(0)
    }
}

/// A batch of zstd whose records have these times.
#[cfg(feature = "program")]
pub(crate) fn compressed_batch(times_ms: &[u64]) -> StorableRecords {
    let random = &mut Random::new(1);
    let with_time = |&timestamp_ms| Produced { timestamp_ms, ..record(random, 0, 1) };
    let records = Vec::from_iter(times_ms.iter().map(with_time));
    Sample::of(&records, Some(BatchCodec::Zstd), None).compressed.unwrap()
}

fn borrowed(record: &Record) -> NewRecord<'_> {
    NewRecord {
        key: record.key.as_deref(),
        headers: &record.headers,
        timestamp_us: record.timestamp_us,
        record_type: 0,
        value: &record.value,
    }
}

/// A record whose key, value and headers may be null or empty. Fewer records get longer values.
fn record(random: &mut Random, number: u64, n_records: u64) -> Produced {
    let is_value_null = n_records > 2 && random.happens(10);
    let n_headers = random.within(0..=2) as usize;
    let header = |position| ("h".repeat(position), random.happens(70).then(|| vec![1; position]));
    let headers = (0..n_headers).map(header).collect();
    let padding = "order ".repeat(8 + 100 / n_records as usize);
    let value = format!("{:x}{padding}{:x}", random.number(), random.number());
    Produced {
        value: (!is_value_null).then(|| value.into_bytes()),
        key: random.happens(80).then(|| "k".repeat(random.within(0..=5) as usize).into_bytes()),
        headers,
        timestamp_ms: FIRST_TIME_MS + 100 * number + random.within(0..=150),
    }
}

/// Batches of all codecs and of none, of which some are large enough to stay whole in a pack.
fn samples(random: &mut Random, n_samples: u64) -> Vec<Sample> {
    let sample = |number| {
        let codec = BatchCodec::with_number(random.within(0..=4));
        let n_records = [1, 2, 7, 20, 110][random.within(0..=4) as usize];
        Sample::random(random, number, n_records, codec)
    };
    (0..n_samples).map(sample).collect()
}

fn open(disk: &MemoryDisk, config: LogConfig) -> Result<Log, LogError> {
    Log::open_on(Arc::new(disk.clone()), Path::new(DIR), config)
}

fn reader(disk: &MemoryDisk) -> LogReader {
    LogReader::open_on(Arc::new(disk.clone()), Path::new(DIR)).unwrap()
}

fn verdict(disk: &MemoryDisk) -> Verdict {
    verify_on(Arc::new(disk.clone()), Path::new(DIR), &|_| {}).unwrap().verdict()
}

/// The records of a scan, and the offsets that it has skipped as damaged.
fn drain(mut scan: Scan) -> (Vec<Record>, Vec<Range<Offset>>) {
    let mut records = Vec::new();
    let mut skipped = Vec::new();
    while let Some(record) = scan.next_record() {
        match record {
            Ok(record) => records.push(record.to_record()),
            Err(LogError::Corrupt(_)) => skipped.push(scan.skip_corrupt().unwrap()),
            Err(error) => panic!("{error}"),
        }
    }
    (records, skipped)
}

fn all_records(log: &Log) -> Vec<Record> {
    let (records, skipped) = drain(log.scan(log.lowest_offset()).unwrap());
    assert!(skipped.is_empty(), "{skipped:?} are damaged");
    records
}

/// The expanded frames of the log.
fn all_frames(log: &Log) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut next = log.lowest_offset();
    while next < log.next_offset() {
        let frames = log.read_frames(next..log.next_offset()).unwrap();
        next = frames.next;
        bytes.extend(frames.bytes);
    }
    bytes
}
