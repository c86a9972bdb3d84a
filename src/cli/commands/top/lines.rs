//! Prints a line for each sample, for pipes and programs.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use serde::Serialize;

use super::rates::{Flow, TopicRate};
use super::sample::{RegistrySize, Sample};
use super::sampler::SampleResult;
use super::source::WatchTarget;
use super::units;
use super::view::View;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{is_reader_gone, print_json};
use crate::cli::reporting::suggestions::Scope;
use crate::error::StableCode;
use crate::text::time::display_time;

/// How long to wait for a sample before checking whether to stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How many of the busiest topics a line of text names.
const TOPICS_IN_LINE: usize = 3;

/// Prints the current sample and the ones that follow, until `count` lines are printed or there is a reason to stop.
pub(super) fn run(
    view: &mut View,
    samples: &Receiver<SampleResult>,
    count: Option<u64>,
    stopping: &AtomicBool,
    is_json: bool,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    if !is_json {
        writeln!(out, "{}", header(view))?;
    }
    let mut n_left = count;
    loop {
        print(view, is_json, out)?;
        n_left = n_left.map(|n_left| n_left - 1);
        if n_left == Some(0) {
            return Ok(());
        }
        match next(samples, stopping)? {
            Some(taken) => view.take(taken),
            None => return Ok(()),
        }
    }
}

/// Waits for the next sample. `None` if there is a reason to stop.
fn next(
    samples: &Receiver<SampleResult>,
    stopping: &AtomicBool,
) -> Result<Option<SampleResult>, Failure> {
    loop {
        match samples.recv_timeout(CHECK_INTERVAL) {
            Ok(taken) => return Ok(Some(taken)),
            Err(RecvTimeoutError::Disconnected) => return Err(sampler_is_gone()),
            Err(RecvTimeoutError::Timeout) => {}
        }
        if stopping.load(Ordering::SeqCst) || is_reader_gone() {
            return Ok(None);
        }
    }
}

/// The failure if the thread that takes samples has panicked. The panic was printed already.
pub(super) fn sampler_is_gone() -> Failure {
    Failure::new(StableCode::Internal, "the thread that takes samples is gone")
}

fn print(view: &View, is_json: bool, out: &mut impl Write) -> io::Result<()> {
    if is_json {
        return print_json(out, &Line::of(view));
    }
    match &view.trouble {
        Some(failure) => writeln!(out, "{:24}  {}", time(view), failure.message)?,
        None => writeln!(out, "{}", row(view))?,
    }
    out.flush()
}

fn time(view: &View) -> String {
    let time = display_time(view.at_us);
    time.split_once('.').map_or(time.clone(), |(seconds, _)| format!("{seconds}Z"))
}

/// The name of a column, its width, and its value.
type Column = (&'static str, usize, String);

fn header(view: &View) -> String {
    let names = columns(view).into_iter().map(|(name, width, _)| format!("{name:>width$}"));
    Vec::from_iter(names).join("  ")
}

fn row(view: &View) -> String {
    let values = columns(view).into_iter().map(|(_, width, value)| format!("{value:>width$}"));
    Vec::from_iter(values).join("  ")
}

/// The columns for which the target has values.
fn columns(view: &View) -> Vec<Column> {
    let line = Line::of(view);
    let bytes = |bytes: Option<u64>| units::bytes(bytes.map(|bytes| bytes as f64));
    let mut columns = vec![
        ("time", 20, time(view)),
        ("state", 14, line.state.to_owned()),
        ("next", 13, units::number(line.next_offset)),
        ("segments", 8, units::number(line.segments)),
        ("size", 10, bytes(line.bytes)),
        ("append/s", 10, units::rate(line.append_records_per_s)),
    ];

    if !matches!(view.target, WatchTarget::Grpc(_)) {
        columns.push(("append B/s", 10, units::bytes(line.append_bytes_per_s)));
    }
    if matches!(view.target, WatchTarget::Http(_)) {
        columns.extend([
            ("read/s", 10, units::rate(line.read_records_per_s)),
            ("read B/s", 10, units::bytes(line.read_bytes_per_s)),
            ("append p50", 10, units::seconds(line.append_p50_seconds)),
            ("append p99", 10, units::seconds(line.append_p99_seconds)),
            ("fsync p50", 10, units::seconds(line.fsync_p50_seconds)),
            ("fsync p99", 10, units::seconds(line.fsync_p99_seconds)),
            ("clients", 7, units::number(line.connections())),
        ]);
    }
    if !matches!(view.target, WatchTarget::Grpc(_)) {
        let percent = line.disk_used_ratio.map_or_else(|| units::UNKNOWN.into(), units::percent);
        columns.push(("disk", 5, percent));
    }
    columns.extend(line.registry.map(|it| ("schemas", 7, units::number(Some(it.versions)))));
    if view.scope == Scope::Unnamed {
        columns.push(("busiest", 7, busiest(line.topics.unwrap_or_default())));
    }
    columns
}

/// The topics as one word, such as `orders:400,clicks:100`.
fn busiest(topics: &[TopicRate]) -> String {
    let word = |it: &TopicRate| format!("{}:{:.0}", it.topic, it.append_records_per_s.ceil());
    match topics {
        [] => units::UNKNOWN.to_owned(),
        _ => Vec::from_iter(topics.iter().take(TOPICS_IN_LINE).map(word)).join(","),
    }
}

/// A sample as JSON. Unknown values are `null`.
#[derive(Debug, Default, Serialize)]
struct Line<'a> {
    time: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    dir: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<&'a str>,
    state: &'a str,
    /// Why the log is in that state.
    detail: Option<&'a str>,
    /// Why there is no sample.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a Failure>,
    lowest_offset: Option<u64>,
    next_offset: Option<u64>,
    committed_offset: Option<u64>,
    segments: Option<u64>,
    bytes: Option<u64>,
    append_records_per_s: Option<f64>,
    append_bytes_per_s: Option<f64>,
    read_records_per_s: Option<f64>,
    read_bytes_per_s: Option<f64>,
    append_p50_seconds: Option<f64>,
    append_p99_seconds: Option<f64>,
    fsync_p50_seconds: Option<f64>,
    fsync_p99_seconds: Option<f64>,
    read_p50_seconds: Option<f64>,
    read_p99_seconds: Option<f64>,
    http_connections: Option<u64>,
    grpc_connections: Option<u64>,
    disk_used_ratio: Option<f64>,
    disk_high_ratio: Option<f64>,
    disk_free_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    registry: Option<RegistrySize>,
    topics: Option<&'a [TopicRate]>,
}

