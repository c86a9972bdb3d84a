//! Requests, with the fields that the handlers use.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::api_key::ApiKey;
use super::reader::{Decoded, Malformed, Reader, Topics};

/// The header of a request.
#[derive(Clone, Debug, Default)]
pub(crate) struct Header {
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: String,
}

/// A set in place of a list keeps a short request from repeating a long response.
#[derive(Debug)]
pub(crate) enum Request {
    ApiVersions,
    SaslHandshake { mechanism: String },
    SaslAuthenticate(Bytes),
    Produce(Produce),
    Other(Other),
}

/// The requests that are served one at a time, after a login.
#[derive(Debug)]
pub(crate) enum Other {
    /// `None` asks for all topics.
    Metadata {
        topics: Option<BTreeSet<String>>,
        may_create: bool,
    },
    InitProducerId {
        transactional_id: Option<String>,
    },
    Fetch(Fetch),
    /// Partitions, each with a timestamp.
    ListOffsets(Topics<(i32, i64)>),
    FindCoordinator {
        key: String,
        is_for_group: bool,
    },
    JoinGroup(String, Join),
    /// With the assignment of each member.
    SyncGroup(Membership, Vec<(String, Vec<u8>)>),
    Heartbeat(Membership),
    LeaveGroup(String, Vec<MemberId>),
    OffsetCommit(Membership, Topics<Commit>),
    /// `None` asks for all topics.
    OffsetFetch(String, Option<Topics<i32>>),
    DescribeGroups(BTreeSet<String>),
    ListGroups,
    DeleteGroups(BTreeSet<String>),
    CreateTopics {
        topics: Vec<NewTopic>,
        validate_only: bool,
    },
    CreatePartitions {
        topics: Vec<NewTopic>,
        validate_only: bool,
    },
    DeleteTopics(BTreeSet<String>),
    /// Partitions, each with an offset.
    DeleteRecords(Topics<(i32, i64)>),
    /// The type and the name of each resource, and the settings to show; none stands for all.
    DescribeConfigs(Vec<(i8, String, Vec<String>)>),
}

#[derive(Debug)]
pub(crate) struct Produce {
    pub(crate) is_transactional: bool,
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
    /// Whether it continues a fetch session, and so names only the partitions that have changed.
    pub(crate) is_incremental: bool,
    pub(crate) topics: Topics<FetchPartition>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchPartition {
    pub(crate) index: i32,
    pub(crate) offset: i64,
    pub(crate) max_bytes: i32,
}

/// The id that the coordinator gave a member, and the one that a static member gives itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberId {
    pub(crate) id: String,
    pub(crate) instance: Option<String>,
}

/// A member's claim to a generation of a group.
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
    /// The assignors that it supports, the preferred one first, each with its subscription.
    pub(crate) protocols: Vec<(String, Vec<u8>)>,
}

#[derive(Debug)]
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
    pub(crate) has_assignments: bool,
    pub(crate) configs: Vec<(String, Option<String>)>,
}

impl Header {
    pub(crate) fn decode(reader: &mut Reader) -> Decoded<Header> {
        let api_key = reader.i16()?;
        let version = reader.i16()?;
        let correlation_id = reader.i32()?;
        reader.version = version;
        Ok(Header { api_key, version, correlation_id, client_id: reader.string()? })
    }

    /// ApiVersions is answered in any version, so that a newer client learns which ones are offered.
    pub(crate) fn api(&self) -> Decoded<ApiKey> {
        match ApiKey::from_number(self.api_key) {
            Some(api) if api == ApiKey::ApiVersions || api.versions().contains(&self.version) => {
                Ok(api)
            }
            Some(_) => Err(Malformed("this version of the API isn't offered")),
            None => Err(Malformed("this API isn't offered")),
        }
    }
}

