//! Checks the segments of a log, several at a time.

use std::cmp::Reverse;
use std::{mem, thread};

use super::segment_check::{SegmentCheck, check_segment};
use crate::locks::Mutex;
use crate::log::opening::examine::{self, OtherWriter};
use crate::log::opening::segment_state::SegmentState;
use crate::log::segment::bounds::LogBounds;
use crate::log::segment::pack::Pack;
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::types::LogError;

/// How often a segment or a log is checked if a writer keeps changing it meanwhile.
const ATTEMPTS: u32 = 5;

/// Checks all segments of a log whose lock the caller holds. Returns the results in the order of the segments.
pub(super) fn check_locked(dir: &LogDir) -> Result<Vec<SegmentCheck>, LogError> {
    let check = |files| check_segment(dir, files, OtherWriter::None, &|_| {});
    in_order(check_each(dir.list()?.segments, false, check))
}

/// Like [`check_locked`], for a log that a writer may change meanwhile. `live_writer` is whether it has one now.
pub(super) fn check_all(
    dir: &LogDir,
    live_writer: bool,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<Vec<SegmentCheck>, LogError> {
    let mut checks = Vec::new();
    for _ in 0..ATTEMPTS {
        let segments = list_remaining(dir)?;
        let n_listed = segments.len();
        let check = |files| {
            examine::or_its_pack(dir, files, |files| {
                check_settled(dir, files, live_writer, progress)
            })
        };
        checks = without_removed(dir, check_each(segments, live_writer, check))?;
        if !checks.is_empty() || n_listed == 0 {
            break;
        }
    }
    Ok(checks)
}

/// Lists the segments, without those that a writer is removing. It removes the index first, and only of a segment that
/// lies before the log's start or that a pack has replaced. Any other segment has lost its index by accident.
pub(super) fn list_remaining(dir: &LogDir) -> Result<Vec<SegmentFiles>, LogError> {
    let is_being_removed = |files: SegmentFiles| -> Result<bool, LogError> {
        if files.has_index || files.next_base.is_none() {
            return Ok(false);
        }
        let is_oldest = dir.list()?.segments.first().is_none_or(|oldest| oldest.base >= files.base);
        let is_before_start =
            is_oldest && LogBounds::load(dir)?.is_none_or(|bounds| files.base < bounds.first);
        let is_obsolete = is_before_start || Pack::covering(dir, files.base)?.is_some();
        Ok(is_obsolete && dir.has_writer()? || dir.was_removed(files)?)
    };

    let mut remaining = Vec::new();
    for files in dir.list_for_reader()? {
        if !is_being_removed(files)? {
            remaining.push(files);
        }
    }
    Ok(remaining)
}

/// Checks a segment, and again if that finds something which a writer may have caused: one that has started or ended
/// meanwhile, or has replaced or sealed the files.
fn check_settled(
    dir: &LogDir,
    files: SegmentFiles,
    mut has_writer: bool,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<SegmentCheck, LogError> {
    let mut n_attempts = 0;
    loop {
        let before = dir.identify_segment(files.base);
        let is_live = has_writer && files.next_base.is_none();
        let other_writer = if is_live { OtherWriter::Live } else { OtherWriter::None };
        let mut check = check_segment(dir, files.with_index_of(&before), other_writer, progress)?;
        // The writer is about to replace the index.
        if has_writer
            && matches!(check.examined.state, SegmentState::StalePack { has_intact_outline: true })
        {
            check.examined.state = SegmentState::Clean;
        }

        n_attempts += 1;
        let is_intact = check.records.findings.is_empty()
            && matches!(check.examined.state, SegmentState::Clean | SegmentState::Live);
        if is_intact || n_attempts == ATTEMPTS {
            return Ok(check);
        }
        let had_writer = mem::replace(&mut has_writer, dir.has_writer()?);
        if had_writer == has_writer && dir.identify_segment(files.base) == before {
            return Ok(check);
        }
    }
}

/// Leaves out the segments that were removed before their turn. Retention removes the oldest first, so the segments
/// before those are gone, too, and must not seem to be followed by a gap.
fn without_removed(dir: &LogDir, mut results: Vec<Checked>) -> Result<Vec<SegmentCheck>, LogError> {
    let mut removed_to = None;
    for (files, check) in &results {
        if check.as_ref().is_err_and(LogError::is_not_found) && dir.was_removed(*files)? {
            removed_to = removed_to.max(Some(files.base));
        }
    }
    if let Some(removed_to) = removed_to {
        let oldest = dir.list()?.segments.first().map_or(removed_to, |oldest| oldest.base);
        results.retain(|(files, check)| {
            let is_missing = check.as_ref().is_err_and(LogError::is_not_found);
            !is_missing && files.base >= oldest.min(removed_to)
        });
    }
    in_order(results)
}

/// A listed segment with its check.
type Checked = (SegmentFiles, Result<SegmentCheck, LogError>);

/// Calls `check` for each segment, with a thread for each CPU.
fn check_each(
    segments: Vec<SegmentFiles>,
    live_writer: bool,
    check: impl Fn(SegmentFiles) -> Result<SegmentCheck, LogError> + Sync,
) -> Vec<Checked> {
    let n_threads = thread::available_parallelism().map_or(1, usize::from).min(segments.len());
    let unchecked = Mutex::new(segments.into_iter());
    let next = || unchecked.lock().next();
    let checks = Mutex::new(Vec::new());

    let work = || {
        while let Some(files) = next() {
            if live_writer && is_covered(&checks.lock(), files) {
                continue;
            }
            let check = check(files);
            checks.lock().push((files, check));
        }
    };

    thread::scope(|scope| {
        for _ in 1..n_threads {
            // If this thread can't be spawned, the other threads check all segments.
            let _ = thread::Builder::new().spawn_scoped(scope, work);
        }
        work();
    });

    checks.into_inner()
}

fn in_order(results: Vec<Checked>) -> Result<Vec<SegmentCheck>, LogError> {
    let mut checks = results.into_iter().map(|(_, check)| check).collect::<Result<Vec<_>, _>>()?;
    checks.sort_by_key(|SegmentCheck { examined, .. }| {
        (examined.base(), examined.pack.is_none(), Reverse(examined.next()))
    });
    Ok(checks)
}

/// Whether a pack that was checked has taken the segment's place.
fn is_covered(checks: &[Checked], files: SegmentFiles) -> bool {
    // Segments are checked in order, so only the newest checks can cover it.
    let recent = checks.iter().rev().take(16).filter_map(|(_, check)| check.as_ref().ok());
    let mut heads = recent.filter_map(|check| check.examined.pack.as_ref());
    heads.any(|head| (head.base..head.end).contains(&files.base))
}
