//! Compacted logs: they are uploaded anew after a pass, and never evicted.

use std::ops::Range;
use std::time::Duration;

use super::lost_segments::lose_two_records;
use super::producers::{Server, batch, name};
use super::scene::{FAIL, Scene, backing_up, evicting, large, numbers, stepping};
use crate::bucket::Scope;
use crate::bucket::memory::MemoryBucket;
use crate::log::{Header, LogSettings, PackOptions, SettingsChange};
use crate::service::bucket::served::Goal;
use crate::service::{BucketSettings, LocalLogSetConfig, Packing};

fn compacted() -> LogSettings {
    LogSettings { compact: true, ..LogSettings::default() }
}

/// A server whose log `a` is compacted, but only by [`compact`].
async fn scene_with(settings: BucketSettings) -> Scene {
    let scene = Scene::new(settings).await;
    scene.configure("a", compacted()).await;
    scene
}

/// Runs a pass. A delete marker is purged after a few of them.
async fn compact(scene: &Scene) {
    let entry = scene.catalog().get(&name("a")).unwrap().clone();
    let retain_deletes = Some(Duration::ZERO);
    let options =
        PackOptions { compact: true, merge_bytes: 0, retain_deletes, ..PackOptions::default() };
    let pass = scene.logs.with_table(move |table| {
        table
            .log(&entry)?
            .with_files(&mut |log| log.seal().and_then(|()| log.pack(&options)).map(drop))
    });
    pass.await.unwrap();
}

/// Appends values, each with its remainder by 8 as its key.
async fn put(scene: &Scene, values: Range<u64>) {
    for value in values {
        let mut batch = batch(&large(value));
        batch.records[0].key = Some((value % 8).to_string().into());
        scene.log("a").await.submit(batch).await.unwrap().await.unwrap();
    }
}

#[tokio::test]
async fn a_log_is_uploaded_anew_after_each_compaction() {
    let scene = scene_with(backing_up()).await;
    // The retention thread changes the catalog once for a compacted log, and a cycle would upload that change.
    scene.set.run_retention().await;
    let mut writer = scene.writer();
    for start in [0, 5] {
        scene.fill("a", start..start + 5).await;
        writer.run(None).await.unwrap();
        compact(&scene).await;
        writer.run(None).await.unwrap();
        assert_eq!(scene.restore().await.read("a").await, [start + 4], "OUTDATED");
    }
    let requests = scene.watch_requests();
    writer.run(None).await.unwrap();
    assert_eq!(*requests.lock(), [""; 0]);
}

#[tokio::test]
async fn no_new_copy_replaces_one_that_has_lost_records() {
    let scene = scene_with(backing_up()).await;
    put(&scene, 0..4).await;
    scene.flush().await;
    let scene = lose_two_records(&scene, backing_up()).await;
    compact(&scene).await;
    put(&scene, 4..6).await;
    scene.flush().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(0..6));

    put(&scene, 6..8).await;
    compact(&scene).await;
    let problems = scene.attempt(Goal::Flush).await.problems.concat();
    assert!(problems.contains("isn't backed up: it has lost offsets 0 to 1"), "{problems}");
    assert_eq!(scene.stored("a").await.start.0, 0);
}

#[tokio::test]
async fn the_old_copy_stays_until_the_new_one_is_whole() {
    let scene = scene_with(stepping()).await;
    put(&scene, 0..10).await;
    scene.back_up().await;
    put(&scene, 10..12).await;
    compact(&scene).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains() && scene.served.is_compaction_paused());
    assert_eq!(scene.restore().await.read("a").await, numbers(0..10));
    while writer.run(None).await.unwrap().remains() {}
    assert!(!scene.served.is_compaction_paused());
    assert_eq!(scene.restore().await.read("a").await, numbers(4..12));
}

#[tokio::test]
async fn a_new_copy_counts_only_with_the_successors_of_the_removed_records() {
    let scene = scene_with(stepping()).await;
    scene.fill("a", 0..1).await;
    scene.back_up().await;
    scene.fill("a", 1..7).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains());
    scene.fill("a", 7..8).await;
    compact(&scene).await;
    let mut has_more = true;
    while has_more {
        has_more = writer.run(None).await.unwrap().remains();
        assert!(!scene.restore().await.read("a").await.is_empty(), "LOST the only key");
    }
    assert_eq!(scene.restore().await.read("a").await, [7]);
}

