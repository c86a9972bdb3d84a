//! Checks a batch before any of it is encoded.

use std::borrow::Borrow;

use super::Writer;
use super::active_segment::MAX_BATCH_BYTES;
use crate::log::format::record::NewRecord;
use crate::log::format::stored_batch::StorableRecords;
use crate::log::index::{ENTRY_BYTES, Index};
use crate::log::types::{LogError, Offset, TransactionError};
use crate::log::writing::batch::{BatchSize, check_batch};
use crate::log::writing::received::ReceivedBatch;

impl Writer {
    /// Rejects a batch that can't be appended after those that are staged. Returns its size otherwise.
    pub(in crate::log) fn check<'a>(
        &self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>>,
        expected: Option<Offset>,
    ) -> Result<BatchSize, LogError> {
        self.check_with_limit(records, expected, None)
    }

    /// Like [`Writer::check`]. A `record_limit` replaces the log's `max_record_bytes`.
    pub(in crate::log) fn check_with_limit<'a>(
        &self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>>,
        expected: Option<Offset>,
        record_limit: Option<u64>,
    ) -> Result<BatchSize, LogError> {
        if let Some(rejection) = self.rejection() {
            return Err(rejection);
        }
        let max_record_bytes = record_limit.unwrap_or(self.config.max_record_bytes);
        let size = check_batch(records, expected, self.next, max_record_bytes)?;
        let most = size.max_store_bytes();
        if most > MAX_BATCH_BYTES && size.n_records > 1 {
            return Err(LogError::BatchTooLarge { bytes: most, max: MAX_BATCH_BYTES });
        }
        Ok(size)
    }

    /// Like [`Writer::check_with_limit`], for a stored batch.
    pub(in crate::log) fn check_storable(
        &self,
        records: &StorableRecords,
        record_limit: Option<u64>,
    ) -> Result<BatchSize, LogError> {
        if let Some(rejection) = self.rejection() {
            return Err(rejection);
        }
        records.check_append(self.next, record_limit.unwrap_or(self.config.max_record_bytes))?;
        Ok(BatchSize::of_stored_batch(records.summary()))
    }

    /// Rejects a batch of a transaction that isn't open in this log. The number 0 stands for no transaction.
    pub(in crate::log) fn check_open(&self, transaction: u64) -> Result<(), LogError> {
        if transaction != 0 && self.view.outcomes().numbers().joined_at(transaction).is_none() {
            return Err(TransactionError::NotOpen.into());
        }
        Ok(())
    }

    /// Rejects a received batch that doesn't follow the last record.
    pub(in crate::log) fn check_received(&self, batch: &ReceivedBatch<'_>) -> Result<(), LogError> {
        if let Some(rejection) = self.rejection() {
            return Err(rejection);
        }
        let index = batch.entry.map_or(0, |entry| entry.index);
        let rejected = |reason| Err(LogError::EntryRefused { index, reason });
        if batch.first_offset != self.next {
            let first = batch.first_offset;
            let next = self.next;
            return rejected(format!(
                "its first record has offset {first}, but the next one is {next}"
            ));
        }
        // Recovery rejects a frame that is older than the one before it.
        if batch.first_timestamp_us.is_some_and(|time| time < self.last_timestamp_us) {
            return rejected("it is older than the record before it".to_owned());
        }
        Ok(())
    }

    /// Starts the next segment if the active one has no space for a batch of this size. Writes the staged batches
    /// first.
    pub(in crate::log) fn roll_if_full(&mut self, size: BatchSize) -> Result<(), LogError> {
        if self.is_full_for(size) {
            self.write_staged()?;
            self.roll()?;
        }
        Ok(())
    }

    /// Lowers the size at which a segment is full.
    pub(in crate::log) fn lower_segment_bytes(&mut self, max_bytes: u64) {
        self.config.segment_bytes = self.config.segment_bytes.min(max_bytes);
    }

    /// Whether the next segment has to be started before a batch of this size is staged.
    pub(in crate::log) fn is_full_for(&self, size: BatchSize) -> bool {
        let n_records = self.next.since(self.active.base);
        let staged_end = self.store.end() + self.buffer.bytes().len() as u64;
        let capacity = match &self.files.index {
            Index::Mapped(index) => index.capacity(),
            Index::Read(_) | Index::Absent => 0,
        };
        // The index of stored batches may be larger than their frames, so it counts towards the size of their segment.
        let index_bytes =
            if size.n_stored > 0 { (n_records + size.n_records) * ENTRY_BYTES } else { 0 };
        n_records > 0
            && (staged_end + size.store_bytes() + index_bytes > self.config.segment_bytes
                || n_records + size.n_records > capacity
                || self.is_active_shared())
    }
}
