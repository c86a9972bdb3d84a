//! A node keeps what it has acknowledged, wherever it is stopped, and doesn't start with less.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::history::{self, History, seen_in};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, IDS, apply_all, follow, for_each_end, receive, restart, seeds};
use super::random::Random;
use crate::log::fs::{Access, FileSystem};
use crate::log::node::replica::{Command, Replica};
use crate::log::node::wal::Boundary;
use crate::log::{Commit, LogError, LogId, Observer, ObserverHandle, Offset, Recovery};

const N_ROUNDS: usize = 30;

#[test]
#[ignore = "slow; .ci/run runs it"]
fn every_acknowledged_entry_survives_a_crash_and_a_second_one() {
    for seed in seeds() {
        let history = History::random(seed, N_ROUNDS);
        let work = |disk: &MemoryDisk, n_calls| {
            let replica = node::create(disk);
            let mut n_acknowledged = 0;
            disk.end_after(n_calls);
            let result = follow(&replica, &history, N_ROUNDS, &mut n_acknowledged);
            assert!(result.is_ok() || disk.has_ended(), "{result:?}");
            // Return the replica, so that it isn't dropped yet. If the disk still works, dropping the replica would
            // change the files before they are checked.
            (replica, n_acknowledged)
        };
        for_each_end(seed, work, |disk, &(_, mut n_acknowledged), random| {
            if random.happens(50) {
                return drop(restart(disk, &history, n_acknowledged));
            }
            disk.end_after(random.within(0..=80));
            let result = node::open(disk).and_then(|replica| {
                follow(&replica, &history, N_ROUNDS, &mut n_acknowledged)?;
                replica.close()
            });
            assert!(result.is_ok() || disk.has_ended(), "{result:?}");
            restart(&disk.after(End::PowerCut, random), &history, n_acknowledged);
        });
    }
}

#[test]
fn a_deleted_log_stays_until_a_checkpoint_covers_its_deletion() {
    let gone = LogId(1);
    let mut history = History::empty();
    history.push(vec![history::create(gone, "gone"), history::append(gone, 0, 2)]);
    history.push(vec![(gone, Command::Delete)]);
    let work = |disk: &MemoryDisk, n_calls| {
        let replica = node::create(disk);
        follow(&replica, &history, 1, &mut 0).and_then(|()| replica.checkpoint()).unwrap();
        receive(&replica, &history).and_then(|()| apply_all(&replica)).unwrap();
        disk.end_after(n_calls);
        assert!(replica.checkpoint().is_ok() || disk.has_ended());
        replica
    };
    for_each_end(1, work, |disk, _, _| drop(restart(disk, &history, 1)));
}

/// Runs a closure within the next sync.
#[derive(Default)]
struct DuringSync(Mutex<Option<Box<dyn FnOnce() + Send>>>);

impl Observer for DuringSync {
    fn opened(&self, _: &Recovery, _: Duration) {}

    fn committed(&self, _: &Commit) {}

    fn synced(&self, _: Duration) {
        let work = self.0.lock().unwrap().take();
        work.into_iter().for_each(|work| work());
    }
}

#[test]
fn what_is_applied_during_a_checkpoint_waits_for_the_next_one() {
    let old = LogId(1);
    let gone = LogId(2);
    let new = LogId(3);
    let mut history = History::empty();
    history.push(vec![history::create(old, "old"), history::create(gone, "gone")]);
    history.push(vec![history::append(LogId::default(), 0, 2)]);
    let created = history::create(new, "new");
    history.push(vec![history::append(old, 0, 9), (gone, Command::Delete), created]);
    history.push(vec![history::append(new, 0, 1)]);
    let disk = MemoryDisk::new(true);
    let hook = Arc::default();
    let mut config = node::config();
    config.log.observer = Some(ObserverHandle::new(Arc::<DuringSync>::clone(&hook)));
    let created =
        Replica::create(Arc::new(disk.clone()), node::dir(), config, IDS, Boundary::default());
    let replica = Arc::new(created.unwrap());
    follow(&replica, &history, 1, &mut 0).and_then(|()| replica.checkpoint()).unwrap();
    follow(&replica, &history, 2, &mut 0).unwrap();
    receive(&replica, &history).and_then(|()| replica.wal().sync()).unwrap();
    let applier = Arc::clone(&replica);
    *hook.0.lock().unwrap() = Some(Box::new(move || apply_all(&applier).unwrap()));
    replica.checkpoint().unwrap();
    assert_eq!(seen_in(&replica), history.models[3]);
    follow(&replica, &history, 4, &mut 0).unwrap();
    assert_eq!(seen_in(&replica), history.models[4]);
    let random = &mut Random::new(1);
    (0..20).for_each(|_| drop(restart(&disk.after(End::PowerCut, random), &history, 4)));
}

