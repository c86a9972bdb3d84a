//! What a topic remembers of its definition: the text of its settings, and its replication factor.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest, MetadataRequest};
use rustix::process::Signal;

use crate::broker::conformance::settings::Change::{self, Append, Delete, Set, Subtract};
use crate::broker::conformance::settings::{TOPIC_RESOURCE, assert_own, change, describe};
use crate::broker::conformance::{describe_cluster, reassign};
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{Broker, TOPIC, block_on, until};
use crate::broker::wire::{Wire, find, message, only, text};
use crate::cli::support::{promote, unmark};
use crate::kafka::{Batch, Connection, Record, code};
use crate::servers::{Servers, own_address, proglog};

const MAX: &str = "9223372036854775807";

/// Every topic setting of Kafka 3.9: its name, its default, another value, and whether three nodes accept that one.
const SETTINGS: [(&str, &str, &str, bool); 36] = [
    ("cleanup.policy", "delete", "delete,compact", true),
    ("compression.gzip.level", "-1", "9", true),
    ("compression.lz4.level", "9", "17", true),
    ("compression.type", "producer", "lz4", true),
    ("compression.zstd.level", "3", "-5", true),
    ("delete.retention.ms", "86400000", "0", true),
    ("file.delete.delay.ms", "60000", "0", true),
    ("flush.messages", MAX, "1", true),
    ("flush.ms", MAX, "1000", true),
    ("follower.replication.throttled.replicas", "", "0:1,1:2", true),
    ("index.interval.bytes", "4096", "1024", true),
    ("leader.replication.throttled.replicas", "", "*", true),
    ("local.retention.bytes", "-2", "1000000", true),
    ("local.retention.ms", "-2", "3600000", true),
    ("max.compaction.lag.ms", MAX, "3600000", true),
    ("max.message.bytes", "1048588", "2147483647", true),
    ("message.downconversion.enable", "true", "false", true),
    ("message.format.version", "3.0-IV1", "2.8", true),
    ("message.timestamp.after.max.ms", MAX, "0", true),
    ("message.timestamp.before.max.ms", MAX, "3600000", false),
    ("message.timestamp.difference.max.ms", MAX, "3600000", false),
    ("message.timestamp.type", "CreateTime", "LogAppendTime", true),
    ("min.cleanable.dirty.ratio", "0.5", "0.010", true),
    ("min.compaction.lag.ms", "0", "60000", true),
    ("min.insync.replicas", "1", "2", true),
    ("preallocate", "false", "true", true),
    ("remote.log.copy.disable", "false", "true", true),
    ("remote.log.delete.on.disable", "false", "true", true),
    // `true` is accepted, too, but reads back only from a server that evicts.
    ("remote.storage.enable", "false", "FALSE", true),
    ("retention.bytes", "-1", "5000000000", true),
    ("retention.ms", "604800000", "0", true),
    ("segment.bytes", "1073741824", "52428800", true),
    ("segment.index.bytes", "10485760", "4096", true),
    ("segment.jitter.ms", "0", "1000", true),
    ("segment.ms", "604800000", "600000", true),
    ("unclean.leader.election.enable", "false", "true", false),
];

/// The settings that each topic has to show as its own.
type Expected = BTreeMap<&'static str, Vec<(&'static str, &'static str)>>;

/// Returns the error code.
pub(crate) fn alter(address: &str, topic: &str, changes: &[Change]) -> i16 {
    let wire = Wire::new(Connection::to(address), 1);
    change(&wire, &[(TOPIC_RESOURCE, topic, changes)], false)[0].0
}

/// Creates a topic with a replication factor, or with the replicas of each partition. Returns the error code.
pub(crate) fn create(address: &str, name: &str, factor: i16, assigned: &[(i32, &[i32])]) -> i16 {
    let wire = Wire::new(Connection::to(address), 7);
    let assignments = assigned.iter().map(|(partition_index, ids)| {
        let assignment =
            CreatableReplicaAssignment::default().with_partition_index(*partition_index);
        assignment.with_broker_ids(ids.iter().copied().map(BrokerId).collect())
    });
    let topic = message!(
        wire,
        CreatableTopic {
            name: text(name),
            num_partitions: if assigned.is_empty() { 2 } else { -1 },
            replication_factor: factor,
            assignments: assignments.collect(),
        }
    );
    only(&wire.call(&message!(wire, CreateTopicsRequest { topics: vec![topic] })).topics).error_code
}

