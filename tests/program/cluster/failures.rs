//! Nodes that crash or stop while others append.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use proglog::log::{LogError, Offset};
use proglog::testing::cluster::{NodeConfig, Timing};
use proglog::testing::error::StableCode;
use proglog::testing::service::{
    ClusterChange, DiskUse, DiskWatch, Retention, ServerInfo, ServiceError, Watermarks,
};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::nodes::{Nodes, all_records, batch, listen, small_segments};
use crate::waiting::{PATIENCE, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn what_was_acknowledged_survives_the_leader() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    for round in 0..3 {
        let leader = nodes.leader().await;
        let other = (leader + 1) % 3;
        let stop = Arc::new(AtomicBool::new(false));
        let writer = tokio::spawn({
            let log = nodes.log(other);
            let stop = Arc::clone(&stop);
            async move {
                let mut acknowledged = BTreeMap::new();
                for number in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let value = format!("{round}.{number}");
                    match log.append(batch(&[&value])).await {
                        Ok(appended) => drop(acknowledged.insert(appended.first_offset, value)),
                        Err(ServiceError {
                            code:
                                StableCode::AnswerLost
                                | StableCode::NoLeader
                                | StableCode::CatchingUp
                                | StableCode::TakesNoPart
                                | StableCode::Starting
                                | StableCode::UpgradeNeeded,
                            ..
                        }) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
                acknowledged
            }
        });
        nodes.append(other, &["before"]).await;
        nodes.kill(leader);
        nodes.append(other, &["after"]).await;
        stop.store(true, Ordering::Relaxed);
        let acknowledged = writer.await.expect("a writer");
        nodes.start(leader).await;
        for reader in 0..3 {
            let values = nodes.values(reader).await;
            for (offset, value) in &acknowledged {
                assert_eq!(values[offset.0 as usize], *value, "offset {offset} on node {reader}");
            }
            let mut unique: Vec<_> = values.iter().filter(|value| value.contains('.')).collect();
            let n_values = unique.len();
            unique.sort();
            unique.dedup();
            assert_eq!(unique.len(), n_values, "no record is there twice");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_that_stops_transfers_leadership_and_no_append_fails() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let log = nodes.log((leader + 1) % 3);
    let writer = tokio::spawn(async move {
        for number in 0..200 {
            let appended = log.append(batch(&["x"])).await.expect("an append");
            assert_eq!(appended.first_offset.0, number);
        }
    });
    nodes.stop(leader).await;
    writer.await.expect("no append failed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_retention_finds_no_quorum_closes_all_the_same() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let value = "x".repeat(1000);
    for _ in 0..10 {
        nodes.append(leader, &[&value[..]; 20]).await;
    }
    nodes.kill((leader + 1) % 3);
    nodes.kill((leader + 2) % 3);
    nodes.node(leader).retain(Retention { max_age: None, max_bytes: Some(1) }).expect("a thread");
    tokio::time::sleep(Duration::from_millis(200)).await;
    let closed = timeout(Duration::from_secs(30), nodes.node(leader).close()).await;
    closed.expect("it doesn't wait for the others").expect("a clean end");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn only_a_node_that_responds_is_asked_to_lead() {
    // Without being asked, another one would lead only after this time.
    let election = Duration::from_secs(5);
    let timing = Timing { heartbeat: Duration::from_millis(100), election };
    let slow = |config| NodeConfig { timing, ..config };
    let mut nodes = Nodes::bootstrap_with(&["a", "b", "c"], slow).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    let (dead, living) = match leader {
        2 => (1, 0),
        _ => (2, 1 - leader),
    };
    nodes.kill(dead);
    let log = nodes.log(leader);
    let name = nodes.peers[dead].name.clone();
    until("the leader notices that it is gone", async || {
        let rejected = log.change_cluster(ClusterChange::Lead(Some(name.clone()))).await;
        let reason = rejected.expect_err("it can't lead");
        (reason == format!("{name} doesn't respond: start it first")).then_some(())
    })
    .await;
    log.change_cluster(ClusterChange::Lead(None)).await.expect("another one leads");
    let transferred = timeout(election, async {
        while !nodes.node(living).is_leader() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    transferred.await.expect("it leads at once");
}

/// A disk of 100 GB of which so many are used.
fn disk(used: u64) -> DiskWatch {
    let [used_bytes, available_bytes, size_bytes] = [used, 100 - used, 100].map(|size| size << 30);
    let used = DiskUse { used_bytes, available_bytes, size_bytes };
    DiskWatch {
        gauge: Box::new(move || Ok(used)),
        watermarks: Watermarks::new(95, 90).ok(),
        pause: Duration::from_millis(100),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quorum_of_full_disks_stops_appends_and_still_removes_old_records() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let value = "x".repeat(1000);
    for _ in 0..10 {
        nodes.append(leader, &[&value[..]; 20]).await;
    }
    for full in [(leader + 1) % 3, (leader + 2) % 3] {
        nodes.node(full).watch_disk(disk(96));
    }
    until("appends are rejected", async || {
        let error = nodes.log(leader).append(batch(&["y"])).await.err()?;
        assert_eq!(error.code(), "disk_nearly_full");
        Some(())
    })
    .await;
    let lowest = nodes.log(leader).truncate_before(Offset(150)).await.expect("old records go");
    assert!(lowest > Offset(0));
    for number in 0..3 {
        let removed = async || (nodes.log(number).info().lowest == lowest).then_some(());
        until("all have removed them", removed).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_disk_is_full_does_not_keep_leading() {
    let nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    nodes.node(leader).watch_disk(disk(99));
    until("a node with space leads and appends", async || {
        let other = (0..3).find(|number| *number != leader && nodes.node(*number).is_leader())?;
        nodes.log(other).append(batch(&["y"])).await.ok().map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn damage_on_the_leader_costs_no_record_and_an_intact_node_takes_over() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let late = (leader + 1) % 3;
    nodes.kill(late);
    let values: Vec<_> = (0..200).map(|number| format!("{number} {}", "x".repeat(1000))).collect();
    for value in &values {
        nodes.append(leader, &[value]).await;
    }
    let store = nodes.dir(leader).join("0.store");
    let mut bytes = std::fs::read(&store).expect("a store");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&store, bytes).expect("a damaged store");

    nodes.start(late).await;
    for reader in 0..3 {
        assert_eq!(nodes.values(reader).await, values, "server {reader}");
    }
    let successor = until("an intact node leads", async || {
        (0..3).find(|number| *number != leader && nodes.node(*number).is_leader())
    })
    .await;
    let problem =
        |servers: Vec<ServerInfo>| servers.into_iter().filter_map(|server| server.problem);
    until("only the damage is reported", async || {
        let problems: Vec<_> = problem(nodes.log(successor).cluster()?.servers).collect();
        matches!(&problems[..], [damage] if damage.contains("replace it")).then_some(())
    })
    .await;

    nodes.stop(leader).await;
    nodes.start(leader).await;
    assert_eq!(nodes.values(leader).await, values);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_quorum_stops_within_seconds() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    nodes.kill((leader + 1) % 3);
    nodes.kill((leader + 2) % 3);
    let log = nodes.log(leader);
    let pending = log.submit(batch(&["y"])).await.expect("it is accepted");
    let closed = timeout(Duration::from_secs(9), nodes.node(leader).close()).await;
    closed.expect("before a container is killed").expect("a clean end");
    assert!(
        matches!(pending.await, Err(ServiceError { code: StableCode::AnswerLost, .. })),
        "nobody knows"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_connection_that_says_nothing_is_closed() {
    let nodes = Nodes::bootstrap(&["a"]).await;
    let mut silent = TcpStream::connect(&nodes.peers[0].address).await.expect("a connection");
    // The node may speak first, which is no end.
    let closed = timeout(Duration::from_secs(20), silent.read_to_end(&mut Vec::new())).await;
    // Whether by an end or by a reset doesn't matter.
    let _ = closed.expect("it makes way for others");
}

/// Takes connections at an address, and says nothing.
async fn stay_silent(address: &str) -> JoinHandle<()> {
    let listen = async || TcpListener::bind(address).await.ok();
    let listener = until("the port is free", listen).await;
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((connection, _)) = listener.accept().await {
            connections.push(connection);
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_machine_that_hangs_makes_no_other_node_look_silent() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    nodes.append(0, &["x"]).await;
    nodes.kill(2);
    let (listener, other_address) = listen().await;
    drop(listener);
    let _silent = [stay_silent(&nodes.peers[2].address).await, stay_silent(&other_address).await];
    // The others try both addresses.
    nodes.peers[2].address = other_address;
    for number in 0..2 {
        nodes.stop(number).await;
        nodes.start(number).await;
    }
    nodes.append(0, &["y"]).await;
    let mut longest = Duration::ZERO;
    for _ in 0..70 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let servers = nodes.log(0).cluster().expect("a cluster").servers;
        let silence = servers[1].silence.expect("it has responded");
        longest = longest.max(silence);
    }
    assert!(longest < Duration::from_millis(2300), "b was silent for {longest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_an_old_copy_of_its_disk_is_fenced() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let restored = (leader + 1) % 3;
    nodes.append(leader, &["x"]).await;
    nodes.stop(restored).await;
    let dir = nodes.dir(restored);
    let backup = nodes.dir(restored).with_extension("backup");
    let copy = |from: &Path, to: &Path| {
        let copied = Command::new("cp").arg("-r").args([from, to]).status().expect("cp");
        assert!(copied.success());
    };
    copy(&dir, &backup);
    nodes.start(restored).await;
    nodes.append(restored, &["y"]).await;
    nodes.kill(restored);
    nodes.wait_for_ends(restored..restored + 1).await;
    std::fs::remove_dir_all(&dir).expect("a directory");
    copy(&backup, &dir);
    // Counting from the backup, this is its second start again.
    nodes.start(restored).await;
    // The node may first be reported as unreachable.
    until("the others notice", async || {
        let servers = nodes.log(leader).cluster().expect("a cluster").servers;
        let mut problems = servers.into_iter().filter_map(|server| server.problem);
        problems.find(|problem| problem.contains("an old copy of its disk"))
    })
    .await;
    nodes.append(leader, &["z"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_removed_does_not_pass_off_its_records_as_all() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let removed = (leader + 1) % 3;
    nodes.append(removed, &["x"]).await;
    let follower = nodes.log(removed);
    let next = tokio::spawn(async move { follower.wait_for(Offset(1)).await });
    let change = ClusterChange::Remove(nodes.peers[removed].name.clone());
    nodes.log(leader).change_cluster(change).await.expect("it is removed");
    nodes.append(leader, &["y"]).await;
    let rejected = timeout(PATIENCE, next).await.expect("who waits learns of it").expect("a task");
    assert!(
        matches!(&rejected, Err(error) if matches!(error.cause(), Some(LogError::Removed))),
        "{rejected:?}"
    );
    let scanned = nodes.log(removed).scan(Offset(1), all_records()).await;
    assert!(
        matches!(&scanned, Err(error) if matches!(error.cause(), Some(LogError::Removed))),
        "{scanned:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_disk_has_failed_sends_its_clients_elsewhere() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let broken = (leader + 1) % 3;
    nodes.append(broken, &["x"]).await;
    let log = nodes.log(broken);
    let next = tokio::spawn(async move { log.wait_for(Offset(u64::MAX - 1)).await });
    // It can't begin another segment.
    let dir = nodes.dir(broken);
    std::fs::rename(&dir, dir.with_extension("lost")).expect("a directory");
    let value = "x".repeat(small_segments().segment_bytes as usize);
    nodes.append(leader, &[&value[..], "y"]).await;
    nodes.append(leader, &["z"]).await;
    let ended = timeout(PATIENCE, next).await.expect("who waits learns of it").expect("a task");
    let log = nodes.log(broken);
    let appended = log.append(batch(&["z"])).await.map(drop);
    let scanned = log.scan(Offset(100), all_records()).await.map(drop);
    for rejected in [ended, appended, scanned] {
        assert_eq!(rejected.expect_err("it gets no more records").code(), "takes_no_part");
    }
    assert_eq!(log.read(Offset(0)).await.expect("an old record").value, "x");
    until("the others don't count on it", async || {
        let problems = nodes.log(leader).cluster().expect("a cluster").problems;
        problems.iter().any(|problem| problem.contains("2 of 3 voters")).then_some(())
    })
    .await;
}
