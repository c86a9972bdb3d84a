//! Why a batch of `append` wasn't appended, and which lines of the input that affects.

use std::io;

use serde_json::Value;

use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::listed;
use crate::error::StableCode;
use crate::records::NewRecord;
use crate::records::time_rules::TooFarAhead;

/// A place in the inputs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InputLine {
    /// The number of the input, from 0.
    pub(crate) input: usize,
    /// The number of the line in that input, from 1.
    pub(crate) line: u64,
}

#[derive(Debug)]
pub(crate) enum BatchError {
    /// This record was rejected. The ones before it were appended.
    Record(InputLine, RecordFault),
    /// The batch that begins at `first` was rejected, because the record at `keyless` has no key.
    NoKey { first: InputLine, keyless: InputLine },
    /// The batch that begins at `first` was rejected, because no partition can be chosen for the record `at`.
    NotPlaced { first: InputLine, at: InputLine, failure: Box<Failure> },
    /// The log rejects all records from this line on, or can't be reached.
    Rejected(InputLine, Box<Failure>),
    /// The outcome is unknown: the records from this line on may have been appended.
    Unknown(InputLine, Box<Failure>),
    /// Some partitions of a topic, or all, haven't stored their parts of a batch.
    Partial(Box<PartialBatch>),
    /// The offsets can't be written to standard output.
    Output(io::Error),
}

impl BatchError {
    /// The error for a batch that went to a single log, which has rejected it.
    pub(super) fn of_one_log(
        records: &[NewRecord],
        lines: &[InputLine],
        rejection: Failure,
    ) -> Self {
        let first = lines[0];
        if rejection.code == StableCode::KeyRequired {
            let keyless = records.iter().position(|record| record.key.is_none());
            return BatchError::NoKey { first, keyless: lines[keyless.unwrap_or(0)] };
        }
        match RecordFault::of(&rejection) {
            Some(fault) => BatchError::Record(first, fault),
            None if rejection.code == StableCode::OutcomeUnknown => {
                BatchError::Unknown(first, Box::new(rejection))
            }
            None => BatchError::Rejected(first, Box::new(rejection)),
        }
    }
}

/// A fault of a single record. A log in a directory and a server report it by the same codes and numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordFault {
    /// The record is over the limit.
    TooLarge { bytes: u64, max: u64 },
    /// The timestamp is further in the future than the topic or the server accepts.
    TimestampAhead { timestamp_us: u64, latest_us: u64 },
}

impl RecordFault {
    /// The fault of the record, if the batch had only one and that is the reason.
    pub(crate) fn of(rejection: &Failure) -> Option<RecordFault> {
        let number = |name| rejection.fields.get(name).and_then(Value::as_u64);
        match rejection.code {
            StableCode::RecordTooLarge => {
                Some(RecordFault::TooLarge { bytes: number("bytes")?, max: number("max")? })
            }
            StableCode::TimestampAhead => Some(RecordFault::TimestampAhead {
                timestamp_us: number("timestamp_us")?,
                latest_us: number("latest_us")?,
            }),
            _ => None,
        }
    }
}

impl From<TooFarAhead> for Failure {
    fn from(TooFarAhead { timestamp_us, latest_us }: TooFarAhead) -> Failure {
        Failure::new(StableCode::TimestampAhead, "a record's time is too far in the future")
            .field("timestamp_us", timestamp_us)
            .field("latest_us", latest_us)
    }
}

/// Whether a single record may be the reason, so that the rest of the batch would be accepted.
pub(crate) fn may_be_of_one_record(rejection: &Failure) -> bool {
    matches!(
        rejection.code,
        StableCode::RecordTooLarge
            | StableCode::BatchTooLarge
            | StableCode::TimestampAhead
            | StableCode::TimestampUnit
    )
}

/// A batch for a topic that has failed in at least one partition.
#[derive(Debug)]
pub(crate) struct PartialBatch {
    /// The first and the last line of the batch.
    pub(crate) first: InputLine,
    pub(crate) last: InputLine,
    /// The partitions that have stored their parts, and those that may have.
    stored: Vec<u32>,
    unknown: Vec<u32>,
    /// The failure of the first partition that has one.
    failure: Failure,
}

impl PartialBatch {
    /// `failed` must not be empty.
    pub(super) fn new(
        lines: impl Iterator<Item = InputLine> + Clone,
        partitions: impl Iterator<Item = u32>,
        mut failed: Vec<(u32, Failure)>,
    ) -> Box<PartialBatch> {
        let has_failed =
            |partition: &u32| failed.binary_search_by_key(partition, |it| it.0).is_ok();
        let stored = partitions.filter(|partition| !has_failed(partition)).collect();
        // A part whose sync has failed may be in its log.
        let may_be_stored = |(_, failure): &&(u32, Failure)| {
            [StableCode::OutcomeUnknown, StableCode::Io, StableCode::DiskFull]
                .contains(&failure.code)
        };
        let unknown =
            failed.iter().filter(may_be_stored).map(|(partition, _)| *partition).collect();
        let (partition, mut failure) = failed.remove(0);
        failure.message = format!("in partition {partition}: {}", failure.message);
        // The client's hint is meant for programs.
        if failure.code == StableCode::OutcomeUnknown {
            failure.hint = None;
        }
        Box::new(PartialBatch {
            first: lines.clone().min().unwrap_or_default(),
            last: lines.max().unwrap_or_default(),
            stored,
            unknown,
            failure: failure.field("partition", partition),
        })
    }

    /// Says which records of the batch are stored. `None` if certainly none is.
    pub(super) fn describe(&self, first: &str, last: &str) -> Option<String> {
        let of = |partitions: &[u32]| listed("partition", partitions);
        let known = match (&self.stored[..], &self.unknown[..]) {
            ([], []) => return None,
            (stored, []) => format!("are stored only in {}", of(stored)),
            ([], unknown) => format!("may be stored in {}, and aren't in any other", of(unknown)),
            (stored, unknown) => format!(
                "are stored in {}, may be stored in {}, and aren't in any other",
                of(stored),
                of(unknown)
            ),
        };
        Some(format!(
            "all input before {first} is stored, and none after {last}; the records in between {known}, so append \
             only those that are missing"
        ))
    }

    pub(super) fn into_failure(self) -> Failure {
        let failure = self.failure.field("last_line", self.last.line);
        failure.field("stored_partitions", self.stored).field("unknown_partitions", self.unknown)
    }
}
