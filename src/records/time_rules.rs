//! Applies a topic's [`TimeRules`] to a record that is about to be appended.
//!
//! Every method here changes nothing when it is called for the same record again. So a server can apply the rules when
//! a request arrives, where a rejection can name the record, and again where the order of appends is decided.

use std::time::Duration;

use super::new_record::NewRecord;
use crate::log::{MAX_TIME_AHEAD, Reserved, TimeRules};

/// The default of `serve --max-timestamp-ahead`.
pub(crate) const DEFAULT_TIMESTAMP_AHEAD: Duration = Duration::from_secs(3600);

/// A timestamp that is further in the future than a limit allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooFarAhead {
    pub(crate) timestamp_us: u64,
    /// The latest timestamp that the limit allows.
    pub(crate) latest_us: u64,
}

impl NewRecord {
    /// Rejects a timestamp that is more than `max_ahead` after `now_us`.
    #[inline]
    pub(crate) fn check_time(&self, max_ahead: Duration, now_us: u64) -> Result<(), TooFarAhead> {
        let max_ahead_us = u64::try_from(max_ahead.as_micros()).unwrap_or(u64::MAX);
        let latest_us = now_us.saturating_add(max_ahead_us);
        let too_late = self.timestamp_us.filter(|timestamp_us| *timestamp_us > latest_us);
        too_late.map_or(Ok(()), |timestamp_us| Err(TooFarAhead { timestamp_us, latest_us }))
    }

    /// Like [`NewRecord::check_time`]. An accepted timestamp that is more than an hour ahead is kept as the producer's
    /// timestamp, and the log gives the record the time of its append.
    #[inline]
    pub(crate) fn limit_time(
        &mut self,
        max_ahead: Duration,
        now_us: u64,
    ) -> Result<(), TooFarAhead> {
        self.check_time(max_ahead, now_us)?;
        if self.check_time(MAX_TIME_AHEAD, now_us).is_err() {
            self.keep_time_in_header();
            self.timestamp_us = None;
        }
        Ok(())
    }

    /// The record's timestamp, unless the rules replace it with the time of the append.
    #[inline]
    pub(crate) fn kept_time(&self, rules: TimeRules, now_us: u64) -> Option<u64> {
        let is_too_far =
            rules.max_ahead.is_some() && self.check_time(MAX_TIME_AHEAD, now_us).is_err();
        if rules.is_append_time || is_too_far { None } else { self.timestamp_us }
    }

    /// Whether [`NewRecord::follow`] would neither change nor reject the record.
    pub(super) fn follows(&self, rules: TimeRules, now_us: u64) -> bool {
        if rules.is_append_time {
            return self.timestamp_us.is_none() && !Reserved::has_created_ms(&self.headers);
        }
        let is_near = |max: Duration| self.check_time(max.min(MAX_TIME_AHEAD), now_us).is_ok();
        rules.max_ahead.is_none_or(is_near)
    }

    /// Makes the record follow the rules of its topic. As in Kafka, the limit doesn't apply to a timestamp that is
    /// replaced anyway.
    pub(super) fn follow(&mut self, rules: TimeRules, now_us: u64) -> Result<(), TooFarAhead> {
        if rules.is_append_time {
            self.forget_times();
        }
        rules.max_ahead.map_or(Ok(()), |max_ahead| self.limit_time(max_ahead, now_us))
    }
}
