//! The open logs of a server, standalone or a node: a log is opened at its first use, and the least recently used one
//! is closed, so that an idle log costs no file descriptor.
//!
//! Invariant: the files of a log are opened and closed only while nobody uses them.

use std::collections::BTreeMap;
use std::mem;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use crate::locks::{Mutex, RwLock, RwLockWriteGuard};
use crate::log::log::Log;
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::own_store::{FirstFrame, FirstFrames, OwnStore};
use crate::log::types::{LogError, LogId, Offset};

/// A log counts as busy if it is needed again this soon after its last use.
const BUSY_WITHIN: Duration = Duration::from_secs(10);

/// The files of a log.
#[derive(Clone, Debug)]
pub(crate) enum OpenLogFiles {
    Open(Arc<Log>),
    /// All of these segments are durable.
    Closed(Vec<SegmentInfo>),
}

impl OpenLogFiles {
    pub(crate) fn log(&self) -> Option<&Log> {
        match self {
            OpenLogFiles::Open(log) => Some(log),
            OpenLogFiles::Closed(_) => None,
        }
    }

    pub(crate) fn segments(&self) -> Vec<SegmentInfo> {
        match self {
            OpenLogFiles::Open(log) => log.segments(),
            OpenLogFiles::Closed(segments) => segments.clone(),
        }
    }

    /// Syncs and closes the files.
    pub(in crate::log) fn close(&mut self) -> Result<(), LogError> {
        let OpenLogFiles::Open(log) = self else { return Ok(()) };
        let closed = log.close();
        *self = OpenLogFiles::Closed(log.segments());
        closed
    }
}

/// The part of a log that [`OpenLogs`] manages.
#[derive(Debug)]
pub(crate) struct LogFiles {
    id: LogId,
    /// Shared while the log is used, exclusive while it is opened or closed.
    pub(crate) lock: RwLock<OpenLogFiles>,
    /// Nanoseconds since the start of the server; 0 before the first use.
    last_use: AtomicU64,
    /// While the log is closed: what its stores begin with. The segments of an open log know that themselves.
    first_frames: Mutex<FirstFrames>,
}

impl LogFiles {
    pub(crate) const fn new(id: LogId, files: OpenLogFiles) -> LogFiles {
        let first_frames = Mutex::new(FirstFrames::new());
        LogFiles { id, lock: RwLock::new(files), last_use: AtomicU64::new(0), first_frames }
    }

    /// Like [`OpenLogFiles::close`], for a log that may be opened again. It then notices a store that was replaced
    /// meanwhile.
    pub(crate) fn close(&self, files: &mut OpenLogFiles) -> Result<(), LogError> {
        if let Some(log) = files.log() {
            self.set_first_frames(log.first_frames());
        }
        files.close()
    }

    /// Says which stores a closed log has to take for its own.
    pub(crate) fn set_first_frames(&self, first_frames: FirstFrames) {
        *self.first_frames.lock() = first_frames;
    }

    /// Like [`LogFiles::set_first_frames`], but only for the segments whose first frame isn't known yet.
    pub(in crate::log) fn add_first_frames(&self, mut found: FirstFrames) {
        let mut known = self.first_frames.lock();
        found.append(&mut known);
        *known = found;
    }

    /// What the store of the segment at `base` has to begin with.
    pub(crate) fn own_store(&self, base: Offset) -> OwnStore {
        match self.lock.read().log() {
            Some(log) => {
                log.view().segments().holding(base).map(|it| it.own_store()).unwrap_or_default()
            }
            None => {
                OwnStore { first: self.first_frames.lock().get(&base).copied(), successor: None }
            }
        }
    }

    /// Applies what an earlier run has found: the store at `base` is foreign, and should begin with `own`.
    pub(crate) fn disown_store(&self, base: Offset, own: FirstFrame) {
        let files = self.lock.read();
        if let Some(log) = files.log() {
            let segments = log.view().segments();
            let segment = segments.iter().filter(|segment| segment.base == base);
            segment.for_each(|segment| segment.first_frame.set(Some(own)));
        } else {
            self.first_frames.lock().insert(base, own);
        }
    }
}

/// The named logs that are open. The default log doesn't count, and is never closed for another one.
#[derive(Debug)]
pub(crate) struct OpenLogs<L> {
    max_open: usize,
    started: Instant,
    open: Mutex<BTreeMap<LogId, Weak<L>>>,
    has_warned: AtomicBool,
}

impl<L: AsRef<LogFiles>> OpenLogs<L> {
    pub(crate) fn new(max_open: usize) -> OpenLogs<L> {
        OpenLogs {
            max_open: max_open.max(1),
            started: Instant::now(),
            open: Mutex::default(),
            has_warned: AtomicBool::new(false),
        }
    }

    /// Calls `work` with the open log. If it is closed, `close_idle` first makes room, and `open` opens
    /// its closed files.
    pub(crate) fn with_log<T>(
        &self,
        log: &Arc<L>,
        open: impl FnOnce(&OpenLogFiles) -> Result<Arc<Log>, LogError>,
        close_idle: impl Fn(&L, &mut OpenLogFiles),
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let files = L::as_ref(log);
        let now = self.started.elapsed().as_nanos() as u64;
        let last_use = files.last_use.swap(now, Ordering::Relaxed);
        if let Some(open) = files.lock.read().log() {
            return work(open);
        }
        let mut exclusive = files.lock.write();
        if exclusive.log().is_none() {
            let idle_for = Duration::from_nanos(now.saturating_sub(last_use));
            if self.make_room_for(log, close_idle) && last_use > 0 && idle_for < BUSY_WITHIN {
                self.warn_of_thrashing();
            }
            let opened = open(&exclusive).inspect_err(|_| self.remove(files.id))?;
            let known = mem::take(&mut *files.first_frames.lock());
            opened.know_stores(&known);
            *exclusive = OpenLogFiles::Open(opened);
        }
        RwLockWriteGuard::downgrade(exclusive).log().map_or(Err(LogError::Closed), work)
    }

    /// Counts a log as open, and closes the least recently used ones beyond the limit. Returns whether there were any.
    fn make_room_for(&self, log: &Arc<L>, close_idle: impl Fn(&L, &mut OpenLogFiles)) -> bool {
        let id = L::as_ref(log).id;
        if id != LogId::default() {
            self.open.lock().insert(id, Arc::downgrade(log));
        }
        if self.len() <= self.max_open {
            return false;
        }
        let mut others = self.all();
        others.sort_by_cached_key(|other| L::as_ref(other).last_use.load(Ordering::Relaxed));
        for other in others.iter().take_while(|_| self.len() > self.max_open) {
            if let Some(mut idle) = L::as_ref(other).lock.try_write() {
                close_idle(other, &mut idle);
            }
        }
        true
    }

    fn warn_of_thrashing(&self) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "busy logs are being closed and opened again, which is slow: at most {} stay open; raise the \
                 limit of open files (`ulimit -Hn`) to 16 times the busy logs, and --max-open-logs if it is set",
                self.max_open
            );
        }
    }

    /// Stops counting a log. Whoever closes its files calls this while they are still locked.
    pub(crate) fn remove(&self, id: LogId) {
        self.open.lock().remove(&id);
    }

    pub(crate) fn contains(&self, id: LogId) -> bool {
        self.open.lock().contains_key(&id)
    }

    pub(crate) fn len(&self) -> usize {
        self.open.lock().len()
    }

    pub(crate) fn all(&self) -> Vec<Arc<L>> {
        self.open.lock().values().filter_map(Weak::upgrade).collect()
    }
}
