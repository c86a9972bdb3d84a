//! What a manifest or an increment says about a pack. A pack's own head has to say the same.

use std::ops::Range;

use super::key::ObjectKey;
use crate::log::catalog::ObjectId;
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::format::pack::PackHead;
use crate::log::reading::segment_size::SegmentSize;
use crate::log::types::{LogId, Offset};

/// The description of a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackInfo {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) n_bytes: u64,
    /// The size of the pack's frames before compression.
    pub(crate) frame_bytes: u64,
    pub(crate) first_timestamp_us: u64,
    pub(crate) last_timestamp_us: u64,
    /// What the pack counts towards a size limit. `None` stands for its size.
    pub(crate) count: Option<u64>,
}

/// A pack that is an object of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredPack {
    pub(crate) id: ObjectId,
    pub(crate) info: PackInfo,
}

impl PackInfo {
    pub(super) const fn of(head: &PackHead, n_bytes: u64) -> PackInfo {
        let &PackHead {
            base, end, frame_bytes, first_timestamp_us, last_timestamp_us, count, ..
        } = head;
        PackInfo { base, end, n_bytes, frame_bytes, first_timestamp_us, last_timestamp_us, count }
    }

    pub(crate) const fn offsets(&self) -> Range<Offset> {
        self.base..self.end
    }

    /// Whether the pack has no records.
    pub(crate) const fn is_gap(&self) -> bool {
        self.frame_bytes == 0
    }

    /// The size of the pack once its records are evicted. They then wait for no pass.
    pub(crate) fn size(&self) -> SegmentSize {
        SegmentSize {
            offsets: self.offsets(),
            count: self.count.unwrap_or(self.n_bytes),
            frame_bytes: self.frame_bytes,
            is_compressed: true,
            is_compacted: true,
        }
    }

    /// Writes the fields from 3 on.
    pub(super) fn write(&self, message: &mut MessageWriter) {
        message.number(3, self.base.0);
        message.number(4, self.end.since(self.base));
        message.number(5, self.n_bytes);
        message.number(6, self.frame_bytes);
        message.number(7, self.first_timestamp_us);
        message.number(8, self.last_timestamp_us - self.first_timestamp_us);
        message.optional_number(9, self.count);
    }

    pub(super) fn read(message: &mut MessageReader<'_>) -> Result<PackInfo, DecodeError> {
        let base = message.number(3)?;
        let end =
            base.checked_add(message.number(4)?).filter(|end| *end > base).ok_or(MALFORMED)?;
        let n_bytes = message.number(5)?;
        let frame_bytes = message.number(6)?;
        let first_timestamp_us = message.number(7)?;
        let last_timestamp_us =
            first_timestamp_us.checked_add(message.number(8)?).ok_or(MALFORMED)?;
        Ok(PackInfo {
            base: Offset(base),
            end: Offset(end),
            n_bytes,
            frame_bytes,
            first_timestamp_us,
            last_timestamp_us,
            count: message.optional_number(9)?,
        })
    }
}

impl StoredPack {
    pub(crate) const fn key(&self, log: LogId) -> ObjectKey {
        ObjectKey::Pack { log, base: self.info.base, id: self.id }
    }
}
