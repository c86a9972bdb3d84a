//! Isolation, for the log's writer and for a reader beside it.

mod damage;
mod golden;
mod other_process;
pub(in crate::log::log) mod scene;

use std::ops::Range;
use std::time::Duration;
use std::{fs, thread};

use self::scene::{ABORT, COMMIT, Scene, drawing, offsets, offsets_in_runs};
use crate::log::checking::verify::verify;
use crate::log::copies::receiver::Receiver;
use crate::log::format::record::NewRecord;
use crate::log::transactions::RecordOutcome;
use crate::log::types::{CatalogError, Durability, LogError, Offset, TransactionError};
use crate::log::{Frames, Log, LogConfig, PackOptions, Verdict};

#[test]
fn every_reader_skips_aborted_records_and_waits_at_the_oldest_open_transaction() {
    let scene = drawing();
    let committed = scene.log.committed();
    let reader = scene.reader();
    let scans = [scene.log.scan(Offset(0)), committed.scan(Offset(0)), reader.scan(Offset(0))];
    let mut scans = scans.map(Result::unwrap);
    for scan in &mut scans {
        assert_eq!((offsets(scan), scan.position()), (vec![0, 1, 3], Offset(4)));
    }
    let stable = [scene.log.stable_offset(), committed.stable_offset(), reader.next_offset()];
    let ends = [scene.log.next_offset(), committed.append_offset(), reader.append_offset()];
    assert_eq!((stable, ends), ([Offset(4); 3], [Offset(6); 3]));
    assert_eq!(scene.log.committed_offset(), Offset(4));
    assert_eq!(offsets_in_runs(&mut reader.scan(Offset(0)).unwrap()), [0, 1, 3]);

    scene.end("third", COMMIT);
    assert!(reader.refresh().unwrap());
    for scan in &mut scans {
        assert_eq!(offsets(scan), [4, 5]);
    }
}

#[test]
fn a_read_by_offset_rejects_an_aborted_record_and_takes_a_held_back_one_for_unwritten() {
    let scene = drawing();
    let reader = scene.reader();
    let read =
        |offset| [scene.log.read(offset), scene.log.committed().read(offset), reader.read(offset)];
    assert!(read(Offset(3)).iter().all(Result::is_ok));
    for result in read(Offset(2)) {
        assert!(matches!(result, Err(LogError::Aborted { offset: Offset(2) })), "{result:?}");
    }
    for result in read(Offset(4)).into_iter().chain(read(Offset(5))) {
        assert!(matches!(result, Err(LogError::OutOfRange { next: Offset(4), .. })), "{result:?}");
    }
}

#[test]
fn an_offset_between_the_stable_offset_and_the_end_is_valid_and_has_nothing_yet() {
    let scene = drawing();
    let reader = scene.reader();
    let mut scans = [scene.log.scan(Offset(5)).unwrap(), reader.scan(Offset(5)).unwrap()];
    assert!(scans.iter_mut().all(|scan| scan.next_record().is_none()));
    assert!(scene.log.scan(Offset(6)).is_ok() && scene.log.scan(Offset(7)).is_err());
    assert!(!scene.log.wait_for(Offset(4), Duration::ZERO));
    assert!(!reader.wait_for(Offset(4), Duration::ZERO).unwrap());
    assert_eq!(scene.log.offset_at_time(u64::MAX).unwrap(), Offset(4));
    assert_eq!(reader.offset_at_time(u64::MAX).unwrap(), Offset(4));

    scene.end("third", ABORT);
    reader.refresh().unwrap();
    assert!(scans.iter_mut().all(|scan| offsets(scan) == [5]));
}

#[test]
fn the_end_of_a_transaction_wakes_the_readers_that_wait_behind_it() {
    let scene = drawing();
    let reader = scene.reader();
    let max_wait = Duration::from_secs(60);
    thread::scope(|scope| {
        let own = scope.spawn(|| scene.log.wait_for(Offset(5), max_wait));
        let other = scope.spawn(|| reader.wait_for(Offset(5), max_wait).unwrap());
        scene.end("third", ABORT);
        assert!(own.join().unwrap() && other.join().unwrap());
    });
}

