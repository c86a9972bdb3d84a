//! Damage costs exactly the batches that it touches, and no offset is used again.

use super::memory_disk::End;
use super::*;
use crate::log::for_tests::repair_on;
use crate::log::format::record::RecordRef;
use crate::log::frames::selection::EveryRecord;
use crate::log::fs::{Access, FileSystem, StorageFile};
use crate::log::opening::examine::{CheckDepth, examine_known, live_extent};
use crate::log::segment::SegmentExtent;
use crate::log::system::dir::LogDir;
use crate::log::{Consent, FindingKind, PackOptions, StoredBatch};

/// A log whose stored batches are first, adjacent, after a single record, and last.
struct Original {
    /// The disk after a kill, and after a clean close.
    disks: [MemoryDisk; 2],
    records: Vec<Record>,
    /// The offsets and the bytes of each frame.
    frames: Vec<(Range<Offset>, Range<u64>)>,
}

impl Original {
    fn new(kinds: &[(Option<BatchCodec>, u64)]) -> Original {
        let random = &mut Random::new(1);
        let sample =
            |(number, &(codec, n_records))| Sample::random(random, number, n_records, codec);
        Original::of(&Vec::from_iter((0..).zip(kinds).map(sample)))
    }

    /// Has an uncompressed batch of 200 records between two single records.
    fn plain() -> Original {
        let random = &mut Random::new(1);
        Original::of(&[
            Sample::random(random, 0, 1, None),
            Sample::random_plain(random, 2, 200),
            Sample::random(random, 4, 1, None),
        ])
    }

    fn of(samples: &[Sample]) -> Original {
        let random = &mut Random::new(1);
        let disk = MemoryDisk::new(true);
        let log = open(&disk, LogConfig::default()).unwrap();
        let mut frames = Vec::new();
        for sample in samples {
            let start = log.segments()[0].store_bytes;
            let appended = sample.append_to(&log).unwrap();
            frames.push((
                appended.first_offset..appended.last_offset.next(),
                start..log.segments()[0].store_bytes,
            ));
        }
        let records = all_records(&log);
        let killed = disk.after(End::Killed, random);
        let closed = killed.after(End::Killed, random);
        open(&closed, LogConfig::default()).unwrap().close().unwrap();
        Original { disks: [killed, closed], records, frames }
    }

    fn mixed() -> Original {
        use BatchCodec::{Gzip, Lz4, Snappy, Zstd};
        Original::new(&[
            (Some(Zstd), 7),
            (Some(Lz4), 7),
            (None, 1),
            (Some(Gzip), 2),
            (Some(Snappy), 7),
        ])
    }

    fn end(&self) -> Offset {
        Offset(self.records.len() as u64)
    }

    /// Checks a disk on which exactly these offsets are damaged, and repairs it.
    fn check(&self, disk: &MemoryDisk, lost: Range<Offset>, what: &str) {
        let intact =
            Vec::from_iter(self.records.iter().filter(|it| !lost.contains(&it.offset)).cloned());
        let reader = reader(disk);
        assert_eq!(reader.next_offset(), self.end(), "OFFSETS ARE FORGOTTEN: {what}");
        for from in [Offset(0), lost.start, Offset(lost.end.0 - 1)] {
            let (records, skipped) = drain(reader.scan(from).unwrap());
            assert!(
                records.iter().eq(intact.iter().filter(|it| it.offset >= from)),
                "SKIPPED or wrong: {what}"
            );
            assert_eq!(skipped, [from.max(lost.start)..lost.end], "{what}");
        }
        assert!(matches!(reader.read(Offset(lost.end.0 - 1)), Err(LogError::Corrupt(_))), "{what}");
        assert_eq!(verdict(disk), Verdict::Damaged, "{what}");
        repair_on(Arc::new(disk.clone()), Path::new(DIR), Consent::AcceptLoss).unwrap();
        assert_eq!(verdict(disk), Verdict::Sound, "after the REPAIR: {what}");
        let log = open(disk, LogConfig::default()).unwrap();
        assert!(
            all_records(&log) == intact && log.next_offset() == self.end(),
            "after the REPAIR: {what}"
        );
        assert!(matches!(log.read(Offset(lost.end.0 - 1)), Err(LogError::Lost { .. })), "{what}");
    }
}

