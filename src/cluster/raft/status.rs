//! The Raft status of this node: role, term, leader, membership, and why it is unavailable.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftMetrics, RaftServerMetrics};
use openraft::type_config::alias::WatchReceiverOf;
use tokio::time::{Instant, timeout};

use super::Consensus;
use super::types::{Data, Types, cause_of};
use crate::cluster::peers::peer::Peer;
use crate::log::node::replica::{EntryKind, WalEntry};
use crate::log::{LogError, Offset};
use crate::wire::peers::{Member, Role};

/// How often to poll for a leader. There is no notification when a leader regains its quorum.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The least time that a write has to take before the disk counts as stalled.
const MIN_DISK_STALL: Duration = Duration::from_secs(3);

/// The least time that a commit has to take before the leader counts as stalled.
const MIN_COMMIT_STALL: Duration = Duration::from_secs(5);

/// Why a node is unavailable after a panic in openraft.
const PANICKED: &str = "it has hit an internal defect, which its log describes: restart it";

/// The state of Raft at one moment, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RaftStatus {
    pub(crate) role: Role,
    pub(crate) term: u64,
    pub(crate) leader: Option<u64>,
    pub(crate) members: Vec<Member>,
    /// Why the node is permanently unavailable, if it is.
    pub(crate) failure: Option<String>,
    /// How long its disk has been stalled, if it is.
    pub(crate) disk_wait: Option<Duration>,
    /// The error of its full disk, if it is full.
    pub(crate) disk_full: Option<String>,
}

impl RaftStatus {
    /// Why the node is unavailable now, if it is.
    pub(crate) fn problem(&self) -> Option<String> {
        let stalled =
            |wait: Duration| format!("its disk hasn't finished a write for {} s", wait.as_secs());
        let wait = || self.disk_wait.map(stalled);
        self.failure.clone().or_else(|| self.disk_full.clone()).or_else(wait)
    }
}

/// Notifies when the Raft status may have changed. Keep one for a whole loop: a new one fires at once.
pub(crate) struct Changes {
    /// The part of the metrics that rarely changes, apart from the time of the leader's last message.
    server: WatchReceiverOf<Types, RaftServerMetrics<Types>>,
    /// What `server` had at the last notification, without that time.
    announced: Option<RaftServerMetrics<Types>>,
    /// The metrics that the status is read from. openraft publishes them after `server`.
    all: WatchReceiverOf<Types, RaftMetrics<Types>>,
}

impl Changes {
    /// Returns once the status shows the next change.
    pub(crate) async fn next(&mut self) {
        while self.announced.as_ref() == Some(&self.current()) {
            // The sender is gone once openraft has stopped, and then nothing changes any more.
            if self.server.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
        let current = self.current();
        while !self.is_published() && self.all.changed().await.is_ok() {}
        self.announced = Some(current);
    }

    fn current(&self) -> RaftServerMetrics<Types> {
        RaftServerMetrics { last_leader_contact: None, ..self.server.borrow_watched().clone() }
    }

    fn is_published(&self) -> bool {
        let server = self.server.borrow_watched().clone();
        let all = self.all.borrow_watched();
        all.vote == server.vote
            && all.state == server.state
            && all.current_leader == server.current_leader
            && all.membership_config == server.membership_config
    }
}

impl Consensus {
    /// Whether a node, which may be this one, is known to speak this protocol.
    pub(crate) fn speaks(&self, id: u64, protocol: u32) -> bool {
        if id == self.id() {
            return self.peer_table.own_protocol() >= protocol;
        }
        self.peer_table.speaks(id, protocol)
    }

    pub(crate) fn status(&self) -> RaftStatus {
        let leader = self.leader();
        let metrics = self.metrics.borrow_watched();

        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let member = |(id, peer): (&u64, &Peer)| Member {
            id: *id,
            name: peer.name.clone(),
            address: peer.address.clone(),
            is_voter: voters.contains(id),
            cluster: 0,
        };
        let role = match metrics.state {
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Unspecified,
        };

        let ended = metrics.running_state.as_ref().err().map(cause_of);
        let ended = ended.or_else(|| self.has_panicked().then(|| PANICKED.to_owned()));
        // openraft learns of this only with the next entry.
        let ended = ended.or_else(|| self.replica().failure().map(LogError::to_string));
        let cause = |error| self.wal().refusal().map_or(error, |cause| cause.to_string());
        let fenced = || self.peer_table.block_reason(metrics.id).map(str::to_owned);

        RaftStatus {
            role,
            term: metrics.current_term,
            leader,
            members: membership.nodes().map(member).collect(),
            failure: ended.map(cause).or_else(fenced),
            disk_wait: self.disk_wait(),
            disk_full: self.log.disk_full.error().map(|disk_full| disk_full.to_string()),
        }
    }

    /// Whether Raft is blocked on a full disk, so that [`Consensus::read_index`] wouldn't return.
    pub(crate) fn waits_for_free_space(&self) -> bool {
        self.log.disk_full.is_awaited() && self.log.read_index_if_alone().is_none()
    }

    /// Runs disk I/O that all appends wait for, so that a stall of it is noticed.
    pub(crate) fn watch_for_stall<T>(&self, call: impl FnOnce() -> T) -> T {
        self.log.waits.during(call)
    }

