//! Times without a time zone are read as local time of this machine.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::cli::reporting::context::Context;
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::local_zone;
use crate::text::time_point::TimePoint;

/// Parses the value of `--offset`.
pub(crate) fn offset_spec(text: &str) -> Result<OffsetSpec, String> {
    OffsetSpec::parse_in(text, zone)
}

/// Parses a time, as it follows an `@`.
pub(crate) fn time_point(text: &str) -> Result<TimePoint, String> {
    TimePoint::parse(text, zone)
}

/// Prints a note for each local time that has no single meaning.
pub(crate) fn note(context: &Context, times: impl IntoIterator<Item = TimePoint>) {
    for time in times {
        if let TimePoint::AtClockChange(micros) = time
            && let Some(time) = in_full(micros)
        {
            context.note(&format!(
                "a change of the clocks repeats or skips this local time; it is taken as {time}"
            ));
        }
    }
}

/// Formats a time with its UTC offset and the name of the zone.
fn in_full(micros: u64) -> Option<String> {
    let time = Timestamp::from_microsecond(i64::try_from(micros).ok()?).ok()?;
    Some(time.to_zoned(zone().ok()?).to_string())
}

/// The zone of the times that name none.
pub(crate) fn zone() -> Result<TimeZone, String> {
    local_zone()
        .map_err(|reason| format!("{reason}: end the time with Z or an offset such as +02:00"))
}
