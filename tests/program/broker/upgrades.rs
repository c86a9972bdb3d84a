//! A cluster with a node that is down, and was last seen with this version or an older one. `tests/harness/upgrade`
//! runs the older programs themselves.

use std::collections::BTreeMap;
use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use crate::broker::conformance::settings::Change::Set;
use crate::broker::conformance::settings::{self, TOPIC_RESOURCE, assert_own, codes};
use crate::broker::definitions::{alter, create, replicas};
use crate::broker::leaders::listed;
use crate::broker::producer_codecs::{LZ4, batch, learned, shown};
use crate::broker::restarts::{find_coordinator, start_cluster};
use crate::broker::support::{TOPIC, block_on, until};
use crate::broker::wire::Wire;
use crate::cluster::compressed_rounds::{events, has_plain_events};
use crate::kafka::{Connection, Fields, LONG_TIMEOUT_MS, Transactional, api, code};
use crate::servers::Servers;

const DOWN: usize = 2;
const DESCRIBE_CLUSTER: i16 = 60;

/// The newest version of OffsetCommit that a node offers, and whether it offers an API that 0.1.1 lacks.
fn offered(servers: &Servers, number: usize) -> (i16, bool) {
    let mut connection = Connection::to(&servers.kafka[number]);
    let mut response = connection.call(api::API_VERSIONS, 0, &Fields::default());
    assert_eq!(response.outcome(), Ok(()));
    let apis = BTreeMap::from_iter(response.array(|api| (api.i16(), api.skip(2).i16())));
    (apis[&api::OFFSET_COMMIT], apis.contains_key(&DESCRIBE_CLUSTER))
}

