//! Transactions in a cluster: all nodes show the same records after a failover, a snapshot, damage or `cluster init`.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Broker, GROUP, TOPIC, block_on, until};
use crate::kafka::{Commit, Connection, Member, Record, Transactional, code};
use crate::servers::{NAMES, Servers, proglog};

/// Keeps a busy machine from causing an election, which would close the producer's connection.
pub(super) const STEADY: &str = "--election-timeout=4s";

pub(super) fn others(leader: usize) -> [usize; 2] {
    [1, 2].map(|step| (leader + step) % NAMES.len())
}

/// The values that one node shows, separated by spaces.
pub(super) fn read(servers: &Servers, number: usize) -> String {
    let command = format!("--log {TOPIC}~0 read");
    let lines = until("a read", || block_on(servers.run(number, &command)).ok());
    Vec::from_iter(lines.lines()).join(" ")
}

fn status_of(servers: &Servers, number: usize, offset: i64) -> (u16, String) {
    block_on(servers.get(number, &format!("/v1/logs/{TOPIC}/records/{offset}")))
        .expect("a response")
}

/// Runs a transaction with one record, and returns its offset.
fn run(producer: &mut Transactional, value: &str, is_commit: bool) -> i64 {
    let record = Record { key: Some(value.into()), ..Record::of(value.as_bytes()) };
    let offset = producer.send_records(TOPIC, 0, &[record]).expect("an append");
    assert_eq!(producer.try_end(is_commit), Some(Ok(())));
    offset
}

pub(super) fn topic_dir(servers: &Servers, number: usize) -> PathBuf {
    let logs = servers.log_dir(number).join("logs").read_dir().expect("a folder");
    let prefix = format!("{TOPIC}@");
    let mut dirs =
        logs.flatten().filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
    dirs.next().expect("a log").path()
}

/// Appends until the leader has purged all present entries from its WAL, so that a node that is down needs a snapshot.
pub(super) fn purge_wal(servers: &Servers, leader: usize) {
    let wal = servers.log_dir(leader).join("wal");
    let stores = || {
        let paths = wal.read_dir().expect("a folder").flatten().map(|entry| entry.path());
        Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|it| it == "store")))
    };
    block_on(servers.append(&[&"x".repeat(4000)]));
    let before = stores();
    until("the WAL is purged", || {
        block_on(servers.append(&[&"x".repeat(4000)]));
        before.iter().all(|store| !store.exists()).then_some(())
    });
}

