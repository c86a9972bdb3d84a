//! A group: batches that share one write and one sync. Each batch has its own result.
//!
//! Invariant: the result of a batch is a success only after its write has returned.

use std::borrow::Borrow;

use super::batch::{Append, BatchSize, Origin};
use super::writer::{Appended, Writer};
use crate::log::format::record::NewRecord;
use crate::log::format::stored_batch::StorableRecords;
use crate::log::types::{EntryId, LogError, Offset};

/// Appends one batch. Unlike a [`WriteGroup`] this needs no memory for results.
pub(in crate::log) fn append_alone(
    writer: &mut Writer,
    batch: &Append<'_>,
) -> Result<Appended, LogError> {
    let records = batch.records.iter();
    let size = writer.check(records.clone(), batch.expected_offset)?;
    writer.roll_if_full(size)?;
    let entry = EntryId::standalone(batch.term);
    let appended = writer.stage(records, entry, size, Origin::default(), None)?;
    writer.write_staged()?;
    Ok(appended)
}

/// Stages batches for one write, and collects their results.
pub(crate) struct WriteGroup<'w> {
    writer: &'w mut Writer,
    /// Replaces the log's `max_record_bytes` for the batches that are added while it is set.
    pub(crate) record_limit: Option<u64>,
    results: Vec<Result<Appended, LogError>>,
    /// The number of results that are final. The others depend on the next write.
    n_settled: usize,
    /// Why batches that were staged have not been written.
    failure: Option<LogError>,
}

impl<'w> WriteGroup<'w> {
    pub(in crate::log) fn new(writer: &'w mut Writer) -> Self {
        WriteGroup { writer, record_limit: None, results: Vec::new(), n_settled: 0, failure: None }
    }

    /// Adds a batch to the group. If it doesn't fit into the active segment, the batches before it are written first.
    /// Returns the offsets that it has if its write succeeds; `None` if it is rejected.
    ///
    /// A batch with the number of a transaction is rejected unless that is open, and is synced whatever the policy.
    pub(crate) fn add<'a>(
        &mut self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>> + Clone,
        expected_offset: Option<Offset>,
        term: u64,
        origin: Origin,
    ) -> Option<Appended> {
        let result = self.check_and_stage(records, expected_offset, term, origin);
        self.note(result)
    }

    /// Like [`WriteGroup::add`] for a batch of a Kafka producer, which is stored as it came.
    pub(crate) fn add_storable(
        &mut self,
        records: &StorableRecords,
        origin: Origin,
    ) -> Option<Appended> {
        let result = self.writer.check_storable(records, self.record_limit).and_then(|size| {
            self.prepare(size, origin)?;
            self.writer.stage_storable(records, origin)
        });
        self.note(result)
    }

    fn note(&mut self, result: Result<Appended, LogError>) -> Option<Appended> {
        let staged = result.as_ref().ok().copied();
        self.results.push(result);
        staged
    }

    /// Why batches that [`WriteGroup::add`] has accepted failed, if that is known already.
    pub(crate) const fn failure(&self) -> Option<&LogError> {
        self.failure.as_ref()
    }

    fn check_and_stage<'a>(
        &mut self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>> + Clone,
        expected_offset: Option<Offset>,
        term: u64,
        mut origin: Origin,
    ) -> Result<Appended, LogError> {
        // Most batches need no room for headers with times.
        origin.keeps_arrivals =
            origin.keeps_arrivals && (origin.keeps_times || self.writer.displaces_arrivals());
        let size =
            self.writer.check_with_limit(records.clone(), expected_offset, self.record_limit)?;
        let size = size.for_origin(origin);
        self.prepare(size, origin)?;
        self.writer.stage(records, EntryId::standalone(term), size, origin, self.record_limit)
    }

    /// Checks the batch's transaction, and makes room for the batch.
    fn prepare(&mut self, size: BatchSize, origin: Origin) -> Result<(), LogError> {
        self.writer.check_open(origin.transaction)?;
        if self.writer.is_full_for(size) {
            self.write_staged()?;
            self.writer.roll()?;
        }
        Ok(())
    }

    fn write_staged(&mut self) -> Result<(), LogError> {
        let written = self.writer.write_staged();
        if let Err(failure) = &written {
            self.failure = Some(failure.clone());
            for result in self.results[self.n_settled..].iter_mut().filter(|result| result.is_ok())
            {
                *result = Err(failure.clone());
            }
        }
        self.n_settled = self.results.len();
        written
    }

    /// Writes the batches, and returns the result of each, in order.
    pub(in crate::log) fn finish(mut self) -> Vec<Result<Appended, LogError>> {
        // `write_staged` puts a failure into the results.
        let _ = self.write_staged();
        self.results
    }
}
