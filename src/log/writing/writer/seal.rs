//! Sealing the active segment, when the next one is started or the log is closed.

use std::sync::Arc;

use super::active_segment::start_segment;
use super::early_sync::EarlySync;
use super::space_needed::SpaceNeeded;
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::time_index::TimeEntry;
use crate::log::segment::Segment;
use crate::log::segment::pack::Pack;
use crate::log::system::fs::StorageFile;
use crate::log::types::{CommitPolicy, LogError, Stopwatch};
use crate::log::writing::writer::Writer;

impl Writer {
    /// Seals the active segment and starts the next one. There must be no staged batches.
    pub(in crate::log) fn roll(&mut self) -> Result<(), LogError> {
        if let Some(rejection) = self.rejection() {
            return Err(rejection);
        }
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
        self.rejection().map_or(Ok(()), Err)
    }
}
