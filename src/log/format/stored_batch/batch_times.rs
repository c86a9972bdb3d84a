//! How old and how late the records of a stored batch are, which the time index needs. The frame doesn't say.

use super::StoredFrame;
use super::expansion::decompress;
use super::kafka_records::KafkaRecords;

/// A summary of the own times of a batch's records.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct BatchTimes {
    oldest_us: u64,
    newest_us: u64,
    /// No record is further before the newest of those ahead of it.
    max_delay_us: u64,
}

/// What the time index has to know about some records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeBounds {
    /// No own time is older.
    pub(crate) oldest_us: u64,
    /// No own time is further before its record's stored time.
    pub(crate) max_delay_us: u64,
}

impl TimeBounds {
    /// Reads the times without expanding the batch. Returns `None` if its records can't be read.
    pub(in crate::log) fn of(stored: &StoredFrame<'_>) -> Option<TimeBounds> {
        let summary = &stored.batch.summary;
        let plain = decompress(summary, stored.compressed).ok()?;
        let mut records = KafkaRecords::new(&plain, summary.base_timestamp_ms);
        let mut times = BatchTimes::EMPTY;
        for _ in 0..summary.n_records {
            times.add(records.next_record().ok()?.timestamp_us?);
        }
        Some(times.bounds(stored.batch.timestamp_us))
    }

    /// The bounds that hold for the batches of both.
    pub(crate) fn union(self, other: TimeBounds) -> TimeBounds {
        TimeBounds {
            oldest_us: self.oldest_us.min(other.oldest_us),
            max_delay_us: self.max_delay_us.max(other.max_delay_us),
        }
    }
}

impl BatchTimes {
    pub(super) const EMPTY: BatchTimes =
        BatchTimes { oldest_us: u64::MAX, newest_us: 0, max_delay_us: 0 };

    #[inline(always)]
    pub(super) fn add(&mut self, own_us: u64) {
        self.oldest_us = self.oldest_us.min(own_us);
        self.newest_us = self.newest_us.max(own_us);
        self.max_delay_us = self.max_delay_us.max(self.newest_us - own_us);
    }

    /// The bounds of the batch, if its first record is stored with `first_us`.
    pub(in crate::log) fn bounds(self, first_us: u64) -> TimeBounds {
        let max_delay_us = self.max_delay_us.max(first_us.saturating_sub(self.oldest_us));
        TimeBounds { oldest_us: self.oldest_us, max_delay_us }
    }
}
