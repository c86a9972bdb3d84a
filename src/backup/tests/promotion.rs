//! Tests that a promotion leaves exactly one gap in each log, at whichever call it is killed or the power fails.

use std::path::Path;
use std::sync::Arc;

use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::{BACKUP, is_marked, pass};
use crate::log::copies::backup::promotion_plan::PromotionStage;
use crate::log::copies::backup::testing::{TestSource, describe};
use crate::log::copies::gap_rule::Gaps;
use crate::log::{
    CatalogReader, CursorUpdate, LogConfig, LogError, LogName, LogSet, Offset, Verdict,
};

/// The ends of the default log, `a`, `b`, `in`, and the compacted `kv`. Then the cursors `app` and `level` of `in`.
const COPIED: ([u64; 5], [u64; 2]) = ([0, 2, 1, 9, 1], [1, 9]);
const PROMOTED: ([u64; 5], [u64; 2]) = ([1000, 1002, 1001, 1009, 1001], [1, 1009]);

/// A backup with an open transaction, whose process has been killed.
fn standby() -> MemoryDisk {
    let source = TestSource::new();
    source.commit(&source.begin(&["a", "b", "kv"], "first"));
    source.begin(&["a"], "open");
    let reader = CatalogReader::open(source.path()).unwrap();
    let input = reader.load().unwrap().get(&LogName::new("in").unwrap()).unwrap().clone();
    reader.set_cursor(&input, CursorUpdate::new("level", Offset(9))).unwrap();

    let disk = MemoryDisk::new(true);
    drop(pass(source.path(), &disk).unwrap());
    disk
}

fn open(disk: &MemoryDisk) -> Result<CatalogReader, LogError> {
    CatalogReader::open_on(Arc::new(disk.clone()), Path::new(BACKUP))
}

fn promote(disk: &MemoryDisk) -> Result<(), LogError> {
    let reader = open(disk)?;
    let lock = reader.lock()?;
    let plan = match reader.promotion_stage() {
        Some(stage) => reader.stored_plan(stage)?,
        None => {
            let gaps = &Gaps { n_offsets: 1000, ..Gaps::default() };
            let plan = reader.survey(gaps, Some(&lock))?.plan;
            reader.begin_promotion(&plan, &lock)?;
            plan
        }
    };
    reader.finish_promotion(&plan, lock, 5).map(drop)
}

fn offsets(disk: &MemoryDisk) -> (Vec<u64>, Vec<u64>) {
    let reader = open(disk).unwrap();
    let mut ends = Vec::new();
    let mut cursors = Vec::new();
    for entry in reader.load().unwrap().logs() {
        let end = reader.read(entry).unwrap().append_offset();
        assert!(entry.cursors().all(|cursor| cursor.offset <= end), "BEYOND the end of its log");
        ends.push(end.0);
        cursors.extend(entry.cursors().map(|cursor| cursor.offset.0));
    }
    (ends, cursors)
}

#[track_caller]
fn assert_offsets(disk: &MemoryDisk, (ends, cursors): ([u64; 5], [u64; 2]), n_calls: u64) {
    assert_eq!(offsets(disk), (ends.to_vec(), cursors.to_vec()), "OFFSETS after {n_calls} calls");
}

fn assert_promoted(disk: &MemoryDisk, n_calls: u64) {
    assert_offsets(disk, PROMOTED, n_calls);
    let records = describe(Arc::new(disk.clone()), Path::new(BACKUP));
    assert_eq!(records, "a: first, b: first, kv: first, cursor 1", "after {n_calls} calls");

    let reader = open(disk).unwrap();
    assert_eq!(reader.promotion_stage(), Some(PromotionStage::Finished), "after {n_calls} calls");
    assert!(!reader.is_backup() && !is_marked(disk), "after {n_calls} calls");
    for entry in reader.load().unwrap().logs() {
        let (report, _) = reader.verify(entry, &|_| {}).unwrap();
        assert_ne!(report.verdict(), Verdict::Damaged, "{report:?} after {n_calls} calls");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_promotion_that_ends_at_any_call_is_unbegun_or_unserved_and_its_repetition_leaves_one_gap() {
    let standby = standby();
    let random = &mut Random::new(1);
    let mut n_halves = 0;
    for n_calls in 0.. {
        let disk = standby.after(End::Killed, random);
        disk.end_after(n_calls);
        let result = promote(&disk);
        let was_interrupted = disk.has_ended();
        assert!(result.is_ok() || was_interrupted, "{result:?}");

        for end in [End::Killed, End::PowerCut] {
            let disk = disk.after(end, random);
            let stage = open(&disk).unwrap().promotion_stage();
            assert!(was_interrupted || stage == Some(PromotionStage::Finished), "LOST");
            match stage {
                None => assert_offsets(&disk, COPIED, n_calls),
                Some(PromotionStage::Begun) => {
                    offsets(&disk);
                    assert!(is_marked(&disk), "UNMARKED after {n_calls} calls");
                    n_halves += 1;
                }
                Some(PromotionStage::Finished) => assert_promoted(&disk, n_calls),
            }

            // What a killed run has left unsynced has to be durable once its repetition ends.
            promote(&disk).unwrap();
            assert_promoted(&disk.after(End::PowerCut, random), n_calls);
        }
        if !was_interrupted {
            return assert!(n_halves > 50, "only {n_halves} ends have hit the middle");
        }
    }
}

#[test]
fn the_lock_of_a_promotion_keeps_out_the_writers_of_named_logs() {
    let dir = tempfile::tempdir().unwrap();
    let open_named_logs = || LogSet::open(dir.path(), LogConfig::default());
    drop(open_named_logs().unwrap());
    let _lock = CatalogReader::open(dir.path()).unwrap().lock().unwrap();
    assert!(matches!(open_named_logs(), Err(LogError::InUse { .. })));
}
