//! Fetches of a compressed topic: who gets which codec, and which of the producers' batches are sent again.

use std::io::Write;

use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};

use super::batches::{CODECS, Codec, gzip, lz4, snappy_in_blocks, zstd};
use super::fetcher::{
    Fetcher, TOPIC, batch_of, cluster, compressible, create_topic, n_stored_records, set,
};
use super::producer_codecs::learned;
use super::support::Broker;
use crate::kafka::{Batch, Connection, Fields, Record, api};

const ZSTD: Codec = (4, zstd);

/// Returns the codec of each batch from offset 1 on, and checks that the batches have these records.
fn codecs(fetcher: &mut Fetcher, records: &[Record]) -> Vec<i16> {
    let batches = fetcher.fetch(1).expect("no error");
    let fetched = batches.iter().flat_map(|it| &it.records).map(|(_, record)| record);
    assert!(fetched.eq(records), "other records have come: {batches:?}");
    batches.iter().map(|it| it.codec).collect()
}

#[test]
fn a_client_gets_the_codec_only_if_its_software_and_its_version_have_it() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    // These take several blocks of snappy and lz4.
    let records = compressible(700);
    for codec in 1..=4 {
        create_topic(&mut producer, codec);
        producer.produce(TOPIC, &Batch::of(&records).encode()).expect("stored");
        for (software, version, wanted) in [
            ("apache-kafka-java", 10, codec),
            ("librdkafka", 9, if codec == 4 { 0 } else { codec }),
            ("kafka-python", 10, 0),
            ("", 10, 0),
        ] {
            let mut fetcher = Fetcher::new(broker.address(), software);
            fetcher.version = version;
            assert_eq!(codecs(&mut fetcher, &records), [wanted], "{software}, {version}");
        }
        producer.delete_topic(TOPIC).expect("deleted");
    }
}

#[test]
fn a_topic_without_a_setting_is_fetched_as_its_producers_have_compressed_it() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    producer.create_topic(TOPIC, 1, &[]).expect("created");
    producer.produce(TOPIC, &Batch::of(&[Record::of(b"a")]).encode()).expect("stored");
    let batch = batch_of(&compressible(20), ZSTD);
    producer.produce(TOPIC, &batch.encode()).expect("stored");
    assert_eq!(learned(&broker.0, 0, TOPIC), "zstd");
    let fetched = Fetcher::new(broker.address(), "librdkafka").fetch(1).expect("no error");
    assert_eq!((&fetched[0].sent, n_stored_records(&broker.0)), (&batch.records, 20));
}

#[test]
fn the_flag_turns_compression_off() {
    let broker = Broker::start_with(&["--no-kafka-fetch-compression"]);
    let mut producer = broker.connect();
    let records = compressible(20);
    create_topic(&mut producer, 4);
    producer.produce(TOPIC, &batch_of(&records, ZSTD).encode()).expect("stored");
    assert_eq!(codecs(&mut Fetcher::new(broker.address(), "librdkafka"), &records), [0]);
}

#[test]
fn records_that_do_not_compress_are_sent_plain() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let mut random = fastrand::Rng::with_seed(1);
    let records = [Record::of(&Vec::from_iter((0..50_000).map(|_| random.u8(..))))];
    for codec in 1..=4 {
        create_topic(&mut producer, codec);
        producer.produce(TOPIC, &Batch::of(&records).encode()).expect("stored");
        assert_eq!(codecs(&mut Fetcher::new(broker.address(), "kgo"), &records), [0], "{codec}");
        producer.delete_topic(TOPIC).expect("deleted");
    }
}

#[test]
fn a_batch_is_sent_again_only_with_the_codec_of_its_topic() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let mut fetcher = Fetcher::new(broker.address(), "sarama");
    for topic_codec in 1..=4 {
        create_topic(&mut producer, topic_codec);
        for codec in CODECS {
            let batch = batch_of(&compressible(20), codec);
            let n_before = n_stored_records(&broker.0);
            let offset = producer.produce(TOPIC, &batch.encode()).expect("stored");
            let fetched = fetcher.fetch(offset).expect("no error").remove(0);
            let is_stored = n_stored_records(&broker.0) == n_before + 20;
            assert_eq!((fetched.codec, is_stored), (topic_codec, codec.0 == topic_codec));
            assert!(!is_stored || fetched.sent == batch.records);
        }
        producer.delete_topic(TOPIC).expect("deleted");
    }
}

fn linked_lz4(bytes: &[u8]) -> Vec<u8> {
    let info = FrameInfo::new().block_mode(BlockMode::Linked);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(bytes).expect("compressed");
    encoder.finish().expect("compressed")
}

fn with_byte(bytes: &[u8], position: usize, byte: u8) -> Vec<u8> {
    [&bytes[..position], &[byte], &bytes[position + 1..]].concat()
}

/// Encodings that the server accepts, and some consumer may not. The length of the first record takes two bytes.
const UNUSUAL: [Codec; 10] = [
    (1, |bytes| [gzip(&bytes[..50]), gzip(&bytes[50..])].concat()),
    (1, |bytes| [gzip(&[]), gzip(bytes)].concat()),
    // The version of the format is 0.
    (2, |bytes| with_byte(&snappy_in_blocks(bytes), 11, 0)),
    (3, linked_lz4),
    // The end mark is missing.
    (3, |bytes| lz4(bytes).split_last_chunk::<4>().expect("an end").0.to_vec()),
    (4, |bytes| [zstd(&bytes[..50]), zstd(&bytes[50..])].concat()),
    // An empty skippable frame follows.
    (4, |bytes| [&zstd(bytes)[..], b"\x50\x2A\x4D\x18\0\0\0\0"].concat()),
    // The window has 1 GiB.
    (4, |bytes| with_byte(&zstd(bytes), 5, 20 << 3)),
    // The first record has attributes, or a length of six bytes.
    (4, |bytes| zstd(&with_byte(bytes, 2, 1))),
    (4, |bytes| zstd(&[&[bytes[0], bytes[1] | 0x80, 0x80, 0x80, 0x80, 0], &bytes[2..]].concat())),
];

