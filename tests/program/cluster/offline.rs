//! What is done while nodes are stopped: a cluster of one is begun, or made out of a node that is left.

use std::path::Path;

use proglog::log::{LogConfig, Offset};
use proglog::testing::cluster::{Node, Seeds, StoppedServer};
use proglog::testing::log::member::{Boundary, MemberLog};
use proglog::testing::service::{ClusterChange, ServerRole};

use crate::nodes::{Nodes, all_records, batch, config, listen, steady};
use crate::waiting::until;

/// Starts a node that joins the one at `leader`, or that needs nobody.
async fn start(name: &str, dir: &Path, leader: Option<&str>) -> (Node, String) {
    let (listener, address) = listen().await;
    let seeds = Seeds::Join(leader.into_iter().map(str::to_owned).collect());
    let config = steady(config(name, dir.to_owned(), &address, seeds));
    let started = Node::start(listener, config, None).await;
    (started.expect("a node that starts"), address)
}

/// Starts a node with an empty directory, and gives it a vote.
async fn add(name: &str, dir: &Path, leader: (&Node, &str)) -> Node {
    let (node, _) = start(name, dir, Some(leader.1)).await;
    let add = ClusterChange::Add(name.to_owned());
    let added = async || leader.0.log().change_cluster(add.clone()).await.ok();
    until("it has a vote", added).await;
    node
}

/// The offset of the first record, and the values of all.
async fn content(node: &Node) -> (Offset, Vec<String>) {
    let log = node.log();
    let lowest = log.latest_info().await.expect("a response").lowest;
    let chunk = log.scan(lowest, all_records()).await.expect("records");
    let text = |value: &[u8]| String::from_utf8(value.to_vec()).expect("text");
    (lowest, chunk.records.iter().map(|record| text(&record.value)).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_is_left_becomes_a_cluster_without_the_others() {
    let mut nodes = Nodes::bootstrap(&["a", "b", "c"]).await;
    nodes.append(0, &["before", "the loss"]).await;
    assert_eq!(nodes.values(2).await.len(), 2);
    let old = nodes.log(2).cluster().expect("a cluster").id;
    (0..3).for_each(|number| nodes.kill(number));
    let dir = nodes.dir(2);
    let recover = async || match StoppedServer::recover(&dir, None) {
        Err(error) if error.code() == "in_use" => None,
        recovered => Some(recovered.expect("a new cluster")),
    };
    let recovered = until("the directory is free", recover).await;
    assert_eq!(recovered.offsets, Offset(0)..Offset(2));
    assert_eq!(recovered.membership.members.len(), 1);
    assert_ne!(recovered.membership.cluster, old);

    // The others come back after all. They are a quorum of the old cluster, but no part of the new one.
    nodes.start(0).await;
    nodes.start(1).await;
    nodes.append(0, &["in the old cluster"]).await;
    let (survivor, address) = start("c", &dir, None).await;
    survivor.log().append(batch(&["in the new one"])).await.expect("it needs nobody");
    let expected = ["before", "the loss", "in the new one"].map(str::to_owned).to_vec();

    let empty = tempfile::tempdir().expect("a directory");
    let mut all = vec![];
    for name in ["d", "e"] {
        all.push(add(name, &empty.path().join(name), (&survivor, &address)).await);
    }
    all.push(survivor);
    for node in &all {
        assert_eq!(content(node).await, (Offset(0), expected.clone()));
        let servers = node.log().cluster().expect("a cluster").servers;
        let voters = servers.iter().filter(|server| server.role != ServerRole::Learner);
        let names: Vec<_> = voters.map(|server| &server.name[..]).collect();
        assert_eq!(names, ["c", "d", "e"]);
    }
    assert_eq!(nodes.values(1).await[2], "in the old cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_one_begins_at_any_offset_and_others_join_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let [first, second] = ["a", "b"].map(|name| dir.path().join(name));
    let created = StoppedServer::create(&first, "a", Offset(60)).expect("a cluster of one");
    assert_eq!(created.offsets, Offset(60)..Offset(60));
    let again = StoppedServer::create(&first, "a", Offset(0)).expect_err("there is one");
    assert_eq!(again.code(), "cluster_member");

    let (node, address) = start("a", &first, None).await;
    let appended = node.log().append(batch(&["x", "y"])).await.expect("an append");
    assert_eq!(appended.first_offset, Offset(60));
    let other = add("b", &second, (&node, &address)).await;
    let appended = other.log().append(batch(&["z"])).await.expect("an append");
    assert_eq!(appended.first_offset, Offset(62));
    for node in [&node, &other] {
        let expected = ["x", "y", "z"].map(str::to_owned).to_vec();
        assert_eq!(content(node).await, (Offset(60), expected));
    }
}

#[test]
fn only_a_cluster_that_was_never_bootstrapped_is_forgotten() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().join("a");
    let promised = MemberLog::create(&dir, LogConfig::default(), (1, 7), &Boundary::default());
    drop(promised.expect("a promise"));
    assert_eq!(StoppedServer::inspect(&dir).expect("a look").membership.server, None);
    assert!(StoppedServer::forget(&dir).expect("a change"));
    assert_eq!(dir.read_dir().expect("a directory").count(), 0, "it is empty");
    StoppedServer::create(&dir, "a", Offset(0)).expect("another cluster");
    assert!(!StoppedServer::forget(&dir).expect("a look"), "that one has begun");
    assert!(StoppedServer::inspect(&dir).expect("a look").membership.server.is_some());
}
