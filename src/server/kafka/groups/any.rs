//! A group of either protocol. A classic group is converted when its first member with the consumer protocol joins,
//! and becomes classic again after the last one has gone.

use std::mem;

use tokio::time::Instant;

use super::consumer::{CommitKind, ConsumerGroup, Heartbeat, HeldTopics};
use super::partitions::TopicSource;
use super::state::{Group, Joiner, Phase, Reply, Room};
use crate::log::{CONSUMER, GroupProtocol, StoredGroup};
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Commit, ConsumerHeartbeat, MemberId, Membership};

/// `T` is the handle through which a waiting request gets its reply. A request whose method fails gets none.
#[derive(Debug)]
pub(in crate::server::kafka) enum AnyGroup<T> {
    Classic(Group<T>),
    Consumer(ConsumerGroup<T>),
}

/// A group as ListGroups shows it.
pub(in crate::server::kafka) struct GroupListing {
    pub(in crate::server::kafka) protocol_type: String,
    pub(in crate::server::kafka) state: &'static str,
    pub(in crate::server::kafka) group_type: &'static str,
}

/// Evaluates the same expression for either kind of group.
macro_rules! either {
    ($any:expr, $group:ident => $result:expr) => {
        match $any {
            AnyGroup::Classic($group) => $result,
            AnyGroup::Consumer($group) => $result,
        }
    };
}

impl<T> AnyGroup<T> {
    /// A group without members, whose first generation or epoch will follow this one.
    pub(super) const fn after(generation: i32) -> AnyGroup<T> {
        AnyGroup::Classic(Group::after(generation))
    }

    pub(super) fn decode(bytes: &[u8], now: Instant) -> Option<AnyGroup<T>> {
        if StoredGroup::is_converted(bytes) {
            ConsumerGroup::decode(&StoredGroup::decode(bytes)?, now).map(AnyGroup::Consumer)
        } else {
            Group::decode(bytes, now).map(AnyGroup::Classic)
        }
    }

    /// Decodes a group only to describe it. [`AnyGroup::decode`] is for a new coordinator, which starts a rebalance
    /// again and computes new targets, and so gives the group another state than it had when it was stored.
    pub(super) fn decode_as_stored(bytes: &[u8], now: Instant) -> Option<AnyGroup<T>> {
        let mut decoded = AnyGroup::decode(bytes, now)?;
        match &mut decoded {
            AnyGroup::Classic(group) => {
                if let Phase::PreparingRebalance(deadline) = group.phase {
                    group.phase = Phase::CompletingRebalance(deadline);
                }
            }
            AnyGroup::Consumer(group) => group.keep_targets(now),
        }
        Some(decoded)
    }

    pub(in crate::server::kafka) const fn as_consumer(&mut self) -> Option<&mut ConsumerGroup<T>> {
        match self {
            AnyGroup::Classic(_) => None,
            AnyGroup::Consumer(group) => Some(group),
        }
    }

    pub(super) const fn generation(&self) -> i32 {
        match self {
            AnyGroup::Classic(group) => group.generation,
            AnyGroup::Consumer(group) => group.epoch,
        }
    }

    pub(super) fn has_members(&self) -> bool {
        match self {
            AnyGroup::Classic(group) => !group.members.is_empty(),
            AnyGroup::Consumer(group) => group.has_members(),
        }
    }

    pub(super) fn listing(&self) -> GroupListing {
        match self {
            AnyGroup::Classic(group) => GroupListing {
                protocol_type: group.protocol_type.clone(),
                state: group.phase.name(),
                group_type: GroupProtocol::Classic.name(),
            },
            AnyGroup::Consumer(group) => GroupListing {
                protocol_type: CONSUMER.to_owned(),
                state: group.state(),
                group_type: GroupProtocol::Consumer.name(),
            },
        }
    }

