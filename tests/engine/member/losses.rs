//! A node whose files are gone, emptied, shortened or old copies. Either it still has all that it acknowledged, or it
//! doesn't vote and `verify` says so.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{Offset, Verdict};
use proglog::testing::log::member::{Boundary, MemberLog, Vote};

use super::calls::{batch, id, new_member, receive, store_blank};
use crate::disk::{Disk, Fault};
use crate::stored_record::to_frames;
use crate::support::{LogDir, bases, copy_dir, small_segments, snapshot, verify};

const NEWEST: [&str; 2] = ["18.store", "18.index"];
const VOTE: Vote = Vote { term: 4, node: Some(2), committed: false };

/// Appends a batch of two records. Three of them fill a segment.
fn add_batch(log: &MemberLog) {
    let index = log.last().map_or(0, |last| last.index + 1);
    let first = log.start_of(index).expect("an offset").0;
    let frames = to_frames(&batch(index, first, &[b"first", &[7; 200]]));
    receive(log, id(index, 3), &frames).expect("a batch");
}

fn add_blank(log: &MemberLog) {
    let index = log.last().map_or(0, |last| last.index + 1);
    store_blank(log, id(index, 3)).expect("an entry");
}

fn open(dir: &LogDir) -> MemberLog {
    MemberLog::open(&dir.path(), small_segments()).expect("the member")
}

fn copy_of(dir: &LogDir) -> LogDir {
    let copy = LogDir::quick();
    copy_dir(&dir.path(), &copy.path());
    copy
}

/// The directory of a node at several moments.
struct Moments {
    /// In an earlier start, and twice in the last one.
    older: [LogDir; 3],
    /// Right after the last acknowledgement, which is not known to be committed.
    killed: LogDir,
    /// After all was committed, and a clean stop.
    closed: LogDir,
    n_entries: usize,
}

fn moments() -> Moments {
    let dir = LogDir::quick();
    let log = new_member(&dir, small_segments());
    log.save_vote(Vote { term: 3, node: Some(1), committed: true }).expect("a vote");
    add_blank(&log);
    add_batch(&log);
    drop(log);
    let first = copy_of(&dir);
    let log = open(&dir);
    (0..3).for_each(|_| add_batch(&log));
    log.sync().expect("a sync");
    let second = copy_of(&dir);
    add_blank(&log);
    (0..6).for_each(|_| add_batch(&log));
    log.save_vote(VOTE).expect("a vote");
    let third = copy_of(&dir);
    add_batch(&log);
    let last = log.sync().expect("a sync").expect("an entry");
    let killed = copy_of(&dir);
    log.commit(last.index).expect("a commit");
    log.close().expect("a clean close");
    drop(log);
    assert_eq!(bases(&dir.path()), [0, 6, 12, 18]);
    let older = [first, second, third];
    Moments { older, killed, closed: dir, n_entries: last.index as usize + 1 }
}

#[derive(Clone, Copy, Debug)]
enum Loss {
    Gone,
    Emptied,
    Halved,
    Older(usize),
}

const LOSSES: [Loss; 6] =
    [Loss::Gone, Loss::Emptied, Loss::Halved, Loss::Older(0), Loss::Older(1), Loss::Older(2)];

impl Moments {
    fn inflict(&self, loss: Loss, dir: &LogDir, name: &str) {
        let path = dir.file(name);
        let bytes = fs::read(&path).expect("a file");
        // Without the space that is preallocated.
        let n_used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let left = match loss {
            Loss::Gone => None,
            Loss::Emptied => Some(Vec::new()),
            Loss::Halved => Some(bytes[..n_used / 2].to_vec()),
            Loss::Older(number) => fs::read(self.older[number].file(name)).ok(),
        };
        left.map_or_else(|| fs::remove_file(&path), |left| fs::write(&path, left)).expect(name);
    }

    /// Returns whether the node may vote.
    fn check(&self, dir: &LogDir, what: &str) -> bool {
        let report = verify(&dir.path());
        let before = snapshot(&dir.path());
        let opened = MemberLog::open(&dir.path(), small_segments());
        if let Err(error) = &opened {
            assert!(snapshot(&dir.path()) == before, "{what}: {error}, but files were changed");
        }
        let voter = opened.ok().filter(|log| log.refusal().is_none());
        if let Some(log) = &voter {
            let n_entries = log.entries(0..u64::MAX, u64::MAX).map_or(0, |entries| entries.len());
            let has_all = (n_entries, log.vote()) == (self.n_entries, Some(VOTE));
            assert!(has_all, "{what}: it votes with less than it acknowledged");
        }
        let is_damaged = report.verdict() == Verdict::Damaged;
        assert_eq!(is_damaged, voter.is_none(), "{what}: {:?}", report.findings);
        voter.is_some()
    }
}

/// The sets of files that are lost together: each file, each segment, and all of a kind.
fn sets() -> Vec<Vec<String>> {
    let of = |kind: &str| [0, 6, 12, 18].map(|base| format!("{base}.{kind}")).to_vec();
    let raft = ["id", "vote", "control", "committed", "durable"].map(|name| format!("raft/{name}"));
    let stores = of("store");
    let indexes = of("index");
    let single = stores.iter().chain(&indexes).chain(&raft).map(|name| vec![name.clone()]);
    let segments = stores.iter().zip(&indexes).map(|(a, b)| vec![a.clone(), b.clone()]);
    let all = [stores.clone(), indexes.clone(), [stores.clone(), indexes.clone()].concat()];
    single.chain(segments).chain(all).collect()
}

