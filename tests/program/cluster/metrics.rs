//! What each node shows of its cluster.

use proglog::testing::service::ClusterChange;

use crate::nodes::Nodes;
use crate::waiting::until;

/// The nodes that say that they lead.
fn leaders(nodes: &Nodes) -> Vec<usize> {
    let says_so = |number: &usize| nodes.metric(*number, "proglog_raft_is_leader") == Some(1.0);
    (0..nodes.len()).filter(says_so).collect()
}

fn of_peer(name: &str, peer: &str) -> String {
    format!("proglog_raft_{name}{{peer=\"{peer}\"}}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_agree_on_who_leads_and_what_is_committed() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    nodes.append(0, &["x", "y"]).await;
    let leader = nodes.leader().await;
    assert_eq!(leaders(&nodes), [leader]);
    for number in 0..nodes.len() {
        until("all know of both records", async || {
            (nodes.metric(number, "proglog_raft_commit_offset")? == 2.0).then_some(())
        })
        .await;
        assert_eq!(nodes.metric(number, "proglog_raft_quorum_reachable"), Some(1.0));
        assert!(nodes.metric(number, "proglog_raft_term") >= Some(1.0));
        let own = of_peer("last_contact_seconds", &nodes.peers[number].name);
        assert_eq!(nodes.metric(number, &own), None, "a node is no peer of itself");
        let other = of_peer("peer_lag_records", &nodes.peers[(number + 1) % 3].name);
        if number == leader {
            until("it has measured the lag", async || nodes.metric(number, &other)).await;
        } else {
            assert_eq!(nodes.metric(number, &other), None, "{number}");
        }
    }
    let changes = |number| nodes.metric(number, "proglog_raft_leader_changes_total");
    let before: Vec<f64> = (0..3).filter_map(changes).collect();
    nodes.log(leader).change_cluster(ClusterChange::Lead(None)).await.expect("another leader");
    for (number, before) in before.into_iter().enumerate() {
        until("the change is counted", async || (changes(number)? > before).then_some(())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_leader_shows_what_a_dead_node_lacks() {
    let mut nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let leader = nodes.leader().await;
    let dead = (leader + 1) % 3;
    let living = (leader + 2) % 3;
    let [dead_name, living_name] = [dead, living].map(|number| nodes.peers[number].name.clone());
    let lag = |nodes: &Nodes, peer: &str| nodes.metric(leader, &of_peer("peer_lag_records", peer));
    // Nothing is appended before the kill: a lag of 0 may be a second old, so it can't show that a record has arrived.
    until("both others know how far it is", async || {
        let knows = |number: usize| {
            let mut servers = nodes.log(number).cluster()?.servers.into_iter();
            let dead = servers.find(|server| server.name == dead_name)?;
            dead.lag_records.and(dead.clock_ms)
        };
        knows(leader).and(knows(living))
    })
    .await;
    nodes.kill(dead);
    nodes.wait_for_ends(dead..dead + 1).await;
    nodes.append(leader, &["y", "z"]).await;
    until("it lacks both", async || (lag(&nodes, &dead_name)? == 2.0).then_some(())).await;
    until("the other one has them", async || (lag(&nodes, &living_name)? == 0.0).then_some(()))
        .await;
    assert!(nodes.metric(leader, &of_peer("peer_lag_bytes", &dead_name)) > Some(2.0));
    for seen_by in [leader, living] {
        let dead = until("the status shows it, too", async || {
            let mut servers = nodes.log(seen_by).cluster()?.servers.into_iter();
            servers.find(|server| server.name == dead_name && server.lag_records == Some(2))
        })
        .await;
        assert!(dead.id != 0 && dead.clock_ms.is_some_and(|ms| ms.abs() < 1000), "{dead:?}");
    }
    let silence = |peer: &str| nodes.metric(leader, &of_peer("last_contact_seconds", peer));
    until("it is silent", async || (silence(&dead_name)? > 2.0).then_some(())).await;
    assert!(silence(&living_name).is_some_and(|seconds| seconds < 2.0));
    assert_eq!(nodes.metric(leader, "proglog_raft_quorum_reachable"), Some(1.0));
    nodes.kill(living);
    until("no quorum is there", async || {
        (nodes.metric(leader, "proglog_raft_quorum_reachable")? == 0.0).then_some(())
    })
    .await;
    until("it doesn't lead alone", async || leaders(&nodes).is_empty().then_some(())).await;
}
