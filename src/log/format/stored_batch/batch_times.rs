//! How old and how late the records of a stored batch are, which the time index needs. The frame doesn't say.

use super::StoredFrame;
use super::expansion::decompress;
use super::kafka_records::KafkaRecords;

/// A summary of the own times of a batch's records.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct BatchTimes {
    pub(in crate::log) oldest_us: u64,
    newest_us: u64,
    /// No record is further before the newest of those ahead of it.
    max_delay_us: u64,
}

impl BatchTimes {
    pub(super) const EMPTY: BatchTimes =
        BatchTimes { oldest_us: u64::MAX, newest_us: 0, max_delay_us: 0 };

    /// Reads the times without expanding the batch. Returns `None` if its records can't be read.
    pub(in crate::log) fn of(stored: &StoredFrame<'_>) -> Option<BatchTimes> {
        let summary = &stored.batch.summary;
        let plain = decompress(summary, stored.compressed).ok()?;
        let mut records = KafkaRecords::new(&plain, summary.base_timestamp_ms);
        let mut times = BatchTimes::EMPTY;
        for _ in 0..summary.n_records {
            times.add(records.next_record().ok()?.timestamp_us?);
        }
        Some(times)
    }

    #[inline(always)]
    pub(super) fn add(&mut self, own_us: u64) {
        self.oldest_us = self.oldest_us.min(own_us);
        self.newest_us = self.newest_us.max(own_us);
        self.max_delay_us = self.max_delay_us.max(self.newest_us - own_us);
    }

    /// How far at most an own time is before its stored time, if the first record is stored with `first_us`.
    pub(in crate::log) fn max_delay_us(self, first_us: u64) -> u64 {
        self.max_delay_us.max(first_us.saturating_sub(self.oldest_us))
    }
}
