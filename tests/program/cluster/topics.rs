//! A leader is killed while it changes a topic, or while a topic is imported; and the client's producer for topics.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use proglog::client::{Client, ClientConfig, Partitioner, TopicProducerConfig, TopicRecord};
use proglog::log::{LogName, LogSettings};
use proglog::service::NewRecord;
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use tokio::io::AsyncWriteExt;

use crate::servers::{NAMES, Servers, program};
use crate::topic_export::{contents, export};
use crate::waiting::until;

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
#[ignore = "slow; .ci/run runs it"]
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

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn an_import_goes_through_a_failover_without_loss_or_duplicates() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    let follower = (leader + 1) % NAMES.len();
    servers.run(leader, "topics create t --partitions 3").await.expect("created");
    let lines = export(1500);
    let mut command = tokio::process::Command::new(program());
    command.args(
        "append --topic t --format json --batch-records 10 --retry-for 1m --server".split(' '),
    );
    command
        .arg(&servers.grpc[leader])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .kill_on_drop(true);
    let mut import = command.spawn().expect("proglog runs");
    let mut input = import.stdin.take().expect("a pipe");
    // The last bytes are held back, so that the import certainly outlasts the leader.
    let (most, rest) = lines.as_bytes().split_at(lines.len() - 1000);
    input.write_all(most).await.expect("written");
    let client = servers.client(Duration::from_secs(60));
    let name = LogName::new("t").expect("a name");
    let has_begun =
        async || client.describe_topic(&name).await.ok().filter(|it| it.n_records() > 0);
    until("the first records", has_begun).await;
    servers.end(leader, Signal::KILL);
    input.write_all(rest).await.expect("written");
    drop(input);
    assert!(import.wait().await.expect("its end").success());
    let printed = servers.run(follower, "read --topic t --format json").await.expect("read");
    assert!(contents(&printed) == contents(&lines));
    let newest =
        servers.get(follower, "/v1/topics/t/records?offset=-9").await.expect("a response").1;
    assert_eq!(contents(&newest), contents(&lines)[1491..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_producer_checks_the_keys_follows_growth_and_reports_each_partition() {
    let servers = Servers::standalone(&[]).await;
    let client = servers.client(Duration::from_secs(60));
    let name = LogName::new("t").expect("a name");
    client.create_topic(&name, 6, LogSettings::default()).await.expect("created");
    let keyed =
        || (0..20).map(|it| NewRecord { key: Some(format!("k{it}").into()), ..NewRecord::new("") });
    let mut config = TopicProducerConfig::default();
    config.partitioner = Some(Partitioner::Crc32);
    config.refresh_interval = Duration::ZERO;
    let mut producer = client.topic_producer(&name, config).await.expect("a producer");
    producer.append(keyed()).await.expect("appended");
    let mut other =
        client.topic_producer(&name, TopicProducerConfig::default()).await.expect("another");
    assert_eq!(
        other.append(keyed()).await.expect_err("crc32").error.code(),
        "partitioner_mismatch"
    );

    let in_partition = |partition| {
        let mut record = TopicRecord::from(NewRecord::new("too long"));
        record.partition = Some(partition);
        record
    };
    let records = || [0, 6].map(in_partition);
    let beyond = producer.append(records()).await.expect_err("six partitions");
    assert_eq!((beyond.error.code(), beyond.stored.len()), ("no_such_partition", 0));
    client.grow_topic(&name, 7).await.expect("grown");
    servers.run(0, "logs set t~6 --max-record-bytes 5").await.expect("set");
    let partial = producer.append(records()).await.expect_err("too long");
    assert_eq!((partial.stored[0].partition, partial.failed[0].partition), (0, 6));
    assert_eq!(client.describe_topic(&name).await.expect("a topic").n_records(), 21);
}
