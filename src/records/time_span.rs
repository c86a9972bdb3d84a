//! The span of a search by time. It looks at a record's own time, which may be older than those of its neighbours.

use crate::log::RecordRef;

/// A span in Unix microseconds. `until_us` isn't part of it. The default has all records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TimeSpan {
    pub(crate) since_us: Option<u64>,
    pub(crate) until_us: Option<u64>,
}

impl TimeSpan {
    /// Whether the span has a start or an end.
    #[inline]
    pub(crate) const fn is_limited(self) -> bool {
        self.since_us.is_some() || self.until_us.is_some()
    }

    /// Whether the own time of a record is in the span. A record without a time counts as older than any time.
    #[inline]
    pub(crate) fn contains(self, record: &RecordRef<'_>) -> bool {
        if !self.is_limited() {
            return true;
        }
        let own_us = record.own_time_us();
        own_us >= self.since_us && (self.until_us.is_none() || own_us < self.until_us)
    }
}
