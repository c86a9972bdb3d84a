//! Requests, with the fields that the handlers use.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::acls::{AclBinding, AclBindingFilter};
use super::reader::Topics;
use super::transactions::{InitProducerId, ProducerClaim, TransactionFilter};
use super::users::CredentialChange;
use super::writer::Writer;

/// The header of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Header {
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: String,
}

/// A decoded request. Several requests keep their names in a set instead of a list, so that a short request can't get a
/// huge response by repeating one name.
#[derive(Debug)]
pub(crate) enum Request {
    ApiVersions(Software),
    SaslHandshake {
        mechanism: String,
    },
    SaslAuthenticate(Bytes),
    Produce(Produce),
    Other(Other),
    /// A request for an API that isn't offered. It holds the finished response, which rejects the request.
    Unsupported(Writer),
}

/// The client's library, as ApiVersions names it. Both fields are empty before version 3.
#[derive(Debug, Default)]
pub(crate) struct Software {
    pub(crate) name: String,
    pub(crate) version: String,
}

impl Software {
    /// Whether this is librdkafka 2.10 or later, which forgets a broker that a Metadata response doesn't list.
    pub(crate) fn forgets_brokers(&self) -> bool {
        let version = self.version.rsplit("rdkafka-").next().unwrap_or_default();
        let numbers = Vec::from_iter(version.split('.').map_while(|it| it.parse::<u32>().ok()));
        let is_older = matches!(numbers[..], [major, minor, ..] if (major, minor) < (2, 10));
        self.is_librdkafka() && !is_older
    }

    /// Whether this is Apache Kafka's own client.
    pub(crate) fn is_java(&self) -> bool {
        self.name == "apache-kafka-java"
    }

    /// A binding may give itself another name. By convention, its version then includes that of librdkafka.
    pub(crate) fn is_librdkafka(&self) -> bool {
        let Software { name, version } = self;
        name.contains("rdkafka")
            || name.starts_with("confluent-kafka-")
            || version.contains("rdkafka")
    }
}

/// The requests that are served one at a time, after a login.
#[derive(Debug)]
pub(crate) enum Other {
    /// `None` asks for all topics.
    Metadata {
        topics: Option<BTreeSet<TopicRef>>,
        may_create: bool,
        operations: WantedOperations,
    },
    InitProducerId(InitProducerId),
    AddPartitionsToTxn(ProducerClaim, Topics<i32>),
    /// The string is the name of a group.
    AddOffsetsToTxn(ProducerClaim, String),
    TxnOffsetCommit(ProducerClaim, Membership, Topics<Commit>),
    EndTxn {
        claim: ProducerClaim,
        is_commit: bool,
    },
    ListTransactions(TransactionFilter),
    DescribeTransactions(BTreeSet<String>),
    DescribeProducers(Topics<i32>),
    Fetch(Fetch),
    ListOffsets(ListOffsets),
    FindCoordinator {
        keys: Vec<String>,
        key_type: i8,
    },
    JoinGroup(String, Join),
    /// The list has the assignment of each member, by member id.
    SyncGroup(Membership, Vec<(String, Vec<u8>)>),
    Heartbeat(Membership),
    LeaveGroup(String, Vec<MemberId>),
    ConsumerGroupHeartbeat(String, Box<ConsumerHeartbeat>),
    ConsumerGroupDescribe(GroupsToDescribe),
    OffsetCommit(Membership, Topics<Commit>),
    OffsetFetch(OffsetFetch),
    OffsetDelete(String, Topics<i32>),
    DescribeGroups(GroupsToDescribe),
    ListGroups(GroupFilter),
    DeleteGroups(BTreeSet<String>),
    CreateTopics {
        topics: Vec<NewTopic>,
        validate_only: bool,
    },
    CreatePartitions {
        topics: Vec<NewTopic>,
        validate_only: bool,
    },
    DeleteTopics(BTreeSet<TopicRef>),
    /// Partitions, each with an offset.
    DeleteRecords(Topics<(i32, i64)>),
    DescribeAcls(Box<AclBindingFilter>),
    CreateAcls(Vec<AclBinding>),
    DeleteAcls(Vec<AclBindingFilter>),
    DescribeConfigs {
        /// Each resource has the names of the settings to show. An empty list asks for all settings.
        resources: Vec<ConfigResource<String>>,
        with_synonyms: bool,
    },
    AlterConfigs {
        resources: Vec<ConfigResource<ConfigChange>>,
        /// True if the settings that the request doesn't name are kept. Otherwise they are reset.
        is_incremental: bool,
        validate_only: bool,
    },
    AlterPartitionReassignments(Topics<Reassignment>),
    ListPartitionReassignments,
    DescribeClientQuotas,
    /// An empty list asks for all users.
    DescribeUsers(Vec<String>),
    AlterUsers(Vec<CredentialChange>),
    DescribeCluster {
        with_operations: bool,
        endpoint_type: i8,
    },
    /// `None` asks for all topics.
    DescribeLogDirs(Option<Topics<i32>>),
}

/// Which "authorized operations" Metadata is to list.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WantedOperations {
    pub(crate) of_cluster: bool,
    pub(crate) of_topics: bool,
}

