//! Watermarks and reservations on a disk of 1,000 bytes, whose headroom is 100.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

fn disk_at(used_bytes: u64) -> (Arc<Disk>, Arc<AtomicU64>) {
    let used = Arc::new(AtomicU64::new(used_bytes));
    let gauge = Arc::clone(&used);
    let disk = Arc::new(Disk::default());
    disk.set_watch(DiskWatch {
        gauge: Box::new(move || {
            let used_bytes = gauge.load(Ordering::Relaxed);
            Ok(DiskUse { used_bytes, available_bytes: 1000 - used_bytes, size_bytes: 1000 })
        }),
        watermarks: Watermarks::new(90, 80).ok(),
        pause: Duration::from_secs(1),
    });
    disk.measure();
    (disk, used)
}

const fn bytes(n_bytes: u64) -> Space {
    Space { n_bytes, n_inodes: 0 }
}

#[test]
fn records_are_rejected_between_the_watermarks_until_there_is_space() {
    let (disk, used) = disk_at(0);
    for (used_bytes, is_rejected) in [(890, false), (900, true), (810, true), (790, false)] {
        used.store(used_bytes, Ordering::Relaxed);
        disk.measure();
        assert_eq!(disk.rejection().is_some(), is_rejected, "{used_bytes}");
    }
}

#[tokio::test]
async fn a_burst_between_two_measurements_does_not_fill_the_disk() {
    let (disk, used) = disk_at(500);
    let first = disk.reserve(bytes(300), Claimant::Leader).await.expect("space");
    let rejected = disk.reserve(bytes(300), Claimant::Leader).await.expect_err("the first counts");
    assert_eq!(rejected.code(), "disk_nearly_full");
    // The reservation was an upper bound.
    used.store(600, Ordering::Relaxed);
    drop(first);
    disk.reserve(bytes(300), Claimant::Leader).await.expect("a new measurement");
}

#[tokio::test]
async fn a_disk_that_another_program_has_just_filled_takes_less_than_the_ballast() {
    for n_bytes in [1, 5, 300] {
        let (disk, used) = disk_at(100);
        let ballast = disk.ballast_bytes().expect("a ballast");
        used.store(1000, Ordering::Relaxed);
        let mut index = 0;
        while disk.reserve_entry(index, bytes(n_bytes)).await.is_ok() {
            index += 1;
        }
        assert!(index * n_bytes < ballast, "{index} entries of {n_bytes} bytes");
    }
}

#[tokio::test]
async fn a_follower_stores_what_a_leader_with_the_same_disk_would_reject() {
    let (disk, _) = disk_at(900);
    disk.reserve(bytes(60), Claimant::Leader).await.expect_err("half of the headroom stays free");
    for _ in 0..3 {
        disk.reserve_entry(7, bytes(60)).await.expect("the same entry counts once");
    }
    assert!(!disk.is_out_of_space());
    disk.reserve_entry(8, bytes(60)).await.expect_err("a quarter stays free");
    assert!(disk.is_out_of_space());
    disk.reserve_entry(8, Space::default()).await.expect("an entry without records");
    disk.release_entries(9);
    disk.reserve_entry(9, bytes(60)).await.expect("the first is in the measurement");
}

#[test]
fn new_logs_need_inodes() {
    let (disk, _) = disk_at(0);
    disk.state.lock().level.inodes = Some(Usage { used: 90, available: 10 });
    let log = Space { n_bytes: 1, ..Space::LOG };
    let _first = disk.try_reserve(log, Claimant::Leader).expect("3 of 5 spare ones");
    disk.try_reserve(log, Claimant::Leader).expect_err("2 are left");
}

#[test]
fn the_leader_needs_a_quorum_with_space() {
    let full = Some(ServiceError::disk_nearly_full(96, 90));
    let disk = Disk::default();
    for (rejections, is_rejected) in [
        (vec![None, None, full.clone()], false),
        (vec![None, full.clone(), full.clone()], true),
        (vec![None, None, full.clone(), full.clone()], true),
        (vec![None], false),
        (vec![], false),
    ] {
        disk.note_voters(&rejections);
        assert_eq!(disk.rejection_as_leader().is_some(), is_rejected, "{rejections:?}");
        assert!(disk.rejection().is_none());
    }
}
