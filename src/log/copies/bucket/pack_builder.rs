//! Writes a pack for a bucket in memory, from frames that were read from a log.

use std::mem;
use std::path::Path;
use std::sync::Arc;

use super::memory_file::MemoryFile;
use super::pack_info::PackInfo;
use crate::locks::Mutex;
use crate::log::format::compression::CAN_COMPRESS;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::pack::PackHead;
use crate::log::packing::frame_copy::copy_frames;
use crate::log::packing::new_pack::verify;
use crate::log::reading::frames::Frames;
use crate::log::segment::pack::writer::{PackLayout, PackWriter};
use crate::log::types::{LogError, Offset};

/// What messages call the pack.
const NAME: &str = "a pack for the bucket";

/// A pack that is being written.
#[derive(Debug)]
pub(crate) struct PackBuilder {
    writer: PackWriter,
    bytes: Arc<Mutex<Vec<u8>>>,
    ends_batch: bool,
}

impl PackBuilder {
    pub(crate) fn new(base: Offset, layout: PackLayout, now_us: u64) -> PackBuilder {
        let bytes = Arc::default();
        let head = PackHead {
            is_compressed: CAN_COMPRESS,
            base,
            written_us: now_us,
            ..PackHead::default()
        };
        let writer =
            PackWriter::new(Arc::new(MemoryFile::Written(Arc::clone(&bytes))), head, layout);
        PackBuilder { writer, bytes, ends_batch: true }
    }

    /// The offset at which the next frames have to begin.
    pub(crate) const fn end(&self) -> Offset {
        self.writer.head.end
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.end() == self.writer.head.base
    }

    /// The highest `compacted_to` of the frames so far.
    pub(crate) const fn compacted_to(&self) -> Offset {
        self.writer.head.compacted_to
    }

    /// The offset below which the pack has no superseded record; `None` if it has no record.
    pub(crate) fn clean_to(&self) -> Option<Offset> {
        (self.writer.head.n_records > 0).then(|| self.writer.head.clean_to())
    }

    /// Whether these frames still belong into a pack of `max_bytes`. A pack never ends within a batch.
    pub(crate) fn has_room_for(&self, frames: &Frames, max_bytes: u64) -> bool {
        self.is_empty()
            || !self.ends_batch
            || self.writer.head.frame_bytes + frames.bytes.len() as u64 <= max_bytes
    }

    /// Verifies frames, and adds them without their Raft index.
    pub(crate) fn add(&mut self, frames: &Frames) -> Result<(), LogError> {
        self.writer.head.compacted_to = self.compacted_to().max(frames.compacted_to);
        self.ends_batch =
            copy_frames(&mut self.writer, Path::new(NAME), frames, true, FrameSource::Foreign)?;
        Ok(())
    }

    /// Ends a pack that isn't empty, and decodes it again, since it may become the only copy of its records.
    pub(crate) fn finish(mut self) -> Result<(PackInfo, Vec<u8>), LogError> {
        let pack = self.writer.finish().and_then(|pack| verify(&pack, &self.writer).map(|()| pack));
        let pack = pack.map_err(|error| LogError::io("verify", Path::new(NAME), error))?;
        Ok((PackInfo::of(&pack.head, pack.len), mem::take(&mut self.bytes.lock())))
    }
}
