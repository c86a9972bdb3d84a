//! The power fails before each call in turn. Records that were acknowledged as synced are still there, whatever else
//! has reached the disk.
//!
//! `PROGLOG_MIXTURES` sets how many random parts of the unsynced changes are tried after each cut,
//! and `PROGLOG_SEED` repeats those of an earlier run.

use std::fs;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use proglog::log::{
    Commit, Log, LogConfig, LogError, Observer, ObserverHandle, Offset, Recovery, SyncPolicy,
};
use proglog::testing::private_methods::*;

use crate::after_power_cut::{DiskContent, Survivors};
use crate::disk::{Call, Disk, Fault};
use crate::faults::every_call::{Transcript, assert_goes_on, at_each_call, config, run};
use crate::support::{LogDir, append, from_environment, records, seed, small_segments, walk};
use crate::waiting::PATIENCE;

/// Tries several outcomes of a power cut: none of the unsynced changes have reached the disk, all of them, and random
/// parts drawn with `seed`.
pub(crate) fn for_each_outcome(
    left: &DiskContent,
    dir: &LogDir,
    seed: u64,
    check: impl Fn(&LogDir, &str),
) {
    let mixtures = (0..from_environment("PROGLOG_MIXTURES", 6))
        .map(|number| Survivors::Some(seed.wrapping_add(number * 0x51_7CC1)));
    for survivors in [Survivors::Synced, Survivors::Everything].into_iter().chain(mixtures) {
        let after = LogDir::quick();
        left.lay_out(dir.parent(), after.parent(), survivors);
        check(&after, &format!("{survivors:?}"));
    }
}

/// Cuts the power before each call in turn.
fn at_each_power_cut(sync: SyncPolicy, check: impl Fn(&LogDir, &Transcript, &str)) {
    let seed = seed();
    at_each_call(Fault::PowerCut, sync, |dir, disk, transcript, what| {
        let Some(left) = disk.content_at_power_cut() else { return };
        let seed = seed.wrapping_add(transcript.tried.len() as u64);
        for_each_outcome(&left, dir, seed, |after, outcome| {
            check(after, transcript, &format!("{what}, {outcome}"));
        });
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_costs_nothing_that_was_acknowledged_as_synced() {
    at_each_power_cut(SyncPolicy::Always, |after, transcript, what| {
        assert_eq!(transcript.n_durable, transcript.n_acknowledged, "{what}");
        assert_goes_on(&after.path(), transcript, transcript.n_durable, what);
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_without_syncs_leaves_a_whole_beginning() {
    at_each_power_cut(SyncPolicy::Never, |after, transcript, what| {
        assert_goes_on(&after.path(), transcript, transcript.n_durable, what);
    });
}

/// The disk is full when the index has to grow, and then the power fails. The index was written back
/// by then, but not the end of the store.
#[test]
fn an_index_that_could_not_grow_does_not_say_that_the_segment_was_closed() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let config = config(SyncPolicy::Never);
    let config = LogConfig { segment_bytes: 1 << 20, ..config };
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect("a log");
    append(&log, &[b"kept".as_slice(); 3]).expect("an append");
    disk.fail_next(Call::Reserve, 28);
    let rejected = append(&log, &[b"".as_slice(); 6000]);
    assert!(matches!(rejected, Err(LogError::DiskFull { .. })), "{rejected:?}");
    let after = LogDir::quick();
    disk.content().lay_out(dir.parent(), after.parent(), Survivors::Everything);
    let store = fs::read(after.file("0.store")).expect("a store");
    let end = walk(&store).last().expect("a frame").end();
    fs::write(after.file("0.store"), &store[..end - 1]).expect("a torn store");
    let log = Log::open(&after.path(), config).expect("a log");
    assert!(log.refusal().is_none(), "{:?}", log.recovery());
}

/// Reports each background sync.
struct SyncObserver(Sender<()>);

impl Observer for SyncObserver {
    fn opened(&self, _: &Recovery, _: Duration) {}
    fn committed(&self, _: &Commit) {}
    fn synced(&self, _: Duration) {
        let _ = self.0.send(());
    }
}

#[test]
fn a_power_cut_takes_at_most_what_came_since_the_last_sync_in_the_background() {
    let (sender, synced) = mpsc::channel();
    let config = LogConfig {
        sync: SyncPolicy::Interval(Duration::from_millis(1)),
        observer: Some(ObserverHandle::new(Arc::new(SyncObserver(sender)))),
        ..LogConfig::default()
    };
    let dir = LogDir::quick();
    let disk = Disk::default();
    let gate = disk.hold_others(Call::Sync);
    let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone()).expect("a log");
    for number in 0..20_u8 {
        append(&log, &[&[number; 100]]).expect("an append");
    }
    assert!(gate.wait_for(1), "nothing is synced in the background");
    gate.let_one_through();
    synced.recv_timeout(PATIENCE).expect("a sync");
    append(&log, &[b"since then"]).expect("an append");
    let after = LogDir::quick();
    disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
    gate.open();
    let left = Log::open(&after.path(), config).expect("a log");
    assert!(left.refusal().is_none(), "{:?}", left.recovery());
    let left = records(left.scan(Offset(0)).expect("a scan")).expect("records");
    let expected: Vec<_> = (0..20_u8).map(|number| vec![number; 100]).collect();
    assert_eq!(left.into_iter().map(|record| record.value).collect::<Vec<_>>(), expected);
}

/// The background sync fails just as the segment becomes full and is synced again.
#[test]
fn a_sync_behind_a_failed_one_is_not_believed() {
    let config =
        LogConfig { sync: SyncPolicy::Interval(Duration::from_millis(1)), ..small_segments() };
    for round in 0..50 {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let gate = disk.hold_others(Call::Sync);
        let log = Log::open_on(Arc::new(disk.clone()), &dir.path(), config.clone());
        let log = log.expect("a log");
        append(&log, &[&[1; 900]]).expect("an append");
        assert!(gate.wait_for(1), "nothing is synced in the background");
        disk.fail_next(Call::Sync, 5);
        gate.open();
        while disk.is_to_fail() {
            thread::yield_now();
        }
        let full = append(&log, &[&[2; 900]]);
        assert!(full.is_err(), "round {round}: the next segment was started");
    }
}

#[test]
fn the_disk_finds_a_program_that_does_not_sync() {
    let mut n_lost = 0;
    for at in 0..60 {
        let disk = Disk::with_fault(at, Fault::PowerCut).forgetting_syncs();
        let dir = LogDir::quick();
        let transcript = run(&disk, &dir.path(), &config(SyncPolicy::Always));
        let after = LogDir::quick();
        let left = disk.content_at_power_cut().expect("a cut");
        left.lay_out(dir.parent(), after.parent(), Survivors::Synced);
        let log = Log::open(&after.path(), config(SyncPolicy::Always)).expect("a log");
        n_lost += usize::from(log.next_offset().0 < transcript.n_acknowledged as u64);
    }
    assert!(n_lost > 10, "only {n_lost} cuts lost something");
}
