//! Times written as calendar dates: RFC 3339 and similar formats, and the dates of mail and HTTP.
//!
//! Only unambiguous formats are accepted. A time without a zone is returned as such: the caller may know the zone.

use jiff::fmt::rfc2822;
use jiff::{Timestamp, Zoned, civil::DateTime};

use super::unix_time;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CalendarTime {
    At(Timestamp),
    /// A date and a time of day in an unknown zone.
    WithoutZone(DateTime),
}

impl CalendarTime {
    /// Parses a text; `None` if it isn't such a time.
    pub(crate) fn parse(text: &str) -> Option<CalendarTime> {
        with_zone(text)
            .map(CalendarTime::At)
            .or_else(|| without_zone(text).map(CalendarTime::WithoutZone))
    }
}

fn with_zone(text: &str) -> Option<Timestamp> {
    if let Ok(time) = text.parse() {
        return Some(time);
    }
    if text.ends_with(']') {
        return text.parse().ok().map(|time: Zoned| time.timestamp());
    }
    // `2026-12-19 10:00:00 +0200` and `Sat, 19 Dec 2026 10:00:00 GMT`
    let (time, zone) = text.rsplit_once(' ')?;
    let offset = match zone {
        "UTC" | "GMT" | "Z" => "Z",
        offset if offset.starts_with(['+', '-']) => offset,
        // Other names are ambiguous: CST stands for three zones. The parser for mail would read them all as UTC.
        _ => return None,
    };
    let as_mail = || rfc2822::DateTimeParser::new().parse_timestamp(text).ok();
    format!("{time}{offset}").parse().ok().or_else(as_mail)
}

fn without_zone(text: &str) -> Option<DateTime> {
    // The parser would ignore an offset or a zone.
    let has_zone = text.get(10..).is_some_and(|time| time.contains(['+', '-', '[']));
    if has_zone { None } else { text.parse().ok() }
}

/// Parses the time of a record into Unix microseconds. It has to have a zone.
pub(crate) fn parse_timestamp(text: &str) -> Result<u64, String> {
    match CalendarTime::parse(text) {
        Some(CalendarTime::At(time)) => since_1970(text, time),
        Some(CalendarTime::WithoutZone(_)) if text.len() <= "2026-12-19".len() => {
            Err(format!("`{text}` is a day: add a time and its zone, such as T00:00:00Z"))
        }
        Some(CalendarTime::WithoutZone(_)) => Err(format!(
            "`{text}` has no time zone: add Z if it is UTC, or its offset such as +02:00"
        )),
        None => unix_time::parse(text).ok_or_else(|| {
            format!(
                "`{text}` is not a time: use RFC 3339 such as 2026-11-24T01:42:59Z, or a Unix time"
            )
        }),
    }
}

/// Converts a time to Unix microseconds, and drops nanoseconds.
pub(super) fn since_1970(text: &str, time: Timestamp) -> Result<u64, String> {
    u64::try_from(time.as_microsecond()).map_err(|_| format!("`{text}` is before 1970"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_time_can_be_written_in_many_formats() {
        for text in [
            "2026-12-19T10:00:00Z",
            "2026-12-19t10:00:00z",
            "2026-12-19 10:00:00Z",
            "2026-12-19T12:00:00+02:00",
            "2026-12-19T12:00:00+0200",
            "2026-12-19T12:00+02",
            "2026-12-19 12:00:00 +0200",
            "2026-12-19 05:00:00 -05:00",
            "2026-12-19 10:00:00 UTC",
            "2026-12-19T11:00:00+01:00[Europe/Berlin]",
            "Sat, 19 Dec 2026 10:00:00 GMT",
            "Sat, 19 Dec 2026 12:00:00 +0200",
            "19 Dec 2026 10:00:00 UTC",
            "1797674400",
            "1797674400.0",
            "1797674400000",
        ] {
            assert_eq!(parse_timestamp(text), Ok(1_797_674_400_000_000), "{text}");
        }
    }

    #[test]
    fn ambiguous_times_are_refused_with_a_reason() {
        for (text, said) in [
            ("2026-12-19T10:00:00", "has no time zone: add Z"),
            ("2026-12-19 10:00", "has no time zone: add Z"),
            ("2026-12-19", "is a day"),
            ("20261219", "is a day"),
            ("1969-12-31T23:59:59Z", "is before 1970"),
            ("2026-12-19 10:00:00 CST", "is not a time"),
            ("Sat, 19 Dec 2026 10:00:00 CET", "is not a time"),
            ("2026-13-19T10:00:00Z", "is not a time"),
            ("-1h", "is not a time"),
            ("now", "is not a time"),
            ("12", "is not a time"),
            ("", "is not a time"),
        ] {
            let message = parse_timestamp(text).expect_err(text);
            assert!(message.contains(said), "{text}: {message}");
            assert!(!message.contains("such as -1h"), "{message}");
        }
    }
}
