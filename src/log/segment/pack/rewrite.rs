//! Writes a pack anew for a repair: intact records stay byte for byte, and lost blocks replace the others.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::writer::{PackLayout, PackWriter};
use super::{Pack, Span};
use crate::log::format::pack::{BlockKind, PackHead};
use crate::log::frames::frame_error::FrameError;
use crate::log::system::fs::StorageFile;
use crate::log::types::Offset;

/// Writes to `file` a pack of `offsets`. Those that `source` doesn't cover are lost.
pub(in crate::log) fn rewrite(
    source: &Pack,
    offsets: Range<Offset>,
    file: &Arc<dyn StorageFile>,
) -> io::Result<()> {
    let count = source.head.count.or(Some(source.len));
    let head = PackHead { base: offsets.start, count, ..source.head };
    let mut writer = PackWriter::new(Arc::clone(file), head, PackLayout::default());
    writer.note_time(source.head.first_timestamp_us);

    source.walk(|span| {
        let end = span.end().offset;
        if let Span::Block(block) = &span
            && let Some(stored) = block.stored_frame()
            && stored.batch.offset >= offsets.start
            && stored.expand().is_ok()
        {
            return writer.put_batch(&stored);
        }

        if let Span::Block(block) = span
            && block.header.kind != BlockKind::Lost
        {
            // A repair writes columns only into a pack that has some, so it never rules out a rollback.
            writer.layout.has_columns |= block.header.kind == BlockKind::Columns;
            let copied = block.for_each(|record, frame| match record.offset >= offsets.start {
                true => writer.put(record, frame).map_err(FrameError::Io),
                false => Ok(()),
            });
            match copied {
                Ok(()) => {
                    writer.extend_to(end);
                    // The blocks keep their sizes, which may have been chosen for a topic with many partitions.
                    writer.begin_block()?;
                }
                Err(FrameError::Io(error)) => return Err(error),
                Err(FrameError::Corrupt(_)) => {}
            }
        }
        writer.put_lost(writer.head.end..end)
    })?;

    writer.note_time(source.head.last_timestamp_us);
    writer.put_lost(writer.head.end..offsets.end)?;
    writer.finish().map(drop)
}
