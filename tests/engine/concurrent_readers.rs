//! Several users of one log: readers while it's truncated, a second writer, and threads that wait
//! for records.

use std::fs;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use proglog::testing::log::fs::{FileSystem, LockKind, OsFileSystem};
use proglog::testing::log::{
    Consent, EntryState, Log, LogConfig, LogError, LogReader, Offset, PackOptions, Scan,
    dump_index, repair, verify_on,
};
use proglog::testing::private_methods::*;

use crate::disk::{Call, Disk};
use crate::support::{
    LogDir, append, assert_built, bases, build, build_and_kill, damage, intact_records,
    small_segments, verify,
};
use crate::waiting::PATIENCE;

#[test]
fn readers_go_on_while_old_segments_are_removed() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), small_segments()).expect("a new log");
    let done = AtomicBool::new(false);
    let n_ready = AtomicUsize::new(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            while n_ready.load(Ordering::SeqCst) < 2 {
                thread::yield_now();
            }
            for offset in 0..3000_u64 {
                append(&log, &[&offset.to_be_bytes().repeat(4)]).expect("an append");
                if offset % 50 == 49 {
                    log.truncate_before(Offset(offset - 30)).expect("a truncated log");
                }
            }
            done.store(true, Ordering::SeqCst);
        });
        scope.spawn(|| {
            n_ready.fetch_add(1, Ordering::SeqCst);
            while !done.load(Ordering::SeqCst) {
                let from = log.lowest_offset();
                check_dense(log.scan(from), from);
            }
        });
        scope.spawn(|| {
            let reader = LogReader::open(&dir.path()).expect("a reader");
            n_ready.fetch_add(1, Ordering::SeqCst);
            while !done.load(Ordering::SeqCst) {
                reader.refresh().expect("a look");
                let from = reader.lowest_offset();
                check_dense(reader.scan(from), from);
            }
            reader.refresh().expect("a look");
            assert_eq!(reader.next_offset(), Offset(3000));
            assert_eq!(reader.lowest_offset(), log.lowest_offset());
        });
    });
    assert!(log.lowest_offset() > Offset(2000), "nothing was removed");
}

/// Reads to the end. The only allowed error is that the next records were removed.
fn check_dense(scan: Result<Scan, LogError>, from: Offset) {
    let mut scan = match scan {
        Ok(scan) => scan,
        Err(LogError::OutOfRange { lowest, .. }) if lowest > from => return,
        Err(error) => panic!("scan from {from}: {error}"),
    };
    let mut next = from.0;
    loop {
        match scan.next_record() {
            Some(Ok(record)) => {
                assert_eq!(record.offset.0, next);
                assert_eq!(record.value, next.to_be_bytes().repeat(4));
                next += 1;
            }
            Some(Err(LogError::OutOfRange { lowest, .. })) if lowest.0 > next => return,
            Some(Err(error)) => panic!("at {next}: {error}"),
            None => return,
        }
    }
}

#[test]
fn a_second_writer_is_rejected_at_once() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), small_segments()).expect("a new log");
    append(&log, &[b"first"]).expect("an append");
    let started = Instant::now();
    let second = Log::open(&dir.path(), small_segments());
    assert!(matches!(second, Err(LogError::InUse { .. })), "{second:?}");
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert!(LogReader::open(&dir.path()).expect("a reader").has_writer());
    append(&log, &[b"the first goes on"]).expect("an append");
    drop(log);
    assert!(!LogReader::open(&dir.path()).expect("a reader").has_writer());
    let log = Log::open(&dir.path(), small_segments()).expect("the next writer");
    assert_eq!(log.next_offset(), Offset(2));
}

