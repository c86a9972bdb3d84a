//! Values of `--offset` and of other flags with a grammar: each one that is accepted means the same after it was
//! written out and parsed, and no offset expression leads out of the log.

use std::time::Duration;

use crate::log::{GapList, Offset};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadBounds, resolve};
use crate::text::time::{display_time, format_rfc3339, parse_duration};
use crate::text::time_point::TimePoint;
use crate::text::values;

/// Parses `bytes` as the value of `--offset`, and of every other flag with a grammar.
///
/// # Panics
/// The check failed.
pub fn offset_expression(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(spec) = OffsetSpec::parse(text) {
        if let Some(again) = written(spec) {
            assert_eq!(OffsetSpec::parse(&again), Ok(spec), "{text:?} means {again:?}");
        }
        leads_into_the_log(spec);
    }
    if let Ok(duration) = parse_duration(text)
        && let Some(again) = written_duration(duration)
    {
        assert_eq!(parse_duration(&again), Ok(duration), "{text:?} means {again:?}");
    }
    if let Ok(bytes) = values::parse_bytes(text) {
        assert_eq!(values::parse_bytes(&bytes.to_string()), Ok(bytes), "{text:?}");
    }
    if let Ok(header) = values::parse_header(text.as_bytes())
        && !text.contains('\\')
    {
        let value = String::from_utf8_lossy(&header.value);
        let spellings = [':', '='].map(|separator| format!("{}{separator}{value}", header.name));
        assert!(spellings.iter().any(|spelling| spelling == text), "{text:?}");
    }
    let _ = values::parse_sync_policy(text);
    let _ = values::parse_delimiter(text);
    let _ = values::parse_positive(text).map(display_time);
}

/// Writes down a value in its plainest form; `None` for times that are too far away.
fn written(spec: OffsetSpec) -> Option<String> {
    let offset = |bound: Option<u64>| bound.map_or(String::new(), |offset| offset.to_string());
    Some(match spec {
        OffsetSpec::Start => "start".to_owned(),
        OffsetSpec::End => "end".to_owned(),
        OffsetSpec::From(offset) => offset.to_string(),
        OffsetSpec::Newest(n_records) => format!("-{n_records}"),
        OffsetSpec::Range { from, to } => format!("{}:{}", offset(from), offset(to)),
        OffsetSpec::Times { from: Some(from), to: None } => written_time_point(from)?,
        OffsetSpec::Times { from, to } => {
            let from = from.map_or(Some(String::new()), written_time_point)?;
            format!("{from}:{}", to.map_or(Some(String::new()), written_time_point)?)
        }
    })
}

fn written_time_point(time: TimePoint) -> Option<String> {
    match time {
        TimePoint::At(micros) => format_rfc3339(micros).map(|time| format!("@{time}")),
        // Written with a zone, it would be parsed as `At`.
        TimePoint::InZone(_) | TimePoint::AtClockChange(_) => None,
        TimePoint::Ago(ago) => written_duration(ago).map(|ago| format!("@-{ago}")),
    }
}

/// Writes down a duration; `None` if its seconds are too many to be parsed, which is after some 20,000 years.
fn written_duration(duration: Duration) -> Option<String> {
    const MOST_SECONDS: u64 = 631_107_417_600;
    (duration.as_secs() < MOST_SECONDS)
        .then(|| format!("{}s{}ns", duration.as_secs(), duration.subsec_nanos()))
}

/// The log has the offsets from 10 up to 20, with a record a second.
fn leads_into_the_log(spec: OffsetSpec) {
    let at_time = |timestamp_us: u64| Offset((timestamp_us / 1_000_000).clamp(10, 20));
    let offsets_at = Vec::from_iter(spec.times(30_000_000).into_iter().map(at_time));
    let end = Offset(20);
    let log = ReadBounds {
        start: Offset(10),
        stable_offset: end,
        append_offset: end,
        offsets_at: &offsets_at,
        end_of_span: None,
        gaps: &GapList::from_iter([Offset(14)..Offset(16)]),
    };
    if let Ok(range) = resolve(spec, &log) {
        assert!((10..=20).contains(&range.from.0), "{spec:?} starts outside of the log");
    }
}
