//! The metrics of a log: an observer counts what the log does by itself, a [`Meter`] the calls of async code.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Chunk, ProgressNote, Record, ServiceError};
use crate::error::StableCode;
use crate::log::{Commit, Observer, ObserverHandle, Recovery, RecoveryProgress};
use crate::telemetry::{Appends, LogMetrics, Metrics};

/// Creates an observer for [`LogConfig::observer`](crate::log::LogConfig::observer). It counts what a log does by
/// itself, such as syncs, and keeps `progress` up to date while the log is recovered.
/// A `Meter` counts appends and reads.
#[must_use]
pub fn observer(metrics: &Arc<Metrics>, progress: ProgressNote) -> ObserverHandle {
    ObserverHandle::new(Arc::new(MetricsObserver {
        log: metrics.log.clone(),
        progress: Some(progress),
    }))
}

struct MetricsObserver {
    log: LogMetrics,
    /// `None` for a named log, whose recovery is no part of the server's start.
    progress: Option<ProgressNote>,
}

impl Observer for MetricsObserver {
    fn recovering(&self, progress: &RecoveryProgress) {
        self.progress.iter().for_each(|note| note.set(*progress));
    }

    fn opened(&self, recovery: &Recovery, took: Duration) {
        let log = &self.log;
        let cut_bytes = recovery.torn_tails.iter().map(|tail| tail.bytes).sum();
        if self.progress.is_some() {
            log.recovered(took, cut_bytes, recovery.rebuilt_indexes.len() as u64);
        }
        log.corrupt(recovery.damage.len() as u64 + recovery.damage_untold);
    }

    fn committed(&self, commit: &Commit) {
        self.log.committed(commit.n_records);
        if let Some(took) = commit.sync {
            self.log.synced(took);
        }
    }

    fn synced(&self, took: Duration) {
        self.log.synced(took);
    }
}

/// Counts and times appends and reads. The default meter does neither, and never reads a clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter(Option<Arc<LogMetrics>>);

/// An acknowledged batch, as it is counted.
pub(crate) struct AppendStats {
    pub(crate) n_records: u64,
    /// Bytes of values, keys and headers.
    pub(crate) content_bytes: u64,
    pub(crate) started: Option<Instant>,
}

impl Meter {
    pub(crate) fn new(metrics: Option<&Arc<Metrics>>) -> Meter {
        Meter(metrics.map(|metrics| Arc::new(metrics.log.clone())))
    }

    /// A meter for another log of the same server.
    pub(crate) fn for_named_log(&self) -> Meter {
        Meter(self.0.as_ref().map(|metrics| Arc::new(metrics.for_named_log())))
    }

    /// The observer of a named log.
    pub(crate) fn observer(&self) -> Option<ObserverHandle> {
        let log = LogMetrics::clone(self.0.as_ref()?);
        Some(ObserverHandle::new(Arc::new(MetricsObserver { log, progress: None })))
    }

    pub(crate) fn metrics(&self) -> Option<&Arc<LogMetrics>> {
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
        metrics.appended(&appends);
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
                metrics.corrupt(n_damaged);
            }
            Err(error) => self.count_damage(error),
        }
    }

    pub(crate) fn count_read(&self, started: Option<Instant>, n_records: u64, n_bytes: u64) {
        if let (Some(metrics), Some(started)) = (self.metrics(), started) {
            metrics.read(n_records, n_bytes, started.elapsed());
        }
    }

    fn count_damage(&self, error: &ServiceError) {
        if let (Some(metrics), StableCode::Corrupt) = (self.metrics(), &error.code) {
            metrics.corrupt(1);
        }
    }
}

#[cfg(test)]
mod tests;
