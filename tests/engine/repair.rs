//! Repair: steps that lose no record need no consent, others do, and every byte that is discarded is kept in the
//! quarantine.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use proglog::testing::log::{
    Append, Consent, FindingKind, Log, LogConfig, LogError, LogReader, NewRecord, Offset,
    RepairStep, Report, Verdict, plan_repair, repair, repair_on,
};

use crate::after_power_cut::Survivors;
use crate::disk::{Disk, Fault};
use crate::support::{
    LogDir, append, assert_built, bases, build, build_and_kill, copy_dir, damage, read_all,
    small_segments, snapshot, value_at, verify, walk,
};

const N_RECORDS: u64 = 60;

fn gives_up(step: &RepairStep, wanted: u64) -> bool {
    matches!(step, RepairStep::GiveUp { offsets, .. }
        if (offsets.start.0..offsets.end.0) == (wanted..wanted + 1))
}

fn assert_intact(dir: &LogDir) -> Report {
    let report = verify(&dir.path());
    assert_eq!(report.verdict(), Verdict::Sound, "{:?}", report.findings);
    report
}

#[test]
fn an_intact_log_needs_no_repair() {
    let dir = build(&small_segments(), N_RECORDS);
    let before = snapshot(&dir.path());
    assert!(plan_repair(&dir.path()).expect("a plan").steps.is_empty());
    let repaired = repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    assert!(repaired.done.is_empty() && repaired.left.is_empty(), "{repaired:?}");
    assert_eq!(repaired.quarantine, None);
    assert!(snapshot(&dir.path()) == before);
}

#[test]
fn a_plan_changes_nothing_and_a_lossless_repair_loses_nothing() {
    let dir = build_and_kill(&small_segments(), N_RECORDS);
    let last = *bases(&dir.path()).last().expect("a segment");
    let file = dir.file(&format!("{last}.store"));
    let mut store = fs::read(&file).expect("a store");
    let end = walk(&store).last().expect("a frame").end();
    store.truncate(end);
    store.extend(b"\0\0\0\0\0\0\0\x40half of a frame");
    fs::write(&file, store).expect("a torn store");
    fs::remove_file(dir.file("0.index")).expect("no index");
    let before = snapshot(&dir.path());
    let plan = plan_repair(&dir.path()).expect("a plan");
    assert!(snapshot(&dir.path()) == before, "the plan changed something");
    assert!(!plan.steps.iter().any(|step| step.loses_data()), "{plan:?}");
    let cuts = |step: &RepairStep| matches!(step, RepairStep::CutTornTail(torn) if torn.offset == Offset(N_RECORDS));
    assert!(plan.steps.iter().any(cuts), "{plan:?}");
    let rebuilds =
        |step: &RepairStep| matches!(step, RepairStep::RebuildIndex { segment: Offset(0) });
    assert!(plan.steps.iter().any(rebuilds), "{plan:?}");
    let repaired = repair(&dir.path(), Consent::Lossless).expect("a repair");
    assert!(repaired.left.is_empty(), "{repaired:?}");
    assert_intact(&dir);
    assert_built(&read_all(&dir.path()).expect("all records"), 0, N_RECORDS);
}

#[test]
fn a_damaged_record_is_given_up_only_with_consent_and_its_bytes_are_kept() {
    for offset in [0, 7, 13, N_RECORDS - 1] {
        let dir = build(&small_segments(), N_RECORDS);
        let frame = damage(&dir, offset);
        let before = snapshot(&dir.path());
        let repaired = repair(&dir.path(), Consent::Lossless).expect("a repair");
        assert!(repaired.done.is_empty(), "{repaired:?}");
        assert!(repaired.left.iter().any(|step| gives_up(step, offset)), "{repaired:?}");
        assert!(snapshot(&dir.path()) == before, "changed without consent");
        let repaired = repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
        assert!(repaired.done.iter().any(|step| gives_up(step, offset)), "{repaired:?}");
        let quarantine = snapshot(&repaired.quarantine.expect("a quarantine"));
        let is_kept = |bytes: &Vec<u8>| bytes.windows(frame.len()).any(|window| window == frame);
        assert!(quarantine.values().any(is_kept), "the damaged frame is nowhere");
        assert_given_up(&dir, offset);
    }
}

