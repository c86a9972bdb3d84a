//! Logs and stores that a program embeds.

mod commitlog;
mod okaywal;
mod proglog;
mod redb;

use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::Options;
use crate::floor;
use crate::outcome::Outcome;
use crate::profile::Recording;
use crate::scale::scaled;
use crate::table::{Contender, Row, Tally};

/// What a program does with a log.
pub(crate) trait Store: Sync {
    /// Appends records with one call, with the durability for which the log was opened.
    fn append(&self, values: &[&[u8]]);
    /// Reads all records in order, and returns how many there are. `None` if it can't.
    fn read_all(&self) -> Option<u64>;
    /// Reads one record of `value_bytes` by its number. `false` if it can't.
    fn read(&self, number: u64, value_bytes: usize) -> bool;
}

/// Opens a new log. `None` if it doesn't have that durability.
type Open = fn(&Path, bool) -> Option<Box<dyn Store>>;

const PEERS: [(&str, Open); 3] =
    [("okaywal", okaywal::open), ("commitlog", commitlog::open), ("redb", redb::open)];

#[derive(Clone, Copy)]
enum Work {
    Append { batch: usize, is_durable: bool, n_threads: usize },
    ReadAll,
    ReadRandom,
}

const N_READS: usize = 200_000;

/// Measures all work that the options name, and prints a row for each.
pub(crate) fn measure(options: &Options, scratch: &Path, tally: &mut Tally) {
    let durable = |batch, n_threads| Work::Append { batch, is_durable: true, n_threads };
    let unsynced = |batch| Work::Append { batch, is_durable: false, n_threads: 1 };
    let rows = [
        ("append, no sync, batches of 100", 100, unsynced(100)),
        ("append, no sync, batches of 100", 1024, unsynced(100)),
        ("append, no sync, one a call", 1024, unsynced(1)),
        ("durable append, one thread", 1024, durable(1, 1)),
        ("durable append, 64 threads", 1024, durable(1, 64)),
        ("durable batches of 100", 100, durable(100, 1)),
        ("durable batches of 100", 1024, durable(100, 1)),
        ("read all", 100, Work::ReadAll),
        ("read all", 1024, Work::ReadAll),
        ("read at random", 100, Work::ReadRandom),
        ("read at random", 1024, Work::ReadRandom),
    ];
    for (name, record_bytes, work) in rows {
        if name.contains(&options.filter) {
            work.measure(name, record_bytes, options, scratch).print(tally);
        }
    }
}

impl Work {
    fn measure(self, name: &str, record_bytes: usize, options: &Options, scratch: &Path) -> Row {
        let value: Vec<u8> = (0..record_bytes).map(|at| (at * 7 + at / 251) as u8).collect();
        let mut floor = Vec::new();
        let mut contenders: Vec<(Contender, Open)> = [("proglog", proglog::open as Open)]
            .into_iter()
            .chain(PEERS)
            .map(|(name, open)| (Contender::new(name), open))
            .collect();
        for is_profiled in options.rounds() {
            if !is_profiled {
                clear(scratch);
                floor.push(self.floor(&scratch.join("floor"), &value));
            }
            for (contender, open) in &mut contenders {
                clear(scratch);
                let dir = scratch.join(contender.name);
                let Some(store) = self.prepare(*open, &dir, &value) else { continue };
                let recording = is_profiled.then(|| Recording::start(scratch));
                let outcome = self.run(&*store, &value);
                contender.add(outcome.map(|outcome| outcome.with_profile(recording, &[])));
            }
        }
        let mut contenders = contenders.into_iter().map(|(contender, _)| contender);
        let ours = contenders.next().expect("proglog");
        Row {
            name: name.to_owned(),
            record_bytes,
            floor,
            echo: Vec::new(),
            file: Vec::new(),
            peers: contenders.collect(),
            ours,
        }
    }

    /// How many calls append, or how many records there are to read.
    fn n_calls(self, record_bytes: usize) -> usize {
        match self {
            Work::Append { is_durable: true, n_threads: 1, .. } => scaled(2000),
            Work::Append { is_durable: true, n_threads, .. } => scaled(400) * n_threads,
            Work::Append { batch, .. } => scaled(400 << 20) / record_bytes.max(200) / batch,
            Work::ReadAll | Work::ReadRandom => scaled(400 << 20) / record_bytes.max(200),
        }
    }

