//! The producer table of a log: the rules that decide whether a batch is new, a duplicate, or out of order.
//!
//! The table is a cache of the log's newest frames, and does no I/O.
//!
//! Invariant: of each batch that begins at the horizon or later, the table knows the producer's newest one.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::{Content, KEY_EPOCH, Producer, SEQUENCE_MODULUS};
use crate::log::{Offset, ProducerError, ProducerStamp};

/// How many batches of a producer are remembered: as many as Kafka's clients keep in flight.
const BATCHES_PER_PRODUCER: usize = 5;

/// How many producers are remembered, and how many idempotency keys.
const CAPACITIES: [usize; 2] = [4096, 65_536];

type ProducerId = [u8; 16];

/// The newest batches of the producers of one log.
#[derive(Debug)]
pub(crate) struct ProducerTable {
    producers: HashMap<ProducerId, VecDeque<StoredBatch>>,
    /// Producers, and keys, by the offset of their newest batch.
    by_age: [BTreeMap<Offset, ProducerId>; 2],
    capacities: [usize; 2],
    /// The offset from which all batches were noted.
    start: Offset,
    /// The offset after the newest batch that was evicted.
    evicted_before: Offset,
    is_rebuilt: bool,
}

#[derive(Clone, Copy, Debug)]
struct StoredBatch {
    stamp: ProducerStamp,
    content: Content,
    first_offset: Offset,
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
            evicted_before: Offset(0),
            is_rebuilt: false,
        }
    }

    pub(super) const fn start(&self) -> Offset {
        self.start
    }

    fn horizon(&self) -> Offset {
        self.start.max(self.evicted_before)
    }

    /// Whether frames before the table's start may change the decision about this batch, and haven't been read yet.
    fn needs_rebuild(&self, producer: &Producer, next: Offset) -> bool {
        // An offset beyond the end is from before a power cut or a restore, and proves nothing.
        let is_recent = producer.not_before.is_some_and(|at| (self.horizon()..=next).contains(&at));
        let newest = self.producers.get(&producer.stamp.id).and_then(VecDeque::back);
        let is_next = newest.is_some_and(|newest| newest.is_followed_by(&producer.stamp));
        !self.is_rebuilt && self.start > Offset(0) && !is_recent && !is_next
    }

    /// Decides a batch for a log whose next offset is `next`. `None` if the table has to be rebuilt first.
    pub(crate) fn decide(
        &self,
        producer: &Producer,
        content: Content,
        next: Offset,
    ) -> Result<Option<Decision>, ProducerError> {
        let can_decide = !self.needs_rebuild(producer, next);
        can_decide.then(|| self.apply_rules(producer, content, next)).transpose()
    }

    fn apply_rules(
        &self,
        producer: &Producer,
        content: Content,
        next: Offset,
    ) -> Result<Decision, ProducerError> {
        let stamp = &producer.stamp;
        let batches = self.producers.get(&stamp.id);
        let Some(newest) = batches.and_then(VecDeque::back) else {
            let may_be_forgotten = producer.not_before.is_some_and(|at| at < self.horizon());
            let has_lost_batches = stamp.sequence > 0 && self.horizon() == Offset(0);
            return match may_be_forgotten || has_lost_batches {
                true => Err(ProducerError::Unknown { next }),
                false => Ok(Decision::Append),
            };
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
        batches.push_back(StoredBatch { stamp, content, first_offset });
        self.by_age[kind].insert(first_offset, stamp.id);
        if self.by_age[kind].len() > self.capacities[kind]
            && let Some((offset, oldest)) = self.by_age[kind].pop_first()
        {
            self.producers.remove(&oldest);
            self.evicted_before = self.evicted_before.max(offset.next());
        }
    }

    /// Notes that batches before `offset` may be missing, since their frames can't be read.
    pub(super) fn lose_before(&mut self, offset: Offset) {
        self.start = self.start.max(offset);
    }

    /// Adds a table of the batches right before this one's start.
    pub(super) fn prepend(&mut self, mut older: ProducerTable) {
        // A producer that was evicted here may have newer batches than `older` knows.
        if self.evicted_before == Offset(0) {
            let mut newer: Vec<_> = self.producers.values().flatten().collect();
            newer.sort_unstable_by_key(|batch| batch.first_offset);
            older.capacities = self.capacities;
            for batch in newer {
                older.note(batch.stamp, batch.content, batch.first_offset);
            }
            *self = older;
        }
        self.is_rebuilt = true;
    }
}

impl StoredBatch {
    fn next_sequence(&self, epoch: u16) -> u32 {
        let after = u64::from(self.stamp.sequence) + u64::from(self.content.n_records);
        if epoch == self.stamp.epoch { (after % SEQUENCE_MODULUS) as u32 } else { 0 }
    }

    fn is_followed_by(&self, stamp: &ProducerStamp) -> bool {
        stamp.epoch >= self.stamp.epoch && stamp.sequence == self.next_sequence(stamp.epoch)
    }
}

#[cfg(test)]
mod tests;
