//! Decodes requests. Each function reads the fields in the order of Kafka's specification.

use std::collections::{BTreeMap, BTreeSet};

use super::acls::{AclBinding, AclBindingFilter};
use super::api_key::ApiKey;
use super::reader::{Decoded, Malformed, Reader};
use super::request::{
    Commit, ConfigChange, ConfigResource, ConsumerHeartbeat, Fetch, FetchPartition, GroupFilter,
    GroupsToDescribe, Header, Join, ListOffsets, MemberId, Membership, NewTopic, OffsetFetch,
    Other, Produce, Request, SessionUse, Software, TopicRef, WantedOperations,
};
use super::transactions::{InitProducerId, ProducerClaim, TransactionFilter, partitions};
use super::unsupported;
use super::users::CredentialChange;
use super::writer::Writer;

impl Header {
    pub(crate) fn decode(reader: &mut Reader) -> Decoded<Header> {
        let api_key = reader.i16()?;
        let version = reader.i16()?;
        let correlation_id = reader.i32()?;
        reader.version = version;
        Ok(Header { api_key, version, correlation_id, client_id: reader.string()? })
    }

    /// `None` if the API isn't offered.
    pub(crate) const fn api(&self) -> Option<ApiKey> {
        ApiKey::from_number(self.api_key)
    }

    /// Begins the response to a request of an API that is offered.
    pub(crate) fn response(&self) -> Writer {
        let Header { version, correlation_id, .. } = *self;
        let is_flexible = self.api().is_some_and(|api| api.is_flexible(version));
        if self.api() != Some(ApiKey::ApiVersions) {
            return Writer::response(correlation_id, version, is_flexible);
        }
        // A client reads this response before it knows which versions the server has. So the header is never flexible,
        // and a request in a version that isn't offered gets a response in version 0.
        let out = Writer::response(correlation_id, 0, false);
        let is_offered = ApiKey::ApiVersions.versions().contains(&version);
        if is_offered { out.with_body(version, is_flexible) } else { out }
    }
}

impl Request {
    /// Decodes the body of a request. Fields after the last one that the server needs aren't read.
    pub(crate) fn decode(header: &Header, r: &mut Reader) -> Decoded<Request> {
        let api = match header.api() {
            None => return unsupported::reject(header, r).map(Request::Unsupported),
            // Any version gets a response, so that a newer client learns which ones are offered.
            Some(ApiKey::ApiVersions) => return Ok(api_versions(r)),
            Some(api) if api.versions().contains(&header.version) => api,
            Some(_) => return Err(Malformed("this version of the API isn't offered")),
        };

        r.begin_body(api.is_flexible(header.version))?;
        Ok(Request::Other(match api {
            ApiKey::ApiVersions => return Ok(api_versions(r)),
            ApiKey::SaslHandshake => return Ok(Request::SaslHandshake { mechanism: r.string()? }),
            ApiKey::SaslAuthenticate => return Ok(Request::SaslAuthenticate(r.bytes()?)),
            ApiKey::Produce => return produce(r).map(Request::Produce),
            ApiKey::Metadata => metadata(r)?,
            ApiKey::InitProducerId => Other::InitProducerId(InitProducerId::decode(r)?),
            ApiKey::AddPartitionsToTxn => add_partitions_to_txn(r)?,
            ApiKey::AddOffsetsToTxn => add_offsets_to_txn(r)?,
            ApiKey::TxnOffsetCommit => txn_offset_commit(r)?,
            ApiKey::EndTxn => end_txn(r)?,
            ApiKey::ListTransactions => Other::ListTransactions(TransactionFilter::decode(r)?),
            ApiKey::DescribeTransactions => Other::DescribeTransactions(names(r)?),
            ApiKey::DescribeProducers => Other::DescribeProducers(partitions(r)?),
            ApiKey::Fetch => Other::Fetch(fetch(r)?),
            ApiKey::ListOffsets => list_offsets(r)?,
            ApiKey::FindCoordinator => find_coordinator(r)?,
            ApiKey::JoinGroup => Other::JoinGroup(r.string()?, join(r)?),
            ApiKey::SyncGroup => sync(r)?,
            ApiKey::Heartbeat => Other::Heartbeat(membership(r, 3)?),
            ApiKey::LeaveGroup => Other::LeaveGroup(r.string()?, leaving_members(r)?),
            ApiKey::ConsumerGroupHeartbeat => consumer_heartbeat(r)?,
            ApiKey::ConsumerGroupDescribe => Other::ConsumerGroupDescribe(to_describe(r, 0)?),
            ApiKey::OffsetCommit => offset_commit(r)?,
            ApiKey::OffsetFetch => offset_fetch(r)?,
            ApiKey::OffsetDelete => Other::OffsetDelete(r.string()?, r.topics(Reader::i32)?),
            ApiKey::DescribeGroups => Other::DescribeGroups(to_describe(r, 3)?),
            ApiKey::ListGroups => Other::ListGroups(GroupFilter {
                states: r.since(4, strings)?,
                types: r.since(5, strings)?,
            }),
            ApiKey::DeleteGroups => Other::DeleteGroups(names(r)?),
            ApiKey::CreateTopics => Other::CreateTopics {
                topics: r.array(new_topic)?,
                validate_only: validate_only(r)?,
            },
            ApiKey::CreatePartitions => Other::CreatePartitions {
                topics: r.array(new_partitions)?,
                validate_only: validate_only(r)?,
            },
            ApiKey::DeleteTopics => Other::DeleteTopics(BTreeSet::from_iter(deleted_topics(r)?)),
            ApiKey::DeleteRecords => Other::DeleteRecords(r.topics(|r| Ok((r.i32()?, r.i64()?)))?),
            ApiKey::DescribeAcls => Other::DescribeAcls(Box::new(AclBindingFilter::decode(r)?)),
            ApiKey::CreateAcls => Other::CreateAcls(r.array(AclBinding::decode)?),
            ApiKey::DeleteAcls => Other::DeleteAcls(r.array(AclBindingFilter::decode)?),
            ApiKey::DescribeConfigs => Other::DescribeConfigs {
                resources: config_resources(r, strings)?,
                with_synonyms: r.since(1, Reader::bool)?,
            },
            ApiKey::AlterConfigs => alter_configs(r, false)?,
            ApiKey::IncrementalAlterConfigs => alter_configs(r, true)?,
            ApiKey::AlterPartitionReassignments => reassignments(r)?,
            ApiKey::ListPartitionReassignments => Other::ListPartitionReassignments,
            ApiKey::DescribeClientQuotas => Other::DescribeClientQuotas,
            ApiKey::DescribeUserScramCredentials => Other::DescribeUsers(r.array(Reader::string)?),
            ApiKey::AlterUserScramCredentials => Other::AlterUsers(CredentialChange::decode(r)?),
            ApiKey::DescribeCluster => describe_cluster(r)?,
            ApiKey::DescribeLogDirs => Other::DescribeLogDirs(r.partition_numbers()?),
        }))
    }
}

