//! Restoring a backup that lacks a part of a topic, or has records that its source has removed.

use std::fs;

use serde_json::json;

use super::support::{Scene, assert_rejected, document, fill, folder_of};
use crate::cli::support::Place;

/// A scene whose source is a backup of another directory, which is returned, too.
fn with_original(create: &str) -> (Scene, Place) {
    let original = Place::new();
    original.run(create).success();
    (Scene::standalone(&[]), original)
}

fn back_up(original: &Place, scene: &Scene, flags: &str) -> Option<i32> {
    original.run(&format!("backup {}{flags}", scene.source.log().display())).exit
}

#[test]
fn every_way_to_restore_rejects_a_half_copied_topic_until_it_is_finished_or_accepted() {
    let (scene, original) = with_original("topics create other");
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    original.run("topics create t --partitions 2").success();
    fill(&original, "t~1", 0..3);
    let folder = folder_of(&original, "t~1");
    let away = original.log().with_file_name("away");
    fs::rename(&folder, &away).expect("moved");
    assert_eq!(back_up(&original, &scene, ""), Some(3));

    assert_rejected(&scene.restore("t --accept-loss"), "incomplete_copy");
    for words in [
        "--dir new restore log",
        "--dir log backup second --log t",
        "--dir second cluster init --node-name a",
        "--dir log serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0",
    ] {
        assert_rejected(
            &scene.source.run_bare(&format!("{words} --output json")),
            "incomplete_copy",
        );
    }
    assert_eq!(scene.source.run("verify").exit, Some(3));
    scene.restore("other").success();
    scene.source.run_bare("--dir second repair --yes --accept-loss").success();
    scene.source.run_bare("--dir accepted restore second").success();

    fs::rename(&away, &folder).expect("moved back");
    for narrowed in ["--exclude t~1", "--exclude t", "--log t~1"] {
        let run = original.run(&format!("backup {} {narrowed}", scene.source.log().display()));
        assert!(run.stderr.contains("topic t: the copy is unfinished"), "{}", run.stderr);
        assert_rejected(&scene.restore("t"), "incomplete_copy");
    }
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    assert_eq!(document(scene.restore("t"))["topics"][0]["records"], 3);
}

#[test]
fn a_backup_that_always_leaves_out_a_partition_finishes_the_copy_of_a_new_one() {
    let (scene, original) = with_original("topics create t --partitions 2");
    assert_eq!(back_up(&original, &scene, " --exclude t~1"), Some(0));
    original.run("topics set t --partitions 3").success();
    assert_eq!(back_up(&original, &scene, " --exclude t~1"), Some(0));
    scene.source.run_bare("--dir new restore log").success();
}

#[test]
fn a_copy_that_ends_before_its_own_cursor_is_rejected() {
    let (scene, original) = with_original("topics create t");
    fill(&original, "t", 0..3);
    original.run("--log t~0 cursors set mailer 3").success();
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    for file in ["0.store", "0.index"] {
        fs::write(folder_of(&scene.source, "t").join(file), "").expect("emptied");
    }
    // The backups of older versions have no bounds, so only the cursor shows the loss.
    let bounds = "18446744073709551615.index.new";
    fs::remove_file(folder_of(&scene.source, "t").join(bounds)).expect("removed");
    assert_rejected(&scene.restore("t"), "incomplete_copy");
    assert_rejected(
        &scene.source.run_bare("--dir new restore log --output json"),
        "incomplete_copy",
    );
    scene.source.run("--log t~0 cursors set mailer end").success();
    scene.restore("t").success();

    original.run("backup warned").success();
    let logs = original.log().with_file_name("warned").join("logs");
    let folder = logs.join(folder_of(&original, "t").file_name().expect("a name"));
    for file in ["0.store", "0.index"] {
        fs::write(folder.join(file), "").expect("emptied");
    }
    fs::remove_file(folder.join(bounds)).expect("removed");
    fs::remove_file(logs.join("as-of")).expect("removed");
    let init = original.run_bare("--dir warned cluster init --node-name a");
    assert!(init.stderr.contains("the copy of t is incomplete"), "{}", init.stderr);
}

