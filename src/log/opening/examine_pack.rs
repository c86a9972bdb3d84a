//! Examines a segment whose store is a pack. A pack was durable before it got its name, so it has no torn tail.

use std::io;
use std::path::Path;

use super::damage::{Damage, DamagedRange};
use super::segment_state::{LastRecord, SegmentReport, State};
use crate::log::format::pack::{BlockKind, Table};
use crate::log::format::record::RecordRef;
use crate::log::frames::frame_cursor::RecordPosition;
use crate::log::frames::frame_error::FrameError;
use crate::log::index::{ENTRY_BYTES, SparseIndex};
use crate::log::segment::pack::block::{Block, BlockStart};
use crate::log::segment::pack::{DamagedBlocks, Pack, Span};
use crate::log::segment::{SegmentExtent, corruption};
use crate::log::types::Position;

/// Fills in what the head says. Returns `false` if the store is too short for its blocks.
pub(super) fn examine_head(report: &mut SegmentReport, pack: &Pack) -> bool {
    let head = pack.head;
    report.pack = Some(head.into());
    report.extent = SegmentExtent { n_records: head.end.since(head.base), end: pack.len };
    report.last =
        LastRecord { timestamp_us: head.last_timestamp_us, checksummed: true, has_more: false };
    if report.index_len != ENTRY_BYTES {
        report.state = State::StalePack { has_intact_outline: true };
    }
    pack.len >= head.table_position
}

/// Decodes all blocks, and calls `on_record` for each intact record, with the position of its block.
pub(super) fn examine_blocks(
    report: &mut SegmentReport,
    pack: &Pack,
    path: &Path,
    on_record: &mut dyn FnMut(&RecordRef<'_>),
) -> io::Result<()> {
    examine_checksums(report, pack, path, &mut |block| check_records(block, on_record))
}

/// Verifies the checksums of all blocks. `check_block` gets each intact one, and may find damage inside it.
pub(super) fn examine_checksums(
    report: &mut SegmentReport,
    pack: &Pack,
    path: &Path,
    check_block: &mut dyn FnMut(&Block) -> io::Result<Option<DamagedBlocks>>,
) -> io::Result<()> {
    let mut table = Table::default();
    let mut damage = Damage::default();
    pack.walk(|span| {
        let damaged = match span {
            Span::Block(block) => {
                table.push(&block.header);
                let offsets = &block.header.offsets;
                if block.header.kind == BlockKind::Lost {
                    report.n_in_lost_blocks += offsets.end.since(offsets.start);
                }
                check_block(&block)?
            }
            Span::Damaged(damaged) => Some(damaged),
        };

        if let Some(damaged) = damaged {
            let position = Position(damaged.start.position);
            let at = RecordPosition { offset: damaged.start.offset, position };
            damage.add(DamagedRange {
                offsets: damaged.offsets(),
                n_bytes: damaged.end.position - damaged.start.position,
                first: corruption(pack.head.base, at, damaged.reason, path),
            });
        }
        Ok(())
    })?;

    if !damage.is_empty() {
        report.state = State::Damaged { sparse: SparseIndex::default(), damage };
    } else if !pack.has_intact_outline(&table)? {
        report.state = State::StalePack { has_intact_outline: false };
    }
    Ok(())
}

/// Returns the part of the block from its first invalid record on.
fn check_records(
    block: &Block,
    on_record: &mut dyn FnMut(&RecordRef<'_>),
) -> io::Result<Option<DamagedBlocks>> {
    let position = block.header.position;
    let mut offset = block.header.offsets.start;
    let checked = block.for_each(|record, _| {
        on_record(&RecordRef { position: Position(position), ..*record });
        offset = record.offset.next();
        Ok(())
    });
    match checked {
        Ok(()) => Ok(None),
        Err(FrameError::Io(error)) => Err(error),
        Err(FrameError::Corrupt(reason)) => {
            let start = BlockStart { offset, position };
            Ok(Some(DamagedBlocks { start, end: block.end(), reason }))
        }
    }
}
