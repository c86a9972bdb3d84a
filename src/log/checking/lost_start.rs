//! Finds the records that a standalone log has lost before its oldest segment.

use std::ops::Range;

use crate::log::base::system::dir::LogDir;
use crate::log::base::types::{LogError, Offset};
use crate::log::catalog::OutcomeWatch;
use crate::log::single::bounds::Bounds;

/// The lost offsets, unless all of them are deleted anyway.
pub(in crate::log) fn find(
    dir: &LogDir,
    watch: &mut OutcomeWatch,
) -> Result<Option<Range<Offset>>, LogError> {
    // The segments are listed first, since a writer that comes and goes meanwhile saves a later start.
    let listing = dir.list()?;
    let Some(oldest) = listing.segments.first() else { return Ok(None) };
    let bounds = if listing.has_bounds { Bounds::load(dir)? } else { None };
    let Some(lost) = bounds.and_then(|bounds| bounds.missing_before(oldest.base)) else {
        return Ok(None);
    };
    Ok((lost.end > watch.deleted_to()?).then_some(lost))
}

/// Lets the log's bounds begin at the end of the lost offsets. The caller holds the log's lock.
pub(super) fn accept(dir: &LogDir, lost: &Range<Offset>) -> Result<(), LogError> {
    let Some(bounds) = Bounds::load(dir)? else { return Ok(()) };
    Bounds { first: lost.end, ..bounds }.save(dir)?;
    Bounds::sync(dir)?;
    dir.sync()
}