/// Kills all nodes once the others have saved the release of [`DOWN`], changes that, and starts the others again.
fn restart_without_one(servers: &mut Servers, change: impl Fn(&mut Value)) {
    let status = block_on(servers.run(0, "cluster status --output json")).expect("a status");
    let status: Value = serde_json::from_str(&status).expect("JSON");
    let id = status["servers"][DOWN]["id"].as_str().expect("an id");
    let id = u64::from_str_radix(id, 16).expect("a number").to_string();
    let files = [0, 1].map(|number| servers.log_dir(number).join("raft/neighbours.json"));
    let saved = files.clone().map(|file| {
        until("the release is saved", || {
            let peers: Value = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
            (peers[&id]["release"]["version"] == env!("CARGO_PKG_VERSION")).then_some(peers)
        })
    });
    for number in [DOWN, 0, 1] {
        servers.end(number, Signal::KILL);
    }
    for (number, mut peers) in saved.into_iter().enumerate() {
        change(&mut peers[&id]["release"]);
        fs::write(&files[number], peers.to_string()).expect("a file");
        servers.start_one(number);
    }
    for number in 0..DOWN {
        block_on(servers.wait_for_status(number, "/readyz", 200));
    }
    find_coordinator(servers, Some(DOWN));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_is_down_counts_with_the_version_that_it_had() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |_| {});
    assert_eq!(offered(&servers, 0), (9, true));
    block_on(servers.run(0, "logs create table --compact")).expect("no node is too old");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn newer_versions_are_offered_once_the_last_node_is_upgraded() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| {
        release["version"] = "0.1.1".into();
        release["protocol"] = 2.into();
    });
    assert_eq!([0, 1].map(|number| offered(&servers, number)), [(7, false); 2]);
    let status = block_on(servers.run(0, "cluster status")).expect("a status");
    assert!(status.contains(concat!("upgrade c to ", env!("CARGO_PKG_VERSION"))), "{status}");

    servers.start_one(DOWN);
    until("all versions are offered", || (offered(&servers, 0) == (9, true)).then_some(()));
    let status = block_on(servers.run(0, "cluster status")).expect("a status");
    assert!(!status.contains("different versions"), "{status}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn topics_get_definitions_only_once_the_last_node_can_read_them() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| {
        release["version"] = "0.1.2".into();
        release["protocol"] = 3.into();
    });
    let address = &servers.kafka[0].clone();
    let long = "0:1,".repeat(2000);
    let accepted = [
        Set("compression.type", "lz4"),
        Set("message.timestamp.type", "CreateTime"),
        Set("message.timestamp.after.max.ms", "3600000"),
        Set("leader.replication.throttled.replicas", &long),
    ];
    assert_eq!(alter(address, TOPIC, &accepted), 0);
    assert_eq!(create(address, "before", 2, &[]), 0);
    assert_eq!(replicas(address, "before").len(), 3);
    let append_time = [Set("message.timestamp.type", "LogAppendTime")];
    for change in [append_time[0], Set("message.timestamp.after.max.ms", "5")] {
        assert_eq!(
            alter(address, TOPIC, &[change, Set("retention.ms", "5")]),
            code::INVALID_CONFIG
        );
        let wire = Wire::new(Connection::to(address), 1);
        let validated = settings::change(&wire, &[(TOPIC_RESOURCE, TOPIC, &[change])], true);
        assert_eq!(codes(validated), [code::INVALID_CONFIG]);
    }
    assert_own(&mut Connection::to(address), TOPIC, &[("compression.type", "zstd")]);

    servers.start_one(DOWN);
    until("the setting is accepted", || (alter(address, TOPIC, &append_time) == 0).then_some(()));
    assert_eq!(create(address, "after", 2, &[]), 0);
    assert_eq!(replicas(address, "after").len(), 2);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_topic_gets_the_codec_of_its_producers_only_once_the_last_node_can_read_it() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| release["protocol"] = 4.into());
    let leader = block_on(servers.leader());
    until("an append", || {
        Connection::to(&servers.kafka[leader]).produce(TOPIC, &batch(LZ4, 1)).ok()
    });
    until("a failure", || servers.said(leader).contains("storing the codec").then_some(()));
    assert_eq!(shown(&servers, leader, TOPIC)["codec"], Value::Null);

    servers.start_one(DOWN);
    assert_eq!(learned(&servers, DOWN, TOPIC), "lz4");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn rounds_stay_plain_while_a_node_could_not_decompress_them() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| release["protocol"] = 4.into());
    block_on(servers.append(&Vec::from_iter(events().iter().map(String::as_str))));
    assert!((0..DOWN).all(|number| has_plain_events(&servers.log_dir(number))));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_transactional_producer_is_told_to_retry_until_the_last_node_has_transactions() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| release["protocol"] = 5.into());
    let address = &servers.kafka[block_on(servers.leader())].clone();
    let mut early = Connection::to(address);
    let mut response = early.call(api::API_VERSIONS, 0, &Fields::default());
    assert!(!response.skip(2).array(|api| (api.i16(), api.i32()).0).contains(&api::END_TXN));
    let mut find = || {
        let body = Fields::default().string("app").i8(1);
        early.call(api::FIND_COORDINATOR, 2, &body).skip_throttle_time().outcome()
    };
    assert_eq!(find(), Err(code::COORDINATOR_NOT_AVAILABLE));
    let init = Fields::default().string("app").i32(LONG_TIMEOUT_MS);
    let mut response = Connection::to(address).call(api::INIT_PRODUCER_ID, 1, &init);
    assert_eq!(response.skip_throttle_time().outcome(), Err(code::NOT_COORDINATOR));

    servers.start_one(DOWN);
    assert!(early.try_receive().is_none(), "the client has to connect again to learn of EndTxn");
    let address = &servers.kafka[find_coordinator(&servers, Some(DOWN))];
    let mut producer = Transactional::start(address, "other");
    producer.send(TOPIC, 0, &["a"]).and_then(|_| producer.commit()).expect("committed");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn beside_a_node_of_0_1_6_a_failed_node_is_listed_only_for_transactions() {
    let (mut servers, _) = start_cluster(&[]);
    restart_without_one(&mut servers, |release| release["protocol"] = 10.into());
    let address = &servers.kafka[find_coordinator(&servers, Some(DOWN))];
    let n_listed = |software| listed(address, software, "2.16.0").len();
    until("both nodes are listed", || (n_listed("kgo") == 2).then_some(()));
    assert_eq!(n_listed("librdkafka"), 2);
    Transactional::start(address, "app");
    assert_eq!(n_listed("librdkafka"), 3);
}
