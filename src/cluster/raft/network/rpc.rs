//! The RPCs that openraft sends: heartbeats, replication, votes, snapshots and leadership transfers.

use std::future::Future;
use std::sync::Arc;

use futures_util::{Stream, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use tonic::Response;

use super::in_flight::SentRange;
use super::links::{Link, Links, unreachable, with_timeout};
use super::replication_stream::ReplicationStream;
use crate::cluster::peers::channels::Lane;
use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::messages;
use crate::cluster::raft::types::Types;
use crate::log::node::replica::Checkpoint;
use crate::wire::peers::InstallSnapshotRequest;

type Appended = Result<AppendResult<Types>, RPCError<Types>>;

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { links: self.clone(), to, peer: peer.clone(), lane: Lane::Entries }
    }

    async fn new_heartbeat_client(&mut self, to: u64, peer: &Peer) -> Link {
        Link { lane: Lane::Heartbeat, ..self.new_client(to, peer).await }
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
        let mut client = self.client(Lane::Heartbeat)?;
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
        if self.lane == Lane::Heartbeat {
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
        let mut client = self.client(Lane::Entries)?;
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
        let mut client = self.client(Lane::Heartbeat)?;
        let causes = &self.links.peer_table.leader_causes;
        let message = messages::from_transfer(&request, self.route(), causes);
        let response = with_timeout(option.hard_ttl(), client.take_over(message)).await;
        if response.map_err(unreachable)?.accepted {
            return Ok(Ok(()));
        }
        Err(Unreachable::from_string("the node rejected the leadership transfer").into())
    }
}
