//! The records that a benchmark writes, the flags for their amount, and the timing of a run.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::counted;
use crate::error::StableCode;
use crate::text::values::{parse_bytes, parse_positive};

/// The amount of work.
#[derive(Args, Clone, Debug)]
pub(crate) struct SizeArgs {
    /// Records to append or read [default: 10000 to append, 100000 to read]
    #[arg(long, env = "PROGLOG_RECORDS", value_name = "N", conflicts_with = "bytes")]
    #[arg(value_parser = parse_positive)]
    records: Option<u64>,

    /// The total size of the records, instead of their number
    #[arg(long, env = "PROGLOG_BYTES", value_name = "SIZE", value_parser = parse_bytes)]
    bytes: Option<u64>,

    /// Size of a record's value
    #[arg(long, env = "PROGLOG_SIZE", value_name = "SIZE", default_value = "1KiB")]
    #[arg(value_parser = parse_bytes)]
    pub(super) size: u64,

    /// Threads that work at once
    #[arg(long, env = "PROGLOG_THREADS", value_name = "N", default_value = "1")]
    #[arg(value_parser = parse_positive)]
    threads: u64,
}

impl SizeArgs {
    pub(super) fn n_records(&self, default_records: u64) -> u64 {
        let by_bytes = self.bytes.map(|bytes| bytes.div_ceil(self.size.max(1)));
        by_bytes.or(self.records).unwrap_or(default_records)
    }

    pub(super) fn workload(&self, default_records: u64, batch: u64) -> Result<Workload, Failure> {
        let n_records = self.n_records(default_records);
        if self.threads > n_records {
            return Err(Failure::usage(format!(
                "{} can't share {}: use more --records",
                counted(self.threads, "thread"),
                counted(n_records, "record")
            )));
        }
        Ok(Workload { n_records, record_bytes: self.size, batch, threads: self.threads })
    }
}

/// The number and size of the records, and how they are shared out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) n_records: u64,
    pub(crate) record_bytes: u64,
    pub(crate) batch: u64,
    pub(crate) threads: u64,
}

impl Workload {
    /// The value of each record: random bytes, so that a file system that compresses has no advantage.
    pub(crate) fn value(&self) -> Vec<u8> {
        let mut random = fastrand::Rng::with_seed(1);
        (0..self.record_bytes).map(|_| random.u8(..)).collect()
    }

    /// The numbers of the records that one thread handles.
    pub(crate) fn share_of(&self, thread: u64) -> Range<u64> {
        let bound = |thread: u64| {
            let bound = u128::from(self.n_records) * u128::from(thread) / u128::from(self.threads);
            bound as u64
        };
        bound(thread)..bound(thread + 1)
    }
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Measurement {
    pub(crate) n_records: u64,
    pub(crate) bytes: u64,
    pub(crate) elapsed: Duration,
    pub(crate) latencies: Histogram,
}

impl Measurement {
    pub(crate) fn records_per_second(&self) -> f64 {
        self.n_records as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }

    pub(crate) fn megabytes_per_second(&self) -> f64 {
        self.bytes as f64 / 1e6 / self.elapsed.as_secs_f64().max(1e-9)
    }

    /// How many times as many records per second this run has handled as the `other`.
    pub(crate) fn ratio_to(&self, other: &Measurement) -> f64 {
        self.records_per_second() / other.records_per_second().max(1e-9)
    }

    /// Adds the results of a thread or a client that ran at the same time.
    pub(crate) fn merge(&mut self, other: &Measurement) {
        self.n_records += other.n_records;
        self.bytes += other.bytes;
        self.latencies.merge(&other.latencies);
    }
}

/// A flag that a signal sets, to stop the benchmark.
#[derive(Clone, Copy)]
pub(crate) struct StopFlag<'a>(pub(crate) &'a AtomicBool);

impl StopFlag<'_> {
    pub(crate) fn check(self) -> anyhow::Result<()> {
        if self.0.load(Ordering::Relaxed) {
            return Err(Failure::new(StableCode::Interrupted, "stopped by a signal").into());
        }
        Ok(())
    }
}

