//! Faults of single records, read from the rejection of a batch. A log in a directory and a server report them by the
//! same codes and numbers.

use serde_json::Value;

use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::records::time_rules::TooFarAhead;

/// A fault of a single record.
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
