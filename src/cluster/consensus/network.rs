//! The links from this node to its peers: routing, and the fencing checks on their responses.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesResponse, VoteRequest, VoteResponse};
use tokio::time::timeout;
use tonic::{Response, Status};

use super::super::channels::{Channels, Lane};
use super::super::damage::Damage;
use super::super::neighbours::Neighbours;
use super::super::peer::Peer;
use super::super::protocol::PROTOCOLS;
use super::check_quorum::CheckQuorum;
use super::messages;
use super::pending_reads::PendingReads;
use super::types::Types;
use super::unanswered::SentRange;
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

/// The way to one member.
#[derive(Debug)]
pub(in crate::cluster) struct Link {
    pub(super) links: Links,
    pub(super) to: u64,
    pub(super) peer: Peer,
    /// What `stream_append` carries: entries or heartbeats.
    pub(super) lane: Lane,
}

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

    pub(super) async fn ask(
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
