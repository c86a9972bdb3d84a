//! Records as they are stored, for copies: backups, and the snapshots of a cluster.

use std::ops::Range;
use std::sync::Arc;

use super::scan::Scan;
use super::view::View;
use crate::log::format::record::TYPE_LOST;
use crate::log::types::{LogError, Offset};

/// A read of frames ends with the batch that passes this size, and within a batch at four times as much.
const READ_BYTES: usize = 2 << 20;

/// Consecutive frames of one segment, tombstones too. Their checksums were verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Frames {
    /// The frames, as `docs/format.md` specifies them.
    pub bytes: Vec<u8>,
    /// The offset after them.
    pub next: Offset,
    /// Whether the first one is the first of its segment.
    pub starts_segment: bool,
    /// The tag of the record before them, unless that was removed, lost or damaged. It shows whether they continue a
    /// copy.
    pub previous_tag: Option<u64>,
}

impl Frames {
    /// The first frames of a range: at least one, unless the range is empty.
    pub(in crate::log) fn read(view: &Arc<View>, range: Range<Offset>) -> Result<Frames, LogError> {
        let mut scan = Scan::with_tombstones(view, range.start)?;
        let previous_tag = tag_before(view, range.start)?;
        let mut frames = Frames { next: range.start, previous_tag, ..Frames::default() };
        while frames.next < range.end {
            let record = scan.next_record().unwrap_or_else(|| Err(view.out_of_range(frames.next)));
            let is_first = frames.bytes.is_empty();
            let (n_bytes, has_more) = match record {
                Ok(record) if is_first || record.offset != record.segment => {
                    frames.starts_segment |= record.offset == record.segment;
                    (record.frame_bytes, record.batch().has_more)
                }
                Err(error) if is_first => return Err(error),
                // The next call begins with the next segment, or reports the error.
                _ => break,
            };
            if is_first {
                let n_expected = range.end.since(range.start).saturating_mul(n_bytes);
                frames.bytes.reserve(n_expected.min(READ_BYTES as u64 * 5 / 4) as usize);
            }
            frames.bytes.extend_from_slice(scan.last_frame(n_bytes));
            frames.next = frames.next.next();
            if frames.bytes.len() >= READ_BYTES * if has_more { 4 } else { 1 } {
                break;
            }
        }
        Ok(frames)
    }
}

/// See [`Frames::previous_tag`].
pub(in crate::log) fn tag_before(view: &View, offset: Offset) -> Result<Option<u64>, LogError> {
    let Some(before) = offset.0.checked_sub(1).map(Offset) else { return Ok(None) };
    match view.with_record(before, |record| (record.record_type != TYPE_LOST).then(|| record.tag()))
    {
        Err(LogError::OutOfRange { .. } | LogError::Corrupt(_)) => Ok(None),
        tag => tag,
    }
}
