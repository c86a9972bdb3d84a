//! The gRPC server on the peer port: Raft RPCs, gossip, and requests that are forwarded to the leader.

use std::fmt::Display;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::stream::FuturesOrdered;
use futures_util::{Stream, StreamExt, stream};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status, Streaming};
use tower::ServiceExt;
use tracing::Instrument;

use super::member::append_result::AppendResult;
use super::member::local_member::Member;
use super::member::node_state::NodeState;
use super::peers::channels::{
    KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, MAX_MESSAGE_BYTES, WINDOW_BYTES,
};
use super::peers::keepalive;
use super::peers::peer::Peer;
use super::peers::protocol::{INCOMPATIBLE, is_compatible};
use super::raft::ChangeError;
use super::requests::in_flight::ResultFuture;
use super::runtime::machine::{Listener, spawn_blocking};
use crate::log::Offset;
use crate::security::tls::Alpn;
use crate::service::{Batch, NewRecord, Record};
use crate::telemetry::{Protocol, TraceContext, request_span};
use crate::wire::coalesce::Coalescer;
use crate::wire::peers::peers_server::{Peers, PeersServer};
use crate::wire::peers::{self, Done, Route, entry};
use crate::wire::preface_deadline::PrefaceDeadline;
use crate::wire::read_deadline::ReadDeadline;
use crate::wire::v1;

/// The timeout of the TLS handshake, and then of the HTTP/2 preface.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The backoff after `accept` has run out of files or memory.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(500);

/// The connection limit. Each peer opens three.
const MAX_CONNECTIONS: usize = 256;

/// Serves until the task is aborted, which also ends all connections.
pub(super) async fn serve(listener: impl Listener, state: Arc<NodeState>) {
    let tls = state.config.tls.as_ref().map(|tls| tls.server.acceptor(Alpn::Http2));
    let methods = PeersServer::new(PeersService { state })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let (mut connections, warnings) = (JoinSet::new(), Arc::new(HandshakeWarnings::default()));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection on the peer port");
                sleep(EXHAUSTED_PAUSE).await;
                continue;
            }
        };
        let (tls, methods, warnings) = (tls.clone(), methods.clone(), Arc::clone(&warnings));
        connections.spawn(async move {
            match tls {
                None => serve_connection(stream, methods).await,
                Some(tls) => match tls.accept(stream, HANDSHAKE_TIMEOUT).await {
                    Ok(stream) => serve_connection(stream, methods).await,
                    Err(error) => warnings.warn(&error),
                },
            }
        });
    }
}

/// When a failed handshake was last logged. A peer with wrong flags connects several times a second.
#[derive(Default)]
struct HandshakeWarnings(Mutex<Option<Instant>>);

impl HandshakeWarnings {
    const INTERVAL: Duration = Duration::from_secs(60);

    fn warn(&self, error: &impl Display) {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_none_or(|at| at.elapsed() >= Self::INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(
                %error,
                "a TLS handshake on the peer port failed: all nodes need the --peer-tls flags and the same CA \
                 (logged once a minute)"
            );
        }
    }
}

async fn serve_connection<S>(stream: S, methods: PeersServer<PeersService>)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // hyper sends no keepalive pings before the preface has arrived.
    let stream = ReadDeadline::new(stream, PrefaceDeadline::new(HANDSHAKE_TIMEOUT));
    let coalescer = Coalescer::default();
    let stream = coalescer.server(stream);
    let methods =
        methods.map_request(move |call: hyper::Request<Incoming>| coalescer.request(call));
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(methods));
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a peer's connection ended early");
    }
}

/// The RPC by which peers forward batches.
const APPEND: &str = "proglog.cluster.v1.Peers/Append";

struct PeersService {
    state: Arc<NodeState>,
}

impl PeersService {
    /// This node as a member, if it is one.
    fn own_member(&self) -> Result<&Member, Status> {
        let member = self.state.member();
        member.ok_or_else(|| Status::unavailable("it belongs to no cluster yet"))
    }

    /// This node as a member, if the request is addressed to it and passes the version and fencing checks.
    fn member(&self, route: Option<Route>) -> Result<&Member, Status> {
        let route = route.ok_or_else(|| Status::invalid_argument("the message has no route"))?;
        let member = self.own_member()?;
        if route.cluster != member.links.cluster || route.to != member.id() {
            return Err(Status::failed_precondition("the request is addressed to another node"));
        }
        if !is_compatible(route.lowest_protocol, route.highest_protocol) {
            return Err(Status::failed_precondition(INCOMPATIBLE));
        }
        if let Some(reason) = self.state.peer_table.block_reason_between(route.from, route.to) {
            return Err(Status::failed_precondition(reason));
        }
        if !self.state.peer_table.accept_incarnation(route.from, route.incarnation) {
            return Err(Status::failed_precondition("the caller's incarnation is stale"));
        }
        Ok(member)
    }

