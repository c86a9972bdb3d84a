//! Kafka's `retention.bytes` is the least that is kept, and `--retain-bytes` the most, with the default segment size.

use crate::broker::restarts::start_cluster;
use crate::broker::support::{Broker, TOPIC, block_on, until_tick};
use crate::kafka::{Batch, Connection, Record};
use crate::servers::Servers;

/// Each record fills a segment, and takes a little more than a million bytes.
const RECORD_BYTES: usize = 1_000_000;
const N_RECORDS: u64 = 7;
const LIMIT: &str = "4400000";

/// Waits until a log has no more than `n_records`, and checks that it has exactly those.
fn assert_keeps(servers: &Servers, number: usize, log: &str, n_records: u64) {
    let n_kept = until_tick(log, || {
        let (_, body) = block_on(servers.get(number, &format!("/v1/logs/{log}")))?;
        let about: serde_json::Value = serde_json::from_str(&body).expect("JSON");
        Some(N_RECORDS - about["lowest_offset"].as_u64()?).filter(|n_kept| *n_kept <= n_records)
    });
    assert_eq!(n_kept, n_records, "{log}");
}

fn check_limits(servers: &Servers, number: usize) {
    let mut kafka = Connection::to(&servers.kafka[number]);
    kafka.create_topic("least", 1, &[("retention.bytes", LIMIT.to_owned())]).expect("created");
    let value = "v".repeat(RECORD_BYTES);
    let batch = Batch::of(&[Record::of(value.as_bytes())]).encode();
    for _ in 0..N_RECORDS {
        kafka.produce("least", &batch).expect("stored");
        kafka.produce(TOPIC, &batch).expect("stored");
        let appended = block_on(servers.call(number, "POST /v1/records", "", &value));
        assert_eq!(appended.expect("a response").0, 201);
    }
    assert_keeps(servers, number, "@default", 4);
    assert_keeps(servers, number, TOPIC, 4);
    assert_keeps(servers, number, "least", 5);
    block_on(servers.run(number, &format!("topics set least --retain-bytes {LIMIT} --yes")))
        .expect("set");
    assert_keeps(servers, number, "least", 4);
}

#[test]
fn a_server_keeps_the_floor_of_each_kind_of_limit() {
    check_limits(&Broker::start_with(&["--retain-bytes", LIMIT]).0, 0);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_cluster_keeps_the_floor_of_each_kind_of_limit() {
    let (servers, leader) = start_cluster(&["--retain-bytes", LIMIT]);
    check_limits(&servers, leader);
}
