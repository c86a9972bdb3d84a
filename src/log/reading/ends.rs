//! The timestamps and checksums of a log's oldest and newest record, found without reading the
//! others.

use std::ops::Range;
use std::sync::Arc;

use super::scan::Scan;
use super::view::View;
use crate::log::segment::record_search::RecordSummary;
use crate::log::types::{LogError, Offset};

/// The two ends of a log. The fields of a damaged record are `None`. The checksum of a long record
/// isn't computed, so that the cost doesn't depend on its length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ends {
    /// When the oldest record was appended, in Unix microseconds. `None` if the record doesn't say
    /// so.
    pub first_timestamp_us: Option<u64>,
    /// When the newest record was appended, in Unix microseconds, even if compaction has removed it.
    /// `None` if the record doesn't say so.
    pub last_timestamp_us: Option<u64>,
    /// Which records have a checksum. `None` for an empty log.
    pub checksums: Option<Checksums>,
}

/// Which records have a checksum. Records written by the Go original have none; they are the oldest
/// ones of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checksums {
    /// No record has one.
    None,
    /// Only the newer records have one.
    Some,
    /// Every record has one.
    All,
}

impl Checksums {
    /// `none`, `some` or `all`, as shown to users.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Checksums::None => "none",
            Checksums::Some => "some",
            Checksums::All => "all",
        }
    }
}

impl Ends {
    pub(in crate::log) fn of(view: &Arc<View>) -> Result<Ends, LogError> {
        let readable = || view.first_readable()..view.append_offset();
        loop {
            let offsets = readable();
            match Ends::between(view, &offsets) {
                // The log was truncated meanwhile, at either end.
                Err(LogError::OutOfRange { .. }) if readable() != offsets => {}
                ends => return ends,
            }
        }
    }

    fn between(view: &Arc<View>, offsets: &Range<Offset>) -> Result<Ends, LogError> {
        let end = view.segments().gaps().skip_back(offsets.end);
        let newest = Offset(end.0.saturating_sub(1)).max(offsets.start);
        let first = end_at(view, offsets.start)?;
        let last =
            end_at(view, newest)?.or_else(|| first.and_then(|_| before_removed(view, newest)));
        Ok(Ends {
            first_timestamp_us: first.and_then(|end| end.timestamp_us),
            last_timestamp_us: last.and_then(|end| end.timestamp_us),
            checksums: first.zip(last).map(|(first, last)| {
                match (first.has_checksum, last.has_checksum) {
                    (true, true) => Checksums::All,
                    (false, false) => Checksums::None,
                    (true, false) | (false, true) => Checksums::Some,
                }
            }),
        })
    }
}

/// The first readable record from `offset` on; `None` if there is none, or if a damaged one or a missing file comes
/// first.
fn end_at(view: &Arc<View>, offset: Offset) -> Result<Option<RecordSummary>, LogError> {
    match view.summary(offset) {
        Ok(None) => {}
        Err(error) if error.is_not_found() => return Ok(None),
        summary => return summary,
    }
    match Scan::new(view, offset)?.next_record() {
        Some(Ok(record)) => {
            let timestamp_us = record.timestamp_us;
            Ok(Some(RecordSummary { timestamp_us, has_checksum: record.checksum.is_some() }))
        }
        None | Some(Err(LogError::Corrupt(_))) => Ok(None),
        Some(Err(error)) if error.is_not_found() => Ok(None),
        Some(Err(error)) => Err(error),
    }
}

/// The newest record of a log whose last offset, `newest`, has no record. The head of the pack has that record's time,
/// even if the record is in an earlier segment. All records of packs have checksums.
fn before_removed(view: &View, newest: Offset) -> Option<RecordSummary> {
    let time_us = view.segments().holding(newest)?.pack.as_ref()?.last_timestamp_us;
    let is_removed = matches!(view.with_record(newest, |_| ()), Err(LogError::Compacted { .. }));
    let timestamp_us = (time_us > 0).then_some(time_us);
    is_removed.then_some(RecordSummary { timestamp_us, has_checksum: true })
}
