//! A group: batches that share one write and one sync. Each batch has its own result.
//!
//! Invariant: the result of a batch is a success only after its write has returned.

use std::borrow::Borrow;

use super::batch::Append;
use super::writer::{Appended, Writer};
use crate::log::format::record::NewRecord;
use crate::log::types::{EntryId, LogError, Offset};

/// Appends one batch. Unlike a [`Group`] this needs no memory for results.
pub(in crate::log) fn append_alone(
    writer: &mut Writer,
    batch: &Append<'_>,
) -> Result<Appended, LogError> {
    let records = batch.records.iter();
    let size = writer.check(records.clone(), batch.expected_offset)?;
    writer.roll_if_full(size)?;
    let appended = writer.stage(records, EntryId::standalone(batch.term), size)?;
    writer.write_staged()?;
    Ok(appended)
}

/// Stages batches for one write, and collects their results.
pub(in crate::log) struct Group<'w> {
    writer: &'w mut Writer,
    results: Vec<Result<Appended, LogError>>,
    /// The number of results that are final. The others depend on the next write.
    n_settled: usize,
}

impl<'w> Group<'w> {
    pub(in crate::log) fn new(writer: &'w mut Writer) -> Self {
        Group { writer, results: Vec::new(), n_settled: 0 }
    }

    /// Adds a batch to the group. If it doesn't fit into the active segment, the batches before it are written first.
    pub(in crate::log) fn add<'a>(
        &mut self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>> + Clone,
        expected_offset: Option<Offset>,
        term: u64,
    ) {
        let result = self.check_and_stage(records, expected_offset, term);
        self.results.push(result);
    }

    fn check_and_stage<'a>(
        &mut self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>> + Clone,
        expected_offset: Option<Offset>,
        term: u64,
    ) -> Result<Appended, LogError> {
        let size = self.writer.check(records.clone(), expected_offset)?;
        if self.writer.is_full_for(size) {
            self.write_staged()?;
            self.writer.roll()?;
        }
        self.writer.stage(records, EntryId::standalone(term), size)
    }

    fn write_staged(&mut self) -> Result<(), LogError> {
        let written = self.writer.write_staged();
        if let Err(failure) = &written {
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
