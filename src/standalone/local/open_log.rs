//! One log of a server, open or not, and its state for callers that must not wait for its disk.
//!
//! Asking the log itself why it rejects appends waits for the write or sync in flight. So every part that may have
//! changed the state publishes it here.
//! A tailing reader waits on that state alone, so it keeps no file open.

mod removal;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use tokio::sync::watch;

use super::directory::Directory;
use crate::locks::{Mutex, MutexGuard};
use crate::log::copies::restore::MAX_PAUSE;
use crate::log::directory::open_logs::{LogFiles, OpenLogFiles, OpenLogs};
use crate::log::producers::LogProducers;
use crate::log::{
    CatalogError, Change, Durability, Log, LogConfig, LogError, LogId, LogName, LogReader, Numbers,
    Offset, PackOptions, PackStatus, RemovalKind, SegmentInfo, SegmentSize, StableHold, TimeRules,
};
use crate::retention::enforcer::{RetainedLog, timestamps, timestamps_of_open};
use crate::service::meter::Meter;
use crate::service::{LogInfo, ServedLog, ServiceError};

/// One log that a server has in use. Its files may be closed while it is idle.
#[derive(Debug)]
pub(crate) struct OpenLog {
    pub(crate) name: LogName,
    pub(crate) id: LogId,
    pub(crate) meter: Meter,
    /// Whether the log is compacted.
    pub(crate) requires_keys: AtomicBool,
    /// Whether the log has to be opened once before its offsets may be shown.
    pub(crate) needs_recovery: AtomicBool,
    pub(crate) gate: Gate,
    /// The named logs of the server that are open.
    pub(crate) open_logs: Arc<OpenLogs<OpenLog>>,
    directory: Arc<Directory>,
    files: LogFiles,
    pub(super) producers: LogProducers,
    state: watch::Sender<LogState>,
    /// Makes reading the log and publishing the result one step, so that an old state never replaces a newer one.
    publishing: Mutex<()>,
    /// Held while old records are removed or evicted, so that the log's start never goes back.
    removing: Mutex<()>,
    /// Whether the aborts that wait in the catalog are being saved.
    is_saving: AtomicBool,
    has_failed_to_save: AtomicBool,
    has_checked_cursors: AtomicBool,
}

/// The state of a log when it was last published.
#[derive(Debug)]
pub(super) struct LogState {
    append_offset: Offset,
    pub(super) stable_offset: Offset,
    limits: StableLimits,
    /// The records below this offset are deleted.
    deleted_to: Offset,
    /// While the log is closed: the offsets that it has lost before its oldest segment.
    lost_start: Option<Range<Offset>>,
    /// Why the log itself rejects appends, if it does.
    pub(super) refusal: Option<ServiceError>,
    /// Why no record will follow: the server stops, or the log is deleted.
    pub(super) end: Option<LogError>,
    files: OpenLogFiles,
    durability: Durability,
    max_record_bytes: u64,
}

/// What keeps the stable offset of a log below its end.
#[derive(Debug, Default)]
struct StableLimits {
    /// Where the oldest open transaction begins.
    open_from: Option<Offset>,
    /// The ends at which the log is about to join transactions.
    joining_at: Vec<Offset>,
    /// Applies `joining_at` to the open log. It is taken again if the log is reopened during a join.
    hold: Option<StableHold>,
}

impl AsRef<LogFiles> for OpenLog {
    fn as_ref(&self) -> &LogFiles {
        &self.files
    }
}

impl OpenLog {
    /// The `OpenLog` of a closed log with these segments.
    pub(crate) fn new(
        (name, id): (LogName, LogId),
        segments: Vec<SegmentInfo>,
        config: &LogConfig,
        meter: Meter,
        directory: Arc<Directory>,
        open_logs: Arc<OpenLogs<OpenLog>>,
    ) -> OpenLog {
        let end = segments.last().map_or(Offset(0), |segment| segment.next_offset);
        let state = LogState {
            append_offset: end,
            stable_offset: end,
            limits: StableLimits::default(),
            deleted_to: Offset(0),
            lost_start: None,
            refusal: None,
            end: None,
            files: OpenLogFiles::Closed(segments.clone()),
            durability: config.sync.durability(),
            max_record_bytes: config.max_record_bytes,
        };

        OpenLog {
            name,
            id,
            meter,
            requires_keys: AtomicBool::new(false),
            needs_recovery: AtomicBool::new(false),
            gate: Gate::default(),
            open_logs,
            files: LogFiles::new(id, OpenLogFiles::Closed(segments)),
            producers: LogProducers::new(&directory.producer_budget),
            directory,
            state: watch::Sender::new(state),
            publishing: Mutex::default(),
            removing: Mutex::default(),
            is_saving: AtomicBool::new(false),
            has_failed_to_save: AtomicBool::new(false),
            has_checked_cursors: AtomicBool::new(false),
        }
    }

