//! The positions of consumers across a swap: none is out of range, and only a group that may have missed records goes
//! back.

use std::fs;

use rustix::process::Signal;

use super::mending::{append_long, lose_first_segment};
use super::replacing::{append, create_again, values};
use super::support::{Scene, document};
use crate::broker::support::{block_on, until, uses_feature};
use crate::cli::support::alone;
use crate::kafka::{code, position_after};
use crate::nodes::noise;
use crate::servers::NAMES;

/// The offset of the first record that a fetch gets from partition 0.
fn first_fetched(scene: &Scene, offset: i64) -> Result<Option<i64>, i16> {
    let fetched = scene.kafka().fetch("t", offset)?;
    Ok(fetched.first().map(|(offset, _)| *offset))
}

fn bound(scene: &Scene, name: &str) -> i64 {
    let described = document(scene.run("topics describe t --output json"));
    described["logs"][0][name].as_i64().expect("an offset")
}

/// Swaps a topic for one with 40 records in small segments, which starts at offset 10 or a little earlier.
fn swap_with_late_start(scene: &Scene) -> i64 {
    scene.source.run("topics create t --segment-bytes 4KiB").success();
    let lines = format!("{}\n", "x".repeat(1000)).repeat(40);
    scene.source.run_with("append --topic t --batch-records 1", lines.as_bytes()).success();
    scene.source.run("truncate --log t~0 --before 10").success();
    scene.run("topics create t").success();
    append(scene, "new", 0..1);
    scene.restore("t --replace").success();
    let start = bound(scene, "lowest_offset");
    assert!(start > 0);
    start
}

fn expire_all(scene: &Scene) {
    let end = bound(scene, "next_offset");
    scene.run("topics set t --retain-age 1s --yes").success();
    until("retention has emptied the topic", || {
        (bound(scene, "lowest_offset") == end).then_some(())
    });
    scene.run("topics set t --retain-age unlimited").success();
}

#[test]
fn no_new_partition_ends_before_the_live_one() {
    let scene = Scene::standalone(&[]);
    scene.run("topics create t --partitions 3").success();
    append(&scene, "old", 0..6);
    scene.run("backup log --log t").success();
    create_again(&scene, "");
    append(&scene, "new", 0..60);

    let checked = document(scene.restore("t --replace --dry-run"));
    assert_eq!(checked["topics"][0]["logs"][0]["next_offset"], 60);
    scene.restore("t --replace").success();
    assert_eq!(first_fetched(&scene, 60), Ok(None), "a running consumer would jump to the end");
    assert_eq!(values(&scene, "").len(), 66);
    assert_eq!(document(scene.restore("t --replace"))["unchanged_topics"][0], "t");
}

#[test]
fn a_fetch_below_the_start_continues_there_until_the_start_passes_the_swap() {
    let mut scene = Scene::standalone(&[]);
    let start = swap_with_late_start(&scene);
    scene.kill_and_restart();
    assert_eq!(first_fetched(&scene, 0), Ok(Some(start)));

    expire_all(&scene);
    let batches = {
        let mut kafka = scene.kafka();
        kafka.send_fetch("t", 0, 0);
        kafka.fetched_batches().expect("fetched")
    };
    assert_eq!(position_after(&batches), Some(41));
    append(&scene, "later", 0..1);
    assert_eq!(first_fetched(&scene, 0), Ok(Some(41)));
    expire_all(&scene);
    assert_eq!(first_fetched(&scene, 0), Err(code::OFFSET_OUT_OF_RANGE));
}

#[test]
fn a_fetch_passes_a_lost_first_segment_only_once_its_loss_is_accepted() {
    let mut scene = Scene::standalone(&[]);
    scene.run("topics create t --segment-bytes 1KiB").success();
    append_long(&scene, 2);
    scene.run("backup log --log t").success();
    scene.run("truncate --log t~0 --before end").success();
    scene.restore("t --replace").success();
    append_long(&scene, 4);
    assert!(scene.servers.end(0, Signal::TERM));
    lose_first_segment(&scene.servers.log_dir(0));
    scene.servers.start_one(0);
    block_on(scene.servers.wait_for_status(0, "/readyz", 200));

    assert_eq!(bound(&scene, "lowest_offset"), 2, "the start hasn't passed the end of the swap");
    assert_eq!(first_fetched(&scene, 1), Err(code::OFFSET_OUT_OF_RANGE), "SKIPPED");
    scene.run("truncate --log t~0 --before 2").success();
    assert_eq!(first_fetched(&scene, 1), Ok(Some(2)));
}

