//! One log of a server, open or not, and its state for callers that must not wait for its disk.
//!
//! Asking the log itself why it rejects appends waits for the write or sync in flight. So every part that may have
//! changed the state publishes it here.
//!
//! Invariant: the files are opened and closed only while nobody uses them. A tailing reader waits on the state alone,
//! so it keeps no file open.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use crate::locks::{Mutex, MutexGuard, RwLock, RwLockWriteGuard};
use crate::log::{
    Durability, Log, LogConfig, LogError, LogId, LogName, LogReader, Offset, SegmentInfo,
};
use crate::service::meter::{Meter, figures};
use crate::service::producer::table::ProducerTable;
use crate::service::retention::enforcer::{RetainedLog, timestamps};
use crate::service::{LogInfo, ServiceError};
use crate::telemetry::LogFigures;

/// Orders the uses of all logs, to find the least recently used.
static USES: AtomicU64 = AtomicU64::new(0);

/// What a log needs of the set that it belongs to. All methods block.
pub(in crate::service) trait SlotOwner: Debug + Send + Sync {
    /// Opens the log, and closes others if too many are open.
    fn open(&self, slot: &Arc<Slot>) -> Result<Log, LogError>;

    /// Opens the log for a look, which keeps no file open.
    fn peek(&self, slot: &Slot) -> Result<LogReader, LogError>;

    /// Lowers an offset before which segments are to be removed, as far as cursors hold them.
    fn held_before(&self, slot: &Slot, before: Offset) -> Result<Offset, LogError>;

    /// The named logs that are open.
    fn open_slots(&self) -> Vec<Arc<Slot>>;
}

/// One log of a server.
#[derive(Debug)]
pub(in crate::service) struct Slot {
    pub(in crate::service) name: LogName,
    pub(in crate::service) id: LogId,
    pub(in crate::service) meter: Meter,
    pub(super) owner: Option<Arc<dyn SlotOwner>>,
    /// Read-locked while the log is used.
    files: RwLock<Option<Arc<Log>>>,
    producers: Mutex<ProducerTable>,
    state: watch::Sender<LogState>,
    /// Makes reading the log and publishing the result one step, so that an old state never replaces a newer one.
    publishing: Mutex<()>,
    last_use: AtomicU64,
}

/// The state of a log when it was last published.
#[derive(Debug)]
pub(super) struct LogState {
    pub(super) next: Offset,
    /// Why the log itself rejects appends, if it does.
    pub(super) refusal: Option<ServiceError>,
    /// Why no record will follow: the server stops, or the log is deleted.
    pub(super) end: Option<LogError>,
    extent: Extent,
    durability: Durability,
    max_record_bytes: u64,
}

#[derive(Debug)]
enum Extent {
    Open(Arc<Log>),
    /// All of it is synced.
    Closed(Vec<SegmentInfo>),
}

impl Slot {
    /// The slot of a closed log with these segments.
    pub(in crate::service) fn new(
        (name, id): (LogName, LogId),
        segments: Vec<SegmentInfo>,
        config: &LogConfig,
        meter: Meter,
        owner: Option<Arc<dyn SlotOwner>>,
    ) -> Slot {
        let next = segments.last().map_or(Offset(0), |segment| segment.next_offset);
        let state = LogState {
            next,
            refusal: None,
            end: None,
            extent: Extent::Closed(segments),
            durability: config.sync.durability(),
            max_record_bytes: config.max_record_bytes,
        };
        Slot {
            name,
            id,
            meter,
            owner,
            files: RwLock::default(),
            producers: Mutex::new(ProducerTable::new(next)),
            state: watch::Sender::new(state),
            publishing: Mutex::default(),
            last_use: AtomicU64::new(0),
        }
    }

    /// The slot of a default log, which stays open.
    pub(in crate::service) fn of_default(
        log: Arc<Log>,
        meter: Meter,
        owner: Option<Arc<dyn SlotOwner>>,
    ) -> Slot {
        let slot = Slot::new(Default::default(), Vec::new(), log.config(), meter, owner);
        slot.install(&mut slot.files.write(), log);
        slot
    }

