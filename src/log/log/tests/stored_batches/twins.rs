//! A log with stored batches beside one that has the same records one by one.

use super::*;
use crate::log::format::stored_batch::{BatchSummary, StoredFrame};
use crate::log::frames::selection::EveryRecord;
use crate::log::reading::own_times::derive_entry;
use crate::log::{CommitPolicy, PackOptions, RecordRef, SyncPolicy, VisitEnd};

struct Twins {
    disks: [MemoryDisk; 2],
    mixed: Log,
    plain: Log,
}

impl Twins {
    fn of(samples: &[Sample], config: &LogConfig) -> Twins {
        let disks = [MemoryDisk::new(true), MemoryDisk::new(true)];
        let [mixed, plain] = disks.each_ref().map(|disk| open(disk, config.clone()).unwrap());
        for sample in samples {
            assert_eq!(sample.append_to(&mixed).unwrap(), sample.append_as(&plain, None).unwrap());
        }
        Twins { disks, mixed, plain }
    }

    fn reopen(self) -> Twins {
        let Twins { disks, mixed, plain } = self;
        drop((mixed, plain));
        let [mixed, plain] = disks.each_ref().map(|disk| open(disk, LogConfig::default()).unwrap());
        Twins { disks, mixed, plain }
    }

    fn pack(&self, options: &PackOptions) {
        for log in [&self.mixed, &self.plain] {
            log.seal().unwrap();
            assert!(log.pack(options).unwrap().n_packs > 0);
        }
    }

    fn compare(&self, random: &mut Random, when: &str) {
        let Twins { mixed, plain, .. } = self;
        assert!(all_records(mixed) == all_records(plain), "OTHER RECORDS {when}");
        assert!(all_frames(mixed) == all_frames(plain), "OTHER FRAMES {when}");
        assert_eq!(mixed.last_timestamp_us(), plain.last_timestamp_us(), "ANOTHER TIME {when}");
        assert_eq!(mixed.ends().unwrap(), plain.ends().unwrap(), "{when}");
        for _ in 0..12 {
            let offset = Offset(random.within(0..=plain.next_offset().0));
            assert_eq!(mixed.read(offset).ok(), plain.read(offset).ok(), "{when}");
            let first = |log: &Log| {
                log.scan(offset).unwrap().next_record().map(|it| it.unwrap().to_record())
            };
            assert_eq!(first(mixed), first(plain), "{when}");
            let time_us = 1000 * (FIRST_TIME_MS + random.within(0..=1500));
            assert_eq!(
                mixed.offset_at_time(time_us).unwrap(),
                plain.offset_at_time(time_us).unwrap(),
                "{when}"
            );
        }
    }
}

#[test]
fn every_reader_gets_the_same_records_and_every_copy_the_same_frames() {
    for seed in 0..4 {
        let random = &mut Random::new(seed);
        let sync = if seed % 2 == 0 { SyncPolicy::Always } else { SyncPolicy::Never };
        let twins = Twins::of(&samples(random, 12), &LogConfig { sync, ..LogConfig::default() });
        assert!(twins.mixed.size_bytes() < twins.plain.size_bytes());
        twins.compare(random, "after the appends");
        let twins = twins.reopen();
        twins.compare(random, "after a restart");
        twins.pack(&PackOptions { compress: true, ..PackOptions::default() });
        twins.compare(random, "in a pack");
        let trimmed_to = Offset(random.within(1..=twins.plain.next_offset().0 / 2));
        twins.pack(&PackOptions { compress: true, trimmed_to, ..PackOptions::default() });
        twins.compare(random, "after a trim");
        twins.pack(&PackOptions { compress: true, compact: true, ..PackOptions::default() });
        twins.compare(random, "after compaction");
        twins.mixed.close().unwrap();
        assert_eq!(verdict(&twins.disks[0]), Verdict::Sound);
    }
}

