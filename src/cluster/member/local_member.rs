//! `Member`: this node once it belongs to a cluster, with what it knows about its peers, and its operations as the
//! leader: truncation, and the changes that an operator requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinHandle;
use tokio::time::timeout;
use tonic::Status;

use super::disk::Disk;
use super::outcome::{Outcome, no_leader};
use super::receiving::Receiving;
use super::request::LeaderRequest;
use super::sequencer::Sequencer;
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::GOSSIP_MAX_AGE;
use crate::cluster::raft::{
    COMMIT_TIMEOUT, ChangeError, ChangeLock, Changed, Consensus, Links, RaftStatus,
};
use crate::cluster::runtime::machine::spawn_blocking;
use crate::locks::Mutex;
use crate::log::node::replica::Replica;
use crate::log::node::wal::Lag;
use crate::log::{Offset, RemovalKind};
use crate::service::{ClusterChange, LogRef, ServiceError};
use crate::wire::channel::Channel;
use crate::wire::peers::change_request::Change;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, LeaderCause};
use crate::wire::v1::RestoreDisk;

impl From<ClusterChange> for Change {
    fn from(change: ClusterChange) -> Change {
        match change {
            ClusterChange::Add(name) => Change::Add(name),
            ClusterChange::Remove(name) => Change::Remove(name),
            ClusterChange::Replace(name) => Change::Replace(name),
            ClusterChange::Lead(name) => Change::Lead(name.unwrap_or_default()),
        }
    }
}

/// The handles that all tasks of a member share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) consensus: Consensus,
    pub(crate) links: Links,
    pub(crate) sequencer: Sequencer,
    pub(crate) receiving: Arc<Receiving>,
    pub(crate) disk: Arc<Disk>,
    /// The replication lag of each peer by its ID, as it was last measured.
    pub(crate) lags: Arc<Mutex<BTreeMap<u64, Lag>>>,
}

impl Member {
    pub(crate) const fn id(&self) -> u64 {
        self.links.from
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.consensus.leader() == Some(self.id())
    }

    /// The voters and learners except this node.
    pub(crate) fn others(&self) -> impl Iterator<Item = peers::Member> + use<> {
        let own_id = self.id();
        self.consensus.status().members.into_iter().filter(move |other| other.id != own_id)
    }

    /// What a restore may write to this node's disk, as of its last measurement. The node's name is left empty.
    pub(crate) fn restore_disk(&self) -> Option<RestoreDisk> {
        Some(RestoreDisk {
            node: String::new(),
            room_bytes: self.disk.room_for_restore()?,
            wal_room_bytes: self.consensus.replica().wal_room_bytes(),
        })
    }

    /// The address at which this node calls a peer.
    pub(crate) fn address_of(&self, id: u64) -> String {
        let agreed = || self.consensus.peer(id).unwrap_or_default().address;
        self.links.peer_table.address(id).unwrap_or_else(agreed)
    }

    /// An RPC client for a peer.
    pub(crate) fn client(
        &self,
        id: u64,
        channel_kind: ChannelKind,
    ) -> Result<PeersClient<Channel>, Status> {
        let peer = self.consensus.peer(id).unwrap_or_default();
        self.links.to(id, &peer, channel_kind)
    }

