//! The current time, the format of printed times, and durations as people type them.

use std::env;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

/// Returns the current time in Unix microseconds; 0 if the clock is before 1970.
pub(crate) fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// Returns the time that lies this long before now, in Unix microseconds; 0 if that is before 1970.
pub(crate) fn micros_ago(ago: Duration) -> u64 {
    now_us().saturating_sub(u64::try_from(ago.as_micros()).unwrap_or(u64::MAX))
}

/// Formats a time as RFC 3339 in UTC, with six digits for microseconds; `None` after the year 9999.
pub(crate) fn format_rfc3339(micros: u64) -> Option<String> {
    let time = Timestamp::from_microsecond(i64::try_from(micros).ok()?).ok()?;
    Some(format!("{time:.6}"))
}

/// Like [`format_rfc3339`], in a zone and with its offset.
pub(crate) fn format_in_zone(micros: u64, zone: &TimeZone) -> Option<String> {
    let time = Timestamp::from_microsecond(i64::try_from(micros).ok()?).ok()?;
    Some(format!("{:.6}", time.display_with_offset(zone.to_offset(time))))
}

/// The time zone of this machine, or the one that `TZ` names.
pub(crate) fn local_zone() -> Result<TimeZone, String> {
    let named = env::var("TZ").ok().filter(|name| !name.is_empty());
    match (TimeZone::try_system(), named) {
        (Ok(zone), _) => Ok(zone),
        // This happens in a container without time zone files.
        (Err(_), None) => Ok(TimeZone::UTC),
        (Err(_), Some(name)) => {
            Err(format!("the time zone of TZ={name} isn't known on this machine"))
        }
    }
}

/// Formats a time for people: as RFC 3339, or as a plain number after the year 9999.
pub(crate) fn display_time(micros: u64) -> String {
    format_rfc3339(micros).unwrap_or_else(|| format!("{micros} µs after 1970"))
}

/// A limit as its flag takes it, without rounding: `60h`.
pub(crate) fn exact_duration(duration: Duration) -> String {
    let millis = duration.as_millis();
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let unit = units.into_iter().find(|(length, _)| millis.is_multiple_of(*length));
    let (length, name) = unit.unwrap_or((1, "ms"));
    format!("{}{name}", millis / length)
}

/// Parses a duration such as `1s`, `100ms`, `1h30m` or `2d`. A day has 24 hours. Negative durations are rejected.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let hint = || {
        format!(
            "`{text}` is not a duration: use a number and a unit, such as 100ms, 1s, 5m, 1h, 2d"
        )
    };
    let span: Span = text.parse().map_err(|_| hint())?;
    let duration: SignedDuration =
        span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| hint())?;
    Duration::try_from(duration).map_err(|_| hint())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::calendar_time::parse_timestamp;

    #[test]
    fn times_print_all_their_microseconds_and_parse_back() {
        assert_eq!(format_rfc3339(0).as_deref(), Some("1970-01-01T00:00:00.000000Z"));
        let text = format_rfc3339(1_795_484_579_123_456).expect("a time");
        assert_eq!(text, "2026-11-24T01:42:59.123456Z");
        assert_eq!(parse_timestamp(&text), Ok(1_795_484_579_123_456));
        assert_eq!(format_rfc3339(u64::MAX), None);
        assert_eq!(display_time(u64::MAX), "18446744073709551615 µs after 1970");
    }

    #[test]
    fn durations_have_units() {
        assert_eq!(parse_duration("100ms"), Ok(Duration::from_millis(100)));
        assert_eq!(parse_duration("0s"), Ok(Duration::ZERO));
        for bad in ["", "1", "s", "-1s", "1s ago", "1 parsec"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }
    }
}
