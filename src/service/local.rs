//! The log of this machine, for async callers.
//!
//! Appends go through a bounded queue to the storage thread. It passes all waiting batches to the log as one group
//! commit, so concurrent requests share one write and one sync, and no worker of the runtime blocks in `fdatasync`.
//!
//! Reads run by `spawn_blocking`. Most records are in the page cache, and reading one takes less time than the handoff
//! to another thread. But a read that waits for the disk blocks its thread, and on a runtime with few workers a few
//! such reads would stall all other requests. `block_in_place` is no way out: it moves the worker's whole queue at each
//! call, and panics on a single-threaded runtime.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{io, mem, panic};

use tokio::task;

use super::disk::monitor::DiskMonitor;
use super::log_state::StatePublisher;
use super::meter::Meter;
use super::periodic::PeriodicThread;
use super::queue::{Queue, QueueLimits};
use super::retention::enforcer::{RetentionEnforcer, TICK};
use super::writer::Acknowledger;
use super::{
    Batch, Chunk, CommitLog, DiskWatch, LogDetails, LogInfo, PendingAppend, Record, Retention,
    ScanLimits, ServiceError, chunk, writer,
};
use crate::log::{Append, DEFAULT_MAX_WAITING_BYTES, Log, LogError, Offset};
use crate::telemetry::Metrics;

/// The limits of the appends that wait for the storage thread of a [`LocalLog`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalLogConfig {
    /// Bytes of batches that may wait. Default 8 MiB, at most 4 GiB. A larger batch waits until it is alone.
    pub max_waiting_bytes: u64,
    /// The number of batches that may wait. Default 4,096, at least 1.
    pub max_waiting_batches: usize,
    /// The size at which a group takes no further batch. Default 1 MiB.
    pub max_group_bytes: u64,
    /// The enqueue timeout: how long an append waits for queue capacity before it fails with [`ServiceError::Busy`].
    /// Default 5 s.
    pub room_wait: Duration,
}

impl Default for LocalLogConfig {
    fn default() -> Self {
        LocalLogConfig {
            max_waiting_bytes: DEFAULT_MAX_WAITING_BYTES,
            max_waiting_batches: 4096,
            max_group_bytes: 1 << 20,
            room_wait: Duration::from_secs(5),
        }
    }
}

/// A [`Log`] and its storage thread. Dropping it closes the log, but ignores errors; [`close`](LocalLog::close)
/// returns them.
#[derive(Debug)]
pub struct LocalLog {
    log: Arc<Log>,
    queue: Queue,
    publisher: Arc<StatePublisher>,
    meter: Meter,
    /// The storage thread, until [`close`](LocalLog::close) takes it. The mutex is a plain one, since nothing awaits
    /// while it is locked.
    storage: Mutex<Option<JoinHandle<Result<(), LogError>>>>,
    /// The threads of the disk monitor and of retention, until `close` takes them. This field is the last one, so that
    /// they are dropped after the queue.
    background: Mutex<Vec<PeriodicThread>>,
}

