//! A batch replicated from the leader: the frames as they lie in its store.
//!
//! The frames are re-encoded, since a frame's `unsynced` describes the disk of the node that wrote it. Everything else
//! stays as it is, whatever this node's limits are: the leader has accepted it.

use std::iter;

use super::batch::BatchSize;
use crate::log::format::frame::{self, BatchFields};
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::split_frame;
use crate::log::format::record::{RecordRef, TYPE_LOST};
use crate::log::format::stored_batch::StoredFrame;
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::types::{CorruptReason, EntryId, LogError, Offset};

/// A frame of a [`ReceivedBatch`].
#[derive(Clone, Copy, Debug)]
pub(in crate::log) enum Received<'a> {
    Record(RecordRef<'a>),
    Batch(StoredFrame<'a>),
}

/// What frames are received as.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// All records of one entry.
    Entry,
    /// Records of any batches.
    Copy,
    /// Records of any batches, and stored batches.
    Round,
}

/// The frames of a batch, each of which was found intact.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct ReceivedBatch<'a> {
    frames: &'a [u8],
    /// The entry that the records are stamped with; `None` keeps their own.
    pub(in crate::log) entry: Option<EntryId>,
    /// Whether they become one batch. Otherwise they keep their batches and producers.
    pub(in crate::log) is_one_batch: bool,
    /// Whether they are for a standalone log, whose frames have no Raft index.
    pub(in crate::log) is_standalone: bool,
    /// Whether one of the batches has a producer.
    pub(in crate::log) has_producers: bool,
    pub(in crate::log) size: BatchSize,
    /// How many of the records are tombstones, which stand for lost ones.
    pub(in crate::log) n_lost: u64,
    pub(in crate::log) first_offset: Offset,
    /// The first timestamp, if a record has one. No later one is lower.
    pub(in crate::log) first_timestamp_us: Option<u64>,
    /// The bounds that hold for all of its stored batches, if the leader has sent them.
    pub(in crate::log) time_bounds: Option<TimeBounds>,
}

impl<'a> ReceivedBatch<'a> {
    /// Checks that `frames` are all records of `entry`, in order. Frames of a log that never belonged to a cluster name
    /// no entry, so they may become any.
    pub(in crate::log) fn new(
        frames: &'a [u8],
        entry: EntryId,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        ReceivedBatch::check(frames, Some(entry), Kind::Entry, FrameSource::Foreign)
    }

    /// Checks that `frames` are consecutive records, of any batches.
    pub(in crate::log) fn copied(
        frames: &'a [u8],
        entry: Option<EntryId>,
        source: FrameSource,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        ReceivedBatch::check(frames, entry, Kind::Copy, source)
    }

    /// Like [`ReceivedBatch::copied`], for an append of a round. Only that may have stored batches.
    pub(in crate::log) fn of_round(
        frames: &'a [u8],
        entry: Option<EntryId>,
        source: FrameSource,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        ReceivedBatch::check(frames, entry, Kind::Round, source)
    }