fn files_below(disk: &MemoryDisk, dir: &Path) -> Vec<String> {
    let below = |entry: crate::log::fs::DirEntry| match entry.is_dir {
        true => files_below(disk, &dir.join(entry.name)),
        false => vec![dir.join(entry.name).display().to_string()],
    };
    disk.list(dir).unwrap().into_iter().flat_map(below).collect()
}

fn content(disk: &MemoryDisk, path: &str) -> Vec<u8> {
    let file = disk.open(Path::new(path), Access::Read).unwrap();
    let mut bytes = vec![0; file.len().unwrap().min(1 << 16) as usize];
    file.read_at(&mut bytes, 0).unwrap();
    bytes
}

#[test]
fn a_node_that_has_lost_a_file_has_everything_or_does_not_start() {
    let history = History::random(1, N_ROUNDS);
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    let random = &mut Random::new(1);
    follow(&replica, &history, N_ROUNDS, &mut 0).unwrap();
    let mut rejected = Vec::new();
    for path in files_below(&disk.after(End::Killed, random), node::dir()) {
        for is_removed in [true, false] {
            let disk = disk.after(End::Killed, random);
            let file = disk.open(Path::new(&path), Access::ReadWrite).unwrap();
            if is_removed { disk.remove_file(Path::new(&path)) } else { file.set_len(0) }.unwrap();
            match node::open(&disk) {
                Err(LogError::NodeDamaged { .. } | LogError::MemberDamaged { .. }) => {
                    rejected.push(path.clone());
                }
                Err(error) => panic!("without {path}: {error}"),
                Ok(replica) => {
                    apply_all(&replica).unwrap();
                    assert_eq!(seen_in(&replica), *history.last(), "without {path}");
                }
            }
        }
    }
    for needed in ["/raft/checkpoint", "/wal/raft/vote", "/logs/", "/node/raft/id"] {
        assert!(rejected.iter().any(|path| path.contains(needed)), "{needed} in {rejected:?}");
    }
}

#[test]
fn a_missing_checkpoint_is_not_taken_for_an_empty_one() {
    let disk = MemoryDisk::new(true);
    node::create(&disk).close().unwrap();
    disk.remove_file(Path::new("/node/raft/checkpoint")).unwrap();
    assert!(node::open(&disk).is_err_and(|error| error.code() == "member_damaged"), "STARTED");
}

#[test]
fn a_checkpoint_that_is_older_than_the_wal_is_rejected() {
    let history = History::random(1, N_ROUNDS);
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    let path = "/node/raft/checkpoint";
    follow(&replica, &history, 5, &mut 0).unwrap();
    let old = content(&disk, path);
    follow(&replica, &history, N_ROUNDS, &mut 0).and_then(|()| replica.close()).unwrap();
    let file = disk.open(Path::new(path), Access::ReadWrite).unwrap();
    file.set_len(0).and_then(|()| file.write_at(&old, 0)).unwrap();
    let error = node::open(&disk).unwrap_err().to_string();
    assert!(error.contains("raft/checkpoint is older than its WAL"), "{error}");
}

#[test]
fn trimmed_and_deleted_records_leave_the_disk() {
    let kept = LogId::default();
    let gone = LogId(1);
    let mut history = History::empty();
    history.push(vec![history::create(gone, "gone"), history::append(gone, 0, 3)]);
    history.push(vec![history::append(kept, 0, 3)]);
    history.push(vec![(gone, Command::Delete), (kept, Command::Trim(Offset(3)))]);
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    follow(&replica, &history, 3, &mut 0).unwrap();
    let has_records = || {
        let has_one = |path: &String| content(&disk, path).windows(8).any(|at| at == b" of log ");
        files_below(&disk, node::dir()).iter().any(has_one)
    };
    let much_later = u64::MAX / 2;
    assert!(replica.needs_checkpoint(0) && has_records());
    replica.checkpoint().unwrap();
    let last = replica.purge_limit(much_later).unwrap().expect("entries to purge");
    replica.wal().purge(replica.wal().id_at(last).unwrap().unwrap()).unwrap();
    assert!(!replica.needs_checkpoint(much_later) && !has_records());
}
