//! A member of a group with the consumer protocol, and the partitions that it holds.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use tokio::time::Instant;

use crate::server::kafka::groups::member::{MemberMetadata, OVERHEAD_BYTES};
use crate::server::kafka::groups::partitions::{AssignedPartition, Partitions, TopicNames};
use crate::wire::kafka::error_code::{self as code, Failure};

/// Estimates of the memory for a held partition, and for a topic of a subscription without its name.
pub(super) const BYTES_PER_PARTITION: usize = 128;
const BYTES_PER_TOPIC: usize = 64;

/// Counts the holders of each partition, by the topic's name. Only the members of a classic group that has just been
/// converted can share a partition, because it is unknown whether its previous owner has given it up.
#[derive(Debug, Default)]
pub(super) struct Holders(BTreeMap<(Arc<str>, i32), usize>);

impl Holders {
    fn key(partition: &AssignedPartition) -> (Arc<str>, i32) {
        (Arc::clone(&partition.topic.name), partition.number)
    }

    pub(super) fn add(&mut self, partition: &AssignedPartition) {
        *self.0.entry(Holders::key(partition)).or_default() += 1;
    }

    fn remove(&mut self, partition: &AssignedPartition) {
        if let Entry::Occupied(mut n_holders) = self.0.entry(Holders::key(partition)) {
            *n_holders.get_mut() -= 1;
            if *n_holders.get() == 0 {
                n_holders.remove();
            }
        }
    }

    pub(super) fn is_free(&self, partition: &AssignedPartition) -> bool {
        !self.0.contains_key(&Holders::key(partition))
    }
}

/// The topics that a member wants to read. Members with equal subscriptions share one.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Subscription {
    pub(super) named: Arc<TopicNames>,
    /// A regular expression, or empty if there is none.
    pub(super) pattern: String,
    /// The named topics, and those that the pattern has matched.
    pub(super) topics: Arc<TopicNames>,
    /// The bytes of the pattern and of the names in `topics`, as they are stored.
    encoded_bytes: usize,
}

impl Subscription {
    pub(super) fn new(named: TopicNames, pattern: String, mut topics: TopicNames) -> Subscription {
        topics.extend(named.iter().cloned());
        let encoded_bytes = pattern.len() + topics.iter().map(|it| 2 + it.len()).sum::<usize>();
        let topics = Arc::new(topics);
        let named = if named == *topics { Arc::clone(&topics) } else { Arc::new(named) };
        Subscription { named, pattern, topics, encoded_bytes }
    }

    /// One member's part of the memory, and the copy in that member's stored extension.
    pub(super) fn memory_bytes(self: &Arc<Self>) -> usize {
        let shared = self.encoded_bytes + BYTES_PER_TOPIC * (self.named.len() + self.topics.len());
        shared / Arc::strong_count(self) + self.encoded_bytes
    }
}

/// Whether a member's last list is its answer to its assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The member has sent no list since its assignment has changed.
    Missing,
    /// The member has sent a list, but may not have got the assignment.
    Uncertain,
    /// Since this time, the member is known to have got the assignment, and its list has stayed the same.
    Since(Instant),
}

#[derive(Debug)]
pub(super) struct Consumer {
    /// Only a classic member has `protocols`.
    pub(super) metadata: MemberMetadata,
    pub(super) subscription: Arc<Subscription>,
    /// When the pattern was last matched against the topics.
    pub(super) matched_at: Option<Instant>,
    /// The assignor that the member asks for, or empty. For a classic member, it is one of its `protocols`.
    pub(super) assignor: String,
    /// The epoch at which the member has joined.
    pub(super) first_epoch: i32,
    pub(super) epoch: i32,
    /// The held partitions, each with the member's epoch at the grant. They include the assignment.
    pub(super) held: BTreeMap<AssignedPartition, i32>,
    pub(super) assignment: Partitions,
    pub(super) target: Arc<Partitions>,
    /// Whether the member has acknowledged its assignment. A classic member does so with SyncGroup.
    pub(super) has_acknowledged: bool,
    /// The partitions that the member has last listed, while that list may still become an acknowledgement.
    pub(super) listed: Option<Partitions>,
    pub(super) answer: Answer,
    /// True for a static member that has stopped, and whose partitions wait for its successor.
    pub(super) has_left: bool,
    /// The number of the newest connection that the member has used.
    pub(super) connection: u64,
    pub(super) renewed_at: Instant,
    /// Since when a change has been waiting for this member.
    pub(super) blocks_since: Option<Instant>,
}

