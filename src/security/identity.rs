//! An authenticated caller, with all that rules can ask about it.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::subject::Subject;
use super::verdict_cache::VerdictCache;

/// The caller of one request, or of one Kafka connection.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) subject: Subject,
    /// Whether it has logged in as a stored user. The policy file then doesn't apply, because whoever may create users
    /// could otherwise take a name that the file trusts.
    pub(crate) is_stored: bool,
    /// The whole name in its certificate, by RFC 2253.
    pub(crate) certificate_name: Option<Arc<str>>,
    pub(crate) host: Option<IpAddr>,
    /// Set once a check has failed only because the node doesn't trust the stored rules.
    pub(crate) lacked_trust: AtomicBool,
    pub(crate) verdicts: VerdictCache,
}

impl Identity {
    /// Whether a response to this caller may have a rejection or a gap that is due to a lack of trust.
    pub(crate) fn lacked_trust(&self) -> bool {
        self.lacked_trust.load(Ordering::Relaxed)
    }
}
