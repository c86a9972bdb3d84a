//! Checks the segments of a log, several at a time.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::thread;

use super::segment_check::{SegmentCheck, check_segment};
use crate::locks::Mutex;
use crate::log::base::system::dir::{LogDir, SegmentFiles};
use crate::log::base::types::LogError;
use crate::log::frames::processor_slot::ProcessorSlot;
use crate::log::single::opening::examine::{self, OtherWriter};
use crate::log::single::opening::segment_state::State;

/// Checks all segments, with a thread for each CPU. Returns the results in the order of the segments.
pub(super) fn check_all(
    dir: &LogDir,
    live_writer: bool,
    progress: &(dyn Fn(u64) + Sync),
) -> Result<Vec<SegmentCheck>, LogError> {
    let segments = dir.list_for_reader(live_writer)?.segments;
    let newest = segments.last().map(|files| files.base);
    let n_threads = thread::available_parallelism().map_or(1, usize::from).min(segments.len());
    let unchecked = Mutex::new(VecDeque::from(segments));
    let checks = Mutex::new(Vec::new());

    // All slots are taken before any thread starts. Otherwise the first thread could start read-ahead on the CPU that
    // the second one needs.
    let _slots: Vec<ProcessorSlot> = (0..n_threads).map_while(|_| ProcessorSlot::take()).collect();
    let work = || {
        while let Some(files) = pop(&unchecked) {
            let is_live = live_writer && Some(files.base) == newest;
            let other_writer = if is_live { OtherWriter::Live } else { OtherWriter::None };
            if live_writer && is_covered(&checks.lock(), files) {
                continue;
            }
            let check = |files| check_segment(dir, files, other_writer, progress);
            let check = examine::or_its_pack(dir, files, check);
            checks.lock().push(check);
        }
    };

    thread::scope(|scope| {
        for _ in 1..n_threads {
            // If this thread can't be spawned, the other threads check all segments.
            let _ = thread::Builder::new().spawn_scoped(scope, work);
        }
        work();
    });

    let mut checks = checks.into_inner();
    // A live writer may have removed an old segment after it was listed.
    checks.retain(|check| !(live_writer && check.as_ref().is_err_and(LogError::is_not_found)));
    let mut checks = checks.into_iter().collect::<Result<Vec<_>, _>>()?;
    checks.sort_by_key(|SegmentCheck { examined, .. }| {
        (examined.base(), examined.pack.is_none(), Reverse(examined.next()))
    });

    for SegmentCheck { examined, .. } in checks.iter_mut().filter(|_| live_writer) {
        // The writer is about to replace the index.
        if let State::StalePack { has_intact_outline: true } = examined.state {
            examined.state = State::Clean;
        }
    }
    Ok(checks)
}

/// Whether a pack that was checked has taken the segment's place.
fn is_covered(checks: &[Result<SegmentCheck, LogError>], files: SegmentFiles) -> bool {
    // Segments are checked in order, so only the newest checks can cover it.
    let recent = checks.iter().rev().take(16).flatten();
    let mut heads = recent.filter_map(|check| check.examined.pack.as_ref());
    heads.any(|head| (head.base..head.end).contains(&files.base))
}

fn pop(unchecked: &Mutex<VecDeque<SegmentFiles>>) -> Option<SegmentFiles> {
    unchecked.lock().pop_front()
}
