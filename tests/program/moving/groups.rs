//! Groups keep their offsets, the summary compares them, and `--final` fails while the source is in use.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use super::support::{Move, assert_says, produce};
use crate::kafka::{Commit, Connection, Fields, Member, Record, api};

/// A source in which the group `mailer` has read 4 of the 10 records of `orders`.
fn with_group(moving: Move) -> Move {
    moving.create("orders", &[]);
    moving.fill("orders", 10);
    moving.commit("mailer", "orders", 4);
    moving
}

fn assert_not_final(moving: &Move, flags: &str, words: &str) {
    let error = moving.backup_fails(&format!("--final {flags}"), 5, "not_final");
    assert_says(error["message"].as_str().expect("a message"), words);
    assert_says(error["hint"].as_str().expect("a hint"), "run the command again");
}

#[test]
fn the_offsets_of_groups_follow_the_source() {
    let mut moving = with_group(Move::start(&[]));
    moving.create("skipped", &[]);
    moving.fill("skipped", 2);
    for group in ["back", "deleted"] {
        moving.commit(group, "orders", 9);
        moving.commit(group, "skipped", 1);
    }
    moving.backup("").success();

    let mut kafka = moving.kafka();
    kafka.grow_topic("orders", 2).expect("grown");
    let noted = Commit { metadata: "é".to_owned(), ..Commit::new("orders", 1, 0) };
    kafka.commit(&Member::outside("mailer"), noted.clone()).expect("committed");
    moving.commit("back", "orders", 2);
    moving.commit("back", "skipped", 2);
    moving.commit("ahead", "orders", 50);
    kafka.delete_group("deleted").expect("deleted");
    let notes = moving.backup("--exclude skipped").stderr;
    assert_says(&notes, "group ahead: an offset beyond the committed records is lowered");
    assert_says(&notes, "group deleted: offsets that Kafka has deleted or expired are removed");

    let mut copy = moving.serve(&["--group-retention", "1h"]);
    let at = |topic, offset| Commit::new(topic, 0, offset);
    assert_eq!(copy.all_committed("mailer"), Ok(vec![at("orders", 4), noted]));
    assert_eq!(copy.all_committed("back"), Ok(vec![at("orders", 2), at("skipped", 1)]));
    assert_eq!(copy.all_committed("ahead"), Ok(vec![at("orders", 10)]));
    assert_eq!(copy.all_committed("deleted"), Ok(vec![at("skipped", 1)]));
}

#[test]
fn a_run_that_finds_nothing_new_does_not_write_the_catalog() {
    let moving = with_group(Move::start(&[]));
    let written = || {
        moving.backup("").success();
        let file = fs::metadata(moving.destination().join("logs/catalog")).expect("a catalog");
        (file.ino(), file.modified().expect("a time"))
    };
    let first = written();
    assert_eq!(written(), first);
    moving.commit("mailer", "orders", 5);
    assert_ne!(written(), first);
}

#[test]
fn the_summary_compares_ends_and_lags() {
    let moving = with_group(Move::start(&[]));
    let tables = "
TOPIC   PARTITIONS  END IN KAFKA  END IN COPY  STATE
orders           1            10           10  same

GROUP   MEMBERS  LAG IN KAFKA  LAG IN COPY  STATE
mailer        0             6            6  same
";
    assert_says(&moving.backup("--final").success(), tables);
    let printed = moving.backup("--output json").success();
    let last: Value = serde_json::from_str(printed.lines().last().expect("a line")).expect("JSON");
    let partition = json!({
        "partition": 0, "log_start_offset": 0, "last_stable_offset": 10, "high_watermark": 10,
        "lowest_offset": 0, "next_offset": 10,
    });
    let topic = json!({ "topic": "orders", "state": "same", "partitions": [partition] });
    let group =
        json!({ "group": "mailer", "state": "same", "members": 0, "kafka_lag": 6, "copy_lag": 6 });
    assert_eq!(last, json!({ "summary": { "topics": [topic], "groups": [group] } }));
}

