//! A node that follows a history, as Raft would make it.

use std::path::Path;
use std::sync::Arc;

use super::history::{History, seen_in};
use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use crate::log::for_tests::verify_on;
use crate::log::node::replica::{EntryKind, Replica, ReplicaConfig, WalEntry, compress_round};
use crate::log::node::wal::{Boundary, EntryId, NewEntry, Payload, StoredPayload};
use crate::log::{LogConfig, LogError, Verdict};

pub(super) const IDS: (u64, u64) = (7, 70);

pub(super) fn dir() -> &'static Path {
    Path::new("/node")
}

/// The limits are so small that segments roll, logs are closed and the WAL is purged all the time.
pub(super) fn config() -> ReplicaConfig {
    let log = LogConfig { segment_bytes: 1024, ..LogConfig::default() };
    ReplicaConfig { log, wal_bytes: 1024, max_open_logs: 2, ..ReplicaConfig::default() }
}

pub(super) fn create(disk: &MemoryDisk) -> Replica {
    Replica::create(Arc::new(disk.clone()), dir(), config(), IDS, Boundary::default()).unwrap()
}

pub(super) fn open(disk: &MemoryDisk) -> Result<Replica, LogError> {
    Replica::open(Arc::new(disk.clone()), dir(), config())
}

pub(super) fn n_entries(replica: &Replica) -> usize {
    replica.wal().last().map_or(0, |last| last.index as usize + 1)
}

/// Appends the next entry to the WAL, without a sync. Every other round is compressed, if it shrinks.
pub(super) fn receive(replica: &Replica, history: &History) -> Result<(), LogError> {
    let index = n_entries(replica);
    let plain = &history.rounds[index];
    let compressed = compress_round(plain).filter(|_| index % 2 == 1);
    receive_round(replica, compressed.as_ref().unwrap_or(plain))
}

pub(super) fn receive_round(replica: &Replica, bytes: &[u8]) -> Result<(), LogError> {
    let index = n_entries(replica);
    let records = &[WalEntry { kind: EntryKind::Round, bytes }.to_record()];
    let payload = Payload::Batch(records);
    let id = EntryId { index: index as u64, term: 1 };
    replica.wal().append(&[NewEntry { id, payload }])
}

/// Commits and applies all that the WAL has.
pub(super) fn apply_all(replica: &Replica) -> Result<(), LogError> {
    let next = replica.applied().map_or(0, |applied| applied.index + 1);
    for entry in replica.wal().entries(next..u64::MAX, u64::MAX)? {
        replica.wal().commit(entry.id.index)?;
        let found = match &entry.payload {
            StoredPayload::Frames(frame) => WalEntry::of_frame(frame),
            StoredPayload::Control(_) => None,
        };
        replica.apply(entry.id, found, &mut |_| {})?;
    }
    Ok(())
}

/// Follows a history until the node has `end` entries, and counts those that it has acknowledged.
pub(super) fn follow(
    replica: &Replica,
    history: &History,
    end: usize,
    n_acknowledged: &mut usize,
) -> Result<(), LogError> {
    for index in n_entries(replica)..end {
        receive(replica, history)?;
        // A leader may apply an entry that only its followers have synced.
        if index % 4 != 0 {
            replica.wal().sync()?;
            *n_acknowledged = index + 1;
        }
        apply_all(replica)?;
        if index % 7 == 4 {
            replica.checkpoint()?;
        }
        if index % 5 == 3 {
            replica.wal().save_committed()?;
        }
        if let Some(last) = replica.purge_limit(0)? {
            replica.wal().purge(EntryId { index: last, term: 1 })?;
        }
    }
    Ok(())
}

/// Starts the node, and checks that it has at least `n_acknowledged` entries and the state that they lead to.
pub(super) fn restart(disk: &MemoryDisk, history: &History, n_acknowledged: usize) -> Replica {
    let report = verify_on(Arc::new(disk.clone()), dir(), &|_| {}).unwrap();
    assert_ne!(report.verdict(), Verdict::Damaged, "{report:?}");
    let replica = open(disk).expect("a start");
    assert!(n_entries(&replica) >= n_acknowledged, "an acknowledged entry is lost");
    apply_all(&replica).unwrap();
    assert_eq!(seen_in(&replica), history.models[n_entries(&replica)]);
    replica
}

/// Runs `work` repeatedly, and stops it before each of its file system calls in turn, and once after the last call.
/// `check` gets what `work` has returned, and the disk as a kill or a power cut leaves it.
pub(super) fn for_each_end<T>(
    seed: u64,
    mut work: impl FnMut(&MemoryDisk, u64) -> T,
    mut check: impl FnMut(&MemoryDisk, &T, &mut Random),
) {
    let random = &mut Random::new(seed);
    for n_calls in 0.. {
        let disk = MemoryDisk::new(n_calls % 2 == 0);
        let result = work(&disk, n_calls);
        let is_complete = !disk.has_ended();
        let end = if random.happens(25) { End::Killed } else { End::PowerCut };
        println!("seed {seed}: {end:?} after {n_calls} calls");
        check(&disk.after(end, random), &result, random);
        if is_complete {
            assert!(n_calls > 10, "the work has failed, or does nothing");
            return;
        }
    }
}

/// The seeds of the histories to test: as many as `PROGLOG_HISTORIES` says, by default one.
pub(super) fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("PROGLOG_HISTORIES").map_or(1, |number| number.parse().expect("a number"))
}
