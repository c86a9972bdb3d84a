//! The rules for cursors, in the cases that a server of this program can't produce as a source.

use super::*;
use crate::client::kafka::{Group, KafkaError, KafkaErrorKind, PartitionId};
use crate::log::{LogId, LogName, LogSettings};

const END: Offset = Offset(100);

fn group(name: &str, offset: u64, metadata: &str) -> Group {
    let partition = PartitionId { topic: "t".to_owned(), partition: 1 };
    let offsets = vec![CommittedOffset { partition, offset, metadata: metadata.to_owned() }];
    Group { name: name.to_owned(), offsets, ..Group::default() }
}

fn listed(groups: impl Into<Vec<Group>>) -> Groups {
    Groups { groups: groups.into(), maybe_hidden: None }
}

fn empty_log() -> LogEntry {
    LogEntry::new(LogName::new("t~1").expect("a name"), LogId(1), LogSettings::default())
}

fn copy(log: &LogEntry, groups: &Groups, now_us: u64) -> LogEntry {
    ReportedOffsets::of(groups, now_us).apply(log, END, &mut Notes::default())
}

#[test]
fn an_unchanged_offset_changes_its_cursor_only_once_an_hour() {
    let groups = listed([group("g", 7, "m")]);
    let first = copy(&empty_log(), &groups, 5);
    assert_eq!(copy(&first, &groups, 5 + RENEW_AFTER_US), first);
    let renewed = copy(&first, &groups, 6 + RENEW_AFTER_US);
    assert_eq!(renewed.cursor("g").map(|cursor| cursor.updated_us), Some(6 + RENEW_AFTER_US));
}

#[test]
fn what_a_cursor_cannot_hold_is_named() {
    let groups =
        listed([group("", 1, ""), group("ahead", 101, ""), group("wordy", 2, &"m".repeat(4097))]);
    let mut notes = Notes::default();
    let log = ReportedOffsets::of(&groups, 0).apply(&empty_log(), END, &mut notes);
    let cursors = Vec::from_iter(log.cursors().map(|it| (&*it.name, it.offset, it.note.len())));
    assert_eq!(cursors, [("ahead", END, 0), ("wordy", Offset(2), 0)]);
    assert_eq!(notes.take().len(), 3);
    let failure = unstorable(&groups, |_| true).expect("a failure");
    assert!(failure.to_string().contains("groups \"\" and wordy "), "{failure}");
    assert!(unstorable(&groups, |_| false).is_none());
}

#[test]
fn a_cursor_stays_while_its_group_cannot_be_read() {
    let first = copy(&empty_log(), &listed([group("g", 7, "")]), 0);
    let error = KafkaError { kind: KafkaErrorKind::Denied, message: "no".to_owned(), hint: None };
    let unreadable = listed([Group { error: Some(error.clone()), ..group("g", 0, "") }]);
    assert_eq!(copy(&first, &unreadable, 0), first);
    assert!(failure(&unreadable).is_some_and(|failure| failure.to_string().contains("group g ")));
    assert_eq!(copy(&first, &Groups { groups: Vec::new(), maybe_hidden: Some(error) }, 0), first);
    assert_eq!(copy(&first, &listed([]), 0), empty_log());
}

#[test]
fn offsets_that_would_overfill_the_catalog_are_rejected() {
    let metadata = "m".repeat(4096);
    let groups = Vec::from_iter((0..8200).map(|number| group(&format!("g{number}"), 1, &metadata)));
    let logs = vec![(empty_log(), END)];
    let copied = with_offsets(logs, &listed(groups), &Catalog::default(), &mut Notes::default());
    assert_eq!(copied.unwrap_err().code(), "catalog_full");
}

#[test]
fn each_group_whose_protocol_is_missing_is_named_once_and_keeps_its_offsets() {
    let types =
        ["", "classic", "consumer", "streams", "future", "share", "share", "share", "share"];
    let groups = listed(Vec::from_iter(types.iter().enumerate().map(|(number, group_type)| {
        Group { group_type: (*group_type).to_owned(), ..group(&format!("g{number}"), 7, "") }
    })));
    let mut notes = Notes::default();
    for expected in [&["group g3", "group g4", "groups g5, g6, g7 and g8"][..], &[]] {
        note_protocols(&groups, &mut notes);
        let lines = notes.take();
        assert_eq!(Vec::from_iter(lines.iter().filter_map(|it| it.split(':').next())), expected);
    }
    assert_eq!(copy(&empty_log(), &groups, 0).cursors().count(), types.len());
}
