//! A backup: a standalone directory whose logs are copies, with the ids and offsets of their sources.
//!
//! Invariant: no cursor points beyond its log, also after a power cut. Records are synced before the catalog is written.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use crate::log::catalog::{Catalog, LogEntry};
use crate::log::checking::rewrite::MAX_TOMBSTONES;
use crate::log::format::frame::{self, Stamp};
use crate::log::format::record::{NewRecord, TYPE_LOST};
use crate::log::log::Log;
use crate::log::log_set::LogSet;
use crate::log::reading::frames::{Frames, tag_before};
use crate::log::system::fs::FileSystem;
use crate::log::types::{DEFAULT_SEGMENT_BYTES, LogConfig, LogError, LogName, Offset, SyncPolicy};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

/// The longest gap that gets tombstones.
pub(crate) const MAX_GAP_RECORDS: u64 = MAX_TOMBSTONES;

const TOMBSTONES_PER_WRITE: u64 = 50_000;

/// The directory of a backup, locked against other writers.
#[derive(Debug)]
pub(crate) struct BackupDir {
    default: Arc<Log>,
    logs: LogSet,
}

/// A log of a backup, open for writing.
#[derive(Debug)]
pub(crate) struct LogCopy {
    log: Arc<Log>,
    is_default: bool,
    buffer: WriteBuffer,
}

/// A copy seals its segments where its source does, so its own limit is higher than the usual one.
fn config(initial_offset: Offset) -> LogConfig {
    let (segment_bytes, sync) = (2 * DEFAULT_SEGMENT_BYTES, SyncPolicy::Never);
    LogConfig { segment_bytes, sync, initial_offset, ..LogConfig::default() }
}

impl BackupDir {
    /// Opens a backup, or creates one whose default log begins at `first_offset`.
    pub(crate) fn open_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        first_offset: Offset,
    ) -> Result<BackupDir, LogError> {
        let default = Arc::new(Log::open_on(fs, dir, config(first_offset))?);
        Ok(BackupDir { logs: LogSet::beside(&default)?.with_max_logs(u64::MAX), default })
    }

    pub(crate) fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.logs.list()
    }

    /// Opens a log that the catalog lists. A damaged one is an error.
    pub(crate) fn open_log(&self, entry: &LogEntry) -> Result<LogCopy, LogError> {
        let is_default = entry.name.is_default();
        let log = match is_default {
            true => Arc::clone(&self.default),
            false => Arc::new(self.logs.open_entry(entry, config(Offset(0)))?),
        };
        log.refusal().map_or(Ok(()), Err)?;
        Ok(LogCopy { log, is_default, buffer: WriteBuffer::default() })
    }

    /// Creates an empty named log with the id and the settings of `entry`.
    pub(crate) fn create(&self, entry: &LogEntry, first_offset: Offset) -> Result<(), LogError> {
        let commit = |change| self.logs.catalog().file.change(change).map(drop);
        self.logs.create_at((&entry.name, entry.id), entry.settings, first_offset, commit)
    }

    pub(crate) fn delete(&self, name: &LogName) -> Result<(), LogError> {
        self.logs.delete(name)
    }

    /// Gives logs the settings and the cursors of these entries. The records before the cursors have to be durable.
    pub(crate) fn update(&self, entries: &[LogEntry]) -> Result<(), LogError> {
        let catalog = self.catalog()?;
        if entries.iter().all(|entry| catalog.get(&entry.name).is_ok_and(|own| own == entry)) {
            return Ok(());
        }
        self.logs.catalog().file.update(|catalog| {
            entries.iter().for_each(|entry| catalog.put_entry(entry.clone()));
            ((), true)
        })
    }

    pub(crate) fn close(&self) -> Result<(), LogError> {
        self.default.close()
    }
}

impl LogCopy {
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.log.lowest_offset()..self.log.next_offset()
    }

    /// See [`Frames::previous_tag`].
    pub(crate) fn tag_before(&self, offset: Offset) -> Result<Option<u64>, LogError> {
        tag_before(self.log.view(), offset)
    }

    /// Verifies frames that have the next offsets, and appends them.
    pub(crate) fn append(&mut self, frames: &Frames) -> Result<(), LogError> {
        let batch = ReceivedBatch::copied(&frames.bytes, None)?.standalone();
        if frames.starts_segment {
            self.log.seal()?;
        }
        self.log.append_received(&batch, &mut self.buffer)
    }

    /// Appends tombstones up to `end`, as a repair does for lost records.
    pub(crate) fn mark_lost(&mut self, end: Offset) -> Result<(), LogError> {
        let tombstone = NewRecord { record_type: TYPE_LOST, ..NewRecord::default() };
        let timestamp_us = Some(self.log.last_timestamp_us().unwrap_or(0));
        while self.log.next_offset() < end {
            let (first, mut frames) = (self.log.next_offset(), Frames::default());
            for offset in (first.0..end.0).take(TOMBSTONES_PER_WRITE as usize).map(Offset) {
                let stamp = Stamp { offset, timestamp_us, ..Stamp::default() };
                frame::encode(&mut frames.bytes, &tombstone, &stamp);
            }
            self.append(&frames)?;
        }
        Ok(())
    }

    /// Removes the segments that lie wholly below `offset`.
    pub(crate) fn prune(&self, offset: Offset) -> Result<(), LogError> {
        self.log.trim(offset.min(self.log.next_offset())).map(drop)
    }

    /// Makes all records durable, and returns their offsets.
    pub(crate) fn finish(self) -> Result<Range<Offset>, LogError> {
        // The default log holds the directory's lock.
        if self.is_default { self.log.sync().map(drop) } else { self.log.close() }?;
        Ok(self.offsets())
    }
}
