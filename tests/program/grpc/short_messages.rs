//! Streams with a DATA frame for each short message, as clients in Go, Python and Node send them.

use std::convert::Infallible;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, StreamBody};
use hyper::Request;
use hyper::body::{Bytes, Frame};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpStream;

use crate::grpc::support::{Server, produce, within_patience};

/// Each stream has more than `h2` alone would keep for a connection.
const N_MESSAGES: usize = 8000;
const N_STREAMS: usize = 3;

#[tokio::test]
async fn streams_that_are_ahead_of_the_server_keep_their_connection() {
    let server = Server::start();
    let stream = TokioIo::new(TcpStream::connect(server.grpc).await.expect("connected"));
    let mut client = hyper::client::conn::http2::Builder::new(TokioExecutor::new());
    // The server soon has to stop reading, since its acknowledgements aren't taken.
    client.initial_stream_window_size(1000).initial_connection_window_size(64 << 20);
    let (mut calls, connection) = client.handshake(stream).await.expect("HTTP/2");
    tokio::spawn(connection);
    let message = produce("x").encode_to_vec();
    let message = Bytes::from([&[0, 0, 0, 0, message.len() as u8], &message[..]].concat());
    let call = |_| {
        let frames = stream::iter(vec![message.clone(); N_MESSAGES]);
        let frames = frames.map(|message| Ok::<_, Infallible>(Frame::data(message)));
        let head = Request::post("http://localhost/log.v1.Log/ProduceStream");
        let request = head.header("content-type", "application/grpc").body(StreamBody::new(frames));
        let response = calls.send_request(request.expect("a request"));
        async { response.await?.into_body().collect().await }
    };
    for response in within_patience(join_all((0..N_STREAMS).map(call))).await {
        let response = response.expect("the connection lasts");
        assert_eq!(response.trailers().expect("a status")["grpc-status"], "0");
    }
    assert_eq!(server.log_next().await, (N_STREAMS * N_MESSAGES) as u64);
    drop(calls);
    server.stop().await;
}
