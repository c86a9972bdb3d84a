//! Produce, Fetch, ListOffsets, DeleteRecords and InitProducerId.

use std::time::{Duration, Instant};

use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::*;
use kafka_protocol::records::RecordBatchDecoder;

use super::Case;
use super::settings::Change::Set;
use super::settings::{TOPIC_RESOURCE, change};
use super::transactions::{produce_in_transaction, start_producer};
use crate::broker::wire::{Wire, message, only, text};
use crate::kafka::{Batch, Connection, EARLIEST, LATEST, Record, code};

/// The timestamps that stand for the newest record, the first one on local disk, and the last one in remote storage.
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

/// Three records, of which the second is the newest. Their batch's compact length takes three bytes.
fn samples() -> [Record; 3] {
    [(1000, b'a'), (3000, b'b'), (2000, b'c')].map(|(timestamp, byte)| Record {
        timestamp,
        key: Some(vec![byte]),
        value: Some(vec![byte; 6000]),
        headers: vec![("header".to_owned(), Some(vec![byte; 2]))],
    })
}

fn store_samples(client: &mut Connection, topic: &str) {
    client.produce(topic, &Batch::of(&samples()).encode()).expect("stored");
}

pub(super) fn produce(case @ &Case { name, wire, .. }: &Case, client: &mut Connection) {
    store_samples(client, name);
    let topic = |name, indexes: &[i32]| {
        let partition = |&index: &i32| {
            message!(
                wire,
                PartitionProduceData {
                    index,
                    records: Some(Batch::of(&samples()).encode().into()),
                }
            )
        };
        let partitions = indexes.iter().map(partition).collect();
        message!(wire, TopicProduceData { name: text(name), partition_data: partitions })
    };
    let topics = vec![topic("absent", &[0]), topic(name, &[7, 1, 0])];
    let request =
        message!(wire, ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: topics });
    let response = wire.call(&request);
    let results = Vec::from_iter(response.responses.iter().flat_map(|topic| {
        let partitions = topic.partition_responses.iter();
        partitions.map(|it| (topic.name.as_str(), it.index, it.error_code, it.base_offset))
    }));
    let unknown = code::UNKNOWN_TOPIC_OR_PARTITION;
    let stored = [(name, 1, 0, 0), (name, 0, 0, 3)];
    assert_eq!(results, [[("absent", 0, unknown, -1), (name, 7, unknown, -1)], stored].concat());
    let last = &response.responses[1].partition_responses[2];
    assert_eq!(last.log_append_time_ms, -1);
    assert_eq!(last.log_start_offset, if wire.version >= 5 { 0 } else { -1 });
    assert_eq!(client.fetch(name, 3), Ok(Vec::from_iter((3..).zip(samples()))));
    if wire.version >= 3 {
        produce_in_transaction(case);
    }
}

/// The index of a partition, an offset, and the most bytes.
type Wanted = (i32, i64, i32);

fn fetch_request(wire: &Wire, topics: &[(&str, &[Wanted])]) -> FetchRequest {
    let partition = |&(index, offset, max_bytes): &Wanted| {
        message!(
            wire,
            FetchPartition {
                partition: index,
                fetch_offset: offset,
                partition_max_bytes: max_bytes,
            }
        )
    };
    let topics = topics.iter().map(|(name, partitions)| {
        message!(
            wire,
            FetchTopic {
                topic: text(name),
                partitions: partitions.iter().map(partition).collect(),
            }
        )
    });
    let forgotten = message!(wire, ForgottenTopic { topic: text("old"), partitions: vec![4, 5] });
    message!(wire, FetchRequest {
        min_bytes: 1,
        max_bytes: 1 << 20,
        isolation_level: 1,
        topics: topics.collect(),
        [7..] forgotten_topics_data: vec![forgotten],
        [11..] rack_id: text("rack"),
    })
}

fn fetched(partition: &fetch_response::PartitionData) -> Vec<(i64, Record)> {
    let mut batches = partition.records.clone().expect("records that aren't null");
    let batches = RecordBatchDecoder::decode_all(&mut batches).expect("record batches");
    let records = batches.into_iter().flat_map(|batch| batch.records).map(|record| {
        let headers = record.headers.into_iter();
        let converted = Record {
            timestamp: record.timestamp,
            key: record.key.map(Vec::from),
            value: record.value.map(Vec::from),
            headers: headers
                .map(|(name, value)| (name.to_string(), value.map(Vec::from)))
                .collect(),
        };
        (record.offset, converted)
    });
    records.collect()
}

