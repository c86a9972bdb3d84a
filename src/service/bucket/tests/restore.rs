//! Restores from a bucket: whole, of one log, of an earlier time, as a takeover, and interrupted.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use tempfile::TempDir;

use super::memory_disk::End;
use super::producers::name;
use super::random::Random;
use super::scene::{
    DEFAULT, FAIL, Scene, assert_fenced, backing_up, large, new_disk, numbers, run_restore,
};
use super::{DIR, config};
use crate::bucket::{Restore, Scope};
use crate::log::copies::backup::is_incomplete;
use crate::log::fs::{FileSystem, OsFileSystem};
use crate::log::{LogError, LogSet, LogSettings, Offset};
use crate::service::bucket::served::Goal;
use crate::text::time::now_us;

#[tokio::test]
async fn a_restore_has_records_settings_and_cursors_and_writes_nothing_to_the_bucket() {
    let scene = Scene::evicted().await;
    let settings = LogSettings { retain_bytes: Some(1 << 30), ..LogSettings::default() };
    scene.configure("a", settings).await;
    scene.fill("a", 6..8).await;
    scene.set_cursor("a", 4, true).await;
    scene.fill(DEFAULT, 0..5).await;
    scene.truncate(DEFAULT, 2).await;
    scene.back_up().await;
    let requests = scene.watch_requests();
    let restored = scene.restore().await;
    assert!(requests.lock().iter().all(|request| request.starts_with("GET")), "WRITTEN");
    assert_eq!((restored.starts("a").await, restored.read("a").await), ((0, 0), numbers(0..8)));
    assert_eq!(restored.read(DEFAULT).await, numbers(2..5));
    let entry = restored.catalog().get(&name("a")).unwrap().clone();
    assert_eq!((entry.settings, entry.hold()), (settings, Some(Offset(4))));
    for offset in [Offset(0), Offset(7)] {
        let original = scene.log("a").await.read(offset).await.unwrap();
        assert_eq!(restored.log("a").await.read(offset).await.unwrap(), original);
    }
    assert_fenced(&restored).await;
    scene.back_up().await;
}

#[tokio::test]
async fn one_log_is_restored_as_it_was_before_its_deletion() {
    let scene = Scene::evicted().await;
    scene.fill("b", 0..1).await;
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    let before_us = now_us();
    scene.logs.delete(&name("a"), None).await.unwrap();
    scene.flush().await;
    let only = || Scope::Only(name("a").into());
    assert_eq!(scene.prepare(only(), None).await.unwrap_err().code(), "no_such_log");
    assert_eq!(scene.prepare(only(), Some(1)).await.unwrap_err().code(), "bucket_rejected");
    let restored = scene.restore_with(only(), Some(before_us)).await;
    assert_eq!(restored.read("a").await, numbers(0..7));
    assert_eq!(restored.catalog().n_named(), 1);
}

#[tokio::test]
async fn a_takeover_fences_the_old_writer_and_downloads_no_pack() {
    let old = Scene::evicted().await;
    old.fill("a", 6..8).await;
    old.fill(DEFAULT, 0..5).await;
    old.back_up().await;
    let requests = old.watch_requests();
    let new = old.restore_with(Scope::TakeOver, None).await;
    assert!(!requests.lock().iter().any(|request| request.contains("logs/")));
    assert_fenced(&old).await;
    assert_eq!((new.starts("a").await, new.read("a").await), ((0, 6), numbers(0..8)));
    assert_eq!((new.starts(DEFAULT).await, new.read(DEFAULT).await), ((0, 3), numbers(0..5)));
    new.fill("a", 8..9).await;
    new.flush().await;
    assert_eq!(new.restore().await.read("a").await, numbers(0..9));
}

#[tokio::test]
async fn a_takeover_keeps_the_offsets_of_truncated_logs() {
    let old = Scene::evicted().await;
    old.fill("b", 0..2).await;
    old.truncate("a", 4).await;
    old.truncate("b", 2).await;
    old.back_up().await;
    let new = old.restore_with(Scope::TakeOver, None).await;
    assert_eq!((new.starts("a").await, new.read("a").await), ((4, 6), vec![4, 5]));
    assert_eq!((new.starts("b").await, new.offsets("b").await), ((2, 2), (2, 2)));
}

#[tokio::test]
async fn a_takeover_fails_if_the_old_writer_has_committed_since_its_manifest_was_chosen() {
    let scene = Scene::evicted().await;
    let parent = tempfile::tempdir().unwrap();
    let dir = &parent.path().join("restored");
    let prepare = || Restore::prepare(scene.client(), Scope::TakeOver, None, dir);
    let run =
        async |restore: Restore| restore.run(Arc::new(OsFileSystem), dir, false, &|_| {}).await;
    let stale = prepare().await.unwrap();
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    assert_eq!(run(stale).await.expect_err("STALE").code(), "bucket_unavailable");

    // The second attempt is interrupted after it has fenced the old writer, and the third completes it.
    scene.memory.set_faults(|_, name| name.starts_with("increments").then_some(FAIL));
    run(prepare().await.unwrap()).await.unwrap_err();
    assert_fenced(&scene).await;
    run(prepare().await.unwrap()).await.unwrap();
    let log = LogSet::open(dir, config()).unwrap().get(&name("a")).unwrap();
    assert_eq!(log.next_offset(), Offset(7));
}

