//! Lets a command wait out an outage of the store. A server needs none of this, because its next cycle tries again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use object_store::Error;
use tokio::time::Instant;

/// For how long one request is repeated. S3 may respond with 503 for minutes while it scales.
const MAX_OUTAGE: Duration = Duration::from_secs(10 * 60);

const MIN_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The codes of S3's errors that Amazon's clients retry although their status may be 400.
const TRANSIENT_CODES: [&str; 8] = [
    "RequestTimeout",
    "RequestTimeoutException",
    "PriorRequestNotComplete",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "RequestThrottled",
    "RequestLimitExceeded",
];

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
            Some((_, response)) => is_transient(response),
            // If the store has never responded, its address is more likely wrong.
            None => {
                matches!(error, Error::Generic { .. }) && self.has_succeeded.load(Ordering::Relaxed)
            }
        }
    }
}

/// Whether a response, given as its status followed by its body, reports a failure that may pass.
fn is_transient(response: &str) -> bool {
    match response.get(..3).and_then(|status| status.parse::<u16>().ok()) {
        // The server lacks a feature or a version of HTTP.
        Some(501 | 505) => false,
        // Proxies have statuses of their own: 499 for a request that was cut off, and Cloudflare's from 520 on.
        Some(408 | 429 | 499..=599) => true,
        _ => TRANSIENT_CODES.iter().any(|code| response.contains(&format!("<Code>{code}</Code>"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_waited_out_and_a_mistake_is_not() {
        let is_retried = |status: u16, code: &str| {
            let body = format!("<Error><Code>{code}</Code></Error>");
            let text = format!("Server returned non-2xx status code: {status} X: {body}");
            let error = Error::Generic { store: "S3", source: text.into() };
            Patience::default().pause_after(&error, Instant::now()).is_some()
        };
        for status in [408, 429, 499, 500, 503, 509, 520, 521, 522, 523, 524, 530] {
            assert!(is_retried(status, "Any"), "{status}");
        }
        assert!(is_retried(400, "RequestTimeout") && is_retried(400, "Throttling"));
        for (status, code) in [
            (400, "ExpiredToken"),
            (403, "RequestTimeTooSkewed"),
            (404, "NoSuchBucket"),
            (501, "NotImplemented"),
        ] {
            assert!(!is_retried(status, code), "{code}");
        }
    }
}
