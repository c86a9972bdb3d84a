//! New logs cost the applier no sync, and are there after any power cut that follows a checkpoint.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use std::{io, thread};

use super::history::{self, History};
use super::memory_disk::{End, MemoryDisk};
use super::node::{self, apply_all, follow, for_each_end, receive, restart};
use super::random::Random;
use super::snapshots::copy;
use crate::log::fs::{Access, FileSystem};
use crate::log::node::replica::{Command, Replica, ReplicaConfig};
use crate::log::node::wal::Boundary;
use crate::log::system::fs::write_full;
use crate::log::system::simulated::disk_call::Call;
use crate::log::{LogId, Offset};

/// Creates five logs. With two open at a time, one is then closed with records, two are open, and two have never been
/// opened.
fn new_logs() -> History {
    let mut history = History::empty();
    let creations = (1..=5).map(|id| history::create(LogId(id), &format!("log-{id}")));
    history.push(creations.collect());
    history.push((1..=3).map(|id| history::append(LogId(id), 0, 2)).collect());
    history
}

fn cut_often(disk: &MemoryDisk, history: &History) {
    let random = &mut Random::new(1);
    for _ in 0..30 {
        restart(&disk.after(End::PowerCut, random), history, history.rounds.len());
    }
}

#[test]
fn creating_logs_and_their_first_appends_take_no_sync() {
    let mut history = History::empty();
    history.push(vec![history::create(LogId(1), "a"), history::create(LogId(2), "b")]);
    history.push(vec![history::append(LogId(1), 0, 2), history::append(LogId(2), 0, 2)]);
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    (0..2).try_for_each(|_| receive(&replica, &history)).unwrap();
    replica.wal().sync().unwrap();
    let n_syncs = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_syncs);
    disk.intercept(move |call, _| {
        counted
            .fetch_add(usize::from(matches!(call, Call::Sync | Call::SyncDir)), Ordering::SeqCst);
        Ok(())
    });

    apply_all(&replica).unwrap();

    assert_eq!(n_syncs.load(Ordering::SeqCst), 0);
    cut_often(&disk, &history);
}

#[test]
fn new_logs_survive_a_crash_at_each_call_up_to_their_checkpoint() {
    let history = new_logs();
    let work = |disk: &MemoryDisk, n_calls| {
        let replica = node::create(disk);
        (0..2).try_for_each(|_| receive(&replica, &history)).unwrap();
        replica.wal().sync().unwrap();
        disk.end_after(n_calls);
        assert!(
            apply_all(&replica).and_then(|()| replica.checkpoint()).is_ok() || disk.has_ended()
        );
        replica
    };
    for_each_end(1, work, |disk, _, random| {
        // A kill leaves names that aren't durable, which the second life must not rely on.
        let replica = restart(disk, &history, 2);
        replica.checkpoint().unwrap();
        restart(&disk.after(End::PowerCut, random), &history, 2);
    });
}

#[test]
fn a_checkpoint_syncs_new_logs_whether_they_are_open_or_closed() {
    let history = new_logs();
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    follow(&replica, &history, 2, &mut 0).and_then(|()| replica.checkpoint()).unwrap();
    cut_often(&disk, &history);
}

#[test]
fn a_checkpoint_syncs_the_empty_store_of_a_new_log_unless_that_was_removed() {
    let history = new_logs();
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    follow(&replica, &history, 2, &mut 0).unwrap();
    let [empty, removed] =
        [4, 5].map(|id| replica.log(LogId(id)).unwrap().dir.store_path(Offset(0)));
    disk.remove_file(&removed).unwrap();
    let n_syncs = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&n_syncs);
    disk.intercept(move |call, path| {
        counted.fetch_add(usize::from(call == Call::Sync && path == empty), Ordering::SeqCst);
        Ok(())
    });

    replica.checkpoint().unwrap();

    assert_eq!(n_syncs.load(Ordering::SeqCst), 1);
}

/// The snapshot adds nothing to the new logs and brings no other one, so only their own syncs make them durable.
#[test]
fn a_snapshot_syncs_the_new_logs_that_it_keeps() {
    let mut history = new_logs();
    history.push(vec![history::set_cursor(LogId(1), 1)]);
    let leader = node::create(&MemoryDisk::new(true));
    follow(&leader, &history, 3, &mut 0).and_then(|()| leader.checkpoint()).unwrap();
    let disk = MemoryDisk::new(true);
    let follower = node::create(&disk);
    follow(&follower, &history, 2, &mut 0).unwrap();

    copy(&leader, &leader.durable(), &follower).unwrap();
    follower.install(&leader.durable()).unwrap();

    cut_often(&disk, &history);
}

#[test]
fn a_new_log_that_is_deleted_during_its_checkpoint_is_synced_all_the_same() {
    let mut history = new_logs();
    history.push(vec![(LogId(5), Command::Delete)]);
    let disk = MemoryDisk::new(true);
    let replica = Arc::new(node::create(&disk));
    follow(&replica, &history, 2, &mut 0).unwrap();
    receive(&replica, &history).and_then(|()| replica.wal().sync()).unwrap();
    let applier = Arc::downgrade(&replica);
    disk.intercept(move |call, _| {
        if call == Call::SyncDir {
            applier.upgrade().inspect(|replica| apply_all(replica).unwrap());
        }
        Ok(())
    });

    replica.checkpoint().unwrap();

    assert!(replica.log(LogId(5)).is_none() && replica.durable().logs.contains_key(&LogId(5)));
    cut_often(&disk, &history);
}

