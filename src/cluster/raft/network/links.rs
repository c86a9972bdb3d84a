//! The links from this node to its peers: routing, and the fencing checks on their responses.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{RPCError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendError, AppendResult, VoteRequest, VoteResponse};
use openraft::type_config::alias::EntryOf;
use tokio::time::sleep;
use tonic::Status;

use super::check_quorum::CheckQuorum;
use super::in_flight::SentRange;
use crate::cluster::peers::channels::{ChannelKind, Channels, with_timeout};
use crate::cluster::peers::local_damage::Damage;
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::PeerTable;
use crate::cluster::peers::protocol::PROTOCOLS;
use crate::cluster::raft::messages;
use crate::cluster::raft::types::Types;
use crate::wire::channel::Channel;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, EntriesRequest, Incarnation, Route};

/// How long a peer may take to make a request's entries durable.
pub(crate) const ENTRIES_TIMEOUT: Duration = Duration::from_secs(30);

/// The links from this node to all peers.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) cluster: u64,
    pub(crate) from: u64,
    pub(crate) incarnation: Incarnation,
    pub(crate) channels: Arc<Channels>,
    pub(crate) peer_table: Arc<PeerTable>,
    pub(crate) damage: Arc<Damage>,
    pub(crate) quorum: CheckQuorum,
}

impl Links {
    /// An RPC client for a peer. Its gossiped address takes precedence over the one in the membership.
    pub(crate) fn to(
        &self,
        id: u64,
        peer: &Peer,
        channel_kind: ChannelKind,
    ) -> Result<PeersClient<Channel>, Status> {
        if let Some(reason) = self.peer_table.block_reason_between(id, self.from) {
            return Err(Status::failed_precondition(reason));
        }
        let address = self.peer_table.address(id);
        self.channels.to(address.as_ref().unwrap_or(&peer.address), channel_kind)
    }

    pub(crate) fn route(&self, to: u64) -> Route {
        Route {
            cluster: self.cluster,
            from: self.from,
            to,
            incarnation: Some(self.incarnation),
            lowest_protocol: *PROTOCOLS.start(),
            highest_protocol: self.peer_table.own_protocol(),
        }
    }
}

/// The link to one peer.
pub(crate) struct Link {
    pub(crate) links: Links,
    pub(crate) to: u64,
    pub(crate) peer: Peer,
    /// The kind of connection that `stream_append` uses: for entries or for heartbeats.
    pub(crate) channel_kind: ChannelKind,
}

impl Link {
    pub(crate) fn client(
        &self,
        channel_kind: ChannelKind,
    ) -> Result<PeersClient<Channel>, Unreachable<Types>> {
        self.links.to(self.to, &self.peer, channel_kind).map_err(unreachable)
    }

    pub(crate) fn route(&self) -> Route {
        self.links.route(self.to)
    }

    pub(crate) async fn request_vote(
        &self,
        request: VoteRequest<Types>,
        is_pre_vote: bool,
        option: &RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let mut client = self.client(ChannelKind::Heartbeat)?;
        let request = messages::from_vote_request(request, is_pre_vote, self.route());
        let response =
            with_timeout(option.hard_ttl(), client.vote(request)).await.map_err(unreachable)?;
        self.check_incarnation(response.incarnation)?;
        Ok(messages::to_vote_response(response).map_err(unreachable)?)
    }

    /// Processes an AppendEntries response. Fences a peer that lacks entries which it had acknowledged.
    pub(crate) fn appended(
        &self,
        response: peers::AppendEntriesResponse,
        sent: &SentRange,
    ) -> Result<AppendResult<Types>, Unreachable<Types>> {
        self.check_incarnation(response.incarnation)?;
        let response =
            messages::to_appended(response, sent.previous, sent.last).map_err(unreachable)?;
        let peer_table = &self.links.peer_table;
        peer_table.note_response(self.to);
        match &response {
            Ok(last) if *last == sent.last => {
                let end = sent.last.map_or(0, |last| last.index + 1);
                peer_table.note_matched(self.to, sent.term, end);
                peer_table.acknowledge(self.to, sent.committed().map_or(0, |index| index + 1));
            }
            Err(AppendError::Conflict { log_id: previous, .. })
                if peer_table.note_missing(self.to, sent.term, previous.index) =>
            {
                return Err(Unreachable::from_string("it has lost entries"));
            }
            _ => {}
        }
        Ok(response)
    }

    /// Rejects responses from a stale incarnation: a disk restored from backup may have lost votes.
    fn check_incarnation(
        &self,
        incarnation: Option<Incarnation>,
    ) -> Result<(), Unreachable<Types>> {
        match self.links.peer_table.accept_incarnation(self.to, incarnation) {
            true => Ok(()),
            false => Err(Unreachable::from_string("its incarnation is stale")),
        }
    }
}

pub(crate) fn unreachable(status: Status) -> Unreachable<Types> {
    Unreachable::from_string(status.message())
}

/// The pause before all peers are asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Fetches entries from peers when this node's copy is damaged.
///
/// A leader reads old entries for followers that lag. openraft stops if such a read fails, so the read asks the peers
/// for a copy. Entries that are committed, or have the same index and term, are identical on all nodes.
impl Links {
    /// Returns a prefix of the range, with at least one entry. `term` is the first entry's term.
    ///
    /// Returns `None` after a pause if no peer has that entry. The read must not wait for a copy: openraft holds back a
    /// purge, and all its later commands, until the read has ended.
    pub(crate) async fn fetch_entries(
        &self,
        range: Range<u64>,
        term: Option<u64>,
    ) -> Option<Vec<EntryOf<Types>>> {
        for id in self.peer_table.ids() {
            match self.fetch_entries_from(id, &range, term).await {
                Ok(entries) if !entries.is_empty() => return Some(entries),
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "no copy of entry {}", range.start),
            }
        }
        sleep(RETRY_PAUSE).await;
        None
    }

    async fn fetch_entries_from(
        &self,
        id: u64,
        range: &Range<u64>,
        term: Option<u64>,
    ) -> Result<Vec<EntryOf<Types>>, Status> {
        let mut client = self.to(id, &Peer::default(), ChannelKind::Entries)?;
        let route = Some(self.route(id));
        let request = EntriesRequest { route, start: range.start, end: range.end, term };
        let response = with_timeout(ENTRIES_TIMEOUT, client.get_entries(request)).await?;
        let entries: Vec<_> =
            response.entries.into_iter().map(messages::to_entry).collect::<Result<_, _>>()?;
        let indexes = entries.iter().map(|entry| entry.log_id.index);
        match indexes.eq((range.start..range.end).take(entries.len())) {
            true => Ok(entries),
            false => Err(Status::data_loss("these aren't the entries that were asked for")),
        }
    }
}
