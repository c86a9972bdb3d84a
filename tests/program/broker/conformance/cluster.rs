//! ApiVersions, the login, DescribeCluster and DescribeLogDirs.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::*;

use super::{Case, offered};
use crate::broker::support::{Guarded, TOPIC};
use crate::broker::wire::{Wire, bytes, message, only, text};
use crate::kafka::{Batch, Connection, Fields, Record, api, code};

/// The types of endpoints.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(super) fn api_versions(&Case { broker, wire, .. }: &Case, _: &mut Connection) {
    let response = wire.call(&message!(wire, ApiVersionsRequest {
        [3..] client_software_name: text("reference"),
        [3..] client_software_version: text("1.0"),
    }));
    let apis = response.api_keys.iter().map(|api| (api.api_key, api.min_version..=api.max_version));
    assert_eq!(BTreeMap::from_iter(apis), offered(broker));
    // Some clients can't skip the tagged fields of this response.
    assert_eq!(response.with_api_keys(Vec::new()), ApiVersionsResponse::default());
}

pub(super) fn sasl_handshake(&Case { wire, .. }: &Case, _: &mut Connection) {
    for (mechanism, error) in [("SCRAM-SHA-256", code::UNSUPPORTED_SASL_MECHANISM), ("PLAIN", 0)] {
        let response = wire.call(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)));
        assert_eq!(response.error_code, error);
        let mechanisms = Vec::from_iter(response.mechanisms.iter().map(|name| name.as_str()));
        assert_eq!(mechanisms, ["PLAIN", "OAUTHBEARER"]);
    }
}

pub(super) fn sasl_authenticate(&Case { wire, .. }: &Case, _: &mut Connection) {
    let server = Guarded::start("p, root, *, admin\n");
    let authenticate = |token: &str| {
        let mut connection = Connection::to(&server.servers.kafka[0]);
        connection.call(api::SASL_HANDSHAKE, 1, &Fields::default().string("PLAIN"));
        let own = Wire::new(connection, wire.version);
        let request = message!(
            wire,
            SaslAuthenticateRequest { auth_bytes: bytes(&format!("\0user\0{token}")) }
        );
        (own.call(&request), own.into_connection())
    };
    let (rejected, _) = authenticate("wrong");
    assert_eq!(rejected.error_code, code::SASL_AUTHENTICATION_FAILED);
    assert!(rejected.error_message.is_some_and(|message| message.contains("token")));
    let (accepted, mut connection) = authenticate(&server.token("root"));
    assert_eq!((accepted.error_code, accepted.auth_bytes.len()), (0, 0));
    let lifetimes = if wire.version >= 1 { 1_800_000..=3_700_000 } else { 0..=0 };
    assert!(lifetimes.contains(&accepted.session_lifetime_ms), "{accepted:?}");
    assert_eq!(connection.create_topic(TOPIC, 1, &[]), Ok(()));
}

/// Sends DescribeCluster. Returns the cluster's id, the controller's address, and the addresses of all brokers.
pub(crate) fn describe_cluster(wire: &Wire) -> (String, String, Vec<String>) {
    let response = wire.call(&message!(
        wire,
        DescribeClusterRequest { include_cluster_authorized_operations: true }
    ));
    assert_eq!((response.error_code, response.endpoint_type), (0, BROKERS));
    assert!(response.cluster_authorized_operations > 0);
    let brokers = response.brokers.iter();
    let brokers =
        BTreeMap::from_iter(brokers.map(|it| (it.broker_id, format!("{}:{}", it.host, it.port))));
    let controller = brokers.get(&response.controller_id).cloned().unwrap_or_default();
    let mut addresses = Vec::from_iter(brokers.into_values());
    addresses.sort();
    (response.cluster_id.to_string(), controller, addresses)
}

pub(super) fn cluster_description(&Case { broker, wire, .. }: &Case, _: &mut Connection) {
    let metadata = Wire::new(broker.connect(), 2).call(&MetadataRequest::default());
    let id = metadata.cluster_id.expect("an id").to_string();
    let address = broker.address().to_owned();
    assert_eq!(describe_cluster(wire), (id, address.clone(), vec![address]));
    if wire.version >= 1 {
        let response =
            wire.call(&message!(wire, DescribeClusterRequest { endpoint_type: CONTROLLERS }));
        assert_eq!(response.error_code, code::MISMATCHED_ENDPOINT_TYPE);
    }
}

/// Sends DescribeLogDirs, with `None` for all topics. Returns the size of each partition, as `TOPIC-INDEX`.
pub(crate) fn log_dirs(wire: &Wire, topics: Option<&[(&str, &[i32])]>) -> BTreeMap<String, i64> {
    let topic = |(name, indexes): &(&str, &[i32])| {
        message!(wire, DescribableLogDirTopic { topic: text(name), partitions: indexes.to_vec() })
    };
    let topics = topics.map(|topics| topics.iter().map(topic).collect());
    let response = wire.call(&message!(wire, DescribeLogDirsRequest { topics }));
    let dir = only(&response.results);
    assert_eq!((response.error_code, dir.error_code), (0, 0));
    assert!(!dir.log_dir.is_empty() && dir.usable_bytes <= dir.total_bytes, "{dir:?}");
    let sizes = dir.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            assert_eq!((partition.offset_lag, partition.is_future_key), (0, false));
            (
                format!("{}-{}", topic.name.as_str(), partition.partition_index),
                partition.partition_size,
            )
        })
    });
    sizes.collect()
}

pub(super) fn describe_log_dirs(&Case { name, wire, .. }: &Case, client: &mut Connection) {
    client.produce(name, &Batch::of(&[Record::of(&[7; 10_000])]).encode()).expect("stored");
    let sizes = log_dirs(wire, Some(&[("absent", &[0]), (TOPIC, &[2, 7]), (name, &[0, 1])]));
    let expected = [format!("{name}-0"), format!("{name}-1"), format!("{TOPIC}-2")];
    assert_eq!(Vec::from_iter(sizes.keys().cloned()), expected);
    assert!((10_000..11_000).contains(&sizes[&expected[0]]), "{sizes:?}");
    assert_eq!(sizes[&expected[1]], 0);

    let all = log_dirs(wire, None);
    let n_partitions = client.topics().into_iter().flat_map(|topic| client.n_partitions(&topic));
    assert_eq!(all.len() as u32, n_partitions.sum::<u32>());
    assert_eq!(all[&expected[0]], sizes[&expected[0]]);
    assert_eq!(log_dirs(wire, Some(&[])), BTreeMap::new());
}
