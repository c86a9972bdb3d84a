//! Sealing the active segment, when the next one is started or the log is closed.

use std::sync::Arc;

use super::active_segment::start_segment;
use super::early_sync::EarlySync;
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::own_times::{checked, mark_before, read_index};
use crate::log::reading::time_index::{MIN_TIME_INDEXED_BYTES, TimeEntry, TimeIndex};
use crate::log::segment::Segment;
use crate::log::segment::bounds::{LogBounds, OpenBounds, WriterProgress};
use crate::log::segment::pack::Pack;
use crate::log::system::fs::StorageFile;
use crate::log::types::{CommitPolicy, DEFAULT_GAP_OFFSETS, LogError, Offset, Stopwatch};
use crate::log::writing::writer::{SpaceNeeded, Writer};

impl Writer {
    /// Seals the active segment and starts the next one. There must be no staged batches.
    pub(in crate::log) fn roll(&mut self) -> Result<(), LogError> {
        self.check_writable()?;
        debug_assert!(self.buffer.bytes().is_empty(), "staged records would miss their segment");
        // A sealed segment's files may be closed, and a deleted one's records would be gone then.
        self.check_store()?;
        self.seal().map_err(|failure| self.latch_once(failure))?;
        let started = start_segment(&self.dir, &self.config, self.next);
        let segment =
            started.map_err(|failure| self.latch_until_space(failure, SpaceNeeded::Segment))?;
        self.append_to(segment)?;
        self.save_new_times();
        Ok(())
    }

    /// In a standalone log, rejects all further appends if the active store was deleted or replaced. A node has its own
    /// way to report that.
    pub(in crate::log) fn check_store(&mut self) -> Result<(), LogError> {
        if self.config.commit != CommitPolicy::OnAppend
            || self.rejection().is_some()
            || self.view.lost_active(Segment::is_removed_or_replaced).is_none()
        {
            return Ok(());
        }
        // A backup copies only durable records. Those that aren't visible yet are rejected.
        let end = self.view.append_offset();
        if self.store.sync().is_ok() {
            self.set_synced(end);
        }
        let offsets = self.active.base..end;
        Err(self.latch(LogError::StoreLost { path: self.active.store_path(), offsets }))
    }

    /// Like [`Writer::check_store`], between a sync and its acknowledgement. It takes one system call unless the store
    /// is lost.
    pub(super) fn check_synced_store(&mut self) -> Result<(), LogError> {
        if self.config.commit != CommitPolicy::OnAppend || self.store.has_its_name() {
            return Ok(());
        }
        self.check_store()
    }

    /// Starts a segment after a pack that has taken the place of the empty active one.
    pub(in crate::log) fn continue_after(&mut self, pack: &Pack) -> Result<(), LogError> {
        let end = pack.head.end;
        let segment = start_segment(&self.dir, &self.config, end)?;
        let packed = self.view.segment_of(&self.dir, pack);
        self.view.set_segments(self.view.segments().with_pack(packed));
        self.next = end;
        self.new_times = TimeEntry::at(end);
        self.append_to(segment)?;
        self.raise_timestamp(pack.head.last_timestamp_us);
        self.set_synced(end);
        self.view.set_append_offset(end);
        Ok(())
    }

    /// Gives no later record an older timestamp than this. There must be no staged batches.
    pub(in crate::log) fn raise_timestamp(&mut self, timestamp_us: u64) {
        self.last_timestamp_us = self.last_timestamp_us.max(timestamp_us);
        self.published_timestamp_us = self.last_timestamp_us;
        self.view.set_last_timestamp_us(self.last_timestamp_us);
    }

    /// Whether the active segment has no record.
    pub(in crate::log) fn is_active_empty(&self) -> bool {
        self.next == self.active.base
    }

    /// Whether the active segment may belong to another log as well, because a file has a hard link. It must not be
    /// changed then. This matters only until the first append: from then on the segment looks unclean to another log,
    /// which copies it in order to recover it.
    pub(super) fn is_active_shared(&self) -> bool {
        let may_be_linked = |file: &dyn StorageFile| file.is_hard_linked().unwrap_or(true);
        self.index_len.is_multiple_of(ENTRY_BYTES)
            && self.buffer.bytes().is_empty()
            && (may_be_linked(&*self.files.store)
                || self.mapped().is_ok_and(|index| may_be_linked(&**index.file())))
    }

