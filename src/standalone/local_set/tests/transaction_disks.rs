//! Transactions on a disk that loses power, fails, stalls or is full, and the syncs that they take.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::disk_call::Call;
use super::memory_disk::End;
use super::producers::{Server, TIMEOUT, fill_disk, has, until};
use crate::log::fs::FileSystem;
use crate::service::transactions::TransactionClock;
use crate::service::{DiskUse, DiskWatch, LocalLogSetConfig, Watermarks};
use crate::text::time::now_us;

/// The number of ways in which each power cut loses unsynced changes.
const N_SEEDS: u64 = 12;

/// Holds up some calls of the disk until it is dropped.
pub(super) struct Stall(Arc<(AtomicBool, AtomicBool)>);

impl Stall {
    pub(super) fn of_catalog(server: &Server) -> Stall {
        Stall::of(server, Call::Sync, "catalog")
    }

    pub(super) fn of(server: &Server, stalled: Call, file: &'static str) -> Stall {
        let flags = Arc::new((AtomicBool::new(false), AtomicBool::new(false)));
        let stall = Stall(Arc::clone(&flags));
        server.disk.intercept(move |call, path| {
            let (is_reached, is_over) = &*flags;
            while call == stalled && has(path, file) && !is_over.load(SeqCst) {
                is_reached.store(true, SeqCst);
                std::thread::sleep(Duration::from_millis(1));
            }
            Ok(())
        });
        stall
    }

    pub(super) async fn reached(&self) {
        until("the call is made", async || self.0.0.load(SeqCst)).await;
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.0.1.store(true, SeqCst);
    }
}

#[tokio::test]
async fn an_open_transaction_survives_a_power_cut_with_its_records_and_those_it_has_read() {
    let server = Server::new().await;
    server.append("b", "input").await;
    let client = server.init("t").await;
    client.send("a", 0, "output").await;
    client.set_cursor("b", 1).await;
    for seed in 0..N_SEEDS {
        let server = server.after(End::PowerCut, seed);
        assert_eq!(server.offsets("a").await, (0, 1));
        server.client("t", client.producer).commit().await.unwrap();
        assert_eq!(server.values("a").await, ["output"]);
        assert_eq!((server.offsets("b").await, server.cursor("b")), ((1, 1), Some(1)));
    }
}

#[tokio::test]
async fn a_power_cut_never_leaves_a_log_shorter_than_where_it_has_joined() {
    let server = Server::new().await;
    server.append("a", "unsynced").await;
    server.init("t").await.join(&["a"]).await.unwrap();
    for seed in 0..N_SEEDS {
        assert_eq!(server.after(End::PowerCut, seed).values("a").await, ["unsynced"]);
    }
}

#[tokio::test]
async fn the_stable_offset_waits_during_a_join_even_if_the_log_is_reopened() {
    let server = Server::with(LocalLogSetConfig { max_open_logs: 1, ..Default::default() }).await;
    let client = server.init("t").await;
    let stall = Stall::of_catalog(&server);
    let meanwhile = async {
        stall.reached().await;
        for log in ["a", "b", "a"] {
            server.append(log, "during the join").await;
            assert_eq!(server.offsets("a").await.0, 0);
        }
        assert!(server.values("a").await.is_empty());
        drop(stall);
    };
    tokio::join!(client.join(&["a"]), meanwhile).0.unwrap();
    assert_eq!(server.offsets("a").await, (0, 2));
    client.commit().await.unwrap();
    assert_eq!(server.offsets("a").await, (2, 2));
}

#[tokio::test]
async fn the_file_is_saved_at_the_first_join_at_64_aborts_and_at_the_close() {
    let server = Server::new().await;
    let client = server.init("t").await;
    client.join(&["a"]).await.unwrap();
    let id = server.catalog().get(&super::producers::name("a")).unwrap().id;
    let files = server.disk.list(Path::new(&format!("/data/logs/a@{id}"))).unwrap();
    assert!(files.iter().any(|file| file.name == "outcomes"));
    for sequence in 0..65 {
        let n_waiting = sequence as usize % 64;
        until("the catalog forgets", async || server.numbers("a").n_unsaved() == n_waiting).await;
        client.send("a", sequence, "aborted").await;
        client.abort().await.unwrap();
    }
    server.set.close().await.unwrap();
    let server = server.after(End::PowerCut, 0);
    assert_eq!(server.numbers("a").n_unsaved(), 0);
    assert_eq!((server.values("a").await.len(), server.offsets("a").await), (0, (65, 65)));
}