#[tokio::test]
async fn a_new_copy_begins_again_if_a_delete_marker_is_purged_before_it_is_uploaded() {
    let scene = scene_with(stepping()).await;
    put(&scene, 0..10).await;
    compact(&scene).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains());
    let mut marker = batch("");
    marker.records[0].key = Some("2".into());
    marker.records[0].headers.push(Header { name: "proglog-null-value".into(), value: Vec::new() });
    scene.log("a").await.submit(marker).await.unwrap().await.unwrap();
    put(&scene, 11..12).await;
    for _ in 0..4 {
        compact(&scene).await;
    }
    assert_eq!(scene.read("a").await, [4, 5, 6, 7, 8, 9, 11]);
    while writer.run(None).await.unwrap().remains() {}
    assert_eq!(scene.restore().await.read("a").await, scene.read("a").await);
}

#[tokio::test]
async fn an_absent_bucket_does_not_stop_compaction() {
    let packing = Packing { delay: Duration::ZERO, ..Packing::default() };
    let server = Server::with(LocalLogSetConfig { packing, ..Default::default() }).await;
    let scene = Scene::of(server, &MemoryBucket::default(), stepping());
    scene.fill("a", 0..9).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains() && scene.served.is_compaction_paused());
    scene.memory.set_faults(|_, _| Some(FAIL));
    writer.run(None).await.unwrap_err();
    assert!(!scene.served.is_compaction_paused(), "PAUSED");
    scene.configure("a", compacted()).await;
    scene.set.run_packer().await;
    assert!(scene.read("a").await.len() < 9, "the log is compacted");
}

#[tokio::test]
async fn a_log_that_was_ever_compacted_is_never_evicted() {
    let scene = scene_with(evicting()).await;
    scene.fill("a", 0..4).await;
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (0, 0), "EVICTED");
    scene.configure("a", LogSettings::default()).await;
    assert!(!scene.catalog().get(&name("a")).unwrap().settings.compact);
    let scene = scene.restart(evicting());
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (0, 0), "EVICTED");
}

#[tokio::test]
async fn a_log_with_evicted_records_cannot_be_compacted() {
    let scene = Scene::evicted().await;
    let rejected = scene.logs.configure(&name("a"), None, SettingsChange::to(compacted())).await;
    assert_eq!(rejected.unwrap_err().code(), "bad_log_settings");
    scene.truncate("a", 6).await;
    scene.configure("a", compacted()).await;
}

#[tokio::test]
async fn a_takeover_downloads_a_compacted_log_and_continues_its_backup() {
    let old = scene_with(evicting()).await;
    put(&old, 0..10).await;
    compact(&old).await;
    old.flush().await;
    let new = old.restore_with(Scope::TakeOver, None).await;
    assert_eq!((new.starts("a").await, new.read("a").await), ((0, 0), numbers(2..10)));
    put(&new, 10..12).await;
    new.back_up().await;
    assert_eq!(new.restore().await.read("a").await, numbers(2..12));
    compact(&new).await;
    new.back_up().await;
    assert_eq!(new.restore().await.read("a").await, numbers(4..12));
}

#[tokio::test]
async fn a_compacted_log_is_uploaded_anew_if_one_of_its_packs_is_lost() {
    let scene = scene_with(backing_up()).await;
    put(&scene, 0..10).await;
    compact(&scene).await;
    scene.flush().await;
    scene.memory.edit(&scene.packs("a")[0], |_| None);
    scene.flush().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(2..10));
}

/// Without stored baselines, a later size limit of a packed log would take its evicted records for old packs.
#[tokio::test]
async fn a_server_with_a_bucket_stores_its_baselines_before_any_log_is_packed() {
    let scene = Scene::evicted().await;
    scene.set.run_retention().await;
    let catalog = scene.catalog();
    let id = catalog.get(&name("a")).unwrap().id;
    assert!(catalog.baselines.as_ref().unwrap().get(id).is_none());
}
