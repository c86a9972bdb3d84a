//! The faster ways to scan and to copy a log give the same as the plain ones, on sound and damaged logs.

use tempfile::TempDir;

use super::*;
use crate::log::copies::receiver::Receiver;
use crate::log::for_tests::with_small_blocks;
use crate::log::fs::{Access, FileSystem, OsFileSystem};
use crate::log::packing::merge::GapPolicy;
use crate::log::{Append, Consent, FrameForm, PackOptions, SyncPolicy, repair, verify};

/// These logs are in real directories, since their indexes are too large for the simulated disk.
fn new_log(config: LogConfig) -> (TempDir, Log) {
    let dir = tempfile::tempdir().unwrap();
    let log = Log::open(dir.path(), config).unwrap();
    (dir, log)
}

fn reader(dir: &TempDir) -> LogReader {
    LogReader::open(dir.path()).unwrap()
}

/// Fixed seeds, or the one in `PROGLOG_SEED`. Each is printed before it is used.
fn seeds(n_seeds: u64) -> impl Iterator<Item = Random> {
    let chosen = std::env::var("PROGLOG_SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    chosen.map_or(0..n_seeds, |seed| seed..seed + 1).map(|seed| {
        println!("PROGLOG_SEED={seed}");
        Random::new(seed)
    })
}

/// Appends a batch in which a few records have no value, and some share their key.
fn append_plain(log: &Log, random: &mut Random) {
    let n_records = [1, 3, 60, 250][random.within(0..=3) as usize];
    let record = |_| {
        let n_words = if random.happens(3) { 0 } else { random.within(1..=40) };
        let value = format!("{:x} ", random.within(0..=999)).repeat(n_words as usize).into_bytes();
        let key = random.happens(20).then(|| vec![random.within(0..=200) as u8]);
        Record { value, key, ..Record::default() }
    };
    let records = Vec::from_iter((0..n_records).map(record));
    log.append(&Append::new(&Vec::from_iter(records.iter().map(borrowed)))).unwrap();
}

/// A log of plain and stored batches, whose segments are larger than a read buffer.
fn random_log(random: &mut Random, is_packed: bool) -> TempDir {
    let sync = if random.happens(50) { SyncPolicy::Always } else { SyncPolicy::Never };
    let (dir, log) = new_log(LogConfig { segment_bytes: 200_000, sync, ..LogConfig::default() });
    while log.next_offset() < Offset(2000) {
        match random.happens(15) {
            true => _ = samples(random, 1)[0].append_to(&log).unwrap(),
            false => append_plain(&log, random),
        }
    }
    if is_packed {
        log.seal().unwrap();
        let compact = random.happens(40);
        log.pack(&PackOptions { compress: true, compact, ..PackOptions::default() }).unwrap();
    }
    dir
}

/// Flips a bit, or writes zeros, somewhere in a store.
fn damage(dir: &TempDir, random: &mut Random) {
    let segments = reader(dir).segments();
    let segment = &segments[random.within(0..=segments.len() as u64 - 1) as usize];
    let path = dir.path().join(format!("{}.store", segment.base_offset));
    let store = OsFileSystem.open(&path, Access::ReadWrite).unwrap();
    // The first bytes stay, since a pack without its head isn't recognized.
    let Some(last) = store.len().unwrap().checked_sub(500).filter(|last| *last > 500) else {
        return;
    };
    let position = random.within(500..=last);
    let mut byte = [0];
    store.read_at(&mut byte, position).unwrap();
    let bytes = match random.happens(70) {
        true => vec![byte[0] ^ 1 << random.within(0..=7)],
        false => vec![0; random.within(1..=300) as usize],
    };
    store.write_at(&bytes, position).unwrap();
}

fn describe(record: &crate::log::RecordRef<'_>) -> String {
    let place = (record.segment, record.position, record.frame_bytes);
    let content = (crc32c::crc32c(record.value), record.key, record.headers.iter().count());
    format!("{} {place:?} {content:?} {:?}", record.offset, (record.timestamp_us, record.checksum))
}

