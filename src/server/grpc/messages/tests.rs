//! Requests that arrive in pieces, slowly, and when there is no memory left.

use axum::body::Body;
use futures_util::future::{self, FutureExt};
use futures_util::stream;
use http_body_util::BodyExt;
use prost::Message;
use prost_types::FileDescriptorSet;
use tokio::sync::{mpsc, oneshot};
use tonic::Code;

use super::*;
use crate::server::grpc::access;
use crate::wire::v1;

const UNARY: &str = "/log.v1.Log/ProduceBatch";
const STREAM: &str = CLIENT_STREAMS[0];
const MAX_MESSAGE_BYTES: usize = 1000;

/// Limits with memory for two messages of the greatest length.
fn limits() -> Arc<MessageLimits> {
    let config = ServerConfig { max_bodies_bytes: 0, ..ServerConfig::for_records_of(1) };
    Arc::new(MessageLimits::new(&config, MAX_MESSAGE_BYTES))
}

/// A sender for the body of a request, and the request as the server sees it.
fn request(
    limits: &Arc<MessageLimits>,
    path: &str,
) -> (mpsc::Sender<Vec<u8>>, Body, Arc<MessageMemory>) {
    let (sender, receiver) = mpsc::channel::<Vec<u8>>(10);
    let pieces = stream::unfold(receiver, async |mut receiver| {
        let piece = receiver.recv().await?;
        Some((Ok::<_, axum::BoxError>(piece), receiver))
    });
    let request = Request::builder().uri(path).body(Body::from_stream(pieces)).expect("a request");
    let access = access::access(request.uri().path()).expect("a method");
    let (request, memory) = limits.apply(request, access, None);
    (sender, Body::new(request.into_body()), memory)
}

fn message(n_bytes: usize) -> Vec<u8> {
    let mut message = vec![0];
    message.extend_from_slice(&(n_bytes as u32).to_be_bytes());
    message.resize(PREFIX_BYTES + n_bytes, b'x');
    message
}

async fn code_of_next(body: &mut Body) -> Option<Code> {
    let error = body.frame().await?.err()?;
    Some(Status::from_error(error.into()).code())
}

