//! The client's calls against a scripted cluster: what they return, retry and give up.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::cluster::{Cluster, Fault};
use super::recorded::{TOPICS, end, line, seen};
use crate::client::kafka::{KafkaClient, KafkaConfig, KafkaErrorKind, PartitionId, PartitionRange};
use crate::log::access::{AclRule, Operation, PatternType, Permission, ResourceType};

const PATIENT: Duration = Duration::from_secs(60);

fn range(topic: &str, from: u64, until: u64) -> PartitionRange {
    let partition = PartitionId { topic: topic.to_owned(), partition: 0 };
    PartitionRange {
        partition,
        topic_id: None,
        leader_epoch: None,
        from,
        until,
        is_compacted: false,
        expects_gap: false,
    }
}

fn whole_topics() -> Vec<PartitionRange> {
    TOPICS.map(|topic| range(topic, 0, end(topic))).into()
}

/// The lines of a range's records and whether compaction has removed any, or its error.
type Outcome = Result<(Vec<String>, bool), KafkaErrorKind>;

fn whole(topic: &str) -> Outcome {
    Ok((seen(topic, 0..end(topic)), topic == "compacted"))
}

/// Reads ranges, and checks that each comes in one piece and reaches its end.
fn read(client: &KafkaClient, ranges: &[PartitionRange]) -> Vec<Outcome> {
    let mut outcomes: Vec<Outcome> = vec![Ok((Vec::new(), false)); ranges.len()];
    let mut chunks = client.read(ranges.to_vec());
    let mut unfinished = None;
    let mut n_finished = 0;
    while let Some((index, chunk)) = chunks.next_chunk().expect("no interruption") {
        assert_eq!(unfinished.unwrap_or(index), index);
        unfinished = chunk.as_ref().is_ok_and(|it| it.next < ranges[index].until).then_some(index);
        n_finished += usize::from(unfinished.is_none());
        let (mut lines, has_removed) = outcomes[index].clone().expect("nothing follows an error");
        outcomes[index] = chunk.map_err(|error| error.kind).map(|chunk| {
            lines.extend(chunk.records().map(line));
            (lines, has_removed || chunk.has_removed)
        });
    }
    assert_eq!(n_finished, ranges.len());
    outcomes
}

#[test]
fn reading_goes_on_through_leader_changes_broken_connections_and_quotas() {
    use Fault::{Disconnect, LeaderChange, NoRecords, Throttle};
    let cluster = Cluster::start();
    let client = cluster.client(PATIENT);
    for faults in
        [vec![], vec![LeaderChange, Disconnect, Disconnect, Throttle, NoRecords, LeaderChange]]
    {
        cluster.script.lock().faults = faults.into();
        assert_eq!(read(&client, &whole_topics()), TOPICS.map(whole));
        assert!(cluster.script.lock().faults.is_empty());
    }
}

#[test]
fn a_range_is_not_read_from_a_newer_leader_than_it_names() {
    let cluster = Cluster::start();
    let mut ranges = whole_topics();
    ranges[0].leader_epoch = Some(i32::MAX);
    ranges[1].leader_epoch = Some(i32::MIN);
    let mut expected = TOPICS.map(whole);
    expected[1] = Err(KafkaErrorKind::NewLeader);
    assert_eq!(read(&cluster.client(PATIENT), &ranges), expected);
}

#[test]
fn small_partitions_share_one_fetch() {
    let cluster = Cluster::start();
    cluster.script.lock().sends_all = true;
    let mut ranges = whole_topics();
    ranges.push(range("codecs", 5, 5));
    assert_eq!(read(&cluster.client(PATIENT), &ranges)[..4], TOPICS.map(whole));
    assert_eq!(cluster.script.lock().n_fetches, 1);
}

#[test]
fn a_failing_range_does_not_stop_the_others() {
    for (code, kind) in [
        (1, KafkaErrorKind::OutOfRange { offset: 0 }),
        (2, KafkaErrorKind::Corrupt { offset: 0 }),
        (29, KafkaErrorKind::Denied),
        (56, KafkaErrorKind::Unavailable),
    ] {
        let cluster = Cluster::start();
        cluster.script.lock().failing = Some(("codecs", code));
        let mut ranges = whole_topics();
        ranges.push(range("missing", 0, 1));
        let mut expected = Vec::from(TOPICS.map(whole));
        expected[1] = Err(kind);
        expected.push(Err(KafkaErrorKind::UnknownTopic));
        assert_eq!(read(&cluster.client(Duration::ZERO), &ranges), expected);
    }
}

