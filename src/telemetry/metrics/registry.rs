//! All metrics of one server: those that are counted as events happen, and those that are read at each scrape.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fmt, thread};

use prometheus_client::encoding::text;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, timeout_at};

use super::bucket::BucketStats;
use super::collectors::{FnCollector, LogFigures, Scrape};
use super::disk::DiskFigures;
use super::exposition::{ExpositionFormat, families, is_named};
use super::health::HealthStats;
use super::log::LogMetrics;
use super::log_set::{LogProbes, LogSetStats};
use super::process::ProcessCollector;
use super::raft::RaftFigures;
use super::requests::RequestMetrics;
use super::schema_registry::RegistryStats;
use crate::locks::Mutex;

/// How long a scrape waits for the metrics of the disk and the logs. Prometheus gives up after 10 s by default.
const DISK_TIMEOUT: Duration = Duration::from_secs(4);

/// The metrics of one server. Share it in an `Arc`.
#[derive(Debug)]
pub struct Metrics {
    /// Appends, reads, syncs and recovery.
    pub log: LogMetrics,
    /// Connections and requests.
    pub requests: RequestMetrics,
    in_memory: Arc<MetricsPart>,
    disk: Arc<MetricsPart>,
    /// The series of each log and cursor. They are apart, since reading them takes long if there are many.
    logs: Arc<MetricsPart>,
    probes: Arc<Mutex<LogProbes>>,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

impl Metrics {
    /// Creates metrics that are all zero.
    #[must_use]
    pub fn new() -> Metrics {
        let mut registry = Registry::default();
        let log = LogMetrics::register(&mut registry);
        let requests = RequestMetrics::register(&mut registry);
        register_build(&mut registry);
        let in_memory = MetricsPart::new(registry);
        let process = ProcessCollector::default();
        in_memory.watch(move |out| process.encode(out));

        let logs = MetricsPart::new(Registry::default());
        let probes = Arc::<Mutex<LogProbes>>::default();
        let watched = Arc::clone(&probes);
        let of_default = log.clone();
        logs.watch(move |out| watched.lock().encode(&of_default, out));
        let disk = MetricsPart::new(Registry::default());
        Metrics { log, requests, in_memory, disk, logs, probes }
    }

    /// Writes all metrics as text. Reads those that aren't counted, which may block on the file system.
    #[must_use]
    pub fn render(&self, format: ExpositionFormat) -> String {
        format.finish([&self.in_memory, &self.disk, &self.logs].map(|part| part.encode()).concat())
    }

    /// Writes the metrics with these names, or all if there is no name. Leaves out those that the disk holds up, and
    /// visits the disk and the logs only if a name isn't found without them. `None` if no thread can be started.
    pub(crate) async fn scrape(
        &self,
        format: ExpositionFormat,
        names: &[String],
    ) -> Option<String> {
        let deadline = Instant::now() + DISK_TIMEOUT;
        let mut rendered = self.in_memory.read().await?;
        for part in [&self.disk, &self.logs] {
            let is_found = |name: &String| families(&rendered).any(|it| is_named(it, name));
            if names.is_empty() || !names.iter().all(is_found) {
                let text = part.read_until(deadline).await;
                rendered.push_str(&text);
            }
        }
        if names.is_empty() {
            return Some(format.finish(rendered));
        }
        let named = families(&rendered).filter(|it| names.iter().any(|name| is_named(it, name)));
        Some(format.finish(named.collect()))
    }

    /// Exports a log's statistics while there are any. Call each `watch_` method once for a server.
    pub fn watch_log(&self, stats: impl Fn() -> Option<LogFigures> + Send + Sync + 'static) {
        self.probes.lock().default = Some(Box::new(stats));
    }

    /// Exports the statistics of named logs and cursors while there are any.
    pub(crate) fn watch_log_set(
        &self,
        stats: impl Fn() -> Option<LogSetStats> + Send + Sync + 'static,
    ) {
        self.probes.lock().set = Some(Box::new(stats));
    }

    /// Exports a file system's statistics while there are any.
    pub fn watch_disk(&self, stats: impl Fn() -> Option<DiskFigures> + Send + Sync + 'static) {
        self.disk.watch(move |out| stats().map_or(Ok(()), |stats| stats.encode(out)));
    }

    /// Exports the statistics of a server's bucket.
    pub(crate) fn watch_bucket(&self, stats: impl Fn() -> BucketStats + Send + Sync + 'static) {
        self.in_memory.watch(move |out| stats().encode(out));
    }

    /// Exports a node's Raft status while it belongs to a cluster.
    pub fn watch_raft(&self, stats: impl Fn() -> Option<RaftFigures> + Send + Sync + 'static) {
        self.in_memory.watch(move |out| stats().map_or(Ok(()), |stats| stats.encode(out)));
    }

    /// Exports the numbers of unauthorized and unauthenticated requests.
    pub fn watch_denials(
        &self,
        denied: impl Fn() -> u64 + Send + Sync + 'static,
        unauthenticated: impl Fn() -> u64 + Send + Sync + 'static,
    ) {
        self.in_memory.watch(move |out| {
            let help = "Requests that the ACL has denied; absent without an ACL";
            out.counter("proglog_denied", help, denied() as f64)?;
            let help =
                "Requests rejected for lack of valid credentials; absent without authentication";
            out.counter("proglog_unauthenticated", help, unauthenticated() as f64)
        });
    }

