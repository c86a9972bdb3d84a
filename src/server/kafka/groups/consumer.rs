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
//! The methods do no I/O. A request only records what it says, and waits. The coordinator then runs the assignor,
//! and calls [`ConsumerGroup::take_output`], which takes the waiting members one step further.
//!
//! Invariants
//! - A partition is granted only while nobody holds it. That goes by the topic's name, as commits and fetches do.
//! - A member's assignment doesn't change until it is acknowledged. Otherwise a list that the member has sent about an
//!   earlier assignment could pass for the acknowledgement of a later one.
//! - A reply is handed out only together with the state that it shows, which the coordinator stores first.

mod classic;
mod heartbeat;
mod member;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use self::member::{Consumer, Holders, Subscription};
use super::assignors::{RANGE, Subscriber, UNIFORM, assign};
use super::member::{MemberMetadata, OVERHEAD_BYTES};
use super::partitions::{
    Partitions, SubscribedTopic, TopicNames, TopicSource, by_topic, encode_assignment,
    encode_subscription,
};
use super::state::{Reply, Room};
use crate::log::{CONSUMER, LogId, StoredConsumer, StoredGroup, StoredMember};
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Commit, ConsumerHeartbeat, MemberId};
use crate::wire::kafka::writer::Writer;

pub(in crate::server::kafka) use self::heartbeat::Heartbeat;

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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::kafka) enum CommitKind {
    Plain,
    Transactional,
}

/// The topics in which a committing member holds partitions, by name.
#[derive(Debug, Default)]
pub(in crate::server::kafka) struct HeldTopics(BTreeMap<Arc<str>, Arc<SubscribedTopic>>);

impl HeldTopics {
    /// Rejects offsets that belong to an earlier topic of this name. They would skip records of the present one.
    pub(in crate::server::kafka) fn check(
        &self,
        name: &str,
        source: &impl TopicSource,
    ) -> Result<(), Failure> {
        if self.0.get(name).is_some_and(|held| source.topic_id(name) != Some(held.id)) {
            return Err(code::UNKNOWN_TOPIC_OR_PARTITION
                .because("the topic that the member was reading has been deleted"));
        }
        Ok(())
    }
}

/// Decides which offsets a member may commit.
///
/// A member's epoch rises while it goes on reading, so a commit may carry an older one. It is accepted for a partition
/// that the member has held without a break since that epoch, as in KIP-1251.
impl<T> ConsumerGroup<T> {
    /// Checks that a member may commit all of these offsets.
    pub(super) fn check_commit(
        &self,
        member: &MemberId,
        epoch: i32,
        offsets: &Topics<Commit>,
        kind: CommitKind,
    ) -> Result<HeldTopics, ErrorCode> {
        let is_transactional = kind == CommitKind::Transactional;
        // As in a classic group, a transaction needn't name a member.
        if epoch < 0
            && (!self.has_members() || (is_transactional && *member == MemberId::default()))
        {
            return Ok(HeldTopics::default());
        }

        let member = self.find(member)?;
        let topics = by_topic(member.held.keys()).into_iter();
        let held =
            BTreeMap::from_iter(topics.map(|(it, _)| (Arc::clone(&it.name), Arc::clone(it))));
        let may_commit = |name: &str, number: i32| {
            match held.get(name).and_then(|topic| member.held.get(&topic.partition(number))) {
                Some(granted_at) => *granted_at <= epoch,
                // A transaction that has outlasted a revocation has records which the next holder processes too.
                None if is_transactional && self.is_subscribed(name) => false,
                None => epoch == member.epoch,
            }
        };

        let mut offsets = offsets.iter();
        if member.may_have_epoch(epoch)
            && offsets.all(|(name, commits)| commits.iter().all(|it| may_commit(name, it.index)))
        {
            Ok(HeldTopics(held))
        } else if is_transactional || member.is_classic() {
            Err(code::ILLEGAL_GENERATION)
        } else {
            Err(code::STALE_MEMBER_EPOCH)
        }
    }

    /// Whether any member subscribes to a topic.
    fn is_subscribed(&self, topic: &str) -> bool {
        self.members.values().any(|member| member.subscribes_to(topic))
    }
}

/// The shortest time between two searches for topics that were created, deleted or given more partitions.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(500);

/// All that the assignor needs to know of a group.
pub(super) struct AssignmentPlan {
    assignor: &'static str,
    members: Vec<Subscriber>,
    /// The topics for which the current targets are right. `None` if the members have changed.
    planned_for: Option<Arc<KnownTopics>>,
}

