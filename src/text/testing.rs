//! A fixture for the tests of `text`: a log to find places in.

use super::read_range::Extent;
use crate::log::{LogError, Offset};

/// A log with the offsets 10 to 19. The time of a record is its offset times `us_apart`, in microseconds.
pub(super) struct TenRecords {
    pub(super) us_apart: u64,
}

impl Extent for TenRecords {
    fn lowest(&self) -> Offset {
        Offset(10)
    }

    fn next(&self) -> Offset {
        Offset(20)
    }

    fn at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        Ok(Offset((timestamp_us / self.us_apart).clamp(10, 20)))
    }
}
