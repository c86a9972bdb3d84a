//! A batch is in the log as a whole or not at all, whatever a crash has left of it.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{
    CommitPolicy, Consent, Log, LogConfig, LogError, LogReader, Offset, Record, SyncPolicy,
    Verdict, repair,
};
use proglog::testing::private_methods::*;

use crate::disk::{Disk, Fault};
use crate::support::{
    Frame, LogDir, append, bases, damage, killed_copy_of, records, snapshot, verify, walk,
};

const VALUES: [&[u8]; 4] = [b"one", b"two, a longer one", b"", b"four"];

/// An open log with a single record, a batch, and another batch.
fn open(sync: SyncPolicy) -> (LogDir, Log) {
    let dir = LogDir::quick();
    let config = LogConfig { sync, ..LogConfig::default() };
    let log = Log::open(&dir.path(), config).expect("a new log");
    for batch in [&VALUES[..1], &VALUES[..2], &VALUES] {
        append(&log, batch).expect("an append");
    }
    (dir, log)
}

fn killed(sync: SyncPolicy) -> LogDir {
    killed_copy_of(&open(sync).0.path())
}

/// Removes the index entries from number `from` on, as if they had not been written yet.
fn forget_entries(dir: &LogDir, from: usize) {
    let path = dir.file("0.index");
    let mut index = fs::read(&path).expect("an index");
    index[from * 12..].fill(0);
    fs::write(path, index).expect("an index");
}

fn next_for_readers(dir: &Path) -> Offset {
    LogReader::open(dir).expect("a reader").next_offset()
}

#[test]
fn a_batch_that_a_crash_has_cut_short_is_dropped() {
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        let dir = killed(sync);
        let store = fs::read(dir.file("0.store")).expect("a store");
        let frames = walk(&store);
        let start = frames[3].position;
        let end = frames[6].end();
        for cut in start..end {
            let dir = LogDir::copy_of(&dir.path());
            fs::write(dir.file("0.store"), &store[..cut]).expect("a store");
            forget_entries(&dir, 3);
            let what = format!("{cut} of {end}, {sync:?}");
            assert_eq!(next_for_readers(&dir.path()), Offset(3), "{what}");
            assert_eq!(verify(&dir.path()).next_offset, Offset(3), "{what}");
            let log = Log::open(&dir.path(), LogConfig::default()).expect(&what);
            assert_eq!((log.refusal().is_none(), log.next_offset()), (true, Offset(3)), "{what}");
            let tails = &log.recovery().torn_tails;
            // A length prefix begins with zeros, as space does.
            assert_eq!(tails.len(), usize::from(cut >= start + 8), "{what}: {tails:?}");
            append(&log, &VALUES[..3]).expect("an append");
            drop(log);
            assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound, "{what}");
        }
    }
}

/// Entries are written only when their records are durable. So a record with one that can't be read is damage, and the
/// batch of an intact one isn't discarded.
#[test]
fn a_batch_that_was_durable_is_never_dropped() {
    let (dir, _log) = open(SyncPolicy::Always);
    let dir = LogDir::copy_of(&dir.path());
    let mut store = fs::read(dir.file("0.store")).expect("a store");
    let end = walk(&store).last().map_or(0, Frame::end);
    store.truncate(end - 1);
    fs::write(dir.file("0.store"), &store).expect("a store");
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a log");
    assert!(matches!(log.refusal(), Some(LogError::Damaged { .. })), "{:?}", log.recovery());
    assert_eq!(log.read(Offset(5)).expect("a record").value, VALUES[2]);
}

/// A consensus layer of its own may keep the first records of a batch.
#[test]
fn what_is_left_of_a_batch_after_a_truncation_stays() {
    let dir = LogDir::quick();
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        let config = LogConfig { sync, commit: CommitPolicy::Explicit, ..LogConfig::default() };
        let log = Log::open(&dir.path(), config.clone()).expect("a log");
        let first = append(&log, &VALUES).expect("an append").first_offset;
        log.truncate_after(first.plus(2)).expect("a tail truncation");
        let killed = killed_copy_of(&dir.path());
        let left = Log::open(&killed.path(), config).expect("a log");
        let left: Vec<Record> = records(left.scan(first).expect("a scan")).expect("records");
        let left: Vec<&[u8]> = left.iter().map(|record| &record.value[..]).collect();
        assert_eq!(left, VALUES[..2], "{sync:?}");
    }
}

/// The records may have been appended before a consensus layer took the log over. Whoever opens or repairs the log
/// next, keeps them, even if the truncation has come to an end before any of its calls.
#[test]
fn what_is_left_of_an_earlier_batch_after_a_truncation_stays() {
    for (n_kept, sync) in [(1, SyncPolicy::Never), (2, SyncPolicy::Never), (1, SyncPolicy::Always)]
    {
        let config = LogConfig { sync, ..LogConfig::default() };
        let explicit = LogConfig { commit: CommitPolicy::Explicit, ..config.clone() };
        let is_truncated = |at: u64| {
            let dir = LogDir::quick();
            let log = Log::open(&dir.path(), config.clone()).expect("a new log");
            append(&log, &VALUES).expect("an append");
            drop(log);
            let disk = Disk::with_fault(at, Fault::PowerCut).holding(&dir.path());
            let log = Log::open_on(Arc::new(disk), &dir.path(), explicit.clone());
            let truncated = log.and_then(|log| log.truncate_after(Offset(n_kept)));
            for config in [&config, &explicit] {
                let what = format!("{n_kept} kept, {sync:?}, call {at}, {:?}", config.commit);
                assert_keeps(&dir, n_kept, truncated.is_ok(), config, &what);
            }
            truncated.is_ok()
        };
        assert!((0..).find(|at| is_truncated(*at)).is_some_and(|n_calls| n_calls > 5));
    }
}