    /// How long the disk has been stalled, if it is.
    fn disk_wait(&self) -> Option<Duration> {
        self.log.waits.longest().filter(|wait| *wait > self.leader_timeout.max(MIN_DISK_STALL))
    }

    /// How long the disk has been stalled, if clients should fail over. A sole voter reports only a full disk, which
    /// can last; otherwise its clients wait, as those of a standalone server do.
    pub(crate) fn disk_stall(&self) -> Option<Duration> {
        let should_fail_over =
            |_: &_| !self.log.is_sole_voter() || self.log.disk_full.error().is_some();
        self.disk_wait().filter(should_fail_over)
    }

    /// Checks whether a full disk has free space again.
    pub(crate) async fn probe_free_space(&self) {
        if self.log.probe_free_space().await.is_err() {
            // The log has failed for good. A no-op entry makes openraft notice that, and stop.
            let no_op = WalEntry::encode_offsets(&[Offset(0); 2]);
            let _ =
                self.raft.client_write_ff(Data::Entry(EntryKind::Void, no_op.into()), None).await;
        }
    }

    /// The error of a full disk, if this is the only voter, so that no failover can help.
    pub(crate) fn disk_full_as_sole_voter(&self) -> Option<LogError> {
        self.log.disk_full.error().filter(|_| self.log.is_sole_voter())
    }

    /// Whether openraft has ended without reporting an error.
    fn has_panicked(&self) -> bool {
        let mut metrics = self.raft.server_metrics();
        metrics.borrow_and_update();
        // Only openraft holds the sender, so a closed channel means that openraft has ended.
        matches!(metrics.changed().now_or_never(), Some(Err(_)))
    }

    /// The current leader, which may be this node. openraft names a leader until the next one is elected, so this
    /// leaves out one that has lost its quorum or has gone silent.
    pub(crate) fn leader(&self) -> Option<u64> {
        let metrics = self.metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|leader| match metrics.state {
            ServerState::Leader => self.quorum.overdue(&metrics).is_none(),
            ServerState::Shutdown => false,
            _ => self.peer_table.has_led(*leader, self.leader_timeout),
        });
        if self.has_panicked() { None } else { leader }
    }

    /// When this node stopped leading because no quorum responded. `None` once one does, or it hears of a newer term.
    pub(crate) fn quorum_lost_at(&self) -> Option<Instant> {
        let metrics = self.metrics.borrow_watched();
        let overdue = metrics.state.is_leader().then(|| self.quorum.overdue(&metrics))??;
        Instant::now().checked_sub(overdue)
    }

    /// Whether this node was elected, but has no quorum that commits its entries.
    pub(crate) fn is_stalled(&self) -> bool {
        let is_elected = self.metrics.borrow_watched().state.is_leader();
        let is_stuck = self.quorum.commit_stall() > self.max_commit_stall();
        is_elected && (is_stuck || self.leader().is_none())
    }

    /// How long a leader may commit nothing before it counts as stalled.
    pub(crate) fn max_commit_stall(&self) -> Duration {
        self.leader_timeout.max(MIN_COMMIT_STALL)
    }

    pub(crate) async fn wait_for_leader(&self) -> u64 {
        let mut changes = self.changes();
        loop {
            if let Some(leader) = self.leader() {
                return leader;
            }
            let _ = timeout(LEADER_CHECK_INTERVAL, changes.next()).await;
        }
    }

    /// Returns once the membership lists this node.
    pub(crate) async fn wait_until_listed(&self) {
        let mut changes = self.changes();
        while self.peer(self.id()).is_none() {
            changes.next().await;
        }
    }

    /// A node's name and address according to the membership.
    pub(crate) fn peer(&self, id: u64) -> Option<Peer> {
        self.metrics.borrow_watched().membership_config.membership().get_node(&id).cloned()
    }

    pub(crate) fn changes(&self) -> Changes {
        Changes { server: self.raft.server_metrics(), announced: None, all: self.raft.metrics() }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use openraft::async_runtime::watch::WatchSender;
    use openraft::type_config::TypeConfigExt;

    use super::*;

    #[tokio::test]
    async fn a_change_is_announced_once_the_status_shows_it() {
        let mut elected = RaftMetrics::<Types>::new_initial(1);
        let (all_sender, all) = Types::watch_channel(elected.clone());
        let (server_sender, server) = Types::watch_channel(RaftServerMetrics {
            id: elected.id,
            vote: elected.vote,
            state: elected.state,
            current_leader: None,
            last_leader_contact: None,
            membership_config: elected.membership_config.clone(),
            committed_membership_config: elected.committed_membership_config.clone(),
        });
        let mut changes = Changes { server, announced: None, all };
        changes.next().await;
        let mut next = pin!(changes.next());

        let contact = Some(Types::now().into());
        server_sender.send_if_modified(|server| {
            server.last_leader_contact = contact;
            true
        });
        assert!((&mut next).now_or_never().is_none(), "a heartbeat changes no status");

        server_sender.send_if_modified(|server| server.current_leader.replace(2).is_none());
        assert!((&mut next).now_or_never().is_none(), "the status has no leader yet");

        elected.current_leader = Some(2);
        all_sender.send(elected).expect("a receiver");
        assert!(next.now_or_never().is_some());
    }
}