impl<'a> Line<'a> {
    fn of(view: &'a View) -> Line<'a> {
        let (dir, server) = match &view.target {
            WatchTarget::Directory(dir) => (Some(dir.display().to_string()), None),
            WatchTarget::Http(address) | WatchTarget::Grpc(address) => {
                (None, Some(address.as_str()))
            }
        };
        let line = Line { time: display_time(view.at_us), dir, server, ..Line::default() };
        match (&view.trouble, &view.sample) {
            (None, Some(sample)) => line.with_sample(sample).with_rates(view),
            (trouble, _) => Line { state: "unknown", error: trouble.as_ref(), ..line },
        }
    }

    fn with_sample(self, sample: &'a Sample) -> Line<'a> {
        let disk = sample.disk;
        let server = sample.server.as_ref();
        Line {
            state: sample.health.word,
            detail: sample.health.detail.as_deref(),
            lowest_offset: sample.offsets.map(|(lowest, _)| lowest),
            next_offset: sample.offsets.map(|(_, next)| next),
            committed_offset: sample.committed,
            segments: Some(sample.n_segments),
            bytes: Some(sample.bytes),
            http_connections: server.map(|server| server.http_connections),
            grpc_connections: server.map(|server| server.grpc_connections),
            registry: server.and_then(|server| server.registry),
            disk_used_ratio: disk.map(|disk| disk.used_ratio),
            disk_high_ratio: disk.and_then(|disk| disk.high_ratio),
            disk_free_bytes: disk.map(|disk| disk.free_bytes),
            ..self
        }
    }

    fn with_rates(self, view: &'a View) -> Line<'a> {
        let Some(rates) = &view.rates else { return self };
        let records = |flow: Flow| flow.records_per_s;
        Line {
            append_records_per_s: Some(records(rates.appends)),
            append_bytes_per_s: rates.appends.bytes_per_s,
            read_records_per_s: rates.reads.map(records),
            read_bytes_per_s: rates.reads.and_then(|reads| reads.bytes_per_s),
            append_p50_seconds: rates.append_latency.map(|latency| latency.p50_s),
            append_p99_seconds: rates.append_latency.map(|latency| latency.p99_s),
            fsync_p50_seconds: rates.fsync_latency.map(|latency| latency.p50_s),
            fsync_p99_seconds: rates.fsync_latency.map(|latency| latency.p99_s),
            read_p50_seconds: rates.read_latency.map(|latency| latency.p50_s),
            read_p99_seconds: rates.read_latency.map(|latency| latency.p99_s),
            topics: rates.topics.as_deref(),
            ..self
        }
    }

    fn connections(&self) -> Option<u64> {
        Some(self.http_connections? + self.grpc_connections?)
    }
}

#[cfg(test)]
mod tests {
    use super::super::view::testing::{of_directory, of_server, view_of};
    use super::*;

    fn words(text: &str) -> Vec<&str> {
        text.split("  ").map(str::trim).filter(|word| !word.is_empty()).collect()
    }

    #[test]
    fn a_row_has_a_value_below_each_name() {
        let view = view_of(of_server());
        let header = header(&view);
        let row = row(&view);
        assert_eq!(header.find("busiest"), row.replace('µ', "u").find("orders"));
        let pairs: Vec<_> = words(&header).into_iter().zip(words(&row)).skip(1).collect();
        for pair in [
            ("state", "ready"),
            ("next", "1235067"),
            ("append/s", "500"),
            ("append B/s", "1.0 MiB"),
            ("append p50", "500 µs"),
            ("fsync p99", "-"),
            ("clients", "3"),
            ("disk", "42 %"),
            ("busiest", "orders:400,clicks:100"),
        ] {
            assert!(pairs.contains(&pair), "{pair:?} isn't in {pairs:?}");
        }
    }

    #[test]
    fn a_directory_has_no_columns_that_it_cannot_fill() {
        let header = header(&view_of(of_directory()));
        assert!(header.contains("append/s") && header.contains("disk"), "{header}");
        assert!(!header.contains("p50") && !header.contains("read"), "{header}");
    }

    #[test]
    fn a_server_that_cannot_be_reached_is_a_line_as_well() {
        let mut view = view_of(of_server());
        view.take(Err(Failure::new(StableCode::Unavailable, "can't reach it")));
        let mut text = Vec::new();
        let mut json = Vec::new();
        print(&view, false, &mut text).expect("printed");
        print(&view, true, &mut json).expect("printed");
        assert!(String::from_utf8_lossy(&text).ends_with("  can't reach it\n"));
        let json: serde_json::Value = serde_json::from_slice(&json).expect("JSON");
        assert_eq!(json["state"], "unknown");
        assert_eq!(json["error"]["code"], "unavailable");
        assert!(json["next_offset"].is_null());
    }
}
