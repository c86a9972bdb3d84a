//! A compacted log on nodes that pack, copy snapshots and lose power: each key keeps its newest value, at its offset.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::history::History;
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, apply_all, follow, for_each_end, n_entries, receive, seeds};
use super::random::Random;
use crate::log::Origin;
use crate::log::for_tests::verify_on;
use crate::log::node::replica::{Checkpoint, Command, Extent, LogCopy, Replica};
use crate::log::{
    Header, LogError, LogId, LogName, LogSettings, NewRecord, Offset, PackOptions, PackStatus,
    Packed, Verdict,
};

pub(super) const LOG: LogId = LogId(7);
pub(super) const N_ROUNDS: usize = 30;
pub(super) const HOUR_US: u64 = 3_600_000_000;

/// The key that the first append sets, and that is deleted for good in round `DELETED_IN`.
const GONE: u8 = 99;
const DELETED_IN: usize = 12;

/// The offset of each live key's newest value.
type Table = BTreeMap<u8, u64>;

pub(super) struct Updates {
    history: History,
    /// For each offset the key, and whether the record deletes it.
    records: Vec<(u8, bool)>,
}

impl Updates {
    pub(super) fn random(seed: u64, n_rounds: usize) -> Updates {
        let random = &mut Random::new(seed);
        let mut updates = Updates { history: History::empty(), records: Vec::new() };
        let settings = LogSettings { compact: true, ..LogSettings::default() };
        updates.history.push(vec![(LOG, Command::Create(LogName::new("kv").unwrap(), settings))]);
        for round in 1..n_rounds {
            let mut batch = Vec::from_iter(
                (0..random.within(2..=3)).map(|_| (random.within(0..=5) as u8, random.happens(30))),
            );
            batch.extend([1, DELETED_IN].contains(&round).then_some((GONE, round > 1)));
            updates.append(&batch);
        }
        updates
    }

    fn append(&mut self, batch: &[(u8, bool)]) {
        let null = [Header { name: "proglog-null-value".to_owned(), value: Vec::new() }];
        let records = batch.iter().map(|(key, is_marker)| {
            let key = Some(std::slice::from_ref(key));
            match is_marker {
                true => NewRecord { key, headers: &null, ..NewRecord::default() },
                false => NewRecord { key, ..NewRecord::new(&[7; 200]) },
            }
        });
        let mut extent =
            Extent { append_offset: Offset(self.records.len() as u64), ..Extent::default() };
        let mut frames = Vec::new();
        extent.append(
            &mut frames,
            records,
            Origin::default(),
            self.history.rounds.len() as u64,
            u64::MAX,
        );
        self.history.push(vec![(LOG, Command::Append(frames.into(), None))]);
        self.records.extend(batch);
    }

    pub(super) fn node(&self, disk: &MemoryDisk, n_rounds: usize) -> Replica {
        let replica = node::create(disk);
        self.follow(&replica, n_rounds);
        replica
    }

    fn follow(&self, replica: &Replica, n_rounds: usize) {
        follow(replica, &self.history, n_rounds, &mut 0).unwrap();
    }

    /// A node with all rounds that has purged the marker of `GONE`.
    fn purged_node(&self) -> Replica {
        let replica = self.node(&MemoryDisk::new(true), N_ROUNDS);
        for hour in 1..=4 {
            pass(&replica, hour * HOUR_US, false).unwrap();
        }
        let marker = self.records.iter().position(|record| *record == (GONE, true)).unwrap();
        assert!(status(&replica).purged_to > Offset(marker as u64));
        replica
    }

    #[track_caller]
    pub(super) fn check(&self, replica: &Replica) {
        let Some(log) = replica.log(LOG) else { return };
        let next = log.extent().append_offset.0;
        let mut expected = Table::new();
        (0..next).for_each(|at| update(&mut expected, at, self.records[at as usize]));
        let mut found = Table::new();
        let mut end = 0;
        let mut scan = replica.with_log(&log, |log| log.committed().scan(Offset(0))).unwrap();
        while let Some(record) = scan.next_record() {
            let record = record.unwrap();
            update(&mut found, record.offset.0, (record.key.unwrap()[0], record.value.is_empty()));
            end = record.offset.0 + 1;
        }
        assert_eq!(found, expected, "OTHER VALUES");
        assert_eq!(end, next, "the last record is gone");
    }

