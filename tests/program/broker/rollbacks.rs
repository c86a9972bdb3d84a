//! `--compatible-with`, and what operators are told about a rollback. `tests/faults/upgrade/rollback` rolls back to the
//! previous release itself.

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::{
    Broker, TOPIC, block_on, large_uncompressed_batch, small_uncompressed_batch, until,
    uses_feature,
};
use crate::cli::support::Place;
use crate::kafka::{Batch, Connection, Record};
use crate::servers::{Servers, proglog};

const FLAG: &str = "--compatible-with=0.1.9";

fn rollback(servers: &Servers, number: usize, command: &str) -> Value {
    let printed = block_on(servers.run(number, &format!("{command} --output json")));
    serde_json::from_str::<Value>(&printed.expect("a status")).expect("JSON")["rollback"].take()
}

/// Creates a topic, and replaces it from a backup.
fn replace_topic(servers: &Servers, topic: &str) {
    let backup = Place::new();
    backup.run(&format!("topics create {topic}")).success();
    backup.run_with(&format!("append --topic {topic}"), b"old").success();
    let run = |words: &str| {
        backup.run(&format!("{words} --retry-for 1m --server {}", servers.grpc[0])).success()
    };
    run(&format!("topics create {topic}"));
    run(&format!("topics restore {topic} --from log --replace"));
}

fn ten_records() -> Vec<u8> {
    Batch::of(&Vec::from_iter((0..10).map(|_| Record::of(b"order")))).encode()
}

fn send_large_batch(servers: &Servers, leader: usize) {
    let mut producer = Connection::to(&servers.kafka[leader]);
    producer.produce(TOPIC, &large_uncompressed_batch().encode()).expect("stored");
}

fn send_small_batch(servers: &Servers, leader: usize) {
    let mut producer = Connection::to(&servers.kafka[leader]);
    producer.produce(TOPIC, &small_uncompressed_batch().encode()).expect("stored");
}

fn restart_without_flag(servers: &mut Servers, number: usize) {
    assert!(servers.end(number, Signal::TERM));
    servers.flags[number].retain(|flag| flag != FLAG);
    servers.start_one(number);
    block_on(servers.wait_for_status(number, "/readyz", 200));
}

#[test]
fn newer_features_are_off_until_the_flag_is_removed() {
    let mut broker = Broker::start_with(&[FLAG]);
    let status = rollback(&broker.0, 0, "info");
    assert!(status["possible"] == true && status["new_formats"] == false, "{status}");

    restart_without_flag(&mut broker.0, 0);
    let status = rollback(&broker.0, 0, "info");
    assert!(status["possible"] == true && status["new_formats"] == true, "{status}");
    assert!(broker.0.end(0, Signal::TERM));
    assert!(!broker.0.said(0).contains("rollback"));
    let dir = broker.0.log_dir(0).display().to_string();
    let info = block_on(proglog(&["--dir", &dir, "info"])).expect("printed");
    assert!(info.contains("to 0.1.9 is possible"), "{info}");
}

#[test]
fn the_log_of_a_new_directory_names_no_other_version() {
    let mut broker = Broker::start_with(&[]);
    send_large_batch(&broker.0, 0);
    send_small_batch(&broker.0, 0);
    replace_topic(&broker.0, "replaced");
    block_on(broker.0.run(0, "topics create packed --compress")).expect("created");
    until("columns are in use", || {
        uses_feature(&broker.0.log_dir(0), "ColumnBlocks").then_some(())
    });
    restart_without_flag(&mut broker.0, 0);
    assert_eq!(broker.connect().delete_records(TOPIC, 1), Ok(1));
    let limit = format!("topics set {TOPIC} --compress --retain-bytes 1MiB --yes");
    block_on(broker.0.run(0, &limit)).expect("set");
    broker.kill_and_restart();
    assert!(broker.0.end(0, Signal::TERM));

    let said = broker.0.said(0);
    assert!(said.contains(env!("CARGO_PKG_VERSION")), "{said}");
    let said = said.replace(env!("CARGO_PKG_VERSION"), "");
    assert!(!said.contains(" 0.1.") && !said.contains("rollback"), "{said}");
}

#[test]
fn the_features_of_the_named_release_stay_on_under_its_flag() {
    for release in ["0.1.8", "0.1.9"] {
        let broker = Broker::start_with(&[&format!("--compatible-with={release}")]);
        assert_eq!(broker.connect().produce(TOPIC, &ten_records()), Ok(0));
        assert_eq!(broker.connect().delete_records(TOPIC, 5), Ok(5));
        send_large_batch(&broker.0, 0);
        send_small_batch(&broker.0, 0);
        replace_topic(&broker.0, "replaced");
        for feature in ["UncompressedBatches", "SmallBatches", "SwapEnds"] {
            assert!(uses_feature(&broker.0.log_dir(0), feature), "{feature}");
        }
        let status = rollback(&broker.0, 0, "info");
        assert_eq!(status["version"], release);
        assert!(status["possible"] == true && status["new_formats"] == false, "{status}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn one_node_with_the_flag_keeps_its_cluster_compatible() {
    let mut servers = Servers::stopped_with_kafka(3, &[]);
    servers.flags[2].push(FLAG.to_owned());
    let mut servers = block_on(servers.start_first(3));
    for number in 0..3 {
        let status = rollback(&servers, number, "cluster status");
        assert!(status["possible"] == true && status["new_formats"] == false, "{status}");
    }

    restart_without_flag(&mut servers, 2);
    until("newer features are on", || {
        (rollback(&servers, 0, "cluster status")["new_formats"] == true).then_some(())
    });
}

#[test]
fn another_release_is_rejected_with_those_that_can_be_named() {
    let place = Place::new();
    for release in ["0.1.2", "0.1.7", env!("CARGO_PKG_VERSION"), "0.1"] {
        let run = place.run_bare(&format!("--dir log serve --compatible-with {release}"));
        assert_eq!(run.exit, Some(2), "{}", run.stderr);
        assert!(run.stderr.contains("it has to be 0.1.8 or 0.1.9"), "{}", run.stderr);
        assert!(!place.log().exists());
    }
}