fn assert_given_up(dir: &LogDir, offset: u64) {
    assert_eq!(assert_intact(dir).lost, 1);
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    assert!(log.recovery().damage.is_empty(), "{:?}", log.recovery());
    let appended = append(&log, &[b"goes on"]).expect("an append");
    assert_eq!(appended.first_offset, Offset(N_RECORDS), "an offset was given out twice");
    for other in 0..N_RECORDS {
        match log.read(Offset(other)) {
            Ok(record) if other != offset => assert_built(&[record], other, other + 1),
            Err(LogError::Lost { offset: lost }) if other == offset => assert_eq!(lost.0, other),
            outcome => panic!("{other}: {outcome:?}"),
        }
    }
    log.close().expect("a clean close");
    let mut scan = LogReader::open(&dir.path()).expect("a reader").scan(Offset(0)).expect("a scan");
    let mut n_seen = 0;
    while let Some(record) = scan.next_record() {
        assert_ne!(record.expect("a record").offset.0, offset);
        n_seen += 1;
    }
    assert_eq!(n_seen, N_RECORDS);
    assert_eq!(scan.take_lost(), vec![Offset(offset)..Offset(offset + 1)].as_slice());
}

#[test]
fn a_segment_without_its_store_is_damage_until_it_is_given_up() {
    let dir = build(&small_segments(), N_RECORDS);
    let bases = bases(&dir.path());
    let gone = bases[1];
    let behind = bases[2];
    fs::remove_file(dir.file(&format!("{gone}.store"))).expect("no store");
    let before = snapshot(&dir.path());
    let report = verify(&dir.path());
    assert_eq!(report.verdict(), Verdict::Damaged, "{:?}", report.findings);
    let kinds: Vec<_> = report.findings.iter().map(|finding| finding.kind).collect();
    assert!(kinds.contains(&FindingKind::MissingStore), "{:?}", report.findings);
    let log = Log::open(&dir.path(), small_segments()).expect("a log for reading");
    assert!(matches!(append(&log, &[b"x"]), Err(LogError::Damaged { .. })));
    for offset in (0..N_RECORDS).map(Offset) {
        let is_gone = (gone..behind).contains(&offset.0);
        match log.read(offset) {
            Ok(record) if !is_gone => assert_built(&[record], offset.0, offset.0 + 1),
            Err(LogError::Corrupt(corruption)) if is_gone => assert_eq!(corruption.offset, offset),
            outcome => panic!("{offset}: {outcome:?}"),
        }
    }
    drop(log);
    assert!(snapshot(&dir.path()) == before);
    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    assert_intact(&dir);
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    assert!(matches!(log.read(Offset(gone)), Err(LogError::Lost { .. })));
    assert_eq!(append(&log, &[b"goes on"]).expect("an append").first_offset, Offset(N_RECORDS));
}

#[test]
fn whole_segments_that_are_gone_are_damage_until_they_are_given_up() {
    let dir = build(&small_segments(), N_RECORDS);
    let bases = bases(&dir.path());
    for kind in ["store", "index"] {
        fs::remove_file(dir.file(&format!("{}.{kind}", bases[1]))).expect("one file less");
    }
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Damaged);
    let log = Log::open(&dir.path(), small_segments()).expect("a log for reading");
    assert!(matches!(append(&log, &[b"x"]), Err(LogError::Damaged { .. })));
    assert!(matches!(log.read(Offset(bases[1])), Err(LogError::Corrupt(_))));
    assert_built(&[log.read(Offset(bases[2])).expect("a record")], bases[2], bases[2] + 1);
    drop(log);
    repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
    assert_intact(&dir);
    let log = Log::open(&dir.path(), small_segments()).expect("a log");
    assert!(matches!(log.read(Offset(bases[1])), Err(LogError::Lost { .. })));
}

