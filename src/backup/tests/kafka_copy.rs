//! Tests how the copy of a Kafka partition is stored, without a broker.

use std::iter;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::{BACKUP, pass};
use crate::log::copies::backup::BackupDir;
use crate::log::copies::backup::kafka_copy::{FoundInCopy, KafkaCopy};
use crate::log::copies::backup::kafka_record::{KafkaRecord, Unstorable};
use crate::log::for_tests::verify_on;
use crate::log::fs::{FileSystem, OsFileSystem};
use crate::log::{
    CatalogReader, DEFAULT_MAX_RECORD_BYTES, LogConfig, LogEntry, LogError, LogId, LogName,
    LogReader, LogSet, LogSettings, Offset, PackOptions,
};
use crate::text::time::now_us;

type Headers<'a> = &'a [(&'a [u8], Option<&'a [u8]>)];

fn entry() -> LogEntry {
    LogEntry::new(LogName::new("orders").unwrap(), LogId(7), LogSettings::default())
}

/// Opens the copy, and creates it at `start` if need be.
fn open_on(
    fs: Arc<dyn FileSystem>,
    dir: &Path,
    start: u64,
) -> Result<(BackupDir, KafkaCopy), LogError> {
    let backup = BackupDir::open_on(fs, dir, Offset(0))?;
    if backup.catalog()?.n_named() == 0 {
        backup.create_all(&[(entry(), Offset(start))])?;
    }
    backup.mark_complete()?;
    backup.mark_finished(&entry())?;
    let copy = backup.open_kafka_copy(&entry())?;
    Ok((backup, copy))
}

fn open(disk: &MemoryDisk, start: u64) -> (BackupDir, KafkaCopy) {
    open_on(Arc::new(disk.clone()), Path::new(BACKUP), start).unwrap()
}

fn reader(disk: &MemoryDisk) -> LogReader {
    CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP))
        .unwrap()
        .read(&entry())
        .unwrap()
}

fn record<'a>(
    offset: u64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    headers: Headers<'a>,
) -> KafkaRecord<'a, impl Clone + Iterator<Item = (&'a [u8], Option<&'a [u8]>)>> {
    KafkaRecord {
        offset: Offset(offset),
        timestamp_ms: 1_000,
        key,
        value,
        headers: headers.iter().copied(),
    }
}

fn put(copy: &mut KafkaCopy, offset: u64, value: &[u8]) -> Result<(), LogError> {
    copy.put(record(offset, None, Some(value), &[])).map(Result::unwrap)
}

/// The offsets of all records, and the bounds of the log.
fn content(disk: &MemoryDisk) -> (Vec<u64>, Range<u64>) {
    let log = reader(disk);
    let mut scan = log.scan(log.lowest_offset()).unwrap();
    let offsets = iter::from_fn(|| scan.next_record().map(|record| record.unwrap().offset.0));
    (offsets.collect(), log.lowest_offset().0..log.next_offset().0)
}

fn assert_intact(disk: &MemoryDisk) {
    let dir = Path::new(BACKUP).join(format!("logs/orders@{}", entry().id));
    let report = verify_on(Arc::new(disk.clone()), &dir, &|_| {}).unwrap();
    assert!(report.findings.is_empty(), "{:?}", report.findings);
}

#[test]
fn null_and_empty_parts_of_a_record_stay_apart() {
    let disk = MemoryDisk::new(true);
    let (backup, mut copy) = open(&disk, 0);
    let parts = [None, Some(&b""[..]), Some(b"x")];
    let lists: [Headers<'_>; 4] = [
        &[(b"a", None), (b"", Some(b"")), (b"a", Some(b"1"))],
        &[],
        &[(b"a", Some(b""))],
        &[(b"a", None)],
    ];
    let pairs = parts.into_iter().flat_map(|key| parts.map(|value| (key, value)));
    let cases = pairs.flat_map(|pair| lists.map(|headers| (pair, headers)));
    let records = Vec::from_iter(
        (0..).zip(cases).map(|(at, ((key, value), headers))| record(at, key, value, headers)),
    );
    records.iter().for_each(|record| copy.put(record.clone()).unwrap().unwrap());
    copy.finish().unwrap();
    assert_eq!(reader(&disk).pack_status().n_packs, 0, "records without gaps are stored plain");
    let copy = backup.open_kafka_copy(&entry()).unwrap();
    for own in &records {
        let found = copy.find(own.offset).unwrap();
        let is_equal = |other: &&_| {
            found
                == FoundInCopy::Record(
                    KafkaRecord { offset: own.offset, ..Clone::clone(*other) }.digest(),
                )
        };
        let equal = Vec::from_iter(records.iter().filter(is_equal).map(|other| other.offset));
        assert_eq!(equal, [own.offset]);
    }
}