/// The replicas that Metadata lists, which are the same for all partitions, and begin with the leader.
pub(crate) fn replicas(address: &str, topic: &str) -> Vec<i32> {
    let request = MetadataRequest::default().with_topics(None);
    let response = Wire::new(Connection::to(address), 9).call(&request);
    let partitions = &find(&response.topics, |it| it.name == Some(text(topic))).partitions;
    for partition in partitions {
        assert_eq!(partition.replica_nodes, partitions[0].replica_nodes);
        assert_eq!(partition.replica_nodes[0], partition.leader_id);
        assert!(partition.isr_nodes.iter().all(|id| partition.replica_nodes.contains(id)));
    }
    partitions[0].replica_nodes.iter().map(|id| id.0).collect()
}

/// Creates one topic with all defaults, and one for each setting that gets its default and then the other value.
fn define_all(address: &str) -> Expected {
    let mut client = Connection::to(address);
    let defaults = SETTINGS.map(|(name, default, ..)| (name, default));
    let given = defaults.map(|(name, default)| (name, default.to_owned()));
    assert_eq!(client.create_topic("defaults", 2, &given), Ok(()));
    let mut expected = Expected::from([("defaults", defaults.to_vec())]);
    for (name, default, other, is_accepted) in SETTINGS {
        assert_eq!(client.create_topic(name, 1, &[(name, default.to_owned())]), Ok(()), "{name}");
        assert_own(&mut client, name, &[(name, default)]);
        let error = if is_accepted { 0 } else { code::INVALID_CONFIG };
        assert_eq!(alter(address, name, &[Set(name, other)]), error, "{name}");
        expected.insert(name, vec![(name, if is_accepted { other } else { default })]);
    }
    expected
}

#[track_caller]
fn assert_all(address: &str, expected: &Expected) {
    let mut client = Connection::to(address);
    for (topic, settings) in expected {
        assert_own(&mut client, topic, settings);
    }
}

/// Stops the server, lets `fill` make a new directory for it, and starts it again.
pub(crate) fn replace_directory(broker: &mut Broker, fill: impl FnOnce(&str)) {
    broker.0.end(0, Signal::KILL);
    let dir = broker.0.log_dir(0);
    fs::remove_dir_all(&dir).expect("removed");
    fill(dir.to_str().expect("a path"));
    broker.0.start_one(0);
    block_on(broker.0.wait_for_status(0, "/readyz", 200));
}

pub(crate) fn restore(broker: &mut Broker, backup: &str) {
    replace_directory(broker, |dir| {
        block_on(proglog(&["-d", dir, "restore", backup])).expect("restored");
        promote(dir);
    });
}

