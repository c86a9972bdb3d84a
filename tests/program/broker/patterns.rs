//! Members that subscribe with a pattern. They send their heartbeats as Java's consumer does.

use std::thread::sleep;
use std::time::Duration;

use kafka_protocol::messages::consumer_group_heartbeat_response::TopicPartitions;
use kafka_protocol::messages::{
    ApiKey, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatResponse,
};
use kafka_protocol::protocol::Decodable;

use crate::broker::support::{Broker, GROUP, TOPIC, until};
use crate::broker::wire::{Wire, text};
use crate::kafka::{Connection, Fields};

const INVALID_REGULAR_EXPRESSION: i16 = 128;

/// The length of a compact string or array that is null, and of one that is empty.
const NULL: i8 = 0;
const EMPTY: i8 = 1;

/// A member that sends all fields only when it joins, and lists its partitions once for each new assignment.
struct JavaMember {
    connection: Connection,
    id: &'static str,
    epoch: i32,
    assignment: Vec<TopicPartitions>,
    has_to_list: bool,
    /// Whether each heartbeat with a list is a full one, as if its first attempt had failed.
    is_unlucky: bool,
}

impl JavaMember {
    /// The error is the server's reason for rejecting the pattern.
    fn join(broker: &Broker, id: &'static str, pattern: &str) -> Result<JavaMember, String> {
        let connection = broker.connect();
        let mut member = JavaMember {
            connection,
            id,
            epoch: 0,
            assignment: Vec::new(),
            has_to_list: false,
            is_unlucky: false,
        };
        let request = member.head().i32(600_000).i8(EMPTY).compact(pattern).i8(NULL).i8(EMPTY);
        member.send(request).map(|()| member)
    }

    /// Sends a heartbeat. Its list has only the topics whose names the member can look up. Returns the partitions of
    /// the assignment that the member has afterwards.
    fn heartbeat(&mut self, knows: impl Fn(&TopicPartitions) -> bool) -> Vec<i32> {
        let rebalance_timeout_ms = if self.is_unlucky && self.has_to_list { 600_000 } else { -1 };
        let mut request = self.head().i32(rebalance_timeout_ms).i8(NULL).i8(NULL).i8(NULL);
        if std::mem::take(&mut self.has_to_list) {
            let known = Vec::from_iter(self.assignment.iter().filter(|topic| knows(topic)));
            request = request.i8(EMPTY + known.len() as i8);
            for TopicPartitions { topic_id, partitions, .. } in known {
                request = request.raw(topic_id.as_bytes()).i8(EMPTY + partitions.len() as i8);
                request = partitions.iter().copied().fold(request, Fields::i32).i8(0);
            }
        } else {
            request = request.i8(NULL);
        }
        self.send(request).expect("a member");
        self.assignment.iter().flat_map(|topic| topic.partitions.clone()).collect()
    }

    /// The fields up to the rack.
    fn head(&self) -> Fields {
        Fields::default().i8(0).compact(GROUP).compact(self.id).i32(self.epoch).i8(NULL).i8(NULL)
    }

    fn send(&mut self, request: Fields) -> Result<(), String> {
        // The crate has only version 0, which lacks the pattern, but has the same response.
        self.connection.send(ApiKey::ConsumerGroupHeartbeat as i16, 1, &request.i8(0));
        let mut body = self.connection.try_receive_frame().expect("a response").slice(5..);
        let response = ConsumerGroupHeartbeatResponse::decode(&mut body, 0).expect("a response");
        if response.error_code != 0 {
            assert_eq!(response.error_code, INVALID_REGULAR_EXPRESSION);
            return Err(response.error_message.expect("a reason").to_string());
        }
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment
            && assignment.topic_partitions != self.assignment
        {
            self.assignment = assignment.topic_partitions;
            self.has_to_list = true;
        }
        Ok(())
    }
}

/// The names of the topics that a pattern finds.
fn matched(broker: &Broker, pattern: &str) -> Result<Vec<String>, String> {
    JavaMember::join(broker, "only", pattern)?;
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(GROUP)]);
    let mut group = Wire::new(broker.connect(), 0).call(&request).groups.remove(0);
    let topics = group.members.remove(0).assignment.topic_partitions;
    Ok(topics.iter().map(|topic| topic.topic_name.to_string()).collect())
}

