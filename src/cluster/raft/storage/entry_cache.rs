//! Caches the newest entries, so that the applier and the followers which have caught up get them without a disk read
//! or a blocking thread.

use std::collections::VecDeque;
use std::ops::Range;

use openraft::type_config::alias::EntryOf;

use crate::cluster::raft::network::in_flight::n_bytes;
use crate::cluster::raft::types::Types;
use crate::locks::Mutex;

/// The cache's capacity, in bytes of records.
const MAX_BYTES: usize = 16 << 20;

/// Consecutive entries, in the form in which they are replicated. Must be cleared before the log's tail is truncated.
#[derive(Debug, Default)]
pub(crate) struct EntryCache(Mutex<Cached>);

#[derive(Debug, Default)]
struct Cached {
    entries: VecDeque<EntryOf<Types>>,
    n_bytes: usize,
}

impl EntryCache {
    pub(crate) fn clear(&self) {
        *self.0.lock() = Cached::default();
    }

    /// Adds entries that were just written to the log.
    pub(crate) fn add(&self, entries: Vec<EntryOf<Types>>) {
        let mut cache = self.0.lock();
        for entry in entries {
            if cache.entries.back().is_some_and(|last| last.log_id.index + 1 != entry.log_id.index)
            {
                *cache = Cached::default();
            }
            cache.n_bytes += n_bytes(&entry);
            cache.entries.push_back(entry);
        }
        while cache.n_bytes > MAX_BYTES
            && let Some(oldest) = cache.entries.pop_front()
        {
            cache.n_bytes -= n_bytes(&oldest);
        }
    }

    /// The prefix of a range that fits into `max_bytes`, and at least its first entry. `None` if that isn't cached.
    pub(crate) fn get(&self, range: &Range<u64>, max_bytes: usize) -> Option<Vec<EntryOf<Types>>> {
        let cache = self.0.lock();
        let n_older = range.start.checked_sub(cache.entries.front()?.log_id.index)?;
        let first = usize::try_from(n_older).ok().filter(|first| *first < cache.entries.len())?;
        let mut budget = max_bytes;
        let entries = cache.entries.range(first..).enumerate().take_while(|(number, entry)| {
            let fits = budget.checked_sub(n_bytes(entry));
            budget = fits.unwrap_or(0);
            entry.log_id.index < range.end && (fits.is_some() || *number == 0)
        });
        Some(entries.map(|(_, entry)| entry.clone()).collect())
    }
}

#[cfg(test)]
mod tests {
    use openraft::{Entry, EntryPayload};

    use super::*;
    use crate::cluster::raft::types::{Data, log_id};
    use crate::log::node::replica::EntryKind;
    use crate::log::node::wal::EntryId;

    fn entries(indexes: Range<u64>, n_bytes: usize) -> Vec<EntryOf<Types>> {
        let frames = vec![0; n_bytes];
        let entry = |index| Entry {
            log_id: log_id(EntryId { index, term: 1 }),
            payload: EntryPayload::Normal(Data::Entry(EntryKind::Round, frames.clone().into())),
        };
        indexes.map(entry).collect()
    }

    fn found(cache: &EntryCache, range: Range<u64>, max_bytes: usize) -> Option<Vec<u64>> {
        let found = cache.get(&range, max_bytes)?;
        Some(found.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn a_range_is_found_from_its_first_entry_on() {
        let cache = EntryCache::default();
        assert_eq!(found(&cache, 0..9, 100), None);
        cache.add(entries(5..8, 10));
        cache.add(entries(8..9, 10));
        assert_eq!(found(&cache, 4..9, 100), None);
        assert_eq!(found(&cache, 5..20, 100), Some(vec![5, 6, 7, 8]));
        assert_eq!(found(&cache, 6..8, 100), Some(vec![6, 7]));
        assert_eq!(found(&cache, 9..10, 100), None);
        cache.clear();
        assert_eq!(found(&cache, 6..8, 100), None);
    }

    #[test]
    fn a_message_has_at_least_one_entry_and_no_more_than_fit() {
        let cache = EntryCache::default();
        cache.add(entries(0..9, 10));
        assert_eq!(found(&cache, 2..9, 25), Some(vec![2, 3]));
        assert_eq!(found(&cache, 2..9, 5), Some(vec![2]));
    }

    #[test]
    fn old_entries_and_those_before_a_gap_are_forgotten() {
        let cache = EntryCache::default();
        cache.add(entries(0..5, MAX_BYTES / 4));
        assert_eq!(found(&cache, 0..9, usize::MAX), None);
        assert_eq!(found(&cache, 1..9, usize::MAX), Some(vec![1, 2, 3, 4]));
        cache.add(entries(7..8, 1));
        assert_eq!(found(&cache, 4..9, usize::MAX), None);
        assert_eq!(found(&cache, 7..9, usize::MAX), Some(vec![7]));
    }
}
