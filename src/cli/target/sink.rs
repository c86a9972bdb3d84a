//! What the scan of a directory or a server is asked for, and what it yields: records and gaps.

use std::ops::Range;

use crate::log::{Offset, Visitor};
use crate::records::filter::RecordFilter;

/// The records to read.
pub(crate) struct ScanRequest<'a> {
    pub(crate) offsets: Range<Offset>,
    pub(crate) filter: Option<&'a RecordFilter>,
    pub(crate) skips_corrupt: bool,
    /// About how many bytes the caller takes, so that a server sends no more at a time. With 0, the server decides.
    pub(crate) max_bytes: u32,
}

/// Records that can't be read any more.
pub(crate) struct Gap {
    pub(crate) offsets: Range<Offset>,
    /// The damage that was skipped; `None` if a repair has discarded the records.
    pub(crate) damage: Option<String>,
}

/// Gets the matching records of a scan, and its gaps.
pub(crate) trait Sink: Visitor {
    /// Gets a gap, which may reach beyond the range.
    fn skip(&mut self, gap: Gap);

    /// Called before the scan waits for a server.
    fn pause(&mut self) {}
}
