//! The requests for a cluster's brokers and topics, and for the settings of topics.

use std::ops::RangeInclusive;

use super::super::api_key::ApiKey;
use super::super::reader::{Decoded, Malformed, Reader};
use super::super::writer::Writer;
use super::Query;

/// The bit of the operation Describe among the operations that an ACL allows.
const DESCRIBE_BIT: i32 = 1 << 8;

const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

pub(crate) struct Metadata<'a> {
    /// `None` asks for all topics.
    pub(crate) topics: Option<&'a [String]>,
    pub(crate) with_permissions: bool,
}

#[derive(Debug)]
pub(crate) struct ClusterMetadata {
    pub(crate) brokers: Vec<BrokerMetadata>,
    pub(crate) id: Option<String>,
    pub(crate) controller: Option<i32>,
    pub(crate) topics: Vec<TopicMetadata>,
    /// Whether the user may describe the cluster. `None` if the broker doesn't tell.
    pub(crate) may_describe: Option<bool>,
}

#[derive(Debug)]
pub(crate) struct BrokerMetadata {
    pub(crate) id: i32,
    pub(crate) host: String,
    pub(crate) port: u16,
}

#[derive(Debug)]
pub(crate) struct TopicMetadata {
    pub(crate) error: i16,
    pub(crate) name: String,
    pub(crate) id: Option<u128>,
    pub(crate) is_internal: bool,
    /// Each partition is at the index of its number.
    pub(crate) partitions: Vec<PartitionMetadata>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionMetadata {
    index: i32,
    /// The leader's id and epoch are -1 if they aren't known.
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) n_replicas: usize,
}

impl Query for Metadata<'_> {
    type Response = ClusterMetadata;

    const API: ApiKey = ApiKey::Metadata;
    /// Before version 4, the request may create topics. Only version 10 has both topic ids and the permissions.
    const VERSIONS: RangeInclusive<i16> = 4..=10;

    fn encode(&self, out: &mut Writer) {
        match self.topics {
            Some(names) => {
                out.array(names, |out, name| out.since(10, |id| id.uuid(0)).string(name))
            }
            None => out.null_array(),
        };
        let creates_topics = false;
        out.bool(creates_topics).since(8, |out| out.bool(self.with_permissions).bool(false));
    }

    fn decode(r: &mut Reader) -> Decoded<ClusterMetadata> {
        let _throttle_ms = r.i32()?;
        let brokers = r.array(broker)?;
        let id = r.nullable_string()?;
        let controller = Some(r.i32()?).filter(|id| *id >= 0);
        let topics = r.array(topic)?;
        let operations = r.since(8, |r| r.i32().map(Some))?.filter(|bits| *bits != i32::MIN);
        let may_describe = operations.map(|bits| bits & DESCRIBE_BIT != 0);
        Ok(ClusterMetadata { brokers, id, controller, topics, may_describe })
    }
}

fn broker(r: &mut Reader) -> Decoded<BrokerMetadata> {
    let id = r.i32()?;
    let host = r.string()?;
    let port = u16::try_from(r.i32()?).map_err(|_| Malformed("a port is out of range"))?;
    let _rack = r.string()?;
    Ok(BrokerMetadata { id, host, port })
}

fn topic(r: &mut Reader) -> Decoded<TopicMetadata> {
    let mut topic = TopicMetadata {
        error: r.i16()?,
        name: r.string()?,
        id: Some(r.since(10, Reader::uuid)?).filter(|id| *id != 0),
        is_internal: r.bool()?,
        partitions: r.array(partition)?,
    };
    let _operations = r.since(8, Reader::i32)?;
    topic.partitions.sort_by_key(|partition| partition.index);
    if (0..).zip(&topic.partitions).any(|(index, partition)| partition.index != index) {
        return Err(Malformed("the partitions of a topic aren't numbered consecutively"));
    }
    Ok(topic)
}

fn partition(r: &mut Reader) -> Decoded<PartitionMetadata> {
    // The error says at most that a replica or the leader is missing, and the leader's id shows the latter.
    let _error = r.i16()?;
    let partition = PartitionMetadata {
        index: r.i32()?,
        leader: r.i32()?,
        leader_epoch: if r.version >= 7 { r.i32()? } else { -1 },
        n_replicas: r.values(Reader::i32)?.len(),
    };
    let _in_sync = r.values(Reader::i32)?;
    let _offline = r.since(5, |r| r.values(Reader::i32))?;
    Ok(partition)
}

/// Asks for the settings of topics, or asks a broker for its own. Both responses have the same form.
pub(crate) enum DescribeConfigs<'a> {
    Topics(&'a [String]),
    Broker(i32),
}

#[derive(Debug)]
pub(crate) struct TopicConfigs {
    pub(crate) error: i16,
    pub(crate) message: String,
    pub(crate) topic: String,
    /// The name, the value and the number of the source of each setting.
    pub(crate) configs: Vec<(String, Option<String>, i8)>,
}

impl Query for DescribeConfigs<'_> {
    type Response = Vec<TopicConfigs>;

    const API: ApiKey = ApiKey::DescribeConfigs;
    const VERSIONS: RangeInclusive<i16> = 1..=2;

    fn encode(&self, out: &mut Writer) {
        let (kind, names) = match *self {
            DescribeConfigs::Topics(topics) => (TOPIC_RESOURCE, topics.to_vec()),
            DescribeConfigs::Broker(id) => (BROKER_RESOURCE, vec![id.to_string()]),
        };
        out.array(names, |out, name| out.i8(kind).string(&name).null_array());
        let with_synonyms = false;
        out.bool(with_synonyms);
    }

    fn decode(r: &mut Reader) -> Decoded<Vec<TopicConfigs>> {
        let _throttle_ms = r.i32()?;
        r.array(|r| {
            let error = r.i16()?;
            let message = r.string()?;
            let _resource_type = r.i8()?;
            Ok(TopicConfigs { error, message, topic: r.string()?, configs: r.array(config)? })
        })
    }
}

fn config(r: &mut Reader) -> Decoded<(String, Option<String>, i8)> {
    let name = r.string()?;
    let value = r.nullable_string()?;
    let _is_read_only = r.bool()?;
    let source = r.i8()?;
    let _is_sensitive = r.bool()?;
    let _synonyms =
        r.array(|r| r.string().and_then(|_| r.string()).and_then(|_| r.i8()).map(drop))?;
    Ok((name, value, source))
}