#[test]
fn uncompressed_batches_give_the_same_records_and_frames_too() {
    let random = &mut Random::new(1);
    // The third batch is older than the others, so its records get headers with their times.
    let samples = [
        Sample::random_plain(random, 5, 200),
        Sample::random(random, 6, 2, None),
        Sample::random_plain(random, 1, 200),
        Sample::random_plain(random, 9, 200),
    ];
    let twins = Twins::of(&samples, &LogConfig::default());
    twins.compare(random, "after the appends");
    for offsets in [3..4, 3..150, 100..199, 100..200, 199..300, 350..602] {
        let [mixed, plain] = [&twins.mixed, &twins.plain]
            .map(|log| log.read_frames(Offset(offsets.start)..Offset(offsets.end)).unwrap());
        assert!(
            (mixed.next, mixed.bytes) == (plain.next, plain.bytes),
            "OTHER FRAMES of {offsets:?}"
        );
    }
    let mut scan = twins.mixed.scan(Offset(3)).unwrap();
    let mut records = Vec::new();
    let mut n_in_runs = 0;
    while let Some(record) = scan.next_record() {
        records.push(record.unwrap().to_record());
        let n_before = records.len();
        scan.take_run(Offset(500), None, |record| {
            let is_taken = !random.happens(2);
            records.extend(is_taken.then(|| record.to_record()));
            is_taken
        });
        n_in_runs += records.len() - n_before;
    }
    assert!(n_in_runs > 400 && records == all_records(&twins.plain)[3..], "OTHER RECORDS in runs");
    let twins = twins.reopen();
    twins.compare(random, "after a restart");
    assert_eq!(verdict(&twins.disks[0]), Verdict::Sound);
    twins.pack(&PackOptions { compress: true, ..PackOptions::default() });
    twins.compare(random, "in a pack");
}

#[test]
fn small_uncompressed_batches_give_the_same_records_and_frames_too() {
    let random = &mut Random::new(1);
    // The frame's head grows by a byte at 16,384 bytes of records.
    let sizes = [600, 8192, 16_383, 16_384, 16_385, 65_535];
    let mut samples = Vec::from_iter(sizes.map(uncompressed_batch_of));
    samples.insert(2, Sample::random(random, 0, 2, None));
    samples.push(Sample::random_plain(random, 1, 20));
    let twins = Twins::of(&samples, &LogConfig::default());
    twins.compare(random, "after the appends");

    let mut scan = twins.mixed.scan(Offset(0)).unwrap();
    let mut n_in_runs = 0;
    while scan.next_record().transpose().unwrap().is_some() {
        let start = scan.position();
        scan.take_run(twins.mixed.next_offset(), None, |_| true);
        n_in_runs += scan.position().since(start);
    }
    assert!(n_in_runs >= 6 * 9 + 19, "some batches are EXPANDED: {n_in_runs} records in runs");

    let twins = twins.reopen();
    twins.compare(random, "after a restart");
    assert_eq!(verdict(&twins.disks[0]), Verdict::Sound);
    twins.pack(&PackOptions { compress: true, ..PackOptions::default() });
    twins.compare(random, "in a pack");
}

#[test]
fn a_visit_takes_small_batches_without_expanding_them_and_can_stop_anywhere() {
    let random = &mut Random::new(1);
    let sample = |number: u64| match random.within(0..=6) {
        0 => Sample::random(random, number / 8, 2, None),
        n_records => Sample::random_plain(random, number / 8, n_records as usize),
    };
    let twins = Twins::of(&Vec::from_iter((0..90).map(sample)), &LogConfig::default());
    let all = all_records(&twins.plain);

    for percent_of_stops in [0, 1, 10, 50] {
        let from = random.within(0..=20) as usize;
        let to = all.len() - random.within(0..=20) as usize;
        let mut scan = twins.mixed.scan(Offset(from as u64)).unwrap();
        let mut records = Vec::new();
        let mut n_with_frames = 0;
        let mut take = |record: &RecordRef<'_>| {
            let is_taken = !random.happens(percent_of_stops);
            n_with_frames += usize::from(record.checksum.is_some());
            records.extend(is_taken.then(|| record.to_record()));
            is_taken
        };
        let end = Offset(to as u64);
        while scan.visit(end, Some(&EveryRecord), &mut take).unwrap() == VisitEnd::Stopped {}

        assert!(records == all[from..to], "OTHER RECORDS with {percent_of_stops} % of stops");
        assert_eq!(scan.position(), end);
        assert!(percent_of_stops > 0 || n_with_frames < 50, "{n_with_frames} records are EXPANDED");
    }
}

