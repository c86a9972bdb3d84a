//! The swap of `topics restore --replace` on a standalone server, without a pause, beside appends and a failing disk.
//!
//! A gap in the staged log stands for the copy of a record. So each other acknowledged record has to be readable.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use super::disk_call::Call;
use super::memory_disk::End;
use super::producers::{Server, batch, name, until};
use super::transaction_disks::Stall;
use crate::log::copies::restore::{
    ChunkHead, CopiedLog, RestoreStep, RestoredLog, Swap, VerifiedChunk,
};
use crate::log::{LogEntry, LogId, LogSettings, Offset, Successor};
use crate::service::{Batch, ServiceError};

/// The partitions of the topic. Each has one record, which is copied.
const LOGS: [&str; 2] = ["a", "a~1"];

async fn prepare() -> (Server, Swap) {
    let server = Server::new().await;
    server.set.create(&name(LOGS[1]), LogSettings::default()).await.unwrap();
    let mut live = Vec::new();
    let mut logs = Vec::new();
    for log in LOGS {
        server.append(log, "copied").await;
        let mut entry = server.catalog().get(&name(log)).unwrap().clone();
        live.push(CopiedLog { entry: entry.clone(), end: Offset(1), last_tag: None });
        entry.is_replacement = true;
        logs.push(RestoredLog { entry, offsets: Offset(0)..Offset(1), ..RestoredLog::default() });
    }

    let ids = server.logs.begin_restore(logs.clone(), false).await.unwrap();
    let mut successors = Vec::new();
    for (RestoredLog { mut entry, offsets, .. }, id) in logs.into_iter().zip(ids) {
        entry.id = id;
        let chunk = VerifiedChunk::new(ChunkHead::gap(offsets.clone()), Vec::new()).unwrap();
        let step = RestoreStep::Append(entry.name.clone(), id, chunk);
        server.logs.backend.restore(step).await.unwrap();
        successors.push(Successor {
            entry,
            offsets,
            first_live: Offset(0),
            keeps_offsets: true,
            holes_end: None,
        });
    }
    (server, Swap { successors, live, may_pause: false })
}

async fn swap(server: &Server, request: &Swap) -> Result<(), ServiceError> {
    server.logs.backend.restore(RestoreStep::Swap(request.clone())).await
}

async fn append(server: &Server, log: &str) -> Result<(), ServiceError> {
    let log = server.logs.get(&name(log), None).await?;
    log.submit(batch("late")).await?.await.map(drop)
}

/// Whether the server has the whole new topic. Otherwise it has to have the whole live one.
fn is_swapped(server: &Server, request: &Swap, what: &str) -> bool {
    let ids = |logs: Vec<&LogEntry>| -> Vec<LogId> { logs.iter().map(|log| log.id).collect() };
    let catalog = server.catalog();
    let found = ids(catalog.logs_of_topic(&name(LOGS[0])).collect());
    let is_new = found == ids(request.successors.iter().map(|log| &log.entry).collect());
    let is_old = found == ids(request.live.iter().map(|log| &log.entry).collect());
    assert!(is_new || is_old, "HALF A TOPIC after {what}");
    is_new
}

#[tokio::test]
async fn a_swap_waits_for_an_append_that_is_being_written_and_then_fails() {
    let (server, request) = prepare().await;
    let stall = Stall::of(&server, Call::Write, ".store");
    let swapping = async {
        stall.reached().await;
        // The other partition's gate closes first. It can't open again while this append is stalled.
        let other = server.log(LOGS[0]).await;
        let unwritten = || Batch { expected_offset: Some(Offset(9)), ..batch("") };
        let is_closed = async || other.submit(unwritten()).await.is_err();
        let release = async {
            until("the gates are closed", is_closed).await;
            drop(stall);
        };
        tokio::join!(swap(&server, &request), release).0
    };
    let (appended, swapped) = tokio::join!(append(&server, LOGS[1]), swapping);
    appended.unwrap();
    assert_eq!(server.values(LOGS[1]).await, ["copied", "late"], "LOST");
    assert_eq!(swapped.unwrap_err().code(), "topic_busy");
    append(&server, LOGS[0]).await.unwrap();
}

