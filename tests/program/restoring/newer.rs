//! `topics restore --append-from`: the records of a topic that producers have created again.

use std::collections::BTreeSet;

use super::support::{Scene, assert_rejected, document, records};

/// Appends one record for each of twenty keys.
fn append(scene: &Scene, dir: &str, flags: &str, word: &str) {
    let lines = String::from_iter((0..20).map(|number| format!("key {number}:{word}\n")));
    scene.source.write("input", &lines, 0o600);
    scene.source.run_bare(&format!("--dir {dir} append input --topic t -K :{flags}")).success();
}

#[test]
fn newer_records_follow_the_restored_ones_in_the_partitions_of_their_keys() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t --partitions 3 --max-record-bytes 100").success();
    append(&scene, "log", " --partitioner crc32", "old");
    scene.source.run_bare("--dir newer topics create t --partitions 2").success();
    // A topic accepts a record above its limit if that has arrived in a compressed batch.
    let large = "x".repeat(200);
    append(&scene, "newer", "", &large);
    append(&scene, "newer", "", "new");

    assert_rejected(&scene.restore("t --append-from newer"), "partitioner_mismatch");
    let words = "t --append-from newer --partitioner crc32";
    let checked = document(scene.restore(&format!("{words} --dry-run")));
    assert_eq!(checked["topics"][0]["newer_records"], 40);
    scene.restore(words).success();
    assert_rejected(&scene.restore(words), "topic_exists");

    let restored = records(scene.run("read --topic t --format json"));
    let newer = records(scene.source.run_bare("--dir newer read --topic t --format json"));
    assert_eq!(restored.len(), 60);
    for record in &newer {
        let of_key = Vec::from_iter(restored.iter().filter(|it| it["key"] == record["key"]));
        assert_eq!(
            Vec::from_iter(of_key.iter().filter_map(|it| it["text"].as_str())),
            ["old", large.as_str(), "new"]
        );
        assert_eq!(BTreeSet::from_iter(of_key.iter().map(|it| it["partition"].as_u64())).len(), 1);
        assert!(of_key.iter().any(|it| it["timestamp"] == record["timestamp"]));
    }
}

#[test]
fn newer_records_keep_their_partitions_on_request_and_follow_skipped_offsets() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t --partitions 3").success();
    scene.source.run_bare("--dir newer topics create t --partitions 2").success();
    append(&scene, "newer", " --partition 1", "new");
    scene.restore("t --append-from newer --keep-partitions --skip-offsets 100").success();
    let offsets = String::from_iter((100..120).map(|offset| format!("{offset}\n")));
    assert_eq!(scene.run("read --log t~1 --format %o").success(), offsets);
}

#[test]
fn newer_records_count_towards_the_size_limit_of_the_restored_topic() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t --retain-bytes 1MiB").success();
    append(&scene, "log", "", "old");
    scene.source.run_bare("--dir newer topics create t").success();
    append(&scene, "newer", "", &"x".repeat(100_000));
    scene.restore("t --dry-run").success();
    assert_rejected(&scene.restore("t --append-from newer --dry-run"), "beyond_retention");
    scene.restore("t --append-from newer --retain-bytes 8MiB").success();
}

#[test]
fn a_group_of_the_newer_topic_skips_none_of_its_records() {
    let scene = Scene::standalone(&[]);
    scene.source.run("topics create t").success();
    append(&scene, "log", "", "old");
    scene.source.run_bare("--dir newer topics create t").success();
    append(&scene, "newer", "", "new");
    scene.source.run_bare("--dir newer groups reset late --topic t --to 5 --yes").success();
    scene.restore("t --append-from newer").success();
    assert_eq!(scene.run("read --topic t --group late --offset end").success(), "new\n".repeat(20));
}
