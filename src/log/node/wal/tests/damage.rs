//! A node's log with damaged or missing files: what is still read, what is rejected, and what `verify` says.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use super::*;
use crate::log::raft::ControlEntry;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;

/// The folder with the node's own files.
fn raft_dir(log: &Path) -> RaftDir {
    RaftDir::of(&LogDir { fs: Arc::new(OsFileSystem), path: log.to_path_buf() })
}

fn flip_bit(file: &Path, position: usize) {
    let mut bytes = fs::read(file).expect("a file");
    bytes[position] ^= 1;
    fs::write(file, bytes).expect("a damaged file");
}

#[test]
fn verify_finds_what_is_wrong_with_a_members_entries() {
    let (dir, member) = with_ten();
    member.append(&[blank(10, 2), batch(11, 2, &[NewRecord::new(b"x")])]).expect("entries");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    let findings = || -> Vec<&str> {
        let report = crate::log::verify(&path, &|_| {}).expect("a report");
        report.findings.iter().map(|finding| finding.kind.as_str()).collect()
    };
    assert_eq!(findings(), [""; 0]);
    crate::log::for_tests::plan_repair(&path).expect_err("a member is replaced, not repaired");
    // A journal that has forgotten entry 10, and no watermark that says so.
    let raft = path.join("raft");
    fs::remove_file(raft.join("durable")).expect("a watermark");
    let journal = fs::read(raft.join("control")).expect("a journal");
    drop(Journal::create(&raft_dir(&path), Boundary::default()).expect("a journal"));
    assert_eq!(findings(), ["missing_entry"; 2], "entries 0 and 10");
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().expect("a missing entry").code(), "entry_missing");
    member.append(&[blank(12, 2)]).expect_err("nothing is acknowledged");
    member.save_vote(Vote { term: 9, node: None, committed: false }).expect_err("nor voted");
    drop(member);
    fs::write(raft.join("control"), &journal[1..]).expect("a damaged journal");
    fs::remove_file(raft.join("vote")).expect("a vote");
    assert_eq!(findings(), ["member_file"; 2]);
    assert_eq!(MemberLog::open(&path, small()).expect_err("no vote").code(), "member_damaged");
    fs::remove_file(raft.join("control")).expect("a journal");
    assert_eq!(findings(), ["member_file"; 2]);
    assert_eq!(MemberLog::open(&path, small()).expect_err("neither").code(), "member_damaged");
}

#[test]
fn the_intact_entries_of_a_damaged_log_can_be_read() {
    let (dir, member) = with_ten();
    member.commit(9).expect("a commit");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    flip_bit(&path.join("6.store"), 20);
    fs::remove_file(path.join("6.index")).expect("an index");
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().expect("damage").code(), "damaged");
    member.append(&[blank(10, 2)]).expect_err("nothing is acknowledged");
    assert_eq!(member.last(), Some(id(9, 1)));
    assert_eq!(member.entries(1..100, u64::MAX).expect("those before it").len(), 3);
    assert_eq!(member.entries(4..5, u64::MAX).expect_err("damage").code(), "corrupt");
    assert_eq!(member.entries(7..100, u64::MAX).expect("those after it").len(), 3);
    assert_eq!(member.records().stable_offset(), Offset(18));
}

#[test]
fn a_hole_before_the_first_control_entry_is_damage() {
    let (dir, member) = new_member();
    drop(member);
    let path = dir.path().join("log");
    let entry = ControlEntry { id: id(3, 1), next_offset: Offset(0), control: Control::Blank };
    let mut journal = Journal::create(&raft_dir(&path), Boundary::default()).expect("a journal");
    journal.add_entries(&[entry]).expect("an entry");
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().expect("missing entries").code(), "entry_missing");
}

#[test]
fn users_see_what_is_committed_in_a_log_that_lacks_an_entry() {
    let (dir, member) = with_ten();
    member.append(&[blank(10, 2), batch(11, 2, &[NewRecord::new(b"x")])]).expect("entries");
    member.commit(11).expect("a commit");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    fs::remove_file(path.join("raft/durable")).expect("a watermark");
    drop(Journal::create(&raft_dir(&path), Boundary::default()).expect("a journal"));
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().expect("a missing entry").code(), "entry_missing");
    assert_eq!(
        (member.committed(), member.records().stable_offset()),
        (Some(id(11, 2)), Offset(19))
    );
}

#[test]
fn a_control_entry_shows_that_the_records_before_it_are_lost() {
    let (dir, member) = with_ten();
    member.append(&[blank(10, 1)]).expect("an entry");
    member.commit(9).expect("a commit");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    for name in ["12.store", "12.index", "raft/durable", "raft/committed"] {
        fs::remove_file(path.join(name)).expect("a file");
    }
    let rejected = MemberLog::open(&path, small()).expect_err("missing entries");
    assert!(rejected.to_string().contains("records 12 to 17 are missing"), "{rejected}");
}

#[test]
fn entries_that_were_being_truncated_are_gone_from_a_damaged_log_too() {
    let (dir, member) = with_ten();
    member.commit(4).expect("a commit");
    member.save_committed().expect("a write");
    member.files().journal.begin_truncation(Some(6)).expect("an announcement");
    drop(member);
    let path = dir.path().join("log");
    flip_bit(&path.join("0.store"), 20);
    fs::remove_file(path.join("0.index")).expect("an index");
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().expect("damage").code(), "damaged");
    assert_eq!(member.last(), Some(id(6, 1)));
    member.commit(9).expect("a commit");
    assert_eq!(member.records().stable_offset(), Offset(12));
}

