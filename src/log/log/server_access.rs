//! The log's methods that only a server and `append --rotate` need.

use crate::log::log::Log;
use crate::log::opening::missing_files::MissingFiles;
use crate::log::reading::segment_size::SegmentSize;
use crate::log::types::LogError;

impl Log {
    /// What each segment counts towards a size limit.
    pub(crate) fn segment_sizes(&self) -> Vec<SegmentSize> {
        SegmentSize::of_all(&self.view)
    }

    /// The files that are gone, and that the log doesn't have open either.
    pub(crate) fn missing_files(&self) -> MissingFiles {
        MissingFiles::of(&self.view, &self.recovery)
    }

    /// Rolls at the latest at this size, until the log is closed. It is for a log that was opened before its server's
    /// size limit was known.
    pub(crate) fn lower_segment_bytes(&self, max_bytes: u64) {
        self.writer().lower_segment_bytes(max_bytes);
    }

    /// Frees the disk space that is reserved ahead of the records, and reserves no more in the active segment.
    pub(crate) fn release_preallocation(&self) {
        self.writer().release_preallocation();
    }

    /// Like [`Log::seal`], also while appends wait for free space. Compacting the segment may be what frees some.
    pub(crate) fn seal_to_pack(&self) -> Result<(), LogError> {
        let mut writer = self.writer();
        writer.resume_without_space()?;
        if writer.is_active_empty() { Ok(()) } else { writer.roll() }
    }
}
