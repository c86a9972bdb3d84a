//! Resolving the value of `--offset` to the range of offsets that is read from a given log.

use super::offset_spec::OffsetSpec;
use super::time_point::TimePoint;
use crate::log::{GapList, LogError, Offset};

/// The offsets of a log by which a range is resolved.
pub(crate) struct ReadBounds<'a> {
    /// The first offset that this reader can get.
    pub(crate) start: Offset,
    pub(crate) stable_offset: Offset,
    pub(crate) append_offset: Offset,
    /// The first offset at or after each of the [times](OffsetSpec::times) of the range.
    pub(crate) offsets_at: &'a [Offset],
    /// The offset at the range's [end time](OffsetSpec::end_time), after the damaged records that may be older.
    pub(crate) end_of_span: Option<Offset>,
    /// The log's gaps. Only [`OffsetSpec::Newest`] needs them.
    pub(crate) gaps: &'a GapList,
}

/// What the end of a span of time stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpanEnd {
    /// A position by stored time, as for a cursor.
    Position,
    /// The end of a search by own time. That is later if late records may follow, so the reader needs a filter.
    Search,
}

/// A range of offsets. `to` isn't part of it; without it, the range ends with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadRange {
    pub(crate) from: Offset,
    pub(crate) to: Option<Offset>,
}

/// Resolves `spec` for a log. An offset in numbers has to be in the log, or be its append offset: a reader that has all
/// records asks for that. All other forms fit any log, and follow its stable offset.
pub(crate) fn resolve(spec: OffsetSpec, log: &ReadBounds<'_>) -> Result<ReadRange, LogError> {
    let ReadBounds { start, stable_offset, append_offset, offsets_at, end_of_span, gaps } = *log;
    let within = |offset: u64| match Offset(offset) {
        offset if (start..=append_offset).contains(&offset) => Ok(offset),
        offset => Err(LogError::OutOfRange { offset, lowest: start, next: stable_offset }),
    };
    let range = |from, to| ReadRange { from, to };
    Ok(match spec {
        OffsetSpec::Start => range(start, None),
        OffsetSpec::End => range(stable_offset, None),
        OffsetSpec::From(offset) => range(within(offset)?, None),
        OffsetSpec::Newest(n_records) => {
            range(gaps.go_back(stable_offset, n_records).max(start), None)
        }
        OffsetSpec::Range { from, to } => range(from.map_or(Ok(start), within)?, to.map(Offset)),
        OffsetSpec::Times { from, to } => {
            let mut found = offsets_at.iter().copied();
            let mut at = |_: TimePoint| found.next().unwrap_or(stable_offset);
            range(from.map_or(start, &mut at), end_of_span.or(to.map(at)))
        }
    })
}

/// Resolves `spec` for a directory's log from `start` on. Relative times count from `now_us`.
#[cfg(feature = "directory")]
pub(crate) fn resolve_in_directory(
    spec: OffsetSpec,
    span_end: SpanEnd,
    log: &crate::log::LogReader,
    start: Offset,
    now_us: u64,
) -> Result<ReadRange, LogError> {
    let found = spec.times(now_us).into_iter().map(|time| log.offset_at_time(time));
    let offsets_at = found.collect::<Result<Vec<_>, _>>()?;
    let end_at = |time| match span_end {
        SpanEnd::Position => log.end_at_time(time),
        SpanEnd::Search => log.end_of_search(time),
    };
    let bounds = ReadBounds {
        start,
        stable_offset: log.stable_offset(),
        append_offset: log.append_offset(),
        offsets_at: &offsets_at,
        end_of_span: spec.end_time(now_us).map(end_at).transpose()?,
        gaps: &log.gaps(),
    };
    match resolve(spec, &bounds) {
        Err(LogError::OutOfRange { offset, .. })
            if offset < start && log.log_start()? <= offset =>
        {
            Err(LogError::Evicted { offset, first_local: start })
        }
        resolved => resolved,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The range in a log with the offsets 10 to 19. The time of a record is its offset in microseconds.
    fn found(text: &str) -> Option<(u64, Option<u64>)> {
        let spec = OffsetSpec::parse(text).expect(text);
        let times = spec.times(u64::MAX);
        let offsets_at = Vec::from_iter(times.into_iter().map(|time| Offset(time.clamp(10, 20))));
        let log = ReadBounds {
            start: Offset(10),
            stable_offset: Offset(20),
            append_offset: Offset(20),
            offsets_at: &offsets_at,
            end_of_span: None,
            gaps: &GapList::default(),
        };
        match resolve(spec, &log) {
            Ok(range) => Some((range.from.0, range.to.map(|to| to.0))),
            Err(LogError::OutOfRange { lowest: Offset(10), next: Offset(20), .. }) => None,
            Err(error) => panic!("{text}: {error}"),
        }
    }

    #[test]
    fn each_form_resolves_to_offsets() {
        for (text, expected) in [
            ("start", (10, None)),
            ("end", (20, None)),
            ("10", (10, None)),
            ("19", (19, None)),
            ("-3", (17, None)),
            ("-0", (20, None)),
            ("-999", (10, None)),
            ("12:15", (12, Some(15))),
            ("12:99", (12, Some(99))),
            ("12:12", (12, Some(12))),
            (":15", (10, Some(15))),
            (":5", (10, Some(5))),
            ("@1970-01-01T00:00:00.000012Z", (12, None)),
            ("@-1h", (20, None)),
            ("@1970-01-01T00:00:00Z:1970-01-01T00:00:00.000013Z", (10, Some(13))),
        ] {
            assert_eq!(found(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn an_offset_that_is_not_there_is_refused() {
        for text in ["9", "21", "9:15", "21:25", "21:"] {
            assert_eq!(found(text), None, "{text}");
        }
        assert_eq!(found("20"), Some((20, None)));
        assert_eq!(found("20:25"), Some((20, Some(25))));
    }
}