#[test]
fn one_damaged_record_hides_few_entries_and_no_record() {
    for damaged in 0..18_u64 {
        let (dir, member) = with_ten();
        member.commit(9).expect("a commit");
        member.close().expect("a clean close");
        drop(member);
        let path = dir.path().join("log");
        let base = damaged / 6 * 6;
        let number = damaged as usize % 6;
        let index = fs::read(path.join(format!("{base}.index"))).expect("an index");
        let position = &index[number * 12 + 4..][..8];
        let position = u64::from_be_bytes(position.try_into().expect("8 bytes")) as usize;
        let store = path.join(format!("{base}.store"));
        flip_bit(&store, position + 12);

        let member = MemberLog::open(&path, small()).expect("the member");
        assert_eq!(member.records().stable_offset(), Offset(18), "record {damaged} is damaged");
        if damaged == 17 {
            // Without the newest record nobody knows which entry is the last one.
            assert_eq!(member.last(), Some(id(0, 1)));
            continue;
        }
        // If the last record of a batch is damaged, nobody knows where the next one begins.
        let hidden = damaged / 2 + 1..=damaged.div_ceil(2) + 1;
        for index in (0..10).filter(|index| !hidden.contains(index)) {
            let entries = member.entries(index..index + 1, 0);
            let entries = entries.unwrap_or_else(|error| panic!("{damaged}, {index}: {error}"));
            assert_eq!(entries.first().map(|entry| entry.id), Some(id(index, 1)));
        }
    }
}

#[test]
fn a_member_continues_with_a_damaged_record_next_to_a_control_entry() {
    let (dir, member) = new_member();
    let records = [NewRecord::new(&[7; 200])];
    let entries = (0..20).map(|index| match index {
        1 => blank(index, 1),
        index => batch(index, 1, &records),
    });
    member.append(&entries.collect::<Vec<_>>()).expect("entries");
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    flip_bit(&path.join("0.store"), 12);
    let member = MemberLog::open(&path, small()).expect("the member");
    assert_eq!(member.refusal().map(|rejection| rejection.to_string()), None);
    assert_eq!(member.last(), Some(id(19, 1)));
}

#[test]
fn old_entries_are_removed_up_to_a_damaged_record() {
    let (dir, member) = with_ten();
    member.close().expect("a clean close");
    drop(member);
    let path = dir.path().join("log");
    flip_bit(&path.join("6.store"), 12);
    let member = MemberLog::open(&path, small()).expect("the member");
    member.commit(9).expect("a commit");
    member.purge(id(3, 1)).expect("the records before it");
    assert_eq!(member.boundary().next_offset, Offset(6));
}

#[test]
fn records_of_another_leader_may_be_older_than_truncated_ones_also_after_a_damaged_one() {
    let (dir, member) = new_member();
    let at = |timestamp_us| NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(b"a") };
    let append = |member: &MemberLog, times: [u64; 3]| {
        for (index, timestamp_us) in (0..).zip(times) {
            member.append(&[batch(index, 1, &[at(timestamp_us)])]).expect("an entry");
        }
    };
    append(&member, [10, 20, 90]);
    let store = dir.path().join("log").join("0.store");
    let frame_len = member.records().segments()[0].store_bytes as usize / 3;
    flip_bit(&store, frame_len + 12);
    assert_eq!(member.log.read(Offset(1)).expect_err("damage").code(), "corrupt");
    member.undo_after(Some(1)).expect("a tail truncation");

    let (_other_dir, other) = new_member();
    append(&other, [10, 20, 30]);
    let entries = other.entries(2..3, u64::MAX).expect("an entry");
    member.append(&[entries[0].as_received()]).expect("it is received");
    let time_of = |offset| member.log.read(offset).expect("a record").timestamp_us;
    assert_eq!(time_of(Offset(2)), Some(30));
    // The node's own new records are no older than the damaged one may be.
    member.append(&[batch(3, 1, &[at(40)])]).expect("an entry");
    assert_eq!(time_of(Offset(3)), Some(90));
}

#[test]
fn a_second_truncation_remembers_how_new_a_damaged_record_may_be() {
    let (dir, member) = new_member();
    let at = |timestamp_us| NewRecord { timestamp_us: Some(timestamp_us), ..NewRecord::new(b"a") };
    for (index, timestamp_us) in (0..).zip([10, 20, 30, 90]) {
        member.append(&[batch(index, 1, &[at(timestamp_us)])]).expect("an entry");
    }
    let store = dir.path().join("log").join("0.store");
    let frame_len = member.records().segments()[0].store_bytes as usize / 4;
    for damaged in [1, 2] {
        flip_bit(&store, damaged * frame_len + 12);
    }
    member.undo_after(Some(2)).expect("a tail truncation");
    member.undo_after(Some(1)).expect("another one");
    member.append(&[batch(2, 1, &[at(40)])]).expect("an entry");
    assert_eq!(member.log.read(Offset(2)).expect("a record").timestamp_us, Some(90));
}
