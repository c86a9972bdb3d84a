//! Requests that wait while a leader loses its quorum, is removed, or is missing; and what an idle one reads.

use std::fs;
use std::time::Duration;

use futures_util::future::{join_all, select_all};
use proglog::testing::cluster::{NodeConfig, Timing};
use proglog::testing::service::ClusterChange;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use crate::nodes::{Nodes, batch, noise};
use crate::servers::Servers;
use crate::waiting::until;

/// Less than the 10 s after which a request stops waiting for a leader anyway.
const SOON: Duration = Duration::from_secs(7);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_loses_its_quorum_ends_its_waiting_requests() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    let log = nodes.log(leader);
    for other in [(leader + 1) % 3, (leader + 2) % 3] {
        nodes.kill(other);
        nodes.wait_for_ends(other..other + 1).await;
    }
    // The first appends get into its WAL. Later ones find its lease expired, and wait for a leader.
    let mut appends = Vec::new();
    let mut reads = Vec::new();
    loop {
        let reader = nodes.log(leader);
        let read = tokio::spawn(async move { reader.latest_info().await });
        let pending = log.submit(batch(&["y"])).await.expect("it is accepted");
        sleep(Duration::from_millis(100)).await;
        if !nodes.node(leader).is_leader() {
            break;
        }
        appends.push(pending);
        reads.push(read);
    }
    for appended in timeout(SOON, join_all(appends)).await.expect("the appends end") {
        let code = appended.expect_err("there is no quorum").code();
        assert!(["answer_lost", "no_leader"].contains(&code), "{code}");
    }
    timeout(SOON / 2, join_all(reads)).await.expect("the reads end");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_hands_over_before_it_is_removed() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    let log = nodes.log(leader);
    let remove = ClusterChange::Remove(nodes.peers[leader].name.clone());
    log.change_cluster(remove).await.expect("the others are a quorum");
    assert!(!nodes.node(leader).is_leader(), "it has removed itself");
    nodes.append((leader + 1) % 3, &["y"]).await;
    let read = timeout(SOON, log.latest_info()).await.expect("it notices that it was removed");
    assert_eq!(read.expect_err("it gets no more entries").code(), "takes_no_part");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_that_stops_passes_over_a_node_that_has_just_died() {
    // After a failed transfer, the others would elect a leader only when this one has given up waiting.
    let timing = Timing { heartbeat: Duration::from_millis(100), election: Duration::from_secs(8) };
    let slow = |config| NodeConfig { timing, ..config };
    let mut nodes = Nodes::bootstrap_with(&["a", "b", "c", "d"], slow).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    let others = Vec::from_iter((0..4).filter(|number| *number != leader));
    for number in &others {
        nodes.values(*number).await;
    }
    // Among nodes that have caught up, the one with the highest ID is chosen.
    let servers = nodes.log(leader).cluster().expect("a cluster").servers;
    let dead = *others.iter().max_by_key(|number| servers[**number].id).expect("a node");
    nodes.kill(dead);
    nodes.wait_for_ends(dead..dead + 1).await;
    nodes.node(leader).close().await.expect("a clean end");
    let living = others.into_iter().filter(|number| *number != dead);
    assert_eq!(living.filter(|number| nodes.node(*number).is_leader()).count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_that_wait_for_a_leader_hold_up_no_other_read() {
    let mut servers = Servers::start().await;
    servers.append(&["x"]).await;
    let leader = servers.leader().await;
    let left = (leader + 1) % 3;
    servers.wait_for_status(left, "/v1/records/0", 200).await;
    servers.end(leader, Signal::KILL);
    servers.end((leader + 2) % 3, Signal::KILL);

    let n_permits = 2 * std::thread::available_parallelism().map_or(2, usize::from);
    let polls = (0..n_permits + 1).map(|_| Box::pin(servers.get(left, "/v1/records/1000")));
    let reads = async {
        for _ in 0..20 {
            assert_eq!(servers.get(left, "/v1/records/0").await.expect("a response").0, 200);
        }
    };
    tokio::select! {
        biased;
        (polled, ..) = select_all(polls) => panic!("the reads have waited for {polled:?}"),
        () = reads => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn idle_nodes_read_next_to_nothing_while_a_peer_is_down() {
    /// Nodes measure their lag each second, and the leader retries more often.
    const TWO_MEASUREMENTS: Duration = Duration::from_millis(2200);
    const RECORD_BYTES: usize = 1 << 20;
    let mut servers = Servers::start_with(&["--election-timeout=3s"]).await;
    servers.append(&["x"]).await;
    let leader = servers.leader().await;
    servers.end((leader + 2) % 3, Signal::KILL);
    // More than the leader keeps in memory.
    let value = noise(RECORD_BYTES);
    for _ in 0..17 {
        servers.append(&[&value]).await;
    }
    let read_bytes = || {
        let of_node = |number| {
            let io = fs::read_to_string(format!("/proc/{}/io", servers.process_id(number)));
            io.ok()?.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse::<usize>().ok())
        };
        of_node(leader).expect("a count") + of_node((leader + 1) % 3).expect("a count")
    };
    let mut n_windows = 0;
    until("the nodes are idle", async || {
        let before = read_bytes();
        sleep(TWO_MEASUREMENTS).await;
        let n_bytes = read_bytes() - before;
        n_windows += 1;
        // After a minute, a checkpoint would end some of the reads anyway.
        assert!(n_windows < 10, "they still read {n_bytes} bytes");
        (n_bytes < RECORD_BYTES / 10).then_some(())
    })
    .await;
}
