//! A log of this machine, for async callers.
//!
//! Appends wait, within a budget, for a storage thread (`pool`). That passes all waiting batches of a log to it as one
//! group commit (`group`), so concurrent requests share one write and one sync, and no worker of the runtime blocks in
//! `fdatasync`. A `slot` is one log, and `storage` what all logs of a server share.

mod disk_monitor;
mod group;
mod pool;
pub(in crate::service) mod slot;
pub(in crate::service) mod storage;
mod sync_load;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use self::disk_monitor::DiskMonitor;
use self::pool::Job;
use self::slot::Slot;
use self::storage::Storage;
use crate::log::producers::{DEFAULT_DEDUP_BYTES, MAX_TABLES_BYTES, ProducerBudget};
use crate::log::{
    CommittedLog, FrameForm, Frames, Log, LogError, MissingFiles, Offset, max_segment_bytes,
};
use crate::retention::enforcer::{KeepFrom, RetentionEnforcer, TICK};
use crate::retention::size::SizeRule;
use crate::service::Evicted;
use crate::service::logs::reads::{self, LocalCopy};
use crate::service::logs::stats::figures;
use crate::service::meter::Meter;
use crate::service::{
    Append, Batch, Chunk, CommitLog, DiskCheck, DiskWatch, LocalLogConfig, LogDetails, LogInfo,
    PendingAppend, Producer, Record, Records, Retention, ScanLimits, ServedLog, ServiceError,
};
use crate::telemetry::Metrics;

/// A [`Log`] and its storage thread. Dropping it closes the log, but ignores errors; [`close`](LocalLog::close)
/// returns them.
#[derive(Debug)]
pub struct LocalLog {
    pub(in crate::service) slot: Arc<Slot>,
    pub(in crate::service) storage: Arc<Storage>,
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
    /// such as syncs, open it with an [`observer`](crate::service::observer).
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn start_metered(
        log: Log,
        config: &LocalLogConfig,
        metrics: &Arc<Metrics>,
    ) -> io::Result<LocalLog> {
        let local = LocalLog::start_with(log, config, Meter::new(Some(metrics)))?;
        let slot = Arc::downgrade(&local.slot);
        let disk = local.storage.disk.subscribe();
        metrics
            .watch_log(move || Some(figures(&slot.upgrade()?, disk.borrow().rejection.is_none())));
        Ok(local)
    }

    fn start_with(log: Log, config: &LocalLogConfig, meter: Meter) -> io::Result<LocalLog> {
        let budget = ProducerBudget::new(DEFAULT_DEDUP_BYTES, MAX_TABLES_BYTES);
        let slot = Arc::new(Slot::of_default(Arc::new(log), meter, None, &budget));
        Ok(LocalLog { slot, storage: Arc::new(Storage::start(config)?) })
    }

    /// Monitors the disk from now on. Appends are rejected while it is nearly full. After an append met a full disk,
    /// appends resume as soon as there is free space.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        let pause = watch.pause;
        let slot = Arc::clone(&self.slot);
        let dir = slot.if_open(|log| log.path().to_owned()).unwrap_or_default();
        let check = DiskCheck::new(watch, dir, self.storage.temporary.clone());
        let mut monitor = DiskMonitor::new(check, self.storage.disk.clone());
        // The first check is made here, so that it comes before the first request.
        monitor.check(&slot);
        self.storage.background.start("proglog-disk", pause, move || monitor.check(&slot))
    }

    /// Removes old records from now on, as `retention` demands.
    ///
    /// # Errors
    /// A thread can't be spawned.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        let mut enforcer = RetentionEnforcer::default();
        let slot = Arc::clone(&self.slot);
        slot.if_open(|log| log.lower_segment_bytes(max_segment_bytes(retention.max_bytes)));
        let rule = retention.max_bytes.map(SizeRule::at_most);
        self.storage.background.start("proglog-retain", TICK, move || {
            let sizes = slot.if_open(Log::segment_sizes).unwrap_or_default();
            let for_size = rule.as_ref().map_or(Offset(0), |rule| rule.keep_from(&sizes));
            let keep_from = KeepFrom { for_size, stable: slot.info().next };
            enforcer.tick(&slot, retention, keep_from);
        })
    }

    /// Rejects further appends, finishes those that wait, then syncs and closes the log. A second call returns at once.
    ///
    /// # Errors
    /// The error of closing the log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.slot.end(LogError::Closed);
        let slot = Arc::clone(&self.slot);
        self.storage.close(move || slot.close()).await
    }

    async fn with_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let slot = Arc::clone(&self.slot);
        self.storage.for_client(move || slot.with_log(work)).await
    }

    /// Waits until `check` finds something in why appends are rejected, or aren't.
    async fn watch_refusal<T>(&self, check: impl Fn(Option<ServiceError>) -> Option<T>) -> T {
        let mut state = self.slot.subscribe();
        let mut disk = self.storage.disk.subscribe();
        loop {
            if let Some(found) = check(self.info().refusal) {
                return found;
            }
            // These waits fail only if their senders are dropped, which `self` keeps.
            tokio::select! {
                _ = state.changed() => {}
                _ = disk.changed() => {}
            }
        }
    }
}

