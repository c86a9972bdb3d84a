//! `--compatible-with`, and what operators are told about a rollback. `tests/harness/rollback` rolls back to the
//! previous release itself.

use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::{
    Broker, TOPIC, block_on, large_uncompressed_batch, small_uncompressed_batch, until,
};
use crate::cli::support::Place;
use crate::kafka::{Batch, Connection, Record};
use crate::servers::{Servers, proglog, program};

const FLAG: &str = "--compatible-with=0.1.3";

fn rollback(servers: &Servers, number: usize, command: &str) -> Value {
    let printed = block_on(servers.run(number, &format!("{command} --output json")));
    serde_json::from_str::<Value>(&printed.expect("a status")).expect("JSON")["rollback"].take()
}

/// Replaces a topic, which stores what version 0.1.7 can't read, unless a server stays compatible with it.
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

/// Sends a batch that version 0.1.5 can't read once it is stored as it came.
fn send_large_batch(servers: &Servers, leader: usize) {
    let mut producer = Connection::to(&servers.kafka[leader]);
    producer.produce(TOPIC, &large_uncompressed_batch().encode()).expect("stored");
}

/// Sends a batch that version 0.1.6 can't read once it is stored as it came.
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
    assert_eq!(broker.connect().produce(TOPIC, &ten_records()), Ok(0));
    assert_eq!(broker.connect().delete_records(TOPIC, 5), Ok(0));
    let status = rollback(&broker.0, 0, "info");
    assert!(status["possible"] == true && status["new_formats"] == false, "{status}");

    restart_without_flag(&mut broker.0, 0);
    assert_eq!(broker.connect().delete_records(TOPIC, 5), Ok(5));
    let status = rollback(&broker.0, 0, "info");
    assert!(status["possible"] == true && status["new_formats"] == true, "{status}");
    assert!(broker.0.end(0, Signal::TERM));
    assert!(!broker.0.said(0).contains("rollback"), "0.1.8 reads an exact start");
    let dir = broker.0.log_dir(0).display().to_string();
    let info = block_on(proglog(&["--dir", &dir, "info"])).expect("printed");
    assert!(info.contains("to 0.1.8 is possible"), "{info}");
}

#[test]
fn a_swap_ends_the_rollback_to_an_older_release_only_without_its_flag() {
    let flag = "--compatible-with=0.1.7";
    let mut broker = Broker::start_with(&[flag]);
    replace_topic(&broker.0, "first");
    assert_eq!(rollback(&broker.0, 0, "info")["possible"], true);

    broker.0.flags[0].retain(|other| other != flag);
    restart_without_flag(&mut broker.0, 0);
    replace_topic(&broker.0, "second");
    let info = block_on(broker.0.run(0, "info")).expect("printed");
    assert!(info.contains("to 0.1.8 is possible"), "{info}");

    broker.0.flags[0].push(flag.to_owned());
    restart_without_flag(&mut broker.0, 0);
    let info = block_on(broker.0.run(0, "info")).expect("printed");
    assert!(info.contains("to 0.1.7 isn't possible") && info.contains("--replace"), "{info}");
}

#[test]
fn the_log_of_a_new_directory_names_no_other_version() {
    let mut broker = Broker::start_with(&[]);
    send_large_batch(&broker.0, 0);
    send_small_batch(&broker.0, 0);
    replace_topic(&broker.0, "replaced");
    restart_without_flag(&mut broker.0, 0);
    assert_eq!(broker.connect().delete_records(TOPIC, 1), Ok(1));
    let limit = format!("topics set {TOPIC} --compress --retain-bytes 1MiB");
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
    for release in ["0.1.5", "0.1.6", "0.1.7", "0.1.8"] {
        let broker = Broker::start_with(&[&format!("--compatible-with={release}")]);
        assert_eq!(broker.connect().produce(TOPIC, &ten_records()), Ok(0));
        assert_eq!(broker.connect().delete_records(TOPIC, 5), Ok(5));
        send_large_batch(&broker.0, 0);
        send_small_batch(&broker.0, 0);
        let status = rollback(&broker.0, 0, "info");
        assert_eq!(status["version"], release);
        assert!(status["possible"] == true && status["new_formats"] == false, "{status}");
    }
}

#[test]
fn a_flag_that_comes_too_late_is_announced_by_serve_but_not_by_dev() {
    let mut broker = Broker::start_with(&[FLAG]);
    restart_without_flag(&mut broker.0, 0);
    assert_eq!(broker.connect().produce(TOPIC, &ten_records()), Ok(0));
    assert_eq!(broker.connect().delete_records(TOPIC, 5), Ok(5));
    replace_topic(&broker.0, "replaced");
    assert!(broker.0.end(0, Signal::TERM));

    let mut dev = Command::new(program());
    dev.arg("--dir").arg(broker.0.log_dir(0)).args(["dev", FLAG, "--", "true"]);
    let ended = dev.output().expect("it runs");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success() && !said.contains("a rollback"), "{said}");

    broker.0.flags[0].push(FLAG.to_owned());
    broker.0.start_one(0);
    until("a warning", || broker.0.said(0).contains("despite --compatible-with").then_some(()));
    block_on(broker.0.wait_for_status(0, "/readyz", 200));
    let info = block_on(broker.0.run(0, "info")).expect("printed");
    assert!(info.contains("to 0.1.3 isn't possible") && info.contains("DeleteRecords"), "{info}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn one_node_with_the_flag_keeps_its_cluster_compatible() {
    let mut servers = Servers::stopped_with_kafka(3, &[]);
    servers.flags[2].push(FLAG.to_owned());
    let mut servers = block_on(servers.start_first(3));
    block_on(servers.run(0, "topics create t")).expect("created");
    let append_and_delete_at = |servers: &Servers, leader: usize, name: &str| {
        until("the leader responds", || {
            block_on(servers.run(leader, &format!("cluster lead {name}"))).ok()?;
            let mut connection = Connection::to(&servers.kafka[leader]);
            connection.produce(TOPIC, &ten_records()).ok()?;
            connection.delete_records(TOPIC, 5).ok()
        })
    };
    for (leader, name) in [(2, "c"), (0, "a")] {
        assert_eq!(append_and_delete_at(&servers, leader, name), 0);
        send_large_batch(&servers, leader);
        send_small_batch(&servers, leader);
        let status = rollback(&servers, leader, "cluster status");
        assert!(status["possible"] == true && status["new_formats"] == false, "{status}");
    }

    // As in an upgrade, each node starts with data.
    for number in 0..3 {
        restart_without_flag(&mut servers, number);
    }
    until("the start is exact", || (append_and_delete_at(&servers, 0, "a") == 5).then_some(()));
    let status = rollback(&servers, 0, "cluster status");
    assert!(status["possible"] == true && status["new_formats"] == true, "{status}");
}

#[test]
fn an_older_release_is_rejected_with_those_that_can_be_named() {
    let checked = block_on(proglog(&["serve", "--check-config", "--compatible-with", "0.1.2"]));
    assert!(checked.as_ref().is_err_and(|error| error.contains("0.1.7, 0.1.8")), "{checked:?}");
}
