//! Retention, truncation and holds in a log with evicted records.

use std::path::Path;
use std::sync::Arc;

use super::DIR;
use super::memory_disk::End;
use super::producers::{fill_disk, name};
use super::random::Random;
use super::scene::{FAIL, HOUR, HOUR_US, Scene, evicting, numbers};
use crate::log::{LogConfig, LogSet, LogSettings, Offset};
use crate::service::BucketSettings;
use crate::text::time::now_us;

/// Sets limits for the log `a`, and returns its log start offset after a pass of retention.
async fn start_after(scene: &Scene, settings: LogSettings) -> u64 {
    scene.configure("a", settings).await;
    scene.set.run_retention().await;
    scene.log("a").await.info().lowest.0
}

fn retaining(n_bytes: u64) -> LogSettings {
    LogSettings { retain_bytes: Some(n_bytes), ..LogSettings::default() }
}

#[tokio::test]
async fn a_limit_of_age_removes_evicted_records_without_a_request() {
    let scene = Scene::new(evicting()).await;
    scene.fill_at("a", 0..4, now_us() - 2 * HOUR_US).await;
    scene.fill("a", 4..6).await;
    scene.flush().await;
    let requests = scene.watch_requests();
    let by_age = LogSettings { retain_age: Some(HOUR), ..LogSettings::default() };
    assert_eq!(start_after(&scene, by_age).await, 3);
    assert_eq!(*requests.lock(), [""; 0]);
    scene.back_up().await;
    assert_eq!(scene.stored("a").await.packs.len(), 1);
}

#[tokio::test]
async fn a_limit_of_size_counts_records_once_that_are_on_the_disk_and_in_a_pack() {
    let scene = Scene::evicted().await;
    let scene = scene.restart(BucketSettings { local_age: Some(HOUR), ..evicting() });
    scene.fill("a", 6..12).await;
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (0, 6));
    let local_bytes = scene.logs.describe(&name("a"), None).await.unwrap().size_bytes;
    let pack_bytes = scene.stored("a").await.packs[1].info.n_bytes;
    assert_eq!(start_after(&scene, retaining(local_bytes + pack_bytes)).await, 3, "TWICE");
}

#[tokio::test]
async fn the_floor_of_a_limit_of_size_keeps_an_evicted_pack() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    scene.flush().await;
    let pack_bytes = scene.stored("a").await.packs[2].info.n_bytes;
    assert_eq!(start_after(&scene, retaining(pack_bytes * 3 / 2)).await, 3);
}

#[tokio::test]
async fn a_log_with_a_limit_of_size_is_evicted_in_small_packs() {
    let scene = Scene::new(BucketSettings { pack_bytes: 64 << 20, ..evicting() }).await;
    scene.configure("a", retaining(16 << 20)).await;
    for _ in 0..24 {
        scene.append("a", &"7".repeat(100_000)).await;
    }
    scene.flush().await;
    assert_eq!(scene.stored("a").await.packs.len(), 3);
}

#[tokio::test]
async fn a_limit_of_size_spares_the_newest_pack() {
    assert_eq!(start_after(&Scene::evicted().await, retaining(1)).await, 3, "EMPTIED");
}

#[tokio::test]
async fn an_evicted_gap_is_not_counted_and_stays_with_the_record_after_it() {
    let scene = Scene::evicted().await;
    let disk = scene.disk.after(End::Killed, &mut Random::new(0)).with_file_ids();
    {
        let config = LogConfig::default;
        let logs = LogSet::open_on(Arc::new(disk.clone()), Path::new(DIR), config()).unwrap();
        let catalog = logs.list().unwrap();
        let log = logs.open_entry(catalog.get(&name("a")).unwrap(), config()).unwrap();
        log.skip_to(Offset(1000)).unwrap();
    }
    let scene = scene.on(disk, evicting());
    scene.fill("a", 6..9).await;
    scene.flush().await;

    assert_eq!(scene.starts("a").await, (0, 1003));
    assert_eq!(scene.logs.describe(&name("a"), None).await.unwrap().n_records(), 9);
    assert_eq!(start_after(&scene, retaining(1)).await, 6);
}

#[tokio::test]
async fn a_hold_keeps_evicted_records_from_retention_and_truncation() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    scene.set_cursor("a", 2, true).await;
    assert_eq!(start_after(&scene, retaining(1)).await, 2);
    assert_eq!(scene.truncate("a", 9).await, 2);
    assert_eq!(scene.read("a").await, numbers(2..9));
}

#[tokio::test]
async fn a_truncation_raises_the_start_durably_and_needs_no_bucket() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    scene.memory.set_faults(|_, _| Some(FAIL));
    assert_eq!((scene.truncate("a", 2).await, scene.truncate("a", 1).await), (2, 2));
    scene.memory.set_faults(|_, _| None);
    let scene = Scene::of(scene.after(End::PowerCut, 0), &scene.memory, evicting());
    let error = scene.log("a").await.read(Offset(1)).await.unwrap_err();
    assert_eq!(error.removed_before(), Some(Offset(2)), "{error}");
    scene.back_up().await;
    assert_eq!(scene.restore().await.read("a").await, scene.read("a").await);
    assert_eq!(scene.truncate("a", 7).await, 7);
    scene.flush().await;
    assert_eq!(scene.starts("a").await.0, 7);
    assert_eq!(scene.restore().await.read("a").await, scene.read("a").await);
}

#[tokio::test]
async fn all_records_from_the_start_on_are_left_after_a_kill_during_a_truncation() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    for n_calls in 0.. {
        let killed = scene.copy(evicting());
        let log = killed.log("a").await;
        log.read(Offset(8)).await.unwrap();
        killed.disk.end_after(n_calls);
        let is_done = log.truncate_before(Offset(8)).await.is_ok();
        let next = killed.restart(evicting());
        let start = next.starts("a").await.0;
        assert_eq!(next.read("a").await, numbers(start..9));
        if is_done {
            return assert_eq!(start, 8);
        }
    }
}

#[tokio::test]
async fn a_truncation_frees_a_disk_without_a_free_byte() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    fill_disk(&scene);
    assert_eq!(scene.truncate("a", 8).await, 8);
}
