//! Streams end when their caller loses the permission.

use proglog::client::{Client, ClientConfig, RecordsOptions, RetryConfig, Token};
use proglog::service::{Batch, NewRecord, Offset};
use proglog::testing::security::Reload;
use proglog::testing::security::tls::connector;
use proglog::testing::wire::v1;
use tokio::time::timeout;

use crate::callers::{Callers, now_s, write};
use crate::security::server::{Caller, Mode, Server};
use crate::waiting::{PATIENCE, until};

const POLICY: &str = "p, root, *, produce\np, root, *, consume\n";
const TOKENS: Mode = Mode { certificates: false, tokens: true, users: false };

async fn client(server: &Server, callers: &Callers, token: &str) -> Client {
    let tls = Some(Caller::new(server, callers, None, None).tls);
    let token = Some(Token::fixed(token).expect("a token"));
    let retry = RetryConfig { total: std::time::Duration::ZERO, ..RetryConfig::default() };
    let config = ClientConfig { tls, token, retry, ..ClientConfig::default() };
    let address = format!("localhost:{}", server.running.grpc.port());
    Client::connect(&address, config).await.expect("connected")
}

/// Follows the log while records are appended, until the tailing reader is rejected, and returns the code of its error.
/// Calls `meanwhile` after the first record. Returns `None` if the reader doesn't get that record.
async fn followed_until_rejected(
    server: &Server,
    client: &Client,
    meanwhile: impl FnOnce(),
) -> Option<String> {
    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut records = client.records(Offset(0), options);
    records.next_chunk().await.ok()?;
    meanwhile();
    loop {
        server.log.append(Batch::of(NewRecord::new("more"))).await.expect("appended");
        let next = timeout(PATIENCE, records.next_chunk()).await.expect("a record or the end");
        match next {
            Ok(chunk) => assert!(chunk.is_some(), "the stream ended without a word"),
            Err(error) => return Some(error.code().to_owned()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_when_its_permission_does() {
    let callers = Callers::new();
    let server = Server::start(&callers, TOKENS, POLICY).await;
    let client = client(&server, &callers, &callers.token("root")).await;
    let revoke = || {
        write(&callers.path("policy.csv"), "p, root, *, produce\n");
        let guard = server.protection.guard.clone().expect("a guard");
        assert_eq!(guard.reload_if_changed()[1], Reload::Reloaded);
    };
    let code = followed_until_rejected(&server, &client, revoke).await;
    assert_eq!(code.as_deref(), Some("permission_denied"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_when_its_token_does() {
    let callers = Callers::new();
    let server = Server::start(&callers, TOKENS, POLICY).await;
    // The server accepts tokens until 30 seconds after they expire, so each one is valid for 2 more seconds. On a busy
    // machine, that may not be enough for the first record.
    let code = until("a stream begins in time", async || {
        let token = callers.token_until("root", now_s() - 28);
        let client = client(&server, &callers, &token).await;
        followed_until_rejected(&server, &client, || ()).await
    });
    assert_eq!(code.await, "unauthenticated");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_when_the_key_of_its_token_is_removed() {
    let callers = Callers::new();
    let server = Server::start(&callers, TOKENS, POLICY).await;
    let client = client(&server, &callers, &callers.token("root")).await;
    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut records = client.records(Offset(0), options);
    records.next_chunk().await.expect("the first record");

    write(&callers.token_key, &"made up for a test ".repeat(4));
    let guard = server.protection.guard.clone().expect("a guard");
    assert_eq!(guard.reload_if_changed()[0], Reload::Reloaded);
    let end = timeout(PATIENCE, records.next_chunk()).await.expect("the end of the idle stream");
    assert_eq!(end.err().map(|error| error.code().to_owned()).as_deref(), Some("unauthenticated"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acknowledgement_is_the_last_one_when_the_permission_is_gone() {
    let callers = Callers::new();
    let server = Server::start(&callers, TOKENS, POLICY).await;
    let client = client(&server, &callers, &callers.token("root")).await;
    client.append(Batch::of(NewRecord::new("good"))).await.expect("appended");
    write(&callers.path("policy.csv"), "p, root, *, consume\n");
    let guard = server.protection.guard.clone().expect("a guard");
    assert_eq!(guard.reload_if_changed()[1], Reload::Reloaded);
    let rejected = client.append(Batch::of(NewRecord::new("bad"))).await.expect_err("rejected");
    assert_eq!(rejected.code(), "permission_denied");
    assert_eq!(server.log.info().next, Offset(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_appends_ends_when_its_permission_does() {
    let callers = Callers::new();
    let server = Server::start(&callers, TOKENS, POLICY).await;
    let tls = Caller::new(&server, &callers, None, None).tls;
    let endpoint = format!("https://localhost:{}", server.running.grpc.port());
    let endpoint = tonic::transport::Endpoint::from_shared(endpoint).expect("an address");
    let channel = endpoint.connect_with_connector(connector(&tls, PATIENCE)).await;
    let (sender, receiver) = tokio::sync::mpsc::channel::<v1::ProduceRequest>(1);
    let requests = futures_util::stream::unfold(receiver, async |mut receiver| {
        let request = receiver.recv().await?;
        Some((request, receiver))
    });
    let mut request = tonic::Request::new(requests);
    let token = format!("Bearer {}", callers.token("root")).parse().expect("a header");
    request.metadata_mut().insert("authorization", token);
    let mut calls = v1::log_client::LogClient::new(channel.expect("connected"));
    let responses = calls.produce_stream(request).await.expect("a stream");
    let mut responses = responses.into_inner();
    let record = |value: &'static str| v1::ProduceRequest {
        record: Some(v1::Record { value: value.into(), ..v1::Record::default() }),
        expected_offset: None,
    };
    sender.send(record("may")).await.expect("sent");
    assert_eq!(responses.message().await.expect("a response").expect("one").offset, 1);
    write(&callers.path("policy.csv"), "p, root, *, consume\n");
    let guard = server.protection.guard.clone().expect("a guard");
    assert_eq!(guard.reload_if_changed()[1], Reload::Reloaded);
    // The permission is checked once a second. Until the next check, appends are accepted.
    let rejected = loop {
        let next = server.log.info().next;
        let _ = sender.send(record("may not")).await;
        match timeout(PATIENCE, responses.message()).await.expect("a response") {
            Ok(response) => assert_eq!(response.expect("one").offset, next.0),
            Err(status) => break (status.code(), next),
        }
    };
    assert_eq!(rejected, (tonic::Code::PermissionDenied, server.log.info().next));
}
