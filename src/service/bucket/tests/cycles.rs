//! What a cycle uploads, when it runs, and what a failed one leaves.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use super::memory_disk::End;
use super::producers::{name, until};
use super::scene::{DEFAULT, FAIL, HOUR, HOUR_US, Scene, backing_up, numbers, stepping};
use crate::bucket::memory::Fault;
use crate::log::{LogSettings, Offset};
use crate::service::BucketSettings;
use crate::service::bucket::served::Goal;
use crate::text::time::now_us;

#[tokio::test]
async fn new_records_of_all_logs_share_one_increment_until_they_fill_a_pack() {
    let scene = Scene::new(backing_up()).await;
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    for log in ["a", "b", DEFAULT] {
        scene.fill(log, 0..1).await;
    }
    let requests = scene.watch_requests();
    writer.run(None).await.unwrap();
    let kind = |request: &String| request.split('/').next().unwrap().to_owned();
    let kinds = Vec::from_iter(requests.lock().iter().map(kind));
    assert_eq!(kinds, ["GET root", "PUT increments", "PUT manifests", "PUT root"]);

    scene.fill("a", 1..5).await;
    writer.run(None).await.unwrap();
    let stored = scene.stored("a").await;
    assert_eq!((stored.packed_to(), stored.end), (Offset(3), Offset(5)));
    let restored = scene.restore().await;
    assert_eq!(restored.read("a").await, numbers(0..5));
    assert_eq!((restored.read("b").await, restored.read(DEFAULT).await), (vec![0], vec![0]));

    writer.run(Some(Goal::Flush)).await.unwrap();
    assert_eq!(scene.manifest().await.increments, []);
}

#[tokio::test]
async fn an_idle_server_sends_no_request() {
    let scene = Scene::evicted().await;
    scene.fill("b", 0..1).await;
    let client = scene.init("t").await;
    client.send("b", 0, "1").await;
    client.abort().await.unwrap();
    scene.set.close().await.unwrap();
    let scene = scene.restart(scene.served.settings);
    // Retention would otherwise change the catalog between the two cycles.
    scene.set.run_retention().await;
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    let requests = scene.watch_requests();
    assert!(!writer.run(None).await.unwrap().remains());
    assert_eq!(*requests.lock(), [""; 0]);
}

#[tokio::test]
async fn a_change_without_records_is_backed_up() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..2).await;
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    scene.set_cursor("a", 2, false).await;
    writer.run(None).await.unwrap();
    assert_eq!(scene.restore().await.cursor("a"), Some(2), "LOST");
    scene.truncate("a", 1).await;
    writer.run(None).await.unwrap();
    assert_eq!(scene.restore().await.read("a").await, [1]);
    scene.logs.delete(&name("a"), None).await.unwrap();
    writer.run(None).await.unwrap();
    assert!(scene.restore().await.catalog().get(&name("a")).is_err());
    assert_eq!(scene.manifest().await.increments, []);
}

#[tokio::test]
async fn a_power_cut_leaves_all_records_that_the_bucket_has() {
    let scene = Scene::new(backing_up()).await;
    scene.append("a", "7").await;
    scene.attempt(Goal::Backup).await;
    for seed in 0..8 {
        assert_eq!(scene.after(End::PowerCut, seed).values("a").await, ["7"], "LOST");
    }
    assert_eq!(scene.stored("a").await.end, Offset(1));
}

#[tokio::test]
async fn an_increment_stays_while_a_pack_has_only_some_of_its_records() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..3).await;
    scene.back_up().await;
    let scene = scene.restart(BucketSettings { pack_bytes: 2500, ..backing_up() });
    scene.fill("a", 3..4).await;
    scene.back_up().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(0..4));
    assert_eq!(scene.stored("a").await.packed_to(), Offset(2));
}

#[tokio::test]
async fn a_new_pack_absorbs_small_ones() {
    let scene = Scene::new(backing_up()).await;
    for value in 0..16 {
        scene.append("a", &value.to_string()).await;
        scene.flush().await;
        assert!(scene.stored("a").await.packs.len() <= 4);
    }
    assert_eq!(scene.restore().await.read("a").await, numbers(0..16));
}

