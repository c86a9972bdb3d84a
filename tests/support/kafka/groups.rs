//! The calls about consumer groups and their offsets.

use super::{Connection, Fields, Outcome, Response, api};

/// A member's claim to a generation of its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) group: String,
    pub(crate) generation: i32,
    pub(crate) id: String,
    /// The id that a static member gives itself.
    pub(crate) instance: Option<String>,
}

impl Member {
    /// A consumer that hasn't joined its group. Kafka calls one that commits like this a simple consumer.
    pub(crate) fn outside(group: &str) -> Member {
        Member { group: group.to_owned(), generation: -1, id: String::new(), instance: None }
    }

    fn claim(&self) -> Fields {
        let group = Fields::default().string(&self.group).i32(self.generation);
        group.string(&self.id).nullable_string(self.instance.as_deref())
    }
}

/// The rest of a JoinGroup request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Join {
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) protocol_type: &'static str,
    /// The preferred one first.
    pub(crate) assignors: &'static [&'static str],
    pub(crate) subscription: &'static str,
}

impl Default for Join {
    /// No test waits for these timeouts.
    fn default() -> Join {
        Join {
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            protocol_type: "consumer",
            assignors: &["range"],
            subscription: "topics",
        }
    }
}

/// A consumer's subscription to one topic, or with `partitions` its assignment there. Short names and small numbers make
/// it valid UTF-8.
pub(crate) fn consumer_protocol(topic: &str, partitions: Option<&[i32]>) -> &'static str {
    let mut fields = Fields::default().i16(0).i32(1).string(topic);
    if let Some(partitions) = partitions {
        fields = fields.array(partitions, |out, partition| out.i32(*partition));
    }
    String::from_utf8(fields.bytes(&[]).0).expect("UTF-8").leak()
}

/// The response to JoinGroup. With `MEMBER_ID_REQUIRED` it has an id, too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Joined {
    pub(crate) outcome: Outcome<()>,
    pub(crate) generation: i32,
    pub(crate) assignor: String,
    pub(crate) leader: String,
    pub(crate) id: String,
    /// The id and the subscription of each member; only for the leader.
    pub(crate) members: Vec<(String, String)>,
}

/// A group's offset in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Commit {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) metadata: String,
}

impl Commit {
    pub(crate) fn new(topic: &str, partition: i32, offset: i64) -> Commit {
        Commit { topic: topic.to_owned(), partition, offset, metadata: String::new() }
    }
}

/// The response to DescribeGroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Described {
    pub(crate) state: String,
    /// The id and the assignment of each member.
    pub(crate) members: Vec<(String, String)>,
}

fn text(response: &mut Response) -> String {
    String::from_utf8(response.bytes()).expect("UTF-8")
}

impl Connection {
    /// Returns the coordinator's `HOST:PORT`.
    pub(crate) fn find_coordinator(&mut self, group: &str) -> Outcome<String> {
        let body = Fields::default().string(group).i8(0);
        let mut response = self.call(api::FIND_COORDINATOR, 2, &body);
        response.skip_throttle_time().outcome()?;
        let _message = response.string();
        let _node = response.i32();
        Ok(format!("{}:{}", response.string(), response.i32()))
    }

    /// Sends JoinGroup, which may wait for the other members. [`Connection::joined`] has the result.
    pub(crate) fn send_join(&mut self, member: &Member, join: Join) -> &mut Connection {
        let group = Fields::default().string(&member.group);
        let timeouts = group.i32(join.session_timeout_ms).i32(join.rebalance_timeout_ms);
        let ids = timeouts.string(&member.id).nullable_string(member.instance.as_deref());
        let body = ids.string(join.protocol_type).array(join.assignors, |out, assignor| {
            out.string(assignor).bytes(join.subscription.as_bytes())
        });
        self.send(api::JOIN_GROUP, 5, &body)
    }

    pub(crate) fn joined(&mut self) -> Joined {
        let mut response = self.receive();
        Joined {
            outcome: response.skip_throttle_time().outcome(),
            generation: response.i32(),
            assignor: response.string(),
            leader: response.string(),
            id: response.string(),
            members: response.array(|member| {
                let id = member.string();
                let _instance = member.string();
                (id, text(member))
            }),
        }
    }

    /// Sends SyncGroup, which waits for that of the group's leader. [`Connection::synced`] has the result.
    pub(crate) fn send_sync(
        &mut self,
        member: &Member,
        assignments: &[(&str, &str)],
    ) -> &mut Connection {
        let body = member
            .claim()
            .array(assignments, |out, (id, assigned)| out.string(id).bytes(assigned.as_bytes()));
        self.send(api::SYNC_GROUP, 3, &body)
    }

    /// Returns the member's assignment.
    pub(crate) fn synced(&mut self) -> Outcome<String> {
        let mut response = self.receive();
        response.skip_throttle_time().outcome().map(|()| text(&mut response))
    }

