//! When records leave the disk, and when they must not.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use super::disk_call::Call;
use super::memory_disk::End;
use super::producers::{fill_disk, has, until};
use super::scene::{DEFAULT, FAIL, HOUR, HOUR_US, Scene, backing_up, evicting, large, numbers};
use crate::bucket::Scope;
use crate::log::Offset;
use crate::service::bucket::served::Goal;
use crate::service::bucket::writer::BucketWriter;
use crate::service::{BucketSettings, DiskUse, DiskWatch, Watermarks};
use crate::text::time::now_us;

fn after_an_hour() -> BucketSettings {
    BucketSettings { local_age: Some(HOUR), ..backing_up() }
}

/// Lets the server's disk seem this full, in percent, until the returned value is changed.
fn watch_disk(scene: &Scene, percent: u64) -> Arc<AtomicU64> {
    let percent = Arc::new(AtomicU64::new(percent));
    let current = Arc::clone(&percent);
    let gauge = Box::new(move || {
        let used_bytes = current.load(SeqCst) << 30;
        Ok(DiskUse { used_bytes, available_bytes: (100 << 30) - used_bytes, size_bytes: 100 << 30 })
    });
    let watermarks = Some(Watermarks::new(95, 90).unwrap());
    scene.set.watch_disk(DiskWatch { gauge, watermarks, pause: Duration::from_millis(5) }).unwrap();
    percent
}

/// A server with packs of the real size, which evicts only because of its disk.
async fn with_large_packs() -> Scene {
    Scene::new(BucketSettings { pack_bytes: 64 << 20, ..after_an_hour() }).await
}

/// Appends enough for an early cycle.
async fn append_burst(scene: &Scene, log: &str) {
    for _ in 0..5 {
        scene.append(log, &" ".repeat(1_000_000)).await;
    }
}

/// Runs the early cycles that are due.
async fn run_urgent(writer: &mut BucketWriter<'_>) {
    for _ in 0..10 {
        if !writer.is_urgent().await {
            return;
        }
        writer.run(None).await.unwrap();
    }
    panic!("ENDLESS: the early cycles go on");
}

#[tokio::test]
async fn only_records_older_than_the_local_age_are_evicted() {
    for (settings, first_local) in [(backing_up(), 0), (after_an_hour(), 2)] {
        let scene = Scene::new(settings).await;
        scene.fill_at("a", 0..2, now_us() - 2 * HOUR_US).await;
        scene.fill("a", 2..4).await;
        scene.flush().await;
        assert_eq!(scene.starts("a").await, (0, first_local));
    }
}

#[tokio::test]
async fn records_that_only_an_increment_has_are_not_evicted() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..5).await;
    scene.back_up().await;
    assert_eq!(scene.starts("a").await, (0, 3), "EVICTED");
}

#[tokio::test]
async fn nothing_is_evicted_before_the_root_is_replaced() {
    let scene = Scene::evicted().await;
    // A writer evicts nothing anyway until it has listed the bucket.
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    scene.fill("a", 6..9).await;
    scene.memory.set_faults(|method, name| ((method, name) == ("PUT", "root")).then_some(FAIL));
    writer.run(Some(Goal::Flush)).await.unwrap_err();
    assert_eq!(scene.starts("a").await, (0, 6), "EVICTED");
}

#[tokio::test]
async fn nothing_is_evicted_before_the_catalog_has_confirmed_the_manifest() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..9).await;
    let is_committed = Arc::new(AtomicBool::new(false));
    let noted = Arc::clone(&is_committed);
    scene.memory.set_faults(move |method, name| {
        noted.fetch_or((method, name) == ("PUT", "root"), SeqCst);
        None
    });
    scene.disk.intercept(move |call, path| {
        if call == Call::Write && has(path, "catalog") && is_committed.swap(false, SeqCst) {
            return Err(io::Error::other("a bad sector"));
        }
        Ok(())
    });
    let problems = scene.attempt(Goal::Flush).await.problems;
    assert_eq!(scene.starts("a").await, (0, 6), "EVICTED");
    assert!(problems[0].contains("a bad sector"));
}

#[tokio::test]
async fn no_record_is_lost_at_a_power_cut_at_any_call_of_a_cycle() {
    for n_calls in 0.. {
        let scene = Scene::new(evicting()).await;
        scene.fill("a", 0..4).await;
        scene.set_cursor("a", 4, false).await;
        scene.back_up().await;
        scene.disk.end_after(n_calls);
        let _ = scene.writer().run(Some(Goal::Flush)).await;
        let is_done = !scene.disk.has_ended();
        let next = Scene::of(scene.after(End::PowerCut, n_calls), &scene.memory, evicting());
        assert_eq!(next.read("a").await, numbers(0..4), "call {n_calls}");
        next.flush().await;
        assert_eq!((next.starts("a").await, next.read("a").await), ((0, 4), numbers(0..4)));
        if is_done {
            break;
        }
    }
}

#[tokio::test]
async fn an_open_transaction_stops_eviction_until_it_ends() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..1).await;
    let client = scene.init("t").await;
    client.send("a", 0, &large(1)).await;
    scene.fill("a", 2..3).await;
    let mut writer = scene.writer();
    writer.run(Some(Goal::Flush)).await.unwrap();
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 1), vec![0]));
    client.commit().await.unwrap();
    writer.run(None).await.unwrap();
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 3), numbers(0..3)));
}

