//! A topic's rules for timestamps, through every interface: `LogAppendTime`, and the limit for timestamps ahead.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Buf;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use proglog::testing::wire::v1::{self, log_client::LogClient};
use rustix::process::Signal;
use serde_json::Value;

use crate::broker::conformance::settings::Change::{Delete, Set};
use crate::broker::definitions::alter;
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Broker, TOPIC, block_on, until};
use crate::broker::wire::{Wire, only, text};
use crate::kafka::{Batch, Connection, Record, Transactional, code};
use crate::servers::{Servers, proglog};

const TYPE: &str = "message.timestamp.type";
const AHEAD: &str = "message.timestamp.after.max.ms";

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;

/// A time in 2001.
const LONG_AGO: i64 = 1_000_000_000_000;

/// A partition other than the first, whose log doesn't hold the topic's definition.
const SECOND: &str = "t~1";

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_millis() as i64
}

fn batch_at(times: &[i64]) -> Batch {
    let record = |timestamp: &i64| Record { timestamp: *timestamp, ..Record::of(b"value") };
    Batch::of(&Vec::from_iter(times.iter().map(record)))
}

/// Returns the offset and the append time of the response.
fn produce(address: &str, batch: &Batch) -> (i64, i64) {
    let partition = PartitionProduceData::default().with_records(Some(batch.encode().into()));
    let topic =
        TopicProduceData::default().with_name(text(TOPIC)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]);
    let response = Wire::new(Connection::to(address), 9).call(&request);
    let partition = only(&only(&response.responses).partition_responses);
    assert_eq!(partition.error_code, 0);
    (partition.base_offset, partition.log_append_time_ms)
}

/// For each fetched batch: whether it has `LogAppendTime`, its greatest timestamp, and its number of records.
fn fetch_batches(address: &str) -> Vec<(bool, i64, i32)> {
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(text(TOPIC)).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_topics(vec![topic]);
    let response = Wire::new(Connection::to(address), 12).call(&request);
    let mut rest = only(&only(&response.responses).partitions).records.clone().expect("records");
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let batch = rest.split_to(12 + (&rest[8..]).get_u32() as usize);
        let is_append_time = (&batch[21..]).get_i16() & 0x08 != 0;
        batches.push((is_append_time, (&batch[35..]).get_i64(), (&batch[57..]).get_i32()));
    }
    batches
}

/// The ways other than Kafka's protocol to append a record with a time.
#[derive(Clone, Copy, Debug)]
enum Interface {
    Http,
    Grpc,
    GrpcStream,
    /// The command line, on the directory of a server that is stopped meanwhile.
    Directory,
}

use Interface::{Directory, Grpc, GrpcStream, Http};

/// Appends to [`SECOND`]. The error is the text of the rejection.
fn append(servers: &mut Servers, number: usize, by: Interface, time: i64) -> Result<(), String> {
    let line = format!("{{\"text\":\"a\",\"timestamp\":{time}}}\n");
    let file = servers.log_dir(number).with_extension("json").display().to_string();
    fs::write(&file, &line).expect("written");
    let command = format!("--log {SECOND} append --format json --output json {file}");
    match by {
        Http => {
            let request = format!("POST /v1/logs/{SECOND}/records");
            let headers = "Content-Type: application/x-ndjson\r\n";
            let (status, body) =
                block_on(servers.call(number, &request, headers, &line)).expect("a response");
            if status == 201 { Ok(()) } else { Err(body) }
        }
        Grpc => block_on(servers.run(number, &command)).map(drop),
        GrpcStream => block_on(append_in_stream(&servers.grpc[number], time)),
        Directory => {
            assert!(servers.end(number, Signal::TERM));
            let dir = servers.log_dir(number).display().to_string();
            let appended = block_on(proglog(&Vec::from_iter(
                ["-d", &dir].into_iter().chain(command.split(' ')),
            )));
            servers.start_one(number);
            block_on(servers.wait_for_status(number, "/readyz", 200));
            appended.map(drop)
        }
    }
}

async fn append_in_stream(address: &str, time: i64) -> Result<(), String> {
    let mut client = LogClient::connect(format!("http://{address}")).await.expect("a connection");
    let record = v1::Record { timestamp_us: time.cast_unsigned() * 1000, ..v1::Record::default() };
    let message = v1::ProduceRequest { record: Some(record), expected_offset: None };
    let mut request = tonic::Request::new(futures_util::stream::iter([message]));
    request.metadata_mut().insert("proglog-log", SECOND.parse().expect("a name"));
    let mut responses = client.produce_stream(request).await.expect("a stream").into_inner();
    responses.message().await.map(drop).map_err(|status| format!("{status:?}").to_lowercase())
}