    #[track_caller]
    fn restart(&self, disk: &MemoryDisk) -> Replica {
        let report = verify_on(Arc::new(disk.clone()), node::dir(), &|_| {}).unwrap();
        assert_ne!(report.verdict(), Verdict::Damaged, "{report:?}");
        let replica = node::open(disk).expect("a start");
        apply_all(&replica).unwrap();
        self.check(&replica);
        replica
    }
}

fn update(table: &mut Table, offset: u64, (key, is_marker): (u8, bool)) {
    _ = if is_marker { table.remove(&key) } else { table.insert(key, offset) };
}

fn status(replica: &Replica) -> PackStatus {
    replica.with_log(&replica.log(LOG).unwrap(), |log| Ok(log.pack_status())).unwrap()
}

fn pack(replica: &Replica, now_us: u64, compress: bool) -> Result<Packed, LogError> {
    let options = PackOptions {
        compact: true,
        compress: compress && cfg!(feature = "zstd"),
        retain_deletes: Some(Duration::from_secs(1)),
        memory_bytes: 1 << 16,
        now_us: Some(now_us),
        ..PackOptions::default()
    };
    let log = replica.log(LOG).unwrap();
    let progress = &mut |_| ControlFlow::Continue(());
    replica.with_log(&log, |open| replica.pack((&log, open), &options, now_us, progress))
}

pub(super) fn pass(replica: &Replica, now_us: u64, compress: bool) -> Result<Packed, LogError> {
    replica.seal(&replica.log(LOG).unwrap())?;
    replica.checkpoint()?;
    pack(replica, now_us, compress)
}

fn snapshot_of(replica: &Replica) -> Arc<Checkpoint> {
    replica.checkpoint().unwrap();
    replica.durable()
}

/// A node that copies the log of a snapshot, as a member of a cluster does.
struct Copying<'a> {
    follower: &'a Replica,
    snapshot: &'a Checkpoint,
    n_restarts: usize,
}

impl<'a> Copying<'a> {
    const fn new(follower: &'a Replica, snapshot: &'a Checkpoint) -> Copying<'a> {
        Copying { follower, snapshot, n_restarts: 0 }
    }

    /// Copies up to `n_responses` from a peer. Returns whether the snapshot may be installed.
    fn fetch(&mut self, peer: &Replica, n_responses: u64) -> Result<bool, LogError> {
        let entry = self.snapshot.catalog.logs().find(|log| log.id == LOG).unwrap();
        let extent = self.snapshot.logs[&LOG].extent;
        let source = peer.log(LOG).unwrap();
        let mut copy: LogCopy = self.follower.copy(&self.snapshot.catalog, entry, extent)?;
        for _ in 0..n_responses {
            let missing = copy.missing();
            let end = missing.end.min(missing.start.plus(5)).min(source.extent().append_offset);
            if end <= missing.start {
                break;
            }
            let frames = peer.with_log(&source, |log| log.read_frames(missing.start..end))?;
            if copy.is_stale_for(&frames) {
                copy.close()?;
                copy = self.follower.copy_afresh(&self.snapshot.catalog, entry, extent)?;
                self.n_restarts += 1;
            } else {
                copy.append(&frames)?;
            }
        }
        let is_whole = copy.missing().is_empty() && !copy.needs_later_snapshot();
        copy.close().map(|()| is_whole)
    }

    fn finish(&mut self, peer: &Replica) -> Result<(), LogError> {
        assert!(self.fetch(peer, 1000)?, "the copy never ends");
        self.follower.install(self.snapshot)
    }
}