#[test]
fn a_restore_says_that_it_brings_back_truncated_records() {
    let (scene, original) = with_original("topics create t");
    fill(&original, "t", 0..5);
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    assert_eq!(scene.restore("t --dry-run").stderr, "");
    original.run("truncate --topic t --before end").success();
    fill(&original, "t", 5..6);
    assert_eq!(back_up(&original, &scene, ""), Some(0));

    let restored = document(scene.restore("t"));
    assert_eq!(
        restored["revived_records"],
        json!([{"log": "t", "first_offset": 0, "end_offset": 5}])
    );
    assert_eq!(restored["topics"][0]["records"], 6);
    let whole = scene.source.run_bare("--dir new restore log");
    assert!(whole.stderr.contains("offsets 0 to 4 of t"), "{}", whole.stderr);
    whole.success();
    let id =
        document(scene.source.run("topics describe t --output json"))["logs"][0]["log_id"].clone();
    let noted = fs::read_to_string(scene.source.log().join("logs/source-starts")).expect("a file");
    assert_eq!(noted, format!("{} 5 0 0\n", id.as_str().expect("an id")));
}

#[test]
fn a_restore_does_not_warn_of_records_that_its_limits_remove_again() {
    let (scene, original) = with_original("topics create aged --retain-age 1d");
    original.run("topics create sized --retain-bytes 8KiB --segment-bytes 1KiB").success();
    let old = br#"{"text":"old","timestamp":"2020-01-01T00:00:00Z"}"#;
    original.run_with("append --log aged --format json", old).success();
    for _ in 0..20 {
        original.run_with("append --log sized", &[b'x'; 900]).success();
    }
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    let restore_after = |truncation: &str, dir: &str| {
        original.run(&format!("truncate {truncation}")).success();
        assert_eq!(back_up(&original, &scene, ""), Some(0));
        let restored = scene.source.run_bare(&format!("--dir {dir} restore log"));
        assert_eq!(restored.exit, Some(0), "{}", restored.stderr);
        restored.stderr
    };
    for (truncation, dir) in [("--log aged --before end", "a"), ("--log sized --before 10", "b")] {
        let said = restore_after(truncation, dir);
        assert!(!said.contains("brings back"), "{said}");
    }
    let said = restore_after("--log sized --before 15", "c");
    assert!(said.contains("log sized: the restore brings back 3 offsets"), "{said}");

    // The JSON still lists such records, and the warning is back if the restore lifts the limit.
    let limited = scene.restore("sized --dry-run --accept-loss --retain-bytes 4KiB");
    assert!(!limited.stderr.contains("brings back"), "{}", limited.stderr);
    assert_eq!(document(limited)["revived_records"][0]["end_offset"], 15);
    let lifted = scene.restore("aged --dry-run --retain-age unlimited");
    assert!(lifted.stderr.contains("brings back 1 offset"), "{}", lifted.stderr);
    assert_eq!(document(lifted)["revived_records"][0]["end_offset"], 1);
}

#[test]
fn a_gap_still_fails_the_backup_and_could_bring_deleted_keys_back() {
    let (scene, original) = with_original("topics create t --compact");
    fill(&original, "t", 0..5);
    assert_eq!(back_up(&original, &scene, ""), Some(0));
    original.run_with("append --log t~0 -K : -Z", b"k0:").success();
    original.run("truncate --topic t --before end").success();
    assert_eq!(back_up(&original, &scene, ""), Some(4));
    assert_eq!(document(scene.restore("t --dry-run"))["revived_records"][0]["end_offset"], 5);

    assert_eq!(back_up(&original, &scene, " --accept-loss"), Some(0));
    assert_rejected(&scene.restore("t"), "deleted_keys");
    scene.restore("t --accept-loss").success();
    let whole = scene.source.run_bare("--dir new restore log");
    assert!(whole.stderr.contains("deleted keys could return"), "{}", whole.stderr);
    whole.success();
}

#[test]
fn a_backup_goes_on_while_its_deleted_topics_are_restored() {
    let scene = Scene::standalone(&[]);
    for topic in ["t", "u"] {
        scene.run(&format!("topics create {topic}")).success();
        scene.run_at(0, &format!("append --log {topic}"), "record").success();
    }
    scene.run("backup log").success();
    for topic in ["t", "u"] {
        scene.run(&format!("topics delete {topic} --yes")).success();
    }
    scene.restore("t").success();
    scene.run("backup log").success();
    scene.restore("u").success();
    scene.run("backup log").success();
}
