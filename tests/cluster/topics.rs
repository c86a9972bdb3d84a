//! A leader is killed while it changes a topic. No node ever shows a part of the change.

use std::fs;
use std::time::Duration;

use proglog::client::{Client, ClientConfig};
use proglog::log::{LogName, LogSettings};
use rustix::process::Signal;

use crate::nodes::until;
use crate::servers::{NAMES, Servers};

/// Enough partitions that the kill comes while the leader creates their directories.
const N_PARTITIONS: usize = 60;

/// The number of named logs that a node lists.
async fn n_logs(servers: &Servers, number: usize) -> usize {
    let client = Client::lazy(&servers.grpc[number], ClientConfig::default()).expect("an address");
    until("a list", async || client.list_logs().await.ok()).await.len() - 1
}

fn n_directories(servers: &Servers, number: usize) -> usize {
    fs::read_dir(servers.log_dir(number).join("logs")).map_or(0, Iterator::count)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failover_leaves_a_topic_whole() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    let follower = (leader + 1) % NAMES.len();
    let client = servers.client(Duration::from_secs(60));
    let name = LogName::new("t").expect("a name");
    let created = client.create_topic(&name, N_PARTITIONS as u32, LogSettings::default());
    let killed = async {
        until("a directory", async || (n_directories(&servers, leader) > 0).then_some(())).await;
        servers.end(leader, Signal::KILL);
        // The leader applies only what is committed.
        assert_eq!(n_logs(&servers, follower).await, N_PARTITIONS, "HALF A TOPIC");
    };
    let (created, ()) = tokio::join!(created, killed);
    // The response may be lost, and its retry rejected.
    assert!(
        created.as_ref().err().is_none_or(|error| error.code() == "topic_exists"),
        "{created:?}"
    );
    servers.start_one(leader);
    for number in 0..NAMES.len() {
        assert_eq!(n_logs(&servers, number).await, N_PARTITIONS, "HALF A TOPIC");
        assert_eq!(n_directories(&servers, number), N_PARTITIONS);
    }
    client.delete_topic(&name).await.expect("deleted");
    for number in 0..NAMES.len() {
        assert_eq!(n_logs(&servers, number).await, 0, "HALF A TOPIC");
    }
}