#[tokio::test]
async fn a_pack_spans_at_most_a_quarter_of_the_age_limit() {
    let scene = Scene::new(backing_up()).await;
    scene.configure("a", LogSettings { retain_age: Some(2 * HOUR), ..Default::default() }).await;
    for (log, n_packs) in [("a", 2), ("b", 1)] {
        scene.fill_at(log, 0..1, now_us() - HOUR_US).await;
        scene.flush().await;
        scene.fill(log, 1..2).await;
        scene.flush().await;
        assert_eq!(scene.stored(log).await.packs.len(), n_packs);
    }
}

#[tokio::test]
async fn a_failed_cycle_changes_no_committed_object() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..1).await;
    scene.flush().await;
    let before = scene.manifest().await;
    scene.fill("a", 1..2).await;
    scene.fail_at_root(Goal::Flush, FAIL).await;
    assert_eq!(scene.manifest().await, before);
}

#[tokio::test]
async fn the_uploads_of_a_failed_cycle_are_never_used() {
    let scene = Scene::new(backing_up()).await;
    scene.back_up().await;
    scene.fill("a", 0..5).await;
    scene.fail_at_root(Goal::Backup, FAIL).await;
    let old = scene.memory.names();
    scene.back_up().await;
    for (key, _) in scene.manifest().await.objects() {
        assert!(!old.contains(&key.to_string()), "REUSED {key}");
    }
    assert_eq!(scene.restore().await.read("a").await, numbers(0..5));
}

#[tokio::test]
async fn a_writer_recovers_from_the_failure_of_any_request() {
    for fault in [FAIL, Fault::LoseResponse] {
        for failing in 0.. {
            let scene = Scene::evicted().await;
            scene.fill("a", 6..8).await;
            let n_requests = Arc::new(AtomicU64::new(0));
            let counted = Arc::clone(&n_requests);
            scene
                .memory
                .set_faults(move |_, _| (counted.fetch_add(1, SeqCst) == failing).then_some(fault));
            let mut writer = scene.writer();
            let _ = writer.run(Some(Goal::Flush)).await;
            if n_requests.load(SeqCst) <= failing {
                assert!(failing > 5);
                break;
            }
            assert_eq!(scene.read("a").await, numbers(0..8));
            writer.run(Some(Goal::Flush)).await.unwrap();
            assert_eq!(scene.status().await.problems, [""; 0]);
            assert_eq!(scene.stored("a").await.packed_to(), Offset(8));
        }
    }
}

#[tokio::test]
async fn a_store_that_ignores_conditions_gets_no_backup() {
    let scene = Scene::new(backing_up()).await;
    scene.memory.set_faults(|_, _| Some(Fault::IgnoreCondition));
    assert!(scene.attempt(Goal::Backup).await.problems[0].contains("ignores If-"));
    assert!(scene.client().root().await.unwrap().is_none());
}

#[tokio::test]
async fn the_task_runs_cycles_by_itself() {
    let scene =
        Scene::new(BucketSettings { interval: Duration::from_millis(5), ..stepping() }).await;
    let _task = scene.set.logs().start_bucket().unwrap();
    let id = scene.catalog().get(&name("a")).unwrap().id;
    for end in [1, 8] {
        scene.fill("a", scene.offsets("a").await.1..end).await;
        let stored = || Some(scene.served.manifests.loaded()?.logs.get(&id)?.copy.end);
        until("the bucket has the records", async || stored() == Some(Offset(end))).await;
    }
}

#[tokio::test]
async fn a_server_that_stops_uploads_its_last_records() {
    let scene = Scene::new(backing_up()).await;
    let task = scene.set.logs().start_bucket().unwrap();
    until("the first cycle is done", async || scene.served.manifests.loaded().is_some()).await;
    scene.fill("a", 0..2).await;
    task.finish().await;
    assert_eq!(scene.restore().await.read("a").await, [0, 1]);
}
