//! Requests above the limit of the server, and records above that of their topic.

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

use crate::broker::batches::{CODECS, Codec};
use crate::broker::restarts::start_cluster;
use crate::broker::support::{Broker, TOPIC, block_on};
use crate::broker::wire::{Wire, message, text};
use crate::kafka::{Batch, Connection, Fields, Record, api, code};
use crate::nodes::noise;
use crate::servers::{Servers, proglog};

const SMALL_LIMITS: [&str; 2] = ["--max-record-bytes=30000", "--max-requests-bytes=100000"];

fn batch_of(n_bytes: usize) -> Batch {
    Batch::of(&[Record::of(&vec![b'x'; n_bytes])])
}

#[test]
fn only_the_large_batches_of_an_oversized_request_are_rejected_in_each_version() {
    let broker = Broker::start_with(&SMALL_LIMITS);
    let mut wire = Wire::new(broker.connect(), 0).with_tags(true);
    for version in 0..=11 {
        wire.version = version;
        let partition = |(index, n_bytes)| {
            let batch = batch_of(n_bytes).encode();
            message!(wire, PartitionProduceData { index, records: Some(batch.into()) })
        };
        let topics = [[(1, 200_000), (0, 20_000)], [(2, 1), (1, 60_000)]].map(|sizes| {
            let partitions = sizes.map(partition).to_vec();
            message!(wire, TopicProduceData { name: text(TOPIC), partition_data: partitions })
        });
        let response =
            wire.call(&message!(wire, ProduceRequest { acks: -1, topic_data: topics.to_vec() }));
        let partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let codes = Vec::from_iter(partitions.map(|it| (it.index, it.error_code)));
        let too_large = (1, code::MESSAGE_TOO_LARGE);
        assert_eq!(codes, [too_large, (0, 0), (2, 0), too_large], "version {version}");
    }
    let mut client = wire.into_connection();
    assert_eq!(client.fetch(TOPIC, 11), Ok(vec![(11, Record::of(&[b'x'; 20_000]))]));
    let other_api = client.send(api::METADATA, 1, &Fields::default().raw(&vec![0; 100_001]));
    assert!(other_api.try_receive().is_none());
    broker.assert_no_panic();
}

#[test]
fn the_next_batch_of_a_producer_does_not_overtake_an_oversized_one() {
    let broker = Broker::start_with(&SMALL_LIMITS);
    let mut client = broker.connect();
    let mut produce = |sequence, n_bytes| {
        client.produce(TOPIC, &Batch { producer: (7, 0, sequence), ..batch_of(n_bytes) }.encode())
    };
    assert_eq!(produce(0, 200_000), Err(code::MESSAGE_TOO_LARGE));
    assert_eq!(produce(1, 1), Err(code::OUT_OF_ORDER_SEQUENCE_NUMBER));
    assert_eq!(produce(0, 1), Ok(0));
}

#[test]
fn a_request_of_almost_100_mib_gets_its_response_in_little_memory() {
    let broker = Broker::start();
    let peak_kib = || -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", broker.0.process_id(0)));
        let status = status.expect("a process");
        let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
        words.nth(1).expect("the peak").parse().expect("a number")
    };
    let before = peak_kib();
    let produced = broker.connect().produce(TOPIC, &vec![0; (100 << 20) - 100]);
    assert_eq!(produced, Err(code::MESSAGE_TOO_LARGE));
    assert!(peak_kib() < before + (16 << 10), "from {before} to {} KiB", peak_kib());
}

/// The server `reader` has to return the records that `leader` has accepted, and so does a restored backup of it.
fn check_limit_of_topic(servers: &Servers, leader: usize, reader: usize) {
    let mut client = Connection::to(&servers.kafka[leader]);
    client.create_topic("docs", 1, &[("max.message.bytes", "2000".to_owned())]).expect("created");
    let mut produce = |(attributes, compress): Codec, values: &[&str]| {
        let plain = Batch::of(&Vec::from_iter(values.iter().map(|it| Record::of(it.as_bytes()))));
        let batch = Batch { attributes, records: compress(&plain.records), ..plain };
        client.produce("docs", &batch.encode()).map(drop)
    };
    let too_large = Err(code::MESSAGE_TOO_LARGE);
    let document = "x".repeat(5000);
    let noise = noise(4500);
    let [plain, codecs @ ..] = CODECS;
    for codec in codecs {
        assert_eq!(produce(codec, &[&document]), Ok(()));
        assert_eq!(produce(plain, &[&document]), too_large);
        assert_eq!(produce(codec, &[&noise]), too_large);
        assert_eq!(produce(codec, &[&"x".repeat(30_001)]), too_large, "the server's limit");
        let small_records = [&noise[..1500], &noise[1500..3000], &noise[3000..]];
        assert_eq!(produce(codec, &small_records), Ok(()));
    }
    assert_eq!(client.fetch("docs", 0).expect("records")[0].1, Record::of(document.as_bytes()));
    let over_http = block_on(servers.call(reader, "POST /v1/logs/docs/records", "", &document));
    assert_eq!(over_http.expect("a response").0, 413);

    let dir = tempfile::tempdir().expect("a directory");
    let [backup, restored] =
        ["backup", "restored"].map(|it| dir.path().join(it).display().to_string());
    block_on(servers.run(reader, &format!("backup {backup}"))).expect("a backup");
    block_on(proglog(&["-d", &restored, "restore", &backup])).expect("restored");
    let read = block_on(proglog(&["-d", &restored, "--log", "docs", "read"])).expect("records");
    assert_eq!(read.lines().filter(|line| *line == document).count(), codecs.len());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_record_may_exceed_the_limit_of_its_topic_if_its_compressed_batch_does_not() {
    check_limit_of_topic(&Broker::start_with(&SMALL_LIMITS).0, 0, 0);
    let (servers, leader) = start_cluster(&[SMALL_LIMITS[0], "--election-timeout=4s"]);
    check_limit_of_topic(&servers, leader, (leader + 1) % 3);
}
