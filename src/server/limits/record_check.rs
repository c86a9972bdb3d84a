//! Checks the records of a request one by one before the log gets them, so that a rejection can name the record.

use super::timestamps::TimestampLimit;
use crate::service::{NewRecord, ServiceError};

/// A record for which its whole batch is rejected.
#[derive(Debug)]
pub(crate) struct InvalidRecord {
    /// The record's number in the request, from 1.
    pub(crate) number: u64,
    pub(crate) error: ServiceError,
}

/// Finds the first record that can't be appended. `timestamps` may change the others.
pub(crate) fn check_records(
    records: &mut [NewRecord],
    max_record_bytes: u64,
    timestamps: TimestampLimit,
) -> Result<(), InvalidRecord> {
    let mut now_us = None;
    let mut check = |record: &mut NewRecord| -> Result<(), ServiceError> {
        timestamps.admit_at(record, &mut now_us)?;
        Ok(record.check(max_record_bytes)?)
    };
    records.iter_mut().zip(1..).try_for_each(|(record, number)| {
        check(record).map_err(|error| InvalidRecord { number, error })
    })
}
