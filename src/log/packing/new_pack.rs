//! A pack that is being written under a temporary name. Dropping it deletes its files, unless they have been renamed
//! into the log.

use std::io;
use std::path::{Path, PathBuf};

use super::frame_copy::copy_frames;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::{ONLY_GAPS, PackHead};
use crate::log::format::stored_batch::StoredBatch;
use crate::log::frames::frame_error::FrameError;
use crate::log::index::ENTRY_BYTES;
use crate::log::reading::frames::Frames;
use crate::log::segment::pack::writer::{PackLayout, PackWriter};
use crate::log::segment::pack::{Pack, Span};
use crate::log::segment::{Item, Segment};
use crate::log::system::dir::LogDir;
use crate::log::system::fs::write_full;
use crate::log::types::{LogError, Offset, UnsafeRemoval};

/// The files `BASE.store.new` and `BASE.index.new`.
#[derive(Debug)]
pub(in crate::log) struct NewPack {
    dir: LogDir,
    store_path: PathBuf,
    index_path: Option<PathBuf>,
    pub(super) writer: PackWriter,
    /// With `Own`, neither the copied frames nor the finished store are verified. The pack must not become the only
    /// copy of its records then.
    pub(in crate::log) source: FrameSource,
}

impl NewPack {
    /// See [`PackWriter::new`] for `head`.
    pub(in crate::log) fn create(
        dir: &LogDir,
        head: PackHead,
        layout: PackLayout,
    ) -> Result<NewPack, LogError> {
        let (store_path, file) = dir.create_successor(&dir.store_path(head.base))?;
        let writer = PackWriter::new(file, head, layout);
        Ok(NewPack {
            dir: dir.clone(),
            store_path,
            index_path: None,
            writer,
            source: FrameSource::Foreign,
        })
    }

    /// A pack with the records of a sealed segment from `start` on, so that a copy of Kafka can begin at any offset. It
    /// begins at `base`, which is at most `start`, and ends where the segment does.
    pub(in crate::log) fn with_rest_of(
        dir: &LogDir,
        input: &Segment,
        base: Offset,
        start: Offset,
        layout: PackLayout,
        now_us: u64,
    ) -> Result<NewPack, LogError> {
        let old = input.pack.as_deref().copied().unwrap_or_default();
        let compacted_to = old.compacted_to.max(ONLY_GAPS);
        let head = PackHead { base, written_us: now_us, compacted_to, count: None, ..old };
        let mut new = NewPack::create(dir, head, layout)?;
        new.put_segment(input, start)?;
        Ok(new)
    }

    pub(in crate::log) const fn head(&self) -> &PackHead {
        &self.writer.head
    }

    pub(in crate::log) fn store_path(&self) -> &Path {
        &self.store_path
    }

    /// See [`PackWriter::note_time`].
    pub(in crate::log) fn note_time(&mut self, timestamp_us: u64) {
        self.writer.note_time(timestamp_us);
    }

    /// The error if this pack must not replace its inputs.
    pub(in crate::log) fn rejected(&self, failure: UnsafeRemoval) -> LogError {
        failure.report();
        LogError::io("replace", &self.dir.store_path(self.head().base), io::Error::other(failure))
    }

    pub(super) fn write_failed(&self, error: io::Error) -> LogError {
        LogError::io("write", &self.store_path, error)
    }

    /// Adds the records of a sealed segment from `start` on. The pack inherits its count, its end and its newest time.
    pub(super) fn put_segment(&mut self, input: &Segment, start: Offset) -> Result<(), LogError> {
        let takes_whole = |batch: &StoredBatch| batch.offset >= start;
        input.for_each_frame(&*input.files()?, takes_whole, |item| {
            let written = match item {
                Item::Lost(offsets) => self.writer.put_lost(offsets.start.max(start)..offsets.end),
                Item::Batch(stored) => self.writer.put_batch(stored),
                Item::Frame(record, _) if record.offset < start => Ok(()),
                Item::Frame(record, frame) => self.writer.put(record, frame),
            };
            written.map_err(|error| self.write_failed(error))
        })?;

        self.writer.inherit(input.counted_bytes());
        self.writer.extend_to(input.next());
        self.note_time(input.pack.as_ref().map_or(0, |old| old.last_timestamp_us));
        Ok(())
    }

