//! The RPCs that openraft sends: heartbeats, replication, votes, snapshots and leadership transfers.

use std::sync::Arc;
use std::task::Poll;

use futures_util::{Stream, StreamExt, stream};
use openraft::EntryPayload;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use tokio::sync::mpsc;
use tokio::time::{Duration, Interval, MissedTickBehavior, interval};
use tonic::{Response, Status, Streaming};

use super::in_flight::{InFlightRequests, SentRange};
use super::links::{ENTRIES_TIMEOUT, Link, Links, unreachable};
use crate::cluster::peers::channels::{ChannelKind, with_timeout};
use crate::cluster::peers::keepalive::{self, is_keepalive};
use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::messages;
use crate::cluster::raft::types::{Data, Types};
use crate::log::node::replica::Checkpoint;
use crate::wire::peers::{self, InstallSnapshotRequest};

type Appended = Result<AppendResult<Types>, RPCError<Types>>;

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { links: self.clone(), to, peer: peer.clone(), channel_kind: ChannelKind::Entries }
    }

    async fn new_heartbeat_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { channel_kind: ChannelKind::Heartbeat, ..self.new_client(to, peer).await }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Arc<Checkpoint>;

    /// Sends a heartbeat. Entries go through `stream_append`.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Appended {
        if !self.links.quorum.sends_heartbeats() {
            return Err(Unreachable::from_string("no quorum responds, so heartbeats pause").into());
        }
        let mut client = self.client(ChannelKind::Heartbeat)?;
        let sent = SentRange::of(&request);
        let causes = &self.links.peer_table.leader_causes;
        let request = messages::from_append(request, self.route(), causes).map_err(unreachable)?;
        let responded = with_timeout(option.hard_ttl(), client.append_entries(request)).await;
        Ok(self.appended(responded.map_err(unreachable)?, &sent)?)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        if self.channel_kind == ChannelKind::Heartbeat {
            return stream_append_sequential(self, requests, option);
        }
        Box::pin(async {
            let call = ReplicationStream::open(self, requests).await?;
            let responses = stream::unfold(call, async |call| {
                let mut call = call?;
                let response = call.next().await?;
                // Nothing that was sent after a rejected request counts.
                let continues = matches!(response, Ok(Ok(_)));
                Some((response, continues.then_some(call)))
            });
            let responses: BoxStream<'s, Appended> = Box::pin(responses);
            Ok(responses)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.request_vote(request, false, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.request_vote(request, true, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Arc<Checkpoint>>,
        cancelled: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let mut client = self.client(ChannelKind::Entries)?;
        let checkpoint = snapshot.snapshot.encode().map_err(Unreachable::from_string)?.into();
        let route = Some(self.route());
        let vote = Some(messages::from_vote(&vote));
        // There is no timeout, since the peer copies all records first. Keepalive pings detect a dead one.
        let vote = tokio::select! {
            response = client.install_snapshot(InstallSnapshotRequest { route, vote, checkpoint }) => {
                response.map(Response::into_inner)
            }
            closed = cancelled => return Err(closed.into()),
        };
        let vote = vote.and_then(|vote| messages::to_vote(Some(vote)));
        Ok(SnapshotResponse::new(vote.map_err(unreachable)?))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let mut client = self.client(ChannelKind::Heartbeat)?;
        let causes = &self.links.peer_table.leader_causes;
        let message = messages::from_transfer(&request, self.route(), causes);
        let response = with_timeout(option.hard_ttl(), client.take_over(message)).await;
        if response.map_err(unreachable)?.accepted {
            return Ok(Ok(()));
        }
        Err(Unreachable::from_string("the node rejected the leadership transfer").into())
    }
}

// Pipelined replication to one peer: a stream of AppendEntries requests that don't wait for earlier responses.

/// How long a peer may take to accept the stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// How often to check for overdue responses.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An open stream. Dropping it discards the unsent requests.
pub(crate) struct ReplicationStream<'a, S> {
    link: &'a Link,
    requests: S,
    /// Whether there will be no more requests.
    is_complete: bool,
    messages: mpsc::UnboundedSender<peers::AppendEntriesRequest>,
    in_flight: InFlightRequests,
    responses: Streaming<peers::AppendEntriesResponse>,
    checks: Interval,
    /// The request body holds a weak reference to this, to notice that the stream was dropped.
    _open: Arc<()>,
}

impl<'a, S> ReplicationStream<'a, S>
where
    S: Stream<Item = AppendEntriesRequest<Types>> + Unpin,
{
    /// Opens the stream once there is a first request; `None` if there is none.
    pub(crate) async fn open(
        link: &'a Link,
        mut requests: S,
    ) -> Result<Option<Self>, RPCError<Types>> {
        let Some(first) = requests.next().await else { return Ok(None) };

        let (messages, mut unsent) = mpsc::unbounded_channel();
        let open = Arc::new(());
        let is_open = Arc::downgrade(&open);
        let mut client = link.client(ChannelKind::Entries)?;
        // hyper would keep sending the channel's contents after the stream was dropped.
        let unsent = stream::poll_fn(move |context| match is_open.strong_count() {
            0 => Poll::Ready(None),
            _ => unsent.poll_recv(context),
        });
        let call = client.replicate(keepalive::request(unsent));
        let responses = with_timeout(OPEN_TIMEOUT, call).await.map_err(unreachable)?;

        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut call = ReplicationStream {
            link,
            requests,
            is_complete: false,
            messages,
            in_flight: InFlightRequests::new(),
            responses,
            checks,
            _open: open,
        };

        call.send(first).map_err(unreachable)?;
        Ok(Some(call))
    }

    /// The next response. Meanwhile further requests are sent. `None` once all have a response and no more will come.
    pub(crate) async fn next(&mut self) -> Option<Result<AppendResult<Types>, RPCError<Types>>> {
        while !self.is_complete || !self.in_flight.is_empty() {
            let sends_more = !self.is_complete && self.in_flight.has_capacity();
            tokio::select! {
                biased;
                response = self.responses.message() => match response {
                    Ok(Some(response)) if is_keepalive(&response) => self.in_flight.note_keepalive(),
                    response => return Some(self.take(response)),
                },
                request = self.requests.next(), if sends_more => match request {
                    Some(request) => if let Err(status) = self.send(request) {
                        return Some(Err(unreachable(status).into()));
                    },
                    None => self.is_complete = true,
                },
                _ = self.checks.tick() => {
                    if self.in_flight.silence() >= ENTRIES_TIMEOUT {
                        let late = format!("no response within {ENTRIES_TIMEOUT:?}");
                        return Some(Err(unreachable(Status::deadline_exceeded(late)).into()));
                    }
                }
            }
        }
        None
    }

    fn send(&mut self, mut request: AppendEntriesRequest<Types>) -> Result<(), Status> {
        if self.link.links.quorum.is_stepping_down() {
            return Err(Status::unavailable("this leader steps down"));
        }
        // No node has an intact copy of the entry, so the peer gets only a heartbeat. To openraft, the response is a
        // partial success. As after any such response, this stream ends, and the next one begins with the same entry.
        if request.entries.iter().any(|it| matches!(it.payload, EntryPayload::Normal(Data::Unread)))
        {
            request.entries.clear();
            self.is_complete = true;
        }
        self.in_flight.add(SentRange::of(&request));
        let causes = &self.link.links.peer_table.leader_causes;
        let message = messages::from_append(request, self.link.route(), causes)?;
        // If the stream has ended, its responses say why.
        let _ = self.messages.send(message);
        Ok(())
    }

    fn take(
        &mut self,
        response: Result<Option<peers::AppendEntriesResponse>, Status>,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let ended = || Status::unavailable("the call for entries has ended");
        let response =
            response.and_then(|response| response.ok_or_else(ended)).map_err(unreachable)?;
        let sent = self.in_flight.take().ok_or_else(|| unreachable(ended()))?;
        Ok(self.link.appended(response, &sent)?)
    }
}