impl LocalCopy for LocalLog {
    async fn submit_append(&self, append: Append) -> Result<PendingAppend, ServiceError> {
        if let Some(rejection) = &self.storage.disk.borrow().rejection {
            return Err(rejection.clone());
        }
        // The storage thread checks this, too. But a Kafka connection has to know before it submits its next batch.
        self.slot.gate.check(&self.slot.name)?;
        let (ticket, pending) =
            self.storage.budget.admit(append.size, self.slot.meter.start()).await?;
        self.storage.pool.push(&self.slot, Job { append, ticket })?;
        Ok(pending)
    }

    fn meter(&self) -> &Meter {
        &self.slot.meter
    }

    fn readable(&self) -> Range<Offset> {
        let info = self.slot.info();
        info.lowest..info.next
    }

    fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        self.slot.evicted()
    }

    fn first_lost(&self) -> Option<Offset> {
        ServedLog::lost_start(&self.slot).map(|lost| lost.start)
    }

    async fn missing_files(&self) -> Result<MissingFiles, ServiceError> {
        self.with_log(|log| Ok(log.missing_files())).await
    }

    async fn with_records<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.with_log(move |log| work(&log.appended())).await
    }

    async fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ServiceError> {
        // A backup takes only committed records, also from a log whose owner commits them itself.
        let wanted = range.clone();
        let local = self.with_log(move |log| log.committed().readable_frames(wanted, form)).await;
        reads::frames(self, range, local).await
    }

    fn blocking_with_records(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        let _wait = self.storage.waits.begin();
        Ok(self.slot.with_log(|log| work(&log.appended()))?)
    }
}

impl CommitLog for LocalLog {
    async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), None)).await
    }

    async fn submit_as(
        &self,
        batch: Batch,
        producer: Producer,
    ) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), Some(producer))).await
    }

    async fn read(&self, offset: Offset) -> Result<Record, ServiceError> {
        reads::read(self, offset).await
    }

    async fn scan(&self, from: Offset, limits: ScanLimits) -> Result<Chunk, ServiceError> {
        reads::scan(self, from, limits).await
    }

    async fn frames(&self, range: Range<Offset>) -> Result<Frames, ServiceError> {
        self.frames_as(range, FrameForm::Expanded).await
    }

    async fn saved_producers(&self) -> Result<Vec<u8>, ServiceError> {
        self.with_log(Log::saved_producers).await
    }

    async fn outcomes(&self) -> Result<Vec<u8>, ServiceError> {
        let kept_from = self.slot.aborts_kept_from();
        self.with_log(move |log| log.export_outcomes(kept_from)).await
    }

    async fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, ServiceError> {
        reads::offset_at_time(self, timestamp_us).await
    }

    async fn wait_for(&self, offset: Offset) -> Result<(), ServiceError> {
        let mut state = self.slot.subscribe();
        match state.wait_for(|now| now.stable_offset > offset || now.end.is_some()).await {
            Ok(now) if now.stable_offset > offset => Ok(()),
            Ok(now) => Err(now.end.clone().unwrap_or(LogError::Closed).into()),
            Err(_) => Err(ServiceError::Closed),
        }
    }

    async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        let slot = Arc::clone(&self.slot);
        self.storage.for_client(move || slot.truncate(offset)).await
    }

    async fn refused(&self) -> ServiceError {
        self.watch_refusal(|refusal| refusal).await
    }

    async fn ready(&self) {
        self.watch_refusal(|refusal| refusal.is_none().then_some(())).await;
    }

    fn info(&self) -> LogInfo {
        let info = self.slot.info();
        let disk = self.storage.disk.borrow();
        // A reason that needs an operator goes first.
        LogInfo {
            refusal: info.refusal.or_else(|| disk.rejection.clone()),
            disk: disk.usage,
            ..info
        }
    }

    fn append_offset(&self) -> Offset {
        self.slot.append_offset()
    }

    async fn details(&self) -> Result<LogDetails, ServiceError> {
        let local = self
            .with_log(|log| Ok(LogDetails::of(log.ends()?, &log.segments(), log.recovery())))
            .await?;
        Ok(reads::details(self, local))
    }
}

#[cfg(test)]
mod tests;
