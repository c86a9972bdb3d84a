//! Checks the timestamps that clients give their records.
//!
//! Times never decrease in a log. After one record from the far future all later ones would get its time, and retention
//! by age would remove none of them.

use std::time::Duration;

use crate::log::TimeRules;
use crate::server::ServerConfig;
use crate::service::{LogHandle, NewRecord, ServiceError};
use crate::text::time::{display_time, now_us};
use crate::text::unix_time::Unit;

/// How far ahead of the clock a timestamp may be.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimestampLimit {
    max_ahead: Duration,
    /// Whether a record that is more than an hour ahead gets the time of its append in the log, and keeps its own as
    /// the producer's timestamp.
    protects_log: bool,
}

impl TimestampLimit {
    /// The server's limit, for logs whose topic has no rules of its own.
    pub(crate) const fn new(config: &ServerConfig) -> TimestampLimit {
        TimestampLimit { max_ahead: config.max_timestamp_ahead, protects_log: false }
    }

    /// The server's limit for Kafka's clients. They see the producer's timestamp, so the log can always be protected.
    pub(crate) const fn for_kafka(max_ahead: Duration) -> TimestampLimit {
        TimestampLimit { max_ahead, protects_log: true }
    }

    /// The limit that applies to a log now.
    pub(crate) fn of(self, log: &LogHandle) -> TimestampLimit {
        self.under(log.time_rules())
    }

    /// The limit that applies to a topic with these rules.
    pub(crate) fn under(self, rules: TimeRules) -> TimestampLimit {
        let TimeRules { is_append_time, max_ahead } = rules;
        let own = if is_append_time { Some(Duration::MAX) } else { max_ahead };
        // The log applies these rules, too. But if they are removed before the append, a record that only they allow
        // would be stored with its time far ahead.
        own.map_or(self, |max_ahead| TimestampLimit { max_ahead, protects_log: true })
    }

    /// Rejects a record whose timestamp is too far ahead, and prepares any other for the log.
    pub(crate) fn admit(self, record: &mut NewRecord) -> Result<(), ServiceError> {
        self.admit_at(record, &mut None)
    }

    /// Like [`TimestampLimit::admit`], for one of many records. They share `now`, so the clock is read at most once.
    #[inline]
    pub(super) fn admit_at(
        self,
        record: &mut NewRecord,
        now: &mut Option<u64>,
    ) -> Result<(), ServiceError> {
        let mut now = || *now.get_or_insert_with(now_us);
        match record.timestamp_us {
            None => Ok(()),
            Some(_) if self.protects_log => Ok(record.limit_time(self.max_ahead, now())?),
            Some(_) => Ok(record.check_time(self.max_ahead, now())?),
        }
    }
}

/// Rejects a timestamp in another unit than microseconds. Read as microseconds, a number of seconds is a time in 1970,
/// and retention would remove the record first.
///
/// # Errors
/// A message that names the likely unit.
pub(crate) fn check_unit(timestamp_us: Option<u64>) -> Result<(), String> {
    let Some(number) = timestamp_us else { return Ok(()) };
    match Unit::of(number) {
        None | Some(Unit::Microseconds) => Ok(()),
        Some(unit) => {
            let time = display_time(unit.to_micros(number));
            let unit = unit.name();
            Err(format!("timestamp_us is {number}, which is {time} in {unit}, not in microseconds"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::StableCode;

    #[test]
    fn the_likely_unit_is_named() {
        for (number, unit) in [
            (1_797_674_400, "seconds"),
            (1_797_674_400_000, "milliseconds"),
            (1_797_674_400_000_000_000, "nanoseconds"),
        ] {
            let message = check_unit(Some(number)).expect_err("another unit");
            let said = format!("2026-12-19T10:00:00.000000Z in {unit}, not in microseconds");
            assert!(message.ends_with(&said), "{message}");
        }
        for number in [None, Some(1), Some(3000), Some(1_797_674_400_000_000), Some(u64::MAX / 2)] {
            assert_eq!(check_unit(number), Ok(()), "{number:?}");
        }
    }

    fn check(max_ahead: Duration, timestamp_us: Option<u64>) -> Result<(), ServiceError> {
        TimestampLimit { max_ahead, protects_log: false }
            .admit(&mut NewRecord { timestamp_us, ..NewRecord::default() })
    }

    #[test]
    fn only_what_is_too_far_ahead_is_rejected() {
        let hour = Duration::from_secs(3600);
        let now = Duration::from_micros(now_us());
        let us = |time: Duration| Some(time.as_micros() as u64);
        for timestamp_us in [None, Some(0), Some(1), us(now), us(now + hour)] {
            check(hour, timestamp_us).expect("it may");
        }
        for timestamp_us in [us(now + 2 * hour), Some(u64::MAX)] {
            let rejected = check(hour, timestamp_us).expect_err("too far");
            assert!(rejected.code == StableCode::TimestampAhead, "{rejected}");
            check(Duration::MAX, timestamp_us).expect("it may be anything");
        }
    }
}