fn restart_all(servers: &mut Servers) {
    for number in 0..3 {
        servers.end(number, Signal::TERM);
    }
    (0..3).for_each(|number| servers.start_one(number));
    for number in 0..3 {
        block_on(servers.wait_for_status(number, "/readyz", 200));
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn every_setting_reads_back_as_it_was_accepted_after_a_restart_a_failover_and_a_restore() {
    let (mut servers, leader) = start_cluster(&[]);
    // A follower forwards the definitions.
    let mut expected = define_all(&servers.kafka[(leader + 1) % 3]);
    assert_eq!(create(&servers.kafka[leader], "pair", 2, &[]), 0);
    assert_all(&servers.kafka[leader], &expected);

    restart_all(&mut servers);
    let leader = find_coordinator(&servers, None);
    assert_all(&servers.kafka[leader], &expected);

    servers.end(leader, Signal::KILL);
    let leader = find_coordinator(&servers, Some(leader));
    assert_all(&servers.kafka[leader], &expected);
    assert_eq!(replicas(&servers.kafka[leader], "pair").len(), 2);

    let scratch = tempfile::tempdir().expect("a directory");
    let backup = scratch.path().join("backup").display().to_string();
    block_on(servers.run(leader, &format!("backup {backup}"))).expect("a backup");
    drop(servers);
    let mut broker = Broker::start();
    restore(&mut broker, &backup);
    // A standalone server has only one replica, so it shows this setting as 1.
    expected.insert("min.insync.replicas", vec![("min.insync.replicas", "1")]);
    assert_all(broker.address(), &expected);
    let described = block_on(broker.0.run(0, "topics describe pair")).expect("a topic");
    assert!(described.contains("Kafka's replication factor: 2"), "{described}");
}

#[test]
fn every_setting_outlives_the_kill_of_a_standalone_server_and_can_be_deleted() {
    let mut broker = Broker::start();
    let mut client = broker.connect();
    // These logs make the catalog so large that the server appends its changes.
    client.create_topic(&"x".repeat(200), 25, &[]).expect("created");
    let accepted = SETTINGS
        .iter()
        .filter(|(name, .., is_accepted)| *is_accepted && *name != "min.insync.replicas");
    let given = Vec::from_iter(accepted.map(|(name, _, other, _)| (*name, *other)));
    let changes = Vec::from_iter(given.iter().map(|(name, value)| Set(name, value)));
    assert_eq!(alter(broker.address(), TOPIC, &changes), 0);
    broker.kill_and_restart();
    assert_own(&mut broker.connect(), TOPIC, &given);
    let deletions = Vec::from_iter(given.iter().map(|(name, _)| Delete(name)));
    assert_eq!(alter(broker.address(), TOPIC, &deletions), 0);
    broker.kill_and_restart();
    assert_own(&mut broker.connect(), TOPIC, &[]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn our_own_commands_replace_only_the_texts_that_they_outdate() {
    let (servers, leader) = start_cluster(&[]);
    let broker = Broker::start();
    for (servers, number) in [(&servers, leader), (&broker.0, 0)] {
        let address = &servers.kafka[number];
        let check = |flags: &str, own: &[_]| {
            block_on(servers.run(number, &format!("topics set {TOPIC} {flags} --yes")))
                .expect("a change");
            assert_own(&mut Connection::to(address), TOPIC, own);
        };
        let policy = ("cleanup.policy", "compact");
        let day = ("retention.ms", "86400000");
        let lz4 = ("compression.type", "lz4");
        let roll = ("segment.ms", "5");
        let given = [policy, day, lz4, roll];
        assert_eq!(alter(address, TOPIC, &given.map(|(name, value)| Set(name, value))), 0);
        check("--compress --partitions 4", &given);
        let plain = ("compression.type", "uncompressed");
        check("--compress=false", &[policy, day, plain, roll]);
        // The day has never applied, and must not seem to apply now.
        let size = ("retention.bytes", "1073741824");
        check("--retain-bytes 1GiB", &[("cleanup.policy", "compact,delete"), size, plain, roll]);
        check("--compact=false --retain-age 1s", &[("retention.ms", "1000"), size, plain, roll]);
    }
}

#[test]
fn a_retention_that_was_given_under_compact_applies_while_the_policy_has_delete() {
    let broker = Broker::start();
    let day = ("retention.ms", "86400000");
    let check = |changes: &[_], policy, is_applied: bool| {
        assert_eq!(alter(broker.address(), TOPIC, changes), 0);
        assert_own(&mut broker.connect(), TOPIC, &[("cleanup.policy", policy), day]);
        let listed = block_on(broker.0.run(0, "logs list")).expect("a list");
        assert_eq!(listed.matches("--retain-age 1d").count(), 3, "{listed}");
        let n_waiting = listed.matches("(without compaction: --retain-age 1d)").count();
        assert_eq!(n_waiting, if is_applied { 0 } else { 3 }, "{listed}");
        for path in ["/v1/topics", "/v1/topics/t", "/v1/logs", "/v1/logs/t~2"] {
            let (_, body) = block_on(broker.0.get(0, path)).expect("a response");
            let waits = body.contains(r#""waiting_retention":{"retain_age":"1d","#);
            assert_eq!(waits, !is_applied, "{body}");
        }
    };
    check(&[Set("cleanup.policy", "compact"), Set(day.0, day.1)], "compact", false);
    check(&[Append("cleanup.policy", "delete")], "compact,delete", true);
    check(&[Subtract("cleanup.policy", "delete")], "compact", false);
    check(&[Set("cleanup.policy", "delete")], "delete", true);
}

#[test]
fn our_own_commands_apply_a_retention_that_was_given_under_compact_unless_they_name_it() {
    let broker = Broker::start_with(&["--retain-age", "7d", "--max-record-bytes", "1000"]);
    let give = |changes: &[_]| assert_eq!(alter(broker.address(), TOPIC, changes), 0);
    let set = |flags: &str| {
        block_on(broker.0.run(0, &format!("topics set {TOPIC} {flags}"))).expect("a change");
        block_on(broker.0.run(0, "logs list")).expect("a list")
    };
    let compact = Set("cleanup.policy", "compact");
    let month = ("retention.ms", "2592000000");
    give(&[compact, Set(month.0, month.1)]);
    let listed = set("--compact=false --partitions 4");
    assert_eq!(listed.matches("--retain-age 30d").count(), 4, "{listed}");
    assert_own(&mut broker.connect(), TOPIC, &[month]);

    give(&[Set("cleanup.policy", "compact,delete"), Set(month.0, "-1")]);
    give(&[compact]);
    let listed = set("--compact=false");
    assert_eq!(listed.matches("--retain-age unlimited").count(), 4, "{listed}");

    give(&[compact, Set(month.0, month.1), Set("max.message.bytes", "5000")]);
    set("--retain-age default --max-record-bytes 1000");
    let own = [("cleanup.policy", "compact"), ("max.message.bytes", "1000")];
    assert_own(&mut broker.connect(), TOPIC, &own);
}

#[test]
fn in_a_cluster_a_topic_without_a_retention_gets_none_when_compaction_ends() {
    let (servers, leader) = start_cluster(&[]);
    let address = &servers.kafka[leader];
    for policy in ["compact", "delete"] {
        assert_eq!(alter(address, TOPIC, &[Set("cleanup.policy", policy)]), 0);
    }
    let own = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    assert_own(&mut Connection::to(address), TOPIC, &own);
}

#[test]
fn a_retention_of_zero_is_one_millisecond_and_only_for_kafkas_clients() {
    let broker = Broker::start();
    assert_eq!(alter(broker.address(), TOPIC, &[Set("retention.ms", "0")]), 0);
    let listed = block_on(broker.0.run(0, "topics list")).expect("a list");
    assert!(listed.contains("--retain-age 1ms"), "{listed}");
    block_on(broker.0.run(0, "topics set t --retain-age 0s")).expect_err("zero");
}

#[test]
fn a_limit_above_that_of_the_server_is_capped_with_a_warning() {
    let broker = Broker::start_with(&["--max-record-bytes", "1000"]);
    let mut client = broker.connect();
    let limit = ("max.message.bytes", "10485760");
    assert_eq!(client.create_topic("large", 1, &[(limit.0, limit.1.to_owned())]), Ok(()));
    assert_own(&mut client, "large", &[limit]);
    let batch = |n_bytes| Batch::of(&[Record::of(&vec![7; n_bytes])]).encode();
    assert_eq!(client.produce("large", &batch(900)), Ok(0));
    assert_eq!(client.produce("large", &batch(1100)), Err(code::MESSAGE_TOO_LARGE));
    let warning = "max.message.bytes=10485760 is capped at 1000";
    until("a warning", || broker.0.said(0).contains(warning).then_some(()));
}

#[test]
fn a_list_changes_by_its_items_and_is_bounded() {
    const LIST: &str = "leader.replication.throttled.replicas";
    let broker = Broker::start();
    let long = "0:1,".repeat(1025);
    for (change, error, value) in [
        (Append(LIST, "0:1, 0:2"), 0, "0:1,0:2"),
        (Append(LIST, "0:2,0:3"), 0, "0:1,0:2,0:3"),
        (Subtract(LIST, "0:1,0:9"), 0, "0:2,0:3"),
        (Set(LIST, &long), code::INVALID_CONFIG, "0:2,0:3"),
    ] {
        assert_eq!(alter(broker.address(), TOPIC, &[change]), error);
        assert_eq!(describe(&Wire::new(broker.connect(), 4), TOPIC)[LIST], value);
    }
}

#[test]
fn metadata_lists_as_many_replicas_as_were_asked_for_or_assigned() {
    let (servers, leader) = start_cluster(&[]);
    let address = &servers.kafka[leader];
    let [a, b, c] = replicas(address, TOPIC)[..] else {
        panic!("a topic without a factor has all voters")
    };
    assert_eq!(create(address, "one", 1, &[]), 0);
    assert_eq!(create(address, "assigned", -1, &[(1, &[b, c]), (0, &[c, a])]), 0);
    assert_eq!(Connection::to(address).grow_topic("one", 3), Ok(()));
    assert_eq!(["one", "assigned"].map(|topic| replicas(address, topic).len()), [1, 2]);
    let shown = |topic| describe(&Wire::new(Connection::to(address), 4), topic);
    assert_eq!(["one", TOPIC].map(|topic| shown(topic)["min.insync.replicas"].clone()), ["1", "2"]);
    let invalid: [&[(i32, &[i32])]; 6] = [
        &[(0, &[a, 7])],
        &[(0, &[a, a])],
        &[(0, &[])],
        &[(1, &[a])],
        &[(0, &[a]), (0, &[b])],
        &[(0, &[a]), (1, &[a, b])],
    ];
    for assigned in invalid {
        assert_eq!(
            create(address, "new", -1, assigned),
            code::INVALID_REPLICA_ASSIGNMENT,
            "{assigned:?}"
        );
    }
    assert_eq!(create(address, "new", 1, &[(0, &[a])]), code::INVALID_REQUEST);

    let wire = Wire::new(Connection::to(&servers.kafka[(leader + 1) % 3]), 0);
    assert_eq!(alter(address, "one", &[Set("segment.ms", "5")]), 0);
    let differing = reassign(&wire, "one", &[(0, Some(&[a, b])), (1, Some(&[a]))]);
    assert_eq!(differing, [code::INVALID_REPLICA_ASSIGNMENT; 2]);
    assert_eq!(reassign(&wire, "one", &[(0, Some(&[b, c])), (1, Some(&[c, a]))]), [0, 0]);
    assert_eq!(replicas(address, "one").len(), 2);
    assert_own(&mut Connection::to(address), "one", &[("segment.ms", "5")]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_keeps_its_factor_when_the_cluster_grows() {
    let mut servers = block_on(Servers::with_kafka(2, &[]));
    let address = &servers.kafka[0].clone();
    for (topic, factor) in [("pair", 2), ("all", -1)] {
        let exists =
            || [0, code::TOPIC_ALREADY_EXISTS].contains(&create(address, topic, factor, &[]));
        until("the topic exists", || exists().then_some(()));
    }
    let join = ["--vote", "--peer-addr", &own_address(), "--join", &servers.peers.join(",")];
    servers.flags[2] = join.map(str::to_owned).to_vec();
    servers.grpc.push(own_address());
    servers.start_one(2);
    block_on(servers.wait_for_status(2, "/readyz", 200));
    find_coordinator(&servers, None);
    for address in &servers.kafka {
        until("three voters", || (replicas(address, "all").len() == 3).then_some(()));
        assert_eq!(replicas(address, "pair").len(), 2);
    }
}

#[test]
fn a_backup_has_no_cluster_id() {
    let mut broker = Broker::start();
    let backup = broker.0.log_dir(0).with_extension("backup");
    block_on(broker.0.run(0, &format!("backup {}", backup.display()))).expect("a backup");
    // A promotion would give it an id.
    unmark(&backup);
    replace_directory(&mut broker, |dir| fs::rename(&backup, dir).expect("moved"));
    assert_eq!(broker.connect().topics(), [TOPIC]);
    assert_eq!(describe_cluster(&Wire::new(broker.connect(), 0)).0, "proglog");
}

#[test]
fn a_new_catalog_has_a_cluster_id_of_its_own_and_an_old_one_keeps_the_shared_name() {
    let id = |broker: &Broker| describe_cluster(&Wire::new(broker.connect(), 0)).0;
    let mut broker = Broker(block_on(Servers::standalone(&[])));
    let first = id(&broker);
    broker.connect().create_topic(TOPIC, 1, &[]).expect("created");
    broker.kill_and_restart();
    assert_eq!(id(&broker), first);

    replace_directory(&mut broker, |dir| {
        block_on(proglog(&["-d", dir, "topics", "create", TOPIC])).expect("created");
    });
    assert!(![&*first, "proglog"].contains(&&*id(&broker)));

    replace_directory(&mut broker, |dir| {
        let old = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/0.1.2/standalone");
        let copied = std::process::Command::new("cp").arg("-r").arg(old).arg(dir).status();
        assert!(copied.expect("cp runs").success());
    });
    broker.connect().create_topic("new", 1, &[]).expect("created");
    assert_eq!(id(&broker), "proglog");
}
