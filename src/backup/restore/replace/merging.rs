//! Merges the next records of a live log with its backup's, and lets the backup stand in for damaged ones.

use std::ops::Range;

use super::live::LiveLog;
use crate::backup::restore::directory::SourceDir;
use crate::backup::restore::error::RestoreError;
use crate::log::Offset;
use crate::log::copies::restore::ChunkHead;
use crate::log::copies::restore::cover::DamagedLog;
use crate::log::copies::restore::live::{Merged, merge};
use crate::log::copies::restore::source::ChunkReader;

/// The most damaged offsets in a row that are tried one by one.
const MAX_SINGLE_TRIES: u64 = 100_000;

/// A merged chunk, and what the live log has at its offsets.
pub(super) struct Step {
    pub(super) merged: Merged,
    /// The live frames that were read. They may reach beyond the chunk.
    pub(super) live_frames: Vec<u8>,
    /// Whether no node can read these offsets.
    pub(super) is_damaged: bool,
    /// Whether the live log neither has removed these offsets from its start, nor has lost them.
    is_intact: bool,
}

impl Step {
    /// The number of filled records that compaction has removed, and would remove again from a log that `compacts`.
    pub(super) const fn n_superseded(&self, compacts: bool) -> u64 {
        if compacts && self.is_intact { self.merged.n_filled } else { 0 }
    }
}

/// Reads the first chunk of a range from both sides, and merges them for a log that `compacts` or not.
pub(super) fn merge_next(
    backup: SourceDir<'_>,
    mut reader: Option<&mut ChunkReader<'_>>,
    live: &mut LiveLog<'_>,
    mut range: Range<Offset>,
    compacts: bool,
) -> Result<Step, RestoreError> {
    let start = range.start;
    let is_removed = start < live.found.lowest;
    if is_removed {
        range.end = range.end.min(live.found.lowest);
    }
    let of_backup = match &mut reader {
        Some(reader) => reader.chunk_in(range).map_err(|error| backup.failed(error))?,
        None => (ChunkHead::gap(range), Vec::new()),
    };

    let range = start..of_backup.0.end;
    let mut is_damaged = false;
    let of_live = match (live.read(range.clone()), reader) {
        (Err(error), Some(reader)) if error.is_live_damage() => {
            let damaged = DamagedLog {
                id: live.entry.id,
                outcomes: &live.conversion.outcomes,
                has_own_records: live.has_own_records,
            };
            let cover = backup.read(|_| reader.cover(range, &damaged))?;
            if cover.end == start {
                return Err(error);
            }
            is_damaged = true;
            // A stride may pass over readable records between two damaged ones. The backup has those, unless its
            // compaction has removed them, and only a compacted log can do without them then.
            let may_stride = compacts || !cover.is_compacted;
            let end = end_of_damage(live, start..cover.end, may_stride)?;
            (ChunkHead::gap(start..end), Vec::new())
        }
        (read, _) => read?,
    };

    let merged = merge(&of_live, &of_backup);
    debug_assert_eq!(merged.head.start, start, "the offsets in between would be left out");
    live.has_own_records |= merged.n_own > 0;
    let is_lost = of_live.0.n_lost == of_live.0.end.since(start);
    let is_intact = !is_removed && !is_damaged && !is_lost;
    if !is_intact || merged.n_filled > 0 {
        live.holes_end = live.holes_end.max(merged.head.end);
    }
    Ok(Step { merged, live_frames: of_live.1, is_damaged, is_intact })
}

/// The end of the covered offsets that are damaged like the first one.
///
/// Each try asks every node, and a lost segment may span billions of offsets. So the stride doubles if it may, and falls
/// back to 1 after it has met a readable offset.
fn end_of_damage(
    live: &mut LiveLog<'_>,
    covered: Range<Offset>,
    may_stride: bool,
) -> Result<Offset, RestoreError> {
    let mut end = covered.start.next();
    let mut stride = 1;
    while end < covered.end {
        let tried = end.plus(stride.min(covered.end.since(end)) - 1);
        match live.read(tried..tried.next()) {
            Err(error) if error.is_live_damage() => {
                if may_stride {
                    stride = stride.saturating_mul(2);
                } else if end.since(covered.start) >= MAX_SINGLE_TRIES {
                    return Err(RestoreError::CompactedCover { cause: Box::new(error) });
                }
                end = tried.next();
            }
            Err(error) => return Err(error),
            Ok(_) if tried == end => break,
            Ok(_) => stride = 1,
        }
    }
    Ok(end)
}