impl Consumer {
    pub(super) fn new(
        metadata: MemberMetadata,
        subscription: Arc<Subscription>,
        now: Instant,
    ) -> Consumer {
        Consumer {
            metadata,
            subscription,
            matched_at: None,
            assignor: String::new(),
            first_epoch: 0,
            epoch: 0,
            held: BTreeMap::new(),
            assignment: Partitions::new(),
            target: Arc::default(),
            has_acknowledged: true,
            listed: None,
            answer: Answer::Missing,
            has_left: false,
            connection: 0,
            renewed_at: now,
            blocks_since: None,
        }
    }

    pub(super) const fn is_classic(&self) -> bool {
        !self.metadata.protocols.is_empty()
    }

    /// Whether the member may believe that it has this epoch. It may have missed any response since it joined.
    pub(super) fn may_have_epoch(&self, epoch: i32) -> bool {
        !self.has_left && (self.first_epoch..=self.epoch).contains(&epoch)
    }

    /// Rejects a request that a newer connection has overtaken. It could release partitions that are being read.
    pub(super) fn check_connection(&mut self, connection: u64) -> Result<(), Failure> {
        if connection < self.connection {
            return Err(code::NETWORK_EXCEPTION
                .because("the connection is closed, because its member has used a newer one"));
        }
        self.connection = connection;
        Ok(())
    }

    pub(super) fn deadline(&self) -> Instant {
        let of_session = self.renewed_at + self.metadata.session_timeout;
        let of_change = self.blocks_since.map(|since| since + self.metadata.rebalance_timeout);
        of_session.min(of_change.unwrap_or(of_session))
    }

    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.subscription.topics.contains(topic)
    }

    pub(super) fn subscribe(&mut self, subscription: Arc<Subscription>) {
        self.subscription = subscription;
        self.set_target(Partitions::clone(&self.target));
    }

    /// Sets the target, which may have been computed for an earlier subscription.
    pub(super) fn set_target(&mut self, mut target: Partitions) {
        target.retain(|partition| self.subscribes_to(&partition.topic.name));
        self.target = Arc::new(target);
    }

    pub(super) fn has_target(&self) -> bool {
        self.held.keys().eq(self.target.iter()) && self.assignment.len() == self.held.len()
    }

    /// Releases some of the held partitions, and returns them.
    pub(super) fn release(
        &mut self,
        holders: &mut Holders,
        is_released: impl Fn(&AssignedPartition) -> bool,
    ) -> Vec<AssignedPartition> {
        let released = Vec::from_iter(self.held.keys().filter(|it| is_released(it)).cloned());
        for partition in &released {
            self.held.remove(partition);
            self.assignment.remove(partition);
            holders.remove(partition);
        }
        released
    }

    /// Revokes what is outside the target. If there is nothing to revoke, grants the target's free partitions instead.
    /// Returns whether the assignment has changed.
    pub(super) fn advance(&mut self, holders: &mut Holders) -> bool {
        if self.has_target() {
            return false;
        }
        if self.held.keys().all(|partition| self.target.contains(partition)) {
            for partition in self.target.iter() {
                if holders.is_free(partition) {
                    holders.add(partition);
                    self.held.insert(partition.clone(), self.epoch);
                }
            }
        }
        let kept = self.held.keys().filter(|partition| self.target.contains(partition));
        let previous = std::mem::replace(&mut self.assignment, kept.cloned().collect());
        if previous == self.assignment {
            return false;
        }
        self.has_acknowledged = false;
        self.listed = Some(previous).filter(|previous| previous.is_subset(&self.assignment));
        self.answer = Answer::Missing;
        true
    }

    pub(super) fn memory_bytes(&self) -> usize {
        // Every member is stored with a classic subscription, which only a classic one has in its metadata.
        let classic_bytes = if self.is_classic() { 0 } else { self.subscription.encoded_bytes };
        OVERHEAD_BYTES
            + classic_bytes
            + self.metadata.memory_bytes()
            + self.subscription.memory_bytes()
            + BYTES_PER_PARTITION * self.held.len()
    }
}
