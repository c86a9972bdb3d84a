//! The bytes of a log with transactions, compared with golden files.

use std::fs;
use std::path::{Path, PathBuf};

use super::scene::offsets;
use crate::log::checking::verify::verify;
use crate::log::format::frame::{self, Stamp};
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::{LogReader, NewRecord, Offset};

const RECORDS: [(&str, u64); 7] = [
    ("plain", 0),
    ("committed", 1),
    ("aborted in the file", 2),
    ("committed too", 1),
    ("aborted in the catalog", 3),
    ("open", 4),
    ("behind", 0),
];

fn golden() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/transactions");
    root.join("logs/orders@00000000000000a1")
}

#[test]
fn frames_with_numbers_and_the_file_of_outcomes_are_written_as_ever() {
    let mut store = Vec::new();
    for (offset, (value, transaction)) in (0..).map(Offset).zip(RECORDS) {
        let timestamp_us = Some(1_800_000_000_000_000 + offset.0);
        let stamp = Stamp { offset, timestamp_us, transaction, ..Stamp::default() };
        frame::encode(&mut store, &NewRecord::new(value.as_bytes()), &stamp);
    }
    assert_eq!(store, fs::read(golden().join("0.store")).unwrap());

    let numbers = Numbers::new(4, [(3, Offset(4))], [2], 1);
    let outcomes = Outcomes::default().following(&numbers).folded(Offset(0)..Offset(5));
    assert_eq!(outcomes.encode().unwrap(), fs::read(golden().join("outcomes")).unwrap());
}

#[test]
fn a_log_with_transactions_is_read_as_ever() {
    let reader = LogReader::open(&golden()).unwrap();
    assert_eq!(offsets(&mut reader.scan(Offset(0)).unwrap()), [0, 1, 3]);
    assert_eq!((reader.next_offset(), reader.append_offset()), (Offset(5), Offset(7)));
    assert_eq!(verify(&golden(), &|_| ()).unwrap().findings, []);
}
