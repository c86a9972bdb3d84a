//! Reserving space in an index, and writing and counting its entries.

use super::*;
use crate::log::system::fs::{Access, FileSystem, OsFileSystem};
use crate::log::types::RelativeOffset;

fn new_file() -> (tempfile::TempDir, Arc<dyn StorageFile>) {
    let dir = tempfile::tempdir().expect("a directory");
    let file = OsFileSystem.open(&dir.path().join("0.index"), Access::CreateNew);
    (dir, file.expect("a file"))
}

/// The first entries of a segment whose frames have 30 bytes each.
fn entries(n_entries: u32) -> Vec<EntryBytes> {
    let entry =
        |n| IndexEntry { relative: RelativeOffset(n), position: Position(u64::from(n) * 30) };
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
    let loaded: Vec<_> =
        (0..1000).filter_map(|n| index.load(n)).map(IndexEntry::to_bytes).collect();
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