#[test]
fn a_removal_that_a_client_asks_for_is_reported_as_ever() {
    for way in ["DeleteRecords", "server", "directory"] {
        let mut scene = Scene::standalone(&[]);
        let start = swap_with_late_start(&scene);
        let remove = |scene: &mut Scene, before: i64| match way {
            "DeleteRecords" => drop(scene.kafka().delete_records("t", before).expect("deleted")),
            "server" => drop(scene.run(&format!("truncate --log t~0 --before {before}")).success()),
            _ => {
                assert!(scene.servers.end(0, Signal::TERM));
                let dir = scene.servers.log_dir(0);
                scene
                    .source
                    .run_bare(&format!(
                        "--dir {} truncate --log t~0 --before {before}",
                        dir.display()
                    ))
                    .success();
                scene.servers.start_one(0);
                block_on(scene.servers.wait_for_status(0, "/readyz", 200));
            }
        };
        remove(&mut scene, start);
        assert_eq!(first_fetched(&scene, 0), Ok(Some(start)), "{way} has removed nothing");
        remove(&mut scene, 41);
        scene.kill_and_restart();
        assert_eq!(first_fetched(&scene, 0), Err(code::OFFSET_OUT_OF_RANGE), "{way}");
    }
}

#[test]
fn backups_leave_the_end_of_the_swap_out() {
    let mut scene = Scene::standalone(&[]);
    swap_with_late_start(&scene);
    scene.run("backup of-server").success();
    assert!(scene.servers.end(0, Signal::TERM));
    let dir = scene.servers.log_dir(0);
    scene.source.run_bare(&format!("--dir {} backup of-directory", dir.display())).success();
    assert!(uses_feature(&dir, "SwapEnds"));
    for backup in ["of-server", "of-directory"] {
        assert!(!uses_feature(&scene.source.log().with_file_name(backup), "SwapEnds"), "{backup}");
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_end_of_a_swap_survives_a_snapshot_and_a_failover_and_so_does_a_truncation() {
    let mut scene = Scene::cluster_with(&["--wal-bytes=32KiB"]);
    let late = scene.entry;
    scene.entry = block_on(scene.servers.leader());
    scene.servers.end(late, Signal::KILL);
    let start = swap_with_late_start(&scene);
    until("the WAL is purged", || {
        scene.run_at(scene.entry, "append", &noise(20_000)).success();
        (!fs::exists(scene.servers.log_dir(scene.entry).join("wal/0.store")).ok()?).then_some(())
    });

    scene.servers.start_one(late);
    block_on(scene.servers.wait_for_status(late, "/readyz", 200));
    assert!(scene.servers.said(late).contains("a snapshot was installed"));
    scene.run(&format!("cluster lead {}", NAMES[late])).success();
    assert_eq!(first_fetched(&scene, 0), Ok(Some(start)));

    scene.run("truncate --topic t --before end").success();
    scene.run(&format!("cluster lead {}", NAMES[scene.entry])).success();
    assert_eq!(first_fetched(&scene, 0), Err(code::OFFSET_OUT_OF_RANGE));
}

/// The offsets of a group in both partitions.
fn offsets(scene: &Scene, group: &str) -> Vec<u64> {
    let described = document(scene.run(&format!("groups describe {group} --output json")));
    let partitions = described["partitions"].as_array().expect("partitions");
    partitions.iter().filter_map(|partition| partition["offset"].as_u64()).collect()
}

fn append_to_both(scene: &Scene, n_records: usize) {
    for log in ["t", "t~1"] {
        scene
            .run_at(
                scene.entry,
                &format!("append --log {} -K :", alone(log)),
                &"key:value\n".repeat(n_records),
            )
            .success();
    }
}

/// Backs up two partitions of 10 records, with these groups at these offsets. All groups then read 10 more.
fn back_up_groups(scene: &Scene, groups: &[(&str, u64)]) {
    scene.run("topics create t --partitions 2").success();
    append_to_both(scene, 10);
    for (group, offset) in groups {
        scene.run(&format!("groups reset {group} --topic t --to {offset} --yes")).success();
    }
    scene.run("backup log --log t").success();
    append_to_both(scene, 10);
    for (group, _) in groups {
        scene.run(&format!("groups reset {group} --topic t --to end --yes")).success();
    }
}

#[test]
fn only_a_group_that_may_have_missed_records_goes_back() {
    let scene = Scene::standalone(&[]);
    back_up_groups(&scene, &[("behind", 4), ("exact", 5), ("ahead", 10)]);
    scene.kafka().delete_records("t", 5).expect("deleted");
    let said = scene.run("topics restore t --from log --replace").success();
    assert!(said.contains("group exact in t: partition 0 from 20 to 20"), "{said}");
    assert_eq!(offsets(&scene, "behind"), [4, 4], "it may have jumped in any partition");
    assert_eq!([offsets(&scene, "exact"), offsets(&scene, "ahead")], [[20, 20]; 2]);
}

#[test]
fn a_group_at_the_end_of_the_backup_goes_back_if_later_records_were_removed() {
    let scene = Scene::standalone(&[]);
    back_up_groups(&scene, &[("g", 10)]);
    scene.kafka().delete_records("t", 11).expect("deleted");
    scene.restore("t --replace").success();
    assert_eq!(offsets(&scene, "g"), [10, 10]);
}

#[test]
fn a_group_goes_back_if_later_records_were_compacted() {
    let scene = Scene::standalone(&["--compact-delay=10ms"]);
    back_up_groups(&scene, &[("g", 10)]);
    scene.run("topics set t --compact --yes").success();
    until("the topic is compacted", || (values(&scene, "").len() == 2).then_some(()));
    scene.restore("t --replace --no-compact").success();
    assert_eq!(offsets(&scene, "g"), [10, 10]);
}
