//! Where a node's log begins: a snapshot that the leader sends, and one that the node moves itself.

use proglog::log::{LogConfig, Offset};
use proglog::testing::log::member::{Boundary, MemberLog};

use super::calls::{batch, id, new_member, receive, seen, store_blank};
use crate::stored_record::to_frames;
use crate::support::{LogDir, small_segments};

/// A node with a blank entry of term 1 and three records of term 3, each an entry of its own.
fn member_with_three_records(dir: &LogDir) -> MemberLog {
    let log = new_member(dir, small_segments());
    store_blank(&log, id(0, 1)).expect("an entry");
    for index in 1..=3 {
        let frames = to_frames(&batch(index, index - 1, &[b"of the leader of term 3"]));
        receive(&log, id(index, 3), &frames).expect("a batch");
    }
    log.sync().expect("a sync");
    log
}

/// The leader of term 3 has died, and nobody else has its records. The cluster continued with blank entries, so the
/// snapshot has a higher index than they do, but a lower offset.
#[test]
fn records_that_the_cluster_never_had_do_not_become_entries_after_a_snapshot() {
    let dir = LogDir::quick();
    let log = member_with_three_records(&dir);
    let boundary = Boundary { last: Some(id(4, 2)), ..Boundary::default() };
    log.install(&boundary).expect("a snapshot");
    let assert_empty = |log: &MemberLog| {
        assert_eq!(log.boundary(), boundary);
        assert_eq!(log.last(), boundary.last, "there are entries after the snapshot");
        assert_eq!(log.entries(5..u64::MAX, u64::MAX).expect("no entries"), []);
        assert_eq!((log.records().stable_offset(), seen(log)), (Offset(0), vec![]));
    };
    assert_empty(&log);
    drop(log);
    let log = MemberLog::open(&dir.path(), LogConfig::default()).expect("a member");
    assert_empty(&log);
    let mut next = batch(5, 0, &[b"of the cluster"]);
    next[0].record.term = 4;
    receive(&log, id(5, 4), &to_frames(&next)).expect("a batch");
    log.sync().expect("a sync");
    log.commit(5).expect("a commit");
    assert_eq!(seen(&log), [next[0].record.clone()]);
}

#[test]
fn entries_after_a_snapshot_that_the_log_has_are_kept() {
    let dir = LogDir::quick();
    let log = member_with_three_records(&dir);
    let last = Some(id(2, 3));
    let boundary = Boundary { last, next_offset: Offset(2), ..Boundary::default() };
    log.install(&boundary).expect("a snapshot");
    drop(log);
    let log = MemberLog::open(&dir.path(), LogConfig::default()).expect("a member");
    assert_eq!((log.boundary(), log.last()), (boundary, Some(id(3, 3))));
    assert_eq!(log.entries(3..u64::MAX, u64::MAX).expect("an entry").len(), 1);
    assert_eq!(log.id_at(2).expect("an id"), last);
}