    /// Makes an empty segment the active one.
    pub(super) fn append_to(&mut self, segment: Arc<Segment>) -> Result<(), LogError> {
        let files = segment.files()?;
        let mut segments = (*self.view.segments()).clone();
        segments.push(Arc::clone(&segment));
        self.view.set_segments(segments);
        self.switch_to(segment, files).seal();
        self.early_sync = EarlySync::after(0, self.config.segment_bytes);
        self.was_truncated = false;
        self.renew_bounds();
        Ok(())
    }

    /// Truncates the files of the active segment to their content, and syncs them.
    fn seal(&mut self) -> Result<(), LogError> {
        self.finish_early_sync()?;
        if self.store.has_preallocation() {
            self.store.trim()?;
        }
        self.observed_sync()?;
        self.write_held_entries(self.next)?;
        self.set_synced(self.next);

        let index_len = self.next.since(self.active.base) * ENTRY_BYTES;
        if self.was_truncated {
            let replaced = self.replace_index(index_len);
            replaced.map_err(|failure| self.latch_until_space(failure, SpaceNeeded::Bytes(0)))?;
        } else if !self.is_active_shared() {
            let file = Arc::clone(self.mapped()?.file());
            file.set_len(index_len).map_err(|error| self.index_error("truncate", error))?;
            file.sync_all().map_err(|error| self.index_error("sync", error))?;
        }
        self.index_len = index_len;
        Ok(())
    }

    fn observed_sync(&self) -> Result<(), LogError> {
        let mut stopwatch = Stopwatch::start(self.config.observer.as_ref());
        self.store.sync_all()?;
        if let Some(observer) = &self.config.observer {
            observer.synced(stopwatch.lap());
        }
        Ok(())
    }

    /// Seals the active segment, so that the next open finds a log that was closed cleanly. After a
    /// failure the files stay as they are, for the next open to examine, and the first call returns
    /// that failure. Damage that was found at opening isn't an error here.
    pub(in crate::log) fn close(&mut self) -> Result<(), LogError> {
        if self.closed {
            return Ok(());
        }
        // The failure is latched. Appends without a sync learn only here that their store is lost.
        let _ = self.check_store();
        self.closed = true;

        match &self.failure {
            Some(LogError::Damaged { .. }) => return Ok(()),
            Some(LogError::StoreLost { .. }) => self.save_lost_end(),
            Some(_) => {}
            None => {
                // If nothing was appended, there is nothing to truncate or sync.
                if !self.index_len.is_multiple_of(ENTRY_BYTES) {
                    self.seal().map_err(|failure| self.latch(failure))?;
                }
                self.save_end();
                self.save_new_times();
                return Ok(());
            }
        }
        self.check_writable()
    }
}

/// Keeps a log's [`TimeIndex`]. The writer sees the times of most new records, so those needn't be read again.
///
/// Invariant: the file is only a cache, so it is never synced, and a failure to save it stops nothing.
impl Writer {
    /// Loads the saved index. Entries of lost records leave the file at once, before their offsets are used again.
    pub(in crate::log) fn load_time_index(&self) {
        let Some(saved) = read_index(&self.dir) else { return };
        let index = checked(saved.clone(), &self.view);
        if index != saved {
            self.write_time_index(&index);
        }
        self.view.set_time_index(index);
    }

    /// Prepares the entry to which the next records are added. It starts again if records were rejected or truncated.
    #[inline]
    pub(super) fn continue_times(&mut self) {
        if self.new_times.end != self.next {
            self.new_times = TimeEntry::at(self.next);
        }
    }

    /// The index with all new records whose times the writer has seen.
    pub(in crate::log) fn time_index(&self) -> TimeIndex {
        let mut index = TimeIndex::clone(&self.view.time_index());
        if self.new_times.end == self.view.append_offset() {
            index.insert(self.new_times);
        }
        index
    }

    /// Saves the index with the new records, unless the log is small.
    fn save_new_times(&mut self) {
        if !self.view.time_index().is_empty() || self.view.size_bytes() >= MIN_TIME_INDEXED_BYTES {
            self.save_time_index(&[], Offset(0));
        }
    }

    /// Saves the index with the new records and the `derived` entries, and without those before the log's start.
    pub(in crate::log) fn save_time_index(&mut self, derived: &[TimeEntry], log_start: Offset) {
        if self.new_times.start < self.new_times.end {
            self.new_times.mark = mark_before(&self.view, self.new_times.end);
        }
        let mut index = self.time_index();
        index.drop_before(log_start);
        derived.iter().for_each(|entry| index.insert(*entry));
        self.new_times = TimeEntry::at(self.next);

        if index != *self.view.time_index() {
            self.write_time_index(&index);
            self.view.set_time_index(index);
        }
    }

