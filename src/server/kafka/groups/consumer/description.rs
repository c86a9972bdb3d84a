//! A copy of a group for administrators, from which a caller's forbidden topics can be removed without a lock.

use super::ConsumerGroup;
use crate::server::kafka::groups::partitions::{Partitions, TopicNames};
use crate::wire::kafka::request::ConsumerHeartbeat;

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

impl<T> ConsumerGroup<T> {
    /// Kafka's name for the group's state.
    pub(in crate::server::kafka::groups) fn state(&self) -> &'static str {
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
