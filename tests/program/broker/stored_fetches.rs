//! A fetch of stored batches has the same records as one that is built from the log. A client that names no software
//! never gets stored batches, so its fetches are the reference.

use std::os::unix::fs::FileExt;

use fastrand::Rng;

use super::batches::{CODECS, Codec, zstd};
use super::fetcher::{
    CODEC_NAMES, Fetcher, TOPIC, batch_of, cluster, compressible, create_topic, n_stored_records,
    set,
};
use super::stored_batches::files_in;
use super::support::{Broker, until};
use crate::kafka::{Batch, Connection, LATEST, Record, code};
use crate::servers::Servers;

const ZSTD: Codec = (4, zstd);

/// Random changes of one topic.
struct History {
    random: Rng,
    client: Connection,
    codec: i16,
    /// The last batch of the idempotent producer, and its next sequence.
    last_batch: Option<Batch>,
    sequence: i32,
}

impl History {
    fn bytes(&mut self) -> Option<Vec<u8>> {
        let length = [0, 3, 200][self.random.usize(..3)];
        (self.random.u8(..5) > 0).then(|| (0..length).map(|_| self.random.u8(..8)).collect())
    }

    /// Timestamps may be absent, go back, or lie so far ahead that the log stores another one.
    fn record(&mut self) -> Record {
        let timestamps = [0, 1_700_000_000_000 + self.random.i64(0..1000), -1, 1 << 50];
        // One record with either of the last two keeps its batch from being stored as it came.
        let timestamps = &timestamps[..if self.random.u8(..12) == 0 { 4 } else { 2 }];
        let n_headers = self.random.usize(..3);
        Record {
            timestamp: timestamps[self.random.usize(..timestamps.len())],
            key: self.bytes(),
            value: self.bytes(),
            headers: (0..n_headers).map(|number| ("h".repeat(number), self.bytes())).collect(),
        }
    }

    fn produce(&mut self) {
        let records = Vec::from_iter((0..self.random.usize(1..12)).map(|_| self.record()));
        let is_any_codec = self.random.u8(..4) == 0;
        let codecs = Vec::from_iter(CODECS.iter().filter(|it| is_any_codec || it.0 == self.codec));
        let batch = batch_of(&records, *codecs[self.random.usize(..codecs.len())]);
        let batch = Batch { producer: (1, 0, self.sequence), ..batch };
        self.client.produce(TOPIC, &batch.encode()).expect("stored");
        self.sequence += batch.n_records;
        self.last_batch = Some(batch);
    }

    fn step(&mut self) {
        let client = &mut self.client;
        match self.random.u8(..40) {
            0 => {
                client.delete_topic(TOPIC).expect("deleted");
                create_topic(client, self.codec);
                self.last_batch = None;
            }
            1 | 2 => {
                let next = client.offset_at(TOPIC, LATEST).expect("an offset");
                let before = if self.random.bool() { next } else { self.random.i64(0..=next) };
                client.delete_records(TOPIC, before).expect("deleted");
            }
            3 => {
                self.codec = self.random.i16(1..=4);
                set(client, "compression.type", CODEC_NAMES[self.codec as usize]);
            }
            4 => set(client, "message.timestamp.type", "LogAppendTime"),
            5..=8 => set(client, "message.timestamp.type", "CreateTime"),
            // This closes the log, and its next use opens it again.
            9 => set(client, "segment.bytes", &self.random.u32(8 << 20..9 << 20).to_string()),
            10..=12 => {
                let Some(batch) = &self.last_batch else { return };
                let end = client.offset_at(TOPIC, LATEST).expect("an offset");
                let first = end - i64::from(batch.n_records);
                assert_eq!(client.produce(TOPIC, &batch.encode()), Ok(first), "a retry");
                assert_eq!(client.offset_at(TOPIC, LATEST), Ok(end), "a retry is stored TWICE");
            }
            _ => self.produce(),
        }
    }
}

