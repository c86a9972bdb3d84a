//! Times of day, such as `22:00` and `yesterday 22:00`. Their meaning changes with the hour at which a command runs, so
//! only the flags that select what is printed take them.

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use super::time_point::TimePoint;

/// A time on the clock, and its day if that was named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeOfDay {
    time: Time,
    /// The day, counted from today: -1 is yesterday.
    day: Option<i64>,
}

impl TimeOfDay {
    /// Parses `22:00` or `22:00:30`, also after `today` or `yesterday`. `None` if the text is no such time.
    pub(crate) fn parse(text: &str) -> Option<TimeOfDay> {
        let text = text.to_ascii_lowercase();
        let (day, clock) = match text.split_whitespace().collect::<Vec<_>>()[..] {
            [clock] => (None, clock),
            ["today", clock] => (Some(0), clock),
            ["yesterday", clock] => (Some(-1), clock),
            _ => return None,
        };

        // The parser of times would also take a date before the time, and ignore a zone behind it.
        let is_clock = clock.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte));
        let time = match clock.find(':') {
            Some(1) if is_clock => format!("0{clock}").parse().ok()?,
            Some(2) if is_clock => clock.parse().ok()?,
            _ => return None,
        };
        Some(TimeOfDay { time, day })
    }

    /// Like [`TimeOfDay::resolve`], for times in Unix microseconds.
    pub(crate) fn moment(
        self,
        zone: &TimeZone,
        now_us: u64,
        start_us: Option<u64>,
    ) -> Result<TimePoint, String> {
        let timestamp = |micros: u64| {
            let micros = i64::try_from(micros).unwrap_or(i64::MAX);
            Timestamp::from_microsecond(micros).unwrap_or(Timestamp::MAX)
        };
        let moment = self.resolve(zone, timestamp(now_us), start_us.map(timestamp));
        let micros = moment.and_then(|moment| u64::try_from(moment.as_microsecond()).ok());
        let outside = || "the time of day isn't between the years 1970 and 9999".to_owned();
        let (moment, micros) = moment.zip(micros).ok_or_else(outside)?;
        Ok(TimePoint::local(self.time, zone, moment, micros))
    }

    /// The moment that is meant at `now`. Without a day, that is the first one after `start` if there is a start, and
    /// otherwise the latest that has passed. `None` at the ends of the calendar.
    fn resolve(
        self,
        zone: &TimeZone,
        now: Timestamp,
        start: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let date_of = |moment: Timestamp, n_days: i64| {
            zone.to_datetime(moment).date().checked_add(n_days.days()).ok()
        };
        let near = |moment: Timestamp| {
            let dates = (-2..=2).filter_map(move |n_days| date_of(moment, n_days));
            dates.flat_map(move |date| self.moments_on(date, zone))
        };
        match (self.day, start) {
            (Some(day), _) => self.moments_on(date_of(now, day)?, zone).into_iter().min(),
            (None, Some(start)) => near(start).filter(|moment| *moment > start).min(),
            (None, None) => near(now).filter(|moment| *moment <= now).max(),
        }
    }

    /// The moments of a day that have this time: two in the hour that the clocks repeat. A time that the clocks skip
    /// counts as if they hadn't changed yet, as it does in a whole date.
    fn moments_on(self, date: Date, zone: &TimeZone) -> Vec<Timestamp> {
        let moment = zone.to_ambiguous_timestamp(date.to_datetime(self.time));
        [moment.compatible(), moment.later()].into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The moment, in UTC, that a text means in central Europe. Its clocks skip from 2:00 to 3:00 on 29 March 2026, and
    /// go back from 3:00 to 2:00 on 25 October.
    fn meant(text: &str, now: &str, start: Option<&str>) -> String {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a zone");
        let moment = |text: &str| format!("2026-{text}:00Z").parse().expect("a moment");
        let time = TimeOfDay::parse(text).expect(text);
        let meant = time.resolve(&zone, moment(now), start.map(moment)).expect("a moment");
        meant.strftime("%m-%dT%H:%M").to_string()
    }

    #[test]
    fn a_bare_time_is_the_latest_that_has_passed() {
        for (text, now, expected) in [
            ("22:00", "01-15T20:59", "01-14T21:00"),
            ("22:00", "01-15T21:00", "01-15T21:00"),
            ("0:30", "01-15T23:45", "01-15T23:30"),
            ("today 22:00", "01-15T08:00", "01-15T21:00"),
            ("Yesterday  22:00:30", "01-15T23:45", "01-15T21:00"),
        ] {
            assert_eq!(meant(text, now, None), expected, "{text} at {now}");
        }
    }

    #[test]
    fn after_a_start_a_bare_time_is_the_first_that_follows() {
        for (text, expected) in [
            ("23:00", "01-10T22:00"),
            ("02:00", "01-11T01:00"),
            ("22:00", "01-11T21:00"),
            ("today 02:00", "01-15T01:00"),
        ] {
            assert_eq!(meant(text, "01-15T08:00", Some("01-10T21:00")), expected, "{text}");
        }
    }

    #[test]
    fn times_are_right_on_both_days_when_the_clocks_change() {
        for (text, now, start, expected) in [
            ("22:00", "03-29T08:00", None, "03-28T21:00"),
            ("yesterday 22:00", "03-29T08:00", None, "03-28T21:00"),
            ("04:00", "03-29T08:00", Some("03-28T21:00"), "03-29T02:00"),
            ("02:30", "03-29T08:00", None, "03-29T01:30"),
            ("22:00", "10-25T08:00", None, "10-24T20:00"),
            ("04:00", "10-25T08:00", Some("10-24T20:00"), "10-25T03:00"),
            ("02:30", "10-25T01:10", None, "10-25T00:30"),
            ("02:30", "10-25T08:00", None, "10-25T01:30"),
            ("today 02:30", "10-25T08:00", None, "10-25T00:30"),
            ("02:30", "10-25T08:00", Some("10-24T20:00"), "10-25T00:30"),
            ("02:10", "10-25T08:00", Some("10-25T00:50"), "10-25T01:10"),
        ] {
            assert_eq!(meant(text, now, start), expected, "{text} at {now} after {start:?}");
        }
    }

    #[test]
    fn other_texts_are_no_time_of_day() {
        let texts = "|22|2200|24:00|22:60|22:0|100:00:00|-22:00:30|22:00+02|22:00Z|today|tomorrow 22:00|\
                     2026-12-19 22:00|2026-12-19T22:00|22:00:30:00";
        for text in texts.split('|') {
            assert_eq!(TimeOfDay::parse(text), None, "{text}");
        }
    }
}
