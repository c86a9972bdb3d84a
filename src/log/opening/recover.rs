//! Recovery: decides what is a torn tail and what is damage, and truncates only torn tails.
//!
//! Recovery has three steps: [`examine`](super::examine::examine) reports on one segment, [`make_plan`] decides on all
//! of them together, and [`apply`] changes files. Readers need only the first two. `docs/internals/format-segments.md`,
//! "Crash recovery", specifies the rules.
//!
//! Invariant: only bytes that were never acknowledged are truncated. No file of a damaged segment is changed.

use std::ops::Range;
use std::sync::Arc;
use std::{io, mem};

use tracing::warn;

use super::segment_state::{ExaminedFiles, SegmentReport, SegmentState};
use crate::log::frames::frame_cursor::{FrameCursor, RecordPosition};
use crate::log::frames::frame_error::if_intact;
use crate::log::frames::frame_lengths::FrameLengths;
use crate::log::index::{ENTRY_BYTES, EntryWriter, IndexEntry};
use crate::log::reading::view::View;
use crate::log::segment::bounds::LogBounds;
use crate::log::segment::pack::{Pack, writer};
use crate::log::segment::{Lookup, corruption};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::{self, Access, StorageFile};
use crate::log::types::{
    CorruptReason, Corruption, LogError, Offset, Position, Recovery, RelativeOffset,
};

/// Recovery's decisions for all segments of a log.
#[derive(Debug, Default)]
pub(in crate::log) struct RecoveryPlan {
    /// The segments that hold records, and the last one even if it's empty.
    pub(in crate::log) kept: Vec<SegmentReport>,
    /// Empty segments that have to be removed.
    pub(in crate::log) leftovers: Vec<SegmentFiles>,
    /// Segments whose pack has taken their place. They have to be removed.
    pub(in crate::log) shadowed: Vec<SegmentFiles>,
    /// For each kept segment, the first offset that is read from it.
    pub(in crate::log) first_visible: Vec<Offset>,
    pub(in crate::log) recovery: Recovery,
    /// Where the log has to end, if its newest records are missing.
    pub(in crate::log) lost_end: Option<Offset>,
    /// Whether the log continues after its damage.
    pub(in crate::log) passes_damage: bool,
}

impl RecoveryPlan {
    pub(in crate::log) fn takes_appends(&self) -> bool {
        self.recovery.damage.is_empty() || self.passes_damage
    }

    /// Whether the log ends with a segment that has no damage, and shares no offset with another one.
    pub(in crate::log) fn has_intact_end(&self) -> bool {
        let is_intact = |last: &SegmentReport| {
            last.damage().is_none() && self.first_visible.last() == Some(&last.base())
        };
        self.lost_end.is_none() && self.kept.last().is_some_and(is_intact)
    }

    /// The offsets that are missing between a kept segment and the next one.
    pub(in crate::log) fn gap_behind(&self, number: usize) -> Option<Range<Offset>> {
        let next_base = self.kept.get(number + 1).map(SegmentReport::base).or(self.lost_end)?;
        let end = self.kept[..=number].iter().map(SegmentReport::next).max()?;
        (end < next_base).then_some(end..next_base)
    }

    /// The end of the kept segments, if there are any.
    pub(in crate::log) fn stored_end(&self) -> Option<Offset> {
        self.kept.iter().map(SegmentReport::next).max()
    }

    pub(super) fn keep(&mut self, report: SegmentReport) {
        self.first_visible.push(report.base());
        self.kept.push(report);
    }

    /// Reports the offsets from the end of the kept segments up to `expected` as missing.
    pub(super) fn lose_end(&mut self, dir: &LogDir, expected: Offset) {
        let Some((last, end)) = self.kept.last().zip(self.stored_end()) else { return };
        self.recovery.damage.push(missing(dir, last, end..expected));
        self.lost_end = Some(expected);
    }

    /// The segments as readers see them, without those whose offsets are all in another one. `intact` returns the
    /// lookup method for segments with a reliable index.
    pub(in crate::log) fn into_view(self, dir: &LogDir, intact: fn() -> Lookup) -> View {
        let shared = Arc::new(dir.clone());
        let lowest = self.kept.first().map_or(Offset(0), SegmentReport::base);
        let next = self.stored_end().unwrap_or(lowest);
        let segments = self.kept.into_iter().zip(self.first_visible);
        let segments = segments.filter_map(|(report, first_visible)| {
            let is_shadowed = report.extent.n_records > 0 && report.next() <= first_visible;
            let mut segment = report.into_segment(&shared, intact())?;
            segment.first_visible = first_visible;
            (!is_shadowed).then(|| Arc::new(segment))
        });
        View::new(&dir.path, segments.collect(), lowest, next)
    }
}