/// Calls `step` until it returns 0, and times each call. `step` returns the number of records that it handled.
pub(crate) fn measure(
    record_bytes: u64,
    stop: StopFlag<'_>,
    mut step: impl FnMut() -> anyhow::Result<u64>,
) -> anyhow::Result<Measurement> {
    let mut measured = Measurement::default();
    let started = Instant::now();
    let mut before = started;
    loop {
        let n_records = step()?;
        if n_records == 0 {
            break;
        }
        let now = Instant::now();
        measured.latencies.record(now - before);
        before = now;
        measured.n_records += n_records;
        stop.check()?;
    }
    measured.elapsed = started.elapsed();
    measured.bytes = measured.n_records * record_bytes;
    Ok(measured)
}

/// Runs `work` on all threads at once, and adds up the results.
pub(crate) fn on_threads(
    n_threads: u64,
    work: impl Fn(u64) -> anyhow::Result<Measurement> + Sync,
) -> anyhow::Result<Measurement> {
    let started = Instant::now();
    let results = std::thread::scope(|scope| {
        let work = &work;
        let threads = Vec::from_iter((0..n_threads).map(|it| scope.spawn(move || work(it))));
        Vec::from_iter(threads.into_iter().map(|thread| thread.join()))
    });
    let panicked = |_| Failure::new(StableCode::Internal, "a thread of the benchmark panicked");
    let mut all = Measurement::default();
    for measured in results {
        all.merge(&measured.map_err(panicked)??);
    }
    all.elapsed = started.elapsed();
    Ok(all)
}

/// With these digits, a quantile is at most 1 % too high.
const SIGNIFICANT_DIGITS: u8 = 2;

/// Counts nanoseconds. It grows with the longest duration, and not with their number.
#[derive(Clone, Debug)]
pub(crate) struct Histogram(hdrhistogram::Histogram<u64>);

impl Default for Histogram {
    fn default() -> Self {
        Histogram(hdrhistogram::Histogram::new(SIGNIFICANT_DIGITS).expect("a valid precision"))
    }
}

impl Histogram {
    pub(crate) fn record(&mut self, duration: Duration) {
        self.0 += duration.as_nanos() as u64;
    }

    pub(crate) fn merge(&mut self, other: &Histogram) {
        self.0 += &other.0;
    }

    /// The duration that a `share` (0 to 1) of all durations doesn't exceed.
    pub(crate) fn quantile(&self, share: f64) -> Duration {
        Duration::from_nanos(self.0.value_at_quantile(share))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_share_all_records() {
        let workload = Workload { n_records: 10, record_bytes: 1, batch: 1, threads: 3 };
        let shares: Vec<_> = (0..3).map(|thread| workload.share_of(thread)).collect();
        assert_eq!(shares, [0..3, 3..6, 6..10]);
    }

    #[test]
    fn measuring_counts_and_stops_on_demand() {
        let flag = AtomicBool::new(false);
        let run = || {
            let mut left = 3;
            measure(100, StopFlag(&flag), || {
                left -= 1;
                Ok(if left > 0 { 2 } else { 0 })
            })
        };
        let measured = run().expect("not stopped");
        assert_eq!((measured.n_records, measured.bytes), (4, 400));
        let both = on_threads(2, |_| run()).expect("not stopped");
        assert_eq!((both.n_records, both.bytes), (8, 800));
        flag.store(true, Ordering::Relaxed);
        assert!(run().is_err());
        assert!(on_threads(2, |_| run()).is_err());
    }

    #[test]
    fn quantiles_are_close_from_above() {
        let mut low = Histogram::default();
        let mut high = Histogram::default();
        for micros in 1..=500 {
            low.record(Duration::from_micros(micros));
            high.record(Duration::from_micros(500 + micros));
        }
        low.merge(&high);
        for (share, micros) in [(0.5, 500), (0.99, 990), (0.999, 999), (1.0, 1000)] {
            let exact = Duration::from_micros(micros);
            let found = low.quantile(share);
            assert!(found >= exact && found <= exact.mul_f64(1.01), "{share}: {found:?}");
        }
        assert_eq!(Histogram::default().quantile(0.5), Duration::ZERO);
    }
}
