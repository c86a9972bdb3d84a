//! What Kafka's clients see of evicted records.

use std::time::{Duration, Instant};

use super::support::{ALL, EVICTED, LOCAL, Server, TOPIC, just_before_ms, value};
use crate::broker::support::Broker;
use crate::kafka::{Connection, EARLIEST, Fields, LATEST, Outcome, Record, api, decode};

const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

const MAX_WAIT_MS: i32 = 30_000;
const TIERING: &str = "remote.storage.enable";

/// Runs a fetch, and fails if it has waited about as long as it may.
fn woken<T>(fetch: impl FnOnce() -> T) -> T {
    let begun = Instant::now();
    let fetched = fetch();
    assert!(begun.elapsed() < Duration::from_secs(25), "nothing has woken the fetch");
    fetched
}

/// Fetches with a long poll, as a consumer does.
pub(super) fn poll(kafka: &mut Connection, offset: u64) -> Outcome<Vec<(i64, Record)>> {
    kafka.send_fetch(TOPIC, offset.cast_signed(), MAX_WAIT_MS);
    woken(|| kafka.fetched())
}

/// Fetches partitions of [`TOPIC`] from their offsets with one long poll, and returns the number of records of each.
fn poll_all(kafka: &mut Connection, wanted: &[(i32, i64)]) -> Vec<Outcome<usize>> {
    let limits = Fields::default().i32(-1).i32(MAX_WAIT_MS).i32(1).i32(1 << 20);
    let topic = limits.i8(0).i32(0).i32(-1).i32(1).string(TOPIC);
    let partitions = topic.array(wanted, |out, (index, offset)| {
        out.i32(*index).i32(-1).i64(*offset).i64(-1).i32(1 << 20)
    });
    let mut response = woken(|| kafka.call(api::FETCH, 11, &partitions.i32(0).string("")));
    // The error code, the id of the session, and the number of topics.
    assert_eq!(response.skip_throttle_time().skip(2 + 4 + 4).string(), TOPIC);
    response.array(|partition| {
        let outcome = partition.skip(4).outcome();
        // Three offsets, no aborted transactions, and no preferred replica.
        let batches = partition.skip(3 * 8 + 4 + 4).bytes();
        outcome.map(|()| decode(&batches).len())
    })
}

/// The value that DescribeConfigs shows for [`TIERING`].
fn tiering(kafka: &mut Connection, topic: &str) -> String {
    let body = Fields::default().i32(1).i8(2).string(topic).i32(1).string(TIERING).i8(0);
    let mut response = kafka.call(api::DESCRIBE_CONFIGS, 2, &body);
    assert_eq!(response.skip_throttle_time().skip(4).outcome(), Ok(()));
    let _message = response.string();
    assert_eq!(response.skip(1).string(), topic);
    assert_eq!((response.i32(), &*response.string()), (1, TIERING));
    response.string()
}

#[test]
fn a_consumer_gets_each_record_once_and_a_download_ends_its_long_poll() {
    let server = Server::with_evicted();
    let mut kafka = server.kafka();
    assert_eq!(kafka.fetch(TOPIC, 2), Ok(Vec::new()), "a fetch doesn't wait for the bucket");
    server.flush();
    server.append(15..17);
    let mut fetched = Vec::new();
    while fetched.len() < 15 {
        let records = poll(&mut kafka, 2 + fetched.len() as u64).expect("records");
        assert!(!records.is_empty(), "the long poll has ended without a record");
        fetched.extend(records.into_iter().map(|(offset, record)| (offset, record.value)));
    }
    let wanted = (2..17_u64).map(|offset| (offset.cast_signed(), Some(value(offset).into_bytes())));
    assert_eq!(fetched, Vec::from_iter(wanted));
}

#[test]
fn a_cold_partition_does_not_hold_up_the_others_of_a_fetch() {
    let server = Server::with_evicted();
    let mut kafka = server.kafka();
    kafka.grow_topic(TOPIC, 2).expect("grown");
    let appended = server.call("POST /v1/logs/t~1/records", "Content-Type: text/plain\r\n", "hot");
    assert!(appended.0 < 300, "{appended:?}");
    server.hang_downloads();
    assert_eq!(poll_all(&mut kafka, &[(0, 0), (1, 0)]), [Ok(0), Ok(1)]);
    assert_eq!(poll_all(&mut kafka, &[(1, 0), (0, 0)]), [Ok(1), Ok(0)]);
}

#[test]
fn list_offsets_covers_the_bucket_and_the_disk() {
    let server = Server::start();
    let mut kafka = server.kafka();
    let mut offset_at = |timestamp| kafka.offset_at(TOPIC, timestamp).expect("an offset");
    server.append(EVICTED);
    assert_eq!([EARLIEST, EARLIEST_LOCAL, LATEST_TIERED].map(&mut offset_at), [0, 0, -1]);
    server.flush();
    let special = [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, MAX_TIMESTAMP, LATEST];
    assert_eq!(special.map(&mut offset_at), [0, 10, 9, 9, 10]);
    server.append(LOCAL);
    assert_eq!(special.map(&mut offset_at), [0, 10, 9, 14, 15]);
    for offset in ALL {
        assert_eq!(offset_at(just_before_ms(offset)), offset.cast_signed());
    }
    assert_eq!(offset_at(just_before_ms(ALL.end)), -1);
}

#[test]
fn the_setting_for_tiering_shows_whether_the_server_evicts() {
    let evicting = Server::start();
    let plain = Broker::start();
    for (mut kafka, evicts) in [(evicting.kafka(), "true"), (plain.connect(), "false")] {
        assert_eq!(tiering(&mut kafka, TOPIC), evicts);
        for given in ["true", "false"] {
            kafka.create_topic(given, 1, &[(TIERING, given.to_owned())]).expect("created");
            assert_eq!(tiering(&mut kafka, given), evicts, "created with {given}");
        }
        let created = kafka.create_topic("bad", 1, &[(TIERING, "perhaps".to_owned())]);
        assert_eq!(created, Err(crate::kafka::code::INVALID_CONFIG));
    }
}
