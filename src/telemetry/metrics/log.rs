//! The metrics of a log: appends, syncs, reads, recovery.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry};

use super::collectors;
use crate::locks::Mutex;

/// The counters and histograms of one log.
#[derive(Clone, Debug)]
pub struct LogMetrics {
    pub(super) own: Traffic,
    /// Shared by all logs, like the histograms. The series of single logs don't add up to these counters, since their
    /// number is limited.
    server: Traffic,
    append_duration: Histogram,
    fsync_duration: Histogram,
    batch_records: Histogram,
    read_duration: Histogram,
    recovery_duration: Gauge<f64, std::sync::atomic::AtomicU64>,
    recovery_cut_bytes: Gauge,
    recovery_rebuilt_indexes: Gauge,
    pub(super) corrupt_records: Counter,
    /// `None` unless the log is compressed or compacted.
    pub(super) packing: Arc<Mutex<Option<PackFigures>>>,
}

/// What was appended and read, in one log or in all.
#[derive(Clone, Debug, Default)]
pub(super) struct Traffic {
    pub(super) append_records: Counter,
    pub(super) append_bytes: Counter,
    pub(super) read_records: Counter,
    pub(super) read_bytes: Counter,
}

impl Traffic {
    fn register(registry: &mut Registry) -> Traffic {
        let mut counter = |name: &str, what: &str| {
            let help = format!("{what}, in all logs together");
            registered(registry, &format!("proglog_server_{name}"), &help, Counter::default())
        };
        Traffic {
            append_records: counter("append_records", "Records acknowledged"),
            append_bytes: counter("append_bytes", "Bytes of acknowledged records"),
            read_records: counter("read_records", "Records read"),
            read_bytes: counter("read_bytes", "Bytes of records read"),
        }
    }
}

/// What the packer has last seen of a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackFigures {
    pub(crate) dirty_bytes: u64,
    pub(crate) backlog_bytes: u64,
    pub(crate) saved_bytes: u64,
    pub(crate) last_pass_us: Option<u64>,
    pub(crate) n_failures: u64,
}

/// The statistics of batches that are acknowledged together.
#[derive(Debug, Default)]
pub struct Appends {
    n_records: u64,
    n_bytes: u64,
    took: Vec<Duration>,
}

impl Appends {
    /// Adds one batch, and the time that its append took.
    pub fn note(&mut self, n_records: u64, n_bytes: u64, took_ns: u64) {
        self.n_records += n_records;
        self.n_bytes += n_bytes;
        self.took.push(Duration::from_nanos(took_ns));
    }
}

impl LogMetrics {
    pub(crate) fn set_packing(&self, figures: Option<PackFigures>) {
        *self.packing.lock() = figures;
    }

    /// Updates this figure at once, since the packer may be busy with a long pass.
    pub(crate) fn set_backlog_bytes(&self, n_bytes: u64) {
        if let Some(figures) = &mut *self.packing.lock() {
            figures.backlog_bytes = n_bytes;
        }
    }

    pub(super) fn register(registry: &mut Registry) -> LogMetrics {
        let mut durations =
            |name: &str, help: &str| registered(registry, name, help, collectors::histogram());
        LogMetrics {
            append_duration: durations(
                "proglog_append_duration_seconds",
                "Time from submitting a batch until it is acknowledged: queueing, write and fsync",
            ),
            fsync_duration: durations(
                "proglog_fsync_duration_seconds",
                "Fsync latency of store files",
            ),
            read_duration: durations(
                "proglog_read_duration_seconds",
                "Time to read a record or a chunk of records, including the wait for a thread",
            ),
            batch_records: registered(
                registry,
                "proglog_batch_records",
                "Records in each group commit, which writes all waiting appends together",
                Histogram::new(exponential_buckets(1.0, 4.0, 9)),
            ),
            server: Traffic::register(registry),
            recovery_duration: registered(
                registry,
                "proglog_recovery_duration_seconds",
                "Duration of recovery when the log was opened",
                Gauge::default(),
            ),
            recovery_cut_bytes: registered(
                registry,
                "proglog_recovery_cut_bytes",
                "Bytes of incomplete writes that recovery removed; none was acknowledged as durable",
                Gauge::default(),
            ),
            recovery_rebuilt_indexes: registered(
                registry,
                "proglog_recovery_rebuilt_indexes",
                "Indexes that were rebuilt when the log was opened; above 0 after a crash",
                Gauge::default(),
            ),
            own: Traffic::default(),
            packing: Arc::default(),
            corrupt_records: Counter::default(),
        }
    }

    /// The metrics of a named log: counters of its own, and the histograms of all logs.
    pub(crate) fn for_named_log(&self) -> LogMetrics {
        LogMetrics {
            own: Traffic::default(),
            packing: Arc::default(),
            corrupt_records: Counter::default(),
            ..self.clone()
        }
    }

    /// Counts batches that are acknowledged together.
    pub fn appended(&self, appends: &Appends) {
        self.own.append_records.inc_by(appends.n_records);
        self.server.append_records.inc_by(appends.n_records);
        self.server.append_bytes.inc_by(appends.n_bytes);
        self.own.append_bytes.inc_by(appends.n_bytes);
        for took in &appends.took {
            self.append_duration.observe(took.as_secs_f64());
        }
    }

    /// Records the number of records in a group commit.
    pub fn committed(&self, n_records: u64) {
        self.batch_records.observe(n_records as f64);
    }

    /// Records the time of a sync.
    pub fn synced(&self, took: Duration) {
        self.fsync_duration.observe(took.as_secs_f64());
    }

    /// Counts one read, its records and its bytes.
    pub fn read(&self, n_records: u64, n_bytes: u64, took: Duration) {
        self.own.read_records.inc_by(n_records);
        self.own.read_bytes.inc_by(n_bytes);
        self.server.read_records.inc_by(n_records);
        self.server.read_bytes.inc_by(n_bytes);
        self.read_duration.observe(took.as_secs_f64());
    }

    /// Counts damaged places or records.
    pub fn corrupt(&self, n_places: u64) {
        self.corrupt_records.inc_by(n_places);
    }

    /// Records what recovery did when the log was opened.
    pub fn recovered(&self, took: Duration, cut_bytes: u64, n_rebuilt_indexes: u64) {
        self.recovery_duration.set(took.as_secs_f64());
        self.recovery_cut_bytes.set(i64::try_from(cut_bytes).unwrap_or(i64::MAX));
        self.recovery_rebuilt_indexes.set(i64::try_from(n_rebuilt_indexes).unwrap_or(i64::MAX));
    }
}

pub(super) fn registered<M: Metric + Clone>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    metric: M,
) -> M {
    registry.register(name, help, metric.clone());
    metric
}
