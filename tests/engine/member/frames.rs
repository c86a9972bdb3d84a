//! What a node keeps of a batch that it received, and what it rejects.

use std::path::Path;

use proglog::testing::log::member::{EntryId, MemberLog, NewEntry, Payload};
use proglog::testing::log::{
    Header, Log, LogConfig, LogError, LogReader, NewRecord, Offset, TYPE_LOST,
};

use super::calls::{batch, frames_of, id, new_member, receive, seen, store_blank};
use crate::stored_record::{StoredRecord, parse, to_frames};
use crate::support::{LogDir, read_all, small_segments, walk_log};

#[test]
fn a_received_batch_is_the_one_that_the_leader_stored() {
    let leader_dir = LogDir::quick();
    let dir = LogDir::quick();
    let leader = new_member(&leader_dir, small_segments());
    let log = new_member(&dir, small_segments());
    let header = |name: &str, value: &[u8]| Header { name: name.into(), value: value.to_vec() };
    let headers = [header("colour", b"blue"), header("colour", b""), header("", b"\xFF\0")];
    let new = [
        NewRecord { key: Some(b""), timestamp_us: Some(1_000), ..NewRecord::new(b"first") },
        NewRecord { headers: &headers, record_type: 9, ..NewRecord::new(b"") },
        NewRecord { key: Some(b"key"), ..NewRecord::new(&[7; 3000]) },
    ];
    for log in [&leader, &log] {
        store_blank(log, id(0, 3)).expect("an entry");
    }
    let payload = Payload::Batch(&new);
    leader.append(&[NewEntry { id: id(1, 5), payload }]).expect("a batch");
    let frames = frames_of(&leader, 1);
    receive(&log, id(1, 5), &frames).expect("the leader's batch");
    assert_eq!(parse(&frames), parse(&frames_of(&log, 1)));
    for log in [&leader, &log] {
        assert_eq!(seen(log), [], "nothing is committed yet");
        log.sync().expect("a sync");
        log.commit(1).expect("a commit");
    }
    let records = seen(&log);
    assert_eq!(records, seen(&leader));
    for ((record, new), offset) in records.iter().zip(&new).zip(0..) {
        assert_eq!((record.offset, record.term), (Offset(offset), 5));
        assert_eq!((&record.value[..], record.key.as_deref()), (new.value, new.key));
        assert_eq!((&record.headers[..], record.record_type), (new.headers, new.record_type));
        assert!(record.timestamp_us >= Some(1_000), "{record:?}");
    }
    assert_eq!(records[0].timestamp_us, Some(1_000));
}

/// What a frame calls unsynced is about the disk that it lies on.
#[test]
fn a_member_counts_its_own_unsynced_records() {
    let dir = LogDir::quick();
    let log = new_member(&dir, LogConfig::default());
    store_blank(&log, id(0, 3)).expect("an entry");
    let unsynced = |log: &MemberLog, index| {
        parse(&frames_of(log, index)).iter().map(|record| record.unsynced).collect::<Vec<_>>()
    };
    for (index, first) in [(1, 0), (2, 2), (3, 4)] {
        let mut batch = batch(index, first, &[b"a", b"b"]);
        batch.iter_mut().for_each(|record| record.unsynced = 99);
        receive(&log, id(index, 3), &to_frames(&batch)).expect("a batch");
        if index == 2 {
            log.sync().expect("a sync");
        }
    }
    assert_eq!([1, 2, 3].map(|index| unsynced(&log, index)), [[0, 1], [2, 3], [0, 1]]);
}

#[test]
fn a_tombstone_for_a_lost_record_stays_one() {
    let dir = LogDir::quick();
    let log = new_member(&dir, LogConfig::default());
    store_blank(&log, id(0, 3)).expect("an entry");
    let mut batch = batch(1, 0, &[b"before", b"", b"after"]);
    batch[1].record.record_type = TYPE_LOST;
    receive(&log, id(1, 3), &to_frames(&batch)).expect("a batch");
    log.sync().expect("a sync");
    log.commit(1).expect("a commit");
    let lost = log.records().read(Offset(1));
    assert!(matches!(lost, Err(LogError::Lost { offset: Offset(1) })), "{lost:?}");
    let offsets: Vec<u64> = seen(&log).iter().map(|record| record.offset.0).collect();
    assert_eq!(offsets, [0, 2]);
}

/// They have neither timestamps nor checksums, and each is an entry of its own.
#[test]
fn records_of_the_go_original_stay_without_timestamps() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/go-log");
    for name in ["clean", "many-segments"] {
        let original = fixtures.join(name).join("log");
        let dir = LogDir::quick();
        let log = new_member(&dir, small_segments());
        let frames = walk_log(&original);
        for (frame, index) in frames.iter().zip(0..) {
            let bytes = [&(frame.payload.len() as u64).to_be_bytes(), &frame.payload[..]].concat();
            let received = receive(&log, id(index, 0), &bytes);
            received.unwrap_or_else(|error| panic!("{name}, record {index}: {error}"));
        }
        log.sync().expect("a sync");
        log.commit(frames.len() as u64 - 1).expect("a commit");
        assert_eq!(seen(&log), read_all(&original).expect("records"), "{name}");
    }
}

/// A node whose log ends with a batch of three records in entry 1 of term 3.
fn member_with_a_batch(dir: &LogDir) -> MemberLog {
    let log = new_member(dir, LogConfig::default());
    store_blank(&log, id(0, 3)).expect("an entry");
    receive(&log, id(1, 3), &to_frames(&batch(1, 0, &[b"a", b"b", b"c"]))).expect("a batch");
    log
}