/// Checks that each segment starts where the one before it ends.
pub(in crate::log) fn make_plan(dir: &LogDir, segments: Vec<SegmentReport>) -> RecoveryPlan {
    let mut plan = RecoveryPlan::default();
    let mut next: Option<Offset> = None;
    for segment in segments {
        if plan.kept.last().is_some_and(|before| before.shadows(&segment)) {
            plan.shadowed.push(segment.files);
            continue;
        }
        let expected = next.unwrap_or(segment.base());
        if segment.is_empty() && is_leftover(dir, &segment, expected, &plan.kept) {
            plan.recovery.removed_segments.push(segment.base());
            plan.leftovers.push(segment.files);
            continue;
        }
        if segment.base() != expected {
            plan.recovery.damage.push(misplaced(dir, &plan.kept, &segment, expected));
        }
        note_state(&mut plan.recovery, &segment);
        plan.first_visible.push(segment.base().max(expected));
        next = Some(expected.max(segment.next()));
        plan.kept.push(segment);
    }
    plan.recovery.damage.sort_by_key(|damage| (damage.segment, damage.position));
    plan
}

/// Whether a crash left this empty segment. The Go original starts a segment before it has written the previous one.
/// Proglog starts one only when the previous one is durable, so an empty segment that starts too high then means that
/// records are missing.
fn is_leftover(
    dir: &LogDir,
    segment: &SegmentReport,
    expected: Offset,
    before: &[SegmentReport],
) -> bool {
    if !segment.files.has_store {
        return true;
    }
    let last = before.iter().rfind(|before| before.extent.n_records > 0);
    // All that a lost pack leaves is an index of one entry, however many offsets it had.
    let may_be_pack =
        |last: &SegmentReport| last.damage().is_some() && last.index_len == ENTRY_BYTES;
    // If no record before it has survived, only the bounds show who has started it.
    let is_in_bounds =
        || matches!(LogBounds::load(dir), Ok(Some(it)) if it.ends_in(segment.base()));
    let may_be_ours =
        || last.is_some_and(|last| last.last.checksummed || may_be_pack(last)) || is_in_bounds();
    segment.base() != expected && (segment.base() < expected || !may_be_ours())
}

fn misplaced(
    dir: &LogDir,
    kept: &[SegmentReport],
    segment: &SegmentReport,
    expected: Offset,
) -> Corruption {
    match kept.last() {
        Some(before) if segment.base() > expected => missing(dir, before, expected..segment.base()),
        _ => {
            let path = dir.store_path(segment.base());
            Corruption::at_start(segment.base(), CorruptReason::Overlap, path)
        }
    }
}

fn missing(dir: &LogDir, before: &SegmentReport, offsets: Range<Offset>) -> Corruption {
    let at = RecordPosition { offset: offsets.start, position: Position(before.extent.end) };
    let reason = CorruptReason::Missing { next: offsets.end };
    corruption(before.base(), at, reason, &dir.store_path(before.base()))
}

fn note_state(recovery: &mut Recovery, segment: &SegmentReport) {
    match &segment.state {
        SegmentState::Clean | SegmentState::Live => {}
        SegmentState::StalePack { .. } => recovery.rebuilt_indexes.push(segment.base()),
        SegmentState::Unclean { torn_tail, .. } => {
            recovery.rebuilt_indexes.push(segment.base());
            recovery.torn_tails.extend(torn_tail.clone());
        }
        SegmentState::Damaged { damage, .. } => {
            recovery.damage.extend(damage.ranges().iter().map(|range| range.first.clone()));
            recovery.damage_untold += damage.unlisted.n_ranges;
        }
    }
}

/// Truncates torn tails, rebuilds indexes and removes leftovers, as [`make_plan`] has decided. Afterwards each segment
/// without damage is as a clean close leaves it, and durable.
pub(in crate::log) fn apply(dir: &LogDir, plan: &mut RecoveryPlan) -> Result<(), LogError> {
    for tail in &plan.recovery.torn_tails {
        warn!(
            segment = tail.segment.0,
            offset = tail.offset.0,
            position = tail.position.0,
            bytes = tail.bytes,
            "cutting a torn tail that was never acknowledged"
        );
    }

    dir.remove_unfinished()?;
    remove_shadowed(dir, plan)?;
    for leftover in plan.leftovers.drain(..) {
        warn!(segment = leftover.base.0, "removing an empty segment that a crash left");
        dir.remove_segment(leftover)?;
    }

    let damage = &plan.recovery.damage;
    let is_damaged = |base| damage.iter().any(|corruption| corruption.segment == base);
    for segment in plan.kept.iter_mut().filter(|segment| !is_damaged(segment.base())) {
        match mem::replace(&mut segment.state, SegmentState::Clean) {
            SegmentState::Unclean { stale, doubtful, .. } => {
                let files = ExaminedFiles::open_unshared(dir, segment.files)?;
                // What may not be durable is written again before it is synced. After a failed writeback the kernel
                // marks the pages clean, so an fsync alone would succeed and write nothing.
                let path = dir.store_path(segment.base());
                fs::copy(&*files.store, &*files.store, doubtful.0..segment.extent.end)
                    .map_err(|error| LogError::io("rewrite", &path, error))?;
                close_cleanly(dir, segment, files, &stale)?;
            }
            SegmentState::StalePack { has_intact_outline } => {
                mend_pack(dir, segment, has_intact_outline)?
            }
            other => segment.state = other,
        }
    }
    Ok(())
}

