//! The map of step 2 of a pass: the newest offset of each key, in a bounded amount of memory.
//!
//! The map stores a 128-bit hash instead of each key. Two keys with the same hash would be taken for one, and a record
//! would be lost. So each map seeds its hash functions at random, and a producer can't choose keys that collide.

use std::hash::{BuildHasher, RandomState};

use crate::log::types::Offset;

/// The two halves of a key's hash, and the key's newest offset plus 1. A free slot is all zeros, so the operating
/// system needn't provide memory for pages that have only free slots.
type Slot = [u64; 3];

/// An open-addressing hash table with linear probing.
pub(super) struct KeyMap {
    hashers: [RandomState; 2],
    slots: Vec<Slot>,
    n_free: usize,
}

impl KeyMap {
    /// Creates a map for `n_keys` keys, or for as many as fit into `memory_bytes`, but for at least one. A sixth of the
    /// slots always stays free, which keeps the probing short.
    pub(super) fn new(n_keys: u64, memory_bytes: u64) -> KeyMap {
        let n_fitting = memory_bytes / size_of::<Slot>() as u64 / 6 * 5;
        let capacity = n_keys.min(n_fitting).max(1) as usize;
        let slots = vec![Slot::default(); capacity + capacity.div_ceil(5)];
        KeyMap { hashers: Default::default(), slots, n_free: capacity }
    }

    /// Notes a key's newest record. Returns `false` if the key is new and the map is full.
    pub(super) fn insert(&mut self, key: &[u8], offset: Offset) -> bool {
        let (at, [high, low]) = self.find(key);
        if self.slots[at][2] == 0 {
            let Some(n_free) = self.n_free.checked_sub(1) else { return false };
            self.n_free = n_free;
        }
        self.slots[at] = [high, low, offset.next().0];
        true
    }

    /// Whether the map has a newer record with this key than the one at `offset`.
    pub(super) fn is_superseded(&self, key: &[u8], offset: Offset) -> bool {
        self.slots[self.find(key).0][2] > offset.next().0
    }

    /// Returns the number of the key's slot, or of the free slot that the key would get, and the key's hash.
    fn find(&self, key: &[u8]) -> (usize, [u64; 2]) {
        let hash = self.hashers.each_ref().map(|hasher| hasher.hash_one(key));
        let mut at = (hash[0] % self.slots.len() as u64) as usize;
        while self.slots[at][2] != 0 && self.slots[at][..2] != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, hash)
    }
}