#[test]
fn the_logs_time_is_the_greatest_plausible_time_of_a_producer() {
    let before_us = now_us();
    let year_2100_ms = 4_102_444_800_000;
    for odd_ms in [-1, year_2100_ms, i64::MAX] {
        let disk = MemoryDisk::new(true);
        let times_ms = [2_000, 1_000, 3_000, odd_ms, 4_000];
        for (offset, timestamp_ms) in (0..).zip(times_ms) {
            let (backup, mut copy) = open(&disk, 0);
            let record = KafkaRecord { timestamp_ms, ..record(offset, None, None, &[]) };
            copy.put(record.clone()).unwrap().unwrap();
            copy.finish().unwrap();
            let found = backup.open_kafka_copy(&entry()).unwrap().find(Offset(offset));
            assert_eq!(
                found.unwrap(),
                FoundInCopy::Record(record.digest()),
                "the producer's time is kept"
            );
        }
        let log = reader(&disk);
        let times = [0, 1, 2, 3, 4].map(|at| log.read(Offset(at)).unwrap().timestamp_us.unwrap());
        assert_eq!(times[..3], [2_000_000, 2_000_000, 3_000_000]);
        assert!((before_us..=now_us()).contains(&times[3]) && times[4] == times[3], "{times:?}");
    }
}