/// Finishes a swap, oldest first. The packer may have been killed before the pack's name was durable.
pub(in crate::log) fn remove_shadowed(
    dir: &LogDir,
    plan: &mut RecoveryPlan,
) -> Result<(), LogError> {
    if !plan.shadowed.is_empty() {
        dir.sync()?;
    }
    plan.shadowed.drain(..).try_for_each(|files| dir.remove_segment(files))
}

/// Gives a pack whose blocks are intact its index and, if need be, new heads and a new table.
fn mend_pack(
    dir: &LogDir,
    segment: &mut SegmentReport,
    has_intact_outline: bool,
) -> Result<(), LogError> {
    let base = segment.base();
    if !has_intact_outline {
        let store = dir.open_file(&dir.store_path(base), Access::Read)?;
        dir.replace_file(&dir.store_path(base), |file| {
            let pack = Pack::open(&store, base)?.ok_or(io::ErrorKind::InvalidData)?;
            writer::rewrite(&pack, base..pack.head.end, file)
        })?;
    }
    // The index must not be durable before the pack's name is.
    dir.sync()?;
    let index = [0; ENTRY_BYTES as usize];
    dir.write_file(&dir.index_path(base), &index)?;
    segment.index_len = ENTRY_BYTES;
    segment.files.has_index = true;
    Ok(())
}

fn close_cleanly(
    dir: &LogDir,
    segment: &mut SegmentReport,
    files: ExaminedFiles,
    stale: &FrameLengths,
) -> Result<(), LogError> {
    let store_path = dir.store_path(segment.base());
    let index_path = dir.index_path(segment.base());
    let ExaminedFiles { store, index } = files;
    let failed = |error| LogError::io("truncate the torn tail of", &store_path, error);

    // A killed tail truncation may have shortened the store without a sync. A second truncation before the first is
    // durable could leave zeros there, followed by synced records.
    if segment.store_len > segment.extent.end {
        store.sync_all().map_err(failed)?;
    }
    // Called even if the length is right already: it frees blocks that a killed writer had
    // reserved.
    store.set_len(segment.extent.end).map_err(failed)?;
    store.sync_all().map_err(failed)?;

    let index = match index {
        Some(index) => index,
        None => {
            let index = dir.open_file(&index_path, Access::CreateNew)?;
            dir.sync()?;
            index
        }
    };
    write_entries(&store, &*index, segment, stale)
        .map_err(|error| LogError::io("rebuild", &index_path, error))?;

    segment.store_len = segment.extent.end;
    segment.index_len = segment.extent.n_records * ENTRY_BYTES;
    segment.files.has_index = true;
    Ok(())
}

/// Writes the index entries from `stale` to the end of the segment, and truncates the file after them.
fn write_entries(
    store: &Arc<dyn StorageFile>,
    file: &dyn StorageFile,
    segment: &SegmentReport,
    stale: &FrameLengths,
) -> io::Result<()> {
    let base = segment.base();
    let start = stale.start();
    let mut writer = EntryWriter::new(file, start.offset.since(base));

    match stale.entries(base) {
        Some(entries) => {
            // The last frames that were read may belong to a batch without an end.
            let n_entries = segment.next().since(start.offset) as usize;
            entries.take(n_entries).try_for_each(|entry| writer.put(entry))?;
        }
        None => {
            let mut cursor = FrameCursor::new(Arc::clone(store), base, start);
            while cursor.expected() < segment.next() {
                let relative = RelativeOffset(cursor.expected().since(base) as u32);
                let entry = IndexEntry { relative, position: Position(cursor.position()) };
                // The frame was intact a moment ago, so damage means that the disk returns other bytes now.
                if_intact(cursor.next(segment.extent.end))?.ok_or(io::ErrorKind::InvalidData)?;
                writer.put(entry)?;
            }
        }
    }
    writer.finish()
}
