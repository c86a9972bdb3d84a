//! The index file mapped into memory, for the process that holds the log's lock.
//!
//! A reader in another process counts entries up to the first unused one. So the writer completes the first entry of a
//! batch last, and the whole batch appears at once. In a new segment it holds back the second entry instead, because
//! entry 0 is all zeros, like unused space.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, OnceLock};

use super::entry::{ENTRY_BYTES, EntryBytes, IndexEntry, RELATIVE_BYTES, read_entry};
use crate::log::system::fs::{self, Access, StorageFile};
use crate::log::system::mmap::Mapping;
use crate::log::system::quota::{Quota, Share};
use crate::log::system::threading::Mutex;
use crate::log::types::{Position, RelativeOffset};

const WORDS_PER_ENTRY: usize = 3;

/// Entries in one mapping. They take 3 MiB, a multiple of both the page size and the entry size.
const CHUNK_ENTRIES: u64 = 256 << 10;
const CHUNK_BYTES: u64 = CHUNK_ENTRIES * ENTRY_BYTES;

/// The chunks that are mapped in the whole process. By default Linux allows it 65,530 mappings, which its threads and its
/// allocator need, too. Thousands of open logs could take them all, so further chunks are read and written with system
/// calls.
static MAPPINGS: Quota = Quota::new(32 << 10);

/// An index doubles, beginning with one page, but one call reserves at most this much for further entries.
const MAX_RESERVE_STEP_BYTES: u64 = 4 << 20;

const PAGE_BYTES: u64 = 4096;

/// Whether the length of an index that wasn't closed shows that each of its records was durable before its entry was
/// written. The length is then one byte more than a multiple of the page size; see [`MappedIndex::reserve`].
pub(in crate::log) fn says_synced(index_len: u64) -> bool {
    index_len % PAGE_BYTES == 1
}

/// From this number on entries are written with `pwrite`, which then takes less time than touching the pages of the
/// mapping.
const MIN_WRITTEN_ENTRIES: usize = 256;

/// An index file, mapped in chunks. Each chunk is mapped when it is first used.
#[derive(Debug)]
pub(in crate::log) struct MappedIndex {
    file: Arc<dyn StorageFile>,
    /// How the file is mapped. `ReadWrite` only on file systems that overwrite blocks in place. Elsewhere a store into
    /// the mapping may need a new block, and SIGBUS ends the process if the disk is full. There entries are written
    /// with `pwrite`, which returns an error instead.
    access: Access,
    chunks: Box<[OnceLock<Mapping>]>,
    /// The number of chunks that are mapped.
    mappings: Share,
    /// Entries that aren't written yet; see [`MappedIndex::hold`].
    held: Mutex<HeldEntries>,
}

/// The newest entries of an index, while their records aren't durable.
#[derive(Debug, Default)]
struct HeldEntries {
    /// Number of the first one.
    first: u64,
    entries: VecDeque<EntryBytes>,
}

impl MappedIndex {
    /// An index of up to `capacity` entries in `file`.
    pub(in crate::log) fn new(file: Arc<dyn StorageFile>, access: Access, capacity: u64) -> Self {
        let n_chunks = capacity.div_ceil(CHUNK_ENTRIES) as usize;
        let chunks = (0..n_chunks).map(|_| OnceLock::new()).collect();
        let is_stored = access != Access::Read && file.is_overwritten_in_place();
        let access = if is_stored { Access::ReadWrite } else { Access::Read };
        MappedIndex { file, access, chunks, mappings: MAPPINGS.share(), held: Mutex::default() }
    }

    /// The number of entries that the chunks can hold.
    pub(in crate::log) fn capacity(&self) -> u64 {
        self.chunks.len() as u64 * CHUNK_ENTRIES
    }

    pub(in crate::log) fn file(&self) -> &Arc<dyn StorageFile> {
        &self.file
    }

    /// Loads entry `relative`, which has to lie inside the file.
    #[inline]
    pub(super) fn load(&self, relative: u64) -> Option<IndexEntry> {
        let Some(mapping) = self.chunk(relative).ok()? else {
            return read_entry(&*self.file, relative).ok()?;
        };
        let word = word_of(relative);
        let high = u64::from(mapping.load(word + 1));
        let low = u64::from(mapping.load(word + 2));
        Some(IndexEntry {
            relative: RelativeOffset(mapping.load(word)),
            position: Position(high << 32 | low),
        })
    }

