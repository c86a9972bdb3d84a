//! Kafka's APIs that aren't offered, and its internal topics.

use std::fmt::Debug;

use kafka_protocol::messages::ApiKey::*;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable};

use crate::broker::conformance::offered;
use crate::broker::support::{Broker, Guarded, TOPIC, until};
use crate::broker::wire::{Wire, message, only, text};
use crate::kafka::{Batch, Fields, Record, code};

/// The name of a topic, a group or a user.
const NAME: &str = "orders";

/// Sends the default request of an API in each version from the given one on, all on one connection.
macro_rules! assert_unsupported {
    ($broker:expr; $($api:ident, $since:literal: $request:ty => $response:ty,)*) => {
        let offered = offered($broker);
        let mut wire = Wire::new($broker.connect(), 0).with_tags(true);
        $(for version in $since..=ApiKey::$api.valid_versions().max {
            let api = ApiKey::$api;
            assert!(!offered.contains_key(&(api as i16)), "{api:?} is offered");
            wire.version = version;
            let body = wire.exchange(api, &<$request>::default());
            let body = body.unwrap_or_else(|| panic!("{api:?} {version} closes the connection"));
            let response: $response = wire.decode(api, body);
            assert_eq!(response.error_code, code::UNSUPPORTED_VERSION, "{api:?} {version}");
        })*
        assert_eq!(wire.into_connection().topics(), [TOPIC]);
    };
}

/// These are all APIs of clients whose response has an error code of its own.
#[test]
fn an_api_that_is_not_offered_gets_an_error_and_the_connection_stays_usable() {
    let broker = Broker::start();
    assert_unsupported! {
        &broker;
        CreateDelegationToken, 0: CreateDelegationTokenRequest => CreateDelegationTokenResponse,
        RenewDelegationToken, 0: RenewDelegationTokenRequest => RenewDelegationTokenResponse,
        ExpireDelegationToken, 0: ExpireDelegationTokenRequest => ExpireDelegationTokenResponse,
        DescribeDelegationToken, 0: DescribeDelegationTokenRequest => DescribeDelegationTokenResponse,
        ElectLeaders, 1: ElectLeadersRequest => ElectLeadersResponse,
        DescribeClientQuotas, 0: DescribeClientQuotasRequest => DescribeClientQuotasResponse,
        DescribeUserScramCredentials, 0: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse,
        DescribeQuorum, 0: DescribeQuorumRequest => DescribeQuorumResponse,
        UpdateFeatures, 0: UpdateFeaturesRequest => UpdateFeaturesResponse,
        UnregisterBroker, 0: UnregisterBrokerRequest => UnregisterBrokerResponse,
        GetTelemetrySubscriptions, 0: GetTelemetrySubscriptionsRequest => GetTelemetrySubscriptionsResponse,
        PushTelemetry, 0: PushTelemetryRequest => PushTelemetryResponse,
        ListClientMetricsResources, 0: ListClientMetricsResourcesRequest => ListClientMetricsResourcesResponse,
        AddRaftVoter, 0: AddRaftVoterRequest => AddRaftVoterResponse,
        RemoveRaftVoter, 0: RemoveRaftVoterRequest => RemoveRaftVoterResponse,
    }
    broker.assert_no_panic();
}

/// Sends a request about two things in each version up to `last`. Both have to get the error, and the response has to
/// repeat `name`.
fn check<Response: Decodable + Debug, Request: Encodable>(
    broker: &Broker,
    api: ApiKey,
    last: i16,
    name: &str,
    request: impl Fn(&Wire) -> Request,
) {
    let mut wire = Wire::new(broker.connect(), 0).with_tags(true);
    for version in 0..=last {
        wire.version = version;
        let body = wire.exchange(api, &request(&wire));
        let body = body.unwrap_or_else(|| panic!("{api:?} {version} closes the connection"));
        let shown = format!("{:?}", wire.decode::<Response>(api, body));
        let n_errors =
            shown.matches(&format!("error_code: {},", code::UNSUPPORTED_VERSION)).count();
        assert!(n_errors == 2 && shown.contains(name), "{api:?} {version}: {shown}");
    }
    assert_eq!(wire.into_connection().topics(), [TOPIC]);
}

