//! Resolving the value of `--offset` to the range of offsets that is read from a given log.

use super::offset_spec::OffsetSpec;
use super::time_point::TimePoint;
use crate::log::{LogError, LogReader, Offset};

/// The offsets and times of a log, by which a range is resolved.
pub(crate) trait Extent {
    fn lowest(&self) -> Offset;
    /// The stable offset, up to which records can be read.
    fn next(&self) -> Offset;
    /// The offset of the next append. It is beyond the stable offset while an open transaction holds back records.
    fn end(&self) -> Offset {
        self.next()
    }
    /// The log start offset. The records from there up to `lowest` are only in a server's bucket.
    fn start(&self) -> Result<Offset, LogError> {
        Ok(self.lowest())
    }

    /// Finds the first offset at or after this time.
    fn at_time(&self, timestamp_us: u64) -> Result<Offset, LogError>;
}

impl Extent for LogReader {
    fn lowest(&self) -> Offset {
        self.first_readable()
    }

    fn next(&self) -> Offset {
        self.stable_offset()
    }

    fn end(&self) -> Offset {
        self.append_offset()
    }

    fn start(&self) -> Result<Offset, LogError> {
        self.log_start()
    }

    fn at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        self.offset_at_time(timestamp_us)
    }
}

/// A range of offsets. `to` isn't part of it; without it, the range ends with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadRange {
    pub(crate) from: Offset,
    pub(crate) to: Option<Offset>,
}

/// Resolves `spec` for a log. An offset in numbers has to be in the log, or be that of the next append if `follow`
/// is set. All other forms fit any log, and follow its stable offset. `now_us` is the time to which relative times
/// refer.
pub(crate) fn resolve(
    spec: OffsetSpec,
    log: &impl Extent,
    follow: bool,
    now_us: u64,
) -> Result<ReadRange, LogError> {
    let lowest = log.lowest();
    let next = log.next();
    let end = log.end();
    let within = |offset: u64| {
        let offset = Offset(offset);
        let may_start = offset < end || (follow && offset == end);
        if offset >= lowest && may_start {
            Ok(offset)
        } else if offset < lowest && log.start()? <= offset {
            Err(LogError::Evicted { offset, first_local: lowest })
        } else {
            Err(LogError::OutOfRange { offset, lowest, next })
        }
    };
    let range = |from, to| ReadRange { from, to };
    Ok(match spec {
        OffsetSpec::Start => range(lowest, None),
        OffsetSpec::End => range(next, None),
        OffsetSpec::From(offset) => range(within(offset)?, None),
        OffsetSpec::Newest(n_records) => {
            range(Offset(next.0.saturating_sub(n_records)).max(lowest), None)
        }
        OffsetSpec::Range { from, to } => range(from.map_or(Ok(lowest), within)?, to.map(Offset)),
        OffsetSpec::Times { from, to } => {
            let at = |time: TimePoint| log.at_time(time.to_micros(now_us));
            range(from.map_or(Ok(lowest), at)?, to.map(at).transpose()?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::testing::TenRecords;

    fn found(text: &str, follow: bool) -> Option<(u64, Option<u64>)> {
        let spec = OffsetSpec::parse(text).expect(text);
        match resolve(spec, &TenRecords { us_apart: 1 }, follow, u64::MAX) {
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
            assert_eq!(found(text, false), Some(expected), "{text}");
            assert_eq!(found(text, true), Some(expected), "{text} followed");
        }
    }

    #[test]
    fn an_offset_that_is_not_there_is_refused() {
        for text in ["9", "20", "21", "9:15", "20:25", "20:"] {
            assert_eq!(found(text, false), None, "{text}");
        }
        assert_eq!(found("20", true), Some((20, None)));
        assert_eq!(found("20:25", true), Some((20, Some(25))));
        assert_eq!(found("21", true), None);
        assert_eq!(found("9", true), None);
    }
}
