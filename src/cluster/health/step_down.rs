//! Makes a leader give way that still exchanges heartbeats with a quorum, but is of no use to it: its entries don't
//! arrive or don't fit, or the followers' requests don't reach it.

use std::time::Duration;

use tokio::time::Instant;

use super::voters::is_available;
use crate::cluster::member::local_member::Member;
use crate::wire::peers::{LeaderCause, NodeInfo};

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
    let gossip = others.filter_map(|id| Some(member.links.peer_table.get(*id)?.gossip?.0));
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
        let is_cut_off = |info: &&NodeInfo| {
            info.reports.iter().any(|report| report.id == leader && !report.error.is_empty())
        };
        self.gossip.iter().filter(is_cut_off).count() >= self.quorum
    }
}