    /// Opens a log, with records if they are to be read. `None` if it doesn't have the durability.
    fn prepare(self, open: Open, dir: &Path, value: &[u8]) -> Option<Box<dyn Store>> {
        if let Work::Append { is_durable, .. } = self {
            return open(dir, is_durable);
        }
        let store = open(dir, false)?;
        append(&*store, value, 100, 1, self.n_calls(value.len()) / 100);
        // Otherwise a log that syncs by itself would be read while it still does.
        rustix::fs::sync();
        Some(store)
    }

    fn run(self, store: &dyn Store, value: &[u8]) -> Option<Outcome> {
        let n_calls = self.n_calls(value.len());
        if let Work::Append { batch, is_durable, n_threads } = self {
            let outcome = append(store, value, batch, n_threads, n_calls / n_threads);
            // Without a sync, calls say little about how long a record waits.
            return Some(if is_durable {
                outcome.without_cpu_times()
            } else {
                outcome.without_latencies()
            });
        }
        let n_records = (n_calls / 100 * 100) as u64;
        let start = Instant::now();
        if let Work::ReadAll = self {
            assert_eq!(store.read_all()?, n_records, "the records that were read");
            return Some(Outcome::of_records(n_records, start.elapsed()));
        }
        let mut numbers = random_numbers(n_records);
        numbers
            .all(|number| store.read(number, value.len()))
            .then(|| Outcome::of_records(scaled(N_READS) as u64, start.elapsed()))
    }

    fn floor(self, file: &Path, value: &[u8]) -> f64 {
        let n_calls = self.n_calls(value.len()) as u64;
        match self {
            Work::Append { batch, is_durable: true, n_threads: 1 } => {
                floor::append_synced(file, value, n_calls * batch as u64, batch as u64)
            }
            Work::Append { is_durable: true, n_threads, .. } => {
                floor::append_in_threads(file, value, n_threads as u64, n_calls / n_threads as u64)
            }
            Work::Append { batch: 1, .. } => floor::append_each(file, value, n_calls),
            Work::Append { batch, .. } => {
                floor::append_buffered(file, value, n_calls * batch as u64)
            }
            Work::ReadAll => {
                floor::append_buffered(file, value, n_calls);
                rustix::fs::sync();
                floor::read_buffered(file, n_calls)
            }
            Work::ReadRandom => {
                floor::append_buffered(file, value, n_calls);
                rustix::fs::sync();
                let numbers: Vec<u64> = random_numbers(n_calls).collect();
                floor::read_randomly(file, 8 + value.len() as u64, &numbers)
            }
        }
    }
}

/// Removes the files of the last run, and waits until the disk has finished with them.
pub(crate) fn clear(scratch: &Path) {
    let _ = fs::remove_dir_all(scratch);
    fs::create_dir_all(scratch).expect("a directory for the benchmark");
    rustix::fs::sync();
}

/// Appends in several threads at once, and measures each call.
fn append(
    store: &dyn Store,
    value: &[u8],
    batch: usize,
    n_threads: usize,
    n_each: usize,
) -> Outcome {
    let start = Instant::now();
    let cpu_before = cpu_time("self");
    let (latencies, cpu_times): (Vec<_>, Vec<_>) = thread::scope(|scope| {
        let append = || {
            let values = vec![value; batch];
            let mut latencies = Vec::with_capacity(n_each);
            let mut before = Instant::now();
            for _ in 0..n_each {
                store.append(&values);
                let now = Instant::now();
                latencies.push(now - before);
                before = now;
            }
            (latencies, cpu_time("thread-self"))
        };
        let threads: Vec<_> = (0..n_threads).map(|_| scope.spawn(append)).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).unzip()
    });
    let elapsed = start.elapsed();
    let all_threads = cpu_time("self") - cpu_before;
    Outcome::of_calls(latencies.concat(), batch, elapsed)
        .with_cpu_times(cpu_times.iter().sum(), all_threads)
}

/// The processor time of this entry of `/proc`. The clocks of rustix are more exact, but crash under Valgrind.
fn cpu_time(task: &str) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{task}/stat")).expect("Linux");
    let (_, fields) = stat.rsplit_once(')').expect("a name");
    let ticks = fields.split_whitespace().skip(11).take(2);
    Duration::from_millis(10 * ticks.map(|it| it.parse::<u64>().expect("a number")).sum::<u64>())
}

/// The same numbers below `n_records` each time.
fn random_numbers(n_records: u64) -> impl Iterator<Item = u64> {
    let mut random = fastrand::Rng::with_seed(1);
    (0..scaled(N_READS)).map(move |_| random.u64(..n_records))
}
