//! One log of a node, whether its files are open or not.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::locks::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use crate::log::catalog::{Extent, StoredLog};
use crate::log::log::Log;
use crate::log::reading::view::SegmentInfo;
use crate::log::system::dir::LogDir;
use crate::log::types::{CatalogError, LogError, LogId, LogName, Offset};

/// A log that the applier writes.
#[derive(Debug)]
pub(crate) struct AppliedLog {
    pub(crate) id: LogId,
    pub(crate) name: LogName,
    pub(super) dir: LogDir,
    extent: Mutex<Extent>,
    /// Shared while the log is used, exclusive while it is opened or closed.
    pub(super) files: RwLock<Files>,
    pub(super) last_use: AtomicU64,
    is_deleted: AtomicBool,
}

#[derive(Debug)]
pub(super) enum Files {
    Open(Box<Log>),
    /// All of these segments are durable.
    Closed(Vec<SegmentInfo>),
}

impl Files {
    fn segments(&self) -> Vec<SegmentInfo> {
        match self {
            Files::Open(log) => log.segments(),
            Files::Closed(segments) => segments.clone(),
        }
    }

    /// Syncs and closes them.
    pub(super) fn close(&mut self) -> Result<(), LogError> {
        let Files::Open(log) = self else { return Ok(()) };
        let closed = log.close();
        *self = Files::Closed(log.segments());
        closed
    }
}

impl AppliedLog {
    pub(super) fn new(
        (name, id): (LogName, LogId),
        dir: LogDir,
        extent: Extent,
        segments: Vec<SegmentInfo>,
    ) -> Arc<AppliedLog> {
        let extent = Mutex::new(extent);
        let files = RwLock::new(Files::Closed(segments));
        let last_use = AtomicU64::new(0);
        let is_deleted = AtomicBool::new(false);
        Arc::new(AppliedLog { id, name, dir, extent, files, last_use, is_deleted })
    }

    fn locked_extent(&self) -> MutexGuard<'_, Extent> {
        self.extent.lock()
    }

    pub(super) fn files(&self) -> RwLockReadGuard<'_, Files> {
        self.files.read()
    }

    pub(super) fn exclusive(&self) -> RwLockWriteGuard<'_, Files> {
        self.files.write()
    }

    /// Its applied records. Never blocks.
    pub(crate) fn extent(&self) -> Extent {
        *self.locked_extent()
    }

    /// Readers of an open log have to see the records first.
    pub(super) fn set_extent(&self, extent: Extent) {
        *self.locked_extent() = extent;
    }

    /// Hides the records below `lowest`.
    pub(super) fn trim(&self, lowest: Offset) {
        let files = self.files();
        let mut extent = self.locked_extent();
        extent.lowest = lowest.clamp(extent.lowest, extent.next);
        if let Files::Open(log) = &*files {
            log.raise_log_start(extent.lowest);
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
        let lowest = self.extent().lowest;
        let sealed = &segments[..segments.len().saturating_sub(1)];
        segments.drain(..sealed.partition_point(|segment| segment.next_offset <= lowest));
        segments
    }

    /// The base offset of the second segment: the first one can go once it is trimmed up to there.
    pub(super) fn second_base(&self) -> Option<Offset> {
        self.files().segments().get(1).map(|second| second.base_offset)
    }

    /// Where it ends. The applier has to be paused.
    pub(super) fn stored(&self) -> StoredLog {
        let extent = self.extent();
        let last = self.files().segments().pop();
        let (segment, position) =
            last.map_or((extent.next, 0), |last| (last.base_offset, last.store_bytes));
        StoredLog { extent, segment, position }
    }

    pub(super) fn sync(&self) -> Result<(), LogError> {
        match &*self.files() {
            Files::Open(log) => log.sync_with_index(),
            Files::Closed(_) => Ok(()),
        }
    }

    /// Syncs the log and ends its writer. It can still be read.
    pub(super) fn stop(&self) -> Result<(), LogError> {
        match &*self.files() {
            Files::Open(log) => log.close(),
            Files::Closed(_) => Ok(()),
        }
    }
}