impl LocalLog {
    /// Takes an open log and starts its storage thread.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn start(log: Log, config: &LocalLogConfig) -> io::Result<LocalLog> {
        LocalLog::start_with(log, config, Meter::default())
    }

    /// Like [`start`](LocalLog::start), with metrics of appends and reads. To count also what the log does by itself,
    /// such as syncs, open it with an [`observer`](super::observer).
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn start_metered(
        log: Log,
        config: &LocalLogConfig,
        metrics: &Arc<Metrics>,
    ) -> io::Result<LocalLog> {
        let local = LocalLog::start_with(log, config, Meter::new(Some(Arc::clone(metrics))))?;
        let state = local.publisher.subscribe();
        local.meter.watch(&local.log, move || state.borrow().accepts_appends());
        Ok(local)
    }

    fn start_with(log: Log, config: &LocalLogConfig, meter: Meter) -> io::Result<LocalLog> {
        let log = Arc::new(log);
        let (queue, waiting) = Queue::new(QueueLimits {
            max_waiting_bytes: u32::try_from(config.max_waiting_bytes).unwrap_or(u32::MAX),
            max_waiting_batches: config.max_waiting_batches.max(1),
            enqueue_timeout: config.room_wait,
            append_timeout: None,
        });
        let publisher = Arc::new(StatePublisher::new(Arc::clone(&log)));
        let (storage_log, storage_publisher) = (Arc::clone(&log), Arc::clone(&publisher));
        let (max_group_bytes, acknowledger) =
            (config.max_group_bytes, Acknowledger::start(meter.clone()));
        let storage = writer::spawn_storage(move || {
            let publish = || storage_publisher.publish();
            let write = |group: &[Append<'_>]| storage_log.append_group(group);
            writer::run(waiting, max_group_bytes, &acknowledger, write, publish);
            let closed = storage_log.close();
            if let Err(error) = &closed {
                tracing::error!(%error, "closing the log failed");
            }
            closed
        })?;
        let (storage, background) = (Mutex::new(Some(storage)), Mutex::default());
        Ok(LocalLog { log, queue, publisher, meter, storage, background })
    }

    /// Monitors the disk from now on. Appends are rejected while it is nearly full. After an append met a full disk,
    /// appends resume as soon as there is free space.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        let mut monitor = DiskMonitor::new(watch);
        // The first check is made here, so that it comes before the first request.
        monitor.check(&self.publisher);
        let (pause, publisher) = (monitor.pause(), Arc::clone(&self.publisher));
        let work = move || monitor.check(&publisher);
        self.add_background(PeriodicThread::start("proglog-disk", pause, work)?);
        Ok(())
    }

    /// Removes old segments from now on, as `retention` demands.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        let mut enforcer = RetentionEnforcer::new(retention, Arc::clone(&self.log));
        let work = move || enforcer.tick();
        self.add_background(PeriodicThread::start("proglog-retain", TICK, work)?);
        Ok(())
    }

    fn add_background(&self, thread: PeriodicThread) {
        self.background.lock().unwrap_or_else(PoisonError::into_inner).push(thread);
    }

    /// Rejects further appends, finishes those that wait, then syncs and closes the log. A second call returns at once.
    ///
    /// # Errors
    /// The error of closing the log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.queue.close();
        self.publisher.close();
        let storage = self.storage.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(storage) = storage else { return Ok(()) };
        let background =
            mem::take(&mut *self.background.lock().unwrap_or_else(PoisonError::into_inner));
        let join = move || {
            let closed = storage.join();
            // Dropping a thread waits for its work, but a closed log soon ends a removal of segments.
            drop(background);
            closed
        };
        match task::spawn_blocking(join).await {
            Ok(Ok(closed)) => closed.map_err(ServiceError::from),
            // Not reached in practice: a panic of the storage thread ends the process.
            Ok(Err(panic)) => panic::resume_unwind(panic),
            Err(error) => Err(ServiceError::Internal { message: error.to_string() }),
        }
    }

    /// Runs work that may wait for the disk on one of the runtime's blocking threads.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let log = Arc::clone(&self.log);
        match task::spawn_blocking(move || work(&log)).await {
            Ok(done) => done.map_err(ServiceError::from),
            Err(error) => Err(ServiceError::Internal { message: error.to_string() }),
        }
    }
}

impl CommitLog for LocalLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        match self.publisher.hold() {
            Some(refusal) => Err(refusal),
            None => self.queue.push(batch, self.meter.start()).await,
        }
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        let started = self.meter.start();
        let read = self.blocking(move |log| log.read(offset)).await.map(Record::from);
        self.meter.read(started, &read);
        read
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        let started = self.meter.start();
        let chunk = self.blocking(move |log| chunk::read(log.scan(from)?, &limits)).await;
        self.meter.scanned(started, &chunk);
        chunk
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        let mut state = self.publisher.subscribe();
        let reached = state.wait_for(|now| now.next > offset || !now.is_open()).await;
        match reached {
            Ok(now) if now.next > offset => Ok(()),
            Ok(_) | Err(_) => Err(ServiceError::Closed),
        }
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        self.blocking(move |log| log.offset_at_time(timestamp_us)).await
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        self.blocking(move |log| log.truncate_before(offset)).await
    }

    async fn refused(&self) -> ServiceError {
        let mut state = self.publisher.subscribe();
        let refused = state.wait_for(|now| !now.accepts_appends()).await;
        refused.ok().and_then(|now| now.refusal()).unwrap_or(ServiceError::Closed)
    }

    async fn ready(&self) {
        let mut state = self.publisher.subscribe();
        // This fails only if the publisher is dropped, which `self` keeps.
        let _ = state.wait_for(|now| now.accepts_appends()).await;
    }

    fn info(&self) -> LogInfo {
        let now = self.publisher.now();
        let config = self.log.config();
        LogInfo {
            lowest: self.log.lowest_offset(),
            next: self.log.next_offset(),
            committed: self.log.committed_offset().min(self.log.durable_offset()),
            durability: config.sync.durability(),
            max_record_bytes: config.max_record_bytes,
            refusal: now.refusal(),
            disk: now.disk,
        }
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        self.blocking(details).await
    }
}

fn details(log: &Log) -> Result<LogDetails, LogError> {
    let (recovery, segments) = (log.recovery(), log.segments());
    Ok(LogDetails {
        ends: log.ends()?,
        n_segments: segments.len() as u64,
        size_bytes: segments.iter().map(|segment| segment.store_bytes + segment.index_bytes).sum(),
        n_damaged: recovery.damage.len() as u64 + recovery.damage_untold,
    })
}

#[cfg(test)]
mod tests;