    /// Exports the expiry of the server's current certificate.
    pub fn watch_certificate(
        &self,
        expires: impl Fn() -> Option<SystemTime> + Send + Sync + 'static,
    ) {
        let help = "The earliest expiry in the server's certificate chain, in seconds since 1970; absent without TLS";
        self.watch_expiry("proglog_tls_cert_expiry_seconds", help, expires);
    }

    /// Exports the expiry of the node's current peer certificate.
    pub fn watch_peer_certificate(
        &self,
        expires: impl Fn() -> Option<SystemTime> + Send + Sync + 'static,
    ) {
        let help = "The earliest expiry in the node's certificate chain for peers, in seconds since 1970; absent \
                   without `--peer-tls-cert`";
        self.watch_expiry("proglog_peer_tls_cert_expiry_seconds", help, expires);
    }

    /// Exports how many lines of the server's log were dropped.
    pub(crate) fn watch_dropped_lines(&self, n_lines: fn() -> u64) {
        let help = "Lines of the server's log that were dropped, since standard error wasn't read fast enough";
        self.in_memory
            .watch(move |out| out.counter("proglog_dropped_log_lines", help, n_lines() as f64));
    }

    /// Exports what a server knows about its own health.
    pub(crate) fn watch_health(&self, stats: impl Fn() -> HealthStats + Send + Sync + 'static) {
        self.in_memory.watch(move |out| stats().encode(out));
    }

    /// Exports the statistics of the schema registry while there are any.
    pub(crate) fn watch_registry(
        &self,
        stats: impl Fn() -> Option<RegistryStats> + Send + Sync + 'static,
    ) {
        self.in_memory.watch(move |out| stats().map_or(Ok(()), |stats| stats.encode(out)));
    }

    fn watch_expiry(
        &self,
        name: &'static str,
        help: &'static str,
        expires: impl Fn() -> Option<SystemTime> + Send + Sync + 'static,
    ) {
        self.in_memory.watch(move |out| {
            let Some(expires) = expires() else { return Ok(()) };
            let since_epoch = expires.duration_since(UNIX_EPOCH).unwrap_or_default();
            out.gauge(name, help, since_epoch.as_secs_f64())
        });
    }
}

/// Registers the version. The revision is shown if `PROGLOG_REVISION` was set during the build.
fn register_build(registry: &mut Registry) {
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    let revision = option_env!("PROGLOG_REVISION").map(|revision| ("revision", revision));
    let labels: Vec<_> = version.into_iter().chain(revision).collect();
    let build = Family::<Vec<(&'static str, &'static str)>, Gauge>::default();
    build.get_or_create_owned(&labels).set(1);
    registry.register(
        "proglog_build_info",
        "Always 1, with the version that is running, and the label `revision` if the build had `PROGLOG_REVISION` set",
        build,
    );
}

/// An older text doesn't stand in for a part that is late.
const MAX_AGE: Duration = Duration::from_secs(120);

/// A part of a server's metrics that is read on a thread of its own, so that a scrape can do without it.
///
/// A hanging disk may block that thread for good, and all of the runtime's blocking threads, too. The metrics that
/// report this have to get out all the same.
#[derive(Debug)]
pub(super) struct MetricsPart {
    /// The mutex is a plain one, since nothing awaits while it is locked.
    registry: Mutex<Registry>,
    /// Admits one thread at a time, so that scrapes don't pile up threads that hang.
    turn: Arc<Semaphore>,
    /// The newest text, and when it was finished, even if its scrape had given up by then.
    newest: Mutex<Option<(std::time::Instant, String)>>,
}

impl MetricsPart {
    pub(super) fn new(registry: Registry) -> Arc<MetricsPart> {
        let turn = Arc::new(Semaphore::new(1));
        Arc::new(MetricsPart { registry: Mutex::new(registry), turn, newest: Mutex::default() })
    }

    /// Has `encode` write its metrics at each scrape.
    fn watch(&self, encode: impl Fn(&mut Scrape<'_>) -> fmt::Result + Send + Sync + 'static) {
        self.registry.lock().register_collector(Box::new(FnCollector(encode)));
    }

    /// Writes the metrics as OpenMetrics, without the last line `# EOF`. May block.
    pub(super) fn encode(&self) -> String {
        let mut rendered = String::new();
        // Only writing can fail, and writing to a string doesn't.
        let _ = text::encode_registry(&mut rendered, &self.registry.lock());
        rendered
    }

    /// Like [`MetricsPart::encode`], on another thread. `None` if that can't be started, or panics.
    pub(super) async fn read(self: &Arc<Self>) -> Option<String> {
        let turn = Arc::clone(&self.turn).acquire_owned().await.ok()?;
        let (sender, rendered) = oneshot::channel();
        let part = Arc::clone(self);
        let encode = move || {
            let text = part.encode();
            *part.newest.lock() = Some((std::time::Instant::now(), text.clone()));
            drop(turn);
            let _ = sender.send(text);
        };
        thread::Builder::new().name("proglog-metrics".to_owned()).spawn(encode).ok()?;
        rendered.await.ok()
    }

    /// Like [`MetricsPart::read`], but gives up at the deadline. A part that is always that slow is then one scrape
    /// old, and one that hangs is soon empty.
    pub(super) async fn read_until(self: &Arc<Self>, deadline: Instant) -> String {
        if let Ok(Some(fresh)) = timeout_at(deadline, self.read()).await {
            return fresh;
        }
        match &*self.newest.lock() {
            Some((finished, text)) if finished.elapsed() < MAX_AGE => text.clone(),
            _ => {
                tracing::warn!(
                    "a scrape lacks metrics of the disk or the logs, since reading them takes too long"
                );
                String::new()
            }
        }
    }
}

#[cfg(test)]
mod tests;
