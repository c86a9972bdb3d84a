//! A compacted topic that was created again: its deletions reach their keys, before and after the swap.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};

use super::replacing::{create_again, read};
use super::support::{Scene, assert_rejected, document};
use crate::broker::support::until;
use crate::cli::support::wait;
use crate::kafka::{Batch, Connection, Record};
use crate::servers::NAMES;

fn append(scene: &Scene, flags: &str, word: &str, n_keys: u32) {
    let lines = String::from_iter((0..n_keys).map(|number| format!("key{number}:{word}\n")));
    scene.run_at(scene.entry, format!("append --topic t -K : {flags}").trim(), &lines).success();
}

/// Backs up a compacted topic of three partitions, and creates it again with one.
fn back_up_and_delete(scene: &Scene, flags: &str, n_keys: u32) {
    scene.run("topics create t --partitions 3 --compact").success();
    append(scene, flags, "old", n_keys);
    scene.run("backup log --log t").success();
    create_again(scene, "");
}

/// A scene whose new topic has got its records in one partition, and has then been grown back.
fn grown_back(flags: &str, n_keys: u32) -> Scene {
    let scene = Scene::standalone(&["--compact-delay=1h"]);
    back_up_and_delete(&scene, flags, n_keys);
    append(&scene, "", "new", n_keys);
    scene.run("topics set t --partitions 3").success();
    scene
}

/// The number of different pairs of a key and a partition.
fn n_places(scene: &Scene) -> usize {
    BTreeSet::from_iter(
        read(scene).iter().map(|it| (it["key"].to_string(), it["partition"].as_u64())),
    )
    .len()
}

fn new_partitions(scene: &Scene) -> BTreeSet<Option<u64>> {
    read(scene).iter().filter(|it| it["text"] == "new").map(|it| it["partition"].as_u64()).collect()
}

#[test]
fn only_the_partitioner_of_the_backup_moves_the_keys_of_a_topic_that_was_grown_back() {
    let scene = grown_back("--partitioner crc32", 30);
    for flags in ["--dry-run", "", "--partitioner murmur2"] {
        let run = scene.restore(&format!("t --replace {flags}"));
        assert_rejected(&run, "deleted_keys");
        assert!(run.stderr.contains("--partitioner crc32"), "{}", run.stderr);
    }
    scene.restore("t --replace --partitioner crc32").success();
    assert_eq!((read(&scene).len(), n_places(&scene)), (60, 30));
}

#[test]
fn misplaced_keys_stay_on_request() {
    for (flag, warns) in [("--accept-loss", true), ("--keep-partitions", false)] {
        let scene = grown_back("", 30);
        let run = scene.restore(&format!("t --replace {flag}"));
        assert_eq!(
            run.stderr.matches("deleted keys and old values").count(),
            usize::from(warns),
            "{}",
            run.stderr
        );
        run.success();
        assert_eq!(new_partitions(&scene), BTreeSet::from([Some(0)]));
    }
}

#[test]
fn records_stay_if_the_producers_name_their_partitions_or_the_keys_are_few() {
    for (flags, n_keys) in [("--partition 2", 30), ("", 15)] {
        let scene = grown_back(flags, n_keys);
        scene.restore("t --replace --partitioner murmur2").success();
        assert_eq!(new_partitions(&scene), BTreeSet::from([Some(0)]));
    }
}

#[test]
fn a_few_busy_keys_do_not_hide_the_partitioner() {
    let scene = Scene::standalone(&["--compact-delay=1h"]);
    scene.run("topics create t --partitions 3 --compact").success();
    append(&scene, "", "old", 30);
    scene
        .run_at(0, "append --topic t -K :", &"a:1\nb:1\nc:1\nd:1\ne:1\nf:1\n".repeat(200))
        .success();
    scene.run("backup log --log t").success();
    create_again(&scene, "--partitions 3");
    append(&scene, "", "new", 30);
    scene.restore("t --replace --dry-run").success();
    append(&scene, "--partition 0", "new", 30);
    assert_rejected(&scene.restore("t --replace --dry-run"), "deleted_keys");
}

