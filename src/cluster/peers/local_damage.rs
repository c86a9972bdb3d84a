//! Tracks damage that this node finds in its log while it runs. It then serves its peers' copies.

use rustix::io::Errno;

use crate::locks::Mutex;
use crate::log::LogError;

/// The first damage that this node has found since it started.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    first: Mutex<Option<String>>,
    /// A peer that has records which this node has just failed to serve, since the peer's copy doesn't fit its own.
    pub(crate) better_peer: Mutex<Option<u64>>,
}

impl Damage {
    /// Records and logs a failed read, if it is the first one that means damage.
    pub(crate) fn note(&self, damage: &LogError) {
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
        self.first.lock().clone()
    }
}

/// Whether a peer may be able to read what this node can't.
pub(crate) const fn is_local_failure(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(_) | LogError::Io { .. } | LogError::EntryMissing { .. })
}
