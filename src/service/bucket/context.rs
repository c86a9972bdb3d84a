//! What each step of a writer works with.

use std::time::Duration;

use super::served::ServedBucket;
use crate::service::Logs;

/// A server that leads, and its bucket.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) logs: &'a Logs,
    pub(super) served: &'a ServedBucket,
    /// The term in which the server leads. Changes of the catalog fail in any other term.
    pub(super) term: u64,
}

impl Context<'_> {
    /// The age from which records are evicted. None is, until an operator has confirmed a change of the bucket.
    pub(super) fn local_age(self) -> Option<Duration> {
        let catalog = self.logs.backend.cached_catalog()?;
        if catalog.bucket.as_ref().is_some_and(|state| state.former.is_some()) {
            return None;
        }
        self.served.settings.local_age
    }
}
