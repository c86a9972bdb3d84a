//! The rules of any backup hold: no other history is continued, no gap is silent, and one topic doesn't stop the others.

use rustix::process::Signal;

use super::support::{Move, assert_says, bounds, produce, run, start};
use crate::broker::support::block_on;
use crate::cli::backup_losses::{dir_of, remove_matching};
use crate::cli::logs::assert_fails;
use crate::kafka::{Commit, Connection, Member, Record};
use crate::servers::Servers;

/// A source with 5 records each in `orders` and `returns`, and a copy of it.
fn copied() -> Move {
    let moving = Move::start(&[]);
    for topic in ["orders", "returns"] {
        moving.create(topic, &[("segment.bytes", "1024")]);
        moving.fill(topic, 5);
    }
    moving.backup("").success();
    moving
}

#[test]
fn another_cluster_is_a_mismatch_and_changes_nothing() {
    let mut moving = copied();
    moving.source = block_on(Servers::standalone(&[]));
    moving.create("orders", &[]);
    moving.fill("orders", 7);
    moving.backup_fails("--prune", 5, "backup_mismatch");
    assert_eq!(["orders", "returns"].map(|log| moving.copied_offsets(log).len()), [5, 5]);
}

#[test]
fn a_topic_that_was_created_again_is_a_mismatch_that_stops_no_other() {
    let moving = copied();
    moving.commit("mailer", "orders", 3);
    moving.backup("").success();
    moving.kafka().delete_topic("orders").expect("deleted");
    moving.create("orders", &[]);
    moving.fill("orders", 7);
    moving.commit("mailer", "orders", 1);
    moving.fill("returns", 1);
    let error = moving.backup_fails("", 5, "backup_mismatch");
    assert_says(error["message"].as_str().expect("a message"), "orders");
    assert_eq!(["orders", "returns"].map(|log| moving.copied_offsets(log).len()), [5, 6]);
    assert_says(&moving.in_copy("cursors list --log orders --output json"), "\"offset\":3");
    moving.backup("--exclude orders").success();
    moving.backup("--prune").success();
    assert_eq!(moving.copied_offsets("orders").len(), 7);
}

#[test]
fn other_records_at_the_same_offsets_are_a_mismatch() {
    let mut moving = copied();
    let dir = moving.source.log_dir(0);
    let saved = dir.with_extension("saved");
    assert!(moving.source.end(0, Signal::TERM));
    let mut cp = std::process::Command::new("cp");
    assert!(cp.arg("-a").args([&dir, &saved]).status().expect("cp runs").success());
    produce(&mut start(&mut moving.source), "orders", &[Record::of(b"lost by the source")]);
    moving.backup("").success();
    assert!(moving.source.end(0, Signal::TERM));
    std::fs::remove_dir_all(&dir).and_then(|()| std::fs::rename(&saved, &dir)).expect("set back");
    start(&mut moving.source);
    moving.backup_fails("", 5, "backup_mismatch");
    moving.fill("orders", 2);
    moving.backup_fails("", 5, "backup_mismatch");
    assert_eq!(moving.copied_offsets("orders").len(), 6);
}

#[test]
fn records_that_were_removed_uncopied_are_a_gap_until_their_loss_is_accepted() {
    let mut moving = copied();
    moving.fill("orders", 15);
    moving.fill("returns", 1);
    let start = moving.kafka().delete_records("orders", 15).expect("trimmed");
    assert!(start > 5);
    moving.backup_fails("", 4, "backup_gap");
    assert_eq!(["orders", "returns"].map(|log| moving.copied_offsets(log).len()), [5, 6]);
    moving.backup("--log orders --accept-loss").success();
    moving.backup("--final").success();
    let fetched = moving.serve(&[]).fetch("orders", start).expect("fetched");
    assert_eq!(fetched[0], moving.kafka().fetch("orders", start).expect("fetched")[0]);
}