fn copy(disk: &MemoryDisk) -> MemoryDisk {
    disk.after(End::Killed, &mut Random::new(0))
}

fn file(disk: &MemoryDisk, name: &str) -> Arc<dyn StorageFile> {
    disk.open(&Path::new(DIR).join(name), Access::ReadWrite).unwrap()
}

pub(super) fn flip(disk: &MemoryDisk, position: u64) {
    let store = file(disk, "0.store");
    let mut byte = [0];
    store.read_at(&mut byte, position).unwrap();
    store.write_at(&[byte[0] ^ 1 << (position % 8)], position).unwrap();
}

/// Flips a bit in every so many bytes of the fields around the records, and in the middle of those.
fn flip_bits(step: usize) {
    let original = Original::mixed();
    for (offsets, bytes) in &original.frames {
        let around = (bytes.start..bytes.start + 14).chain(bytes.end - 100..bytes.end);
        for position in around.step_by(step).chain([bytes.start.midpoint(bytes.end)]) {
            for (disk, state) in original.disks.iter().zip(["killed", "closed"]) {
                let disk = copy(disk);
                flip(&disk, position);
                original.check(&disk, offsets.clone(), &format!("{state}, byte {position}"));
            }
        }
    }
}

#[test]
fn a_flipped_bit_costs_one_batch() {
    flip_bits(23);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_flipped_bit_in_any_field_costs_one_batch() {
    flip_bits(1);
}

#[test]
fn the_only_batch_of_a_killed_log_is_damage_with_all_its_offsets() {
    for n_records in [2, 7] {
        let original = Original::new(&[(Some(BatchCodec::Zstd), n_records)]);
        let disk = copy(&original.disks[0]);
        flip(&disk, 40);
        original.check(&disk, Offset(0)..original.end(), "the only batch");
    }
}

#[test]
fn without_an_index_the_batches_after_damaged_ones_are_found_and_kept_whole() {
    let original = Original::mixed();
    let disk = copy(&original.disks[1]);
    disk.remove_file(&Path::new(DIR).join("0.index")).unwrap();
    original.frames[..2].iter().for_each(|(_, bytes)| flip(&disk, bytes.start + 40));
    original.check(&disk, Offset(0)..Offset(14), "no index");
    let log = open(&disk, LogConfig::default()).unwrap();
    assert!(log.view().stored_batch_at(Offset(20)).unwrap().is_some());
}

#[test]
fn a_batch_that_does_not_expand_as_its_frame_says_is_damage() {
    let original = Original::mixed();
    let (offsets, bytes) = original.frames[1].clone();
    let disk = copy(&original.disks[1]);
    let mut frame = vec![0; (bytes.end - bytes.start) as usize];
    file(&disk, "0.store").read_at(&mut frame, bytes.start).unwrap();
    let stored = crate::log::StoredFrame::decode(&frame).unwrap();
    let mut summary = stored.batch.summary;
    summary.content_bytes -= 1;
    let wrong =
        StoredBatch { summary, ..stored.batch }.encode(stored.compressed, stored.sections).concat();
    file(&disk, "0.store").write_at(&wrong, bytes.start).unwrap();
    let dir = LogDir { fs: Arc::new(disk.clone()), path: DIR.into() };
    let extent = SegmentExtent { n_records: offsets.end.0, end: bytes.end };
    let is_found_by_scrub = |depth| {
        let store = file(&disk, "0.store");
        let report = examine_known(&dir, Offset(0), extent, store, depth, &mut || {});
        report.unwrap().damage().is_some()
    };
    assert_eq!([CheckDepth::Checksums, CheckDepth::Records].map(is_found_by_scrub), [false, true]);
    original.check(&disk, offsets, "a wrong summary");
}

#[test]
fn verify_counts_the_records_of_an_uncompressed_batch_and_checks_the_index_entry_of_each() {
    let original = Original::plain();
    let disk = copy(&original.disks[1]);
    let report = verify_on(Arc::new(disk.clone()), Path::new(DIR), &|_| {}).unwrap();
    let store_bytes = original.frames[2].1.end;
    assert_eq!(
        (report.verdict(), report.records, report.store_bytes),
        (Verdict::Sound, 202, store_bytes)
    );
    for offset in [1, 2, 100, 199, 200] {
        let disk = copy(&disk);
        file(&disk, "0.index").write_at(&[1], 12 * offset + 8).unwrap();
        let report = verify_on(Arc::new(disk), Path::new(DIR), &|_| {}).unwrap();
        let found = Vec::from_iter(report.findings.iter().map(|it| (it.kind, it.offset)));
        assert!(found.contains(&(FindingKind::StaleIndex, Offset(offset))), "{found:?}");
    }
}

/// The log has about 12 MiB and long values, so that other threads read ahead of the visit.
#[test]
fn a_long_visit_of_uncompressed_batches_loses_only_the_damaged_one() {
    let samples = Vec::from_iter((0..360_usize).map(|number| {
        let value = Some(vec![number as u8; 20_000]);
        let record = Produced { value, timestamp_ms: FIRST_TIME_MS, ..Produced::default() };
        match number % 4 {
            0 => Sample::of(&[record], None, None),
            n_records => Sample::plain(&vec![record; n_records], None),
        }
    }));
    let original = Original::of(&samples);
    let (lost, bytes) = original.frames[4 * 70 + 1].clone();
    let disk = &original.disks[1];
    flip(disk, bytes.start.midpoint(bytes.end));

    let mut scan = reader(disk).scan(Offset(0)).unwrap();
    let mut intact = original.records.iter().filter(|it| !lost.contains(&it.offset));
    let mut n_offered = 0_u32;
    let mut take = |record: &RecordRef<'_>| {
        n_offered += 1;
        let is_taken = !n_offered.is_multiple_of(100);
        assert!(!is_taken || intact.next() == Some(&record.to_record()), "{}", record.offset);
        is_taken
    };
    let mut skipped = Vec::new();
    while scan.position() < original.end() {
        if scan.visit(original.end(), None::<&EveryRecord>, &mut take).is_err() {
            skipped.push(scan.skip_corrupt().unwrap());
        }
    }
    assert_eq!((skipped, intact.next()), (vec![lost.clone()], None));
}