#[test]
fn an_unusual_encoding_is_not_sent_again() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let mut fetcher = Fetcher::new(broker.address(), "apache-kafka-java");
    let records = compressible(20);
    for (number, codec) in UNUSUAL.into_iter().enumerate() {
        create_topic(&mut producer, codec.0);
        assert_eq!(producer.produce(TOPIC, &batch_of(&records, codec).encode()), Ok(1), "{number}");
        assert_eq!(codecs(&mut fetcher, &records), [codec.0], "{number}");
        assert_eq!(n_stored_records(&broker.0), 0, "{number}");
        producer.delete_topic(TOPIC).expect("deleted");
    }
}

#[test]
fn a_duplicate_is_not_stored() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let records = compressible(20);
    create_topic(&mut producer, 4);
    for codec in [CODECS[0], ZSTD] {
        let batch = Batch { producer: (7, 0, 0), ..batch_of(&records, codec) };
        assert_eq!(producer.produce(TOPIC, &batch.encode()), Ok(1));
    }
    assert_eq!(codecs(&mut Fetcher::new(broker.address(), "kgo"), &records), [4]);
    assert_eq!(n_stored_records(&broker.0), 0);
}

#[test]
fn a_consumer_in_the_middle_of_a_batch_gets_its_rest_and_then_stored_batches() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    for _ in 0..3 {
        producer.produce(TOPIC, &batch_of(&compressible(20), ZSTD).encode()).expect("stored");
    }
    let records = Fetcher::new(broker.address(), "kgo").read_from(5).expect("no error");
    assert_eq!((records[0].0, records.len(), n_stored_records(&broker.0)), (5, 56, 40));
}

#[test]
fn limits_count_a_stored_batch_as_it_is_sent_but_bound_its_plain_size() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let mut fetcher = Fetcher::new(broker.address(), "kgo");
    create_topic(&mut producer, 4);
    let batch = batch_of(&compressible(100), ZSTD).encode();
    for _ in 0..10 {
        producer.produce(TOPIC, &batch).expect("stored");
    }
    let plain_bytes = Batch::of(&compressible(100)).encode().len();
    let n_fitting = plain_bytes / batch.len();
    assert!((2..10).contains(&n_fitting), "{n_fitting}");
    fetcher.max_bytes = (n_fitting * batch.len() + batch.len() / 2).max(plain_bytes) as i32;
    // The first fetch begins with a record that has a frame of its own.
    assert_eq!(fetcher.fetch(0).expect("no error").len(), 1 + n_fitting);
    assert_eq!(fetcher.fetch(1).expect("no error").len(), n_fitting);
    let n_sent = n_stored_records(&broker.0);
    assert_eq!(n_sent, 200 * n_fitting as u64);
    fetcher.max_bytes = plain_bytes as i32 - 1;
    assert_eq!(fetcher.read_from(1).expect("no error").len(), 1000);
    assert_eq!(n_stored_records(&broker.0), n_sent, "a batch exceeds the limit when decompressed");
}

#[test]
fn min_bytes_counts_a_stored_batch_as_it_is_sent() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let mut fetcher = Fetcher::new(broker.address(), "kgo");
    create_topic(&mut producer, 4);
    let batch = batch_of(&compressible(20), ZSTD).encode();
    fetcher.min_bytes = 2 * batch.len() as i32;
    producer.produce(TOPIC, &batch).expect("stored");
    let started = std::time::Instant::now();
    fetcher.send(1, 200);
    assert_eq!(fetcher.receive().expect("no error").len(), 1);
    assert!(started.elapsed().as_millis() >= 160, "the fetch hasn't waited");
    fetcher.send(1, 30_000);
    producer.produce(TOPIC, &batch).expect("stored");
    assert_eq!(fetcher.receive().expect("no error").len(), 2);
    assert!(started.elapsed().as_secs() < 20, "the fetch has waited for more");
}

#[test]
fn log_append_time_is_compressed_but_not_sent_again() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    create_topic(&mut producer, 4);
    set(&mut producer, "message.timestamp.type", "LogAppendTime");
    producer.produce(TOPIC, &batch_of(&compressible(20), ZSTD).encode()).expect("stored");
    let batch = Fetcher::new(broker.address(), "kgo").fetch(1).expect("no error").remove(0);
    assert_eq!((batch.codec, batch.is_append_time, n_stored_records(&broker.0)), (4, true, 0));
}

/// The producer reads no response, and with `acks=0` there is none.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_waiting_consumer_gets_the_producers_batches() {
    let Broker(standalone) = Broker::start();
    let address = standalone.kafka[0].clone();
    for (servers, address) in [(standalone, address), cluster()] {
        let mut producer = Connection::to(&address);
        let mut fetcher = Fetcher::new(&address, "librdkafka");
        create_topic(&mut producer, 4);
        let batch = batch_of(&compressible(10), ZSTD).encode();
        for round in 0..40 {
            fetcher.send(1 + round * 10, 30_000);
            let head = Fields::default().nullable_string(None).i16(round as i16 % 2).i32(30_000);
            producer.send(api::PRODUCE, 8, &head.partition(TOPIC, 0).bytes(&batch));
            assert_eq!(fetcher.receive().expect("no error")[0].records.len(), 10);
        }
        assert_eq!(n_stored_records(&servers), 400);
    }
}