#[test]
fn only_pruning_removes_what_the_source_has_removed() {
    let mut moving = copied();
    moving.kafka().delete_topic("returns").expect("deleted");
    moving.in_source("truncate --log orders --before end");
    moving.fill("orders", 1);
    let output = moving.backup("");
    assert_says(&output.stderr, "log orders: the backup can't be compared");
    output.success();
    assert_eq!(["orders", "returns"].map(|log| moving.copied_offsets(log).len()), [6, 5]);
    moving.backup("--prune --exclude returns").success();
    assert_eq!(moving.copied_offsets("returns").len(), 5);
    moving.backup("--prune").success();
    let mut copy = moving.serve(&[]);
    assert_eq!(copy.topics(), ["orders"]);
    let [lowest, next] = bounds(&mut copy, "orders");
    assert!(lowest > 0 && lowest <= 5 && next == 6, "{lowest}..{next}");
}

#[test]
fn a_copy_that_has_lost_its_first_segment_fails_and_still_gets_new_records() {
    // The second copy also loses its bounds.
    for (files, remedy) in [("0.", "--prune"), ("0. .index.new", "--accept-loss")] {
        let moving = Move::start(&[]);
        moving.create("orders", &[("segment.bytes", "1024")]);
        for _ in 0..3 {
            moving.fill("orders", 20);
            moving.backup("").success();
        }
        remove_matching(&dir_of(&moving.destination(), "orders"), files);
        let first = moving.copied_offsets("orders")[0];

        moving.fill("orders", 1);
        moving.backup_fails("--prune", 3, "backup_lacks_records");
        assert_eq!(moving.copied_offsets("orders"), Vec::from_iter(first..61));

        if remedy == "--prune" {
            moving.kafka().delete_records("orders", first).expect("trimmed");
        }
        moving.backup_fails("", 3, "backup_lacks_records");
        moving.backup(remedy).success();
        moving.backup("").success();
        moving.in_copy("verify --all");
    }
}

#[test]
fn only_the_final_run_prunes_exactly_to_the_log_start_offset() {
    let mut moving = Move::start(&[]);
    moving.create("orders", &[("segment.bytes", "1024")]);
    moving.fill("orders", 20);
    moving.backup("").success();
    let start = moving.kafka().delete_records("orders", 15).expect("trimmed");
    assert!(start > 0);
    let note = "topic orders: the copy begins before Kafka's log start offset";
    for flags in ["--final", "--prune"] {
        assert_says(&moving.backup(flags).stderr, note);
        assert_eq!(moving.copied_offsets("orders").len(), 20);
    }
    let last = moving.backup("--prune --final");
    assert!(last.exit == Some(0) && !last.stderr.contains(note), "{}", last.stderr);
    assert_eq!(moving.copied_offsets("orders"), Vec::from_iter(start..20));
    assert_eq!(bounds(&mut moving.serve(&[]), "orders"), [start, 20]);
}

