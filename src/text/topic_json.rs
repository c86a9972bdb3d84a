//! Topics as JSON, for HTTP and the command line alike.

use std::collections::BTreeMap;

use serde::Serialize;

use super::catalog_json::ListedLog;
use super::settings_json::{Settings, WaitingRetention};
use crate::log::{LogSummary, TopicCompression, TopicSummary};

/// A topic: the logs `NAME`, `NAME~1`, ...
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema), schema(as = Topic))]
pub(crate) struct TopicDocument {
    name: String,
    /// The number of partitions: the logs up to the first missing one.
    partitions: usize,
    /// The number of logs behind a missing partition. Kafka's clients don't see them.
    hidden: usize,
    /// The number of offsets that all logs keep, also the hidden ones, without their gaps.
    records: u64,
    bytes: u64,
    /// The settings of the first log.
    settings: Settings,
    /// The limits that start once compaction is turned off. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_retention: Option<WaitingRetention>,
    /// The replication factor that a Kafka client has asked for, if any. Every node has all records anyway.
    #[serde(skip_serializing_if = "Option::is_none")]
    replication_factor: Option<u16>,
    /// The settings that Kafka's clients have given, by Kafka's names. Left out if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    kafka_settings: BTreeMap<String, String>,
    /// What decides whether the topic is compressed. Left out in a list of topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    compression: Option<Compression>,
    /// The caller's permissions on the topic: `produce`, `consume`, `admin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "program", schema(value_type = Vec<String>, required = true))]
    permissions: Option<Vec<String>>,
    /// Present and true if only stored rules let the caller read the topic, since those don't cover cursors.
    /// Left out in a list of topics.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "program", schema(required = false))]
    pub(crate) cursors_denied: bool,
    /// A hole, logs with other settings than the first, or logs that fail; `null` if all is well.
    problem: Option<String>,
    /// All logs by partition, also the hidden ones. Left out in a list of topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    logs: Option<Vec<Partition>>,
}

/// The compression that applies to a topic, apart from the server's `--compress`.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct Compression {
    /// Kafka's `compression.type`: `producer`, `uncompressed` or a codec. `null` for a topic from before version 0.1.3
    /// that has no setting.
    #[serde(rename = "type")]
    kafka_type: Option<String>,
    /// The codec that the setting names, or else the one that the producers use. Under `producer`, the topic is
    /// compressed once it has a codec.
    codec: Option<String>,
}

impl From<TopicCompression> for Compression {
    fn from(compression: TopicCompression) -> Compression {
        Compression {
            kafka_type: compression.kafka_type().map(str::to_owned),
            codec: compression.codec.map(|codec| codec.name().to_owned()),
        }
    }
}

/// A log of a topic.
#[derive(Serialize)]
#[cfg_attr(feature = "program", derive(utoipa::ToSchema))]
pub(crate) struct Partition {
    partition: u32,
    #[serde(flatten)]
    log: ListedLog,
}

impl TopicDocument {
    /// A topic in a list. Only HTTP shows `permissions`.
    pub(crate) fn listed(topic: &TopicSummary, permissions: Option<Vec<String>>) -> TopicDocument {
        let definition = topic.definition();
        let texts = definition.texts().map(|(name, value)| (name.to_owned(), value.to_owned()));
        TopicDocument {
            name: topic.name.to_string(),
            partitions: topic.partitions().len(),
            hidden: topic.hidden().len(),
            records: topic.n_records(),
            bytes: topic.size_bytes(),
            settings: topic.settings().into(),
            waiting_retention: topic.waiting_retention().map(Into::into),
            replication_factor: definition.n_replicas,
            kafka_settings: texts.collect(),
            compression: None,
            permissions,
            cursors_denied: false,
            problem: topic.problem(),
            logs: None,
        }
    }

    /// A topic with its logs.
    pub(crate) fn whole(topic: &TopicSummary, permissions: Option<Vec<String>>) -> TopicDocument {
        let partition = |log: &LogSummary| Partition {
            partition: log.name.partition_number(),
            log: ListedLog::of(log, permissions.clone()),
        };
        let logs = Some(topic.logs.iter().map(partition).collect());
        let compression = Some(topic.compression().into());
        TopicDocument { logs, compression, ..TopicDocument::listed(topic, permissions) }
    }
}
