//! When a writer sweeps. `bucket::tests::sweep` tests what a sweep deletes.

use std::time::Duration;

use super::scene::{FAIL, Scene, backing_up};
use crate::service::BucketSettings;
use crate::service::bucket::served::Goal;

#[tokio::test]
async fn nothing_is_deleted_until_the_new_root_is_committed() {
    let scene = Scene::new(BucketSettings { keep: Duration::ZERO, ..backing_up() }).await;
    scene.fill("a", 0..6).await;
    scene.flush().await;
    let needed = scene.memory.names();
    scene.truncate("a", 6).await;

    scene.fail_at_root(Goal::Flush, FAIL).await;
    let left = scene.memory.names();
    assert!(needed.iter().all(|name| left.contains(name)), "SWEPT too early: {left:?}");

    scene.flush().await;
    let current = format!("manifests/{}", scene.manifest().await.id);
    assert_eq!(scene.memory.names(), [&*current, "root"]);
}