    /// The name for messages, which name only named logs.
    pub(in crate::service) fn label(&self) -> Option<&str> {
        (!self.name.is_default()).then(|| self.name.as_str())
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<LogState> {
        self.state.subscribe()
    }

    pub(super) fn producers(&self) -> MutexGuard<'_, ProducerTable> {
        self.producers.lock()
    }

    pub(in crate::service) fn last_use(&self) -> u64 {
        self.last_use.load(Ordering::Relaxed)
    }

    /// Works with the log, and opens it first if need be. Blocks.
    pub(in crate::service) fn with_log<T>(
        self: &Arc<Self>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.last_use.store(USES.fetch_add(1, Ordering::Relaxed), Ordering::Relaxed);
        let mut files = self.files.read();
        if files.is_none() {
            drop(files);
            let mut opened = self.files.write();
            let has_ended = self.state.borrow().end.is_some();
            if let Some(owner) = self.owner.as_ref().filter(|_| opened.is_none() && !has_ended) {
                self.install(&mut opened, Arc::new(owner.open(self)?));
            }
            files = RwLockWriteGuard::downgrade(opened);
        }
        match &*files {
            Some(log) => work(log),
            None => Err(self.state.borrow().end.clone().unwrap_or(LogError::Closed)),
        }
    }

    /// Works with the log if it is open. That doesn't count as a use.
    pub(in crate::service) fn if_open<T>(&self, work: impl FnOnce(&Log) -> T) -> Option<T> {
        self.files.read().as_deref().map(work)
    }

    fn install(&self, files: &mut Option<Arc<Log>>, log: Arc<Log>) {
        *self.producers() = ProducerTable::new(log.next_offset());
        let refusal = log.refusal().map(ServiceError::from);
        if let (Some(name), Some(refusal)) = (self.label(), &refusal) {
            tracing::error!(
                log = name,
                code = refusal.code(),
                "READ-ONLY: {refusal}; {}",
                refusal.hint()
            );
        }
        self.state.send_modify(|now| {
            now.next = log.next_offset();
            now.refusal = refusal;
            now.extent = Extent::Open(Arc::clone(&log));
        });
        *files = Some(log);
    }

    /// Publishes the state of the open log. Waits for the write or sync in flight.
    pub(in crate::service) fn publish(&self, log: &Log) {
        let _publishing = self.publishing.lock();
        let next = log.next_offset();
        let refusal = log.refusal().map(ServiceError::from);
        let was_well = matches!(&*self.state.borrow(), LogState { refusal: None, end: None, .. });
        if let Some(refusal) = refusal.as_ref().filter(|_| was_well) {
            let log = self.label();
            let code = refusal.code();
            tracing::error!(log, code, "READ-ONLY: {refusal}; {}", refusal.hint());
        }
        self.state.send_modify(|now| {
            now.next = next;
            now.refusal = refusal;
        });
    }

    /// Publishes that no record will follow. The log is never opened again.
    pub(in crate::service) fn end(&self, reason: LogError) {
        self.state.send_modify(|now| now.end = now.end.take().or(Some(reason)));
    }

    /// Syncs and closes the log: a named one once nobody uses it. The default log stays readable.
    pub(in crate::service) fn close(&self) -> Result<(), LogError> {
        if !self.name.is_default() {
            return self.close_files(&mut self.files.write());
        }
        let closed = self.if_open(Log::close).unwrap_or(Ok(()));
        closed.inspect_err(|error| tracing::error!(%error, "closing the log failed"))
    }

