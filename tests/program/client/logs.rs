//! Named logs and cursors, with `proglog serve`.

use std::process::Command;

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use proglog::client::Client;
use proglog::log::{LogName, LogSettings};
use proglog::service::Offset;
use proglog::testing::private_methods::*;
use proglog::testing::wire::v1::{self, logs_client::LogsClient};

use crate::client::server::{batch, patient};
use crate::serving::Serving;

pub(crate) async fn serve(dir: &tempfile::TempDir) -> (Serving, Client, LogName) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.arg("--dir").arg(dir.path()).args(["--quiet", "serve"]);
    let server =
        Serving::start(command.args(["--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]));
    let client = Client::connect(&server.grpc.to_string(), patient()).await.expect("a server");
    let name = LogName::new("orders").expect("a name");
    client.create_log(&name, LogSettings::default()).await.expect("created");
    (server, client, name)
}

#[tokio::test]
async fn a_client_never_reaches_a_log_that_was_created_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_server, client, name) = serve(&dir).await;
    let old = client.log(&name);
    old.append(batch(&["a"], None)).await.expect("appended");
    client.delete_log(&name).await.expect("deleted");
    client.create_log(&name, LogSettings::default()).await.expect("created");
    assert_eq!(old.append(batch(&["b"], None)).await.expect_err("replaced").code(), "log_replaced");
    let appended = client.log(&name).append(batch(&["c"], None)).await.expect("appended");
    assert_eq!(appended.first_offset, Offset(0));
}

#[tokio::test]
async fn cursors_of_several_logs_are_set_all_or_none() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client, name) = serve(&dir).await;
    let mut logs = LogsClient::connect(format!("http://{}", server.grpc)).await.expect("a server");
    for (expected, n_cursors) in
        [(Some(v1::cursor_update::Expected::ExpectedOffset(0)), 0), (None, 1)]
    {
        let first = v1::CursorUpdate { cursor: "c".into(), ..Default::default() };
        let second = v1::CursorUpdate { log: "orders".into(), expected, ..first.clone() };
        let set = logs.set_cursors(v1::SetCursorsRequest { cursors: vec![first, second] }).await;
        assert_eq!(set.is_ok(), expected.is_none(), "{set:?}");
        for log in [client.clone(), client.log(&name)] {
            assert_eq!(log.cursors().await.expect("listed").len(), n_cursors);
        }
    }
}

#[tokio::test]
async fn an_append_after_a_dropped_one_is_not_taken_for_its_retry() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client, name) = serve(&dir).await;
    let log = client.log(&name);
    log.append(batch(&["a"], None)).await.expect("appended");
    let other = Client::connect(&server.grpc.to_string(), patient()).await.expect("a server");
    let other = other.log(&name);
    // Polled only until it is stored, so it hardly ever sees its response.
    let mut dropped = Box::pin(log.append(batch(&["same"], None)));
    while other.info(&[]).await.expect("offsets").next < Offset(2) {
        if dropped.as_mut().now_or_never().is_some() {
            break;
        }
    }
    drop(dropped);
    let appended = log.append(batch(&["same"], None)).await.expect("appended");
    assert_eq!(appended.first_offset, Offset(2));
}

#[tokio::test]
async fn concurrent_appends_of_equal_records_are_all_stored() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_server, client, name) = serve(&dir).await;
    let log = client.log(&name);
    for _ in 0..3 {
        try_join_all((0..20).map(|_| log.append(batch(&["same"], None)))).await.expect("appended");
    }
    assert_eq!(log.info(&[]).await.expect("offsets").next, Offset(60));
}

#[tokio::test]
async fn a_key_in_the_metadata_makes_a_call_idempotent() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client, name) = serve(&dir).await;
    let mut logs = LogsClient::connect(format!("http://{}", server.grpc)).await.expect("a server");
    for (key, offset) in [("a", 0), ("b", 1), ("a", 0)] {
        let record = Some(v1::Record { value: "x".into(), ..Default::default() });
        let mut request = tonic::Request::new(v1::ProduceRequest { record, ..Default::default() });
        for (name, value) in [("proglog-log", "orders"), ("idempotency-key", key)] {
            request.metadata_mut().insert(name, value.parse().expect("metadata"));
        }
        assert_eq!(logs.produce(request).await.expect("appended").into_inner().offset, offset);
    }
    assert_eq!(client.log(&name).info(&[]).await.expect("offsets").next, Offset(2));
}
