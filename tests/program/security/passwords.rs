//! A user's streams end when the user is removed or gets another password, even if they are idle.

use futures_util::StreamExt;
use proglog::client::{Client, ClientConfig, RecordsOptions, RetryConfig, Token};
use proglog::service::{Batch, NewRecord, Offset};
use proglog::testing::wire::v1;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::time::timeout;

use crate::callers::Callers;
use crate::security::server::{Caller, Mode, Server, basic};
use crate::waiting::SHORT_PATIENCE;

const POLICY: &str = "p, ann, *, produce\np, ann, *, consume\np, bob, *, consume\n";

async fn start(callers: &Callers) -> Server {
    let mode = Mode { certificates: false, tokens: false, users: true };
    let server = Server::start(callers, mode, POLICY).await;
    server.edit_users("add ann", "right");
    server
}

async fn client(server: &Server, callers: &Callers, name: &str) -> Client {
    let tls = Some(Caller::new(server, callers, None, None).tls);
    let token = Some(Token::password(name, "right").expect("a password"));
    let retry = RetryConfig { total: std::time::Duration::ZERO, ..RetryConfig::default() };
    let config = ClientConfig { tls, token, retry, ..ClientConfig::default() };
    Client::connect(&format!("localhost:{}", server.running.grpc.port()), config)
        .await
        .expect("connected")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_tailing_reader_ends_with_its_password_and_others_go_on() {
    let callers = Callers::new();
    let server = start(&callers).await;
    server.edit_users("add bob", "right");
    let follow = || RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut ann = client(&server, &callers, "ann").await.records(Offset(0), follow());
    let mut bob = client(&server, &callers, "bob").await.records(Offset(0), follow());
    for reader in [&mut ann, &mut bob] {
        reader.next_chunk().await.expect("the first record");
    }
    server.edit_users("add ann", "new");
    let ended = timeout(SHORT_PATIENCE, ann.next_chunk()).await.expect("the end of the stream");
    assert_eq!(ended.expect_err("a rejection").code(), "unauthenticated");
    server.log.append(Batch::of(NewRecord::new("more"))).await.expect("appended");
    assert!(bob.next_chunk().await.expect("the next record").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_stream_of_appends_ends_with_its_user() {
    let callers = Callers::new();
    let server = start(&callers).await;
    let login = basic("ann", "right");
    let record = Some(v1::Record { value: "one".into(), ..v1::Record::default() });
    let first = futures_util::stream::iter([v1::ProduceRequest { record, expected_offset: None }]);
    let mut request = tonic::Request::new(first.chain(futures_util::stream::pending()));
    request.metadata_mut().insert("authorization", login.parse().expect("a header"));
    let channel = Caller::new(&server, &callers, None, None).channel().await.expect("connected");
    let responses = v1::log_client::LogClient::new(channel).produce_stream(request).await;
    let mut responses = responses.expect("a stream").into_inner();
    assert_eq!(responses.message().await.expect("a response").expect("one").offset, 1);
    server.edit_users("remove ann", "");
    let ended = timeout(SHORT_PATIENCE, responses.message()).await.expect("the end of the stream");
    assert_eq!(ended.expect_err("a rejection").code(), tonic::Code::Unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_reads_over_http_end_with_their_user() {
    let callers = Callers::new();
    let server = start(&callers).await;
    let ann = Caller::new(&server, &callers, None, Some(&basic("ann", "right")));
    let poll = ann.send("GET", "/v1/records?offset=1&wait=60s", "").await.expect("sent");
    let events = ann.send("GET", "/v1/records", "Accept: text/event-stream\r\n").await;
    let mut events = BufReader::new(events.expect("sent")).lines();
    while !events.next_line().await.expect("text").expect("a line").contains("first") {}
    server.edit_users("remove ann", "");
    let rest = async { while let Ok(Some(_)) = events.next_line().await {} };
    timeout(SHORT_PATIENCE / 6, rest).await.expect("the stream ends before its first keep-alive");
    let mut status = String::new();
    let read = timeout(SHORT_PATIENCE, poll.take(12).read_to_string(&mut status)).await;
    read.expect("the end of the wait").expect("text");
    assert_eq!(status, "HTTP/1.1 401");
}

#[tokio::test(flavor = "multi_thread")]
async fn basic_authentication_is_offered_to_all_but_browsers() {
    let callers = Callers::new();
    let server = start(&callers).await;
    let stranger = Caller::new(&server, &callers, None, None);
    for (headers, is_offered) in
        [("", true), ("X-Requested-With: fetch\r\n", false), ("Accept: text/html\r\n", false)]
    {
        let mut response = String::new();
        let mut stream = stranger.send("GET", "/v1/log", headers).await.expect("sent");
        stream.read_to_string(&mut response).await.expect("a response");
        assert!(response.starts_with("HTTP/1.1 401"), "{response}");
        assert_eq!(response.contains("www-authenticate: Basic realm="), is_offered, "{response}");
    }
}
