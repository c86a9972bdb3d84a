//! Guards membership changes: the new voters must have a live quorum that has caught up.
//!
//! Both committing a change and reverting it need a quorum of the new voters. Without one, the cluster would be stuck
//! for good.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::local_member::Member;
use crate::cluster::raft::{ChangeError, ChangeLock, Changed};
use crate::wire::peers;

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
            && member.consensus.leader() == Some(member.id())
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
            if self.consensus.leader() != Some(self.id()) {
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
        while !voters.is_empty() && self.consensus.leader() == Some(self.id()) {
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
        match self.consensus.leader() {
            Some(leader) if leader == self.id() => {
                self.consensus.change_voters(lock, added, removed).await
            }
            _ => Err(ChangeError::NotLeader),
        }
    }
}

fn names<'a>(members: impl IntoIterator<Item = &'a peers::Member>) -> String {
    members.into_iter().map(|member| &member.name[..]).collect::<Vec<_>>().join(", ")
}