#[test]
fn a_request_about_partitions_that_is_not_offered_gets_an_error_for_each() {
    use alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
    use offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};

    let broker = &Broker::start();
    check::<OffsetForLeaderEpochResponse, _>(
        broker,
        OffsetForLeaderEpoch,
        4,
        "partition: 9",
        |wire| {
            let partitions = [4, 9]
                .map(|partition| message!(wire, OffsetForLeaderPartition { partition }))
                .into();
            let topic = message!(wire, OffsetForLeaderTopic { topic: text(NAME), partitions });
            message!(wire, OffsetForLeaderEpochRequest { topics: vec![topic] })
        },
    );
    check::<AlterReplicaLogDirsResponse, _>(broker, AlterReplicaLogDirs, 2, NAME, |wire| {
        let topic =
            message!(wire, AlterReplicaLogDirTopic { name: text(NAME), partitions: vec![4, 9] });
        let dir = message!(wire, AlterReplicaLogDir { path: text("/data"), topics: vec![topic] });
        message!(wire, AlterReplicaLogDirsRequest { dirs: vec![dir] })
    });
    check::<ElectLeadersResponse, _>(broker, ElectLeaders, 0, NAME, |wire| {
        let topic = message!(
            wire,
            elect_leaders_request::TopicPartitions { topic: text(NAME), partitions: vec![4, 9] }
        );
        message!(wire, ElectLeadersRequest { topic_partitions: Some(vec![topic]) })
    });
    check::<DescribeTopicPartitionsResponse, _>(broker, DescribeTopicPartitions, 0, NAME, |wire| {
        let topic = |name| {
            message!(wire, describe_topic_partitions_request::TopicRequest { name: text(name) })
        };
        message!(wire, DescribeTopicPartitionsRequest { topics: vec![topic(TOPIC), topic(NAME)] })
    });
}

#[test]
fn quotas_and_credentials_get_an_error_for_each_element() {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    use alter_user_scram_credentials_request::{ScramCredentialDeletion, ScramCredentialUpsertion};

    let broker = &Broker::start();
    check::<AlterClientQuotasResponse, _>(broker, AlterClientQuotas, 1, NAME, |wire| {
        let entity =
            message!(wire, EntityData { entity_type: text("user"), entity_name: Some(text(NAME)) });
        let change = message!(wire, OpData { key: text("producer_byte_rate"), value: 1e6 });
        let entry = message!(wire, EntryData { entity: vec![entity], ops: vec![change] });
        message!(wire, AlterClientQuotasRequest { entries: vec![entry; 2] })
    });
    check::<AlterUserScramCredentialsResponse, _>(
        broker,
        AlterUserScramCredentials,
        0,
        NAME,
        |wire| {
            let deletions = vec![message!(wire, ScramCredentialDeletion { name: text("ann") })];
            let upsertions = vec![message!(wire, ScramCredentialUpsertion { name: text(NAME) })];
            message!(wire, AlterUserScramCredentialsRequest { deletions, upsertions })
        },
    );
}

#[test]
fn a_server_with_an_acl_does_not_claim_that_security_is_disabled() {
    let server = Guarded::start("p, root, *, admin\n");
    let wire = Wire::new(server.login("root"), 1);
    let listed = wire.call(&ApiVersionsRequest::default()).api_keys;
    let acls = DescribeAcls as i16..=DeleteAcls as i16;
    assert!(!listed.iter().any(|api| acls.contains(&api.api_key)), "{listed:?}");
    assert_eq!(wire.call(&DescribeAclsRequest::default()).error_code, code::UNSUPPORTED_VERSION);
}

#[test]
fn the_topic_of_offsets_is_never_created() {
    const OFFSETS: &str = "__consumer_offsets";
    let broker = Broker::start();
    let mut client = broker.connect();
    for version in [1, 9] {
        let wire = Wire::new(broker.connect(), version);
        let topic = message!(wire, MetadataRequestTopic { name: Some(text(OFFSETS)) });
        let response = wire.call(&message!(wire, MetadataRequest { topics: Some(vec![topic]) }));
        assert_ne!(only(&response.topics).error_code, 0);
    }
    assert!(client.create_topic(OFFSETS, 1, &[]).is_err());
    assert!(client.produce(OFFSETS, &Batch::of(&[Record::of(b"a")]).encode()).is_err());
    assert_eq!(client.topics(), [TOPIC]);
}

#[test]
fn a_share_consumer_of_librdkafka_is_invited_to_fail_and_is_logged() {
    const SHARE_GROUP_HEARTBEAT: i16 = 76;
    let broker = Broker::start_with(&[]);
    for (name, is_listed) in [("librdkafka", true), ("kgo", false)] {
        let request = ApiVersionsRequest::default().with_client_software_name(text(name));
        let apis = Wire::new(broker.connect(), 3).call(&request).api_keys;
        let has_api = apis.iter().any(|api| api.api_key == SHARE_GROUP_HEARTBEAT);
        assert_eq!(has_api, is_listed, "{name}");
    }
    // The server reads only the header, which ends with an empty list of tagged fields.
    broker.connect().call(SHARE_GROUP_HEARTBEAT, 1, &Fields::default().i8(0));
    until("the reason is logged", || {
        broker.0.said(0).contains("use a consumer group").then_some(())
    });
}
