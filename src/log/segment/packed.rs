//! Reads single records of a segment whose store is a pack.

use std::sync::Arc;

use super::Segment;
use crate::log::base::format::record::RecordRef;
use crate::log::base::types::{Corruption, LogError, Offset, Position};
use crate::log::frames::frame_cursor::FrameCursor;
use crate::log::segment::pack::cursor::{Found, PackCursor};
use crate::log::segment::pack::{DamagedBlocks, Pack};

impl Segment {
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
