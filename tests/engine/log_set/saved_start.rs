//! A removal of old segments syncs the file with the log's start, and goes on if it can't.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use proglog::log::{Log, Offset};
use proglog::testing::private_methods::*;
use proglog::testing::service::{Batch, LocalLogSetConfig, NewRecord};
use proglog::testing::standalone::LocalLogSet;

use crate::disk::{Call, Disk};
use crate::power_cuts::for_each_outcome;
use crate::support::{BOUNDS_FILE, LogDir, append, seed, small_segments};

const ENOSPC: i32 = 28;

/// A server whose default log has the segments 0, 2 and 4.
fn start(disk: &Disk, dir: &Path) -> LocalLogSet {
    let log = Log::open_on(Arc::new(disk.clone()), dir, small_segments()).expect("a log");
    for _ in 0..5 {
        append(&log, &[&[b'x'; 400]]).expect("appended");
    }
    assert_eq!(log.segments().len(), 3);
    LocalLogSet::start(log, LocalLogSetConfig::default(), None).expect("a server")
}

#[tokio::test]
async fn a_power_cut_after_a_removal_leaves_the_raised_start() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let logs = start(&disk, &dir.path());
    let log = logs.get(&Default::default(), None).await.expect("a log");
    log.truncate_before(Offset(2)).await.expect("removed");

    let raised = fs::read(dir.path().join(BOUNDS_FILE)).expect("the bounds");
    for_each_outcome(&disk.content(), &dir, seed(), |after, outcome| {
        assert_eq!(
            fs::read(after.path().join(BOUNDS_FILE)).ok().as_ref(),
            Some(&raised),
            "{outcome}"
        );
    });
}

#[tokio::test]
async fn a_removal_deletes_a_start_that_it_cannot_sync() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let logs = start(&disk, &dir.path());
    let log = logs.get(&Default::default(), None).await.expect("a log");
    disk.fail_next(Call::Sync, ENOSPC);
    assert_eq!(log.truncate_before(Offset(2)).await.expect("removed"), Offset(2));
    assert!(!disk.is_to_fail() && !dir.path().join(BOUNDS_FILE).exists());

    log.append(Batch::of(NewRecord::new(vec![b'x'; 900]))).await.expect("appended");
    assert!(dir.path().join(BOUNDS_FILE).exists(), "the next segment saves the start again");
}

#[tokio::test]
async fn appends_go_on_while_the_start_is_synced() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let logs = start(&disk, &dir.path());
    let log = logs.get(&Default::default(), None).await.expect("a log");
    let removing = logs.get(&Default::default(), None).await.expect("a log");
    let gate = disk.hold_others(Call::Sync);
    let removed = tokio::spawn(async move { removing.truncate_before(Offset(2)).await });
    let waiting = Arc::clone(&gate);
    assert!(
        tokio::task::spawn_blocking(move || waiting.wait_for(1)).await.expect("no panic"),
        "no sync"
    );

    let append = log.append(Batch::of(NewRecord::new(vec![1])));
    let appended = tokio::time::timeout(std::time::Duration::from_secs(20), append).await;
    gate.open();
    appended.expect("the append doesn't wait for the sync").expect("appended");
    removed.await.expect("no panic").expect("removed");
}
