//! Refreshes a reader: finds what a writer has changed in the directory.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{DirectoryState, LastRefresh, LogReader, RecordTail};
use crate::log::index::Index;
use crate::log::opening::examine::{self, OtherWriter, live_extent};
use crate::log::opening::inventory::{ExpectedEnd, Purpose};
use crate::log::opening::missing_files::FileLoss;
use crate::log::opening::recover;
use crate::log::opening::segment_state::{CleanSegment, SegmentReport};
use crate::log::raft::{CommittedFile, RaftDir};
use crate::log::segment::{Lookup, Segment};
use crate::log::system::dir::{DirListing, SegmentFiles};
use crate::log::system::fs::{Access, StorageFile, read_full};
use crate::log::types::{LogError, Offset, Recovery};

/// How many times a directory is examined if it keeps changing meanwhile.
const REFRESH_ATTEMPTS: u32 = 5;

impl LogReader {
    /// Examines the directory again. Returns whether the log's offsets have changed.
    ///
    /// # Errors
    /// An I/O error. The next call retries.
    pub fn refresh(&self) -> Result<bool, LogError> {
        let mut last = self.last.lock();
        let offsets =
            || (self.view.first_readable(), self.view.append_offset(), self.view.stable_offset());
        let before = offsets();
        self.refresh_segments(&mut last)?;
        self.refresh_outcomes(last.state.has_outcomes)?;
        Ok(offsets() != before)
    }

    /// The files that are gone, among the segments of the last refresh.
    pub(crate) fn missing_files(&self) -> FileLoss {
        FileLoss::of(&self.view, &self.recovery())
    }

    /// Whether the last refresh has found no file of any segment, although the log should have some.
    pub(crate) fn has_lost_all_segments(&self) -> bool {
        let last = self.last.lock();
        last.state.segments.is_empty() && !last.recovery.damage.is_empty()
    }

    fn refresh_segments(&self, last: &mut LastRefresh) -> Result<(), LogError> {
        let next_before = self.view.append_offset();
        let mut state = self.directory_state()?;
        if state == last.state && !last.has_failed && !self.has_seen_truncation() {
            // The lengths needn't change while a process writes the log, since it preallocates space. Nor do they when
            // a cluster commits more of it.
            if !state.has_writer || self.extend_last(&mut last.tail)? {
                return Ok(());
            }
        }
        // If the directory changes from here on, the next call finds it different from `state`.
        last.has_failed = true;
        let recovery = self.examine_until_stable(&mut state, &mut last.clean)?;
        self.has_writer.store(state.has_writer, Ordering::Release);
        self.settle_end(next_before, state.newest_store == last.state.newest_store);
        last.tail = self.tail()?;
        last.recovery = recovery;
        last.state = state;
        last.has_failed = false;
        Ok(())
    }

    /// Whether a read has found since the last refresh that the oldest segments were removed.
    fn has_seen_truncation(&self) -> bool {
        let segments = self.view.segments();
        segments.first().is_some_and(|oldest| oldest.first_visible < self.view.segments_start())
    }

    /// Decides whether a log that has become shorter stays so. A writer that is just opening the
    /// same files may not have reached the last records yet; they become visible again then.
    fn settle_end(&self, next_before: Offset, is_same_store: bool) {
        let is_sure = !self.has_writer() || !is_same_store;
        if is_sure || self.view.append_offset() < next_before {
            self.view.set_end_sure(is_sure);
        }
    }

    /// The tail of the newest record; zeros if there is none, or if its segment has just been
    /// removed.
    fn tail(&self) -> Result<RecordTail, LogError> {
        match self.view.segments().last().map(|last| tail_at(last, last.extent().end)) {
            Some(Err(error)) if error.is_not_found() => Ok(RecordTail::default()),
            tail => tail.unwrap_or(Ok(RecordTail::default())),
        }
    }

