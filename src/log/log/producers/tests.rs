//! The bytes of a saved table, and the budget of a standalone server.

use std::fs;
use std::path::Path;
use std::time::Instant;

use super::file::SavedTable;
use super::*;
use crate::log::format::producer::ProducerStamp;
use crate::log::types::{LogConfig, Offset, SyncPolicy};
use crate::log::{Append, Consent, Log, NewRecord, repair};

fn stamp(id: u8, epoch: u16, sequence: u32) -> ProducerStamp {
    ProducerStamp { id: [id; 16], epoch, sequence }
}

fn record(value: &[u8]) -> NewRecord<'_> {
    NewRecord { timestamp_us: Some(1_700_000_000_000_000), ..NewRecord::new(value) }
}

fn open(dir: &Path) -> Log {
    Log::open(dir, LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() }).unwrap()
}

fn append(producers: &LogProducers, log: &Log, stamp: ProducerStamp, records: &[NewRecord<'_>]) {
    producers.with_table(log, |loaded| {
        let appended = log.append(&Append::new(records)).unwrap();
        loaded.table.note(stamp, BatchContent::of(records.iter().copied()), appended.first_offset);
        loaded.advance(log.next_offset(), 100);
    });
    producers.save_if_due(log);
}

fn golden() -> Vec<u8> {
    fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/producer-table/producers"))
        .unwrap()
}

#[test]
fn a_table_is_written_and_read_as_ever() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path());
    let producers = LogProducers::new(&ProducerBudget::new(0, MAX_TABLES_BYTES));
    let batch = [record(b"a"), record(b"b")];
    append(&producers, &log, stamp(1, 3, 0), &batch);
    append(&producers, &log, stamp(2, KEY_EPOCH, 0), &[record(b"c")]);
    append(&producers, &log, stamp(1, 3, 2), &[record(b"d")]);
    assert_eq!(fs::read(dir.path().join("producers")).unwrap(), golden());
    let table = SavedTable::decode(&golden()).unwrap().to_table();
    let retry =
        table.decide(&Claim::of(stamp(1, 3, 0)), BatchContent::of(batch.into_iter()), Offset(4));
    assert_eq!(retry, Ok(Some(Decision::Duplicate(Offset(0)))));
}

#[test]
fn a_saved_table_survives_a_gap_but_not_lost_records() {
    for is_lost in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let log = open(dir.path());
        let producers = LogProducers::new(&ProducerBudget::new(0, MAX_TABLES_BYTES));
        append(&producers, &log, stamp(1, 3, 0), &[record(b"a")]);
        log.skip_to(Offset(5000)).unwrap();
        log.append(&Append::new(&[record(b"b")])).unwrap();
        log.skip_to(Offset(9000)).unwrap();
        drop(log);
        if is_lost {
            let table = fs::read(dir.path().join("producers")).unwrap();
            fs::remove_file(dir.path().join("1.store")).unwrap();
            repair(dir.path(), Consent::AcceptLoss).unwrap();
            fs::write(dir.path().join("producers"), table).unwrap();
        }

        let older = scan::read_older(&open(dir.path()), Offset(9000), u64::MAX).unwrap();
        let horizon = Offset(if is_lost { 5000 } else { 0 });
        assert_eq!((older.has_file, older.table.horizon()), (!is_lost, horizon));
        assert_eq!(older.table.batches().len(), usize::from(!is_lost));
    }
}

#[test]
fn a_table_with_any_flipped_bit_or_cut_short_is_rejected() {
    let golden = golden();
    for bit in 0..golden.len() * 8 {
        let mut damaged = golden.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(SavedTable::decode(&damaged), None, "bit {bit}");
        assert_eq!(SavedTable::decode(&golden[..bit / 8]), None);
    }
}

