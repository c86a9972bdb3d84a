//! The [`Bounds`] of a log in a backup, which show that its first or its last segment is missing.
//!
//! The backup decides itself when to save them. Other writers give up the saved end while they have the log open, and
//! so a run that is killed would erase the proof of a loss. And a pass without new records doesn't touch the file.
//!
//! Invariants, also after a power cut
//! - The saved end is raised only once its records are durable, and lowered only by accepting a loss.
//! - The saved start is raised durably before a segment is removed.

use crate::log::base::system::dir::LogDir;
use crate::log::base::types::{LogError, Offset};
use crate::log::log::Log;
use crate::log::single::bounds::{Bounds, create_empty_segment};

/// What the files of a copy say about its offsets.
#[derive(Debug)]
pub(super) struct CopyBounds {
    pub(super) saved: Option<Bounds>,
    /// Whether finishing the copy saves its bounds even if it has a single segment.
    pub(super) is_kept: bool,
    /// The base offset of the oldest segment, if a later one is missing. The open log begins after the missing one.
    pub(super) before_hole: Option<Offset>,
}

impl CopyBounds {
    pub(super) fn load(log: &Log, keeps_bounds: bool) -> Result<CopyBounds, LogError> {
        let listing = log.dir().list()?;
        let saved = if listing.has_bounds { Bounds::load(log.dir())? } else { None };
        let oldest = listing.segments.first().map(|oldest| oldest.base);
        let before_hole = oldest.filter(|base| *base < log.first_local());
        Ok(CopyBounds { saved, is_kept: keeps_bounds || saved.is_some(), before_hole })
    }

    /// Gives an empty segment to a copy that has lost all of them, if its bounds say where it began. The copy then
    /// lacks only its end. Returns whether there are such bounds.
    pub(super) fn replace_lost_segments(dir: &LogDir) -> Result<bool, LogError> {
        let Some(Bounds { first, .. }) = Bounds::load(dir)?.filter(Bounds::has_end) else {
            return Ok(false);
        };
        create_empty_segment(dir, first)?;
        Ok(true)
    }
}
