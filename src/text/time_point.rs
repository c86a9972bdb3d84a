//! Points in time as people type them: `yesterday`, `2h` (ago), `2026-12-19 10:00`.

use std::time::Duration;

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use super::calendar_time::{CalendarTime, since_1970};
use super::time::parse_duration;
use super::unix_time;

/// A point in time that a user typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimePoint {
    /// A time with a zone, or a Unix time, in Unix microseconds.
    At(u64),
    /// A time without a zone, which was taken to be in the user's, in Unix microseconds.
    InZone(u64),
    /// Like `InZone`, in an hour that a change of the clocks repeats or skips.
    AtClockChange(u64),
    /// The time this long before now.
    Ago(Duration),
}

/// Returns the zone for times without one. It's a function, since finding the local zone may fail, and is needed for
/// such times only.
pub(crate) trait ZoneOfCaller: Fn() -> Result<TimeZone, String> + Copy {}

impl<F: Fn() -> Result<TimeZone, String> + Copy> ZoneOfCaller for F {}

/// Returns UTC, for callers whose zone is unknown, such as those over HTTP.
pub(crate) fn utc() -> Result<TimeZone, String> {
    Ok(TimeZone::UTC)
}

impl TimePoint {
    /// Parses a date, a Unix time, the name of a day, or a duration before now (`2h`, `-2h`, `1h30m`).
    pub(crate) fn parse(text: &str, zone: impl ZoneOfCaller) -> Result<TimePoint, String> {
        if let Some(time) = CalendarTime::parse(text) {
            return match time {
                CalendarTime::At(time) => since_1970(text, time).map(TimePoint::At),
                CalendarTime::WithoutZone(time) => in_zone(text, time, &zone()?),
            };
        }
        match text.to_ascii_lowercase().as_str() {
            "now" => Ok(TimePoint::Ago(Duration::ZERO)),
            "today" => day(text, 0, &zone()?),
            "yesterday" => day(text, 1, &zone()?),
            _ => unix_time::parse(text)
                .map(TimePoint::At)
                .or_else(|| ago(text).map(TimePoint::Ago))
                .ok_or_else(|| no_time(text)),
        }
    }

    /// The point for a time on the clock of a zone, which was taken to be `moment`. `micros` is that moment, too.
    pub(super) fn local(clock: Time, zone: &TimeZone, moment: Timestamp, micros: u64) -> TimePoint {
        let shown = zone.to_datetime(moment);
        if shown.time() != clock || zone.to_ambiguous_timestamp(shown).is_ambiguous() {
            TimePoint::AtClockChange(micros)
        } else {
            TimePoint::InZone(micros)
        }
    }

    /// Converts the time to Unix microseconds. `now_us` is the current time.
    pub(crate) fn to_micros(self, now_us: u64) -> u64 {
        match self {
            TimePoint::At(micros)
            | TimePoint::InZone(micros)
            | TimePoint::AtClockChange(micros) => micros,
            TimePoint::Ago(ago) => {
                now_us.saturating_sub(u64::try_from(ago.as_micros()).unwrap_or(u64::MAX))
            }
        }
    }

    /// Whether this time is before `other`, whatever the current time is.
    pub(crate) fn is_before(self, other: TimePoint) -> bool {
        match (self, other) {
            (TimePoint::Ago(time), TimePoint::Ago(other)) => time > other,
            (TimePoint::Ago(_), _) | (_, TimePoint::Ago(_)) => false,
            (time, other) => time.to_micros(0) < other.to_micros(0),
        }
    }
}

fn in_zone(text: &str, time: DateTime, zone: &TimeZone) -> Result<TimePoint, String> {
    let moment = zone.to_timestamp(time).map_err(|_| no_time(text))?;
    Ok(TimePoint::local(time.time(), zone, moment, since_1970(text, moment)?))
}

/// Returns the start of the day that was `days_ago`.
fn day(text: &str, days_ago: i64, zone: &TimeZone) -> Result<TimePoint, String> {
    let today = zone.to_datetime(Timestamp::now()).date();
    let day = today.checked_sub(days_ago.days()).map_err(|_| no_time(text))?;
    in_zone(text, day.at(0, 0, 0, 0), zone)
}

