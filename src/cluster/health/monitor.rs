//! The health of this node. One task computes it each second and after each change in Raft, publishes it, and logs what
//! has changed.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::events::Incidents;
use super::leader_changes::LeaderChanges;
use super::readiness::{Progress, Readiness};
use super::rejection;
use super::step_down::StepDownCheck;
use super::voters::count_voters;
use crate::cluster::member::clock::ClockCheck;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::no_leader;
use crate::error::StableCode;
use crate::log::LogError;
use crate::service::ServiceError;
use crate::wire::peers::LeaderCause;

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
    pub(crate) fn unavailable(reason: ServiceError) -> Health {
        Health { rejection: Some(reason.clone()), unready: Some(reason), n_leader_changes: 0 }
    }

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
        let progress = Progress {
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
