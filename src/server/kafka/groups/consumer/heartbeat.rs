//! The one request of the consumer protocol, with which a member joins, subscribes, acknowledges and leaves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::member::{Answer, Consumer, Subscription};
use super::{ConsumerGroup, KnownTopics, Waiting, raise};
use crate::log::LogId;
use crate::server::kafka::groups::member::MemberMetadata;
use crate::server::kafka::groups::partitions::{AssignedPartition, Partitions, TopicNames};
use crate::server::kafka::groups::state::{HeartbeatProgress, Reply, Room};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::{ConsumerHeartbeat, MemberId};

/// How often a pattern is matched again, to find new topics and changed permissions.
const MATCH_INTERVAL: Duration = Duration::from_secs(5);

/// How long a member may take to look up the name of a new topic. Java's consumer needs one Metadata request for that.
const MAX_LOOKUP_WAIT: Duration = Duration::from_secs(3);

/// A ConsumerGroupHeartbeat request. Each `None` means "as before".
#[derive(Clone, Debug, Default)]
pub(in crate::server::kafka) struct Heartbeat {
    pub(in crate::server::kafka) id: String,
    pub(in crate::server::kafka) epoch: i32,
    /// The number of the request's connection. A newer connection has a higher one.
    pub(in crate::server::kafka) connection: u64,
    pub(in crate::server::kafka) metadata: MemberMetadata,
    /// Whether the client has sent all fields, as it does when it may have missed a response.
    pub(in crate::server::kafka) is_full: bool,
    pub(in crate::server::kafka) named: Option<TopicNames>,
    /// The pattern, and the topics that it matches.
    pub(in crate::server::kafka) matched: Option<(String, TopicNames)>,
    pub(in crate::server::kafka) assignor: Option<String>,
    /// The partitions that the member reads, each after the id of its topic.
    pub(in crate::server::kafka) listed: Option<BTreeSet<(LogId, i32)>>,
}

/// A list that has acknowledged an assignment.
struct Acknowledgement {
    /// The partitions that the member goes on holding.
    kept: Partitions,
    /// One of their topics that the member doesn't read, because it has failed to look it up.
    missed_topic: Option<String>,
}

impl Heartbeat {
    /// Takes the subscription, if it differs from `old`.
    fn take_subscription(&mut self, old: &Subscription) -> Option<Arc<Subscription>> {
        if self.named.is_none() && self.matched.is_none() {
            return None;
        }
        let named = self.named.take().unwrap_or_else(|| TopicNames::clone(&old.named));
        let (pattern, matched) = self.matched.take().unwrap_or_else(|| {
            (old.pattern.clone(), old.topics.difference(&old.named).cloned().collect())
        });
        Some(Subscription::new(named, pattern, matched)).filter(|new| new != old).map(Arc::new)
    }
}

impl<T> ConsumerGroup<T> {
    /// Returns a member's pattern, if its next heartbeat should bring the topics that match it.
    pub(in crate::server::kafka) fn due_pattern(&self, id: &str, now: Instant) -> Option<String> {
        let member = self.members.get(id)?;
        let pattern = &member.subscription.pattern;
        let is_due = member.matched_at.is_none_or(|at| at + MATCH_INTERVAL <= now);
        (is_due && !pattern.is_empty()).then(|| pattern.clone())
    }

    /// Takes a heartbeat. It gets a reply unless it fails here.
    pub(in crate::server::kafka::groups) fn consumer_heartbeat(
        &mut self,
        heartbeat: Heartbeat,
        room: Room,
        request: T,
        now: Instant,
    ) -> Result<(), Failure> {
        let id = heartbeat.id.clone();
        match self.members.get_mut(&id) {
            Some(member) if member.is_classic() => return Err(code::UNKNOWN_MEMBER_ID.into()),
            Some(member) => member.check_connection(heartbeat.connection)?,
            None => {}
        }
        if heartbeat.epoch != ConsumerHeartbeat::JOIN {
            self.find(&MemberId { id: id.clone(), instance: heartbeat.metadata.instance.clone() })?;
        }

        let waiting = match heartbeat.epoch {
            ConsumerHeartbeat::JOIN => self.add_consumer(heartbeat, room, now)?,
            1.. => self.update_consumer(heartbeat, room, now)?,
            epoch => {
                self.stop_consumer(&id, epoch, now);
                let progress = HeartbeatProgress {
                    epoch,
                    assignment: None,
                    has_target: true,
                    missed_topic: None,
                };
                self.replies.push((request, Reply::Progress(progress)));
                return Ok(());
            }
        };
        self.waiting.push((request, id, waiting));
        Ok(())
    }

