//! The records of a partition that wait for their turn in a merge, and the choice of the context for `-A` and `-B`.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;

use super::filter_args::{ContextSize, FilterVerdict};
use crate::log::{Offset, RecordRef};

/// Records as they are to be printed.
#[derive(Default)]
pub(super) struct Buffer {
    pub(super) records: VecDeque<Buffered>,
    pub(super) text: Vec<u8>,
}

pub(super) struct Buffered {
    /// The time by which the record is merged. Context has that of its match, so that the two stay together.
    pub(super) time_us: u64,
    pub(super) offset: Offset,
    /// The record's place in the buffer's text.
    pub(super) text: Range<usize>,
    pub(super) role: Role,
    /// Whether the record before it in its partition isn't printed. Only a read with context looks at this.
    pub(super) is_apart: bool,
}

/// Why a record is in a buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Match,
    Context,
    /// The search couldn't decode the record. That counts only if the merge gets here. This entry has no text.
    Undecoded,
}

/// Gets all records of a partition in order, and puts the matches with their context into its buffer.
pub(super) struct Surroundings {
    size: ContextSize,
    /// Earlier records are at most context, because `--tail` leaves their matches out.
    first_match: Offset,
    /// The last records that aren't printed unless a match follows.
    held: VecDeque<(Offset, Vec<u8>)>,
    /// The stored time of the last match, and how many records after it are still to be put into the buffer.
    match_time_us: u64,
    n_following: u64,
    is_apart: bool,
    /// No match was seen from this offset on.
    pub(super) quiet_from: Offset,
    /// The first offsets of the gaps that the output hasn't passed yet. A scan names its gaps only after its records.
    pub(super) gap_starts: Vec<Offset>,
}

impl Buffer {
    pub(super) fn n_bytes(&self) -> usize {
        self.text.len() + self.records.len() * size_of::<Buffered>()
    }

    /// Adds a record whose text is the end of the buffer's, from `start` on.
    pub(super) fn add(&mut self, record: &RecordRef<'_>, verdict: FilterVerdict, start: usize) {
        let time_us = record.timestamp_us.unwrap_or(0);
        if verdict.is_undecoded {
            self.push(time_us, record.offset, Role::Undecoded, self.text.len(), false);
        }
        if verdict.is_match {
            self.push(time_us, record.offset, Role::Match, start, false);
        }
    }

    fn push(&mut self, time_us: u64, offset: Offset, role: Role, start: usize, is_apart: bool) {
        let text = start..self.text.len();
        self.records.push_back(Buffered { time_us, offset, text, role, is_apart });
    }
}

impl Surroundings {
    pub(super) const fn new(size: ContextSize, first_match: Offset) -> Surroundings {
        Surroundings {
            size,
            first_match,
            held: VecDeque::new(),
            match_time_us: 0,
            n_following: 0,
            is_apart: false,
            quiet_from: first_match,
            gap_starts: Vec::new(),
        }
    }

    /// Whether the next record is context of the last match.
    pub(super) const fn is_after_match(&self) -> bool {
        self.n_following > 0
    }

    /// Moves the output on to this offset, and returns whether that passes a gap.
    pub(super) fn pass_gaps(&mut self, offset: Offset) -> bool {
        let n_gaps = self.gap_starts.len();
        self.gap_starts.retain(|start| *start > offset);
        self.gap_starts.len() < n_gaps
    }

    /// Takes the next record, and its text. Leaves any allocation in `text`, for the next record.
    pub(super) fn add(
        &mut self,
        record: &RecordRef<'_>,
        verdict: FilterVerdict,
        text: &mut Vec<u8>,
        buffer: &mut Buffer,
    ) {
        let time_us = record.timestamp_us.unwrap_or(0);
        if verdict.is_undecoded {
            let time_us = if self.is_after_match() { self.match_time_us } else { time_us };
            buffer.push(time_us, record.offset, Role::Undecoded, buffer.text.len(), false);
        }

        if verdict.is_match && record.offset >= self.first_match {
            self.match_time_us = time_us;
            self.n_following = self.size.n_after;
            self.quiet_from = record.offset;
            while let Some((offset, text)) = self.held.pop_front() {
                self.show(offset, Role::Context, &text, buffer);
            }
            self.show(record.offset, Role::Match, text, buffer);
        } else if self.is_after_match() {
            self.n_following -= 1;
            self.show(record.offset, Role::Context, text, buffer);
        } else {
            self.held.push_back((record.offset, mem::take(text)));
            if self.held.len() as u64 > self.size.n_before {
                *text = self.held.pop_front().unwrap_or_default().1;
                self.is_apart = true;
            }
        }
    }

    fn show(&mut self, offset: Offset, role: Role, text: &[u8], buffer: &mut Buffer) {
        let start = buffer.text.len();
        buffer.text.extend_from_slice(text);
        buffer.push(self.match_time_us, offset, role, start, mem::take(&mut self.is_apart));
    }
}