/// Aborts so many transactions that a node saves them.
fn abort_until_saved(servers: &Servers, number: usize, producer: &mut Transactional) {
    (0..64).for_each(|_| _ = run(producer, "aborted", false));
    until("a save", || topic_dir(servers, number).join("outcomes").exists().then_some(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_open_transaction_is_committed_at_the_next_leader() {
    let (mut servers, old) = start_cluster(&[STEADY]);
    let mut producer = Transactional::start(&servers.kafka[old], "app");
    run(&mut producer, "aborted", false);
    run(&mut producer, "first", true);
    let offset = producer.send(TOPIC, 0, &["second"]).expect("an append");
    producer.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 2)).expect("an offset");
    for number in 0..NAMES.len() {
        assert_eq!(read(&servers, number), "first");
        assert_eq!(status_of(&servers, number, offset).0, 416);
    }

    servers.end(old, Signal::KILL);
    let new = find_coordinator(&servers, Some(old));
    let mut producer = producer.reconnected(&servers.kafka[new]);
    let mut consumer = Connection::to(&servers.kafka[new]);
    consumer.send_fetch(TOPIC, offset, 30_000);
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(consumer.fetched().map(|records| records.len()), Ok(1));
    assert_eq!(consumer.stable_offset_of(GROUP, TOPIC, 0), Ok(2));
    servers.start_one(old);
    for number in 0..NAMES.len() {
        assert_eq!(read(&servers, number), "first second");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_connection_from_an_earlier_leadership_ends_no_transaction() {
    let (servers, first) = start_cluster(&[STEADY]);
    let mut stale = Transactional::start(&servers.kafka[first], "app");
    stale.send(TOPIC, 0, &["aborted"]).expect("an append");
    for leader in [others(first)[0], first] {
        until("a transfer", || {
            let _ = block_on(servers.run(first, &format!("cluster lead {}", NAMES[leader])));
            (find_coordinator(&servers, None) == leader).then_some(())
        });
    }
    assert_eq!(stale.try_end(true), None);
    assert_eq!(stale.reconnected(&servers.kafka[first]).abort(), Ok(()));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_forwards_the_abort_of_an_operator() {
    let (servers, leader) = start_cluster(&[STEADY]);
    let [follower, _] = others(leader);
    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    let offset = producer.send(TOPIC, 0, &["aborted"]).expect("an append");
    block_on(servers.run(follower, "transactions abort app")).expect("an abort");
    assert_eq!(status_of(&servers, follower, offset).0, 410);
    assert_eq!(producer.commit(), Err(code::PRODUCER_FENCED));
    let said = block_on(servers.run(follower, "transactions abort typo")).expect_err("no such id");
    assert!(said.starts_with("error: there is no transactional id \"typo\""), "{said}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_snapshot_brings_the_saved_aborts_and_the_open_transaction() {
    let (mut servers, leader) = start_cluster(&[STEADY, "--wal-bytes=32KiB"]);
    let [late, _] = others(leader);
    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    servers.end(late, Signal::TERM);
    run(&mut producer, "first", true);
    abort_until_saved(&servers, leader, &mut producer);
    run(&mut producer, "aborted", false);
    producer.send(TOPIC, 0, &["second"]).expect("an append");
    purge_wal(&servers, leader);

    servers.start_one(late);
    assert_eq!(read(&servers, late), "first");
    until("a snapshot", || servers.said(late).contains("a snapshot was installed").then_some(()));
    assert_eq!(producer.commit(), Ok(()));
    assert_eq!(read(&servers, late), "first second");
}

/// Flips a bit of a value, in whichever segment has it.
fn flip_value(dir: &Path, value: &str) {
    let paths = dir.read_dir().expect("a folder").flatten().map(|entry| entry.path());
    let mut stores = paths.filter(|path| path.extension().is_some_and(|it| it == "store"));
    let found = stores.find_map(|store| {
        let bytes = fs::read(&store).expect("a store");
        let at = bytes.windows(value.len()).position(|window| window == value.as_bytes())?;
        Some((store, bytes, at))
    });
    let (store, bytes, at) = found.expect("the value");
    let file = fs::File::options().write(true).open(store).expect("a store");
    file.write_all_at(&[bytes[at] ^ 1], at as u64).expect("written");
}

/// Damages an aborted and a committed record on a follower, and returns its response for the aborted one.
fn read_damaged(is_compacted: bool) -> String {
    // A pass would remove the aborted record.
    let (servers, leader) = start_cluster(&[STEADY, "--compact-delay=1h", "--no-repair"]);
    let [hurt, _] = others(leader);
    let set = format!("logs set {TOPIC} --compact={is_compacted} --yes");
    block_on(servers.run(leader, &set)).expect("a setting");
    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    let aborted = run(&mut producer, "secret", false);
    let committed = run(&mut producer, "precious", true);
    run(&mut producer, "intact", true);
    assert_eq!(read(&servers, hurt), "precious intact");
    for value in ["secret", "precious"] {
        flip_value(&topic_dir(&servers, hurt), value);
    }
    assert!(status_of(&servers, hurt, committed).1.contains("precious"));
    assert_eq!(read(&servers, hurt), "precious intact");
    block_on(servers.wait_for_problem(hurt, "because of this damage"));
    let (status, body) = status_of(&servers, hurt, aborted);
    assert_eq!(status, 410, "{body}");
    body
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_copy_of_a_damaged_record_that_is_aborted_is_skipped() {
    assert!(read_damaged(false).contains("aborted"));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_copied_frames_of_a_compacted_log_pass_the_rule_for_reading() {
    read_damaged(true);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_has_lost_its_outcomes_shows_no_aborted_record() {
    let (mut servers, leader) = start_cluster(&[STEADY]);
    let [hurt, _] = others(leader);
    let mut producer = Transactional::start(&servers.kafka[leader], "app");
    abort_until_saved(&servers, hurt, &mut producer);
    let committed = run(&mut producer, "committed", true);
    assert_eq!(read(&servers, hurt), "committed");
    assert!(servers.end(hurt, Signal::TERM));
    fs::remove_file(topic_dir(&servers, hurt).join("outcomes")).expect("removed");
    servers.start_one(hurt);
    block_on(servers.wait_for_status(hurt, &format!("/v1/logs/{TOPIC}/records/{committed}"), 200));
    assert_eq!(status_of(&servers, hurt, 0).0, 410);
    block_on(servers.wait_for_problem(hurt, "outcomes"));
}

#[test]
fn cluster_init_keeps_the_aborts_and_the_open_transactions() {
    let Broker(mut standalone) = Broker::start();
    let mut producer = Transactional::start(&standalone.kafka[0], "app");
    abort_until_saved(&standalone, 0, &mut producer);
    run(&mut producer, "aborted", false);
    run(&mut producer, "first", true);
    producer.send(TOPIC, 0, &["second"]).expect("an append");
    assert!(standalone.end(0, Signal::TERM));

    let mut cluster = Servers::stopped(&[]);
    cluster.kafka = standalone.kafka.clone();
    cluster.peers.truncate(1);
    let dir = cluster.log_dir(0);
    fs::rename(standalone.log_dir(0), &dir).expect("moved");
    let init = ["--dir", dir.to_str().expect("a path"), "cluster", "init", "--node-name", NAMES[0]];
    block_on(proglog(&init)).expect("a node");
    cluster.start_one(0);
    assert_eq!(read(&cluster, 0), "first");
    until("a commit", || producer.reconnected(&cluster.kafka[0]).try_end(true)?.ok());
    assert_eq!(read(&cluster, 0), "first second");
}
