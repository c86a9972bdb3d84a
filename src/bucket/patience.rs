//! Lets a command wait out an outage of the store. A server needs none of this, because its next cycle tries again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use object_store::Error;
use tokio::time::Instant;

/// For how long one request is repeated. S3 may respond with 503 for minutes while it scales.
const MAX_OUTAGE: Duration = Duration::from_secs(10 * 60);

const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// Decides whether a failed request is sent again.
#[derive(Debug, Default)]
pub(super) struct Patience {
    has_succeeded: AtomicBool,
}

impl Patience {
    pub(super) fn note_success(&self) {
        self.has_succeeded.store(true, Ordering::Relaxed);
    }

    /// The pause before the next attempt of a request that was first sent at `begun`. `None` if it has failed for good.
    pub(super) fn pause_after(&self, error: &Error, begun: Instant) -> Option<Duration> {
        let waited = begun.elapsed();
        (waited < MAX_OUTAGE && self.may_pass(error))
            .then(|| (waited / 2).clamp(MIN_PAUSE, MAX_PAUSE))
    }

    fn may_pass(&self, error: &Error) -> bool {
        let text = error.to_string();
        match text.split_once("status code: ") {
            Some((_, status)) => {
                ["408", "429", "500", "502", "503", "504"].iter().any(|it| status.starts_with(it))
            }
            // If the store has never responded, its address is more likely wrong.
            None => {
                matches!(error, Error::Generic { .. }) && self.has_succeeded.load(Ordering::Relaxed)
            }
        }
    }
}
