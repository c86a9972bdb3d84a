//! Remembers whether a login has succeeded, since a later rejection is then likely to pass.

use std::sync::atomic::{AtomicBool, Ordering};

use super::error::{KafkaError, KafkaErrorKind};
use crate::text::printable::printable;

/// How the logins of a run have gone so far.
#[derive(Debug, Default)]
pub(super) struct LoginHistory {
    has_succeeded: AtomicBool,
    /// Whether the user has been warned of a rejection since the last success.
    has_warned: AtomicBool,
}

impl LoginHistory {
    pub(super) fn note_success(&self) {
        self.has_succeeded.store(true, Ordering::Relaxed);
        self.has_warned.store(false, Ordering::Relaxed);
    }

    /// Turns a rejection into an outage if the same login has worked before. Amazon's brokers reject valid logins for a
    /// moment, when too many clients connect or a role's keys are renewed.
    pub(super) fn judge(&self, error: KafkaError) -> KafkaError {
        if error.kind != KafkaErrorKind::Login || !self.has_succeeded.load(Ordering::Relaxed) {
            return error;
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            let reason = printable(&error.message);
            tracing::warn!("{reason}; an earlier login has succeeded, so this one is retried");
        }
        KafkaError { kind: KafkaErrorKind::Unavailable, ..error }
    }
}