#[test]
fn a_copy_is_not_final_while_a_group_of_its_topics_has_members() {
    let moving = with_group(Move::start(&[]));
    let mut kafka = moving.create("returns", &[]);
    let member = kafka.join_alone("mailer", "orders", &[0]);
    assert_not_final(&moving, "", "there are members in group mailer");
    assert_eq!(moving.copied_offsets("orders").len(), 10, "it has copied all the same");
    moving.backup("--final --log returns").success();
    kafka.leave(&member).expect("left");
    moving.backup("--final").success();
}

#[test]
fn a_copy_is_not_final_if_the_source_changes_during_the_run() {
    type Change = fn(&mut Connection);
    let at_next_fetch = Arc::new(Mutex::new(None::<(Change, Connection)>));
    let pending = Arc::clone(&at_next_fetch);
    let moving = with_group(Move::behind_proxy(move |request| {
        let mut pending = pending.lock().expect("a lock");
        if let Some((change, mut kafka)) = pending.take_if(|_| request.api == api::FETCH) {
            change(&mut kafka);
        }
        None
    }));
    let changes: [(Change, &str); 3] = [
        (
            |kafka| _ = produce(kafka, "orders", &[Record::of(b"late")]),
            "end of topic orders has moved",
        ),
        (|kafka| kafka.create_topic("new", 1, &[]).expect("created"), "end of topic new has moved"),
        (
            |kafka| {
                let commit = Commit::new("orders", 0, 5);
                kafka.commit(&Member::outside("mailer"), commit).expect("committed");
            },
            "the offsets of group mailer have moved",
        ),
    ];
    for (change, words) in changes {
        moving.fill("orders", 1);
        *at_next_fetch.lock().expect("a lock") = Some((change, moving.kafka()));
        assert_not_final(&moving, "", words);
        moving.backup("--final").success();
    }
}

#[test]
fn a_group_that_the_source_stops_listing_is_asked_for_by_name() {
    const GROUP_AUTHORIZATION_FAILED: i16 = 30;
    const UNKNOWN_SERVER_ERROR: i16 = -1;
    // While this is set, no group is listed, and OffsetFetch gets this error code unless it is 0.
    let hiding = Arc::new(Mutex::new(None::<i16>));
    let state = Arc::clone(&hiding);
    let moving = with_group(Move::behind_proxy(move |request| {
        let code = (*state.lock().expect("a lock"))?;
        match request.api {
            api::LIST_GROUPS => Some(Fields::default().raw(&[0]).i32(0).i16(0).raw(&[1, 0])),
            api::OFFSET_FETCH if code != 0 => Some(Fields::default().i32(0).i32(0).i16(code)),
            _ => None,
        }
    }));
    let hide = |code| *hiding.lock().expect("a lock") = Some(code);
    let cursors = || moving.in_copy("cursors list --log orders --output json");
    moving.commit("gone", "orders", 1);
    moving.backup("").success();

    hide(0);
    moving.commit("mailer", "orders", 7);
    moving.kafka().delete_group("gone").expect("deleted");
    assert_says(
        &moving.backup("--final").success(),
        "mailer        0             3            3  same",
    );
    assert!(cursors().contains("\"offset\":7") && !cursors().contains("gone"), "{}", cursors());

    hide(UNKNOWN_SERVER_ERROR);
    moving.backup_fails("", 1, "groups_unreadable");
    assert_says(&cursors(), "\"offset\":7");

    hide(GROUP_AUTHORIZATION_FAILED);
    assert_says(&moving.backup("").stderr, "group mailer: offsets that Kafka has deleted");
}