/// The expected names are those for which RE2's `fullmatch` succeeds.
#[test]
fn a_pattern_finds_the_topics_that_re2_matches() {
    let broker = Broker::start();
    for topic in ["K", "a-b", "a.b", "aa", "e", "orders-1", "orders-eu.west"] {
        broker.connect().create_topic(topic, 1, &[]).expect("created");
    }
    let cases: &[(&str, &[&str])] = &[
        (r"orders-[\w-.]+", &["orders-1", "orders-eu.west"]),
        (r"(^orders-\d)|a", &["orders-1"]),
        (r"[a-z&&[^e]]", &[]),
        (r"[a-z&&e]", &["e", "t"]),
        (r"[a-z~~e]", &["e", "t"]),
        (r"a[+--]b", &["a-b"]),
        (r"a[[.]b", &["a.b"]),
        (r"[]e]", &["e"]),
        (r"a[^[:^punct:].]b", &["a-b"]),
        (r"\Qa.b\E", &["a.b"]),
        (r"\Qa\E+|\Qa.b", &["a.b", "aa"]),
        (r"a{,2}", &[]),
        (r"a{2}|e{01}|t{", &["aa"]),
        (r"a{1,}?", &["aa"]),
        (r"\<e\>", &[]),
        (r"\141\x61|\x{65}", &["aa", "e"]),
        (r"(?i:A)a|E", &["aa"]),
        (r"(T(?i)|E)|k", &["e"]),
        (r"(?i)\x{212A}|(?-i:E)", &["K"]),
        (r"(?i)[^a-s]", &["t"]),
        (r"(?P<first>a)\B.|\Aa\b\W.\z", &["a-b", "a.b", "aa"]),
        (r"é|[^é]", &["K", "e", "t"]),
    ];
    for (pattern, names) in cases {
        assert_eq!(matched(&broker, pattern).expect(pattern), *names, "{pattern}");
    }
}

#[test]
fn a_pattern_that_re2_rejects_or_that_is_not_supported_gets_its_reason() {
    let broker = Broker::start();
    for (pattern, reason) in [
        ("a)|(b", "at byte 2, `)` closes no group"),
        ("(a", "lacks its `)`"),
        ("a[b", "at byte 2, a class lacks its `]`"),
        ("[b-a]", "ends before its start"),
        ("[[:letter:]]", "unknown name"),
        ("*a", "nothing to repeat"),
        ("a++", "a repetition is repeated"),
        ("a{1001}", "at most 1000"),
        ("(?=a)", "no lookahead"),
        ("(?x) t", "needs the flags"),
        (r"(t)\1", "an escape"),
        (r"\u0074", "an escape"),
        (r"\pL", "Unicode classes"),
        ("((a{100}){100}){100}", "too large"),
    ] {
        let said = matched(&broker, pattern).expect_err(pattern);
        assert!(said.contains(reason), "{pattern}: {said}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_member_that_misses_a_topic_that_was_created_again_blocks_no_newcomer() {
    std::thread::scope(|scope| {
        scope.spawn(|| settle_after_creating_again(false));
        settle_after_creating_again(true);
    });
}

fn settle_after_creating_again(is_unlucky: bool) {
    let broker = Broker::start();
    let mut first = JavaMember::join(&broker, "first", "t.*").expect("joined");
    first.is_unlucky = is_unlucky;
    let former_id = first.assignment[0].topic_id;
    let knows = |topic: &TopicPartitions| topic.topic_id == former_id;
    assert_eq!(first.heartbeat(knows), [0, 1, 2]);
    broker.connect().delete_topic(TOPIC).expect("deleted");
    broker.connect().create_topic(TOPIC, 2, &[]).expect("created");
    until("it gets the new topic", || (first.heartbeat(knows) == [0, 1]).then_some(()));

    let mut second = JavaMember::join(&broker, "second", "t.*").expect("joined");
    until("the newcomer gets its share", || {
        // Clients pause between their heartbeats, and the test would otherwise keep a core busy.
        sleep(Duration::from_millis(100));
        let granted = second.heartbeat(|_| true);
        let mut kept = first.assignment.iter().flat_map(|topic| &topic.partitions);
        assert!(kept.all(|it| !granted.contains(it)), "a partition has TWO READERS");
        first.heartbeat(knows);
        (granted.len() == 1).then_some(())
    });
    assert_eq!(first.heartbeat(knows).len(), 1);
    until("a warning", || broker.0.said(0).contains("restart that member").then_some(()));
}
