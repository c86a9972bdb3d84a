//! The log holds a prefix of each `ProduceStream`, however the stream ends.

use futures_util::{StreamExt, stream};
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;
use tonic::Streaming;

use crate::servers::Servers;

/// Sends these values to a node, without waiting for acknowledgements.
async fn produce(
    address: &str,
    values: impl Iterator<Item = String> + Send + 'static,
) -> Streaming<v1::ProduceResponse> {
    let mut client = LogClient::connect(format!("http://{address}")).await.expect("a connection");
    let requests = stream::iter(values).map(|value| v1::ProduceRequest {
        record: Some(v1::Record { value: value.into(), ..v1::Record::default() }),
        expected_offset: None,
    });
    client.produce_stream(requests).await.expect("a stream").into_inner()
}

/// Checks that the values begin with the numbers from 0, and returns how many there are.
fn n_in_order(values: &[Vec<u8>]) -> usize {
    for (number, value) in values.iter().enumerate() {
        let found = String::from_utf8_lossy(value);
        assert_eq!(found.trim(), number.to_string(), "HOLE in the stream");
    }
    values.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn nothing_follows_a_batch_that_the_leader_rejects() {
    let mut servers = Servers::start_with(&["--max-record-bytes=1KiB"]).await;
    let leader = servers.leader().await;
    // This follower forwards a record that the leader doesn't take.
    let follower = (leader + 1) % 3;
    servers.end(follower, Signal::TERM);
    servers.flags[follower].clear();
    servers.start_one(follower);
    servers.wait_for_status(follower, "/readyz", 200).await;
    let values =
        (0..20_000).map(|number| format!("{number:0$}", if number == 5 { 2000 } else { 200 }));
    let mut responses = produce(&servers.grpc[follower], values).await;
    let mut n_acknowledged = 0;
    while let Ok(response) = responses.message().await {
        response.expect("the stream ends with an error");
        n_acknowledged += 1;
    }
    // It queues behind whatever the stream has still sent.
    assert!(servers.end(follower, Signal::TERM));
    assert_eq!(n_in_order(&servers.values(leader).await), n_acknowledged);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_failover_leaves_no_hole() {
    let mut servers = Servers::start().await;
    let leader = servers.leader().await;
    let follower = (leader + 1) % 3;
    servers.wait_for_status(follower, "/readyz", 200).await;
    let values = (0..40_000).map(|number| format!("{number:500}"));
    let mut responses = produce(&servers.grpc[follower], values).await;
    let mut n_acknowledged = 0;
    while let Ok(Some(_)) = responses.message().await {
        n_acknowledged += 1;
        if n_acknowledged == 1 {
            servers.end(leader, Signal::KILL);
        }
    }
    assert!(n_in_order(&servers.values(follower).await) >= n_acknowledged);
}