/// Repairs and opens what a killed process has left. The first `n_kept` records are there, and no others if the
/// truncation had ended. They stay when a crash cuts the next batch short.
fn assert_keeps(killed: &LogDir, n_kept: u64, has_ended: bool, config: &LogConfig, what: &str) {
    let dir = LogDir::copy_of(&killed.path());
    let next = next_for_readers(&dir.path());
    assert!(next.0 >= n_kept && (next.0 == n_kept || !has_ended), "{what}: {next}");
    assert_ne!(verify(&dir.path()).verdict(), Verdict::Damaged, "{what}");
    repair(&dir.path(), Consent::Lossless).expect("a repair");
    let log = Log::open(&dir.path(), config.clone()).expect("a log");
    assert_eq!((log.next_offset(), log.refusal().is_none()), (next, true), "{what}");
    drop(log);
    let log =
        Log::open(&dir.path(), LogConfig { commit: CommitPolicy::OnAppend, ..config.clone() });
    append(&log.expect("a log"), &VALUES).expect("an append");
    let base = *bases(&dir.path()).last().expect("a segment");
    let store = dir.file(&format!("{base}.store"));
    let index = dir.file(&format!("{base}.index"));
    let frames = walk(&fs::read(&store).expect("a store"));
    let cut = |path, len| fs::File::options().write(true).open(path).and_then(|f| f.set_len(len));
    cut(store, frames[frames.len() - 1].position as u64).expect("a shorter store");
    // Not a multiple of an entry's length, since the log wasn't closed. For that reason it has no saved end either.
    cut(index, (frames.len() - VALUES.len()) as u64 * 12 + 2).expect("a shorter index");
    let _ = fs::remove_file(dir.file(crate::support::BOUNDS_FILE));
    assert_eq!(next_for_readers(&dir.path()), next, "{what}, after a batch without its end");
}

/// Gives the last record a field that no version has written yet.
fn add_unknown_field(dir: &LogDir) {
    let path = dir.file("0.store");
    let mut store = fs::read(&path).expect("a store");
    let last = walk(&store).pop().expect("a frame");
    store.truncate(last.end() - 5);
    store.extend_from_slice(b"\x68\x01\x7D");
    let n_bytes = (store.len() - last.position - 8 + 4) as u64;
    store[last.position..][..8].copy_from_slice(&n_bytes.to_be_bytes());
    let checksum = crc32c::crc32c(&store[last.position..]);
    store.extend_from_slice(&checksum.to_le_bytes());
    fs::write(path, store).expect("a store");
}

#[test]
fn a_newer_versions_record_is_neither_damage_nor_a_torn_tail() {
    let dir = killed(SyncPolicy::Always);
    add_unknown_field(&dir);
    assert_is_newer(&dir);
}

/// Otherwise the newer record would be truncated as part of a torn tail, or discarded together with the damaged one.
#[test]
fn a_newer_versions_record_is_found_after_damage() {
    for sync in [SyncPolicy::Always, SyncPolicy::Never] {
        let dir = killed(sync);
        add_unknown_field(&dir);
        damage(&dir, 4);
        assert_is_newer(&dir);
    }
}

/// Checks that nothing opens, repairs or changes the log.
fn assert_is_newer(dir: &LogDir) {
    let before = snapshot(&dir.path());
    let rejected = |error: LogError| assert_eq!(error.code(), "newer_format", "{error}");
    rejected(Log::open(&dir.path(), LogConfig::default()).expect_err("a newer log"));
    rejected(LogReader::open(&dir.path()).expect_err("a newer log"));
    rejected(proglog::log::verify(&dir.path(), &|_| {}).expect_err("a newer log"));
    rejected(repair(&dir.path(), Consent::AcceptLoss).expect_err("a newer log"));
    assert_eq!(snapshot(&dir.path()), before, "nothing was changed");
}

/// A frame with this payload, and the right checksum.
fn sealed(payload: &[u8]) -> Vec<u8> {
    let mut frame = (payload.len() as u64 + 5).to_be_bytes().to_vec();
    frame.extend_from_slice(payload);
    frame.push(0x7D);
    let checksum = crc32c::crc32c(&frame);
    frame.extend_from_slice(&checksum.to_le_bytes());
    frame
}

#[test]
fn the_highest_raft_index_is_one_like_any_other() {
    const HIGHEST: &[u8] = b"\x50\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF\x01";
    let dir = LogDir::quick();
    fs::create_dir_all(dir.path()).expect("a directory");
    let store = [sealed(HIGHEST), sealed(&[b"\x10\x01", HIGHEST].concat())].concat();
    fs::write(dir.file("0.store"), store).expect("a store");
    assert_eq!(verify(&dir.path()).next_offset, Offset(2));
}
