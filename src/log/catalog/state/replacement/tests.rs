//! The swap's conditions and cursors. The catalog has the topic `orders`, which the members of `mailer` consume.

use super::*;
use crate::log::catalog::change::{Change, GroupChange};
use crate::log::catalog::cursor::{Cursor, CursorUpdate};
use crate::log::catalog::settings::{LogSettings, SettingsChange};
use crate::log::catalog::tail::replay;
use crate::log::types::Offset;

const GROUP: &str = "mailer";

fn topic() -> LogName {
    LogName::new("orders").unwrap()
}

fn group(name: &str, offset: u64) -> Cursor {
    Cursor { name: name.to_owned(), offset: Offset(offset), is_group: true, ..Cursor::default() }
}

fn entry(partition: i32, cursors: &[Cursor]) -> LogEntry {
    let id = LogId(0xB0 + partition as u64);
    let log = LogEntry::new(topic().partition(partition).unwrap(), id, LogSettings::default());
    log.with_cursors(cursors.iter().cloned())
}

/// A log with the offsets 10 to 99, which has the live topic's records from 50 on.
fn successor(partition: i32, cursors: &[Cursor], keeps_offsets: bool) -> Successor {
    let mut entry = entry(partition, cursors);
    entry.is_replacement = true;
    Successor {
        entry,
        offsets: Offset(10)..Offset(100),
        first_live: Offset(50),
        keeps_offsets,
        holes_end: None,
    }
}

/// The offsets of a cursor, by partition.
fn offsets(logs: &[LogEntry], cursor: &str) -> Vec<Option<u64>> {
    logs.iter().map(|log| Some(log.cursor(cursor)?.offset.0)).collect()
}

#[test]
fn in_a_topic_that_keeps_its_offsets_the_lower_one_wins_and_a_hold_stays() {
    let held = Cursor { hold: true, ..group("jumped", 90) };
    let live = entry(0, &[held, group("behind", 60), group("only live", 70)]);
    let backup = [group("jumped", 20), group("behind", 80), group("deleted", 30), group("low", 2)];
    let merged = Successor::merge_cursors(&[successor(0, &backup, true)], &[&live], &["idle"]);

    let expected = [("jumped", 20), ("behind", 60), ("only live", 70), ("deleted", 30)];
    for (name, offset) in expected.into_iter().chain([("low", 10), ("idle", 50)]) {
        assert_eq!(offsets(&merged, name), [Some(offset)], "{name}");
    }
    assert_eq!(merged[0].hold(), Some(Offset(20)));
}

#[test]
fn somebody_who_may_not_use_a_group_cannot_move_it_with_a_cursor_of_its_name() {
    let foreign = |name| Cursor { is_group: false, is_foreign: true, ..group(name, 20) };
    let live = entry(0, &[group("live", 90), foreign("restored")]);
    let backup = [foreign("live"), group("restored", 40)];
    let merged = Successor::merge_cursors(&[successor(0, &backup, true)], &[&live], &[]);
    assert_eq!(offsets(&merged, "live"), [Some(90)]);
    assert_eq!(offsets(&merged, "restored"), [Some(40)]);
}

#[test]
fn in_a_topic_that_was_created_again_each_reader_gets_all_live_records_in_every_partition() {
    let live = entry(0, &[group("both", 3), group("late", 95)]);
    let successors =
        [successor(0, &[group("both", 20)], false), successor(1, &[group("deleted", 30)], false)];
    let merged = Successor::merge_cursors(&successors, &[&live], &["idle"]);
    assert_eq!(offsets(&merged, "late"), [Some(50); 2]);
    assert_eq!(offsets(&merged, "idle"), [Some(50); 2]);
    assert_eq!(
        offsets(&merged, "both"),
        [Some(20), Some(10)],
        "it has read nothing of partition 1"
    );
    assert_eq!(offsets(&merged, "deleted")[1], Some(30));
}

/// The catalog with a staged log beside the topic, and the change that swaps them.
fn staged() -> (Catalog, Change) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/catalog-with-group");
    let mut catalog = replay(&std::fs::read(path).unwrap()).unwrap().catalog;
    let successor = successor(0, &[], false);
    let plan = catalog.plan_staging(&[&successor.entry], 100).unwrap();
    catalog.apply(&Change::All(plan)).unwrap();
    let live = catalog.logs_of_topic(&topic()).cloned().collect();
    (catalog, Change::Replace { successors: vec![successor], live })
}

