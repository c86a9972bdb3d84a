//! What a server knows about the records that were packed before packs had counts.
//!
//! Such a pack counts its size, and a copy of it may have up to five times the size of its source. So the first server
//! that finds such packs stores a *baseline* for their log, which limits what the records so far count in any copy.
//! `retention/legacy.rs` applies it.
//!
//! The [`Waiting`] of a log is stored in the form of a second baseline, under the complement of the log's id.

use std::collections::BTreeSet;
use std::ops::Range;

use rpds::RedBlackTreeMapSync;

use super::waiting::Waiting;
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::reading::segment_size::share;
use crate::log::reading::view::SegmentInfo;
use crate::log::types::{LogId, Offset};

/// The state of one log before its packs had counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Baseline {
    pub(crate) offsets: Range<Offset>,
    /// The size of those records on the server that took the baseline; `u64::MAX` if some were evicted.
    pub(crate) n_bytes: u64,
    /// The log's size limit, if that may have been set for an older version, and hasn't been lowered or removed since.
    pub(crate) legacy_limit: Option<u64>,
}

impl Baseline {
    /// The offsets of a log's records from `start` on. A gap at its end would take nearly all of the allowed bytes.
    pub(crate) fn offsets_of(segments: &[SegmentInfo], start: Offset) -> Range<Offset> {
        let end = segments.last().map_or(start, |last| last.next_offset);
        start..SegmentInfo::gaps_in(segments).skip_back(end).max(start)
    }

    /// What these segments would pass on to packs with counts. That leaves out their indexes, or the same records would
    /// count more on a node that packs them before it has applied the baselines.
    pub(crate) fn bytes_of(segments: &[SegmentInfo]) -> u64 {
        segments.iter().map(|segment| segment.store_bytes).sum()
    }

    /// What the records at `offsets` count instead of `count`. The allowed total is spread evenly over the baseline's
    /// offsets, so that the removal of one segment changes no other count.
    pub(crate) fn lower(&self, offsets: &Range<Offset>, count: u64, floor_bytes: u64) -> u64 {
        let Baseline { offsets: ref old, n_bytes, legacy_limit } = *self;
        let allowed_bytes = if legacy_limit.is_some() { n_bytes.min(floor_bytes) } else { n_bytes };
        let n_old = offsets.end.min(old.end).since(offsets.start.max(old.start));
        let old_bytes = share(count, n_old, offsets.end.since(offsets.start));
        count - old_bytes.saturating_sub(share(allowed_bytes, n_old, old.end.since(old.start)))
    }
}

/// The baselines of a directory's logs. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Baselines(RedBlackTreeMapSync<LogId, Baseline>);

impl Baselines {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, log: LogId) -> Option<&Baseline> {
        self.0.get(&log)
    }

    pub(crate) fn put(&mut self, log: LogId, baseline: Baseline) {
        self.0.insert_mut(log, baseline);
    }

    pub(crate) fn waiting(&self, log: LogId) -> Waiting {
        self.get(complement(log)).map_or_else(Waiting::default, |entry| Waiting {
            compress_to: entry.offsets.start,
            compact_to: entry.offsets.end,
            lag_ms: entry.legacy_limit,
        })
    }

    pub(crate) fn put_waiting(&mut self, log: LogId, waiting: Waiting) {
        let offsets = waiting.compress_to..waiting.compact_to;
        self.put(complement(log), Baseline { offsets, n_bytes: 0, legacy_limit: waiting.lag_ms });
    }

    /// Only the entries of this log.
    pub(crate) fn of_one(&self, log: LogId) -> Baselines {
        let entry = |id| Some((id, self.get(id)?.clone()));
        Baselines([log, complement(log)].into_iter().filter_map(entry).collect())
    }

    /// Removes the entries of all other logs.
    pub(crate) fn keep_only(&mut self, logs: &BTreeSet<LogId>) {
        let is_gone = |id: &LogId| !logs.contains(id) && !logs.contains(&complement(*id));
        for id in Vec::from_iter(self.0.keys().copied().filter(is_gone)) {
            self.0.remove_mut(&id);
        }
    }

    /// Adds other baselines, which replace those of the same logs.
    pub(crate) fn add_all(&mut self, others: &Baselines) {
        others.0.iter().for_each(|(log, baseline)| self.put(*log, baseline.clone()));
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut message = MessageWriter::default();
        message.repeated(1, &self.0, |message, (log, baseline)| {
            message.fixed_64(1, log.0);
            message.number(2, baseline.offsets.start.0);
            message.number(3, baseline.offsets.end.0);
            message.number(4, baseline.n_bytes);
            message.optional_number(5, baseline.legacy_limit);
        });
        message.into_bytes()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Baselines> {
        MessageReader::new(bytes).read_all(Baselines::read).ok()
    }

    /// Accepts only what [`Baselines::encode`] can have written.
    pub(in crate::log) fn read(message: &mut MessageReader<'_>) -> Result<Baselines, DecodeError> {
        let mut baselines = Baselines::default();
        while let Some((log, baseline)) = message.message(1, read_one)? {
            if baselines.0.last().is_some_and(|(last, _)| *last >= log) {
                return Err(MALFORMED);
            }
            baselines.put(log, baseline);
        }
        Ok(baselines)
    }
}

const fn complement(log: LogId) -> LogId {
    LogId(!log.0)
}

fn read_one(message: &mut MessageReader<'_>) -> Result<(LogId, Baseline), DecodeError> {
    let log = LogId(message.fixed_64(1)?);
    let offsets = Offset(message.number(2)?)..Offset(message.number(3)?);
    let n_bytes = message.number(4)?;
    Ok((log, Baseline { offsets, n_bytes, legacy_limit: message.optional_number(5)? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_records_are_stored_as_a_baseline_of_no_log() {
        let waiting = Waiting { compress_to: Offset(9), compact_to: Offset(7), lag_ms: Some(5) };
        let mut baselines = Baselines::default();
        baselines.put_waiting(LogId(1), waiting);
        let bytes = b"\x0a\x0f\x09\xfe\xff\xff\xff\xff\xff\xff\xff\x10\x09\x18\x07\x28\x05";
        assert_eq!(baselines.of_one(LogId(1)).encode(), bytes);
        assert_eq!(Baselines::decode(bytes).expect("baselines").waiting(LogId(1)), waiting);
        assert_eq!(baselines.get(LogId(1)), None);
    }
}
