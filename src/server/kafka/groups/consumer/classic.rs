//! Classic members in a group with the consumer protocol, so that a team can change one consumer at a time.
//!
//! Such a member rebalances alone, and the coordinator plays the group's leader:
//!
//! 1. Its Heartbeat gets `REBALANCE_IN_PROGRESS` when there is something to revoke or to grant.
//! 2. Its JoinGroup lists the partitions that it still reads, which releases all others. An eager member lists none.
//!    The reply has the group's epoch as the generation.
//! 3. Its SyncGroup gets the new assignment.
//!
//! Once only classic members remain, each rejoins until all have the group's epoch. Only then does the group become
//! classic, because a classic group would reject their commits with any other generation.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use tokio::time::Instant;

use super::member::{BYTES_PER_PARTITION, Consumer, Subscription};
use super::{ConsumerGroup, Waiting, raise};
use crate::log::{CONSUMER, ClassicSubscription, NumbersByTopic, decode_assignment};
use crate::server::kafka::groups::member::{Member, MemberMetadata};
use crate::server::kafka::groups::partitions::{
    Partitions, SubscribedTopic, TopicNames, TopicSource, encode_assignment,
};
use crate::server::kafka::groups::state::{Group, Joined, Joiner, Phase, Reply, Room};
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::request::MemberId;

/// The classic assignors whose members accept any assignment. The last one is that of kafkajs.
const STANDARD_ASSIGNORS: [&str; 5] =
    ["range", "roundrobin", "sticky", "cooperative-sticky", "RoundRobinAssigner"];

const NOT_MIXABLE: &str = "members with group.protocol=consumer can share a group only with classic consumers \
    that use a range, round-robin or sticky assignor: stop the other members first, or use another group.id";

fn subscription_of<'a>(
    metadata: &'a MemberMetadata,
    assignor: &str,
) -> Option<ClassicSubscription<'a>> {
    ClassicSubscription::decode(metadata.subscription(assignor)?)
}

impl Consumer {
    /// A classic member that holds nothing. `None` if it doesn't fit into a group with the consumer protocol.
    fn classic(
        protocol_type: &str,
        assignor: &str,
        metadata: &MemberMetadata,
        now: Instant,
    ) -> Option<Consumer> {
        if protocol_type != CONSUMER || !STANDARD_ASSIGNORS.contains(&assignor) {
            return None;
        }
        let named = subscription_of(metadata, assignor)?.topics.into_iter().map(str::to_owned);
        let subscription = Subscription::new(named.collect(), String::new(), TopicNames::new());
        let member = Consumer::new(metadata.clone(), subscription.into(), now);
        Some(Consumer { assignor: assignor.to_owned(), ..member })
    }

    /// The partitions that a classic member was reading when it last joined.
    fn owned(&self) -> NumbersByTopic<'_> {
        subscription_of(&self.metadata, &self.assignor).map(|it| it.owned).unwrap_or_default()
    }
}

/// A topic that doesn't exist gets an id that no topic of its name has, so its partitions are revoked.
fn resolve(topics: &NumbersByTopic<'_>, source: &impl TopicSource) -> Partitions {
    let mut partitions = Partitions::new();
    for (name, numbers) in topics {
        let topic = SubscribedTopic::new(name, source.topic_id(name).unwrap_or_default());
        partitions.extend(numbers.iter().map(|number| topic.partition(number.cast_signed())));
    }
    partitions
}