#[test]
fn the_index_of_an_uncompressed_batch_is_rebuilt() {
    let disk = copy(&Original::plain().disks[1]);
    let index = || {
        let mut bytes = vec![0; 202 * 12];
        assert_eq!(file(&disk, "0.index").read_at(&mut bytes, 0).unwrap(), bytes.len());
        bytes
    };
    let before = index();
    disk.remove_file(&Path::new(DIR).join("0.index")).unwrap();
    open(&disk, LogConfig::default()).unwrap().close().unwrap();
    assert!(index() == before);
}

#[test]
fn verify_finds_a_flipped_bit_anywhere_in_an_uncompressed_batch() {
    let original = Original::plain();
    let bytes = original.frames[1].1.clone();
    let disk = copy(&original.disks[1]);
    for position in bytes.clone().step_by(12_000).chain((bytes.end - 400..bytes.end).step_by(57)) {
        flip(&disk, position);
        assert_eq!(verdict(&disk), Verdict::Damaged, "byte {position}");
        flip(&disk, position);
    }
}

#[test]
fn an_uncompressed_batch_whose_records_are_not_as_its_frame_says_is_damage() {
    let original = Original::plain();
    let bytes = original.frames[1].1.clone();
    let mut frame = vec![0; (bytes.end - bytes.start) as usize];
    file(&original.disks[1], "0.store").read_at(&mut frame, bytes.start).unwrap();
    let stored = crate::log::StoredFrame::decode(&frame).unwrap();
    let with = |change: fn(&mut StoredBatch)| {
        let mut batch = stored.batch;
        change(&mut batch);
        batch.encode(stored.compressed, stored.sections).concat()
    };
    // The greatest timestamp in the second entry of the table is wrong, but the frame's checksum holds.
    let after_records = stored.records_in(&frame).end;
    // The table begins with the length of the first section, which is a little over 0x2000.
    let is_start = |bytes: &[u8]| matches!(bytes, [0, 0, 0x20..0x24, _, 0, 0, 0]);
    let table = after_records + frame[after_records..].windows(7).position(is_start).unwrap();
    let mut wrong_table = frame.clone();
    wrong_table[table + 35] ^= 1;
    let (covered, checksum) = wrong_table.split_last_chunk_mut().unwrap();
    *checksum = crc32c::crc32c(covered).to_le_bytes();
    for (number, wrong) in [
        with(|batch| batch.summary.content_bytes -= 1),
        with(|batch| batch.summary.max_timestamp_ms -= 1),
        with(|batch| batch.timestamp_us -= 1),
        wrong_table,
    ]
    .iter()
    .enumerate()
    {
        assert!(wrong.len() == frame.len() && crate::log::StoredFrame::decode(wrong).is_some());
        let disk = copy(&original.disks[1]);
        file(&disk, "0.store").write_at(wrong, bytes.start).unwrap();
        let report = verify_on(Arc::new(disk), Path::new(DIR), &|_| {}).unwrap();
        assert_eq!((report.verdict(), report.records), (Verdict::Damaged, 2), "case {number}");
    }
}

