//! Decides which offsets a member may commit.
//!
//! A member's epoch rises while it goes on reading, so a commit may carry an older one. It is accepted for a partition
//! that the member has held without a break since that epoch, as in KIP-1251.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::ConsumerGroup;
use crate::server::kafka::groups::partitions::{Topic, TopicSource, by_topic};
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::reader::Topics;
use crate::wire::kafka::request::{Commit, MemberId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::kafka) enum CommitKind {
    Plain,
    Transactional,
}

/// The topics in which a committing member holds partitions, by name.
#[derive(Debug, Default)]
pub(in crate::server::kafka) struct HeldTopics(BTreeMap<Arc<str>, Arc<Topic>>);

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

impl<T> ConsumerGroup<T> {
    /// Checks that a member may commit all of these offsets.
    pub(in crate::server::kafka::groups) fn check_commit(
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