#[test]
fn a_member_that_has_lost_a_file_has_all_that_it_acknowledged_or_does_not_vote() {
    let moments = moments();
    for (end, from) in [("killed", &moments.killed), ("closed", &moments.closed)] {
        for (names, loss) in sets().iter().flat_map(|set| LOSSES.map(|loss| (set, loss))) {
            let dir = copy_of(from);
            names.iter().for_each(|name| moments.inflict(loss, &dir, name));
            let what = format!("{end}, {names:?} {loss:?}");
            let votes = moments.check(&dir, &what);
            let is_redundant = |name: &String| {
                [".index", "committed", "durable"].iter().any(|end| name.ends_with(end))
            };
            assert!(votes || !names.iter().all(is_redundant), "{what}: nothing was lost");
        }
    }
}

#[test]
fn a_lost_segment_is_noticed_while_one_copy_of_the_watermark_is_left() {
    let moments = moments();
    for name in ["raft/durable", "raft/committed"] {
        for loss in [Loss::Gone, Loss::Emptied, Loss::Halved, Loss::Older(0)] {
            let dir = copy_of(&moments.closed);
            moments.inflict(loss, &dir, name);
            NEWEST.iter().for_each(|name| moments.inflict(Loss::Gone, &dir, name));
            assert!(!moments.check(&dir, &format!("{name} {loss:?}")));
        }
    }
}

#[test]
fn records_of_a_cluster_without_the_folder_raft_are_damage() {
    let moments = moments();
    for from in [&moments.killed, &moments.closed] {
        let dir = copy_of(from);
        fs::remove_dir_all(dir.file("raft")).expect("a folder");
        assert!(!moments.check(&dir, "no folder"));
        let created =
            MemberLog::create(&dir.path(), small_segments(), (5, 5), &Boundary::default());
        assert_eq!(created.expect_err("no new node").code(), "member_damaged");
    }
}

#[test]
fn a_start_with_damage_does_not_forget_the_watermark() {
    let moments = moments();
    let dir = copy_of(&moments.killed);
    fs::remove_file(dir.file("18.store")).expect("a store");
    assert!(open(&dir).refusal().is_some());
    fs::remove_file(dir.file("18.index")).expect("an index");
    assert!(!moments.check(&dir, "without the index, too"));
}

#[test]
fn a_member_votes_again_once_its_files_are_back() {
    let moments = moments();
    let dir = copy_of(&moments.killed);
    NEWEST.iter().for_each(|name| moments.inflict(Loss::Gone, &dir, name));
    assert!(!moments.check(&dir, "gone"));
    for name in NEWEST {
        fs::copy(moments.killed.file(name), dir.file(name)).expect("a file");
    }
    assert!(moments.check(&dir, "back"));
}

/// Leaves the files as the version without a watermark writes them.
fn remove_watermark(dir: &Path) {
    const FIRST_ITEM_BYTES: usize = 32;
    fs::remove_file(dir.join("raft/durable")).expect("a file");
    let path = dir.join("raft/committed");
    let committed = fs::read(&path).expect("a file");
    fs::write(&path, &committed[..FIRST_ITEM_BYTES]).expect("a file");
}

/// A quorum may commit entries before this node has synced them.
#[test]
fn after_a_power_cut_more_may_be_committed_than_the_log_holds() {
    for has_watermark in [true, false] {
        let dir = LogDir::quick();
        let log = new_member(&dir, small_segments());
        add_batch(&log);
        drop(log);
        let log = open(&dir);
        let after = copy_of(&dir);
        add_batch(&log);
        log.commit(1).expect("a commit");
        log.save_committed().expect("a write");
        fs::copy(dir.file("raft/committed"), after.file("raft/committed")).expect("a file");
        if !has_watermark {
            remove_watermark(&after.path());
        }
        assert_eq!(verify(&after.path()).verdict(), Verdict::Sound);
        let log = open(&after);
        assert!(log.refusal().is_none(), "{:?}", log.refusal());
        assert_eq!((log.committed(), log.records().stable_offset()), (Some(id(0, 3)), Offset(2)));
    }
}

/// After a downgrade, entries are truncated and the watermark stays as it was.
#[test]
fn the_watermark_of_an_earlier_start_accuses_nobody() {
    let dir = LogDir::quick();
    let log = new_member(&dir, small_segments());
    (0..3).for_each(|_| add_batch(&log));
    log.close().expect("a clean close");
    drop(log);
    let earlier = fs::read(dir.file("raft/durable")).expect("a file");
    open(&dir).undo_after(Some(0)).expect("a tail truncation");
    fs::write(dir.file("raft/durable"), earlier).expect("a file");
    assert_eq!(open(&dir).last(), Some(id(0, 3)));
}

#[test]
fn a_member_without_news_writes_nothing() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let fs = Arc::new(disk.clone());
    let boundary = Boundary::default();
    let log = MemberLog::create_on(fs, &dir.path(), small_segments(), (1, 7), &boundary);
    let log = log.expect("a new member");
    let settle = || {
        log.sync().expect("a sync");
        log.commit(0).expect("a commit");
        log.save_committed().expect("a write");
    };
    add_batch(&log);
    settle();
    disk.meet(0, Fault::Once(5));
    settle();
    assert_eq!(disk.hit(), None);
}
