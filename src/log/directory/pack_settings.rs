//! Turns the settings of a log into the options of a pass, for a server and for the command line alike.

use std::time::Duration;

use crate::log::catalog::{LogEntry, LogSettings};
use crate::log::log::Log;
use crate::log::packing::options::PackOptions;
use crate::log::types::{LogError, Offset, max_segment_age};

impl LogEntry {
    /// Whether a pass has to stop that was planned for an `earlier` state of this log, and may remove the records below
    /// `keep_from`: the settings have changed, or some of those records have got a hold.
    pub(crate) fn outdates_pass(&self, earlier: &LogEntry, keep_from: Offset) -> bool {
        // A pass may go beyond a hold that lags too far. That hold stops it only if it has moved back.
        let unheld_to = earlier.hold().map_or(keep_from, |hold| hold.min(keep_from));
        self.settings != earlier.settings || self.hold().is_some_and(|hold| hold < unheld_to)
    }
}

impl LogSettings {
    /// The options of a pass without limits. `compress` is the result of `Catalog::is_compressed`, and
    /// `retain_deletes` applies unless the log has its own.
    pub(crate) fn pack_options(
        &self,
        compress: bool,
        retain_deletes: Option<Duration>,
        memory_bytes: u64,
    ) -> PackOptions {
        let is_limited = LogSettings::is_limited;
        PackOptions {
            compress,
            compact: self.compact,
            retain_deletes: self.retain_deletes.or(retain_deletes).filter(is_limited),
            memory_bytes,
            // Retention removes only whole packs.
            merge_bytes: self.retain_bytes.map_or(u64::MAX, |bytes| bytes / 4),
            merge_age: self.retain_age.filter(is_limited).map(max_segment_age),
            ..PackOptions::default()
        }
    }

    /// The offset from which records are younger than `compact_min_lag`.
    pub(crate) fn first_within_lag(&self, log: &Log, now_us: u64) -> Result<Offset, LogError> {
        let Some(lag) = self.compact_min_lag.filter(|lag| !lag.is_zero()) else {
            return Ok(log.append_offset());
        };
        let lag_us = lag.as_micros().try_into().unwrap_or(u64::MAX);
        // A compacted log has no evicted records, so this needn't read the catalog as `Log::offset_at_time` would.
        log.local_offset_at_time(now_us.saturating_sub(lag_us))
    }
}