    fn check(
        frames: &'a [u8],
        entry: Option<EntryId>,
        kind: Kind,
        source: FrameSource,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        let index = entry.map_or(0, |entry| entry.index);
        let rejected = |reason: String| LogError::EntryRefused { index, reason };
        let is_one_batch = kind == Kind::Entry;
        let mut size = BatchSize::default();
        let mut first_offset = None;
        // The offset and the batch fields of the last record.
        let mut last: Option<(Offset, BatchFields)> = None;
        let mut first_timestamp_us = None;
        let mut last_timestamp_us = 0;
        let mut has_producers = false;
        let mut n_lost = 0;

        let mut rest = frames;
        while let Ok((bytes, after)) = split_frame(rest) {
            rest = after;
            let received = Received::decode(bytes, source).map_err(|reason| {
                rejected(format!("record {} of its batch can't be read: {reason}", size.n_records))
            })?;
            let offset = received.offset();
            let batch = match &received {
                Received::Record(record) => record.batch(),
                Received::Batch(_) if kind == Kind::Round => BatchFields::default(),
                Received::Batch(_) => {
                    return Err(rejected(format!("record {offset} is in a stored batch")));
                }
            };

            let is_named = is_one_batch && batch.raft_index != 0;
            if let Some((last, its_batch)) = last
                && (offset != last.next() || (is_named && !its_batch.has_more))
            {
                return Err(rejected(format!("the record after {last} is missing")));
            }
            if let Some((first_us, last_us)) = received.timestamps_us() {
                if first_us < last_timestamp_us {
                    let reason = format!("record {offset} is older than the one before it");
                    return Err(rejected(reason));
                }
                first_timestamp_us.get_or_insert(first_us);
                last_timestamp_us = last_us;
            }
            if let Received::Record(record) = &received
                && is_named
                && entry != Some(EntryId { index: batch.raft_index, term: record.term })
            {
                return Err(rejected(format!("record {offset} belongs to another entry")));
            }

            let begins_batch = last.is_none_or(|(_, its_batch)| !its_batch.has_more);
            has_producers |= received.has_producer(begins_batch);
            n_lost += u64::from(received.is_tombstone());
            received.add_to(&mut size, bytes.len() as u64);
            first_offset.get_or_insert(offset);
            last = Some((offset.plus(received.n_records() - 1), batch));
        }

        let Some((first_offset, (_, last_batch))) = first_offset.zip(last) else {
            return Err(rejected("it holds no record".to_owned()));
        };
        let is_cut_short = is_one_batch && last_batch.has_more && last_batch.raft_index != 0;
        if is_cut_short || !rest.is_empty() {
            return Err(rejected("its batch has no end".to_owned()));
        }

        Ok(ReceivedBatch {
            frames,
            entry,
            is_one_batch,
            is_standalone: false,
            has_producers,
            size,
            n_lost,
            first_offset,
            first_timestamp_us,
            time_bounds: None,
        })
    }

    /// The frames, in order.
    pub(in crate::log) fn frames(&self) -> impl Iterator<Item = Received<'a>> {
        let mut rest = self.frames;
        iter::from_fn(move || {
            let (bytes, after) = split_frame(rest).ok()?;
            rest = after;
            Received::decode(bytes, FrameSource::Own).ok()
        })
    }
}

impl<'a> Received<'a> {
    #[inline(always)]
    fn decode(bytes: &'a [u8], source: FrameSource) -> Result<Received<'a>, CorruptReason> {
        let stored = match source {
            FrameSource::Own => StoredFrame::decode_verified(bytes),
            FrameSource::Foreign => StoredFrame::decode(bytes),
        };
        match stored {
            Some(stored) => Ok(Received::Batch(stored)),
            None => frame::decode_with(bytes, source == FrameSource::Own).map(Received::Record),
        }
    }

    /// The offset of its first record.
    const fn offset(&self) -> Offset {
        match self {
            Received::Record(record) => record.offset,
            Received::Batch(stored) => stored.batch.offset,
        }
    }

    /// The times of its first and its last record, if they have times.
    fn timestamps_us(&self) -> Option<(u64, u64)> {
        match self {
            Received::Record(record) => record.timestamp_us.map(|time| (time, time)),
            Received::Batch(stored) => {
                Some((stored.batch.timestamp_us, stored.batch.last_timestamp_us()))
            }
        }
    }

    /// Only the first record of a batch names its producer.
    #[inline(always)]
    fn has_producer(&self, begins_batch: bool) -> bool {
        match self {
            Received::Record(record) => begins_batch && record.producer().is_some(),
            Received::Batch(stored) => stored.batch.producer.is_some(),
        }
    }

    const fn is_tombstone(&self) -> bool {
        matches!(self, Received::Record(RecordRef { record_type: TYPE_LOST, .. }))
    }

    const fn n_records(&self) -> u64 {
        match self {
            Received::Record(_) => 1,
            Received::Batch(stored) => stored.batch.summary.n_records,
        }
    }

    /// The whole frame counts as content. That is a little too much, which only makes the bounds safer.
    fn add_to(&self, size: &mut BatchSize, frame_bytes: u64) {
        size.n_records += self.n_records();
        if matches!(self, Received::Batch(_)) {
            size.n_stored += self.n_records();
        }
        size.content_bytes += frame_bytes;
        size.max_content_bytes = size.max_content_bytes.max(frame_bytes);
    }
}

/// The number of records in the stored batches among these frames. Nothing is verified.
pub(in crate::log) fn count_in_stored_batches(mut frames: &[u8]) -> u64 {
    let mut n_records = 0;
    while let Ok((bytes, after)) = split_frame(frames) {
        n_records += StoredFrame::decode_verified(bytes).map_or(0, |it| it.batch.summary.n_records);
        frames = after;
    }
    n_records
}