/// The server can respond without the body, so a body that it can't read counts as one without a name.
fn api_versions(r: &mut Reader) -> Request {
    let software = r.since(3, |r| {
        r.begin_body(true)?;
        Ok(Software { name: r.string()?, version: r.string().unwrap_or_default() })
    });
    Request::ApiVersions(software.unwrap_or_default())
}

fn strings(r: &mut Reader) -> Decoded<Vec<String>> {
    r.values(Reader::string)
}

fn names(r: &mut Reader) -> Decoded<BTreeSet<String>> {
    strings(r).map(BTreeSet::from_iter)
}

fn produce(r: &mut Reader) -> Decoded<Produce> {
    let transactional_id = r.since(3, Reader::nullable_string)?;
    let acks = r.i16()?;
    let _timeout_ms = r.i32()?;
    Ok(Produce { transactional_id, acks, topics: r.topics(|r| Ok((r.i32()?, r.bytes()?)))? })
}

fn metadata(r: &mut Reader) -> Decoded<Other> {
    let topic = |r: &mut Reader| Ok(TopicRef { id: r.since(10, Reader::uuid)?, name: r.string()? });
    let topics = r.nullable_array(topic)?.filter(|topics| r.version > 0 || !topics.is_empty());
    Ok(Other::Metadata {
        topics: topics.map(BTreeSet::from_iter),
        may_create: r.version < 4 || r.bool()?,
        // The server can respond without these fields, so a request may end before them.
        operations: WantedOperations {
            of_cluster: (8..=10).contains(&r.version) && r.bool().unwrap_or(false),
            of_topics: r.since(8, Reader::bool).unwrap_or(false),
        },
    })
}