#[test]
fn an_index_that_is_cut_at_any_entry_is_rebuilt() {
    let original = Original::mixed();
    for n_entries in 0..original.end().0 {
        let disk = copy(&original.disks[1]);
        file(&disk, "0.index").set_len(12 * n_entries).unwrap();
        assert_eq!(verdict(&disk), Verdict::NeedsRecovery, "a CUT INDEX of {n_entries} entries");
        let log = open(&disk, LogConfig::default()).unwrap();
        assert!(all_records(&log) == original.records, "a CUT INDEX of {n_entries} entries");
        log.close().unwrap();
        assert_eq!(verdict(&disk), Verdict::Sound, "{n_entries} entries");
    }
}

#[test]
fn another_process_sees_no_batch_before_its_index_entries() {
    let original = Original::new(&[(Some(BatchCodec::Zstd), 7)]);
    let disk = copy(&original.disks[0]);
    let index = file(&disk, "0.index");
    let nothing = SegmentExtent::default();
    let visible =
        || live_extent(&file(&disk, "0.store"), Some(&index), Offset(0), nothing).unwrap();
    assert_eq!(visible().map(|extent| extent.n_records), Some(7));
    // A writer sets the relative offset of the second entry last.
    index.write_at(&[0; 4], 12).unwrap();
    assert_eq!(visible(), Some(nothing), "the batch is visible EARLY");
}

#[test]
fn a_flipped_bit_in_a_pack_costs_one_batch() {
    let original = Original::new(&[(Some(BatchCodec::Zstd), 110); 3]);
    let disk = copy(&original.disks[1]);
    let log = open(&disk, LogConfig::default()).unwrap();
    log.seal().unwrap();
    log.pack(&PackOptions { compress: true, ..PackOptions::default() }).unwrap();
    log.close().unwrap();
    flip(&disk, file(&disk, "0.store").len().unwrap() / 2);
    original.check(&disk, Offset(110)..Offset(220), "a pack");
}
