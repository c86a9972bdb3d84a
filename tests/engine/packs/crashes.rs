//! Each call of a pass in turn fails, or is preceded by a power cut.

use std::sync::Arc;

use proglog::log::{Log, Offset, Record};
use proglog::testing::private_methods::*;

use super::{RETAIN_US, all, assert_follows, compaction, config, fill, put};
use crate::disk::{Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, bases, seed, verify};

fn assert_recovers(dir: &LogDir, history: &[Record], what: &str) {
    assert!(verify(&dir.path()).findings.iter().all(|it| !it.kind.is_damage()), "{what}");
    let log = Log::open(&dir.path(), config()).expect("a log");
    assert_follows(&all(&log), history, what);
    assert_eq!(verify(&dir.path()).findings, [], "{what}");
    put(&log, 0, false);
    log.truncate_before(Offset(100)).expect("a truncation");
    assert_eq!(bases(&dir.path()), [100], "{what}: no input is left");
}

fn at_each_call(fault: Fault, check: impl Fn(&LogDir, &Disk, &[Record], &str)) {
    let full = LogDir::quick();
    let history = fill(&Log::open(&full.path(), config()).expect("a log"));
    for at in 0.. {
        let dir = LogDir::copy_of(&full.path());
        let disk = Disk::default().holding(&dir.path());
        let merging = proglog::log::LogConfig { segment_bytes: 7000, ..config() };
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), merging).expect("a log");
        disk.meet(at, fault);
        let passes = [1, 2, 2 + RETAIN_US].map(|now_us| log.pack(&compaction(now_us)));
        if disk.hit().is_none() {
            assert!(passes.iter().all(|pass| pass.as_ref().is_ok_and(|it| it.n_packs > 0)));
            assert!(log.pack_status().purged_to > Offset(0));
            return;
        }
        let what = format!("{fault:?} at call {at}, {:?}", disk.hit());
        if fault != Fault::PowerCut {
            assert_follows(&all(&log), &history, &what);
        }
        drop(log);
        check(&dir, &disk, &history, &what);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_in_a_pass_loses_nothing() {
    let seed = seed();
    at_each_call(Fault::PowerCut, |dir, disk, history, what| {
        let left = disk.content_at_power_cut().expect("a power cut");
        for_each_outcome(&left, dir, seed, |after, outcome| {
            assert_recovers(after, history, &format!("{what}, {outcome}"));
        });
    });
}

#[test]
fn a_failed_call_in_a_pass_loses_nothing() {
    for fault in [Fault::Once(5), Fault::Full] {
        at_each_call(fault, |dir, _, history, what| assert_recovers(dir, history, what));
    }
}
