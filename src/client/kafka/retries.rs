//! Decides whether a failed request is sent again, and waits until then.

use std::time::Duration;

use tokio::time::sleep_until;

use super::error::KafkaError;
use crate::client::RetryConfig;
use crate::client::backoff::Backoff;

/// After this many failures in a row, which take a few seconds, the user is told what the client is waiting for.
const FAILURES_UNTIL_WARNING: u32 = 7;

/// The failures of one call since its last progress.
pub(super) struct Retries {
    backoff: Backoff,
    total: Duration,
    n_failures: u32,
    is_exhausted: bool,
}

impl Retries {
    pub(super) fn new(total: Duration) -> Retries {
        let first_pause = Duration::from_millis(50);
        let config = RetryConfig { total, first_pause, max_pause: Duration::from_secs(2) };
        Retries { backoff: Backoff::new(&config), total, n_failures: 0, is_exhausted: false }
    }

    pub(super) fn reset(&mut self) {
        *self = Retries::new(self.total);
    }

    pub(super) const fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Waits for the next attempt. Returns the error if it is permanent, or if the time is up.
    pub(super) async fn pause(&mut self, error: KafkaError) -> Result<(), KafkaError> {
        if !error.is_transient() || self.is_exhausted {
            return Err(error);
        }
        let Some(time) = self.backoff.next_attempt(None) else {
            self.is_exhausted = true;
            return Err(error);
        };
        self.n_failures += 1;
        if self.n_failures == FAILURES_UNTIL_WARNING {
            tracing::warn!("{error}; retrying for up to {:?}", self.total);
        }
        sleep_until(time).await;
        Ok(())
    }

    /// Repeats a call until it succeeds, and until its result has no transient error in `errors`, either. When the time
    /// is up, the last result is returned with those errors.
    pub(super) async fn run<T, F: Future<Output = Result<T, KafkaError>>>(
        mut self,
        call: impl Fn() -> F,
        errors: impl Fn(&T) -> Vec<&KafkaError>,
    ) -> Result<T, KafkaError> {
        loop {
            let result = call().await;
            let error = match &result {
                Ok(value) => errors(value).into_iter().find(|error| error.is_transient()),
                Err(error) => Some(error),
            };
            let Some(error) = error.cloned() else { return result };
            if self.pause(error).await.is_err() {
                return result;
            }
        }
    }
}
