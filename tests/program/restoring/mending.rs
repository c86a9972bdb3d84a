//! `topics restore --replace` on a live topic that is damaged.

use std::fs;
use std::path::{Path, PathBuf};

use proglog::log::{CatalogReader, LogName};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::json;

use super::replacing::{append, read, values};
use super::support::{Scene, assert_rejected, document};
use crate::broker::support::until;
use crate::kafka::Transactional;

/// The first segment of the topic `t` in a directory.
fn first_store(dir: &Path) -> PathBuf {
    let reader = CatalogReader::open(dir).expect("a directory");
    let catalog = reader.load().expect("a catalog");
    reader.path_of(catalog.get(&LogName::new("t").expect("a name")).expect("a log")).join("0.store")
}

/// Flips the lowest bit of the first letter of a text. So a second call with the changed text mends the record.
fn damage(dir: &Path, text: &str) {
    let path = first_store(dir);
    let mut bytes = fs::read(&path).expect("a store");
    let position = bytes.windows(text.len()).position(|it| it == text.as_bytes());
    bytes[position.expect("the record")] ^= 1;
    fs::write(path, bytes).expect("written");
}

/// Backs up a topic whose offsets 0 to 4 and 10 to 14 are compacted.
fn back_up_compacted(scene: &Scene) {
    scene.run("topics create t").success();
    for numbers in [0..20, 0..5, 10..15] {
        append(scene, "old", numbers);
    }
    scene.run("topics set t --compact --yes").success();
    until("the topic is compacted", || (read(scene).len() == 20).then_some(()));
    scene.run("backup log --log t").success();
    append(scene, "new", 0..2);
}

/// Deletes the first segment of the topic `t`, which has to begin at offset 0.
pub(super) fn lose_first_segment(dir: &Path) {
    let store = first_store(dir);
    fs::remove_file(store.with_extension("index")).expect("removed");
    fs::remove_file(store).expect("removed");
}

/// Appends records to the topic `t`, of which two fill a segment of 1 KiB.
pub(super) fn append_long(scene: &Scene, n_records: usize) {
    let lines = format!("{}\n", "x".repeat(400)).repeat(n_records);
    scene.run_at(0, "append --topic t --batch-records 1", &lines).success();
}

#[test]
fn a_deleted_file_that_the_server_still_reads_is_mended() {
    let mut scene = Scene::standalone(&[]);
    scene.run("topics create t --segment-bytes 1KiB").success();
    append_long(&scene, 6);
    scene.run("backup log --log t").success();
    let all = read(&scene);
    lose_first_segment(&scene.servers.log_dir(0));

    for flags in ["--replace --dry-run", "--replace"] {
        let run = scene.restore(&format!("t {flags}"));
        assert!(run.stderr.contains("only in a deleted file"), "{}", run.stderr);
        assert_eq!(document(run)["topics"][0]["records"], 6);
    }
    assert_eq!(document(scene.restore("t --replace"))["unchanged_topics"], json!(["t"]));
    scene.kill_and_restart();
    assert_eq!(read(&scene), all, "LOST");
}

#[test]
fn a_check_for_deleted_files_that_is_refused_is_not_silent() {
    let scene = Scene::standalone(&["--max-logs=1"]);
    scene.run("topics create t").success();
    append(&scene, "old", 0..1);
    scene.run("backup log --log t").success();
    let run = scene.restore("t --replace");
    assert!(run.stderr.contains("whether it still reads a deleted file"), "{}", run.stderr);
    assert_eq!(document(run)["unchanged_topics"], json!(["t"]));
}

#[test]
fn a_lost_start_that_the_backup_lacks_is_not_passed_over() {
    let mut scene = Scene::standalone(&[]);
    scene.run("topics create t --segment-bytes 1KiB").success();
    scene.run("backup empty --log t").success();
    append_long(&scene, 1);
    scene.run("backup log --log t").success();
    append_long(&scene, 5);
    lose_first_segment(&scene.servers.log_dir(0));
    scene.kill_and_restart();

    let unchanged = scene.run("topics restore t --from empty --replace");
    assert!(unchanged.stdout.contains("stays damaged"), "{}", unchanged.stdout);
    assert_eq!(unchanged.exit, Some(3));
    assert_rejected(&scene.restore("t --replace --dry-run"), "damaged");
    assert_rejected(&scene.restore("t --replace"), "damaged");
    scene.restore("t --replace --accept-loss").success();
    assert_eq!(read(&scene).len(), 5);
}

