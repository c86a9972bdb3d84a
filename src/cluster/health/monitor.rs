//! The health of this node. One task computes it each second and after each change in Raft, publishes it, and logs what
//! has changed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::events::Incidents;
use super::readiness::{ApplyProgress, Readiness};
use super::rejection;
use super::voters::{count_voters, is_available};
use crate::cluster::member::clock_skew::ClockCheck;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::peers::leader_causes::explain;
use crate::cluster::peers::peer_table::call_error;
use crate::cluster::raft::{Consensus, Leadership};
use crate::error::StableCode;
use crate::log::LogError;
use crate::service::ServiceError;
use crate::wire::peers::{LeaderCause, NodeInfo};

/// A leader that loses its quorum gets no notification, so this also polls.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Health {
    /// Why appends are rejected, if they are.
    pub(crate) rejection: Option<ServiceError>,
    /// Why clients should fail over to another node, if they should.
    pub(crate) unready: Option<ServiceError>,
    pub(crate) n_leader_changes: u64,
}

impl Health {
    /// The part whose change wakes subscribers. The numbers in a message change all the time.
    fn kind(&self) -> [Option<(&StableCode, &str)>; 2] {
        [&self.rejection, &self.unready]
            .map(|error| error.as_ref().map(|error| (&error.code, error.hint())))
    }
}

/// Runs forever.
pub(crate) async fn monitor(
    state: Arc<NodeState>,
    member: Member,
    published: watch::Sender<Health>,
) {
    let consensus = &member.consensus;
    let mut changes = consensus.changes();
    let mut readiness = Readiness::new(Instant::now());
    let mut leaders = LeaderChanges::default();
    let mut clock = ClockCheck::default();
    let mut incidents = Incidents::default();
    let mut step_down = StepDownCheck::default();
    let mut stopping = state.is_stopping.subscribe();

    loop {
        let is_stopping = *stopping.borrow_and_update();
        if consensus.leader().is_some() {
            *state.led_at.lock() = Instant::now();
        }

        let rejection = rejection::find(&state, &member);
        let progress = ApplyProgress {
            has: consensus.visible().borrow().next_index,
            committed: consensus.committed_end(),
        };
        let unready = readiness.check(rejection.clone(), progress, Instant::now());
        let unready = is_stopping.then(ServiceError::closed).or(unready);
        let unready = unready.or_else(|| lacks_quorum(&member).then(no_leader));
        let unready = unready.or_else(|| cut_off_from_leader(&member));
        let unready = unready.or_else(|| waits_for_vote(&state, &member));

        let health = Health { rejection, unready, n_leader_changes: leaders.check(consensus) };
        published.send_if_modified(|now| {
            let [rejection_before, _] = now.kind();
            let [rejection_now, _] = health.kind();
            if rejection_before != rejection_now {
                rejection::report(now.rejection.as_ref(), health.rejection.as_ref());
            }
            // The health listener tells a probe only the code, and refers to this log.
            if let (None, Some(reason)) = (&now.unready, &health.unready) {
                tracing::info!(code = reason.code.name(), "this node is no longer ready: {reason}");
            }
            let has_changed = now.kind() != health.kind();
            *now = health;
            has_changed
        });

        if !is_stopping {
            incidents.check(&state);
        }

        let has_bad_disk =
            consensus.disk_stall().is_some() || consensus.replica().failure().is_some();
        let has_wrong_clock = clock.check(&member, state.leaderless_for());
        if is_stopping {
            // A node that is stopping may still become the leader.
            member.transfer_to_eligible(LeaderCause::Stopping).await;
        } else if has_bad_disk {
            member.transfer_to_eligible(LeaderCause::BadDisk).await;
        } else if has_wrong_clock {
            member.transfer_to_eligible(LeaderCause::Clock).await;
        }
        step_down.check(&member).await;

        tokio::select! {
            biased;
            _ = timeout(CHECK_INTERVAL, changes.next()) => {}
            _ = stopping.changed() => {}
        }
    }
}

/// Whether nothing can be committed, as far as this node can tell. An election among a quorum doesn't count.
fn lacks_quorum(member: &Member) -> bool {
    let status = member.consensus.status();
    match status.leader {
        Some(_) => member.is_leader_stalled(),
        None => !count_voters(member, &status.members).have_quorum(),
    }
}

/// A follower that hears its leader but can't call it would fail every request that it forwards.
fn cut_off_from_leader(member: &Member) -> Option<ServiceError> {
    let leader = member.links.peer_table.get(member.consensus.leader()?)?;
    let cause = format!("its calls don't reach the leader ({})", leader.outage()?.0.error);
    Some(LogError::TakesNoPart { cause }.into())
}

/// A node that is meant to vote isn't ready before its promotion is complete. Otherwise a rolling update or a
/// disruption budget would count it, and stop a node that the quorum still needs.
fn waits_for_vote(state: &NodeState, member: &Member) -> Option<ServiceError> {
    let waits = state.config.wants_vote && !member.consensus.is_full_voter();
    let reason = || "it has caught up, but isn't a voter yet".to_owned();
    waits.then(|| ServiceError::from(LogError::WaitsForCluster { reason: reason() }))
}

