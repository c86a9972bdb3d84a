//! Keeps the process's last expansions of stored batches. Each page and each single read starts anew, and would
//! otherwise decompress the same batch again.
//!
//! The key is the whole frame, which the reader has just read and verified. So nothing is ever invalidated, and the
//! cache never hides damage.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::locks::Mutex;
use crate::log::format::stored_batch::{Expansion, StoredFrame};
use crate::log::types::CorruptReason;

const MAX_BYTES: usize = 32 << 20;

/// A lookup compares the checksum of each entry.
const MAX_ENTRIES: usize = 256;

static CACHE: Mutex<Cache> = Mutex::new(Cache::new());

/// The entries, the oldest first.
struct Cache {
    entries: VecDeque<Entry>,
    n_bytes: usize,
}

struct Entry {
    checksum: u32,
    frame: Box<[u8]>,
    expansion: Arc<Expansion>,
}

/// Expands a batch, unless the cache has its expansion.
pub(in crate::log) fn expand(stored: &StoredFrame<'_>) -> Result<Arc<Expansion>, CorruptReason> {
    if let Some(expansion) = CACHE.lock().get(stored) {
        return Ok(expansion);
    }
    let expansion = Arc::new(stored.expand()?);
    let entry = Entry::new(stored, Arc::clone(&expansion));
    CACHE.lock().insert(entry);
    Ok(expansion)
}

impl Entry {
    fn new(stored: &StoredFrame<'_>, expansion: Arc<Expansion>) -> Entry {
        Entry { checksum: stored.checksum(), frame: stored.bytes.into(), expansion }
    }

    fn memory_bytes(&self) -> usize {
        self.frame.len() + self.expansion.memory_bytes()
    }
}

impl Cache {
    const fn new() -> Cache {
        Cache { entries: VecDeque::new(), n_bytes: 0 }
    }

    fn get(&self, stored: &StoredFrame<'_>) -> Option<Arc<Expansion>> {
        let checksum = stored.checksum();
        let is_same = |entry: &&Entry| entry.checksum == checksum && *entry.frame == *stored.bytes;
        self.entries.iter().rfind(is_same).map(|entry| Arc::clone(&entry.expansion))
    }

    fn insert(&mut self, entry: Entry) {
        self.n_bytes += entry.memory_bytes();
        self.entries.push_back(entry);
        while (self.n_bytes > MAX_BYTES || self.entries.len() > MAX_ENTRIES)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.n_bytes -= oldest.memory_bytes();
        }
    }
}