#[test]
fn a_reader_that_has_visited_small_batches_notices_another_log_with_the_same_beginning() {
    let append = |log: &Log, seed, n_batches| {
        let random = &mut Random::new(seed);
        for number in 0..n_batches {
            Sample::random_plain(random, number, 4).append_to(log).unwrap();
        }
    };
    let parent = tempfile::tempdir().unwrap();
    let [dir, other_dir] = ["read", "other"].map(|name| parent.path().join(name));
    for (path, seed, n_batches) in [(&dir, 2, 5), (&other_dir, 3, 9)] {
        let log = Log::open(path, LogConfig::default()).unwrap();
        append(&log, 1, 3);
        append(&log, seed, n_batches);
        log.close().unwrap();
    }

    let reader = LogReader::open(&dir).unwrap();
    let mut scan = reader.scan(Offset(0)).unwrap();
    scan.visit(Offset(u64::MAX), Some(&EveryRecord), &mut |_: &RecordRef<'_>| true).unwrap();
    assert_eq!(scan.position(), Offset(32));

    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&other_dir, &dir).unwrap();
    let next = reader.refresh().and_then(|_| scan.next_record().transpose().map(drop));
    assert!(matches!(next, Err(LogError::Replaced { .. })), "{next:?}");
}

#[test]
fn the_time_index_of_stored_batches_is_that_of_their_records_and_needs_no_read() {
    for seed in 0..4 {
        let random = &mut Random::new(seed);
        let mut samples = samples(random, 3);
        samples.push(Sample::random_plain(random, seed, 5));
        let Twins { mixed, plain, .. } = Twins::of(&samples, &LogConfig::default());
        let offsets = Offset(0)..plain.next_offset();

        assert_eq!(mixed.writer().time_index(), plain.writer().time_index());
        assert_eq!(mixed.writer().time_index().first_hole(offsets.clone()), None);
        let [of_batches, of_records] =
            [&mixed, &plain].map(|log| derive_entry(log.view(), offsets.clone()).unwrap());
        assert_eq!(of_batches, of_records);
    }
}

/// An uncompressed batch of ten records that take exactly `n_bytes`.
fn uncompressed_batch_of(n_bytes: usize) -> Sample {
    let record = |value_bytes: usize| Produced {
        value: Some(vec![b'v'; value_bytes]),
        timestamp_ms: FIRST_TIME_MS,
        ..Produced::default()
    };
    let mut records = vec![record(n_bytes / 12); 10];
    records[9] = record(n_bytes / 6);
    records[9] = record(n_bytes / 6 + n_bytes - producer::encode(&records).len());
    let sample = Sample::plain(&records, None);
    assert_eq!(sample.compressed.as_ref().unwrap().summary().plain_bytes, n_bytes);
    sample
}

#[test]
fn a_pack_keeps_large_batches_without_trimmed_records_whole_and_fast_codecs_only_on_request() {
    use BatchCodec::{Gzip, Lz4, Snappy, Zstd};
    let random = &mut Random::new(1);
    let kinds = [(Zstd, 110), (Zstd, 110), (Gzip, 110), (Lz4, 110), (Snappy, 110), (Zstd, 20)];
    let samples = kinds.map(|(codec, n_records)| Sample::random(random, 0, n_records, Some(codec)));
    let options = PackOptions { compress: true, trimmed_to: Offset(50), ..PackOptions::default() };
    for keeps_fast_codecs in [false, true] {
        let twins = Twins::of(&samples, &LogConfig::default());
        twins.pack(&PackOptions { keeps_fast_codecs, ..options.clone() });
        twins.compare(random, "after a trim");
        let is_whole =
            |offset| twins.mixed.view().stored_batch_at(Offset(offset)).unwrap().is_some();
        assert_eq!(
            [100, 110, 220, 330, 440, 550].map(is_whole),
            [false, true, true, keeps_fast_codecs, keeps_fast_codecs, false]
        );
    }
}

