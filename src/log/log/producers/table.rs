//! The producer table of a log: the rules that decide whether a batch is new, a duplicate, or out of order.
//!
//! The table does no I/O.
//!
//! Invariant: of each batch that begins at the horizon or later, the table knows the producer's newest one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

use super::batch::{BatchContent, Claim, KEY_EPOCH, ProducerBatch, ProducerId};
use crate::log::format::producer::ProducerStamp;
use crate::log::types::{Offset, ProducerError};

/// How many batches of a producer are remembered: as many as Kafka's clients keep in flight.
const BATCHES_PER_PRODUCER: usize = 5;

/// How many producers are remembered, and how many idempotency keys.
const CAPACITIES: [usize; 2] = [4096, 65_536];

/// The indexes of the two kinds in such a pair.
const PRODUCERS: usize = 0;
const KEYS: usize = 1;

/// The memory that a producer takes, about.
const PRODUCER_BYTES: u64 = 512;

/// The newest batches of the producers of one log.
#[derive(Clone, Debug)]
pub(crate) struct ProducerTable {
    /// The producers, and the rare keys with several batches: a log stores a key again if it doesn't know it.
    producers: HashMap<ProducerId, VecDeque<ProducerBatch>>,
    /// The producers, and those keys, by the offset of their newest batch.
    by_age: [BTreeMap<Offset, ProducerId>; 2],
    /// The first batch of each key. It doesn't count if `producers` has the key.
    keys: KeyRing,
    /// The number of different keys in `keys` and `producers`.
    n_keys: usize,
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
            keys: KeyRing::default(),
            n_keys: 0,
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
        self.producers.is_empty() && self.n_keys == 0
    }

    /// The memory that the table takes, about.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.producers.len() as u64 * PRODUCER_BYTES + self.keys.memory_bytes()
    }

    /// All batches, in any order.
    pub(super) fn batches(&self) -> Vec<ProducerBatch> {
        let n_of_producers: usize = self.producers.values().map(VecDeque::len).sum();
        let mut batches = Vec::with_capacity(self.n_keys + n_of_producers);
        batches.extend(self.keys.batches().filter(|batch| !self.is_repeated(&batch.stamp.id)));
        batches.extend(self.producers.values().flatten());
        batches
    }

    /// Whether a key of the ring has several batches.
    fn is_repeated(&self, id: &ProducerId) -> bool {
        !self.by_age[KEYS].is_empty() && self.producers.contains_key(id)
    }

    /// The newest batch of a stamp's producer, and the oldest one with that very stamp.
    fn find(&self, stamp: &ProducerStamp) -> Option<(ProducerBatch, Option<ProducerBatch>)> {
        let has_stamp = |batch: &ProducerBatch| batch.stamp == *stamp;
        match self.producers.get(&stamp.id) {
            Some(batches) => Some((*batches.back()?, batches.iter().copied().find(has_stamp))),
            None => self.keys.get(&stamp.id).map(|only| (only, Some(only).filter(has_stamp))),
        }
    }

    fn needs_rebuild(&self, claim: &Claim, next: Offset) -> bool {
        // An offset beyond the end is from before a power cut or a restore, and proves nothing.
        let is_recent = claim.not_before.is_some_and(|at| (self.horizon()..=next).contains(&at));
        let found = self.find(&claim.stamp);
        let is_next = found.is_some_and(|(newest, _)| newest.is_followed_by(&claim.stamp));
        !is_recent && !is_next
    }

    /// Decides a batch for a log whose next offset is `next`. `None` if the table has to be rebuilt first.
    pub(crate) fn decide(
        &self,
        claim: &Claim,
        content: BatchContent,
        next: Offset,
    ) -> Result<Option<Decision>, ProducerError> {
        let can_decide = self.is_complete() || !self.needs_rebuild(claim, next);
        can_decide.then(|| self.apply_rules(claim, content, next)).transpose()
    }

    fn apply_rules(
        &self,
        claim: &Claim,
        content: BatchContent,
        next: Offset,
    ) -> Result<Decision, ProducerError> {
        let stamp = &claim.stamp;
        let Some((newest, stored)) = self.find(stamp) else {
            let may_be_forgotten = claim.not_before.is_some_and(|at| at < self.horizon());
            let has_lost_batches = stamp.sequence > 0 && self.horizon() == Offset(0);
            if may_be_forgotten || has_lost_batches && !claim.may_start_anywhere {
                return Err(ProducerError::Unknown { next });
            }
            return Ok(Decision::Append);
        };

        match stored {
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
    pub(crate) fn note(
        &mut self,
        stamp: ProducerStamp,
        content: BatchContent,
        first_offset: Offset,
    ) {
        let batch = ProducerBatch { stamp, content, first_offset };
        let forgotten = if stamp.epoch == KEY_EPOCH {
            self.note_key(batch)
        } else {
            self.push(PRODUCERS, batch);
            let is_over = self.by_age[PRODUCERS].len() > self.capacities[PRODUCERS];
            if is_over { self.forget_oldest(PRODUCERS) } else { None }
        };
        if let Some(offset) = forgotten {
            self.forgotten_before = self.forgotten_before.max(offset.next());
        }
    }

    /// Returns the offset of the newest batch of the key that had to make room, if one had to.
    fn note_key(&mut self, batch: ProducerBatch) -> Option<Offset> {
        let id = batch.stamp.id;
        if self.is_repeated(&id) {
            self.push(KEYS, batch);
            return None;
        }
        if let Some(first) = self.keys.get(&id) {
            self.push(KEYS, first);
            self.push(KEYS, batch);
            return None;
        }

        // The oldest key leaves first, so that a full ring doesn't grow.
        let is_full = self.n_keys == self.capacities[KEYS];
        let forgotten = if is_full { self.forget_oldest_key() } else { None };
        self.n_keys += usize::from(!is_full);
        self.keys.push(id, batch.content, batch.first_offset);
        forgotten
    }

    /// Adds a batch to `producers`.
    fn push(&mut self, kind: usize, batch: ProducerBatch) {
        let id = batch.stamp.id;
        let batches = self.producers.entry(id).or_insert_with(|| VecDeque::with_capacity(1));
        if let Some(newest) = batches.back() {
            self.by_age[kind].remove(&newest.first_offset);
            if newest.stamp.epoch != batch.stamp.epoch {
                batches.clear();
            }
        }
        if batches.len() == BATCHES_PER_PRODUCER {
            batches.pop_front();
        }
        batches.push_back(batch);
        self.by_age[kind].insert(batch.first_offset, id);
    }

    /// Removes the oldest of a kind from `producers`, and returns the offset of its newest batch.
    fn forget_oldest(&mut self, kind: usize) -> Option<Offset> {
        let (offset, id) = self.by_age[kind].pop_first()?;
        self.producers.remove(&id);
        Some(offset)
    }

    /// Removes the key whose newest batch is the oldest, and returns the offset of that batch.
    fn forget_oldest_key(&mut self) -> Option<Offset> {
        let oldest_repeated = self.by_age[KEYS].keys().next().copied().unwrap_or(Offset(u64::MAX));
        while let Some(oldest) = self.keys.pop_before(oldest_repeated) {
            if !self.is_repeated(&oldest.stamp.id) {
                return Some(oldest.first_offset);
            }
        }
        self.forget_oldest(KEYS)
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

// The idempotency keys of a producer table, in 40 bytes each: a ring buffer with a chained hash index.
//
// Keys leave in the order in which they came, and each chain leads from newer keys to older ones. So removing a key
// changes no link: a chain ends where it leaves the ring. A lookup compares whole ids, so a stale link can't make it
// take one key for another.

/// The batches of keys, from the oldest to the newest.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyRing {
    entries: VecDeque<KeyRingEntry>,
    /// The number of the oldest entry. The others count on from it, and wrap around.
    first_number: u32,
    /// The number of the newest entry of each chain. The length is a power of two, unless it is 0.
    chains: Vec<u32>,
    /// The ids are hashes already, but a client could search for keys that share a chain.
    hasher: RandomState,
}

/// The batch of a key. Its epoch and its sequence are the same for all keys.
#[derive(Clone, Copy, Debug)]
struct KeyRingEntry {
    id: ProducerId,
    /// Little-endian. A `u64` would add four bytes of padding.
    first_offset: [u8; 8],
    content: BatchContent,
    /// How far back the next entry of the chain is; 0 if there is none.
    distance: u32,
}

impl KeyRingEntry {
    const fn to_batch(self) -> ProducerBatch {
        ProducerBatch {
            stamp: ProducerStamp { id: self.id, epoch: KEY_EPOCH, sequence: 0 },
            content: self.content,
            first_offset: Offset(u64::from_le_bytes(self.first_offset)),
        }
    }
}

impl KeyRing {
    pub(super) fn memory_bytes(&self) -> u64 {
        (self.entries.capacity() * size_of::<KeyRingEntry>() + size_of_val(&self.chains[..])) as u64
    }

    pub(super) fn batches(&self) -> impl Iterator<Item = ProducerBatch> {
        self.entries.iter().map(|entry| entry.to_batch())
    }

    pub(super) fn get(&self, id: &ProducerId) -> Option<ProducerBatch> {
        if self.entries.is_empty() {
            return None;
        }
        let mut position = self.position_of(self.chains[self.chain_of(id)]);
        loop {
            let entry = self.entries.get(position)?;
            if entry.id == *id {
                return Some(entry.to_batch());
            }
            if entry.distance == 0 {
                return None;
            }
            position = position.checked_sub(entry.distance as usize)?;
        }
    }

    /// Adds a key that the ring doesn't have.
    pub(super) fn push(&mut self, id: ProducerId, content: BatchContent, first_offset: Offset) {
        if self.entries.len() == self.chains.len() {
            self.grow();
        }
        // A clone has no spare capacity, and doubling that could take twice the memory of a full ring.
        self.entries.reserve_exact(self.chains.len() - self.entries.len());
        let first_offset = first_offset.0.to_le_bytes();
        self.entries.push_back(KeyRingEntry { id, first_offset, content, distance: 0 });
        self.link(self.entries.len() - 1);
    }

    /// Removes the oldest key, if its batch begins before `end`.
    fn pop_before(&mut self, end: Offset) -> Option<ProducerBatch> {
        let oldest = self.entries.pop_front_if(|entry| entry.to_batch().first_offset < end)?;
        self.first_number = self.first_number.wrapping_add(1);
        Some(oldest.to_batch())
    }

    fn grow(&mut self) {
        let outside = self.first_number.wrapping_sub(1);
        self.chains = vec![outside; (self.chains.len() * 2).max(1)];
        (0..self.entries.len()).for_each(|position| self.link(position));
    }

    /// Makes an entry the newest of its chain.
    fn link(&mut self, position: usize) {
        let chain = self.chain_of(&self.entries[position].id);
        let older = self.position_of(self.chains[chain]);
        self.entries[position].distance = position.saturating_sub(older) as u32;
        self.chains[chain] = self.first_number.wrapping_add(position as u32);
    }

    fn chain_of(&self, id: &ProducerId) -> usize {
        self.hasher.hash_one(u128::from_le_bytes(*id)) as usize & (self.chains.len() - 1)
    }

    /// The position is beyond the end if the entry was removed.
    const fn position_of(&self, number: u32) -> usize {
        number.wrapping_sub(self.first_number) as usize
    }
}

#[cfg(test)]
mod tests;
