//! The state machine of a group with the classic protocol.
//!
//! A rebalance divides the partitions among the members. In this module, "leader" means the member that computes the
//! assignments, and not the leader of the cluster. A rebalance has these steps:
//!
//! 1. A member joins, leaves or changes its subscription, or its session expires. The group enters the first phase,
//!    `PreparingRebalance`. The other members learn of it from `REBALANCE_IN_PROGRESS` in their next heartbeat.
//! 2. Every member sends JoinGroup, and these requests wait. The phase ends when all members have joined, or at the
//!    rebalance timeout, which removes the dynamic members that haven't.
//! 3. The group increments its generation, chooses a leader and an assignor, and enters the second phase,
//!    `CompletingRebalance`. All JoinGroup requests get their replies, and the leader's has every subscription.
//! 4. Every member sends SyncGroup, and these requests wait for the leader's, which carries the assignments. If that
//!    doesn't come within the rebalance timeout, the rebalance starts again.
//! 5. The group becomes `Stable`, and each SyncGroup request gets its member's assignment.
//!
//! A static member is one with a `group.instance.id`, and all others are dynamic. When a static member of a stable
//! group is restarted, it takes over its old assignment without a rebalance.
//!
//! The methods do no I/O. They collect replies and the state to store, which the coordinator fetches with
//! [`Group::take_output`].
//!
//! Invariants
//! - Each request that waits gets exactly one reply, at the latest after the rebalance timeout.
//! - Only a member of the current generation may commit, and not during `CompletingRebalance`, when it doesn't have its
//!   assignment yet. While a group has no members, a client may commit from outside.
//! - A static member stays until its session ends, even if it misses a rebalance.
//! - A generation or an assignment is handed out only after [`Group::take_output`] has asked to store it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use tokio::time::Instant;

use super::member::{Member, MemberMetadata, OVERHEAD_BYTES};
use super::partitions::Partitions;
use crate::log::StoredGroup;
use crate::wire::kafka::error_code::{self as code, ErrorCode};
use crate::wire::kafka::request::MemberId;
use crate::wire::kafka::writer::Writer;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::kafka) enum Phase {
    /// No rebalance is in progress. A group without members is stable, too.
    Stable,
    /// Members are rejoining. Dynamic members that haven't rejoined by this deadline are removed.
    PreparingRebalance(Instant),
    CompletingRebalance(Instant),
}

impl Phase {
    /// Kafka's name for the state of a group that has members.
    pub(in crate::server::kafka) const fn name(self) -> &'static str {
        match self {
            Phase::Stable => "Stable",
            Phase::PreparingRebalance(_) => "PreparingRebalance",
            Phase::CompletingRebalance(_) => "CompletingRebalance",
        }
    }
}

/// The response to a request that has waited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server::kafka) enum Reply {
    Joined(Joined),
    Assigned(Vec<u8>),
    Progress(HeartbeatProgress),
    /// All earlier changes of the group are stored.
    Stored,
    Rejected(ErrorCode),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::kafka) struct Joined {
    pub(in crate::server::kafka) generation: i32,
    pub(in crate::server::kafka) protocol: String,
    pub(in crate::server::kafka) leader: String,
    /// Only for the leader: all members with their subscriptions.
    pub(in crate::server::kafka) members: Vec<(MemberId, Vec<u8>)>,
    /// True if the leader is a static member that was restarted. It then computes no assignments, because the current
    /// ones stay.
    pub(in crate::server::kafka) skips_assignment: bool,
}

/// The response to a heartbeat of the consumer protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server::kafka) struct HeartbeatProgress {
    pub(in crate::server::kafka) epoch: i32,
    /// `None` if the member knows its assignment.
    pub(in crate::server::kafka) assignment: Option<Partitions>,
    /// False if the assignment is about to change, so that the next heartbeat should come soon.
    pub(in crate::server::kafka) has_target: bool,
    /// A topic that the member has just left out of its acknowledgement, although it holds partitions of it.
    pub(in crate::server::kafka) missed_topic: Option<String>,
}

