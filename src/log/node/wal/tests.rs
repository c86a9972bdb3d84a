//! A node's log from bootstrap to removal. `tests/engine/member` has the crashes.

mod damage;

use tempfile::TempDir;

use super::*;
use crate::log::format::record::NewRecord;
use crate::log::node::wal::{Boundary, EntryId, NewEntry, Payload};
use crate::log::types::{LogConfig, Offset};

const WHO: (u64, u64) = (7, 70);

fn small() -> LogConfig {
    LogConfig { segment_bytes: 1024, ..LogConfig::default() }
}

fn new_member() -> (TempDir, MemberLog) {
    let dir = tempfile::tempdir().expect("a directory");
    let member = MemberLog::create(&dir.path().join("log"), small(), WHO, &Boundary::default());
    (dir, member.expect("a new member"))
}

fn id(index: u64, term: u64) -> EntryId {
    EntryId { index, term }
}

fn blank(index: u64, term: u64) -> NewEntry<'static> {
    NewEntry { id: id(index, term), payload: Payload::Control(Control::Blank) }
}

fn batch<'a>(index: u64, term: u64, records: &'a [NewRecord<'a>]) -> NewEntry<'a> {
    NewEntry { id: id(index, term), payload: Payload::Batch(records) }
}

/// A log with the entries 0 to 9 of term 1: a blank one, and batches of two records.
fn with_ten() -> (TempDir, MemberLog) {
    let (dir, member) = new_member();
    let records = [NewRecord::new(b"first"), NewRecord::new(&[7; 200])];
    let batches = (1..10).map(|index| batch(index, 1, &records));
    let entries: Vec<_> = [blank(0, 1)].into_iter().chain(batches).collect();
    member.append(&entries).expect("entries");
    assert_eq!([9, 10].map(|index| member.start_of(index).expect("an offset").0), [16, 18]);
    (dir, member)
}

#[test]
fn entries_are_read_as_they_were_appended_also_by_another_member() {
    let (_dir, member) = with_ten();
    assert_eq!((member.last(), member.sync().expect("a sync")), (Some(id(9, 1)), Some(id(9, 1))));
    let entries = member.entries(0..100, u64::MAX).expect("entries");
    assert_eq!(entries.len(), 10);
    assert_eq!(member.entries(3..5, u64::MAX).expect("two entries"), entries[3..5]);
    assert_eq!(member.entries(3..9, 1).expect("one entry"), entries[3..4]);
    let (_other_dir, other) = new_member();
    let received: Vec<_> = entries.iter().map(StoredEntry::as_received).collect();
    other.append(&received).expect("received entries");
    other.commit(9).expect("a commit");
    member.commit(9).expect("a commit");
    for offset in (0..18).map(Offset) {
        let record = |member: &MemberLog| member.records().read(offset).expect("a record");
        assert_eq!(record(&member), record(&other));
    }
}

#[test]
fn users_see_committed_batches_here_and_in_other_processes() {
    let (dir, member) = with_ten();
    assert_eq!(member.records().stable_offset(), Offset(0));
    member.commit(3).expect("a commit");
    assert_eq!(member.records().stable_offset(), Offset(6));
    member.sync().expect("a sync");
    member.save_committed().expect("a write");
    let path = dir.path().join("log");
    let reader = crate::log::LogReader::open(&path).expect("a reader");
    assert_eq!(reader.next_offset(), Offset(6));
    member.commit(4).expect("a commit");
    member.save_committed().expect("a write");
    assert!(reader.refresh().expect("a look"));
    assert_eq!(reader.next_offset(), Offset(8));
    member.close().expect("a clean close");
    drop(member);
    let rejected = Log::open(&path, small()).expect_err("a member's log");
    assert_eq!(rejected.code(), "cluster_member");
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!((member.committed(), member.last()), (Some(id(4, 1)), Some(id(9, 1))));
    assert_eq!(member.identity(), NodeIdentity { node: 7, cluster: 70, n_starts: 2 });
}

#[test]
fn another_leaders_entries_take_the_place_of_truncated_ones() {
    let (dir, member) = with_ten();
    member.commit(4).expect("a commit");
    assert_eq!(member.undo_after(Some(3)).expect_err("committed").code(), "committed");
    member.undo_after(Some(6)).expect("a tail truncation");
    assert_eq!((member.last(), member.id_at(7).expect("no read")), (Some(id(6, 1)), None));
    let records = [NewRecord::new(b"another leader's")];
    assert_eq!(member.append(&[blank(8, 2)]).expect_err("a gap").code(), "entry_refused");
    assert_eq!(member.append(&[blank(7, 0)]).expect_err("an old term").code(), "entry_refused");
    member.append(&[blank(7, 2), batch(8, 2, &records)]).expect("entries");
    assert_eq!([8, 9].map(|index| member.start_of(index).expect("an offset").0), [12, 13]);
    drop(member);
    let member = MemberLog::open(&dir.path().join("log"), small()).expect("the member");
    assert_eq!((member.refusal().is_none(), member.last()), (true, Some(id(8, 2))));
    assert_eq!(member.id_at(7).expect("a control entry"), Some(id(7, 2)));
}

#[test]
fn a_commit_shows_no_record_of_an_entry_that_is_being_appended() {
    const N_ENTRIES: u64 = 3000;
    let dir = tempfile::tempdir().expect("a directory");
    let config = LogConfig::default();
    let member = MemberLog::create(&dir.path().join("log"), config, WHO, &Boundary::default());
    let member = member.expect("a new member");
    let records = [NewRecord::new(b"a")];
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for index in 0..N_ENTRIES {
                member.append(&[batch(index, 1, &records)]).expect("an entry");
            }
        });
        let mut next_index = 0;
        while next_index < N_ENTRIES {
            let Some(last) = member.last() else { continue };
            next_index = last.index + 1;
            member.commit(last.index).expect("a commit");
            assert_eq!(member.records().stable_offset(), Offset(next_index));
        }
    });
}

