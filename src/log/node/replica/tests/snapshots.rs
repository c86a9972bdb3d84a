//! A node that installs a snapshot has its old state or the new one, whenever it is stopped.

use super::history::{History, seen_in};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, follow, for_each_end, n_entries, restart, seeds};
use crate::log::node::replica::{Checkpoint, LogCopy, Replica};
use crate::log::{LogError, LogId};

const N_ROUNDS: usize = 36;
const SNAPSHOT_AT: usize = 26;

/// Copies no producer tables, as with a peer that has none. Installing a table would hide a missing sync.
pub(super) fn copy(
    leader: &Replica,
    snapshot: &Checkpoint,
    follower: &Replica,
) -> Result<(), LogError> {
    copy_with(leader, snapshot, follower, |_, _| Ok(()))
}

/// Calls `finish` for each log, after its last record.
pub(super) fn copy_with(
    leader: &Replica,
    snapshot: &Checkpoint,
    follower: &Replica,
    finish: impl Fn(&mut LogCopy, LogId) -> Result<(), LogError>,
) -> Result<(), LogError> {
    for entry in snapshot.catalog.logs() {
        let extent = snapshot.logs[&entry.id].extent;
        if !follower.needs_copy(entry.id, extent) {
            continue;
        }
        let mut copy = follower.copy(&snapshot.catalog, entry, extent)?;
        let log = leader.log(entry.id).unwrap();
        while !copy.missing().is_empty() {
            copy.append(&leader.with_log(&log, |log| log.read_frames(copy.missing()))?)?;
        }
        finish(&mut copy, entry.id)?;
        copy.close()?;
    }
    Ok(())
}

/// The follower has `before` entries when it begins to copy, and `during` when it installs.
fn install_with_crashes(seed: u64, before: usize, during: usize) {
    let history = History::random(seed, N_ROUNDS);
    let leader = node::create(&MemoryDisk::new(true));
    follow(&leader, &history, SNAPSHOT_AT, &mut 0).and_then(|()| leader.checkpoint()).unwrap();
    let snapshot = Checkpoint::decode(&leader.durable().encode().unwrap()).unwrap();
    let work = |disk: &MemoryDisk, n_calls| {
        let follower = node::create(disk);
        let mut n_acknowledged = 0;
        follow(&follower, &history, before, &mut n_acknowledged).unwrap();
        disk.end_after(n_calls);
        let result = copy(&leader, &snapshot, &follower).and_then(|()| {
            follow(&follower, &history, during, &mut n_acknowledged)?;
            follower.install(&snapshot)?;
            n_acknowledged = SNAPSHOT_AT;
            follow(&follower, &history, SNAPSHOT_AT + 2, &mut n_acknowledged)
        });
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        if !disk.has_ended() {
            disk.never_end();
            assert_eq!(seen_in(&follower), history.models[SNAPSHOT_AT + 2]);
        }
        (follower, n_acknowledged)
    };
    for_each_end(seed, work, |disk, (_, n_acknowledged), random| {
        let follower = restart(disk, &history, *n_acknowledged);
        if random.happens(20) {
            if n_entries(&follower) < SNAPSHOT_AT {
                copy(&leader, &snapshot, &follower).unwrap();
                follower.install(&snapshot).unwrap();
            }
            follow(&follower, &history, N_ROUNDS, &mut 0).unwrap();
            restart(&disk.after(End::PowerCut, random), &history, N_ROUNDS);
        }
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_new_node_installs_a_snapshot() {
    seeds().for_each(|seed| install_with_crashes(seed, 0, 0));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_with_unsynced_records_installs_a_snapshot() {
    seeds().for_each(|seed| install_with_crashes(seed, 18, 18));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_applies_entries_while_it_copies_installs_a_snapshot() {
    seeds().for_each(|seed| install_with_crashes(seed, 15, 22));
}
