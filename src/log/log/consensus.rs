//! The log's methods for a consensus layer, which decides what is committed, and truncates what never will be.

use std::sync::Arc;

use crate::log::log::{CommittedLog, Log};
use crate::log::types::{CommitPolicy, LogError, Offset};

impl Log {
    /// The end of the committed records, as defined by [`CommitPolicy`]: [`Log::truncate_after`] never removes those
    /// below it. [`Log::durable_offset`] says what survives a power failure. It is at most the stable offset.
    #[must_use]
    pub(crate) fn committed_offset(&self) -> Offset {
        self.committed.stable_offset()
    }

    /// The log as its users should see it, if a consensus layer decides what is committed.
    #[must_use]
    pub(crate) fn committed(&self) -> CommittedLog {
        CommittedLog::new(Arc::clone(&self.committed))
    }

    /// Marks all records below `up_to` as committed, for [`CommitPolicy::Explicit`], and wakes the
    /// threads that wait for them. The committed offset never decreases, and never passes the end of
    /// the log. Doesn't wait for a write or a sync.
    pub(crate) fn commit(&self, up_to: Offset) {
        if self.config.commit == CommitPolicy::OnAppend {
            return;
        }
        let _committing = self.committing.lock();
        let up_to = up_to.min(self.view.append_offset());
        if up_to > self.committed.append_offset() {
            self.committed.set_append_offset(up_to);
        }
    }

    /// Hides the records below `offset` from readers of committed records.
    pub(in crate::log) fn raise_trimmed_to(&self, offset: Offset) {
        self.committed.raise_trimmed_to(offset);
    }

    /// Truncates the tail: removes the records from `offset` on. For consensus layers.
    ///
    /// # Errors
    /// `Committed` if one of them is committed, `OutOfRange` if `offset` is not in the log, `Catalog` if the log has an
    /// open transaction, `Damaged`, `Closed`, or an I/O error. After an I/O error in mid-truncation, the log rejects
    /// appends until it's opened again; after a full disk [`Log::resume`] finishes the truncation.
    pub(crate) fn truncate_after(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        // After a failed `truncate_before` the list still begins with the segment that was being
        // removed. It must not become the newest one, since its files may be gone.
        self.remove_below(self.view.first_local(), &mut lock)?;

        let mut writer = self.group_commit.writer();
        if let Some(rejection) = writer.rejection() {
            return Err(rejection);
        }
        let lowest = self.view.first_local();
        let next = self.view.append_offset();
        if offset < lowest || offset > next {
            return Err(self.view.out_of_range(offset));
        }
        if offset == next {
            return Ok(());
        }

        self.check_none_open()?;
        let committing = self.committing.lock();
        let committed =
            self.committed.append_offset().max(self.packed_end()).max(self.deleted_to());
        if offset < committed {
            return Err(LogError::Committed { offset, committed });
        }
        if let Some(batch) =
            self.view.stored_batch_at(offset)?.filter(|batch| batch.offset < offset)
        {
            // A server has acknowledged the batch, and its frame can't be cut.
            return Err(LogError::Committed { offset, committed: batch.end() });
        }

        self.dir.remove_producers()?;
        writer.truncate_after(offset, committing)
    }

    /// Records below this offset are in packs or have superseded others, so they were committed.
    fn packed_end(&self) -> Offset {
        let segments = self.view.segments();
        let heads = segments.iter().filter_map(|segment| segment.pack.as_ref());
        heads.map(|head| head.end.max(head.compacted_to)).max().unwrap_or_default()
    }
}
