//! The progress of a server's start.

use std::sync::Arc;

use crate::locks::RwLock;
use crate::log::{LogError, RecoveryProgress};
use crate::service::ServiceError;

/// How far the opening of a log is, shared between the log that is being opened and those that report it.
#[derive(Clone, Debug, Default)]
pub struct ProgressNote(Arc<RwLock<StartProgress>>);

#[derive(Clone, Debug, Default)]
struct StartProgress {
    recovery: RecoveryProgress,
    /// Why the node still waits for its cluster, if it does.
    wait: Option<String>,
}

impl ProgressNote {
    /// Replaces the progress of recovery.
    pub(crate) fn set(&self, progress: RecoveryProgress) {
        self.0.write().recovery = progress;
    }

    /// Returns the latest progress of recovery.
    #[must_use]
    pub fn get(&self) -> RecoveryProgress {
        self.0.read().recovery
    }

    /// Notes why the node still waits for its cluster, as a clause.
    pub(crate) fn wait(&self, reason: String) {
        self.0.write().wait = Some(reason);
    }

    /// The error of calls until the log is open.
    pub(crate) fn refusal(&self) -> ServiceError {
        match self.reason_to_wait() {
            Some(reason) => ServiceError::from(LogError::WaitsForCluster { reason }),
            None => ServiceError::starting(self.get()),
        }
    }

    /// Returns why the node still waits for its cluster, if it does.
    #[must_use]
    pub fn reason_to_wait(&self) -> Option<String> {
        self.0.read().wait.clone()
    }
}