/// The follower has `before` entries when it begins to copy, and `during` when it installs.
fn install_with_crashes(leader: &Replica, updates: &Updates, before: usize, during: usize) {
    let snapshot = snapshot_of(leader);
    let work = |disk: &MemoryDisk, n_calls| {
        let follower = updates.node(disk, before);
        assert!(Copying::new(&follower, &snapshot).fetch(leader, 1000).unwrap());
        updates.follow(&follower, during);
        disk.end_after(n_calls);
        let result = follower.install(&snapshot);
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        if !disk.has_ended() {
            disk.never_end();
            updates.check(&follower);
        }
        (follower, result.is_ok())
    };
    for_each_end(0, work, |disk, (_, is_installed), _| {
        let follower = updates.restart(disk);
        let names = follower.folder.dir.fs.list(&follower.folder.dir.path).unwrap_or_default();
        assert!(names.len() <= 1, "LEFT {names:?}");
        if n_entries(&follower) < N_ROUNDS {
            assert!(!is_installed, "an installed snapshot is lost");
            Copying::new(&follower, &snapshot).finish(leader).unwrap();
            updates.check(&follower);
        }
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_node_that_has_missed_a_purged_marker_replaces_its_log() {
    let updates = Updates::random(1, N_ROUNDS);
    install_with_crashes(&updates.purged_node(), &updates, 6, 6);
}

#[test]
fn entries_that_are_applied_during_a_copy_bring_no_deleted_key_back() {
    let updates = Updates::random(2, N_ROUNDS);
    install_with_crashes(&updates.purged_node(), &updates, 1, 6);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn packs_continue_the_records_of_a_node() {
    let updates = Updates::random(3, N_ROUNDS);
    let leader = updates.node(&MemoryDisk::new(true), N_ROUNDS);
    assert!(pass(&leader, HOUR_US, true).unwrap().n_removed > 0);
    install_with_crashes(&leader, &updates, 4, 4);
    install_with_crashes(&leader, &updates, 4, 8);
}

/// A node with all rounds whose records are compressed, but not compacted.
#[cfg(feature = "zstd")]
fn compressed_node(updates: &Updates) -> Replica {
    let replica = updates.node(&MemoryDisk::new(true), N_ROUNDS);
    let log = replica.log(LOG).unwrap();
    replica.seal(&log).unwrap();
    replica.checkpoint().unwrap();
    let options = PackOptions { compress: true, ..PackOptions::default() };
    let control = &mut |_| ControlFlow::Continue(());
    replica.with_log(&log, |open| replica.pack((&log, open), &options, 0, control)).unwrap();
    replica
}

#[cfg(feature = "zstd")]
#[test]
fn a_snapshot_leaves_no_record_of_a_compressed_log_unpacked() {
    let updates = Updates::random(10, N_ROUNDS);
    let plain = updates.node(&MemoryDisk::new(true), N_ROUNDS);
    for (leader, compresses) in [(compressed_node(&updates), false), (plain, true)] {
        let follower = updates.node(&MemoryDisk::new(true), 0);
        follower.set_compression(compresses);
        Copying::new(&follower, &snapshot_of(&leader)).finish(&leader).unwrap();
        updates.check(&follower);
        let status = status(&follower);
        assert_eq!(status.active_bytes + status.uncompressed_bytes, 0, "{status:?}");
    }
}

#[cfg(feature = "zstd")]
#[test]
fn a_snapshot_brings_what_the_time_index_of_its_source_knows() {
    let updates = Updates::random(12, N_ROUNDS);
    let offsets = Offset(0)..Offset(updates.records.len() as u64);
    let bounds_in = |replica: &Replica| {
        let index = replica.with_log(&replica.log(LOG).unwrap(), |log| Ok(log.view().time_index()));
        index.unwrap().bounds_of(offsets.clone())
    };
    for is_indexed in [false, true] {
        let leader = compressed_node(&updates);
        if is_indexed {
            let is_complete = leader.with_log(&leader.log(LOG).unwrap(), |log| {
                Ok(log.index_times(offsets.clone(), Duration::MAX))
            });
            assert!(is_complete.unwrap());
        }
        let follower = updates.node(&MemoryDisk::new(true), 0);
        Copying::new(&follower, &snapshot_of(&leader)).finish(&leader).unwrap();
        assert_eq!(bounds_in(&follower), bounds_in(&leader));
        assert_eq!(bounds_in(&follower).is_some(), is_indexed);
    }
}

#[cfg(feature = "zstd")]
#[test]
#[ignore = "slow; .ci/run runs it"]
fn compressed_packs_continue_a_log_that_has_grown_during_the_copy() {
    let updates = Updates::random(11, N_ROUNDS);
    install_with_crashes(&compressed_node(&updates), &updates, N_ROUNDS - 5, N_ROUNDS - 3);
}

#[test]
fn a_copy_starts_again_when_a_later_response_shows_a_purge() {
    let updates = Updates::random(4, N_ROUNDS);
    let unpacked = updates.node(&MemoryDisk::new(true), N_ROUNDS);
    let snapshot = snapshot_of(&unpacked);
    let follower = updates.node(&MemoryDisk::new(true), 0);
    let mut copying = Copying::new(&follower, &snapshot);
    assert!(!copying.fetch(&unpacked, 4).unwrap());
    copying.finish(&updates.purged_node()).unwrap();
    updates.check(&follower);
    assert_eq!(copying.n_restarts, 1);
}

#[test]
fn a_copy_that_was_compacted_beyond_its_snapshot_waits_for_a_later_one() {
    let updates = Updates::random(5, N_ROUNDS);
    let leader = updates.node(&MemoryDisk::new(true), 10);
    let early = snapshot_of(&leader);
    updates.follow(&leader, N_ROUNDS);
    pass(&leader, HOUR_US, false).unwrap();
    let [patient, hasty] = [(); 2].map(|()| updates.node(&MemoryDisk::new(true), 2));
    for follower in [&patient, &hasty] {
        assert!(!Copying::new(follower, &early).fetch(&leader, 1000).unwrap(), "ENDS EARLY");
    }
    assert!(hasty.install(&early).is_err(), "ENDS EARLY");
    Copying::new(&patient, &snapshot_of(&leader)).finish(&leader).unwrap();
    updates.check(&patient);
}

#[test]
fn a_pass_leaves_the_last_segment_of_the_checkpoint_alone() {
    let updates = Updates::random(6, N_ROUNDS);
    let disk = MemoryDisk::new(true);
    let replica = updates.node(&disk, 15);
    let last = snapshot_of(&replica).logs[&LOG].segment;
    (15..N_ROUNDS).for_each(|_| receive(&replica, &updates.history).unwrap());
    replica.wal().sync().and_then(|_| apply_all(&replica)).unwrap();
    assert!(pack(&replica, HOUR_US, true).unwrap().n_removed > 0);
    assert!(status(&replica).compacted_to <= last);
    let replica = updates.restart(&disk.after(End::PowerCut, &mut Random::new(6)));
    assert_eq!(n_entries(&replica), N_ROUNDS);
}

#[test]
fn a_pass_drops_the_records_that_the_cluster_has_truncated() {
    for (compact, is_packed_before) in [(true, false), (false, false), (true, true), (false, true)]
    {
        let mut updates = Updates::random(8, 2);
        updates.append(&[(50, false), (51, false), (52, false)]);
        let lowest = Offset(updates.records.len() as u64 - 1);
        // The history's own model doesn't know these records.
        updates.history.models.last_mut().unwrap().get_mut(&LOG).unwrap().lowest = lowest.0;
        updates.history.push(vec![(LOG, Command::Trim(lowest))]);
        let disk = MemoryDisk::new(true);
        let replica = updates.node(&disk, 3);
        let log = replica.log(LOG).unwrap();
        let pass = || {
            replica.seal(&log).unwrap();
            let before =
                replica.prepare_pass(&log, log.extent().append_offset, &mut true, 0).unwrap();
            let options = PackOptions { compact, compress: true, before, ..PackOptions::default() };
            let control = &mut |_| ControlFlow::Continue(());
            replica.with_log(&log, |open| replica.pack((&log, open), &options, 0, control)).unwrap()
        };
        if is_packed_before {
            pass();
        }
        updates.follow(&replica, 4);
        pass();
        let mut stored = replica.with_log(&log, |open| open.scan(open.lowest_offset())).unwrap();
        assert!(stored.position() < lowest, "the truncation ends within a segment");
        assert_eq!(stored.next_record().unwrap().unwrap().offset, lowest, "TRUNCATED records stay");
        assert_eq!(pass().n_segments, 0);
        let restarted = disk.after(End::PowerCut, &mut Random::new(8));
        let report = verify_on(Arc::new(restarted.clone()), node::dir(), &|_| {}).unwrap();
        assert_ne!(report.verdict(), Verdict::Damaged, "{report:?}");
        assert_eq!(node::open(&restarted).unwrap().log(LOG).unwrap().extent().first_local, lowest);
    }
}

#[test]
fn a_pass_takes_a_checkpoint_only_if_the_last_one_does_not_cover_it() {
    let updates = Updates::random(9, N_ROUNDS);
    let replica = updates.node(&MemoryDisk::new(true), 10);
    let log = replica.log(LOG).unwrap();
    replica.checkpoint().unwrap();
    replica.seal(&log).unwrap();
    let sealed = log.extent().append_offset;
    assert!(replica.prepare_pass(&log, sealed, &mut false, 0).unwrap() < sealed);
    let mut may_checkpoint = true;
    assert_eq!(replica.prepare_pass(&log, sealed, &mut may_checkpoint, 0).unwrap(), sealed);
    assert!(!may_checkpoint);

    receive(&replica, &updates.history).and_then(|_| apply_all(&replica)).unwrap();
    let durable = replica.durable();
    assert_eq!(replica.prepare_pass(&log, sealed, &mut true, 0).unwrap(), sealed);
    assert!(replica.applied() != durable.last && replica.durable() == durable);
}

#[test]
fn a_log_is_not_compacted_while_the_copy_of_a_peer_advances() {
    let replica = Updates::random(7, N_ROUNDS).node(&MemoryDisk::new(true), N_ROUNDS);
    let pass_after_request = |start, hour: u64| {
        replica.log(LOG).unwrap().note_copy(Offset(start), hour * HOUR_US);
        pass(&replica, hour * HOUR_US + 1, false).unwrap()
    };
    assert!(pass_after_request(0, 1).is_stopped);
    assert!(pass_after_request(5, 2).is_stopped);
    assert!(pass_after_request(5, 3).n_removed > 0, "a retry holds nothing");
    assert!(pass_after_request(0, 4).is_stopped, "a new copy does");
}

/// One step of a node that may lose power in the middle of it. Returns whether it has installed a snapshot.
fn step(
    updates: &Updates,
    [own, one, other]: [&Replica; 3],
    now_us: u64,
    random: &mut Random,
) -> Result<bool, LogError> {
    let peers = [one, other];
    let snapshot = peers[random.within(0..=1) as usize].durable();
    match random.within(0..=9) {
        0..=2 => {
            let end = n_entries(own) + random.within(1..=8) as usize;
            follow(own, &updates.history, end.min(updates.history.rounds.len()), &mut 0)?;
        }
        3..=4 => drop(pass(own, now_us, random.happens(50))?),
        5 => drop(pack(own, now_us, random.happens(50))?),
        _ if snapshot.next_index() > n_entries(own) as u64 => {
            let peer = peers[random.within(0..=1) as usize];
            if Copying::new(own, &snapshot).fetch(peer, random.within(1..=40))? {
                return own.install(&snapshot).map(|()| true);
            }
        }
        _ => {}
    }
    Ok(false)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_key_keeps_its_newest_value_through_passes_snapshots_and_power_cuts() {
    let mut n_installed = 0;
    let mut n_purged = 0;
    for seed in 0..4 * seeds().end {
        println!("seed {seed}");
        let updates = Updates::random(seed, 150);
        let random = &mut Random::new(seed);
        let new_node = || {
            let disk = MemoryDisk::new(seed % 2 == 0);
            (updates.node(&disk, 1), disk)
        };
        let mut nodes = [(); 3].map(|()| new_node());
        for hour in 1..200 {
            nodes.rotate_left(random.within(0..=2) as usize);
            if random.happens(15) {
                nodes[0].1.end_after(random.within(0..=60));
            }
            let result = step(&updates, nodes.each_ref().map(|it| &it.0), hour * HOUR_US, random);
            if nodes[0].1.has_ended() {
                let end = if random.happens(25) { End::Killed } else { End::PowerCut };
                let disk = nodes[0].1.after(end, random);
                nodes[0] = (updates.restart(&disk), disk);
                updates.follow(&nodes[0].0, 1);
            } else {
                nodes[0].1.never_end();
                n_installed += u32::from(result.unwrap());
                updates.check(&nodes[0].0);
            }
            n_purged += u32::from(status(&nodes[0].0).purged_to > Offset(0));
            if random.happens(2) {
                nodes[0] = new_node();
            }
        }
    }
    assert!(n_installed > 0 && n_purged > 0, "{n_installed} snapshots, {n_purged} purges");
}
