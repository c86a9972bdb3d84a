//! The copy keeps Kafka's compressed batches as they are where it can, and readers can't tell the difference.

use std::fs;
use std::path::Path;

use super::recorded::replaying_response;
use super::support::{Move, assert_says, consume, run};
use crate::broker::producer_codecs::LZ4;
use crate::broker::support::uses_feature;
use crate::kafka::{Batch, Fields, Record, TRANSACTIONAL};

const TOPIC: &str = "orders";
const ZSTD: i16 = 4;
const APPEND_TIME: i16 = 0x08;

/// Kafka's log begins inside its first batch.
const LOG_START: i64 = 5;

/// A batch in Kafka, and whether the copy should keep the producer's bytes.
struct Sent {
    offset: i64,
    records: Vec<Record>,
    batch: Batch,
    stays_whole: bool,
}

impl Sent {
    /// A batch of about 150 bytes a record, with nulls, headers, and timestamps that go back.
    fn zstd(offset: i64, n_records: usize, change: impl FnOnce(&mut [Record])) -> Sent {
        let mut random = fastrand::Rng::with_seed(offset as u64);
        let record = |number: usize| Record {
            timestamp: 1_700_000_000_000 + offset + random.i64(0..1000),
            key: random.bool().then(|| vec![b'k'; number % 2]),
            value: (!number.is_multiple_of(9))
                .then(|| format!("{:x<150}", random.u128(..)).into_bytes()),
            headers: (0..number % 3)
                .map(|n| ("h".repeat(n), random.bool().then(Vec::new)))
                .collect(),
        };
        let mut records = Vec::from_iter((0..n_records).map(record));
        change(&mut records);
        let mut batch = Batch { attributes: ZSTD, producer: (7, 0, 0), ..Batch::of(&records) };
        batch.records = zstd::bulk::compress(&batch.records, 3).expect("compressed");
        Sent { offset, records, batch, stays_whole: false }
    }

    fn whole(offset: i64) -> Sent {
        Sent { stays_whole: true, ..Sent::zstd(offset, 100, |_| {}) }
    }

    fn changed(mut self, change: impl FnOnce(&mut Batch)) -> Sent {
        change(&mut self.batch);
        self
    }
}

fn history() -> Vec<Sent> {
    let usual = |offset| Sent::zstd(offset, 100, |_| {});
    vec![
        usual(0),
        Sent::whole(100),
        // This one is too small, and a gap follows it.
        Sent::zstd(200, 20, |_| {}),
        Sent::whole(300),
        usual(400).changed(|batch| batch.attributes |= TRANSACTIONAL),
        // Some consumers can't read a second frame.
        usual(500)
            .changed(|batch| batch.records.extend(zstd::bulk::compress(b"", 3).expect("zstd"))),
        // A stored batch's decoder rejects this reserved bit.
        usual(600).changed(|batch| batch.records[4] |= 0x08),
        Sent::zstd(700, 100, |records| records.iter_mut().for_each(|it| it.timestamp = 0))
            .changed(|batch| batch.attributes |= APPEND_TIME),
        Sent::whole(800),
        // These records get the time of the copy.
        Sent::zstd(900, 100, |records| records[3].timestamp = -1),
        Sent::zstd(1000, 100, |records| records[3].timestamp = 1 << 45),
        Sent::whole(1100),
    ]
}

/// A source that responds to each fetch with all of these batches.
fn source(history: &[Sent], batch_of: impl Fn(&Sent) -> Batch) -> Move {
    let mut batches = Vec::new();
    for sent in history {
        batches.extend(sent.offset.to_be_bytes());
        batches.extend(&batch_of(sent).encode()[8..]);
    }
    let end = history.last().map_or(0, |last| last.offset + last.records.len() as i64);
    let mut length = Vec::new();
    prost::encoding::encode_varint(batches.len() as u64 + 1, &mut length);
    // The correlation id, no tagged fields, the throttle time, the error and the session.
    let head = Fields::default().i32(0).i8(0).i32(0).i16(0).i32(0);
    // One topic with one partition, its offsets, no aborted transactions and no preferred replica.
    let topic = head.i8(2).i8(TOPIC.len() as i8 + 1).raw(TOPIC.as_bytes()).i8(2);
    let partition = topic.i32(0).i16(0).i64(end).i64(end).i64(LOG_START).i8(0).i32(-1);
    let response = partition.raw(&length).raw(&batches).raw(&[0; 3]);
    replaying_response(TOPIC, &[("retention.ms", "-1")], response.0)
}

fn stored_bytes(dir: &Path) -> Vec<u8> {
    let logs = fs::read_dir(dir.join("logs")).expect("a folder").flatten();
    let files = logs.filter_map(|log| fs::read_dir(log.path()).ok()).flatten().flatten();
    files.flat_map(|file| fs::read(file.path()).expect("a file")).collect()
}

#[test]
fn only_batches_that_a_server_would_keep_stay_whole_and_readers_get_the_same_records() {
    let history = history();
    let mut moving = source(&history, |sent| sent.batch.clone());
    assert_says(&moving.backup("").success(), "1115 records copied");
    assert_says(&moving.backup("").success(), " 0 records copied");
    let restored = tempfile::tempdir().expect("a directory");
    let restore =
        format!("--dir {} restore {}", restored.path().display(), moving.destination().display());
    assert_says(&run(&restore).success(), "1115 records");
    for stored in [stored_bytes(&moving.destination()), stored_bytes(restored.path())] {
        for Sent { offset, batch, stays_whole, .. } in &history {
            let is_whole = stored.windows(batch.records.len()).any(|bytes| bytes == batch.records);
            assert_eq!(is_whole, *stays_whole, "the batch at {offset}");
        }
    }

    let plain = source(&history, |sent| Batch::of(&sent.records));
    plain.backup("").success();
    let read = format!("read --log {TOPIC} --offset {LOG_START}:900 --output json");
    assert_eq!(moving.in_copy(&read), plain.in_copy(&read));

    let in_kafka = history.iter().flat_map(|sent| (sent.offset..).zip(sent.records.clone()));
    let in_kafka = Vec::from_iter(in_kafka.filter(|(offset, _)| *offset >= LOG_START));
    assert!(consume(&mut moving.serve(&[]), TOPIC) == in_kafka);
    assert!(uses_feature(&moving.destination(), "CompressedBatches"), "the copy lacks the MARK");
}

#[test]
fn a_batch_of_lz4_stays_whole_unless_the_backup_compresses() {
    let (attributes, compress) = LZ4;
    let plain = Sent::whole(100);
    let records = compress(&Batch::of(&plain.records).records);
    let history = [plain.changed(|batch| {
        batch.attributes = attributes;
        batch.records.clone_from(&records);
    })];
    for flag in ["", " --compress"] {
        let moving = source(&history, |sent| sent.batch.clone());
        assert_says(&moving.backup(flag).success(), "100 records copied");
        let stored = stored_bytes(&moving.destination());
        assert_eq!(stored.windows(records.len()).any(|bytes| bytes == records), flag.is_empty());
    }
}
