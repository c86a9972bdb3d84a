//! Truncates the tail of the log, for a consensus layer.

use std::sync::Arc;

use super::active_segment::{reopen_unshared, start_segment};
use super::early_sync::EarlySync;
use crate::log::index::{ENTRY_BYTES, Index};
use crate::log::reading::time_index::TimeEntry;
use crate::log::segment::SegmentExtent;
use crate::log::system::dir::SegmentFiles;
use crate::log::system::fs;
use crate::log::system::threading::MutexGuard;
use crate::log::types::{LogError, Offset, SyncPolicy};
use crate::log::writing::writer::{SpaceNeeded, Writer};

impl Writer {
    /// Removes the records from `offset` on, the newest first. Segments that start there or later are removed, and the
    /// last one that is left is truncated at `offset`. Drops `committing` as soon as no reader sees the records any
    /// more: until then nobody may commit them.
    pub(in crate::log) fn truncate_after(
        &mut self,
        offset: Offset,
        committing: MutexGuard<'_, ()>,
    ) -> Result<(), LogError> {
        self.check_writable()?;
        self.finish_early_sync().map_err(|failure| self.latch(failure))?;
        self.view.truncate(offset);
        drop(committing);
        self.remove_tail(offset)
    }

    /// Removes the records from `offset` on, which no reader sees. After a full disk this can be repeated.
    pub(super) fn remove_tail(&mut self, offset: Offset) -> Result<(), LogError> {
        debug_assert!(self.bounds.is_none(), "the bounds would claim the removed segments");
        self.n_truncations += 1;
        let cut = self.truncate_segments(offset);
        let splits_batch = cut
            .map_err(|failure| self.latch_until_space(failure, SpaceNeeded::Truncation(offset)))?;
        if splits_batch { self.start_next_segment() } else { Ok(()) }
    }

    /// Returns whether the last record that is kept isn't the last one of its batch.
    fn truncate_segments(&mut self, offset: Offset) -> Result<bool, LogError> {
        // The next record may have any timestamp that isn't below the last kept record's.
        let (last_timestamp_us, splits_batch) = self.record_before(offset)?;

        let mut segments = (*self.view.segments()).clone();
        // A pack takes no appends, so the segment after it stays.
        let follows_pack = self.pack_before(offset).is_some();
        while segments.iter().nth(1).is_some()
            && segments
                .last()
                .is_some_and(|it| it.base > offset || (it.base == offset && !follows_pack))
        {
            let Some(newest) = segments.pop() else { break };
            self.view.set_segments(segments.clone());
            let removed = self.dir.remove_segment(SegmentFiles::whole(newest.base));
            // The segment's files may still exist, and a retry wouldn't know of them.
            removed.map_err(LogError::into_unknown)?;
        }

        let Some(last) = segments.pop() else { return Ok(false) };
        if last.base != self.active.base || self.is_active_shared() {
            let reopened = reopen_unshared(&self.dir, &self.config, &last)?;
            let files = reopened.files()?;
            self.switch_to(reopened, files);
        }
        if splits_batch {
            self.close_before_truncation(offset)?;
        }
        self.truncate_active(offset)?;

        segments.push(Arc::clone(&self.active));
        self.view.set_segments(segments);
        self.last_timestamp_us = last_timestamp_us;
        self.published_timestamp_us = last_timestamp_us;
        self.view.set_last_timestamp_us(last_timestamp_us);
        Ok(splits_batch)
    }

    /// The newest timestamp of the pack that holds the offset before `offset`.
    fn pack_before(&self, offset: Offset) -> Option<u64> {
        self.view.pack_timestamp_us(Offset(offset.0.checked_sub(1)?))
    }

    /// The timestamp of the record before `offset`, 0 if that has none or was removed; and whether its batch continues.
    fn record_before(&mut self, offset: Offset) -> Result<(u64, bool), LogError> {
        let mut before = offset;
        while before > self.view.first_local() {
            if let Some(timestamp_us) = self.pack_before(before) {
                return Ok((timestamp_us, false));
            }
            before = Offset(before.0 - 1);
            let found = self.view.with_record(before, |record| {
                let splits_batch = record.batch().has_more && before.next() == offset;
                (record.timestamp_us.unwrap_or(0), splits_batch)
            });
            match found {
                // The next record that is received isn't older than an earlier one, but may be older than a truncated
                // one.
                Err(LogError::Corrupt(_)) => {
                    self.damaged_timestamp_us =
                        self.damaged_timestamp_us.max(self.last_timestamp_us);
                }
                found => return found,
            }
        }
        Ok((0, false))
    }