    /// Closes the log unless it is in use. One that rejects appends stays open, so that the reason is kept. Returns
    /// whether it is closed, and then has called `then` before it can be opened again.
    pub(in crate::service) fn evict(&self, then: impl FnOnce()) -> bool {
        let Some(mut files) = self.files.try_write() else { return false };
        if files.is_some() && self.state.borrow().refusal.is_some() {
            return false;
        }
        // The failure is logged, and the next use recovers the log.
        let _ = self.close_files(&mut files);
        then();
        true
    }

    /// Applies new settings. The next use opens the log with them.
    pub(in crate::service) fn reconfigure(&self, config: &LogConfig) -> Result<(), LogError> {
        let mut files = self.files.write();
        self.state.send_modify(|now| now.max_record_bytes = config.max_record_bytes);
        let limits = |config: &LogConfig| (config.segment_bytes, config.max_record_bytes);
        match &*files {
            Some(log) if limits(log.config()) != limits(config) => self.close_files(&mut files),
            _ => Ok(()),
        }
    }

    fn close_files(&self, files: &mut Option<Arc<Log>>) -> Result<(), LogError> {
        let Some(log) = files.take() else { return Ok(()) };
        let closed = log.close();
        *self.producers() = ProducerTable::new(log.next_offset());
        self.state.send_modify(|now| {
            now.extent = Extent::Closed(log.segments());
            now.refusal = None;
        });
        closed.inspect_err(
            |error| tracing::error!(log = self.label(), %error, "closing the log failed"),
        )
    }

    /// Removes the segments that lie wholly below `offset`, unless a cursor holds them. The next offset empties the
    /// log. Returns the new lowest offset.
    pub(super) fn trim(self: &Arc<Self>, offset: Offset) -> Result<Offset, LogError> {
        let LogInfo { lowest, next, .. } = self.info();
        let before = match &self.owner {
            Some(owner) if offset <= next => owner.held_before(self, offset)?,
            _ => offset,
        };
        if before < offset && before <= lowest {
            return Ok(lowest);
        }
        self.changing(|log| log.trim(before))
    }

    /// Does something that may make the log reject appends.
    pub(in crate::service) fn changing<T>(
        self: &Arc<Self>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        self.with_log(|log| {
            let done = work(log);
            self.publish(log);
            done
        })
    }

    /// The state of the log, apart from its disk.
    pub(in crate::service) fn info(&self) -> LogInfo {
        let now = self.state.borrow();
        let (lowest, next, committed) = match &now.extent {
            Extent::Open(log) => {
                let committed = log.committed_offset().min(log.durable_offset());
                (log.lowest_offset(), log.next_offset(), committed)
            }
            Extent::Closed(segments) => {
                (segments.first().map_or(now.next, |first| first.base_offset), now.next, now.next)
            }
        };
        let refusal = now.end.clone().map(ServiceError::from).or_else(|| now.refusal.clone());
        let durability = now.durability;
        let max_record_bytes = now.max_record_bytes;
        LogInfo { lowest, next, committed, durability, max_record_bytes, refusal, disk: None }
    }

    pub(in crate::service) fn segments(&self) -> Vec<SegmentInfo> {
        match &self.state.borrow().extent {
            Extent::Open(log) => log.segments(),
            Extent::Closed(segments) => segments.clone(),
        }
    }

    pub(in crate::service) fn figures(&self, has_disk_space: bool) -> LogFigures {
        let LogInfo { lowest, next, refusal, .. } = self.info();
        figures(lowest..next, &self.segments(), has_disk_space && refusal.is_none())
    }
}

impl RetainedLog for Arc<Slot> {
    fn segments(&self) -> Vec<SegmentInfo> {
        Slot::segments(self)
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        let of_open = self.if_open(|log| timestamps(offsets, |offset| log.read(offset)));
        of_open.unwrap_or_else(|| {
            let log = self.owner.as_ref().ok_or(LogError::Closed)?.peek(self)?;
            timestamps(offsets, |offset| log.read(offset))
        })
    }

    fn seal(&self) -> Result<(), LogError> {
        self.changing(Log::seal)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        self.trim(offset)
    }
}