/// The writer was killed before it wrote the last index entry. While there is a writer that record
/// isn't committed; without one it counts.
#[test]
fn a_reader_whose_look_fails_still_notices_that_the_writer_has_gone() {
    let config = LogConfig { segment_bytes: 1 << 20, ..small_segments() };
    let dir = build_and_kill(&config, 10);
    let disk = Disk::default();
    let index = fs::OpenOptions::new().write(true).open(dir.file("0.index")).expect("an index");
    index.write_all_at(&[0; 12], 9 * 12).expect("an entry less");
    let writer = OsFileSystem.lock_dir(&dir.path(), LockKind::Exclusive).expect("a lock");
    let reader = LogReader::open_on(Arc::new(disk.clone()), &dir.path()).expect("a reader");
    assert_eq!((reader.has_writer(), reader.next_offset()), (true, Offset(9)));
    drop(writer);
    disk.fail_next(Call::List, 5);
    reader.refresh().expect_err("a look that fails");
    reader.refresh().expect("a look");
    assert_eq!((reader.has_writer(), reader.next_offset()), (false, Offset(10)));
}

/// Nobody writes to a damaged log. So all of its intact records count, whoever has it open.
#[test]
fn readers_see_all_intact_records_of_a_damaged_log_that_is_open() {
    let dir = build(&small_segments(), 60);
    damage(&dir, 0);
    let bases = bases(&dir.path());
    for base in &bases[..2] {
        fs::remove_file(dir.file(&format!("{base}.index"))).expect("an index less");
    }
    // The newest segment as a power cut may leave it: its records were synced, their entries not.
    let newest = bases.last().expect("a segment");
    fs::write(dir.file(&format!("{newest}.index")), [0; 4097]).expect("an index without entries");
    let before = verify(&dir.path());
    let log = Log::open(&dir.path(), small_segments()).expect("a damaged log");
    assert!(matches!(log.refusal(), Some(LogError::Damaged { .. })), "{:?}", log.refusal());
    let reader = LogReader::open(&dir.path()).expect("a reader");
    let (seen, skipped) = intact_records(reader.scan(Offset(0)).expect("a scan"));
    assert_eq!(skipped, [0]);
    assert_built(&seen, 1, 60);
    assert_eq!(verify(&dir.path()), before);
    let second = Log::open(&dir.path(), small_segments());
    assert!(matches!(second, Err(LogError::InUse { .. })), "{second:?}");
    let repaired = repair(&dir.path(), Consent::AcceptLoss);
    assert!(matches!(repaired, Err(LogError::InUse { .. })), "{repaired:?}");
    drop(log);
    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
}

/// Holds `look` before each of the files that it opens in turn, while the writer seals and compresses all segments, and
/// perhaps removes them. `look` returns the end of the log.
fn look_amid_a_rotation(look: impl Fn(Arc<dyn FileSystem>, &Path) -> Offset + Sync) {
    const N_RECORDS: u64 = 8;
    for removes in [false, true] {
        for n_opened in 0.. {
            let dir = LogDir::new();
            let path = dir.path();
            let config = LogConfig { segment_bytes: 1024, ..small_segments() };
            let log = Log::open(&path, config).expect("a new log");
            for _ in 0..N_RECORDS {
                append(&log, &[&[7; 300]]).expect("an append");
            }
            let disk = Disk::default();
            let gate = disk.hold_others(Call::Open);
            (0..n_opened).for_each(|_| gate.let_one_through());

            let was_held = thread::scope(|scope| {
                let looking = scope.spawn(|| look(Arc::new(disk.clone()), &path));
                let was_held = gate.wait_for_or(n_opened + 1, || looking.is_finished());
                let mut options = PackOptions::default();
                options.compress = true;
                let end = if removes { log.next_offset() } else { Offset(0) };
                let rotated = log
                    .seal()
                    .and_then(|()| log.pack(&options))
                    .and_then(|_| log.truncate_before(end));
                gate.open();
                rotated.expect("a rotation");
                let end = looking.join().expect("a result");
                assert_eq!(end, Offset(N_RECORDS), "after {n_opened} files, removing: {removes}");
                was_held
            });
            if !was_held {
                assert!(n_opened >= 6, "the segments weren't opened");
                break;
            }
        }
    }
}

#[test]
fn a_reader_finds_the_end_amid_a_rotation() {
    look_amid_a_rotation(|fs, dir| {
        let reader = LogReader::open_on(fs, dir).expect("a reader");
        assert_eq!(reader.recovery().damage, []);
        reader.next_offset()
    });
}

