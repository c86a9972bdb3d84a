//! A log that has lost its oldest segments, of which the bucket has the only copy.

use std::path::Path;

use super::DIR;
use super::producers::name;
use super::scene::{Scene, backing_up, evicting, large, numbers};
use crate::log::fs::FileSystem;
use crate::service::BucketSettings;
use crate::service::bucket::served::Goal;

/// Stops the server, removes the segments with the records 0 and 1 of the log `a`, and starts the next server.
pub(super) async fn lose_two_records(scene: &Scene, settings: BucketSettings) -> Scene {
    let id = scene.catalog().get(&name("a")).unwrap().id;
    scene.set.close().await.unwrap();
    for file in ["0.store", "0.index", "1.store", "1.index"] {
        scene.disk.remove_file(&Path::new(DIR).join(format!("logs/a@{id}/{file}"))).unwrap();
    }
    scene.restart(settings)
}

#[tokio::test]
async fn the_bucket_keeps_lost_records_and_their_aborts_until_the_log_is_truncated() {
    // The lost records are in an increment, or in a pack.
    for goal in [Goal::Backup, Goal::Flush] {
        let scene = Scene::new(backing_up()).await;
        let client = scene.init("t").await;
        client.send("a", 0, &large(0)).await;
        client.abort().await.unwrap();
        // The stop saves the abort with the log's end, so a start behind that end could drop it.
        scene.set.close().await.unwrap();
        let scene = scene.restart(backing_up());
        scene.fill("a", 1..3).await;
        scene.reach(goal).await;

        let scene = lose_two_records(&scene, backing_up()).await;
        let client = scene.init("u").await;
        client.send("a", 0, &large(3)).await;
        client.commit().await.unwrap();
        scene.fill("a", 4..9).await;
        let problems = scene.attempt(Goal::Flush).await.problems.concat();
        assert_eq!(problems.contains("can't be packed"), goal == Goal::Backup, "{problems}");
        assert_eq!(scene.restore().await.read("a").await, numbers(1..9), "{goal:?}");

        scene.truncate("a", 2).await;
        scene.flush().await;
        assert_eq!(scene.restore().await.read("a").await, numbers(2..9), "{goal:?}");
    }
}

#[tokio::test]
async fn a_bucket_without_any_lost_record_gets_the_others_and_evicts_them() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..4).await;
    let scene = lose_two_records(&scene, evicting()).await;
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (2, 4));
    assert_eq!(scene.restore().await.read("a").await, numbers(2..4));
}

#[tokio::test]
async fn a_bucket_with_some_of_the_lost_records_keeps_them_and_says_why_it_gets_no_more() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..1).await;
    scene.flush().await;
    scene.fill("a", 1..4).await;
    let scene = lose_two_records(&scene, backing_up()).await;
    let problems = scene.attempt(Goal::Flush).await.problems.concat();
    assert!(problems.contains("lost offsets 0 to 1"), "{problems}");
    assert_eq!(scene.stored("a").await.start.0, 0);

    scene.truncate("a", 2).await;
    scene.flush().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(2..4));
}

#[tokio::test]
async fn a_first_eviction_does_not_make_lost_records_look_removed() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..6).await;
    scene.flush().await;
    let scene = lose_two_records(&scene, evicting()).await;
    for _ in 0..2 {
        let problems = scene.attempt(Goal::Flush).await.problems.concat();
        assert!(problems.contains("can't evict: it has lost offsets 0 to 1"), "{problems}");
    }
    assert_eq!(scene.restore().await.read("a").await, numbers(0..6));

    scene.truncate("a", 2).await;
    scene.flush().await;
    assert_eq!(scene.starts("a").await, (2, 6));
}