#[test]
fn a_response_that_begins_after_the_wanted_offset_is_out_of_range() {
    let cluster = Cluster::start();
    cluster.script.lock().late_start = Some(("codecs", 1));
    let mut expected = Vec::from(TOPICS.map(whole));
    expected[1] = Err(KafkaErrorKind::OutOfRange { offset: 0 });
    assert_eq!(read(&cluster.client(Duration::ZERO), &whole_topics()), expected);
}

#[test]
fn empty_responses_are_never_taken_for_a_gap() {
    let cluster = Cluster::start();
    for (is_compacted, retry_for, expected) in [
        (true, PATIENT, whole("append-time")),
        (false, PATIENT, whole("append-time")),
        (true, Duration::ZERO, Err(KafkaErrorKind::NoRecords { offset: 0 })),
        (false, Duration::ZERO, Err(KafkaErrorKind::Unavailable)),
    ] {
        cluster.script.lock().faults = vec![Fault::NoRecords; 3].into();
        let ranges = [PartitionRange { is_compacted, ..range("append-time", 0, 3) }];
        assert_eq!(read(&cluster.client(retry_for), &ranges), [expected]);
    }
}

#[test]
fn nothing_more_comes_of_a_skipped_range() {
    let cluster = Cluster::start();
    let client = cluster.client(PATIENT);
    let mut chunks = client.read(whole_topics());
    let mut indexes = Vec::new();
    while let Some((index, _)) = chunks.next_chunk().expect("no interruption") {
        indexes.push(index);
        chunks.skip(index);
    }
    assert_eq!(indexes, [0, 1, 2, 3]);
}

#[test]
fn a_stop_ends_the_retries() {
    let cluster = Cluster::start();
    cluster.script.lock().failing = Some(("codecs", 56));
    let script = Arc::clone(&cluster.script);
    let client = KafkaClient::new(cluster.config(), move || script.lock().n_fetches > 1);
    let client = client.expect("a client");
    let error = client.read(vec![range("codecs", 0, 1)]).next_chunk().expect_err("it is stopped");
    assert_eq!(error.kind, KafkaErrorKind::Interrupted);
}

#[test]
fn a_request_that_the_broker_lacks_is_an_error_and_no_empty_list() {
    let cluster = Cluster::start();
    let error =
        cluster.client(PATIENT).groups(&[].into()).expect_err("the broker has no ListGroups");
    assert!(error.message.ends_with("offers no known version of ListGroups"), "{error}");
}

#[test]
fn the_first_contact_with_a_wrong_port_says_why() {
    for (response, expected) in [
        (&b"HTTP/1.1 400 Bad Request\r\n\r\n"[..], "doesn't respond in Kafka's protocol"),
        (b"\x15\x03\x03\x00\x02\x02\x50", "expects TLS"),
        (b"\0\0\0\x0a\0\0\0\x01\0\0\x7f\xff\xff\xff", "a count exceeds the bytes that remain"),
        (b"", "has closed the connection"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let server = thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a connection");
            assert!(stream.read(&mut [0; 1024]).expect("a request") > 0);
            stream.write_all(response).expect("a response");
        });
        let mut config = KafkaConfig::load(Some(&address), None, None).expect("a configuration");
        config.contact_for = Duration::ZERO;
        let client = KafkaClient::new(config, || false).expect("a client");
        let error = client.metadata().expect_err("it isn't Kafka");
        assert!(error.message.contains(&address) && error.message.ends_with(expected), "{error}");
        server.join().expect("the server");
    }
}

#[test]
fn a_change_goes_to_the_given_broker_and_to_the_controller_only_if_that_declines() {
    let cluster = Cluster::start();
    cluster.script.lock().controller = 1;
    let client = cluster.client(PATIENT);
    let rules = [AclRule {
        resource: ResourceType::Topic,
        pattern: PatternType::Literal,
        name: "orders".to_owned(),
        principal: "User:ann".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }];
    for (needs_controller, asked) in [(false, &[0][..]), (true, &[0, 1])] {
        cluster.script.lock().needs_controller = needs_controller;
        client.add_rules(&rules).expect("added");
        assert_eq!(std::mem::take(&mut cluster.script.lock().changes), asked);
    }
    assert!(!client.is_proglog().expect("metadata"));
}