fn compare_fetches(servers: &Servers, address: &str) {
    let given = std::env::var("PROGLOG_SEED").ok();
    let seed = given.map_or_else(|| fastrand::u64(..), |seed| seed.parse().expect("a number"));
    println!("PROGLOG_SEED={seed}");
    let mut history = History {
        random: Rng::with_seed(seed),
        client: Connection::to(address),
        codec: 4,
        last_batch: None,
        sequence: 0,
    };
    create_topic(&mut history.client, 4);
    let mut stored = Fetcher::new(address, "librdkafka");
    let mut built = Fetcher::new(address, "");
    let mut ends = vec![0];
    // A history with `LogAppendTime` for most of its steps is made longer, so that it can't pass without them.
    for step in (0..).take_while(|step| *step < 120 || n_stored_records(servers) < 100) {
        assert!(step < 2000, "stored batches are hardly sent");
        history.step();
        // A fetch begins where the log has lately ended, or a little after that.
        let History { random, client, .. } = &mut history;
        let end = ends[random.usize(ends.len().saturating_sub(8)..ends.len())];
        let from = end + [0, 0, 0, 1, 4][random.usize(..5)];
        ends.push(client.offset_at(TOPIC, LATEST).expect("an offset"));
        stored.max_bytes = [1, 700, 3000, 1 << 20, 1 << 20][random.usize(..5)];
        let wanted = built.read_from(from);
        assert_eq!(stored.read_from(from), wanted, "step {step}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn stored_batches_equal_built_ones_on_a_standalone_server() {
    let broker = Broker::start();
    compare_fetches(&broker.0, broker.address());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn stored_batches_equal_built_ones_in_a_cluster() {
    let (servers, leader) = cluster();
    compare_fetches(&servers, &leader);
}

#[test]
fn records_that_compaction_has_removed_are_not_served() {
    let broker = Broker::start_with(&["--compact-delay", "0s"]);
    let mut producer = broker.connect();
    let mut stored = Fetcher::new(broker.address(), "librdkafka");
    let mut built = Fetcher::new(broker.address(), "");
    create_topic(&mut producer, 4);
    set(&mut producer, "cleanup.policy", "compact");
    built.fetch(0).expect("the log is open");
    producer.produce(TOPIC, &batch_of(&compressible(20), ZSTD).encode()).expect("stored");
    stored.fetch(1).expect("no error");
    assert_eq!(n_stored_records(&broker.0), 20);
    set(&mut producer, "max.compaction.lag.ms", "1");
    let left = until("a pass", || built.read_from(1).ok().filter(|records| records.len() == 3));
    assert_eq!(stored.read_from(1), Ok(left));
}

#[test]
fn batches_of_all_sizes_are_sent_as_they_came_across_segments_and_before_other_records() {
    let broker = Broker::start_with(&["--segment-bytes", "200000"]);
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    let sizes = [6, 6, 8000, 20, 300, 2000, 2000, 6, 2000, 2000, 7];
    let batches = sizes.map(|n_records| batch_of(&compressible(n_records), ZSTD));
    for batch in &batches {
        producer.produce(TOPIC, &batch.encode()).expect("stored");
    }
    let mut stored = Fetcher::new(broker.address(), "librdkafka");
    let sent = Vec::from_iter(stored.fetch(1).expect("no error").into_iter().map(|it| it.sent));
    // The packer may already have merged the small batches of sealed segments. The last one is in the active segment.
    let whole = batches.iter().zip(sizes).filter(|(_, n_records)| ![6, 20].contains(n_records));
    let whole = Vec::from_iter(whole.map(|(batch, _)| &batch.records));
    let sent_whole = Vec::from_iter(sent.iter().filter(|bytes| whole.contains(bytes)));
    assert!(sent_whole == whole, "other bytes are sent");

    producer.produce(TOPIC, &Batch::of(&compressible(20)).encode()).expect("stored");
    producer.produce(TOPIC, &batch_of(&compressible(20), ZSTD).encode()).expect("stored");
    let wanted = Fetcher::new(broker.address(), "").read_from(1);
    for max_bytes in [1 << 20, 250_000, 40_000] {
        stored.max_bytes = max_bytes;
        assert!(stored.read_from(1) == wanted, "other records with {max_bytes} bytes");
    }
}

#[test]
fn a_fetch_ends_before_a_batch_with_a_flipped_bit() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    let batches = [300, 301, 302].map(|n_records| batch_of(&compressible(n_records), ZSTD));
    for batch in &batches {
        producer.produce(TOPIC, &batch.encode()).expect("stored");
    }
    let path = files_in(&broker.0.log_dir(0)).into_iter().find(|it| it.ends_with("0.store"));
    let path = path.expect("a store");
    let store = std::fs::read(&path).expect("a store");
    let second = &batches[1].records;
    let start = store.windows(second.len()).position(|bytes| bytes == second).expect("the batch");
    let file = std::fs::File::options().write(true).open(path).expect("a store");
    file.write_all_at(&[second[1000] ^ 1], start as u64 + 1000).expect("written");

    let mut fetcher = Fetcher::new(broker.address(), "librdkafka");
    let mut sent =
        |offset| fetcher.fetch(offset).map(|all| Vec::from_iter(all.into_iter().map(|it| it.sent)));
    assert!(sent(1) == Ok(vec![batches[0].records.clone()]), "DAMAGE is sent");
    assert_eq!(sent(301).err(), Some(code::CORRUPT_MESSAGE));
    assert!(sent(602) == Ok(vec![batches[2].records.clone()]));
}
