//! A running server notices that a store was deleted, or that another segment has taken its place.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::Signal;

use super::scrub::{NEVER, OFTEN, flip, position_of, wait_for_damaged_files};
use super::support::{dir_of, metric, start};
use crate::nodes::noise;
use crate::servers::{Servers, proglog};
use crate::waiting::until;

async fn append(servers: &Servers, log: &str, value: &str) -> (u16, String) {
    let request = format!("POST /v1/logs/{log}/records");
    servers.call(0, &request, "", value).await.expect("a response")
}

/// Creates a log whose segments have two records each. Their values begin with the log's name and their offset.
async fn fill(servers: &Servers, log: &str, n_records: usize, n_bytes: usize) {
    let create = format!("logs create {log} --segment-bytes 1KiB");
    servers.run(0, &create).await.expect("a log");
    for offset in 0..n_records {
        let value = format!("{:n_bytes$}", format!("{log} {offset}"));
        assert_eq!(append(servers, log, &value).await.0, 201);
    }
}

fn store(servers: &Servers, number: usize, log: &str, base: u64) -> PathBuf {
    dir_of(&servers.log_dir(number), log).join(format!("{base}.store"))
}

/// Replaces a file as `mv` does, so that the server keeps the old one open.
fn move_copy(source: &Path, target: &Path) {
    let copy = target.with_extension("copy");
    fs::copy(source, &copy).and_then(|_| fs::rename(&copy, target)).expect("replaced");
}

async fn read(servers: &Servers, number: usize, log: &str, offset: u64) -> (u16, String) {
    servers.get(number, &format!("/v1/logs/{log}/records/{offset}")).await.expect("a response")
}

/// Neither a single read nor a range delivers the first record of the log.
async fn assert_unreadable(servers: &Servers, log: &str) {
    let (_, body) = read(servers, 0, log, 0).await;
    assert!(body.contains("replaced by another segment"), "SERVED: {log}: {body}");
    let said = servers.run(0, &format!("read --log {log}")).await;
    assert!(said.is_err(), "SERVED: {log}: {said:?}");
}

#[tokio::test]
async fn a_log_whose_active_store_is_lost_rejects_appends_and_can_be_backed_up() {
    let flags = [NEVER, "--fsync=never", "--max-open-logs=4"];
    let mut servers = Servers::standalone(&flags).await;
    for log in ["kept", "deleted", "moved"] {
        fill(&servers, log, 3, 400).await;
    }
    fs::remove_file(store(&servers, 0, "deleted", 2)).expect("removed");
    fs::remove_file(store(&servers, 0, "deleted", 2).with_extension("index")).expect("removed");
    move_copy(&store(&servers, 0, "moved", 2), &store(&servers, 0, "moved", 2));
    wait_for_damaged_files(&servers, 0, 2).await;
    for log in ["deleted", "moved"] {
        let (status, body) = append(&servers, log, "paid").await;
        assert!(status != 201 && body.contains("run `proglog backup --server"), "{body}");
    }
    assert_eq!(append(&servers, "kept", "paid").await.0, 201);

    // Neither new settings nor other logs make the server close the only copy.
    servers.run(0, "logs set deleted --segment-bytes 2KiB").await.expect("a setting");
    for log in ["a", "b", "c", "d"] {
        fill(&servers, log, 1, 1).await;
    }
    let root = servers.log_dir(0);
    let [backup, restored] = ["backup", "restored"].map(|it| root.with_file_name(it));
    let [dir, backup, restored] = [root, backup, restored].map(|it| it.display().to_string());
    servers.run(0, &format!("backup {backup}")).await.expect("a backup");
    assert!(!servers.end(0, Signal::TERM), "the stop has hidden the loss");
    proglog(&["-d", &dir, "verify", "--log=deleted"]).await.expect_err("a lost segment");
    proglog(&["-d", &restored, "restore", &backup]).await.expect("a restore");
    let records = proglog(&["-d", &restored, "read", "--log=deleted"]).await.expect("records");
    assert!(records.contains("deleted 2"), "{records}");
}

#[tokio::test]
async fn a_deleted_active_store_is_not_rolled_away() {
    let servers = Servers::standalone(&[NEVER]).await;
    fill(&servers, "orders", 2, 400).await;
    fs::remove_file(store(&servers, 0, "orders", 0)).expect("removed");
    assert_ne!(append(&servers, "orders", &"x".repeat(400)).await.0, 201);
    wait_for_damaged_files(&servers, 0, 1).await;
    assert!(read(&servers, 0, "orders", 1).await.1.contains("orders 1"));
}

