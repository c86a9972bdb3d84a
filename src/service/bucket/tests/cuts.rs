//! Cuts that take several cycles, and logs that fail or are deleted meanwhile.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use super::DIR;
use super::producers::{name, until};
use super::random::Random;
use super::scene::{
    DEFAULT, FAIL, HOUR, Scene, backing_up, large, let_an_hour_pass, numbers, stepping,
};
use crate::bucket::Scope;
use crate::bucket::memory::Fault;
use crate::log::{LogSettings, Offset};
use crate::service::bucket::served::Goal;

#[tokio::test]
async fn a_manifest_keeps_the_previous_catalog_until_the_cut_is_finished() {
    let scene = Scene::new(stepping()).await;
    scene.fill("b", 0..1).await;
    scene.set_cursor("a", 0, false).await;
    scene.back_up().await;
    scene.fill("a", 0..9).await;
    scene.set_cursor("a", 9, false).await;
    scene.logs.delete(&name("b"), None).await.unwrap();
    let mut writer = scene.writer();
    let has_more = writer.run(None).await.unwrap().remains();
    let restored = scene.restore().await;
    assert_eq!(restored.cursor("a"), Some(0), "AHEAD");
    assert_eq!(restored.read("b").await, [0]);
    assert!(has_more && scene.status().await.waiting_bytes > 0);

    // Records that arrive meanwhile belong to the next cut, or this one might never end.
    scene.fill("a", 9..10).await;
    while writer.run(None).await.unwrap().remains() {}
    let restored = scene.restore().await;
    assert_eq!((restored.cursor("a"), restored.read("a").await), (Some(9), numbers(0..9)));
    assert!(restored.catalog().get(&name("b")).is_err());
}

#[tokio::test]
async fn logs_take_turns() {
    let scene = Scene::new(stepping()).await;
    scene.back_up().await;
    scene.fill("a", 0..9).await;
    scene.fill("b", 0..9).await;
    let mut writer = scene.writer();
    for _ in 0..2 {
        assert!(writer.run(None).await.unwrap().remains());
    }
    let manifest = scene.served.manifests.loaded().unwrap();
    assert_eq!(manifest.logs.values().filter(|log| log.copy.end == Offset(3)).count(), 2);
}

#[tokio::test]
async fn an_unfinished_first_upload_is_no_backup() {
    let scene = Scene::new(stepping()).await;
    scene.fill(DEFAULT, 0..9).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains());
    let error = scene.prepare(Scope::All, None).await.expect_err("INCOMPLETE");
    assert!(error.to_string().contains("hasn't finished"), "{error}");
    assert_eq!(scene.status().await.cut_time, None);
}

/// A server with a backup of empty logs, and then a committed transaction that has written to `a` and `b`.
async fn with_new_transaction() -> Scene {
    let scene = Scene::new(stepping()).await;
    scene.back_up().await;
    let client = scene.init("t").await;
    for value in 0..4 {
        client.send("a", value, &large(value)).await;
        client.send("b", value, &large(value)).await;
    }
    client.commit().await.unwrap();
    scene
}

#[tokio::test]
async fn every_manifest_has_a_transaction_whole_or_not_at_all() {
    let scene = with_new_transaction().await;
    let mut writer = scene.writer();
    let mut has_more = true;
    while has_more {
        has_more = writer.run(None).await.unwrap().remains();
        let restored = scene.restore().await;
        let values = [restored.read("a").await, restored.read("b").await].concat();
        assert!(values.len() == 8 || values.is_empty() && has_more, "HALF: {values:?}");
    }
}

#[tokio::test]
async fn half_a_transaction_stays_aborted_after_a_takeover_and_in_its_backups() {
    let old = with_new_transaction().await;
    let finished = old.manifest().await.id;
    assert!(old.writer().run(None).await.unwrap().remains());
    // Only a backup of version 0.1.3 can be left with nothing but the manifest of an unfinished cut.
    old.downgrade_root().await;
    old.memory.edit(&format!("manifests/{finished}"), |_| None);
    let new = old.restore_with(Scope::TakeOver, None).await;
    assert_eq!((new.starts("a").await, new.read("a").await), ((0, 3), vec![]), "HALF");
    new.back_up().await;
    assert_eq!(new.restore().await.read("a").await, [0; 0]);
    let client = new.init("t").await;
    client.send("a", 0, "7").await;
    client.commit().await.unwrap();
    new.back_up().await;
    assert_eq!((new.read("a").await, new.restore().await.read("a").await), (vec![7], vec![7]));
}

#[tokio::test]
async fn a_log_that_is_replaced_during_a_cut_is_restored_as_the_new_one() {
    let scene = Scene::new(stepping()).await;
    scene.fill("a", 0..9).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains());
    scene.logs.delete(&name("a"), None).await.unwrap();
    scene.logs.create(&name("a"), LogSettings::default()).await.unwrap();
    scene.fill("a", 20..21).await;
    while writer.run(None).await.unwrap().remains() {}
    assert_eq!(scene.status().await.problems, [""; 0]);
    assert_eq!(scene.restore().await.read("a").await, [20]);
}

