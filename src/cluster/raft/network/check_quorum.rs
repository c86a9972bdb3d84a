//! Check quorum: a leader that no quorum responds to stops its heartbeats for a while. Followers that still hear it
//! would otherwise reject every vote request, and no other leader could be elected. A leader steps down in the same way.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{Instant as _, RaftMetrics};
use tokio::time::Instant;

use crate::cluster::raft::types::Types;
use crate::locks::Mutex;

/// Watches whether a quorum responds to this leader. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct CheckQuorum(Arc<OnceLock<Watched>>);

struct Watched {
    metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
    /// How long a leader may go without a response from a quorum.
    timeout: Duration,
    term: Unchanged<u64>,
    /// The commit index, while entries wait behind it.
    commit: Unchanged<Option<(u64, Option<u64>)>>,
    /// The term in which this leader last stepped down, and when.
    stepped_down: Mutex<Option<(u64, Instant)>>,
}

impl CheckQuorum {
    pub(crate) fn watch(
        &self,
        metrics: WatchReceiverOf<Types, RaftMetrics<Types>>,
        timeout: Duration,
    ) {
        let _ = self.0.set(Watched {
            metrics,
            timeout,
            term: Unchanged::default(),
            commit: Unchanged::default(),
            stepped_down: Mutex::default(),
        });
    }

    /// Makes this leader fall silent for long enough to let the others elect another one. A transfer wouldn't do, since
    /// they lack its last entries.
    pub(crate) fn step_down(&self) {
        let Some(watched) = self.0.get() else { return };
        let term = watched.metrics.borrow_watched().current_term;
        *watched.stepped_down.lock() = Some((term, Instant::now()));
    }

    /// Whether this leader has just stepped down, so that it sends nothing.
    pub(crate) fn is_stepping_down(&self) -> bool {
        let Some(watched) = self.0.get() else { return false };
        let stepped_down = *watched.stepped_down.lock();
        stepped_down.is_some_and(|(term, at)| {
            at.elapsed() < 2 * watched.timeout
                && term == watched.metrics.borrow_watched().current_term
        })
    }

    /// For how long past the timeout no quorum has responded, if none has.
    pub(crate) fn overdue(&self, metrics: &RaftMetrics<Types>) -> Option<Duration> {
        let watched = self.0.get().filter(|_| has_other_voters(metrics))?;
        let silence = match &metrics.last_quorum_acked {
            Some(acked) => acked.elapsed(),
            None => watched.term.elapsed(metrics.current_term),
        };
        silence.checked_sub(watched.timeout)
    }

    /// Whether to send heartbeats now. Without a quorum they pause for long enough to let an election finish, and then
    /// probe for as long.
    pub(crate) fn sends_heartbeats(&self) -> bool {
        let Some(watched) = self.0.get() else { return true };
        let period = (2 * watched.timeout).as_nanos().max(1);
        let overdue = self.overdue(&watched.metrics.borrow_watched());
        !self.is_stepping_down()
            && overdue.is_none_or(|overdue| overdue.as_nanos() / period % 2 == 1)
    }

    /// For how long this leader has had entries to commit without committing any. A quorum may respond to heartbeats
    /// and still store nothing, such as when it needs an entry that is damaged everywhere.
    pub(crate) fn commit_stall(&self) -> Duration {
        let Some(watched) = self.0.get() else { return Duration::ZERO };
        let metrics = watched.metrics.borrow_watched();
        let committed = metrics.cluster_committed.map(|id| id.index);
        let is_waiting = metrics.state.is_leader()
            && has_other_voters(&metrics)
            && metrics.last_log_index > committed;
        let elapsed =
            watched.commit.elapsed(is_waiting.then_some((metrics.current_term, committed)));
        if is_waiting { elapsed } else { Duration::ZERO }
    }
}

/// Each append asks this, so it doesn't use `voter_ids`, which builds a new set.
fn has_other_voters(metrics: &RaftMetrics<Types>) -> bool {
    let mut voters = metrics.membership_config.membership().get_joint_config().iter().flatten();
    let first = voters.next();
    voters.any(|id| Some(id) != first)
}

/// The last value that was seen, and when it was first seen.
#[derive(Default)]
struct Unchanged<T>(Mutex<Option<(T, Instant)>>);

impl<T: PartialEq> Unchanged<T> {
    /// Returns how long `value` has stayed the same across calls.
    fn elapsed(&self, value: T) -> Duration {
        let mut seen = self.0.lock();
        seen.take_if(|(last, _)| *last != value);
        seen.get_or_insert_with(|| (value, Instant::now())).1.elapsed()
    }
}
