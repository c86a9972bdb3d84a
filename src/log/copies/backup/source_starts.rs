//! The file `logs/source-starts`, in which a backup notes where its source's logs begin, if it still has older records.
//!
//! The file also has the offset at which a run has begun or pruned each copy, unless that is 0. A copy that begins
//! later than that has lost segments, or a user has truncated it.
//!
//! The file only informs. Nothing is hidden or removed because of it, so a damaged line is skipped, and the
//! next run writes it again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::BackupDir;
use crate::log::catalog::{LogEntry, LogSettings, LogsFolder};
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId, Offset};

const FILE: &str = "source-starts";

/// Enough for a million logs. A longer file is damaged, and only this much of it is read.
const MAX_BYTES: u64 = 64 << 20;

/// What the source of one log has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SourceStart {
    /// The source's log start offset, or the end of the last gap if that is higher.
    pub(crate) offset: Offset,
    /// In a compacted log: where the last gap in the copy begins, or else 0. The missing records may have deleted keys
    /// that the copy has below this offset.
    pub(crate) gap_start: Offset,
    /// Where the copy began when a run last found that it lacks nothing at its start, or where its source began then,
    /// if that is lower.
    begun_at: Offset,
    /// The source's earlier start, if a run has since stored that in the copy's bounds. Bounds that begin later again
    /// show that the owner has truncated the copy.
    expected_at: Option<Offset>,
}

type SourceStarts = BTreeMap<LogId, SourceStart>;

fn parse_line(line: &str) -> Option<(LogId, SourceStart)> {
    let mut words = line.split(' ');
    let id = LogId::parse(words.next()?)?;
    let offset = words.next()?.parse().ok()?;
    let gap_start = words.next()?.parse().ok()?;
    let begun_at = words.next().and_then(|word| word.parse().ok()).unwrap_or_default();
    let expected_at = words.next().and_then(|word| word.parse().ok());
    Some((id, SourceStart { offset, gap_start, begun_at, expected_at }))
}

fn line_of(id: LogId, start: &SourceStart) -> String {
    let expected_at = start.expected_at.map(|offset| format!(" {offset}")).unwrap_or_default();
    format!("{id} {} {} {}{expected_at}\n", start.offset, start.gap_start, start.begun_at)
}

fn load(folder: &LogsFolder) -> Result<SourceStarts, LogError> {
    Ok(read_notes(folder, FILE)?.lines().filter_map(parse_line).collect())
}

