//! How a guard gets the rules and users that its server has stored.

use std::fmt;
use std::sync::{Arc, OnceLock};

use crate::log::access::StoredAccess;

/// What a guard may use of the stored rules and users, at one moment.
#[derive(Clone, Debug)]
pub(crate) enum UsableAccess {
    /// The server runs without `--stored-access`.
    Off,
    /// The server can't tell whether its copy is current, so a right that it has stored may have been revoked.
    Untrusted,
    Trusted(Arc<StoredAccess>),
}

type Source = dyn Fn() -> Option<Arc<StoredAccess>> + Send + Sync;

/// Leads from a guard to the catalog, which is opened later. Nothing is trusted until then.
#[derive(Default)]
pub(crate) struct AccessTrust {
    source: OnceLock<Box<Source>>,
}

impl AccessTrust {
    /// The rules and users, if they can be trusted now. Never waits.
    pub(crate) fn current(&self) -> Option<Arc<StoredAccess>> {
        self.source.get().and_then(|source| source())
    }

    /// Sets the function that [`AccessTrust::current`] calls. Only the first call counts.
    pub(crate) fn connect(
        &self,
        source: impl Fn() -> Option<Arc<StoredAccess>> + Send + Sync + 'static,
    ) {
        self.source.get_or_init(|| Box::new(source));
    }
}

impl fmt::Debug for AccessTrust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessTrust")
    }
}