impl<T> ConsumerGroup<T> {
    /// Converts the members of a classic group, and takes the memory that this adds from `room`.
    pub(in crate::server::kafka::groups) fn from_classic(
        classic: &Group<T>,
        source: &impl TopicSource,
        room: &mut Room,
        now: Instant,
    ) -> Result<ConsumerGroup<T>, Failure> {
        if classic.phase != Phase::Stable {
            return Err(code::COORDINATOR_LOAD_IN_PROGRESS.into());
        }

        let mut group = ConsumerGroup::after(classic.generation);
        group.pending_members = classic.pending_members.clone();
        for (id, old) in &classic.members {
            let member =
                Consumer::classic(&classic.protocol_type, &classic.protocol, &old.metadata, now);
            let mut member = member.ok_or_else(|| code::GROUP_ID_NOT_FOUND.because(NOT_MIXABLE))?;
            member.subscription = group.share(member.subscription);

            let assigned = decode_assignment(&old.assignment);
            // The member may still be revoking what it owned before this generation.
            let held = [member.owned(), assigned.clone()].concat();
            let n_held: usize = held.iter().map(|(_, numbers)| numbers.len()).sum();
            room.take(member.subscription.memory_bytes() + n_held * BYTES_PER_PARTITION)?;
            member.held = resolve(&held, source).into_iter().map(|it| (it, group.epoch)).collect();
            member.assignment = resolve(&assigned, source);
            member.set_target(member.assignment.clone());
            member.first_epoch = group.epoch;
            member.epoch = group.epoch;
            group.insert(id, member);
        }
        Ok(group)
    }

    /// Returns the classic group that takes this one's place, if it is time for that. An empty group is classic too.
    pub(in crate::server::kafka::groups) fn take_classic(
        &mut self,
        now: Instant,
    ) -> Option<Group<T>> {
        let is_ready =
            |it: &Consumer| it.is_classic() && it.has_acknowledged && it.epoch == self.epoch;
        if !self.members.values().all(is_ready) {
            return None;
        }
        // No member has a request waiting, so these are the requests of members that have gone.
        self.reply_to_waiting(now);
        let mut group = Group::after(self.epoch);
        group.protocol_type = CONSUMER.to_owned();
        group.pending_members = mem::take(&mut self.pending_members);
        group.replies = mem::take(&mut self.replies);
        let members = mem::take(&mut self.members).into_iter();
        group.members =
            members.map(|(id, it)| (id, Member::new(it.metadata, it.renewed_at))).collect();
        group.resume(now);
        Some(group)
    }

    /// Takes a JoinGroup request. It gets a reply unless it fails here.
    pub(in crate::server::kafka::groups) fn join(
        &mut self,
        joiner: Joiner,
        room: Room,
        request: T,
        now: Instant,
    ) -> Result<(), Failure> {
        let connection = joiner.connection;
        let member =
            Consumer { connection, has_acknowledged: false, ..self.check_protocols(&joiner, now)? };
        let Joiner { id, is_new, requires_known_id, metadata, .. } = joiner;

        if is_new && requires_known_id && metadata.instance.is_none() {
            room.check(None, member.memory_bytes())?;
            self.pending_members.insert(id, now + metadata.session_timeout);
            return Err(code::MEMBER_ID_REQUIRED.into());
        }

        if is_new || self.pending_members.remove(&id).is_some() {
            self.admit(&id, member, room)?;
        } else {
            let known =
                self.classic_member(&MemberId { id: id.clone(), instance: metadata.instance })?;
            known.check_connection(connection)?;
            room.check(Some(known.memory_bytes()), member.memory_bytes())?;
            known.metadata = member.metadata;
            known.assignor = member.assignor;
            known.subscribe(member.subscription);
            known.has_acknowledged = false;
            known.renewed_at = now;
            known.blocks_since = None;
            self.note_change();
        }

        self.waiting.push((request, id, Waiting::JoinGroup));
        Ok(())
    }

    /// Classic members need an assignor in common, since the group may become classic again.
    fn check_protocols(&self, joiner: &Joiner, now: Instant) -> Result<Consumer, Failure> {
        let Joiner { id, protocol_type, metadata, .. } = joiner;
        let replaced = self.id_of(metadata.instance.as_deref()).unwrap_or(id);
        let others = self.members.iter().filter(|(id, it)| *id != replaced && it.is_classic());
        let is_shared =
            |name: &&String| others.clone().all(|(_, it)| it.metadata.subscription(name).is_some());
        let mut shared = metadata.protocols.iter().map(|(name, _)| name).filter(is_shared);
        let assignor = shared.next().ok_or(code::INCONSISTENT_GROUP_PROTOCOL)?;
        let mut assignors = [assignor].into_iter().chain(shared);
        let member = assignors.find_map(|it| Consumer::classic(protocol_type, it, metadata, now));
        let member =
            member.ok_or_else(|| code::INCONSISTENT_GROUP_PROTOCOL.because(NOT_MIXABLE))?;
        Ok(Consumer { subscription: self.share(member.subscription), ..member })
    }

