//! Appending and scanning allocate nothing in the steady state; a read allocates what it returns, and a request a
//! fixed number of times.
//!
//! A test binary of its own with one test, since all threads of the process are counted.

mod requests;

use std::alloc::System;
use std::sync::Arc;

use proglog::log::{Append, Log, LogConfig, NewRecord, Offset, SyncPolicy};
use proglog::testing::service::{self, ProgressNote};
use proglog::testing::telemetry::Metrics;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const RECORD_BYTES: usize = 1000;

/// How many allocations `work` makes.
fn n_allocations(work: impl FnOnce()) -> usize {
    let region = Region::new(ALLOCATOR);
    work();
    let change = region.change();
    change.allocations + change.reallocations
}

fn open(dir: &tempfile::TempDir, sync: SyncPolicy) -> Log {
    open_with(dir, LogConfig { sync, ..LogConfig::default() })
}

fn open_with(dir: &tempfile::TempDir, config: LogConfig) -> Log {
    Log::open(&dir.path().join("log"), config).expect("a log")
}

fn append(log: &Log, n_batches: usize, batch: &[NewRecord<'_>]) {
    for _ in 0..n_batches {
        log.append(&Append::new(batch)).expect("an append");
    }
}

fn appends(sync: SyncPolicy) {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir, sync);
    let value = [7; RECORD_BYTES];
    let batch = [NewRecord::new(&value); 100];
    append(&log, 20, &batch);
    append(&log, 20, &batch[..1]);
    assert_eq!(n_allocations(|| append(&log, 30, &batch)), 0, "batches, {sync:?}");
    assert_eq!(n_allocations(|| append(&log, 100, &batch[..1])), 0, "alone, {sync:?}");
}

fn observed_appends() {
    let dir = tempfile::tempdir().expect("a directory");
    let observer = Some(service::observer(&Arc::new(Metrics::new()), ProgressNote::default()));
    let log = open_with(&dir, LogConfig { observer, ..LogConfig::default() });
    let batch = [NewRecord::new(&[7; RECORD_BYTES])];
    append(&log, 20, &batch);
    assert_eq!(n_allocations(|| append(&log, 100, &batch)), 0, "observed by metrics");
}

fn scans_and_reads() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = open(&dir, SyncPolicy::Never);
    let value = [7; RECORD_BYTES];
    append(&log, 300, &[NewRecord::new(&value); 100]);

    // Before any scan, whose helper threads may allocate at any time. The first read grows the buffer for a frame
    // that is at least as long.
    log.read(Offset(29_999)).expect("a record");
    let read = || drop(log.read(Offset(12_345)).expect("a record"));
    assert_eq!(n_allocations(read), 1, "read: the value alone");

    let mut scan = log.scan(Offset(0)).expect("a scan");
    let mut take = |n_records: usize| {
        for _ in 0..n_records {
            let record = scan.next_record().expect("a record").expect("an intact one");
            assert_eq!(record.value, value);
        }
    };
    take(8000);
    // If this machine has the CPUs for it, other threads read the store. They may start late, and allocate their
    // few buffers when they first need them. These records are in more than 300 blocks.
    let n_allocated = n_allocations(|| take(20_000));
    assert!(n_allocated < 50, "scan: {n_allocated}");
}

#[test]
fn nothing_is_allocated_in_the_steady_state() {
    [SyncPolicy::Never, SyncPolicy::Always].into_iter().for_each(appends);
    observed_appends();
    scans_and_reads();
    let [http, grpc] = requests::n_allocations_per_append();
    assert!(http <= 19 && grpc <= 33, "allocations per append: {http} over HTTP, {grpc} over gRPC");
    // The counter counts.
    assert_eq!(n_allocations(|| drop(Box::new(1))), 1);
}