/// Frames take different ways through a scan, depending on their length and on where they are.
#[test]
fn the_rule_holds_for_records_of_any_length_in_plain_and_packed_segments() {
    let scene = Scene::new();
    let mut expected = Vec::new();
    // More than 127 transactions, so that some numbers take two bytes.
    for round in 0..130 {
        let value = vec![b'v'; if round == 7 || round == 8 { 1_200_000 } else { round * 5 }];
        let number = scene.join("worker");
        let first =
            scene.append_records(&[NewRecord::new(&value); 2], number).unwrap().first_offset;
        scene.end("worker", if round % 2 == 0 { COMMIT } else { ABORT });
        if round % 2 == 0 {
            expected.extend([first.0, first.0 + 1]);
        }
        // This key ends like the number of an aborted transaction.
        let plain = NewRecord { key: Some(b"\x70\x02"), ..NewRecord::new(&value) };
        expected.push(scene.append_records(&[plain], 0).unwrap().first_offset.0);
    }
    for _ in 0..2 {
        assert_eq!(offsets(&mut scene.log.scan(Offset(0)).unwrap()), expected);
        assert_eq!(offsets(&mut scene.reader().scan(Offset(0)).unwrap()), expected);
        assert_eq!(offsets_in_runs(&mut scene.log.scan(Offset(0)).unwrap()), expected);
        scene.log.seal().unwrap();
        scene.log.pack(&PackOptions { compress: true, ..PackOptions::default() }).unwrap();
    }
}

#[test]
fn a_scan_with_a_limit_pauses_among_aborted_records_and_always_moves_on() {
    let scene = Scene::new();
    let number = scene.join("worker");
    scene.append_records(&[NewRecord::new(&[0; 1000]); 5], number).unwrap();
    scene.end("worker", ABORT);
    scene.append(0);
    let mut scan = scene.log.scan(Offset(0)).unwrap();
    scan.limit_skipping(2000);
    let steps = [(); 3].map(|()| (offsets(&mut scan), scan.position().0));
    assert_eq!(steps, [(vec![], 2), (vec![], 4), (vec![5], 6)]);
}

#[test]
fn raw_reads_and_timestamps_ignore_the_rule() {
    let scene = drawing();
    assert_eq!(offsets(&mut scene.log.scan_raw(Offset(0)).unwrap()), [0, 1, 2, 3, 4, 5]);
    let newest = scene.log.read_raw(Offset(5)).unwrap().timestamp_us;
    assert_eq!(scene.log.ends().unwrap().last_timestamp_us, newest);
    assert_eq!(verify(scene.log.path(), &|_| ()).unwrap().verdict(), Verdict::Sound);
}

fn numbers_in(log: &Log) -> Vec<u64> {
    let mut scan = log.scan_raw(Offset(0)).unwrap();
    Vec::from_iter(std::iter::from_fn(|| Some(scan.next_record()?.unwrap().transaction())))
}

#[test]
fn a_copy_keeps_the_numbers_in_plain_segments_and_in_packs() {
    let scene = drawing();
    for compacted_to in [0, 1].map(Offset) {
        let frames =
            Frames { compacted_to, ..scene.log.read_frames(Offset(0)..Offset(6)).unwrap() };
        let dir = tempfile::tempdir().unwrap();
        let mut copy = Receiver::new(Log::open(dir.path(), LogConfig::default()).unwrap().into());
        copy.append(&frames).unwrap();
        copy.end_pack().unwrap();
        assert_eq!(numbers_in(&copy.log), [0, 1, 2, 1, 3, 0]);
    }
}

#[test]
fn the_writer_rejects_a_number_that_is_not_open() {
    let scene = drawing();
    for number in [1, 2, 4] {
        let error = scene.append_records(&[NewRecord::new(b"late")], number).unwrap_err();
        let not_open = LogError::from(TransactionError::NotOpen);
        assert_eq!(error.to_string(), not_open.to_string());
    }
    assert_eq!(scene.log.next_offset(), Offset(6));
}

