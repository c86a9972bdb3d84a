//! Lets a scan return a stored batch as it is, for a reader that can use its records in Kafka's encoding.

use std::ops::Range;

use super::Scan;
use super::isolation_state::Step;
use crate::log::format::record::RecordRef;
use crate::log::format::stored_batch::{StoredBatch, StoredFrame};
use crate::log::types::{LogError, Offset};

/// What [`Scan::next_item`] returns.
pub(crate) enum ScanItem<'a> {
    Record(RecordRef<'a>),
    Batch(StoredFrame<'a>),
}

impl ScanItem<'_> {
    pub(in crate::log) fn offsets(&self) -> Range<Offset> {
        match self {
            ScanItem::Record(record) => record.offset..record.offset.next(),
            ScanItem::Batch(stored) => stored.batch.offset..stored.batch.end(),
        }
    }
}

impl Scan {
    /// Like [`Scan::next_record`], but returns a whole stored batch if it begins at the next record, the scan would
    /// return all of its records, and `takes_whole` accepts it.
    #[inline(always)]
    pub(crate) fn next_item(
        &mut self,
        takes_whole: impl Fn(&StoredBatch) -> bool,
    ) -> Option<Result<ScanItem<'_>, LogError>> {
        let held = loop {
            if let Some(n_bytes) = self.lendable_len() {
                break Some(n_bytes);
            }
            match self.prepare() {
                Ok(Step::Lend) => break None,
                Ok(Step::Repeat) => {}
                Ok(Step::Pause) => return None,
                Err(error) => return Some(Err(error)),
            }
        };
        // All records of a batch belong to one transaction, so the decision holds for all of them.
        if held.is_none()
            && let Some(current) = &mut self.current
            && let Some(batch) = current.whole_batch(self.at)
            && takes_whole(&batch)
            && current.cursor.load_whole_batch(current.end)
        {
            return self.lend_batch(&batch);
        }
        self.lend(held).map(|record| record.map(ScanItem::Record))
    }

    fn lend_batch(&mut self, batch: &StoredBatch) -> Option<Result<ScanItem<'_>, LogError>> {
        let current = self.current.as_mut()?;
        current.cursor.advance_in_batch(batch.end());
        self.at = batch.end();
        let stored = current.cursor.stored_frame();
        Some(
            stored
                .map(ScanItem::Batch)
                .map_err(|error| current.failure(&self.view, error, batch.offset)),
        )
    }
}
