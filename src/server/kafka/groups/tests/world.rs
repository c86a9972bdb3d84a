//! A group with its clients, its storage and an unreliable network. The checks look only at what clients do and get.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;

use super::client::{Client, Kind, Next, Topics, lead};
use crate::log::LogId;
use crate::server::kafka::groups::any::AnyGroup;
use crate::server::kafka::groups::consumer::{CommitKind, Heartbeat};
use crate::server::kafka::groups::partitions::{AssignedPartition, TopicSource};
use crate::server::kafka::groups::state::{Reply, Room};
use crate::wire::kafka::error_code::{self as code, Failure};
use crate::wire::kafka::request::{Commit, MemberId, Membership};

const ROOM: Room = Room { for_newcomers: 1 << 20, for_members: 1 << 20 };

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Write {
    Succeeds,
    Fails,
    /// The write is durable, but reported as failed.
    TimesOut,
}

/// A transaction that has processed records of a partition.
pub(super) struct Transaction {
    member: MemberId,
    epoch: i32,
    partition: AssignedPartition,
    /// How many readers the partition had had by then.
    n_readers: usize,
}

pub(super) struct World {
    pub(super) group: AnyGroup<u64>,
    pub(super) now: Instant,
    pub(super) topics: Topics,
    pub(super) clients: Vec<Client>,
    pub(super) stored: Vec<u8>,
    pub(super) n_writes: usize,
    /// Heartbeats on connections that their clients have given up.
    pub(super) delayed: Vec<Heartbeat>,
    /// The successive readers of each partition, by the topic's name.
    readers: BTreeMap<(Arc<str>, i32), Vec<String>>,
    last_number: u64,
}

impl World {
    pub(super) fn new() -> World {
        World {
            group: AnyGroup::after(0),
            now: Instant::now(),
            topics: Topics([("a", (LogId(1), 4)), ("b", (LogId(2), 2))].into()),
            clients: Vec::new(),
            stored: Vec::new(),
            n_writes: 0,
            delayed: Vec::new(),
            readers: BTreeMap::new(),
            last_number: 2,
        }
    }

    /// A new number for a request, a member or a topic.
    pub(super) const fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn start(&mut self, kind: Kind, instance: Option<String>) {
        let member = MemberId { id: format!("m{}", self.number()), instance };
        let topics = ["a".to_owned(), "b".to_owned()].into();
        self.clients.push(Client { kind, member, topics, ..Client::default() });
    }

    /// Ends a client in order.
    pub(super) fn stop(&mut self, index: usize) {
        let mut client = self.clients.remove(index);
        let is_static = client.member.instance.is_some();
        if client.kind == Kind::Consumer {
            let epoch = if is_static { -2 } else { -1 };
            drop(self.deliver(Heartbeat { epoch, ..client.heartbeat() }, 0));
        } else if !is_static {
            let _ = self.group.leave(&client.member, self.now);
        }
    }

    pub(super) fn deliver(&mut self, heartbeat: Heartbeat, request: u64) -> Result<(), Failure> {
        self.group.consumer_heartbeat(heartbeat, &self.topics, ROOM, request, self.now)
    }

    /// Sends a client's next request, unless it waits for a response.
    pub(super) fn send(&mut self, index: usize) {
        let request = self.number();
        let World { group, topics, now, .. } = self;
        let client = &mut self.clients[index];
        if client.awaited.is_some() {
            return;
        }
        client.awaited = Some(request);
        let sent = match &client.next {
            _ if client.kind == Kind::Consumer => {
                group.consumer_heartbeat(client.heartbeat(), &*topics, ROOM, request, *now)
            }
            Next::Sync(joined) => {
                let assignments = lead(joined, topics);
                let synced =
                    group.sync(&client.member, client.epoch, assignments, ROOM, request, *now);
                synced.map(drop).map_err(Failure::from)
            }
            Next::Heartbeat if !client.has_to_send_all => {
                client.awaited = None;
                let member = client.member.clone();
                let claim = Membership { group: String::new(), generation: client.epoch, member };
                group.heartbeat(&claim, *now).map_err(Failure::from)
            }
            _ => group.join(client.joiner(format!("c{request}")), ROOM, request, *now),
        };
        if let Err(failure) = sent {
            client.fail(failure.code);
        }
    }