fn running_producer(scene: &Scene) -> Connection {
    let mut producer = scene.kafka();
    let record = Record { key: Some(b"key0".to_vec()), ..Record::of(b"new") };
    producer.produce("t", &Batch::of(&[record]).encode()).expect("stored");
    producer
}

const MISLED: &str = "their deletions would miss their keys";

#[test]
fn a_dry_run_and_an_accepted_loss_only_warn_of_running_producers() {
    let scene = Scene::standalone(&[]);
    back_up_and_delete(&scene, "", 30);
    let _producer = running_producer(&scene);
    for (flags, n_warnings) in [
        ("--dry-run", 1),
        ("--dry-run --keep-partitions", 0),
        ("--dry-run --no-compact", 0),
        ("--accept-loss", 1),
    ] {
        let run = scene.restore(&format!("t --replace {flags}"));
        assert_eq!(run.stderr.matches(MISLED).count(), n_warnings, "{flags}: {}", run.stderr);
        run.success();
    }
}

#[test]
fn with_the_same_number_of_partitions_only_a_moved_key_makes_producers_a_risk() {
    let scene = Scene::standalone(&[]);
    back_up_and_delete(&scene, "", 30);
    create_again(&scene, "--partitions 3");
    let mut producer = scene.kafka();
    let first = scene.source.run("read --log t~0 --count 1 --format %k").success();
    let record = Record { key: Some(first.trim().into()), ..Record::of(b"new") };
    producer.produce("t", &Batch::of(&[record]).encode()).expect("stored");
    let warns =
        || scene.restore("t --replace --dry-run --partitioner murmur2").stderr.contains(MISLED);
    assert!(!warns());
    append(&scene, "--partition 0", "new", 30);
    assert!(warns());
}

fn assert_a_swap_waits_for_producers(scene: &Scene) {
    back_up_and_delete(scene, "", 30);
    let producer = running_producer(scene);
    until("the check knows the producer", || {
        scene.restore("t --replace --dry-run").stderr.contains(MISLED).then_some(())
    });
    let run = scene.restore("t --replace");
    assert_rejected(&run, "deleted_keys");
    assert!(
        run.stderr.contains(r#""clients":["\""#) && run.stderr.contains(" at 127."),
        "{}",
        run.stderr
    );
    assert_eq!(read(scene).len(), 1);

    // A connection that has appended nothing to the topic is no obstacle.
    let _consumer = scene.kafka();
    drop(producer);
    assert_eq!(document(scene.restore("t --replace"))["topics"][0]["records"], 31);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_swap_that_moves_keys_fails_while_a_producer_is_connected() {
    assert_a_swap_waits_for_producers(&Scene::standalone(&[]));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_follower_knows_the_producers_of_its_leader() {
    assert_a_swap_waits_for_producers(&Scene::cluster());
}

/// Lets the server lose its list of producers while a run waits for one of them to stop.
fn assert_a_run_remembers_producers(mut scene: Scene, forget: fn(&mut Scene)) {
    back_up_and_delete(&scene, "", 30);
    let producer = running_producer(&scene);
    until("the check knows the producer", || {
        scene.restore("t --replace --dry-run").stderr.contains(MISLED).then_some(())
    });
    let server = &scene.servers.grpc[scene.entry];
    let mut run = scene
        .source
        .start(&format!("topics restore t --from log --replace --retry-for 1m --server {server}"));
    let mut said = BufReader::new(run.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    assert!(said.any(|line| line.contains(MISLED)));

    forget(&mut scene);
    assert!(!wait(&mut run).success(), "{:?}", Vec::from_iter(said));
    assert_eq!(read(&scene).len(), 1, "SWAPPED");
    drop(producer);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_run_that_has_seen_producers_fails_after_a_restart() {
    assert_a_run_remembers_producers(Scene::standalone(&[]), Scene::kill_and_restart);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_run_that_has_seen_producers_fails_after_a_change_of_the_leader() {
    assert_a_run_remembers_producers(Scene::cluster(), |scene| {
        scene.run(&format!("cluster lead {}", NAMES[scene.entry])).success();
    });
}
