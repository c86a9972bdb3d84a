//! A compacted log in a cluster: nodes that were away while it was compacted, and nodes with a damaged pack.

use std::fs;
use std::os::unix::fs::FileExt;

use rustix::process::Signal;

use crate::servers::{NAMES, Servers};
use crate::waiting::until;

const FLAGS: [&str; 2] = ["--wal-bytes=32KiB", "--compact-delay=10ms"];
const WITHOUT_REPAIR: [&str; 3] = [FLAGS[0], FLAGS[1], "--no-repair"];
const CREATE: &str = "logs create kv --compact --compact-max-lag 100ms";

/// Appends a record; without a text, a delete marker.
async fn put(servers: &Servers, number: usize, key: &str, text: Option<&str>) {
    let body = match text {
        Some(text) => format!(r#"{{"key":"{key}","text":"{text}"}}"#),
        None => format!(r#"{{"key":"{key}","value":null}}"#),
    };
    let json = "Content-Type: application/x-ndjson\r\n";
    let response = servers.call(number, "POST /v1/logs/kv/records", json, &body).await;
    assert!(matches!(response, Some((200 | 201, _))), "{response:?}");
}

async fn read(servers: &Servers, number: usize) -> String {
    until("a read", async || servers.run(number, "--log kv read --format json").await.ok()).await
}

/// Flips a bit of the value `precious` in a node's first pack.
fn damage_precious(servers: &Servers, number: usize) {
    let logs = servers.log_dir(number).join("logs").read_dir().expect("a folder");
    let log_dir = logs.flatten().map(|it| it.path()).find(|it| it.is_dir()).expect("a log");
    let store = log_dir.join("0.store");
    let bytes = fs::read(&store).expect("a pack");
    let at = bytes.windows(8).position(|window| window == b"precious").expect("the value");
    let file = fs::File::options().write(true).open(store).expect("a pack");
    file.write_all_at(&[bytes[at] ^ 1], at as u64).expect("written");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_key_that_was_deleted_while_a_node_was_away_stays_deleted() {
    let mut servers = Servers::start_with(&FLAGS).await;
    let leader = servers.leader().await;
    let [late, other] = [1, 2].map(|step| (leader + step) % 3);
    servers.run(leader, &format!("{CREATE} --retain-deletes 100ms")).await.expect("a log");
    put(&servers, leader, "gone", Some("old")).await;
    put(&servers, leader, "kept", Some("old")).await;
    servers.wait_for_status(late, "/v1/logs/kv/records/1", 200).await;
    servers.end(late, Signal::TERM);

    put(&servers, leader, "gone", None).await;
    let first = servers.log_dir(leader).join("wal/0.store");
    until("the WAL is purged", async || {
        put(&servers, leader, "busy", Some(&"x".repeat(4000))).await;
        (!first.exists()).then_some(())
    })
    .await;
    put(&servers, leader, "busy", Some("newest")).await;
    for number in [leader, other] {
        servers.wait_for_status(number, "/v1/logs/kv/records/2", 410).await;
    }

    // The late node's copy would suspend the leader's compaction.
    let expected = until("all is compacted", async || {
        Some(read(&servers, leader).await).filter(|all| all.lines().count() == 2)
    })
    .await;
    assert!(expected.contains("kept") && expected.contains("newest"), "{expected}");
    servers.start_one(late);
    until("a snapshot", async || {
        servers.said(late).contains("a snapshot was installed").then_some(())
    })
    .await;
    until("the same records", async || (read(&servers, late).await == expected).then_some(()))
        .await;
    servers.end(late, Signal::KILL);
    servers.start_one(late);
    servers.wait_for_status(late, "/v1/logs/kv/records/0", 410).await;
    servers.wait_for_status(late, "/v1/logs/kv/records/1", 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_damaged_pack_is_read_from_a_peer() {
    let mut servers = Servers::start_with(&WITHOUT_REPAIR).await;
    let leader = servers.leader().await;
    let hurt = (leader + 1) % 3;
    servers.run(leader, CREATE).await.expect("a log");
    for (key, value) in [("a", "first"), ("b", "precious"), ("a", "second")] {
        put(&servers, leader, key, Some(value)).await;
    }
    for number in 0..3 {
        servers.wait_for_status(number, "/v1/logs/kv/records/0", 410).await;
    }
    let expected = read(&servers, leader).await;
    servers.end(hurt, Signal::TERM);
    damage_precious(&servers, hurt);

    servers.start_one(hurt);
    let record = servers.wait_for_status(hurt, "/v1/logs/kv/records/1", 200).await;
    assert!(record.contains("precious"), "{record}");
    servers.wait_for_status(hurt, "/v1/logs/kv/records/0", 410).await;
    assert_eq!(read(&servers, hurt).await, expected);
    servers.wait_for_problem(hurt, "checksum mismatch").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_with_a_damaged_pack_gives_way_to_an_intact_voter() {
    let servers = Servers::start_with(&WITHOUT_REPAIR).await;
    let hurt = servers.leader().await;
    servers.run(hurt, &format!("{CREATE} --retain-deletes 100ms")).await.expect("a log");
    for (key, value) in [("a", "first"), ("b", "precious"), ("a", "second")] {
        put(&servers, hurt, key, Some(value)).await;
    }
    servers.wait_for_status(hurt, "/v1/logs/kv/records/0", 410).await;
    damage_precious(&servers, hurt);
    // The damage stops this node's passes. The others purge a marker, so it can't use their copy of the block.
    put(&servers, hurt, "a", None).await;
    put(&servers, hurt, "c", Some("last")).await;
    for step in [1, 2] {
        servers.wait_for_status((hurt + step) % 3, "/v1/logs/kv/records/3", 410).await;
    }
    let leader =
        until("another leader", async || Some(servers.leader().await).filter(|it| *it != hurt));
    let leader = leader.await;
    assert!(read(&servers, leader).await.contains("precious"));
    servers.wait_for_problem(leader, "it leaves the leadership to intact voters").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_has_copied_a_compacted_log_recognizes_its_retries() {
    let mut servers = Servers::start_with(&FLAGS).await;
    let leader = servers.leader().await;
    let late = (leader + 1) % 3;
    servers.run(leader, CREATE).await.expect("a log");
    servers.end(late, Signal::TERM);
    let open_order = async |servers: &Servers, number| {
        let headers = "Idempotency-Key: one\r\nX-Proglog-Key: order\r\n";
        let send = async || servers.call(number, "POST /v1/logs/kv/records", headers, "open").await;
        until("an append", async || send().await.filter(|it| it.0 == 201)).await.1
    };
    open_order(&servers, leader).await;
    put(&servers, leader, "order", Some("paid")).await;
    servers.wait_for_status(leader, "/v1/logs/kv/records/0", 410).await;
    let first = servers.log_dir(leader).join("wal/0.store");
    until("the WAL is purged", async || {
        servers.append(&[&"x".repeat(4000)]).await;
        (!first.exists()).then_some(())
    })
    .await;

    servers.start_one(late);
    let is_installed =
        async || servers.said(late).contains("a snapshot was installed").then_some(());
    until("a snapshot", is_installed).await;
    until("the late node leads", async || {
        servers.run(late, &format!("cluster lead {}", NAMES[late])).await.ok()?;
        (servers.leader().await == late).then_some(())
    })
    .await;
    let response = open_order(&servers, late).await;
    assert!(response.contains(r#""duplicate":true"#), "TWICE: {response}");
}
