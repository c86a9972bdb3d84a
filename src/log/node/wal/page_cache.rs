//! Evicts the older part of a WAL from the operating system's page cache.
//!
//! A WAL is written once and hardly ever read. Its pages would push the logs' records out of the cache, and each write
//! would need fresh memory. In a virtual machine, touching that can cost more than all the rest of an append.

use super::MemberLog;
use crate::log::types::Offset;

/// This much of the newest entries stays cached, for followers that lag a little.
const KEPT_BYTES: u64 = 16 << 20;

/// Evicted ranges end at a multiple of this size. So calls are rare, and split none of the kernel's large pages.
const STEP_BYTES: u64 = 4 << 20;

/// The end of what was evicted: a segment's base offset, and a position in its store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Evicted(Offset, u64);

impl MemberLog {
    /// Evicts what has become old since the last call, and advances `evicted`. Call it after a sync, since only clean
    /// pages can be evicted. It changes no content, so errors are ignored.
    pub(crate) fn evict_old_pages(&self, evicted: &mut Evicted) {
        let segments = self.log.view().segments();
        let Evicted(base, position) = *evicted;
        let rest = || segments.iter().filter(move |segment| segment.base >= base);
        let mut n_bytes_left: u64 = rest().map(|segment| segment.extent().end).sum();
        for segment in rest() {
            let length = segment.extent().end;
            let start = if segment.base == base { position } else { 0 };
            let end = n_bytes_left.saturating_sub(KEPT_BYTES);
            let end = if end >= length { length } else { end - end % STEP_BYTES };
            if start < end {
                let _ = segment.files().map(|files| files.store.evict(start..end));
                *evicted = Evicted(segment.base, end);
            }
            n_bytes_left = n_bytes_left.saturating_sub(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::node::wal::{Boundary, Entry, EntryId, Payload};
    use crate::log::{LogConfig, NewRecord};

    #[test]
    fn eviction_follows_the_end_through_all_segments() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = LogConfig { segment_bytes: 10 << 20, ..LogConfig::default() };
        let wal = MemberLog::create(&dir.path().join("log"), config, (7, 70), &Boundary::default());
        let wal = wal.expect("a new WAL");
        let value = vec![7; 1_000_000];
        let records = &[NewRecord::new(&value)];
        let mut evicted = Evicted::default();
        let mut ends = Vec::from_iter((0..32).map(|index| {
            let payload = Payload::Batch { records, expected_offset: None };
            wal.append(&[Entry { id: EntryId { index, term: 1 }, payload }]).expect("an entry");
            wal.evict_old_pages(&mut evicted);
            (evicted.0.0, evicted.1 / 1_000_000)
        }));
        ends.dedup();
        assert_eq!(ends, [(0, 0), (0, 4), (0, 8), (0, 10), (10, 4)]);
    }
}
