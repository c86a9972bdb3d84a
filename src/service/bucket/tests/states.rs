//! Which states are saved, and that each is that of one moment.

use std::time::Duration;

use super::producers::name;
use super::scene::{FAIL, Scene, backing_up, large, numbers, stepping};
use crate::bucket::Scope;
use crate::log::copies::bucket::ObjectKey;
use crate::log::{LogSettings, Offset};
use crate::service::bucket::served::Goal;
use crate::text::time::now_us;

#[tokio::test]
async fn a_restore_has_nothing_of_an_unfinished_cut_whichever_version_wrote_the_root() {
    for is_old in [false, true] {
        let scene = Scene::new(stepping()).await;
        scene.fill("a", 0..2).await;
        scene.back_up().await;
        let before_us = now_us();
        scene.truncate("a", 2).await;
        scene.fill("b", 0..12).await;
        for _ in 0..2 {
            assert!(scene.writer().run(None).await.unwrap().remains());
        }
        if is_old {
            scene.downgrade_root().await;
        }
        for scope in [Scope::All, Scope::TakeOver] {
            for at_us in [None, Some(before_us)] {
                let new = scene.restore_with(scope.clone(), at_us).await;
                assert_eq!(
                    (new.read("a").await, new.read("b").await),
                    (vec![0, 1], vec![]),
                    "MIXED"
                );
            }
        }
    }
}

#[tokio::test]
async fn the_saved_state_of_a_takeover_has_nothing_of_a_failed_commit() {
    let old = Scene::new(stepping()).await;
    old.back_up().await;
    let before_us = now_us();
    old.fill("b", 0..12).await;
    assert!(old.writer().run(None).await.unwrap().remains());
    let mut failed = old.client().manifest(old.root().await.current.id).await.unwrap();
    failed.id.random = !0;
    old.client().put(ObjectKey::Manifest(failed.id), failed.encode().unwrap()).await.unwrap();
    let new = old.restore_with(Scope::TakeOver, None).await;
    new.back_up().await;
    let restored = new.restore_with(Scope::All, Some(before_us)).await;
    assert_eq!(restored.read("b").await, [0; 0], "MIXED");
}

#[tokio::test]
async fn aborted_records_stay_hidden_in_a_cut_during_which_they_are_truncated() {
    let scene = Scene::new(stepping()).await;
    let client = scene.init("t").await;
    client.send("a", 0, &large(0)).await;
    client.abort().await.unwrap();
    scene.fill("a", 1..9).await;
    let mut writer = scene.writer();
    assert!(writer.run(None).await.unwrap().remains());
    scene.truncate("a", 3).await;
    client.send("a", 1, &large(9)).await;
    client.abort().await.unwrap();
    while writer.run(None).await.unwrap().remains() {}
    assert_eq!(scene.restore().await.read("a").await, numbers(1..9));
}

#[tokio::test]
async fn a_log_whose_records_are_always_removed_before_their_upload_stops_no_other() {
    let scene = Scene::new(stepping()).await;
    scene.fill("b", 0..1).await;
    let mut writer = scene.writer();
    for round in 0..30 {
        scene.fill("a", round * 5..round * 5 + 5).await;
        scene.truncate("a", round * 5).await;
        if !writer.run(None).await.unwrap().remains() {
            break;
        }
    }
    assert!(scene.status().await.problems[0].contains("removed faster"));
    assert_eq!(scene.manifest().await.logs.values().filter(|log| log.is_behind).count(), 1);
    assert_eq!(scene.restore().await.read("b").await, [0]);
    writer.run(Some(Goal::Backup)).await.unwrap();
    assert_eq!(scene.status().await.problems, [""; 0]);
    assert_eq!(scene.restore().await.read("a").await, scene.read("a").await);
}

#[tokio::test]
async fn a_flush_a_deletion_and_a_truncation_save_a_state_but_retention_does_not() {
    for event in ["flush", "deletion", "truncation", "no truncation", "retention"] {
        let scene = Scene::new(stepping()).await;
        let mut writer = scene.writer();
        for value in 0..3 {
            scene.fill("a", value..value + 1).await;
            writer.run(Some(Goal::Backup)).await.unwrap();
        }
        if event == "flush" {
            writer.run(Some(Goal::Flush)).await.unwrap();
        }
        let state = scene.root().await.current;
        // No removal needs the bucket, and a failed cycle forgets none.
        scene.memory.set_faults(|_, _| Some(FAIL));
        let entry = scene.catalog().get(&name("a")).unwrap().clone();
        match event {
            "deletion" => scene.logs.delete(&name("a"), None).await.unwrap(),
            "truncation" => _ = scene.truncate("a", 2).await,
            "no truncation" => _ = scene.truncate("a", 0).await,
            "retention" => {
                let removal =
                    scene.logs.with_table(move |it| it.log(&entry)?.truncate_before(Offset(2)));
                assert_eq!(removal.await.unwrap(), Offset(2));
            }
            _ => {}
        }
        scene.fill("b", 0..9).await;
        writer.run(None).await.unwrap_err();
        scene.memory.set_faults(|_, _| None);
        writer.run(Some(Goal::Backup)).await.unwrap();
        let is_saved = scene.root().await.saved.iter().any(|it| it.id == state.id);
        assert_eq!(is_saved, !["no truncation", "retention"].contains(&event), "{event}");
    }
}