    /// Extends the file from `reserved` bytes so that `n_entries` fit, and returns the new length.
    ///
    /// The length is never a multiple of the entry size, since that means "closed cleanly". If `synced`, it is one byte
    /// more than a multiple of the page size, which means that each record is durable before its entry is written.
    pub(in crate::log) fn reserve(
        &self,
        reserved: u64,
        n_entries: u64,
        synced: bool,
    ) -> io::Result<u64> {
        let needed = n_entries * ENTRY_BYTES;
        if reserved >= needed && !reserved.is_multiple_of(ENTRY_BYTES) {
            return Ok(reserved);
        }
        let step = needed.min(MAX_RESERVE_STEP_BYTES);
        // Reserving never shortens a file, so a lower target would leave the length that says "closed".
        let mut target = (needed + step).max(reserved).next_multiple_of(PAGE_BYTES);
        if target.is_multiple_of(ENTRY_BYTES) {
            target += PAGE_BYTES;
        }
        target += u64::from(synced);
        if self.file.keeps_unused_blocks() {
            // The file gets a hole instead. Such a file system copies on write, so entries are written with `pwrite`.
            return self.file.set_len(target.max(self.file.len()?)).map(|()| target);
        }
        if let Err(error) = fs::reserve(&*self.file, reserved, target) {
            // On a full disk the file may have grown by a part, to a length that says "closed".
            let _ = self.file.set_len(reserved);
            return Err(error);
        }
        Ok(target)
    }

    /// Keeps entries in memory until [`MappedIndex::write_held`]. This process finds their records
    /// already.
    pub(in crate::log) fn hold(&self, first: u64, entries: &[EntryBytes]) {
        let mut held = self.held.lock();
        if held.entries.is_empty() {
            held.first = first;
        }
        held.entries.extend(entries);
    }

    /// Entry `relative`, if it is held.
    pub(super) fn held_entry(&self, relative: u64) -> Option<IndexEntry> {
        let held = self.held.lock();
        let number = usize::try_from(relative.checked_sub(held.first)?).ok()?;
        held.entries.get(number).copied().map(IndexEntry::from_bytes)
    }

    /// Writes the held entries below number `end`.
    pub(in crate::log) fn write_held(&self, end: u64) -> io::Result<()> {
        let mut held = self.held.lock();
        let n_written = end.saturating_sub(held.first).min(held.entries.len() as u64) as usize;
        if n_written == 0 {
            return Ok(());
        }
        let entries: Vec<EntryBytes> = held.entries.range(..n_written).copied().collect();
        self.store(held.first, &entries)?;
        // Only now, so that a reader usually finds each entry in one place or the other. One that has
        // looked into the file before this, and looks here afterwards, searches the store.
        held.entries.drain(..n_written);
        held.first += n_written as u64;
        Ok(())
    }

    /// Forgets the held entries from number `from` on, whose records were truncated.
    pub(in crate::log) fn forget_held(&self, from: u64) {
        let mut held = self.held.lock();
        let n_kept = from.saturating_sub(held.first);
        held.entries.truncate(usize::try_from(n_kept).unwrap_or(usize::MAX));
    }

    /// Writes the entries of one group of batches, of which the first is entry `first`.
    pub(in crate::log) fn store(&self, first: u64, entries: &[EntryBytes]) -> io::Result<()> {
        let prefers_mapping = self.access != Access::Read && entries.len() < MIN_WRITTEN_ENTRIES;
        let is_stored = prefers_mapping && self.store_each(first, entries)?;
        if !is_stored {
            self.write(first, entries)?;
        }
        self.release_full_chunks(first, entries.len() as u64);
        Ok(())
    }

    /// Writes entries through the mapping, from the last one to the first. Returns `false` if it has stopped at a chunk
    /// that isn't mapped.
    fn store_each(&self, first: u64, mut entries: &[EntryBytes]) -> io::Result<bool> {
        while !entries.is_empty() {
            // These are the entries in the last chunk.
            let last = first + entries.len() as u64 - 1;
            let start = first.max(last - last % CHUNK_ENTRIES);
            let (earlier, of_chunk) = entries.split_at((start - first) as usize);
            let Some(mapping) = self.chunk(start)? else { return Ok(false) };
            mapping.store_backwards(word_of(start), of_chunk.as_flattened().as_chunks().0);
            entries = earlier;
        }
        Ok(true)
    }

