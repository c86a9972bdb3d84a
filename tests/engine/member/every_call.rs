//! Each call of a node that changes something fails once, or the power fails before it. When the log is opened again,
//! the node has kept its promises, and follows the leader.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use proglog::testing::log::fs::{FileSystem, OsFileSystem};
use proglog::testing::log::member::{Boundary, MemberLog, NewEntry, Payload, Vote};
use proglog::testing::log::{LogConfig, LogError, NewRecord, Offset, verify_on};

use super::calls::{id, new_member};
use super::cluster::{CLUSTER, Cluster};
use super::promises::Promises;
use super::random::Random;
use crate::after_power_cut::Survivors;
use crate::disk::{Call, Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, seed, small_segments};

const EIO: i32 = 5;
const ENOSPC: i32 = 28;

/// A node and its cluster, as far as the program has come.
struct World {
    cluster: Cluster,
    promises: Promises,
    is_done: bool,
}

fn open_or_create(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<MemberLog, LogError> {
    match MemberLog::open_on(Arc::clone(&fs), dir, small_segments()) {
        Err(LogError::NotAMember { .. } | LogError::NoSuchLog { .. }) => {
            MemberLog::create_on(fs, dir, small_segments(), (2, CLUSTER), &Boundary::default())
        }
        result => result,
    }
}

/// Does everything that a node does, until a call fails.
fn run(disk: &Disk, dir: &Path) -> World {
    let cluster = Cluster::new(Offset(0));
    let mut world = World { cluster, promises: Promises::default(), is_done: false };
    world.is_done = world.run_until_failure(disk, dir).is_ok();
    world
}

impl World {
    fn run_until_failure(&mut self, disk: &Disk, dir: &Path) -> Result<(), LogError> {
        let World { cluster, promises, .. } = self;
        let mut random = Random::new(7);
        let mut append = |cluster: &mut Cluster, n_entries| {
            (0..n_entries).for_each(|_| cluster.append(&mut random));
        };
        let fs = Arc::new(disk.clone());
        let log = open_or_create(fs.clone(), dir)?;
        promises.opened(&log);

        // The first leader commits some of its entries.
        cluster.elect_with_committed();
        append(cluster, 9);
        promises.save_vote(&log, Vote { term: cluster.term, node: Some(1), committed: false })?;
        promises.catch_up(&log, cluster)?;
        cluster.commit(6);
        log.commit(5)?;

        // The next leader doesn't have the others. The node votes while its newest ones aren't durable yet.
        let n_before = cluster.log().len();
        (1..=4).for_each(|number| cluster.append_values(&[&[number; 400], &[number; 200]]));
        promises.append(&log, &cluster.log()[n_before..])?;
        cluster.elect_with_committed();
        append(cluster, 7);
        promises.save_vote(&log, Vote { term: cluster.term, node: Some(3), committed: true })?;
        log.save_committed()?;
        promises.catch_up(&log, cluster)?;
        cluster.commit(12);
        log.commit(11)?;
        promises.purge(&log, cluster.log()[8].id())?;
        log.close()?;
        drop(log);

        // While this node was away, the cluster has moved its snapshot past the end of this log.
        let log = open_or_create(fs, dir)?;
        promises.opened(&log);
        cluster.elect_with_committed();
        append(cluster, 9);
        cluster.commit(20);
        promises.install(&log, &cluster.boundary_after(18))?;
        promises.catch_up(&log, cluster)?;
        log.close()
    }
}

/// Opens the log, which has kept the node's promises, and lets it catch up with the leader.
fn assert_goes_on(
    fs: Arc<dyn FileSystem>,
    dir: &Path,
    world: &World,
    promises: &mut Promises,
    what: &str,
) -> MemberLog {
    let log = open_or_create(fs, dir).unwrap_or_else(|error| panic!("{what}: {error}"));
    promises.opened(&log);
    promises.check(&log, &world.cluster);
    promises.catch_up(&log, &world.cluster).unwrap_or_else(|error| panic!("{what}: {error}"));
    promises.check(&log, &world.cluster);
    log
}

/// Runs the program with the fault at one call after another, until it ends before the fault.
fn at_each_call(fault: Fault, check: impl Fn(&LogDir, &Disk, &World, &str)) {
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::with_fault(at, fault);
        let world = run(&disk, &dir.path());
        let what = format!("{fault:?} at {:?} {at}", disk.hit());
        check(&dir, &disk, &world, &what);
        if disk.hit().is_none() {
            assert!(world.is_done && at > 100, "{what}");
            println!("{at} calls of a member met {fault:?}: 0 lost, 0 wrong");
            return;
        }
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_call_breaks_no_promise() {
    at_each_call(Fault::Once(EIO), |dir, _, world, what| {
        let mut promises = world.promises.clone();
        assert_goes_on(Arc::new(OsFileSystem), &dir.path(), world, &mut promises, what);
    });
}

/// The system treats pages as clean that a failed sync couldn't write. So the next start must not believe what it
/// reads.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_failed_call_and_a_power_cut_after_the_next_start_break_no_promise() {
    at_each_call(Fault::Once(EIO), |dir, disk, world, what| {
        disk.free_space();
        let mut promises = world.promises.clone();
        let fs = Arc::new(disk.clone());
        let _log = assert_goes_on(fs, &dir.path(), world, &mut promises, what);
        let after = LogDir::quick();
        disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
        assert_goes_on(Arc::new(OsFileSystem), &after.path(), world, &mut promises, what);
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_full_disk_breaks_no_promise() {
    at_each_call(Fault::Full, |dir, _, world, what| {
        let mut promises = world.promises.clone();
        assert_goes_on(Arc::new(OsFileSystem), &dir.path(), world, &mut promises, what);
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_breaks_no_promise() {
    let seed = seed();
    at_each_call(Fault::PowerCut, |dir, disk, world, what| {
        let Some(left) = disk.content_at_power_cut() else { return };
        for_each_outcome(&left, dir, seed, |after, outcome| {
            let what = format!("{what}, {outcome}");
            let mut promises = world.promises.clone();
            assert_goes_on(Arc::new(OsFileSystem), &after.path(), world, &mut promises, &what);
        });
    });
}

/// What the first program has written, but not synced, is there when the next one starts. The power may fail later.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_kill_and_a_power_cut_after_the_next_start_break_no_promise() {
    at_each_call(Fault::PowerCut, |dir, disk, world, what| {
        disk.free_space();
        let mut promises = world.promises.clone();
        let log = open_or_create(Arc::new(disk.clone()), &dir.path()).expect(what);
        promises.opened(&log);
        let after = LogDir::quick();
        disk.content().lay_out(dir.parent(), after.parent(), Survivors::Synced);
        assert_goes_on(Arc::new(OsFileSystem), &after.path(), world, &mut promises, what);
    });
}

/// Follows a new leader. After a failure it can be retried, like [`begin_after_snapshot`].
fn follow(log: &MemberLog, world: &mut World) -> Result<(), LogError> {
    let World { cluster, promises, .. } = world;
    promises.save_vote(log, Vote { term: cluster.term, node: Some(1), committed: true })?;
    promises.catch_up(log, cluster)?;
    promises.purge(log, cluster.log()[3].id())
}

/// Follows a leader that has no longer what this node lacks.
fn begin_after_snapshot(log: &MemberLog, world: &mut World) -> Result<(), LogError> {
    let World { cluster, promises, .. } = world;
    promises.install(log, &cluster.boundary_after(cluster.n_committed))?;
    promises.catch_up(log, cluster)
}

/// Lets the disk be full from one call after another on, until there is free space and the node resumes. Returns how
/// many nodes couldn't.
fn count_lasting_failures(run: fn(&MemberLog, &mut World) -> Result<(), LogError>) -> usize {
    let mut n_resumed = 0;
    let mut n_lasting = 0;
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = open_or_create(Arc::new(disk.clone()), &dir.path()).expect("a new member");
        let mut cluster = Cluster::new(Offset(0));
        let mut promises = Promises::default();
        let mut random = Random::new(7);
        cluster.elect_with_committed();
        (0..9).for_each(|_| cluster.append(&mut random));
        promises.catch_up(&log, &cluster).expect("the entries of the first leader");
        cluster.commit(6);
        cluster.elect_with_committed();
        (0..15).for_each(|_| cluster.append(&mut random));
        cluster.commit(15);
        let mut world = World { cluster, promises, is_done: false };
        disk.meet(at, Fault::Full);
        let is_stopped = run(&log, &mut world).is_err();
        if disk.hit().is_none() {
            println!("{at} calls found a full disk: {n_resumed} members resumed, {n_lasting} not");
            assert!(n_resumed > 10, "{n_resumed} resumed");
            return n_lasting;
        }
        disk.free_space();
        if is_stopped && log.resume().is_ok() {
            world.promises.check(&log, &world.cluster);
            let again = run(&log, &mut world);
            again.unwrap_or_else(|error| panic!("{at}: resumed, but doesn't continue: {error}"));
            world.promises.check(&log, &world.cluster);
            n_resumed += 1;
        } else {
            n_lasting += usize::from(is_stopped);
        }
    }
    unreachable!("there are fewer calls")
}

#[test]
fn a_member_that_resumes_after_a_full_disk_follows_the_leader_again() {
    assert_eq!(count_lasting_failures(follow), 0);
}

#[test]
fn a_member_that_was_emptied_on_a_full_disk_resumes() {
    assert_eq!(count_lasting_failures(begin_after_snapshot), 0);
}

/// A full disk has space for the first of two batches, so both are rejected, and what was written of them can't be cut
/// off. The next leader's blank entry, which fits, takes their place.
#[test]
fn rejected_batches_do_not_come_back_in_place_of_a_later_entry() {
    let seed = seed();
    let mut n_rejected = 0;
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = open_or_create(Arc::new(disk.clone()), &dir.path()).expect("a new member");
        let mut cluster = Cluster::new(Offset(0));
        let mut promises = Promises::default();
        cluster.elect_with_committed();
        cluster.append_values(&[&[1; 100]]);
        promises.catch_up(&log, &cluster).expect("the entries of the first leader");
        cluster.commit(2);
        cluster.append_values(&[&[2; 10]]);
        cluster.append_values(&[&[3; 400]]);
        disk.meet(at, Fault::Full);
        disk.fail_next(Call::SetLen, ENOSPC);
        let is_rejected = promises.append(&log, &cluster.log()[2..]).is_err();
        if disk.hit().is_none() {
            assert!(n_rejected > 0, "no call has found a full disk");
            return;
        }
        disk.free_space();
        cluster.elect_with_committed();
        if !is_rejected || promises.append(&log, &cluster.log()[2..]).is_err() {
            continue;
        }
        n_rejected += 1;
        let world = World { cluster, promises, is_done: true };
        for_each_outcome(&disk.content(), &dir, seed, |after, outcome| {
            let fs = Arc::new(OsFileSystem);
            let mut promises = world.promises.clone();
            let what = format!("full at {at}, {outcome}");
            assert_goes_on(fs, &after.path(), &world, &mut promises, &what);
        });
    }
}

/// The store has zeros for later batches. If they stayed there, the log would look as if it hadn't been closed.
#[test]
fn a_member_whose_index_had_no_space_is_closed_cleanly() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let fs = Arc::new(disk.clone());
    let config = LogConfig::default();
    let log =
        MemberLog::create_on(fs.clone(), &dir.path(), config.clone(), (1, 7), &Boundary::default());
    let log = log.expect("a new member");
    let append = |index, n_records| {
        let records = vec![NewRecord::new(b"x"); n_records];
        let payload = Payload::Batch(&records);
        log.append(&[NewEntry { id: id(index, 1), payload }])
    };
    for index in 0..10 {
        append(index, 1).expect("a batch");
        log.sync().expect("a sync");
    }
    // More than the index has space for, also once the zeros are freed.
    disk.fail_next(Call::Reserve, ENOSPC);
    disk.fail_next(Call::Reserve, ENOSPC);
    assert_eq!(append(10, 6000).expect_err("the disk is full").code(), "disk_full");
    log.resume().expect("there is free space");
    append(10, 6000).expect("the same batch");
    log.close().expect("a closed log");
    drop(log);
    let log = MemberLog::open_on(fs, &dir.path(), config).expect("the member");
    assert!(log.recovery().is_clean(), "{:?}", log.recovery());
}

/// Whether there is a segment of which the node needs no record.
fn has_old_segment(log: &MemberLog, dir: &Path) -> bool {
    let names = std::fs::read_dir(dir).expect("a directory").flatten().map(|entry| entry.path());
    let stores = names.filter(|name| name.extension().is_some_and(|kind| kind == "store"));
    let base = |name: PathBuf| name.file_stem()?.to_str()?.parse::<u64>().ok();
    let mut bases: Vec<u64> = stores.filter_map(base).collect();
    bases.sort_unstable();
    bases.get(1).is_some_and(|second| *second <= log.boundary().next_offset.0)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn segments_that_could_not_be_removed_go_with_the_next_call() {
    let mut n_left = 0;
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::default();
        let log = open_or_create(Arc::new(disk.clone()), &dir.path()).expect("a new member");
        let mut cluster = Cluster::new(Offset(0));
        let mut promises = Promises::default();
        cluster.elect_with_committed();
        (0..30).for_each(|_| cluster.append_values(&[&[7; 400], &[7; 400]]));
        cluster.commit(30);
        promises.catch_up(&log, &cluster).expect("all entries");
        disk.meet(at, Fault::Once(EIO));
        let purged = log.purge(cluster.log()[25].id());
        if disk.hit().is_none() {
            assert!(n_left > 0, "segments are removed");
            return;
        }
        if purged.is_err() && log.refusal().is_none() {
            n_left += usize::from(has_old_segment(&log, &dir.path()));
            log.purge(cluster.log()[25].id()).expect("they can be removed now");
            assert!(!has_old_segment(&log, &dir.path()), "{at}: an old segment is still there");
        }
    }
}

/// Nor does it fail on a medium that can't sync a directory.
#[test]
fn a_check_of_a_member_changes_nothing() {
    let dir = LogDir::quick();
    drop(new_member(&dir, small_segments()));
    let disk = Disk::with_fault(0, Fault::Once(22));
    let report = verify_on(Arc::new(disk.clone()), &dir.path(), &|_| {}).expect("a report");
    assert_eq!((report.findings, disk.hit()), (Vec::new(), None));
}
