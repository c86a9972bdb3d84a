//! The log's methods for a cluster node that applies entries to it: frames in, frames out, and a complete sync.

use std::mem;
use std::ops::Range;

use crate::log::index::Index;
use crate::log::log::Log;
use crate::log::log::producers::transfer;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::system::fs::Access;
use crate::log::types::{LogError, Offset};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::WriteBuffer;

impl Log {
    /// Appends frames that have the next offsets, all or none. After a full disk the call can be repeated.
    pub(in crate::log) fn append_received(
        &self,
        batch: &ReceivedBatch<'_>,
        buffer: &mut WriteBuffer,
    ) -> Result<(), LogError> {
        let mut writer = self.writer();
        writer.resume()?;
        writer.check_received(batch)?;
        writer.roll_if_full(batch.size)?;
        mem::swap(writer.buffer_mut(), buffer);
        let written = writer.stage_received(batch).and_then(|_| writer.write_staged());
        mem::swap(writer.buffer_mut(), buffer);
        written
    }

    /// The first frames of a range, whether they are committed or not.
    pub(crate) fn read_frames(&self, range: Range<Offset>) -> Result<Frames, LogError> {
        self.read_frames_as(range, FrameForm::Expanded)
    }

    /// Like [`Log::read_frames`], in either form.
    pub(crate) fn read_frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        Frames::read(&self.view, range, form)
    }

    /// The saved producer table, for a copy of this log. Empty if there is none.
    pub(crate) fn saved_producers(&self) -> Result<Vec<u8>, LogError> {
        transfer::export(&self.dir, &self.view)
    }

    /// Makes the records durable together with their index entries, so that no recovery has to read them.
    pub(in crate::log) fn sync_with_index(&self) -> Result<(), LogError> {
        // A log that waits for free space has to be synced, too: a checkpoint may be what frees some.
        self.permanent_rejection().map_or(Ok(()), Err)?;
        self.group_commit.sync(self.config.observer.as_ref())?;
        let segments = self.view.segments();
        let Some(active) = segments.last() else { return Ok(()) };
        let Index::Mapped(index) = &active.files()?.index else { return Ok(()) };
        let synced = index.file().sync_all();
        synced.map_err(|error| LogError::io("sync", &self.dir.index_path(active.base), error))
    }

    /// Syncs the files of all segments, whoever has written them.
    pub(in crate::log) fn sync_all_files(&self) -> Result<(), LogError> {
        let bases = self.segments().into_iter().map(|segment| segment.base_offset);
        for path in bases.flat_map(|base| [self.dir.store_path(base), self.dir.index_path(base)]) {
            let synced = self.dir.open_file(&path, Access::Read)?.sync_all();
            synced.map_err(|error| LogError::io("sync", &path, error))?;
        }
        self.dir.sync()
    }
}
