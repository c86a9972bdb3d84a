//! A member's part in changes of the voters and of the leader.
//!
//! Guards membership changes: the new voters must have a live quorum that has caught up.
//!
//! Both committing a change and reverting it need a quorum of the new voters. Without one, the cluster would be stuck
//! for good.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::clock_skew::is_wrong;
use super::local_member::Member;
use crate::cluster::raft::{ChangeError, ChangeLock, Changed};
use crate::cluster::runtime::machine::now_us;
use crate::wire::peers::{self, LeaderCause};

/// How long the new voters may take to respond and to catch up.
const WAIT: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How long a joint configuration may last before the leader finishes the change, whoever began it.
const FINISH_WAIT: Duration = Duration::from_secs(5);

/// Finishes membership changes whose leader died in joint consensus. Otherwise the loss of one more node might stop a
/// cluster that seems to have a quorum. Runs forever.
pub(crate) async fn finish_changes(member: Member) {
    let mut half_done = None;
    loop {
        sleep(FINISH_WAIT).await;
        let before = std::mem::replace(&mut half_done, member.consensus.joint_config_index());
        if half_done.is_some()
            && half_done == before
            && member.is_leader()
            && let Err(reason) = member.consensus.begin_change().await
        {
            tracing::warn!("a membership change is still half done: {reason}");
        }
    }
}