#[test]
fn no_checkpoint_follows_a_failed_sync_of_a_new_log() {
    let history = new_logs();
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    follow(&replica, &history, 2, &mut 0).unwrap();
    disk.intercept(|call, path| match call == Call::SyncDir && path.starts_with("/node/logs") {
        true => Err(io::Error::from_raw_os_error(5)),
        false => Ok(()),
    });
    replica.checkpoint().unwrap_err();
    disk.intercept(|_, _| Ok(()));
    replica.checkpoint().unwrap_err();
    cut_often(&disk, &history);
}

#[test]
fn a_log_whose_creation_met_a_full_disk_is_created_later() {
    let history = new_logs();
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    (0..2).try_for_each(|_| receive(&replica, &history)).unwrap();
    disk.intercept(|call, path| match call == Call::Create && path.ends_with("0.index") {
        true => Err(io::Error::from_raw_os_error(28)),
        false => Ok(()),
    });
    assert!(apply_all(&replica).unwrap_err().is_full_disk());
    disk.intercept(|_, _| Ok(()));
    apply_all(&replica).and_then(|()| replica.checkpoint()).unwrap();
    cut_often(&disk, &history);
}

#[test]
fn a_damaged_log_that_the_replay_does_not_need_lets_the_node_start_after_a_crash() {
    let mut history = History::empty();
    history.push(vec![history::create(LogId(1), "idle")]);
    history.push(vec![history::append(LogId(1), 0, 2)]);
    let disk = MemoryDisk::new(true);
    let replica = node::create(&disk);
    (0..2).try_for_each(|_| receive(&replica, &history)).unwrap();
    apply_all(&replica).and_then(|()| replica.checkpoint()).unwrap();

    let crashed = disk.after(End::Killed, &mut Random::new(1));
    let outcomes = replica.log(LogId(1)).unwrap().dir.path.join("outcomes");
    let file = crashed.open(&outcomes, Access::CreateNew).unwrap();
    write_full(&*file, b"these are no outcomes", 0).unwrap();

    let restarted = node::open(&crashed).unwrap();
    assert!(restarted.with_log(&restarted.log(LogId(1)).unwrap(), |_| Ok(())).is_err());
}

/// Counts the syncs of logs that the calling thread does during `work`, and those of other threads.
fn count_syncs(disk: &MemoryDisk, work: impl FnOnce()) -> [usize; 2] {
    let caller = thread::current().id();
    let counts = Arc::new([AtomicUsize::new(0), AtomicUsize::new(0)]);
    let counted = Arc::clone(&counts);
    disk.intercept(move |call, path| {
        if matches!(call, Call::Sync | Call::SyncDir) && path.starts_with("/node/logs") {
            let is_caller = thread::current().id() == caller;
            counted[usize::from(!is_caller)].fetch_add(1, Ordering::Relaxed);
            // The caller's disk is slow, so that it takes little of the work even if the other threads start late.
            if is_caller {
                thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    });
    work();
    counts.each_ref().map(|count| count.load(Ordering::Relaxed))
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_checkpoint_and_a_start_after_a_crash_overlap_the_syncs_of_many_logs() {
    let ids = || (1..=256).map(LogId);
    let mut history = History::empty();
    history
        .push_unmodelled(ids().map(|id| history::create(id, &format!("log-{}", id.0))).collect());
    for next in 0..2 {
        history.push_unmodelled(ids().map(|id| history::append(id, next, 1)).collect());
    }
    let disk = MemoryDisk::new(true);
    let config = || ReplicaConfig { max_open_logs: 1000, ..ReplicaConfig::default() };
    let replica = Replica::create(
        Arc::new(disk.clone()),
        node::dir(),
        config(),
        node::IDS,
        Boundary::default(),
    )
    .unwrap();
    let apply_next = || receive(&replica, &history).and_then(|()| apply_all(&replica)).unwrap();
    // A step without other threads leaves more than a quarter of all syncs to the caller.
    let is_overlapped = |[own, others]: [usize; 2]| own * 3 < others;

    apply_next();
    apply_next();
    let of_checkpoint = count_syncs(&disk, || replica.checkpoint().unwrap());
    assert!(is_overlapped(of_checkpoint), "{of_checkpoint:?}");

    apply_next();
    replica.wal().sync().unwrap();
    let crashed = disk.after(End::Killed, &mut Random::new(1));
    let of_start = count_syncs(&crashed, || {
        let restarted = Replica::open(Arc::new(crashed.clone()), node::dir(), config()).unwrap();
        apply_all(&restarted).unwrap();
        assert!(ids().all(|id| restarted.log(id).unwrap().extent().append_offset == Offset(2)));
        crashed.intercept(|_, _| Ok(()));
    });
    assert!(is_overlapped(of_start), "{of_start:?}");
}