    /// Takes a member one step towards its target. Returns `None` if it has gone while its JoinGroup waited.
    pub(super) fn finish_join(&mut self, id: &str) -> Option<Reply> {
        let member = self.members.get_mut(id)?;
        let mut owned = BTreeMap::<String, BTreeSet<u32>>::new();
        for (topic, numbers) in member.owned() {
            owned.entry(topic.to_owned()).or_default().extend(numbers);
        }
        let released = member.release(&mut self.holders, |it| {
            !owned.get(&*it.topic.name).is_some_and(|all| all.contains(&it.number.cast_unsigned()))
        });
        member.epoch = self.epoch;
        member.advance(&mut self.holders);
        // An eager member releases everything, but what it gets straight back has had no other holder.
        if released.iter().any(|partition| !member.held.contains_key(partition)) {
            member.epoch = raise(&mut self.epoch);
        }
        member.has_acknowledged = false;
        self.is_unstored = true;
        let protocol = member.assignor.clone();
        Some(Reply::Joined(Joined { generation: member.epoch, protocol, ..Joined::default() }))
    }

    /// Takes a SyncGroup request, and returns the member's assignor. The request gets a reply unless it fails here.
    pub(in crate::server::kafka::groups) fn sync(
        &mut self,
        member: &MemberId,
        generation: i32,
        request: T,
        now: Instant,
    ) -> Result<String, ErrorCode> {
        let is_joining = self.waiting.iter().any(|(_, id, _)| *id == member.id);
        let member = self.renew_session(member, generation, now)?;
        if is_joining || generation != member.epoch {
            return Err(code::REBALANCE_IN_PROGRESS);
        }
        let is_first = !mem::replace(&mut member.has_acknowledged, true);
        let reply = Reply::Assigned(encode_assignment(&member.assignment));
        let assignor = member.assignor.clone();
        self.is_unstored |= is_first;
        self.replies.push((request, reply));
        Ok(assignor)
    }

    pub(in crate::server::kafka::groups) fn heartbeat(
        &mut self,
        member: &MemberId,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let has_to_join = self.has_to_join(self.find(member)?, generation);
        let member = self.renew_session(member, generation, now)?;
        member.blocks_since = has_to_join.then(|| member.blocks_since.unwrap_or(now));
        if has_to_join { Err(code::REBALANCE_IN_PROGRESS) } else { Ok(()) }
    }

    fn has_to_join(&self, member: &Consumer, generation: i32) -> bool {
        let has_to_revoke = member.held.len() > member.assignment.len()
            || !member.assignment.is_subset(&member.target);
        has_to_revoke
            || member.target.iter().any(|partition| self.holders.is_free(partition))
            || !member.has_acknowledged
            || generation != member.epoch
            || (generation != self.epoch && self.members.values().all(Consumer::is_classic))
    }

    fn classic_member(&mut self, member: &MemberId) -> Result<&mut Consumer, ErrorCode> {
        self.find(member)?;
        self.members.get_mut(&member.id).filter(|it| it.is_classic()).ok_or(code::UNKNOWN_MEMBER_ID)
    }

    fn renew_session(
        &mut self,
        member: &MemberId,
        generation: i32,
        now: Instant,
    ) -> Result<&mut Consumer, ErrorCode> {
        let member = self.classic_member(member)?;
        if !member.may_have_epoch(generation) {
            return Err(code::ILLEGAL_GENERATION);
        }
        member.renewed_at = now;
        Ok(member)
    }
}
