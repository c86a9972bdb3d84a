//! A batch replicated from the leader: the frames as they lie in its store.
//!
//! The frames are re-encoded, since a frame's `unsynced` describes the disk of the node that wrote it. Everything else
//! stays as it is, whatever this node's limits are: the leader has accepted it.

use std::iter;

use super::batch::BatchSize;
use crate::log::format::frame;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::record::RecordRef;
use crate::log::types::{EntryId, LogError, Offset};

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
    pub(in crate::log) first_offset: Offset,
    /// The first timestamp, if a record has one. No later one is lower.
    pub(in crate::log) first_timestamp_us: Option<u64>,
}

impl<'a> ReceivedBatch<'a> {
    /// Checks that `frames` are all records of `entry`, in order. Frames of a log that never belonged to a cluster name
    /// no entry, so they may become any.
    pub(in crate::log) fn new(
        frames: &'a [u8],
        entry: EntryId,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        ReceivedBatch::check(frames, Some(entry), true, FrameSource::Foreign)
    }

    /// Checks that `frames` are consecutive records, of any batches.
    pub(in crate::log) fn copied(
        frames: &'a [u8],
        entry: Option<EntryId>,
        source: FrameSource,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        ReceivedBatch::check(frames, entry, false, source)
    }

    fn check(
        frames: &'a [u8],
        entry: Option<EntryId>,
        is_one_batch: bool,
        source: FrameSource,
    ) -> Result<ReceivedBatch<'a>, LogError> {
        let index = entry.map_or(0, |entry| entry.index);
        let rejected = |reason: String| LogError::EntryRefused { index, reason };
        let mut size = BatchSize { n_records: 0, content_bytes: 0, max_content_bytes: 0 };
        let mut first: Option<RecordRef<'a>> = None;
        let mut last: Option<RecordRef<'a>> = None;
        let mut first_timestamp_us = None;
        let mut last_timestamp_us = 0;
        let mut has_producers = false;
        let mut rest = frames;
        while let Some((bytes, after)) = split_frame(rest) {
            rest = after;
            let record =
                frame::decode_with(bytes, source == FrameSource::Own).map_err(|reason| {
                    rejected(format!(
                        "record {} of its batch can't be read: {reason}",
                        size.n_records
                    ))
                })?;
            let batch = record.batch();
            let is_named = is_one_batch && batch.raft_index != 0;
            if is_named && entry != Some(EntryId { index: batch.raft_index, term: record.term }) {
                return Err(rejected(format!("record {} belongs to another entry", record.offset)));
            }
            if let Some(last) = last
                && (record.offset != last.offset.next() || (is_named && !last.batch().has_more))
            {
                return Err(rejected(format!("the record after {} is missing", last.offset)));
            }
            if let Some(time) = record.timestamp_us {
                if time < last_timestamp_us {
                    let offset = record.offset;
                    return Err(rejected(format!(
                        "record {offset} is older than the one before it"
                    )));
                }
                first_timestamp_us.get_or_insert(time);
                last_timestamp_us = time;
            }
            // The whole frame counts as content. That is a little too much, which only makes the
            // bounds safer.
            let content_bytes = bytes.len() as u64;
            size.n_records += 1;
            size.content_bytes += content_bytes;
            size.max_content_bytes = size.max_content_bytes.max(content_bytes);
            let begins_batch = last.is_none_or(|last| !last.batch().has_more);
            has_producers |= begins_batch && record.producer().is_some();
            first.get_or_insert(record);
            last = Some(record);
        }
        let Some((first, last)) = first.zip(last) else {
            return Err(rejected("it holds no record".to_owned()));
        };
        let is_cut_short = is_one_batch && last.batch().has_more && last.batch().raft_index != 0;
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
            first_offset: first.offset,
            first_timestamp_us,
        })
    }

    /// The records, in order.
    pub(in crate::log) fn records(&self) -> impl Iterator<Item = RecordRef<'a>> {
        let mut rest = self.frames;
        iter::from_fn(move || {
            let (bytes, after) = split_frame(rest)?;
            rest = after;
            frame::decode_with(bytes, true).ok()
        })
    }
}

/// Splits the first frame off. `None` if there is no whole one.
fn split_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let n_bytes = frame::frame_len(*bytes.first_chunk()?).ok()?;
    bytes.split_at_checked(usize::try_from(n_bytes).ok()?)
}
