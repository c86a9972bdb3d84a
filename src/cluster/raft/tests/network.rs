//! Links between members in one process. Each direction of a link can be cut.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cluster::Peer;
use crate::locks::Mutex;
use crate::log::node::replica::Checkpoint;
use openraft::Raft;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use std::future::Future;

use crate::cluster::raft::storage::state_machine::StateMachine;
use crate::cluster::raft::types::Types;

pub(super) type Node = Raft<Types, StateMachine>;

/// The links of all members. Clones are the same ones.
#[derive(Clone, Default)]
pub(super) struct Network {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    nodes: Mutex<BTreeMap<u64, Node>>,
    /// The links that lose what is sent: from one member to another.
    cut: Mutex<BTreeSet<(u64, u64)>>,
}

impl Network {
    pub(super) fn connect(&self, member: u64, node: Node) {
        self.shared.nodes.lock().insert(member, node);
    }

    pub(super) fn disconnect(&self, member: u64) -> Option<Node> {
        self.shared.nodes.lock().remove(&member)
    }

    pub(super) fn node(&self, member: u64) -> Option<Node> {
        self.shared.nodes.lock().get(&member).cloned()
    }

    /// Loses what `from` sends to `to`, responses included.
    pub(super) fn cut(&self, from: u64, to: u64) {
        self.shared.cut.lock().insert((from, to));
    }

    pub(super) fn heal(&self) {
        self.shared.cut.lock().clear();
    }

    pub(super) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.shared.cut.lock().contains(&(from, to))
    }

    /// The links over which one member reaches the others.
    pub(super) fn links_of(&self, from: u64) -> Links {
        Links { network: self.clone(), from }
    }
}

pub(super) struct Links {
    network: Network,
    from: u64,
}

impl RaftNetworkFactory<Types> for Links {
    type Network = Link;

    async fn new_client(&mut self, to: u64, _: &Peer) -> Link {
        Link { network: self.network.clone(), from: self.from, to }
    }
}

pub(super) struct Link {
    network: Network,
    from: u64,
    to: u64,
}

fn lost(reason: impl ToString) -> Unreachable<Types> {
    Unreachable::from_string(reason)
}

impl Link {
    /// Sends a request, and returns the response if both directions work.
    async fn call<T, E: ToString>(
        &self,
        request: impl AsyncFnOnce(Node) -> Result<T, E>,
    ) -> Result<T, Unreachable<Types>> {
        let node = self.network.node(self.to).ok_or_else(|| lost("the member is down"))?;
        if self.network.is_cut(self.from, self.to) {
            return Err(lost("the link is cut"));
        }
        let response = request(node).await.map_err(|error| lost(error.to_string()))?;
        if self.network.is_cut(self.to, self.from) {
            return Err(lost("the answer is lost"));
        }
        Ok(response)
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Arc<Checkpoint>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Ok(self.call(async |node| node.append_entries(request).await).await?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(async |node| node.vote(request).await).await?)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.call(async |node| node.pre_vote(request).await).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Arc<Checkpoint>>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(self.call(async |node| node.install_full_snapshot(vote, snapshot).await).await?)
    }
}
