//! Every version of every API against the crate kafka-protocol, which is generated from Kafka's specification.
//!
//! The crate encodes each request, with and without unknown tagged fields, and decodes the response. The small client
//! in `kafka` sets the scene and observes the effects, in versions of its own.

mod acls;
mod cluster;
mod groups;
mod offsets;
mod records;
pub(crate) mod settings;
mod topics;
mod transactions;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use kafka_protocol::messages::{ApiKey, ApiVersionsRequest};

use crate::broker::support::Broker;
use crate::broker::wire::Wire;
use crate::kafka::Connection;

pub(crate) use self::cluster::{describe_cluster, log_dirs};
pub(crate) use self::offsets::delete_offsets;
pub(crate) use self::topics::reassign;

/// One API in one version and encoding. The topic with the case's name exists, and has two partitions.
struct Case<'a> {
    broker: &'a Broker,
    /// A name for topics and groups that no other case uses.
    name: &'a str,
    wire: &'a Wire,
}

/// Returns the versions of each API key that the broker lists.
pub(crate) fn offered(broker: &Broker) -> BTreeMap<i16, RangeInclusive<i16>> {
    let response = Wire::new(broker.connect(), 0).call(&ApiVersionsRequest::default());
    let apis = response.api_keys.iter();
    apis.map(|api| (api.api_key, api.min_version..=api.max_version)).collect()
}

fn in_each_version(api: ApiKey, check: fn(&Case, &mut Connection)) {
    let broker = Broker::start();
    let mut client = broker.connect();
    for version in offered(&broker).remove(&(api as i16)).expect("an API that is offered") {
        // The crate lacks these versions of Kafka 4.0. Each adds one field.
        if version == 1
            && matches!(api, ApiKey::ConsumerGroupHeartbeat | ApiKey::ConsumerGroupDescribe)
        {
            continue;
        }
        assert!(version <= api.valid_versions().max, "the crate lacks version {version}");
        let is_flexible = api.request_header_version(version) >= 2;
        for has_tags in [false, true].into_iter().filter(|has_tags| is_flexible || !has_tags) {
            let name = format!("{api:?}-{version}{}", if has_tags { "-tagged" } else { "" });
            eprintln!("{name}");
            client.create_topic(&name, 2, &[]).expect("created");
            let wire = Wire::new(broker.connect(), version).with_tags(has_tags);
            check(&Case { broker: &broker, name: &name, wire: &wire }, &mut client);
        }
    }
    drop(client);
    broker.assert_no_panic();
}

/// Makes a test of each check, and lists their APIs in `COVERED`.
macro_rules! checks {
    ($($api:ident: $module:ident::$check:ident,)*) => {
        const COVERED: &[ApiKey] = &[$(ApiKey::$api),*];
        $(
            #[test]
            fn $check() {
                in_each_version(ApiKey::$api, $module::$check);
            }
        )*
    };
}

checks! {
    Produce: records::produce,
    Fetch: records::fetch,
    ListOffsets: records::list_offsets,
    Metadata: topics::metadata,
    OffsetCommit: offsets::offset_commit,
    OffsetFetch: offsets::offset_fetch,
    FindCoordinator: groups::find_coordinator,
    JoinGroup: groups::join_group,
    Heartbeat: groups::heartbeat,
    LeaveGroup: groups::leave_group,
    SyncGroup: groups::sync_group,
    DescribeGroups: groups::describe_groups,
    ListGroups: groups::list_groups,
    SaslHandshake: cluster::sasl_handshake,
    ApiVersions: cluster::api_versions,
    CreateTopics: topics::create_topics,
    DeleteTopics: topics::delete_topics,
    DeleteRecords: records::delete_records,
    InitProducerId: records::init_producer_id,
    AddPartitionsToTxn: transactions::add_partitions_to_txn,
    AddOffsetsToTxn: transactions::add_offsets_to_txn,
    EndTxn: transactions::end_txn,
    TxnOffsetCommit: transactions::txn_offset_commit,
    DescribeAcls: acls::describe_acls,
    CreateAcls: acls::create_acls,
    DeleteAcls: acls::delete_acls,
    DescribeConfigs: settings::describe_configs,
    AlterConfigs: settings::alter_configs,
    DescribeLogDirs: cluster::describe_log_dirs,
    SaslAuthenticate: cluster::sasl_authenticate,
    CreatePartitions: topics::create_partitions,
    DeleteGroups: offsets::delete_groups,
    IncrementalAlterConfigs: settings::incremental_alter_configs,
    AlterPartitionReassignments: topics::alter_partition_reassignments,
    ListPartitionReassignments: topics::list_partition_reassignments,
    OffsetDelete: offsets::offset_delete,
    DescribeCluster: cluster::cluster_description,
    DescribeProducers: transactions::describe_producers,
    DescribeTransactions: transactions::describe_transactions,
    ListTransactions: transactions::list_transactions,
    ConsumerGroupHeartbeat: groups::consumer_group_heartbeat,
    ConsumerGroupDescribe: groups::consumer_group_describe,
}

#[test]
fn every_api_that_is_offered_has_a_check() {
    let offered = Vec::from_iter(offered(&Broker::start()).into_keys());
    assert_eq!(offered, Vec::from_iter(COVERED.iter().map(|api| *api as i16)));
}

#[test]
fn the_versions_that_clients_of_kafka_3_need_are_offered() {
    let offered = offered(&Broker::start());
    for (api, version) in [
        (ApiKey::Metadata, 9),
        (ApiKey::Produce, 9),
        (ApiKey::Fetch, 12),
        (ApiKey::ListOffsets, 7),
        (ApiKey::FindCoordinator, 4),
        (ApiKey::JoinGroup, 6),
        (ApiKey::SyncGroup, 4),
        (ApiKey::Heartbeat, 4),
        (ApiKey::LeaveGroup, 4),
        (ApiKey::OffsetCommit, 8),
        (ApiKey::OffsetFetch, 8),
        (ApiKey::ListGroups, 4),
        (ApiKey::CreateTopics, 7),
        (ApiKey::DeleteTopics, 6),
    ] {
        assert!(offered[&(api as i16)].contains(&version), "{api:?} {version}");
    }
}