#[tokio::test]
async fn another_logs_segment_is_not_served_whatever_its_length() {
    let mut servers = Servers::standalone(&[NEVER]).await;
    let logs = [("longer", 420), ("equal", 400), ("shorter", 380)];
    for (log, n_bytes) in [("source", 400)].into_iter().chain(logs) {
        fill(&servers, log, 3, n_bytes).await;
    }
    let own = fs::read(store(&servers, 0, "equal", 0)).expect("a store");
    for (log, _) in logs {
        fs::copy(store(&servers, 0, "source", 0), store(&servers, 0, log, 0)).expect("copied");
        assert_unreadable(&servers, log).await;
        assert!(read(&servers, 0, log, 2).await.1.contains(&format!("{log} 2")));
    }
    wait_for_damaged_files(&servers, 0, 3).await;

    assert!(servers.end(0, Signal::TERM));
    servers.flags[0][0] = OFTEN.to_owned();
    start(&mut servers, 0).await;
    assert_unreadable(&servers, "equal").await;
    fs::write(store(&servers, 0, "equal", 0), own).expect("put back");
    assert!(read(&servers, 0, "equal", 0).await.1.contains("equal 0"));
    wait_for_damaged_files(&servers, 0, 2).await;
}

#[tokio::test]
async fn a_foreign_store_that_damages_its_log_is_never_taken_for_the_right_one() {
    let mut servers = Servers::standalone(&[NEVER]).await;
    for (log, n_bytes) in [("source", 700), ("noticed", 400), ("unnoticed", 400)] {
        fill(&servers, log, 3, n_bytes).await;
    }
    let [source, noticed, unnoticed] =
        ["source", "noticed", "unnoticed"].map(|log| store(&servers, 0, log, 0));
    let own = fs::read(&unnoticed).expect("a store");
    fs::copy(&source, &noticed).expect("copied");
    assert_unreadable(&servers, "noticed").await;
    wait_for_damaged_files(&servers, 0, 1).await;
    assert!(servers.end(0, Signal::TERM));
    assert!(servers.said(0).contains("delete logs/scrub.json"), "{}", servers.said(0));
    fs::copy(&source, &unnoticed).expect("copied");

    start(&mut servers, 0).await;
    assert_unreadable(&servers, "noticed").await;
    assert_ne!(append(&servers, "unnoticed", "rejected").await.0, 201);
    fs::write(&unnoticed, own).expect("put back");
    let (_, body) = read(&servers, 0, "unnoticed", 0).await;
    assert!(!body.contains("replaced by another segment"), "{body}");
    servers.end(0, Signal::TERM);
    start(&mut servers, 0).await;
    let (_, body) = read(&servers, 0, "unnoticed", 0).await;
    assert!(body.contains("unnoticed 0"), "{body}");
}

#[tokio::test]
async fn the_scrub_finds_a_foreign_store_of_a_closed_log() {
    let servers = Servers::standalone(&[OFTEN, "--max-open-logs=1"]).await;
    for log in ["closed", "source"] {
        fill(&servers, log, 3, 400).await;
    }
    move_copy(&store(&servers, 0, "source", 0), &store(&servers, 0, "closed", 0));
    wait_for_damaged_files(&servers, 0, 1).await;
    assert_unreadable(&servers, "closed").await;
}

