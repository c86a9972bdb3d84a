//! The grammar of `--offset`: an offset, a range, the newest records, or times.

use super::calendar_time::CalendarTime;
use super::time_of_day::TimeOfDay;
use super::time_point::{TimePoint, ZoneOfCaller, utc};
use crate::records::time_span::TimeSpan;

/// A parsed value of `--offset`. The end of a range isn't part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetSpec {
    /// `start`: the first record still kept.
    Start,
    /// `end`: the offset after the newest record.
    End,
    /// `N`: from offset N on.
    From(u64),
    /// `-N`: the newest N records.
    Newest(u64),
    /// `A:B`, `A:`, `:B`: a range of offsets.
    Range { from: Option<u64>, to: Option<u64> },
    /// `@TIME`, `@T1:T2`, `@T1:`, `:@T2`: a range of times.
    Times { from: Option<TimePoint>, to: Option<TimePoint> },
}

/// The advice for a time of day. As an offset it is refused, since `truncate --before @22:00` would keep a day of
/// records at 21:59, and a minute at 22:01.
const WHOLE_TIME: &str = "a time has its date, as in '@2026-12-19 22:00', or says how long ago, as in @2h; only \
                          `read --since` and `--until` take a time of day";

/// One end of a range.
enum Bound {
    Open,
    Offset(u64),
    Time(TimePoint),
}

impl OffsetSpec {
    /// Parses a value. Times without a zone are in UTC.
    pub(crate) fn parse(text: &str) -> Result<OffsetSpec, String> {
        OffsetSpec::parse_in(text, utc)
    }

    /// Parses a value. Times without a zone are in `zone`.
    pub(crate) fn parse_in(text: &str, zone: impl ZoneOfCaller) -> Result<OffsetSpec, String> {
        match text {
            "start" => return Ok(OffsetSpec::Start),
            "end" => return Ok(OffsetSpec::End),
            _ => {}
        }
        if let Some(time) = text.strip_prefix('@') {
            match TimePoint::parse(time, zone) {
                Ok(time) => return Ok(OffsetSpec::Times { from: Some(time), to: None }),
                // For a single time, its own message is more precise than the general one.
                Err(reason) if is_single(time) => return Err(reason),
                Err(_) => {}
            }
        }
        if let Some(newest) = text.strip_prefix('-') {
            return parse_offset(newest).map(OffsetSpec::Newest).ok_or_else(|| unknown(text));
        }
        match parse_offset(text) {
            Some(offset) => Ok(OffsetSpec::From(offset)),
            None => parse_range(text, zone),
        }
    }

    /// Returns the times whose offsets have to be looked up in the log, in Unix microseconds.
    pub(crate) fn times(self, now_us: u64) -> Vec<u64> {
        self.time_points().map(|time| time.to_micros(now_us)).collect()
    }

    /// Returns the time at which a span ends, in Unix microseconds, unless the span is empty.
    pub(crate) fn end_time(self, now_us: u64) -> Option<u64> {
        let OffsetSpec::Times { from, to } = self else { return None };
        let from_us = from.map_or(0, |time| time.to_micros(now_us));
        Some(to?.to_micros(now_us)).filter(|to_us| *to_us > from_us)
    }

    /// Returns the own times that a search asks for. That is all of them, unless the value has times.
    pub(crate) fn span(self, now_us: u64) -> TimeSpan {
        let OffsetSpec::Times { from, to } = self else { return TimeSpan::default() };
        let micros = |time: TimePoint| time.to_micros(now_us);
        TimeSpan { since_us: from.map(micros), until_us: to.map(micros) }
    }

    /// Returns the value with fixed times in place of those that count from now.
    pub(crate) fn fixed_at(self, now_us: u64) -> OffsetSpec {
        let OffsetSpec::Times { from, to } = self else { return self };
        let fixed = |time: TimePoint| match time {
            TimePoint::Ago(_) => TimePoint::At(time.to_micros(now_us)),
            _ => time,
        };
        OffsetSpec::Times { from: from.map(fixed), to: to.map(fixed) }
    }