/// Reads a text file in the folder `logs/`. A missing one counts as empty.
pub(super) fn read_notes(folder: &LogsFolder, name: &str) -> Result<String, LogError> {
    if !folder.exists()? {
        return Ok(String::new());
    }
    let path = folder.dir.path.join(name);
    let file = match folder.dir.open_file(&path, Access::Read) {
        Err(error) if error.is_not_found() => return Ok(String::new()),
        opened => opened?,
    };
    let failed = |error| LogError::io("read", &path, error);
    let mut bytes = vec![0; file.len().map_err(failed)?.min(MAX_BYTES) as usize];
    fs::read_full(&*file, &mut bytes, 0).map_err(failed)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Replaces a text file in the folder `logs/`, atomically and durably.
pub(super) fn write_notes(
    folder: &LogsFolder,
    name: &str,
    lines: impl Iterator<Item = String>,
) -> Result<(), LogError> {
    folder.replace_file(name, String::from_iter(lines).as_bytes())
}

impl BackupDir {
    /// Notes the start offsets of the source's logs. An offset of 0 removes the note of a log without a gap.
    pub(crate) fn note_source_starts(&self, starts: &[(LogId, Offset)]) -> Result<(), LogError> {
        self.change_source_starts(|noted| {
            for (id, offset) in starts {
                let start = noted.entry(*id).or_default();
                // The gap of a missing file lies beyond the source's start, and has to stay noted.
                start.offset = if start.gap_start > *offset { start.offset } else { *offset };
            }
        })
    }

    /// Notes that the copy of a compacted log goes on after a gap, before it does so.
    pub(crate) fn note_gap(&self, id: LogId, gap: Range<Offset>) -> Result<(), LogError> {
        self.change_source_starts(|noted| {
            let start = noted.entry(id).or_default();
            start.offset = gap.end;
            start.gap_start = gap.start;
        })
    }

    /// Notes where runs have begun these copies, or up to where they have pruned them.
    pub(crate) fn note_beginnings(&self, starts: &[(LogId, Offset)]) -> Result<(), LogError> {
        if starts.is_empty() {
            return Ok(());
        }
        self.change_source_starts(|noted| {
            for (id, offset) in starts {
                let start = noted.entry(*id).or_default();
                start.begun_at = *offset;
                start.expected_at = None;
            }
        })
    }

    /// The start that was last noted for a copy, or else 0.
    pub(crate) fn begun_at(&self, id: LogId) -> Result<Offset, LogError> {
        let noted = load(&self.logs.catalog().file.folder)?;
        Ok(noted.get(&id).map_or(Offset(0), |start| start.begun_at))
    }

    /// Notes that the bounds of a copy durably expect its source's earlier `start`.
    pub(crate) fn note_expected_start(&self, id: LogId, start: Offset) -> Result<(), LogError> {
        self.change_source_starts(|noted| noted.entry(id).or_default().expected_at = Some(start))
    }

    /// The start that was noted that way, unless a run has since found that the copy lacks nothing.
    pub(crate) fn expected_start(&self, id: LogId) -> Result<Option<Offset>, LogError> {
        let noted = load(&self.logs.catalog().file.folder)?;
        Ok(noted.get(&id).and_then(|start| start.expected_at))
    }

    /// Replaces the file atomically and durably, unless nothing changes.
    fn change_source_starts(&self, change: impl FnOnce(&mut SourceStarts)) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        let _noting = self.noting.lock();
        let old = load(folder)?;
        let mut new = old.clone();
        change(&mut new);
        new.retain(|_, start| start.offset.max(start.begun_at) > Offset(0));
        if new == old {
            return Ok(());
        }
        folder.create(&folder.dir)?;
        // A log that was set aside still has its folder, and keeps its note.
        let kept = BTreeSet::from_iter(folder.list()?.into_iter().map(|(id, _)| id));
        new.retain(|id, _| *id == LogId::default() || kept.contains(id));
        let lines = new.iter().map(|(id, start)| line_of(*id, start));
        write_notes(folder, FILE, lines)
    }
}

impl CatalogReader {
    /// The first offset of a log that a server keeps under these settings. In doubt, the result is too low.
    pub(crate) fn first_retained(
        &self,
        log: &LogEntry,
        settings: LogSettings,
        now_us: u64,
    ) -> Result<Offset, LogError> {
        let Some(limits) = settings.retention_limits() else { return Ok(Offset(0)) };
        let reader = self.read(log)?;
        let mut first = Offset(0);
        if let Some(age) = limits.retain_age {
            let age_us = u64::try_from(age.as_micros()).unwrap_or(u64::MAX);
            first = reader.offset_at_time(now_us.saturating_sub(age_us))?;
        }

        // Nobody knows how many records compaction is going to leave.
        if let Some(limit) = limits.retain_bytes
            && !settings.compact
        {
            let catalog = self.load()?;
            let is_kafkas = catalog.has_kafka_size_limit(&log.name, &settings);
            let floor = if is_kafkas { limit } else { limit - limit / 8 };
            let compresses = settings.compress.unwrap_or_else(|| catalog.is_compressed(log, false));
            let mut newer_bytes = 0_u64;
            for segment in reader.segment_sizes().iter().rev() {
                // Records that wait for compression count nothing.
                let count = if compresses && !segment.is_compressed { 0 } else { segment.count };
                if newer_bytes >= floor && newer_bytes.saturating_add(count) > limit {
                    first = first.max(segment.offsets.end);
                    break;
                }
                newer_bytes = newer_bytes.saturating_add(count);
            }
        }
        Ok(log.hold().map_or(first, |hold| first.min(hold)))
    }

    /// The notes of a backup, by the ids of its logs.
    pub(crate) fn source_starts(&self) -> Result<BTreeMap<LogId, SourceStart>, LogError> {
        let mut starts = load(&self.file.folder)?;
        starts.retain(|_, start| start.offset > Offset(0));
        Ok(starts)
    }
}
