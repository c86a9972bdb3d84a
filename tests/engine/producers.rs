//! Idempotent appends on a disk that fails: a retry is acknowledged only once it is durable, and is stored once.

use std::path::Path;
use std::sync::Arc;

use proglog::log::{Log, LogConfig, LogName, LogSettings, Offset, SyncPolicy};
use proglog::testing::log::fs::{FileSystem, OsFileSystem};
use proglog::testing::private_methods::*;
use proglog::testing::service::{
    Batch, LocalLogSetConfig, NewRecord, PendingAppend, Producer, Receipt, ServiceError,
};
use proglog::testing::standalone::LocalLogSet;
use tokio::runtime::Runtime;

use crate::disk::{Call, Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, seed, small_segments};

const LOGS: [&str; 2] = ["@default", "named"];
const N_BATCHES: u64 = 3;

fn start(fs: Arc<dyn FileSystem>, dir: &Path) -> Option<LocalLogSet> {
    let log =
        Log::open_on(fs, dir, LogConfig { sync: SyncPolicy::Always, ..small_segments() }).ok()?;
    LocalLogSet::start(log, LocalLogSetConfig::default(), None).ok()
}

/// Submits the batch of this number. It has two records, and fills half a segment.
async fn submit(
    logs: &LocalLogSet,
    name: &str,
    number: u64,
) -> Result<PendingAppend, ServiceError> {
    let log = logs.get(&LogName::new(name).expect("a name"), None).await?;
    let batch = Batch { records: vec![NewRecord::new(vec![b'x'; 200]); 2], ..Batch::default() };
    log.submit_as(batch, Producer::new("", b"p", 0, 2 * number).expect("a producer")).await
}

/// Sends all batches from the first on, and returns their receipts up to the first failure.
async fn send_all(disk: Option<&Disk>, dir: &Path) -> Vec<Receipt> {
    let fs = disk.map_or(Arc::new(OsFileSystem) as _, |disk| Arc::new(disk.clone()) as _);
    let mut receipts = Vec::new();
    let Some(logs) = start(fs, dir) else { return receipts };
    // It may exist already.
    let _ = logs.create(&LogName::new(LOGS[1]).expect("a name"), LogSettings::default()).await;
    for (number, name) in (0..N_BATCHES).flat_map(|number| LOGS.map(|name| (number, name))) {
        let Ok(pending) = submit(&logs, name, number).await else { break };
        let Ok(receipt) = pending.receipt().await else { break };
        assert_eq!(receipt.appended.first_offset, Offset(2 * number), "TWICE in {name}");
        // A sync that had begun may still succeed after another thread has met the power cut.
        if disk.is_some_and(|disk| disk.hit().is_some()) {
            break;
        }
        receipts.push(receipt);
    }
    let _ = logs.close().await;
    receipts
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn blind_retries_after_a_power_cut_leave_each_batch_once() {
    let runtime = Runtime::new().expect("a runtime");
    let seed = seed();
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::with_fault(at, Fault::PowerCut);
        let n_acknowledged = runtime.block_on(send_all(Some(&disk), &dir.path())).len();
        let Some(left) = disk.content_at_power_cut() else {
            return assert_eq!(n_acknowledged as u64, 2 * N_BATCHES);
        };
        for_each_outcome(&left, &dir, seed.wrapping_add(at), |after, outcome| {
            let again = runtime.block_on(send_all(None, &after.path()));
            let what = format!("{:?} {at}, {outcome}: {again:?}", disk.hit());
            assert_eq!(again.len() as u64, 2 * N_BATCHES, "{what}");
            assert!(
                again[..n_acknowledged].iter().all(|receipt| receipt.is_duplicate),
                "LOST at {what}"
            );
        });
    }
}

#[tokio::test]
async fn a_retry_fails_with_the_sync_of_its_first_attempt() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let logs = start(Arc::new(disk.clone()), &dir.path()).expect("logs");
    let submit = async |number| submit(&logs, LOGS[0], number).await.expect("queued");
    let gate = disk.hold_others(Call::Sync);
    let before = submit(0).await;
    assert!(gate.wait_for(1));
    // These share the next group commit.
    let first = submit(1).await;
    let retry = submit(1).await;
    disk.fail_after(1, Call::Sync, 5);
    gate.open();
    before.receipt().await.expect("synced");
    first.receipt().await.expect_err("not synced");
    retry.receipt().await.expect_err("EARLY duplicate");
}