impl Request {
    /// Fields after the last one that matters aren't read.
    pub(crate) fn decode(api: ApiKey, r: &mut Reader) -> Decoded<Request> {
        let names = |r: &mut Reader| r.array(Reader::string).map(BTreeSet::from_iter);
        Ok(Request::Other(match api {
            ApiKey::ApiVersions => return Ok(Request::ApiVersions),
            ApiKey::SaslHandshake => return Ok(Request::SaslHandshake { mechanism: r.string()? }),
            ApiKey::SaslAuthenticate => return Ok(Request::SaslAuthenticate(r.bytes()?)),
            ApiKey::Produce => return produce(r).map(Request::Produce),
            ApiKey::Metadata => metadata(r)?,
            ApiKey::InitProducerId => {
                Other::InitProducerId { transactional_id: r.nullable_string()? }
            }
            ApiKey::Fetch => Other::Fetch(fetch(r)?),
            ApiKey::ListOffsets => list_offsets(r)?,
            ApiKey::FindCoordinator => Other::FindCoordinator {
                key: r.string()?,
                is_for_group: r.since(1, Reader::i8)? == 0,
            },
            ApiKey::JoinGroup => Other::JoinGroup(r.string()?, join(r)?),
            ApiKey::SyncGroup => Other::SyncGroup(membership(r, 3)?, r.array(named_bytes)?),
            ApiKey::Heartbeat => Other::Heartbeat(membership(r, 3)?),
            ApiKey::LeaveGroup if r.version < 3 => {
                Other::LeaveGroup(r.string()?, vec![member_id(r, 3)?])
            }
            ApiKey::LeaveGroup => Other::LeaveGroup(r.string()?, r.array(|r| member_id(r, 3))?),
            ApiKey::OffsetCommit => offset_commit(r)?,
            ApiKey::OffsetFetch => {
                let topic = |r: &mut Reader| Ok((r.string()?, r.array(Reader::i32)?));
                Other::OffsetFetch(r.string()?, r.nullable_array(topic)?)
            }
            ApiKey::DescribeGroups => Other::DescribeGroups(names(r)?),
            ApiKey::ListGroups => Other::ListGroups,
            ApiKey::DeleteGroups => Other::DeleteGroups(names(r)?),
            ApiKey::CreateTopics => Other::CreateTopics {
                topics: r.array(new_topic)?,
                validate_only: validate_only(r)?,
            },
            ApiKey::CreatePartitions => Other::CreatePartitions {
                topics: r.array(new_partitions)?,
                validate_only: validate_only(r)?,
            },
            ApiKey::DeleteTopics => Other::DeleteTopics(names(r)?),
            ApiKey::DeleteRecords => Other::DeleteRecords(r.topics(|r| Ok((r.i32()?, r.i64()?)))?),
            ApiKey::DescribeConfigs => Other::DescribeConfigs(
                r.array(|r| Ok((r.i8()?, r.string()?, r.array(Reader::string)?)))?,
            ),
        }))
    }
}

fn produce(r: &mut Reader) -> Decoded<Produce> {
    let is_transactional = r.since(3, Reader::nullable_string)?.is_some();
    let acks = r.i16()?;
    let _timeout_ms = r.i32()?;
    Ok(Produce { is_transactional, acks, topics: r.topics(|r| Ok((r.i32()?, r.bytes()?)))? })
}

fn metadata(r: &mut Reader) -> Decoded<Other> {
    let topics =
        r.nullable_array(Reader::string)?.filter(|topics| r.version > 0 || !topics.is_empty());
    Ok(Other::Metadata {
        topics: topics.map(BTreeSet::from_iter),
        may_create: r.version < 4 || r.bool()?,
    })
}

fn fetch(r: &mut Reader) -> Decoded<Fetch> {
    let _replica = r.i32()?;
    let max_wait_ms = r.i32()?;
    let min_bytes = r.i32()?;
    let max_bytes = r.i32()?;
    let is_read_committed = r.bool()?;
    let _session = r.since(7, Reader::i32)?;
    let is_incremental = r.since(7, Reader::i32)? > 0;
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let _leader_epoch = r.since(9, Reader::i32)?;
        let offset = r.i64()?;
        let _log_start = r.since(5, Reader::i64)?;
        Ok(FetchPartition { index, offset, max_bytes: r.i32()? })
    })?;
    Ok(Fetch { max_wait_ms, min_bytes, max_bytes, is_read_committed, is_incremental, topics })
}

fn list_offsets(r: &mut Reader) -> Decoded<Other> {
    let _replica = r.i32()?;
    let _isolation = r.since(2, Reader::i8)?;
    let topics = r.topics(|r| {
        let index = r.i32()?;
        let _leader_epoch = r.since(4, Reader::i32)?;
        Ok((index, r.i64()?))
    });
    topics.map(Other::ListOffsets)
}

/// A copy, since a group keeps it.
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

fn new_topic(r: &mut Reader) -> Decoded<NewTopic> {
    Ok(NewTopic {
        name: r.string()?,
        n_partitions: r.i32()?,
        n_replicas: r.i16()?,
        has_assignments: !r.array(|r| Ok((r.i32()?, r.array(Reader::i32)?)))?.is_empty(),
        configs: r.array(|r| Ok((r.string()?, r.nullable_string()?)))?,
    })
}

fn new_partitions(r: &mut Reader) -> Decoded<NewTopic> {
    let name = r.string()?;
    let n_partitions = r.i32()?;
    let has_assignments = !r.array(|r| r.array(Reader::i32))?.is_empty();
    Ok(NewTopic { name, n_partitions, has_assignments, ..NewTopic::default() })
}

fn validate_only(r: &mut Reader) -> Decoded<bool> {
    let _timeout_ms = r.i32()?;
    r.bool()
}
