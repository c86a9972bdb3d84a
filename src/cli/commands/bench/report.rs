//! Prints the results of a benchmark: the log's and the floor's, from the same run.

use std::io::{self, Write};
use std::time::Duration;

use serde::{Serialize, Serializer};

use super::workload::Measurement;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{binary_bytes, counted, grouped, print_json};

/// One kind of work, done by the log and by the floor.
#[derive(Serialize)]
pub(crate) struct Comparison {
    name: &'static str,
    /// A sentence that describes the floor, the baseline with which the log is compared.
    #[serde(skip)]
    floor_is: &'static str,
    log: Measurement,
    floor: Measurement,
    ratio: f64,
}

/// Everything about one run.
#[derive(Serialize)]
pub(crate) struct BenchReport {
    pub(crate) bench: &'static str,
    pub(crate) records: u64,
    pub(crate) record_bytes: u64,
    /// The batch size, if records are appended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) batch: Option<u64>,
    pub(crate) threads: u64,
    /// The sync policy, if records are appended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fsync: Option<&'static str>,
    pub(crate) dir: String,
    pub(crate) results: Vec<Comparison>,
}

impl BenchReport {
    pub(crate) fn print(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        if context.is_json() {
            return print_json(out, self);
        }
        writeln!(out, "{}", self.title())?;
        for comparison in &self.results {
            print_head(comparison.name, out)?;
            print_row("log", &comparison.log, out)?;
            print_row("floor", &comparison.floor, out)?;
            writeln!(out, "{:<12}{:>12.2}", "ratio", comparison.ratio)?;
            writeln!(out, "The floor is {}.", comparison.floor_is)?;
        }
        out.flush()
    }

    fn title(&self) -> String {
        let appends = self.batch.zip(self.fsync);
        let appends =
            appends.map(|(batch, fsync)| format!(", batches of {}, fsync {fsync}", grouped(batch)));
        format!(
            "{}: {} of {}, {}{}; in {}",
            self.bench,
            counted(self.records, "record"),
            binary_bytes(self.record_bytes),
            counted(self.threads, "thread"),
            appends.unwrap_or_default(),
            self.dir
        )
    }
}

/// Prints an empty line, and the headings for [`print_row`].
pub(super) fn print_head(name: &str, out: &mut impl Write) -> io::Result<()> {
    writeln!(
        out,
        "\n{name:<12}{:>12}{:>10}{:>10}{:>10}{:>10}",
        "records/s", "MB/s", "p50", "p99", "p99.9"
    )
}

pub(super) fn print_row(
    name: &str,
    measured: &Measurement,
    out: &mut impl Write,
) -> io::Result<()> {
    writeln!(
        out,
        "{name:<12}{:>12}{:>10.1}{:>10}{:>10}{:>10}",
        grouped(measured.records_per_second() as u64),
        measured.megabytes_per_second(),
        short(measured.latencies.quantile(0.5)),
        short(measured.latencies.quantile(0.99)),
        short(measured.latencies.quantile(0.999)),
    )
}

/// A duration with a fitting unit, such as `1.5 µs`.
fn short(duration: Duration) -> String {
    let nanos = duration.as_nanos() as f64;
    let (number, unit) = match nanos {
        nanos if nanos < 1e3 => (nanos, "ns"),
        nanos if nanos < 1e6 => (nanos / 1e3, "µs"),
        nanos if nanos < 1e9 => (nanos / 1e6, "ms"),
        nanos => (nanos / 1e9, "s"),
    };
    let digits = if number < 10.0 && unit != "ns" { 1 } else { 0 };
    format!("{number:.digits$} {unit}")
}

impl Comparison {
    pub(crate) fn new(
        name: &'static str,
        floor_is: &'static str,
        log: Measurement,
        floor: Measurement,
    ) -> Comparison {
        Comparison { name, floor_is, ratio: log.ratio_to(&floor), log, floor }
    }
}

/// A measurement is printed as its rates and quantiles.
impl Serialize for Measurement {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let micros = |share| self.latencies.quantile(share).as_nanos() as f64 / 1e3;
        serializer.collect_map([
            ("records_per_second", self.records_per_second()),
            ("megabytes_per_second", self.megabytes_per_second()),
            ("p50_us", micros(0.5)),
            ("p99_us", micros(0.99)),
            ("p999_us", micros(0.999)),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_a_fitting_unit() {
        for (nanos, text) in [
            (7, "7 ns"),
            (1500, "1.5 µs"),
            (180_000, "180 µs"),
            (2_300_000, "2.3 ms"),
            (12_000_000_000, "12 s"),
        ] {
            assert_eq!(short(Duration::from_nanos(nanos)), text);
        }
    }
}