/// The time of the newest record of [`SECOND`] in the log, and its producer's timestamp if that differs.
fn newest(servers: &Servers, number: usize) -> (i64, Option<i64>) {
    let read = servers.run(number, "--log t~1 read --offset=-1 --format json");
    let record: Value = serde_json::from_str(&block_on(read).expect("a record")).expect("JSON");
    let time: jiff::Timestamp =
        record["timestamp"].as_str().expect("a time").parse().expect("a time");
    (time.as_millisecond(), record["created_ms"].as_i64())
}

/// Calls `check` for each interface of a standalone server, and of a follower, once the topic has this setting.
fn through_each_interface(setting: (&str, &str), check: impl Fn(&mut Servers, usize, Interface)) {
    let (cluster, leader) = start_cluster(&[]);
    Connection::to(&cluster.kafka[leader]).grow_topic(TOPIC, 2).expect("grown");
    let of_follower = (cluster, (leader + 1) % 3, &[Http, Grpc, GrpcStream][..]);
    for (mut servers, number, interfaces) in
        [of_follower, (Broker::start().0, 0, &[Http, Grpc, GrpcStream, Directory])]
    {
        assert_eq!(alter(&servers.kafka[number], TOPIC, &[Set(setting.0, setting.1)]), 0);
        for interface in interfaces {
            eprintln!("{interface:?}");
            check(&mut servers, number, *interface);
        }
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn log_append_time_replaces_the_timestamps_of_every_interface() {
    through_each_interface((TYPE, "LogAppendTime"), |servers, number, interface| {
        for time in [LONG_AGO, now() + 30 * MINUTE, now() + 48 * HOUR] {
            let before = now();
            assert_eq!(append(servers, number, interface, time), Ok(()));
            let (stored, created) = newest(servers, number);
            assert!(
                (before..=now()).contains(&stored) && created.is_none(),
                "{stored} {created:?}"
            );
        }
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topics_limit_for_timestamps_ahead_holds_in_every_interface() {
    through_each_interface((AHEAD, "10800000"), |servers, number, interface| {
        let rejection = append(servers, number, interface, now() + 4 * HOUR).expect_err("too far");
        assert!(rejection.contains("timestamp_ahead"), "{rejection}");
        let before = now();
        assert_eq!(append(servers, number, interface, before + 2 * HOUR), Ok(()));
        let (stored, created) = newest(servers, number);
        assert!((before..=now()).contains(&stored), "{stored} isn't the time of the append");
        assert_eq!(created, Some(before + 2 * HOUR));
    });
}

#[test]
fn a_record_keeps_its_arrival_in_a_log_that_is_ahead_unless_its_topic_has_log_append_time() {
    let broker = Broker::start();
    let ahead = now() + 30 * MINUTE;
    assert_eq!(produce(broker.address(), &batch_at(&[ahead])), (0, -1));
    let kept_arrival = || {
        let line = format!("POST /v1/logs/{TOPIC}/records");
        let appended = broker.0.call(0, &line, "Content-Type: text/plain\r\n", "a");
        assert_eq!(block_on(appended).map(|(status, _)| status), Some(201));
        let read = format!("--log {TOPIC}~0 read --offset=-1 --format json");
        block_on(broker.0.run(0, &read)).expect("a record").contains("created_ms")
    };
    assert!(kept_arrival());
    assert_eq!(alter(broker.address(), TOPIC, &[Set(TYPE, "LogAppendTime")]), 0);
    assert!(!kept_arrival());
}

#[test]
fn a_record_far_ahead_keeps_its_timestamp_but_is_searched_by_its_append() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let start = now();
    let times = [start + 2 * HOUR, i64::MAX, start + 30 * MINUTE];
    assert_eq!(produce(broker.address(), &batch_at(&times)), (0, -1));
    let fetched = client.fetch(TOPIC, 0).expect("records");
    assert_eq!(Vec::from_iter(fetched.iter().map(|(_, record)| record.timestamp)), times);
    let found = [0, 20 * MINUTE, 40 * MINUTE].map(|after| client.offset_at(TOPIC, start + after));
    assert_eq!(found, [Ok(0), Ok(2), Ok(-1)]);

    assert_eq!(alter(broker.address(), TOPIC, &[Set(AHEAD, "60000")]), 0);
    let near = batch_at(&[now() + 30 * MINUTE]).encode();
    assert_eq!(client.produce(TOPIC, &near), Err(code::INVALID_TIMESTAMP));
    assert_eq!(alter(broker.address(), TOPIC, &[Delete(AHEAD)]), 0);
    assert_eq!(client.produce(TOPIC, &near), Ok(3));
}

#[test]
fn the_servers_limit_holds_for_kafkas_clients_if_the_flag_is_given_and_the_topic_has_none() {
    let broker = Broker::start_with(&["--max-timestamp-ahead", "1h"]);
    let far = batch_at(&[now() + 2 * HOUR]).encode();
    assert_eq!(broker.connect().produce(TOPIC, &far), Err(code::INVALID_TIMESTAMP));
    assert_eq!(alter(broker.address(), TOPIC, &[Set(AHEAD, "9223372036854775807")]), 0);
    assert_eq!(broker.connect().produce(TOPIC, &far), Ok(0));
}

#[test]
fn a_fetched_batch_has_one_append_time_and_older_records_keep_theirs() {
    let broker = Broker::start();
    let address = broker.address();
    assert_eq!(produce(address, &batch_at(&[LONG_AGO, LONG_AGO + 5, LONG_AGO + 2])), (0, -1));
    assert_eq!(alter(address, TOPIC, &[Set(TYPE, "LogAppendTime")]), 0);
    let before = now();
    let (_, first) = produce(address, &batch_at(&[LONG_AGO, -1, before + 48 * HOUR]));
    assert!((before..=now()).contains(&first), "{first}");
    until("the next millisecond", || (now() > first).then_some(()));
    let (_, second) = produce(address, &batch_at(&[LONG_AGO]));
    let older = [(true, LONG_AGO, 1), (true, LONG_AGO + 5, 1), (false, LONG_AGO + 2, 1)];
    assert_eq!(
        fetch_batches(address),
        [&older[..], &[(true, first, 3), (true, second, 1)]].concat()
    );
    assert_eq!(broker.connect().offset_at(TOPIC, second), Ok(6));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_retry_gets_the_time_of_its_first_attempt_also_after_a_failover() {
    let (mut servers, leader) = start_cluster(&[]);
    assert_eq!(alter(&servers.kafka[leader], TOPIC, &[Set(TYPE, "LogAppendTime")]), 0);
    let batch = Batch { producer: (7, 0, 0), ..batch_at(&[LONG_AGO, LONG_AGO]) };
    let before = now();
    let first = produce(&servers.kafka[leader], &batch);
    assert!(first.1 >= before, "{first:?}");
    until("the next millisecond", || (now() > first.1).then_some(()));
    assert_eq!(produce(&servers.kafka[leader], &batch), first);
    servers.end(leader, Signal::KILL);
    let leader = find_coordinator(&servers, Some(leader));
    assert_eq!(produce(&servers.kafka[leader], &batch), first);
    assert_eq!(fetch_batches(&servers.kafka[leader]), [(true, first.1, 2)]);
}

#[test]
fn a_producer_behind_an_open_transaction_is_told_the_time_of_its_append() {
    let broker = Broker::start();
    assert_eq!(alter(broker.address(), TOPIC, &[Set(TYPE, "LogAppendTime")]), 0);
    assert_eq!(Transactional::start(broker.address(), "id").send(TOPIC, 0, &["open"]), Ok(0));
    let before = now();
    let (offset, time) = produce(broker.address(), &batch_at(&[LONG_AGO]));
    assert!(offset == 1 && time >= before, "{offset} {time}");
}

#[test]
fn an_append_to_a_topic_reports_only_the_times_that_the_topic_keeps() {
    let broker = Broker::start();
    let dir = broker.0.log_dir(0);
    let file = dir.with_extension("json").display().to_string();
    let lines = |times: [i64; 2]| {
        times.map(|time| format!("{{\"text\":\"a\",\"timestamp\":{time}}}\n")).concat()
    };
    let check = |times: [i64; 2], target: &str| {
        fs::write(&file, lines(times)).expect("written");
        let command = format!("{target} --format json --output json {file}");
        let said = block_on(broker.0.run(0, &command)).expect("appended");
        assert!(!said.contains("older_timestamps") && !said.contains("expired"), "{said}");
    };
    assert_eq!(alter(broker.address(), TOPIC, &[Set(AHEAD, "10800000")]), 0);
    check([now() + 2 * HOUR, now() + 30 * MINUTE], "--log t~0 append");

    let settings = [Set(TYPE, "LogAppendTime"), Set("retention.ms", "86400000")];
    assert_eq!(alter(broker.address(), TOPIC, &settings), 0);
    check([LONG_AGO + 5, LONG_AGO], "append --topic t --partition 2");
    let before = now();
    let request = "POST /v1/topics/t/records?partition=1";
    let headers = "Content-Type: application/x-ndjson\r\n";
    let body = lines([LONG_AGO, before + 48 * HOUR]);
    let (status, said) = block_on(broker.0.call(0, request, headers, &body)).expect("a response");
    assert!(status == 201 && !said.contains("warning"), "{said}");
    assert!((before..=now()).contains(&newest(&broker.0, 0).0));
}