/// A JoinGroup request.
#[derive(Clone, Debug)]
pub(in crate::server::kafka) struct Joiner {
    pub(in crate::server::kafka) id: String,
    /// The number of the request's connection. A newer connection has a higher one.
    pub(in crate::server::kafka) connection: u64,
    /// True if the request had no member id, so that `id` was generated for it.
    pub(in crate::server::kafka) is_new: bool,
    /// True if a new member is first only told its id, and has to repeat the request with that id. A client that
    /// retries after a lost response then doesn't join twice.
    pub(in crate::server::kafka) requires_known_id: bool,
    /// Whether the client understands [`Joined::skips_assignment`].
    pub(in crate::server::kafka) can_skip_assignment: bool,
    pub(in crate::server::kafka) protocol_type: String,
    pub(in crate::server::kafka) metadata: MemberMetadata,
}

/// One consumer group. `T` is the handle through which a waiting request gets its reply.
#[derive(Debug)]
pub(in crate::server::kafka) struct Group<T> {
    pub(super) generation: i32,
    pub(in crate::server::kafka) protocol_type: String,
    pub(in crate::server::kafka) protocol: String,
    pub(super) leader: String,
    pub(in crate::server::kafka) phase: Phase,
    pub(in crate::server::kafka) members: BTreeMap<String, Member<T>>,
    /// The ids that were given to new members which haven't joined with them yet, and when each id expires.
    pub(super) pending_members: BTreeMap<String, Instant>,
    /// The encoded state that has to be stored next. It is empty if the group has no members any more.
    unstored: Option<Vec<u8>>,
    pub(super) replies: Vec<(T, Reply)>,
}

impl<T> Group<T> {
    /// A group without members, whose first generation will follow this one.
    pub(super) const fn after(generation: i32) -> Group<T> {
        Group {
            generation,
            protocol_type: String::new(),
            protocol: String::new(),
            leader: String::new(),
            phase: Phase::Stable,
            members: BTreeMap::new(),
            pending_members: BTreeMap::new(),
            unstored: None,
            replies: Vec::new(),
        }
    }

    pub(in crate::server::kafka) fn join(&mut self, joiner: Joiner, request: T, now: Instant) {
        let Joiner {
            id,
            is_new,
            requires_known_id,
            can_skip_assignment,
            protocol_type,
            metadata,
            ..
        } = joiner;
        let instance = if is_new { metadata.instance.as_deref() } else { None };
        let replaced = instance.and_then(|it| self.id_of(it)).cloned();

        let known = MemberId { id: id.clone(), instance: metadata.instance.clone() };
        let checked = if is_new || self.pending_members.contains_key(&id) {
            Ok(())
        } else {
            self.check_member(&known)
        };
        let checked = checked.and_then(|()| {
            self.check_protocols(replaced.as_ref().unwrap_or(&id), &protocol_type, &metadata)
        });
        if let Err(error) = checked {
            return self.replies.push((request, Reply::Rejected(error)));
        }
        if is_new && requires_known_id && metadata.instance.is_none() {
            self.pending_members.insert(id, now + metadata.session_timeout);
            return self.replies.push((request, Reply::Rejected(code::MEMBER_ID_REQUIRED)));
        }

        self.pending_members.remove(&id);
        self.protocol_type = protocol_type;
        let error =
            if replaced.is_some() { code::FENCED_INSTANCE_ID } else { code::REBALANCE_IN_PROGRESS };
        let old = self.remove(replaced.as_ref().unwrap_or(&id), error);

        let keeps_generation = old.as_ref().is_some_and(|old| match self.phase {
            Phase::Stable if replaced.is_some() => metadata.subscription(&self.protocol).is_some(),
            // When the leader joins again, it wants the partitions to be reassigned, so that starts a rebalance.
            Phase::Stable => old.metadata.protocols == metadata.protocols && id != self.leader,
            Phase::CompletingRebalance(_) => {
                old.metadata.protocols == metadata.protocols && replaced.is_none()
            }
            Phase::PreparingRebalance(_) => false,
        });
        let assignment = old.map(|old| old.assignment).unwrap_or_default();
        self.members.insert(id.clone(), Member { assignment, ..Member::new(metadata, now) });

        // A restarted member may prefer another assignor, which takes effect only in a rebalance.
        if keeps_generation && (replaced.is_none() || self.elect_protocol() == self.protocol) {
            // If a restarted static leader doesn't know `skips_assignment`, the reply names its old id as the leader,
            // so that it computes no assignments. The drawback is that no member then watches for new partitions.
            let mut joined = self.joined(&id);
            if let Some(replaced) = replaced {
                if self.leader == replaced {
                    self.leader = id;
                    if can_skip_assignment {
                        joined = Joined { skips_assignment: true, ..self.joined(&self.leader) };
                    }
                }
                self.unstored = Some(self.encode());
            }
            return self.replies.push((request, Reply::Joined(joined)));
        }

        self.rebalance(now);
        self.members.entry(id).and_modify(|member| member.waiting = Some(request));
        self.finish_joining(now);
    }