#[derive(Debug)]
pub(crate) struct Produce {
    pub(crate) transactional_id: Option<String>,
    pub(crate) acks: i16,
    /// Partitions, each with a record batch.
    pub(crate) topics: Topics<(i32, Bytes)>,
}

#[derive(Debug)]
pub(crate) struct Fetch {
    pub(crate) max_wait_ms: i32,
    pub(crate) min_bytes: i32,
    pub(crate) max_bytes: i32,
    pub(crate) is_read_committed: bool,
    pub(crate) session: SessionUse,
    pub(crate) topics: Topics<FetchPartition>,
}

/// How a fetch uses a fetch session.
#[derive(Debug)]
pub(crate) enum SessionUse {
    /// The fetch names all its partitions, and wants no session.
    None,
    /// The fetch names all its partitions, and asks for a session that has them.
    New,
    /// The fetch names only the partitions that are added or changed, and those that leave the session.
    Incremental { id: i32, epoch: i32, forgotten: Topics<i32> },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchPartition {
    pub(crate) index: i32,
    pub(crate) offset: i64,
    pub(crate) max_bytes: i32,
}

#[derive(Debug)]
pub(crate) struct ListOffsets {
    pub(crate) is_read_committed: bool,
    /// Partitions, each with a timestamp.
    pub(crate) topics: Topics<(i32, i64)>,
}

#[derive(Debug)]
pub(crate) struct OffsetFetch {
    /// The wanted partitions of each group. `None` asks for all partitions in which the group has offsets.
    pub(crate) groups: BTreeMap<String, Option<Topics<i32>>>,
    /// Whether an offset that an open transaction may still change is an error.
    pub(crate) requires_stable: bool,
}

/// The id that the coordinator gave a member, and the one that a static member gives itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberId {
    pub(crate) id: String,
    pub(crate) instance: Option<String>,
}

/// The group, generation and member id with which a client identifies itself. They aren't checked yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Membership {
    pub(crate) group: String,
    pub(crate) generation: i32,
    pub(crate) member: MemberId,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Join {
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) member: MemberId,
    pub(crate) protocol_type: String,
    /// The assignors that the member supports, the preferred one first, each with its subscription.
    pub(crate) protocols: Vec<(String, Vec<u8>)>,
}

/// A ConsumerGroupHeartbeat request. A client leaves out the fields that haven't changed since its last one.
#[derive(Debug)]
pub(crate) struct ConsumerHeartbeat {
    pub(crate) member: MemberId,
    pub(crate) epoch: i32,
    /// -1 if it is left out.
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) topics: Option<Vec<String>>,
    pub(crate) pattern: Option<String>,
    pub(crate) assignor: Option<String>,
    /// The partitions that the member reads, by the ids of their topics.
    pub(crate) partitions: Option<Vec<(u128, Vec<i32>)>>,
}

impl ConsumerHeartbeat {
    /// The epoch with which a member joins.
    pub(crate) const JOIN: i32 = 0;
    /// The epoch with which a static member leaves for a restart. With -1, a member leaves for good.
    pub(crate) const RESTART: i32 = -2;
}

#[derive(Clone, Debug)]
pub(crate) struct Commit {
    pub(crate) index: i32,
    pub(crate) offset: i64,
    pub(crate) note: String,
}

#[derive(Debug, Default)]
pub(crate) struct NewTopic {
    pub(crate) name: String,
    pub(crate) n_partitions: i32,
    pub(crate) n_replicas: i16,
    /// Partitions, each with the ids of its replicas. CreatePartitions names no partitions, so there they are all 0.
    pub(crate) assignments: Vec<(i32, Vec<i32>)>,
    pub(crate) configs: Vec<ConfigChange>,
}

/// A partition with the ids of its new replicas. `None` cancels its reassignment.
pub(crate) type Reassignment = (i32, Option<Vec<i32>>);

/// A topic as a request names it: by its id, or by its name if the id is 0.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicRef {
    pub(crate) name: String,
    pub(crate) id: u128,
}

#[derive(Debug)]
pub(crate) struct GroupsToDescribe {
    pub(crate) names: BTreeSet<String>,
    /// Whether the response lists what the caller may do with each group.
    pub(crate) with_operations: bool,
}

/// The states and types of the groups that ListGroups asks for. An empty list matches all groups.
#[derive(Debug, Default)]
pub(crate) struct GroupFilter {
    pub(crate) states: Vec<String>,
    pub(crate) types: Vec<String>,
}

/// A topic or a broker in a request about settings. `T` is the name of a setting to show, or a change of one.
#[derive(Debug)]
pub(crate) struct ConfigResource<T> {
    pub(crate) kind: i8,
    pub(crate) name: String,
    pub(crate) configs: Vec<T>,
}

/// A change of a setting.
#[derive(Clone, Debug)]
pub(crate) struct ConfigChange {
    pub(crate) name: String,
    /// The operation's code in IncrementalAlterConfigs. Other APIs only have 0, which sets a value.
    pub(crate) operation: i8,
    pub(crate) value: Option<String>,
}