    pub(in crate::server::kafka) fn consumer_heartbeat(
        &mut self,
        heartbeat: Heartbeat,
        source: &impl TopicSource,
        mut room: Room,
        request: T,
        now: Instant,
    ) -> Result<(), Failure> {
        match self {
            AnyGroup::Consumer(group) => group.consumer_heartbeat(heartbeat, room, request, now),
            AnyGroup::Classic(classic) if heartbeat.epoch == ConsumerHeartbeat::JOIN => {
                let mut group = ConsumerGroup::from_classic(classic, source, &mut room, now)?;
                group.consumer_heartbeat(heartbeat, room, request, now)?;
                group.replies = mem::take(&mut classic.replies);
                *self = AnyGroup::Consumer(group);
                Ok(())
            }
            AnyGroup::Classic(_) => Err(code::UNKNOWN_MEMBER_ID.into()),
        }
    }

    pub(in crate::server::kafka) fn join(
        &mut self,
        joiner: Joiner,
        room: Room,
        request: T,
        now: Instant,
    ) -> Result<(), Failure> {
        match self {
            AnyGroup::Classic(group) => {
                group.admit(&joiner, room, now)?;
                group.join(joiner, request, now);
                Ok(())
            }
            AnyGroup::Consumer(group) => group.join(joiner, room, request, now),
        }
    }

    /// Takes a SyncGroup request, and returns the protocol type and the protocol that its response names.
    pub(in crate::server::kafka) fn sync(
        &mut self,
        member: &MemberId,
        generation: i32,
        assignments: Vec<(String, Vec<u8>)>,
        room: Room,
        request: T,
        now: Instant,
    ) -> Result<(String, String), ErrorCode> {
        match self {
            AnyGroup::Classic(group) => {
                group.check_assignments(member, &assignments, room)?;
                group.sync((member, generation), assignments, request, now);
                Ok((group.protocol_type.clone(), group.protocol.clone()))
            }
            AnyGroup::Consumer(group) => {
                Ok((CONSUMER.to_owned(), group.sync(member, generation, request, now)?))
            }
        }
    }

    pub(in crate::server::kafka) fn heartbeat(
        &mut self,
        claim: &Membership,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        either!(self, group => group.heartbeat(&claim.member, claim.generation, now))
    }

    pub(in crate::server::kafka) fn leave(
        &mut self,
        member: &MemberId,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        match self {
            AnyGroup::Classic(group) => group.leave(member, now),
            AnyGroup::Consumer(group) => group.leave(member),
        }
    }

    pub(super) fn check_commit(
        &mut self,
        member: &MemberId,
        generation: i32,
        offsets: &Topics<Commit>,
        kind: CommitKind,
        now: Instant,
    ) -> Result<HeldTopics, ErrorCode> {
        let group = match self {
            AnyGroup::Classic(group) => group,
            AnyGroup::Consumer(group) => {
                return group.check_commit(member, generation, offsets, kind);
            }
        };
        match kind {
            CommitKind::Plain => group.check_commit(member, generation, now)?,
            CommitKind::Transactional => group.check_transactional_commit(member, generation)?,
        }
        Ok(HeldTopics::default())
    }

    /// Queues a reply to `request`, which is sent once the group's current state is stored.
    pub(in crate::server::kafka) fn flush(&mut self, request: T) {
        either!(self, group => group.replies.push((request, Reply::Stored)));
    }

    pub(super) fn expire(&mut self, now: Instant) {
        either!(self, group => group.expire(now));
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        either!(self, group => group.next_deadline())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        either!(self, group => group.memory_bytes())
    }

    /// Takes the state that has to be stored, and the replies that may be sent once that state is durable.
    pub(super) fn take_output(&mut self, now: Instant) -> (Option<Vec<u8>>, Vec<(T, Reply)>) {
        if let Some(classic) = self.as_consumer().and_then(|group| group.take_classic(now)) {
            *self = AnyGroup::Classic(classic);
        }
        match self {
            AnyGroup::Classic(group) => group.take_output(),
            AnyGroup::Consumer(group) => group.take_output(now),
        }
    }

    pub(super) fn store_if_empty(&mut self) {
        if let AnyGroup::Classic(group) = self {
            group.store_if_empty();
        }
    }

    pub(super) fn fail_to_store(&mut self, replies: Vec<(T, Reply)>, now: Instant) {
        either!(self, group => group.fail_to_store(replies, now));
    }
}