    /// Returns the times in the value.
    pub(crate) fn time_points(self) -> impl Iterator<Item = TimePoint> {
        let ends = match self {
            OffsetSpec::Times { from, to } => [from, to],
            _ => [None, None],
        };
        ends.into_iter().flatten()
    }
}

/// Parses a range. Times have colons of their own, so each colon is tried as the one between the two ends.
fn parse_range(text: &str, zone: impl ZoneOfCaller) -> Result<OffsetSpec, String> {
    let of_times = text.contains('@');
    for (colon, _) in text.match_indices(':') {
        let from = parse_bound(&text[..colon], false, zone);
        let to = parse_bound(&text[colon + 1..], of_times, zone);
        if let (Some(from), Some(to)) = (from, to) {
            return join(text, from, to);
        }
    }
    // If the local zone can't be found, times without a zone can't be parsed, and that is the error to report.
    if of_times { zone().and(Err(unknown(text))) } else { Err(unknown(text)) }
}

/// Whether a text that isn't a valid time is meant as a single time, not as a range.
fn is_single(time: &str) -> bool {
    !time.contains(':') || CalendarTime::parse(time).is_some()
}

/// Parses one end of a range. With `bare_time` it may be a time without `@`, as the second one in `@T1:T2`.
fn parse_bound(text: &str, bare_time: bool, zone: impl ZoneOfCaller) -> Option<Bound> {
    if text.is_empty() {
        return Some(Bound::Open);
    }
    if let Some(time) = text.strip_prefix('@') {
        return TimePoint::parse(time, zone).ok().map(Bound::Time);
    }
    if bare_time {
        return TimePoint::parse(text, zone).ok().map(Bound::Time);
    }
    parse_offset(text).map(Bound::Offset)
}

fn join(text: &str, from: Bound, to: Bound) -> Result<OffsetSpec, String> {
    let ends_before_start =
        || Err(format!("the range {text} ends before it starts: the end is the second number"));
    match (from, to) {
        (Bound::Offset(from), Bound::Offset(to))
            if to < from && TimeOfDay::parse(text).is_some() =>
        {
            Err(format!("the range {text} ends before it starts; {WHOLE_TIME}"))
        }
        (Bound::Offset(from), Bound::Offset(to)) if to < from => ends_before_start(),
        (Bound::Time(from), Bound::Time(to)) if to.is_before(from) => ends_before_start(),
        (Bound::Offset(from), Bound::Offset(to)) => {
            Ok(OffsetSpec::Range { from: Some(from), to: Some(to) })
        }
        (Bound::Offset(from), Bound::Open) => Ok(OffsetSpec::Range { from: Some(from), to: None }),
        (Bound::Open, Bound::Offset(to)) => Ok(OffsetSpec::Range { from: None, to: Some(to) }),
        (Bound::Time(from), Bound::Time(to)) => {
            Ok(OffsetSpec::Times { from: Some(from), to: Some(to) })
        }
        (Bound::Time(from), Bound::Open) => Ok(OffsetSpec::Times { from: Some(from), to: None }),
        (Bound::Open, Bound::Time(to)) => Ok(OffsetSpec::Times { from: None, to: Some(to) }),
        (Bound::Open, Bound::Open) => Err("the range has no end at all: use `start`".into()),
        (Bound::Offset(_), Bound::Time(_)) | (Bound::Time(_), Bound::Offset(_)) => {
            Err(format!("the range {text} mixes an offset and a time"))
        }
    }
}

