//! The undo of a deleted topic gives no offset twice, and restores no record twice.

use super::replacing::{append, create_again, values};
use super::support::{Scene, assert_rejected, document};
use crate::cli::support::alone;

const GAP: u64 = 10_000_000;

/// Restores with the default flags, unlike [`Scene::restore`].
fn undo(scene: &Scene, words: &str) -> String {
    let run = scene.run(&format!("topics restore {words}"));
    assert_eq!(run.exit, Some(0), "{}", run.stderr);
    run.stderr
}

fn end_of(scene: &Scene, log: &str) -> u64 {
    let info = document(scene.run(&format!("--log {} info --output json", alone(log))));
    info["next_offset"].as_u64().expect("an offset")
}

#[test]
fn a_reader_beyond_the_backup_gets_all_new_records() {
    for is_created_again in [false, true] {
        let scene = Scene::standalone(&[]);
        scene.run("topics create t --compact").success();
        append(&scene, "old", 0..3);
        scene.run("groups reset g --topic t --to end --yes").success();
        scene.run("backup log").success();
        append(&scene, "lost", 0..3);
        if is_created_again {
            create_again(&scene, "--compact");
            append(&scene, "early", 0..1);
        } else {
            scene.run("topics delete t --yes").success();
        }

        let notes = undo(&scene, "t --from log --replace");
        assert!(notes.contains("Debezium") && notes.contains("Kafka Streams"), "{notes}");
        append(&scene, "new", 0..1);
        let new = &["early0", "new0"][usize::from(!is_created_again)..];
        assert_eq!(values(&scene, "--partition 0 --offset 6:"), new);
        assert_eq!(end_of(&scene, "t"), 3 + GAP + new.len() as u64);
        let cursor = document(scene.run("--log t~0 cursors list --output json"));
        assert_eq!(cursor["offset"], 3 + GAP);
    }
}

#[test]
fn names_and_flags_choose_the_gaps() {
    let scene = Scene::standalone(&[]);
    let topics = ["t", "history", "app-changelog", "own-changelog"];
    for topic in topics {
        scene.source.run(&format!("topics create {topic}")).success();
        scene.source.run_with(&format!("append --topic {topic}"), b"old\n").success();
    }
    assert_rejected(&scene.restore("t --no-gap-in typo"), "usage");

    let flags = "--from log --skip-offsets 50 --no-gap-in history --gap-in own-changelog";
    undo(&scene, &format!("{} {flags}", topics.join(" ")));
    assert_eq!(topics.map(|topic| end_of(&scene, topic)), [51, 1, 1, 51]);

    assert_eq!(undo(&scene, "t --from log --as look"), "");
    undo(&scene, "t --from log --as asked --skip-offsets 5");
    assert_eq!(["look", "asked"].map(|topic| end_of(&scene, topic)), [1, 6]);

    // The gap is no record that a deletion would lose.
    undo(&scene, "t --from log --dry-run");
}

#[test]
fn a_topic_that_was_only_emptied_keeps_its_offsets() {
    let scene = Scene::standalone(&[]);
    scene.run("topics create t").success();
    append(&scene, "old", 0..3);
    scene.run("backup log").success();
    scene.kafka().delete_records("t", 3).expect("deleted");

    assert!(!undo(&scene, "t --from log --replace").contains("gap"));
    assert_eq!((values(&scene, "").len(), end_of(&scene, "t")), (3, 3));
}

#[test]
fn a_later_backup_fills_the_gap_of_an_earlier_undo() {
    let scene = Scene::standalone(&[]);
    scene.run("topics create t").success();
    append(&scene, "old", 0..1);
    scene.run("backup log").success();
    append(&scene, "later", 0..1);
    scene.run("backup later").success();
    scene.run("topics delete t --yes").success();

    undo(&scene, "t --from log");
    append(&scene, "new", 0..1);
    undo(&scene, "t --from later --replace");
    assert_eq!(values(&scene, ""), ["old0", "later0", "new0"]);
}

/// Undoes the deletion of `t`, which was created again and got two records. Those are in the backup `second`, too.
fn undo_once(old_flags: &str, new_time: &str) -> Scene {
    let scene = Scene::standalone(&[]);
    scene.run(&format!("topics create t {old_flags}")).success();
    append(&scene, "old", 0..5);
    scene.run("backup log").success();
    create_again(&scene, "");
    let lines = format!("{{\"key\":\"a\",\"text\":\"new\"{new_time}}}\n").repeat(2);
    scene.run_at(0, "append --topic t --format json", &lines).success();
    scene.run("backup second").success();
    undo(&scene, "t --from log --replace");
    scene
}

#[track_caller]
fn assert_second_undo_fails(scene: &Scene) {
    let before = values(scene, "");
    for flags in ["", " --dry-run", " --accept-loss"] {
        let words = format!("topics restore t --from second --replace --output json{flags}");
        let run = scene.run(&words);
        assert_rejected(&run, "backup_mismatch");
        assert!(run.stderr.contains("there twice"), "{}", run.stderr);
    }
    assert_eq!(values(scene, ""), before);
    assert!(!scene.run("info").success().contains("--cancel"));
}

#[test]
fn the_copy_whose_records_an_undo_has_kept_is_not_restored_again() {
    // The undo moves records to other partitions, or raises their times to that of the last restored one.
    let earlier = r#","timestamp":"2020-01-01T00:00:00Z""#;
    for (old_flags, new_time) in [("", ""), ("--partitions 3", ""), ("", earlier)] {
        assert_second_undo_fails(&undo_once(old_flags, new_time));
    }
}

#[test]
fn a_second_undo_fails_even_if_the_offsets_of_its_copy_are_free_again() {
    let scene = undo_once("", "");
    scene.kafka().delete_records("t", 5).expect("deleted");
    assert_second_undo_fails(&scene);
}

#[test]
fn newer_records_that_the_backup_has_too_are_not_appended() {
    let scene = undo_once("", "");
    scene.run("backup third").success();
    scene.run("topics delete t --yes").success();
    let run = scene.run("topics restore t --from third --append-from second --output json");
    assert_rejected(&run, "backup_mismatch");
}

#[test]
fn equal_records_of_a_later_time_are_no_doubles() {
    let scene = Scene::standalone(&[]);
    scene.run("topics create t").success();
    append(&scene, "same", 0..5);
    scene.run("backup log").success();
    create_again(&scene, "");
    append(&scene, "same", 0..5);
    undo(&scene, "t --from log --replace");
    assert_eq!(values(&scene, "").len(), 10);
}
