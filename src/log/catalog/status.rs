//! Logs and cursors as they are listed, from a directory and from a server alike.

use super::cursor::Cursor;
use super::definition::Definition;
use super::entry::LogEntry;
use super::settings::LogSettings;
use crate::log::reading::pack_status::PackStatus;
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{GapList, LogId, LogName, Offset};

const LOST_START: &str = "damaged: its oldest segments are missing";

/// A log in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogSummary {
    /// The log's name.
    pub name: LogName,
    /// The log's id.
    pub id: LogId,
    /// The log's own settings.
    pub settings: LogSettings,
    /// The definition of the topic whose partition 0 this log is.
    pub(crate) definition: Definition,
    /// The retention limits that the log gets once its compaction is turned off.
    pub(crate) waiting_retention: Option<LogSettings>,
    /// The first offset still kept.
    pub lowest: Offset,
    /// The first offset on the server's disk. The records from `lowest` up to it are only in the server's bucket.
    pub first_local: Offset,
    /// The stable offset, up to which records can be read. It is `append_offset`, unless a transaction is open.
    pub next: Offset,
    /// The offset that the next append gets.
    pub append_offset: Offset,
    /// The gaps among those offsets.
    pub(crate) gaps: GapList,
    /// The number of segments; 0 if the log can't be read, and its offsets are unknown.
    pub n_segments: u64,
    /// Bytes of all frames and index entries.
    pub size_bytes: u64,
    /// The bytes that packing saves. Only a server's description of a single log has them; in lists they are 0.
    pub saved_bytes: u64,
    /// The number of records that compaction or repair has removed. Like `saved_bytes`, 0 in lists.
    pub n_removed: u64,
    /// No record is superseded by one below this offset, which is at most `next`. 0 in lists, and if the log isn't
    /// compacted.
    pub(crate) clean_to: Offset,
    /// The offset after the last delete marker that was purged. 0 in lists.
    pub(crate) purged_to: Offset,
    /// Why the packs can't be read. Their figures are then 0.
    pub(crate) packs_error: Option<String>,
    /// How much waits for a server's packer and why, if that is much beside the log's size limit.
    pub(crate) backlog: Option<String>,
    /// What the log's size limit sees. Only a server knows that, and lists leave it out.
    pub(crate) size_limit: Option<SizeLimitStatus>,
    /// Why it can't be read, rejects appends, or lacks records, for people.
    pub problem: Option<String>,
}

/// A log as its size limit sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SizeLimitStatus {
    pub(crate) limit_bytes: u64,
    pub(crate) counted_bytes: u64,
    /// The size of the records that wait for the packer, and count nothing.
    pub(crate) waiting_bytes: u64,
    /// Whether the limit is a legacy one, which keeps more than it says.
    pub(crate) is_old: bool,
}

/// A cursor in a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CursorStatus {
    /// The cursor.
    pub cursor: Cursor,
    /// The number of records from the cursor to the end of its log.
    pub lag: u64,
}

impl LogSummary {
    pub(crate) fn of(
        entry: &LogEntry,
        segments: &[SegmentInfo],
        problem: Option<String>,
    ) -> LogSummary {
        let end = segments.last().map_or(Offset(0), |last| last.next_offset);
        let first_local = segments.first().map_or(Offset(0), |first| first.base_offset);
        LogSummary {
            lowest: entry.without_deleted(entry.eviction.first_retained(first_local)..end).start,
            first_local: entry.without_deleted(first_local..end).start,
            next: end,
            append_offset: end,
            gaps: SegmentInfo::gaps_in(segments),
            n_segments: segments.len() as u64,
            size_bytes: segments
                .iter()
                .map(|segment| segment.store_bytes + segment.index_bytes)
                .sum(),
            problem,
            definition: entry.definition.clone(),
            ..LogSummary::of_new(entry.name.clone(), entry.id, entry.settings)
        }
    }

    /// The number of offsets that can be read, without gaps.
    pub(crate) fn n_records(&self) -> u64 {
        self.gaps.n_records(self.lowest..self.next)
    }

    /// The problem of a server's log that has lost nothing but its start.
    pub(crate) fn lost_start_problem(first_lost: Offset) -> String {
        format!("{LOST_START}, from offset {first_lost} on")
    }

    /// The log's problem, unless that is only a lost start.
    pub(crate) fn problem_after_start(&self) -> Option<&str> {
        self.problem.as_deref().filter(|problem| !problem.starts_with(LOST_START))
    }

    /// A staged log in a list of topics. It has no offsets yet, but takes space.
    pub(crate) fn into_staged(self) -> LogSummary {
        let problem =
            "it is hidden until `topics restore` has finished; its flag --cancel ends that";
        LogSummary {
            size_bytes: self.size_bytes,
            n_segments: 0,
            problem: Some(problem.to_owned()),
            ..LogSummary::of_new(self.name, self.id, self.settings)
        }
    }

    /// Lowers `next` to the stable offset, which the segments don't tell.
    pub(crate) fn with_stable_offset(self, stable: Offset) -> LogSummary {
        LogSummary { next: stable.min(self.append_offset), ..self }
    }

    /// Adds the figures that lists leave out.
    pub(crate) fn with_packs(mut self, packs: &PackStatus) -> LogSummary {
        self.saved_bytes = packs.saved_bytes();
        self.n_removed = packs.n_removed;
        self.purged_to = packs.purged_to;
        // The summary of a plain log that was never packed stays equal to the one in a list.
        if self.settings.compact {
            self.clean_to = packs.clean_to.min(self.next);
        }
        self
    }

    pub(crate) fn of_new(name: LogName, id: LogId, settings: LogSettings) -> LogSummary {
        LogSummary { name, id, settings, n_segments: 1, ..LogSummary::default() }
    }
}

impl CursorStatus {
    pub(crate) const fn of(cursor: Cursor, next: Offset) -> CursorStatus {
        CursorStatus { lag: next.0.saturating_sub(cursor.offset.0), cursor }
    }

    /// The status of a cursor in a log with these gaps, which add nothing to its lag.
    pub(crate) fn among(cursor: Cursor, next: Offset, gaps: &GapList) -> CursorStatus {
        CursorStatus { lag: gaps.n_records(cursor.offset..next), cursor }
    }

    /// The cursors of a log that ends at `next`; with `only`, just that one.
    pub(crate) fn list(
        log: &LogEntry,
        only: Option<&str>,
        next: Offset,
        gaps: &GapList,
    ) -> Result<Vec<CursorStatus>, crate::log::types::CatalogError> {
        let status = |cursor: &Cursor| CursorStatus::among(cursor.clone(), next, gaps);
        match only {
            Some(only) => Ok(vec![status(log.find_cursor(only)?)]),
            None => Ok(log.cursors().map(status).collect()),
        }
    }
}
