//! Which server may write to a bucket, and how a fenced one becomes the writer again.

use std::time::Duration;

use super::producers::Server;
use super::scene::{
    FAIL, HOUR, Scene, assert_fenced, backing_up, evicting, let_an_hour_pass, numbers,
};
use crate::bucket::Scope;
use crate::bucket::memory::{Fault, MemoryBucket};
use crate::service::BucketSettings;
use crate::service::bucket::served::Goal;

#[tokio::test]
async fn an_older_copy_of_the_disk_is_fenced_and_goes_on_serving() {
    let scene = Scene::evicted().await;
    let older = scene.copy(evicting());
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    older.fill("a", 20..24).await;
    assert_fenced(&older).await;
    assert_eq!(older.read("a").await, [numbers(0..6), numbers(20..24)].concat());
    scene.restart(evicting()).back_up().await;
}

#[tokio::test]
async fn an_empty_server_is_fenced() {
    let scene = Scene::evicted().await;
    assert_fenced(&Scene::of(Server::new().await, &scene.memory, evicting())).await;
}

#[tokio::test]
async fn only_a_takeover_writes_a_lost_or_damaged_root_again() {
    for root in [None, Some(Vec::new())] {
        let scene = Scene::evicted().await;
        // This leaves a manifest and the object of a check, both of a later cycle than the confirmed one.
        scene.fail_at_root(Goal::Backup, FAIL).await;
        scene.memory.edit("root", |_| root);
        assert_fenced(&scene).await;
        scene.reach(Goal::TakeOver).await;
        scene.flush().await;
        assert_eq!(scene.restore().await.read("a").await, numbers(0..6));
    }
}

#[tokio::test]
async fn only_the_last_writer_may_write_a_lost_root_again() {
    let old = Scene::evicted().await;
    let new = old.restore_with(Scope::TakeOver, None).await;
    let stranger = Scene::of(Server::new().await, &old.memory, evicting());
    old.memory.edit("root", |_| None);
    let names = old.memory.names();
    let problems = old.attempt(Goal::TakeOver).await.problems;
    assert!(problems.concat().contains("is newer than"), "{problems:?}");
    for goal in [Goal::Flush, Goal::TakeOver] {
        assert!(stranger.attempt(goal).await.fenced);
    }
    assert_eq!(old.client().check_unused().await.unwrap_err().code(), "bucket_rejected");
    assert_eq!(old.memory.names(), names);
    new.reach(Goal::TakeOver).await;
    assert_fenced(&old).await;
}

#[tokio::test]
async fn a_server_whose_first_cycle_has_failed_stays_fenced_if_a_rival_loses_the_root() {
    let scene = Scene::new(evicting()).await;
    scene.fail_at_root(Goal::Backup, FAIL).await;
    let rival = scene.copy(evicting());
    rival.back_up().await;
    rival.fill("a", 0..6).await;
    rival.flush().await;
    scene.memory.edit("root", |_| None);
    let names = scene.memory.names();
    assert!(scene.attempt(Goal::Flush).await.fenced);
    assert_eq!(scene.memory.names(), names);
}

#[tokio::test]
async fn a_takeover_reports_the_packs_that_were_lost_with_the_root() {
    let scene = Scene::evicted().await;
    let mut writer = scene.writer();
    writer.run(Some(Goal::Backup)).await.unwrap();
    scene.memory.edit("root", |_| None);
    scene.memory.edit(&scene.packs("a")[0], |_| None);
    writer.run(Some(Goal::TakeOver)).await.unwrap();
    let problems = scene.status().await.problems;
    assert!(problems.concat().contains("has lost objects"), "{problems:?}");
}

/// Flushes, and expects the change of the URL to be the only problem.
async fn flush_unconfirmed(scene: &Scene) {
    let problems = scene.attempt(Goal::Flush).await.problems;
    assert!(matches!(&problems[..], [one] if one.contains("bucket confirm")), "{problems:?}");
}

#[tokio::test]
async fn only_a_server_that_has_evicted_nothing_begins_anew_at_another_url() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..5).await;
    scene.flush().await;
    scene.flush().await;
    let moved = scene.restart_at(&MemoryBucket::default());
    moved.fail_at_root(Goal::Flush, FAIL).await;
    flush_unconfirmed(&moved).await;
    assert_eq!(moved.restore().await.read("a").await, numbers(0..5));
    assert_fenced(&Scene::evicted().await.restart_at(&MemoryBucket::default())).await;
}

#[tokio::test]
async fn a_server_continues_in_a_copy_of_its_bucket() {
    let scene = Scene::evicted().await;
    let moved = scene.restart_at(&scene.memory);
    moved.fill("a", 6..8).await;
    flush_unconfirmed(&moved).await;
    assert_eq!((moved.starts("a").await, moved.read("a").await), ((0, 6), numbers(0..8)));
}