#[test]
fn only_the_records_of_a_transaction_are_synced_against_the_policy() {
    let scene = drawing();
    assert_eq!(scene.log.durable_offset(), Offset(5));
    let appended = scene.append_records(&[NewRecord::new(b"more")], 3).unwrap();
    assert_eq!((appended.durability, scene.log.durable_offset()), (Durability::Fsync, Offset(7)));
}

#[test]
fn a_hold_keeps_the_stable_offset_where_the_log_is_about_to_join() {
    let scene = Scene::new();
    scene.append(0);
    let hold = scene.log.hold_stable_offset();
    scene.append(0);
    assert_eq!((hold.end, scene.log.stable_offset()), (Offset(1), Offset(1)));
    drop(hold);
    assert_eq!(scene.log.stable_offset(), Offset(2));
}

#[test]
fn truncation_stops_at_the_stable_offset_and_never_cuts_an_open_transaction() {
    let scene = Scene::new();
    scene.append(0);
    scene.log.seal().unwrap();
    scene.append(scene.join("worker"));
    scene.log.seal().unwrap();
    scene.append(0);
    assert_eq!(scene.log.truncate_before(Offset(3)).unwrap(), Offset(1));
    assert_eq!(scene.log.trim(Offset(3)).unwrap(), Offset(1));
    let error = scene.log.truncate_after(Offset(2)).unwrap_err();
    let LogError::Catalog(CatalogError::Transaction(error)) = error else { panic!("{error}") };
    assert!(matches!(error, TransactionError::Open { log } if log == "orders"));

    scene.end("worker", ABORT);
    assert_eq!(scene.log.trim(Offset(3)).unwrap(), Offset(3));
}

/// A log whose first segment, `0..2`, has an aborted record. Then it has two more segments with one record each.
fn with_old_abort() -> Scene {
    let scene = Scene::new();
    scene.append(0);
    scene.append(scene.join("worker"));
    scene.end("worker", ABORT);
    scene.save();
    for _ in 0..2 {
        scene.log.seal().unwrap();
        scene.append(0);
    }
    scene
}

#[test]
fn a_reader_with_a_removed_segment_open_never_shows_a_record_whose_abort_was_dropped() {
    let scene = with_old_abort();
    let mut scan = scene.log.scan(Offset(0)).unwrap();
    assert_eq!(scan.next_record().unwrap().unwrap().offset, Offset(0));
    scene.log.truncate_before(Offset(3)).unwrap();
    scene.save();
    assert_eq!(
        scene.log.outcomes().record_outcome(1),
        RecordOutcome::Committed,
        "the abort isn't dropped"
    );
    let result = scan.next_record().unwrap();
    assert!(matches!(result, Err(LogError::OutOfRange { lowest: Offset(3), .. })), "{result:?}");
}

#[test]
fn segments_that_come_back_after_their_aborts_were_dropped_stay_hidden() {
    let scene = with_old_abort();
    let paths = ["0.store", "0.index", "2.store", "2.index"].map(|it| scene.log.path().join(it));
    let removed = paths.map(|path| (fs::read(&path).unwrap(), path));
    scene.log.truncate_before(Offset(3)).unwrap();
    scene.save();
    let scene =
        scene.reopen(|| removed.iter().for_each(|(bytes, to)| fs::write(to, bytes).unwrap()));
    let reader = scene.reader();
    let kept: Range<Offset> = reader.lowest_offset()..reader.next_offset();
    assert_eq!((scene.log.lowest_offset(), kept), (Offset(3), Offset(3)..Offset(4)));
    assert!(matches!(reader.read(Offset(1)), Err(LogError::OutOfRange { .. })));
    assert!(!reader.refresh().unwrap());

    assert_eq!(scene.log.truncate_before(Offset(3)).unwrap(), Offset(3));
    assert!(removed.iter().all(|(_, path)| !path.exists()));
}

#[test]
fn a_log_that_has_never_joined_a_transaction_gets_no_file() {
    let scene = Scene::new();
    scene.append(0);
    scene.save();
    assert!(!scene.outcomes_path().exists() && scene.log.export_outcomes(None).unwrap().is_empty());
}
