//! A node of format 2, or a standalone directory, becomes a node with a WAL or stays whole, wherever that is stopped.

use std::sync::Arc;

use super::history::{Model, seen_in};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, IDS, apply_all, for_each_end};
use super::random::Random;
use crate::log::node::replica::Replica;
use crate::log::node::wal::{Boundary, Control, EntryId, MemberLog, NewEntry, Payload, Vote};
use crate::log::{
    Append, CursorUpdate, Log, LogConfig, LogError, LogId, LogName, LogSet, LogSettings, NewRecord,
    Offset, SyncPolicy,
};

const VOTE: Vote = Vote { term: 2, node: Some(9), committed: false };
const COMMITTED: u64 = 6;

fn open_old(disk: &MemoryDisk) -> Result<MemberLog, LogError> {
    MemberLog::open_on(Arc::new(disk.clone()), node::dir(), node::config().log)
}

/// Each batch has two records, which name its term.
fn append(old: &MemberLog, term: u64, control: Option<Control>) {
    let value = format!("{term}{}", ".".repeat(200));
    let records = &[NewRecord::new(value.as_bytes()); 2];
    let batch = Payload::Batch(records);
    let id = EntryId { index: old.last().map_or(0, |last| last.index + 1), term };
    old.append(&[NewEntry { id, payload: control.map_or(batch, Payload::Control) }]).unwrap();
}

/// A killed node with each kind of entry before and after its commit index. Its newest ones are not synced.
fn old_node(disk: &MemoryDisk, random: &mut Random) -> MemoryDisk {
    let fs = Arc::new(disk.clone());
    let config = node::config().log;
    let old = MemberLog::create_on(fs, node::dir(), config, IDS, &Boundary::default()).unwrap();
    old.save_vote(VOTE).unwrap();
    for lowest in [1, 3] {
        append(&old, 1, Some(Control::Membership(vec![lowest as u8])));
        (0..3).for_each(|_| append(&old, 1, None));
        let next = old.start_of(u64::MAX).unwrap();
        append(&old, 1, Some(Control::Void { expected: Offset(99), next }));
        append(&old, 1, Some(Control::Floor(Offset(lowest))));
        append(&old, 1, None);
        if lowest == 1 {
            old.commit(COMMITTED).and_then(|()| old.save_committed()).unwrap();
        }
    }
    disk.after(End::Killed, random)
}

/// The lowest offset, and the terms of the records.
fn terms(replica: &Replica) -> (u64, String) {
    let log = seen_in(replica).remove(&LogId::default()).unwrap();
    (log.lowest, log.values.iter().map(|value| &value[..1]).collect())
}

#[test]
fn a_migration_keeps_entries_vote_and_incarnation() {
    let random = &mut Random::new(1);
    let disk = old_node(&MemoryDisk::new(true), random);
    let replica = node::open(&disk).unwrap();
    assert_eq!(replica.wal().identity().n_starts, 2);
    for end in [End::Killed, End::PowerCut, End::PowerCut, End::PowerCut] {
        let disk = disk.after(end, random);
        assert!(matches!(open_old(&disk), Err(LogError::Migrated { .. })));
        let replica = node::open(&disk).unwrap();
        let wal = replica.wal();
        let identity = replica.wal().identity();
        assert_eq!((wal.vote(), (identity.node, identity.cluster)), (Some(VOTE), IDS));
        assert_eq!((identity.n_starts, terms(&replica)), (3, (1, "1".repeat(7))));
        apply_all(&replica).unwrap();
        assert_eq!(terms(&replica), (3, "1".repeat(13)));
        assert_eq!(replica.applied_boundary().unwrap().membership.unwrap().1, [3]);
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_interrupted_migration_leaves_a_node_that_the_right_version_opens() {
    let random = &mut Random::new(1);
    let mut n_old = 0;
    let mut n_new = 0;
    for n_calls in 0.. {
        let disk = old_node(&MemoryDisk::new(n_calls % 2 == 0), random);
        disk.end_after(n_calls);
        let result = node::open(&disk);
        let is_complete = !disk.has_ended();
        assert_eq!(result.is_ok(), is_complete, "{result:?}");
        for end in [End::Killed, End::PowerCut, End::PowerCut, End::PowerCut] {
            let disk = disk.after(end, random);
            match open_old(&disk) {
                Err(LogError::Migrated { .. }) => {
                    n_new += 1;
                    let replica = node::open(&disk).unwrap();
                    apply_all(&replica).unwrap();
                    assert_eq!(
                        (replica.wal().vote(), terms(&replica)),
                        (Some(VOTE), (3, "1".repeat(13)))
                    );
                }
                old => n_old += u32::from(is_migrated_after_going_on(&disk, &old.unwrap())),
            }
        }
        if is_complete {
            break;
        }
    }
    assert!(n_old > 50 && n_new > 20, "{n_old} old and {n_new} new directories");
}

/// The old version runs on, and a new leader replaces its tail. `false` if the unsynced entries were lost.
fn is_migrated_after_going_on(disk: &MemoryDisk, old: &MemberLog) -> bool {
    assert_eq!((old.vote(), old.refusal().is_none()), (Some(VOTE), true));
    if old.last().is_none_or(|last| last.index < COMMITTED) {
        return false;
    }
    old.undo_after(Some(COMMITTED)).unwrap();
    append(old, 2, None);
    old.close().unwrap();
    let replica = node::open(disk).unwrap();
    apply_all(&replica).unwrap();
    assert_eq!(terms(&replica), (1, "111111122".to_owned()));
    true
}

/// Two logs and a cursor.
fn standalone(disk: &MemoryDisk) {
    let config = LogConfig { sync: SyncPolicy::Never, ..node::config().log };
    let logs = LogSet::open_on(Arc::new(disk.clone()), node::dir(), config.clone()).unwrap();
    let name = LogName::new("orders").unwrap();
    logs.create(&name, LogSettings::default()).unwrap();
    let entry = logs.list().unwrap().get(&name).unwrap().clone();
    logs.catalog().set_cursor(&entry, CursorUpdate::new("c", Offset(0))).unwrap();
    let named = logs.get(&name).unwrap();
    let default = Log::open_on(Arc::new(disk.clone()), node::dir(), config).unwrap();
    for log in [default, named] {
        for number in 0..9 {
            log.append(&Append::new(&[NewRecord::new(&[b'0' + number; 200])])).unwrap();
        }
        log.close().unwrap();
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_interrupted_init_leaves_a_standalone_directory_or_a_whole_node() {
    let adopt = |disk: &MemoryDisk| {
        let boundary =
            Boundary { last: Some(EntryId { index: 0, term: 0 }), ..Boundary::default() };
        Replica::adopt(Arc::new(disk.clone()), node::dir(), IDS, boundary)
    };
    let work = |disk: &MemoryDisk, n_calls| {
        standalone(disk);
        disk.end_after(n_calls);
        adopt(disk)
    };
    for_each_end(1, work, |disk, adopted, _| {
        let replica = match node::open(disk) {
            Err(LogError::NotAMember { .. }) if adopted.is_err() => adopt(disk),
            opened => opened,
        };
        let logs = Vec::from_iter(Model::into_values(seen_in(&replica.unwrap())));
        let seen = logs.iter().map(|log| (log.name.as_str(), log.values.len(), log.cursor));
        assert!(seen.eq([("@default", 9, None), ("orders", 9, Some(0))]), "{logs:?}");
    });
}
