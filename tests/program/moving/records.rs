//! Every record arrives at its offset, in a first run, in later ones, and after a kill.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::Signal;

use super::support::{Move, assert_says, bounds, command, consume, produce, run, start};
use crate::broker::support::until;
use crate::cli::support::{signal, wait};
use crate::kafka::{Record, api};
use crate::servers::{Servers, own_address};

fn keyed(key: &str, value: Option<&str>) -> Record {
    let value = value.map(Into::into);
    Record { key: Some(key.into()), value, ..Record::of(b"") }
}

/// Records with all that a record can have or lack. The times go back, and one is in the year 2100.
fn unusual_records() -> Vec<Record> {
    let headers = vec![("h".to_owned(), Some(b"\xff".to_vec())), ("h".to_owned(), None)];
    vec![
        Record { timestamp: 1_700_000_005_000, headers, ..keyed("k", Some("v")) },
        Record { timestamp: 1_700_000_000_000, ..keyed("k", None) },
        Record { timestamp: 4_102_444_800_000, ..keyed("", Some("")) },
        Record::of(b"\0 without a key or a time"),
    ]
}

/// A source with a plain, a trimmed, an emptied and an empty topic.
fn with_all_kinds_of_topics() -> (Move, [&'static str; 4]) {
    let moving = Move::start(&[]);
    produce(&mut moving.create("plain", &[]), "plain", &unusual_records());
    for (topic, before) in [("trimmed", "12"), ("emptied", "end")] {
        moving.create(topic, &[("segment.bytes", "1024")]);
        moving.fill(topic, 20);
        moving.in_source(&format!("truncate --log {topic} --before {before}"));
        assert!(bounds(&mut moving.kafka(), topic)[0] > 0);
    }
    moving.create("empty", &[]).grow_topic("empty", 3).expect("grown");
    (moving, ["plain", "trimmed", "emptied", "empty"])
}

#[test]
fn a_server_on_the_copy_has_the_same_records_at_the_same_offsets() {
    let (mut moving, topics) = with_all_kinds_of_topics();
    moving.backup("").success();
    let mut copy = moving.serve(&[]);
    for topic in topics {
        let [_, end] = bounds(&mut moving.kafka(), topic);
        assert_eq!(bounds(&mut copy, topic), bounds(&mut moving.kafka(), topic), "{topic}");
        assert_eq!(consume(&mut copy, topic), consume(&mut moving.kafka(), topic), "{topic}");
        assert_eq!(produce(&mut copy, topic, &[Record::of(b"new")]), end, "{topic}");
    }
    assert_eq!(copy.n_partitions("empty"), Ok(3));
}

#[test]
fn a_copy_can_be_restored_and_become_a_cluster() {
    let (moving, topics) = with_all_kinds_of_topics();
    moving.commit("mailer", "trimmed", 15);
    moving.backup("").success();
    let mut node = Servers::stopped(&[]);
    node.kafka = vec![own_address()];
    node.peers.truncate(1);
    let dir = format!("--dir {}", node.log_dir(0).display());
    run(&format!("{dir} restore {}", moving.destination().display())).success();
    run(&format!("{dir} promote --yes --skip-offsets 0 --node-name a")).success();
    let mut copy = start(&mut node);
    for topic in topics {
        assert_eq!(consume(&mut copy, topic), consume(&mut moving.kafka(), topic), "{topic}");
    }
    let committed = until("a coordinator", || copy.committed("mailer", "trimmed", 0).ok());
    assert_eq!(committed.offset, 15);
    assert_eq!(copy.own_configs("plain"), Ok([].into()));
}

#[test]
fn the_gaps_of_compaction_stay_and_a_later_delete_marker_removes_its_key() {
    let mut moving = Move::start(&[]);
    let mut kafka = moving.create("prices", &[("cleanup.policy", "compact")]);
    let updates = [("fig", "1"), ("pear", "2"), ("fig", "3"), ("plum", "4"), ("pear", "5")];
    produce(&mut kafka, "prices", &updates.map(|(key, value)| keyed(key, Some(value))));
    assert!(moving.source.end(0, Signal::TERM));
    run(&format!("--dir {} pack", moving.source.log_dir(0).display())).success();
    let mut kafka = start(&mut moving.source);
    moving.backup("").success();
    assert_eq!(moving.copied_offsets("prices"), [2, 3, 4]);

    produce(&mut kafka, "prices", &[keyed("fig", None), keyed("plum", Some("6"))]);
    moving.backup("").success();
    assert_eq!(moving.copied_offsets("prices"), [2, 3, 4, 5, 6]);
    moving.in_copy("pack");
    assert_eq!(moving.copied_offsets("prices"), [4, 5, 6]);
    assert_eq!(moving.in_copy("read --log prices --latest --format %k=%v"), "pear=5\nplum=6\n");
}

#[test]
fn a_second_run_copies_only_new_records_partitions_and_topics() {
    let moving = Move::start(&[]);
    let mut kafka = moving.create("orders", &[]);
    moving.fill("orders", 3);
    assert_says(&moving.backup("").success(), "orders: 3 records copied");
    moving.fill("orders", 2);
    kafka.grow_topic("orders", 2).expect("grown");
    produce(&mut moving.create("returns", &[]), "returns", &[Record::of(b"r")]);
    let printed = moving.backup("").success();
    assert_says(&printed, "orders: 2 records copied; lowest offset 0, next offset 5");
    assert_says(&printed, "orders~1: 0 records copied");
    assert_says(&printed, "returns: 1 record copied");
    assert_eq!(moving.copied_offsets("orders"), [0, 1, 2, 3, 4]);
}

#[test]
fn a_run_that_is_killed_between_two_fetches_is_continued() {
    let n_fetches = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_fetches);
    let mut moving = Move::behind_proxy(move |request| {
        if request.api == api::FETCH && counted.fetch_add(1, Ordering::SeqCst) == 1 {
            // The second fetch never gets a response.
            loop {
                std::thread::park();
            }
        }
        None
    });
    let mut kafka = moving.create("large", &[]);
    for number in 0..12 {
        produce(&mut kafka, "large", &[Record::of(&vec![number; 512 << 10])]);
    }
    let mut killed = command(&moving.backup_words("--quiet")).spawn().expect("started");
    until("the second fetch", || (n_fetches.load(Ordering::SeqCst) > 1).then_some(()));
    signal(&killed, Signal::KILL);
    wait(&mut killed);
    let verified = run(&format!("--dir {} verify --all", moving.destination().display()));
    assert_eq!(verified.exit, Some(3), "an unfinished copy: {}", verified.stdout);
    moving.backup("").success();
    assert!(consume(&mut moving.serve(&[]), "large") == consume(&mut kafka, "large"));
}

#[test]
fn following_outlasts_a_restart_of_the_source_and_ends_with_a_summary() {
    let mut moving = Move::start(&[]);
    moving.create("orders", &[]);
    moving.backup("").success();
    let mut follow = command(&moving.backup_words("--follow --quiet"));
    let follow = follow.stdout(Stdio::piped()).spawn().expect("started");
    for n_records in [2, 4] {
        if n_records > 2 {
            moving.source.end(0, Signal::KILL);
            start(&mut moving.source);
        }
        moving.fill("orders", 2);
        until("the records", || (moving.copied_offsets("orders").len() == n_records).then_some(()));
    }
    signal(&follow, Signal::INT);
    let output = follow.wait_with_output().expect("its end");
    assert!(output.status.success());
    assert_says(&String::from_utf8_lossy(&output.stdout), "END IN KAFKA");
}
