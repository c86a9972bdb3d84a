//! The bytes of a node's log, compared with golden files.

use std::path::Path;

use proglog::log::{LogConfig, LogReader, NewRecord, Offset, Verdict};
use proglog::testing::log::member::{
    Boundary, Control, EntryId, MemberLog, NewEntry, Payload, Vote,
};

use crate::format::{assert_same_files, batches, files, golden};
use crate::support::{LogDir, verify};

/// The log of a cluster node, with every kind of entry: the blank one of a leader, batches, a rejected batch, and a
/// snapshot after the first two.
fn write_member(dir: &Path) {
    let config = LogConfig { segment_bytes: 1024, ..LogConfig::default() };
    let member = MemberLog::create(dir, config, (7, 70), &Boundary::default());
    let member = member.expect("a new member");
    let values: Vec<Vec<u8>> = batches().into_iter().flatten().map(|record| record.value).collect();
    let new =
        values.iter().map(|value| NewRecord { timestamp_us: Some(5), ..NewRecord::new(value) });
    let new: Vec<NewRecord<'_>> = new.collect();
    let control = |index, control| NewEntry {
        id: EntryId { index, term: 1 },
        payload: Payload::Control(control),
    };
    let batch = |index, records| NewEntry {
        id: EntryId { index, term: 1 },
        payload: Payload::Batch(records),
    };
    let entries = [
        control(0, Control::Membership(b"the members, as a consensus layer encodes them".to_vec())),
        control(1, Control::Blank),
        batch(2, &new[..3]),
        batch(3, &new[3..4]),
        control(4, Control::Void { expected: Offset(9), next: Offset(4) }),
        batch(5, &new[4..9]),
        control(6, Control::Floor(Offset(1))),
        batch(7, &new[9..]),
    ];
    member.append(&entries).expect("entries");
    member.save_vote(Vote { term: 1, node: Some(7), committed: true }).expect("a vote");
    member.purge(EntryId { index: 1, term: 1 }).expect("a purge");
    member.commit(6).expect("a commit");
    member.close().expect("a clean close");
}

#[test]
fn a_members_log_is_written_and_read_as_ever() {
    let dir = LogDir::new();
    write_member(&dir.path());
    let with_watermark = golden("member-with-watermark", write_member);
    assert_same_files(&files(&dir.path()), &files(&with_watermark));
    assert_is_read(&with_watermark);
    assert_is_read(&golden("member", write_member));
}

fn assert_is_read(golden: &Path) {
    let dir = LogDir::copy_of(golden);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    assert_eq!((reader.lowest_offset(), reader.next_offset()), (Offset(0), Offset(9)));
    assert_eq!(verify(&dir.path()).verdict(), Verdict::Sound);
    let member = MemberLog::open(&dir.path(), LogConfig::default()).expect("the member");
    assert_eq!(member.refusal().map(|refusal| refusal.to_string()), None);
    assert_eq!(member.last(), Some(EntryId { index: 7, term: 1 }));
    assert_eq!(member.records().first_readable(), Offset(1), "the log start offset is committed");
    assert_eq!(member.entries(2..100, u64::MAX).expect("entries").len(), 6);
}
