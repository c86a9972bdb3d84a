//! The lease under which a node trusts its copy of the stored rules and users.
//!
//! Invariant: a node trusts its copy only if that has every change which was committed more than `TRUST_TIME` ago. So
//! a revoked right ends within that time on every node, also on one that is cut off or has just started.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::backend::Backend;

/// For how long after asking for a read index a node trusts what it has applied up to that index.
const TRUST_TIME: Duration = Duration::from_secs(30);

const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

/// The pause after a failed renewal. Most failures come only after a long wait for a leader.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The time until which a node trusts its copy.
pub(super) struct TrustLease {
    start: Instant,
    /// In milliseconds since `start`.
    end_ms: AtomicU64,
}

impl TrustLease {
    /// Returns an expired lease, which a task renews for as long as the backend exists.
    pub(super) fn start(backend: Weak<dyn Backend>) -> Arc<TrustLease> {
        let lease = Arc::new(TrustLease { start: Instant::now(), end_ms: AtomicU64::new(0) });
        tokio::spawn(Arc::clone(&lease).keep_renewing(backend));
        lease
    }

    fn ms_at(&self, time: Instant) -> u64 {
        time.duration_since(self.start).as_millis() as u64
    }

    pub(super) fn is_valid(&self) -> bool {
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