#[test]
fn forgotten_entries_keep_their_segments_until_those_are_removed_even_after_a_restart() {
    let (dir, member) = with_ten();
    member.commit(9).expect("a commit");
    member.forget_up_to(id(5, 1)).expect("a new snapshot");
    assert_eq!(member.entries(5..9, 1).expect_err("forgotten").code(), "no_such_entry");
    drop(member);
    let member = MemberLog::open(&dir.path().join("log"), small()).expect("the member");
    assert_eq!(member.log().lowest_offset(), Offset(0));
    let n_bytes = member.store_bytes();
    // An append holds this lock, so the removal must not need it.
    let _appending = member.files();
    member.remove_purged().expect("a removal");
    assert_eq!(member.log().lowest_offset(), Offset(6));
    assert_eq!(*member.purged_bytes.lock() + member.store_bytes(), n_bytes);
    assert_eq!(member.entries(6..9, u64::MAX).expect("entries").len(), 3);
}

#[test]
fn a_snapshot_keeps_what_follows_its_entry_and_wipes_any_other_log() {
    let (dir, member) = with_ten();
    member.commit(9).expect("a commit");
    let snapshot = member.boundary_after(id(5, 1)).expect("an entry");
    assert_eq!((snapshot.last, snapshot.next_offset), (Some(id(5, 1)), Offset(10)));
    member.purge(id(5, 1)).expect("a purge");
    assert_eq!(member.records().first_readable(), Offset(6), "segments go as a whole");
    assert_eq!(member.entries(5..9, 1).expect_err("purged").code(), "no_such_entry");
    assert_eq!(member.entries(6..9, u64::MAX).expect("entries").len(), 3);
    let later = Boundary { last: Some(id(7, 2)), next_offset: Offset(500), ..Boundary::default() };
    member.install(&later).expect("another log's snapshot");
    assert_eq!((member.last(), member.boundary()), (later.last, later.clone()));
    assert_eq!(member.records().stable_offset(), Offset(500));
    let records = [NewRecord::new(b"after it")];
    member.append(&[batch(8, 2, &records)]).expect("an entry");
    drop(member);
    let member = MemberLog::open(&dir.path().join("log"), small()).expect("the member");
    assert!(member.refusal().is_none(), "{:?}", member.refusal());
    member.commit(8).expect("a commit");
    assert_eq!(member.records().read(Offset(500)).expect("a record").value, b"after it");
}

#[test]
fn a_first_batch_that_is_not_synced_is_not_durable() {
    let (_dir, member) = new_member();
    member.append(&[batch(0, 1, &[NewRecord::new(b"a")])]).expect("an entry");
    assert_eq!(member.last_durable().expect("a look"), None);
    assert_eq!(member.sync().expect("a sync"), Some(id(0, 1)));
}

