//! Makes sure that the voters which a change leaves can go on.
//!
//! A change of the voters needs a majority of the new ones, and so does taking it back. If too few of them are there, the
//! cluster stands still for good.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::local_member::Member;
use crate::cluster::raft::{ChangeError, ChangeLock, Changed};
use crate::wire::peers;

/// How long the new voters may take to answer, and to get what was committed before.
const WAIT: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How long a change of the voters may be half done before the leader finishes it, whoever has begun it.
const FINISH_WAIT: Duration = Duration::from_secs(5);

/// Finishes changes of the voters whose leader has died halfway. Otherwise the loss of one more server might stop a cluster
/// that seems to have a majority. Never ends.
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
            tracing::warn!("a change of the voters is still half done: {reason}");
        }
    }
}

impl Member {
    /// Waits until a member has answered, and has what was committed before. For one that is to lead: openraft takes no
    /// transfer back, and if that one declined, nobody would lead for some seconds.
    pub(crate) async fn wait_until_caught_up(&self, id: u64, name: &str) -> Changed {
        let (begun, end) = (Instant::now(), self.consensus.committed_end());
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

    /// Why a member can't vote or lead yet.
    fn unready(&self, id: u64, name: &str) -> String {
        match self.consensus.is_responsive(id) {
            true => format!("{name} doesn't have the whole log yet: try again later"),
            false => format!("{name} doesn't answer: start it first"),
        }
    }

    /// Lets a member vote, and another one no longer, if a majority is there afterwards, the new voter included.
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
        let (begun, end) = (Instant::now(), self.consensus.committed_end());
        self.consensus.trigger_heartbeat().await;
        // Without voters, or without leading, there is a better reason to refuse.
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
                        "{quorum} of {} would have to run, but {} doesn't answer or lacks a part of the log: mend or \
                         remove that first",
                        names(&voters),
                        names(missing.iter().copied())
                    ),
                }));
            }
            sleep(CHECK_INTERVAL).await;
        }
        // A leader that has lost its majority meanwhile would write down a change that may never be finished.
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
