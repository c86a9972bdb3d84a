//! The health of this node. One task computes it each second and after each change in Raft, publishes it, and logs what
//! has changed.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::events::Incidents;
use super::leader_changes::LeaderChanges;
use super::readiness::{Progress, Readiness};
use super::rejection;
use super::voters::count_voters;
use crate::cluster::member::append_result::no_leader;
use crate::cluster::member::clock::ClockCheck;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::Shared;
use crate::log::LogError;
use crate::service::ServiceError;

/// A leader that loses its quorum gets no notification, so this also polls.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Health {
    /// Why appends are rejected, if they are.
    pub(crate) refusal: Option<ServiceError>,
    /// Why clients should fail over to another node, if they should.
    pub(crate) unready: Option<ServiceError>,
    pub(crate) n_leader_changes: u64,
}

impl Health {
    pub(crate) fn unavailable(reason: ServiceError) -> Health {
        Health { refusal: Some(reason.clone()), unready: Some(reason), n_leader_changes: 0 }
    }

    /// What subscribers are woken for. The numbers in a message change all the time.
    fn kind(&self) -> [Option<(&'static str, &'static str)>; 2] {
        [&self.refusal, &self.unready]
            .map(|error| error.as_ref().map(|error| (error.code(), error.hint())))
    }
}

/// Never ends.
pub(crate) async fn monitor(shared: Arc<Shared>, member: Member, published: watch::Sender<Health>) {
    let consensus = &member.consensus;
    let (mut changes, mut readiness) = (consensus.changes(), Readiness::new(Instant::now()));
    let (mut leaders, mut clock, mut incidents) =
        (LeaderChanges::default(), ClockCheck::default(), Incidents::default());
    loop {
        if consensus.leader().is_some() {
            *shared.led_at.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        }
        let refusal = rejection::find(&shared, &member);
        let progress = Progress {
            has: consensus.visible().borrow().next_index,
            committed: consensus.committed_end(),
        };
        let unready = readiness.check(refusal.clone(), progress, Instant::now());
        let unready = unready.or_else(|| lacks_quorum(&member).then(no_leader));
        let unready = unready.or_else(|| waits_for_vote(&shared, &member));
        let health = Health { refusal, unready, n_leader_changes: leaders.check(consensus) };
        published.send_if_modified(|now| {
            let ([refusal_before, _], [refusal_now, _]) = (now.kind(), health.kind());
            if refusal_before != refusal_now {
                rejection::report(now.refusal.as_ref(), health.refusal.as_ref());
            }
            let has_changed = now.kind() != health.kind();
            *now = health;
            has_changed
        });
        incidents.check(&shared);
        if clock.check(&member, shared.leaderless_for()) || consensus.useless_for().is_some() {
            member.hand_over_to_fit().await;
        }
        let _ = timeout(CHECK_INTERVAL, changes.next()).await;
    }
}

/// Whether nothing can be committed, as far as this node can tell. An election among a quorum doesn't count.
fn lacks_quorum(member: &Member) -> bool {
    let standing = member.consensus.standing();
    match standing.leader {
        Some(_) => member.is_leader_stalled(),
        None => !count_voters(member, &standing.members).have_quorum(),
    }
}

/// A node that is meant to vote isn't ready before its promotion is complete. Otherwise a rolling update or a disruption
/// budget would count it, and stop a node that the quorum still needs.
fn waits_for_vote(shared: &Shared, member: &Member) -> Option<ServiceError> {
    let waits = shared.config.wants_vote && !member.consensus.is_full_voter();
    let reason = || "it has caught up, but isn't a voter yet".to_owned();
    waits.then(|| ServiceError::Failed(LogError::WaitsForCluster { reason: reason() }))
}
