//! The times that limit a search, as `read --since`, `--until` and the console take them.

use super::offset_spec::OffsetSpec;
use super::time_of_day::TimeOfDay;
use super::time_point::{TimePoint, ZoneOfCaller, utc};

/// The start or the end of a search.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TimeLimit {
    /// Its day depends on the present, and on the other limit.
    OfDay(TimeOfDay),
    /// What the limit stands for in `--offset`.
    Fixed(OffsetSpec),
}

impl TimeLimit {
    /// Parses the start of a search.
    pub(crate) fn since(text: &str, zone: impl ZoneOfCaller) -> Result<TimeLimit, String> {
        TimeLimit::parse(text, "", zone)
    }

    /// Parses the end of a search.
    pub(crate) fn until(text: &str, zone: impl ZoneOfCaller) -> Result<TimeLimit, String> {
        TimeLimit::parse(text, ":", zone)
    }

    /// `prefix` makes a time the start or the end of a range.
    fn parse(text: &str, prefix: &str, zone: impl ZoneOfCaller) -> Result<TimeLimit, String> {
        let text = text.strip_prefix('@').unwrap_or(text);
        if let Some(time) = TimeOfDay::parse(text) {
            return zone().map(|_| TimeLimit::OfDay(time));
        }
        let spec = OffsetSpec::parse_in(&format!("{prefix}{}", as_offset(text)), zone);
        spec.map(TimeLimit::Fixed).map_err(|of_range| {
            // The message about a single time doesn't list the forms of an offset.
            let reason = TimePoint::parse(text, zone).err().unwrap_or(of_range);
            reason.replace("not a time: use ", "not a time: use 22:00, 'yesterday 22:00', ")
        })
    }

    /// The range that the limit leaves. `of_day` gives that of a time of day.
    pub(crate) fn to_spec<E>(
        self,
        of_day: impl FnOnce(TimeOfDay) -> Result<OffsetSpec, E>,
    ) -> Result<OffsetSpec, E> {
        match self {
            TimeLimit::OfDay(time) => of_day(time),
            TimeLimit::Fixed(spec) => Ok(spec),
        }
    }
}

/// A start time, as a value of `--offset`. `1h` means an hour ago.
pub(crate) fn as_offset(time: &str) -> String {
    let ago = format!("-{time}");
    if TimePoint::parse(&ago, utc).is_ok() { format!("@{ago}") } else { format!("@{time}") }
}
