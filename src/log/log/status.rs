//! What a log can tell about itself: its configuration, its sizes, and the times of its records.

use crate::log::catalog::EvictionWatch;
use crate::log::log::Log;
use crate::log::reading::ends::Ends;
use crate::log::reading::time_search::stable_offset_at_time;
use crate::log::reading::view::{LogStart, SegmentInfo};
use crate::log::types::{LogConfig, LogError, Offset, Recovery};

impl Log {
    /// The configuration that the log was opened with.
    #[must_use]
    pub(crate) fn config(&self) -> &LogConfig {
        &self.config
    }

    /// The recovery report: the problems that opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// All segments, in order.
    #[must_use]
    pub(crate) fn segments(&self) -> Vec<SegmentInfo> {
        self.view.infos()
    }

    /// The base offset of the active segment.
    pub(crate) fn active_base(&self) -> Offset {
        self.view.segments().last().map_or(Offset(0), |active| active.base)
    }

    /// The free space on the log's disk; `u64::MAX` if that is unknown.
    pub(crate) fn available_bytes(&self) -> u64 {
        let files = self.view.segments().last().and_then(|active| active.files().ok());
        files.and_then(|files| files.store.available_bytes()).unwrap_or(u64::MAX)
    }

    /// The size of all frames and index entries.
    #[must_use]
    pub(crate) fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// The timestamps and checksums of the oldest and the newest record.
    ///
    /// # Errors
    /// A failed read.
    pub(crate) fn ends(&self) -> Result<Ends, LogError> {
        Ends::of(&self.view)
    }

    /// The newest record's timestamp in Unix microseconds, even if that record has been removed
    /// since. An appended record with an older timestamp gets this one instead. `None` if no record
    /// has had a timestamp yet. Costs one atomic load.
    #[must_use]
    pub(crate) fn last_timestamp_us(&self) -> Option<u64> {
        Some(self.view.last_timestamp_us()).filter(|time| *time > 0)
    }

    /// The first offset whose timestamp is `timestamp_us` (Unix microseconds) or later; the
    /// end of the readable records if there is none.
    ///
    /// # Errors
    /// `Evicted` if that may be the offset of an evicted record, or a failed read.
    pub fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        let found = self.local_offset_at_time(timestamp_us)?;
        let first_readable = self.first_readable();
        if found <= first_readable {
            EvictionWatch::new(&self.dir, None).check_time(first_readable, timestamp_us)?;
        }
        Ok(found)
    }

    /// Like [`Log::offset_at_time`], but searches only the records on the disk.
    pub(in crate::log) fn local_offset_at_time(
        &self,
        timestamp_us: u64,
    ) -> Result<Offset, LogError> {
        stable_offset_at_time(&self.view, timestamp_us)
    }
}
