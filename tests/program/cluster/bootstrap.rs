//! How nodes find each other, bootstrap a cluster, and add others.

use std::time::Duration;

use futures_util::future::join_all;
use proglog::log::{LogConfig, LogError};
use proglog::testing::cluster::{Node, NodeConfig, Peer, Seeds};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::nodes::{Nodes, batch, config, listen};
use crate::waiting::{PATIENCE, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_with_one_list_hold_one_log() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    let mut expected = Vec::new();
    for number in 0..9 {
        let first = format!("{number} first");
        let second = format!("{number} second");
        let offset = nodes.append(number % 3, &[&first, &second]).await;
        assert_eq!(offset.0, 2 * number as u64, "appended once");
        expected.extend([first, second]);
        for reader in 0..nodes.len() {
            assert_eq!(
                nodes.values(reader).await,
                expected,
                "what was acknowledged is seen by all"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_alone_is_a_cluster_too() {
    let mut nodes = Nodes::bootstrap(&["a"]).await;
    assert_eq!(nodes.append(0, &["x"]).await.0, 0);
    // Nobody else has to respond.
    let log = nodes.log(0);
    log.ready().await;
    let rejected = timeout(Duration::from_secs(3), log.refused()).await;
    assert!(rejected.is_err(), "{rejected:?}");
    drop(log);
    nodes.stop(0).await;
    nodes.start(0).await;
    assert_eq!(nodes.append(0, &["y"]).await.0, 1);
    assert_eq!(nodes.values(0).await, ["x", "y"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_gets_the_log_from_the_others() {
    let nodes = Nodes::bootstrap_steady(&["a", "b"]).await;
    nodes.append(0, &["before"]).await;
    let dir = tempfile::tempdir().expect("a directory");
    let (listener, address) = listen().await;
    let seeds = Seeds::Join(nodes.peers.iter().map(|peer| peer.address.clone()).collect());
    let config = config("d", dir.path().join("d"), &address, seeds);
    let joined = Node::start(listener, config, None).await.expect("a node that joins");
    nodes.append(1, &["after"]).await;
    let read = joined.log().read(proglog::log::Offset(1)).await.expect("a record");
    assert_eq!(read.value, "after");
    let offset = joined.log().append(batch(&["by the new one"])).await.expect("an append");
    assert_eq!(offset.first_offset.0, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expected_offset_holds_on_every_node() {
    let nodes = Nodes::bootstrap_steady(&["a", "b", "c"]).await;
    nodes.append(0, &["x"]).await;
    for number in 0..nodes.len() {
        let log = nodes.log(number);
        let wrong = proglog::service::Batch {
            expected_offset: Some(proglog::log::Offset(7)),
            ..batch(&["wrong"])
        };
        let error = log.append(wrong).await.expect_err("another offset");
        let Some(&LogError::OffsetMismatch { expected, next }) = error.cause() else {
            panic!("{error}")
        };
        assert_eq!((expected.0, next.0), (7, 1 + number as u64));
        let right = proglog::service::Batch { expected_offset: Some(next), ..batch(&["right"]) };
        assert_eq!(log.append(right).await.expect("the next offset").first_offset, next);
    }
    until("all have the same", async || {
        (nodes.values(2).await == ["x", "right", "right", "right"]).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_reached_by_two_names_does_not_count_twice() {
    let dir = tempfile::tempdir().expect("a directory");
    let (a, a_address) = listen().await;
    let (b, b_address) = listen().await;
    // What is to be c leads to b, as an address of a load balancer may.
    let (c, c_address) = listen().await;
    let target = b_address.clone();
    let forwarding = tokio::spawn(async move {
        while let Ok((mut from, _)) = c.accept().await {
            let target = target.clone();
            tokio::spawn(async move {
                let mut to = TcpStream::connect(target).await.expect("b listens");
                let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
            });
        }
    });
    let peer =
        |(name, address): (&str, &String)| Peer { name: name.to_owned(), address: address.clone() };
    let peers = [("a", &a_address), ("b", &b_address), ("c", &c_address)].map(peer).to_vec();
    let start = |listener, name: &str, address: &str| {
        let seeds = Seeds::Found(peers.clone());
        Node::start(listener, config(name, dir.path().join(name), address, seeds), None)
    };
    let started = tokio::select! {
        started = start(a, "a", &a_address) => Some(started.map(drop)),
        started = start(b, "b", &b_address) => Some(started.map(drop)),
        () = tokio::time::sleep(Duration::from_secs(3)) => None,
    };
    forwarding.abort();
    assert!(started.is_none(), "two nodes have bootstrapped a cluster of three: {started:?}");
}

/// Starts nodes that were killed, all at the same time.
async fn start_all(nodes: &Nodes) -> Vec<Result<Node, LogError>> {
    let mut starting = Vec::new();
    for (number, Peer { name, address }) in nodes.peers.iter().enumerate() {
        let seeds = Seeds::Found(nodes.peers.clone());
        let config = config(name, nodes.dir(number), address, seeds);
        let listen = async || TcpListener::bind(address).await.ok();
        starting.push(Node::start(until("the port is free", listen).await, config, None));
    }
    join_all(starting).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn an_initial_voter_without_its_disk_waits_until_the_others_have_opened_theirs() {
    let large_segments = |node| NodeConfig { log: LogConfig::default(), ..node };
    let mut nodes = Nodes::bootstrap_with(&["a", "b", "c"], large_segments).await;
    let values = vec!["x"; 10_000];
    for _ in 0..10 {
        nodes.append(0, &values).await;
    }
    (0..3).for_each(|number| nodes.kill(number));
    nodes.wait_for_ends(0..3).await;
    std::fs::remove_dir_all(nodes.dir(0)).expect("a directory");
    let started = timeout(PATIENCE, start_all(&nodes)).await;
    let started = started.expect("the new node joins the cluster that is there").into_iter();
    let cluster = |node: Result<Node, _>| {
        node.expect("a node that starts").log().cluster().expect("a cluster").id
    };
    let clusters: Vec<u64> = started.map(cluster).collect();
    assert_eq!(clusters, [clusters[0]; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn initial_voters_without_their_disks_bootstrap_nothing_beside_a_node_that_joined_later() {
    let mut nodes = Nodes::bootstrap(&["a", "b"]).await;
    let dir = tempfile::tempdir().expect("a directory");
    let (listener, address) = listen().await;
    let seeds = Seeds::Join(nodes.peers.iter().map(|peer| peer.address.clone()).collect());
    let config = config("d", dir.path().join("d"), &address, seeds);
    let _later = Node::start(listener, config, None).await.expect("a node that joins");
    (0..2).for_each(|number| nodes.kill(number));
    nodes.wait_for_ends(0..2).await;
    (0..2).for_each(|number| std::fs::remove_dir_all(nodes.dir(number)).expect("a directory"));
    let started = timeout(Duration::from_secs(6), start_all(&nodes));
    assert!(started.await.is_err(), "there are two clusters");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_second_node_with_a_name_does_not_push_out_the_first_one() {
    let nodes = Nodes::bootstrap(&["a", "b"]).await;
    let seeds = Seeds::Join(nodes.peers.iter().map(|peer| peer.address.clone()).collect());
    let dir = tempfile::tempdir().expect("a directory");
    let (listener, address) = listen().await;
    let (other_listener, other_address) = listen().await;
    let first = config("d", dir.path().join("first"), &address, seeds.clone());
    let first = Node::start(listener, first, None).await.expect("a node that joins");
    tokio::time::sleep(Duration::from_secs(2)).await;
    let second = config("d", dir.path().join("second"), &other_address, seeds);
    let second = timeout(Duration::from_secs(5), Node::start(other_listener, second, None)).await;
    assert!(second.is_err(), "the second node has joined, too");
    first.log().append(batch(&["x"])).await.expect("the first one still belongs to the cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_removes_records_that_are_not_there() {
    let nodes = Nodes::bootstrap_steady(&["a", "b"]).await;
    nodes.append(0, &["x"]).await;
    for number in 0..nodes.len() {
        let error = nodes.log(number).truncate_before(proglog::log::Offset(7)).await;
        assert_eq!(error.expect_err("no such offset").code(), "offset_out_of_range");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_that_waits_says_for_what() {
    let nodes = Nodes::bootstrap(&["a", "b"]).await;
    let dir = tempfile::tempdir().expect("a directory");
    let reason = async |name: &str, address: &str, seeds: Seeds, said: &str| {
        let config = config(name, dir.path().join(name), address, seeds);
        let progress = config.progress.clone();
        let starting = tokio::spawn(Node::start(listen().await.0, config, None));
        until("it says for what", async || progress.reason_to_wait()?.contains(said).then_some(()))
            .await;
        starting.abort();
    };
    // The leader finds another node at that address.
    let wrong = &nodes.peers[0].address;
    let seeds = Seeds::Join(vec![nodes.peers[1].address.clone()]);
    reason("d", wrong, seeds, &format!("can't reach this node (a at {wrong}")).await;
    // A port that nobody listens on.
    let missing = listen().await.1;
    reason("e", "127.0.0.1:1", Seeds::Join(vec![missing.clone()]), &missing).await;
}
