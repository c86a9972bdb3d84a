//! Facts about a log: its offsets, its limits, its size.

use crate::log::{Durability, Ends, Offset, Recovery, SegmentInfo};
use crate::service::{DiskUse, ServiceError};

/// The offsets and limits of a log at one moment. They are in memory, so asking costs nothing.
#[derive(Clone, Debug)]
pub struct LogInfo {
    /// The first offset still kept.
    pub lowest: Offset,
    /// The offset up to which the log can be read. The next append will get it, unless an open transaction holds up
    /// readers here; see `LogHandle::append_offset`.
    pub next: Offset,
    /// The offset below which no record can be lost, not even by a power loss: all of them are durable, and committed
    /// as the log's policy demands. Unless each append is synced, it lags behind `next`, and it is never beyond that.
    pub committed: Offset,
    /// The durability of an acknowledged append.
    pub durability: Durability,
    /// The longest record that is accepted, in bytes: value, key and headers together.
    pub max_record_bytes: u64,
    /// Why appends are rejected, if they are.
    pub refusal: Option<ServiceError>,
    /// How full the disk was when it was last measured. `None` if it isn't watched.
    pub disk: Option<DiskUse>,
}

/// Facts about a log that have to be read from its files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogDetails {
    /// The metadata of the oldest and the newest record: their timestamps, and whether records have checksums.
    pub ends: Ends,
    /// The number of segments.
    pub n_segments: u64,
    /// Bytes of all frames and index entries.
    pub size_bytes: u64,
    /// The number of places where the log was found damaged when it was opened.
    pub n_damaged: u64,
}

impl LogDetails {
    pub(crate) fn of(ends: Ends, segments: &[SegmentInfo], recovery: &Recovery) -> LogDetails {
        LogDetails {
            ends,
            n_segments: segments.len() as u64,
            size_bytes: segments.iter().map(|it| it.store_bytes + it.index_bytes).sum(),
            n_damaged: recovery.damage.len() as u64 + recovery.damage_untold,
        }
    }
}
