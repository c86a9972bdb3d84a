//! Stores a group as a stable classic group without a leader, followed by an extension. All code that only needs the
//! members and their topics thus reads both kinds alike. `docs/internals/format-catalog.md` specifies the bytes.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::ConsumerGroup;
use super::member::{Consumer, Subscription};
use crate::log::{CONSUMER, StoredConsumer, StoredGroup, StoredMember};
use crate::server::kafka::groups::member::MemberMetadata;
use crate::server::kafka::groups::partitions::{
    Topic, TopicNames, by_topic, encode_assignment, encode_subscription,
};
use crate::wire::kafka::writer::Writer;

impl<T> ConsumerGroup<T> {
    pub(super) fn encode(&self) -> Vec<u8> {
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
    pub(in crate::server::kafka::groups) fn decode(
        stored: &StoredGroup<'_>,
        now: Instant,
    ) -> Option<ConsumerGroup<T>> {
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
            let topic = Topic::new(stored.name, stored.id);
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
