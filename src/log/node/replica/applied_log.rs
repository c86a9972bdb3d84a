//! One log of a node, whether its files are open or not.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::locks::{Mutex, RwLockReadGuard, RwLockWriteGuard};
use crate::log::catalog::{Extent, StoredLog};
use crate::log::directory::open_logs::{LogFiles, OpenLogFiles};
use crate::log::log::Log;
use crate::log::log::producers::{LogProducers, ProducerBudget};
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::own_store::FirstFrame;
use crate::log::system::dir::LogDir;
use crate::log::transactions::Numbers;
use crate::log::types::{CatalogError, LogError, LogId, LogName, Offset};

/// How long compaction of a log pauses after a peer has requested its frames. A peer that is still copying sends its
/// next request within this time.
const COPY_HOLD: Duration = Duration::from_secs(120);

/// A log that the applier writes.
#[derive(Debug)]
pub(crate) struct AppliedLog {
    pub(crate) id: LogId,
    pub(crate) name: LogName,
    pub(super) dir: LogDir,
    pub(super) producers: LogProducers,
    extent: Mutex<Extent>,
    /// The end that the log had when it joined its oldest open transaction.
    stable_limit: Mutex<Option<Offset>>,
    files: LogFiles,
    is_deleted: AtomicBool,
    copy_hold: Mutex<CopyHold>,
    /// Whether a peer's repair waits for this log to be compacted.
    is_compaction_requested: AtomicBool,
}

impl AsRef<LogFiles> for AppliedLog {
    fn as_ref(&self) -> &LogFiles {
        &self.files
    }
}

/// Keeps a log from being compacted while a peer copies it.
#[derive(Debug, Default)]
struct CopyHold {
    until_us: u64,
    /// The first offset that the peer's last request asked for. A request for the same offset is a retry.
    start: Option<Offset>,
}

impl Extent {
    /// The stable offset of a log whose oldest open transaction begins at `limit`. A node that catches up may have
    /// trimmed beyond that.
    pub(crate) fn stable_offset(self, limit: Option<Offset>) -> Offset {
        limit
            .map_or(self.append_offset, |limit| limit.min(self.append_offset).max(self.first_local))
    }
}

impl AppliedLog {
    pub(super) fn new(
        (name, id): (LogName, LogId),
        dir: LogDir,
        extent: Extent,
        segments: Vec<SegmentInfo>,
        budget: &Arc<ProducerBudget>,
    ) -> Arc<AppliedLog> {
        Arc::new(AppliedLog {
            id,
            name,
            dir,
            producers: LogProducers::new(budget),
            extent: Mutex::new(extent),
            stable_limit: Mutex::default(),
            files: LogFiles::new(id, OpenLogFiles::Closed(segments)),
            is_deleted: AtomicBool::new(false),
            copy_hold: Mutex::default(),
            is_compaction_requested: AtomicBool::new(false),
        })
    }

    /// Drops the producer table from memory, as a restart does.
    #[cfg(test)]
    pub(crate) fn forget_producers(&self) {
        self.producers.forget();
    }

    /// Takes the new stores of the closed log for its own, after a start or a snapshot has put them in place. A store
    /// that is known to be foreign stays so.
    pub(super) fn adopt_stores(&self, segments: &[SegmentInfo]) {
        let bases = segments.iter().map(|segment| segment.base_offset);
        self.files.add_first_frames(FirstFrame::of_all(&self.dir, bases));
    }