fn live_id(catalog: &Catalog) -> LogId {
    catalog.get(&topic()).unwrap().id
}

fn commit(id: LogId, offset: u64) -> Change {
    let updates = vec![(topic(), id, Some(CursorUpdate::new(GROUP, Offset(offset))))];
    Change::Group(GROUP.to_owned(), GroupChange::Commit { updates, needs_members: true })
}

#[test]
fn a_swap_replaces_all_partitions_and_fences_the_members_and_its_own_retry() {
    let (mut catalog, swap) = staged();
    let old = live_id(&catalog);
    catalog.apply(&commit(old, 70)).unwrap();
    catalog.apply(&swap).unwrap();
    let logs = Vec::from_iter(catalog.logs_of_topic(&topic()).cloned());
    assert_eq!((logs[0].id, offsets(&logs, GROUP)), (LogId(0xB0), vec![Some(50)]));
    assert_eq!(catalog.staged_logs().count(), 0);
    assert!(catalog.deleted().any(|id| id == old));
    for id in [old, logs[0].id] {
        assert!(catalog.apply(&commit(id, 71)).is_err(), "a member would skip records");
    }
    assert_eq!(catalog.edits_of(&swap).unwrap(), []);
}

#[test]
fn a_swap_fails_if_the_live_logs_are_not_those_that_were_copied() {
    let (catalog, swap) = staged();
    let Change::Replace { successors, live } = swap.clone() else { unreachable!() };
    let mut other_id = live.clone();
    other_id[0].id = LogId(1);
    let one_more = [&live[..], &[entry(7, &[])]].concat();
    for live in [live[1..].to_vec(), other_id, one_more] {
        let swap = Change::Replace { successors: successors.clone(), live };
        assert!(matches!(catalog.edits_of(&swap), Err(CatalogError::BadRestore { .. })));
    }

    let mut configured = catalog.clone();
    let settings = LogSettings { retain_bytes: Some(1 << 30), ..LogSettings::default() };
    let change = SettingsChange::to(settings);
    configured.apply(&Change::Configure { name: topic(), id: live_id(&catalog), change }).unwrap();
    assert!(matches!(configured.edits_of(&swap), Err(CatalogError::BadRestore { .. })));
    assert!(catalog.edits_of(&Change::Publish(vec![successors[0].entry.clone()])).is_err());
}

#[test]
fn only_the_staged_log_can_be_deleted_and_that_leaves_the_live_one() {
    let (mut catalog, swap) = staged();
    let id = live_id(&catalog);
    let deletion = Change::Delete { name: topic(), id };
    assert!(matches!(catalog.edits_of(&deletion), Err(CatalogError::TopicReplacing { .. })));
    assert!(catalog.plan_cancellation(&[(topic(), Some(id))]).is_empty());

    let cancellation = Change::All(catalog.plan_cancellation(&[(topic(), None)]));
    catalog.apply(&cancellation).unwrap();
    assert_eq!((live_id(&catalog), catalog.staged_logs().count()), (id, 0));
    assert!(catalog.edits_of(&swap).is_err());
    catalog.edits_of(&deletion).unwrap();
}

#[test]
fn a_group_stays_only_if_no_partition_has_a_hole_from_its_offset_in_the_backup_on() {
    let names = ["whole", "one hole", "one partition"];
    let live = [0, 1].map(|partition| entry(partition, &names.map(|name| group(name, 90))));
    let held = Cursor { hold: true, ..group("whole", 50) };
    let first = [held, group("one hole", 60), group("one partition", 60)];
    let second = [group("whole", 70), group("one hole", 49), group("deleted", 80)];
    let successors = [successor(0, &first, true), successor(1, &second, true)]
        .map(|log| Successor { holes_end: Some(Offset(50)), ..log });

    let merged = Successor::merge_cursors(&successors, &[&live[0], &live[1]], &[]);
    assert_eq!(offsets(&merged, "whole"), [Some(90); 2]);
    assert_eq!(merged[0].hold(), Some(Offset(90)));
    assert_eq!(offsets(&merged, "one hole"), [Some(60), Some(49)]);
    assert_eq!(offsets(&merged, "one partition"), [Some(60), Some(10)]);
    assert_eq!(offsets(&merged, "deleted"), [None, Some(80)]);
}
