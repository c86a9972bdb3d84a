//! What each step of a writer works with.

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
