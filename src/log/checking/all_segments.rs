//! Checks the segments of a log, several at a time.

use std::collections::VecDeque;
use std::thread;

use super::segment_check::{SegmentCheck, check_segment};
use crate::locks::Mutex;
use crate::log::opening::examine::OtherWriter;
use crate::log::segments::processor_slot::ProcessorSlot;
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::types::LogError;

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
            let check = check_segment(dir, files, other_writer, progress);
            checks.lock().push((files.base, check));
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
    checks.sort_by_key(|(base, _)| *base);
    checks
        .into_iter()
        .map(|(_, check)| check)
        // A live writer may have removed an old segment after it was listed.
        .filter(|check| !(live_writer && check.as_ref().is_err_and(LogError::is_not_found)))
        .collect()
}

fn pop(unchecked: &Mutex<VecDeque<SegmentFiles>>) -> Option<SegmentFiles> {
    unchecked.lock().pop_front()
}
