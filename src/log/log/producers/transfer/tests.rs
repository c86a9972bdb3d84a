//! A table that is ahead of its copy, and one of another log.

use tempfile::TempDir;

use super::*;
use crate::log::format::producer::ProducerStamp;
use crate::log::log::producers::batch::{BatchContent, ProducerBatch};
use crate::log::types::Offset;
use crate::log::{Append, LogConfig, NewRecord};

fn log_of(n_records: usize, dir: &TempDir) -> Log {
    let log = Log::open(dir.path(), LogConfig::default()).expect("a log");
    log.append(&Append::new(&vec![NewRecord::new(b"value"); n_records])).expect("an append");
    log
}

/// A table with a batch of two records at each even offset.
fn table_to(end: u64) -> SavedTable {
    let batch = |first: u64| ProducerBatch {
        stamp: ProducerStamp { id: [first as u8; 16], epoch: 0, sequence: 0 },
        content: BatchContent { n_records: 2, checksum: 0 },
        first_offset: Offset(first),
    };
    let batches = (0..end).step_by(2).map(batch).collect();
    SavedTable { end: Offset(end), tag: Some(7), horizon: Offset(0), batches }
}

#[test]
fn a_copy_takes_only_the_batches_that_it_has_whole() {
    let dir = tempfile::tempdir().unwrap();
    let copy = log_of(5, &dir);
    import(&copy, &table_to(8).encode().unwrap()).unwrap();
    let saved = SavedTable::decode(&export(copy.dir(), copy.view()).unwrap()).unwrap();
    assert_eq!((saved.end, saved.batches), (Offset(5), table_to(4).batches));
}

#[test]
fn a_copy_asks_for_a_table_only_if_it_may_have_producers_or_its_own_is_far_behind() {
    let dir = tempfile::tempdir().unwrap();
    let copy = log_of(5, &dir);
    assert!(is_needed(&copy).unwrap());
    import(&copy, &table_to(8).encode().unwrap()).unwrap();
    let mebibyte = vec![0; 1 << 20];
    for _ in 0..DEFAULT_DEDUP_BYTES >> 20 {
        assert!(!is_needed(&copy).unwrap());
        copy.append_value(&mebibyte).unwrap();
    }
    assert!(is_needed(&copy).unwrap());
}

#[test]
fn a_table_that_ends_with_another_record_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let copy = log_of(5, &dir);
    import(&copy, &table_to(4).encode().unwrap()).unwrap();
    assert_eq!(SavedTable::read_bytes(copy.dir()).unwrap(), None);
}
