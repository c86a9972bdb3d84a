//! Damage in a pack costs at most its block, is reported, and never passes for removed records.

use std::fs;
use std::ops::ControlFlow;

use proglog::testing::log::{
    Consent, DumpedBlock, Log, LogConfig, LogError, LogReader, Offset, Record, Verdict,
    dump_blocks, repair, with_small_blocks,
};
use proglog::testing::private_methods::*;

use super::{RETAIN_US, all, assert_follows, compaction, config, fill, pack_fully, put};
use crate::support::{LogDir, bases, intact_records, records, verify};

/// One pack of several blocks, its records, and its blocks.
fn packed(compress: bool) -> (LogDir, Vec<Record>, Vec<DumpedBlock>) {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    let log = log.expect("a log");
    (0..1500).for_each(|n| drop(put(&log, if n % 3 == 0 { 0 } else { n }, false)));
    log.seal().expect("a seal");
    let mut options = compaction(1);
    options.compress = compress;
    pack_fully(&log, &with_small_blocks(options));
    let mut blocks = Vec::new();
    let on_block = &mut |block| {
        blocks.push(block);
        ControlFlow::Continue(())
    };
    dump_blocks(&dir.path(), None, on_block).expect("blocks");
    assert!(blocks.len() > 2);
    (dir, all(&log), blocks)
}

#[test]
fn a_flipped_bit_costs_at_most_its_block() {
    for compress in [false, true] {
        let (intact, kept, blocks) = packed(compress);
        let store = fs::read(intact.file("0.store")).expect("a store");
        let in_blocks = blocks.iter().flat_map(|it| [3, 7, 14, 60].map(|n| it.position.0 + n));
        let len = store.len() as u64;
        for at in in_blocks.chain([0, 8, 40, len - 1, len - 145, len - 150, len - 165]) {
            let dir = LogDir::copy_of(&intact.path());
            let mut flipped = store.clone();
            flipped[at as usize] ^= 0x10;
            fs::write(dir.file("0.store"), flipped).expect("a store");
            let hit =
                blocks.iter().find(|it| (it.position.0..it.position.0 + it.bytes).contains(&at));
            let lost = hit.map_or(Offset(0)..Offset(0), |block| block.offsets.clone());
            let others =
                Vec::from_iter(kept.iter().filter(|it| !lost.contains(&it.offset)).cloned());

            let verdict = if hit.is_some() { Verdict::Damaged } else { Verdict::NeedsRecovery };
            assert_eq!(verify(&dir.path()).verdict(), verdict, "byte {at}");
            let log = Log::open(&dir.path(), config()).expect("a log");
            let (found, skipped) = intact_records(log.scan(Offset(0)).expect("a scan"));
            assert!(
                found == others && skipped.into_iter().eq(lost.start.0..lost.end.0),
                "byte {at}"
            );
            for record in others.iter().step_by(97) {
                assert_eq!(log.read(record.offset).expect("a record"), *record, "byte {at}");
            }
            drop(log);

            let left = repair(&dir.path(), Consent::Lossless).expect("a repair").left;
            assert_eq!(left.len(), usize::from(hit.is_some()), "byte {at}");
            repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
            let report = verify(&dir.path());
            assert_eq!((report.findings, report.lost), (vec![], lost.end.since(lost.start)));
            assert!(all(&Log::open(&dir.path(), config()).expect("a log")) == others, "byte {at}");
        }
    }
}

#[test]
fn compaction_goes_on_behind_damage_and_no_deleted_key_returns() {
    for is_packed in [false, true] {
        let dir = LogDir::quick();
        let log = Log::open(&dir.path(), config()).expect("a log");
        let mut options = compaction(1);
        options.compress = false;
        options.merge_bytes = 0;
        // Each segment holds the successor of a record in the one before it.
        let mut history = Vec::new();
        for keys in [[1, 2], [2, 3]] {
            history.extend(keys.map(|key| put(&log, key, key == 2 && keys[0] == 2)));
            log.seal().expect("a seal");
        }
        if is_packed {
            log.pack(&options).expect("a pass");
        }
        let intact = fs::read(dir.file("2.store")).expect("a store");
        let mut damaged = intact.clone();
        damaged[intact.windows(8).position(|it| it == b"offset 3").expect("the value")] ^= 1;
        fs::write(dir.file("2.store"), damaged).expect("a store");

        for round in 1..5 {
            history.extend([put(&log, 3, true), put(&log, 4, false), put(&log, 4, false)]);
            log.seal().expect("a seal");
            options.now_us = Some(2 * round * RETAIN_US);
            assert!(matches!(log.pack(&options), Err(LogError::Corrupt(_))));
        }
        let behind = records(log.scan(Offset(4)).expect("a scan")).expect("records");
        assert_eq!(Vec::from_iter(behind.iter().map(|it| it.offset.0)), [13, 15]);

        fs::write(dir.file("2.store"), intact).expect("a store");
        for round in 5..9 {
            options.now_us = Some(2 * round * RETAIN_US);
            pack_fully(&log, &options);
            assert_follows(&all(&log), &history, "after the repair");
        }
        assert_eq!(all(&log).len(), 2);
    }
}