    /// A member that joins again has given up its partitions, so it begins like a new one.
    fn add_consumer(
        &mut self,
        mut heartbeat: Heartbeat,
        room: Room,
        now: Instant,
    ) -> Result<Waiting, Failure> {
        if let Some(other) = self.id_of(heartbeat.metadata.instance.as_deref())
            && *other != heartbeat.id
            && !self.members[other].has_left
            && !self.members[other].is_classic()
        {
            return Err(code::UNRELEASED_INSTANCE_ID.into());
        }
        let subscription = heartbeat.take_subscription(&Subscription::default());
        let member = Consumer {
            matched_at: Some(now),
            assignor: heartbeat.assignor.unwrap_or_default(),
            connection: heartbeat.connection,
            ..Consumer::new(heartbeat.metadata, self.share(subscription.unwrap_or_default()), now)
        };
        self.admit(&heartbeat.id, member, room)?;
        Ok(Waiting::Heartbeat { needs_assignment: true })
    }

    fn update_consumer(
        &mut self,
        mut heartbeat: Heartbeat,
        room: Room,
        now: Instant,
    ) -> Result<Waiting, Failure> {
        let old = self.members.get(&heartbeat.id).map(|member| &member.subscription);
        let subscription =
            old.and_then(|old| heartbeat.take_subscription(old)).map(|it| self.share(it));
        let member = self.members.get_mut(&heartbeat.id).ok_or(code::UNKNOWN_MEMBER_ID)?;
        if !member.may_have_epoch(heartbeat.epoch) {
            return Err(code::FENCED_MEMBER_EPOCH.into());
        }

        member.renewed_at = now;
        member.metadata.session_timeout = heartbeat.metadata.session_timeout;
        if heartbeat.matched.is_some() {
            member.matched_at = Some(now);
        }

        let mut has_changed = false;
        if let Some(subscription) = subscription {
            room.check(Some(member.subscription.memory_bytes()), subscription.memory_bytes())?;
            member.subscribe(subscription);
            has_changed = true;
        }
        if let Some(assignor) = heartbeat.assignor {
            has_changed |= assignor != member.assignor;
            member.assignor = assignor;
        }

        let differs = heartbeat.listed.as_ref().is_some_and(|listed| !member.note_list(listed));
        // A client sends a full heartbeat after each lost response, so any other one shows that it has got the last.
        if !heartbeat.is_full && member.answer == Answer::Uncertain {
            member.answer = Answer::Since(now);
        }
        if has_changed {
            self.note_change();
        }

        let needs_assignment = heartbeat.is_full || differs;
        Ok(Waiting::Heartbeat { needs_assignment })
    }

    /// A static member that will be restarted keeps its place for one session.
    fn stop_consumer(&mut self, id: &str, epoch: i32, now: Instant) {
        match self.members.get_mut(id) {
            Some(member)
                if epoch == ConsumerHeartbeat::RESTART && member.metadata.instance.is_some() =>
            {
                member.has_left = true;
                member.renewed_at = now;
                member.blocks_since = None;
                self.note_change();
            }
            _ => drop(self.remove(id)),
        }
    }