#[test]
fn the_least_recently_used_table_is_dropped_and_comes_back() {
    // Two tables of one producer fit.
    let budget = ProducerBudget::new(DEFAULT_DEDUP_BYTES, 1400);
    let dir = tempfile::tempdir().unwrap();
    let logs =
        ["a", "b", "c"].map(|name| (LogProducers::new(&budget), open(&dir.path().join(name))));
    for (number, sequence) in [(0, 0), (1, 0), (0, 1), (2, 0)] {
        let (producers, log) = &logs[number];
        append(producers, log, stamp(1, 0, sequence), &[record(b"x")]);
        producers.save_before_close(log);
        assert!(!budget.is_exceeded_by_closed_logs());
    }
    let is_loaded = logs.each_ref().map(|(it, _)| it.complete_table(Offset(0)).is_some());
    assert_eq!(is_loaded, [true, false, true]);
    let (producers, log) = &logs[1];
    let content = BatchContent::of([record(b"x")].into_iter());
    let claim = Claim::of(stamp(1, 0, 0));
    let retry = producers.with_table(log, |it| it.table.decide(&claim, content, Offset(1)));
    assert_eq!(retry, Ok(Some(Decision::Duplicate(Offset(0)))));
}

#[test]
fn an_open_log_keeps_its_table_beyond_the_budget() {
    let budget = ProducerBudget::new(DEFAULT_DEDUP_BYTES, 1);
    let dir = tempfile::tempdir().unwrap();
    let logs = ["a", "b"].map(|name| (LogProducers::new(&budget), open(&dir.path().join(name))));
    for (producers, log) in &logs {
        append(producers, log, stamp(1, 0, 0), &[record(b"x")]);
    }
    let (closed, log) = &logs[1];
    closed.save_before_close(log);
    let is_loaded = logs.each_ref().map(|(it, _)| it.complete_table(Offset(0)).is_some());
    assert_eq!(is_loaded, [true, false]);
}

#[test]
fn idle_tables_beyond_the_budget_are_saved_and_dropped_and_come_back() {
    // Two tables of one producer fit. No frame is scanned, so only a file can bring a table back.
    let budget = ProducerBudget::new(0, 1400);
    let dir = tempfile::tempdir().unwrap();
    let logs =
        ["a", "b", "c"].map(|name| (LogProducers::new(&budget), open(&dir.path().join(name))));
    let content = BatchContent::of([record(b"x")].into_iter());
    for (producers, log) in &logs {
        append(producers, log, stamp(1, 0, 0), &[record(b"x")]);
        producers.with_table(log, |loaded| {
            log.append(&Append::new(&[record(b"x")])).unwrap();
            loaded.table.note(stamp(1, 0, 1), content, Offset(1));
            loaded.advance(Offset(2), 100);
        });
    }
    let is_loaded = || logs.each_ref().map(|(it, _)| it.complete_table(Offset(0)).is_some());
    let save_all = |now| logs.each_ref().map(|(it, log)| it.save_to_unload(log, now));

    let now = Instant::now();
    assert_eq!(save_all(now), [false; 3], "a table in use is saved");
    budget.unload_idle(now + IDLE_TIME, u64::MAX);
    assert_eq!((is_loaded(), budget.used_bytes()), ([true; 3], 3 * 512));
    let warnings = [0, 1, 2, 3].map(|minutes| budget.warn_if_exceeded(now + minutes * IDLE_TIME));
    assert_eq!(warnings, [false, false, true, false]);

    assert_eq!(save_all(now + IDLE_TIME), [true, false, false]);
    assert_eq!((is_loaded(), budget.used_bytes()), ([false, true, true], 2 * 512));
    assert!(!budget.warn_if_exceeded(now + 100 * IDLE_TIME));

    let (producers, log) = &logs[0];
    let claim = Claim::of(stamp(1, 0, 1));
    let retry = producers.with_table(log, |it| it.table.decide(&claim, content, Offset(2)));
    assert_eq!(retry, Ok(Some(Decision::Duplicate(Offset(1)))));
    budget.unload_idle(Instant::now(), 0);
    assert_eq!(is_loaded(), [true; 3], "a saved table in use is dropped");
}
