//! The offsets that a standalone log should have. Its segments alone can't show that the first or the last of them is
//! missing. Only [`LogBounds`] writes that file.
//!
//! Invariants
//! - The file never claims a record or a segment that was removed on purpose, or that wasn't durable. So it has an end
//!   only while the log is closed, and its start is raised before a segment is removed. Only a raised start needs a
//!   sync, since a file that is missing or torn claims nothing.
//! - The file is overwritten in place, so a kill doesn't erase what it proves.

use std::ops::Range;
use std::sync::Arc;

use crate::log::format::item::{self, FileKind};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{self, Access, FileId, StorageFile};
use crate::log::types::{CorruptReason, Corruption, DEFAULT_GAP_OFFSETS, LogError, Offset};

const KIND: FileKind = FileKind::Bounds;

/// More than a valid file has.
const MAX_FILE_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct LogBounds {
    pub(in crate::log) first: Offset,
    /// 0 while the log is open, and after a crash.
    pub(in crate::log) end: Offset,
    /// Set while the log is open, and after a crash.
    pub(in crate::log) progress: Option<WriterProgress>,
}

/// How far the writer of an open log has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct WriterProgress {
    /// The base offset of the newest segment, whose name is durable.
    pub(in crate::log) newest_base: Offset,
    /// The offsets below this one were given out. Their records may not be durable, so this proves no loss.
    pub(in crate::log) given_to: Offset,
}

/// What a writer knows of its file with bounds.
#[derive(Debug)]
pub(in crate::log) struct OpenBounds {
    /// The offset at which the log should begin. It lies before the oldest segment if the log has lost its start.
    pub(in crate::log) first: Offset,
    /// Whether the log has the file, or should have it. A log that has always had a single segment is spared that.
    pub(in crate::log) has_file: bool,
    /// Whether closing the log creates the file in any case.
    pub(in crate::log) saves_end: bool,
    /// The last bounds that this writer has saved.
    pub(in crate::log) saved: Option<LogBounds>,
    /// The next offset at which the progress is saved.
    pub(in crate::log) due_at: Offset,
    /// The identity of the directory that was opened, if the file system provides one.
    pub(in crate::log) dir_id: Option<FileId>,
}

impl LogBounds {
    pub(in crate::log) const fn new(first: Offset, end: Offset) -> LogBounds {
        LogBounds { first, end, progress: None }
    }

    /// Bounds that claim only a start.
    pub(in crate::log) const fn without_end(first: Offset) -> LogBounds {
        LogBounds::new(first, Offset(0))
    }

    pub(in crate::log) const fn has_end(&self) -> bool {
        self.end.0 > 0
    }

    /// Whether an empty segment with this base offset is the newest one of the log.
    pub(in crate::log) fn ends_in(self, base: Offset) -> bool {
        self.progress.map_or(self.end, |progress| progress.newest_base) == base
    }

    /// The lowest end that the log may have had, if its newest segment had a record.
    pub(in crate::log) fn least_end(self) -> Offset {
        match self.progress {
            _ if self.has_end() => self.end,
            Some(progress) => progress.given_to.max(progress.newest_base.next()),
            None => self.first.next(),
        }
    }

    /// The offset at which a log that has lost its end can continue without giving out an offset twice.
    pub(in crate::log) fn safe_end(self) -> Offset {
        if self.has_end() {
            return self.end;
        }
        let given_to = self.progress.map_or(self.first, |progress| progress.given_to);
        Offset(given_to.0.saturating_add(DEFAULT_GAP_OFFSETS))
    }

    /// Where a log that has lost all segments begins. A repair needs at least one tombstone to mark its end.
    pub(in crate::log) fn start_without_segments(self) -> Offset {
        self.first.min(Offset(self.least_end().0 - 1))
    }

    /// `None` if there is no valid file. A bad sector in it must not keep an intact log from opening.
    pub(in crate::log) fn load(dir: &LogDir) -> Result<Option<LogBounds>, LogError> {
        let path = dir.bounds_path();
        let Some(file) = dir.open_if_there(&path)? else { return Ok(None) };
        let mut bytes = [0; MAX_FILE_BYTES];
        let n_read = fs::read_full(&*file, &mut bytes, 0).unwrap_or_else(|error| {
            tracing::warn!(%error, "{} can't be read, and is ignored", path.display());
            0
        });

        // A kill may have left the rest of a longer item after this one.
        let Some((message, _)) = item::split(&bytes[..n_read]) else { return Ok(None) };
        let decoded = item::decode(KIND, message, |message| {
            let first = Offset(message.number(3)?);
            let end = Offset(message.number(4)?);
            let newest_base = message.number(5)?.checked_sub(1).map(Offset);
            let given_to = Offset(message.number(6)?);
            let progress = newest_base.map(|newest_base| WriterProgress { newest_base, given_to });
            Ok(LogBounds { first, end, progress })
        });
        Ok(decoded.ok())
    }

    /// Whether the directory has a readable file with an end.
    pub(in crate::log) fn is_end_saved(dir: &LogDir) -> bool {
        matches!(LogBounds::load(dir), Ok(Some(bounds)) if bounds.has_end())
    }

    /// Saves the bounds without a sync, and returns the file.
    pub(in crate::log) fn save(self, dir: &LogDir) -> Result<Arc<dyn StorageFile>, LogError> {
        let bytes = item::encode(KIND, |message| {
            message.number(3, self.first.0);
            message.number(4, self.end.0);
            if let Some(progress) = self.progress {
                message.number(5, progress.newest_base.0.saturating_add(1));
                message.number(6, progress.given_to.0);
            }
        })?;
        let path = dir.bounds_path();
        let file = match dir.open_unshared(&path) {
            Err(error) if error.is_not_found() => dir.open_file(&path, Access::CreateNew)?,
            opened => opened?,
        };
        fs::write_full(&*file, &bytes, 0)
            .and_then(|()| file.set_len(bytes.len() as u64))
            .map_err(|error| LogError::io("write", &path, error))?;
        Ok(file)
    }

    pub(in crate::log) fn save_durably(self, dir: &LogDir) -> Result<(), LogError> {
        let synced = self.save(dir)?.sync_all();
        synced.map_err(|error| LogError::io("sync", &dir.bounds_path(), error))?;
        dir.sync()
    }

    /// The removal is durable after the next sync of the directory, which precedes the removal of any store.
    pub(in crate::log) fn remove(dir: &LogDir) -> Result<(), LogError> {
        dir.remove_if_there(&dir.bounds_path())
    }
}

/// Durably gives a log that has lost all segments an empty one.
pub(in crate::log) fn create_empty_segment(dir: &LogDir, base: Offset) -> Result<(), LogError> {
    for path in [dir.store_path(base), dir.index_path(base)] {
        dir.replace_file(&path, |_| Ok(()))?;
    }
    Ok(())
}

/// Describes offsets that are missing before a log's oldest segment.
pub(in crate::log) fn lost_start_damage(dir: &LogDir, lost: &Range<Offset>) -> Corruption {
    let reason = CorruptReason::Missing { next: lost.end };
    Corruption::at_start(lost.start, reason, dir.store_path(lost.start))
}
