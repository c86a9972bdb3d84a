//! A segment whose store is a pack, and how its single records are read.

use std::sync::Arc;

use super::open_files::{FileSlot, OpenFiles};
use super::{Lookup, Segment, SegmentExtent};
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::FrameCursor;
use crate::log::segment::pack::cursor::{Found, PackCursor};
use crate::log::segment::pack::{DamagedBlocks, Pack};
use crate::log::system::dir::LogDir;
use crate::log::types::{Corruption, LogError, Offset, Position};

impl Segment {
    pub(in crate::log) fn packed(dir: Arc<LogDir>, pack: &Pack) -> Self {
        let head = pack.head;
        let extent = SegmentExtent { n_records: head.end.since(head.base), end: pack.len };
        Segment { pack: Some(head.into()), ..Segment::sealed(head.base, dir, Lookup::Read, extent) }
    }

    /// A pack that has no file in `dir`, and so stays open.
    pub(in crate::log) fn detached(dir: Arc<LogDir>, pack: Pack) -> Self {
        let segment = Segment::packed(dir, &pack);
        Segment { files: FileSlot::keeping(Arc::new(OpenFiles::of_pack(pack))), ..segment }
    }

    pub(in crate::log) fn is_gap(&self) -> bool {
        self.pack.as_ref().is_some_and(|head| head.is_gap())
    }

    /// Whether it is a compressed pack.
    pub(in crate::log) fn is_compressed(&self) -> bool {
        self.pack.as_ref().is_some_and(|head| head.is_compressed)
    }

    /// The `compacted_to` of a pack's head; 0 for a plain segment.
    pub(in crate::log) fn compacted_to(&self) -> Offset {
        self.pack.as_ref().map_or(Offset(0), |head| head.compacted_to)
    }

    /// A cursor in the segment's pack, and the frame cursor that it moves.
    pub(in crate::log) fn pack_cursor(&self, pack: &Arc<Pack>) -> (PackCursor, FrameCursor) {
        let (blocks, mut frames) = PackCursor::new(pack);
        frames.cached_as = Some(Arc::clone(&self.dir));
        (blocks, frames)
    }

    pub(super) fn with_packed_record<T>(
        &self,
        pack: &Arc<Pack>,
        offset: Offset,
        then: &impl Fn(&RecordRef<'_>) -> T,
    ) -> Result<T, LogError> {
        let (mut cursor, mut frames) = self.pack_cursor(pack);
        let mut found = cursor.seek(&mut frames, offset).map_err(|error| self.io(error))?;
        if let Found::Lost { .. } = found {
            found = cursor.tombstones(&mut frames, offset);
        }
        match found {
            Found::Run { end, .. } => match frames.next(end) {
                Ok(record) => Ok(then(&record)),
                Err(error) => Err(self.explain(error, offset, Position(0))),
            },
            Found::Removed { .. } => Err(LogError::Compacted { offset }),
            Found::Lost { .. } => Err(LogError::Lost { offset }),
            Found::Damaged(damaged) => Err(self.explain_blocks(pack, damaged, offset)),
        }
    }

    /// The error for record `offset` in damaged blocks. The pack may have taken this segment's place.
    pub(in crate::log) fn explain_blocks(
        &self,
        pack: &Pack,
        damaged: DamagedBlocks,
        offset: Offset,
    ) -> LogError {
        LogError::Corrupt(Corruption {
            segment: pack.head.base,
            offset,
            position: Position(damaged.start.position),
            reason: damaged.reason,
            path: self.dir.store_path(pack.head.base),
        })
    }
}