    /// Joins a group as its only member, and assigns itself these partitions.
    pub(crate) fn join_alone(&mut self, group: &str, topic: &str, partitions: &[i32]) -> Member {
        let join = Join { subscription: consumer_protocol(topic, None), ..Join::default() };
        let mut member = Member::outside(group);
        member.id = self.send_join(&member, join).joined().id;
        member.generation = self.send_join(&member, join).joined().generation;
        let assignment = consumer_protocol(topic, Some(partitions));
        assert_eq!(
            self.send_sync(&member, &[(&member.id, assignment)]).synced().as_deref(),
            Ok(assignment)
        );
        member
    }

    pub(crate) fn heartbeat(&mut self, member: &Member) -> Outcome<()> {
        self.call(api::HEARTBEAT, 3, &member.claim()).skip_throttle_time().outcome()
    }

    pub(crate) fn leave(&mut self, member: &Member) -> Outcome<()> {
        let group = Fields::default().string(&member.group).i32(1);
        let body = group.string(&member.id).nullable_string(member.instance.as_deref());
        let mut response = self.call(api::LEAVE_GROUP, 3, &body);
        response.skip_throttle_time().outcome()?;
        assert_eq!(response.skip(4).string(), member.id);
        let _instance = response.string();
        response.outcome()
    }

    /// Sends OffsetCommit. [`Connection::commit_outcomes`] has the result.
    pub(crate) fn send_commit(&mut self, member: &Member, commits: &[Commit]) -> &mut Connection {
        let topics = Vec::from_iter(commits.chunk_by(|one, next| one.topic == next.topic));
        let body = member.claim().array(&topics, |out, commits| {
            out.string(&commits[0].topic).array(commits, |out, commit| {
                out.i32(commit.partition).i64(commit.offset).i32(-1).string(&commit.metadata)
            })
        });
        self.send(api::OFFSET_COMMIT, 7, &body)
    }

    /// Returns the outcome for each partition.
    pub(crate) fn commit_outcomes(&mut self) -> Vec<Outcome<()>> {
        let topics = self.receive().skip_throttle_time().array(|topic| {
            let _name = topic.string();
            topic.array(|partition| partition.skip(4).outcome())
        });
        topics.concat()
    }

    pub(crate) fn commit(&mut self, member: &Member, commit: Commit) -> Outcome<()> {
        self.send_commit(member, &[commit]).commit_outcomes()[0]
    }

    /// Returns the group's offset in a partition, which is -1 if it has none.
    pub(crate) fn committed(&mut self, group: &str, topic: &str, index: i32) -> Outcome<Commit> {
        let body = Fields::default().string(group).partition(topic, index);
        self.fetch_offsets(&body).map(|mut commits| commits.remove(0))
    }

    pub(crate) fn all_committed(&mut self, group: &str) -> Outcome<Vec<Commit>> {
        self.fetch_offsets(&Fields::default().string(group).i32(-1))
    }

    fn fetch_offsets(&mut self, body: &Fields) -> Outcome<Vec<Commit>> {
        let mut response = self.call(api::OFFSET_FETCH, 5, body);
        let topics = response.skip_throttle_time().array(|topic| {
            let name = topic.string();
            topic.array(|fields| {
                let partition = fields.i32();
                let offset = fields.i64();
                let _leader_epoch = fields.i32();
                let metadata = fields.string();
                fields.outcome().map(|()| Commit {
                    topic: name.clone(),
                    partition,
                    offset,
                    metadata,
                })
            })
        });
        response.outcome()?;
        topics.into_iter().flatten().collect()
    }

    pub(crate) fn describe_group(&mut self, group: &str) -> Outcome<Described> {
        let body = Fields::default().i32(1).string(group).i8(0);
        let mut response = self.call(api::DESCRIBE_GROUPS, 4, &body);
        response.skip_throttle_time().skip(4).outcome()?;
        let [_group, state, _protocol_type, _assignor] = [(); 4].map(|()| response.string());
        let members = response.array(|member| {
            let [id, _instance, _client, _host] = [(); 4].map(|()| member.string());
            let _subscription = member.bytes();
            (id, text(member))
        });
        Ok(Described { state, members })
    }

    /// Returns the names of all groups.
    pub(crate) fn groups(&mut self) -> Outcome<Vec<String>> {
        let mut response = self.call(api::LIST_GROUPS, 2, &Fields::default());
        response.skip_throttle_time().outcome()?;
        Ok(response.array(|group| (group.string(), group.string()).0))
    }

    pub(crate) fn delete_offset(&mut self, group: &str, topic: &str, index: i32) -> Outcome<()> {
        let body = Fields::default().string(group).partition(topic, index);
        let mut response = self.call(api::OFFSET_DELETE, 0, &body);
        response.outcome()?;
        response.skip_throttle_time().skip_partition().outcome()
    }

    pub(crate) fn delete_group(&mut self, group: &str) -> Outcome<()> {
        let body = Fields::default().i32(1).string(group);
        let mut response = self.call(api::DELETE_GROUPS, 1, &body);
        assert_eq!(response.skip_throttle_time().skip(4).string(), group);
        response.outcome()
    }
}
