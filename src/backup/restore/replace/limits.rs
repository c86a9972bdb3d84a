//! Stops a replacement whose settings would take records from the live topic. No flag overrides that.

use std::time::Duration;

use crate::backup::restore::error::RestoreError;
use crate::backup::restore::plan::Plan;
use crate::log::{INDEX_ENTRY_BYTES, LogEntry, LogName, LogSettings, RecordRef};
use crate::text::time::now_us;

/// The limits of a new log that the live records in it didn't have before.
pub(super) struct NewLimits {
    log: LogName,
    max_age: Option<Duration>,
    max_bytes: Option<u64>,
    needs_keys: bool,
    now_us: u64,
    /// The size of the live records so far, without compression.
    n_bytes: u64,
}

impl NewLimits {
    /// Unless `counts_alike`, the live records may count more in the new log, so that even the same size limit is
    /// stricter. They may gather in fewer partitions, or have counted nothing while they waited to be packed.
    pub(super) fn of(
        plan: &Plan<'_>,
        new: &LogEntry,
        live: &LogSettings,
        counts_alike: bool,
    ) -> NewLimits {
        let retention = plan.retention_of(&new.settings);
        let before = plan.retention_of(live);
        let bytes_before = if counts_alike { before.max_bytes } else { None };
        NewLimits {
            log: new.name.clone(),
            max_age: if_stricter(retention.max_age, before.max_age),
            max_bytes: if_stricter(retention.max_bytes, bytes_before),
            needs_keys: new.settings.compact && !live.compact,
            now_us: now_us(),
            n_bytes: 0,
        }
    }

    /// Fails unless the new log keeps this live record, and those before it.
    pub(super) fn admit(&mut self, record: &RecordRef<'_>) -> Result<(), RestoreError> {
        if self.needs_keys && record.key.is_none() {
            return Err(RestoreError::KeyRequired { log: self.log.clone() });
        }

        self.n_bytes += record.frame_bytes + INDEX_ENTRY_BYTES;
        let age =
            Duration::from_micros(self.now_us.saturating_sub(record.timestamp_us.unwrap_or(0)));
        // A size limit promises to keep only seven eighths of itself.
        if let Some(max) = self.max_bytes.filter(|max| self.n_bytes > max - max / 8) {
            return Err(RestoreError::BeyondSize { log: self.log.clone(), max });
        }
        match self.max_age.filter(|max| age > *max) {
            Some(max) => Err(RestoreError::BeyondAge { log: self.log.clone(), max }),
            None => Ok(()),
        }
    }
}

fn if_stricter<T: Copy + Ord>(new: Option<T>, before: Option<T>) -> Option<T> {
    new.filter(|new| before.is_none_or(|before| *new < before))
}
