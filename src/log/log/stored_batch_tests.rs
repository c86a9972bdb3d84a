//! Logs that mix stored batches and single records, on a simulated disk.
//!
//! - `twins`: every reader gets the same from such a log as from one that has the same records one by one
//! - `damage`: flipped bits, and indexes that are cut
//! - `crashes`: kills and power cuts
//! - `golden`: the bytes

#![allow(clippy::duplicate_mod, reason = "the disk is shared with the tests of a node")]

mod crashes;
mod damage;
#[path = "../../../tests/support/disk_call.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod disk_call;
mod golden;
#[path = "../../../tests/support/memory_disk.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod memory_disk;
#[path = "../../../tests/support/random.rs"]
mod random;
mod twins;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use self::memory_disk::MemoryDisk;
use self::random::Random;
use crate::log::producers::Content;
use crate::log::{
    Appended, BatchCodec, CompressedRecords, Header, Log, LogConfig, LogError, LogReader, Offset,
    Origin, ProducerStamp, Record, Reserved, Scan, Verdict, WriteBuffer, verify_on,
};
use crate::text::NewRecord;
use crate::wire::kafka::batch::RecordBatch;
use crate::wire::kafka::compressor::compress_batches;
use crate::wire::kafka::fetched::{BatchOptions, BatchWriter};

const DIR: &str = "/log";

const FIRST_TIME_MS: u64 = 1_700_000_000_000;

/// A batch as the listener hands it to a log.
struct Sample {
    records: Vec<NewRecord>,
    /// `None` if it is appended record by record.
    compressed: Option<CompressedRecords>,
    producer: Option<ProducerStamp>,
}

impl Sample {
    /// Its timestamps begin near `FIRST_TIME_MS + 100 * number`, and may go back. It is a stored batch if it has a codec.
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

    /// Encodes records as a producer does, and decodes them as the listener does.
    fn of(
        records: &[Record],
        codec: Option<BatchCodec>,
        producer: Option<ProducerStamp>,
    ) -> Sample {
        let mut writer =
            BatchWriter::new(BatchOptions { max_bytes: usize::MAX, ..<_>::default() }, 0);
        for (offset, record) in (0..).map(Offset).zip(records) {
            writer
                .push(&crate::service::Record::from(Record { offset, ..record.clone() }).borrowed())
                .unwrap();
        }
        let plain = writer.finish().bytes;
        let bytes = codec.map_or(plain.clone(), |codec| compress_batches(codec, &plain));
        let batch = RecordBatch::check(&bytes.into()).unwrap();
        let compressed =
            batch.clone().prepare(|_| true).and_then(|batch| batch.storable).map(|it| *it);
        let batch = if batch.is_compressed() { batch.decompress(2 << 20).unwrap() } else { batch };
        let records = batch.decode().unwrap();
        if let Some(compressed) = &compressed {
            assert_eq!(NewRecord::all_of(compressed), records);
            assert_eq!(compressed.content(), Content::of(records.iter().map(NewRecord::borrowed)));
        }
        Sample { records, compressed, producer }
    }

    fn append_to(&self, log: &Log) -> Result<Appended, LogError> {
        self.append_as(log, self.compressed.as_ref())
    }

    fn append_as(
        &self,
        log: &Log,
        compressed: Option<&CompressedRecords>,
    ) -> Result<Appended, LogError> {
        let records = self.records.iter().map(NewRecord::borrowed);
        let origin = Origin { producer: self.producer, transaction: 0, keeps_times: true };
        let mut results = log.append_with(&mut WriteBuffer::default(), |group| {
            match compressed {
                Some(compressed) => group.add_compressed(compressed, origin),
                None => group.add(records, None, 0, origin),
            };
        });
        results.remove(0)
    }
}

/// A record whose key, value and headers may be null or empty. Fewer records get longer values.
fn record(random: &mut Random, number: u64, n_records: u64) -> Record {
    let mut reserved =
        Reserved { is_value_null: n_records > 2 && random.happens(10), ..Reserved::default() };
    let mut headers = Vec::new();
    for position in 0..random.within(0..=2) as usize {
        let is_null = random.happens(30);
        reserved.null_headers.extend(is_null.then_some(position));
        headers.push(Header {
            name: "h".repeat(position),
            value: if is_null { vec![] } else { vec![1; position] },
        });
    }
    reserved.append_to(&mut headers);
    let padding = "order ".repeat(8 + 100 / n_records as usize);
    let value = format!("{:x}{padding}{:x}", random.number(), random.number());
    Record {
        value: if reserved.is_value_null { Vec::new() } else { value.into_bytes() },
        key: random.happens(80).then(|| "k".repeat(random.within(0..=5) as usize).into_bytes()),
        headers,
        timestamp_us: Some(1000 * (FIRST_TIME_MS + 100 * number + random.within(0..=150))),
        ..Record::default()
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

/// The frames that a copy of the log gets.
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
