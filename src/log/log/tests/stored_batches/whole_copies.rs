//! A copy gets a stored batch whole only if it asks for that, and if a pack would keep the batch.

use tempfile::TempDir;

use super::*;
use crate::log::copies::receiver::Receiver;
use crate::log::format::pack::split_frame;
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::{FrameForm, Frames, Numbers, PackOptions, verify};

const ZSTD: Option<BatchCodec> = Some(BatchCodec::Zstd);

fn new_log() -> (TempDir, Log) {
    let dir = tempfile::tempdir().unwrap();
    let log = Log::open(dir.path(), LogConfig::default()).unwrap();
    (dir, log)
}

fn new_copy() -> (TempDir, Receiver) {
    let (dir, log) = new_log();
    let mut copy = Receiver::new(Arc::new(log));
    copy.is_standalone = true;
    (dir, copy)
}

/// A log with batches of 200 records each, of which a pack keeps those at 0, 400 and 1,000, and may keep the one of lz4
/// at 200. The last batch is small.
fn source() -> (TempDir, Log) {
    let (dir, log) = new_log();
    let random = &mut Random::new(1);
    for (number, codec) in (0..).zip([ZSTD, Some(BatchCodec::Lz4), Some(BatchCodec::Gzip), None]) {
        Sample::random(random, number, 200, codec).append_to(&log).unwrap();
    }
    let plain = Vec::from_iter((0..200).map(|_| record(random, 4, 1)));
    Sample::plain(&plain, None).append_to(&log).unwrap();
    Sample::random(random, 5, 200, ZSTD).append_to(&log).unwrap();
    Sample::random(random, 6, 7, ZSTD).append_to(&log).unwrap();
    (dir, log)
}

fn whole(log: &Log, range: Range<u64>) -> Frames {
    log.read_frames_as(Offset(range.start)..Offset(range.end), FrameForm::WholeBatches).unwrap()
}

fn batches_in(frames: &Frames) -> Vec<StoredBatch> {
    let mut batches = Vec::new();
    let mut rest = &frames.bytes[..];
    while let Ok((frame, after)) = split_frame(rest) {
        batches.extend(StoredFrame::decode(frame).map(|stored| stored.batch));
        rest = after;
    }
    batches
}

fn offsets_of_batches(frames: &Frames) -> Vec<u64> {
    batches_in(frames).iter().map(|batch| batch.offset.0).collect()
}

/// The frames of the batch at 0, with other fields.
fn with_fields(log: &Log, change: impl FnOnce(&mut StoredBatch)) -> Frames {
    let frames = whole(log, 0..200);
    let stored = StoredFrame::decode(&frames.bytes).unwrap();
    let mut batch = stored.batch;
    change(&mut batch);
    let bytes: Vec<u8> = batch.encode(stored.compressed, stored.sections).concat();
    Frames { bytes, ..frames }
}

#[test]
fn a_copy_has_the_same_records_and_tags_and_counts_no_more_than_its_source() {
    let (_dir, log) = source();
    for is_packed in [false, true] {
        if is_packed {
            log.seal().unwrap();
            let options =
                PackOptions { compress: true, keeps_fast_codecs: true, ..PackOptions::default() };
            log.pack(&options).unwrap();
        }
        assert!(batches_in(&log.read_frames(Offset(0)..Offset(1207)).unwrap()).is_empty());
        assert_eq!(offsets_of_batches(&whole(&log, 1..1199)), [200, 400], "a CUT batch is whole");
        let compact = log.read_frames_as(Offset(0)..Offset(1207), FrameForm::CompactBatches);
        assert_eq!(offsets_of_batches(&compact.unwrap()), [0, 400, 1000]);

        let (dir, mut copy) = new_copy();
        for range in [0..200, 200..1200, 1200..1207] {
            let frames = whole(&log, range.clone());
            assert_eq!(
                frames.summary().unwrap().last_tag.unwrap(),
                whole(&log, range.end..range.end).previous_tag.unwrap()
            );
            copy.append(&frames).unwrap();
        }
        copy.end_pack().unwrap();
        assert_eq!(offsets_of_batches(&whole(&copy.log, 0..1207)), [0, 200, 400, 1000]);
        assert!(all_records(&copy.log) == all_records(&log));
        assert_eq!(verify(dir.path(), &|_| {}).unwrap().verdict(), Verdict::Sound);
        let count =
            |log: &Log| log.view().segments().iter().map(|it| it.counted_bytes()).sum::<u64>();
        assert!(count(&copy.log) <= count(&log));
        let first = whole(&log, 0..200);
        assert!(first.count.unwrap().abs_diff(first.bytes.len() as u64) < 200, "{:?}", first.count);
    }
}