    /// Like `member`, and checks that the disk can accept the leader's entries.
    fn receive(&self, request: &peers::AppendEntriesRequest) -> Result<&Member, Status> {
        let member = self.member(request.route)?;
        // While the disk is stalled, the leader's retries would only fill the memory.
        if !request.entries.is_empty()
            && let Some(wait) = member.consensus.disk_stall()
        {
            return Err(Status::unavailable(format!("its disk has been stalled for {wait:?}")));
        }
        let reserved = member.disk.reserve(records_bytes(&request.entries));
        reserved.map_err(|rejection| Status::resource_exhausted(rejection.to_string()))?;
        self.state.peer_table.follow(request.route.map_or(0, |route| route.from));
        Ok(member)
    }
}

type Responses = Pin<Box<dyn Stream<Item = Result<peers::AppendEntriesResponse, Status>> + Send>>;

/// The bytes of all records in these entries.
fn records_bytes(entries: &[peers::Entry]) -> u64 {
    let bytes = |entry: &peers::Entry| match &entry.payload {
        Some(entry::Payload::Frames(frames)) => frames.len() as u64,
        _ => 0,
    };
    entries.iter().map(bytes).sum()
}

type AppendResponses = Pin<Box<dyn Stream<Item = Result<peers::AppendResponse, Status>> + Send>>;

#[tonic::async_trait]
impl Peers for PeersService {
    type AppendStream = AppendResponses;
    type ReplicateStream = Responses;

    async fn meet(
        &self,
        request: Request<peers::NodeInfo>,
    ) -> Result<Response<peers::NodeInfo>, Status> {
        self.state.peer_table.note_gossip(request.into_inner());
        Ok(Response::new(self.state.describe()))
    }

    async fn promise(
        &self,
        request: Request<peers::PromiseRequest>,
    ) -> Result<Response<peers::NodeInfo>, Status> {
        // The caller may be gone before the directory is complete.
        let state = Arc::clone(&self.state);
        let promised = tokio::spawn(async move { state.promise(request.into_inner()).await });
        let promised = promised.await.map_err(|error| Status::internal(error.to_string()))?;
        promised.map(Response::new)
    }

