//! Changes the stored rules and users, and decides for how long this server trusts its copy of them.
//!
//! Invariant: a node trusts its copy only if that has every change which was committed more than `TRUST_TIME` ago. So
//! a revoked right ends within that time on every node, also on one that is cut off or has just started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::backend::Backend;
use super::logs::Logs;
use crate::log::Catalog;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::security::AccessTrust;
use crate::service::ServiceError;
use crate::service::audit::Actor;

/// For how long after asking for a read index a node trusts what it has applied up to that index.
const TRUST_TIME: Duration = Duration::from_secs(30);

const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a failed renewal. Most failures come only after a long wait for a leader.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Logs {
    /// Commits a change, logs what it has changed, and waits until this server has applied it. Returns an outcome for
    /// each entry. `catalog` has to be from a read barrier after the request's arrival.
    pub(crate) async fn change_access(
        &self,
        actor: &Actor,
        catalog: &Catalog,
        change: AccessChange,
    ) -> Result<Vec<AccessOutcome>, ServiceError> {
        if let Err(reason) = change.check_size() {
            return Ok(change.rejected(&reason));
        }

        // Operators repeat all their changes in each round, which must not cause any write.
        let expected = catalog.access().evaluate(&change);
        if expected.edits.is_empty() && self.backend.is_catalog_durable() {
            return Ok(expected.outcomes);
        }

        let commit = self.backend.commit_access(change.clone());
        let outcomes = actor.record_access(&change, commit).await?;
        // The change is made, so no error may say that nothing was done.
        self.backend.read_barrier().await.map_err(|_| ServiceError::answer_lost())?;
        Ok(outcomes)
    }

    /// Whether the catalog in memory has any stored rule or user.
    pub(crate) fn has_stored_access(&self) -> bool {
        self.backend.cached_catalog().is_some_and(|catalog| !catalog.access().is_empty())
    }

    /// Gives a guard this server's rules and users, whenever they can be trusted. A standalone server has the only
    /// copy, so it trusts any catalog that it can read.
    pub(crate) fn connect_access(&self, trust: &AccessTrust) {
        // The guard may outlive the logs, and must not keep their directory locked.
        let backend = Arc::downgrade(&self.backend);
        let lease = self.backend.is_replicated().then(|| TrustLease::start(Weak::clone(&backend)));
        trust.connect(move || {
            // The lease is checked first, so that the catalog is at least as new as the lease's last renewal.
            if lease.as_ref().is_some_and(|lease| !lease.is_valid()) {
                return None;
            }
            Some(Arc::clone(backend.upgrade()?.cached_catalog()?.access()))
        });
    }
}

/// The time until which a node trusts its copy.
struct TrustLease {
    start: Instant,
    /// In milliseconds since `start`.
    end_ms: AtomicU64,
}

impl TrustLease {
    /// Returns an expired lease, which a task renews for as long as the backend exists.
    fn start(backend: Weak<dyn Backend>) -> Arc<TrustLease> {
        let lease = Arc::new(TrustLease { start: Instant::now(), end_ms: AtomicU64::new(0) });
        tokio::spawn(Arc::clone(&lease).keep_renewing(backend));
        lease
    }

    fn ms_at(&self, time: Instant) -> u64 {
        time.duration_since(self.start).as_millis() as u64
    }

    fn is_valid(&self) -> bool {
        self.ms_at(Instant::now()) < self.end_ms.load(Ordering::Acquire)
    }

    async fn keep_renewing(self: Arc<Self>, backend: Weak<dyn Backend>) {
        let mut has_warned = false;
        loop {
            let asked = Instant::now();
            let Some(backend) = backend.upgrade() else { return };
            let confirmed = backend.read_barrier().await.map(drop);
            drop(backend);

            if let Err(error) = confirmed {
                if !has_warned && !self.is_valid() {
                    has_warned = true;
                    tracing::warn!(
                        %error,
                        "this node can't confirm that its stored rules and users are current, so only its files count"
                    );
                }
                sleep(RETRY_PAUSE).await;
                continue;
            }

            self.end_ms.store(self.ms_at(asked + TRUST_TIME), Ordering::Release);
            if has_warned {
                has_warned = false;
                tracing::warn!("the stored rules and users count again");
            }
            sleep_until(asked + RENEWAL_INTERVAL).await;
        }
    }
}
