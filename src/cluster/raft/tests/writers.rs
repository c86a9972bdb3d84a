//! Tasks that append to a cluster without pause.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use crate::locks::Mutex;
use crate::log::Offset;
use tokio::task::JoinSet;

use super::cluster::{Cluster, Response, until};
use super::history::{History, batch};
use super::rounds::Outcome;

/// Writers that run until they are stopped.
pub(super) struct Writers {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

#[derive(Default)]
struct Shared {
    history: Mutex<History>,
    n_appended: AtomicUsize,
    is_over: AtomicBool,
}

impl Writers {
    /// Starts writers. Each batch names the offset that it has to get.
    pub(super) fn start(cluster: &Arc<Cluster>, n_writers: usize) -> Writers {
        let shared = Arc::<Shared>::default();
        let mut tasks = JoinSet::new();
        for writer in 0..n_writers {
            tasks.spawn(write(Arc::clone(cluster), Arc::clone(&shared), writer));
        }
        Writers { shared, tasks }
    }

    /// Waits until this many more batches are acknowledged.
    pub(super) async fn wait_for(&self, n_batches: usize) {
        let n_appended = || self.shared.n_appended.load(Ordering::Relaxed);
        let enough = n_appended() + n_batches;
        until("appends are acknowledged", || (n_appended() >= enough).then_some(())).await;
    }

    /// Stops the writers, and returns the responses that they got.
    pub(super) async fn stop(self) -> History {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.tasks.join_all().await;
        let shared = Arc::into_inner(self.shared).expect("no writer any more");
        shared.history.into_inner()
    }
}

async fn write(cluster: Arc<Cluster>, shared: Arc<Shared>, writer: usize) {
    let mut next_offset = Offset(0);
    for number in 0.. {
        if shared.is_over.load(Ordering::Relaxed) {
            return;
        }
        let Some(leader) = cluster.current_leader() else {
            tokio::time::sleep(Duration::from_millis(5)).await;
            continue;
        };
        let name = format!("{writer}.{number}");
        let n_records = 1 + (writer + number) % 5;
        let proposal = batch(&name, n_records, Some(next_offset));
        let response = cluster.propose(leader, proposal).await;
        match response {
            Response::Decided(Outcome::Appended(first)) => {
                assert_eq!(first, next_offset, "batch {name} expected another offset");
                next_offset = Offset(first.0 + n_records as u64);
                shared.n_appended.fetch_add(1, Ordering::Relaxed);
            }
            Response::Decided(Outcome::Mismatch(next)) => next_offset = next,
            // The new leader may not know yet that it leads.
            _ => tokio::time::sleep(Duration::from_millis(5)).await,
        }
        shared.history.lock().note_response(&name, &response);
    }
}
