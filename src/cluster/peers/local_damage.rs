//! Tracks damage that this node finds in its log while it runs. It then serves its peers' copies.

use std::sync::Arc;

use rustix::io::Errno;

use crate::locks::Mutex;
use crate::log::LogError;
use crate::service::vitals::ScrubState;
use crate::wire::peers::{NodeInfo, Repair};

/// The damage that this node knows of.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    /// Keeps the damage in segments across restarts. A node that a program embeds has none.
    scrub: Option<Arc<ScrubState>>,
    /// The first other damage since the start, such as a lost directory.
    first: Mutex<Option<String>>,
    /// A peer that has records which this node has just failed to serve, since the peer's copy doesn't fit its own.
    pub(crate) better_peer: Mutex<Option<u64>>,
}

impl Damage {
    pub(crate) fn new(scrub: Option<Arc<ScrubState>>) -> Damage {
        Damage { scrub, ..Damage::default() }
    }

    /// Records and logs a failed read, if it shows new damage.
    pub(crate) fn note(&self, damage: &LogError) {
        if self.scrub.as_ref().is_some_and(|scrub| scrub.note(damage)) {
            return;
        }
        // Other I/O errors, such as running out of files or memory, are transient.
        if let LogError::Io { source, .. } = damage
            && source.raw_os_error() != Some(Errno::IO.raw_os_error())
        {
            return;
        }
        let mut first = self.first.lock();
        if first.is_none() {
            let damage = damage.to_string();
            tracing::error!("{damage}; `proglog cluster status` says what to do");
            *first = Some(damage);
        }
    }

    pub(crate) fn first(&self) -> Option<String> {
        let first = self.first.lock().clone();
        first.or_else(|| self.scrub.as_ref()?.summary())
    }

    /// Adds the damage to this node's gossip, and whether the node expects to repair it.
    pub(crate) fn add_to(&self, info: NodeInfo) -> NodeInfo {
        // The damage is read first. A new finding would otherwise look like one that is never repaired.
        let damage = self.first().unwrap_or_default();
        let has_other_damage = self.first.lock().is_some();
        let (repair, repair_obstacle) = match &self.scrub {
            Some(scrub) if !has_other_damage => scrub.repairs.outlook(&scrub.findings()),
            _ => (Repair::Unspecified, String::new()),
        };
        NodeInfo { damage, repair: repair.into(), repair_obstacle, ..info }
    }
}

/// Whether a peer may be able to read what this node can't.
pub(crate) const fn is_local_failure(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(_) | LogError::Io { .. } | LogError::EntryMissing { .. })
}
