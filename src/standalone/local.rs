//! One log of a standalone server, for async callers.
//!
//! Appends wait, within a budget, for a storage thread (`pool`). That passes all waiting batches of a log to it as one
//! group commit (`group`), so concurrent requests share one write and one sync, and no worker of the runtime blocks in
//! `fdatasync`. `open_log` has the state of one log, and `storage` and `directory` have what all logs of a server
//! share: the threads and the catalog.

pub(crate) mod directory;
mod disk_monitor;
mod group;
pub(crate) mod open_log;
mod pool;
mod served_catalog;
pub(crate) mod storage;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use self::disk_monitor::DiskMonitor;
use self::open_log::OpenLog;
use self::pool::Job;
use self::storage::Storage;
use crate::log::{Log, LogError, Offset};
use crate::service::{
    Append, DiskCheck, DiskWatch, Evicted, LogCopy, LogDetails, LogInfo, LogWork, Meter,
    PendingAppend, Reply, ServedLog, ServiceError,
};

/// One log of a standalone server.
#[derive(Debug)]
pub(super) struct LocalLog {
    pub(super) open_log: Arc<OpenLog>,
    pub(super) storage: Arc<Storage>,
}

impl LocalLog {
    /// Monitors the disk of this default log from now on, for all logs.
    pub(super) fn watch_disk(&self, watch: DiskWatch) -> io::Result<()> {
        let pause = watch.pause;
        let open_log = Arc::clone(&self.open_log);
        let dir = open_log.if_open(|log| log.path().to_owned()).unwrap_or_default();
        let check = DiskCheck::new(watch, dir, self.storage.temporary.clone());
        let mut monitor = DiskMonitor::new(check, self.storage.disk.clone());
        // The first check is made here, so that it comes before the first request.
        monitor.check(&open_log);
        self.storage.background.start("proglog-disk", pause, move || monitor.check(&open_log))
    }

    /// Waits until the log accepts appends, or else until it rejects them.
    pub(super) async fn wait_for_readiness(&self, is_ready: bool) {
        let mut state = self.open_log.subscribe();
        let mut disk = self.storage.disk.subscribe();
        while self.info().refusal.is_none() != is_ready {
            // These waits fail only if their senders are dropped, which `self` keeps.
            tokio::select! {
                _ = state.changed() => {}
                _ = disk.changed() => {}
            }
        }
    }

    fn query<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Log) -> Result<T, LogError> + Send + 'static,
    ) -> Reply<'_, T> {
        let open_log = Arc::clone(&self.open_log);
        Box::pin(self.storage.for_client(move || open_log.with_log(work)))
    }
}

impl LogCopy for LocalLog {
    fn info(&self) -> LogInfo {
        let info = self.open_log.info();
        let disk = self.storage.disk.borrow();
        // A reason that needs an operator goes first.
        LogInfo {
            refusal: info.refusal.or_else(|| disk.rejection.clone()),
            disk: disk.usage,
            ..info
        }
    }

    fn readable(&self) -> Range<Offset> {
        let info = self.open_log.info();
        info.lowest..info.next
    }

    fn append_offset(&self) -> Offset {
        self.open_log.append_offset()
    }

    fn meter(&self) -> &Meter {
        &self.open_log.meter
    }

    fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        self.open_log.evicted()
    }

    fn first_lost(&self) -> Option<Offset> {
        ServedLog::lost_start(&self.open_log).map(|lost| lost.start)
    }

    fn submit_append(&self, append: Append) -> Reply<'_, PendingAppend> {
        Box::pin(async move {
            if let Some(rejection) = &self.storage.disk.borrow().rejection {
                return Err(rejection.clone());
            }
            // The storage thread checks this, too. But a Kafka connection has to know before it submits its next batch.
            self.open_log.gate.check(&self.open_log.name)?;
            let (ticket, pending) =
                self.storage.budget.admit(append.size, self.open_log.meter.start()).await?;
            self.storage.pool.push(&self.open_log, Job { append, ticket })?;
            Ok(pending)
        })
    }

    fn truncate_before(&self, offset: Offset) -> Reply<'_, Offset> {
        let open_log = Arc::clone(&self.open_log);
        Box::pin(self.storage.for_client(move || open_log.truncate(offset)))
    }

    fn wait_for(&self, offset: Offset) -> Reply<'_, ()> {
        Box::pin(async move {
            let mut state = self.open_log.subscribe();
            match state.wait_for(|now| now.stable_offset > offset || now.end.is_some()).await {
                Ok(now) if now.stable_offset > offset => Ok(()),
                Ok(now) => Err(now.end.clone().unwrap_or(LogError::Closed).into()),
                Err(_) => Err(ServiceError::closed()),
            }
        })
    }

    fn with_log(&self, work: LogWork) -> Reply<'_, ()> {
        self.query(work)
    }

    fn blocking_with_log(
        &self,
        work: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        let _wait = self.storage.waits.begin();
        Ok(self.open_log.with_log(work)?)
    }

    fn details(&self) -> Reply<'_, LogDetails> {
        self.query(|log| Ok(LogDetails::of(log.ends()?, &log.segments(), log.recovery())))
    }

    fn outcomes(&self) -> Reply<'_, Vec<u8>> {
        let kept_from = self.open_log.aborts_kept_from();
        self.query(move |log| log.export_outcomes(kept_from))
    }
}

#[cfg(test)]
mod tests;