/// Parses an offset. Only digits are allowed, no sign and no spaces.
fn parse_offset(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

fn unknown(text: &str) -> String {
    let hint = if TimePoint::parse(text, utc).is_ok() {
        format!("; a time begins with @: @{text}")
    } else if text.contains('@') || TimeOfDay::parse(text).is_some() {
        format!("; {WHOLE_TIME}")
    } else {
        String::new()
    };
    format!(
        "`{text}` is none of start, end, N, -N (the newest N), A:B (B not included), A:, :B, \
         @TIME, @TIME:TIME{hint}"
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const fn range(from: Option<u64>, to: Option<u64>) -> OffsetSpec {
        OffsetSpec::Range { from, to }
    }

    fn ago(seconds: u64) -> TimePoint {
        TimePoint::Ago(Duration::from_secs(seconds))
    }

    #[test]
    fn offsets_and_ranges() {
        for (text, spec) in [
            ("start", OffsetSpec::Start),
            ("end", OffsetSpec::End),
            ("0", OffsetSpec::From(0)),
            ("18446744073709551615", OffsetSpec::From(u64::MAX)),
            ("-5", OffsetSpec::Newest(5)),
            ("10:20", range(Some(10), Some(20))),
            ("5:5", range(Some(5), Some(5))),
            ("10:", range(Some(10), None)),
            (":20", range(None, Some(20))),
        ] {
            assert_eq!(OffsetSpec::parse(text), Ok(spec), "{text}");
        }
    }

    #[test]
    fn ranges_of_times_are_split_at_the_right_colon() {
        let first = "2026-11-24T01:42:59Z";
        let second = "2026-11-24T02:00:00+01:00";
        let at = |text| TimePoint::parse(text, utc).ok();
        let times = |from, to| Ok(OffsetSpec::Times { from, to });
        for text in [format!("@{second}:{first}"), format!("@{second}:@{first}")] {
            assert_eq!(OffsetSpec::parse(&text), times(at(second), at(first)), "{text}");
        }
        assert_eq!(OffsetSpec::parse(&format!("@{first}")), times(at(first), None));
        assert_eq!(OffsetSpec::parse(&format!("@{first}:")), times(at(first), None));
        assert_eq!(OffsetSpec::parse(&format!(":@{first}")), times(None, at(first)));
        assert_eq!(OffsetSpec::parse(&format!("@{first}:-1h")), times(at(first), Some(ago(3600))));
        let day = |text| TimePoint::parse(text, utc).ok();
        for (text, from, to) in [
            ("@2026-12-18:2026-12-19", "2026-12-18", "2026-12-19"),
            ("@2026-12-18 10:00:2026-12-19 11:00", "2026-12-18 10:00", "2026-12-19 11:00"),
            ("@2026-12-18T10:00:30:@2h", "2026-12-18T10:00:30", "2h"),
            ("@1797674400:now", "1797674400", "now"),
        ] {
            assert_eq!(OffsetSpec::parse(text), times(day(from), day(to)), "{text}");
        }
        assert_eq!(OffsetSpec::parse("@2026-12-18T10:30"), times(day("2026-12-18T10:30"), None));
        assert_eq!(OffsetSpec::parse("@-1h"), times(Some(ago(3600)), None));
        assert_eq!(OffsetSpec::parse("@-1h:-90s"), times(Some(ago(3600)), Some(ago(90))));
        assert_eq!(OffsetSpec::parse("@-1h:@-90s"), times(Some(ago(3600)), Some(ago(90))));
    }

    #[test]
    fn invalid_values_are_refused_with_a_reason() {
        for (text, said) in [
            ("5:2", "ends before it starts"),
            ("@-90s:-1h", "ends before it starts"),
            ("@2026-11-24T01:42:59Z:2026-11-24T01:42:58Z", "ends before it starts"),
            (":", "no end"),
            ("", "none of start"),
            ("+5", "none of start"),
            ("-", "none of start"),
            ("-1h", "a time begins with @: @-1h"),
            ("2026-12-19", "a time begins with @"),
            ("@1969-12-31T23:59:59Z", "before 1970"),
            ("@2026-12-19 10:00:12:00", "none of start"),
            ("1:2:3", "none of start"),
            ("18446744073709551616", "none of start"),
            ("@noon", "is not a time"),
            ("@", "is not a time"),
            ("5:@-1h", "mixes"),
            ("@-1h:5", "none of start"),
        ] {
            let message = OffsetSpec::parse(text).expect_err(text);
            assert!(message.contains(said), "{text}: {message}");
        }
    }
}
