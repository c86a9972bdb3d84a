//! The retry of a stored batch gets its first offsets, whichever setting of its topic has changed. `behaviour` has that
//! rule for every interface. These tests add timestamps, compressed batches and appends to whole topics.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::batches::zstd;
use super::fetcher::{batch_of, cluster, compressible};
use super::support::block_on;
use crate::kafka::{Batch, Connection, LATEST, Record, code};
use crate::servers::Servers;

/// Settings that reject the records of these tests, with Kafka's error code and that of HTTP.
const STRICTER: [(&str, &str, i16, &str); 3] = [
    ("cleanup.policy", "compact", code::INVALID_RECORD, "key_required"),
    ("max.message.bytes", "90", code::MESSAGE_TOO_LARGE, "record_too_large"),
    ("message.timestamp.after.max.ms", "0", code::INVALID_TIMESTAMP, "timestamp_ahead"),
];

fn in_half_an_hour_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_millis() as i64 + 1_800_000
}

fn retry_batches(client: &mut Connection) {
    let timestamp = in_half_an_hour_ms();
    let records = Vec::from_iter(compressible(10).into_iter().map(|it| Record {
        key: None,
        timestamp,
        ..it
    }));
    let batches = [Batch::of(&records), batch_of(&records, (4, zstd))];
    for (setting, value, error, _) in STRICTER {
        let topic = &format!("kafka.{setting}");
        client.create_topic(topic, 1, &[("compression.type", "zstd".to_owned())]).expect("created");
        let send = |client: &mut Connection, sequence| {
            [0, 1].map(|id: usize| {
                let batch = Batch { producer: (id as i64, 0, sequence), ..batches[id].clone() };
                client.produce(topic, &batch.encode())
            })
        };
        assert_eq!(send(client, 0), [Ok(0), Ok(10)]);
        client.set_config(topic, setting, value).expect("changed");
        assert_eq!(send(client, 10), [Err(error); 2], "{setting}");
        assert_eq!(send(client, 0), [Ok(0), Ok(10)], "REJECTED for {setting}");
        assert_eq!(client.offset_at(topic, LATEST), Ok(20));
    }
}

/// The record for partition 1 is the only one that the settings reject.
fn retry_appends_to_a_topic(servers: &Servers, number: usize, admin: &mut Connection) {
    let valid = json!({"partition": 0, "key": "k", "text": "a"});
    let other = json!({"partition": 1, "text": "b".repeat(100), "timestamp": in_half_an_hour_ms()});
    let body = format!("{valid}\n{other}\n");
    for (setting, value, _, error) in STRICTER {
        let topic = &format!("http.{setting}");
        admin.create_topic(topic, 2, &[]).expect("created");
        let send = |key: &str| -> Value {
            let line = format!("POST /v1/topics/{topic}/records");
            let headers =
                format!("Content-Type: application/x-ndjson\r\nIdempotency-Key: {key}\r\n");
            let (_, text) =
                block_on(servers.call(number, &line, &headers, &body)).expect("a response");
            serde_json::from_str(&text).expect("JSON")
        };
        let mut stored = send("first");
        assert_eq!(stored["records"], 2, "{stored}");
        admin.set_config(topic, setting, value).expect("changed");
        let rejected = send("second");
        assert_eq!([&rejected["code"], &rejected["record"]], [&json!(error), &json!(2)]);
        (0..2).for_each(|partition| stored["partitions"][partition]["duplicate"] = json!(true));
        assert_eq!(send("first"), stored, "REJECTED for {setting}");
        assert_eq!(admin.offset_at(topic, LATEST), Ok(1), "a rejected request has stored a part");
    }
}

#[test]
fn a_standalone_server_recognizes_a_retry_under_stricter_settings() {
    let servers = block_on(Servers::standalone(&[]));
    let client = &mut Connection::to(&servers.kafka[0]);
    retry_batches(client);
    retry_appends_to_a_topic(&servers, 0, client);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_recognizes_a_retry_under_stricter_settings() {
    let (servers, leader) = cluster();
    let client = &mut Connection::to(&leader);
    retry_batches(client);
    retry_appends_to_a_topic(&servers, 1 - block_on(servers.leader()), client);
}