impl Member {
    /// Waits until a node has responded, and has everything that was committed before the call. A leadership transfer
    /// needs this: if its target declines, the cluster accepts no appends until the next election.
    pub(crate) async fn wait_until_caught_up(&self, id: u64, name: &str) -> Changed {
        let begun = Instant::now();
        let end = self.consensus.committed_end();
        self.consensus.trigger_heartbeat().await;
        while !self.consensus.ready_members(begun, end).contains(&id) {
            if !self.is_leader() {
                return Err(ChangeError::NotLeader);
            }
            if begun.elapsed() > WAIT {
                return Err(self.unready(id, name).into());
            }
            sleep(CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Why a node can't vote or lead yet.
    fn unready(&self, id: u64, name: &str) -> String {
        match self.consensus.is_responsive(id) {
            true => format!("{name} hasn't caught up yet: retry later"),
            false => format!("{name} doesn't respond: start it first"),
        }
    }

    /// Promotes `added` and removes `removed`, if a quorum of the resulting voters is ready, including the new one.
    pub(crate) async fn change_voters(
        &self,
        lock: &ChangeLock,
        added: Option<u64>,
        removed: Option<u64>,
    ) -> Changed {
        let members = self.consensus.status().members.into_iter();
        let votes = |member: &peers::Member| {
            added == Some(member.id) || member.is_voter && removed != Some(member.id)
        };
        let voters: Vec<peers::Member> = members.filter(votes).collect();

        let begun = Instant::now();
        let end = self.consensus.committed_end();
        self.consensus.trigger_heartbeat().await;
        // Without voters, or on a deposed leader, the wait is skipped, and Raft reports the error.
        while !voters.is_empty() && self.is_leader() {
            let ready = self.consensus.ready_members(begun, end);
            let is_missing = |voter: &&peers::Member| !ready.contains(&voter.id);
            let missing: Vec<&peers::Member> = voters.iter().filter(is_missing).collect();
            let new = missing.iter().find(|voter| added == Some(voter.id));
            let quorum = voters.len() / 2 + 1;
            if new.is_none() && voters.len() - missing.len() >= quorum {
                break;
            }

            if begun.elapsed() > WAIT {
                return Err(ChangeError::Rejected(match new {
                    Some(new) => self.unready(new.id, &new.name),
                    None => format!(
                        "{quorum} of {} would have to run, but {} doesn't respond or hasn't caught up: fix or \
                         remove that first",
                        names(&voters),
                        names(missing.iter().copied())
                    ),
                }));
            }
            sleep(CHECK_INTERVAL).await;
        }

        // Nobody replicates to a leader that has removed itself, so it would never learn what became of its requests.
        // The caller retries at the successor.
        if removed == Some(self.id()) {
            let term = self.consensus.status().term;
            self.transfer_leadership(peers::LeaderCause::Removed).await;
            if self.consensus.status().term != term {
                return Err(ChangeError::NotLeader);
            }
        }

        // A leader that has lost its quorum meanwhile would append a change that may never finish.
        if !self.is_leader() {
            return Err(ChangeError::NotLeader);
        }
        self.consensus.change_voters(lock, added, removed).await
    }
}

fn names<'a>(members: impl IntoIterator<Item = &'a peers::Member>) -> String {
    members.into_iter().map(|member| &member.name[..]).collect::<Vec<_>>().join(", ")
}

/// How long the leader waits for an eligible voter to respond, and how often it looks.
const RESPONSE_WAIT: Duration = Duration::from_millis(500);
const TRANSFER_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// How long the successor's election may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Leadership transfers that a node begins by itself: when it stops, is to be removed, or is unfit to lead.
impl Member {
    /// Transfers leadership, if this node is the leader and another voter is eligible.
    pub(crate) async fn transfer_to_eligible(&self, cause: LeaderCause) {
        self.transfer(cause, || self.successor().filter(|id| self.is_eligible(*id))).await;
    }

    /// Transfers leadership, if this node is the leader and another voter responds.
    pub(crate) async fn transfer_leadership(&self, cause: LeaderCause) {
        self.transfer(cause, || self.successor()).await;
    }

    /// The best successor among the voters that have responded lately.
    pub(super) fn successor(&self) -> Option<u64> {
        let mut eligible = self.eligible_voters();
        eligible.retain(|id| !self.is_unreachable(*id));
        self.consensus.successor(|id| eligible.contains(&id))
    }

    /// Returns once the next term has a leader, which is this node again if the successor hasn't taken over. `fallback`
    /// chooses the successor if no eligible voter responds now.
    async fn transfer(&self, cause: LeaderCause, fallback: impl FnOnce() -> Option<u64>) {
        // Two successors would split the vote.
        let _transferring = self.consensus.transferring.lock().await;
        if !self.is_leader() {
            return;
        }
        // A voter may only be slow to respond. If calls to it fail, or it stops, waiting for its election is in vain.
        let is_stopping = |id| self.links.peer_table.has_announced_stop(id);
        let fallback = || fallback().filter(|id| !self.is_unreachable(*id) && !is_stopping(*id));
        let Some(successor) = self.responding_successor().await.or_else(fallback) else { return };
        let term = self.consensus.status().term;
        if let Err(error) = self.consensus.transfer_leadership(successor, cause).await {
            tracing::warn!(%error, "the leadership transfer failed");
            return;
        }
        let mut changes = self.consensus.changes();
        let transferred = async {
            while self.consensus.leader().is_none() || self.consensus.status().term == term {
                changes.next().await;
            }
        };
        // When the whole cluster is stopped, the successor may get its signal a moment later than this node.
        if timeout(TRANSFER_TIMEOUT, transferred).await.is_err() && !is_stopping(successor) {
            tracing::warn!(
                "the leadership transfer timed out; the other nodes will elect a leader"
            );
        }
    }

    /// An eligible voter that responds to a new heartbeat, and has caught up. A transfer to a node that has just died
    /// would leave the cluster without a leader until the next election.
    async fn responding_successor(&self) -> Option<u64> {
        let eligible = self.eligible_voters();
        let begun = Instant::now();
        let end = self.consensus.committed_end();
        self.consensus.trigger_heartbeat().await;
        while !eligible.is_empty() && begun.elapsed() < RESPONSE_WAIT {
            sleep(TRANSFER_CHECK_INTERVAL).await;
            let ready = &self.consensus.ready_members(begun, end) & &eligible;
            if !ready.is_empty() {
                return self.consensus.successor(|id| ready.contains(&id));
            }
        }
        None
    }

    fn is_unreachable(&self, id: u64) -> bool {
        self.links.peer_table.get(id).is_some_and(|peer| peer.outage().is_some())
    }

    fn eligible_voters(&self) -> BTreeSet<u64> {
        let voters = self.others().filter(|other| other.is_voter);
        voters.map(|voter| voter.id).filter(|id| self.is_eligible(*id)).collect()
    }

    /// Whether a node may lead: it is available, isn't stopping, has free space, and has no clock skew.
    pub(crate) fn is_eligible(&self, id: u64) -> bool {
        let gossip = self.links.peer_table.gossip(id);
        let is_available =
            gossip.is_none_or(|info| info.unavailable_reason.is_empty() && !info.is_stopping);
        is_available && self.disk_rejection(id).is_none() && !self.has_wrong_clock(id)
    }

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