#[test]
fn a_check_finds_the_end_and_nothing_else_amid_a_rotation() {
    look_amid_a_rotation(|fs, dir| {
        let report = verify_on(fs, dir, &|_| {}).expect("a report");
        assert_eq!(report.findings, []);
        report.next_offset
    });
}

#[test]
fn a_dump_finds_no_bad_entry_if_its_segment_is_sealed_meanwhile() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    // The store gets preallocated space, and is too long to be read at once.
    for _ in 0..200 {
        append(&log, &[&[7; 20_000]]).expect("an append");
    }
    let mut states = Vec::new();
    let dumped = dump_index(&dir.path(), None, &mut |entry| {
        log.seal().expect("sealed");
        states.push(entry.state);
        ControlFlow::Continue(())
    });
    dumped.expect("a dump");
    assert_eq!(states, vec![EntryState::Ok; 200]);
}

/// Hides the index of a closed log's newest segment. The returned closure brings it back, like a writer that has
/// created the segment's store just before a listing, and has ended since.
fn delay_newest_index(dir: &Path, base: u64) -> impl Fn() + Sync + use<> {
    let path = dir.join(format!("{base}.index"));
    let bytes = fs::read(&path).expect("an index");
    fs::remove_file(&path).expect("removed");
    move || {
        if !path.exists() {
            fs::write(&path, &bytes).expect("written");
        }
    }
}

#[test]
fn a_dump_finds_an_index_that_is_newer_than_its_listing() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    append(&log, &[b"a"]).expect("an append");
    log.seal().expect("sealed");
    append(&log, &[b"b"]).expect("an append");
    log.close().expect("a clean close");
    drop(log);

    let create_index = delay_newest_index(&dir.path(), 1);
    let mut states = Vec::new();
    let dumped = dump_index(&dir.path(), None, &mut |entry| {
        create_index();
        states.push(entry.state);
        ControlFlow::Continue(())
    });
    dumped.expect("a dump");
    assert_eq!(states, vec![EntryState::Ok; 2]);
}

#[test]
fn a_check_finds_an_index_that_is_newer_than_its_listing() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), LogConfig::default()).expect("a new log");
    append(&log, &[b"a"]).expect("an append");
    log.close().expect("a clean close");
    drop(log);

    let create_index = delay_newest_index(&dir.path(), 0);
    let report = verify_on(Arc::new(OsFileSystem), &dir.path(), &|_| create_index());
    let findings = report.expect("a report").findings;
    assert!(findings.is_empty(), "{findings:?}");
}

#[test]
fn who_waits_for_a_record_is_woken_by_it() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), small_segments()).expect("a new log");
    assert!(!log.wait_for(Offset(0), Duration::from_millis(20)), "nothing is there yet");
    let started = Instant::now();
    thread::scope(|scope| {
        let waiting: Vec<_> = (0..4)
            .map(|offset| {
                scope.spawn({
                    let log = &log;
                    move || log.wait_for(Offset(offset), PATIENCE)
                })
            })
            .collect();
        let outside = scope.spawn(|| {
            let reader = LogReader::open(&dir.path()).expect("a reader");
            reader.wait_for(Offset(3), PATIENCE).expect("a look")
        });
        append(&log, &[b"a"]).expect("an append");
        append(&log, &[b"b", b"c", b"d"]).expect("an append");
        assert!(waiting.into_iter().all(|waiting| waiting.join().expect("a result")));
        assert!(outside.join().expect("a result"));
    });
    assert!(started.elapsed() < PATIENCE / 2, "only its timeout has ended a wait");
}

#[test]
fn who_waits_is_told_when_the_log_closes() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), small_segments()).expect("a new log");
    thread::scope(|scope| {
        let started = Instant::now();
        let waiting = scope.spawn(|| log.wait_for(Offset(0), PATIENCE));
        log.close().expect("a clean close");
        assert!(!waiting.join().expect("a result"));
        assert!(started.elapsed() < PATIENCE / 2, "it waited on");
    });
    assert!(matches!(append(&log, &[b"x"]), Err(LogError::Closed)));
}
