//! Helps recovery and `verify` with a frame at a known position, before its store is part of a segment.

use std::path::Path;
use std::sync::Arc;

use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::FrameError;
use crate::log::frames::frame_reader::FrameReader;
use crate::log::frames::frame_summary::FrameSummary;
use crate::log::system::fs::StorageFile;
use crate::log::types::{CorruptReason, Corruption, Offset};

/// Reads and checks the frame at a known position, which has to hold the record `at.offset`.
pub(in crate::log) fn read_frame_at(
    store: &Arc<dyn StorageFile>,
    at: RecordPosition,
    end: u64,
) -> Result<FrameSummary, FrameError> {
    FrameReader::new(Arc::clone(store), 0).frame_holding(at.position.0, end, at.offset)
}

/// Describes damage at a known position of the store at `path`.
pub(in crate::log) fn corruption(
    base: Offset,
    at: RecordPosition,
    reason: CorruptReason,
    path: &Path,
) -> Corruption {
    Corruption {
        segment: base,
        offset: at.offset,
        position: at.position,
        reason,
        path: path.to_path_buf(),
    }
}