#[test]
fn a_record_that_would_change_ends_the_copy_at_its_offset() {
    let large = vec![0; DEFAULT_MAX_RECORD_BYTES as usize + 1];
    let max = DEFAULT_MAX_RECORD_BYTES;
    let reserved = Unstorable::ReservedHeader { name: "proglog-null-value".to_owned() };
    let cases: [(&[u8], Headers<'_>, _); 3] = [
        (&large, &[], Unstorable::TooLarge { bytes: max + 1, max }),
        (b"", &[(b"proglog-null-value", Some(b""))], reserved),
        (b"", &[(b"\xFF", None)], Unstorable::HeaderNotUtf8),
    ];
    for (value, headers, reason) in cases {
        let disk = MemoryDisk::new(true);
        let (_backup, mut copy) = open(&disk, 0);
        put(&mut copy, 0, b"a").unwrap();
        assert_eq!(copy.put(record(3, None, Some(value), headers)).unwrap(), Err(reason));
        copy.finish().unwrap();
        assert_eq!(content(&disk), (vec![0], 0..3));
    }
}

#[test]
fn gaps_stay_gaps_in_a_copy_and_in_its_backup() {
    const FAR: u64 = 9_000_000_000;
    let cases: [(&[u64], Range<u64>); 5] =
        [(&[], 40..40), (&[], 0..5), (&[0], 0..1), (&[0, 1, 4], 0..6), (&[7, FAR], 5..2 * FAR)];
    for (offsets, bounds) in cases {
        let dir = tempfile::tempdir().unwrap();
        let (backup, mut copy) = open_on(Arc::new(OsFileSystem), dir.path(), bounds.start).unwrap();
        offsets.iter().for_each(|offset| put(&mut copy, *offset, b"a").unwrap());
        copy.skip_to(Offset(bounds.end));
        copy.finish().unwrap();
        drop(backup);
        let disk = MemoryDisk::new(true);
        // The second pass compares the two logs.
        (0..2).for_each(|_| drop(pass(dir.path(), &disk).unwrap()));
        assert_eq!(content(&disk), (offsets.to_vec(), bounds));
        assert_intact(&disk);
    }
}

#[test]
fn the_first_compaction_sees_all_keys_of_copied_packs() {
    let disk = MemoryDisk::new(true);
    let value = Some(&b"1"[..]);
    let steps = [
        [(0, b"a", value), (2, b"b", value)],
        [(4, b"a", None), (6, b"c", value)],
        [(8, b"c", value), (9, b"d", value)],
    ];
    for step in steps {
        let (_backup, mut copy) = open(&disk, 0);
        for (offset, key, value) in step {
            copy.put(record(offset, Some(key), value, &[])).unwrap().unwrap();
        }
        copy.finish().unwrap();
    }
    let logs =
        LogSet::open_on(Arc::new(disk.clone()), Path::new(BACKUP), LogConfig::default()).unwrap();
    let log = logs.get(&entry().name).unwrap();
    let retain_deletes = Some(std::time::Duration::ZERO);
    let options = PackOptions { compact: true, retain_deletes, ..PackOptions::default() };
    for _ in 0..3 {
        log.pack(&options).unwrap();
    }
    log.close().unwrap();
    assert_eq!(content(&disk), (vec![2, 8, 9], 0..10), "`a` and its purged marker are gone");
}

#[test]
fn a_pack_ends_at_64_mib() {
    let dir = tempfile::tempdir().unwrap();
    let (backup, mut copy) = open_on(Arc::new(OsFileSystem), dir.path(), 0).unwrap();
    copy.compress(&backup).unwrap();
    let value = vec![0; 1 << 20];
    (0..65).for_each(|offset| put(&mut copy, offset, &value).unwrap());
    // Like a kill, this loses the pack that is being written.
    drop(copy);
    let copy = backup.open_kafka_copy(&entry()).unwrap();
    assert_eq!(copy.offsets(), Offset(0)..Offset(63));
    assert!(copy.size_from(Offset(0)) < 1 << 20, "it isn't compressed");
}

/// Copies the steps from the copy's end up to `n_steps`, as `--follow` does, and counts the finished ones. Each step
/// has four offsets: with four records, or with two and a marker, or lost.
fn follow(disk: &MemoryDisk, n_steps: u64, n_finished: &mut u64) -> Result<(), LogError> {
    let (backup, copy) = open_on(Arc::new(disk.clone()), Path::new(BACKUP), 0)?;
    for step in copy.finish()?.end.0 / 4..n_steps {
        let mut copy = backup.open_kafka_copy(&entry())?;
        let end = Offset(4 * step + 4);
        let next = copy.offsets().end.0;
        offsets_of(step)
            .filter(|at| *at >= next)
            .try_for_each(|at| put(&mut copy, at, &[7; 40]))?;
        if step % 7 == 5 {
            copy.mark_lost(end)?
        } else {
            copy.skip_to(end)
        }
        copy.pack(&entry(), false, &|| false)?;
        copy.finish()?;
        *n_finished = step + 1;
    }
    Ok(())
}

fn offsets_of(step: u64) -> Range<u64> {
    match step % 7 {
        2 => 4 * step..4 * step + 4,
        5 => 0..0,
        _ => 4 * step + 1..4 * step + 3,
    }
}

#[test]
fn following_a_transactional_partition_leaves_at_most_ten_packs() {
    let disk = MemoryDisk::new(true);
    for n_steps in (20..=200).step_by(20) {
        follow(&disk, n_steps, &mut 0).unwrap();
        assert!(reader(&disk).segments().len() <= 10, "after {n_steps} steps");
    }
    assert_eq!(content(&disk), ((0..200).flat_map(offsets_of).collect(), 0..800));
    assert!(matches!(reader(&disk).read(Offset(20)), Err(LogError::Lost { .. })));
}

#[test]
fn a_copy_is_durable_when_it_ends_and_continues_after_a_crash_at_any_call() {
    const N_STEPS: u64 = 11;
    let expected = (Vec::from_iter((0..N_STEPS).flat_map(offsets_of)), 0..4 * N_STEPS);
    let random = &mut Random::new(1);
    let step = std::env::var("PROGLOG_SAMPLE").map_or(7, |step| step.parse().unwrap());
    for n_calls in (0..).step_by(step) {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        disk.end_after(n_calls);
        let mut n_finished = 0;
        let result = follow(&disk, N_STEPS, &mut n_finished);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");
        for end in [End::Killed, End::PowerCut] {
            let disk = disk.after(end, random);
            assert!(
                open(&disk, 0).1.offsets().end.0 >= 4 * n_finished,
                "LOST after {n_calls} calls"
            );
            follow(&disk, N_STEPS, &mut 0).unwrap();
            assert!(
                content(&disk.after(End::PowerCut, random)) == expected,
                "LOST after {n_calls} calls"
            );
        }
        if !was_interrupted {
            let disk = disk.after(End::PowerCut, random);
            return assert!(reader(&disk).segments().len() < 9, "nothing was merged");
        }
    }
}

/// A disk with a copy of the offsets up to 40. It has a plain segment with the first `n_plain` of them, and a pack with
/// the others, of which the even ones up to 28 have records, and 30 to 35 are lost.
fn uncut(n_plain: u64) -> MemoryDisk {
    let disk = MemoryDisk::new(true);
    let (_backup, mut copy) = open(&disk, 0);
    (0..n_plain).for_each(|at| put(&mut copy, at, b"a").unwrap());
    copy.flush().unwrap();
    if n_plain < 40 {
        (n_plain..30).step_by(2).for_each(|at| put(&mut copy, at, b"a").unwrap());
        copy.skip_to(Offset(30));
        copy.mark_lost(Offset(36)).unwrap();
        copy.skip_to(Offset(40));
    }
    copy.finish().unwrap();
    disk
}

fn cut(disk: &MemoryDisk, start: u64) -> Result<(), LogError> {
    let (_backup, mut copy) = open_on(Arc::new(disk.clone()), Path::new(BACKUP), 0)?;
    copy.prune_exactly(Offset(start))?;
    copy.finish().map(drop)
}

/// What [`content`] has to return after a cut at `start`.
fn content_from(disk: &MemoryDisk, start: u64) -> (Vec<u64>, Range<u64>) {
    let (offsets, bounds) = content(disk);
    (offsets.into_iter().filter(|at| *at >= start).collect(), start..bounds.end)
}

#[test]
fn a_copy_can_be_cut_at_any_offset() {
    for n_plain in [0, 10, 40] {
        for start in [0, 1, 9, 10, 11, 12, 29, 33, 38, 40] {
            let disk = uncut(n_plain);
            let expected = content_from(&disk, start);
            cut(&disk, start).unwrap();
            assert_eq!(content(&disk), expected, "{n_plain} {start}");
            let is_lost = matches!(reader(&disk).read(Offset(35)), Err(LogError::Lost { .. }));
            assert_eq!(is_lost, n_plain < 40 && start <= 35, "{n_plain} {start}");
            if n_plain == 40 {
                assert_intact(&disk);
            }
        }
    }
}

#[test]
fn a_crash_at_any_call_of_an_exact_pruning_loses_no_later_record() {
    let random = &mut Random::new(2);
    for (n_plain, start) in [(40, 7), (10, 15)] {
        let before = uncut(n_plain);
        let expected = content_from(&before, start);
        for n_calls in 0.. {
            let disk = before.after(End::Killed, random);
            disk.end_after(n_calls);
            let result = cut(&disk, start);
            let was_interrupted = disk.has_ended();
            assert!(result.is_ok() || was_interrupted, "{result:?}");
            for end in [End::Killed, End::PowerCut] {
                let disk = disk.after(end, random);
                assert_eq!(content_from(&disk, start), expected, "LOST after {n_calls} calls");
                cut(&disk, start).unwrap();
                let disk = disk.after(End::PowerCut, random);
                assert_eq!(content(&disk), expected, "after {n_calls} calls");
            }
            if !was_interrupted {
                break;
            }
        }
    }
}

#[test]
fn a_log_that_begins_and_ends_with_gaps_has_the_times_of_its_records() {
    let disk = MemoryDisk::new(true);
    let (backup, mut copy) = open(&disk, 0);
    for (offset, timestamp_ms) in [(3, 1_000), (4, 2_000)] {
        copy.put(KafkaRecord { timestamp_ms, ..record(offset, None, None, &[]) }).unwrap().unwrap();
    }
    copy.finish().unwrap();
    // Each of these steps adds a pack without records.
    for end in [6, 9_000_000_000] {
        let mut copy = backup.open_kafka_copy(&entry()).unwrap();
        copy.skip_to(Offset(end));
        copy.finish().unwrap();
        let ends = reader(&disk).ends().unwrap();
        let times = [ends.first_timestamp_us, ends.last_timestamp_us];
        assert_eq!(times, [Some(1_000_000), Some(2_000_000)]);
        assert!(ends.checksums.is_some());
    }
    assert!(!reader(&disk).pack_status().was_compacted(), "gaps alone aren't a compaction");
}
