//! Reads a pack of a bucket as a log of one segment, so that scans and searches run as they do on a disk.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::memory_file::{MemoryFile, PackBytes};
use super::pack_info::PackInfo;
use crate::log::format::pack::{HEAD_BYTES, PackHead};
use crate::log::log::CommittedLog;
use crate::log::reading::frames::Frames;
use crate::log::reading::view::View;
use crate::log::segment::Segment;
use crate::log::segment::pack::Pack;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{OsFileSystem, StorageFile, read_full};
use crate::log::types::{CorruptReason, Corruption, LogError, Offset};

/// An open pack of a bucket.
#[derive(Debug)]
pub(crate) struct PackReader {
    segment: Arc<Segment>,
    /// The URL of the object, for messages.
    path: PathBuf,
}

/// The error for the pack of the offsets from `base` on, if the object at `path` is missing or isn't that pack.
pub(crate) fn damaged_pack(path: &Path, base: Offset, reason: &'static str) -> LogError {
    LogError::Corrupt(Corruption::at_start(base, CorruptReason::Malformed(reason), path.to_owned()))
}

impl PackReader {
    /// Opens a pack, and checks that it is the one that `info` describes.
    pub(crate) fn open(
        path: PathBuf,
        info: &PackInfo,
        bytes: Arc<dyn PackBytes>,
    ) -> Result<PackReader, LogError> {
        let len = bytes.n_bytes();
        let store: Arc<dyn StorageFile> = Arc::new(MemoryFile::Read(bytes));
        let failed = |error| LogError::io("read", &path, error);
        // The head at the end is tried first, since it comes with the table in one download.
        let mut last = [0; HEAD_BYTES as usize];
        read_full(&*store, &mut last, len.saturating_sub(HEAD_BYTES)).map_err(failed)?;
        let pack = match PackHead::decode(&last) {
            Ok(head) => Some(Pack { store, head, len }),
            Err(_) => Pack::open(&store, info.base).map_err(failed)?,
        };
        let Some(pack) = pack.filter(|pack| PackInfo::of(&pack.head, len) == *info) else {
            return Err(damaged_pack(
                &path,
                info.base,
                "an object that isn't the pack which the manifest lists",
            ));
        };
        // The segment never opens a file, so its directory only appears in messages.
        let dir = LogDir { fs: Arc::new(OsFileSystem), path: path.clone() };
        Ok(PackReader { segment: Arc::new(Segment::detached(Arc::new(dir), pack)), path })
    }

    fn view(&self, offsets: Range<Offset>) -> View {
        let lowest = offsets.start.max(self.segment.base);
        let end = offsets.end.min(self.segment.next());
        View::new(&self.path, vec![Arc::clone(&self.segment)], lowest, end)
    }

    /// Calls `work` with the pack's part of `offsets`. The outcomes of the server's own log, `local`, decide which
    /// records of transactions it gets.
    #[cfg(feature = "program")]
    pub(crate) fn read<T>(
        &self,
        offsets: Range<Offset>,
        local: &CommittedLog,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        let view = self.view(offsets);
        view.visibility().update(|sources| *sources = local.view().visibility().sources());
        work(&CommittedLog::detached(view)).map_err(|error| self.locate(error))
    }

    /// Calls `on_frames` with all frames in the pack's part of `offsets`, whatever has become of their transactions.
    pub(crate) fn for_each(
        &self,
        offsets: Range<Offset>,
        mut on_frames: impl FnMut(Frames) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let log = CommittedLog::detached(self.view(offsets));
        let mut from = log.first_readable();
        while from < log.append_offset() {
            let frames =
                log.frames(from..log.append_offset()).map_err(|error| self.locate(error))?;
            from = frames.end();
            on_frames(frames)?;
        }
        Ok(())
    }

    /// Makes an error about damage name the object.
    fn locate(&self, error: LogError) -> LogError {
        match error {
            LogError::Corrupt(corruption) => {
                LogError::Corrupt(Corruption { path: self.path.clone(), ..corruption })
            }
            other => other,
        }
    }
}