fn fetch(r: &mut Reader) -> Decoded<Fetch> {
    let _replica = r.i32()?;
    let max_wait_ms = r.i32()?;
    let min_bytes = r.i32()?;
    let max_bytes = r.i32()?;
    let is_read_committed = r.bool()?;
    let id = r.since(7, Reader::i32)?;
    let epoch = r.since(7, |r| r.i32().map(Some))?;
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let _leader_epoch = r.since(9, Reader::i32)?;
        let offset = r.i64()?;
        let _last_fetched_epoch = r.since(12, Reader::i32)?;
        let _log_start = r.since(5, Reader::i64)?;
        Ok(FetchPartition { index, offset, max_bytes: r.i32()? })
    })?;
    let session = match epoch {
        None | Some(..0) => SessionUse::None,
        Some(0) => SessionUse::New,
        Some(epoch) => {
            let forgotten = r.partition_numbers()?.unwrap_or_default();
            SessionUse::Incremental { id, epoch, forgotten }
        }
    };
    Ok(Fetch { max_wait_ms, min_bytes, max_bytes, is_read_committed, session, topics })
}

fn list_offsets(r: &mut Reader) -> Decoded<Other> {
    let _replica = r.i32()?;
    let is_read_committed = r.since(2, Reader::bool)?;
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let _leader_epoch = r.since(4, Reader::i32)?;
        Ok((index, r.i64()?))
    })?;
    Ok(Other::ListOffsets(ListOffsets { is_read_committed, topics }))
}

fn find_coordinator(r: &mut Reader) -> Decoded<Other> {
    let only_key = if r.version < 4 { Some(r.string()?) } else { None };
    let key_type = r.since(1, Reader::i8)?;
    let keys = only_key.map_or_else(|| strings(r), |key| Ok(vec![key]))?;
    Ok(Other::FindCoordinator { keys, key_type })
}

/// Reads a name and its bytes. The bytes are copied, because a group keeps them, and would otherwise keep the whole
/// request's buffer alive.
fn named_bytes(r: &mut Reader) -> Decoded<(String, Vec<u8>)> {
    Ok((r.string()?, r.bytes()?.to_vec()))
}

fn member_id(r: &mut Reader, static_since: i16) -> Decoded<MemberId> {
    Ok(MemberId { id: r.string()?, instance: r.since(static_since, Reader::nullable_string)? })
}

fn membership(r: &mut Reader, static_since: i16) -> Decoded<Membership> {
    Ok(Membership { group: r.string()?, generation: r.i32()?, member: member_id(r, static_since)? })
}

fn join(r: &mut Reader) -> Decoded<Join> {
    let session_timeout_ms = r.i32()?;
    Ok(Join {
        session_timeout_ms,
        rebalance_timeout_ms: if r.version == 0 { session_timeout_ms } else { r.i32()? },
        member: member_id(r, 5)?,
        protocol_type: r.string()?,
        protocols: r.array(named_bytes)?,
    })
}

fn sync(r: &mut Reader) -> Decoded<Other> {
    let membership = membership(r, 3)?;
    // These two fields aren't checked, because the generation determines both.
    let _protocol_type = r.since(5, Reader::string)?;
    let _protocol = r.since(5, Reader::string)?;
    Ok(Other::SyncGroup(membership, r.array(named_bytes)?))
}

fn consumer_heartbeat(r: &mut Reader) -> Decoded<Other> {
    let group = r.string()?;
    let id = r.string()?;
    let epoch = r.i32()?;
    let member = MemberId { id, instance: r.nullable_string()? };
    let _rack = r.string()?;
    let request = ConsumerHeartbeat {
        member,
        epoch,
        rebalance_timeout_ms: r.i32()?,
        topics: r.nullable_values(Reader::string)?,
        pattern: r.since(1, Reader::nullable_string)?,
        assignor: r.nullable_string()?,
        partitions: r.nullable_array(|r| Ok((r.uuid()?, r.values(Reader::i32)?)))?,
    };
    Ok(Other::ConsumerGroupHeartbeat(group, Box::new(request)))
}

fn to_describe(r: &mut Reader, operations_since: i16) -> Decoded<GroupsToDescribe> {
    Ok(GroupsToDescribe {
        names: names(r)?,
        with_operations: r.since(operations_since, Reader::bool)?,
    })
}

fn leaving_members(r: &mut Reader) -> Decoded<Vec<MemberId>> {
    if r.version < 3 {
        return Ok(vec![member_id(r, 3)?]);
    }
    r.array(|r| {
        let member = member_id(r, 3)?;
        let _reason = r.since(5, Reader::string)?;
        Ok(member)
    })
}

fn offset_fetch(r: &mut Reader) -> Decoded<Other> {
    let group = |r: &mut Reader| {
        let name = r.string()?;
        let _member = r.since(9, Reader::string)?;
        let _member_epoch = r.since(9, Reader::i32)?;
        Ok((name, r.partition_numbers()?))
    };
    let mut groups = BTreeMap::new();
    // If a request names a group twice, the two entries are merged, and get one response.
    for (name, topics) in if r.version < 8 { vec![group(r)?] } else { r.array(group)? } {
        match (groups.entry(name).or_insert(Some(Vec::new())), topics) {
            (Some(earlier), Some(topics)) => earlier.extend(topics),
            (merged, _) => *merged = None,
        }
    }
    Ok(Other::OffsetFetch(OffsetFetch { groups, requires_stable: r.since(7, Reader::bool)? }))
}