/// All that a reader learns from a scan. `between` is called before each call of `next_record`.
fn trace(mut scan: Scan, mut between: impl FnMut(&mut Scan, &mut Vec<String>)) -> Vec<String> {
    let mut seen = Vec::new();
    loop {
        between(&mut scan, &mut seen);
        match scan.next_record() {
            None => break,
            Some(Ok(record)) => seen.push(describe(&record)),
            Some(Err(error)) => {
                let skipped = scan.skip_corrupt().unwrap();
                seen.push(format!("{error}; skipped {skipped:?}"));
                assert!(!skipped.is_empty(), "{error}");
            }
        }
    }
    seen.push(format!("ends at {}; lost {:?}", scan.position(), scan.take_lost()));
    seen
}

/// Compares scans with and without runs. Returns the number of records that runs have taken.
fn compare_scans(dir: &TempDir, random: &mut Random) -> usize {
    let reader = reader(dir);
    let from = Offset(random.within(0..=300));
    let mut n_in_runs = 0;
    let in_runs = trace(reader.scan(from).unwrap(), |scan, seen| {
        let to = scan.position().plus(if random.happens(20) { random.within(0..=9) } else { 9999 });
        let n_before = seen.len();
        scan.take_run(to, None, |record| {
            assert!(record.offset < to);
            let is_taken = !random.happens(1);
            seen.extend(is_taken.then(|| describe(record)));
            is_taken
        });
        n_in_runs += seen.len() - n_before;
    });
    let one_by_one = trace(reader.scan(from).unwrap(), |_, _| {});
    let difference = in_runs.iter().zip(&one_by_one).find(|(ours, theirs)| ours != theirs);
    assert_eq!((difference, in_runs.len()), (None, one_by_one.len()));
    n_in_runs
}

#[test]
fn a_scan_in_runs_sees_the_same_records_damage_and_losses() {
    let mut n_in_runs = 0;
    for mut random in seeds(12) {
        let random = &mut random;
        let is_packed = random.happens(40);
        let dir = random_log(random, is_packed);
        n_in_runs += compare_scans(&dir, random);
        for _ in 0..random.within(1..=6) {
            damage(&dir, random);
        }
        n_in_runs += compare_scans(&dir, random);
        repair(dir.path(), Consent::AcceptLoss).unwrap();
        n_in_runs += compare_scans(&dir, random);
    }
    assert!(n_in_runs > 0);
}

/// Other threads verify checksums for a scan after its first 4 MiB.
#[test]
fn a_run_stops_at_damage_that_another_thread_has_read() {
    let (dir, log) = new_log(LogConfig::default());
    log.append(&Append::new(&vec![NewRecord::new(&[b'v'; 4000]); 2500])).unwrap();
    let store = OsFileSystem.open(&dir.path().join("0.store"), Access::ReadWrite).unwrap();
    for position in [6_000_000, 8_000_000, 8_010_000] {
        store.write_at(b"x", position).unwrap();
    }
    let in_runs = trace(log.scan(Offset(0)).unwrap(), |scan, seen| {
        scan.take_run(Offset(u64::MAX), None, |record| {
            seen.push(describe(record));
            true
        });
    });
    assert_eq!(in_runs.iter().filter(|line| line.contains("skipped")).count(), 3);
    assert!(in_runs == trace(log.scan(Offset(0)).unwrap(), |_, _| {}));
}

