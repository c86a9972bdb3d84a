//! The idempotency keys of a producer table, in 40 bytes each: a ring buffer with a chained hash index.
//!
//! Keys leave in the order in which they came, and each chain leads from newer keys to older ones. So removing a key
//! changes no link: a chain ends where it leaves the ring. A lookup compares whole ids, so a stale link can't make it
//! take one key for another.

use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};

use super::batch::{Content, KEY_EPOCH, ProducerBatch, ProducerId};
use crate::log::format::producer::ProducerStamp;
use crate::log::types::Offset;

/// The batches of keys, from the oldest to the newest.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyRing {
    entries: VecDeque<Entry>,
    /// The number of the oldest entry. The others count on from it, and wrap around.
    first_number: u32,
    /// The number of the newest entry of each chain. The length is a power of two, unless it is 0.
    chains: Vec<u32>,
    /// The ids are hashes already, but a client could search for keys that share a chain.
    hasher: RandomState,
}

/// The batch of a key. Its epoch and its sequence are the same for all keys.
#[derive(Clone, Copy, Debug)]
struct Entry {
    id: ProducerId,
    /// Little-endian. A `u64` would add four bytes of padding.
    first_offset: [u8; 8],
    content: Content,
    /// How far back the next entry of the chain is; 0 if there is none.
    distance: u32,
}

impl Entry {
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
        (self.entries.capacity() * size_of::<Entry>() + size_of_val(&self.chains[..])) as u64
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
    pub(super) fn push(&mut self, id: ProducerId, content: Content, first_offset: Offset) {
        if self.entries.len() == self.chains.len() {
            self.grow();
        }
        // A clone has no spare capacity, and doubling that could take twice the memory of a full ring.
        self.entries.reserve_exact(self.chains.len() - self.entries.len());
        let first_offset = first_offset.0.to_le_bytes();
        self.entries.push_back(Entry { id, first_offset, content, distance: 0 });
        self.link(self.entries.len() - 1);
    }

    /// Removes the oldest key, if its batch begins before `end`.
    pub(super) fn pop_before(&mut self, end: Offset) -> Option<ProducerBatch> {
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
mod tests {
    use super::*;

    #[test]
    fn the_newest_keys_are_found_while_their_numbers_wrap_around() {
        let id = |number: u64| u128::from(number).to_be_bytes();
        let mut ring = KeyRing { first_number: u32::MAX - 50, ..KeyRing::default() };
        for newest in 0..200_u64 {
            let oldest = newest.saturating_sub(15);
            ring.pop_before(Offset(oldest));
            ring.push(id(newest), Content::default(), Offset(newest));
            for number in 0..200 {
                let expected = (oldest..=newest).contains(&number).then_some(Offset(number));
                assert_eq!(ring.get(&id(number)).map(|batch| batch.first_offset), expected);
            }
        }
    }
}
