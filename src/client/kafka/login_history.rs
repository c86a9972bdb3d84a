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
    /// Notes the result of a login. A rejection becomes an outage if the same login has worked before, because Amazon's
    /// brokers reject valid logins for a moment, when too many clients connect or a role's keys are renewed.
    pub(super) fn judge<T>(&self, login: Result<T, KafkaError>) -> Result<T, KafkaError> {
        let Err(error) = login else {
            self.has_succeeded.store(true, Ordering::Relaxed);
            self.has_warned.store(false, Ordering::Relaxed);
            return login;
        };
        if error.kind != KafkaErrorKind::Login || !self.has_succeeded.load(Ordering::Relaxed) {
            return Err(error);
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            let reason = printable(&error.message);
            tracing::warn!("{reason}; an earlier login has succeeded, so this one is retried");
        }
        Err(KafkaError { kind: KafkaErrorKind::Unavailable, ..error })
    }
}
