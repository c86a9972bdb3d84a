//! What an intact frame says about its records, whether it has one record or a stored batch.

use std::ops::Range;

use crate::log::format::frame::BatchFields;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::StoredFrame;
use crate::log::types::Offset;

/// The fields of a frame that recovery and searches need. Reading them decompresses nothing.
#[derive(Clone, Debug)]
pub(in crate::log) struct FrameSummary {
    pub(in crate::log) offsets: Range<Offset>,
    /// The length of the frame in the store.
    pub(in crate::log) n_bytes: u64,
    /// The timestamps of the first and the last record. A record of the Go original has none.
    pub(in crate::log) first_timestamp_us: Option<u64>,
    pub(in crate::log) last_timestamp_us: Option<u64>,
    /// The number of records before the first one that weren't known to be durable.
    pub(in crate::log) unsynced: u32,
    /// The batch fields of the last record.
    pub(in crate::log) batch: BatchFields,
    pub(in crate::log) transaction: u64,
    pub(in crate::log) checksum: Option<u32>,
}

impl FrameSummary {
    pub(in crate::log) fn of_record(record: &RecordRef<'_>) -> FrameSummary {
        FrameSummary {
            offsets: record.offset..record.offset.next(),
            n_bytes: record.frame_bytes,
            first_timestamp_us: record.timestamp_us,
            last_timestamp_us: record.timestamp_us,
            unsynced: record.unsynced,
            batch: record.batch(),
            transaction: record.transaction(),
            checksum: record.checksum,
        }
    }

    pub(in crate::log) fn of_batch(stored: &StoredFrame<'_>) -> FrameSummary {
        let batch = &stored.batch;
        FrameSummary {
            offsets: batch.offset..batch.end(),
            n_bytes: stored.bytes.len() as u64,
            first_timestamp_us: Some(batch.timestamp_us),
            last_timestamp_us: Some(batch.last_timestamp_us()),
            unsynced: batch.unsynced,
            batch: BatchFields { has_more: false, raft_index: batch.raft_index },
            transaction: batch.transaction,
            checksum: Some(stored.checksum()),
        }
    }
}
