//! The zeros that a log writes ahead of its records, to make syncs quicker.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use proglog::log::{Log, LogConfig, LogError, Verdict};
use proglog::testing::private_methods::*;

use crate::disk::{Call, Disk};
use crate::support::{LogDir, append, read_all, verify};

const ENOSPC: i32 = 28;

/// So many records need more entries than a new index has space for.
const MANY: &[&[u8]] = &[b"of many".as_slice(); 10_000];

fn n_zeros(log: &Log, dir: &LogDir) -> u64 {
    fs::metadata(dir.file("0.store")).expect("a store").len() - log.segments()[0].store_bytes
}

/// A log of ten records, with zeros after them.
fn with_zeros(disk: &Disk, dir: &LogDir) -> Log {
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), LogConfig::default());
    let log = log.expect("a new log");
    for _ in 0..10 {
        append(&log, &[b"short"]).expect("an append");
    }
    assert!(n_zeros(&log, dir) > 0);
    log
}

#[test]
fn no_append_waits_for_many_zeros() {
    for (n_bytes, n_appends, most) in
        [(900, 400, 128 << 10), (8 << 10, 100, 256 << 10), (64 << 10, 100, 0)]
    {
        let dir = LogDir::quick();
        let value = vec![7; n_bytes];
        let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
        let n_zeros_after =
            |_| append(&log, &[&value]).map(|_| n_zeros(&log, &dir)).expect("an append");
        assert_eq!((0..n_appends).map(n_zeros_after).max(), Some(most));
    }
}

#[test]
fn a_quiet_log_takes_few_blocks_however_long_it_is() {
    let dir = LogDir::quick();
    let n_bytes = |name| fs::metadata(dir.file(name)).expect("a file").blocks() * 512;
    let with_six_more = || {
        let log = Log::open(&dir.path(), LogConfig::default()).expect("a log");
        for _ in 0..6 {
            append(&log, &[&[7; 1024]]).expect("an append");
        }
        log
    };
    let log = with_six_more();
    assert!(n_bytes("0.store") + n_bytes("0.index") <= 20 << 10);
    append(&log, &[&vec![7; 2 << 20]]).expect("an append");
    drop(log);
    let log = with_six_more();
    assert!(n_bytes("0.store") <= log.segments()[0].store_bytes + (64 << 10));
}

#[test]
fn nothing_is_preallocated_on_btrfs() {
    for call in [Call::Reserve, Call::ReserveAhead] {
        let dir = LogDir::quick();
        let disk = Disk::default().like_btrfs();
        disk.fail_next(call, ENOSPC);
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), LogConfig::default());
        let log = log.expect("a new log");
        for n_bytes in [5; 10].into_iter().chain([512 << 10; 4]) {
            append(&log, &[&vec![7; n_bytes]]).expect("an append");
            assert_eq!(n_zeros(&log, &dir), 0);
        }
        append(&log, MANY).expect("an append");
        assert!(disk.is_to_fail(), "{call:?} was called");
        drop(log);
        assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
    }
}

#[test]
fn a_busy_log_begins_its_next_segment_with_all_zeros() {
    let dir = LogDir::quick();
    let config = LogConfig { segment_bytes: 512 << 10, ..LogConfig::default() };
    let log = Log::open(&dir.path(), config).expect("a new log");
    while log.segments().get(1).is_none_or(|second| second.store_bytes == 0) {
        append(&log, &[&[7; 8 << 10]]).expect("an append");
    }
    let second = &log.segments()[1];
    let store = fs::metadata(dir.file(&format!("{}.store", second.base_offset.0)));
    assert_eq!(store.expect("a store").len() - second.store_bytes, 256 << 10);
}

#[test]
fn zeros_make_way_for_the_index_on_a_full_disk() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = with_zeros(&disk, &dir);
    disk.fail_next(Call::Reserve, ENOSPC);
    append(&log, MANY).expect("the space of the zeros is enough");
    assert!(!disk.is_to_fail(), "the index didn't grow");
    drop(log);
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
    assert_eq!(read_all(&dir.path()).expect("all records").len(), 10 + MANY.len());
}

#[test]
fn zeros_that_could_not_be_freed_are_freed_the_next_time() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let log = with_zeros(&disk, &dir);
    disk.fail_next(Call::Reserve, ENOSPC);
    // The failed reservation first restores the index's length. The second cut is that of the store.
    disk.fail_after(1, Call::SetLen, ENOSPC);
    assert!(matches!(append(&log, MANY), Err(LogError::DiskFull { .. })));
    assert!(n_zeros(&log, &dir) > 0);
    disk.fail_next(Call::Reserve, ENOSPC);
    disk.fail_next(Call::Reserve, ENOSPC);
    assert!(matches!(append(&log, MANY), Err(LogError::DiskFull { .. })));
    assert_eq!(n_zeros(&log, &dir), 0);
}