    /// Makes the index say that the segment was closed at `offset`, which lies inside of a batch. Otherwise a crash
    /// would make the first records of the batch look like part of a batch that was never acknowledged.
    fn close_before_truncation(&mut self, offset: Offset) -> Result<(), LogError> {
        self.store.sync_all().map_err(LogError::into_unknown)?;
        self.replace_index(offset.since(self.active.base) * ENTRY_BYTES)
    }

    /// Truncates the active segment at `offset`. The index entries are cleared and synced before the store gets
    /// shorter, since an entry must never say that a missing record is committed. The index file keeps its length,
    /// since readers have it mapped.
    fn truncate_active(&mut self, offset: Offset) -> Result<(), LogError> {
        let extent = self.active.extent();
        let n_kept = offset.since(self.active.base);
        let position = self.active.end_before(&self.files, offset)?;
        self.active.publish(SegmentExtent { n_records: n_kept, end: position });

        let files = Arc::clone(&self.files);
        let Index::Mapped(index) = &files.index else { return Err(self.not_mapped()) };
        let truncate_index = || {
            index.forget_held(n_kept);
            let synced = self.config.sync == SyncPolicy::Always;
            let index_len = index.reserve(self.index_len, extent.n_records, synced)?;
            index.clear(n_kept, extent.n_records)?;
            Ok(index_len)
        };
        self.was_truncated = true;
        self.index_len = truncate_index().map_err(|error| {
            // The next attempt has to clear the same entries.
            self.active.publish(extent);
            self.index_error("truncate", error)
        })?;
        let synced = index.file().sync_all();
        synced.map_err(|error| self.index_error("sync", error).into_unknown())?;

        debug_assert_eq!(self.store.end(), extent.end, "the truncation could leave a gap");
        self.early_sync = EarlySync::after(position, self.config.segment_bytes);
        self.next = offset;
        self.store.truncate(position).map_err(LogError::into_unknown)?;
        self.write_held_entries(offset)?;
        self.set_synced(offset);
        Ok(())
    }

    /// Replaces the index file by a copy of its first `index_len` bytes. The old file keeps its length: a reader that
    /// has it mapped may still load entries after the truncation.
    pub(super) fn replace_index(&mut self, index_len: u64) -> Result<(), LogError> {
        let path = self.dir.index_path(self.active.base);
        let old = self.mapped()?.file();
        self.dir.replace_file(&path, |new| fs::copy(&**old, &**new, 0..index_len)).map(drop)
    }
}

/// Removes all segments, and starts the first one of an empty log.
impl Writer {
    /// Removes all segments, the newest first, and starts one at `offset`. The caller has hidden all records from
    /// readers.
    pub(in crate::log) fn reset_to(&mut self, offset: Offset) -> Result<(), LogError> {
        self.n_truncations += 1;
        self.replace_all(offset).map_err(|failure| self.latch_once(failure))
    }

    fn replace_all(&mut self, offset: Offset) -> Result<(), LogError> {
        debug_assert!(self.bounds.is_none(), "the bounds would claim the removed segments");
        let mut segments = (*self.view.segments()).clone();
        while let Some(newest) = segments.pop() {
            self.view.set_segments(segments.clone());
            self.dir.remove_segment(SegmentFiles::whole(newest.base))?;
        }
        let started = start_segment(&self.dir, &self.config, offset);
        let segment = started.map_err(|failure| {
            self.latch_until_space(failure, SpaceNeeded::FirstSegment(offset))
        })?;
        self.last_timestamp_us = 0;
        self.published_timestamp_us = 0;
        self.view.set_last_timestamp_us(0);
        self.next = offset;
        self.new_times = TimeEntry::at(offset);
        self.append_to(segment)?;
        self.set_synced(offset);
        self.view.set_segments_start(offset);
        self.view.set_append_offset(offset);
        Ok(())
    }
}
