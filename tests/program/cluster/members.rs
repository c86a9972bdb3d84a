//! Changes of who votes: none may stop the cluster.

use std::path::Path;
use std::time::Duration;

use proglog::log::{LogError, Offset};
use proglog::testing::cluster::{Node, NodeConfig, Seeds, StoppedServer};
use proglog::testing::service::{ClusterChange, ServerInfo, ServerRole};
use tokio::time::timeout;

use crate::nodes::{Nodes, batch, config, listen};
use crate::waiting::{PATIENCE, until};

/// Asks for a change that has to be rejected, and returns why it was. The cluster has to continue.
async fn rejected(nodes: &Nodes, leader: usize, change: ClusterChange) -> String {
    let log = nodes.log(leader);
    let rejected = log.change_cluster(change).await.expect_err("nobody would lead");
    let appended = timeout(Duration::from_secs(5), log.append(batch(&["after"])));
    appended.await.expect("a quorum is there").expect("an append");
    rejected
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn no_node_is_removed_if_the_others_are_no_quorum() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let dead = (leader + 1) % 3;
    let living = (leader + 2) % 3;
    nodes.append(leader, &["before"]).await;
    nodes.kill(dead);
    let [dead, living] = [dead, living].map(|number| nodes.peers[number].name.clone());
    let reason = rejected(&nodes, leader, ClusterChange::Remove(living)).await;
    assert!(reason.contains(&format!("{dead} doesn't respond")), "{reason}");
    let removed = nodes.log(leader).change_cluster(ClusterChange::Remove(dead)).await;
    removed.expect("that is the way on");
    nodes.log(leader).append(batch(&["at last"])).await.expect("both are there");
}

/// Each removal alone leaves a quorum, and both together don't.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn two_removals_at_once_leave_a_quorum() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c", "d"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["before"]).await;
    let [dead, first, second] = [1, 2, 3].map(|number| (leader + number) % 4);
    nodes.kill(dead);
    let log = nodes.log(leader);
    let remove =
        |number: usize| log.change_cluster(ClusterChange::Remove(nodes.peers[number].name.clone()));
    let (first, second) = tokio::join!(remove(first), remove(second));
    assert!(first.is_ok() != second.is_ok(), "{first:?}, {second:?}");
    let appended = timeout(PATIENCE, log.append(batch(&["after"])));
    appended.await.expect("a quorum is there").expect("an append");
}

