//! No interface reports an end of the log that is stale, on a node that was restarted, paused or removed.

use futures_util::future::join_all;
use proglog::client::{Client, ClientConfig, RetryConfig};
use proglog::testing::private_methods::*;
use proglog::testing::wire::v1::GetLogRequest;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;

use crate::servers::{NAMES, Servers, proglog};
use crate::waiting::until;

/// Asks a node in every way. Each has to fail, or to show both records. Returns how many did that.
async fn n_fresh_reads(servers: &Servers, number: usize) -> usize {
    let address = &servers.grpc[number];
    let commands: [(&[&str], &str); 6] = [
        (&["read"], "old\nnew\n"),
        (&["read", "--offset=-1"], "new\n"),
        (&["read", "--offset=1"], "new\n"),
        (&["read", "--offset=@-1h"], "old\nnew\n"),
        (&["read", "--offset=-1", "--follow", "-n1"], "new\n"),
        (&["info", "--output=json"], "\"next_offset\":2"),
    ];
    let commands = commands.map(async |(args, expected)| {
        let result = proglog(&[args, &["--server", address, "--retry-for=0s"]].concat()).await;
        match &result {
            Ok(printed) => {
                assert!(printed.replace(": ", ":").contains(expected), "STALE: {args:?}: {printed}")
            }
            Err(error) => assert!(!error.contains("not in the log"), "STALE: {args:?}: {error}"),
        }
        result.is_ok()
    });
    let paths = [
        ("/v1/log", "\"next_offset\":2"),
        ("/v1/records?offset=-1", "\"offset\":1"),
        ("/v1/records/1", "new"),
    ];
    let paths = paths.map(async |(path, expected)| {
        let (status, body) = servers.get(number, path).await.expect("a response");
        assert!(
            status == 503 || status == 200 && body.contains(expected),
            "STALE: {path}: {status} {body}"
        );
        status == 200
    });
    let retry = RetryConfig { total: std::time::Duration::ZERO, ..RetryConfig::default() };
    let client = Client::lazy(address, ClientConfig { retry, ..ClientConfig::default() });
    let client = client.expect("an address");
    let (commands, paths, status) =
        tokio::join!(join_all(commands), join_all(paths), client.info(&[]));
    let library = status.map(|status| assert_eq!(status.next.0, 2, "STALE: the client"));
    commands.into_iter().chain(paths).chain([library.is_ok()]).filter(|is_ok| *is_ok).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_restarted_node_without_a_leader_shows_its_offsets_only_as_unconfirmed() {
    let mut servers = Servers::start().await;
    servers.append(&["old"]).await;
    let leader = servers.leader().await;
    let late = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    servers.wait_for_status(late, "/v1/records/0", 200).await;
    servers.end(late, Signal::TERM);
    servers.append(&["new"]).await;
    servers.end(leader, Signal::KILL);
    servers.end(other, Signal::KILL);
    servers.start_one(late);
    servers.wait_for_status(late, "/startupz", 200).await;
    assert_eq!(n_fresh_reads(&servers, late).await, 0);
    // Our own client would also reject an end that comes with `no_leader`.
    let generated = LogClient::connect(format!("http://{}", servers.grpc[late])).await;
    let described = generated.expect("a connection").get_log(GetLogRequest::default()).await;
    assert!(described.is_err(), "STALE: {described:?}");

    let about = servers.wait_for_status(late, "/v1/log?allow_unconfirmed=true", 200).await;
    assert!(
        about.contains("\"next_offset\":1") && about.contains("\"unconfirmed\":true"),
        "{about}"
    );
    let info = proglog(&["info", "--allow-unconfirmed", "--server", &servers.grpc[late]]).await;
    assert!(info.expect("it needs no leader").contains("unconfirmed"));

    servers.start_one(other);
    until("all reads work", async || (n_fresh_reads(&servers, late).await == 10).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_paused_leader_does_not_report_its_old_end() {
    let servers = Servers::start().await;
    servers.append(&["old"]).await;
    let leader = servers.leader().await;
    servers.signal(leader, Signal::STOP);
    let other = (leader + 1) % 3;
    servers.wait_for_problem(other, "2 of 3 voters").await;
    let client = Client::lazy(&servers.grpc[other], ClientConfig::default()).expect("an address");
    let batch = proglog::service::Batch::of(proglog::service::NewRecord::new("new"));
    client.append(batch).await.expect("an append");
    servers.signal(leader, Signal::CONT);
    assert!(n_fresh_reads(&servers, leader).await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_removed_node_does_not_report_its_old_end() {
    let servers = Servers::start().await;
    servers.append(&["old"]).await;
    let leader = servers.leader().await;
    let removed = (leader + 1) % 3;
    servers.wait_for_status(removed, "/readyz", 200).await;
    let remove = ["cluster", "remove", NAMES[removed], "--server", &servers.grpc[leader]];
    proglog(&remove).await.expect("the others are a quorum");
    servers.wait_for_problem(removed, "was removed").await;
    servers.append(&["new"]).await;
    // Our own clients may fail over to another node; the three HTTP requests can't.
    assert!(n_fresh_reads(&servers, removed).await <= 7);
}