#[test]
fn a_small_batch_that_a_pack_keeps_whole_is_sound_and_is_expanded_for_a_copy() {
    let (dir, log) = new_log();
    let random = &mut Random::new(3);
    for (number, n_records) in (0..).zip([200, 20, 200]) {
        Sample::random(random, number, n_records, Some(BatchCodec::Lz4)).append_to(&log).unwrap();
    }
    log.seal().unwrap();
    log.pack(&PackOptions { compress: true, keeps_fast_codecs: true, ..PackOptions::default() })
        .unwrap();
    assert!(log.view().stored_batch_at(Offset(200)).unwrap().is_some());
    assert_eq!(verify(dir.path(), &|_| {}).unwrap().verdict(), Verdict::Sound);

    let frames = whole(&log, 0..420);
    assert_eq!(offsets_of_batches(&frames), [0, 220]);
    let (_copy_dir, mut copy) = new_copy();
    copy.append(&frames).unwrap();
    copy.end_pack().unwrap();
    assert!(all_records(&copy.log) == all_records(&log));
}

#[test]
fn a_batch_of_a_transaction_is_expanded_so_that_a_copy_can_stop_before_it() {
    let (_dir, log) = new_log();
    let random = &mut Random::new(2);
    log.follow_catalog(&Numbers::new(2, [(1, Offset(0))], [], 0));
    for transaction in [0, 1] {
        let records = Sample::random(random, transaction, 200, ZSTD).compressed.unwrap();
        let origin =
            Origin { producer: None, transaction, keeps_times: true, keeps_arrivals: false };
        let mut results = log.append_with(&mut WriteBuffer::default(), |group| {
            group.add_storable(&records, origin);
        });
        results.remove(0).unwrap();
    }
    let mut frames = whole(&log, 0..400);
    assert_eq!(offsets_of_batches(&frames), [0]);
    assert!(frames.stop_at_transaction(1));
    let first = whole(&log, 0..200);
    assert!(frames.next == first.next && frames.bytes == first.bytes);
    let count = first.count.unwrap();
    assert!((count / 2..=count).contains(&frames.count.unwrap()), "{:?} of {count}", frames.count);
}

#[test]
fn a_last_batch_that_cannot_be_expanded_is_an_error_and_not_a_missing_tag() {
    let (_dir, log) = source();
    let tag = with_fields(&log, |batch| batch.summary.content_bytes -= 1).summary();
    assert!(matches!(tag, Err(LogError::EntryRefused { .. })), "{tag:?}");
}

#[test]
fn a_standalone_copy_of_a_batch_has_neither_a_raft_index_nor_unsynced_records() {
    let (_dir, log) = source();
    let frames = with_fields(&log, |batch| {
        batch.raft_index = 9;
        batch.unsynced = 5;
    });
    let (_dir, mut copy) = new_copy();
    copy.append(&frames).unwrap();
    copy.end_pack().unwrap();
    assert!(whole(&copy.log, 0..200).bytes == whole(&log, 0..200).bytes);
}

#[test]
fn a_copy_rejects_a_batch_that_is_damaged_unannounced_misplaced_or_of_a_transaction() {
    let (_dir, log) = source();
    let mut damaged = whole(&log, 0..200);
    damaged.bytes[100] ^= 1;
    for frames in [
        damaged,
        Frames { has_batches: false, ..whole(&log, 0..200) },
        Frames { next: Offset(199), ..whole(&log, 0..200) },
        whole(&log, 400..600),
        with_fields(&log, |batch| batch.transaction = 1),
    ] {
        let (_dir, mut copy) = new_copy();
        let appended = copy.append(&frames);
        assert!(matches!(appended, Err(LogError::EntryRefused { .. })), "{appended:?}");
        assert_eq!(copy.next(), Offset(0));
    }
}