    pub(in crate::server::kafka) fn sync(
        &mut self,
        (member, generation): (&MemberId, i32),
        assignments: Vec<(String, Vec<u8>)>,
        request: T,
        now: Instant,
    ) {
        let reply =
            match (self.heartbeat(member, generation, now), self.members.get_mut(&member.id)) {
                (Ok(()), Some(own)) if self.phase == Phase::Stable => {
                    Reply::Assigned(own.assignment.clone())
                }
                (Ok(()), Some(own)) => {
                    let earlier = own.waiting.replace(request);
                    self.replies.extend(
                        earlier.map(|it| (it, Reply::Rejected(code::REBALANCE_IN_PROGRESS))),
                    );
                    if member.id == self.leader {
                        self.finish_syncing(assignments, now);
                    }
                    return;
                }
                (checked, _) => Reply::Rejected(checked.err().unwrap_or(code::UNKNOWN_MEMBER_ID)),
            };
        self.replies.push((request, reply));
    }

    pub(super) fn heartbeat(
        &mut self,
        member: &MemberId,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.renew_session(member, generation, now)?;
        if matches!(self.phase, Phase::PreparingRebalance(_)) {
            Err(code::REBALANCE_IN_PROGRESS)
        } else {
            Ok(())
        }
    }

    /// Checks that this member may commit offsets. A client that isn't a member may commit while the group is empty.
    pub(in crate::server::kafka) fn check_commit(
        &mut self,
        member: &MemberId,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        self.renew_session(member, generation, now)?;
        if matches!(self.phase, Phase::CompletingRebalance(_)) {
            Err(code::REBALANCE_IN_PROGRESS)
        } else {
            Ok(())
        }
    }

    /// Checks the member that a transaction names for its offsets. Old clients and those that assign partitions
    /// themselves name none. A rebalance is no error, because Java's producer would take it for a fatal one.
    pub(in crate::server::kafka) fn check_transactional_commit(
        &self,
        member: &MemberId,
        generation: i32,
    ) -> Result<(), ErrorCode> {
        if generation < 0 && (self.members.is_empty() || *member == MemberId::default()) {
            return Ok(());
        }
        self.check_generation(member, generation)
    }

    /// Removes a member, and starts a rebalance. An administrator may name a static member by its instance id alone.
    pub(in crate::server::kafka) fn leave(
        &mut self,
        member: &MemberId,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        if self.pending_members.remove(&member.id).is_none() {
            let instance = if member.id.is_empty() { member.instance.as_deref() } else { None };
            let of_instance = instance.and_then(|it| self.id_of(it));
            let member =
                MemberId { id: of_instance.unwrap_or(&member.id).clone(), ..member.clone() };
            self.check_member(&member)?;
            self.remove(&member.id, code::UNKNOWN_MEMBER_ID);
            self.rebalance(now);
        }
        self.finish_joining(now);
        Ok(())
    }

    /// Goes on with the members that a group of the consumer protocol has left behind. They need a leader again.
    pub(super) fn resume(&mut self, now: Instant) {
        if self.members.is_empty() {
            return self.store_if_empty();
        }
        self.protocol = self.elect_protocol();
        self.rebalance(now);
        self.unstored = Some(self.encode());
    }

