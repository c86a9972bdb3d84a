//! The transactions that the harnesses run amid their faults, and the checker of their guarantees.
//!
//! Each worker consumes a topic of its own. In one transaction it writes a result for each input record, updates a key
//! of a compacted topic, and moves its group's offset. Some of its batches are stored as they came, compressed or not,
//! and plain appends go to the same two topics. Their readers often use fetch sessions. The checker holds that
//!
//! - no reader sees a record of a transaction that is aborted or still undecided;
//! - no reader misses a record of a committed transaction, or sees it twice;
//! - a worker's offset is where its last committed transaction put it.
//!
//! The modules:
//!
//! - `ledger`: the checker
//! - `requests` and `client`: Kafka's requests, and a client that retries them on any `Network`
//! - `worker`: the transactional producers, with their aborts, zombies and delayed requests
//! - `observers`: the readers, the plain appends, and the last check of a run
//! - `threads` and `commands`: for the real program, the workload over TCP and the reading of directories

pub(crate) mod client;
pub(crate) mod commands;
mod ledger;
mod observers;
pub(crate) mod requests;
#[cfg(test)]
mod tests;
pub(crate) mod threads;
mod worker;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use self::client::Client;
pub(crate) use self::client::Network;
pub(crate) use self::ledger::{Ledger, N_WORKERS, Output, Reading};
pub(crate) use self::observers::conclude;
pub(crate) use self::requests::{GROUP, input_of};
use self::worker::Worker;
use crate::random::Random;

/// The number of tasks that [`Workload::run`] has: the workers, the plain appends, and a reader of each output.
pub(crate) const N_TASKS: usize = N_WORKERS + 1 + Output::BOTH.len();

/// How the workload behaves.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    /// The longest pause of a task between two transactions, appends or reads.
    pub(crate) max_pause_ms: u64,
    pub(crate) abort_percent: u64,
    /// False if a fault may lose plain appends, as a power cut does without `--fsync always`.
    pub(crate) keeps_plain_appends: bool,
}

impl Plan {
    /// Whether the results' batches that are stored as they came are uncompressed. A topic stores only one kind.
    const fn has_uncompressed_batches(self) -> bool {
        self.seed % 2 == 1
    }
}

/// What the tasks and the harness share.
pub(crate) struct Workload {
    plan: Plan,
    ledger: Mutex<Ledger>,
    is_over: AtomicBool,
}

impl Workload {
    /// Continues the history in `ledger`, which is empty for a new server.
    pub(crate) fn new(plan: Plan, ledger: Ledger) -> Arc<Workload> {
        Arc::new(Workload { plan, ledger: Mutex::new(ledger), is_over: AtomicBool::new(false) })
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().expect("nobody panics with the ledger")
    }

    /// Makes the tasks end after their current request, even amid a transaction.
    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Runs one of the [`N_TASKS`] tasks until the workload is ended.
    pub(crate) async fn run(&self, task: usize, network: impl Network) {
        let random = Random::new(self.plan.seed ^ (task as u64) << 56);
        let client = Client::new(network, self);
        match task.checked_sub(N_WORKERS) {
            None => Worker::new(task, client, random).run().await,
            Some(0) => observers::append_plainly(client, random).await,
            Some(reader) => observers::follow(Output::BOTH[reader - 1], client, random).await,
        }
    }
}