/// The checksum of a run holds for intact frames in any order.
#[test]
fn a_run_stops_at_a_frame_in_the_place_of_another() {
    let (dir, log) = new_log(LogConfig::default());
    log.append(&Append::new(&[NewRecord::new(b"value"); 9])).unwrap();
    let [fifth, sixth] = [5, 6]
        .map(|offset| log.scan(Offset(offset)).unwrap().next_record().unwrap().unwrap().position.0);
    let store = OsFileSystem.open(&dir.path().join("0.store"), Access::ReadWrite).unwrap();
    let mut frame = vec![0; (sixth - fifth) as usize];
    store.read_at(&mut frame, sixth).unwrap();
    store.write_at(&frame, fifth).unwrap();

    let mut scan = log.scan(Offset(0)).unwrap();
    // A scan reads its first frame alone, and fills its buffer for the second.
    scan.next_record().unwrap().unwrap();
    scan.next_record().unwrap().unwrap();
    scan.take_run(Offset(9), None, |_| true);
    assert_eq!(scan.position(), Offset(5));
    assert!(matches!(scan.next_record(), Some(Err(LogError::Corrupt(_)))));
}

#[test]
fn a_run_has_no_records_from_before_a_tail_truncation() {
    let config = LogConfig { commit: crate::log::CommitPolicy::Explicit, ..LogConfig::default() };
    let (_dir, log) = new_log(config);
    log.append(&Append::new(&[NewRecord::new(b"old"); 9])).unwrap();
    let mut scan = log.scan(Offset(0)).unwrap();
    scan.next_record().unwrap().unwrap();
    log.truncate_after(Offset(1)).unwrap();
    log.append(&Append::new(&[NewRecord::new(b"new"); 9])).unwrap();
    scan.take_run(Offset(9), None, |record| {
        assert_eq!(record.value, b"new");
        true
    });
}

/// Copies a log in steps that end at these offsets, each into packs of its own, which are merged at the end. The
/// second step gets no whole batches, and the third none of lz4 or snappy, as if older versions had run them.
fn copy_of(source: &LogReader, ends: &[Offset]) -> TempDir {
    let (dir, log) = new_log(LogConfig::default());
    let mut copy = Receiver::new(Arc::new(log));
    copy.layout.has_columns = true;
    for (step, end) in ends.iter().enumerate() {
        let form = FrameForm::accepted(step != 1, step != 2);
        while copy.next() < *end {
            copy.append(&source.frames_as(copy.next()..*end, form).unwrap()).unwrap();
        }
        copy.end_pack().unwrap();
    }
    if ends.len() > 1 {
        copy.log.merge_small_segments(Offset(0), copy.layout, GapPolicy::Keep).unwrap();
    }
    dir
}

#[test]
fn a_copy_of_compressed_packs_is_sound_wherever_its_steps_end() {
    for mut random in seeds(8) {
        let dir = random_log(&mut random, true);
        let source = reader(&dir);
        let end = source.next_offset();
        let mut ends = [0; 2].map(|_| Offset(random.within(1..=end.0))).to_vec();
        ends.sort();
        ends.push(end);
        for ends in [&ends[..], &[end]] {
            let copy = copy_of(&source, ends);
            assert_eq!(verify(copy.path(), &|_| {}).unwrap().verdict(), Verdict::Sound);
            let records = [&source, &reader(&copy)].map(|log| drain(log.scan(Offset(0)).unwrap()));
            assert!(records[0] == records[1]);
        }
    }
}

#[test]
fn a_copy_stores_compressed_blocks_as_they_are() {
    let (dir, log) = new_log(LogConfig::default());
    log.append(&Append::new(&vec![NewRecord::new(&[b'v'; 100]); 2000])).unwrap();
    log.seal().unwrap();
    log.pack(&with_small_blocks(PackOptions { compress: true, ..PackOptions::default() })).unwrap();
    let source = reader(&dir);
    let mut stopped = source.frames(Offset(0)..Offset(2000)).unwrap();
    assert!(stopped.stop_at_transaction(0) && stopped.blocks.is_empty());
    let copy = copy_of(&source, &[Offset(2000)]);
    let blocks =
        [source, reader(&copy)].map(|log| log.frames(Offset(0)..Offset(2000)).unwrap().blocks);
    assert!(blocks[0].len() > 5 && blocks[0] == blocks[1]);
}
