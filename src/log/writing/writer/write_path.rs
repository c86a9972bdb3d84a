//! The write path: writes the staged batches, syncs them if the policy says so, and publishes them to readers.

use std::time::Duration;

use tracing::info_span;

use super::space_needed::SpaceNeeded;
use super::{Role, Writer};
use crate::log::segment::SegmentExtent;
use crate::log::segment::own_store::FirstFrame;
use crate::log::types::{Commit, LogError, Offset, SPANS, Stopwatch, SyncPolicy};

impl Writer {
    /// Writes the staged batches with the durability of the log's policy, and makes them visible.
    pub(in crate::log) fn write_staged(&mut self) -> Result<(), LogError> {
        if self.buffer.bytes().is_empty() {
            return Ok(());
        }

        self.poll_early_sync().map_err(|failure| self.latch(failure))?;
        // This comes first, so that a full disk is usually noticed before anything of the group is written.
        self.reserve_index().map_err(|error| self.reject_staged(error))?;

        let mut stopwatch = Stopwatch::start(self.config.observer.as_ref());
        let start = self.write_frames()?;
        let times = self.sync_frames(&mut stopwatch).map_err(|failure| self.latch(failure))?;
        self.write_entries(start)?;
        self.finish_write(times);
        self.start_early_sync();
        self.renew_bounds_if_due();
        Ok(())
    }

    /// Reserves space for the index entries of all records up to the staged ones.
    pub(super) fn reserve_index(&mut self) -> Result<(), LogError> {
        let mut result = self.try_to_reserve_index();
        if result.is_err() && self.store.release_preallocation() {
            result = self.try_to_reserve_index();
        }
        self.index_len = result?;
        Ok(())
    }

    fn try_to_reserve_index(&self) -> Result<u64, LogError> {
        let n_records = self.next.since(self.active.base);
        let synced = self.config.sync == SyncPolicy::Always;
        let reserved = self.mapped()?.reserve(self.index_len, n_records, synced);
        reserved.map_err(|error| self.index_error("allocate space in", error))
    }

    /// Rejects the staged batches, none of which is written yet. A standalone log accepts further ones. A cluster node
    /// rejects all until these would fit, so that it knows when the disk is full and when it no longer is.
    fn reject_staged(&mut self, error: LogError) -> LogError {
        if self.role == Role::Member && error.is_full_disk() {
            let n_bytes = self.buffer.bytes().len() as u64;
            return self.latch_until_space(error, SpaceNeeded::Bytes(n_bytes));
        }
        self.next = Offset(self.next.0 - self.buffer.entries().len() as u64);
        self.buffer.clear();
        self.last_timestamp_us = self.published_timestamp_us;
        error
    }

    /// Appends the staged frames to the store, and returns the position of the first.
    fn write_frames(&mut self) -> Result<u64, LogError> {
        let frames = self.buffer.bytes();
        let n_bytes = frames.len() as u64;
        if self.store.end() == 0 && self.view.knows_stores() {
            self.active.first_frame.set(FirstFrame::of(frames));
        }
        let appended = self.store.append(frames, self.config.segment_bytes);
        appended.map_err(|failure| self.latch_until_space(failure, SpaceNeeded::Bytes(n_bytes)))
    }

    /// Syncs the frames if the policy says so. Returns how long the write took, and the sync.
    fn sync_frames(
        &mut self,
        stopwatch: &mut Stopwatch,
    ) -> Result<(Duration, Option<Duration>), LogError> {
        // Otherwise a power cut could take records of a transaction that commits later.
        let syncs = self.syncs_appends() || self.buffer.has_transaction;
        // A cluster node also syncs almost every write, though not here.
        if syncs || self.role == Role::Member {
            self.store.zero_fill(self.buffer.bytes().len() as u64, self.config.segment_bytes);
        }
        let write = stopwatch.lap();

        if syncs {
            let _syncing = info_span!(target: SPANS, "fsync").entered();
            self.store.sync()?;
            self.check_synced_store()?;
            self.set_synced(self.next);
        }
        Ok((write, syncs.then(|| stopwatch.lap())))
    }

    /// Writes the index entries of the frames from `start` on. That can fail on a full disk although space was
    /// reserved: copy-on-write file systems never overwrite a block.
    fn write_entries(&mut self, start: u64) -> Result<(), LogError> {
        let n_bytes = self.buffer.bytes().len() as u64;
        let entries = self.buffer.entries();
        let first = self.next.since(self.active.base) - entries.len() as u64;
        if self.role == Role::Member {
            self.mapped()?.hold(first, entries);
            return Ok(());
        }
        let Err(error) = self.mapped()?.store(first, entries) else { return Ok(()) };

        // The rejected records must not appear when the log is opened again.
        self.store.undo_append(start);
        let failure = self.index_error("write to", error);
        Err(self.latch_until_space(failure, SpaceNeeded::Bytes(n_bytes)))
    }

    /// Makes the group visible and reports it to the observer.
    fn finish_write(&mut self, (write, sync): (Duration, Option<Duration>)) {
        let n_bytes = self.buffer.bytes().len() as u64;
        let n_records = self.buffer.entries().len() as u64;
        let n_batches = self.buffer.n_batches();
        debug_assert_eq!(
            self.view.append_offset().plus(n_records),
            self.next,
            "offsets would be skipped or used twice"
        );
        self.buffer.clear();
        self.publish();
        if let Some(observer) = &self.config.observer {
            observer.committed(&Commit { n_records, n_batches, n_bytes, write, sync });
        }
    }

    fn publish(&mut self) {
        if self.syncs_appends() {
            debug_assert_eq!(self.synced, self.next, "readers would see unsynced records");
        }
        self.published_timestamp_us = self.last_timestamp_us;
        let n_records = self.next.since(self.active.base);
        self.active.publish(SegmentExtent { n_records, end: self.store.end() });
        self.view.set_last_timestamp_us(self.last_timestamp_us);
        self.view.set_append_offset(self.next);
    }
}