/// Logs and counts leader changes.
#[derive(Debug, Default)]
pub(crate) struct LeaderChanges {
    last: Option<Leadership>,
    n_changes: u64,
}

impl LeaderChanges {
    /// Logs a new leader, and returns the number of leader changes. A re-election in a new term counts.
    pub(crate) fn check(&mut self, consensus: &Consensus) -> u64 {
        // After a restart, the last leader from before it is known, but may be gone.
        let is_new =
            |now: &Leadership| self.last != Some(*now) && consensus.leader() == Some(now.leader);
        if let Some(now) = consensus.leadership().filter(is_new) {
            self.n_changes += u64::from(self.last.replace(now).is_some());
            let leader = consensus.peer(now.leader).unwrap_or_default().name;
            let cause = explain(consensus.peer_table.leader_causes.of(now.term, now.leader));
            tracing::info!(leader, term = now.term, "{leader} leads the cluster, because {cause}");
        }
        self.n_changes
    }
}

// Makes a leader give way that still exchanges heartbeats with a quorum, but is of no use to it: its entries don't
// arrive or don't fit, or the followers' requests don't reach it.

/// How long the leader's troubles have lasted.
#[derive(Debug, Default)]
pub(crate) struct StepDownCheck {
    /// How long the commit index has been stalled, and at which uncommitted index.
    stalled: Lasting<u64>,
    unreachable: Lasting<()>,
}

impl StepDownCheck {
    pub(crate) async fn check(&mut self, member: &Member) {
        let others = quorum_of_others(member);
        let limit = member.consensus.max_commit_stall();
        let seconds = limit.as_secs();
        let stalled_at = others.as_ref().and_then(|others| others.stalled_at(member));
        if self.stalled.exceeds(stalled_at, limit) {
            tracing::warn!(
                "this leader has committed nothing for {seconds} s, and steps down: check the disks of the other \
                 nodes, and the MTU of the network"
            );
            member.consensus.quorum.step_down();
            self.unreachable = Lasting::default();
        }
        let is_unreachable = others.is_some_and(|others| others.are_cut_off(member.id()));
        if self.unreachable.exceeds(is_unreachable.then_some(()), limit) {
            tracing::warn!(
                "a quorum hasn't reached this leader for {seconds} s: it transfers leadership"
            );
            member.transfer_to_eligible(LeaderCause::Unreachable).await;
        }
    }
}

/// A condition, and since when all checks have found it.
#[derive(Debug, Default)]
struct Lasting<T>(Option<(T, Instant)>);

impl<T: Copy + PartialEq> Lasting<T> {
    /// Whether the condition has lasted so long. Then the time begins anew.
    fn exceeds(&mut self, found: Option<T>, limit: Duration) -> bool {
        self.0.take_if(|(last, _)| Some(*last) != found);
        self.0 = self.0.or(found.map(|found| (found, Instant::now())));
        self.0.take_if(|(_, since)| since.elapsed() >= limit).is_some()
    }
}

/// The gossip of the available voters besides the leader.
struct Others {
    gossip: Vec<NodeInfo>,
    quorum: usize,
}

/// `None` unless this node leads, and the others could do without it.
fn quorum_of_others(member: &Member) -> Option<Others> {
    let status = member.consensus.status();
    status.leader.filter(|leader| *leader == member.id())?;
    let voters = Vec::from_iter(status.members.iter().filter(|it| it.is_voter).map(|it| it.id));
    let others = voters.iter().filter(|id| **id != member.id() && is_available(member, **id));
    let gossip = others.filter_map(|id| member.links.peer_table.gossip(*id));
    let others = Others { gossip: gossip.collect(), quorum: voters.len() / 2 + 1 };
    (others.gossip.len() >= others.quorum).then_some(others)
}

impl Others {
    /// The first uncommitted index, if no follower makes progress towards it.
    fn stalled_at(&self, member: &Member) -> Option<u64> {
        let committed_end = member.consensus.committed_end();
        let matched = member.consensus.matched_ends();
        // On a slow link a large entry takes long, whoever leads.
        let makes_progress = |info: &NodeInfo| {
            let is_awaited = matched.get(&info.id).is_some_and(|end| *end <= Some(committed_end));
            is_awaited && (info.is_copying_snapshot || info.is_receiving && !info.is_out_of_space)
        };
        let is_stalled =
            member.consensus.has_uncommitted() && !self.gossip.iter().any(makes_progress);
        is_stalled.then_some(committed_end)
    }

    /// Whether the calls of a quorum don't reach the leader.
    fn are_cut_off(&self, leader: u64) -> bool {
        self.gossip.iter().filter_map(|info| call_error(info, leader)).count() >= self.quorum
    }
}
