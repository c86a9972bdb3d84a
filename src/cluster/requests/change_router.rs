//! Routes membership changes and leadership transfers to the leader, and retries them through a failover.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Code;

use super::router::LEADER_WAIT;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::peers::channels::ChannelKind;
use crate::cluster::raft::{ChangeError, Changed};
use crate::wire::peers::{self, ChangeRequest, NodeInfo, change_request::Change};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Has the leader make a change, and returns once it is in effect.
///
/// # Errors
/// Why it was rejected, or that there is no leader, for the operator.
pub(crate) async fn route(
    state: &NodeState,
    member: &Member,
    change: Change,
) -> Result<(), String> {
    let deadline = Instant::now() + LEADER_WAIT;
    // The leader of the first attempt whose result is unknown.
    let mut in_doubt: Option<NodeInfo> = None;
    loop {
        // A change that may have begun gets a second wait, for its result.
        let limit = if in_doubt.is_some() { deadline + LEADER_WAIT } else { deadline };
        let Ok(leader) = timeout_at(limit, describe_leader(state, member)).await else {
            let result = if in_doubt.is_some() { "may still be made" } else { "wasn't made" };
            return Err(format!("the cluster has no leader, so the change {result}"));
        };

        let is_done =
            |now: &NodeInfo| in_doubt.as_ref().is_some_and(|then| is_done(&change, then, now));
        if is_done(&leader) {
            if has_committed_members(member, &leader).await {
                return Ok(());
            }
        } else {
            match send(member, leader.id, change.clone()).await {
                Ok(()) => return wait_for_transfer(member, &change, &leader).await,
                Err(ChangeError::Rejected(reason)) => {
                    // A new leader first finishes a change that is half done, and then rejects the retry.
                    let now = timeout(LEADER_WAIT, describe_leader(state, member));
                    let was_made = in_doubt.is_some() && now.await.is_ok_and(|now| is_done(&now));
                    if !was_made {
                        return Err(reason);
                    }
                }
                Err(ChangeError::NotLeader) => drop(in_doubt.get_or_insert(leader)),
            }
        }

        sleep(POLL_INTERVAL).await;
        if Instant::now() > deadline + LEADER_WAIT {
            return Err("no leader has committed the change yet; it may still be made".to_owned());
        }
    }
}

/// Whether the members that a leader has reported are committed. It reports a change as soon as it has appended it, and
/// the next leader could still undo that. A transfer to the leader itself does nothing, but waits for earlier changes.
async fn has_committed_members(member: &Member, leader: &NodeInfo) -> bool {
    send(member, leader.id, Change::Lead(leader.name.clone())).await.is_ok()
}

/// Waits for a leader that responds, and returns its gossip.
async fn describe_leader(state: &NodeState, member: &Member) -> NodeInfo {
    loop {
        let leader = member.consensus.wait_for_leader().await;
        let described = match leader == member.id() {
            true => Some(state.describe()),
            false => state.gossip_with(&member.address_of(leader)).await.ok(),
        };
        match described.filter(|info| info.id == leader && info.leader == leader) {
            Some(info) => return info,
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn send(member: &Member, leader: u64, change: Change) -> Changed {
    if leader == member.id() {
        return member.change(change).await;
    }
    let mut client =
        member.client(leader, ChannelKind::Clients).map_err(|_| ChangeError::NotLeader)?;
    let request = ChangeRequest { route: Some(member.links.route(leader)), change: Some(change) };
    // A leader that hangs doesn't close its connections.
    let replaced = async {
        while member.consensus.leader().is_none_or(|now| now == leader) {
            sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        changed = client.change(request) => changed.map(drop).map_err(|status| match status.code() {
            Code::FailedPrecondition | Code::InvalidArgument => status.message().into(),
            _ => ChangeError::NotLeader,
        }),
        () = replaced => Err(ChangeError::NotLeader),
    }
}

/// After a leadership transfer has begun, waits for the winner of its election.
async fn wait_for_transfer(member: &Member, change: &Change, old: &NodeInfo) -> Result<(), String> {
    let Change::Lead(wanted) = change else { return Ok(()) };
    if *wanted == old.name {
        return Ok(());
    }
    let elected = timeout(LEADER_WAIT, async {
        loop {
            let status = member.consensus.status();
            match status.leader.filter(|_| status.term > old.term) {
                Some(leader) => return member.consensus.peer(leader).unwrap_or_default().name,
                None => sleep(POLL_INTERVAL).await,
            }
        }
    });
    match elected.await {
        Ok(name) if name == *wanted || wanted.is_empty() && name != old.name => Ok(()),
        Ok(name) => Err(format!("the leadership transfer failed, and {name} leads: retry")),
        Err(_) => Err("the leadership transfer failed, and there is no leader yet".to_owned()),
    }
}

/// Whether a change that was sent to the leader `then` is in effect according to the leader `now`.
fn is_done(change: &Change, then: &NodeInfo, now: &NodeInfo) -> bool {
    let find = |name: &str, is_voter: bool| {
        let is_it = |other: &&peers::Member| other.name == name && other.is_voter == is_voter;
        then.members.iter().find(is_it).map(|found| found.id)
    };
    let member = |id: u64| now.members.iter().find(|other| other.id == id);
    match change {
        Change::Add(name) | Change::Replace(name) => {
            find(name, false).and_then(member).is_some_and(|new| new.is_voter)
        }
        Change::Remove(name) => {
            find(name, true).or_else(|| find(name, false)).is_some_and(|id| member(id).is_none())
        }
        Change::Lead(name) if name.is_empty() => now.id != then.id,
        Change::Lead(name) => now.name == *name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(members: &[(u64, &str, bool)]) -> NodeInfo {
        let member = |&(id, name, is_voter): &(u64, &str, bool)| peers::Member {
            id,
            name: name.to_owned(),
            is_voter,
            ..peers::Member::default()
        };
        NodeInfo { members: members.iter().map(member).collect(), ..NodeInfo::default() }
    }

    #[test]
    fn a_retry_does_not_touch_another_node_of_the_same_name() {
        let then = leader(&[(1, "a", true), (2, "b", true), (3, "b", false)]);
        let [remove, replace] = [Change::Remove, Change::Replace].map(|of| of("b".to_owned()));
        assert!(!is_done(&remove, &then, &then) && !is_done(&replace, &then, &then));
        assert!(is_done(&remove, &then, &leader(&[(1, "a", true), (3, "b", false)])));
        assert!(is_done(&replace, &then, &leader(&[(1, "a", true), (3, "b", true)])));
        assert!(!is_done(&Change::Remove("typo".to_owned()), &then, &then));
    }
}