    /// The `OpenLog` of a default log, which stays open.
    pub(crate) fn of_default(log: Arc<Log>, meter: Meter, directory: Arc<Directory>) -> OpenLog {
        let open_logs = Arc::new(OpenLogs::new(directory.config.max_open_logs));
        let open_log =
            OpenLog::new(Default::default(), Vec::new(), log.config(), meter, directory, open_logs);
        log.know_stores(&Default::default());
        *open_log.files.lock.write() = OpenLogFiles::Open(open_log.install(log));
        open_log
    }

    /// Tells a new `OpenLog` what its log has lost, so that nobody takes that for a truncation before the log is
    /// opened.
    pub(crate) fn set_lost_start(&self, lost_start: Option<Range<Offset>>) {
        self.state.send_modify(|now| now.lost_start = lost_start);
    }

    /// The name for messages, which name only named logs.
    pub(crate) fn label(&self) -> Option<&str> {
        (!self.name.is_default()).then(|| self.name.as_str())
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<LogState> {
        self.state.subscribe()
    }

    /// Works with the log, and opens it first if need be. Blocks.
    pub(crate) fn with_log<T>(
        self: &Arc<Self>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let check_end = || self.state.borrow().end.clone().map_or(Ok(()), Err);
        // A deleted log must not make another one close. The default log stays readable after its end.
        if !self.name.is_default() {
            check_end()?;
        }
        let open = |_: &OpenLogFiles| {
            check_end()?;
            Ok(self.install(Arc::new(self.open_files()?)))
        };
        let done = self.open_logs.with_log(self, open, OpenLog::close_idle, work);
        done.inspect_err(|error| self.directory.note_damage(error))
    }

    fn open_files(&self) -> Result<Log, LogError> {
        let directory = &self.directory;
        let catalog = directory.catalog()?;
        let entry = catalog.find_stored(&self.name, Some(self.id))?;
        match directory.logs.open_entry(entry, directory.config_of(&entry.settings, &self.meter)) {
            // A damaged log fails to open only if it has no store at all.
            Err(LogError::Damaged { dir, .. }) => {
                Err(CatalogError::LogMissing { name: entry.name.to_string(), dir }.into())
            }
            opened => opened,
        }
    }

    /// Opens the log for a look, which keeps no file open. Blocks.
    fn peek(&self) -> Result<LogReader, LogError> {
        let catalog = self.directory.catalog()?;
        self.directory.logs.catalog().read(catalog.find_stored(&self.name, Some(self.id))?)
    }

    /// The rules of the log's topic. Never blocks.
    pub(super) fn time_rules(&self) -> TimeRules {
        let catalog = self.label().and_then(|_| self.directory.cached());
        catalog.map(|catalog| catalog.time_rules(&self.name)).unwrap_or_default()
    }

    /// Works with the log if it is open. That doesn't count as a use.
    pub(crate) fn if_open<T>(&self, work: impl FnOnce(&Log) -> T) -> Option<T> {
        self.files.lock.read().log().map(work)
    }

    /// Publishes a log that has just been opened.
    fn install(&self, log: Arc<Log>) -> Arc<Log> {
        let refusal = log.refusal().map(ServiceError::from);
        if let (Some(log), Some(refusal)) = (self.label(), &refusal) {
            let code = refusal.code.name();
            tracing::error!(log, code, "READ-ONLY: {refusal}; {}", refusal.hint());
        }
        self.state.send_modify(|now| {
            now.append_offset = log.append_offset();
            now.deleted_to = now.deleted_to.max(log.deleted_to());
            now.refusal = refusal;
            now.files = OpenLogFiles::Open(Arc::clone(&log));
            now.follow(self.numbers().as_ref());
        });
        log.keep_bounds();
        self.note_lost_segments(&log);
        log
    }

    /// Records the segments that the open log has lost. Nobody may ever try to read them.
    pub(crate) fn note_lost_segments(&self, log: &Log) {
        for damage in log.inventory().losses() {
            self.directory.note_damage(&LogError::Corrupt(damage.clone()));
        }
    }

    /// Sets the cursors back that lie beyond the log's end, unless an earlier append has done so. Blocks.
    pub(super) fn check_cursors(&self, log: &Log) -> Result<(), LogError> {
        if !self.has_checked_cursors.load(Ordering::Relaxed) {
            self.directory.logs.catalog().rewind_cursors(&self.name, self.id, log)?;
            self.has_checked_cursors.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Makes the open log reject appends if its active store was deleted or replaced.
    pub(crate) fn check_store(&self, log: &Log) {
        if log.reject_if_store_is_lost() {
            self.publish(log);
        }
    }

    /// Saves the producer table of the open log, if it should leave the memory.
    pub(crate) fn save_idle_producers(&self, log: &Log, now: Instant) {
        if self.producers.save_to_unload(log, now) {
            // The sync may have failed.
            self.publish(log);
        }
    }

    /// Publishes the state of the open log. Waits for the write or sync in flight.
    pub(crate) fn publish(&self, log: &Log) {
        let _publishing = self.publishing.lock();
        let next = log.append_offset();
        let refusal = log.refusal().map(ServiceError::from);
        let was_well = matches!(&*self.state.borrow(), LogState { refusal: None, end: None, .. });
        if let Some(refusal) = refusal.as_ref().filter(|_| was_well) {
            let log = self.label();
            let code = refusal.code.name();
            tracing::error!(log, code, "READ-ONLY: {refusal}; {}", refusal.hint());
            if let Some(lost @ LogError::StoreLost { .. }) = refusal.cause() {
                self.directory.note_damage(lost);
            }
        }
        self.state.send_modify(|now| {
            now.append_offset = next;
            now.stable_offset = log.stable_offset();
            now.refusal = refusal;
        });
    }

    /// Publishes that no record will follow. The log is never opened again.
    pub(crate) fn end(&self, reason: LogError) {
        self.state.send_modify(|now| now.end = now.end.take().or(Some(reason)));
    }

    /// Syncs and closes the log: a named one once nobody uses it. The default log stays readable.
    pub(crate) fn close(&self) -> Result<(), LogError> {
        self.if_open(|log| self.producers.save_at_shutdown(log));
        if !self.name.is_default() {
            let closed = self.close_files(&mut self.files.lock.write());
            // A Kafka connection may keep the `OpenLog` of a deleted log.
            self.producers.forget();
            return closed;
        }
        let closed = self.if_open(Log::close).unwrap_or(Ok(()));
        closed.inspect_err(|error| tracing::error!(%error, "closing the log failed"))
    }

    /// Saves the bounds of a closed log that has none. An open log saves them when it is closed.
    pub(crate) fn save_missing_bounds(&self) -> Result<(), LogError> {
        match &*self.files.lock.read() {
            OpenLogFiles::Closed(_) => self.peek()?.save_missing_bounds(),
            OpenLogFiles::Open(_) => Ok(()),
        }
    }

    /// Closes an idle log. One that rejects appends stays open, so that the reason is kept.
    fn close_idle(&self, files: &mut OpenLogFiles) {
        files.log().inspect(|log| self.check_store(log));
        if self.state.borrow().refusal.is_none() {
            // The failure is logged, and the next use recovers the log.
            let _ = self.close_files(files);
        }
    }

    /// Applies new settings. The next use opens the log with them.
    pub(crate) fn reconfigure(&self, config: &LogConfig) -> Result<(), LogError> {
        let mut files = self.files.lock.write();
        self.state.send_modify(|now| now.max_record_bytes = config.max_record_bytes);
        let limits = |config: &LogConfig| (config.segment_bytes, config.max_record_bytes);
        files.log().inspect(|log| self.check_store(log));
        match files.log() {
            // The open file may be the only copy of its records.
            Some(log) if matches!(log.refusal(), Some(LogError::StoreLost { .. })) => Ok(()),
            Some(log) if limits(log.config()) != limits(config) => self.close_files(&mut files),
            _ => Ok(()),
        }
    }

    fn close_files(&self, files: &mut OpenLogFiles) -> Result<(), LogError> {
        let Some(log) = files.log() else { return Ok(()) };
        self.producers.save_before_close(log);
        self.save_outcomes_before_close(log);
        let lost_start = log.lost_start();
        let closed = self.files.close(files);
        self.open_logs.remove(self.id);
        self.state.send_modify(|now| {
            now.files = files.clone();
            now.lost_start = lost_start;
            now.refusal = None;
            now.follow(None);
        });
        closed.inspect_err(
            |error| tracing::error!(log = self.label(), %error, "closing the log failed"),
        )
    }

    /// Does something that may make the log reject appends.
    pub(crate) fn changing<T>(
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
    pub(crate) fn info(&self) -> LogInfo {
        let now = self.state.borrow();
        let (first_local, next, committed) = match &now.files {
            OpenLogFiles::Open(log) => {
                let committed = log.committed_offset().min(log.durable_offset());
                let first_local = log.first_local();
                let stable = log.stable_offset();
                (first_local, stable, committed.min(stable))
            }
            OpenLogFiles::Closed(segments) => {
                let start = segments.first().map_or(now.append_offset, |first| first.base_offset);
                (start, now.stable_offset, now.stable_offset)
            }
        };
        let refusal = now.end.clone().map(ServiceError::from).or_else(|| now.refusal.clone());
        let durability = now.durability;
        let max_record_bytes = now.max_record_bytes;
        let lowest = self.first_retained(first_local).max(now.deleted_to.min(next));
        LogInfo { lowest, next, committed, durability, max_record_bytes, refusal, disk: None }
    }

    /// The first offset on the disk.
    fn first_local(&self) -> Offset {
        let now = self.state.borrow();
        match &now.files {
            OpenLogFiles::Open(log) => log.first_local(),
            OpenLogFiles::Closed(segments) => {
                segments.first().map_or(now.append_offset, |it| it.base_offset)
            }
        }
    }

    /// The end of the log, which may be beyond its stable offset.
    pub(crate) fn append_offset(&self) -> Offset {
        let now = self.state.borrow();
        now.files.log().map_or(now.append_offset, Log::append_offset)
    }

    pub(crate) fn segments(&self) -> Vec<SegmentInfo> {
        self.state.borrow().files.segments()
    }
}

impl ServedLog for Arc<OpenLog> {
    fn offsets(&self) -> Range<Offset> {
        self.first_retained(OpenLog::first_local(self))..self.append_offset()
    }

    fn log_start(&self) -> Offset {
        self.info().lowest
    }

    fn first_local(&self) -> Offset {
        OpenLog::first_local(self)
    }

    fn stable_offset(&self) -> Offset {
        self.info().next
    }

    fn meter(&self) -> Meter {
        self.meter.clone()
    }

    fn files(&self) -> &LogFiles {
        &self.files
    }

    fn problem(&self) -> Option<ServiceError> {
        self.info().refusal
    }

    fn lost_start(&self) -> Option<Range<Offset>> {
        let now = self.state.borrow();
        now.files.log().map_or_else(|| now.lost_start.clone(), Log::lost_start)
    }

    fn pack_status(&self) -> Result<PackStatus, LogError> {
        match self.if_open(Log::pack_status) {
            Some(status) => Ok(status),
            None => Ok(self.peek()?.pack_status()),
        }
    }

    fn segment_sizes(&self) -> Result<Vec<SegmentSize>, LogError> {
        match self.if_open(Log::segment_sizes) {
            Some(sizes) => Ok(sizes),
            None => Ok(self.peek()?.segment_sizes()),
        }
    }

    fn seal_to_pack(&self) -> Result<(), LogError> {
        self.changing(Log::seal_to_pack)
    }

    fn prepare_pass(&self, options: &PackOptions, _: &mut bool) -> Result<Offset, LogError> {
        if options.compact {
            self.changing(|log| self.producers.save_before_compaction(log))?;
        }
        Ok(options.before)
    }

    fn with_files(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.changing(work)
    }

    fn is_pass_in_the_way(&self) -> bool {
        self.state.borrow().end.is_some() || self.files.lock.has_writer()
    }
}

impl RetainedLog for Arc<OpenLog> {
    fn segments(&self) -> Vec<SegmentInfo> {
        OpenLog::segments(self)
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        let of_open = |log: &Log| timestamps_of_open(log, offsets);
        self.if_open(of_open).unwrap_or_else(|| {
            let log = self.peek()?;
            match timestamps(offsets, |offset| log.read_raw(offset)) {
                Err(LogError::Compacted { .. }) => self.with_log(of_open),
                times => times,
            }
        })
    }

    fn seal(&self) -> Result<(), LogError> {
        self.changing(Log::seal)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        self.trim(RemovalKind::Retention, offset)
    }
}

// Keeps appends out of a log while `topics restore --replace` swaps it for another one.

/// Decides whether a log takes appends. It is open by default.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    /// Held while a group is written. Locked before the log's files.
    writing: Mutex<()>,
    state: Mutex<GateState>,
}

#[derive(Debug, Default)]
struct GateState {
    /// Why the gate is closed, if it is.
    rejection: Option<LogError>,
    paused_until: Option<Instant>,
}

impl Gate {
    /// Fails if the gate of this log is closed, or its appends are paused. Never waits for the disk.
    pub(crate) fn check(&self, log: &LogName) -> Result<(), LogError> {
        let state = self.state.lock();
        if state.paused_until.is_some_and(|end| Instant::now() < end) {
            return Err(CatalogError::TopicPaused { name: log.topic().to_owned() }.into());
        }
        state.rejection.clone().map_or(Ok(()), Err)
    }

    /// Admits a group. The caller keeps the guard until the log shows the group's records.
    pub(crate) fn enter(&self, log: &LogName) -> Result<MutexGuard<'_, ()>, LogError> {
        let writing = self.writing.lock();
        self.check(log).map(|()| writing)
    }

    /// Rejects all further groups, and waits for the one that is being written.
    pub(crate) fn close(&self, rejection: LogError) {
        self.state.lock().rejection = Some(rejection);
        drop(self.writing.lock());
    }

    pub(crate) fn open(&self) {
        self.state.lock().rejection = None;
    }

    pub(crate) fn pause(&self) {
        self.state.lock().paused_until = Some(Instant::now() + MAX_PAUSE);
    }
}

/// Keeps the stable offset at the end that a log had when it began to join, until the catalog has that join. Otherwise
/// other appends could raise the stable offset meanwhile, and the join would lower it again.
pub(crate) struct Joining {
    open_log: Arc<OpenLog>,
    pub(crate) end: Offset,
}

impl Drop for Joining {
    fn drop(&mut self) {
        self.open_log.state.send_modify(|now| {
            let ends = &mut now.limits.joining_at;
            if let Some(own) = ends.iter().position(|end| *end == self.end) {
                ends.swap_remove(own);
            }
            now.follow(self.open_log.numbers().as_ref());
        });
    }
}

/// An `OpenLog`'s part in transactions: its stable offset, whether its log is open or not, and the saving of its
/// aborts.
///
/// Invariant: a log follows the catalog only under the lock of the `OpenLog`'s state, and reads the catalog under that
/// lock. So an older catalog never replaces a newer one, and a log that is being opened misses no change.
impl LogState {
    /// Brings the log and the published stable offset up to date. Without `numbers`, the open transactions stay.
    fn follow(&mut self, numbers: Option<&Numbers>) {
        let joining_at = self.limits.joining_at.iter().min().copied();
        self.limits.open_from = numbers.map_or(self.limits.open_from, Numbers::stable_limit);
        let Some(log) = self.files.log() else {
            self.limits.hold = None;
            let limits = self.limits.open_from.into_iter().chain(joining_at);
            self.stable_offset = limits.fold(self.append_offset, Offset::min);
            return;
        };
        if let Some(numbers) = numbers.filter(|numbers| !numbers.is_unused()) {
            log.follow_catalog(numbers);
        }
        self.limits.hold = joining_at.map(|end| log.hold_stable_offset_at(end));
        self.stable_offset = log.stable_offset();
    }
}

impl OpenLog {
    /// The log's part of the catalog in memory. `None` if the catalog can't be read, or doesn't have the log.
    fn numbers(&self) -> Option<Numbers> {
        let catalog = self.directory.cached()?;
        Some(catalog.find_stored(&self.name, Some(self.id)).ok()?.numbers.clone())
    }

    /// Lets the log follow the catalog in memory, and wakes its readers. Neither opens the log nor waits for the disk.
    /// Returns false if that catalog can't be read, or doesn't have the log.
    pub(crate) fn follow_catalog(&self) -> bool {
        self.state.send_if_modified(|now| {
            let numbers = self.numbers();
            now.follow(numbers.as_ref());
            numbers.is_some()
        })
    }

    /// Prepares a join. It syncs the log, so that no power cut leaves the log shorter than where it has joined. Blocks.
    pub(crate) fn begin_join(self: &Arc<Self>) -> Result<Joining, LogError> {
        self.with_log(|log| {
            // A damaged log must not join: each join raises the next number, so an old catalog would soon look current.
            log.outcomes_damage().map_or(Ok(()), Err)?;
            let hold = log.hold_stable_offset();
            self.state.send_modify(|now| {
                now.limits.joining_at.push(hold.end);
                now.follow(None);
            });
            let joining = Joining { open_log: Arc::clone(self), end: hold.end };
            drop(hold);
            log.sync().inspect_err(|_| self.publish(log))?;
            debug_assert!(
                joining.end <= log.durable_offset(),
                "a power cut would leave the log shorter than where its transaction begins"
            );
            Ok(joining)
        })
    }

    /// Whether the log is known to have its file `outcomes`. Never blocks.
    pub(crate) fn has_saved_outcomes(&self) -> bool {
        self.state.borrow().files.log().is_some_and(Log::has_saved_outcomes)
    }

    /// Saves the file `outcomes`, unless the log has one. Blocks.
    pub(crate) fn create_outcomes(self: &Arc<Self>) {
        let save = |log: &Log| if log.has_saved_outcomes() { Ok(()) } else { self.save(log) };
        self.warn_if_unsaved(self.with_log(save));
    }

    /// Whether so many aborts wait in the catalog that they should be saved, and no save is running.
    pub(crate) fn is_save_due(&self) -> bool {
        !self.is_saving.load(Ordering::Relaxed)
            && self.numbers().is_some_and(|numbers| numbers.needs_save())
    }

    /// Moves the aborts that wait in the catalog to the file `outcomes`, if that is due. Blocks.
    pub(crate) fn save_aborts(self: &Arc<Self>) {
        if self.is_save_due() && !self.is_saving.swap(true, Ordering::Relaxed) {
            self.warn_if_unsaved(self.with_log(|log| self.save(log)));
            self.is_saving.store(false, Ordering::Relaxed);
        }
    }

    /// Saves the outcomes of a log that is about to be closed, so that its directory can be read without the catalog.
    fn save_outcomes_before_close(&self, log: &Log) {
        // A deleted log has no numbers.
        if self.numbers().is_some_and(|it| !it.is_unused() || log.deleted_to() > Offset(0)) {
            self.warn_if_unsaved(self.save(log));
        }
    }

    /// Saves the file, and only then lets the catalog forget the aborts that are in it.
    fn save(&self, log: &Log) -> Result<(), LogError> {
        // A file with an outcome that a power cut can still take from the catalog would make the log count as damaged.
        if !self.directory.served.is_durable() {
            return Ok(());
        }
        let saved = log.save_outcomes(self.aborts_kept_from())?;
        if !saved.is_empty() {
            // If this change fails, the next save repeats it.
            let forget = Change::ForgetAborts(self.name.clone(), self.id, saved);
            drop(self.directory.served.submit(vec![forget]));
        }
        Ok(())
    }

    /// A failed save loses nothing, and the next join, abort or close tries again. Only the first failure in a row is
    /// logged.
    fn warn_if_unsaved(&self, saved: Result<(), LogError>) {
        let had_failed = self.has_failed_to_save.swap(saved.is_err(), Ordering::Relaxed);
        match saved {
            Ok(()) | Err(LogError::Closed | LogError::Catalog(_)) => {}
            Err(_) if had_failed => {}
            Err(error) => tracing::warn!(
                log = self.label(),
                %error,
                "the outcomes of the log's transactions couldn't be saved, so the catalog keeps them"
            ),
        }
    }
}