#[test]
fn the_hint_names_the_flag_that_leaves_out_a_topic_of_the_provider() {
    let provider = Arc::new(Mutex::new(None::<Connection>));
    let shared = Arc::clone(&provider);
    let moving = with_group(Move::behind_proxy(move |request| {
        if request.api == api::FETCH
            && let Some(kafka) = shared.lock().expect("a lock").as_mut()
        {
            for topic in ["__canary", "_schemas"] {
                produce(kafka, topic, &[Record::of(b"probe")]);
            }
        }
        None
    }));
    moving.create("__canary", &[]);
    *provider.lock().expect("a lock") = Some(moving.create("_schemas", &[]));

    let error = moving.backup_fails("--final", 5, "not_final");
    assert_says(error["hint"].as_str().expect("a hint"), "topic __canary, add --exclude __canary;");
    moving.backup("--final --exclude __canary --exclude _schemas").success();
}

#[test]
fn the_hint_advises_leaving_out_no_topic_of_the_user_by_name() {
    let producer = Arc::new(Mutex::new(None::<Connection>));
    let shared = Arc::clone(&producer);
    let moving = Move::behind_proxy(move |request| {
        if request.api == api::FETCH
            && let Some(kafka) = shared.lock().expect("a lock").as_mut()
        {
            produce(kafka, "orders", &[Record::of(b"late")]);
        }
        None
    });
    let kafka = moving.create("orders", &[]);
    moving.fill("orders", 1);
    *producer.lock().expect("a lock") = Some(kafka);

    let error = moving.backup_fails("--final", 5, "not_final");
    let hint = error["hint"].as_str().expect("a hint");
    assert!(hint.contains("stop all producers") && !hint.contains("--exclude orders"), "{hint}");
}

/// A source that denies ListGroups while the returned flag is set.
fn denying_groups() -> (Move, Arc<AtomicBool>) {
    const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
    let denies = Arc::new(AtomicBool::new(true));
    let flag = Arc::clone(&denies);
    let moving = Move::behind_proxy(move |request| {
        // From version 3 on, there are tagged fields, and an empty array has the length 1.
        let (before, after): (&[u8], &[u8]) =
            if request.version >= 3 { (&[0][..], &[1, 0][..]) } else { (&[][..], &[0; 4][..]) };
        (request.api == api::LIST_GROUPS && flag.load(Ordering::Relaxed)).then(|| {
            Fields::default().raw(before).i32(0).i16(CLUSTER_AUTHORIZATION_FAILED).raw(after)
        })
    });
    (moving, denies)
}

#[test]
fn records_are_copied_and_offsets_are_kept_while_the_groups_cannot_be_listed() {
    let (moving, denies) = denying_groups();
    let moving = with_group(moving);
    moving.backup_fails("", 1, "groups_unreadable");
    assert!(moving.is_incomplete());
    denies.store(false, Ordering::Relaxed);
    moving.backup("").success();
    denies.store(true, Ordering::Relaxed);
    moving.fill("orders", 1);
    moving.backup_fails("", 1, "groups_unreadable");
    assert_eq!(moving.copied_offsets("orders").len(), 11);
    assert_says(&moving.in_copy("cursors list --log orders --output json"), "\"offset\":4");
}

#[test]
fn a_partition_that_is_copied_again_keeps_the_offsets_that_cannot_be_read() {
    let (moving, denies) = denying_groups();
    let settings = [("cleanup.policy", "compact"), ("delete.retention.ms", "1")];
    let mut kafka = moving.create("prices", &settings);
    let record = [Record { key: Some(b"k".to_vec()), ..Record::of(b"v") }];
    produce(&mut kafka, "prices", &record);
    moving.commit("mailer", "prices", 1);
    denies.store(false, Ordering::Relaxed);
    moving.backup("").success();
    produce(&mut kafka, "prices", &record);
    moving.backup_fails("", 4, "backup_gap");
    denies.store(true, Ordering::Relaxed);
    moving.backup_fails("--accept-loss", 1, "groups_unreadable");
    assert!(!moving.is_incomplete());
    assert_says(&moving.in_copy("cursors list --log prices --output json"), "\"offset\":1");
}
