//! A node that becomes the only one of a new cluster. Each call fails once, or the power fails before it: then it is
//! the old node or the new one, has all of its records, and the next attempt finishes.

use std::path::Path;
use std::sync::Arc;

use proglog::log::{LogError, LogReader, Offset, Record};
use proglog::testing::log::fs::{FileSystem, OsFileSystem};
use proglog::testing::log::member::{
    Boundary, Control, MemberLog, NewEntry, NodeIdentity, Payload, StoredPayload, Vote,
};

use super::calls::{batch, id, receive, seen};
use crate::disk::{Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::stored_record::to_frames;
use crate::support::{LogDir, seed, small_segments, snapshot};

const OLD: (u64, u64) = (1, 7);
const NEW: (u64, u64) = (2, 8);
const MANY: &[u8] = b"a, b and c";
const ONE: &[u8] = b"only a";
const N_RECORDS: u64 = 8;
const EIO: i32 = 5;

fn members(members: &[u8]) -> Control {
    Control::Membership(members.to_vec())
}

/// Makes a node of several. The cluster has committed the first half of its records.
fn make_old_member(disk: &Disk, dir: &Path) {
    let fs = Arc::new(disk.clone());
    let log = MemberLog::create_on(fs, dir, small_segments(), OLD, &Boundary::default());
    let log = log.expect("a new member");
    log.save_vote(Vote { term: 4, node: Some(3), committed: false }).expect("a vote");
    let founding = NewEntry { id: id(0, 0), payload: Payload::Control(members(MANY)) };
    log.append(&[founding]).expect("an entry");
    for index in 1..=N_RECORDS / 2 {
        let frames = to_frames(&batch(index, 2 * (index - 1), &[b"first", &[7; 400]]));
        receive(&log, id(index, 3), &frames).expect("a batch");
    }
    log.sync().expect("a sync");
    log.commit(N_RECORDS / 4).expect("a commit");
    log.close().expect("a clean close");
}

fn start_afresh(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<MemberLog, LogError> {
    MemberLog::start_afresh_on(fs, dir, small_segments(), NEW, ONE)
}

/// The newest members in the log.
fn newest_members(log: &MemberLog) -> Control {
    let entries = log.entries(0..u64::MAX, u64::MAX).expect("entries").into_iter();
    let mut members = entries.filter_map(|entry| match entry.payload {
        StoredPayload::Control(members @ Control::Membership(_)) => Some(members),
        _ => None,
    });
    members.next_back().expect("members")
}

fn assert_new(log: &MemberLog, all: &[Record], what: &str) {
    let NodeIdentity { node, cluster, n_starts } = log.identity();
    assert_eq!(((node, cluster), n_starts > 0), (NEW, true), "{what}");
    assert_eq!(newest_members(log), members(ONE), "{what}");
    assert!(seen(log) == all, "{what}: records are missing");
    let vote = log.vote().expect("a vote");
    let last = log.last().expect("an entry");
    assert!(
        (vote.term, vote.node) == (last.term, Some(NEW.0)) && last.term > 4,
        "{what}: {vote:?}"
    );
}

/// The directory is that of the old node or of the new one, and the next attempt makes it the new one.
fn assert_old_or_new(dir: &Path, all: &[Record], what: &str) {
    let log = MemberLog::open(dir, small_segments()).unwrap_or_else(|e| panic!("{what}: {e}"));
    if log.identity().node == OLD.0 {
        assert_eq!(
            (log.identity().cluster, newest_members(&log)),
            (OLD.1, members(MANY)),
            "{what}"
        );
        assert_eq!(log.last(), Some(id(N_RECORDS / 2, 3)), "{what}");
    } else {
        // What is committed may have been forgotten, as after any power cut. The new cluster agrees on it by itself.
        log.commit(u64::MAX).expect("a commit");
        assert_new(&log, all, what);
    }
    drop(log);
    let log = start_afresh(Arc::new(OsFileSystem), dir);
    assert_new(&log.unwrap_or_else(|e| panic!("{what}: {e}")), all, what);
}

/// Starts afresh with a fault at one call after another, until that ends before the fault.
fn at_each_call(fault: Fault, check: impl Fn(&LogDir, &Disk, &[Record], &str)) {
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        make_old_member(&disk, &dir.path());
        let half = LogReader::open(&dir.path()).expect("a reader").next_offset();
        assert_eq!(half, Offset(N_RECORDS / 2), "the old cluster had committed one half");
        disk.meet(at, fault);
        let started = start_afresh(Arc::new(disk.clone()), &dir.path());
        let what = format!("{fault:?} at {:?} {at}", disk.hit());
        let all: Vec<Record> = (1..=N_RECORDS / 2)
            .flat_map(|index| batch(index, 2 * (index - 1), &[b"first", &[7; 400]]))
            .map(|stored| stored.record)
            .collect();
        if disk.hit().is_none() {
            assert_new(&started.expect("a new member"), &all, &what);
            assert!(at > 20, "only {at} calls");
            return;
        }
        drop(started);
        check(&dir, &disk, &all, &what);
    }
}

#[test]
fn a_failed_call_leaves_the_old_member_or_the_new_one() {
    at_each_call(Fault::Once(EIO), |dir, _, all, what| assert_old_or_new(&dir.path(), all, what));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_leaves_the_old_member_or_the_new_one() {
    let seed = seed();
    at_each_call(Fault::PowerCut, |dir, disk, all, what| {
        let left = disk.content_at_power_cut().expect("a power cut");
        for_each_outcome(&left, dir, seed, |after, outcome| {
            assert_old_or_new(&after.path(), all, &format!("{what}, {outcome}"));
        });
    });
}

#[test]
fn looking_at_a_member_changes_nothing_and_finds_what_opening_does() {
    let dir = LogDir::quick();
    make_old_member(&Disk::default(), &dir.path());
    let before = snapshot(&dir.path());
    let summary = MemberLog::summary(&dir.path()).expect("a summary");
    assert_eq!(summary.last, Some(id(N_RECORDS / 2, 3)));
    assert_eq!((summary.lowest_offset, summary.next_offset), (Offset(0), Offset(N_RECORDS)));
    assert_eq!(summary.seat.members.as_deref(), Some(MANY));
    assert_eq!(MemberLog::seat(&dir.path()).expect("a look"), Some(summary.seat));
    assert!(snapshot(&dir.path()) == before, "it has changed");
    let log = MemberLog::open(&dir.path(), small_segments()).expect("the member");
    assert_eq!(MemberLog::summary(&dir.path()).expect_err("it runs").code(), "in_use");
    let reader = log.entries(0..u64::MAX, u64::MAX).expect("entries");
    assert_eq!(reader.last().map(|entry| entry.id), summary.last);
}
