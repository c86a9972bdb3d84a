//! A scan that is long enough for helper threads returns the same as single reads.

use std::fs::OpenOptions;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use proglog::log::{Append, Log, LogConfig, LogError, LogReader, NewRecord, Offset, SyncPolicy};

const N_RECORDS: u64 = 30_000;

fn value(offset: u64) -> Vec<u8> {
    vec![offset as u8; 100 + (offset * 37 % 1900) as usize]
}

/// Writes some 30 MiB to one segment.
fn write(dir: &Path) {
    let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
    let log = Log::open(dir, config).expect("a log");
    for first in (0..N_RECORDS).step_by(100) {
        let values: Vec<_> = (first..first + 100).map(value).collect();
        let records: Vec<_> = values.iter().map(|value| NewRecord::new(value)).collect();
        log.append(&Append::new(&records)).expect("appended");
    }
    log.close().expect("closed");
}

fn flip(store: &Path, position: u64) {
    let file = OpenOptions::new().read(true).write(true).open(store).expect("a store");
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).expect("a byte");
    file.write_all_at(&[byte[0] ^ 4], position).expect("written");
}

fn position(reader: &LogReader, offset: u64) -> u64 {
    let mut scan = reader.scan(Offset(offset)).expect("a scan");
    scan.next_record().expect("a record").expect("an intact one").position.0
}

/// The offsets that a scan has to skip. All other records have their values.
fn left_out(reader: &LogReader) -> Vec<Range<u64>> {
    let mut scan = reader.scan(Offset(0)).expect("a scan");
    let mut left_out = Vec::new();
    while let Some(record) = scan.next_record() {
        match record {
            Ok(record) => assert_eq!(record.value, value(record.offset.0), "{}", record.offset.0),
            Err(LogError::Corrupt(_)) => {
                let skipped = scan.skip_corrupt().expect("a way on");
                left_out.push(skipped.start.0..skipped.end.0);
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(scan.position(), Offset(N_RECORDS));
    left_out
}

#[test]
fn damage_far_into_a_long_scan_is_found_at_its_record() {
    let dir = tempfile::tempdir().expect("a directory");
    write(dir.path());
    let reader = LogReader::open(dir.path()).expect("a reader");
    assert_eq!(left_out(&reader), []);

    // The damaged bytes are in values, a checksum, and a length. After a damaged length the next
    // frame has to be searched for.
    let damaged = [12_000, 12_001, 17_500, 21_111, 29_000];
    let starts = damaged.map(|offset| position(&reader, offset));
    let last_of = |offset: u64| position(&reader, offset + 1) - 1;
    let bytes = [starts[0] + 50, starts[1] + 60, last_of(17_500), starts[3] + 20, starts[4] + 6];
    for byte in bytes {
        flip(&dir.path().join("0.store"), byte);
    }
    assert_eq!(left_out(&reader), [12_000..12_002, 17_500..17_501, 21_111..21_112, 29_000..29_001]);
    for offset in damaged {
        let read = reader.read(Offset(offset));
        assert!(matches!(read, Err(LogError::Corrupt(_))), "{offset}: {read:?}");
    }
}
