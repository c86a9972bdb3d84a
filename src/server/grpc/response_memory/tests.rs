//! Every method of gRPC, with a client that doesn't read its response.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message;

use super::*;
use crate::server::addresses::GrpcEndpoint;
use crate::server::grpc::access::METHODS;
use crate::server::grpc::call::{Calls, GrpcClientInfo};
use crate::server::grpc::long_calls::LongCalls;
use crate::server::grpc::services::calls;
use crate::server::limits::testing::{LOG, LargeLogs, MAX_WAIT, N_CURSORS, Size};
use crate::server::{ShutdownTrigger, shutdown};
use crate::telemetry::Metrics;
use crate::wire::v1;

const CONSUME_BATCH: &str = "/log.v1.Log/ConsumeBatch";

struct Server {
    calls: Calls,
    _held: (LargeLogs, ShutdownTrigger),
}

impl Server {
    async fn start() -> Server {
        let mut logs = LargeLogs::new().await;
        logs.config.write_stall_timeout = Duration::ZERO;
        logs.config.max_bodies_bytes = 100_000;
        let (trigger, shutdown) = shutdown();
        let endpoint = GrpcEndpoint::Internal("localhost:1".to_owned());
        let registry = Arc::clone(&logs.registry);
        let calls = calls(registry, &logs.config, endpoint, &Metrics::default(), shutdown);
        Server { calls, _held: (logs, trigger) }
    }

    /// The first frame of the response, if it has one, and the rest.
    async fn call(&self, path: &str, message: &[u8]) -> (Option<Frame<Bytes>>, Body) {
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
        let request = hyper::Request::post(path).header("content-type", "application/grpc");
        let request = request.body(Body::from(body)).expect("a request");
        let client = GrpcClientInfo {
            address: None,
            certificate: None,
            long_calls: LongCalls::new(1),
            overflow_limit: OverflowLimit::default(),
        };
        let response = async {
            let mut body = Body::new(self.calls.respond(request, &client).await.into_body());
            (body.frame().await.transpose().expect("a frame"), body)
        };
        tokio::time::timeout(MAX_WAIT, response).await.expect(path)
    }
}

fn n_bytes(frame: &Option<Frame<Bytes>>) -> usize {
    frame.as_ref().and_then(Frame::data_ref).map_or(0, Bytes::len)
}

/// The message that gets the largest response of a method.
fn largest(method: &str) -> (Vec<u8>, Size) {
    let log = || LOG.to_owned();
    let message = match method {
        "Consume" | "ConsumeStream" | "ConsumeBatch" => Vec::new(),
        "ReadFrames" => {
            v1::ReadFramesRequest { log: log(), end_offset: 2000, ..Default::default() }
                .encode_to_vec()
        }
        "GetCatalog" => v1::GetCatalogRequest { only: log(), ..Default::default() }.encode_to_vec(),
        "ListCursors" => {
            v1::ListCursorsRequest { log: log(), ..Default::default() }.encode_to_vec()
        }
        "SetCursors" => {
            let update = |number: usize| v1::CursorUpdate {
                log: log(),
                cursor: number.to_string(),
                ..Default::default()
            };
            v1::SetCursorsRequest { cursors: (0..N_CURSORS).map(update).collect() }.encode_to_vec()
        }
        "Produce"
        | "ProduceBatch"
        | "ProduceStream"
        | "GetLog"
        | "GetServers"
        | "GetOutcomes"
        | "CreateLog"
        | "ConfigureLog"
        | "DeleteLog"
        | "TruncateLog"
        | "ListLogs"
        | "CreateTopic"
        | "ConfigureTopic"
        | "DeleteTopic"
        | "GetTopic"
        | "ListTopics"
        | "DeleteCursor"
        | "ListGroups"
        | "GetGroup"
        | "ResetGroup"
        | "DeleteGroup"
        | "ResetGroupOffsets"
        | "DeleteGroupOffsets"
        | "ListTransactions"
        | "AbortTransaction"
        | "BeginRestore"
        | "AppendToRestore"
        | "PublishRestore"
        | "CheckRestore"
        | "ReplaceTopics"
        | "CancelRestore"
        | "GetBucket"
        | "FlushBucket"
        | "TakeOverBucket"
        | "PreviewTakeOver"
        | "ConfirmBucket"
        | "GetCluster"
        | "GetRollback"
        | "GetHealth"
        | "ChangeCluster"
        | "Check"
        | "Watch"
        | "ServerReflectionInfo" => {
            return (Vec::new(), Size::Small);
        }
        _ => panic!("{method} is new: add the message that gets its largest response"),
    };
    (message, Size::Large)
}