#[tokio::test]
async fn messages_of_all_calls_share_the_memory() {
    let limits = limits();
    let mut calls = Vec::new();
    for _ in 0..2 {
        let (sender, mut body, held) = request(&limits, UNARY);
        // Only the start, which tells the length.
        sender.send(message(MAX_MESSAGE_BYTES)[..10].to_vec()).await.expect("sent");
        assert_eq!(code_of_next(&mut body).await, None);
        calls.push((sender, body, held));
    }
    let (sender, mut body, _memory) = request(&limits, UNARY);
    sender.send(message(1)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, Some(Code::ResourceExhausted));
    calls.pop();
    let (sender, mut body, _memory) = request(&limits, UNARY);
    sender.send(message(1)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
}

#[tokio::test]
async fn a_message_keeps_its_memory_until_the_response() {
    let limits = limits();
    let (sender, mut body, held) = request(&limits, UNARY);
    sender.send(message(MAX_MESSAGE_BYTES)).await.expect("sent");
    sender.send(Vec::new()).await.expect("sent");
    drop(sender);
    while body.frame().await.is_some() {}
    drop(body);
    assert_eq!(limits.budget.reserved_bytes(), MAX_MESSAGE_BYTES);
    drop(held);
    assert_eq!(limits.budget.reserved_bytes(), 0);
}

#[tokio::test]
async fn a_stream_holds_what_is_arriving() {
    let limits = limits();
    let (sender, mut body, _memory) = request(&limits, STREAM);
    let n_reserved = || limits.budget.reserved_bytes();
    let row = [message(300), message(200), message(500)].concat();
    // Cut within a prefix, between messages, and within one.
    for (piece, expected) in [
        (&row[..3], 0),
        (&row[3..305], 300),
        (&row[305..520], 200 + 500),
        (&row[520..600], 500),
        (&row[600..], 500),
    ] {
        sender.send(piece.to_vec()).await.expect("sent");
        assert_eq!(code_of_next(&mut body).await, None);
        assert_eq!(n_reserved(), expected);
    }
    sender.send(message(0)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
    assert_eq!(n_reserved(), 0);
}

#[tokio::test]
async fn a_compressed_message_counts_as_the_longest() {
    let limits = limits();
    let (sender, mut body, _memory) = request(&limits, STREAM);
    let mut compressed = message(10);
    compressed[0] = 1;
    sender.send(compressed).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
    assert_eq!(limits.budget.reserved_bytes(), MAX_MESSAGE_BYTES + 10);
    // However many arrive at once, only one at a time is decompressed.
    let mut compressed = message(10);
    compressed[0] = 1;
    sender.send(compressed.repeat(20)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
}

#[tokio::test]
async fn a_batch_that_waits_for_the_log_is_counted() {
    let limits = limits();
    let n_reserved = || limits.budget.reserved_bytes();
    let at_once = limits.submit(u64::MAX, future::ready(Ok::<_, ServiceError>(7)));
    assert_eq!(at_once.await.expect("it needs no memory"), 7);
    let (accept, accepted) = oneshot::channel();
    let waiting = limits.submit(1500, accepted.map(|taken| Ok::<_, ServiceError>(taken.is_ok())));
    let others = async {
        assert_eq!(n_reserved(), 1500);
        let more = limits.submit(600, future::pending::<Result<(), ServiceError>>()).await;
        assert_eq!(more.expect_err("busy").number("waiting_bytes"), Some(1500));
        accept.send(()).expect("it waits");
    };
    let (taken, ()) = tokio::join!(waiting, others);
    assert!(taken.expect("taken") && n_reserved() == 0);
}

#[tokio::test]
async fn messages_of_open_methods_reserve_no_memory() {
    let limits = limits();
    let (sender, mut body, _memory) = request(&limits, "/grpc.health.v1.Health/Check");
    sender.send(message(20)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
    assert_eq!(limits.budget.reserved_bytes(), 0);
    let (sender, mut body, _memory) = request(&limits, "/grpc.health.v1.Health/Check");
    sender.send(message(MAX_UNRESERVED_BYTES + 1)[..PREFIX_BYTES].to_vec()).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, Some(Code::ResourceExhausted));
}

#[tokio::test(start_paused = true)]
async fn a_call_with_one_message_has_to_end_in_time() {
    let limits = limits();
    let (sender, mut body, _memory) = request(&limits, UNARY);
    sender.send(message(10)).await.expect("sent");
    assert_eq!(code_of_next(&mut body).await, None);
    assert_eq!(code_of_next(&mut body).await, Some(Code::DeadlineExceeded));
    drop(sender);
}

#[tokio::test(start_paused = true)]
async fn a_message_has_to_come_and_to_end_in_time() {
    let limits = limits();
    let (_unsent, mut silent, _memory) = request(&limits, UNARY);
    assert_eq!(code_of_next(&mut silent).await, Some(Code::DeadlineExceeded));
    let (sender, mut slow, _memory) = request(&limits, STREAM);
    sender.send(message(10)[..7].to_vec()).await.expect("sent");
    assert_eq!(code_of_next(&mut slow).await, None);
    assert_eq!(code_of_next(&mut slow).await, Some(Code::DeadlineExceeded));
}

#[tokio::test(start_paused = true)]
async fn a_stream_may_be_silent_between_messages() {
    let limits = limits();
    let (sender, mut body, _memory) = request(&limits, STREAM);
    for _ in 0..2 {
        let next = tokio::time::timeout(10 * limits.time, body.frame()).await;
        assert!(next.is_err(), "nothing is wrong");
        sender.send(message(10)).await.expect("sent");
        assert_eq!(code_of_next(&mut body).await, None);
    }
}

#[test]
fn all_methods_with_a_stream_of_requests_are_known() {
    for set in [
        v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ] {
        let set = FileDescriptorSet::decode(set).expect("descriptors");
        for file in &set.file {
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    let is_known = CLIENT_STREAMS.contains(&&*path);
                    assert_eq!(is_known, method.client_streaming(), "{path}");
                }
            }
        }
    }
}