#[test]
fn only_the_selected_topics_are_copied() {
    let moving = Move::start(&[]);
    for topic in ["orders", "returns", "debug"] {
        moving.create(topic, &[]).grow_topic(topic, 2).expect("grown");
    }
    let logs = || moving.in_copy("logs list");
    let printed = moving.backup("--log orders --final").success();
    assert!(logs().contains("orders~1") && !logs().contains("returns"), "{}", logs());
    assert!(!printed.contains("returns"), "{printed}");
    moving.backup("--exclude debug --final").success();
    assert!(logs().contains("returns~1") && !logs().contains("debug"), "{}", logs());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_record_that_is_too_large_fails_its_topic_with_its_offset() {
    let mut moving = Move::start(&["--max-record-bytes", "8MiB"]);
    moving.create("small", &[]);
    moving.fill("small", 1);
    let mut kafka = moving.create("large", &[("max.message.bytes", "6000000")]);
    moving.fill("large", 3);
    produce(&mut kafka, "large", &[Record::of(&vec![7; 5 << 20])]);
    moving.in_source("topics set large --max-record-bytes 1MiB");
    let failed = moving.backup("");
    assert_ne!(failed.exit, Some(0));
    assert_says(&failed.stderr, "offset 3");
    assert_says(&failed.stderr, "max.message.bytes");
    let read = run(&format!("--dir {} read --log small", moving.destination().display()));
    assert_eq!(read.stdout.lines().count(), 1, "{}", read.stderr);
    moving.in_source("topics set large --max-record-bytes 6MiB");
    moving.backup("--final").success();
    assert_eq!(bounds(&mut moving.serve(&[]), "large"), [0, 4]);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_is_incomplete_until_a_discarded_partition_is_copied_again() {
    let moving = Move::start(&["--max-record-bytes", "8MiB"]);
    let settings = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1"),
        ("max.message.bytes", "6000000"),
    ];
    let mut kafka = moving.create("prices", &settings);
    let keyed = |key: u8, value: &[u8]| [Record { key: Some(vec![key]), ..Record::of(value) }];
    produce(&mut kafka, "prices", &keyed(1, b"small"));
    moving.backup("").success();
    produce(&mut kafka, "prices", &keyed(2, &vec![7; 5 << 20]));
    moving.in_source("topics set prices --max-record-bytes 1MiB");
    moving.backup_fails("--accept-loss", 1, "unstorable_record");
    assert!(moving.is_incomplete());
    moving.in_source("topics set prices --max-record-bytes 6MiB");
    moving.backup("--accept-loss --final").success();
    assert!(!moving.is_incomplete());
}

#[test]
fn a_run_after_the_cut_over_changes_nothing() {
    let mut moving = copied();
    let mut copy = moving.serve(&[]);
    produce(&mut copy, "orders", &[Record::of(b"after the move")]);
    copy.commit(&Member::outside("mailer"), Commit::new("returns", 0, 3)).expect("committed");
    drop(copy);
    assert!(moving.copy.end(0, Signal::TERM));
    moving.backup_fails("--prune", 5, "backup_mismatch");
    moving.kafka().delete_topic("orders").expect("deleted");
    moving.backup_fails("--prune", 5, "backup_mismatch");
    assert_says(&moving.in_copy("cursors list --log returns --output json"), "\"offset\":3");
}

#[test]
fn one_error_names_all_topics_that_a_server_has_used() {
    let mut moving = copied();
    let mut copy = moving.serve(&[]);
    for topic in ["orders", "returns"] {
        produce(&mut copy, topic, &[Record::of(b"from a trial")]);
    }
    drop(copy);
    assert!(moving.copy.end(0, Signal::TERM));
    let error = moving.backup_fails("", 5, "backup_mismatch");
    for words in ["orders was created or appended to", "The same is true of returns"] {
        assert_says(error["message"].as_str().expect("a message"), words);
    }
}

#[test]
fn a_backup_is_incomplete_until_a_new_compacted_topic_is_copied() {
    let moving = Move::start(&["--max-record-bytes", "8MiB"]);
    moving.create("orders", &[]);
    moving.backup("").success();
    let settings = [("cleanup.policy", "compact"), ("max.message.bytes", "6000000")];
    let keyed = |key: u8, value: &[u8]| [Record { key: Some(vec![key]), ..Record::of(value) }];
    produce(&mut moving.create("names", &settings), "names", &keyed(1, b"small"));
    moving.backup("--log names").success();
    assert!(!moving.is_incomplete());
    let mut kafka = moving.create("prices", &settings);
    produce(&mut kafka, "prices", &keyed(1, b"small"));
    produce(&mut kafka, "prices", &keyed(2, &vec![7; 5 << 20]));
    moving.in_source("topics set prices --max-record-bytes 1MiB");
    moving.backup_fails("", 1, "unstorable_record");
    assert!(moving.is_incomplete());
    moving.in_source("topics set prices --max-record-bytes 6MiB");
    moving.backup("--accept-loss").success();
    assert!(!moving.is_incomplete());
}

#[test]
fn a_partition_that_is_copied_again_is_set_aside_unless_the_run_prunes() {
    let moving = Move::start(&[]);
    let settings = [("cleanup.policy", "compact,delete")];
    let mut kafka = moving.create("prices", &settings);
    let keyed = |value: &[u8]| [Record { key: Some(value.to_vec()), ..Record::of(value) }];
    for (flags, is_kept) in [("", true), (" --prune", false)] {
        produce(&mut kafka, "prices", &keyed(b"copied"));
        moving.backup("").success();
        produce(&mut kafka, "prices", &keyed(b"missed"));
        kafka.delete_records("prices", -1).expect("deleted");
        let printed = moving.backup(&format!("--accept-loss --output json{flags}")).success();
        let log: serde_json::Value = printed.lines().next().expect("a log").parse().expect("JSON");
        let kept = log["set_aside"].as_str().map(|dir| run(&format!("-d {dir} read")).success());
        assert_eq!(kept.as_deref(), is_kept.then_some("copied\n"));
        assert_eq!(moving.in_copy("read --log prices"), "");
    }
}

#[test]
fn only_a_final_run_of_all_topics_lets_the_copy_have_a_writer() {
    let moving = copied();
    let append = || run(&format!("--dir {} append", moving.destination().display()));
    let assert_rejected = || assert_fails(append(), 5, "with --final, for all topics");
    assert_rejected();
    assert_says(&moving.backup("--final --log orders").stderr, "promote --yes --skip-offsets 0");
    assert_rejected();

    // A later run makes it a copy again, even after a writer that has added nothing.
    for _ in 0..2 {
        moving.backup("--final").success();
        append().success();
        moving.backup("").success();
        assert_rejected();
    }

    // A run that finds the directory in use leaves it in service.
    moving.backup("--final").success();
    moving.in_copy("topics create own");
    append().success();
    moving.backup_fails("", 5, "backup_mismatch");
    append().success();
}

#[test]
fn a_move_topic_by_topic_needs_no_promotion() {
    let moving = copied();
    moving.backup("--final --log orders").success();
    let last = moving.backup("--final --log returns");
    assert!(!last.stderr.contains("promote"), "{}", last.stderr);
    last.success();
    moving.in_copy("append");
}

#[test]
fn a_run_for_another_topic_leaves_a_directory_in_production() {
    let mut moving = copied();
    moving.backup("--final").success();
    produce(&mut moving.serve(&[]), "orders", &[Record::of(b"after the move")]);
    assert!(moving.copy.end(0, Signal::TERM));

    moving.create("later", &[]);
    moving.fill("later", 1);
    for flags in ["--log later", "--log later --final"] {
        let output = moving.backup(flags);
        assert!(!output.stderr.contains("promote"), "{}", output.stderr);
        output.success();
        moving.in_copy("append");
    }
    assert_eq!(["orders", "later"].map(|log| moving.copied_offsets(log).len()), [6, 1]);
}

#[test]
fn a_topic_is_restored_without_a_gap_only_after_its_final_run() {
    let moving = copied();
    let server = block_on(Servers::standalone(&[]));
    let on_server = |words: &str| run(&format!("{words} --server {}", server.grpc[0])).success();
    let restored_ends = || {
        let from = moving.destination();
        on_server(&format!("topics restore orders returns --from {}", from.display()));
        ["orders", "returns"].map(|topic| {
            let [_, end] = bounds(&mut Connection::to(&server.kafka[0]), topic);
            on_server(&format!("topics delete {topic} --yes"));
            end
        })
    };
    for (flags, ends) in [
        ("--final --log orders", [5, 10_000_005]),
        ("--final", [5, 5]),
        ("--log orders", [10_000_005, 5]),
    ] {
        moving.backup(flags).success();
        assert_eq!(restored_ends(), ends, "{flags}");
    }

    // A run of version 0.1.9 sets no mark, and leaves the notes of an earlier final run.
    let notes = moving.destination().join("logs/final-ends");
    moving.backup("--final").success();
    let outdated = std::fs::read(&notes).expect("a file");
    moving.fill("orders", 1);
    moving.backup("").success();
    moving.unmark();
    std::fs::write(&notes, outdated).expect("written");
    assert_eq!(restored_ends(), [10_000_006, 5]);

    // A copy that only that version has written has no notes.
    std::fs::remove_file(&notes).expect("removed");
    assert_eq!(restored_ends(), [10_000_006, 10_000_005]);
}
