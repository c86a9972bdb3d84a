//! The producer table of a log: the rules that decide whether a batch is new, a duplicate, or out of order.
//!
//! The table does no I/O.
//!
//! Invariant: of each batch that begins at the horizon or later, the table knows the producer's newest one.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::batch::{Claim, Content, KEY_EPOCH, ProducerBatch};
use crate::log::base::format::producer::ProducerStamp;
use crate::log::base::types::{Offset, ProducerError};

/// How many batches of a producer are remembered: as many as Kafka's clients keep in flight.
const BATCHES_PER_PRODUCER: usize = 5;

/// How many producers are remembered, and how many idempotency keys.
const CAPACITIES: [usize; 2] = [4096, 65_536];

/// The memory that a producer takes, and a key, about.
const ENTRY_BYTES: [u64; 2] = [512, 192];

type ProducerId = [u8; 16];

/// The newest batches of the producers of one log.
#[derive(Clone, Debug)]
pub(crate) struct ProducerTable {
    producers: HashMap<ProducerId, VecDeque<ProducerBatch>>,
    /// Producers, and keys, by the offset of their newest batch.
    by_age: [BTreeMap<Offset, ProducerId>; 2],
    capacities: [usize; 2],
    /// The offset from which all batches were noted.
    start: Offset,
    /// The offset after the newest batch that was forgotten.
    forgotten_before: Offset,
    is_rebuilt: bool,
}

/// The decision about a batch that isn't rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Append,
    /// The log has it already, from this offset on.
    Duplicate(Offset),
}

impl ProducerTable {
    /// An empty table that gets all batches from `start` on.
    pub(crate) fn new(start: Offset) -> ProducerTable {
        ProducerTable {
            producers: HashMap::new(),
            by_age: Default::default(),
            capacities: CAPACITIES,
            start,
            forgotten_before: Offset(0),
            is_rebuilt: false,
        }
    }

    /// A complete table with these batches, in ascending order.
    pub(super) fn of(horizon: Offset, batches: &[ProducerBatch]) -> ProducerTable {
        let mut table = ProducerTable { is_rebuilt: true, ..ProducerTable::new(horizon) };
        batches.iter().for_each(|batch| table.note_stored(*batch));
        table
    }

    pub(crate) const fn start(&self) -> Offset {
        self.start
    }

    pub(super) fn horizon(&self) -> Offset {
        self.start.max(self.forgotten_before)
    }

    /// Whether a rebuild has nothing to add.
    pub(super) fn is_complete(&self) -> bool {
        self.is_rebuilt || self.start == Offset(0)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.producers.is_empty()
    }

    /// The memory that the table takes, about.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.by_age.iter().zip(ENTRY_BYTES).map(|(ids, n_bytes)| ids.len() as u64 * n_bytes).sum()
    }

    /// All batches, in any order.
    pub(super) fn batches(&self) -> Vec<ProducerBatch> {
        self.producers.values().flatten().copied().collect()
    }

    fn needs_rebuild(&self, claim: &Claim, next: Offset) -> bool {
        // An offset beyond the end is from before a power cut or a restore, and proves nothing.
        let is_recent = claim.not_before.is_some_and(|at| (self.horizon()..=next).contains(&at));
        let newest = self.producers.get(&claim.stamp.id).and_then(VecDeque::back);
        let is_next = newest.is_some_and(|newest| newest.is_followed_by(&claim.stamp));
        !is_recent && !is_next
    }

    /// Decides a batch for a log whose next offset is `next`. `None` if the table has to be rebuilt first.
    pub(crate) fn decide(
        &self,
        claim: &Claim,
        content: Content,
        next: Offset,
    ) -> Result<Option<Decision>, ProducerError> {
        let can_decide = self.is_complete() || !self.needs_rebuild(claim, next);
        can_decide.then(|| self.apply_rules(claim, content, next)).transpose()
    }

    fn apply_rules(
        &self,
        claim: &Claim,
        content: Content,
        next: Offset,
    ) -> Result<Decision, ProducerError> {
        let stamp = &claim.stamp;
        let batches = self.producers.get(&stamp.id);
        let Some(newest) = batches.and_then(VecDeque::back) else {
            let may_be_forgotten = claim.not_before.is_some_and(|at| at < self.horizon());
            let has_lost_batches = stamp.sequence > 0 && self.horizon() == Offset(0);
            if may_be_forgotten || has_lost_batches && !claim.may_start_anywhere {
                return Err(ProducerError::Unknown { next });
            }
            return Ok(Decision::Append);
        };

        match batches.into_iter().flatten().find(|stored| stored.stamp == *stamp) {
            Some(stored) if stored.content == content => {
                Ok(Decision::Duplicate(stored.first_offset))
            }
            Some(stored) => {
                Err(ProducerError::SequenceReused { first_offset: stored.first_offset })
            }
            None if newest.is_followed_by(stamp) => Ok(Decision::Append),
            None if stamp.epoch < newest.stamp.epoch => {
                Err(ProducerError::Fenced { epoch: newest.stamp.epoch })
            }
            None => {
                let expected = newest.next_sequence(stamp.epoch);
                Err(ProducerError::OutOfOrder { sequence: stamp.sequence, expected })
            }
        }
    }

    /// Notes a batch. Offsets have to ascend from call to call.
    pub(crate) fn note(&mut self, stamp: ProducerStamp, content: Content, first_offset: Offset) {
        let kind = usize::from(stamp.epoch == KEY_EPOCH);
        let batches = self.producers.entry(stamp.id).or_insert_with(|| VecDeque::with_capacity(1));
        if let Some(newest) = batches.back() {
            self.by_age[kind].remove(&newest.first_offset);
            if newest.stamp.epoch != stamp.epoch {
                batches.clear();
            }
        }
        if batches.len() == BATCHES_PER_PRODUCER {
            batches.pop_front();
        }
        batches.push_back(ProducerBatch { stamp, content, first_offset });
        self.by_age[kind].insert(first_offset, stamp.id);
        if self.by_age[kind].len() > self.capacities[kind]
            && let Some((offset, oldest)) = self.by_age[kind].pop_first()
        {
            self.producers.remove(&oldest);
            self.forgotten_before = self.forgotten_before.max(offset.next());
        }
    }

    pub(super) fn note_stored(&mut self, batch: ProducerBatch) {
        self.note(batch.stamp, batch.content, batch.first_offset);
    }

    /// Notes that batches before `offset` may be missing, since their frames can't be read.
    pub(super) fn lose_before(&mut self, offset: Offset) {
        self.start = self.start.max(offset);
    }

    /// Completes the table with one of the batches before `end`, which is this table's start or later.
    pub(crate) fn rebuild(&mut self, mut older: ProducerTable, end: Offset) {
        let mut newer = self.batches();
        newer.retain(|batch| batch.first_offset >= end);
        newer.sort_unstable_by_key(|batch| batch.first_offset);
        older.capacities = self.capacities;
        older.forgotten_before = older.forgotten_before.max(self.forgotten_before);
        // A producer that was forgotten here may have newer batches than `older` knows. So `older` forgets it, too.
        newer.into_iter().for_each(|batch| older.note_stored(batch));
        *self = older;
        self.is_rebuilt = true;
    }
}

#[cfg(test)]
mod tests;