/// Whether the state before `event` is saved, for a log that has these settings and three uploaded records.
async fn saves_a_state(log: &str, settings: LogSettings, event: impl AsyncFnOnce(&Scene)) -> bool {
    let scene = Scene::new(backing_up()).await;
    if scene.catalog().get(&name(log)).is_err() {
        scene.logs.create(&name(log), settings).await.unwrap();
    }
    scene.configure(log, settings).await;
    let mut writer = scene.writer();
    for value in 0..3 {
        scene.fill(log, value..value + 1).await;
        writer.run(Some(Goal::Backup)).await.unwrap();
    }
    let state = scene.root().await.current;
    event(&scene).await;
    writer.run(Some(Goal::Backup)).await.unwrap();
    scene.root().await.saved.iter().any(|it| it.id == state.id)
}

#[tokio::test]
async fn only_settings_that_may_let_records_go_save_a_state() {
    let none = LogSettings::default();
    let age =
        |hours: u64| LogSettings { retain_age: Some(Duration::from_secs(3600 * hours)), ..none };
    let size = |n_bytes| LogSettings { retain_bytes: Some(n_bytes), ..none };
    for (old, new, is_saved) in [
        (age(24), age(1), true),
        (none, age(1), true),
        (age(24), none, true),
        (size(2 << 30), size(1 << 30), true),
        (none, LogSettings { compact: true, ..none }, true),
        (age(1), age(24), false),
        (none, size(u64::MAX), false),
        (none, LogSettings { max_record_bytes: Some(1 << 20), ..none }, false),
    ] {
        let change = async |scene: &Scene| scene.configure("a", new).await;
        assert_eq!(saves_a_state("a", old, change).await, is_saved, "{old:?} to {new:?}");
    }
}

#[tokio::test]
async fn a_limit_that_is_corrected_before_the_next_cut_saves_a_state() {
    let right = LogSettings::default();
    let mistype = async |scene: &Scene| {
        let retain_age = Some(Duration::from_secs(1));
        scene.configure("a", LogSettings { retain_age, ..right }).await;
        let is_emptied = async {
            while scene.log("a").await.info().lowest < Offset(3) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), is_emptied).await.unwrap();
        scene.configure("a", right).await;
    };
    assert!(saves_a_state("a", right, mistype).await);
}

#[tokio::test]
async fn deleting_records_saves_a_state_except_in_a_repartition_topic() {
    for (log, is_saved) in [("a", true), ("app-repartition", false)] {
        let delete = async |scene: &Scene| {
            let log = (name(log), scene.catalog().get(&name(log)).unwrap().id);
            scene.logs.backend.delete_records(&log, Offset(3)).await.unwrap();
        };
        assert_eq!(saves_a_state(log, LogSettings::default(), delete).await, is_saved, "{log}");
    }
}

#[tokio::test]
async fn a_server_that_starts_with_its_clock_far_ahead_drops_no_state() {
    const YEAR_US: u64 = 365 * 24 * 3600 * 1_000_000;
    let scene = Scene::new(backing_up()).await;
    scene.back_up().await;
    scene.back_up().await;
    let mut root = scene.root().await;
    root.current.saved_us -= YEAR_US;
    root.saved[0].saved_us -= YEAR_US;
    scene.memory.edit("root", |_| root.encode().ok());
    scene.flush().await;
    scene.flush().await;
    assert_eq!(scene.root().await.saved[0].id, root.saved[0].id);
}

#[tokio::test]
async fn a_rewritten_root_never_makes_a_state_of_an_unfinished_cut() {
    for follows_advice_to_delete in [false, true] {
        let scene = Scene::new(stepping()).await;
        scene.fill("a", 0..2).await;
        scene.back_up().await;
        let state = ObjectKey::Manifest(scene.root().await.current.id).to_string();
        let before_us = now_us();
        scene.fill("b", 0..12).await;
        assert!(scene.writer().run(None).await.unwrap().remains());
        scene.memory.edit("root", |_| None);

        let denied = state.clone();
        scene.memory.set_faults(move |_, name| (name == denied).then_some(FAIL));
        let problems = scene.attempt(Goal::TakeOver).await.problems.concat();
        assert!(problems.contains(&state) && problems.contains("delete this object"), "{problems}");

        scene.memory.set_faults(|_, _| None);
        if follows_advice_to_delete {
            scene.memory.edit(&state, |_| None);
        }
        scene.reach(Goal::TakeOver).await;
        scene.flush().await;
        assert_eq!(scene.restore().await.read("b").await, numbers(0..12));
        if follows_advice_to_delete {
            assert_eq!(scene.root().await.at(before_us), None, "MIXED");
        } else {
            let restored = scene.restore_with(Scope::All, Some(before_us)).await;
            assert_eq!(restored.read("b").await, [0; 0], "MIXED");
        }
    }
}
