//! The index of a segment: where in the store each record starts.
//!
//! The file holds entries of fixed width in offset order, without a header. See `docs/internals/format-segments.md`,
//! "Index".
//!
//! Invariants
//! - Entry `n` belongs to record `base_offset + n`.
//! - An entry is a hint: the frame that it leads to is checked, so a damaged index can cost time
//!   but never a record.
//! - Of the entries that are written together, the first one gets its relative offset last of all.
//!   (In a new segment the second one does, since entry 0 is all zeros, like unused space.) So a
//!   reader that counts entries from the start sees all of a batch or none of it.

mod entry;
mod mapped;
mod sparse;
mod stream;

use std::sync::Arc;

use crate::log::base::format::frame::MIN_FRAME_BYTES;
use crate::log::base::system::fs::{ReadMode, StorageFile};
use crate::log::base::types::Position;

pub(crate) use entry::ENTRY_BYTES;
pub(in crate::log) use entry::{Entry, EntryBytes, count_entries, read_entry};
pub(in crate::log) use mapped::{MappedIndex, says_synced};
pub(in crate::log) use sparse::SparseIndex;
pub(in crate::log) use stream::{EntryReader, EntryWriter};

/// The index of a segment whose files are open.
#[derive(Debug)]
pub(in crate::log) enum Index {
    /// The file, mapped into memory. Only for the process that holds the log's lock.
    Mapped(MappedIndex),
    /// The file, read with `pread`. For readers in other processes: the writer may truncate the file at any time, and a
    /// mapping past its end can't be read.
    Read(Arc<dyn StorageFile>),
    /// The segment has no index file.
    Absent,
}

impl Index {
    /// An index that is read with `pread`, or `Absent` without a file.
    pub(in crate::log) fn read(file: Option<&Arc<dyn StorageFile>>) -> Index {
        file.map_or(Index::Absent, |file| Index::Read(Arc::clone(file)))
    }

    /// Where record `relative` starts, if the index has an entry for it.
    pub(in crate::log) fn exact(&self, relative: u64) -> Option<Position> {
        let entry = match self {
            Index::Mapped(index) => index.load(relative)?,
            Index::Read(file) => read_entry(&**file, relative).ok().flatten()?,
            Index::Absent => return None,
        };
        self.checked(relative, entry)
    }

    /// The position in an entry, if the entry belongs to record `relative`.
    #[inline(always)]
    fn checked(&self, relative: u64, entry: Entry) -> Option<Position> {
        if u64::from(entry.relative.0) == relative {
            Some(entry.position)
        } else {
            self.held(relative)
        }
    }

    /// The position in an entry that isn't in the file yet, but still held in memory.
    #[cold]
    fn held(&self, relative: u64) -> Option<Position> {
        let Index::Mapped(index) = self else { return None };
        index.held_entry(relative).map(|entry| entry.position)
    }

    /// Like [`Index::exact`], but reads the file even if it is mapped. For a scan, which may outlive the lock, and for
    /// entries that may have been truncated.
    pub(in crate::log) fn exact_by_reading(&self, relative: u64) -> Option<Position> {
        let entry = read_entry(self.file()?, relative).ok().flatten()?;
        self.checked(relative, entry)
    }

    /// Like [`Index::exact_by_reading`] for an index of `n_entries`, but doesn't wait for the entries that are only in
    /// memory, because their lock is held while the index is written.
    pub(in crate::log) fn exact_without_waiting(
        &self,
        relative: u64,
        n_entries: u64,
        mode: ReadMode,
    ) -> Option<Position> {
        if let Index::Mapped(index) = self
            && let Some(entry) = index.try_held_entry(relative)
        {
            return Some(entry.position);
        }
        let mut bytes = EntryBytes::default();
        mode.read(self.file()?, &mut bytes, relative * ENTRY_BYTES, n_entries * ENTRY_BYTES)
            .ok()?;
        let entry = Entry::from_bytes(bytes);
        (u64::from(entry.relative.0) == relative).then_some(entry.position)
    }

