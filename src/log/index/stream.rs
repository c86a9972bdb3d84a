//! Reads and writes the entries of an index file in order, in blocks.

use std::io;
use std::sync::Arc;

use super::entry::{ENTRY_BYTES, IndexEntry};
use crate::log::system::fs::{self, StorageFile, read_full};
use crate::log::types::Position;

/// Writes entries to a file in order, in blocks.
pub(in crate::log) struct EntryWriter<'a> {
    file: &'a dyn StorageFile,
    /// Where in the file the block will be written.
    position: u64,
    block: Vec<u8>,
}

impl<'a> EntryWriter<'a> {
    const BLOCK_BYTES: usize = 256 << 10;

    /// A writer whose first entry is entry `first` of the file.
    pub(in crate::log) fn new(file: &'a dyn StorageFile, first: u64) -> Self {
        EntryWriter { file, position: first * ENTRY_BYTES, block: Vec::new() }
    }

    pub(in crate::log) fn put(&mut self, entry: IndexEntry) -> io::Result<()> {
        self.block.extend_from_slice(&entry.to_bytes());
        if self.block.len() >= Self::BLOCK_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        fs::write_full(self.file, &self.block, self.position)?;
        self.position += self.block.len() as u64;
        self.block.clear();
        Ok(())
    }

    /// Writes the last block, truncates the file after it, and syncs the file.
    pub(in crate::log) fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        self.file.set_len(self.position)?;
        self.file.sync_all()
    }
}

/// Reads entries of a file in order, in blocks.
#[derive(Debug)]
pub(in crate::log) struct EntryReader {
    file: Arc<dyn StorageFile>,
    block: Vec<u8>,
    /// Number of the first entry in the block.
    first: u64,
    /// Bytes of the block that were read.
    n_filled: usize,
}

impl EntryReader {
    const BLOCK_ENTRIES: u64 = 4096;

    pub(in crate::log) fn new(file: Arc<dyn StorageFile>) -> Self {
        let block = vec![0; (Self::BLOCK_ENTRIES * ENTRY_BYTES) as usize];
        EntryReader { file, block, first: u64::MAX, n_filled: 0 }
    }

    /// Whether the entries from `relative` on are in memory, and lead to these positions.
    pub(in crate::log) fn holds(&self, relative: u64, positions: &[Position]) -> bool {
        let (entries, _) = self.block[..self.n_filled].as_chunks();
        let from = relative.checked_sub(self.first).and_then(|it| usize::try_from(it).ok());
        let Some(entries) = from.and_then(|from| entries.get(from..)?.get(..positions.len()))
        else {
            return false;
        };
        entries.iter().zip(positions).zip(relative..).all(|((bytes, position), relative)| {
            let entry = IndexEntry::from_bytes(*bytes);
            u64::from(entry.relative.0) == relative && entry.position == *position
        })
    }

    /// Entry `relative`; `None` past the end of the file.
    #[inline(always)]
    pub(in crate::log) fn entry(&mut self, relative: u64) -> io::Result<Option<IndexEntry>> {
        let first = relative - relative % Self::BLOCK_ENTRIES;
        if first != self.first {
            self.n_filled = read_full(&*self.file, &mut self.block, first * ENTRY_BYTES)?;
            self.first = first;
        }
        let at = ((relative - first) * ENTRY_BYTES) as usize;
        let bytes = self.block[..self.n_filled].get(at..).and_then(<[u8]>::first_chunk);
        Ok(bytes.map(|bytes| IndexEntry::from_bytes(*bytes)))
    }
}
