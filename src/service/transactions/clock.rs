//! Aborts transactions that have timed out, and removes transactional ids that have been idle for a week.
//!
//! A timeout counts on the monotonic clock, from when this leader first saw the transaction open. So a restart or a new
//! term starts it again, and an outage doesn't abort what a producer has yet to commit.

use std::collections::HashMap;
use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::error::StableCode;
use crate::log::{Catalog, ProducerEpoch, TransactionChange};
use crate::service::{Backend, BrokerWatch, Logs, ServiceError};
use crate::text::time::now_us;

/// The time between two checks while a transaction is open.
const BUSY_PAUSE: Duration = Duration::from_millis(250);

/// The time between two checks otherwise. Such a check only looks at the catalog in memory.
const IDLE_PAUSE: Duration = Duration::from_secs(10);

/// The pause after an abort that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// An id expires after this many microseconds without use: 7 days, as in Kafka.
const MAX_IDLE_US: u64 = 7 * 24 * 3600 * 1_000_000;

/// The most changes in flight, and the most ids that one check removes. Concurrent changes share their syncs.
const MAX_CHANGES: usize = 256;

/// The deadlines of the open transactions, in one term.
#[derive(Debug, Default)]
pub(crate) struct TransactionClock {
    term: Option<u64>,
    deadlines: HashMap<String, Deadline>,
}

#[derive(Clone, Copy, Debug)]
struct Deadline {
    /// When the transaction began, which distinguishes it from the id's next one.
    started_us: u64,
    timeout_ms: u32,
    at: Instant,
    has_failed: bool,
}

/// Checks the transactions until the backend is dropped. `opened` and `state` end an idle pause.
pub(super) async fn run(
    backend: Weak<dyn Backend>,
    mut opened: watch::Receiver<()>,
    mut state: BrokerWatch,
) {
    let mut clock = TransactionClock::default();
    while let Some(backend) = backend.upgrade() {
        opened.mark_unchanged();
        let is_busy = clock.check(&Logs { backend }, Instant::now(), now_us()).await;
        if is_busy {
            sleep(BUSY_PAUSE).await;
            continue;
        }
        tokio::select! {
            () = sleep(IDLE_PAUSE) => {}
            changed = opened.changed() => if changed.is_err() { return },
            _ = state.changed() => {}
        }
    }
}

impl TransactionClock {
    /// Ends what is due at `now`, which is `now_us` on the wall clock. Returns whether to check again soon.
    pub(crate) async fn check(&mut self, logs: &Logs, now: Instant, now_us: u64) -> bool {
        let term = logs.backend.leading_term();
        if self.term != term {
            *self = TransactionClock { term, deadlines: HashMap::new() };
        }
        let catalog = logs.backend.cached_catalog();
        let has_ids = catalog.is_some_and(|catalog| catalog.n_transactional_ids() > 0);
        if !has_ids {
            return false;
        }
        let Some(term) = term else { return false };
        let catalog = match logs.catalog_as_leader(term).await {
            Ok(catalog) => catalog,
            Err(error) => return error.code != StableCode::Closed,
        };
        self.follow(&catalog, now);
        let before_us = now_us.saturating_sub(MAX_IDLE_US);
        let idle = Vec::from_iter(catalog.idle_ids(before_us).take(MAX_CHANGES).map(str::to_owned));
        drop(catalog);
        self.abort_due(logs, term, now).await;
        let n_expired = expire_all(logs, idle, before_us).await;
        !self.deadlines.is_empty() || n_expired == MAX_CHANGES
    }

    /// Gives each open transaction a deadline, and forgets those that have ended.
    fn follow(&mut self, catalog: &Catalog, now: Instant) {
        let mut previous = std::mem::take(&mut self.deadlines);
        for (id, state) in catalog.open_transactions() {
            let Some(started_us) = state.open.as_ref().map(|open| open.started_us) else {
                continue;
            };
            let known = previous.remove_entry(id).filter(|(_, it)| it.started_us == started_us);
            let (id, deadline) = known.unwrap_or_else(|| {
                let timeout_ms = state.timeout_ms;
                let at = now + Duration::from_millis(timeout_ms.into());
                (id.to_owned(), Deadline { started_us, timeout_ms, at, has_failed: false })
            });
            self.deadlines.insert(id, deadline);
        }
    }

    async fn abort_due(&mut self, logs: &Logs, term: u64, now: Instant) {
        let due = self.deadlines.iter_mut().filter(|(_, deadline)| deadline.at <= now);
        let aborts = Vec::from_iter(due.map(|(id, due)| due.enforce(logs, id, term, now)));
        stream::iter(aborts).buffer_unordered(MAX_CHANGES).count().await;
    }
}

impl Deadline {
    /// Aborts the transaction. Only the first failure is logged, since the abort is retried each second.
    async fn enforce(&mut self, logs: &Logs, id: &str, term: u64, now: Instant) {
        let Err(error) = self.abort(logs, id, term).await else { return };
        self.at = now + RETRY_PAUSE;
        if !error.is_interruption() && !std::mem::replace(&mut self.has_failed, true) {
            tracing::warn!(transactional_id = id, %error, "a transaction has timed out, and its abort will be retried");
        }
    }

    async fn abort(self, logs: &Logs, id: &str, term: u64) -> Result<(), ServiceError> {
        let lock = logs.lock_transaction(id).await?;
        // The transaction may have ended meanwhile, and a new term gives it a new deadline.
        if lock.term() != term || lock.open_since_us() != Some(self.started_us) {
            return Ok(());
        }
        let started_us = Some(self.started_us);
        let new_producer_id = ProducerEpoch::random_id();
        lock.change(TransactionChange::Abort { started_us, new_producer_id }).await?;
        tracing::warn!(
            transactional_id = id,
            timeout_ms = self.timeout_ms,
            "a transaction has timed out: it was aborted, and its producer is fenced"
        );
        Ok(())
    }
}

/// Removes ids unless they were used meanwhile, and returns the number of changes that succeeded. A later check retries
/// the others.
async fn expire_all(logs: &Logs, ids: Vec<String>, before_us: u64) -> usize {
    let changes = Vec::from_iter(ids.into_iter().map(|id| expire(logs, id, before_us)));
    join_all(changes).await.iter().filter(|result| result.is_ok()).count()
}

async fn expire(logs: &Logs, id: String, before_us: u64) -> Result<(), ServiceError> {
    let lock = logs.lock_transaction(&id).await?;
    lock.change(TransactionChange::Expire { before_us }).await.map(drop)
}
