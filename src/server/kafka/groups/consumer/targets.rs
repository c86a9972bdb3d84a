//! Computes the members' targets. That may take long, so it works on a copy, while the group isn't locked.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{ConsumerGroup, KnownTopics};
use crate::server::kafka::groups::assignors::{Subscriber, assign};
use crate::server::kafka::groups::partitions::{Partitions, Topic, TopicSource};

/// The shortest time between two searches for topics that were created, deleted or given more partitions.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(500);

/// All that the assignor needs to know of a group.
pub(in crate::server::kafka::groups) struct Plan {
    assignor: &'static str,
    members: Vec<Subscriber>,
    /// The topics for which the current targets are right. `None` if the members have changed.
    planned_for: Option<Arc<KnownTopics>>,
}

pub(in crate::server::kafka::groups) struct Targets {
    topics: KnownTopics,
    of_members: Vec<(String, Partitions)>,
}

impl Plan {
    /// Returns `None` if the current targets are still right.
    pub(in crate::server::kafka::groups) fn run(
        self,
        source: &impl TopicSource,
    ) -> Option<Targets> {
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
            found.map(|(id, n_partitions)| (Topic::new(name, id), n_partitions))
        });
        let targets = assign(self.assignor, &self.members, &sizes.collect());
        let ids = self.members.into_iter().map(|member| member.id);
        Some(Targets { topics, of_members: ids.zip(targets).collect() })
    }
}

impl<T> ConsumerGroup<T> {
    /// Returns a plan to run, if the targets may be out of date.
    pub(in crate::server::kafka::groups) fn plan(&mut self, now: Instant) -> Option<Plan> {
        if self.planned_at.is_some_and(|at| now < at + LOOKUP_INTERVAL) {
            return None;
        }
        let members = self.members.iter().map(|(id, member)| Subscriber {
            id: id.clone(),
            instance: member.metadata.instance.clone(),
            topics: Arc::clone(&member.subscription.topics),
            previous: Arc::clone(&member.target),
        });
        Some(Plan {
            assignor: self.assignor(),
            members: members.collect(),
            planned_for: self.planned_at.replace(now).map(|_| Arc::clone(&self.topics)),
        })
    }

    /// Takes the members' present targets for up to date, without running a plan.
    pub(in crate::server::kafka::groups) const fn keep_targets(&mut self, now: Instant) {
        self.planned_at = Some(now);
    }

    /// Adopts the result of a plan. If the group has changed meanwhile, the next plan corrects it.
    pub(in crate::server::kafka::groups) fn set_targets(&mut self, targets: Targets) {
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