#[test]
fn a_repair_beside_a_writer_is_rejected() {
    let dir = LogDir::new();
    let log = Log::open(&dir.path(), small_segments()).expect("a new log");
    append(&log, &[b"x"]).expect("an append");
    let rejected = repair(&dir.path(), Consent::AcceptLoss);
    assert!(matches!(rejected, Err(LogError::InUse { .. })), "{rejected:?}");
    assert_eq!(append(&log, &[b"y"]).expect("an append").first_offset, Offset(1));
}

#[test]
fn a_repair_cut_short_by_a_power_cut_can_be_done_again() {
    let damaged = build(&small_segments(), N_RECORDS);
    let frame = damage(&damaged, 7);
    for at in 0.. {
        let dir = LogDir::copy_of(&damaged.path());
        let disk = Disk::with_fault(at, Fault::PowerCut).holding(&dir.path());
        let result = repair_on(Arc::new(disk.clone()), &dir.path(), Consent::AcceptLoss);
        let Some(left) = disk.content_at_power_cut() else {
            assert!(result.is_ok() && at > 10, "{at}: {result:?}");
            return;
        };
        let some = (0..6).map(|seed| Survivors::Some(seed * 0xAB_CDEF + at));
        for survives in [Survivors::Synced, Survivors::Everything].into_iter().chain(some) {
            let after = LogDir::quick();
            left.lay_out(dir.parent(), after.parent(), survives);
            repair(&after.path(), Consent::AcceptLoss)
                .unwrap_or_else(|error| panic!("{at} {survives:?}: {error}"));
            assert_given_up(&after, 7);
            let kept = snapshot(after.parent());
            let kept = kept.iter().filter(|(path, _)| !path.starts_with(after.path()));
            let is_kept = |bytes: &Vec<u8>| bytes.windows(frame.len()).any(|bytes| bytes == frame);
            assert!(kept.into_iter().any(|(_, bytes)| is_kept(bytes)), "{at} {survives:?}");
        }
    }
}

#[test]
fn a_second_repair_keeps_what_the_first_put_aside() {
    let dir = build(&small_segments(), N_RECORDS);
    let first = damage(&dir, 4);
    let one = repair(&dir.path(), Consent::AcceptLoss).expect("a repair").quarantine;
    let second = damage(&dir, 9);
    let two = repair(&dir.path(), Consent::AcceptLoss).expect("a repair").quarantine;
    let aside = LogDir::new();
    copy_dir(&one.expect("a quarantine"), &aside.file("one"));
    copy_dir(&two.expect("a quarantine"), &aside.file("two"));
    for frame in [first, second] {
        let is_kept = |bytes: &Vec<u8>| bytes.windows(frame.len()).any(|window| window == frame);
        assert!(snapshot(&aside.path()).values().any(is_kept));
    }
    assert_eq!(assert_intact(&dir).lost, 2);
}

#[test]
fn a_segment_that_gets_the_name_of_another_does_not_take_its_place() {
    // Two segments hold offsets 1 and 2, and two hold offset 3. The rest of the second segment
    // becomes `3.store`, a name that is taken.
    let dir = LogDir::new();
    for (base, values) in
        [(0, &[b"a0", b"a1", b"a2"][..]), (1, &[b"b1", b"b2", b"b3"]), (3, &[b"c3"])]
    {
        let one = LogDir::new();
        let config = LogConfig { initial_offset: Offset(base), ..small_segments() };
        let log = Log::open(&one.path(), config).expect("a new log");
        append(&log, &values.iter().map(|value| &value[..]).collect::<Vec<_>>())
            .expect("an append");
        log.close().expect("a clean close");
        copy_dir(&one.path(), &dir.path());
    }
    let before = snapshot(&dir.path());
    let quarantine = repair(&dir.path(), Consent::AcceptLoss).expect("a repair").quarantine;
    assert_intact(&dir);
    let values: Vec<_> = read_all(&dir.path()).expect("all records");
    let values: Vec<_> = values.iter().map(|record| record.value.as_slice()).collect();
    assert_eq!(values, [b"a0", b"a1", b"a2", b"b3"]);
    let kept = snapshot(&quarantine.expect("a quarantine"));
    for name in ["1.store", "3.store"] {
        let of = |files: &BTreeMap<PathBuf, Vec<u8>>| {
            files.iter().find(|(path, _)| path.ends_with(name)).map(|(_, bytes)| bytes.clone())
        };
        assert!(
            of(&before).is_some() && of(&kept) == of(&before),
            "{name} isn't put aside as it was"
        );
    }
}