#[tokio::test]
async fn every_method_counts_its_unread_response() {
    let server = Server::start().await;
    let budget = &server.calls.response_budget;
    for (path, _) in METHODS {
        let (message, size) = largest(path.rsplit('/').next().expect("a name"));
        let unread = server.call(path, &message).await;
        size.check(path, n_bytes(&unread.0), budget);
        drop(unread);
        assert_eq!(budget.reserved_bytes(), 0, "{path}");
    }
}

#[tokio::test]
async fn without_memory_no_response_is_large_and_only_reads_are_busy() {
    let server = Server::start().await;
    let _all = server.calls.response_budget.exhaust();
    let mut failures = BTreeSet::new();
    for (path, _) in METHODS {
        let method = path.rsplit('/').next().expect("a name");
        let (message, size) = largest(method);
        let (frame, _) = server.call(path, &message).await;
        Size::Small.check(path, n_bytes(&frame), &server.calls.response_budget);
        let trailers = frame.as_ref().and_then(Frame::trailers_ref).filter(|_| size == Size::Large);
        if let Some(status) = trailers.and_then(Status::from_header_map) {
            failures.insert((method, status.message().contains("nothing was done")));
        }
    }
    assert!(failures.contains(&("ListCursors", true)), "{failures:?}");
    assert!(failures.contains(&("SetCursors", false)), "{failures:?}");
}

#[tokio::test]
async fn stuck_readers_hold_up_no_other() {
    let server = Server::start().await;
    let request = v1::ConsumeBatchRequest { offset: 1, ..Default::default() }.encode_to_vec();
    let mut stuck = Vec::new();
    for _ in 0..200 {
        let unread = server.call(CONSUME_BATCH, &request).await;
        assert!(n_bytes(&unread.0) > 1000, "{} are stuck", stuck.len());
        stuck.push(unread);
    }
    assert!(stuck.iter().map(|unread| n_bytes(&unread.0)).sum::<usize>() < 28 << 20);
}

#[tokio::test]
async fn tailing_readers_count_the_buffers_that_they_keep() {
    let server = Server::start().await;
    let request = v1::ConsumeBatchRequest { offset: 1, follow: true, ..Default::default() };
    let mut open = Vec::new();
    let mut lengths = Vec::new();
    for _ in 0..100 {
        let (first, rest) = server.call(CONSUME_BATCH, &request.encode_to_vec()).await;
        lengths.push(n_bytes(&first));
        open.push(rest);
    }
    assert!(lengths[0] > 900_000 && (1000..100_000).contains(&lengths[99]), "{lengths:?}");
}

#[tokio::test]
async fn tailing_searches_count_their_filters() {
    let server = Server::start().await;
    let filter = Some(v1::Filter { key: Some(vec![0; 60_000].into()), ..Default::default() });
    let request = v1::ConsumeBatchRequest { follow: true, filter, ..Default::default() };
    let request = request.encode_to_vec();
    let mut open = Vec::new();
    while let (Some(_), rest) = server.call(CONSUME_BATCH, &request).await {
        open.push(rest);
        assert!(open.len() < 4, "the budget is exceeded");
    }
    open.pop();
    assert!(n_bytes(&server.call(CONSUME_BATCH, &request).await.0) > 0);
}
