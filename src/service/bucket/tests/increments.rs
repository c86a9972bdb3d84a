//! A quiet log makes a restore depend on, and download, only its own records.

use super::producers::name;
use super::random::Random;
use super::scene::{Scene, backing_up, numbers};
use crate::bucket::Scope;
use crate::log::LogSettings;
use crate::service::BucketSettings;

#[tokio::test]
async fn a_manifest_names_only_increments_with_unpacked_records_also_after_a_restart() {
    for restarts in [false, true] {
        let scene = Scene::new(backing_up()).await;
        let mut writer = scene.writer();
        for value in 0..10 {
            if value == 0 || value == 5 {
                scene.append("a", &value.to_string()).await;
            }
            scene.fill("b", value..value + 1).await;
            if restarts {
                drop(writer);
                writer = scene.writer();
            }
            writer.run(None).await.unwrap();
        }
        let cycles = Vec::from_iter(scene.manifest().await.increments.iter().map(|it| it.id.cycle));
        assert_eq!(cycles, [1, 6, 10]);
        let restored = scene.restore().await;
        assert_eq!(
            (restored.read("a").await, restored.read("b").await),
            (vec![0, 5], numbers(0..10))
        );
    }
}

#[tokio::test]
async fn an_increment_of_many_logs_stays_until_the_last_one_is_done_with_it() {
    let scene = Scene::new(BucketSettings { pack_bytes: 1 << 20, ..backing_up() }).await;
    let mut writer = scene.writer();
    scene.append("a", "0").await;
    writer.run(None).await.unwrap();
    let small = Vec::from_iter((0..70).map(|number| format!("small-{number}")));
    for log in &small {
        scene.logs.create(&name(log), LogSettings::default()).await.unwrap();
        scene.append(log, "0").await;
    }
    scene.fill("b", 0..1).await;
    writer.run(None).await.unwrap();
    for log in &small {
        scene.logs.delete(&name(log), None).await.unwrap();
    }
    writer.run(None).await.unwrap();
    assert_eq!(scene.restore().await.read("b").await, [0]);
    scene.truncate("b", 1).await;
    writer.run(None).await.unwrap();
    assert_eq!(scene.manifest().await.increments.len(), 1);
}

#[tokio::test]
async fn a_takeover_downloads_only_the_needed_parts_of_increments() {
    let scene = Scene::new(BucketSettings { pack_bytes: 64 << 20, ..backing_up() }).await;
    scene.logs.create(&name("c"), LogSettings::default()).await.unwrap();
    let mut random = Random::new(0);
    let noise = String::from_iter((0..50_000).map(|_| format!("{:x}", random.number())));
    for (log, value) in [("a", "1"), ("b", noise.as_str()), ("c", "2")] {
        scene.append(log, value).await;
    }
    scene.back_up().await;
    scene.truncate("b", 1).await;
    scene.back_up().await;
    let before = scene.memory.downloaded_bytes();
    let new = scene.restore_with(Scope::TakeOver, None).await;
    assert!(scene.memory.downloaded_bytes() - before < 30_000);
    assert_eq!((new.read("a").await, new.read("c").await), (vec![1], vec![2]));
}
