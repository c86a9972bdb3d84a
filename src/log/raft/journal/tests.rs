//! The journal after clean ends, crashes and damage.

use std::fs;

use super::control_log::PendingRemoval;
use super::*;
use crate::log::format::item;
use crate::log::format::message::DecodeError;
use crate::log::raft::tests::{flipped, id, raft_dir};
use crate::log::raft::types::Control;
use crate::log::types::Offset;

fn entry(index: u64, term: u64, control: Control) -> ControlEntry {
    ControlEntry { id: id(index, term), next_offset: Offset(index * 10), control }
}

fn members(name: &str) -> Control {
    Control::Membership(name.into())
}

fn beginning() -> Boundary {
    Boundary { last: None, next_offset: Offset(0), membership: None, floor: Offset(0) }
}

fn snapshot(index: u64, term: u64) -> Boundary {
    Boundary {
        last: Some(id(index, term)),
        next_offset: Offset(70),
        membership: Some((id(2, 1), b"a".to_vec())),
        floor: Offset(4),
    }
}

fn reopened(dir: &RaftDir) -> Journal {
    Journal::open(dir).expect("a journal")
}

/// Makes each kind of change. Returns what the journal says after each, and where it ended then.
fn history(dir: &RaftDir) -> Vec<(ControlLog, usize)> {
    let mut journal = Journal::create(dir, snapshot(3, 1)).expect("created");
    let mut states = Vec::new();
    let mut step = |journal: &mut Journal,
                    change: &dyn Fn(&mut Journal) -> Result<(), LogError>| {
        change(journal).expect("written");
        assert_eq!(reopened(dir).state(), journal.state());
        states.push((journal.state().clone(), journal.end as usize));
    };
    let blank = [entry(4, 2, Control::Blank), entry(5, 2, members("ab"))];
    let others = [
        entry(9, 2, Control::Floor(Offset(0))),
        entry(12, 3, Control::Void { expected: Offset(7), next: Offset(0) }),
    ];
    step(&mut journal, &|_| Ok(()));
    step(&mut journal, &|journal| journal.add_entries(&blank));
    step(&mut journal, &|journal| journal.add_entries(&others));
    step(&mut journal, &|journal| journal.begin_truncation(Some(10)));
    step(&mut journal, &|journal| journal.finish());
    step(&mut journal, &|journal| journal.add_entries(&[entry(11, 4, members("abc"))]));
    states
}

#[test]
fn the_newest_membership_and_log_start_up_to_an_entry_are_found() {
    let (_temporary, dir) = raft_dir();
    assert_eq!(Journal::open(&dir).expect_err("no file").code(), "member_damaged");
    history(&dir);
    let journal = reopened(&dir);
    let state = journal.state();
    assert_eq!(state.entries().keys().copied().collect::<Vec<_>>(), [4, 5, 9, 11]);
    assert_eq!(state.membership_at(4), Some((id(2, 1), &b"a"[..])), "that of the snapshot");
    assert_eq!(state.membership_at(10), Some((id(5, 2), &b"ab"[..])));
    assert_eq!(state.membership_at(11), Some((id(11, 4), &b"abc"[..])));
    assert_eq!((state.log_start_at(8), state.log_start_at(9)), (Offset(4), Offset(0)));
}

#[test]
fn what_is_being_removed_is_known_until_it_is_gone() {
    let (_temporary, dir) = raft_dir();
    let mut journal = Journal::create(&dir, beginning()).expect("created");
    journal.add_entries(&[entry(0, 0, members("a"))]).expect("added");
    journal.begin_truncation(None).expect("begun");
    let mut journal = reopened(&dir);
    assert_eq!(journal.state().pending(), Some(PendingRemoval::Truncate { after: None }));
    assert!(journal.state().entries().is_empty());
    journal.add_entries(&[entry(0, 1, Control::Blank)]).expect_err("the records may be there");
    journal.replace(snapshot(7, 3), Keep::EntriesAfter).expect_err("nor is it known what is kept");
    journal.finish().expect("finished");

    journal.add_entries(&[entry(0, 1, Control::Blank)]).expect("added");
    journal.replace(snapshot(7, 3), Keep::Nothing).expect("replaced");
    let mut journal = reopened(&dir);
    assert_eq!(journal.state(), &ControlLog::new(snapshot(7, 3), true));
    journal.finish().expect("finished");
    assert_eq!(reopened(&dir).state(), &ControlLog::new(snapshot(7, 3), false));
}

#[test]
fn entries_after_a_new_snapshot_are_kept() {
    let (_temporary, dir) = raft_dir();
    history(&dir);
    let mut journal = reopened(&dir);
    journal.replace(snapshot(5, 2), Keep::EntriesAfter).expect("replaced");
    journal.add_entries(&[entry(13, 4, Control::Blank)]).expect("added");
    assert_eq!(reopened(&dir).state(), journal.state());
    assert_eq!(journal.state().entries().keys().copied().collect::<Vec<_>>(), [9, 11, 13]);
    assert_eq!(journal.state().snapshot(), &snapshot(5, 2));
    journal.replace(snapshot(4, 2), Keep::EntriesAfter).expect_err("a snapshot before it");
}

