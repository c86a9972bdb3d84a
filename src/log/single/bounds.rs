//! The offsets that a standalone log should have. Its segments alone can't show that the first or the last of them is
//! missing.
//!
//! Invariant: the file never claims a record that was removed on purpose, or that wasn't durable. So it has an end only
//! while the log is closed, and its start is raised before a segment is removed. Only a raised start needs a sync,
//! since a file that is missing or torn claims nothing.

use std::ops::Range;
use std::sync::Arc;

use crate::log::base::format::item::{self, FileKind};
use crate::log::base::system::dir::LogDir;
use crate::log::base::system::fs::{self, Access, StorageFile};
use crate::log::base::types::{CorruptReason, Corruption, LogError, Offset, Position};

const KIND: FileKind = FileKind::Bounds;

/// More than a valid file has.
const MAX_FILE_BYTES: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct Bounds {
    pub(in crate::log) first: Offset,
    /// 0 while the log is open, and after a crash.
    pub(in crate::log) end: Offset,
}

impl Bounds {
    /// The bounds of an open log, whose end keeps moving.
    pub(in crate::log) const fn without_end(first: Offset) -> Bounds {
        Bounds { first, end: Offset(0) }
    }

    pub(in crate::log) const fn has_end(&self) -> bool {
        self.end.0 > 0
    }

    /// `None` if there is no valid file. A bad sector in it must not keep an intact log from opening.
    pub(in crate::log) fn load(dir: &LogDir) -> Result<Option<Bounds>, LogError> {
        let path = dir.bounds_path();
        let file = match dir.open_file(&path, Access::Read) {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        let mut bytes = [0; MAX_FILE_BYTES];
        let n_read = fs::read_full(&*file, &mut bytes, 0).unwrap_or_else(|error| {
            tracing::warn!(%error, "{} can't be read, and is ignored", path.display());
            0
        });
        let Some((message, [])) = item::split(&bytes[..n_read]) else { return Ok(None) };
        let decoded = item::decode(KIND, message, |message| {
            Ok(Bounds { first: Offset(message.number(3)?), end: Offset(message.number(4)?) })
        });
        Ok(decoded.ok())
    }

    /// Whether the directory has a readable file with an end.
    pub(in crate::log) fn is_end_saved(dir: &LogDir) -> bool {
        matches!(Bounds::load(dir), Ok(Some(bounds)) if bounds.has_end())
    }

    pub(in crate::log) fn save(self, dir: &LogDir) -> Result<(), LogError> {
        Bounds::remove(dir)?;
        self.write(dir, Access::CreateNew)
    }

    /// Saves the same bounds again, so that the file is as young as the newest segment. The file stays in place: after
    /// a power cut, a new one could show what its inode has had before.
    pub(in crate::log) fn renew(self, dir: &LogDir) -> Result<(), LogError> {
        if Bounds::load(dir)? == Some(self) {
            self.write(dir, Access::ReadWrite)
        } else {
            self.save(dir)
        }
    }

    fn encode(self) -> Result<Vec<u8>, LogError> {
        item::encode(KIND, |message| {
            message.number(3, self.first.0);
            message.number(4, self.end.0);
        })
    }

    fn write(self, dir: &LogDir, access: Access) -> Result<(), LogError> {
        let bytes = self.encode()?;
        let path = dir.bounds_path();
        let file = dir.open_file(&path, access)?;
        fs::write_full(&*file, &bytes, 0).map_err(|error| LogError::io("write", &path, error))
    }

    /// Makes a raised start durable, if there is a file. On a file system without a journal, a power cut could
    /// otherwise bring the earlier start back, and records that were removed on purpose would count as lost.
    pub(in crate::log) fn sync(dir: &LogDir) -> Result<(), LogError> {
        let path = dir.bounds_path();
        match dir.open_file(&path, Access::ReadWrite) {
            Err(error) if error.is_not_found() => Ok(()),
            opened => opened?.sync_all().map_err(|error| LogError::io("sync", &path, error)),
        }
    }

    /// The removal is durable after the next sync of the directory, which precedes the removal of any store.
    pub(in crate::log) fn remove(dir: &LogDir) -> Result<(), LogError> {
        dir.remove_if_there(&dir.bounds_path())
    }

    /// Where a log that has lost all segments begins. A repair needs at least one tombstone to mark its end.
    pub(in crate::log) fn start_without_segments(self) -> Offset {
        self.first.min(Offset(self.end.0.saturating_sub(1)))
    }

    /// The offsets that are missing before a log whose oldest segment is now at `base`.
    pub(in crate::log) fn missing_before(self, base: Offset) -> Option<Range<Offset>> {
        (self.first < base).then_some(self.first..base)
    }

    /// Like [`Bounds::save`], but the file stays, so a kill doesn't erase what it proves. Returns it for a sync.
    pub(in crate::log) fn overwrite(self, dir: &LogDir) -> Result<Arc<dyn StorageFile>, LogError> {
        let bytes = self.encode()?;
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
}

/// Describes offsets that are missing before a log's oldest segment.
pub(in crate::log) fn lost_start_damage(dir: &LogDir, lost: &Range<Offset>) -> Corruption {
    Corruption {
        segment: lost.start,
        offset: lost.start,
        position: Position(0),
        reason: CorruptReason::Missing { next: lost.end },
        path: dir.store_path(lost.start),
    }
}
