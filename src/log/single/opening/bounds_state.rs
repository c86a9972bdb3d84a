//! What an open log knows of the file with its [`Bounds`], and what opening the log does with that file.

use std::ops::Range;

use crate::log::base::system::dir::{Listing, LogDir};
use crate::log::base::types::{CommitPolicy, LogConfig, LogError, Offset};
use crate::log::single::bounds::Bounds;

#[derive(Debug, Default)]
pub(in crate::log) struct KeptBounds {
    /// The content of the file when the log was opened.
    pub(in crate::log) found: Option<Bounds>,
    /// Whether closing the log saves the file.
    pub(in crate::log) is_kept: bool,
    /// The offsets that are missing before the oldest segment. The file stays while there are any.
    pub(in crate::log) lost_start: Option<Range<Offset>>,
}

impl KeptBounds {
    /// Reads the file of a log that is being opened.
    pub(in crate::log) fn load(
        dir: &LogDir,
        listing: &Listing,
        config: &LogConfig,
    ) -> Result<KeptBounds, LogError> {
        if !listing.has_bounds {
            return Ok(KeptBounds::default());
        }
        // A node's checkpoint has the bounds of its logs.
        if config.commit != CommitPolicy::OnAppend {
            return Bounds::remove(dir).map(|()| KeptBounds::default());
        }
        let found = Bounds::load(dir)?;
        let oldest = listing.segments.first();
        let lost_start =
            found.zip(oldest).and_then(|(found, oldest)| found.missing_before(oldest.base));
        if dir.is_in_incomplete_copy() {
            // A copy that isn't finished may be cut back, so only a lost start counts.
            let Some(lost) = &lost_start else {
                return Bounds::remove(dir).map(|()| KeptBounds::default());
            };
            let found = Some(Bounds::without_end(lost.start));
            return Ok(KeptBounds { found, is_kept: true, lost_start });
        }
        // A caller that starts a new log behind the old one's end uses no offset twice.
        if oldest.is_none() && found.is_some_and(|found| found.end <= config.initial_offset) {
            return Bounds::remove(dir).map(|()| KeptBounds::default());
        }
        Ok(KeptBounds { found, is_kept: true, lost_start })
    }

    /// Gives a log that has lost all segments an empty one, and returns the new listing. The log then opens as damaged,
    /// which a default log has to, or else its server and all named logs would be unavailable.
    pub(in crate::log) fn ensure_segment(
        &self,
        dir: &LogDir,
        listing: Listing,
    ) -> Result<Listing, LogError> {
        let Some(found) = self.found else { return Ok(listing) };
        if !listing.segments.is_empty() {
            return Ok(listing);
        }
        let base = found.start_without_segments();
        for path in [dir.store_path(base), dir.index_path(base)] {
            dir.replace_file(&path, |_| Ok(()))?;
        }
        dir.list()
    }

    /// Removes the file of an intact log whose end is about to move, unless it proves a loss.
    pub(in crate::log) fn begin_writing(&self, dir: &LogDir) -> Result<(), LogError> {
        match &self.lost_start {
            Some(Range { start, end }) => tracing::warn!(
                "the oldest segments in {} are missing, from offset {start} on; if that is intended, \
                 `truncate --before {end}` for this log accepts it. Until then, backups keep those \
                 records, so a restore brings them back",
                dir.path.display()
            ),
            None if self.is_kept => Bounds::remove(dir)?,
            None => {}
        }
        Ok(())
    }
}
