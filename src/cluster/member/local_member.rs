//! This node once it belongs to a cluster, and its operations as the leader: truncation, and the changes that an
//! operator requests.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tonic::Status;

use super::disk::Disk;
use super::outcome::{Outcome, no_leader};
use super::receiving::Receiving;
use super::request::LeaderRequest;
use super::sequencer::Sequencer;
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::peers::fencing::FenceReason;
use crate::cluster::peers::peer::Peer;
use crate::cluster::peers::peer_table::{DIVERGED, GOSSIP_MAX_AGE};
use crate::cluster::raft::{
    COMMIT_TIMEOUT, ChangeError, ChangeLock, Changed, Consensus, Links, RaftStatus,
};
use crate::cluster::runtime::machine::{now_us, spawn_blocking};
use crate::locks::Mutex;
use crate::log::node::replica::Fingerprint;
use crate::log::node::wal::{EntryId, Lag};
use crate::log::{LogError, Offset, RemovalKind};
use crate::service::{ClusterChange, LogRef, ServiceError};
use crate::wire::channel::Channel;
use crate::wire::peers::change_request::Change;
use crate::wire::peers::peers_client::PeersClient;
use crate::wire::peers::{self, LeaderCause, NodeInfo};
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
    pub(crate) lags: Arc<Lags>,
}

