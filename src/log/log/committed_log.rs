//! The committed records of a log, for its users.

use std::ops::Range;
use std::sync::Arc;

use crate::log::format::record::Record;
use crate::log::reading::ends::Ends;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::reading::pack_status::PackStatus;
use crate::log::reading::scan::Scan;
use crate::log::reading::time_search::{end_of_span, stable_offset_at_time};
use crate::log::reading::view::{SegmentInfo, View};
use crate::log::types::{LogError, Offset};

/// A view of a log's committed records. They are never rolled back, whereas a consensus layer may still truncate the
/// tail of a [`Log`].
///
/// Cheap to clone. It may outlive its [`Log`].
///
/// [`Log`]: crate::log::Log
#[derive(Clone, Debug)]
pub struct CommittedLog {
    view: Arc<View>,
}

impl CommittedLog {
    /// The first frames of a range.
    pub(crate) fn frames(&self, range: Range<Offset>) -> Result<Frames, LogError> {
        Frames::read(&self.view, range, FrameForm::Expanded)
    }

    /// Like [`CommittedLog::frames`] for a client, which gets no deleted records.
    pub(crate) fn readable_frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        self.view.check_start(range.start)?;
        Frames::read(&self.view, range, form)
    }

    /// Records that belong to no open log, and to which none is added.
    pub(in crate::log) fn detached(view: View) -> CommittedLog {
        CommittedLog::new(Arc::new(view))
    }

    pub(in crate::log) fn view(&self) -> &View {
        &self.view
    }

    /// About the size of the frames in a range, before compression.
    pub(crate) fn frame_bytes(&self, range: Range<Offset>) -> Result<u64, LogError> {
        let mut n_bytes = 0;
        for segment in
            self.view.segments().iter().filter(|it| it.base < range.end && range.start < it.next())
        {
            n_bytes += segment.expanded_bytes(range.clone())?;
        }
        Ok(n_bytes)
    }

    pub(super) fn new(view: Arc<View>) -> CommittedLog {
        CommittedLog { view }
    }

    /// Reads one record.
    ///
    /// # Errors
    /// The errors of [`Log::read`](crate::log::Log::read).
    pub fn read(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read_stable(offset)
    }

    /// Reads records in order, starting at `from`, which may be the [append offset](CommittedLog::append_offset).
    ///
    /// # Errors
    /// `OutOfRange`.
    pub fn scan(&self, from: Offset) -> Result<Scan, LogError> {
        Scan::stable(&self.view, from)
    }

    /// What has become of the log's transactions.
    pub(crate) fn outcomes(&self) -> Arc<crate::log::transactions::Outcomes> {
        self.view.outcomes()
    }

    /// The log start offset: the first offset that is still kept.
    pub fn first_readable(&self) -> Offset {
        self.view.first_readable()
    }

    pub(crate) fn first_local(&self) -> Offset {
        self.view.first_local()
    }

    /// The end of the committed records that can be read.
    pub fn stable_offset(&self) -> Offset {
        self.view.stable_offset()
    }

    /// The offset after the last committed record, even if an open transaction keeps readers from getting there.
    #[must_use]
    pub fn append_offset(&self) -> Offset {
        self.view.append_offset()
    }

    /// All segments, in order. The last ones may hold records that aren't committed.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.view.infos()
    }

    /// The size of all frames and index entries.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// How much of the log is packed. Reads no file.
    #[must_use]
    pub fn pack_status(&self) -> PackStatus {
        PackStatus::of(&self.view)
    }

    /// The timestamps and checksums of the oldest and the newest committed record.
    ///
    /// # Errors
    /// A failed read.
    pub fn ends(&self) -> Result<Ends, LogError> {
        Ends::of(&self.view)
    }

    /// Like [`Log::offset_at_time`](crate::log::Log::offset_at_time), but searches only the records on the disk.
    ///
    /// # Errors
    /// A failed read.
    pub fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        stable_offset_at_time(&self.view, timestamp_us)
    }

    /// Whether the records on the disk begin with damage at `offset`. An aborted record counts as intact.
    pub(crate) fn is_damaged_at(&self, offset: Offset) -> Result<bool, LogError> {
        Ok(end_of_span(&self.view, offset)? > offset)
    }
}