pub(super) fn fetch(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    store_samples(client, name);
    store_samples(client, name);
    let stored = Vec::from_iter((0..6).zip(samples().into_iter().cycle()));
    let wanted: &[_] = &[(1, 9, 1 << 20), (0, 2, 1 << 20), (7, 0, 1 << 20)];
    let response = wire.call(&fetch_request(wire, &[(name, wanted), ("absent", &[(0, 0, 9)])]));
    assert_eq!((response.error_code, response.session_id), (0, 0));
    let errors = Vec::from_iter(response.responses.iter().flat_map(|topic| {
        topic.partitions.iter().map(|it| (topic.topic.as_str(), it.partition_index, it.error_code))
    }));
    let unknown = code::UNKNOWN_TOPIC_OR_PARTITION;
    let beyond = code::OFFSET_OUT_OF_RANGE;
    assert_eq!(
        errors,
        [(name, 1, beyond), (name, 0, 0), (name, 7, unknown), ("absent", 0, unknown)]
    );
    let partition = &response.responses[0].partitions[1];
    assert_eq!((partition.high_watermark, partition.last_stable_offset), (6, 6));
    assert_eq!(partition.log_start_offset, if wire.version >= 5 { 0 } else { -1 });
    assert_eq!(partition.preferred_read_replica, -1);
    assert_eq!(fetched(partition), stored[2..]);

    let response = wire.call(&fetch_request(wire, &[(name, &[(0, 1, 1)])]));
    assert_eq!(fetched(only(&only(&response.responses).partitions)), stored[1..2], "the limit");

    let begun = Instant::now();
    let at_end = fetch_request(wire, &[(name, &[(0, 6, 1 << 20)])]).with_max_wait_ms(20);
    let response = wire.call(&at_end);
    assert_eq!(fetched(only(&only(&response.responses).partitions)), []);
    // A wait may end early by a fifth.
    assert!(begun.elapsed() >= Duration::from_millis(16), "the wait");
}

pub(super) fn list_offsets(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    store_samples(client, name);
    for (since, timestamp, of_samples, of_empty) in [
        (1, LATEST, (-1, 3), (-1, 0)),
        (1, EARLIEST, (-1, 0), (-1, 0)),
        (1, 1500, (3000, 1), (-1, -1)),
        (1, 3001, (-1, -1), (-1, -1)),
        (7, MAX_TIMESTAMP, (3000, 1), (-1, -1)),
        (8, EARLIEST_LOCAL, (-1, 0), (-1, 0)),
        (9, LATEST_TIERED, (-1, -1), (-1, -1)),
    ] {
        if wire.version < since {
            continue;
        }
        let topic = |name, indexes: &[i32]| {
            let partitions = indexes.iter().map(|index| {
                message!(wire, ListOffsetsPartition { partition_index: *index, timestamp })
            });
            message!(wire, ListOffsetsTopic { name: text(name), partitions: partitions.collect() })
        };
        let response = wire.call(&message!(wire, ListOffsetsRequest {
            replica_id: BrokerId(-1),
            [2..] isolation_level: 1,
            topics: vec![topic("absent", &[0]), topic(name, &[1, 0])],
        }));
        let found = Vec::from_iter(response.topics.iter().flat_map(|topic| {
            let name = topic.name.as_str();
            let partitions = topic.partitions.iter();
            partitions
                .map(move |it| (name, it.partition_index, it.error_code, (it.timestamp, it.offset)))
        }));
        let absent = ("absent", 0, code::UNKNOWN_TOPIC_OR_PARTITION, (-1, -1));
        assert_eq!(
            found,
            [absent, (name, 1, 0, of_empty), (name, 0, 0, of_samples)],
            "{timestamp}"
        );
    }
}

pub(super) fn delete_records(&Case { broker, name, wire }: &Case, client: &mut Connection) {
    store_samples(client, name);
    let topic = |name, offsets: &[(i32, i64)]| {
        let partitions = offsets.iter().map(|(index, offset)| {
            message!(wire, DeleteRecordsPartition { partition_index: *index, offset: *offset })
        });
        message!(wire, DeleteRecordsTopic { name: text(name), partitions: partitions.collect() })
    };
    let topics = vec![topic("absent", &[(0, 0)]), topic(name, &[(1, 9), (0, 3)])];
    let request = message!(wire, DeleteRecordsRequest { topics, timeout_ms: 30_000 });
    let set_policy = |policy| {
        let resources = [(TOPIC_RESOURCE, name, &[Set("cleanup.policy", policy)][..])];
        assert_eq!(change(&Wire::new(broker.connect(), 1), &resources, false)[0].0, 0);
    };
    set_policy("compact");
    assert_eq!(wire.call(&request).topics[1].partitions[1].error_code, code::POLICY_VIOLATION);
    assert_eq!(client.offset_at(name, EARLIEST), Ok(0));
    set_policy("compact,delete");
    let response = wire.call(&request);
    let results = Vec::from_iter(response.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions
            .map(|it| (topic.name.as_str(), it.partition_index, it.error_code, it.low_watermark))
    }));
    let absent = ("absent", 0, code::UNKNOWN_TOPIC_OR_PARTITION, -1);
    assert_eq!(results, [absent, (name, 1, code::OFFSET_OUT_OF_RANGE, -1), (name, 0, 0, 3)]);
    assert_eq!(client.offset_at(name, EARLIEST), Ok(3));
}

pub(super) fn init_producer_id(case @ &Case { name, wire, .. }: &Case, client: &mut Connection) {
    let request = message!(
        wire,
        InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 60_000 }
    );
    let first = wire.call(&request);
    assert_eq!((first.error_code, first.producer_epoch), (0, 0));
    let batch = Batch { producer: (first.producer_id.0, 0, 0), ..Batch::of(&samples()) }.encode();
    assert_eq!([client.produce(name, &batch), client.produce(name, &batch)], [Ok(0), Ok(0)]);
    if wire.version >= 3 {
        // Without a transactional id, Kafka responds to a known producer with a new id.
        let known = request.clone().with_producer_id(first.producer_id).with_producer_epoch(0);
        let second = wire.call(&known);
        assert_eq!((second.error_code, second.producer_epoch), (0, 0));
        assert_ne!(second.producer_id, first.producer_id);
    }
    start_producer(case);
}