    /// Makes a client give up its connection, and with it any response.
    pub(super) fn disconnect(&mut self, index: usize) {
        let client = &mut self.clients[index];
        client.connection += 1;
        if client.awaited.is_some() || client.kind == Kind::Consumer {
            client.fail(code::NETWORK_EXCEPTION);
        }
    }

    /// Takes one step of the group's task. `meanwhile` happens while the assignor runs.
    pub(super) fn coordinate(&mut self, write: Write, meanwhile: impl FnOnce(&mut World)) {
        self.group.expire(self.now);
        let plan = self.group.as_consumer().and_then(|group| group.plan(self.now));
        let targets = plan.and_then(|plan| plan.run(&self.topics));
        meanwhile(self);
        if let Some((group, targets)) = self.group.as_consumer().zip(targets) {
            group.set_targets(targets);
        }
        let (unstored, replies) = self.group.take_output(self.now);
        if let Some(bytes) = unstored {
            self.n_writes += 1;
            if write != Write::Fails {
                self.stored = bytes;
            }
            if write != Write::Succeeds {
                return self.group.fail_to_store(replies, self.now);
            }
        }
        replies.into_iter().for_each(|(request, reply)| self.reply(request, reply));
    }

    fn reply(&mut self, request: u64, reply: Reply) {
        if let Some(client) = self.clients.iter_mut().find(|it| it.awaited == Some(request)) {
            client.receive(reply, &self.topics);
        }
    }

    pub(super) fn fail_over(&mut self) {
        self.group = match &*self.stored {
            [] => AnyGroup::after(self.group.generation()),
            bytes => AnyGroup::decode(bytes, self.now).expect("a stored group"),
        };
        self.delayed.clear();
        (0..self.clients.len()).for_each(|index| self.disconnect(index));
    }

    /// Lets a client act on its assignment, and checks that no other one reads any of those partitions.
    pub(super) fn apply(&mut self, index: usize) {
        if self.clients[index].awaited.is_some() || self.clients[index].received.is_none() {
            return;
        }
        self.clients[index].apply(&self.topics);
        let mut present = BTreeMap::new();
        for Client { member, reading, .. } in &self.clients {
            for key in reading.iter().map(key) {
                let other = present.insert(key.clone(), &member.id);
                assert!(other.is_none(), "{key:?} has TWO READERS: {:?}", self.clients);
                let readers = self.readers.entry(key).or_default();
                readers.push(member.id.clone());
                readers.dedup();
            }
        }
    }

    pub(super) fn begin(&self, index: usize, partition: AssignedPartition) -> Transaction {
        let client = &self.clients[index];
        let n_readers = self.readers[&key(&partition)].len();
        Transaction { member: client.member.clone(), epoch: client.epoch, partition, n_readers }
    }

    /// Sends a transaction's offset, and returns whether it is accepted.
    pub(super) fn commit(&mut self, transaction: &Transaction) -> bool {
        let Transaction { member, epoch, partition, n_readers } = transaction;
        let name = &*partition.topic.name;
        let held = self.group.check_commit(
            member,
            *epoch,
            &offsets(partition),
            CommitKind::Transactional,
            self.now,
        );
        let is_accepted = held.is_ok_and(|held| held.check(name, &self.topics).is_ok());
        if is_accepted {
            assert_eq!(self.readers[&key(partition)].len(), *n_readers, "a STALE COMMIT");
            assert_eq!(
                self.topics.topic_id(name),
                Some(partition.topic.id),
                "an offset of a FORMER TOPIC"
            );
        }
        is_accepted
    }
}

pub(super) fn offsets(partition: &AssignedPartition) -> Vec<(String, Vec<Commit>)> {
    let commit = Commit { index: partition.number, offset: 1, note: String::new() };
    vec![(partition.topic.name.to_string(), vec![commit])]
}

pub(super) fn key(partition: &AssignedPartition) -> (Arc<str>, i32) {
    (Arc::clone(&partition.topic.name), partition.number)
}
