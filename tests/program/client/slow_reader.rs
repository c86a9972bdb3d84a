//! A client that doesn't read a stream keeps its connection, however many short messages wait.

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use http_body_util::StreamBody;
use hyper::Response;
use hyper::body::{Bytes, Frame};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use proglog::client::{Client, ClientConfig, RecordsOptions};
use proglog::service::Offset;
use proglog::testing::wire::v1;
use prost::Message;
use tokio::net::TcpListener;
use tokio::sync::Notify;

/// Twice as many as `h2` alone would keep.
const N_MESSAGES: u64 = 35_000;

fn message(offset: u64) -> Result<Frame<Bytes>, Infallible> {
    let records = vec![v1::Record { offset, ..v1::Record::default() }];
    let message = v1::ConsumeBatchResponse { records, missing: Vec::new(), ..Default::default() }
        .encode_to_vec();
    Ok(Frame::data([&[0, 0, 0, 0, message.len() as u8], &message[..]].concat().into()))
}

#[tokio::test]
async fn many_short_messages_wait_for_their_reader() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let all_sent = Arc::new(Notify::new());
    let sent = Arc::clone(&all_sent);
    let service = service_fn(move |request: hyper::Request<_>| {
        let sent = Arc::clone(&sent);
        let is_stream = request.uri().path().ends_with("/ConsumeBatch");
        let messages = stream::iter(0..if is_stream { N_MESSAGES } else { 0 }).map(move |offset| {
            if offset == N_MESSAGES - 1 {
                sent.notify_one();
            }
            message(offset)
        });
        let head = Response::builder().header("content-type", "application/grpc");
        let head = if is_stream { head } else { head.header("grpc-status", "12") };
        std::future::ready(head.body(StreamBody::new(messages)))
    });
    // There is no second connection.
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.expect("a connection");
        drop(listener);
        let connection = http2::Builder::new(TokioExecutor::new());
        connection.serve_connection(TokioIo::new(stream), service).await
    });
    let client = Client::connect(&address, ClientConfig::default()).await.expect("a server");
    let mut records = client.records(Offset(0), RecordsOptions::default());
    records.next_chunk().await.expect("a server").expect("a chunk");
    all_sent.notified().await;
    let behind_them = client.info(&[]).await.expect_err("no such method");
    assert_eq!(behind_them.code(), "upgrade_needed", "{behind_them}");
    for offset in 1..N_MESSAGES {
        let chunk = records.next_chunk().await.expect("the connection lasts").expect("a chunk");
        assert_eq!(chunk.records[0].offset, Offset(offset));
    }
}
