//! Restores from a bucket: whole, of one log, of an earlier time, as a takeover, and interrupted.

use std::path::Path;
use std::sync::Arc;

use super::fencing::assert_fenced;
use super::memory_disk::End;
use super::producers::name;
use super::random::Random;
use super::scene::{DEFAULT, FAIL, Scene, backing_up, large, new_disk, numbers, run_restore};
use super::{DIR, config};
use crate::bucket::{Restore, Scope};
use crate::log::backup::is_incomplete;
use crate::log::fs::{FileSystem, OsFileSystem};
use crate::log::{LogSet, LogSettings, Offset};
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
    let only = || Scope::Only(name("a"));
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

#[tokio::test]
async fn an_interrupted_restore_continues_with_its_own_manifest() {
    let scene = Scene::evicted().await;
    scene.fill("a", 6..7).await;
    scene.back_up().await;
    let parent = tempfile::tempdir().unwrap();
    let dir = &parent.path().join("restored");
    let restore = async |scope| {
        let restore = Restore::prepare(scene.client(), scope, None, dir).await?;
        restore.run((Arc::new(OsFileSystem), dir), false, &|_| {}).await
    };
    scene.memory.set_faults(|_, name| name.starts_with("increments").then_some(FAIL));
    assert_eq!(restore(Scope::All).await.unwrap_err().code(), "bucket_unavailable");
    assert!(is_incomplete(dir));
    scene.memory.set_faults(|_, _| None);
    scene.fill("a", 7..9).await;
    scene.flush().await;
    assert_eq!(restore(Scope::TakeOver).await.unwrap_err().code(), "bucket_rejected");
    restore(Scope::All).await.unwrap();
    assert!(!is_incomplete(dir));
    let log = LogSet::open(dir, config()).unwrap().get(&name("a")).unwrap();
    assert_eq!(log.lowest_offset()..log.next_offset(), Offset(0)..Offset(7));
    scene.back_up().await;
}

#[tokio::test]
async fn a_restore_is_whole_or_can_be_continued_after_a_power_cut_at_any_call() {
    let scene = Scene::evicted().await;
    let client = scene.init("t").await;
    client.send("a", 0, "6").await;
    client.abort().await.unwrap();
    client.send("a", 1, "7").await;
    scene.append("a", "8").await;
    scene.back_up().await;
    let restore = scene.prepare(Scope::All, None).await.unwrap();
    for n_calls in 0.. {
        let disk = new_disk();
        disk.end_after(n_calls);
        let is_done = run_restore(&restore, &disk).await.is_ok();
        let disk = disk.after(End::PowerCut, &mut Random::new(n_calls)).with_file_ids();
        let has = |file: &str| disk.is_dir(&Path::new(DIR).join(file)).is_ok();
        if has("incomplete") || !has("0.store") {
            run_restore(&restore, &disk).await.unwrap_or_else(|it| panic!("call {n_calls}: {it}"));
        }
        let values = scene.on(disk, backing_up()).read("a").await;
        assert_eq!(values, [0, 1, 2, 3, 4, 5, 8], "call {n_calls}");
        if is_done {
            break;
        }
    }
}