#[tokio::test]
async fn an_append_is_rejected_while_a_swap_is_committed() {
    let (server, request) = prepare().await;
    let old = server.log(LOGS[0]).await;
    let stall = Stall::of_catalog(&server);
    let meanwhile = async {
        stall.reached().await;
        let rejection = old.submit(batch("late")).await.map(drop).unwrap_err();
        drop(stall);
        rejection
    };
    let (swapped, rejection) = tokio::join!(swap(&server, &request), meanwhile);
    swapped.unwrap();
    assert_eq!(rejection.code(), "topic_paused");
    assert!(old.submit(batch("late")).await.is_err());
    append(&server, LOGS[0]).await.unwrap();
    assert_eq!(server.values(LOGS[0]).await, ["late"]);
}

#[tokio::test]
async fn a_transaction_that_has_joined_or_has_offsets_stops_a_swap() {
    let (server, request) = prepare().await;
    let client = server.init("t").await;
    client.join(&[LOGS[1]]).await.unwrap();
    assert_eq!(swap(&server, &request).await.unwrap_err().code(), "transaction_open");
    client.commit().await.unwrap();
    client.set_cursor(LOGS[0], 1).await;
    assert_eq!(swap(&server, &request).await.unwrap_err().code(), "transaction_open");
    client.commit().await.unwrap();
    swap(&server, &request).await.unwrap();
    assert_eq!(server.cursor(LOGS[0]), Some(1));
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_crash_at_any_call_leaves_the_live_topic_or_the_whole_new_one() {
    for n_calls in 0.. {
        let (server, request) = prepare().await;
        server.disk.end_after(n_calls);
        let is_acknowledged = swap(&server, &request).await.is_ok();
        let is_last = !server.disk.has_ended();
        for end in [End::Killed, End::PowerCut] {
            let what = format!("{end:?} at call {n_calls}");
            let server = server.after(end, n_calls);
            if is_swapped(&server, &request, &what) {
                for log in LOGS {
                    assert_eq!(server.offsets(log).await, (1, 1), "HALF A TOPIC after {what}");
                }
            } else {
                assert!(!is_acknowledged, "UNDONE by {what}");
            }
        }
        if is_last {
            return assert!(is_acknowledged);
        }
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn no_append_is_lost_after_a_swap_whose_disk_has_failed_or_was_full() {
    let faults =
        [(io::ErrorKind::Other, 1), (io::ErrorKind::Other, 999), (io::ErrorKind::StorageFull, 999)];
    for (kind, n_failures) in faults {
        for first in 0.. {
            let (server, request) = prepare().await;
            let n_seen = Arc::new(AtomicU64::new(0));
            let counter = Arc::clone(&n_seen);
            server.disk.intercept(move |call, _| {
                let counts =
                    call != Call::Close && (kind == io::ErrorKind::Other || call.needs_room());
                let fails =
                    counts && (first..first + n_failures).contains(&counter.fetch_add(1, SeqCst));
                if fails { Err(kind.into()) } else { Ok(()) }
            });
            let _ = swap(&server, &request).await;
            server.disk.intercept(|_, _| Ok(()));

            let what = format!("{n_failures} times {kind} from call {first} on");
            let is_acknowledged = append(&server, LOGS[0]).await.is_ok();
            let was_swapped = is_swapped(&server, &request, &what);
            if is_acknowledged {
                let values = server.after(End::Killed, 0).values(LOGS[0]).await;
                assert!(values.contains(&"late".to_owned()), "LOST after {what}");
                for seed in 0..3 {
                    let is_swapped =
                        is_swapped(&server.after(End::PowerCut, seed), &request, &what);
                    assert_eq!(is_swapped, was_swapped, "LOST after {what} and a power cut");
                }
            }
            if n_seen.load(SeqCst) <= first {
                break;
            }
        }
    }
}