pub(super) struct Targets {
    topics: KnownTopics,
    of_members: Vec<(String, Partitions)>,
}

impl AssignmentPlan {
    /// Returns `None` if the current targets are still right.
    pub(super) fn run(self, source: &impl TopicSource) -> Option<Targets> {
        let subscribed = self.members.iter().flat_map(|it| it.topics.iter().map(String::as_str));
        let mut topics = KnownTopics::new();
        for name in subscribed {
            if !topics.contains_key(name) {
                let found = source.topic_id(name).map(|id| (id, source.n_partitions(name)));
                topics.insert(name.to_owned(), found);
            }
        }
        if self.planned_for.as_deref() == Some(&topics) {
            return None;
        }
        let sizes = topics.iter().filter_map(|(name, found)| {
            found.map(|(id, n_partitions)| (SubscribedTopic::new(name, id), n_partitions))
        });
        let targets = assign(self.assignor, &self.members, &sizes.collect());
        let ids = self.members.into_iter().map(|member| member.id);
        Some(Targets { topics, of_members: ids.zip(targets).collect() })
    }
}

/// Computes the members' targets. That may take long, so it works on a copy, while the group isn't locked.
impl<T> ConsumerGroup<T> {
    /// Returns a plan to run, if the targets may be out of date.
    pub(super) fn plan(&mut self, now: Instant) -> Option<AssignmentPlan> {
        if self.planned_at.is_some_and(|at| now < at + LOOKUP_INTERVAL) {
            return None;
        }
        let members = self.members.iter().map(|(id, member)| Subscriber {
            id: id.clone(),
            instance: member.metadata.instance.clone(),
            topics: Arc::clone(&member.subscription.topics),
            previous: Arc::clone(&member.target),
        });
        Some(AssignmentPlan {
            assignor: self.assignor(),
            members: members.collect(),
            planned_for: self.planned_at.replace(now).map(|_| Arc::clone(&self.topics)),
        })
    }

    /// Takes the members' present targets for up to date, without running a plan.
    pub(super) const fn keep_targets(&mut self, now: Instant) {
        self.planned_at = Some(now);
    }

    /// Adopts the result of a plan. If the group has changed meanwhile, the next plan corrects it.
    pub(super) fn set_targets(&mut self, targets: Targets) {
        self.topics = Arc::new(targets.topics);
        for (id, target) in targets.of_members {
            let Some(member) = self.members.get_mut(&id) else { continue };
            // A member that has stopped reads nothing, so nobody has to wait for it.
            if member.has_left {
                let released = member.release(&mut self.holders, |it| !target.contains(it));
                self.is_unstored |= !released.is_empty();
            }
            member.set_target(target);
        }
    }
}

pub(in crate::server::kafka) struct Description {
    pub(in crate::server::kafka) state: &'static str,
    pub(in crate::server::kafka) epoch: i32,
    pub(in crate::server::kafka) assignor: &'static str,
    pub(in crate::server::kafka) members: Vec<DescribedMember>,
}

pub(in crate::server::kafka) struct DescribedMember {
    pub(in crate::server::kafka) id: String,
    pub(in crate::server::kafka) instance: Option<String>,
    pub(in crate::server::kafka) client_id: String,
    pub(in crate::server::kafka) host: String,
    pub(in crate::server::kafka) is_classic: bool,
    pub(in crate::server::kafka) epoch: i32,
    pub(in crate::server::kafka) named: TopicNames,
    pub(in crate::server::kafka) pattern: String,
    pub(in crate::server::kafka) assignment: Partitions,
    pub(in crate::server::kafka) target: Partitions,
}

impl Description {
    pub(in crate::server::kafka) fn retain_topics(&mut self, is_visible: impl Fn(&str) -> bool) {
        for member in &mut self.members {
            member.named.retain(|name| is_visible(name));
            member.assignment.retain(|partition| is_visible(&partition.topic.name));
            member.target.retain(|partition| is_visible(&partition.topic.name));
        }
    }
}

