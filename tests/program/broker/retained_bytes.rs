//! A size limit on a server: in a restored copy, across an upgrade, and beside records that wait for the packer, also
//! when a setting or the leader changes.

use std::fs;
use std::path::Path;
use std::process::Command;

use proglog::testing::log::{LogName, pack_without_counts};
use rustix::process::Signal;
use serde_json::Value;

use super::fetcher::{TOPIC, batch_of};
use super::stored_batches::{files_in, run_in};
use super::support::{Broker, block_on, until_long_pass, until_tick};
use crate::cli::support::promote;
use crate::kafka::{Batch, Connection, EARLIEST, Record};
use crate::servers::{Servers, program};

/// The size of each batch as it is sent.
const BATCH_BYTES: usize = 100_000;

fn run(broker: &Broker, command: &str) -> String {
    block_on(broker.0.run(0, command)).expect(command)
}

fn start(flags: &[&str], settings: &str) -> Broker {
    let broker = Broker::start_with(flags);
    run(&broker, &format!("topics create {TOPIC} {settings}"));
    broker
}

/// Produces batches whose records all have the same value.
fn produce(broker: &Broker, n_batches: usize, n_records: usize) {
    let mut kafka = broker.connect();
    for _ in 0..n_batches {
        let mut value = vec![0; BATCH_BYTES];
        fastrand::fill(&mut value);
        let record = |_| Record {
            key: Some(fastrand::u64(..).to_string().into()),
            timestamp: 1_700_000_000_000,
            ..Record::of(&value)
        };
        let compress = |plain: &[u8]| zstd::bulk::compress(plain, 3).expect("compressed");
        let batch = batch_of(&Vec::from_iter((0..n_records).map(record)), (4, compress));
        kafka.produce(TOPIC, &batch.encode()).expect("stored");
    }
}

fn start_of(broker: &Broker) -> i64 {
    broker.connect().offset_at(TOPIC, EARLIEST).expect("an offset")
}

/// Waits until retention has checked all logs, by waiting until it has trimmed another topic twice.
fn start_after_retention(broker: &Broker) -> i64 {
    let settings = r#"{"retain_bytes": 1, "segment_bytes": 1024}"#;
    let json = "Content-Type: application/json\r\n";
    let created = block_on(broker.0.call(0, "PUT /v1/topics/witness", json, settings));
    assert_eq!(created.expect("a response").0, 201);
    let mut kafka = broker.connect();
    let batch = Batch::of(&[Record::of(&[0; 1024])]).encode();
    for _ in 0..3 {
        let offset = kafka.produce("witness", &batch).expect("stored");
        until_tick("retention has run", || {
            (kafka.offset_at("witness", EARLIEST) == Ok(offset)).then_some(())
        });
    }
    kafka.delete_topic("witness").expect("deleted");
    start_of(broker)
}

/// Appends records of [`BATCH_BYTES`] that have one key, and that compress to almost nothing.
fn produce_plain(kafka: &mut Connection, n_records: usize) {
    let record = Record { key: Some(b"k".to_vec()), ..Record::of(&vec![1; BATCH_BYTES]) };
    let batch = Batch::of(&[record]).encode();
    for _ in 0..n_records {
        kafka.produce(TOPIC, &batch).expect("stored");
    }
}

/// What `info` shows of the size limit.
fn size_limit(broker: &Broker) -> Value {
    let info = run(broker, &format!("info --log {TOPIC} --output json"));
    serde_json::from_str::<Value>(&info).expect("JSON")["size_limit"].take()
}

/// How many records of [`BATCH_BYTES`] count, and how many wait.
fn counted_and_waiting(servers: &Servers, number: usize) -> [u64; 2] {
    let topic = block_on(servers.wait_for_status(number, &format!("/v1/topics/{TOPIC}"), 200));
    let topic: Value = serde_json::from_str(&topic).expect("JSON");
    let limit = &topic["logs"][0]["size_limit"];
    ["counted_bytes", "waiting_bytes"]
        .map(|field| limit[field].as_u64().expect(field) / BATCH_BYTES as u64)
}

/// Starts a server with a compressed topic that has a limit of 1 MiB, and one record from before any baselines. With
/// `is_packed`, the directory is of version 0.1.4, and the record is in a pack without counts.
fn start_upgraded(is_packed: bool) -> Broker {
    let servers = Servers::stopped_standalone(&[]);
    let dir = servers.log_dir(0);
    if is_packed {
        let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/0.1.4/standalone");
        assert!(
            Command::new("cp")
                .args(["-R", released])
                .arg(&dir)
                .status()
                .expect("cp runs")
                .success()
        );
    }
    run_in(&dir, &format!("topics create {TOPIC} --compress --retain-bytes 1MiB"));
    let mut append = assert_cmd::Command::new(program());
    append
        .arg("--dir")
        .arg(&dir)
        .args(["append", "--topic", TOPIC])
        .write_stdin("old")
        .assert()
        .success();
    if is_packed {
        pack_without_counts(&dir, &LogName::new(TOPIC).expect("a name")).expect("a pack");
    }
    Broker(block_on(servers.start_first(1)))
}