#[test]
#[cfg(feature = "zstd")]
fn a_missing_block_ends_a_pass_and_stays_lost_after_a_repair() {
    let (dir, _, blocks) = packed(false);
    let mut store = fs::read(dir.file("0.store")).expect("a store");
    let missing = &blocks[1];
    store[missing.position.0 as usize..][..missing.bytes as usize].fill(0);
    fs::write(dir.file("0.store"), &store).expect("a store");
    let log = Log::open(&dir.path(), config()).expect("a log");
    assert!(matches!(log.read(missing.offsets.start), Err(LogError::Corrupt(_))));
    assert!(matches!(log.pack(&compaction(2)), Err(LogError::Corrupt(_))));
    assert_eq!(fs::read(dir.file("0.store")).expect("a store"), store);
    drop(log);

    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    let log = Log::open(&dir.path(), config()).expect("a log");
    assert_eq!(log.pack(&compaction(2)).expect("a pass").n_packs, 1);
    assert!(matches!(log.read(missing.offsets.start), Err(LogError::Lost { .. })));
    let mut scan = log.scan(Offset(0)).expect("a scan");
    while scan.next_record().transpose().expect("a record").is_some() {}
    assert_eq!(scan.take_lost(), std::slice::from_ref(&missing.offsets));
}

#[test]
fn a_pack_that_is_cut_short_is_damage_and_keeps_its_offsets() {
    let (dir, _, blocks) = packed(true);
    let store = fs::read(dir.file("0.store")).expect("a store");
    fs::write(dir.file("0.store"), &store[..blocks[1].position.0 as usize + 9]).expect("a store");
    assert!(Log::open(&dir.path(), config()).expect("a log").refusal().is_some());
    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    let report = verify(&dir.path());
    assert_eq!((report.lost, report.next_offset), (1500 - blocks[1].offsets.start.0, Offset(1500)));
}

#[test]
fn the_offsets_of_a_lost_newest_pack_are_not_used_again() {
    let (intact, ..) = packed(true);
    for n_zeros in [None, Some(0), Some(4096)] {
        let dir = LogDir::copy_of(&intact.path());
        match n_zeros {
            Some(n_zeros) => fs::write(dir.file("0.store"), vec![0; n_zeros]).expect("a store"),
            None => fs::remove_file(dir.file("0.store")).expect("a store"),
        }
        assert_eq!(verify(&dir.path()).verdict(), Verdict::Damaged, "{n_zeros:?}");
        repair(&dir.path(), Consent::Lossless).expect("a repair");
        repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
        let report = verify(&dir.path());
        assert_eq!((report.lost, report.next_offset), (1500, Offset(1500)), "{n_zeros:?}");
    }
}

#[test]
fn a_head_with_the_tag_of_a_record_costs_no_record() {
    let (dir, kept, _) = packed(true);
    let mut store = fs::read(dir.file("0.store")).expect("a store");
    store[8] = 0x0a;
    fs::write(dir.file("0.store"), store).expect("a store");
    assert_eq!(verify(&dir.path()).verdict(), Verdict::NeedsRecovery);
    repair(&dir.path(), Consent::Lossless).expect("a repair");
    assert_eq!(verify(&dir.path()).findings, []);
    assert!(all(&Log::open(&dir.path(), config()).expect("a log")) == kept);
}

#[test]
fn a_log_that_ends_below_the_successors_of_removed_records_is_damaged() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let mut options = compaction(1);
    options.merge_bytes = 0;
    pack_fully(&log, &options);
    drop(log);
    let bases = bases(&dir.path());
    for base in &bases[1..] {
        fs::remove_file(dir.file(&format!("{base}.store"))).expect("a store");
        fs::remove_file(dir.file(&format!("{base}.index"))).expect("an index");
    }

    assert_eq!(verify(&dir.path()).verdict(), Verdict::Damaged);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    assert!(!reader.recovery().damage.is_empty());
    let scanned = records(reader.scan(Offset(0)).expect("a scan"));
    assert!(matches!(scanned, Err(LogError::Corrupt(_))), "{scanned:?}");
    assert!(Log::open(&dir.path(), config()).expect("a log").refusal().is_some());
    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    let report = verify(&dir.path());
    assert_eq!(report.findings, []);
    assert_eq!((report.lost, report.next_offset), (100 - bases[1], Offset(100)));
}

#[test]
fn a_repair_quarantines_the_inputs_of_a_damaged_pack() {
    let dir = LogDir::quick();
    let log = Log::open(&dir.path(), config()).expect("a log");
    fill(&log);
    let input = format!("{}.store", bases(&dir.path())[1]);
    let bytes = fs::read(dir.file(&input)).expect("a store");
    let mut options = compaction(1);
    options.compress = false;
    drop(log);
    let log = Log::open(&dir.path(), LogConfig { segment_bytes: 1 << 20, ..config() });
    pack_fully(&log.expect("a log"), &options);
    // As a crash in mid-swap leaves it.
    fs::write(dir.file(&input), &bytes).expect("a store");
    let mut pack = fs::read(dir.file("0.store")).expect("a store");
    pack[400] ^= 1;
    fs::write(dir.file("0.store"), pack).expect("a store");

    repair(&dir.path(), Consent::Lossless).expect("a repair");
    assert_eq!(fs::read(dir.file(&input)).expect("the input"), bytes);
    let quarantine = repair(&dir.path(), Consent::AcceptLoss).expect("a repair").quarantine;
    assert_eq!(fs::read(quarantine.expect("a quarantine").join(&input)).expect("a copy"), bytes);
    assert_eq!(verify(&dir.path()).findings, []);
}