    /// Removes the members whose session has ended, and the dynamic ones that hold up a rebalance for too long.
    pub(super) fn expire(&mut self, now: Instant) {
        let is_late = matches!(self.phase, Phase::PreparingRebalance(end) | Phase::CompletingRebalance(end) if end <= now);
        self.pending_members.retain(|_, expires_at| *expires_at > now && !is_late);
        let n_members = self.members.len();
        self.members.retain(|_, member| {
            let is_static = member.metadata.instance.is_some();
            member.waiting.is_some() || (member.expires_at > now && (is_static || !is_late))
        });
        if is_late && matches!(self.phase, Phase::PreparingRebalance(_)) {
            return self.begin_generation(now);
        }
        if is_late || self.members.len() < n_members {
            self.rebalance(now);
        }
        self.finish_joining(now);
    }

    /// Returns when [`Group::expire`] has to be called next, or `None` if the group has nothing left that can expire.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let silent = self.members.values().filter(|member| member.waiting.is_none());
        let sessions = silent.map(|member| member.expires_at);
        let of_phase = match self.phase {
            Phase::PreparingRebalance(end) | Phase::CompletingRebalance(end) => Some(end),
            Phase::Stable => None,
        };
        sessions.chain(self.pending_members.values().copied()).chain(of_phase).min()
    }

    /// Takes the state that has to be stored, and the replies that may be sent once that state is durable.
    pub(super) fn take_output(&mut self) -> (Option<Vec<u8>>, Vec<(T, Reply)>) {
        debug_assert!(
            self.phase != Phase::Stable || self.members.values().all(|it| it.waiting.is_none()),
            "a member would wait forever, and nobody would read its partitions"
        );
        (self.unstored.take(), mem::take(&mut self.replies))
    }

    /// Asks for the group to be stored if it has no members. A group with members is stored with its next generation.
    pub(super) fn store_if_empty(&mut self) {
        if self.members.is_empty() {
            self.unstored = Some(Vec::new());
        }
    }

    /// Turns all unsent replies into errors, because the state that they report couldn't be stored. All members have to
    /// join again.
    pub(super) fn fail_to_store(&mut self, replies: Vec<(T, Reply)>, now: Instant) {
        self.replies.extend(replies);
        for (_, reply) in &mut self.replies {
            *reply = Reply::Rejected(code::COORDINATOR_NOT_AVAILABLE);
        }
        if !self.members.is_empty() {
            self.rebalance(now);
        }
    }

    pub(in crate::server::kafka) fn memory_bytes(&self) -> usize {
        let members =
            self.members.values().map(|it| it.metadata.memory_bytes() + it.assignment.len());
        let pending_bytes = 2 * OVERHEAD_BYTES * self.pending_members.len();
        members.sum::<usize>() + pending_bytes + self.protocol_type.len()
    }

    /// The id of the static member with this instance id.
    fn id_of(&self, instance: &str) -> Option<&String> {
        let mut members = self.members.iter();
        members.find(|(_, it)| it.metadata.instance.as_deref() == Some(instance)).map(|(id, _)| id)
    }

    fn check_member(&self, member: &MemberId) -> Result<(), ErrorCode> {
        match member.instance.as_deref().map(|instance| self.id_of(instance)) {
            Some(Some(id)) if *id != member.id => Err(code::FENCED_INSTANCE_ID),
            Some(None) => Err(code::UNKNOWN_MEMBER_ID),
            _ if self.members.contains_key(&member.id) => Ok(()),
            _ => Err(code::UNKNOWN_MEMBER_ID),
        }
    }

    fn check_generation(&self, member: &MemberId, generation: i32) -> Result<(), ErrorCode> {
        self.check_member(member)?;
        if generation != self.generation {
            return Err(code::ILLEGAL_GENERATION);
        }
        Ok(())
    }

    fn renew_session(
        &mut self,
        member: &MemberId,
        generation: i32,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        self.check_generation(member, generation)?;
        self.members.get_mut(&member.id).into_iter().for_each(|member| member.renew_session(now));
        Ok(())
    }

    /// Removes a member. If the member has a request waiting, that request is rejected with `error`.
    fn remove(&mut self, id: &str, error: ErrorCode) -> Option<Member<T>> {
        let mut member = self.members.remove(id)?;
        self.replies.extend(member.waiting.take().map(|request| (request, Reply::Rejected(error))));
        Some(member)
    }
}