/// Parses a duration before now: `2h`, `-2h`, `2h ago`.
fn ago(text: &str) -> Option<Duration> {
    let (is_marked, duration) = match (text.strip_prefix('-'), text.strip_suffix(" ago")) {
        (Some(duration), None) | (None, Some(duration)) => (true, duration),
        (None, None) => (false, text),
        (Some(_), Some(_)) => return None,
    };
    // The parser of durations also accepts `12:00:00`, but without a sign that is more likely a time of day.
    let has_unit = duration.contains(|c: char| c.is_ascii_alphabetic());
    if is_marked || has_unit { parse_duration(duration).ok() } else { None }
}

fn no_time(text: &str) -> String {
    format!(
        "`{text}` is not a time: use 2026-12-19, 2026-12-19T10:00:00Z, today, yesterday, a Unix time, or how \
         long ago such as 90s, 1h30m, 2d"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::time::now_us;

    const HOUR_US: u64 = 3_600_000_000;
    /// 2026-12-19T10:00:00Z.
    const TEN_US: u64 = 1_797_674_400_000_000;

    fn east() -> Result<TimeZone, String> {
        Ok(TimeZone::fixed(jiff::tz::offset(2)))
    }

    fn parse(text: &str) -> Result<TimePoint, String> {
        TimePoint::parse(text, east)
    }

    fn seconds_ago(seconds: u64) -> Result<TimePoint, String> {
        Ok(TimePoint::Ago(Duration::from_secs(seconds)))
    }

    #[test]
    fn a_time_is_in_the_callers_zone_unless_it_names_one() {
        for text in
            ["2026-12-19T10:00:00Z", "2026-12-19 12:00:00+02:00", "1797674400", "1797674400000"]
        {
            assert_eq!(parse(text), Ok(TimePoint::At(TEN_US)), "{text}");
        }
        for text in ["2026-12-19T12:00:00", "2026-12-19 12:00", "2026-12-19T12"] {
            assert_eq!(parse(text), Ok(TimePoint::InZone(TEN_US)), "{text}");
        }
        assert_eq!(parse("2026-12-19"), Ok(TimePoint::InZone(TEN_US - 12 * HOUR_US)));
        let in_utc = TimePoint::parse("2026-12-19T10:00", utc);
        assert_eq!(in_utc, Ok(TimePoint::InZone(TEN_US)));
    }

    #[test]
    fn days_have_names() {
        let micros = |text| parse(text).map(|time| time.to_micros(0)).expect(text);
        let yesterday = micros("yesterday");
        let today = micros("today");
        let now = now_us();
        assert_eq!(
            (today + 2 * HOUR_US) % (24 * HOUR_US),
            0,
            "midnight, two hours east of Greenwich"
        );
        assert_eq!(today - yesterday, 24 * HOUR_US);
        assert!(today <= now && now - today < 25 * HOUR_US);
    }

    #[test]
    fn how_long_ago_needs_no_sign() {
        for (text, seconds) in [
            ("-90s", 90),
            ("90s", 90),
            ("90s ago", 90),
            ("2h", 7200),
            ("-1h30m", 5400),
            ("1h30m", 5400),
            ("2d", 172_800),
            ("now", 0),
            ("Now", 0),
        ] {
            assert_eq!(parse(text), seconds_ago(seconds), "{text}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for bad in [
            "",
            "-",
            "noon",
            "12",
            "-1",
            "--1h",
            "-1h ago",
            "10:00",
            "00:12:00",
            "2026-13-01",
            "1 parsec",
        ] {
            let message = parse(bad).expect_err(bad);
            assert!(message.contains("is not a time"), "{bad}: {message}");
        }
        assert!(parse("1969-12-31T23:59:59Z").expect_err("old").contains("before 1970"));
        let nowhere = || Err("no zone".to_owned());
        assert_eq!(TimePoint::parse("2026-12-19", nowhere), Err("no zone".to_owned()));
        assert!(TimePoint::parse("2026-12-19T10:00:00Z", nowhere).is_ok());
    }

    #[test]
    fn a_relative_time_stops_at_1970() {
        assert_eq!(TimePoint::Ago(Duration::from_secs(2)).to_micros(5_000_000), 3_000_000);
        assert_eq!(TimePoint::Ago(Duration::from_secs(9)).to_micros(5_000_000), 0);
        assert_eq!(TimePoint::At(7).to_micros(5_000_000), 7);
    }
}
