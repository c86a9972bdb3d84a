//! What the coordinator remembers of groups and members that have gone, in bounded memory.

use std::hash::{Hash, RandomState};

use lru::LruCache;
use tokio::time::Instant;

use crate::log::{LogId, LogName};

/// Beyond this many groups, or this many members, the oldest entry is forgotten.
const MAX_ENTRIES: usize = 10_000;

#[derive(Debug)]
pub(super) struct History {
    pub(super) groups: LruCache<String, LastUse>,
    /// A hash of each removed member's group and id, because an id may be long.
    pub(super) members: LruCache<u64, ()>,
    pub(super) hasher: RandomState,
}

#[derive(Debug)]
pub(super) struct LastUse {
    pub(super) expires_at: Instant,
    /// A log in which the group had an offset. If that log outlives the group's offsets, the group was deleted through
    /// another interface, which doesn't tell the coordinator.
    pub(super) log: Option<(LogName, LogId)>,
}

/// A cache with a capacity would allocate all of it at once, so [`remember`] keeps the limit instead.
impl Default for History {
    fn default() -> History {
        History {
            groups: LruCache::unbounded(),
            members: LruCache::unbounded(),
            hasher: RandomState::new(),
        }
    }
}

pub(super) fn remember<K: Hash + Eq, V>(cache: &mut LruCache<K, V>, key: K, value: V) {
    cache.put(key, value);
    if cache.len() > MAX_ENTRIES {
        cache.pop_lru();
    }
}
