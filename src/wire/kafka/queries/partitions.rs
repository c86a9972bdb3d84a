//! The requests to the leader of partitions: for their offsets, and for their records.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::super::api_key::ApiKey;
use super::super::consumed::AbortedTransaction;
use super::super::reader::{Decoded, Reader, Topics};
use super::super::writer::Writer;
use super::Query;

/// The replica id with which a consumer's request differs from that of a follower.
const CONSUMER: i32 = -1;

/// From this version on, a fetch names its topics by their ids.
const FETCH_BY_ID: i16 = 13;

/// A partition in a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AskedPartition<'a> {
    pub(crate) topic: &'a str,
    pub(crate) topic_id: Option<u128>,
    pub(crate) index: i32,
    /// A broker rejects the request if it knows another epoch, so a former leader can't respond.
    pub(crate) leader_epoch: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    LogStart,
    LastStable,
    HighWatermark,
}

pub(crate) struct ListOffsets<'a> {
    pub(crate) partitions: &'a [AskedPartition<'a>],
    pub(crate) bound: Bound,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ListedOffset {
    pub(crate) index: i32,
    pub(crate) error: i16,
    pub(crate) offset: i64,
}

impl Query for ListOffsets<'_> {
    type Response = Topics<ListedOffset>;

    const API: ApiKey = ApiKey::ListOffsets;
    const VERSIONS: RangeInclusive<i16> = 2..=5;

    fn encode(&self, out: &mut Writer) {
        let time = if self.bound == Bound::LogStart { -2 } else { -1 };
        let is_read_committed = self.bound == Bound::LastStable;
        let topics = Vec::from_iter(self.partitions.chunk_by(|a, b| a.topic == b.topic));
        out.i32(CONSUMER).bool(is_read_committed).array(topics, |out, partitions| {
            out.string(partitions[0].topic).array(partitions, |out, partition| {
                out.i32(partition.index).since(4, |out| out.i32(partition.leader_epoch)).i64(time)
            })
        });
    }

    fn decode(r: &mut Reader) -> Decoded<Self::Response> {
        let _throttle_ms = r.i32()?;
        r.topics(|r| {
            let index = r.i32()?;
            let error = r.i16()?;
            let _timestamp = r.i64()?;
            let offset = r.i64()?;
            let _leader_epoch = r.since(4, Reader::i32)?;
            Ok(ListedOffset { index, error, offset })
        })
    }
}

/// A fetch with `read_committed`, outside of any fetch session. The broker fills the response in the order of the
/// partitions, and returns the first batch even if it exceeds the limits.
pub(crate) struct Fetch<'a> {
    pub(crate) partitions: &'a [FetchFrom<'a>],
    pub(crate) max_bytes: i32,
    pub(crate) max_wait_ms: i32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchFrom<'a> {
    pub(crate) partition: AskedPartition<'a>,
    pub(crate) offset: i64,
    pub(crate) max_bytes: i32,
}

#[derive(Debug)]
pub(crate) struct Fetched {
    /// How long a quota makes the client wait. A throttled response has no partitions.
    pub(crate) throttle_ms: i32,
    pub(crate) error: i16,
    topics: Vec<FetchedTopic>,
}

#[derive(Debug)]
struct FetchedTopic {
    /// A response has either the name or the id.
    name: Option<String>,
    id: Option<u128>,
    partitions: Vec<FetchedPartition>,
}

#[derive(Clone, Debug)]
pub(crate) struct FetchedPartition {
    pub(crate) index: i32,
    pub(crate) error: i16,
    pub(crate) high_watermark: i64,
    pub(crate) last_stable: i64,
    pub(crate) log_start: i64,
    pub(crate) aborted: Vec<AbortedTransaction>,
    pub(crate) batches: Bytes,
}

impl Fetched {
    pub(crate) fn of(&self, asked: &AskedPartition<'_>) -> Option<&FetchedPartition> {
        let is_asked = |topic: &&FetchedTopic| match &topic.name {
            Some(name) => name == asked.topic,
            None => topic.id == asked.topic_id,
        };
        let mut partitions = self.topics.iter().filter(is_asked).flat_map(|it| &it.partitions);
        partitions.find(|partition| partition.index == asked.index)
    }

    #[cfg(any(test, feature = "fuzzing"))]
    pub(crate) fn into_partitions(self) -> impl Iterator<Item = FetchedPartition> {
        self.topics.into_iter().flat_map(|topic| topic.partitions)
    }
}

impl Query for Fetch<'_> {
    type Response = Fetched;

    const API: ApiKey = ApiKey::Fetch;
    const VERSIONS: RangeInclusive<i16> = 5..=FETCH_BY_ID;

    /// With ids, the broker itself makes sure that no topic has been replaced.
    fn versions(&self) -> RangeInclusive<i16> {
        let has_ids = self.partitions.iter().all(|from| from.partition.topic_id.is_some());
        if has_ids { Self::VERSIONS } else { *Self::VERSIONS.start()..=FETCH_BY_ID - 1 }
    }

    fn encode(&self, out: &mut Writer) {
        let min_bytes = 1;
        let is_read_committed = true;
        out.i32(CONSUMER).i32(self.max_wait_ms).i32(min_bytes).i32(self.max_bytes);
        out.bool(is_read_committed).since(7, |no_session| no_session.i32(0).i32(-1));
        let topics = self.partitions.chunk_by(|a, b| a.partition.topic == b.partition.topic);
        out.array(Vec::from_iter(topics), |out, partitions| {
            let AskedPartition { topic, topic_id, .. } = partitions[0].partition;
            match topic_id {
                Some(id) if out.version >= FETCH_BY_ID => out.uuid(id),
                _ => out.string(topic),
            };
            out.array(partitions, |out, from| {
                out.i32(from.partition.index).since(9, |out| out.i32(from.partition.leader_epoch));
                // Only followers set the last fetched epoch and the log start offset.
                out.i64(from.offset).since(12, |out| out.i32(-1)).i64(-1).i32(from.max_bytes)
            })
        });
        out.since(7, |forgotten| forgotten.count(0)).since(11, |rack| rack.string(""));
    }

    fn decode(r: &mut Reader) -> Decoded<Fetched> {
        let throttle_ms = r.i32()?;
        let error = r.since(7, Reader::i16)?;
        let _session = r.since(7, Reader::i32)?;
        let topics = r.array(|r| {
            let name = (r.version < FETCH_BY_ID).then(|| r.string()).transpose()?;
            let id = r.since(FETCH_BY_ID, |r| r.uuid().map(Some))?;
            Ok(FetchedTopic { name, id, partitions: r.array(fetched_partition)? })
        })?;
        Ok(Fetched { throttle_ms, error, topics })
    }
}

fn fetched_partition(r: &mut Reader) -> Decoded<FetchedPartition> {
    let aborted =
        |r: &mut Reader| Ok(AbortedTransaction { producer: r.i64()?, first_offset: r.i64()? });
    Ok(FetchedPartition {
        index: r.i32()?,
        error: r.i16()?,
        high_watermark: r.i64()?,
        last_stable: r.i64()?,
        log_start: r.i64()?,
        aborted: r.array(aborted)?,
        batches: r.since(11, Reader::i32).and_then(|_preferred_replica| r.bytes())?,
    })
}