#[test]
fn a_change_that_breaks_a_rule_is_rejected_and_costs_nothing() {
    let (_temporary, dir) = raft_dir();
    history(&dir);
    let mut journal = reopened(&dir);
    let before = journal.state().clone();
    journal.add_entries(&[entry(11, 4, Control::Blank)]).expect_err("an index twice");
    journal.add_entries(&[entry(14, 3, Control::Blank)]).expect_err("a lower term");
    let descending = [entry(15, 5, Control::Blank), entry(14, 5, Control::Blank)];
    journal.add_entries(&descending).expect_err("out of order");
    journal.begin_truncation(Some(2)).expect_err("before the snapshot");
    journal.finish().expect_err("nothing is being removed");
    assert_eq!(journal.state(), &before);
    journal.add_entries(&[entry(14, 4, Control::Blank)]).expect("it still works");
}

#[test]
fn after_a_failed_write_the_journal_has_to_be_opened_again() {
    let (_temporary, dir) = raft_dir();
    let mut journal = Journal::create(&dir, beginning()).expect("created");
    journal.file = dir.open(KIND, Access::Read).expect("opened").expect("a file");
    let blank = [entry(0, 1, Control::Blank)];
    assert_eq!(journal.add_entries(&blank).expect_err("not writable").code(), "io");
    assert_eq!(journal.add_entries(&blank).expect_err("rejected").code(), "failed");
    let replaced = journal.replace(snapshot(7, 3), Keep::Nothing);
    assert_eq!(replaced.expect_err("rejected").code(), "failed");
    reopened(&dir).add_entries(&blank).expect("added");
}

#[test]
fn a_journal_that_is_cut_anywhere_opens_as_a_prefix() {
    let (_temporary, dir) = raft_dir();
    let states = history(&dir);
    let path = dir.path(KIND);
    let bytes = fs::read(&path).expect("read");
    for len in 0..=bytes.len() {
        fs::write(&path, &bytes[..len]).expect("written");
        let Some((state, end)) = states.iter().rev().find(|(_, end)| *end <= len) else {
            assert_eq!(Journal::open(&dir).expect_err("no beginning").code(), "member_damaged");
            continue;
        };
        assert_eq!(reopened(&dir).state(), state, "{len} bytes");
        assert_eq!(fs::metadata(&path).expect("a file").len(), *end as u64, "{len} bytes");
    }
}

#[test]
fn each_flipped_bit_is_found() {
    let (_temporary, dir) = raft_dir();
    let ends: Vec<usize> = history(&dir).into_iter().map(|(_, end)| end).collect();
    let bytes = fs::read(dir.path(KIND)).expect("read");
    // Each item is the last one once.
    for end in ends {
        for damaged in flipped(&bytes[..end]) {
            assert!(replay(&damaged).is_err(), "{damaged:?}");
        }
    }
}

/// The power fails while an item is being written. Any of its sectors may be lost.
#[test]
fn any_sectors_that_a_power_cut_has_lost_are_a_torn_tail() {
    for (before, written) in (0..260).step_by(2).zip((0..1200).step_by(7).cycle()) {
        let start = ControlItem::Start { snapshot: snapshot(3, 1), wipe: false };
        let void = |index, len| {
            let control = Control::Membership(vec![0xA5; len]);
            ControlItem::Entries(vec![entry(index, 1, control)]).encode().expect("encoded")
        };
        let synced = [start.encode().expect("encoded"), void(4, before * 2)].concat();
        let whole = [synced.clone(), void(5, written)].concat();
        let first_sector = synced.len() / 512;
        let n_sectors = whole.len().div_ceil(512) - first_sector;
        for lost in 1..1_u32 << n_sectors {
            let mut left = whole.clone();
            for sector in (0..n_sectors).filter(|sector| lost >> sector & 1 == 1) {
                let start = (first_sector + sector) * 512;
                let end = left.len().min(start + 512);
                left[start.max(synced.len())..end].fill(0);
            }
            let (state, last_item) = replay(&left).expect("a torn tail");
            assert_eq!((state.entries().len(), last_item.end), (1, synced.len()), "{lost:b}");
        }
    }
}

#[test]
fn what_a_newer_version_has_added_is_no_damage() {
    let (_temporary, dir) = raft_dir();
    history(&dir);
    let intact = fs::read(dir.path(KIND)).expect("read");
    let unknown_item = item::encode(KIND, |message| message.number(7, 1));
    let unknown_control = item::encode(KIND, |message| {
        message.message(4, |entry| {
            entry.message(1, |id| id.number(1, 20));
            entry.bytes(6, b"?");
        });
    });
    for item in [unknown_item, unknown_control] {
        let bytes = [intact.clone(), item.expect("encoded")].concat();
        fs::write(dir.path(KIND), bytes).expect("written");
        assert_eq!(Journal::open(&dir).expect_err("unknown").code(), "newer_format");
    }
}

#[test]
fn intact_items_that_contradict_each_other_are_damage() {
    let start = ControlItem::Start { snapshot: beginning(), wipe: false };
    let entries =
        ControlItem::Entries(vec![entry(2, 1, Control::Blank), entry(1, 1, Control::Blank)]);
    for item in [&start, &entries, &ControlItem::Done] {
        let items = [&start, item].map(|item| item.encode().expect("encoded"));
        let Err(DecodeError::Damage(reason)) = replay(&items.concat()) else { panic!("{item:?}") };
        assert_eq!(reason, "its items contradict each other");
    }
}
