//! A fetch of stored batches has the same records as one that is built from the log. A client that names no software
//! never gets stored batches, so its fetches are the reference.

use fastrand::Rng;

use super::batches::{CODECS, Codec, zstd};
use super::fetcher::{
    CODEC_NAMES, Fetcher, TOPIC, batch_of, cluster, compressible, create_topic, n_stored_records,
    set,
};
use super::support::{Broker, until};
use crate::kafka::{Batch, Connection, LATEST, Record};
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