    fn write_time_index(&self, index: &TimeIndex) {
        // The directory of a damaged log stays as it is, and that of a lost store may hold another log by now.
        if self.failure.is_none()
            && let Err(error) = index.encode().and_then(|it| self.dir.replace_time_index(&it))
        {
            tracing::debug!(%error, "a search by time may have to read more of this log");
        }
    }
}

/// The writer saves its progress again after this many offsets, so that a gap covers a lost segment of any size.
const OFFSETS_BETWEEN_SAVES: u64 = DEFAULT_GAP_OFFSETS / 10;

/// Keeps the file with the [`LogBounds`] of an open standalone log current. Without that, another process, or this one
/// after a crash, would take a deleted oldest segment for the work of retention, and wouldn't miss a deleted newest
/// one.
///
/// Invariant: a writer that keeps bounds never removes its newest segment. Only cluster nodes and backups do that, and
/// neither lets its writer keep them.
impl Writer {
    /// Begins to keep the bounds of a log that should begin at `first`.
    pub(in crate::log) fn begin_bounds(&mut self, first: Offset, has_file: bool) {
        let due_at = self.next;
        let dir_id = self.dir.id();
        self.bounds =
            Some(OpenBounds { first, has_file, saves_end: false, saved: None, due_at, dir_id });
        self.renew_bounds();
    }

    /// Makes even a log with a single segment save its bounds when it is closed.
    pub(in crate::log) const fn save_bounds_at_close(&mut self) {
        if let Some(bounds) = &mut self.bounds {
            bounds.saves_end = true;
        }
    }

    #[inline]
    pub(super) fn renew_bounds_if_due(&mut self) {
        if self.bounds.as_ref().is_some_and(|bounds| self.next >= bounds.due_at) {
            self.renew_bounds();
        }
    }

    /// Saves the start and the active segment. That also keeps a clean-up of old files from taking the file together
    /// with the oldest segments. A failure stops nothing, since the old content claims no more than is true.
    fn renew_bounds(&mut self) {
        if let Err(error) = self.save_progress() {
            tracing::debug!(%error, "a loss of this log's first or last segment may go unnoticed");
        }
    }

    /// Has to come before the segments below `first` are removed, and a sync of the returned file has to follow. Fails
    /// only if the old start stays in the file, since a full disk needs that removal most.
    pub(in crate::log) fn raise_start(
        &mut self,
        first: Offset,
    ) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(None) };
        bounds.first = bounds.first.max(first);
        self.save_progress().or_else(|error| {
            tracing::debug!(%error, "a loss of this log's first or last segment would go unnoticed");
            self.withdraw_bounds().map(|()| None)
        })
    }

    /// Removes the file, until the next segment or the close saves it again.
    pub(in crate::log) fn withdraw_bounds(&mut self) -> Result<(), LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(()) };
        bounds.saved = None;
        LogBounds::remove(&self.dir)
    }

    fn save_progress(&mut self) -> Result<Option<Arc<dyn StorageFile>>, LogError> {
        let Some(bounds) = &mut self.bounds else { return Ok(None) };
        bounds.due_at = Offset(self.next.0.saturating_add(OFFSETS_BETWEEN_SAVES));
        bounds.has_file |= self.view.segments().iter().nth(1).is_some();
        if !bounds.has_file {
            return Ok(None);
        }

        let progress = Some(WriterProgress { newest_base: self.active.base, given_to: self.next });
        let new = LogBounds { progress, ..LogBounds::without_end(bounds.first) };
        let file = new.save(&self.dir)?;
        bounds.saved = Some(new);
        Ok(Some(file))
    }

    /// Saves the bounds of a log that has just been closed, with all its records durable.
    pub(super) fn save_end(&self) {
        let Some(bounds) = self.bounds.as_ref().filter(|it| it.has_file || it.saves_end) else {
            return;
        };
        let end = self.view.append_offset();
        if end > Offset(0)
            && let Err(error) = LogBounds::new(bounds.first, end).save(&self.dir)
        {
            tracing::warn!(%error, "a loss of this log's first or last segment would go unnoticed");
        }
    }

    /// Like [`Writer::save_end`] after the active store was lost, so that its offsets aren't used again. The directory
    /// may hold another log by now, which must not get these bounds.
    fn save_lost_end(&mut self) {
        let dir_id = self.dir.id();
        let Some(bounds) = self.bounds.as_mut().filter(|it| it.dir_id == dir_id) else { return };
        let Ok(listing) = self.dir.list() else { return };
        bounds.saves_end |= listing.segments.is_empty();
        let is_own = || LogBounds::load(&self.dir).is_ok_and(|found| found == bounds.saved);
        if listing.segments.is_empty() || is_own() {
            self.save_end();
        }
    }
}
