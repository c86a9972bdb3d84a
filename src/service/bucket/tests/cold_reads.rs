//! Reads of evicted records.

use super::memory_disk::End;
use super::producers::{LIMITS, Server};
use super::scene::{FAIL, HOUR_US, Scene, evicting, large, numbers};
use crate::log::{FrameForm, Offset};
use crate::service::bucket::served::Goal;
use crate::text::time::now_us;

/// The code of the error with which all kinds of reads fail at an offset of the log `a`.
async fn failure_at(server: &Server, offset: u64) -> &'static str {
    let log = server.log("a").await;
    let offset = Offset(offset);
    let code = log.read(offset).await.unwrap_err().code();
    assert_eq!(log.scan(offset, LIMITS).await.unwrap_err().code(), code);
    assert_eq!(
        log.frames(offset..offset.next(), FrameForm::Expanded).await.unwrap_err().code(),
        code
    );
    code
}

#[tokio::test]
async fn evicted_records_are_read_as_they_were_on_the_disk_also_after_a_restart() {
    let scene = Scene::new(evicting()).await;
    scene.fill("a", 0..6).await;
    let log = scene.log("a").await;
    let records = log.scan(Offset(0), LIMITS).await.unwrap().records;
    scene.flush().await;
    scene.fill("a", 6..8).await;
    let scene = scene.restart(evicting());
    let log = scene.log("a").await;
    for record in records {
        assert_eq!(log.read(record.offset).await.unwrap(), record);
    }
    assert_eq!(
        log.frames(Offset(1)..Offset(8), FrameForm::Expanded).await.unwrap().next,
        Offset(3)
    );
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 6), numbers(0..8)));
    assert_eq!(log.read(Offset(8)).await.unwrap_err().code(), "offset_out_of_range");
}

#[tokio::test]
async fn a_cold_read_skips_aborted_records_also_once_the_catalog_has_forgotten_them() {
    let scene = Scene::new(evicting()).await;
    let client = scene.init("t").await;
    for value in 0..4 {
        client.send("a", value, &large(value)).await;
        if value % 2 == 0 { client.abort().await } else { client.commit().await }.unwrap();
    }
    scene.flush().await;
    assert_eq!((scene.starts("a").await, scene.read("a").await), ((0, 4), vec![1, 3]), "ABORTED");
    scene.set.close().await.unwrap();
    let scene = scene.restart(evicting());
    assert_eq!(scene.numbers("a").n_unsaved(), 0);
    assert_eq!(scene.read("a").await, [1, 3], "ABORTED");
    assert_eq!(scene.log("a").await.read(Offset(2)).await.unwrap_err().code(), "aborted");
    scene.back_up().await;
    assert_eq!(scene.restore().await.read("a").await, [1, 3], "ABORTED");

    // The next save would drop the first aborts if it went by the first local offset.
    let client = scene.init("t").await;
    client.send("a", 0, &large(4)).await;
    client.abort().await.unwrap();
    scene.flush().await;
    scene.set.close().await.unwrap();
    assert_eq!(scene.restart(evicting()).read("a").await, [1, 3], "ABORTED");
}

#[tokio::test]
async fn a_search_by_time_finds_evicted_and_local_records() {
    let scene = Scene::new(evicting()).await;
    let base_us = now_us() - HOUR_US;
    scene.fill_at("a", 0..6, base_us).await;
    scene.flush().await;
    let log = scene.log("a").await;
    for (start, end) in [(0, 6), (1, 8), (4, 8), (6, 8)] {
        scene.fill_at("a", log.append_offset().0..end, base_us).await;
        scene.truncate("a", start).await;
        for offset in 0..=end {
            for time_us in [base_us + 10 * offset - 9, base_us + 10 * offset] {
                assert_eq!(log.offset_at_time(time_us).await.unwrap(), Offset(offset.max(start)));
            }
        }
    }
}

#[tokio::test]
async fn a_record_that_cannot_be_downloaded_is_never_out_of_range() {
    let scene = Scene::evicted().await;
    let manifest = scene.manifest().await;
    assert_eq!(failure_at(&scene.after(End::Killed, 0), 0).await, "bucket_unavailable");

    scene.memory.set_faults(|_, _| Some(FAIL));
    let cut_off = scene.restart(evicting());
    assert_eq!(cut_off.starts("a").await, (0, 6));
    assert_eq!(failure_at(&cut_off, 0).await, "bucket_unavailable");
    scene.memory.set_faults(|_, _| None);

    scene.memory.edit(&manifest.objects().next().unwrap().0.to_string(), |_| None);
    assert_eq!(failure_at(&scene.restart(evicting()), 0).await, "corrupt");

    scene.memory.edit(&format!("manifests/{}", manifest.id), |_| None);
    assert_eq!(failure_at(&scene.restart(evicting()), 3).await, "bucket_unavailable", "SKIPPED");
}

#[tokio::test]
async fn a_fenced_server_reads_its_own_records_and_not_those_of_the_root() {
    let scene = Scene::evicted().await;
    let rival = scene.copy(evicting());
    scene.fill("a", 6..9).await;
    scene.flush().await;
    rival.fill("a", 20..23).await;
    rival.reach(Goal::TakeOver).await;
    rival.flush().await;
    let scene = scene.restart(evicting());
    assert_eq!(scene.starts("a").await, (0, 9));
    assert_eq!(scene.read("a").await, numbers(0..9), "FOREIGN");
}