#[tokio::test]
async fn a_damaged_first_frame_costs_no_other_record() {
    let servers = Servers::standalone(&[NEVER]).await;
    fill(&servers, "orders", 3, 400).await;
    let store = store(&servers, 0, "orders", 0);
    // The second value follows a length prefix, a tag and a length, and those follow the first frame's checksum.
    flip(&store, position_of(&store, b"orders 1").expect("a record") - 12);
    assert!(read(&servers, 0, "orders", 0).await.1.contains("checksum mismatch"));
    assert!(read(&servers, 0, "orders", 1).await.1.contains("orders 1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_repairs_a_misplaced_pack_and_another_logs_segment() {
    let mut servers = Servers::start_with(&[OFTEN, "--election-timeout=4s"]).await;
    let hurt = (servers.leader().await + 1) % 3;
    fill(&servers, "source", 3, 380).await;
    fill(&servers, "orders", 3, 400).await;
    fill(&servers, "packed", 5, 400).await;
    servers.wait_for_status(hurt, "/v1/logs/packed/records/4", 200).await;
    let repairs = "proglog_repaired_segments_total";
    let wait_for_repairs = async |servers: &Servers, count: f64| {
        let has_count = async || metric(servers, hurt, repairs).await.filter(|it| *it == count);
        until("the repairs", has_count).await;
        wait_for_damaged_files(servers, hurt, 0).await;
    };

    // A repair leaves a pack.
    let packs = [0, 2].map(|base| store(&servers, hurt, "packed", base));
    packs.iter().for_each(|store| flip(store, 100));
    wait_for_repairs(&servers, 2.0).await;

    // After a start, the node opens a log only when it needs it.
    assert!(servers.end(hurt, Signal::TERM));
    start(&mut servers, hurt).await;
    servers.wait_for_status(hurt, "/v1/logs/packed/records/4", 200).await;
    move_copy(&packs[1], &packs[0]);
    move_copy(&store(&servers, hurt, "source", 0), &store(&servers, hurt, "orders", 0));
    let (_, body) = read(&servers, hurt, "orders", 0).await;
    assert!(body.contains("orders 0"), "SERVED: {body}");
    wait_for_repairs(&servers, 2.0).await;
    assert!(position_of(&store(&servers, hurt, "orders", 0), b"orders 1").is_some());
    assert!(position_of(&packs[0], b"packed 1").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_snapshot_does_not_make_a_foreign_store_the_own_one_of_a_node() {
    let flags = [NEVER, "--no-repair", "--wal-bytes=32KiB", "--election-timeout=4s"];
    let mut servers = Servers::start_with(&flags).await;
    let leader = servers.leader().await;
    let hurt = (leader + 1) % 3;
    fill(&servers, "source", 3, 400).await;
    fill(&servers, "orders", 3, 400).await;
    servers.wait_for_status(hurt, "/v1/logs/orders/records/2", 200).await;
    fs::copy(store(&servers, hurt, "source", 0), store(&servers, hurt, "orders", 0))
        .expect("copied");
    assert!(read(&servers, hurt, "orders", 0).await.1.contains("orders 0"));
    wait_for_damaged_files(&servers, hurt, 1).await;
    assert!(servers.end(hurt, Signal::TERM));

    let value = noise(4 << 10);
    let append = async || servers.call(leader, "POST /v1/records", "", &value).await;
    until("an append", async || append().await.filter(|(status, _)| *status == 201)).await;
    let stores = [leader, (leader + 2) % 3].into_iter().flat_map(|number| {
        let files = servers.log_dir(number).join("wal").read_dir().expect("a WAL").flatten();
        files.map(|file| file.path()).filter(|path| path.extension() == Some("store".as_ref()))
    });
    let stores = Vec::from_iter(stores);
    until("the WALs have lost that append", async || {
        append().await;
        stores.iter().all(|store| !store.exists()).then_some(())
    })
    .await;

    start(&mut servers, hurt).await;
    let is_installed =
        async || servers.said(hurt).contains("a snapshot was installed").then_some(());
    until("a snapshot", is_installed).await;
    let body = servers.wait_for_status(hurt, "/v1/logs/orders/records/0", 200).await;
    assert!(body.contains("orders 0"), "SERVED: {body}");
}

#[tokio::test]
async fn verify_takes_a_misplaced_pack_for_damage_and_not_for_a_newer_version() {
    let mut servers = Servers::standalone(&[OFTEN]).await;
    fill(&servers, "orders", 2, 400).await;
    fill(&servers, "other", 5, 400).await;
    assert!(servers.end(0, Signal::TERM));
    let dir = servers.log_dir(0).display().to_string();
    proglog(&["-d", &dir, "truncate", "--log=other", "--before=2"]).await.expect("truncated");
    proglog(&["-d", &dir, "pack", "--log=other", "--compress"]).await.expect("a pack");
    fs::copy(store(&servers, 0, "other", 2), store(&servers, 0, "orders", 0)).expect("copied");
    let said = proglog(&["-d", &dir, "verify", "--log=orders"]).await.expect_err("damage");
    assert!(!said.contains("newer version"), "{said}");
}