#[tokio::test]
async fn an_increment_has_no_records_that_its_manifest_leaves_out() {
    let old = Scene::new(backing_up()).await;
    old.fill("a", 0..1).await;
    let mut writer = old.writer();
    writer.run(None).await.unwrap();
    old.fill("a", 1..2).await;
    old.fill("b", 0..9).await;
    // The log `a` is deleted after its turn, while the first pack of `b` takes the whole interval.
    let is_uploading = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&is_uploading);
    old.memory.set_faults(move |_, name| {
        (name.starts_with("logs/") && !noted.swap(true, SeqCst)).then_some(Fault::Delay(HOUR))
    });
    let delete = async {
        until("the pack is uploaded", async || is_uploading.load(SeqCst)).await;
        old.logs.delete(&name("a"), None).await.unwrap();
        let_an_hour_pass().await;
    };
    assert!(tokio::join!(writer.run(None), delete).0.unwrap().remains());
    let new = old.restore_with(Scope::TakeOver, None).await;
    new.fill("a", 20..21).await;
    new.back_up().await;
    assert_eq!(new.restore().await.read("a").await, [0, 20], "STALE");
}

#[tokio::test]
async fn a_truncation_during_a_cut_is_no_failure() {
    // If the bucket has the removed records, the cut is finished with them. Otherwise a newer one takes its place.
    for (before, restored) in [(2, 0..9), (5, 5..12), (11, 11..12)] {
        let scene = Scene::new(stepping()).await;
        scene.fill("a", 0..9).await;
        let mut writer = scene.writer();
        assert!(writer.run(None).await.unwrap().remains());
        scene.fill("a", 9..12).await;
        scene.truncate("a", before).await;
        while writer.run(None).await.unwrap().remains() {}
        assert_eq!(scene.status().await.problems, [""; 0]);
        assert_eq!(scene.restore().await.read("a").await, numbers(restored), "MIXED");
    }
}

#[tokio::test]
async fn a_new_writer_has_no_age_until_it_has_read_that_of_its_manifest() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..2).await;
    scene.back_up().await;
    scene.fill("a", 2..4).await;

    let scene = scene.restart(backing_up());
    let mut writer = scene.writer();
    assert_eq!(scene.status().await.known_age_seconds(), None);
    scene.memory.set_faults(|_, _| Some(FAIL));
    writer.run(None).await.unwrap_err();
    assert_eq!(scene.status().await.known_age_seconds(), None, "too YOUNG");

    scene.memory.set_faults(|method, _| (method == "PUT").then_some(FAIL));
    writer.run(None).await.unwrap_err();
    let current_at_us = scene.served.progress.lock().as_ref().unwrap().current_at_us;
    assert_eq!(current_at_us, Some(scene.manifest().await.cut_us));

    scene.memory.set_faults(|_, _| None);
    writer.run(None).await.unwrap();
    assert_eq!(scene.status().await.known_age_seconds(), Some(0));
}

#[tokio::test]
async fn a_damaged_log_stops_no_other_and_keeps_its_cursors_within_its_copy() {
    let scene = Scene::new(backing_up()).await;
    scene.fill(DEFAULT, 0..3).await;
    scene.set_cursor(DEFAULT, 3, false).await;
    scene.fill("a", 0..2).await;
    scene.disk.damage_first("store");
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    assert!(scene.status().await.problems[0].contains("@default isn't backed up"));
    assert_eq!(scene.status().await.known_age_seconds(), None, "too YOUNG");
    let restored = scene.restore().await;
    assert_eq!(restored.read("a").await, [0, 1]);
    assert_eq!(restored.cursor(DEFAULT), Some(0), "BEYOND");

    scene.truncate(DEFAULT, 1).await;
    writer.run(None).await.unwrap();
    assert_eq!(scene.status().await.problems, [""; 0]);
    let restored = scene.restore().await;
    assert_eq!((restored.read(DEFAULT).await, restored.cursor(DEFAULT)), (vec![1, 2], Some(3)));
}

#[tokio::test]
async fn a_log_that_has_other_records_than_its_copy_does_not_continue_it() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..1).await;
    let older = scene.disk.copy(&mut Random::new(0));
    scene.fill("a", 1..3).await;
    scene.back_up().await;
    let disk = scene.disk.copy(&mut Random::new(0)).with_file_ids();
    disk.restore(&format!("{DIR}/logs/a@{}", scene.catalog().get(&name("a")).unwrap().id), &older);
    let scene = scene.on(disk, backing_up());
    // The log is first shorter than its copy, then as long, and then longer.
    for value in 11..14 {
        scene.fill("a", value..value + 1).await;
        scene.set_cursor("a", 2, false).await;
        let problems = scene.attempt(Goal::Backup).await.problems;
        assert!(problems.concat().contains("other records"), "{value}: {problems:?}");
        let restored = scene.restore().await;
        assert_eq!((restored.read("a").await, restored.cursor("a")), (vec![0, 1, 2], None));
    }
    scene.truncate("a", 3).await;
    scene.back_up().await;
    assert_eq!(scene.restore().await.read("a").await, [13]);
}