    /// Verifies frames that a backup or a snapshot has fetched from another log, and adds them to the pack. They have
    /// to begin at the pack's end. With `is_standalone`, their Raft index is cleared, because the copy belongs to no
    /// cluster.
    pub(in crate::log) fn put_copied(
        &mut self,
        frames: &Frames,
        is_standalone: bool,
    ) -> Result<(), LogError> {
        copy_frames(&mut self.writer, &self.store_path, frames, is_standalone, self.source)?;
        let head = self.head();
        if head.compacted_to == Offset(0) && head.n_records != head.end.since(head.base) {
            let reason = format!("a record before {} is missing", head.end);
            return Err(LogError::EntryRefused { index: 0, reason });
        }
        Ok(())
    }

    /// Syncs the store and the index. Normally it also reads the store back and decodes it.
    pub(in crate::log) fn finish(&mut self) -> Result<Pack, LogError> {
        let pack = self.writer.finish().map_err(|error| self.write_failed(error))?;
        pack.store.sync_all().map_err(|error| LogError::io("sync", &self.store_path, error))?;
        if self.source == FrameSource::Foreign {
            verify(&pack, &self.writer)
                .map_err(|error| LogError::io("verify", &self.store_path, error))?;
        }
        let (path, index) = self.dir.create_successor(&self.dir.index_path(pack.head.base))?;
        let path = self.index_path.insert(path);
        let written = write_full(&*index, &[0; ENTRY_BYTES as usize], 0);
        written
            .and_then(|()| index.sync_all())
            .map_err(|error| LogError::io("write", path, error))?;
        Ok(pack)
    }

    /// Moves a finished pack into a log's directory, where it keeps its temporary names.
    pub(in crate::log) fn move_to(&mut self, dir: &LogDir) -> Result<(), LogError> {
        for path in self.index_path.iter_mut().chain([&mut self.store_path]) {
            let to = dir.path.join(path.file_name().unwrap_or_default());
            dir.rename(path, &to)?;
            *path = to;
        }
        self.dir = dir.clone();
        Ok(())
    }

    /// Gives the store its final name, which is the commit point of a swap. The caller has to sync the directory.
    pub(in crate::log) fn rename_store(&self) -> Result<(), LogError> {
        self.dir.rename(&self.store_path, &self.dir.store_path(self.head().base))
    }

    /// Gives the index its final name. The old index is replaced rather than truncated, because readers may have mapped
    /// it into memory.
    pub(in crate::log) fn rename_index(&self) -> Result<(), LogError> {
        let to = self.dir.index_path(self.head().base);
        self.index_path.as_ref().map_or(Ok(()), |from| self.dir.rename(from, &to))
    }
}

impl Drop for NewPack {
    fn drop(&mut self) {
        for path in self.index_path.iter().chain([&self.store_path]) {
            // If this fails, the file is removed when the log is next opened.
            let _ = self.dir.remove_if_there(path);
        }
    }
}

/// Decodes the blocks and records of a pack that `writer` has finished. Stored batches and the compressed blocks of
/// another pack were copied unchanged, so their checksums are enough.
pub(in crate::log) fn verify(pack: &Pack, writer: &PackWriter) -> io::Result<()> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    pack.walk(|span| match span {
        Span::Block(block) if block.stored_frame().is_some() => Ok(()),
        Span::Block(block) if writer.has_copied(block.header.position) => Ok(()),
        Span::Block(block) => block.for_each(|_, _| Ok(())).map_err(|error| match error {
            FrameError::Corrupt(reason) => invalid(reason),
            FrameError::Io(error) => error,
        }),
        Span::Damaged(damaged) => Err(invalid(damaged.reason)),
    })
}