fn offset_commit(r: &mut Reader) -> Decoded<Other> {
    let membership = membership(r, 7)?;
    if (2..=4).contains(&r.version) {
        let _retention_ms = r.i64()?;
    }
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let offset = r.i64()?;
        let _leader_epoch = r.since(6, Reader::i32)?;
        if r.version == 1 {
            let _timestamp = r.i64()?;
        }
        Ok(Commit { index, offset, note: r.string()? })
    })?;
    Ok(Other::OffsetCommit(membership, topics))
}

fn add_partitions_to_txn(r: &mut Reader) -> Decoded<Other> {
    Ok(Other::AddPartitionsToTxn(ProducerClaim::decode(r)?, partitions(r)?))
}

fn add_offsets_to_txn(r: &mut Reader) -> Decoded<Other> {
    Ok(Other::AddOffsetsToTxn(ProducerClaim::decode(r)?, r.string()?))
}

fn txn_offset_commit(r: &mut Reader) -> Decoded<Other> {
    let id = r.string()?;
    let group = r.string()?;
    let claim = ProducerClaim { id, producer_id: r.i64()?, epoch: r.i16()? };
    let generation = if r.version < 3 { -1 } else { r.i32()? };
    let member = r.since(3, |r| member_id(r, 3))?;
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let offset = r.i64()?;
        let _leader_epoch = r.since(2, Reader::i32)?;
        Ok(Commit { index, offset, note: r.string()? })
    })?;
    Ok(Other::TxnOffsetCommit(claim, Membership { group, generation, member }, topics))
}

fn end_txn(r: &mut Reader) -> Decoded<Other> {
    Ok(Other::EndTxn { claim: ProducerClaim::decode(r)?, is_commit: r.bool()? })
}

fn new_topic(r: &mut Reader) -> Decoded<NewTopic> {
    Ok(NewTopic {
        name: r.string()?,
        n_partitions: r.i32()?,
        n_replicas: r.i16()?,
        assignments: r.array(|r| Ok((r.i32()?, r.values(Reader::i32)?)))?,
        configs: r.array(|r| config_change(r, false))?,
    })
}

fn new_partitions(r: &mut Reader) -> Decoded<NewTopic> {
    let name = r.string()?;
    let n_partitions = r.i32()?;
    let assignments = r.array(|r| Ok((0, r.values(Reader::i32)?)))?;
    Ok(NewTopic { name, n_partitions, assignments, ..NewTopic::default() })
}

fn validate_only(r: &mut Reader) -> Decoded<bool> {
    let _timeout_ms = r.i32()?;
    r.bool()
}

fn deleted_topics(r: &mut Reader) -> Decoded<Vec<TopicRef>> {
    let topic = |r: &mut Reader| Ok(TopicRef { name: r.string()?, id: r.since(6, Reader::uuid)? });
    if r.version < 6 { r.values(topic) } else { r.array(topic) }
}

fn config_resources<T>(
    r: &mut Reader,
    configs: impl Fn(&mut Reader) -> Decoded<Vec<T>>,
) -> Decoded<Vec<ConfigResource<T>>> {
    r.array(|r| Ok(ConfigResource { kind: r.i8()?, name: r.string()?, configs: configs(r)? }))
}

fn config_change(r: &mut Reader, has_operation: bool) -> Decoded<ConfigChange> {
    Ok(ConfigChange {
        name: r.string()?,
        operation: if has_operation { r.i8()? } else { 0 },
        value: r.nullable_string()?,
    })
}

fn alter_configs(r: &mut Reader, is_incremental: bool) -> Decoded<Other> {
    let resources = config_resources(r, |r| r.array(|r| config_change(r, is_incremental)))?;
    Ok(Other::AlterConfigs { resources, is_incremental, validate_only: r.bool()? })
}

fn reassignments(r: &mut Reader) -> Decoded<Other> {
    let _timeout_ms = r.i32()?;
    let topics = r.topics(|r| Ok((r.i32()?, r.nullable_values(Reader::i32)?)));
    topics.map(Other::AlterPartitionReassignments)
}

fn describe_cluster(r: &mut Reader) -> Decoded<Other> {
    let with_operations = r.bool()?;
    Ok(Other::DescribeCluster {
        with_operations,
        endpoint_type: if r.version == 0 { 1 } else { r.i8()? },
    })
}
