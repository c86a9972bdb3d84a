//! A stored batch: whatever decodes survives being written again, and expands to a bounded run of valid frames.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use crate::log::format::pack::split_frame;
use crate::log::format::stored_batch::{MAX_EXPANDED_BYTES, StorableRecords, StoredFrame};
use crate::log::format::{checksum, frame};
use crate::log::types::Offset;

/// Takes `bytes` as a frame, as they are and with a valid checksum in place of their last four.
///
/// # Panics
/// A property doesn't hold.
pub fn stored_batch(bytes: &[u8]) {
    if let Some(stored) = StoredFrame::decode(bytes) {
        assert!(frame::has_right_checksum(bytes), "a WRONG CHECKSUM is accepted");
        check(&stored);
    }
    let covered = &bytes[..bytes.len().saturating_sub(4)];
    if let Some(stored) =
        StoredFrame::decode(&[covered, &checksum::of(covered).to_le_bytes()].concat())
    {
        check(&stored);
    }
}

fn check(stored: &StoredFrame<'_>) {
    let batch = stored.batch;
    assert_eq!(batch.encode(stored.compressed, stored.sections).concat(), stored.bytes);
    assert!(frame::decode(stored.bytes).is_err(), "a batch passes for a record");
    let Ok(expansion) = stored.expand() else { return };
    let mut rest = &expansion.frames[..];
    assert!(rest.len() as u64 <= MAX_EXPANDED_BYTES);
    let mut timestamp_us = Some(batch.timestamp_us);
    for offset in (batch.offset.0..batch.end().0).map(Offset) {
        let (bytes, after) = split_frame(rest).expect("a frame");
        let record = frame::decode(bytes).expect("a record");
        assert_eq!(record.offset, offset);
        assert!(record.timestamp_us >= timestamp_us, "TIME GOES BACK");
        timestamp_us = record.timestamp_us;
        rest = after;
    }
    assert!(rest.is_empty());
    assert_eq!(timestamp_us, Some(batch.last_timestamp_us()));
}

/// Calls `work` with the frame that these records get at the start of a log.
pub(crate) fn with_frame<T>(
    records: &StorableRecords,
    work: impl FnOnce(&StoredFrame<'_>) -> T,
) -> T {
    let bytes =
        records.at(Offset(0), 0, None, 0).encode(records.bytes(), records.sections()).concat();
    let stored = StoredFrame::decode(&bytes).expect("what may be stored can be read");
    assert!(stored.expand().is_ok(), "what may be stored expands");
    check(&stored);
    work(&stored)
}
