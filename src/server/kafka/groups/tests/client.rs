//! A simulated consumer of either protocol. Like librdkafka, it lists its partitions only when it has to.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use crate::log::{CONSUMER, ClassicSubscription, LogId, decode_assignment};
use crate::server::kafka::groups::consumer::Heartbeat;
use crate::server::kafka::groups::member::MemberMetadata;
use crate::server::kafka::groups::partitions::{
    Partitions, SubscribedTopic, TopicNames, TopicSource, by_topic, encode_assignment,
};
use crate::server::kafka::groups::state::{Joined, Joiner, Reply};
use crate::wire::kafka::error_code::{self as code, ErrorCode};
use crate::wire::kafka::request::MemberId;
use crate::wire::kafka::writer::Writer;

pub(super) const SESSION: Duration = Duration::from_secs(45);
pub(super) const REBALANCE: Duration = Duration::from_secs(300);

/// The id and the number of partitions of each topic.
pub(super) struct Topics(pub(super) BTreeMap<&'static str, (LogId, i32)>);

impl TopicSource for Topics {
    fn topic_id(&self, name: &str) -> Option<LogId> {
        Some(self.0.get(name)?.0)
    }

    fn n_partitions(&self, name: &str) -> i32 {
        self.0[name].1
    }
}

impl Topics {
    pub(super) fn partitions(&self) -> Partitions {
        let topics = self.0.iter();
        topics
            .flat_map(|(name, (id, size))| {
                (0..*size).map(|it| SubscribedTopic::new(name, *id).partition(it))
            })
            .collect()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Consumer,
    Eager,
    Cooperative,
}

/// The next request of a classic client.
#[derive(Debug, Default)]
pub(super) enum Next {
    #[default]
    Join,
    Sync(Joined),
    Heartbeat,
}

#[derive(Debug, Default)]
pub(super) struct Client {
    pub(super) kind: Kind,
    pub(super) member: MemberId,
    pub(super) epoch: i32,
    pub(super) topics: TopicNames,
    pub(super) reading: Partitions,
    /// An assignment on which the application hasn't acted yet.
    pub(super) received: Option<Partitions>,
    pub(super) has_to_list: bool,
    pub(super) has_new_topics: bool,
    pub(super) has_to_send_all: bool,
    /// Whether a classic client has been told its id.
    pub(super) knows_id: bool,
    pub(super) next: Next,
    pub(super) connection: u64,
    /// The number of the request for whose response it waits.
    pub(super) awaited: Option<u64>,
}

impl Client {
    fn metadata(&self) -> MemberMetadata {
        MemberMetadata {
            instance: self.member.instance.clone(),
            session_timeout: SESSION,
            rebalance_timeout: REBALANCE,
            ..MemberMetadata::default()
        }
    }

    pub(super) fn heartbeat(&mut self) -> Heartbeat {
        let is_full = mem::take(&mut self.has_to_send_all) || self.epoch == 0;
        let has_list = mem::take(&mut self.has_to_list) || is_full;
        Heartbeat {
            id: self.member.id.clone(),
            epoch: self.epoch,
            connection: self.connection,
            metadata: self.metadata(),
            is_full,
            named: (mem::take(&mut self.has_new_topics) || is_full).then(|| self.topics.clone()),
            listed: has_list
                .then(|| self.reading.iter().map(|it| (it.topic.id, it.number)).collect()),
            ..Heartbeat::default()
        }
    }

    pub(super) fn joiner(&mut self, new_id: String) -> Joiner {
        self.received = None;
        self.has_to_send_all = false;
        if self.kind == Kind::Eager {
            self.reading.clear();
        }
        if !self.knows_id {
            self.member.id = new_id;
        }
        let mut out = Writer::bare();
        out.i16(1).values(&self.topics, |out, name| out.string(name)).i32(-1);
        out.array(by_topic(&self.reading), |out, (topic, numbers)| {
            out.string(&topic.name).values(numbers, Writer::i32)
        });
        Joiner {
            id: self.member.id.clone(),
            connection: self.connection,
            is_new: !self.knows_id,
            requires_known_id: true,
            can_skip_assignment: true,
            protocol_type: CONSUMER.to_owned(),
            metadata: MemberMetadata {
                protocols: vec![("sticky".to_owned(), out.bytes)],
                ..self.metadata()
            },
        }
    }

    pub(super) fn receive(&mut self, reply: Reply, topics: &Topics) {
        self.awaited = None;
        match reply {
            Reply::Progress(progress) => {
                self.epoch = progress.epoch;
                self.received = progress.assignment.or(self.received.take());
                self.drop_unsubscribed();
            }
            Reply::Joined(joined) => {
                self.knows_id = true;
                self.epoch = joined.generation;
                self.next = Next::Sync(joined);
            }
            Reply::Assigned(bytes) => {
                let assigned = decode_assignment(&bytes);
                let mut partitions = topics.partitions();
                partitions.retain(|it| has(&assigned, &it.topic.name, it.number));
                self.received = Some(partitions);
                self.next = Next::Heartbeat;
            }
            Reply::Stored => {}
            Reply::Rejected(error) => self.fail(error),
        }
    }

    pub(super) fn drop_unsubscribed(&mut self) {
        if let Some(received) = &mut self.received {
            received.retain(|it| self.topics.contains(&*it.topic.name));
        }
    }

    pub(super) fn fail(&mut self, error: ErrorCode) {
        self.awaited = None;
        self.has_to_send_all = true;
        self.next = Next::Join;
        match error {
            code::MEMBER_ID_REQUIRED => self.knows_id = true,
            code::UNKNOWN_MEMBER_ID | code::FENCED_MEMBER_EPOCH => {
                assert!(self.reading.is_empty(), "a working member has got {}", error.name);
                self.knows_id = false;
                self.epoch = 0;
                self.received = None;
            }
            _ => {}
        }
    }

    /// Acts on the last assignment. A client can't look up the id of a deleted topic.
    pub(super) fn apply(&mut self, topics: &Topics) {
        let Some(mut assigned) = self.received.take() else { return };
        if self.kind == Kind::Consumer {
            assigned.retain(|it| {
                self.reading.contains(it) || topics.topic_id(&it.topic.name) == Some(it.topic.id)
            });
        } else if !self.reading.is_subset(&assigned) {
            self.next = Next::Join;
        }
        self.has_to_list |= assigned != self.reading;
        self.reading = assigned;
    }
}

fn has(topics: &[(&str, Vec<u32>)], name: &str, number: i32) -> bool {
    topics.iter().any(|(topic, all)| *topic == name && all.contains(&number.cast_unsigned()))
}

/// Assigns as the leader of a classic group. A partition that another member owns first gets no member.
pub(super) fn lead(joined: &Joined, topics: &Topics) -> Vec<(String, Vec<u8>)> {
    let members = joined.members.iter().map(|(_, it)| ClassicSubscription::decode(it).unwrap());
    let members = Vec::from_iter(members);
    let mut shares = vec![Partitions::new(); members.len()];
    for partition in topics.partitions() {
        let name = &*partition.topic.name;
        let subscribers = (0..members.len()).filter(|it| members[*it].topics.contains(&name));
        let Some(chosen) = subscribers.min_by_key(|it| shares[*it].len()) else { continue };
        if (0..members.len())
            .all(|it| it == chosen || !has(&members[it].owned, name, partition.number))
        {
            shares[chosen].insert(partition);
        }
    }
    let ids = joined.members.iter().map(|(member, _)| member.id.clone());
    ids.zip(shares.iter().map(encode_assignment)).collect()
}
