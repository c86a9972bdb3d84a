//! Damage that covers several records.

use proglog::log::{Append, Log, LogConfig, LogError, LogReader, NewRecord, Offset};

use super::overwrite;

#[test]
fn a_scan_that_begins_inside_the_damage_returns_the_first_intact_record_after_it() {
    let dir = tempfile::tempdir().unwrap();
    let log = Log::open(dir.path(), LogConfig::default()).unwrap();
    for _ in 0..8 {
        log.append(&Append::new(&[NewRecord::new(&[7; 100])])).unwrap();
    }
    let position_of = |offset| {
        log.scan(Offset(offset)).unwrap().next_record().unwrap().unwrap().position.0 as usize
    };
    let positions = [2, 3, 4].map(position_of);
    log.close().unwrap();
    for position in positions {
        overwrite(&dir.path().join("0.store"), position + 20, b"damage");
    }
    let reader = LogReader::open(dir.path()).unwrap();
    for from in 2..5 {
        let mut scan = reader.scan(Offset(from)).unwrap();
        assert!(matches!(scan.next_record(), Some(Err(LogError::Corrupt(_)))));
        assert_eq!(scan.skip_corrupt().unwrap(), Offset(from)..Offset(5));
        assert_eq!(scan.next_record().unwrap().unwrap().offset, Offset(5));
    }
}
