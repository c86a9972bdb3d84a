//! Makes chunks of a live log's records, and fills the offsets that they lack with those of a backup.
//!
//! Invariant: a merged chunk has every committed live record in its range. The backup never overrides one, because it
//! may have taken a transaction for open that has committed since.

use std::iter;

use super::chunk::ChunkHead;
use super::source::{MAX_CHUNK_BYTES, chunk_of, lowered};
use crate::log::catalog::Baseline;
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::format::frame;
use crate::log::format::pack::split_frame;
use crate::log::format::record::RecordRef;
use crate::log::reading::frames::Frames;
use crate::log::reading::segment_size::share;
use crate::log::transactions::RecordOutcome;
use crate::log::types::{CatalogError, LogError, Offset};

/// The head and the frames of a chunk that this process has made.
pub(crate) type Part = (ChunkHead, Vec<u8>);

/// What it takes to turn the frames of one live log into chunks.
pub(crate) struct Conversion {
    /// The outcomes have to be read after the stable offset, so that they cover all records below it.
    pub(crate) outcomes: SourceOutcomes,
    pub(crate) baseline: Option<Baseline>,
    /// Whether all chunks get a count, even those of plain frames.
    pub(crate) counts_all: bool,
}

impl Conversion {
    /// The chunk with the committed records of the first of these frames, which a server has sent from `start` on.
    pub(crate) fn chunk_of(&self, frames: &Frames, start: Offset) -> Result<Part, LogError> {
        let rejected = |flaw: &str| {
            CatalogError::bad_restore(format!("the live records from offset {start} on {flaw}"))
        };
        let mut rest = &frames.bytes[..];
        while !rest.is_empty() {
            let verified =
                split_frame(rest).and_then(|(it, after)| frame::decode(it).map(|_| after));
            rest = verified.map_err(|_| rejected("have arrived damaged"))?;
        }

        let mut is_decided = true;
        let (mut head, bytes, count) = chunk_of(frames, start, &mut |record| {
            let record_outcome = self.outcomes.outcome_in_cut(record.transaction());
            is_decided &= record_outcome != RecordOutcome::Undecided;
            record_outcome == RecordOutcome::Committed
        })?;
        if !is_decided {
            return Err(rejected("have an open transaction below the stable offset").into());
        }

        let own_count = lowered(self.baseline.as_ref(), &(head.start..head.end), count);
        if self.counts_all || frames.count.is_some() || own_count < count {
            head.count = Some(own_count);
        }
        Ok((head, bytes))
    }
}

/// The records of a [`Part`], each with its frame.
pub(crate) fn records(mut frames: &[u8]) -> impl Iterator<Item = (RecordRef<'_>, &[u8])> {
    iter::from_fn(move || {
        if frames.is_empty() {
            return None;
        }
        let (bytes, rest) = split_frame(frames).expect("this process has encoded the frames");
        frames = rest;
        Some((frame::decode_with(bytes, true).expect("this process has encoded the frame"), bytes))
    })
}

/// A chunk with the records of both a live log and its backup.
#[derive(Debug, Default)]
pub(crate) struct Merged {
    pub(crate) head: ChunkHead,
    pub(crate) frames: Vec<u8>,
    /// The number of records that only the backup has.
    pub(crate) n_filled: u64,
    /// The number of records that only the live log has.
    pub(crate) n_own: u64,
    /// The number of records that both have.
    pub(crate) n_shared: u64,
    /// An offset at which the two have different records. The merge has stopped there, so the chunk is of no use.
    pub(crate) differs_at: Option<Offset>,
}

/// Merges two parts that begin at the same offset. The result may end before either does.
pub(crate) fn merge(
    (live_head, live_frames): &Part,
    (backup_head, backup_frames): &Part,
) -> Merged {
    debug_assert_eq!(live_head.start, backup_head.start, "the records in between would be lost");
    let start = live_head.start;
    // Lost offsets can only end a chunk, so a run of them gets a chunk of its own.
    let end_of =
        |head: &ChunkHead| if head.first_lost() > start { head.first_lost() } else { head.end };
    let end = end_of(live_head).min(end_of(backup_head));
    let mut merged = Merged { head: ChunkHead::gap(start..end), ..Merged::default() };

    let mut live = records(live_frames).peekable();
    let mut backup = records(backup_frames).peekable();
    let mut filled_bytes = 0;
    loop {
        let next = live.peek().into_iter().chain(backup.peek()).map(|(it, _)| it.offset).min();
        let Some(offset) = next.filter(|offset| *offset < end) else { break };
        let of_live = live.next_if(|(record, _)| record.offset == offset);
        let of_backup = backup.next_if(|(record, _)| record.offset == offset);
        let Some((_, frame)) = of_live.or(of_backup) else { break };
        if !merged.frames.is_empty() && (merged.frames.len() + frame.len()) as u64 > MAX_CHUNK_BYTES
        {
            merged.head.end = offset;
            break;
        }
        match (of_live, of_backup) {
            (Some((own, _)), Some((copy, _))) if own.tag() != copy.tag() => {
                merged.differs_at = Some(offset);
                break;
            }
            (Some(_), Some(_)) => merged.n_shared += 1,
            (Some(_), None) => merged.n_own += 1,
            (None, _) => {
                merged.n_filled += 1;
                filled_bytes += frame.len();
            }
        }
        merged.frames.extend_from_slice(frame);
    }

    let live_bytes = merged.frames.len() - filled_bytes;
    merged.head.inherit(live_head, live_bytes, live_frames.len());
    merged.head.inherit(backup_head, filled_bytes, backup_frames.len());
    if merged.frames.is_empty()
        && [live_head, backup_head].iter().any(|it| it.first_lost() == start)
    {
        merged.head.n_lost = merged.head.end.since(start);
    }
    merged
}

impl ChunkHead {
    /// Adds the count and the compression of a part with `n_bytes` of frames, of which this chunk has `taken_bytes`.
    fn inherit(&mut self, part: &ChunkHead, taken_bytes: usize, n_bytes: usize) {
        if taken_bytes == 0 {
            return;
        }
        self.is_compressed |= part.is_compressed;
        if let Some(count) = part.count {
            *self.count.get_or_insert(0) += share(count, taken_bytes as u64, n_bytes as u64);
        }
    }
}

#[cfg(test)]
mod tests;