#[tokio::test]
async fn a_restore_aborts_open_transactions_also_where_their_records_stay_in_the_bucket() {
    let scene = Scene::new(backing_up()).await;
    let client = scene.init("t").await;
    client.send("a", 0, &large(0)).await;
    client.commit().await.unwrap();
    client.send("a", 1, &large(1)).await;
    client.abort().await.unwrap();
    client.send("a", 2, &large(2)).await;
    client.set_cursor("b", 0).await;
    scene.fill("a", 3..4).await;
    scene.flush().await;
    for scope in [Scope::All, Scope::TakeOver] {
        let restored = scene.restore_with(scope, None).await;
        assert_eq!((restored.read("a").await, restored.cursor("b")), (vec![0, 3], None));
        restored.set.close().await.unwrap();
        assert_eq!(restored.restart(backing_up()).read("a").await, [0, 3]);
    }
}

#[tokio::test]
async fn a_restore_fails_if_an_object_is_lost() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    let restore = scene.prepare(Scope::All, None).await.unwrap();
    // The increment comes last, so it has to be lost first.
    for (key, _) in Vec::from_iter(restore.manifest.objects()).into_iter().rev() {
        scene.memory.edit(&key.to_string(), |_| None);
        let error = run_restore(&restore, &new_disk()).await.unwrap_err();
        assert!(error.to_string().contains(&key.to_string()), "{error}");
    }
}

async fn restore_into(scene: &Scene, scope: Scope, dir: &Path) -> Result<(), LogError> {
    let restore = Restore::prepare(scene.client(), scope, None, dir).await?;
    restore.run(Arc::new(OsFileSystem), dir, false, &|_| {}).await
}

/// A server with seven records, and a real directory whose restore has failed before the last one.
async fn interrupted(scope: Scope) -> (Scene, TempDir) {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    let dir = tempfile::tempdir().unwrap();
    scene.memory.set_faults(|_, name| name.starts_with("increments").then_some(FAIL));
    let error = restore_into(&scene, scope, dir.path()).await.unwrap_err();
    assert_eq!((error.code(), is_incomplete(dir.path())), ("bucket_unavailable", true));
    scene.memory.set_faults(|_, _| None);
    (scene, dir)
}

/// The local offsets of the log `a` in a complete directory.
fn local_offsets(dir: &Path) -> Range<u64> {
    assert!(!is_incomplete(dir));
    let log = LogSet::open(dir, config()).unwrap().get(&name("a")).unwrap();
    log.lowest_offset().0..log.next_offset().0
}

#[tokio::test]
async fn an_interrupted_restore_continues_with_its_own_manifest() {
    let (scene, dir) = interrupted(Scope::All).await;
    scene.fill("a", 7..9).await;
    scene.flush().await;
    let error = restore_into(&scene, Scope::TakeOver, dir.path()).await.unwrap_err();
    assert_eq!(error.code(), "bucket_rejected");
    restore_into(&scene, Scope::All, dir.path()).await.unwrap();
    assert_eq!(local_offsets(dir.path()), 0..7);
    scene.back_up().await;
}

#[tokio::test]
async fn an_interrupted_takeover_continues_without_another_commit() {
    let (scene, dir) = interrupted(Scope::TakeOver).await;
    let committed = scene.manifest().await.id;
    restore_into(&scene, Scope::TakeOver, dir.path()).await.unwrap();
    assert_eq!((local_offsets(dir.path()), scene.manifest().await.id), (6..7, committed));
}

#[tokio::test]
async fn an_interrupted_takeover_does_not_fence_a_later_writer() {
    let (scene, dir) = interrupted(Scope::TakeOver).await;
    scene.reach(Goal::TakeOver).await;
    let error = restore_into(&scene, Scope::TakeOver, dir.path()).await.unwrap_err();
    assert_eq!(error.code(), "bucket_rejected");
    scene.back_up().await;
}

#[tokio::test]
async fn a_restore_is_whole_or_marked_as_incomplete_after_a_power_cut_at_any_call() {
    let scene = Scene::evicted().await;
    let client = scene.init("t").await;
    client.send("a", 0, "6").await;
    client.abort().await.unwrap();
    client.send("a", 1, "7").await;
    scene.append("a", "8").await;
    scene.back_up().await;
    let restore = scene.prepare(Scope::All, None).await.unwrap();
    let mut n_rejected = 0;
    for n_calls in 0.. {
        let disk = new_disk();
        disk.end_after(n_calls);
        let is_done = run_restore(&restore, &disk).await.is_ok();
        let disk = disk.after(End::PowerCut, &mut Random::new(n_calls)).with_file_ids();
        let has = |file: &str| disk.is_dir(&Path::new(DIR).join(file)).is_ok();
        if (has("incomplete") || !has("0.store"))
            && let Err(error) = run_restore(&restore, &disk).await
        {
            // The last write of the catalog drops the name of the manifest. If the power fails before the file
            // `incomplete` is removed, the restore has to begin again.
            assert!(
                has("incomplete") && error.to_string().contains("empty it"),
                "call {n_calls}: {error}"
            );
            n_rejected += 1;
            continue;
        }
        let values = scene.on(disk, backing_up()).read("a").await;
        assert_eq!(values, [0, 1, 2, 3, 4, 5, 8], "call {n_calls}");
        if is_done {
            return assert!(n_rejected < 8, "{n_rejected} of {n_calls} can't be continued");
        }
    }
}