    fn file(&self) -> Option<&dyn StorageFile> {
        match self {
            Index::Mapped(index) => Some(&**index.file()),
            Index::Read(file) => Some(&**file),
            Index::Absent => None,
        }
    }
}

/// The most records that can fit into a store of `store_bytes`, each of which needs an entry.
pub(in crate::log) fn max_entries(store_bytes: u64) -> u64 {
    (store_bytes / MIN_FRAME_BYTES + 1).min(1 << 32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::base::system::fs::{Access, FileSystem, OsFileSystem};
    use crate::log::base::types::RelativeOffset;

    fn new_file() -> (tempfile::TempDir, Arc<dyn StorageFile>) {
        let dir = tempfile::tempdir().expect("a directory");
        let file = OsFileSystem.open(&dir.path().join("0.index"), Access::CreateNew);
        (dir, file.expect("a file"))
    }

    /// The first entries of a segment whose frames have 30 bytes each.
    fn entries(n_entries: u32) -> Vec<EntryBytes> {
        let entry =
            |n| Entry { relative: RelativeOffset(n), position: Position(u64::from(n) * 30) };
        (0..n_entries).map(|n| entry(n).to_bytes()).collect()
    }

    #[test]
    fn a_reserved_length_never_says_closed_cleanly() {
        let (_dir, file) = new_file();
        let index = MappedIndex::new(file, Access::ReadWrite, 1 << 20);
        for synced in [false, true] {
            let mut reserved = 0;
            for n_entries in (1..1 << 20).step_by(50_021) {
                reserved = index.reserve(reserved, n_entries, synced).expect("room");
                assert!(reserved >= n_entries * ENTRY_BYTES);
                assert_ne!(reserved % ENTRY_BYTES, 0);
                assert_eq!(says_synced(reserved), synced);
            }
        }
    }

    #[test]
    fn an_index_grows_by_many_entries_at_a_time() {
        let (_dir, file) = new_file();
        let index = MappedIndex::new(file, Access::ReadWrite, 1 << 20);
        let mut reserved = 0;
        for n_entries in 1..500_000 {
            let grown = index.reserve(reserved, n_entries, true).expect("room") - reserved;
            assert!(
                grown == 0 || grown >= reserved.min(64 << 10),
                "by {grown} bytes for {n_entries} entries"
            );
            reserved += grown;
        }
    }

    #[test]
    fn all_entries_of_a_large_first_batch_are_written() {
        let (_dir, file) = new_file();
        let index = MappedIndex::new(Arc::clone(&file), Access::ReadWrite, 1 << 20);
        index.reserve(0, 1000, false).expect("room");
        index.store(0, &entries(1000)).expect("stored");
        assert_eq!(count_entries(&*file, 0).expect("a count"), 1000);
        let loaded: Vec<_> = (0..1000).filter_map(|n| index.load(n)).map(Entry::to_bytes).collect();
        assert_eq!(loaded, entries(1000));
    }

    #[test]
    fn entries_are_counted_from_the_start_without_a_gap() {
        let (_dir, file) = new_file();
        let index = MappedIndex::new(Arc::clone(&file), Access::ReadWrite, 1 << 20);
        index.reserve(0, 600_000, false).expect("room");
        assert_eq!(count_entries(&*file, 0).expect("a count"), 0);
        let entries = entries(600_000);
        index.store(0, &entries[..2]).expect("stored");
        assert_eq!(count_entries(&*file, 0).expect("a count"), 2);
        index.store(3, &entries[3..5]).expect("stored");
        assert_eq!(count_entries(&*file, 0).expect("a count"), 2, "entry 2 is missing");
        index.store(2, &entries[2..]).expect("stored");
        assert_eq!(count_entries(&*file, 2).expect("a count"), 600_000);
        assert_eq!(index.load(599_999).map(|entry| entry.position), Some(Position(599_999 * 30)));
        assert_eq!(
            read_entry(&*file, 300_000).expect("read").map(|entry| entry.relative),
            Some(RelativeOffset(300_000))
        );
        index.clear(10, 600_000).expect("cleared");
        assert_eq!(count_entries(&*file, 0).expect("a count"), 10);
    }
}
