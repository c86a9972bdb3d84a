//! Gathers records into batches, appends them, and counts what was appended.

use std::io::{self, Write};
use std::mem::take;

use super::record_fault::{RecordFault, may_be_of_one_record};
use super::tally::Tally;
use crate::cli::reporting::failure::Failure;
use crate::log::{Append, Appended, Log, Offset};
use crate::text::NewRecord;
use crate::text::time::now_us;

/// The error code if an append was sent, but no response arrived.
const OUTCOME_UNKNOWN: &str = "outcome_unknown";

/// A log that takes batches, in a directory or behind a server.
pub(crate) trait Sink {
    /// Appends all records, or none of them.
    fn append(
        &self,
        records: &[NewRecord],
        expected_offset: Option<Offset>,
    ) -> Result<Appended, Failure>;
}

/// A log in a directory.
pub(crate) struct LogSink<'a> {
    pub(crate) log: &'a Log,
    /// Whether it is compacted.
    pub(crate) requires_keys: bool,
}

impl Sink for LogSink<'_> {
    fn append(
        &self,
        records: &[NewRecord],
        expected_offset: Option<Offset>,
    ) -> Result<Appended, Failure> {
        if self.requires_keys {
            NewRecord::check_keys(records)?;
        }
        let records: Vec<_> = records.iter().map(NewRecord::borrowed).collect();
        let appended = self.log.append(&Append { records: &records, expected_offset, term: 0 });
        appended.map_err(|error| Failure::from(&error))
    }
}

/// A place in the inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct InputLine {
    /// The number of the input, from 0.
    pub(crate) input: usize,
    /// The number of the line in that input, from 1.
    pub(crate) line: u64,
}

/// The size at which a batch is full.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

/// Why a batch wasn't appended.
#[derive(Debug)]
pub(crate) enum BatchError {
    /// This record was rejected. The ones before it were appended.
    Record(InputLine, RecordFault),
    /// The batch that begins at `first` was rejected, because the record at `keyless` has no key.
    NoKey { first: InputLine, keyless: InputLine },
    /// The log rejects all records from this line on, or can't be reached.
    Rejected(InputLine, Failure),
    /// The outcome is unknown: the records from this line on may have been appended.
    Unknown(InputLine, Failure),
    /// The offsets can't be written to standard output.
    Output(io::Error),
}

/// Collects records, and appends them in batches.
pub(crate) struct Batcher<'a, S: Sink> {
    sink: &'a S,
    limits: BatchLimits,
    expected: Option<Offset>,
    /// Gets the offset of each record once it is acknowledged.
    offsets: Option<&'a mut dyn Write>,
    pending: Vec<NewRecord>,
    /// The line of each pending record.
    lines: Vec<InputLine>,
    pending_bytes: u64,
    tally: Tally,
    /// The timestamp of the newest record, as far as it is known.
    newest_us: u64,
}

impl<'a, S: Sink> Batcher<'a, S> {
    pub(crate) fn new(sink: &'a S, limits: BatchLimits) -> Self {
        Batcher {
            sink,
            limits,
            expected: None,
            offsets: None,
            pending: Vec::new(),
            lines: Vec::new(),
            pending_bytes: 0,
            tally: Tally::default(),
            newest_us: 0,
        }
    }

    /// Sets the timestamp of the newest record that is in the log.
    pub(crate) fn newest_time(mut self, timestamp_us: Option<u64>) -> Self {
        self.newest_us = timestamp_us.unwrap_or_default();
        self
    }

    /// Requires this offset for the first record, and that each batch follows directly on the one before.
    pub(crate) fn expect_offset(mut self, expected: Option<Offset>) -> Self {
        self.expected = expected;
        self
    }

    pub(crate) fn print_offsets(mut self, out: Option<&'a mut dyn Write>) -> Self {
        self.offsets = out;
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(crate) fn tally(&self) -> Tally {
        self.tally
    }

    /// Adds a record, and appends the batch when it is full.
    pub(crate) fn push(&mut self, record: NewRecord, line: InputLine) -> Result<(), BatchError> {
        let bytes = record.encoded_bytes();
        if self.pending_bytes.saturating_add(bytes) > self.limits.bytes {
            self.flush()?;
        }
        self.pending_bytes = self.pending_bytes.saturating_add(bytes);
        self.pending.push(record);
        self.lines.push(line);
        if self.pending.len() as u64 >= self.limits.records { self.flush() } else { Ok(()) }
    }

    /// Appends the records that were collected.
    pub(crate) fn flush(&mut self) -> Result<(), BatchError> {
        let mut batch = take(&mut self.pending);
        let mut lines = take(&mut self.lines);
        self.pending_bytes = 0;
        self.append(&batch, &lines)?;
        batch.clear();
        lines.clear();
        self.pending = batch;
        self.lines = lines;
        Ok(())
    }

    /// Appends a batch atomically. If a single record may
    /// have caused a rejection, bisects the batch to find that record, and appends everything before it.
    fn append(&mut self, batch: &[NewRecord], lines: &[InputLine]) -> Result<(), BatchError> {
        let Some(first) = lines.first() else { return Ok(()) };
        let now_us = now_us();
        match self.sink.append(batch, self.expected) {
            Ok(appended) => {
                self.count_older(batch, now_us);
                self.acknowledge(&appended)
            }
            Err(rejection) if may_be_of_one_record(&rejection) && batch.len() > 1 => {
                let half = batch.len() / 2;
                self.append(&batch[..half], &lines[..half])?;
                self.append(&batch[half..], &lines[half..])
            }
            Err(rejection) if rejection.code == "key_required" => {
                let keyless = batch.iter().position(|record| record.key.is_none());
                Err(BatchError::NoKey { first: *first, keyless: lines[keyless.unwrap_or(0)] })
            }
            Err(rejection) => Err(match RecordFault::of(&rejection) {
                Some(fault) => BatchError::Record(*first, fault),
                None if rejection.code == OUTCOME_UNKNOWN => BatchError::Unknown(*first, rejection),
                None => BatchError::Rejected(*first, rejection),
            }),
        }
    }

    /// Counts the records whose timestamps are older than that of a record before them. The log gives them the newer
    /// one.
    fn count_older(&mut self, batch: &[NewRecord], now_us: u64) {
        for record in batch {
            let timestamp_us = record.timestamp_us.unwrap_or(now_us);
            self.tally.older +=
                u64::from(record.timestamp_us.is_some_and(|time| time < self.newest_us));
            self.newest_us = self.newest_us.max(timestamp_us);
        }
    }

    fn acknowledge(&mut self, appended: &Appended) -> Result<(), BatchError> {
        self.tally.add(appended);
        if self.expected.is_some() {
            self.expected = Some(appended.last_offset.next());
        }
        let Some(out) = self.offsets.as_deref_mut() else { return Ok(()) };
        match print_offsets(out, appended) {
            // Nobody reads the offsets any more, but the records still have to be appended.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.offsets = None;
                Ok(())
            }
            result => result.map_err(BatchError::Output),
        }
    }
}

fn print_offsets(out: &mut dyn Write, appended: &Appended) -> io::Result<()> {
    for offset in appended.first_offset.0..=appended.last_offset.0 {
        writeln!(out, "{offset}")?;
    }
    out.flush()
}
