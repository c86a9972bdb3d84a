//! Turns requests to append into batches for the log.

use tonic::Status;

use super::status::{with_code, with_record_number};
use crate::error::StableCode;
use crate::server::limits::timestamps::check_unit;
use crate::service::{Batch, NewRecord, Offset};
use crate::wire::v1;

/// The batch of a `ProduceRequest`.
pub(super) fn of_one(request: v1::ProduceRequest) -> Result<Batch, Status> {
    let expected_offset = request.expected_offset.map(Offset);
    Ok(Batch { records: vec![new_record(request.record)?], expected_offset })
}

/// The batch of a `ProduceBatchRequest`.
pub(super) fn of_many(request: v1::ProduceBatchRequest) -> Result<Batch, Status> {
    let is_copy = request.records.iter().any(is_from_a_log);
    let records = request.records.into_iter().zip(1..).map(|(record, number)| {
        convert(record, is_copy).map_err(|status| with_record_number(status, number))
    });
    let expected_offset = request.expected_offset.map(Offset);
    Ok(Batch { records: records.collect::<Result<_, _>>()?, expected_offset })
}

/// Checks and converts one record of a request.
pub(super) fn new_record(record: Option<v1::Record>) -> Result<NewRecord, Status> {
    let missing = || {
        with_code(&StableCode::MissingRecord, "the request has no record", "set its field `record`")
    };
    let record = record.ok_or_else(missing)?;
    let is_copy = is_from_a_log(&record);
    convert(record, is_copy)
}

/// Whether a record was read from a log. The first one of a standalone log can't be told from a new one.
const fn is_from_a_log(record: &v1::Record) -> bool {
    record.offset != 0 || record.term != 0
}

/// The timestamp of a copy is in microseconds, even if it looks like another unit.
fn convert(record: v1::Record, is_copy: bool) -> Result<NewRecord, Status> {
    let record = NewRecord::from(record);
    check_unit(record.timestamp_us.filter(|_| !is_copy)).map_err(|message| {
        with_code(&StableCode::TimestampUnit, &message, "multiply it, or leave the timestamp out")
    })?;
    Ok(record)
}