    async fn join(&self, request: Request<peers::Member>) -> Result<Response<Done>, Status> {
        let new = request.into_inner();
        let member = self.state.member();
        let member = member.filter(|member| member.links.cluster == new.cluster);
        let member = member.ok_or_else(|| Status::failed_precondition("it is another cluster"))?;
        let peer = Peer { name: new.name, address: new.address };
        member
            .add_node(new.id, peer)
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(Done {}))
    }

    async fn append_entries(
        &self,
        request: Request<peers::AppendEntriesRequest>,
    ) -> Result<Response<peers::AppendEntriesResponse>, Status> {
        let request = request.into_inner();
        let member = self.receive(&request)?;
        let response = member.consensus.append_entries(request).await?;
        let incarnation = Some(member.links.incarnation);
        Ok(Response::new(peers::AppendEntriesResponse { incarnation, ..response }))
    }

    async fn replicate(
        &self,
        request: Request<Streaming<peers::AppendEntriesRequest>>,
    ) -> Result<Response<Responses>, Status> {
        let member = self.own_member()?;
        let has_keepalive = keepalive::is_requested(&request);
        let service = PeersService { state: Arc::clone(&self.state) };
        let requests = request.into_inner().map(move |request| {
            let request = request?;
            service.receive(&request)?;
            Ok(request)
        });
        let incarnation = Some(member.links.incarnation);
        let mut responses = member.consensus.append_all(requests);
        let responses = stream::poll_fn(move |context| responses.poll_recv(context));
        let responses = responses.map(move |response| {
            response.map(|response| peers::AppendEntriesResponse { incarnation, ..response })
        });
        Ok(keepalive::respond(responses, has_keepalive))
    }

    async fn vote(
        &self,
        request: Request<peers::VoteRequest>,
    ) -> Result<Response<peers::VoteResponse>, Status> {
        let request = request.into_inner();
        let member = self.member(request.route)?;
        let response = member.consensus.vote(request).await?;
        Ok(Response::new(peers::VoteResponse {
            incarnation: Some(member.links.incarnation),
            ..response
        }))
    }

    async fn install_boundary(
        &self,
        request: Request<peers::InstallSnapshotRequest>,
    ) -> Result<Response<peers::RaftVote>, Status> {
        let request = request.into_inner();
        self.member(request.route)?.consensus.install_snapshot(request).await.map(Response::new)
    }

    async fn take_over(
        &self,
        request: Request<peers::LeadershipTransferRequest>,
    ) -> Result<Response<peers::LeadershipTransferResponse>, Status> {
        let request = request.into_inner();
        self.member(request.route)?
            .consensus
            .handle_leadership_transfer(request)
            .await
            .map(Response::new)
    }

    async fn get_entries(
        &self,
        request: Request<peers::EntriesRequest>,
    ) -> Result<Response<peers::Entries>, Status> {
        let peers::EntriesRequest { route, start, end, term } = request.into_inner();
        self.member(route)?.consensus.copies(start..end, term).await.map(Response::new)
    }

    async fn get_record(
        &self,
        request: Request<peers::RecordRequest>,
    ) -> Result<Response<v1::Record>, Status> {
        let peers::RecordRequest { route, offset } = request.into_inner();
        let records = self.member(route)?.consensus.member().records().clone();
        let read = spawn_blocking(move || records.read(Offset(offset))).await;
        let read = read.map_err(|error| Status::internal(error.to_string()))?;
        let record = read.map_err(|error| Status::data_loss(error.to_string()))?;
        Ok(Response::new(v1::Record::from(Record::from(record))))
    }

    async fn append(
        &self,
        request: Request<Streaming<peers::Batch>>,
    ) -> Result<Response<AppendResponses>, Status> {
        let member = self.own_member()?;
        let has_keepalive = keepalive::is_requested(&request);
        let batches = ForwardedBatches {
            member: member.clone(),
            messages: request.into_inner(),
            route: None,
        };
        let appended = stream::unfold((batches, FuturesOrdered::new()), next_result);
        Ok(keepalive::respond(appended.map(Ok), has_keepalive))
    }

    async fn get_read_index(
        &self,
        request: Request<Route>,
    ) -> Result<Response<peers::ReadIndex>, Status> {
        let member = self.member(Some(request.into_inner()))?;
        let index = member.consensus.read_index().await;
        let index = index.map_err(|_| Status::unavailable("it isn't the leader"))?;
        Ok(Response::new(peers::ReadIndex { index }))
    }

    async fn truncate(
        &self,
        request: Request<peers::TruncateRequest>,
    ) -> Result<Response<peers::TruncateResponse>, Status> {
        let peers::TruncateRequest { route, offset } = request.into_inner();
        let truncated = self.member(route)?.truncate_before(Offset(offset)).await;
        let lowest = truncated.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(peers::TruncateResponse { lowest_offset: lowest.0 }))
    }

    async fn change(
        &self,
        request: Request<peers::ChangeRequest>,
    ) -> Result<Response<Done>, Status> {
        let peers::ChangeRequest { route, change } = request.into_inner();
        let change = change.ok_or_else(|| Status::invalid_argument("the message has no change"))?;
        let changed = self.member(route)?.change(change).await;
        changed.map_err(|error| match error {
            ChangeError::Rejected(reason) => Status::failed_precondition(reason),
            ChangeError::NotLeader => Status::aborted(error.to_string()),
        })?;
        Ok(Response::new(Done {}))
    }
}

/// The batches that a peer forwards.
struct ForwardedBatches {
    member: Member,
    messages: Streaming<peers::Batch>,
    /// That of the first message.
    route: Option<Route>,
}

type Forwarded = (ForwardedBatches, FuturesOrdered<ResultFuture>);

/// The next result, in the order of the batches. Meanwhile, further batches are proposed.
async fn next_result(
    (mut batches, mut pending): Forwarded,
) -> Option<(peers::AppendResponse, Forwarded)> {
    loop {
        tokio::select! {
            Some(result) = pending.next(), if !pending.is_empty() => {
                return Some((result.into(), (batches, pending)));
            }
            message = batches.messages.message() => match message {
                Ok(Some(batch)) => pending.push_back(batches.submit(batch)),
                // Batches in flight still get their results.
                Ok(None) | Err(_) => {
                    let result = pending.next().await?;
                    return Some((result.into(), (batches, pending)));
                }
            },
        }
    }
}

impl ForwardedBatches {
    /// Proposes a batch, and returns the future of its result. A span in the client's trace covers the wait.
    fn submit(&mut self, batch: peers::Batch) -> ResultFuture {
        let route = *self.route.get_or_insert(batch.route.unwrap_or_default());
        let is_meant = route.cluster == self.member.links.cluster && route.to == self.member.id();
        if !is_meant {
            return Box::pin(async { AppendResult::NotLeader });
        }
        let span = request_span(Protocol::Grpc, APPEND);
        let trace = TraceContext { traceparent: batch.traceparent, tracestate: batch.tracestate };
        trace.continue_in(&span);
        let batch = Batch {
            records: batch.records.into_iter().map(NewRecord::from).collect(),
            expected_offset: batch.expected_offset.map(Offset),
        };
        let result = self.member.proposals.submit(Arc::new(batch));
        Box::pin(result.instrument(span))
    }
}
