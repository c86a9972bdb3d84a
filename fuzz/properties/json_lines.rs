//! The fuzzer's check for the input of `append`: it is split into lines without loss, and each parsed record can be
//! printed and parsed again.

use bytes::Bytes;

use crate::log::Offset;
use crate::log::fuzzing::frame::lend;
use crate::records::{NewRecord, TopicRecord};
use crate::text::decode::InputFormat;
use crate::text::json_record;
use crate::text::pieces::{BlockReader, pieces};

/// Uses `bytes` as the standard input of `append --format json`, and of `--format base64`.
///
/// # Panics
/// The check failed.
pub fn json_lines(bytes: &[u8]) {
    let delimiter = InputFormat::Json.delimiter(None);
    let mut reader = BlockReader::new(bytes, delimiter, InputFormat::Json.max_piece_bytes(1 << 20));
    let mut lines = Vec::new();
    while let Ok(Some(block)) = reader.next_block() {
        lines.extend(pieces(&block, delimiter));
    }
    let mut joined: Vec<u8> = lines.iter().flat_map(|line| [line, &b"\n"[..]].concat()).collect();
    if !bytes.ends_with(b"\n") {
        joined.pop();
    }
    assert_eq!(joined, bytes, "lines are what they were cut from");
    for line in lines {
        let defaults = &NewRecord::default();
        let _ = InputFormat::Base64.decode::<NewRecord>(line.clone(), false, defaults);
        let _ = InputFormat::Json.decode::<TopicRecord>(line.clone(), false, defaults);
        if let Some(record) = decoded(line) {
            comes_back(&record);
        }
    }
}

fn decoded(line: Bytes) -> Option<NewRecord> {
    match InputFormat::Json.decode(line, false, &NewRecord::default()) {
        Ok(record) => Some(record),
        Err(message) => {
            assert!(!message.is_empty(), "no reason given");
            None
        }
    }
}

fn comes_back(record: &NewRecord) {
    let mut line = Vec::new();
    let printed = lend(&record.borrowed(), Offset(5), |lent| json_record::write(&lent, &mut line));
    assert!(printed.is_some_and(|printed| printed.is_ok()), "what is appended can be printed");
    assert_eq!(line.pop(), Some(b'\n'), "a line has an end");
    assert!(!line.contains(&b'\n'), "a record is one line");
    let Some(again) = decoded(line.into()) else { panic!("what is printed is understood") };
    assert_eq!(&again, record, "a record comes back as it was");
}
