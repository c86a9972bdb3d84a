//! Readiness, as `/readyz` and the gRPC health service report it to load balancers.
//!
//! A node is ready if it is a member, knows a leader, and has what was committed a few seconds ago. A short election
//! doesn't make it unready, since requests wait longer than that.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::member::outcome::no_leader;
use crate::error::StableCode;
use crate::log::LogError;
use crate::service::ServiceError;

/// How long a node may be leaderless, and how far it may lag: half of the time that requests wait.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// How many entries a node has applied, and how many are committed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApplyProgress {
    pub(crate) has: u64,
    pub(crate) committed: u64,
}

/// The state that the readiness check keeps from one run to the next.
#[derive(Debug)]
pub(crate) struct Readiness {
    /// When a leader was last known. `None` before the first one.
    led_at: Option<Instant>,
    is_behind: bool,
    /// The commit index at some moment. The time that the node takes to reach it is its lag.
    goal: (u64, Instant),
}

impl Readiness {
    pub(crate) fn new(now: Instant) -> Readiness {
        Readiness { led_at: None, is_behind: true, goal: (0, now) }
    }

    /// Why the node isn't ready, if it isn't.
    pub(crate) fn check(
        &mut self,
        rejection: Option<ServiceError>,
        progress: ApplyProgress,
        now: Instant,
    ) -> Option<ServiceError> {
        match rejection {
            None => {
                if self.led_at.replace(now).is_none() {
                    // The leader is new to this node, which may not know its commit index yet.
                    self.is_behind = true;
                    self.goal = (0, now);
                    return Some(catching_up());
                }
            }
            Some(ServiceError { code: StableCode::NoLeader, .. }) => {
                if self.led_at.is_none_or(|at| now - at > MAX_WAIT) {
                    self.led_at = None;
                    return Some(no_leader());
                }
            }
            rejection => return rejection,
        }
        self.note(progress, now);
        self.is_behind.then(catching_up)
    }

    fn note(&mut self, ApplyProgress { has, committed }: ApplyProgress, now: Instant) {
        let (goal, since) = self.goal;
        let is_late = now - since > MAX_WAIT;
        // A new leader knows of no committed entry before it has committed one of its own.
        if has >= committed && committed > 0 {
            self.is_behind = false;
        } else if has < goal {
            self.is_behind |= is_late;
            return;
        } else if goal > 0 {
            self.is_behind = is_late;
        }
        self.goal = (committed, now);
    }
}

fn catching_up() -> ServiceError {
    ServiceError::from(LogError::CatchingUp)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks once a second, and returns the codes.
    fn codes(checks: &[(Option<ServiceError>, u64, u64)]) -> Vec<&'static str> {
        let begun = Instant::now();
        let mut readiness = Readiness::new(begun);
        let nothing = ApplyProgress { has: 0, committed: 0 };
        let first = readiness.check(None, nothing, begun).expect("a leader isn't enough");
        assert_eq!(first.code(), "catching_up");
        let checks = checks.iter().zip(0..);
        let check =
            |((rejection, has, committed), second): (&(Option<ServiceError>, u64, u64), u64)| {
                let progress = ApplyProgress { has: *has, committed: *committed };
                let now = begun + Duration::from_secs(second);
                let unready = readiness.check(rejection.clone(), progress, now);
                unready.map_or("ready", |reason| reason.code())
            };
        checks.map(check).collect()
    }

    #[test]
    fn a_node_is_ready_once_it_has_what_was_committed() {
        let checks = [(None, 3, 90), (None, 50, 95), (None, 95, 95)];
        assert_eq!(codes(&checks), ["catching_up", "catching_up", "ready"]);
    }

    #[test]
    fn a_node_that_follows_closely_is_ready_under_load() {
        let checks: Vec<_> =
            (0..20).map(|second| (None, 100 * second, 100 * second + 50)).collect();
        let codes = codes(&checks);
        assert_eq!(codes[0], "catching_up");
        assert!(codes[1..].iter().all(|code| *code == "ready"), "{codes:?}");
    }

    #[test]
    fn a_node_that_is_stuck_or_too_slow_is_not_ready() {
        let still = (1..10).map(|second| (None, 7, 7 + second));
        let codes_of_still = codes(&[(None, 7, 7)].into_iter().chain(still).collect::<Vec<_>>());
        assert_eq!(codes_of_still[6], "ready");
        assert_eq!(codes_of_still[7..], ["catching_up"; 3]);
        // The node receives a tenth of the committed entries.
        let slow = (1..60).map(|second| (None, 10 * second, 100 * second));
        let codes_of_slow = codes(&[(None, 1, 1)].into_iter().chain(slow).collect::<Vec<_>>());
        assert!(codes_of_slow[20..].iter().all(|code| *code == "catching_up"), "{codes_of_slow:?}");
    }

    #[test]
    fn an_election_leaves_a_node_ready_and_a_lost_quorum_does_not() {
        let mut checks = vec![(None, 7, 7)];
        checks.extend(vec![(Some(no_leader()), 7, 7); 4]);
        checks.push((None, 7, 8));
        checks.extend(vec![(Some(no_leader()), 8, 8); 7]);
        let codes = codes(&checks);
        assert!(codes[..11].iter().all(|code| *code == "ready"), "{codes:?}");
        assert_eq!(codes[11..], ["no_leader"; 2]);
    }
}