/// A copy of a group for administrators, from which a caller's forbidden topics can be removed without a lock.
impl<T> ConsumerGroup<T> {
    /// Kafka's name for the group's state.
    pub(super) fn state(&self) -> &'static str {
        let is_stable =
            self.planned_at.is_some() && self.members.values().all(|it| it.has_target());
        if is_stable { "Stable" } else { "Reconciling" }
    }

    pub(in crate::server::kafka) fn describe(&self) -> Description {
        let members = self.members.iter().map(|(id, member)| DescribedMember {
            id: id.clone(),
            instance: member.metadata.instance.clone(),
            client_id: member.metadata.client_id.clone(),
            host: member.metadata.host.clone(),
            is_classic: member.is_classic(),
            epoch: if member.has_left { ConsumerHeartbeat::RESTART } else { member.epoch },
            named: TopicNames::clone(&member.subscription.named),
            pattern: member.subscription.pattern.clone(),
            assignment: member.assignment.clone(),
            target: Partitions::clone(&member.target),
        });
        Description {
            state: self.state(),
            epoch: self.epoch,
            assignor: self.assignor(),
            members: members.collect(),
        }
    }
}

/// Stores a group as a stable classic group without a leader, followed by an extension. All code that only needs the
/// members and their topics thus reads both kinds alike. `docs/internals/format-catalog.md` specifies the bytes.
impl<T> ConsumerGroup<T> {
    fn encode(&self) -> Vec<u8> {
        let assignor = self.assignor();
        let mut out = Writer::bare();
        out.i8(StoredGroup::STABLE).i32(self.epoch).string(CONSUMER).string(assignor).string("");
        out.array(&self.members, |out, (id, member)| {
            let mut metadata = member.metadata.clone();
            if !member.is_classic() {
                let subscription = encode_subscription(&member.subscription.topics);
                metadata.protocols.push((assignor.to_owned(), subscription));
            }
            metadata.encode(out.string(id)).bytes(&encode_assignment(&member.assignment))
        });
        out.i8(StoredConsumer::VERSION);
        self.members.values().for_each(|member| member.encode_extension(&mut out));
        out.bytes
    }

    /// Restores a stored group. All its members begin a new session, and their assignments are their first targets.
    pub(super) fn decode(stored: &StoredGroup<'_>, now: Instant) -> Option<ConsumerGroup<T>> {
        let mut group = ConsumerGroup::after(stored.generation);
        for (member, extension) in stored.members.iter().zip(stored.consumers()?) {
            let mut decoded = Consumer::decode(stored, member, extension, now);
            decoded.subscription = group.share(decoded.subscription);
            group.insert(member.id, decoded);
        }
        Some(group)
    }
}

impl Consumer {
    fn encode_extension(&self, out: &mut Writer) {
        out.bool(self.is_classic()).bool(self.has_acknowledged).bool(self.has_left);
        out.i32(self.first_epoch).i32(self.epoch).string(&self.assignor);
        out.string(&self.subscription.pattern);
        out.values(&*self.subscription.named, |out, name| out.string(name));
        out.array(by_topic(self.held.keys()), |out, (topic, numbers)| {
            out.string(&topic.name).i64(topic.id.0.cast_signed());
            out.array(numbers, |out, it| out.i32(it).i32(self.held[&topic.partition(it)]))
        });
    }

    fn decode<'a>(
        group: &StoredGroup<'a>,
        stored: &StoredMember<'a>,
        extension: StoredConsumer<'_>,
        now: Instant,
    ) -> Consumer {
        let names = |names: Vec<&str>| TopicNames::from_iter(names.into_iter().map(str::to_owned));
        let mut metadata = MemberMetadata::of(stored);
        let mut topics = TopicNames::new();
        if !extension.is_classic {
            metadata.protocols.clear();
            topics = names(group.subscribed(stored));
        }
        let subscription =
            Subscription::new(names(extension.named), extension.pattern.to_owned(), topics);

        let mut held = BTreeMap::new();
        for stored in extension.held {
            let topic = SubscribedTopic::new(stored.name, stored.id);
            held.extend(
                stored.grants.iter().map(|&(number, epoch)| (topic.partition(number), epoch)),
            );
        }

        let mut assigned = BTreeSet::new();
        for (topic, numbers) in group.assignment(stored) {
            assigned.extend(numbers.into_iter().map(|number| (topic, number.cast_signed())));
        }
        let assignment = held.keys().filter(|it| assigned.contains(&(&*it.topic.name, it.number)));

        let mut member = Consumer {
            assignor: extension.assignor.to_owned(),
            first_epoch: extension.first_epoch,
            epoch: extension.epoch,
            assignment: assignment.cloned().collect(),
            has_acknowledged: extension.has_acknowledged,
            has_left: extension.has_left,
            ..Consumer::new(metadata, subscription.into(), now)
        };
        member.held = held;
        member.set_target(member.assignment.clone());
        member
    }
}
