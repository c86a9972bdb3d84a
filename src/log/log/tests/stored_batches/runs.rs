//! A run returns the stored batches that the scan would return whole, and nothing else.

use super::damage::flip;
use super::*;
use crate::log::fs::{Access, FileSystem};
use crate::log::system::dir::LogDir;
use crate::log::system::writer_lock::WriterLock;
use crate::log::writing::writer::Role;
use crate::log::{BatchRun, CommitPolicy, PackOptions, RunEnd, ScanItem, SyncPolicy};

/// The first offset of a batch, and the producer's records.
type Taken = (Offset, Vec<u8>);

fn take_all(run: Option<BatchRun>, max_len: usize) -> (Vec<Taken>, RunEnd) {
    let Some(mut run) = run else { return (Vec::new(), RunEnd::NeedsScan) };
    // The buffer has been used before.
    let mut buffer = vec![0xA5; max_len.min(20_000) / 2];
    let mut start = 0;
    let mut taken = Vec::new();
    loop {
        let (offset, records, end) = match run.read_next(&mut buffer, start, max_len) {
            Ok(batch) => (batch.stored.batch.offset, batch.records, batch.end),
            Err(end) => return (taken, end),
        };
        start = end;
        assert!(buffer.len() <= max_len);
        taken.push((offset, buffer[records].to_vec()));
    }
}

fn by_run(log: &Log, from: Offset, max_len: usize) -> (Vec<Taken>, RunEnd) {
    take_all(log.scan(from).unwrap().batch_run(), max_len)
}

/// The batches that a scan returns before its first single record or error.
fn by_scan(log: &Log, from: Offset) -> Vec<Taken> {
    let mut scan = log.scan(from).unwrap();
    let mut taken = Vec::new();
    while let Some(Ok(ScanItem::Batch(stored))) = scan.next_item(|_| true) {
        taken.push((stored.batch.offset, stored.compressed.to_vec()));
    }
    taken
}

/// An empty log on the real disk. An index on the simulated one has room for only a few hundred records.
fn large_log() -> (tempfile::TempDir, Log) {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open(dir.path(), config).unwrap();
    (dir, log)
}

/// Appends batches of 110 records, which stay whole in a pack.
fn append_large(log: &Log, n_batches: u64) {
    let random = &mut Random::new(1);
    for number in 0..n_batches {
        Sample::random(random, number, 110, Some(BatchCodec::Zstd)).append_to(log).unwrap();
    }
}

fn pack(log: &Log) {
    log.seal().unwrap();
    log.pack(&PackOptions { compress: true, ..PackOptions::default() }).unwrap();
}

#[test]
fn a_run_has_the_batches_of_the_scan_from_any_offset_and_with_any_limit() {
    let random = &mut Random::new(1);
    let (_dir, log) = large_log();
    for sample in samples(random, 12) {
        sample.append_to(&log).unwrap();
    }
    append_large(&log, 3);
    for is_packed in [false, true] {
        if is_packed {
            pack(&log);
        }
        let mut n_batches = 0;
        for from in (0..=log.next_offset().0).map(Offset) {
            let (all, _) = by_run(&log, from, usize::MAX);
            assert!(all == by_scan(&log, from), "OTHER BATCHES from {from}");
            let (some, end) = by_run(&log, from, random.within(0..=8000) as usize);
            assert!(all.starts_with(&some) && (some == all || matches!(end, RunEnd::NoRoom(_))));
            n_batches += all.len();
        }
        assert!(n_batches >= 6, "{n_batches}");
    }
}

#[test]
fn a_run_is_longer_than_one_read() {
    let (_dir, log) = large_log();
    append_large(&log, 100);
    assert!(log.segments()[0].store_bytes > 128 << 10);
    let wanted = by_scan(&log, Offset(0));
    assert!(by_run(&log, Offset(0), usize::MAX) == (wanted, RunEnd::EndOfSegment));
}

#[test]
fn a_run_ends_before_a_flipped_bit() {
    for is_packed in [false, true] {
        let disk = MemoryDisk::new(true);
        let log = open(&disk, LogConfig::default()).unwrap();
        append_large(&log, 3);
        if is_packed {
            pack(&log);
        }
        let intact = by_scan(&log, Offset(0));
        let mut lengths = [0; 4];
        for position in (0..log.segments()[0].store_bytes).step_by(7) {
            flip(&disk, position);
            let (taken, _) = by_run(&log, Offset(0), usize::MAX);
            assert!(intact.starts_with(&taken), "DAMAGE is returned: byte {position}");
            lengths[taken.len()] += 1;
            flip(&disk, position);
        }
        assert!(lengths[..3].iter().all(|count| *count > 100), "{lengths:?}");
        assert!(is_packed || lengths[3] == 0, "{lengths:?}");
    }
}

#[test]
fn a_run_ends_when_the_tail_is_truncated() {
    let config = LogConfig { commit: CommitPolicy::Explicit, ..LogConfig::default() };
    let log = open(&MemoryDisk::new(true), config).unwrap();
    append_large(&log, 3);
    let mut run = log.scan(Offset(0)).unwrap().batch_run().unwrap();
    let mut buffer = Vec::new();
    let end = run.read_next(&mut buffer, 0, usize::MAX).unwrap().end;
    log.truncate_after(Offset(110)).unwrap();
    assert_eq!(run.read_next(&mut buffer, end, usize::MAX).err(), Some(RunEnd::NeedsScan));
}

#[test]
fn a_run_finds_the_batches_that_a_node_has_not_synced_yet() {
    let disk = MemoryDisk::new(true);
    let dir = LogDir::open_or_create(Arc::new(disk.clone()), Path::new(DIR)).unwrap();
    let lock = WriterLock::take(&dir).unwrap();
    let log = Log::recover(dir, lock, LogConfig::default(), Role::Member).unwrap();
    append_large(&log, 3);
    let mut entry = [0; 12];
    let index = disk.open(&Path::new(DIR).join("0.index"), Access::Read).unwrap();
    index.read_at(&mut entry, 110 * 12).unwrap();
    assert_eq!(entry, [0; 12], "the entries are only in memory");
    let (taken, end) = by_run(&log, Offset(110), usize::MAX);
    assert!(taken == by_scan(&log, Offset(110)));
    assert_eq!((taken.len(), end), (2, RunEnd::EndOfSegment));
}
