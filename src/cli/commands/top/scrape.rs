//! Makes a sample from a server's metrics.

use std::collections::HashMap;

use serde::Deserialize;

use super::latency::{Bucket, Buckets};
use super::logs::{LogState, topic_of};
use super::sample::{Counters, Disk, Health, RegistrySize, Sample, ServerMetrics};
use crate::log::LogName;

const COUNTERS: [&str; 4] = [
    "proglog_append_records_total",
    "proglog_append_bytes_total",
    "proglog_read_records_total",
    "proglog_read_bytes_total",
];

const REJECTS_APPENDS: &str = "appends are rejected; the server's log and /readyz say why";

/// The values of a server's metrics, by series: the name with its labels, as the server writes it.
#[derive(Debug)]
pub(super) struct MetricValues<'a>(HashMap<&'a str, f64>);

/// The server's description of its log: a consistent snapshot, taken at a different time than the metrics.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct LogDescription {
    lowest_offset: u64,
    next_offset: u64,
    committed_offset: u64,
    segments: u64,
    bytes: u64,
    refusal: Option<Refusal>,
}

#[derive(Clone, Debug, Deserialize)]
struct Refusal {
    detail: String,
}

impl MetricValues<'_> {
    /// Parses metrics. Lines that are no series are skipped.
    pub(super) fn parse(text: &str) -> MetricValues<'_> {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let series = |line| {
            let (name, value) = str::rsplit_once(line, ' ')?;
            Some((name, value.parse().ok()?))
        };
        MetricValues(lines.filter_map(series).collect())
    }

    /// Puts the series of a named log in the place of the default log's.
    pub(super) fn of_log(mut self, log: &LogName) -> Self {
        if !log.is_default() {
            let label = format!("{{log=\"{log}\"}}");
            let own = self
                .0
                .iter()
                .filter_map(|(series, value)| Some((series.strip_suffix(&label)?, *value)));
            let own: Vec<_> = own.collect();
            // Remove the default log's series, so that there is no sample if the named log has none.
            self.0.remove("proglog_next_offset");
            self.0.extend(own);
        }
        self
    }

    /// Puts the server's totals in the place of the default log's counters.
    pub(super) fn of_all_logs(mut self) -> Self {
        for series in COUNTERS {
            if let Some(total) = self.value(&series.replacen("proglog", "proglog_server", 1)) {
                self.0.insert(series, total);
            }
        }
        self
    }

    /// The logs that have series of their own, and whether these are all.
    pub(super) fn logs(&self) -> (Vec<LogState>, bool) {
        let state = |name: &str, label: &str| {
            let count = |series: &str| self.count(&format!("proglog_{series}{label}")).unwrap_or(0);
            LogState {
                name: name.to_owned(),
                append_offset: count("next_offset"),
                segments: count("segments"),
                bytes: count("store_bytes"),
                problem: (count("writable") == 0).then(|| REJECTS_APPENDS.to_owned()),
            }
        };
        let named = self.of_named("proglog_writable");
        let mut logs =
            Vec::from_iter(named.map(|(log, _)| state(log, &format!("{{log=\"{log}\"}}"))));
        let are_all = logs.len() as u64 >= self.count("proglog_logs").unwrap_or(0);
        logs.push(state(LogName::default().as_str(), ""));
        (logs, are_all)
    }

    /// The counters for `append` or `read` of a topic, if each of its `n_logs` has series.
    pub(super) fn of_topic(&self, what: &str, topic: &LogName, n_logs: usize) -> Option<Counters> {
        if topic.is_default() {
            return self.counted(what);
        }
        let sum = |unit: &str| {
            let series = format!("proglog_{what}_{unit}_total");
            let own = self.of_named(&series).filter(|(log, _)| topic_of(log) == topic.as_str());
            let values = Vec::from_iter(own.map(|(_, value)| value as u64));
            (values.len() == n_logs).then(|| values.iter().sum::<u64>())
        };
        Some(Counters { records: sum("records")?, bytes: sum("bytes") })
    }

    /// The values of a series by the names of their logs.
    fn of_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.iter().filter_map(move |(series, value)| {
            let log = series.strip_prefix(name)?.strip_prefix("{log=\"")?.strip_suffix("\"}")?;
            Some((log, *value))
        })
    }

    pub(super) fn is_of_proglog(&self) -> bool {
        self.0.keys().any(|series| series.starts_with("proglog_build_info"))
    }

    /// `None` if these aren't a log's metrics.
    pub(super) fn sample(&self, about: Option<LogDescription>) -> Option<Sample> {
        let health = self.health(about.as_ref())?;
        let lowest = self.count("proglog_lowest_offset")?;
        let n_segments = self.count("proglog_segments")?;
        let sample = Sample {
            offsets: Some((lowest, self.count("proglog_next_offset")?)),
            appended: Some(self.counted("append")?),
            disk: self.disk(),
            server: Some(ServerMetrics {
                read: Some(self.counted("read")?),
                append_latency: self.buckets("proglog_append_duration_seconds"),
                fsync_latency: self.buckets("proglog_fsync_duration_seconds"),
                read_latency: self.buckets("proglog_read_duration_seconds"),
                http_connections: self.count("proglog_connections{protocol=\"http\"}")?,
                grpc_connections: self.count("proglog_connections{protocol=\"grpc\"}")?,
                registry: self.registry(),
                started_s: self.value("process_start_time_seconds"),
            }),
            ..Sample::new(health, n_segments, self.count("proglog_store_bytes")?)
        };

        let Some(about) = about else { return Some(sample) };
        Some(Sample {
            offsets: Some((about.lowest_offset, about.next_offset)),
            committed: Some(about.committed_offset),
            n_segments: about.segments,
            bytes: about.bytes,
            ..sample
        })
    }

    fn health(&self, about: Option<&LogDescription>) -> Option<Health> {
        let is_writable = self.value("proglog_writable")? > 0.0;
        let why = about.and_then(|about| about.refusal.as_ref()).map(|why| why.detail.clone());
        let untold = || REJECTS_APPENDS.to_owned();
        Some(Health::of_server((!is_writable).then(|| why.unwrap_or_else(untold))))
    }

    fn registry(&self) -> Option<RegistrySize> {
        Some(RegistrySize {
            subjects: self.count("proglog_registry_subjects")?,
            versions: self.count("proglog_registry_versions")?,
        })
    }

    fn disk(&self) -> Option<Disk> {
        Some(Disk {
            used_ratio: self.value("proglog_disk_used_ratio")?,
            free_bytes: self.count("proglog_disk_free_bytes")?,
            high_ratio: self.value("proglog_disk_high_ratio"),
        })
    }

    fn counted(&self, what: &str) -> Option<Counters> {
        Some(Counters {
            records: self.count(&format!("proglog_{what}_records_total"))?,
            bytes: self.count(&format!("proglog_{what}_bytes_total")),
        })
    }

    fn value(&self, series: &str) -> Option<f64> {
        self.0.get(series).copied()
    }

    fn count(&self, series: &str) -> Option<u64> {
        self.value(series).map(|value| value as u64)
    }

    /// The buckets of a histogram without labels.
    fn buckets(&self, name: &str) -> Buckets {
        let bucket = |(series, count): (&&str, &f64)| {
            let label = series.strip_prefix(name)?.strip_prefix("_bucket{le=\"")?;
            let bound = label.strip_suffix("\"}")?;
            // `+Inf` can be parsed, too.
            Some(Bucket { upper_s: bound.parse().ok()?, count: *count as u64 })
        };
        Buckets::new(self.0.iter().filter_map(bucket).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::telemetry::{Appends, DiskFigures, ExpositionFormat, LogFigures, Metrics};

    fn metrics() -> Metrics {
        let metrics = Metrics::new();
        let figures = LogFigures { lowest_offset: 2, next_offset: 9, ..LogFigures::default() };
        metrics.watch_log(move || Some(figures));
        metrics.watch_disk(|| {
            Some(DiskFigures {
                free_bytes: 1 << 30,
                size_bytes: 4 << 30,
                used_ratio: 0.5,
                high_ratio: Some(0.9),
            })
        });
        metrics
    }

    fn sample(metrics: &Metrics, about: Option<LogDescription>) -> Sample {
        let text = metrics.render(ExpositionFormat::Classic);
        MetricValues::parse(&text).sample(about).expect("a sample")
    }

    #[test]
    fn what_a_server_renders_is_understood() {
        let metrics = metrics();
        let before = sample(&metrics, None);
        assert_eq!((before.offsets, before.committed), (Some((2, 9)), None));
        assert_eq!(before.disk.expect("a disk").high_ratio, Some(0.9));
        let mut appends = Appends::default();
        appends.note(3, 30, 200_000);
        metrics.log.appended(&appends);
        metrics.log.read(1, 10, Duration::from_micros(70));
        let after = sample(&metrics, None);
        assert_eq!(after.appended, Some(Counters { records: 3, bytes: Some(30) }));
        let before = before.server.expect("metrics");
        let after = after.server.expect("metrics");
        assert_eq!(after.read, Some(Counters { records: 1, bytes: Some(10) }));
        let latency = after.append_latency.quantiles_since(&before.append_latency);
        let p50_s = latency.expect("one append").p50_s;
        assert!(p50_s > 0.000_1 && p50_s <= 0.000_25, "{p50_s}");
        assert_eq!(after.fsync_latency.quantiles_since(&before.fsync_latency), None);
    }

    #[test]
    fn the_reason_for_a_rejection_needs_permission() {
        let text = r#"{"lowest_offset": 1, "next_offset": 10, "committed_offset": 10, "segments": 4,
            "bytes": 77, "refusal": {"detail": "it is full"}}"#;
        let about: LogDescription = serde_json::from_str(text).expect("JSON");
        let told = sample(&metrics(), Some(about));
        assert_eq!((told.health.word, told.health.is_good), ("read_only", false));
        assert_eq!(told.health.detail.as_deref(), Some("it is full"));
        assert_eq!((told.offsets, told.committed, told.bytes), (Some((1, 10)), Some(10), 77));
        let untold = sample(&metrics(), None).health;
        assert!(untold.detail.is_some_and(|detail| detail.contains("/readyz")));
    }

    #[test]
    fn metrics_of_something_else_are_no_sample() {
        for text in ["", "up 1", "<html>\n</html>", "proglog_next_offset x\n"] {
            let scraped = MetricValues::parse(text);
            assert!(scraped.sample(None).is_none() && !scraped.is_of_proglog(), "{text}");
        }
        let text = Metrics::new().render(ExpositionFormat::Classic);
        let without_log = MetricValues::parse(&text);
        assert!(without_log.sample(None).is_none() && without_log.is_of_proglog(), "{text}");
    }
}