fn stored_bytes(dir: &Path) -> usize {
    files_in(dir).iter().map(|path| path.metadata().expect("a file").len() as usize).sum()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_restored_copy_stays_compressed_and_keeps_what_its_source_kept() {
    let mut broker = start(&[], "--compact --retain-bytes 500000B --segment-bytes 1KiB");
    start_after_retention(&broker);
    produce(&broker, 4, 10);
    // The backup compacts its copy, and so rewrites all records.
    run(&broker, &format!("topics set {TOPIC} --compress=false"));
    let backup = tempfile::tempdir().expect("a directory");
    run(&broker, &format!("backup --prune {}", backup.path().display()));
    assert!(broker.0.end(0, Signal::TERM));
    let dir = broker.0.log_dir(0);
    fs::remove_dir_all(&dir).expect("removed");
    run_in(&dir, &format!("restore {}", backup.path().display()));
    promote(&dir);
    assert!(stored_bytes(&dir) < 1_000_000, "the copy was EXPANDED");

    broker.0.start_one(0);
    block_on(broker.0.wait_for_status(0, "/readyz", 200));
    assert_eq!(start_after_retention(&broker), 0, "the copy has LOST records");
    run(&broker, &format!("topics set {TOPIC} --compact=false --yes"));
    // Records that arrive before retention has seen the change would count nothing.
    start_after_retention(&broker);
    produce(&broker, 3, 1);
    until_tick("new records displace old ones", || (start_of(&broker) > 0).then_some(()));
    assert!(start_after_retention(&broker) <= 3 * 10);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_limit_from_before_the_upgrade_keeps_a_segment_until_it_is_lowered() {
    let mut broker = start_upgraded(true);
    produce(&broker, 50, 2);
    until_tick("a warning", || broker.0.said(0).contains("lower that limit").then_some(()));
    for limit in ["1MiB", "2MiB"] {
        run(&broker, &format!("topics set {TOPIC} --retain-bytes {limit} --yes"));
        assert_eq!(start_after_retention(&broker), 0, "{limit}");
    }
    broker.kill_and_restart();
    assert_eq!(start_after_retention(&broker), 0);
    assert!(run(&broker, &format!("topics describe {TOPIC}")).contains("the limit is old"));
    run(&broker, &format!("topics set {TOPIC} --retain-bytes 1500KiB --yes"));
    assert_eq!(size_limit(&broker)["old"], false);
    until_tick("the limit applies", || (start_of(&broker) > 0).then_some(()));
}

#[test]
fn a_new_limit_applies_to_a_compressing_producer_as_given() {
    let broker = start(&[], "--retain-bytes 1MiB");
    produce(&broker, 40, 2);
    until_tick("the limit applies", || (start_of(&broker) >= 2 * 10).then_some(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn frequent_backups_of_stored_batches_take_few_files_and_little_more_space() {
    let broker = start(&[], "--compress");
    let backup = tempfile::tempdir().expect("a directory");
    for _ in 0..10 {
        produce(&broker, 1, 6);
        run(&broker, &format!("backup {}", backup.path().display()));
    }
    assert!(files_in(backup.path()).len() < 2 * 10);
    assert!(stored_bytes(backup.path()) < 16 * BATCH_BYTES);
    assert_eq!(
        run_in(backup.path(), &format!("read --topic {TOPIC} --format %o")).lines().count(),
        60
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_limit_on_records_that_no_older_version_has_packed_applies_as_given() {
    let broker = start_upgraded(false);
    produce(&broker, 40, 2);
    until_tick("the limit applies", || (start_of(&broker) >= 2 * 10).then_some(()));
    assert_eq!(size_limit(&broker)["old"], false);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn records_that_waited_for_compaction_do_not_count_once_it_is_put_off() {
    // The server's limit begins to apply only with the change.
    for (limit, change) in [
        (" --retain-bytes 1MiB", "--compact=false"),
        (" --retain-bytes 1MiB", "--compact-min-lag 1h"),
        ("", "--compact=false"),
    ] {
        let settings = format!("--compact --segment-bytes 64KiB{limit}");
        let mut broker = start(&["--retain-bytes=1MiB"], &settings);
        produce_plain(&mut broker.connect(), 9);
        start_after_retention(&broker);
        run(&broker, &format!("topics set {TOPIC} {change} --yes"));
        start_after_retention(&broker);
        broker.kill_and_restart();
        produce_plain(&mut broker.connect(), 9);
        assert_eq!(start_after_retention(&broker), 0, "{change}: LOST");
        assert_eq!(counted_and_waiting(&broker.0, 0), [9, 9], "{change}");
        produce_plain(&mut broker.connect(), 2);
        until_tick("later records displace them", || (start_of(&broker) >= 9).then_some(()));
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn records_within_the_minimum_lag_go_on_counting_when_it_is_raised() {
    let broker = start(&[], "--compact --compact-min-lag 1h --retain-bytes 1MiB");
    produce_plain(&mut broker.connect(), 5);
    start_after_retention(&broker);
    run(&broker, &format!("topics set {TOPIC} --compact-min-lag 2h"));
    start_after_retention(&broker);
    assert_eq!(counted_and_waiting(&broker.0, 0), [5, 0]);
    let shown = size_limit(&broker);
    assert!(shown["counted_bytes"].as_u64() > Some(0) && shown["waiting_bytes"] == 0, "{shown}");
}

/// Checks that the records from before `turn_off` get compressed, and that only the later ones count in full.
fn check_end_of_compression(mut broker: Broker, turn_off: impl FnOnce(&mut Broker)) {
    produce_plain(&mut broker.connect(), 9);
    start_after_retention(&broker);
    assert!(stored_bytes(&broker.0.log_dir(0)) > 9 * BATCH_BYTES, "nothing waits");
    turn_off(&mut broker);
    let sees = |wanted| (counted_and_waiting(&broker.0, 0) == wanted).then_some(());
    until_tick("the earlier records are compressed", || sees([0, 0]));
    produce_plain(&mut broker.connect(), 9);
    assert_eq!(start_after_retention(&broker), 0, "LOST");
    assert_eq!(counted_and_waiting(&broker.0, 0), [9, 0]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn removing_the_servers_compression_affects_only_later_records() {
    check_end_of_compression(start(&["--compress"], "--retain-bytes 1MiB"), |broker| {
        broker.0.flags[0].retain(|flag| flag != "--compress");
        broker.kill_and_restart();
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn turning_compression_off_affects_only_later_records_even_if_the_limit_is_set_with_it() {
    check_end_of_compression(start(&[], "--compress"), |broker| {
        run(broker, &format!("topics set {TOPIC} --compress=false --retain-bytes 1MiB --yes"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_limit_counts_all_records_of_a_log_whose_compression_has_ended_before() {
    let broker = start(&[], "--compress");
    produce_plain(&mut broker.connect(), 9);
    for change in ["--compress=false", "--retain-bytes 1MiB"] {
        start_after_retention(&broker);
        run(&broker, &format!("topics set {TOPIC} {change} --yes"));
    }
    assert_eq!(counted_and_waiting(&broker.0, 0), [9, 0]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_leader_without_the_flag_compresses_a_limited_log_like_the_others_and_is_named() {
    let mut servers = Servers::stopped_with_kafka(3, &[]);
    servers.flags[0].push("--compress".to_owned());
    let servers = block_on(servers.start_first(3));
    let said = block_on(servers.wait_for_problem(2, "compression differs"));
    until_tick("c leads", || block_on(servers.run(2, "cluster lead c")).ok());
    assert!(said.contains("a: --compress") && said.contains("c: no --compress"), "{said}");
    let create = format!("topics create {TOPIC} --retain-bytes 1MiB --segment-bytes 64KiB");
    block_on(servers.run(2, &create)).expect("created");
    produce_plain(&mut Connection::to(&servers.kafka[2]), 30);
    // The newest segment may stay plain, once the log fits its limit.
    until_tick("c has compressed", || {
        matches!(counted_and_waiting(&servers, 2), [0, 0 | 1]).then_some(())
    });
    assert_eq!(Connection::to(&servers.kafka[2]).offset_at(TOPIC, EARLIEST), Ok(0), "LOST");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_large_backlog_is_kept_and_reported_with_its_cause() {
    let broker = start(&[], "--compact --retain-bytes 2MiB");
    run(&broker, &format!("--log {TOPIC} cursors set reader 0 --hold"));
    produce_plain(&mut broker.connect(), 350);
    assert_eq!(start_after_retention(&broker), 0, "LOST records that wait");
    until_tick("a warning", || broker.0.said(0).contains("has a backlog").then_some(()));
    let info = || run(&broker, &format!("info --topic {TOPIC}"));
    assert!(info().contains("waits for a hold"));
    let metrics = block_on(broker.0.wait_for_status(0, "/metrics", 200));
    assert!(
        metrics.contains(&format!("proglog_pack_backlog_bytes{{log=\"{TOPIC}\"}} 35")),
        "{metrics}"
    );

    run(&broker, &format!("--log {TOPIC} cursors delete reader"));
    until_long_pass("the report ends", || (!info().contains("backlog")).then_some(()));
    until_long_pass("the pass ends", || {
        (counted_and_waiting(&broker.0, 0) == [1, 0]).then_some(())
    });
}
