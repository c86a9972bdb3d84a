//! A node whose segments were damaged while it was stopped starts, and treats that like any other damage.
//!
//! `tests/simulation/repairs/stopped.rs` has each kind of damage.

use std::fs::{self, File};
use std::path::PathBuf;

use proglog::log::CatalogReader;
use rustix::process::Signal;

use super::scrub::{NEVER, flip, position_of, wait_for_damaged_files};
use super::support::{dir_of, start};
use crate::servers::{NAMES, Servers, proglog};
use crate::waiting::until;

fn value(offset: usize) -> String {
    format!("record {offset}{:300}", "")
}

/// Sends a record with an idempotency key, and returns the response.
pub(super) async fn append(servers: &Servers, number: usize, offset: usize) -> String {
    let key = format!("Idempotency-Key: key-{offset}\r\n");
    let value = value(offset);
    let append = async || servers.call(number, "POST /v1/logs/orders/records", &key, &value).await;
    until("an append", async || append().await.filter(|(status, _)| *status == 201)).await.1
}

/// Three nodes without a scrub. Their log `orders` has segments of two records at the offsets 0, 2 and 4.
pub(super) async fn with_orders() -> Servers {
    let servers = Servers::start_with(&[NEVER]).await;
    let leader = servers.leader().await;
    servers.run(leader, "logs create orders --segment-bytes 1KiB").await.expect("a log");
    for offset in 0..6 {
        append(&servers, leader, offset).await;
    }
    for number in 0..3 {
        servers.wait_for_status(number, "/v1/logs/orders/records/5", 200).await;
        assert!(store(&servers, number, 4).exists());
    }
    servers
}

fn store(servers: &Servers, number: usize, base: u64) -> PathBuf {
    dir_of(&servers.log_dir(number), "orders").join(format!("{base}.store"))
}

fn delete(servers: &Servers, number: usize, base: u64) {
    let store = store(servers, number, base);
    fs::remove_file(store.with_extension("index"))
        .and_then(|()| fs::remove_file(store))
        .expect("removed");
}

async fn wait_until_well(servers: &Servers) {
    until("the status passes", async || servers.run(0, "cluster status --check").await.ok()).await;
}

/// Waits until a node has repaired something, and knows of no more damage.
pub(super) async fn wait_until_repaired(servers: &Servers, number: usize) {
    let has_note = |said: &String| said.contains(&format!("{} has repaired", NAMES[number]));
    let status = async || servers.run(number, "cluster status --check").await.ok().filter(has_note);
    until("the status passes after a repair", status).await;
}

/// Stops a node, and demands that its own files are sound and have this many records of `orders`.
pub(super) async fn assert_files_have(servers: &mut Servers, number: usize, n_records: usize) {
    assert!(servers.end(number, Signal::TERM));
    let dir = servers.log_dir(number).display().to_string();
    proglog(&["-d", &dir, "verify"]).await.expect("a sound directory");
    let read = proglog(&["-d", &dir, "--log", "orders", "read"]).await.expect("the records");
    assert_eq!(Vec::from_iter(read.lines()), Vec::from_iter((0..n_records).map(value)));
}

