//! How openraft reaches the other members.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use tokio::time::timeout;
use tonic::{Response, Status};

use super::super::channels::{Channels, Lane};
use super::super::damage::Damage;
use super::super::neighbours::Neighbours;
use super::super::peer::Peer;
use super::super::protocol::PROTOCOLS;
use super::check_quorum::CheckQuorum;
use super::entries_call::EntriesCall;
use super::messages;
use super::pending_reads::PendingReads;
use super::types::Types;
use super::unanswered::SentRange;
use crate::log::member::Boundary;
use crate::wire::channel::Channel;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, Route, Start};

/// How long another server may take to write a message with entries to its device.
pub(super) const ENTRIES_TIMEOUT: Duration = Duration::from_secs(30);

/// The ways from this member to all others.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct Links {
    pub(in crate::cluster) cluster: u64,
    pub(in crate::cluster) from: u64,
    pub(in crate::cluster) start: Start,
    pub(in crate::cluster) channels: Arc<Channels>,
    pub(in crate::cluster) neighbours: Arc<Neighbours>,
    pub(in crate::cluster) damage: Arc<Damage>,
    pub(in crate::cluster) reads: PendingReads,
    pub(in crate::cluster) quorum: CheckQuorum,
}

impl Links {
    /// The methods of another member. Its own word about its address counts more than the list of members.
    pub(in crate::cluster) fn to(
        &self,
        id: u64,
        peer: &Peer,
        lane: Lane,
    ) -> Result<PeersClient<Channel>, Status> {
        if let Some(reason) = self.neighbours.refusal_between(id, self.from) {
            return Err(Status::failed_precondition(reason));
        }
        let address = self.neighbours.address(id);
        self.channels.to(address.as_ref().unwrap_or(&peer.address), lane)
    }

    pub(in crate::cluster) fn route(&self, to: u64) -> Route {
        Route {
            cluster: self.cluster,
            from: self.from,
            to,
            start: Some(self.start),
            lowest_protocol: *PROTOCOLS.start(),
            highest_protocol: *PROTOCOLS.end(),
        }
    }
}

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { links: self.clone(), to, peer: peer.clone(), lane: Lane::Entries }
    }

    async fn new_heartbeat_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { lane: Lane::Pulse, ..self.new_client(to, peer).await }
    }
}

/// The way to one member.
#[derive(Debug)]
pub(in crate::cluster) struct Link {
    links: Links,
    to: u64,
    peer: Peer,
    /// What `stream_append` carries: entries or heartbeats.
    lane: Lane,
}

type Appended = Result<StreamAppendResult<Types>, RPCError<Types>>;

impl Link {
    pub(super) fn calls(&self, lane: Lane) -> Result<PeersClient<Channel>, Unreachable<Types>> {
        self.links.to(self.to, &self.peer, lane).map_err(unreachable)
    }

    /// Whether a read waits for the word of a majority.
    pub(super) fn is_read_pending(&self) -> bool {
        !self.links.reads.is_empty()
    }

    pub(super) fn route(&self) -> Route {
        self.links.route(self.to)
    }

    async fn ask(
        &self,
        request: VoteRequest<Types>,
        is_trial: bool,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let mut calls = self.calls(Lane::Pulse)?;
        let request = messages::from_vote_request(request, is_trial, self.route());
        let response =
            in_time(option.hard_ttl(), calls.vote(request)).await.map_err(unreachable)?;
        self.check_start(response.start)?;
        Ok(messages::to_vote_response(response).map_err(unreachable)?)
    }

    /// Takes note of the answer to entries.
    pub(super) fn appended(
        &self,
        response: peers::AppendEntriesResponse,
        sent: &SentRange,
    ) -> Result<AppendEntriesResponse<Types>, Unreachable<Types>> {
        self.check_start(response.start)?;
        let response = messages::to_appended(response).map_err(unreachable)?;
        let neighbours = &self.links.neighbours;
        neighbours.hear(self.to);
        match (&response, sent.previous, sent.committed()) {
            (AppendEntriesResponse::Success, _, Some(acknowledged)) => {
                neighbours.acknowledge(self.to, acknowledged + 1);
            }
            (AppendEntriesResponse::Conflict, Some(previous), _)
                if neighbours.miss(self.to, previous.index) =>
            {
                return Err(Unreachable::from_string("it has lost entries"));
            }
            _ => {}
        }
        Ok(response)
    }

    /// Ignores the word of a server whose disk may have forgotten an earlier one.
    fn check_start(&self, start: Option<Start>) -> Result<(), Unreachable<Types>> {
        match self.links.neighbours.recognize(self.to, start) {
            true => Ok(()),
            false => Err(Unreachable::from_string("its disk is old, or it was started again")),
        }
    }
}

pub(super) fn unreachable(status: Status) -> Unreachable<Types> {
    Unreachable::from_string(status.message())
}

pub(super) async fn in_time<T>(
    within: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    let answered = timeout(within, call).await;
    let late = || Status::deadline_exceeded(format!("no answer within {within:?}"));
    answered.map_err(|_| late())?.map(Response::into_inner)
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Boundary;

    /// For heartbeats.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<Types>, RPCError<Types>> {
        if !self.links.quorum.sends_heartbeats() {
            return Err(Unreachable::from_string("no quorum responds, so heartbeats pause").into());
        }
        let (mut calls, sent) = (self.calls(Lane::Pulse)?, SentRange::of(&request));
        let request = messages::from_append(request, self.route()).map_err(unreachable)?;
        let answered = in_time(option.hard_ttl(), calls.append_entries(request)).await;
        Ok(self.appended(answered.map_err(unreachable)?, &sent)?)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        if self.lane == Lane::Pulse {
            return stream_append_sequential(self, requests, option);
        }
        Box::pin(async {
            let call = EntriesCall::open(self, requests).await?;
            let answers = stream::unfold(call, async |call| {
                let mut call = call?;
                let answer = call.next().await?;
                // Nothing that was sent after a refused message counts.
                let goes_on = matches!(answer, Ok(Ok(_)));
                Some((answer, Some(call).filter(|_| goes_on)))
            });
            let answers: BoxStream<'s, Appended> = Box::pin(answers);
            Ok(answers)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(request, false, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(request, true, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Boundary>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let mut calls = self.calls(Lane::Entries)?;
        let request = messages::from_boundary(&vote, snapshot.snapshot, self.route());
        let ballot = in_time(ENTRIES_TIMEOUT, calls.install_boundary(request)).await;
        let vote = ballot.and_then(|ballot| messages::to_vote(Some(ballot)));
        Ok(SnapshotResponse::new(vote.map_err(unreachable)?))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let mut calls = self.calls(Lane::Pulse)?;
        let message = messages::from_take_over(&request, self.route());
        let answer = in_time(option.hard_ttl(), calls.take_over(message)).await;
        if answer.map_err(unreachable)?.accepted {
            return Ok(Ok(()));
        }
        Err(Unreachable::from_string("the server can't take over now").into())
    }
}
