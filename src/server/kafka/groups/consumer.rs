//! The state machine of a group with the consumer protocol (KIP-848).
//!
//! A member *holds* the partitions that it may still be reading. Its *assignment* is the set that it was last sent, and
//! its *target* is the assignor's result. Members only send heartbeats, and a partition moves in these steps:
//!
//! 1. A member joins, leaves or changes its subscription, or a topic changes. The assignor computes new targets.
//! 2. The partition's holder gets an assignment without it, in the response to its next heartbeat. This *revokes* it.
//! 3. The holder stops reading the partition, commits its offset, and lists its other partitions in a heartbeat. This
//!    *acknowledges* the assignment, and *releases* the partition.
//! 4. The next heartbeat of the member whose target has the partition finds it free. The response *grants* it.
//!
//! All other partitions are read throughout. A member that blocks step 3 for its rebalance timeout is removed. Each join
//! and each release raises the group's epoch, which becomes that member's epoch, and so dates the member's commits.
//!
//! The methods do no I/O. A request only records what it says, and waits. The coordinator then runs the assignor
//! (`targets`), and calls [`ConsumerGroup::take_output`], which takes the waiting members one step further.
//!
//! Invariants
//! - A partition is granted only while nobody holds it. That goes by the topic's name, as commits and fetches do.
//! - A member's assignment doesn't change until it is acknowledged. Otherwise a list that the member has sent about an
//!   earlier assignment could pass for the acknowledgement of a later one.
//! - A reply is handed out only together with the state that it shows, which the coordinator stores first.

mod classic;
mod commits;
mod description;
mod heartbeat;
mod member;
mod stored;
mod targets;

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub(in crate::server::kafka) use self::commits::{CommitKind, HeldTopics};
pub(in crate::server::kafka) use self::description::{DescribedMember, Description};
pub(in crate::server::kafka) use self::heartbeat::Heartbeat;
use self::member::{Consumer, Holders, Subscription};
use super::assignors::{RANGE, UNIFORM};
use super::member::OVERHEAD_BYTES;
use super::state::{Reply, Room};
use crate::log::LogId;
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::request::MemberId;

/// The pause before a group whose write has failed is stored again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The id and the number of partitions of each topic, or `None` if it doesn't exist.
type KnownTopics = BTreeMap<String, Option<(LogId, i32)>>;

/// A group with the consumer protocol, which may have classic members too. `T` is the handle through which a waiting
/// request gets its reply.
#[derive(Debug)]
pub(in crate::server::kafka) struct ConsumerGroup<T> {
    pub(super) epoch: i32,
    members: BTreeMap<String, Consumer>,
    holders: Holders,
    /// The ids that were given to new classic members which haven't joined with them yet, and when each id expires.
    pending_members: BTreeMap<String, Instant>,
    /// The topics for which the targets were computed.
    topics: Arc<KnownTopics>,
    /// When the topics were last looked up. `None` if members or subscriptions have changed since then.
    planned_at: Option<Instant>,
    is_unstored: bool,
    /// When to try again, if the last write has failed.
    retry_at: Option<Instant>,
    /// The requests that wait for the targets, each with its member's id.
    waiting: Vec<(T, String, Waiting)>,
    pub(super) replies: Vec<(T, Reply)>,
}

#[derive(Debug)]
enum Waiting {
    Heartbeat {
        /// Whether the client may not know its assignment, even if it has acknowledged it.
        needs_assignment: bool,
    },
    JoinGroup,
}

impl<T> ConsumerGroup<T> {
    /// A group without members, whose first epoch will follow this one.
    fn after(epoch: i32) -> ConsumerGroup<T> {
        ConsumerGroup {
            epoch,
            members: BTreeMap::new(),
            holders: Holders::default(),
            pending_members: BTreeMap::new(),
            topics: Arc::default(),
            planned_at: None,
            is_unstored: false,
            retry_at: None,
            waiting: Vec::new(),
            replies: Vec::new(),
        }
    }

