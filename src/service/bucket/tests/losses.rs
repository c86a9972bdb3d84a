//! Single packs that the bucket loses, withholds or doesn't accept.

use super::scene::{FAIL, Scene, backing_up, evicting, large, numbers};
use crate::bucket::memory::MemoryBucket;
use crate::service::bucket::served::Goal;

/// The ways in which a bucket fails to deliver an object.
const LOSSES: [fn(&MemoryBucket, &str); 5] = [
    |memory, name| memory.edit(name, |_| None),
    |memory, name| memory.edit(name, |_| Some(Vec::new())),
    |memory, name| memory.edit(name, |bytes| Some(bytes[1..].to_vec())),
    |memory, name| memory.edit(name, |bytes| Some([bytes, vec![0]].concat())),
    |memory, name| {
        let withheld = name.to_owned();
        memory.set_faults(move |_, name| (name == withheld).then_some(FAIL));
    },
];

#[tokio::test]
async fn a_pack_that_is_lost_after_the_listing_is_uploaded_again_before_its_eviction() {
    for (number, lose) in LOSSES.iter().enumerate() {
        let scene = Scene::new(evicting()).await;
        // The open transaction puts off the eviction.
        let client = scene.init("t").await;
        client.send("a", 0, &large(0)).await;
        client.send("b", 0, &large(0)).await;
        scene.fill("a", 1..9).await;
        let mut writer = scene.writer();
        writer.run(Some(Goal::Flush)).await.unwrap();
        let lost = &scene.packs("a")[number % 3];
        lose(&scene.memory, lost);
        client.commit().await.unwrap();
        writer.run(None).await.unwrap();
        assert_eq!((scene.starts("a").await, scene.starts("b").await), ((0, 0), (0, 1)), "EVICTED");
        assert!(scene.status().await.problems.concat().contains(lost));

        writer.run(None).await.unwrap();
        assert_eq!(scene.status().await.problems, [""; 0]);
        assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 9), numbers(0..9)));
        assert_eq!(scene.restore().await.read("a").await, numbers(0..9));
    }
}

#[tokio::test]
async fn one_flush_uploads_all_lost_packs_again_also_without_eviction() {
    let scene = Scene::new(backing_up()).await;
    scene.fill("a", 0..9).await;
    scene.flush().await;
    scene.truncate("a", 1).await;
    scene.packs("a").iter().for_each(|name| scene.memory.edit(name, |_| None));
    scene.flush().await;
    assert_eq!(scene.restore().await.read("a").await, numbers(1..9));
}

#[tokio::test]
async fn the_rest_of_a_lost_pack_stays_on_the_disk_until_its_evicted_records_are_given_up() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..1).await;
    let client = scene.init("t").await;
    client.send("a", 0, &large(1)).await;
    let mut writer = scene.writer();
    writer.run(Some(Goal::Flush)).await.unwrap();
    scene.memory.edit(&scene.packs("a")[0], |_| None);
    client.commit().await.unwrap();
    for goal in [Goal::Backup, Goal::Backup, Goal::Flush] {
        writer.run(Some(goal)).await.unwrap();
        assert_eq!(scene.starts("a").await, (0, 1), "EVICTED");
        assert!(scene.status().await.problems[0].contains("has lost objects"));
    }
    scene.truncate("a", 1).await;
    writer.run(None).await.unwrap();
    assert_eq!(scene.status().await.problems, [""; 0]);
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((1, 2), vec![1]));
}

#[tokio::test]
async fn a_pack_that_cannot_be_read_is_not_merged_and_stops_no_log() {
    for lose in LOSSES {
        let scene = Scene::new(evicting()).await;
        scene.fill("a", 0..1).await;
        scene.flush().await;
        lose(&scene.memory, &scene.packs("a")[0]);
        scene.fill("a", 1..2).await;
        scene.fill("b", 0..1).await;
        scene.attempt(Goal::Flush).await;
        let has_new_pack = scene.packs("a").iter().any(|name| name.contains("/1-"));
        assert_eq!((has_new_pack, scene.starts("b").await), (true, (0, 1)), "STOPPED");
    }
}

#[tokio::test]
async fn a_pack_that_a_merge_finds_damaged_is_uploaded_again_before_its_eviction() {
    for quarter in 0..=4 {
        let scene = Scene::new(backing_up()).await;
        scene.fill("a", 0..1).await;
        scene.flush().await;
        scene.memory.edit(&scene.packs("a")[0], |mut bytes| {
            let position = (bytes.len() - 1) * quarter / 4;
            bytes[position] ^= 1;
            Some(bytes)
        });
        let scene = scene.restart(evicting());
        scene.fill("a", 1..2).await;
        scene.flush().await;
        assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 2), vec![0, 1]));
    }
}

#[tokio::test]
async fn a_log_whose_packs_are_rejected_stops_no_other() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..2).await;
    scene.fill("b", 0..2).await;
    let folder = scene.folder_of("a");
    scene.memory.set_faults(move |_, name| name.starts_with(&folder).then_some(FAIL));
    assert!(scene.attempt(Goal::Flush).await.problems[0].contains("a isn't backed up"), "STOPPED");
    assert_eq!((scene.starts("a").await, scene.starts("b").await), ((0, 0), (0, 2)));
    assert_eq!(scene.restore().await.read("b").await, [0, 1]);
    scene.memory.set_faults(|_, _| None);
    scene.flush().await;
    assert_eq!(scene.restore().await.read("a").await, [0, 1]);
}
