//! Requests above the limit of the server, and records above that of their topic.

use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

use crate::broker::support::{Broker, TOPIC};
use crate::broker::wire::{Wire, message, text};
use crate::kafka::{Batch, Fields, Record, api, code};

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
