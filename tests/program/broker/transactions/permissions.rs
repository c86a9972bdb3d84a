//! The ACL for transactions, and what the listing APIs show.

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::*;

use super::producers::errors_of;
use crate::broker::support::{GROUP, Guarded, TOPIC};
use crate::broker::wire::{Wire, only, text};
use crate::kafka::{Commit, Connection, LONG_TIMEOUT_MS, Member, Transactional, code};

const DENIED: i16 = code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;

/// `~` has no meaning in an id, although it separates a topic from its partition.
const POLICY: &str = "\
p, root, *, admin
p, root, *, produce
p, ann, transaction:ann~1, produce
p, ann, t, produce
p, ann, input, consume
p, ann, group:g, consume
p, bob, t, produce
p, bob, t, consume
p, bob, group:g, consume
p, bob, transaction:ann, produce
p, operator, transaction:root, admin
";

fn start() -> Guarded {
    let server = Guarded::start(POLICY);
    for topic in [TOPIC, "input"] {
        server.login("root").create_topic(topic, 1, &[]).expect("created");
    }
    server
}

fn producer(server: &Guarded, who: &str, id: &str) -> Transactional {
    Transactional::try_start(server.login(who), id, LONG_TIMEOUT_MS).expect("a producer id")
}

/// The ids that ListTransactions shows, separated by spaces.
pub(super) fn listed(connection: Connection) -> String {
    let response = Wire::new(connection, 0).call(&ListTransactionsRequest::default());
    assert_eq!(response.error_code, 0);
    Vec::from_iter(response.transaction_states.iter().map(|it| it.transactional_id.as_str()))
        .join(" ")
}

#[test]
fn every_request_needs_the_permission_for_its_id() {
    let server = start();
    let mut ann = producer(&server, "ann", "ann~1");
    let find = FindCoordinatorRequest::default().with_key(text("ann~1")).with_key_type(1);
    let found = ["ann", "bob"].map(|who| Wire::new(server.login(who), 2).call(&find).error_code);
    assert_eq!(found, [0, DENIED]);
    let started = Transactional::try_start(server.login("bob"), "ann~1", LONG_TIMEOUT_MS);
    assert_eq!(started.err(), Some(DENIED));
    let address = &server.servers.kafka[0];
    let mut bob = Transactional { connection: server.login("bob"), ..ann.reconnected(address) };
    assert_eq!(errors_of(&mut bob), [DENIED; 5]);
    // The rejected requests came over a newer connection, which hasn't replaced this one.
    ann.send(TOPIC, 0, &["a"]).expect("stored");
    ann.send_offset(&Member::outside(GROUP), &Commit::new("input", 0, 1)).expect("pending");
    assert_eq!(ann.commit(), Ok(()));
}

#[test]
fn topics_and_groups_need_their_own_permissions() {
    let server = start();
    let mut ann = producer(&server, "ann", "ann~1");
    let expected = [code::OPERATION_NOT_ATTEMPTED, code::TOPIC_AUTHORIZATION_FAILED];
    assert_eq!(ann.add_all(&[(TOPIC, 0), ("input", 0)]), expected.map(Err));
    assert_eq!(ann.add_offsets("other"), Err(code::GROUP_AUTHORIZATION_FAILED));
    let sent = ann.send_offset(&Member::outside(GROUP), &Commit::new(TOPIC, 0, 1));
    assert_eq!(sent, Err(code::TOPIC_AUTHORIZATION_FAILED));
    let sent = ann.commit_offset(&Member::outside("other"), &Commit::new("input", 0, 1));
    assert_eq!(sent, Err(code::GROUP_AUTHORIZATION_FAILED));
}

#[test]
fn lists_show_only_what_the_caller_may_use() {
    let server = start();
    let mut ann = producer(&server, "ann", "ann~1");
    let mut root = producer(&server, "root", "root");
    ann.add(TOPIC, 0).and_then(|()| root.add(TOPIC, 0)).expect("added");
    let lists = ["root", "ann", "bob", "operator"].map(|who| listed(server.login(who)));
    assert_eq!(lists, ["ann~1 root", "ann~1", "", "root"], "the ACL is ignored");

    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![text("root")]);
    let described = ["root", "operator", "ann"].map(|who| {
        let response = Wire::new(server.login(who), 0).call(&request);
        let state = only(&response.transaction_states);
        (state.error_code, state.producer_id.0, state.topics.len())
    });
    assert_eq!(described, [(0, root.producer.0, 1), (0, root.producer.0, 0), (DENIED, -1, 0)]);

    let topic = TopicRequest::default().with_name(text(TOPIC)).with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    let producers = ["root", "ann", "bob", "operator"].map(|who| {
        let response = Wire::new(server.login(who), 0).call(&request);
        let partition = only(&only(&response.topics).partitions);
        (partition.error_code, partition.active_producers.len())
    });
    assert_eq!(producers, [(0, 2), (0, 1), (0, 0), (code::TOPIC_AUTHORIZATION_FAILED, 0)]);
}
