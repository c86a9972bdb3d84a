//! Leaves out of a restore the records that the server's retention would remove at once.
//!
//! A backup may hold many times what its topic keeps, and retention skips a staged log, so those records might not fit.
//! The rules here rely only on what docs/retention.md promises, and keep more where they are in doubt.

use std::ops::Range;
use std::time::Duration;

use super::chunk::ChunkHead;
use super::source::{ChunkReader, SourceLog};
use crate::log::catalog::max_segment_bytes;
use crate::log::copies::bucket::PackBuilder;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::format::pack::ONLY_GAPS;
use crate::log::reading::frames::Frames;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::types::{LogError, MAX_TIME_AHEAD_US, Offset, max_segment_age};

/// Sizes are measured backwards, in steps of about this many bytes of frames. Smaller steps would compress worse than
/// the server's blocks do.
const STEP_BYTES: u64 = 1 << 20;

/// The retention that a server applies to one log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerRetention {
    pub(crate) now_us: u64,
    pub(crate) max_age_us: Option<u64>,
    pub(crate) max_bytes: Option<u64>,
    pub(crate) hold_bytes: u64,
    /// Whether the server compresses logs without a setting of their own.
    pub(crate) compresses: bool,
}

/// The size of some records on the server.
#[derive(Clone, Copy, Default)]
struct Size {
    /// The least that they count towards a size limit.
    count: u64,
    stored_bytes: u64,
    frame_bytes: u64,
}

/// A limit together with the segment by which a log may exceed it.
fn with_one_segment(limit: u64) -> u64 {
    limit.saturating_add(max_segment_bytes(Some(limit)))
}

impl SourceLog {
    /// The offset after the last record that is from before a time.
    pub(crate) fn end_of_older(
        &self,
        dir: &CatalogReader,
        time_us: u64,
    ) -> Result<Offset, LogError> {
        self.open(dir, None)?.end_of_older(self.offsets().start, time_us)
    }

    /// Raises the start of the restored log past the records that the server would remove. Returns their offsets.
    pub(crate) fn leave_out_expired(
        &mut self,
        dir: &CatalogReader,
        server: &ServerRetention,
    ) -> Result<Range<Offset>, LogError> {
        let first = self.restored.offsets.start;
        if first >= self.end {
            return Ok(first..first);
        }
        let entry = &self.restored.entry;
        // Nobody knows how many records compaction is going to leave, so a compacted log isn't cut by size.
        let max_bytes = if entry.settings.compact { None } else { server.max_bytes };
        let kept_bytes = max_bytes.map(with_one_segment).filter(|kept| self.restored.count > *kept);
        let hold = entry.hold();
        self.compresses =
            kept_bytes.is_some() && dir.load()?.is_compressed(&self.entry, server.compresses);

        let mut reader = self.open(dir, None)?;
        let mut start = reader.end_of_expired(first, server)?;
        let mut size = Size::default();
        if let Some(kept_bytes) = kept_bytes {
            start = reader.reach_back(start..self.end, kept_bytes, &mut size)?;
        }
        if let Some(hold) = hold {
            let held_bytes = size.count.saturating_add(with_one_segment(server.hold_bytes));
            start = reader.reach_back(hold.max(first)..start, held_bytes, &mut size)?;
        }

        self.restored.offsets.start = start;
        self.stored_bytes = match kept_bytes {
            Some(_) => size.stored_bytes,
            None => self.size_in(&dir.read(&self.entry)?),
        };
        Ok(first..start)
    }
}

impl ChunkReader<'_> {
    /// The offset after the last record from `first` on that is too old for the server.
    fn end_of_expired(
        &mut self,
        first: Offset,
        server: &ServerRetention,
    ) -> Result<Offset, LogError> {
        let Some(max_age_us) = server.max_age_us else { return Ok(first) };
        let overshoot_us = max_segment_age(Duration::from_micros(max_age_us)).as_micros() as u64;
        let oldest_us = server.now_us.saturating_sub(max_age_us.saturating_add(overshoot_us));
        if self.log.restored.oldest_us.is_none_or(|first_us| first_us >= oldest_us) {
            return Ok(first);
        }
        let end = self.end_of_older(first, oldest_us)?;
        // A server removes nothing by age from a log whose newest record is too far in the future.
        let end_of_present = self.end_of_older(end, server.now_us + MAX_TIME_AHEAD_US)?;
        Ok(if self.first_time_from(end_of_present)?.is_some() { first } else { end })
    }

    /// The offset after the last record from `first` on that is from before a time. Times never decrease in a log.
    fn end_of_older(&mut self, first: Offset, time_us: u64) -> Result<Offset, LogError> {
        let mut range = first..self.log.end;
        while !range.is_empty() {
            let middle = range.start.plus(range.end.since(range.start) / 2);
            if self.first_time_from(middle)?.is_some_and(|found_us| found_us < time_us) {
                range.start = middle.next();
            } else {
                range.end = middle;
            }
        }
        Ok(range.start)
    }

    /// Adds the newest records of a range to `size` until that counts `n_bytes`, and returns where they begin.
    fn reach_back(
        &mut self,
        range: Range<Offset>,
        n_bytes: u64,
        size: &mut Size,
    ) -> Result<Offset, LogError> {
        let mut end = range.end;
        let mut width = 1_u64;
        while size.count < n_bytes && end > range.start {
            let start = Offset(end.0.saturating_sub(width)).max(range.start);
            let frame_bytes = size.frame_bytes;
            self.measure(start..end, size)?;
            end = start;
            match size.frame_bytes - frame_bytes {
                step if step < STEP_BYTES / 2 => width = width.saturating_mul(2),
                step if step > STEP_BYTES => width = width.div_ceil(2),
                _ => {}
            }
        }
        Ok(end)
    }

    fn measure(&mut self, mut range: Range<Offset>, size: &mut Size) -> Result<(), LogError> {
        while !range.is_empty() {
            let (head, frames) = self.read(range.clone())?;
            size.frame_bytes += frames.len() as u64;
            let stored_bytes = stored_size(head, frames)?;
            size.stored_bytes += stored_bytes;
            size.count += head.count.map_or(stored_bytes, |count| count.min(stored_bytes));
            range.start = head.end;
        }
        Ok(())
    }
}

/// The size of a chunk's frames, after compression if it gets that.
fn stored_size(head: ChunkHead, bytes: Vec<u8>) -> Result<u64, LogError> {
    if !head.is_compressed || bytes.is_empty() {
        return Ok(bytes.len() as u64);
    }
    // The server may not use columns, so this is an upper bound.
    let mut pack = PackBuilder::new(head.start, PackLayout::default(), 0);
    pack.add(&Frames { bytes, next: head.end, compacted_to: ONLY_GAPS, ..Frames::default() })?;
    Ok(pack.finish()?.1.len() as u64)
}
