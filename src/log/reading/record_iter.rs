//! An iterator over records that own their bytes, for programs that prefer a `for` loop to a [`Scan`].

use std::mem;

use super::scan::Scan;
use crate::log::format::record::Record;
use crate::log::types::{LogError, Offset};

/// The records of a log in order, each copied out of the read buffer. It doesn't borrow its log.
///
/// The items and errors are those of [`Scan::next_record`]. The iterator ends at the end of the visible records, and
/// after an error. If it is used again, it continues with newer records, or retries the one that has failed. To skip
/// damage, or to learn which records a repair has discarded, use a [`Scan`].
#[derive(Debug)]
#[non_exhaustive]
pub struct RecordIter {
    scan: Scan,
    /// Whether the last item was an error. A scan repeats its error, so a loop that ignores errors would never end.
    has_failed: bool,
}

impl RecordIter {
    pub(in crate::log) const fn new(scan: Scan) -> RecordIter {
        RecordIter { scan, has_failed: false }
    }

    /// The offset at which the iterator continues.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.scan.position()
    }
}

impl Iterator for RecordIter {
    type Item = Result<Record, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        if mem::take(&mut self.has_failed) {
            return None;
        }
        let record = self.scan.next_record()?.map(|record| record.to_record());
        self.has_failed = record.is_err();
        Some(record)
    }
}