/// A node `d` joins and is gone again. Returns its address, and how to start it.
async fn join_and_die(nodes: &Nodes, dir: &Path) -> (String, NodeConfig) {
    let (listener, address) = listen().await;
    let seeds = Seeds::Join(vec![nodes.peers[0].address.clone()]);
    let config = config("d", dir.join("d"), &address, seeds);
    drop(Node::start(listener, config.clone(), None).await.expect("a node that joins"));
    (address, config)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_is_gone_gets_no_vote() {
    let nodes = Nodes::bootstrap(&["a"]).await;
    let dir = tempfile::tempdir().expect("a directory");
    let (address, config) = join_and_die(&nodes, dir.path()).await;
    let add = ClusterChange::Add("d".to_owned());
    let reason = rejected(&nodes, 0, add.clone()).await;
    assert_eq!(reason, "d doesn't respond: start it first");

    let _new = until("it is back", async || {
        let listener = tokio::net::TcpListener::bind(&address).await.ok()?;
        Node::start(listener, config.clone(), None).await.ok()
    })
    .await;
    let added = timeout(PATIENCE, nodes.log(0).change_cluster(add)).await;
    added.expect("a response").expect("it has the whole log in time");
    nodes.log(0).append(batch(&["x"])).await.expect("both are there");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_that_is_waited_for_holds_up_no_other_change() {
    let nodes = Nodes::bootstrap_steady(&["a"]).await;
    let dir = tempfile::tempdir().expect("a directory");
    join_and_die(&nodes, dir.path()).await;
    let log = nodes.log(0);
    let change = |change: fn(String) -> ClusterChange| log.change_cluster(change("d".to_owned()));
    tokio::select! {
        biased;
        added = change(ClusterChange::Add) => panic!("it doesn't respond: {added:?}"),
        removed = change(ClusterChange::Remove) => removed.expect("that needs no response of it"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_removed_itself_does_not_join_again() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    nodes.append(leader, &["x"]).await;
    let remove = ClusterChange::Remove(nodes.peers[leader].name.clone());
    nodes.log(leader).change_cluster(remove).await.expect("the others are a quorum");
    nodes.stop(leader).await;
    nodes.start(leader).await;
    until("it says that it was removed", async || {
        let refusal = nodes.log(leader).info().refusal?;
        matches!(refusal.cause(), Some(LogError::Removed)).then_some(())
    })
    .await;
    let servers = nodes.log((leader + 1) % 3).cluster().expect("a cluster").servers;
    assert_eq!(servers.len(), 2, "{servers:?}");
}

/// Starts a node that asks for a vote by itself.
async fn start_voter(nodes: &Nodes, name: &str, dir: &Path) -> Node {
    let (listener, address) = listen().await;
    let seeds = Seeds::Join(vec![nodes.peers[0].address.clone()]);
    let config = NodeConfig { wants_vote: true, ..config(name, dir.join(name), &address, seeds) };
    Node::start(listener, config, None).await.expect("a node that joins")
}

/// The nodes of a name, by whether they have a vote.
fn roles(nodes: &Nodes, name: &str) -> Vec<bool> {
    let servers = nodes.log(0).cluster().expect("a cluster").servers.into_iter();
    let of_name = servers.filter(|server| server.name == name);
    let mut roles: Vec<bool> = of_name.map(|server| server.role != ServerRole::Learner).collect();
    roles.sort();
    roles
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_takes_a_vote_by_itself_and_is_not_ready_before() {
    let nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let d = start_voter(&nodes, "d", first.path()).await;
    let _e = start_voter(&nodes, "e", first.path()).await;
    until("both vote", async || {
        (roles(&nodes, "d") == [true] && roles(&nodes, "e") == [true]).then_some(())
    })
    .await;

    drop(d);
    let d = start_voter(&nodes, "d", second.path()).await;
    timeout(PATIENCE, d.log().ready()).await.expect("it gets ready");
    let seen = d.log().cluster().expect("a cluster");
    assert_eq!((seen.role(), seen.servers.len()), (ServerRole::Follower, 5), "{seen:?}");
    until("every node knows", async || (roles(&nodes, "d") == [true]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_wait_through_a_failover() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    nodes.append(0, &["x"]).await;
    let leader = nodes.leader().await;
    nodes.kill(leader);
    let [dead, asked, other] = [0, 1, 2].map(|number| (leader + number) % 3);
    let log = nodes.log(asked);
    log.change_cluster(ClusterChange::Remove(nodes.peers[dead].name.clone()))
        .await
        .expect("a removal");
    for next in [asked, other, asked] {
        let lead = ClusterChange::Lead(Some(nodes.peers[next].name.clone()));
        log.change_cluster(lead).await.expect("a transfer");
        assert!(nodes.node(next).is_leader(), "it leads when the call returns");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn nodes_find_each_other_by_join_after_all_have_moved() {
    let dir = tempfile::tempdir().expect("a directory");
    StoppedServer::create(&dir.path().join("a"), "a", Offset(0)).expect("a cluster of one");
    for _ in 0..2 {
        let mut running = Vec::new();
        let mut first = Vec::new();
        for name in ["a", "b", "c"] {
            let (listener, address) = listen().await;
            let config = config(name, dir.path().join(name), &address, Seeds::Join(first.clone()));
            let node = Node::start(listener, NodeConfig { wants_vote: true, ..config }, None);
            running.push(node.await.expect("a node"));
            first.extend((name == "a").then_some(address));
        }
        for node in &running {
            until("it reaches both others", async || {
                let seen = node.log().cluster()?;
                let is_well =
                    |node: &ServerInfo| node.problem.is_none() && node.role != ServerRole::Learner;
                (seen.servers.iter().filter(|node| is_well(node)).count() == 3).then_some(())
            })
            .await;
        }
        running[2].log().append(batch(&["x"])).await.expect("an append");
        for node in running {
            node.close().await.expect("a clean end");
        }
        for name in ["a", "b", "c"] {
            until("its directory is free", async || {
                StoppedServer::inspect(&dir.path().join(name)).ok()
            })
            .await;
        }
    }
}