/// The transitions between the phases of a rebalance.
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
        let timeouts = self.members.values().map(|member| member.metadata.rebalance_timeout);
        now + timeouts.max().unwrap_or_default()
    }

    /// Starts a rebalance by entering `PreparingRebalance`, unless the group is in that phase already.
    fn rebalance(&mut self, now: Instant) {
        if !matches!(self.phase, Phase::PreparingRebalance(_)) {
            self.reply_to_all(now, |_, _| Reply::Rejected(code::REBALANCE_IN_PROGRESS));
            self.phase = Phase::PreparingRebalance(self.rebalance_deadline(now));
        }
    }

    /// Begins the next generation, if all members have joined.
    fn finish_joining(&mut self, now: Instant) {
        let has_joined =
            |member: &Member<T>| member.waiting.is_some() && self.pending_members.is_empty();
        let have_joined = self.members.values().all(has_joined);
        if matches!(self.phase, Phase::PreparingRebalance(_)) && have_joined {
            self.begin_generation(now);
        }
    }

    /// Ends `PreparingRebalance`, and begins the next generation. Static members that haven't rejoined get partitions
    /// too, but the leader has to be a member that has rejoined. If no member has, the phase is extended.
    fn begin_generation(&mut self, now: Instant) {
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

    fn joined(&self, id: &str) -> Joined {
        let listed = |(id, Member { metadata, .. }): (&String, &Member<T>)| {
            let subscription = metadata.subscription(&self.protocol).unwrap_or_default().to_vec();
            (MemberId { id: id.clone(), instance: metadata.instance.clone() }, subscription)
        };
        let is_leader = id == self.leader;
        Joined {
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            members: if is_leader { self.members.iter().map(listed).collect() } else { Vec::new() },
            skips_assignment: false,
        }
    }

    fn finish_syncing(&mut self, assignments: Vec<(String, Vec<u8>)>, now: Instant) {
        let mut assignments = BTreeMap::from_iter(assignments);
        for (id, member) in &mut self.members {
            member.assignment = assignments.remove(id).unwrap_or_default();
        }
        self.phase = Phase::Stable;
        self.unstored = Some(self.encode());
        self.reply_to_all(now, |group, id| Reply::Assigned(group.members[id].assignment.clone()));
    }
}

/// Chooses the protocol of a group. For consumers, a protocol is an assignor, such as `range`.
impl<T> Group<T> {
    /// Checks that a joining member has the group's protocol type, and a protocol that all other members support.
    fn check_protocols(
        &self,
        id: &str,
        protocol_type: &str,
        metadata: &MemberMetadata,
    ) -> Result<(), ErrorCode> {
        let others =
            || self.members.iter().filter(|(other, _)| *other != id).map(|(_, member)| member);
        let is_shared =
            |name: &str| others().all(|other| other.metadata.subscription(name).is_some());
        let is_consistent = !protocol_type.is_empty()
            && (others().next().is_none() || protocol_type == self.protocol_type)
            && metadata.protocols.iter().any(|(name, _)| is_shared(name));
        if is_consistent { Ok(()) } else { Err(code::INCONSISTENT_GROUP_PROTOCOL) }
    }

