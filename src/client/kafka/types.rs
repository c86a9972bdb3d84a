//! What the client is asked for, and what it returns.

use std::ops::Range;

use super::error::KafkaError;
use crate::log::BatchCodec;
use crate::wire::kafka::consumed::{ConsumedBatch, ConsumedRecord};

/// A cluster's metadata.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    /// `None` if the broker doesn't tell it.
    pub(crate) id: Option<String>,
    /// Ordered by name. Kafka leaves out the topics that its ACL doesn't let the user describe.
    pub(crate) topics: Vec<KafkaTopic>,
}

#[derive(Clone, Debug)]
pub(crate) struct KafkaTopic {
    pub(crate) name: String,
    /// `None` before Kafka 2.8.
    pub(crate) id: Option<u128>,
    /// True for `__consumer_offsets` and the like, but not for the topics of Kafka Streams.
    pub(crate) is_internal: bool,
    pub(crate) replication_factor: usize,
    /// The partitions are numbered from 0. The client keeps track of their leaders.
    pub(crate) n_partitions: u32,
    /// If there is an error, only the name is known.
    pub(crate) error: Option<KafkaError>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct PartitionId {
    pub(crate) topic: String,
    pub(crate) partition: u32,
}

/// The bounds of a partition. They are requested in this order, so none exceeds the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionBounds {
    pub(crate) log_start: u64,
    /// Where a `read_committed` consumer stops. It is below the high watermark while a transaction is open.
    pub(crate) last_stable: u64,
    pub(crate) high_watermark: u64,
    /// The epoch grows with each election of a leader. It is -1 before Kafka 2.1, and in a [`KafkaChunk`].
    pub(crate) leader_epoch: i32,
}

/// One setting of a topic, such as `retention.ms`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KafkaSetting {
    pub(crate) name: String,
    /// The value that is in effect. `None` if it is null or sensitive.
    pub(crate) value: Option<String>,
    pub(crate) source: SettingSource,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SettingSource {
    /// The value is set on the topic itself.
    Topic,
    /// The value is set for the broker or for all brokers, in their files or dynamically.
    Broker,
    /// The value is Kafka's built-in default.
    Default,
}

/// The groups of a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups {
    /// Ordered by name.
    pub(crate) groups: Vec<Group>,
    /// Why the list may lack groups: Kafka's ACL doesn't let the user describe the cluster, and so Kafka lists only the
    /// groups that the user may describe. It can't be known whether there are others.
    pub(crate) maybe_hidden: Option<KafkaError>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// `classic`, `consumer`, `share`, `streams` or a later type, in lower case. Empty before Kafka 3.8.
    pub(crate) group_type: String,
    /// The members of a share group or a streams group aren't counted: this is 1 if it has any.
    pub(crate) n_members: usize,
    /// Ordered by partition. Kafka leaves out the topics that its ACL doesn't let the user describe.
    pub(crate) offsets: Vec<CommittedOffset>,
    /// If there is an error, the members and the offsets aren't known.
    pub(crate) error: Option<KafkaError>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommittedOffset {
    pub(crate) partition: PartitionId,
    pub(crate) offset: u64,
    pub(crate) metadata: String,
}

/// The records to read from one partition.
#[derive(Clone, Debug)]
pub(crate) struct PartitionRange {
    pub(crate) partition: PartitionId,
    /// The id that the topic has to have.
    pub(crate) topic_id: Option<u128>,
    /// The range ends with an error if the partition gets a leader with a later epoch than this.
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) from: u64,
    /// The offset after the range, which must not exceed a last stable offset that Kafka has reported.
    pub(crate) until: u64,
    /// Only a compacted partition can end with offsets for which Kafka has no batch at all.
    pub(crate) is_compacted: bool,
    /// Whether a compacted partition that returns no batch ends the range with `NoRecords` at once, without retries.
    pub(crate) expects_gap: bool,
}

/// Consecutive committed records of one partition: a few MiB, or one larger batch. It may have no record at all.
#[derive(Debug)]
pub(crate) struct KafkaChunk {
    /// The offset up to which the partition has been read, past aborted records, markers and gaps. In the last chunk
    /// of a range it equals `until`.
    pub(crate) next: u64,
    /// The bounds of the partition when the records were fetched. They are zero for an empty range.
    pub(crate) offsets: PartitionBounds,
    /// True if compaction has removed a record of the chunk's offsets. Markers and aborted records don't count.
    pub(crate) has_removed: bool,
    pub(crate) batches: Vec<ConsumedBatch>,
}

impl KafkaChunk {
    pub(super) fn new(
        covered: Range<u64>,
        offsets: PartitionBounds,
        batches: Vec<ConsumedBatch>,
    ) -> KafkaChunk {
        let n_present: u64 = batches.iter().map(|batch| batch.n_present).sum();
        let has_removed = n_present < covered.end - covered.start;
        KafkaChunk { next: covered.end, offsets, has_removed, batches }
    }

    /// The records in the order of their offsets. They borrow from the chunk, and have been validated.
    pub(crate) fn records(&self) -> impl Iterator<Item = ConsumedRecord<'_>> {
        self.batches.iter().flat_map(ConsumedBatch::records)
    }

    /// The codec of the last compressed batch. `None` if no batch was compressed.
    pub(crate) fn codec(&self) -> Option<BatchCodec> {
        self.batches.iter().rev().find_map(|batch| batch.codec)
    }
}
