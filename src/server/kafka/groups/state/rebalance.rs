//! The transitions between the phases of a rebalance.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::{Group, Joined, Phase, Reply};
use crate::server::kafka::groups::member::Member;
use crate::wire::kafka::error_code as code;
use crate::wire::kafka::request::MemberId;

impl<T> Group<T> {
    /// Replies to all members that wait.
    fn reply_to_all(&mut self, now: Instant, reply: impl Fn(&Group<T>, &str) -> Reply) {
        let waiting = self.members.iter_mut().filter_map(|(id, member)| {
            let request = member.waiting.take()?;
            member.renew_session(now);
            Some((id.clone(), request))
        });
        for (id, request) in Vec::from_iter(waiting) {
            let reply = reply(self, &id);
            debug_assert!(
                self.unstored.is_some() || matches!(reply, Reply::Rejected(_)),
                "a restart would forget a generation or an assignment that members act on"
            );
            self.replies.push((request, reply));
        }
    }

    fn rebalance_deadline(&self, now: Instant) -> Instant {
        now + self
            .members
            .values()
            .map(|member| member.metadata.rebalance_timeout)
            .max()
            .unwrap_or_default()
    }

    /// Starts a rebalance by entering `PreparingRebalance`, unless the group is in that phase already.
    pub(super) fn rebalance(&mut self, now: Instant) {
        if !matches!(self.phase, Phase::PreparingRebalance(_)) {
            self.reply_to_all(now, |_, _| Reply::Rejected(code::REBALANCE_IN_PROGRESS));
            self.phase = Phase::PreparingRebalance(self.rebalance_deadline(now));
        }
    }

    /// Begins the next generation, if all members have joined.
    pub(super) fn finish_joining(&mut self, now: Instant) {
        let has_joined =
            |member: &Member<T>| member.waiting.is_some() && self.pending_members.is_empty();
        let have_joined = self.members.values().all(has_joined);
        if matches!(self.phase, Phase::PreparingRebalance(_)) && have_joined {
            self.begin_generation(now);
        }
    }

    /// Ends `PreparingRebalance`, and begins the next generation. Static members that haven't rejoined get partitions
    /// too, but the leader has to be a member that has rejoined. If no member has, the phase is extended.
    pub(super) fn begin_generation(&mut self, now: Instant) {
        let joined = self.members.iter().filter(|(_, member)| member.waiting.is_some());
        let leader = joined.map(|(id, _)| id).min_by_key(|id| **id != self.leader).cloned();
        if leader.is_none() && !self.members.is_empty() {
            self.phase = Phase::PreparingRebalance(self.rebalance_deadline(now));
            return;
        }
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        let Some(leader) = leader else {
            self.phase = Phase::Stable;
            self.unstored = Some(Vec::new());
            return;
        };
        self.leader = leader;
        self.protocol = self.elect_protocol();
        self.phase = Phase::CompletingRebalance(self.rebalance_deadline(now));
        self.unstored = Some(self.encode());
        self.reply_to_all(now, |group, id| Reply::Joined(group.joined(id)));
    }

    pub(super) fn joined(&self, id: &str) -> Joined {
        let members = self.members.iter().filter(|_| id == self.leader).map(
            |(id, Member { metadata, .. })| {
                let subscription =
                    metadata.subscription(&self.protocol).unwrap_or_default().to_vec();
                (MemberId { id: id.clone(), instance: metadata.instance.clone() }, subscription)
            },
        );
        let protocol = self.protocol.clone();
        let leader = self.leader.clone();
        Joined {
            generation: self.generation,
            protocol,
            leader,
            members: members.collect(),
            skips_assignment: false,
        }
    }

    pub(super) fn finish_syncing(&mut self, assignments: Vec<(String, Vec<u8>)>, now: Instant) {
        let mut assignments = BTreeMap::from_iter(assignments);
        for (id, member) in &mut self.members {
            member.assignment = assignments.remove(id).unwrap_or_default();
        }
        self.phase = Phase::Stable;
        self.unstored = Some(self.encode());
        self.reply_to_all(now, |group, id| Reply::Assigned(group.members[id].assignment.clone()));
    }
}