#[test]
fn the_committed_records_never_begin_after_their_end() {
    const N_BATCHES: u64 = 100;
    let dir = tempfile::tempdir().expect("a directory");
    let config = LogConfig::default();
    let member = MemberLog::create(&dir.path().join("log"), config, WHO, &Boundary::default());
    let member = member.expect("a new member");
    let records = [NewRecord::new(b"a")];
    let floor = |index, floor| NewEntry {
        id: id(index, 1),
        payload: Payload::Control(Control::Floor(Offset(floor))),
    };
    for number in 0..N_BATCHES {
        let entries = [batch(2 * number, 1, &records), floor(2 * number + 1, number + 1)];
        member.append(&entries).expect("entries");
    }
    std::thread::scope(|scope| {
        scope.spawn(|| {
            (0..N_BATCHES).for_each(|number| member.commit(2 * number + 1).expect("a commit"));
        });
        let log = member.records();
        while log.stable_offset() < Offset(N_BATCHES) {
            let lowest = log.first_readable();
            assert!(lowest <= log.stable_offset(), "{lowest} is the lowest");
        }
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn who_learns_that_an_entry_is_committed_can_read_its_records() {
    const N_BATCHES: u64 = 20_000;
    let (_dir, member) = new_member();
    let records = [NewRecord::new(b"a")];
    let entries: Vec<NewEntry<'_>> =
        (0..N_BATCHES).map(|index| batch(index, 1, &records)).collect();
    member.append(&entries).expect("entries");
    std::thread::scope(|scope| {
        scope.spawn(|| (0..N_BATCHES).for_each(|index| member.commit(index).expect("a commit")));
        let mut n_committed = 0;
        while n_committed < N_BATCHES {
            n_committed = member.committed().map_or(0, |committed| committed.index + 1);
            assert!(member.records().stable_offset() >= Offset(n_committed));
        }
    });
}

#[test]
fn a_new_member_knows_nothing_of_what_an_earlier_one_had_committed() {
    let (dir, member) = with_ten();
    member.commit(9).expect("a commit");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    let segments = ["0.store", "0.index", "6.store", "6.index", "12.store", "12.index"];
    for name in ["raft/id", "raft/durable"].into_iter().chain(segments) {
        std::fs::remove_file(path.join(name)).expect("a file");
    }
    let member = MemberLog::create(&path, small(), (8, 71), &Boundary::default());
    let member = member.expect("a new member");
    member.append(&[batch(0, 1, &[NewRecord::new(b"a")])]).expect("an entry");
    drop(member);
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!((member.committed(), member.records().stable_offset()), (None, Offset(0)));
}

#[test]
fn a_reader_of_a_killed_members_log_never_sees_an_end_before_the_beginning() {
    let (dir, member) = with_ten();
    member.commit(1).expect("a commit");
    member.save_committed().expect("a write");
    member.commit(9).expect("a commit");
    member.purge(id(9, 1)).expect("a purge");
    drop(member);
    let reader = crate::log::LogReader::open(&dir.path().join("log")).expect("a reader");
    assert_eq!((reader.lowest_offset(), reader.next_offset()), (Offset(12), Offset(12)));
}

#[test]
fn a_lag_counts_what_comes_after_an_offset() {
    let (_dir, member) = with_ten();
    let segments = member.records().segments();
    assert!(segments.len() > 1, "{segments:?}");
    let all: u64 = segments.iter().map(|segment| segment.store_bytes).sum();
    let time_of = |offset| member.log.read(offset).expect("a record").timestamp_us;
    let whole = Lag { n_records: 18, store_bytes: all, oldest_us: time_of(Offset(0)) };
    assert_eq!(member.lag_from(Offset(0)).expect("a lag"), whole);
    assert_eq!(member.lag_from(Offset(18)).expect("a lag"), Lag::default());
    // The last batch: what a node lacks that has the entries before it.
    let start = member.start_of(9).expect("an offset");
    let StoredPayload::Frames(frames) = &member.entries(9..10, 0).expect("an entry")[0].payload
    else {
        panic!("entry 9 is a batch");
    };
    let oldest_us = time_of(start);
    let last = Lag { n_records: 2, store_bytes: frames.len() as u64, oldest_us };
    assert_eq!(member.lag_from(start).expect("a lag"), last);
}

#[test]
fn eviction_follows_the_end_through_all_segments() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = LogConfig { segment_bytes: 10 << 20, ..LogConfig::default() };
    let wal = MemberLog::create(&dir.path().join("log"), config, (7, 70), &Boundary::default());
    let wal = wal.expect("a new WAL");
    let value = vec![7; 1_000_000];
    let records = &[NewRecord::new(&value)];
    let mut evicted = Evicted::default();
    let mut ends = Vec::from_iter((0..32).map(|index| {
        let payload = Payload::Batch(records);
        wal.append(&[NewEntry { id: EntryId { index, term: 1 }, payload }]).expect("an entry");
        wal.evict_old_pages(&mut evicted);
        (evicted.0.0, evicted.1 / 1_000_000)
    }));
    ends.dedup();
    assert_eq!(ends, [(0, 0), (0, 4), (0, 8), (0, 10), (10, 4)]);
}