#[tokio::test]
async fn the_catalog_keeps_the_aborts_that_the_file_could_not_take() {
    let server = Server::new().await;
    let n_failures = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_failures);
    let client = server.init("t").await;
    client.join(&["a"]).await.unwrap();
    server.disk.intercept(move |call, path| {
        if call == Call::Sync && has(path, "outcomes") {
            counted.fetch_add(1, SeqCst);
            return Err(io::Error::other("a bad sector"));
        }
        Ok(())
    });
    for sequence in 0..70 {
        client.send("a", sequence, "aborted").await;
        client.abort().await.unwrap();
    }
    until("a save fails", async || n_failures.load(SeqCst) > 0).await;
    server.set.close().await.unwrap();
    let server = server.after(End::PowerCut, 0);
    assert_eq!((server.numbers("a").n_unsaved(), server.values("a").await.len()), (70, 0));
}

#[tokio::test]
async fn logs_agree_with_the_catalog_after_a_commit_whose_outcome_is_unknown() {
    for can_be_taken_back in [true, false] {
        let server = Server::new().await;
        let client = server.init("t").await;
        client.send("a", 0, "value").await;
        let has_failed = AtomicBool::new(false);
        server.disk.intercept(move |call, _| {
            if call == Call::Sync && !(has_failed.swap(true, SeqCst) && can_be_taken_back) {
                return Err(io::Error::other("a bad sector"));
            }
            Ok(())
        });
        assert_eq!(client.commit().await.unwrap_err().transaction_error(), None);
        assert_eq!(server.numbers("a").stable_limit().is_some(), can_be_taken_back);
        assert_eq!(server.offsets("a").await, (u64::from(!can_be_taken_back), 1));
        server.disk.intercept(|_, _| Ok(()));
        client.commit().await.unwrap();
        assert_eq!(server.after(End::PowerCut, 0).values("a").await, ["value"]);
    }
}

#[tokio::test]
async fn transactions_end_on_a_disk_without_a_free_byte() {
    let server = Server::new().await;
    let has_ballast = || server.disk.is_dir(Path::new("/data/logs/ballast")).is_ok();
    assert!(!has_ballast());
    let mut clients = Vec::new();
    for id in ["committed", "aborted", "restarted", "ended by an operator", "timed out"] {
        clients.push(server.init(id).await);
        clients.last().unwrap().send("a", 0, id).await;
    }
    let usage = DiskUse { used_bytes: 100, available_bytes: 0, size_bytes: 100 };
    let watch = DiskWatch::of_dir("/".into(), Watermarks::new(95, 90).ok());
    server.set.watch_disk(DiskWatch { gauge: Box::new(move || Ok(usage)), ..watch }).unwrap();
    fill_disk(&server);
    assert_eq!(clients[0].join(&["b"]).await.unwrap_err().code(), "disk_full");

    clients[0].commit().await.unwrap();
    clients[1].abort().await.unwrap();
    server.init("restarted").await;
    server.logs.abort_transaction("ended by an operator").await.unwrap();
    let clock = &mut TransactionClock::default();
    for passed in [Duration::ZERO, TIMEOUT] {
        clock.check(&server.logs, Instant::now() + passed, now_us()).await;
    }
    assert_eq!(server.offsets("a").await, (5, 5));
    assert_eq!(server.after(End::PowerCut, 0).values("a").await, ["committed"]);
}

fn count_syncs(server: &Server) -> Arc<AtomicUsize> {
    let n_syncs = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_syncs);
    server.disk.intercept(move |call, _| {
        counted.fetch_add(usize::from(matches!(call, Call::Sync | Call::SyncDir)), SeqCst);
        Ok(())
    });
    n_syncs
}

#[tokio::test]
async fn a_transaction_with_offsets_and_one_log_takes_four_syncs() {
    let server = Server::new().await;
    let client = server.init("t").await;
    let run = async |sequence| {
        client.send("a", sequence, "value").await;
        client.set_cursor("b", 0).await;
        client.commit().await.unwrap();
    };
    run(0).await;
    let n_syncs = count_syncs(&server);
    run(1).await;
    assert_eq!(n_syncs.load(SeqCst), 4);
}

#[tokio::test]
async fn commits_that_wait_together_share_one_sync() {
    let server = Server::new().await;
    let ids = Vec::from_iter((0..20).map(|number| number.to_string()));
    let clients = join_all(ids.iter().map(|id| server.init(id))).await;
    join_all(clients.iter().map(|client| client.send("a", 0, "value"))).await;
    let stall = Stall::of_catalog(&server);
    let release = async {
        stall.reached().await;
        // The runtime has one thread, so every commit has been queued once this task has had another turn.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let n_syncs = count_syncs(&server);
        drop(stall);
        n_syncs
    };
    let (_, n_syncs) =
        tokio::join!(join_all(clients.iter().map(|client| client.commit())), release);
    assert!(n_syncs.load(SeqCst) <= 1);
    assert_eq!(server.values("a").await.len(), 20);
}