    /// Writes entries with `pwrite`.
    fn write(&self, first: u64, entries: &[EntryBytes]) -> io::Result<()> {
        // Readers count entries by their relative offsets, from the start of the file. So the
        // relative offset of the first entry is written last, and the rest may appear in any order
        // before it. In a new segment it is that of the second entry: entry 0 is all zeros, so it
        // is there already.
        let n_skipped = u64::from(first == 0);
        let at = (first + n_skipped) * ENTRY_BYTES;
        let bytes = entries[n_skipped as usize..].as_flattened();
        if bytes.is_empty() {
            return Ok(());
        }
        let (relative, others) = bytes.split_at(RELATIVE_BYTES);
        fs::write_full(&*self.file, others, at + RELATIVE_BYTES as u64)?;
        fs::write_full(&*self.file, relative, at)
    }

    /// Overwrites the entries `from..to` with zeros, in order: once the first one is gone, readers
    /// count none of the others.
    pub(in crate::log) fn clear(&self, from: u64, to: u64) -> io::Result<()> {
        fs::write_zeros(&*self.file, from * ENTRY_BYTES, to * ENTRY_BYTES)
    }

    /// Releases the memory of chunks that have just been filled. So the memory of a process that
    /// appends without end stays constant.
    fn release_full_chunks(&self, first: u64, n_entries: u64) {
        let from = first / CHUNK_ENTRIES;
        let to = (first + n_entries) / CHUNK_ENTRIES;
        for chunk in from..to {
            if let Some(mapping) = self.chunks.get(chunk as usize).and_then(OnceLock::get) {
                mapping.release(CHUNK_BYTES as usize / 4);
            }
        }
    }

    /// The mapping that holds entry `relative`; `None` if the process has too many mappings to add it.
    #[inline]
    fn chunk(&self, relative: u64) -> io::Result<Option<&Mapping>> {
        let number = relative / CHUNK_ENTRIES;
        let chunk = self.chunks.get(number as usize).ok_or(io::ErrorKind::InvalidInput)?;
        if let Some(mapping) = chunk.get() {
            return Ok(Some(mapping));
        }
        if self.mappings.available() == 0 {
            return Ok(None);
        }
        let mapping = self.file.map(number * CHUNK_BYTES, CHUNK_BYTES as usize, self.access)?;
        // If another thread has mapped the chunk meanwhile, its mapping is used and this one
        // dropped.
        Ok(Some(chunk.get_or_init(|| {
            self.mappings.add(1);
            mapping
        })))
    }
}

/// The number of an entry's first word in its chunk.
fn word_of(relative: u64) -> usize {
    (relative % CHUNK_ENTRIES) as usize * WORDS_PER_ENTRY
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_stored_across_two_mappings() {
        let index =
            MappedIndex::new(fs::testing::file_of(&[]), Access::ReadWrite, 2 * CHUNK_ENTRIES);
        let numbers = CHUNK_ENTRIES - 2..CHUNK_ENTRIES + 3;
        let entry = |number: u64| IndexEntry {
            relative: RelativeOffset(number as u32),
            position: Position(number << 20),
        };
        let entries = Vec::from_iter(numbers.clone().map(|number| entry(number).to_bytes()));
        index.reserve(0, numbers.end, false).expect("room");

        index.store(numbers.start, &entries).expect("stored");

        let loaded = numbers.filter_map(|number| index.load(number)).map(IndexEntry::to_bytes);
        assert_eq!(Vec::from_iter(loaded), entries);
    }

    #[test]
    fn entries_beyond_the_quota_of_mappings_are_stored_and_loaded_all_the_same() {
        static ONE_MAPPING: Quota = Quota::new(1);
        let index =
            MappedIndex::new(fs::testing::file_of(&[]), Access::ReadWrite, 2 * CHUNK_ENTRIES);
        let index = MappedIndex { mappings: ONE_MAPPING.share(), ..index };
        let numbers = CHUNK_ENTRIES - 2..CHUNK_ENTRIES + 2;
        let entries = Vec::from_iter(numbers.clone().map(|number| {
            IndexEntry { relative: RelativeOffset(number as u32), position: Position(number * 30) }
                .to_bytes()
        }));
        index.reserve(0, numbers.end, false).expect("room");

        // The second chunk gets the mapping, since entries are stored from the last to the first.
        index.store(numbers.start, &entries).expect("stored");

        let loaded = numbers.filter_map(|number| index.load(number)).map(IndexEntry::to_bytes);
        assert_eq!(Vec::from_iter(loaded), entries);
        assert_eq!(index.chunks.iter().filter_map(OnceLock::get).count(), 1);
        drop(index);
        assert_eq!(ONE_MAPPING.share().available(), 1);
    }
}