/// Nothing of a rejected batch is in the log, which accepts the right one afterwards.
fn assert_rejected(log: &MemberLog, id: EntryId, frames: &[u8], what: &str) {
    let last = log.last();
    let rejected = receive(log, id, frames);
    assert!(rejected.is_err(), "{what} is accepted");
    assert_eq!(log.last(), last, "after {what}");
}

#[test]
fn a_batch_that_does_not_follow_is_rejected() {
    let dir = LogDir::quick();
    let log = member_with_a_batch(&dir);
    let good = batch(2, 3, &[b"d", b"e"]);
    let with = |change: &dyn Fn(&mut [StoredRecord])| {
        let mut batch = good.clone();
        change(&mut batch);
        to_frames(&batch)
    };
    let frames = to_frames(&good);
    assert_rejected(
        &log,
        id(3, 3),
        &with(&|batch| {
            batch.iter_mut().for_each(|record| record.raft_index = 3);
        }),
        "a hole",
    );
    assert_rejected(
        &log,
        id(1, 3),
        &with(&|batch| {
            batch.iter_mut().for_each(|record| record.raft_index = 1);
        }),
        "an index that is taken",
    );
    assert_rejected(
        &log,
        id(2, 2),
        &with(&|batch| {
            batch.iter_mut().for_each(|record| record.record.term = 2);
        }),
        "a lower term",
    );
    assert_rejected(&log, id(2, 4), &frames, "a batch of another term");
    assert_rejected(&log, id(2, 3), &to_frames(&batch(3, 3, &[b"d"])), "a batch of another index");
    assert_rejected(&log, id(2, 3), &to_frames(&batch(2, 4, &[b"d"])), "a gap between offsets");
    assert_rejected(&log, id(2, 3), &to_frames(&batch(2, 2, &[b"d"])), "an offset that is taken");
    assert_rejected(
        &log,
        id(2, 3),
        &with(&|batch| batch[1].has_more = true),
        "a batch without end",
    );
    assert_rejected(&log, id(2, 3), &with(&|batch| batch[0].has_more = false), "two batches");
    assert_rejected(
        &log,
        id(2, 3),
        &with(&|batch| batch[1].record.offset = Offset(3)),
        "one offset twice",
    );
    assert_rejected(
        &log,
        id(2, 3),
        &with(&|batch| batch[1].record.timestamp_us = Some(1)),
        "an older record",
    );
    assert_rejected(&log, id(2, 3), b"", "an empty batch");
    receive(&log, id(2, 3), &frames).expect("the right batch");
    assert_eq!(parse(&frames_of(&log, 2)).len(), 2);
}

#[test]
fn a_damaged_batch_is_rejected() {
    let dir = LogDir::quick();
    let log = member_with_a_batch(&dir);
    let frames = to_frames(&batch(2, 3, &[b"d", b"", b"a longer one"]));
    for at in 0..frames.len() {
        for bit in 0..8 {
            let mut damaged = frames.clone();
            damaged[at] ^= 1 << bit;
            assert_rejected(&log, id(2, 3), &damaged, &format!("bit {bit} of byte {at}, flipped,"));
        }
        assert_rejected(&log, id(2, 3), &frames[..at], &format!("a batch cut at {at}"));
    }
    let longer = [&frames[..], &[0]].concat();
    assert_rejected(&log, id(2, 3), &longer, "a byte too many");
    receive(&log, id(2, 3), &frames).expect("the right batch");
}

/// They are for what clients of this node append. Other nodes may have accepted more.
#[test]
fn the_limits_of_this_node_do_not_apply_to_what_others_have_accepted() {
    let dir = LogDir::quick();
    let config = LogConfig { max_record_bytes: 100, max_waiting_bytes: 100, ..small_segments() };
    let log = new_member(&dir, config);
    store_blank(&log, id(0, 3)).expect("an entry");
    let value = [7; 5000];
    let new = [NewRecord::new(&value)];
    let payload = Payload::Batch(&new);
    let own = log.append(&[NewEntry { id: id(1, 3), payload }]);
    assert!(matches!(own, Err(LogError::RecordTooLarge { .. })), "{own:?}");
    receive(&log, id(1, 3), &to_frames(&batch(1, 0, &[&value, &value]))).expect("a batch");
    log.sync().expect("a sync");
    log.commit(1).expect("a commit");
    assert_eq!(seen(&log).len(), 2);
}

#[test]
fn a_members_directory_is_readable_up_to_what_is_committed_and_no_log_to_write_to() {
    let dir = LogDir::quick();
    let log = member_with_a_batch(&dir);
    receive(&log, id(2, 3), &to_frames(&batch(2, 3, &[b"d", b"e"]))).expect("a batch");
    log.sync().expect("a sync");
    log.commit(1).expect("a commit");
    log.close().expect("a clean close");
    drop(log);
    assert_eq!(read_all(&dir.path()).expect("records").len(), 3);
    let reader = LogReader::open(&dir.path()).expect("a reader");
    assert!(matches!(reader.read(Offset(3)), Err(LogError::OutOfRange { .. })));
    let rejected = Log::open(&dir.path(), LogConfig::default()).expect_err("a member's directory");
    assert_eq!(rejected.code(), "cluster_member", "{rejected}");
    let log = MemberLog::open(&dir.path(), LogConfig::default()).expect("a member");
    assert_eq!(log.last(), Some(id(2, 3)));
}
