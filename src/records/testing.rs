//! A fixture for tests: a record to match or to print.

use crate::log::{Headers, Offset, Position, RecordRef};

/// Creates a record with the offset 5 and the position 120, from one second after 1970 began.
pub(crate) fn record<'a>(value: &'a [u8], key: Option<&'a [u8]>) -> RecordRef<'a> {
    RecordRef {
        value,
        key,
        offset: Offset(5),
        term: 0,
        record_type: 0,
        timestamp_us: Some(1_000_000),
        headers: Headers::default(),
        unsynced: 0,
        checksum: None,
        segment: Offset(0),
        position: Position(120),
        frame_bytes: 0,
    }
}