    pub(super) fn files(&self) -> RwLockReadGuard<'_, OpenLogFiles> {
        self.files.lock.read()
    }

    pub(super) fn exclusive(&self) -> RwLockWriteGuard<'_, OpenLogFiles> {
        self.files.lock.write()
    }

    /// The bounds of the log's applied records. Never blocks.
    pub(crate) fn extent(&self) -> Extent {
        *self.extent.lock()
    }

    /// Publishes the log's new bounds. If the log is open, the caller must already have made the new records visible to
    /// its readers.
    pub(super) fn set_extent(&self, extent: Extent) {
        *self.extent.lock() = extent;
    }

    /// The offset at which readers wait for an open transaction, or else the log's end. Never blocks.
    pub(crate) fn stable_offset(&self) -> Offset {
        // Read the end first. Otherwise the log could join a transaction and get its records between the two reads.
        let extent = self.extent();
        extent.stable_offset(*self.stable_limit.lock())
    }

    /// Publishes the log's numbers from the newest catalog: first to the readers of its files, if those are `open`, so
    /// that all records below [`AppliedLog::stable_offset`] can be read. The caller has the files locked.
    pub(super) fn follow(&self, open: Option<&Log>, numbers: &Numbers) {
        if let Some(open) = open {
            open.follow_catalog(numbers);
        }
        *self.stable_limit.lock() = numbers.stable_limit();
    }

    /// Hides the records below `lowest`.
    pub(super) fn trim(&self, lowest: Offset) {
        let files = self.files();
        let mut extent = self.extent.lock();
        extent.first_local = lowest.clamp(extent.first_local, extent.append_offset);
        if let OpenLogFiles::Open(log) = &*files {
            log.raise_trimmed_to(extent.first_local);
        }
    }

    /// Fails once the log is deleted.
    pub(crate) fn check_exists(&self) -> Result<(), LogError> {
        match self.is_deleted.load(Ordering::Acquire) {
            true => Err(CatalogError::NoSuchLog { name: self.name.to_string() }.into()),
            false => Ok(()),
        }
    }

    pub(super) fn mark_deleted(&self) {
        self.is_deleted.store(true, Ordering::Release);
    }

    /// The segments that have records which aren't trimmed, and the active one.
    pub(crate) fn segments(&self) -> Vec<SegmentInfo> {
        let mut segments = self.files().segments();
        let lowest = self.extent().first_local;
        let sealed = &segments[..segments.len().saturating_sub(1)];
        segments.drain(..sealed.partition_point(|segment| segment.next_offset <= lowest));
        segments
    }

    /// The base offset of the second segment. The first segment can be removed once the log is trimmed up to this
    /// offset.
    pub(super) fn second_base(&self) -> Option<Offset> {
        self.files().segments().get(1).map(|second| second.base_offset)
    }

    /// The log's offsets, last segment and end position, as a checkpoint records them. The result is consistent only
    /// while the applier is paused.
    pub(super) fn stored(&self) -> StoredLog {
        self.stored_in(&self.files())
    }

    /// Like [`AppliedLog::stored`], for a caller that has locked the `files`.
    pub(super) fn stored_in(&self, files: &OpenLogFiles) -> StoredLog {
        let extent = self.extent();
        let last = files.segments().pop();
        let (segment, position) =
            last.map_or((extent.append_offset, 0), |last| (last.base_offset, last.store_bytes));
        StoredLog { extent, segment, position }
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        self.files().log().map_or(Ok(()), Log::sync_with_index)
    }

    /// Whether the records below `end` are synced, as far as the log knows. Closing a log syncs it.
    pub(super) fn is_durable_to(&self, end: Offset) -> bool {
        self.files().log().is_none_or(|log| end <= log.durable_offset() || log.refusal().is_some())
    }

    /// Syncs the log and closes it for writing. It can still be read.
    pub(super) fn stop(&self) -> Result<(), LogError> {
        self.files().log().map_or(Ok(()), Log::close)
    }

    /// Notes that a peer can use this node's records only once they are compacted further.
    pub(crate) fn request_compaction(&self) {
        self.is_compaction_requested.store(true, Ordering::Relaxed);
    }

    /// Whether [`AppliedLog::request_compaction`] was called since the last call of this.
    pub(crate) fn take_compaction_request(&self) -> bool {
        self.is_compaction_requested.swap(false, Ordering::Relaxed)
    }

    /// Pauses compaction of this log, because a peer is copying it for a snapshot. If this node purged delete markers
    /// that the peer hasn't copied yet, the peer would have to start again. If it compacted beyond the snapshot's end,
    /// the peer would need a newer snapshot.
    pub(crate) fn note_copy(&self, start: Offset, now_us: u64) {
        let mut hold = self.copy_hold.lock();
        // A repeated request for the same offset doesn't extend the pause. Otherwise a peer that keeps retrying because
        // its disk is full would block compaction until this node's disk is full, too.
        if hold.start.replace(start) != Some(start) {
            hold.until_us = now_us.saturating_add(COPY_HOLD.as_micros() as u64);
        }
    }

    pub(super) fn is_being_copied(&self, now_us: u64) -> bool {
        now_us < self.copy_hold.lock().until_us
    }
}