    /// Takes a member one step towards its target. Returns `None` if it has gone while its heartbeat waited.
    pub(super) fn finish_heartbeat(
        &mut self,
        id: &str,
        needs_assignment: bool,
        now: Instant,
    ) -> Option<Reply> {
        let member = self.members.get_mut(id).filter(|member| !member.has_left)?;
        let mut has_assignment = needs_assignment;
        let acknowledgement = member.take_acknowledgement(&self.topics, now);
        if let Some(Acknowledgement { kept, .. }) = &acknowledgement {
            has_assignment |= *kept != member.assignment;
            if !member.release(&mut self.holders, |it| !kept.contains(it)).is_empty() {
                member.epoch = raise(&mut self.epoch);
            }
            member.has_acknowledged = true;
            member.blocks_since = None;
            self.is_unstored = true;
        }

        if member.has_acknowledged {
            self.is_unstored |= member.advance(&mut self.holders);
        }

        let has_target = member.has_target();
        let is_blocking = !member.has_acknowledged && !has_target;
        member.blocks_since = is_blocking.then(|| member.blocks_since.unwrap_or(now));
        has_assignment |= !member.has_acknowledged;
        Some(Reply::Progress(HeartbeatProgress {
            epoch: member.epoch,
            assignment: has_assignment.then(|| member.assignment.clone()),
            has_target: has_target && self.planned_at.is_some(),
            missed_topic: acknowledgement.and_then(|it| it.missed_topic),
        }))
    }
}

impl Consumer {
    /// Notes which partitions the member reads, and returns whether those are its assignment.
    fn note_list(&mut self, listed: &BTreeSet<(LogId, i32)>) -> bool {
        let known = self.assignment.iter().filter(|it| listed.contains(&(it.topic.id, it.number)));
        let known = Partitions::from_iter(known.cloned());
        let is_subset = known.len() == listed.len();
        let is_assignment = is_subset && listed.len() == self.assignment.len();
        // A client may give up a topic by itself. It wouldn't send the same list again after a revocation.
        let is_news = !self.has_acknowledged || !is_assignment;
        let listed = (is_subset && is_news).then_some(known);
        if listed != self.listed || self.answer == Answer::Missing {
            self.answer = Answer::Uncertain;
        }
        self.listed = listed;
        is_assignment
    }

    /// Takes the member's last list, if that acknowledges its assignment.
    ///
    /// A client can't look up the id of a topic that is deleted, or to which it no longer subscribes, so the list may
    /// omit those. Clients send a list only when it changes. An earlier list therefore counts once it lacks only such
    /// topics, or the member would wait for its rebalance timeout.
    fn take_acknowledgement(
        &mut self,
        topics: &KnownTopics,
        now: Instant,
    ) -> Option<Acknowledgement> {
        let may_omit = |AssignedPartition { topic, .. }: &AssignedPartition| {
            let known = topics.get(&*topic.name);
            let is_deleted = known.is_some_and(|it| it.is_none_or(|(id, _)| id != topic.id));
            is_deleted || !self.subscribes_to(&topic.name)
        };
        let omitted = self.assignment.difference(self.listed.as_ref()?);
        let missing = Vec::from_iter(omitted.filter(|partition| !may_omit(partition)).cloned());
        if !missing.is_empty() && !self.has_failed_to_look_up(&missing, now) {
            return None;
        }
        // The client may still find those topics, and begin to read them without a further response.
        let mut kept = self.listed.take()?;
        let missed_topic = missing.first().map(|partition| partition.topic.name.to_string());
        kept.extend(missing);
        Some(Acknowledgement { kept, missed_topic })
    }

    /// Whether the member has answered its assignment without some whole topics of its pattern, a while ago.
    /// Java's consumer never finds the name of such a topic if that was created again, and would block all changes.
    fn has_failed_to_look_up(&self, missing: &[AssignedPartition], now: Instant) -> bool {
        let is_overdue = matches!(self.answer, Answer::Since(at) if at + MAX_LOOKUP_WAIT <= now);
        if self.has_acknowledged || !is_overdue {
            return false;
        }
        let listed = BTreeSet::from_iter(self.listed.iter().flatten().map(|it| it.topic.id));
        missing.iter().all(|AssignedPartition { topic, .. }| {
            !listed.contains(&topic.id) && !self.subscription.named.contains(&*topic.name)
        })
    }
}