#[test]
fn a_pack_keeps_only_the_first_small_batch_of_a_fast_codec_after_a_large_one_whole() {
    let random = &mut Random::new(1);
    let samples = [20, 110, 20, 20, 110]
        .map(|n_records| Sample::random(random, 0, n_records, Some(BatchCodec::Lz4)));
    for keeps_fast_codecs in [false, true] {
        let twins = Twins::of(&samples, &LogConfig::default());
        twins.pack(&PackOptions { compress: true, keeps_fast_codecs, ..PackOptions::default() });
        twins.compare(random, "with small batches");
        let is_whole =
            |offset| twins.mixed.view().stored_batch_at(Offset(offset)).unwrap().is_some();
        assert_eq!([0, 130, 150].map(is_whole), [false, keeps_fast_codecs, false]);
    }
}

#[test]
fn a_segment_of_stored_batches_stays_within_its_size_with_its_index() {
    let random = &mut Random::new(1);
    let log =
        open(&MemoryDisk::new(true), LogConfig { segment_bytes: 16 << 10, ..LogConfig::default() })
            .unwrap();
    let sample = Sample::random(random, 0, 20, Some(BatchCodec::Zstd));
    for _ in 0..40 {
        sample.append_to(&log).unwrap();
    }
    let sizes = Vec::from_iter(log.segments().iter().map(|it| it.store_bytes + it.index_bytes));
    assert!(sizes.len() > 1 && sizes.iter().all(|size| *size < 16_600), "{sizes:?}");
}

#[test]
fn the_tail_is_not_truncated_inside_a_stored_batch() {
    let random = &mut Random::new(1);
    let disk = MemoryDisk::new(true);
    let log = open(&disk, LogConfig::default()).unwrap();
    for number in 0..2 {
        Sample::random(random, number, 7, Some(BatchCodec::Lz4)).append_to(&log).unwrap();
    }
    let records = all_records(&log);
    drop(log);
    let log =
        open(&disk, LogConfig { commit: CommitPolicy::Explicit, ..LogConfig::default() }).unwrap();
    let rejected = log.truncate_after(Offset(9));
    assert!(
        matches!(rejected, Err(LogError::Committed { committed: Offset(14), .. })),
        "{rejected:?}"
    );
    log.truncate_after(Offset(7)).unwrap();
    assert_eq!(all_records(&log), records[..7]);
}

#[test]
fn a_batch_beyond_a_limit_is_not_read() {
    let sample = Sample::random(&mut Random::new(1), 0, 20, Some(BatchCodec::Zstd));
    let compressed = sample.compressed.unwrap();
    let usual = *compressed.summary();
    let n_bytes = usual.compressed_bytes;
    for (summary, what) in [
        (BatchSummary { n_records: n_bytes as u64 / 8 + 1, ..usual }, "DENSE"),
        (BatchSummary { plain_bytes: 32 * n_bytes + 1, ..usual }, "highly compressed"),
        (BatchSummary { plain_bytes: 511, content_bytes: 0, ..usual }, "short"),
        (BatchSummary { n_records: 0, ..usual }, "empty"),
    ] {
        let batch = crate::log::StoredBatch { summary, ..compressed.at(Offset(0), 0, None, 0) };
        let frame = batch.encode(compressed.bytes(), compressed.sections()).concat();
        assert!(StoredFrame::decode(&frame).is_none(), "a {what} batch is read");
    }
}

#[test]
fn records_that_compress_to_fewer_than_eight_bytes_each_are_not_stored_whole() {
    let record = Produced { value: Some(Vec::new()), ..Produced::default() };
    let sample = Sample::of(&vec![record; 200], Some(BatchCodec::Zstd), None);
    assert!(sample.compressed.is_none(), "a DENSE batch is stored");
}

#[test]
fn a_bucket_counts_stored_batches_with_about_the_size_of_their_records() {
    let random = &mut Random::new(1);
    let samples = [(); 5].map(|()| Sample::random(random, 0, 110, Some(BatchCodec::Zstd)));
    let Twins { mixed, plain, .. } = Twins::of(&samples, &LogConfig::default());
    let [estimate, exact] =
        [mixed, plain].map(|log| log.committed().frame_bytes(Offset(0)..Offset(550)).unwrap());
    assert!((exact / 2..=exact).contains(&estimate), "{estimate} for {exact}");
}