    /// Returns the protocol with the most votes. Each member votes for the first of its protocols that all support.
    fn elect_protocol(&self) -> String {
        let profiles = || self.members.values().map(|member| &member.metadata);
        let is_shared = |name: &&String| profiles().all(|it| it.subscription(name).is_some());
        let of_first = profiles().take(1).flat_map(|first| &first.protocols);
        let shared = BTreeSet::from_iter(of_first.map(|(name, _)| name).filter(is_shared));

        let mut votes: BTreeMap<&String, usize> = BTreeMap::new();
        for metadata in profiles() {
            if let Some((name, _)) = metadata.protocols.iter().find(|it| shared.contains(&it.0)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let winner = votes.into_iter().max_by_key(|(_, n_votes)| *n_votes);
        winner.map(|(name, _)| name.clone()).unwrap_or_default()
    }
}

/// The bytes by which a group may grow.
#[derive(Clone, Copy, Debug)]
pub(in crate::server::kafka) struct Room {
    pub(super) for_newcomers: usize,
    /// The room for existing members: for their assignments, and for subscriptions that have become longer.
    pub(super) for_members: usize,
}

impl Room {
    /// Checks that a member may take `new_bytes`. A newcomer has no `old_bytes`.
    pub(super) fn check(self, old_bytes: Option<usize>, new_bytes: usize) -> Result<(), ErrorCode> {
        let max_bytes = old_bytes.map_or(self.for_newcomers, |old| old + self.for_members);
        if new_bytes <= max_bytes { Ok(()) } else { Err(code::GROUP_MAX_SIZE_REACHED) }
    }

    /// Uses up room for the sake of a newcomer.
    pub(super) fn take(&mut self, n_bytes: usize) -> Result<(), ErrorCode> {
        self.check(None, n_bytes)?;
        self.for_newcomers -= n_bytes;
        Ok(())
    }
}

/// Decides which requests a group rejects when it reaches its memory limit.
///
/// `GROUP_MAX_SIZE_REACHED` is fatal for a Java consumer, so it should hit newcomers and not working members. Existing
/// members therefore have a higher limit.
impl<T> Group<T> {
    /// Checks that the group has room for a join. A static member that was restarted counts as an existing member.
    pub(in crate::server::kafka) fn admit(
        &mut self,
        joiner: &Joiner,
        room: Room,
        now: Instant,
    ) -> Result<(), ErrorCode> {
        let instance = joiner.metadata.instance.as_deref().filter(|_| joiner.is_new);
        let id = instance.and_then(|instance| self.id_of(instance)).unwrap_or(&joiner.id);
        let max_bytes = match self.members.get(id) {
            Some(member) => member.metadata.memory_bytes() + room.for_members,
            None if joiner.is_new || self.pending_members.contains_key(id) => room.for_newcomers,
            // The id is unknown, so `join` will reject the request with `UNKNOWN_MEMBER_ID`.
            None => return Ok(()),
        };
        if joiner.metadata.memory_bytes() <= max_bytes {
            return Ok(());
        }
        // A rebalance waits for every client that was given an id, so the rejected client's id has to be withdrawn.
        if self.pending_members.remove(&joiner.id).is_some() {
            self.finish_joining(now);
        }
        Err(code::GROUP_MAX_SIZE_REACHED)
    }

    /// Checks that the group has room for the assignments in a SyncGroup request. Only those from the group's leader
    /// are kept, and they replace the old ones.
    pub(in crate::server::kafka) fn check_assignments(
        &self,
        member: &MemberId,
        assignments: &[(String, Vec<u8>)],
        room: Room,
    ) -> Result<(), ErrorCode> {
        if member.id != self.leader || !matches!(self.phase, Phase::CompletingRebalance(_)) {
            return Ok(());
        }
        let old_bytes: usize = self.members.values().map(|member| member.assignment.len()).sum();
        let new_bytes: usize = assignments.iter().map(|(_, bytes)| bytes.len()).sum();
        room.check(Some(old_bytes), new_bytes)
    }
}

/// Encodes and decodes a group as the catalog stores it, with Kafka's field encoding.
/// `docs/internals/format-catalog.md` specifies it.
impl<T> Group<T> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::bare();
        let is_stable = self.phase == Phase::Stable;
        out.i8(if is_stable { StoredGroup::STABLE } else { StoredGroup::REBALANCING });
        out.i32(self.generation);
        out.string(&self.protocol_type).string(&self.protocol).string(&self.leader);
        out.array(&self.members, |out, (id, Member { metadata, assignment, .. })| {
            metadata.encode(out.string(id)).bytes(assignment)
        });
        out.bytes
    }

    /// Restores a stored group. All its members begin a new session, and an unfinished rebalance starts again.
    pub(super) fn decode(bytes: &[u8], now: Instant) -> Option<Group<T>> {
        let stored = StoredGroup::decode(bytes)?;
        let members = stored.members.iter().map(|member| {
            let metadata = MemberMetadata::of(member);
            let assignment = member.assignment.to_vec();
            (member.id.to_owned(), Member { assignment, ..Member::new(metadata, now) })
        });
        let mut group = Group {
            protocol_type: stored.protocol_type.to_owned(),
            protocol: stored.protocol.to_owned(),
            leader: stored.leader.to_owned(),
            members: members.collect(),
            ..Group::after(stored.generation)
        };
        if stored.is_rebalancing {
            group.rebalance(now);
        }
        Some(group)
    }
}

#[cfg(test)]
mod tests;
