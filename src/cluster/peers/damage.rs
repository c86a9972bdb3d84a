//! Damage that a server meets while it runs: the others have the same records, so it gives out theirs.

use std::sync::{Mutex, PoisonError};

use rustix::io::Errno;

use crate::log::LogError;

/// The first damage that this server has met since its start.
#[derive(Debug, Default)]
pub(crate) struct Damage(Mutex<Option<String>>);

impl Damage {
    /// Reports that something couldn't be read, if that is damage, and none is known yet.
    pub(crate) fn note(&self, damage: &LogError) {
        // Other calls fail for want of files or memory, which passes.
        if let LogError::Io { source, .. } = damage
            && source.raw_os_error() != Some(Errno::IO.raw_os_error())
        {
            return;
        }
        let mut first = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if first.is_none() {
            let damage = damage.to_string();
            tracing::error!("{damage}; `proglog cluster status` says what to do");
            *first = Some(damage);
        }
    }

    pub(crate) fn first(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Whether another server may be able to read what this one can't.
pub(crate) const fn is_local_failure(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(_) | LogError::Io { .. } | LogError::EntryMissing { .. })
}