impl Member {
    pub(crate) const fn id(&self) -> u64 {
        self.links.from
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

    /// Removes a log's records on all nodes, up to the start of this leader's segment that holds `before`. Returns the
    /// new lowest offset.
    pub(crate) async fn truncate_before(
        &self,
        log: LogRef,
        kind: RemovalKind,
        before: Offset,
    ) -> Result<Offset, ServiceError> {
        let applied = self.consensus.replica().log(log.1);
        let consensus = self.consensus.clone();
        let segments = spawn_blocking(move || {
            applied.map(|log| consensus.replica().segments_for_removal(&log))
        })
        .await;
        let segments = segments.ok().flatten().transpose()?.unwrap_or_default();
        let trimmed =
            self.sequencer.submit(Arc::new(LeaderRequest::Remove { log, kind, before, segments }));
        match timeout(COMMIT_TIMEOUT, trimmed).await {
            Ok(Outcome::Trimmed(lowest)) => Ok(lowest),
            Ok(Outcome::Rejected(rejection)) => Err(rejection),
            // A truncation is idempotent, so the caller can safely retry.
            _ => Err(no_leader()),
        }
    }

    /// Changes the catalog on all nodes, if this node still leads in `term`.
    pub(crate) async fn commit_as_leader(
        &self,
        term: u64,
        change: crate::log::Change,
    ) -> Result<(), ServiceError> {
        let decided = self.sequencer.submit(Arc::new(LeaderRequest::AsLeader { term, change }));
        match timeout(COMMIT_TIMEOUT, decided).await.unwrap_or(Outcome::Unknown) {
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
                let gossip = self.links.peer_table.get(leader).and_then(|peer| peer.gossip);
                gossip.is_some_and(|(info, _)| info.is_stalled && info.term == term)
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
        let (info, _) = self.links.peer_table.get(id)?.gossip?;
        let percent = |percent| u8::try_from(percent).unwrap_or(100);
        (info.disk_percent > 0).then(|| {
            ServiceError::disk_nearly_full(
                percent(info.disk_percent),
                percent(info.disk_low_percent),
            )
        })
    }
}

/// The largest tolerated clock skew.
pub(crate) const MAX_DIFFERENCE: Duration = Duration::from_secs(10);

/// How long the others get to elect a leader. After that, this node may be the only one whose log is up to date.
const ELECTION_WAIT: Duration = Duration::from_secs(10);

/// Keeps this node out of elections while its clock is wrong.
#[derive(Debug, Default)]
pub(crate) struct ClockCheck {
    was_wrong: bool,
}

impl ClockCheck {
    /// Returns whether the clock is wrong.
    pub(crate) fn check(&mut self, member: &Member, leaderless_for: Duration) -> bool {
        let is_wrong = member.has_wrong_clock(member.id());
        if is_wrong && !self.was_wrong {
            tracing::warn!("the clock differs from those of the other nodes: this one won't lead");
        }
        self.was_wrong = is_wrong;
        member.consensus.allow_candidacy(!is_wrong || leaderless_for > ELECTION_WAIT);
        is_wrong
    }
}

/// Detects clock skew. The leader timestamps all records, and timestamps never decrease, so a leader whose clock is an
/// hour ahead would distort them for that hour. A node with a skewed clock therefore leads only if no other one can.
impl Member {
    /// Whether a node's clock is far from the median of the recently gossiped ones.
    pub(crate) fn has_wrong_clock(&self, id: u64) -> bool {
        let members = self.consensus.status().members.into_iter();
        let clocks = members.filter_map(|other| match other.id == self.id() {
            true => Some((other.id, now_us())),
            false => Some((other.id, self.links.peer_table.time_us(other.id)?)),
        });
        is_wrong(id, &clocks.collect::<Vec<_>>())
    }
}

/// Whether the clock of `id` is far from the median. Of two middle values, being near either is enough.
fn is_wrong(id: u64, clocks: &[(u64, u64)]) -> bool {
    let Some((_, clock)) = clocks.iter().find(|(other, _)| *other == id) else { return false };
    let mut all: Vec<u64> = clocks.iter().map(|(_, clock)| *clock).collect();
    all.sort_unstable();
    let is_far = |middle: u64| Duration::from_micros(middle.abs_diff(*clock)) > MAX_DIFFERENCE;
    is_far(all[(all.len() - 1) / 2]) && is_far(all[all.len() / 2])
}

pub(crate) fn to_message(fingerprint: Fingerprint) -> peers::Fingerprint {
    let Fingerprint { applied, last_round, n_appended } = fingerprint;
    let applied = applied.map(|EntryId { index, term }| peers::EntryId { index, term });
    peers::Fingerprint { applied, last_round, n_appended }
}

fn from_message(message: peers::Fingerprint) -> Fingerprint {
    let peers::Fingerprint { applied, last_round, n_appended } = message;
    Fingerprint { applied: applied.map(entry_id), last_round, n_appended }
}

const fn entry_id(peers::EntryId { index, term }: peers::EntryId) -> EntryId {
    EntryId { index, term }
}

/// The entries that a leader's request names as committed.
pub(crate) fn committed_in(request: &peers::AppendEntriesRequest) -> impl Iterator<Item = EntryId> {
    let named = request.entries.iter().map(|entry| entry.id);
    let named = named.chain([request.previous, request.committed]).flatten();
    named.filter(|id| request.committed.is_some_and(|last| id.index <= last.index)).map(entry_id)
}

/// Detects divergence: two nodes have executed different commands, because a node with an old WAL has helped to elect a
/// leader that lacked committed entries.
///
/// Two nodes that differ block each other. A node that differs from a quorum fences itself, and keeps its files.
impl Member {
    /// Rejects a leader whose committed entries contradict those applied here. openraft takes any committed index for
    /// a match, and would acknowledge entries that this node doesn't have.
    pub(crate) fn check_committed(
        &self,
        leader: u64,
        mut committed: impl Iterator<Item = EntryId>,
    ) -> Result<(), Status> {
        let Some(applied) = self.consensus.replica().applied() else { return Ok(()) };
        if committed.any(|id| id.contradicts(applied)) {
            self.links.peer_table.note_diverged(leader, &self.name_of(leader));
            return Err(Status::failed_precondition(DIVERGED));
        }
        Ok(())
    }

    /// Compares this node with the last gossip of its peers, and fences it if a quorum differs. May read the WAL.
    pub(crate) fn compare_with_peers(&self) {
        let peer_table = &self.links.peer_table;
        let members = self.consensus.status().members;
        for info in peer_table.recent_gossip(GOSSIP_MAX_AGE) {
            let is_member = members.iter().any(|member| member.id == info.id);
            if is_member && info.cluster == self.links.cluster && self.differs_from(&info) {
                peer_table.note_diverged(info.id, &info.name);
            }
        }
        let voters = Vec::from_iter(members.iter().filter(|member| member.is_voter));
        let differing = voters.iter().filter(|voter| peer_table.has_diverged(voter.id));
        if differing.count() > voters.len() / 2 {
            self.fence_as_diverged();
        }
    }

    /// Only the node that is ahead can compare, so it reports the result to the other one.
    fn differs_from(&self, info: &NodeInfo) -> bool {
        let replica = self.consensus.replica();
        info.reports.iter().any(|report| report.id == self.id() && report.has_diverged)
            || info.fingerprint.is_some_and(|other| replica.has_diverged_from(from_message(other)))
    }

    pub(super) fn fence_as_diverged(&self) {
        self.links.peer_table.fence_as_diverged(self.id(), &self.name_of(self.id()));
    }

    /// Fails once this node has diverged from the quorum: the cluster has other records at the same offsets.
    pub(crate) fn check_not_diverged(&self) -> Result<(), LogError> {
        if self.links.peer_table.is_fenced_as_diverged(self.id()) {
            return Err(LogError::TakesNoPart { cause: FenceReason::Diverged.reason().to_owned() });
        }
        Ok(())
    }

    fn name_of(&self, id: u64) -> String {
        self.consensus.peer(id).unwrap_or_default().name
    }
}

// The replication lag of each peer, as it was last measured.

/// The last results, by node ID.
#[derive(Debug, Default)]
pub(crate) struct Lags(Mutex<BTreeMap<u64, Lag>>);

impl Lags {
    pub(crate) fn get(&self, id: u64) -> Option<Lag> {
        self.0.lock().get(&id).copied()
    }

    pub(crate) fn set(&self, lags: BTreeMap<u64, Lag>) {
        *self.0.lock() = lags;
    }
}

/// The age of the oldest record that a node lacks, in milliseconds.
pub(crate) fn age_ms(lag: Lag) -> Option<u64> {
    Some(now_us().saturating_sub(lag.oldest_us?) / 1000)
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
        let sequencer = Sequencer::start(&consensus, Default::default(), 1000, Arc::clone(&disk));
        Member {
            consensus,
            links,
            sequencer,
            receiving: Arc::default(),
            disk,
            lags: Arc::default(),
        }
    }

    /// The indexes of the wrong clocks.
    fn wrong(seconds: &[u64]) -> Vec<u64> {
        let clocks: Vec<(u64, u64)> =
            (0..).zip(seconds.iter().map(|second| second * 1_000_000)).collect();
        (0..seconds.len() as u64).filter(|id| is_wrong(*id, &clocks)).collect()
    }

    #[test]
    fn who_is_far_from_most_others_has_a_wrong_clock() {
        let cases: [(&[u64], &[u64]); 7] = [
            (&[100, 101, 3700], &[2]),
            (&[100, 3700, 3701], &[0]),
            (&[100, 105, 109], &[]),
            // Nobody can tell who is right.
            (&[100, 3700], &[]),
            (&[100, 100, 3700, 3700], &[]),
            (&[100], &[]),
            // There is always a node that may lead.
            (&[100, 200, 300], &[0, 2]),
        ];
        for (seconds, expected) in cases {
            assert_eq!(wrong(seconds), expected, "{seconds:?}");
        }
    }
}