    /// Collects what may change while a log is written: whether it has a writer, the names of all
    /// files, and the lengths of the newest two.
    fn directory_state(&self) -> Result<DirectoryState, LogError> {
        let has_writer = self.look_for_writer()?;
        let DirListing { segments, has_outcomes, has_bounds, .. } = self.dir.list()?;
        let newest = segments.last().map_or(Offset(0), |files| files.base);
        let paths = [self.dir.store_path(newest), self.dir.index_path(newest)];
        let files = paths.map(|path| self.dir.fs.open(&path, Access::Read).ok());
        let len = |file: &Option<Arc<dyn StorageFile>>| file.as_ref()?.len().ok();
        let newest_lengths = [&files[0], &files[1]].map(|file| len(file).unwrap_or(0));
        let newest_store = files[0].as_ref().and_then(|store| store.id().ok().flatten());
        Ok(DirectoryState {
            has_writer,
            has_outcomes,
            has_bounds,
            newest_lengths,
            newest_store,
            segments,
        })
    }

    /// Extends the last segment by what its writer has committed since the last refresh. Returns `false` if all
    /// segments have to be examined again: the last one isn't written any more, its index is wrong, or the log was
    /// truncated at either end.
    fn extend_last(&self, tail: &mut RecordTail) -> Result<bool, LogError> {
        match self.try_to_extend_last(tail) {
            Err(error) if error.is_not_found() => Ok(false),
            is_extended => is_extended,
        }
    }

    fn try_to_extend_last(&self, tail: &mut RecordTail) -> Result<bool, LogError> {
        let segments = self.view.segments();
        let Some(last) = segments.last() else { return Ok(false) };
        // A log that ends after its last segment has lost the one that takes the appends.
        if !last.relies_on_index() || last.next() < self.view.append_offset() {
            return Ok(false);
        }
        let files = last.files()?;
        let Index::Read(index) = &files.index else { return Ok(false) };
        let extent = live_extent(&files.store, Some(index), last.base, last.extent());
        let Some(extent) = extent.map_err(|error| last.io(error))? else { return Ok(false) };
        if extent == last.extent() {
            self.view.set_append_offset(self.committed(last.next())?);
            return Ok(true);
        }
        if tail_at(last, last.extent().end)? != *tail {
            self.view.truncate(self.view.append_offset());
            return Ok(false);
        }
        // Read before anything is published, so that a failure leaves all of this to the next refresh.
        *tail = tail_at(last, extent.end)?;
        last.publish(extent);
        self.view.set_append_offset(self.committed(last.next())?);
        Ok(true)
    }

    /// The end of the records that users may see, in a log that ends at `next`. In a cluster's log
    /// that is the end of what the cluster has committed. The file with that offset may be older than
    /// the removal of the first records, all of which were committed. If it is missing or damaged,
    /// readers keep to what they know.
    fn committed(&self, next: Offset) -> Result<Offset, LogError> {
        let raft = RaftDir::of(&self.dir);
        if !raft.is_member()? {
            return Ok(next);
        }
        let saved = CommittedFile::load(&raft)?.map(|committed| committed.next_offset);
        // A node with a WAL writes only committed records to its logs.
        if saved.is_none() && raft.has_checkpoint()? {
            return Ok(next);
        }
        // The file may be older than the last removal of records, which were committed.
        let committed =
            saved.unwrap_or_else(|| self.view.append_offset()).max(self.view.first_local());
        Ok(next.min(committed))
    }

    /// Examines the log, and repeats it if a writer came or went meanwhile. Damage is checked again
    /// while there is a writer, which may have changed files while they were read. `state` is the directory's before
    /// the last examination, and says whether there is a writer at the end.
    fn examine_until_stable(
        &self,
        state: &mut DirectoryState,
        clean: &mut Vec<CleanSegment>,
    ) -> Result<Recovery, LogError> {
        let mut recovery = self.examine_and_publish(state.has_writer, clean)?;
        for _ in 1..REFRESH_ATTEMPTS {
            let is_settled = if state.has_writer {
                state.has_writer = self.look_for_writer()?;
                state.has_writer && recovery.damage.is_empty()
            } else if recovery.is_clean() {
                state.has_writer = self.look_for_writer()?;
                !state.has_writer
            } else {
                // A writer may have come and gone meanwhile.
                mem::replace(state, self.directory_state()?) == *state
            };
            if is_settled {
                break;
            }
            recovery = self.examine_and_publish(state.has_writer, clean)?;
        }
        Ok(recovery)
    }