#[tokio::test]
async fn a_hold_does_not_stop_eviction() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..3).await;
    scene.set_cursor("a", 0, true).await;
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (0, 3), "HELD");
}

#[tokio::test]
async fn a_log_is_not_evicted_if_the_bucket_has_lost_one_of_its_packs() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..3).await;
    scene.flush().await;
    scene.memory.edit(&scene.manifest().await.objects().next().unwrap().0.to_string(), |_| None);
    let scene = scene.restart(evicting());
    scene.fill("b", 0..4).await;
    assert!(scene.attempt(Goal::Backup).await.problems[0].contains("has lost objects"));
    assert_eq!((scene.starts("a").await, scene.starts("b").await), ((0, 0), (0, 3)));
}

#[tokio::test]
async fn a_disk_that_fills_up_loses_its_oldest_records_whatever_their_age() {
    let scene = Scene::new(after_an_hour()).await;
    scene.fill("a", 0..2).await;
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    assert_eq!(scene.starts("a").await, (0, 0));
    watch_disk(&scene, 85);
    scene.fill("a", 2..3).await;
    writer.run(None).await.unwrap();
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 2), numbers(0..3)));
}

#[tokio::test]
async fn small_logs_get_early_packs_only_while_appends_are_rejected() {
    let scene = with_large_packs().await;
    let percent = watch_disk(&scene, 93);
    let mut writer = scene.writer();
    scene.fill("a", 0..1).await;
    scene.append("b", "0").await;
    writer.run(None).await.unwrap();
    assert!(!writer.is_urgent().await);
    assert!(scene.stored("a").await.packs.is_empty(), "each cycle pays for a tiny pack");

    percent.store(96, SeqCst);
    until("appends are rejected", async || scene.logs.backend.rejects_appends()).await;
    run_urgent(&mut writer).await;
    assert_eq!((scene.starts("a").await, scene.starts("b").await), ((0, 1), (0, 1)));
}

#[tokio::test]
async fn a_burst_after_a_quiet_time_gets_an_early_cycle() {
    let scene = with_large_packs().await;
    watch_disk(&scene, 93);
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    append_burst(&scene, "a").await;
    run_urgent(&mut writer).await;
    assert_ne!(scene.starts("a").await, (0, 0));
}

#[tokio::test]
async fn records_that_have_to_stay_on_the_disk_cause_no_further_early_cycles() {
    let scene = with_large_packs().await;
    watch_disk(&scene, 93);
    let client = scene.init("open").await;
    client.join(&["a"]).await.unwrap();
    client.send("a", 0, "0").await;
    append_burst(&scene, "a").await;
    let mut writer = scene.writer();
    writer.run(None).await.unwrap();
    scene.append("b", &" ".repeat(500_000)).await;
    assert!(!writer.is_urgent().await);
    append_burst(&scene, "b").await;
    run_urgent(&mut writer).await;
    assert_eq!(scene.starts("a").await, (0, 0));
    assert_ne!(scene.starts("b").await, (0, 0));
}

#[tokio::test]
async fn eviction_frees_a_disk_without_a_free_byte() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..10).await;
    fill_disk(&scene);
    scene.back_up().await;
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 9), numbers(0..10)));
}

#[tokio::test]
async fn time_does_not_go_back_in_a_log_whose_records_are_all_evicted() {
    let scene = Scene::evicted().await;
    scene.fill(DEFAULT, 0..6).await;
    scene.flush().await;
    for next in [scene.restart(evicting()), scene.restore_with(Scope::TakeOver, None).await] {
        for name in ["a", DEFAULT] {
            assert_eq!(next.starts(name).await, (0, 6));
            let log = next.log(name).await;
            let newest_us = log.read(Offset(5)).await.unwrap().timestamp_us;
            next.fill_at(name, 6..7, now_us() - HOUR_US).await;
            assert!(log.read(Offset(6)).await.unwrap().timestamp_us >= newest_us, "TIME GOES BACK");
        }
    }
}

#[tokio::test]
async fn a_lost_pack_stops_eviction_even_if_the_sweep_fails() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..6).await;
    scene.flush().await;
    let names = scene.memory.names();
    scene.memory.edit(names.iter().find(|name| name.starts_with("logs/")).unwrap(), |_| None);
    let scene = scene.restart(evicting());
    for failing in ["LIST", "DELETE"] {
        scene.memory.set_faults(move |method, _| (method == failing).then_some(FAIL));
        assert!(!scene.attempt(Goal::Backup).await.problems.is_empty());
        assert_eq!(scene.starts("a").await, (0, 0), "EVICTED after a failed {failing}");
    }
}

#[tokio::test]
async fn a_log_that_cannot_evict_stops_no_other() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..3).await;
    scene.fill("b", 0..3).await;
    scene.disk.intercept(|call, path| {
        if call == Call::Remove && has(path, "logs/a@") {
            return Err(io::Error::other("a bad sector"));
        }
        Ok(())
    });
    assert!(scene.attempt(Goal::Flush).await.problems.concat().contains("a can't evict"));
    assert_eq!((scene.starts("b").await, scene.read("a").await), ((0, 3), numbers(0..3)));
}
