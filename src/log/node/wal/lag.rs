//! Replication lag: how much of this log a follower still lacks.

use super::MemberLog;
use super::entry::Lag;
use crate::log::types::{LogError, Offset};

impl MemberLog {
    /// When the record at `offset` was appended, if it exists and can be read.
    pub(in crate::log) fn time_of(&self, offset: Offset) -> Result<Option<u64>, LogError> {
        Ok(self.log.view().summary(offset)?.and_then(|record| record.timestamp_us))
    }

    pub(super) fn store_bytes(&self) -> u64 {
        self.log.view().segments().iter().map(|segment| segment.extent().end).sum()
    }

    /// The bytes of all stores, with those that were purged since the log was opened.
    pub(crate) fn written_bytes(&self) -> u64 {
        let purged_bytes = self.purged_bytes.lock();
        *purged_bytes + self.store_bytes()
    }

    /// The lag of a follower that has all records below `offset`.
    ///
    /// # Errors
    /// A failed read.
    pub fn lag_from(&self, offset: Offset) -> Result<Lag, LogError> {
        let view = self.log.view();
        let from = offset.max(view.first_local());
        let next = view.append_offset();
        let oldest_us = self.time_of(from)?;
        let mut lag = Lag { n_records: next.0.saturating_sub(from.0), store_bytes: 0, oldest_us };
        for segment in view.segments().iter().filter(|segment| segment.next() > from) {
            let mut start = 0;
            if segment.base < from {
                let files = segment.files()?;
                // A cursor reads the whole record, and an idle node asks for its lag each second.
                start = match segment.frame_range(&files, from) {
                    Some(frame) => frame.start,
                    None => segment.end_before(&files, from)?,
                };
            }
            lag.store_bytes += segment.extent().end.saturating_sub(start);
        }
        Ok(lag)
    }
}
