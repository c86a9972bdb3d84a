//! The damage that this node knows of. Whoever meets it first, it becomes a finding of the scrub, which starts a repair
//! and ends with the damage. Only damage that has stopped the applier is kept apart, since that lasts until a restart.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use crate::locks::Mutex;
use crate::log::node::replica::DamageObserver;
use crate::log::{LogError, LogId, LogName};
use crate::service::health::ScrubState;
use crate::wire::peers::{NodeInfo, Repair};

#[derive(Debug)]
pub(crate) struct Damage {
    scrub: Arc<ScrubState>,
    /// The damage that has stopped the applier, such as a lost WAL, and whether a restart leads to its repair.
    fatal: OnceLock<(String, Repair)>,
    /// A peer that has records which this node has just failed to serve, since the peer's copy doesn't fit its own.
    pub(crate) better_peer: Mutex<Option<u64>>,
}

impl Damage {
    pub(crate) fn new(dir: &Path, scrub: Option<Arc<ScrubState>>) -> Damage {
        Damage {
            scrub: scrub.unwrap_or_else(|| Arc::new(ScrubState::unsaved(dir))),
            fatal: OnceLock::new(),
            better_peer: Mutex::default(),
        }
    }

    /// Records and logs the damage that has stopped the applier.
    pub(crate) fn note_fatal(&self, damage: &LogError, needs_only_restart: bool) {
        let repair = if needs_only_restart && self.scrub.repairs.is_on() {
            Repair::AfterRestart
        } else {
            Repair::Unspecified
        };
        if self.fatal.set((damage.to_string(), repair)).is_ok() {
            tracing::error!("{damage}; `proglog cluster status` says what to do");
        }
    }

    pub(crate) fn first(&self) -> Option<String> {
        self.fatal.get().map(|(damage, _)| damage.clone()).or_else(|| self.scrub.summary())
    }

    /// Adds the damage to this node's gossip, and whether the node expects to repair it.
    pub(crate) fn add_to(&self, info: NodeInfo) -> NodeInfo {
        // The damage is read first. A new finding would otherwise look like one that is never repaired.
        let damage = self.first().unwrap_or_default();
        let (repair, repair_obstacle) = match self.fatal.get() {
            Some((_, repair)) => (*repair, String::new()),
            None => self.scrub.repairs.outlook(&self.scrub.findings()),
        };
        NodeInfo { damage, repair: repair.into(), repair_obstacle, ..info }
    }
}

impl DamageObserver for Damage {
    fn note(&self, name: &LogName, id: LogId, error: &LogError) {
        self.scrub.note_in(name, id, error);
    }
}

/// Whether a peer may be able to read what this node can't.
pub(crate) const fn is_local_failure(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(_) | LogError::Io { .. } | LogError::EntryMissing { .. })
}
