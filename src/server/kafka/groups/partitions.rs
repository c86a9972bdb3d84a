//! Topics and partitions, as the coordinator assigns them.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::log::{Catalog, LogId, LogName};
use crate::wire::kafka::writer::Writer;

/// A topic. One that is deleted and created again has the same name, but another id.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::server::kafka) struct SubscribedTopic {
    pub(in crate::server::kafka) name: Arc<str>,
    /// The id of its first partition's log.
    pub(in crate::server::kafka) id: LogId,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::server::kafka) struct AssignedPartition {
    pub(in crate::server::kafka) topic: Arc<SubscribedTopic>,
    pub(in crate::server::kafka) number: i32,
}

pub(in crate::server::kafka) type Partitions = BTreeSet<AssignedPartition>;

pub(in crate::server::kafka) type TopicNames = BTreeSet<String>;

/// The topics that exist.
pub(in crate::server::kafka) trait TopicSource {
    fn topic_id(&self, name: &str) -> Option<LogId>;

    fn n_partitions(&self, name: &str) -> i32;
}

impl TopicSource for Catalog {
    fn topic_id(&self, name: &str) -> Option<LogId> {
        let first = LogName::new(name).ok().filter(|log| log.topic() == name)?;
        Some(self.get(&first).ok()?.id)
    }

    /// As in Metadata, a missing partition hides those after it.
    fn n_partitions(&self, name: &str) -> i32 {
        let Ok(topic) = LogName::new(name) else { return 0 };
        (0..).map_while(|number| self.get(&topic.partition(number)?).ok()).count() as i32
    }
}

impl SubscribedTopic {
    pub(super) fn new(name: &str, id: LogId) -> Arc<SubscribedTopic> {
        Arc::new(SubscribedTopic { name: name.into(), id })
    }

    pub(super) fn partition(self: &Arc<SubscribedTopic>, number: i32) -> AssignedPartition {
        AssignedPartition { topic: Arc::clone(self), number }
    }
}

/// Groups sorted partitions by their topics.
pub(in crate::server::kafka) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a AssignedPartition>,
) -> Vec<(&'a Arc<SubscribedTopic>, Vec<i32>)> {
    let mut topics: Vec<(&Arc<SubscribedTopic>, Vec<i32>)> = Vec::new();
    for AssignedPartition { topic, number } in partitions {
        match topics.last_mut() {
            Some((last, numbers)) if *last == topic => numbers.push(*number),
            _ => topics.push((topic, vec![*number])),
        }
    }
    topics
}

/// Encodes a subscription as classic consumers do, in version 0 and without user data.
pub(in crate::server::kafka) fn encode_subscription(topics: &TopicNames) -> Vec<u8> {
    let mut out = Writer::bare();
    out.i16(0).values(topics, |out, name| out.string(name)).bytes(&[]);
    out.bytes
}

/// Like [`encode_subscription`], for an assignment.
pub(in crate::server::kafka) fn encode_assignment(partitions: &Partitions) -> Vec<u8> {
    let mut out = Writer::bare();
    out.i16(0).array(by_topic(partitions), |out, (topic, numbers)| {
        out.string(&topic.name).values(numbers, Writer::i32)
    });
    out.bytes(&[]);
    out.bytes
}
