//! Keeps the decompressed frames of stored batches and of large blocks, for the whole process. Each page and each single
//! read starts anew, and would otherwise decompress the same megabyte again.
//!
//! A reader of many partitions takes turns between more batches than fit into memory. If the least recently used batch
//! were dropped, each would be gone just before its turn. So the cache keeps a part of every batch: the slices that are
//! nearest to its reader. If the batches take N times the cache, each is decompressed about N times.
//!
//! Invariant: a reader has read and verified the compressed bytes before it asks the cache, and their checksum is part
//! of the key. So nothing is ever invalidated, and the cache never hides damage. Logs share no entries, since a
//! producer could forge the checksum of a batch in another log. Within a log, the checksum is trusted to tell apart two
//! batches with the same offsets and length, as it is trusted to find damage.

mod table;

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use self::table::Table;
use super::slice::Slice;
use crate::log::system::dir::LogDir;
use crate::log::types::{CorruptReason, Offset};

pub(in crate::log) use self::table::ExpansionKey;

const MAX_BYTES: usize = 64 << 20;

/// What one reader has of the frames of one batch or block.
#[derive(Debug, Default)]
pub(in crate::log) struct Slices(Vec<Arc<Slice>>);

impl Slices {
    /// Returns the slice with `offset`, which lies in `key.offsets`. Calls `decompress` unless this reader or the cache
    /// has that slice. Without a `log`, the cache isn't used.
    pub(in crate::log) fn holding(
        &mut self,
        offset: Offset,
        log: Option<&LogDir>,
        key: &ExpansionKey,
        decompress: impl FnOnce() -> Result<Vec<u8>, CorruptReason>,
    ) -> Result<Arc<Slice>, CorruptReason> {
        if !self.offsets().contains(&offset) {
            let whole = || Ok(Slice::whole(key.offsets.clone(), decompress()?));
            self.0 = match log {
                Some(log) => through_cache(offset, log, key, whole)?,
                None => vec![Arc::new(whole()?)],
            };
        }
        Ok(Arc::clone(&self.0[self.0.partition_point(|slice| slice.offsets.end <= offset)]))
    }

    fn offsets(&self) -> Range<Offset> {
        let ends = self.0.first().zip(self.0.last());
        ends.map(|(first, last)| first.offsets.start..last.offsets.end).unwrap_or_default()
    }
}

/// Returns consecutive slices, of which one has `offset`.
fn through_cache(
    offset: Offset,
    log: &LogDir,
    key: &ExpansionKey,
    decompress: impl FnOnce() -> Result<Slice, CorruptReason>,
) -> Result<Vec<Arc<Slice>>, CorruptReason> {
    let log = log.path.as_os_str();
    let now = Instant::now();
    if let Some(slices) = with_table(|table| table.get(log, key, offset, now)) {
        return Ok(slices);
    }
    let slices = decompress()?.split();
    with_table(|table| table.insert(log, key, offset, &slices, now));
    Ok(slices)
}

#[cfg(not(test))]
fn with_table<T>(work: impl FnOnce(&mut Table) -> T) -> T {
    use crate::locks::Mutex;

    static TABLE: Mutex<Table> = Mutex::new(Table::new(MAX_BYTES));
    work(&mut TABLE.lock())
}

/// In unit tests, each thread has its own cache, so that a test can count its misses.
#[cfg(test)]
pub(in crate::log) fn with_table<T>(work: impl FnOnce(&mut Table) -> T) -> T {
    use std::cell::RefCell;

    thread_local!(static TABLE: RefCell<Table> = const { RefCell::new(Table::new(MAX_BYTES)) });
    TABLE.with_borrow_mut(work)
}
