//! An entry of an index, and how to read and count entries in the file.

use std::io;
use std::ops::Range;

use crate::log::format::protobuf::put_array;
use crate::log::system::fs::{StorageFile, read_full};
use crate::log::types::{Position, RelativeOffset};

/// Bytes of an entry: relative offset (4) and position (8), both big-endian.
pub(crate) const ENTRY_BYTES: u64 = 12;

/// Bytes of the relative offset, which comes first in an entry.
pub(super) const RELATIVE_BYTES: usize = 4;

/// An entry as it is stored in the file.
pub(in crate::log) type EntryBytes = [u8; ENTRY_BYTES as usize];

/// A record's relative offset, and the position of its frame in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) struct IndexEntry {
    pub(in crate::log) relative: RelativeOffset,
    pub(in crate::log) position: Position,
}

impl IndexEntry {
    #[inline]
    pub(in crate::log) fn to_bytes(self) -> EntryBytes {
        let mut bytes = [0; ENTRY_BYTES as usize];
        put_array(&mut bytes, self.relative.0.to_be_bytes());
        put_array(&mut bytes[RELATIVE_BYTES..], self.position.0.to_be_bytes());
        bytes
    }

    #[inline]
    pub(in crate::log) fn from_bytes(bytes: EntryBytes) -> IndexEntry {
        let [r0, r1, r2, r3, position @ ..] = bytes;
        IndexEntry {
            relative: RelativeOffset(u32::from_be_bytes([r0, r1, r2, r3])),
            position: Position(u64::from_be_bytes(position)),
        }
    }
}

/// Reads entry `relative` from the file; `None` past the end of the file.
pub(in crate::log) fn read_entry(
    file: &dyn StorageFile,
    relative: u64,
) -> io::Result<Option<IndexEntry>> {
    let mut bytes = [0; ENTRY_BYTES as usize];
    let n_read = read_full(file, &mut bytes, relative * ENTRY_BYTES)?;
    Ok((n_read == bytes.len()).then(|| IndexEntry::from_bytes(bytes)))
}

/// Counts the entries from the start of the file up to the first gap. The caller knows that the
/// first `from` are there.
///
/// Entry 0 is all zeros, like unused space. So it counts only if entry 1 is there, or if `from`
/// isn't 0.
pub(in crate::log) fn count_entries(file: &dyn StorageFile, from: u64) -> io::Result<u64> {
    count_entries_in(file, from..u64::MAX)
}

/// Like [`count_entries`] from the start of `range` on, but reads no further block once it has reached the end.
pub(in crate::log) fn count_entries_in(
    file: &dyn StorageFile,
    Range { start: from, end }: Range<u64>,
) -> io::Result<u64> {
    let mut block = vec![0; 4096 * ENTRY_BYTES as usize];
    let mut n_entries = from;
    // Entry 0 can't be told from unused space, so the count begins with entry 1.
    let mut next = from.max(1);
    loop {
        let n_read = read_full(file, &mut block, next * ENTRY_BYTES)?;
        let entries = block[..n_read].chunks_exact(ENTRY_BYTES as usize);
        let n_in_block = entries.len() as u64;
        for entry in entries {
            let relative = entry.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes));
            if u64::from(relative) != next {
                return Ok(n_entries);
            }
            next += 1;
            n_entries = next;
        }
        if n_entries >= end || n_in_block * ENTRY_BYTES < block.len() as u64 {
            return Ok(n_entries);
        }
    }
}
