//! The metrics of a log: an observer counts what the log does by itself, a [`Meter`] the calls of async code.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Chunk, ProgressNote, Record, ServiceError};
use crate::log::{Commit, Log, Observer, ObserverHandle, Recovery, RecoveryProgress};
use crate::telemetry::{Appends, LogFigures, Metrics};

/// Creates an observer for [`LogConfig::observer`](crate::log::LogConfig::observer). It counts what a log does by
/// itself, such as syncs, and keeps `progress` up to date while the log is recovered.
/// [`LocalLog::start_metered`](super::LocalLog::start_metered) counts appends and reads.
#[must_use]
pub fn observer(metrics: &Arc<Metrics>, progress: ProgressNote) -> ObserverHandle {
    ObserverHandle::new(Arc::new(MetricsObserver { metrics: Arc::clone(metrics), progress }))
}

struct MetricsObserver {
    metrics: Arc<Metrics>,
    progress: ProgressNote,
}

impl Observer for MetricsObserver {
    fn recovering(&self, progress: &RecoveryProgress) {
        self.progress.set(*progress);
    }

    fn opened(&self, recovery: &Recovery, took: Duration) {
        let log = &self.metrics.log;
        let cut_bytes = recovery.torn_tails.iter().map(|tail| tail.bytes).sum();
        log.recovered(took, cut_bytes, recovery.rebuilt_indexes.len() as u64);
        log.corrupt(recovery.damage.len() as u64 + recovery.damage_untold);
    }

    fn committed(&self, commit: &Commit) {
        self.metrics.log.committed(commit.n_records);
        if let Some(took) = commit.sync {
            self.metrics.log.synced(took);
        }
    }

    fn synced(&self, took: Duration) {
        self.metrics.log.synced(took);
    }
}

/// Counts and times appends and reads. The default meter does neither, and never reads a clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter(Option<Arc<Metrics>>);

/// An acknowledged batch, as it is counted.
pub(crate) struct AppendStats {
    pub(crate) n_records: u64,
    /// Bytes of values, keys and headers.
    pub(crate) content_bytes: u64,
    pub(crate) started: Option<Instant>,
}

impl Meter {
    pub(crate) fn new(metrics: Option<Arc<Metrics>>) -> Meter {
        Meter(metrics)
    }

    fn metrics(&self) -> Option<&Arc<Metrics>> {
        self.0.as_ref()
    }

    /// Starts to time a call.
    pub(crate) fn start(&self) -> Option<Instant> {
        self.0.as_ref().map(|_| Instant::now())
    }

    /// Counts batches that are acknowledged now.
    pub(crate) fn appended(&self, batches: impl Iterator<Item = AppendStats>) {
        let Some(metrics) = self.metrics() else { return };
        let now = Instant::now();
        let mut appends = Appends::default();
        for AppendStats { n_records, content_bytes, started } in batches {
            let took_ns = started.map_or(0, |started| (now - started).as_nanos() as u64);
            appends.note(n_records, content_bytes, took_ns);
        }
        metrics.log.appended(&appends);
    }

    /// Counts a read of one record, or the damage that it met.
    pub(crate) fn read(&self, started: Option<Instant>, read: &Result<Record, ServiceError>) {
        match read {
            Ok(record) => self.count_read(started, 1, record.content_bytes()),
            Err(error) => self.count_damage(error),
        }
    }

    /// Counts a read of a chunk, and the damage that it met.
    pub(crate) fn scanned(&self, started: Option<Instant>, read: &Result<Chunk, ServiceError>) {
        let Some(metrics) = self.metrics() else { return };
        match read {
            Ok(chunk) => {
                let bytes = chunk.records.iter().map(Record::content_bytes);
                self.count_read(started, chunk.records.len() as u64, bytes.sum());
                let damaged = chunk.missing.iter().filter(|missing| !missing.is_lost);
                let n_damaged = damaged.map(|gap| gap.offsets.end.since(gap.offsets.start)).sum();
                metrics.log.corrupt(n_damaged);
            }
            Err(error) => self.count_damage(error),
        }
    }

    fn count_read(&self, started: Option<Instant>, n_records: u64, n_bytes: u64) {
        if let (Some(metrics), Some(started)) = (self.metrics(), started) {
            metrics.log.read(n_records, n_bytes, started.elapsed());
        }
    }

    fn count_damage(&self, error: &ServiceError) {
        if let (Some(metrics), ServiceError::Corrupt(_)) = (self.metrics(), error) {
            metrics.log.corrupt(1);
        }
    }

    /// Exports the log's offsets and size as metrics, until the log is dropped. `is_writable` must not wait for a write
    /// in flight.
    pub(crate) fn watch(
        &self,
        log: &Arc<Log>,
        is_writable: impl Fn() -> bool + Send + Sync + 'static,
    ) {
        let Some(metrics) = self.metrics() else { return };
        let log = Arc::downgrade(log);
        metrics.watch_log(move || {
            let log = log.upgrade()?;
            let segments = log.segments();
            Some(LogFigures {
                lowest_offset: log.lowest_offset().0,
                next_offset: log.next_offset().0,
                n_segments: segments.len() as u64,
                store_bytes: segments.iter().map(|segment| segment.store_bytes).sum(),
                is_writable: is_writable(),
            })
        });
    }
}

#[cfg(test)]
mod tests;