#[test]
fn a_source_that_has_lost_its_first_segment_needs_consent() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t --segment-bytes 1KiB").success();
    let lines = format!("{}\n", "x".repeat(400)).repeat(6);
    scene.source.run_with("append --topic t --batch-records 1", lines.as_bytes()).success();
    // A server saves the bounds.
    scene.source.serve().stop(Signal::TERM);
    lose_first_segment(&scene.source.log());

    for flags in ["--dry-run", "", "--replace"] {
        assert_rejected(&scene.restore(&format!("t {flags}")), "backup_lacks_records");
    }
    let run = scene.restore("t --accept-loss");
    assert!(run.stderr.contains("lacks offsets 0 to 1"), "{}", run.stderr);
    assert_eq!(document(run)["topics"][0]["records"], 4);
}

#[test]
fn a_damaged_segment_of_a_compacted_topic_is_restored() {
    let scene = Scene::standalone(&["--compact-delay=10ms"]);
    back_up_compacted(&scene);
    let all = read(&scene);
    scene.run("topics set t --compact=false --yes").success();
    damage(&scene.servers.log_dir(0), "old7");
    assert_eq!(scene.run("read --topic t").exit, Some(3));

    scene.restore("t --replace").success();
    assert_eq!(read(&scene), all);
    assert_eq!(document(scene.restore("t --replace"))["unchanged_topics"], json!(["t"]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_compacted_segment_that_every_node_has_lost_is_restored() {
    let mut scene = Scene::cluster_with(&["--compact-delay=10ms"]);
    back_up_compacted(&scene);
    let all = read(&scene);
    for node in scene.nodes.clone() {
        until("the node has compacted", || {
            let read = scene.run_at(node, "read --topic t", "").success();
            (read.lines().count() == all.len()).then_some(())
        });
    }
    for node in scene.nodes.clone() {
        assert!(scene.servers.end(node, Signal::TERM));
        lose_first_segment(&scene.servers.log_dir(node));
    }
    scene.nodes.clone().for_each(|node| scene.servers.start_one(node));
    assert_eq!(scene.run("read --topic t").exit, Some(3));

    scene.restore("t --replace").success();
    assert_eq!(read(&scene), all);
}

#[test]
fn readable_records_stay_although_the_backup_has_compacted_them() {
    let scene = Scene::standalone(&["--compact-delay=1h"]);
    scene.run("topics create t --compact").success();
    append(&scene, "old", 0..20);
    append(&scene, "old", 0..20);
    scene.run("backup log --log t --prune").success();
    let mut all = read(&scene);
    for number in [3, 4, 6, 19] {
        damage(&scene.servers.log_dir(0), &format!("old{number}"));
        all.retain(|record| record["offset"] != number);
    }

    let run = scene.restore("t --replace --no-compact");
    assert!(run.stderr.contains("no record is restored at 4 offsets"), "{}", run.stderr);
    assert_eq!(read(&scene), all);
}

#[test]
fn a_damaged_record_is_left_out_only_if_its_transaction_is_known_to_be_aborted() {
    let scene = Scene::standalone(&[]);
    let live = scene.servers.log_dir(0);
    scene.run("topics create t").success();
    let mut producer = Transactional::start(&scene.servers.kafka[0], "id");
    producer.send("t", 0, &["aborted"]).expect("sent");
    producer.abort().expect("aborted");
    append(&scene, "old", 0..1);
    producer.send("t", 0, &["committed"]).expect("sent");
    scene.run("backup log --log t").success();
    producer.commit().expect("committed");
    append(&scene, "new", 0..1);

    damage(&live, "aborted");
    damage(&live, "committed");
    assert_rejected(&scene.restore("t --replace"), "corrupt");
    // A restored copy has aborted the transaction that was open in the backup.
    scene.source.run_bare("-d settled restore log").success();
    assert_rejected(
        &scene.run("topics restore t --from settled --replace --output json"),
        "corrupt",
    );

    damage(&live, "bommitted");
    scene.restore("t --replace").success();
    assert_eq!(values(&scene, ""), ["old0", "committed", "new0"]);
}

#[test]
fn a_damaged_record_that_the_backup_lacks_stops_the_replacement() {
    let scene = Scene::standalone(&[]);
    let live = scene.servers.log_dir(0);
    scene.run("topics create t").success();
    append(&scene, "old", 0..5);
    scene.run("backup log --log t").success();
    append(&scene, "new", 0..2);
    damage(&live, "old1");
    damage(&live, "new0");
    assert_rejected(&scene.restore("t --replace"), "corrupt");

    damage(&live, "oew0");
    damage(&live, "old2");
    damage(&scene.source.log(), "old2");
    scene.source.run("repair --log t --yes --accept-loss").success();
    assert_rejected(&scene.restore("t --replace"), "corrupt");
}
