//! Limits of a channel: how many streams it may have, how long a call may take, and how long messages may be for
//! clients with default settings.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use proglog::testing::log::{DEFAULT_MAX_RECORD_BYTES, LogConfig};
use proglog::testing::server::ServerConfig;
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use tonic::Code;

use crate::grpc::support::{Server, produce, rejected, within_patience};

#[tokio::test]
async fn tailing_readers_leave_capacity_for_other_calls_of_their_channel() {
    let limits = ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES);
    let server = Server::with_limits(ServerConfig { max_concurrent_streams: 2, ..limits });
    let client = server.client().await;
    let follow = async || client.clone().consume_stream(v1::ConsumeRequest { offset: 0 }).await;
    let mut readers = Vec::new();
    for _ in 0..2 {
        readers.push(follow().await.expect("a stream").into_inner());
    }
    let one_more = within_patience(follow()).await.expect_err("one too many");
    rejected(&one_more, Code::ResourceExhausted, "TOO_MANY_STREAMS");
    let request = v1::ConsumeBatchRequest { follow: true, ..Default::default() };
    let one_more = within_patience(client.clone().consume_batch(request)).await;
    rejected(&one_more.expect_err("one too many"), Code::ResourceExhausted, "TOO_MANY_STREAMS");
    within_patience(client.clone().produce(produce("x"))).await.expect("appended");
    let mut reader = client.clone();
    let reading = within_patience(reader.consume_batch(v1::ConsumeBatchRequest::default()));
    assert_eq!(reading.await.expect("a stream").into_inner().count().await, 1);
    for reader in &mut readers {
        within_patience(reader.next()).await.expect("it continues").expect("a record");
    }
    drop(readers);
    // The server notices the end of the streams a little later.
    within_patience(async { while follow().await.is_err() {} }).await;
    server.stop().await;
}

/// Makes a call with a `grpc-timeout` that the client itself ignores, and returns the status at its end.
async fn status_after(server: &Server, method: &str, timeout: &str) -> String {
    let stream = tokio::net::TcpStream::connect(server.grpc).await.expect("connected");
    let connection = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await;
    let (mut requests, connection) = connection.expect("a connection");
    tokio::spawn(connection);
    let request = hyper::Request::post(format!("http://{}/log.v1.Log/{method}", server.grpc))
        .header("content-type", "application/grpc")
        .header("grpc-timeout", timeout)
        .body(Full::new(Bytes::from_static(b"\0\0\0\0\0")));
    let response = within_patience(requests.send_request(request.expect("a request"))).await;
    let (head, body) = response.expect("a response").into_parts();
    let body = within_patience(body.collect()).await.expect("it ends in order");
    let status = head.headers.get("grpc-status").or_else(|| body.trailers()?.get("grpc-status"));
    status.expect("a status").to_str().expect("text").to_owned()
}

#[tokio::test]
async fn a_call_ends_with_the_time_that_its_caller_gave() {
    let server = Server::start();
    assert_eq!(status_after(&server, "ConsumeStream", "50m").await, "4", "it waited for a record");
    assert_eq!(status_after(&server, "GetLog", "1H").await, "0");
    assert_eq!(status_after(&server, "GetLog", "soon").await, "3");
    server.stop().await;
}

#[tokio::test]
async fn what_the_default_limit_lets_in_can_be_read_by_default() {
    let server = Server::start();
    let mut client = LogClient::new(server.channel().await);
    let key = Bytes::from_static(b"key");
    let headers = vec![v1::Header { name: "name".into(), value: "value".into() }; 1000];
    let other_bytes = key.len()
        + headers.iter().map(|header| 6 + header.name.len() + header.value.len()).sum::<usize>();
    let value = vec![7; DEFAULT_MAX_RECORD_BYTES as usize - other_bytes].into();
    let record = v1::Record { value, key: Some(key), headers, ..v1::Record::default() };
    let longer = v1::Record { value: [&record.value[..], b"x"].concat().into(), ..record.clone() };
    let request = |record| v1::ProduceRequest { record: Some(record), expected_offset: None };
    client.produce(request(record)).await.expect("the longest there may be");
    rejected(
        &client.produce(request(longer)).await.expect_err("one byte more"),
        Code::InvalidArgument,
        "RECORD_TOO_LARGE",
    );
    client.consume(v1::ConsumeRequest { offset: 0 }).await.expect("read");
    let mut one_by_one = client
        .consume_stream(v1::ConsumeRequest { offset: 0 })
        .await
        .expect("a stream")
        .into_inner();
    one_by_one.next().await.expect("a message").expect("read");
    let batches = client.consume_batch(v1::ConsumeBatchRequest::default()).await;
    batches.expect("a stream").into_inner().next().await.expect("a message").expect("read");
    drop(one_by_one);
    server.stop().await;
}

#[tokio::test]
async fn records_of_a_former_limit_stay_readable() {
    let dir = tempfile::tempdir().expect("a directory");
    let former = LogConfig { max_record_bytes: 4 << 20, ..LogConfig::default() };
    let server = Server::of_dir(dir, former);
    let value = "x".repeat(4 << 20);
    server.client().await.produce(produce(&value)).await.expect("appended");
    let server = Server::of_dir(server.stop().await, LogConfig::default());
    let read = server.client().await.consume(v1::ConsumeRequest { offset: 0 }).await.expect("read");
    assert_eq!(read.into_inner().record.expect("a record").value.len(), value.len());
    server.stop().await;
}

#[tokio::test]
async fn a_busy_channel_makes_way_for_another_one() {
    let limits = ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES);
    let server = Server::with_limits(ServerConfig { max_connections_per_address: 1, ..limits });
    let mut busy = server.client().await;
    let channel = server.endpoint().connect_lazy();
    busy.produce(produce("x")).await.expect("appended");
    let other = async {
        let mut client = LogClient::new(channel);
        client.produce(produce("y")).await.expect("appended");
    };
    let mut other = std::pin::pin!(within_patience(other));
    loop {
        let appended = tokio::select! {
            biased;
            () = &mut other => break,
            appended = busy.produce(produce("x")) => appended,
        };
        // The server may close the connection in the middle of a call, which this client doesn't repeat by itself.
        if let Err(status) = appended {
            assert!(matches!(status.code(), Code::Unavailable | Code::Cancelled), "{status:?}");
        }
        // The connection makes way between two calls.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    server.stop().await;
}