/// As under a limit on processes. Here no thread starts, since its stack would be larger than any
/// memory.
#[test]
#[cfg_attr(not(feature = "directory"), ignore = "runs the program, which this build lacks")]
fn a_check_works_without_further_threads() {
    let dir = build(&small_segments(), N_RECORDS);
    let checked = Command::new(env!("CARGO_BIN_EXE_proglog"))
        .args(["verify", "--dir"])
        .arg(dir.path())
        .env("RUST_MIN_STACK", (1_u64 << 60).to_string())
        .output()
        .expect("the program");
    assert!(checked.status.success(), "{checked:?}");
}

#[test]
fn findings_name_the_file_without_hiding_what_is_wrong() {
    let dir = LogDir::quick();
    for (base, timestamp_us) in [(0, 2000), (1, 1000)] {
        let part = LogDir::quick();
        let config = LogConfig { initial_offset: Offset(base), ..small_segments() };
        let log = Log::open(&part.path(), config).expect("a new log");
        let record = NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(b"x") };
        log.append(&Append::new(&[record])).expect("an append");
        drop(log);
        copy_dir(&part.path(), &dir.path());
    }
    let store = dir.file("1.store");
    let message = |reason| format!("{reason}; the file is {}", store.display());
    let older = "timestamp 1000 is before that of the record before it, 2000";
    assert_eq!(verify(&dir.path()).findings[0].message, message(older));
    fs::remove_file(&store).expect("a store less");
    assert_eq!(verify(&dir.path()).findings[0].message, message("the store is missing"));
}

#[test]
fn many_lost_records_in_a_segment_take_constant_space_and_read_as_lost() {
    let config = LogConfig { segment_bytes: 1 << 30, ..small_segments() };
    for lost in [100..2900, 100..3000] {
        let dir = build(&config, 3000);
        let mut store = fs::read(dir.file("0.store")).expect("a store");
        let frames = walk(&store);
        store[frames[lost.start - 1].end()..frames[lost.end - 1].end()].fill(0xFF);
        fs::write(dir.file("0.store"), store).expect("a damaged store");

        repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
        assert_intact(&dir);
        let n_bytes: usize = snapshot(&dir.path()).values().map(Vec::len).sum();
        assert!(n_bytes < 20_000, "{lost:?}: {n_bytes} bytes");
        let log = Log::open(&dir.path(), config.clone()).expect("a log");
        assert_eq!(log.next_offset(), Offset(3000));
        for offset in 0..3000 {
            match log.read(Offset(offset as u64)) {
                Err(LogError::Lost { .. }) if lost.contains(&offset) => {}
                read => assert_eq!(read.expect("a record").value, value_at(offset as u64)),
            }
        }
    }
}

#[test]
fn a_repair_leaves_a_gap_only_if_a_lost_end_is_unknown() {
    let closed = build(&small_segments(), N_RECORDS);
    let killed = build_and_kill(&small_segments(), N_RECORDS);
    for (dir, is_end_known) in [(closed, true), (killed, false)] {
        let last = *bases(&dir.path()).last().expect("a segment");
        fs::remove_file(dir.file(&format!("{last}.store"))).expect("removed");

        let repaired = repair(&dir.path(), Consent::AcceptLoss).expect("a repair");
        assert!(repaired.left.is_empty(), "{repaired:?}");
        assert_intact(&dir);
        assert!(plan_repair(&dir.path()).expect("a plan").steps.is_empty());
        let log = Log::open(&dir.path(), small_segments()).expect("a log");
        assert!(matches!(log.read(Offset(last)), Err(LogError::Lost { .. })));
        let next = append(&log, &[b"new"]).expect("an append").first_offset.0;
        if is_end_known {
            assert_eq!(next, N_RECORDS);
        } else {
            assert!((last + 10_000_000..=N_RECORDS + 10_000_000).contains(&next), "{next}");
        }
    }
}