#[tokio::test]
async fn a_server_recognizes_a_commit_whose_response_was_lost() {
    let mut scene = Scene::new(backing_up()).await;
    for value in 0..2 {
        scene.fill("a", value..value + 1).await;
        scene.fail_at_root(Goal::Backup, Fault::LoseResponse).await;
        scene = scene.restart(backing_up());
        scene.back_up().await;
    }
    assert_eq!(scene.restore().await.read("a").await, [0, 1]);
}

#[tokio::test]
async fn a_server_recognizes_a_commit_that_takes_effect_after_further_attempts() {
    let scene = Scene::new(backing_up()).await;
    scene.back_up().await;
    scene.fill("a", 0..1).await;
    scene.fail_at_root(Goal::Backup, Fault::Late(HOUR)).await;
    scene.fill("a", 1..2).await;
    scene.fail_at_root(Goal::Backup, FAIL).await;
    let_an_hour_pass().await;
    assert_eq!(scene.restore().await.read("a").await, [0]);
    scene.back_up().await;
    assert_eq!(scene.restore().await.read("a").await, [0, 1]);
}

#[tokio::test]
async fn a_late_commit_does_not_replace_the_root_of_a_successor() {
    let old = Scene::evicted().await;
    old.fail_at_root(Goal::Backup, Fault::Late(HOUR)).await;
    let new = old.restore_with(Scope::TakeOver, None).await;
    let_an_hour_pass().await;
    new.back_up().await;
    assert_fenced(&old).await;
}

#[tokio::test]
async fn a_fenced_server_takes_over_from_its_own_manifest() {
    let scene = Scene::evicted().await;
    let rival = scene.copy(evicting());
    rival.fill("a", 20..24).await;
    rival.flush().await;
    let rivals = rival.manifest().await.cut_us;
    scene.fill("a", 6..8).await;
    assert_fenced(&scene).await;
    scene.reach(Goal::TakeOver).await;
    assert_eq!(scene.restore().await.read("a").await, numbers(0..8));
    assert_fenced(&rival).await;
    let saved = scene.restore_with(Scope::All, Some(rivals)).await;
    assert_eq!(saved.read("a").await, [numbers(0..6), numbers(20..24)].concat());
}

/// Lets a copy of the server commit, and keep no older manifest. Its sweep has yet to take effect.
async fn outdate(scene: &Scene) {
    let rival = scene.copy(BucketSettings { keep: Duration::ZERO, ..scene.served.settings });
    rival.truncate("a", 6).await;
    scene.memory.set_faults(|method, _| (method == "DELETE").then_some(Fault::Late(HOUR)));
    rival.attempt(Goal::Flush).await;
    assert_fenced(scene).await;
}

#[tokio::test]
async fn a_takeover_is_rejected_if_a_sweep_may_delete_evicted_records() {
    let scene = Scene::evicted().await;
    outdate(&scene).await;
    let problems = scene.attempt(Goal::TakeOver).await.problems;
    assert!(problems.concat().contains("no longer keeps"), "TOO OLD: {problems:?}");
    assert_fenced(&scene).await;
}

#[tokio::test]
async fn a_takeover_uploads_all_again_if_a_sweep_may_delete_records_that_the_disk_has() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..6).await;
    scene.flush().await;
    outdate(&scene).await;
    scene.reach(Goal::TakeOver).await;
    let_an_hour_pass().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(0..6));
}

#[tokio::test]
async fn the_root_saves_the_manifest_of_a_takeover() {
    let scene = Scene::evicted().await;
    scene.copy(evicting()).back_up().await;
    let mut writer = scene.writer();
    writer.run(Some(Goal::TakeOver)).await.unwrap();
    let id = scene.manifest().await.id;
    scene.fill("a", 6..7).await;
    writer.run(None).await.unwrap();
    let root = scene.client().root().await.unwrap().unwrap().root;
    assert!(root.saved.iter().any(|saved| saved.id == id), "UNSAVED");
}

#[tokio::test]
async fn cold_reads_follow_a_takeover_of_a_root_with_a_lower_cycle() {
    let scene = Scene::new(evicting()).await;
    scene.back_up().await;
    let mut first_root = Vec::new();
    scene.memory.edit("root", |root| {
        first_root.clone_from(&root);
        Some(root)
    });
    for value in 0..4 {
        scene.fill("a", value..value + 1).await;
        scene.truncate("a", value + 1).await;
        scene.back_up().await;
    }
    scene.memory.edit("root", |_| Some(first_root));
    assert_fenced(&scene).await;
    scene.reach(Goal::TakeOver).await;
    scene.fill("a", 4..7).await;
    scene.flush().await;
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((4, 7), vec![4, 5, 6]));
}