    fn examine_and_publish(
        &self,
        has_writer: bool,
        clean: &mut Vec<CleanSegment>,
    ) -> Result<Recovery, LogError> {
        let expected = ExpectedEnd::load(&self.dir, Purpose::Read)?;
        let mut examined = self.examine_all(has_writer, clean)?;
        for _ in 1..REFRESH_ATTEMPTS {
            if !examined.is_empty() || self.dir.list()?.segments.is_empty() {
                break;
            }
            // All listed segments were removed before they were examined.
            examined = self.examine_all(has_writer, clean)?;
        }
        *clean = examined.iter().filter_map(CleanSegment::of).collect();

        let mut plan = recover::make_plan(&self.dir, examined);
        if !has_writer || expected.holds_beside_writer(&self.dir, &plan)? {
            expected.check(&self.dir, &mut plan)?;
        }

        let recovery = plan.recovery.clone();
        let lost_end = plan.lost_end;
        let view = plan.into_view(&self.dir, || Lookup::Read);
        self.view.set_segments_start(view.first_local());
        // A scan has to reach the missing records, to report them.
        let next = self.committed(lost_end.unwrap_or(view.append_offset()))?;
        if next < self.view.append_offset() {
            // `settle_end` decides later whether it stays so.
            self.view.set_end_sure(false);
            self.view.truncate(next);
        }

        self.view.set_segments((*view.segments()).clone());
        self.view.set_append_offset(next);
        self.view.start_after_evicted()?;
        Ok(recovery)
    }

    /// Examines all segments. Those in `clean` that haven't changed are not read: a reader comes
    /// here each time that the writer starts a segment, and a log may have tens of thousands.
    fn examine_all(
        &self,
        has_writer: bool,
        clean: &[CleanSegment],
    ) -> Result<Vec<SegmentReport>, LogError> {
        // A segment without an index counts, although its writer is probably removing it. If somebody else has removed
        // the index, the log would otherwise seem to be truncated.
        let segments = self.dir.list()?.segments;
        let newest = segments.last().map(|files| files.base);
        let mut examined: Vec<SegmentReport> = Vec::new();
        let mut n_listed = 0;
        for files in segments {
            if examined.last().is_some_and(|it| it.pack.is_some() && files.base < it.next()) {
                continue;
            }
            let is_newest = Some(files.base) == newest;
            if !is_newest && let Some(unchanged) = CleanSegment::find(clean, &self.dir, files) {
                examined.push(unchanged);
                continue;
            }

            let other_writer =
                if has_writer && is_newest { OtherWriter::Live } else { OtherWriter::None };
            match self.examine_or_pack(files, other_writer) {
                Ok(mut segment) => {
                    examined.truncate(examined.partition_point(|it| it.base() < segment.base()));
                    segment.limit_damage(&mut n_listed);
                    examined.push(segment);
                }
                Err(error) if !error.is_not_found() => return Err(error),
                // The segment was removed after it was listed. Retention removes the oldest first, so those before this
                // one are gone or about to go. A tail truncation removes the newest first, and leaves no later one.
                Err(_) if is_newest && !self.begins_after(files.base)? => {}
                Err(_) => {
                    examined.clear();
                    n_listed = 0;
                }
            }
        }
        Ok(examined)
    }

    /// Whether all segments that the directory has now begin after this offset.
    fn begins_after(&self, offset: Offset) -> Result<bool, LogError> {
        Ok(self.dir.list()?.segments.first().is_some_and(|oldest| oldest.base > offset))
    }

    /// Examines a segment, or the pack into which it was merged after it was listed.
    fn examine_or_pack(
        &self,
        files: SegmentFiles,
        other_writer: OtherWriter,
    ) -> Result<SegmentReport, LogError> {
        examine::or_its_pack(&self.dir, files, |files| {
            examine::examine(&self.dir, files, other_writer, &mut |_, _| {})
        })
    }
}

/// The last bytes of the frame that ends at `end` in the segment's store; zeros if there is none.
fn tail_at(segment: &Segment, end: u64) -> Result<RecordTail, LogError> {
    let mut tail = RecordTail::default();
    if let Some(position) = end.checked_sub(tail.len() as u64) {
        let files = segment.files()?;
        read_full(&*files.store, &mut tail, position).map_err(|error| segment.io(error))?;
    }
    Ok(tail)
}