    pub(super) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// One member that asks for `range` is enough, because its joins would be wrong with another assignor.
    fn assignor(&self) -> &'static str {
        if self.members.values().any(|member| member.assignor == RANGE) { RANGE } else { UNIFORM }
    }

    fn id_of(&self, instance: Option<&str>) -> Option<&String> {
        let instance = Some(instance?);
        let mut members = self.members.iter();
        members.find(|(_, it)| it.metadata.instance.as_deref() == instance).map(|(id, _)| id)
    }

    fn find(&self, member: &MemberId) -> Result<&Consumer, ErrorCode> {
        if self.id_of(member.instance.as_deref()).is_some_and(|id| *id != member.id) {
            return Err(code::FENCED_INSTANCE_ID);
        }
        self.members.get(&member.id).ok_or(code::UNKNOWN_MEMBER_ID)
    }

    /// Returns an equal subscription of a member in place of this one, if there is one.
    fn share(&self, subscription: Arc<Subscription>) -> Arc<Subscription> {
        let mut known = self.members.values().map(|member| &member.subscription);
        known.find(|it| **it == subscription).cloned().unwrap_or(subscription)
    }

    /// Adds a member that holds nothing. It replaces the members with its id or its instance id, and inherits the target.
    fn admit(&mut self, id: &str, mut member: Consumer, room: Room) -> Result<(), Failure> {
        // The client might never learn its id, and each of its retries would leave another member behind.
        if self.retry_at.is_some() {
            return Err(code::COORDINATOR_NOT_AVAILABLE.into());
        }
        let of_instance = self.id_of(member.metadata.instance.as_deref());
        let replaced = of_instance.map_or(id, String::as_str).to_owned();
        let old_bytes = self.members.get(&replaced).map(Consumer::memory_bytes);
        room.check(old_bytes, id.len() + member.memory_bytes())?;
        if let Some(old) = self.remove(&replaced) {
            member.set_target(old.target.iter().cloned().collect());
        }
        self.remove(id);
        member.epoch = raise(&mut self.epoch);
        member.first_epoch = member.epoch;
        self.insert(id, member);
        self.note_change();
        Ok(())
    }

    fn insert(&mut self, id: &str, member: Consumer) {
        member.held.keys().for_each(|partition| self.holders.add(partition));
        self.members.insert(id.to_owned(), member);
    }

    fn remove(&mut self, id: &str) -> Option<Consumer> {
        let mut member = self.members.remove(id)?;
        member.release(&mut self.holders, |_| true);
        self.note_change();
        Some(member)
    }

    /// Notes that the members or their subscriptions have changed.
    const fn note_change(&mut self) {
        self.planned_at = None;
        self.is_unstored = true;
    }

    /// Serves LeaveGroup, with which an administrator may remove a member of either protocol, also by its instance id.
    pub(super) fn leave(&mut self, member: &MemberId) -> Result<(), ErrorCode> {
        if self.pending_members.remove(&member.id).is_some() {
            return Ok(());
        }
        let id = match self.id_of(member.instance.as_deref()) {
            Some(id) if member.id.is_empty() => id.clone(),
            _ => self.find(member).map(|_| member.id.clone())?,
        };
        self.remove(&id);
        Ok(())
    }

    /// Removes the members whose session has ended, and those that have blocked a change for too long.
    pub(super) fn expire(&mut self, now: Instant) {
        self.pending_members.retain(|_, expires_at| *expires_at > now);
        let late = self.members.iter().filter(|(_, member)| member.deadline() <= now);
        for id in Vec::from_iter(late.map(|(id, _)| id.clone())) {
            self.remove(&id);
        }
    }

    /// Returns when the group next has something to do without a request.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.members.values().map(Consumer::deadline).chain(self.retry_at).min()
    }

    /// Replies to the waiting requests. Takes the state that has to be stored, and the replies that may be sent once
    /// that state is durable.
    pub(super) fn take_output(&mut self, now: Instant) -> (Option<Vec<u8>>, Vec<(T, Reply)>) {
        self.reply_to_waiting(now);
        let mut replies = mem::take(&mut self.replies);
        self.retry_at.take_if(|at| *at <= now);
        if self.retry_at.is_some() {
            for (_, reply) in &mut replies {
                *reply = Reply::Rejected(code::COORDINATOR_NOT_AVAILABLE);
            }
            return (None, replies);
        }
        (mem::take(&mut self.is_unstored).then(|| self.encode()), replies)
    }

    fn reply_to_waiting(&mut self, now: Instant) {
        for (request, id, waiting) in mem::take(&mut self.waiting) {
            let reply = match waiting {
                Waiting::Heartbeat { needs_assignment } => {
                    self.finish_heartbeat(&id, needs_assignment, now)
                }
                Waiting::JoinGroup => self.finish_join(&id),
            };
            self.replies.push((request, reply.unwrap_or(Reply::Rejected(code::UNKNOWN_MEMBER_ID))));
        }
    }

    /// Takes back the replies whose state couldn't be stored. The state stays, and until the next attempt to store it,
    /// all replies become errors that clients retry.
    pub(super) fn fail_to_store(&mut self, replies: Vec<(T, Reply)>, now: Instant) {
        self.replies.extend(replies);
        self.is_unstored = true;
        self.retry_at = Some(now + RETRY_PAUSE);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let members = self.members.iter().map(|(id, member)| id.len() + member.memory_bytes());
        members.sum::<usize>() + 2 * OVERHEAD_BYTES * self.pending_members.len()
    }
}

/// Raises a group's epoch, and returns the new one.
fn raise(epoch: &mut i32) -> i32 {
    *epoch = epoch.checked_add(1).unwrap_or(1);
    *epoch
}