    /// Calls `work` with the replica, on a thread that may block.
    pub(crate) fn on_replica<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Replica) -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let replica = Arc::clone(self.consensus.replica());
        spawn_blocking(move || work(&replica))
    }

    /// Submits a request to this node's sequencer. It is never forwarded to another leader.
    pub(crate) async fn decide_here(&self, request: LeaderRequest) -> Outcome {
        let decided = self.sequencer.submit(Arc::new(request));
        timeout(COMMIT_TIMEOUT, decided).await.unwrap_or(Outcome::Unknown)
    }

    /// Removes a log's records on all nodes, up to the start of this leader's segment that holds `before`. Returns the
    /// new lowest offset.
    pub(crate) async fn truncate_before(
        &self,
        log: LogRef,
        kind: RemovalKind,
        before: Offset,
    ) -> Result<Offset, ServiceError> {
        let applied = self.consensus.replica().log(log.1);
        let segments =
            self.on_replica(|replica| applied.map(|log| replica.segments_for_removal(&log)));
        let segments = segments.await.ok().flatten().transpose()?.unwrap_or_default();
        self.trim(LeaderRequest::Remove { log, kind, before, segments }).await
    }

    /// Decides a removal of records here, and returns the new lowest offset.
    pub(crate) async fn trim(&self, removal: LeaderRequest) -> Result<Offset, ServiceError> {
        match self.decide_here(removal).await {
            Outcome::Trimmed(lowest) => Ok(lowest),
            Outcome::Rejected(rejection) => Err(rejection),
            // A removal is idempotent, so the caller can safely retry.
            _ => Err(no_leader()),
        }
    }

    /// Changes the catalog on all nodes, if this node still leads in `term`.
    pub(crate) async fn commit_as_leader(
        &self,
        term: u64,
        change: crate::log::Change,
    ) -> Result<(), ServiceError> {
        match self.decide_here(LeaderRequest::AsLeader { term, change }).await {
            Outcome::Changed(_) => Ok(()),
            other => Err(other.into_error()),
        }
    }

    /// Adds a new node as a learner. An existing learner of the same name has lost its disk, and is removed.
    pub(crate) async fn add_node(&self, id: u64, peer: Peer) -> Changed {
        let lock = self.consensus.begin_change().await?;
        let members = self.consensus.status().members.into_iter();
        let namesakes: Vec<_> =
            members.filter(|other| other.name == peer.name && other.id != id).collect();
        let is_live = |other: &peers::Member| {
            other.id == self.id() || self.links.peer_table.has_recent_gossip(other.id)
        };
        if namesakes.iter().any(is_live) {
            return Err(format!(
                "another node called {} is running: each node needs a unique name; if this node replaces it, wait a \
                 few seconds",
                peer.name
            )
            .into());
        }
        for lost in namesakes.iter().filter(|other| !other.is_voter) {
            self.consensus.remove_learner(&lock, lost.id).await?;
        }
        self.consensus.add_learner(&lock, id, peer).await
    }

    /// Makes a membership change or a leadership transfer, as the leader.
    pub(crate) async fn change(&self, change: Change) -> Changed {
        // A new node may take long to catch up, so this doesn't hold the lock.
        if let Change::Add(name) | Change::Replace(name) = &change
            && self.find(name, true).is_some() == matches!(change, Change::Replace(_))
            && let Some(new) = self.find(name, false)
        {
            self.wait_until_caught_up(new, name).await?;
        }

        let lock = self.consensus.begin_change().await?;
        match change {
            Change::Add(name) if self.find(&name, true).is_some() => {
                Err(ChangeError::Rejected(match self.find(&name, false) {
                    Some(_) => format!(
                        "{name} had a vote before it lost its disk: `proglog cluster replace {name}` gives it back"
                    ),
                    None => format!("{name} has a vote already"),
                }))
            }
            Change::Add(name) => {
                let new = self.find(&name, false).ok_or_else(|| {
                    format!("no learner is called {name}: start it with --join first")
                })?;
                self.change_voters(&lock, Some(new), None).await
            }
            Change::Remove(name) => match (self.find(&name, true), self.find(&name, false)) {
                (Some(voter), _) => self.change_voters(&lock, None, Some(voter)).await,
                (None, Some(learner)) => self.consensus.remove_learner(&lock, learner).await,
                (None, None) => Err(format!("no node is called {name}").into()),
            },
            Change::Replace(name) => {
                let old =
                    self.find(&name, true).ok_or_else(|| format!("no voter is called {name}"))?;
                let new = self.find(&name, false).ok_or_else(|| {
                    format!("{name} hasn't come back with an empty directory: start it first")
                })?;
                self.change_voters(&lock, Some(new), Some(old)).await
            }
            Change::Lead(name) if name.is_empty() => {
                let next = self.successor().ok_or("no other voter responds")?;
                let name = self.consensus.peer(next).unwrap_or_default().name;
                self.wait_until_caught_up(next, &name).await?;
                self.consensus.transfer_leadership(next, LeaderCause::Requested).await
            }
            Change::Lead(name) => self.transfer_to(&lock, &name, LeaderCause::Requested).await,
        }
    }

    /// Starts a leadership transfer to the voter with this name.
    pub(crate) async fn transfer_to(
        &self,
        _: &ChangeLock,
        name: &str,
        cause: LeaderCause,
    ) -> Changed {
        let next = self.find(name, true).ok_or_else(|| format!("no voter is called {name}"))?;
        if next == self.id() {
            return Ok(());
        }
        // The cluster would be leaderless until the next election timeout.
        if !self.consensus.is_responsive(next) {
            return Err(format!("{name} doesn't respond: start it first").into());
        }
        if self.any_peer(|info| info.id == next && info.is_stopping) {
            return Err(format!("{name} is stopping: choose another node").into());
        }
        self.wait_until_caught_up(next, name).await?;
        self.consensus.transfer_leadership(next, cause).await
    }

    /// The ID of the voter, or of the learner, with this name.
    fn find(&self, name: &str, is_voter: bool) -> Option<u64> {
        let members = self.consensus.status().members;
        let found = members.iter().find(|other| other.name == name && other.is_voter == is_voter);
        found.map(|member| member.id)
    }

    /// Whether the leader that this node follows, or is, has no quorum that commits its entries.
    pub(crate) fn is_leader_stalled(&self) -> bool {
        let RaftStatus { leader, term, .. } = self.consensus.status();
        match leader {
            Some(leader) if leader != self.id() => {
                let gossip = self.links.peer_table.gossip(leader);
                gossip.is_some_and(|info| info.is_stalled && info.term == term)
            }
            _ => self.consensus.is_stalled(),
        }
    }

    /// Whether the recent gossip of any other member has this property.
    pub(crate) fn any_peer(&self, has_it: impl Fn(&peers::NodeInfo) -> bool) -> bool {
        let gossip = self.links.peer_table.recent_gossip(GOSSIP_MAX_AGE);
        gossip.iter().any(|info| has_it(info) && self.consensus.peer(info.id).is_some())
    }

    /// Whether a node's disk is nearly full, according to its last gossip.
    pub(crate) fn disk_rejection(&self, id: u64) -> Option<ServiceError> {
        if id == self.id() {
            return self.disk.rejection();
        }
        let info = self.links.peer_table.gossip(id)?;
        let percent = |percent| u8::try_from(percent).unwrap_or(100);
        let used = percent(info.disk_percent);
        (used > 0).then(|| ServiceError::disk_nearly_full(used, percent(info.disk_low_percent)))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use super::*;
    use crate::cluster::raft::tests::alone;

    /// A member that knows no leader.
    pub(crate) async fn leaderless(dir: &Path) -> Member {
        let (consensus, links) = alone::start(dir).await;
        let disk = Arc::default();
        let sequencer = Sequencer::start(
            &consensus,
            Default::default(),
            1000,
            Arc::clone(&disk),
            Arc::default(),
        );
        Member {
            consensus,
            links,
            sequencer,
            receiving: Arc::default(),
            disk,
            lags: Arc::default(),
        }
    }
}