pub(super) async fn assert_serves(
    servers: &Servers,
    number: usize,
    offsets: impl IntoIterator<Item = usize>,
) {
    for offset in offsets {
        let path = format!("/v1/logs/orders/records/{offset}");
        let body = servers.wait_for_status(number, &path, 200).await;
        assert!(body.contains(&value(offset)), "{body}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_without_repairs_only_reports_and_with_them_becomes_sound() {
    let mut servers = with_orders().await;
    assert!(servers.end(2, Signal::TERM));
    delete(&servers, 2, 0);
    let last = store(&servers, 2, 4);
    let cut_len = position_of(&last, b"record 5").expect("the record") as u64;
    File::options().write(true).open(&last).and_then(|file| file.set_len(cut_len)).expect("cut");
    let dir = servers.log_dir(2).display().to_string();
    let assert_commands_fail = async || {
        for command in [
            &["verify"][..],
            &["--log", "orders", "read"],
            &["cluster", "recover", "--accept-loss", "--yes"],
        ] {
            let result = proglog(&[&["-d", &dir], command].concat()).await;
            assert!(result.is_err(), "{command:?}: {result:?}");
        }
    };
    assert_commands_fail().await;

    servers.flags[2].push("--no-repair".to_owned());
    start(&mut servers, 2).await;
    servers.wait_for_problem(0, "it runs with --no-repair").await;
    wait_for_damaged_files(&servers, 2, 2).await;
    append(&servers, 2, 6).await;
    assert_serves(&servers, 2, 0..7).await;
    assert!(servers.end(2, Signal::TERM));
    assert_eq!(last.metadata().expect("a store").len(), cut_len);
    assert_commands_fail().await;

    servers.flags[2].pop();
    start(&mut servers, 2).await;
    wait_until_well(&servers).await;
    until("the repaired node leads", async || servers.run(0, "cluster lead c").await.ok()).await;
    let retried = append(&servers, 2, 5).await;
    assert!(retried.contains(r#""duplicate":true"#), "TWICE: {retried}");
    assert!(servers.end(2, Signal::TERM));
    proglog(&["-d", &dir, "verify"]).await.expect("a sound directory");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn lost_neighbours_come_back_as_the_segments_that_the_peers_have() {
    let mut servers = with_orders().await;
    for offset in 6..10 {
        append(&servers, 0, offset).await;
    }
    assert_serves(&servers, 2, [9]).await;
    assert!(servers.end(2, Signal::TERM));
    let lost = [2, 4, 6];
    lost.into_iter().for_each(|base| delete(&servers, 2, base));

    start(&mut servers, 2).await;
    wait_until_repaired(&servers, 2).await;
    assert!(lost.into_iter().all(|base| store(&servers, 2, base).exists()));
    assert_files_have(&mut servers, 2, 10).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_repair_that_gets_only_halfway_keeps_its_records_after_a_restart() {
    let mut servers = with_orders().await;
    for number in 0..3 {
        assert!(servers.end(number, Signal::TERM));
        delete(&servers, number, 2);
    }
    delete(&servers, 2, 0);
    (0..3).for_each(|number| servers.start_one(number));
    until("the first segment is back", async || store(&servers, 2, 0).exists().then_some(())).await;
    (0..3).for_each(|number| assert!(servers.end(number, Signal::TERM)));

    // No peer is there to confirm the new segment.
    servers.start_one(2);
    let catalog =
        CatalogReader::open(&servers.log_dir(2)).and_then(|it| it.load()).expect("a catalog");
    let id = catalog.logs().find(|log| log.name.as_str() == "orders").expect("the log").id;
    let path = format!("/v1/logs/orders/records/1?log_id={id}");
    assert!(servers.wait_for_status(2, &path, 200).await.contains(&value(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn an_append_that_meets_a_damaged_last_record_starts_its_repair() {
    let mut servers = with_orders().await;
    assert!(servers.end(2, Signal::TERM));
    start(&mut servers, 2).await;
    let last = store(&servers, 2, 4);
    flip(&last, position_of(&last, b"record 5").expect("the record"));
    append(&servers, 0, 6).await;
    let is_repaired = |said: &String| said.contains("has repaired 1 damaged segment");
    let status = async || servers.run(0, "cluster status --check").await.ok().filter(is_repaired);
    until("the status passes after a repair", status).await;
    assert_serves(&servers, 2, 0..7).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn the_status_names_the_way_out_of_a_segment_that_all_nodes_have_lost() {
    let mut servers = with_orders().await;
    for number in 0..3 {
        assert!(servers.end(number, Signal::TERM));
        delete(&servers, number, 2);
    }
    (0..3).for_each(|number| servers.start_one(number));
    append(&servers, 0, 6).await;
    assert_serves(&servers, 0, [0, 1, 4, 5, 6]).await;
    servers.wait_for_status(0, "/v1/logs/orders/records/2", 500).await;

    let said = servers.wait_for_problem(0, "every node has lost offset 2").await;
    let (restore, rest) = said.split_once("Otherwise `proglog ").expect("a command");
    assert!(
        restore.contains("topics restore orders") && !said.contains("cluster replace"),
        "{said}"
    );
    let (command, _) = rest.split_once('`').expect("its end");
    proglog(&Vec::from_iter(command.split(' '))).await.expect("a truncation");
    wait_until_well(&servers).await;
    assert_serves(&servers, 1, 4..7).await;
}
