//! Short forms of a node's calls, for tests that give it single entries.

use proglog::log::{LogConfig, LogError, Offset, Record};
use proglog::testing::log::member::{
    Boundary, Control, EntryId, MemberLog, NewEntry, Payload, StoredPayload,
};

use crate::stored_record::StoredRecord;
use crate::support::{LogDir, records};

pub(super) fn new_member(dir: &LogDir, config: LogConfig) -> MemberLog {
    MemberLog::create(&dir.path(), config, (1, 7), &Boundary::default()).expect("a new member")
}

pub(super) fn id(index: u64, term: u64) -> EntryId {
    EntryId { index, term }
}

/// Appends what another node's log holds.
pub(super) fn receive(log: &MemberLog, id: EntryId, frames: &[u8]) -> Result<(), LogError> {
    log.append(&[NewEntry { id, payload: Payload::Frames(frames) }])
}

pub(super) fn store_blank(log: &MemberLog, id: EntryId) -> Result<(), LogError> {
    log.append(&[NewEntry { id, payload: Payload::Control(Control::Blank) }])
}

pub(super) fn frames_of(log: &MemberLog, index: u64) -> Vec<u8> {
    let mut entries = log.entries(index..index + 1, 0).expect("an entry");
    match entries.remove(0).payload {
        StoredPayload::Frames(frames) => frames,
        other => panic!("{other:?} is no batch"),
    }
}

/// All records that users see.
pub(super) fn seen(log: &MemberLog) -> Vec<Record> {
    let log = log.records();
    records(log.scan(log.first_readable()).expect("a scan")).expect("records")
}

/// The records of a batch for entry `index` of term 3, whose first record has offset `first`.
pub(super) fn batch(index: u64, first: u64, values: &[&[u8]]) -> Vec<StoredRecord> {
    let last = values.len() - 1;
    let stored = values.iter().enumerate().map(|(number, value)| StoredRecord {
        record: Record {
            value: value.to_vec(),
            offset: Offset(first + number as u64),
            term: 3,
            timestamp_us: Some(1_700_000_000_000_000 + index),
            ..Record::default()
        },
        raft_index: index,
        has_more: number < last,
        unsynced: 0,
    });
    stored.collect()
}
