//! The index: the file that says where in the store each record of a segment starts.
//!
//! It has an *entry* of 12 bytes for each record, and nothing else. An entry holds the record's *relative offset*,
//! which counts from the segment's first record, and the position of its frame. All entries have the same size, so
//! finding one takes no search: entry `n` is at byte `12 * n`.
//!
//! ```text
//! byte 0                   12                  24
//!      +-----+-------------+-----+-------------+- - - - - - - - -+
//!      | 0   | position 0  | 1   | position 38 | reserved, zeros |
//!      +-----+-------------+-----+-------------+- - - - - - - - -+
//!       u32   u64, both big-endian
//! ```
//!
//! [`Index::exact`] looks an entry up. The writer adds entries with [`MappedIndex::store`], after their frames are in
//! the store. In the folder `index`, `entry.rs` has the bytes, `mapped.rs` the file as a memory mapping, `stream.rs`
//! reads or rewrites a whole index, and `sparse.rs` stands in for a damaged one.
//!
//! Invariants
//! - Entry `n` belongs to record `base_offset + n`.
//! - An entry is a hint: the frame that it leads to is checked, so a damaged index can cost time
//!   but never a record.
//! - A reader in another process sees all entries of a batch or none. `mapped.rs` explains how.
//!
//! Read `segment.rs` next, which joins a store and its index.

mod entry;
mod mapped;
mod sparse;
mod stream;

use std::sync::Arc;

use crate::log::format::frame::MIN_FRAME_BYTES;
use crate::log::system::fs::StorageFile;
use crate::log::types::Position;

pub(crate) use entry::ENTRY_BYTES;
pub(super) use entry::{EntryBytes, IndexEntry, count_entries, count_entries_in, read_entry};
pub(super) use mapped::{MappedIndex, says_synced};
pub(super) use sparse::SparseIndex;
pub(super) use stream::{EntryReader, EntryWriter};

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

    /// Where record `relative` starts, if the index has an entry for it. This is the lookup of a single read.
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
    fn checked(&self, relative: u64, entry: IndexEntry) -> Option<Position> {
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
mod tests;
