//! A member without others.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use super::cluster::{TIMEOUT, until};
use super::device::{Device, FullFor};
use super::history::batch;
use super::rounds::{Outcome, decide};
use crate::cluster::NodeLimits;
use crate::cluster::member::request::LeaderRequest;
use crate::cluster::member::sequencer::Sequencer;
use crate::cluster::peers::channels::Channels;
use crate::cluster::peers::local_damage::Damage;
use crate::cluster::peers::peer::Peer;
use crate::cluster::raft::{Consensus, Links, ProposeError, Timing};
use crate::cluster::runtime::thread::TaskThread;
use crate::log::fs::{FileSystem, OsFileSystem};
use crate::log::node::replica::{Replica, ReplicaConfig};
use crate::log::node::wal::Boundary;
use crate::log::{Change, LogId, LogName, Offset, SettingsChange};
use crate::service::Producer;
use crate::service::{Append, Records};
use crate::wire::peers::{EntryId, Incarnation, RaftVote, VoteRequest};

/// Starts a member of a cluster that isn't bootstrapped.
pub(crate) async fn start(dir: &Path) -> (Consensus, Links) {
    start_on(Arc::new(OsFileSystem), dir).await
}

async fn start_on(fs: Arc<dyn FileSystem>, dir: &Path) -> (Consensus, Links) {
    let log = Replica::create(fs, dir, ReplicaConfig::default(), (7, 1), Boundary::default());
    let thread = TaskThread::start("raft").expect("a thread");
    let links = Links {
        cluster: 1,
        from: 7,
        incarnation: Incarnation::default(),
        channels: Arc::new(Channels::new(None, thread.runtime().clone())),
        peer_table: Arc::default(),
        damage: Arc::new(Damage::new("".as_ref(), None)),
        quorum: Default::default(),
    };
    let log = Arc::new(log.expect("a new member"));
    let consensus = Consensus::start(log, links.clone(), Timing::default(), thread).await;
    (consensus.expect("a member that starts"), links)
}

/// Starts the only member of a cluster.
async fn bootstrap_on(fs: Arc<dyn FileSystem>, dir: &Path) -> Consensus {
    let (consensus, _) = start_on(fs, dir).await;
    consensus.bootstrap(BTreeMap::from([(7, Peer::default())])).await.expect("a cluster of one");
    // The membership is an entry, too, and can't be changed before that is committed.
    until("it leads", || consensus.log.read_index_if_alone().map(drop)).await;
    consensus
}

/// The only member of a cluster, which commits nothing until the closure is called.
pub(crate) async fn stalled(dir: &Path) -> (Consensus, impl FnOnce() + use<>) {
    let device = Device::default();
    let consensus = bootstrap_on(Arc::new(device.clone()), dir).await;
    until("its term has begun", || consensus.settled_term()).await;
    device.hang();
    (consensus, move || device.resume())
}

async fn propose(
    consensus: &Consensus,
    n_records: usize,
) -> impl Future<Output = Result<Outcome, ProposeError>> + use<> {
    let (round, outcome) = decide(consensus.replica(), &batch("x", n_records, None));
    let executed = consensus.propose(round).await;
    async move { executed.await.map(|()| outcome) }
}

/// Takes a checkpoint, and purges all of the WAL.
async fn purge(consensus: &Consensus, before_purge: impl FnOnce()) -> u64 {
    let last = consensus.wal().last().expect("an entry").index;
    consensus.compact(true, None).await;
    let is_built = |metrics: &openraft::RaftMetrics<_>| metrics.snapshot.is_some();
    consensus.raft.wait(Some(TIMEOUT)).metrics(is_built, "a checkpoint").await.expect("in time");
    before_purge();
    consensus.compact(false, Some(last)).await;
    last
}

/// Appends a record for each of these offsets.
async fn append(consensus: &Consensus, offsets: Range<u64>) {
    for offset in offsets {
        let outcome = propose(consensus, 1).await.await.expect("a quorum");
        assert_eq!(outcome, Outcome::Appended(Offset(offset)));
    }
}

#[tokio::test]
async fn a_panic_of_openraft_is_a_failure_of_the_member() {
    let dir = tempfile::tempdir().expect("a directory");
    let (consensus, _) = start(dir.path()).await;
    assert_eq!(consensus.status().failure, None);
    let defect = consensus.raft.with_raft_state(|_| panic!("a defect")).await;
    defect.map(|(): ()| ()).expect_err("it has ended");
    let failure = consensus.status().failure.expect("a failure");
    assert!(failure.contains("defect"), "{failure}");
}

/// Nothing else touches the disk meanwhile, so the leader would otherwise keep leading and commit nothing.
#[tokio::test]
async fn a_disk_that_hangs_while_producers_are_read_counts_as_stalled() {
    let dir = tempfile::tempdir().expect("a directory");
    let device = Device::default();
    let consensus = bootstrap_on(Arc::new(device.clone()), &dir.path().join("log")).await;
    until("its term has begun", || consensus.settled_term()).await;
    let start = || {
        Sequencer::start(&consensus, NodeLimits::default(), 1000, Arc::default(), Arc::default())
    };
    let name = LogName::new("orders").expect("a name");
    let id = LogId(1);
    let first = start();
    let append = |producer| {
        Arc::new(LeaderRequest::Append {
            log: (name.clone(), id),
            append: Append::new(Records::Separate(batch("x", 1, None)), producer),
        })
    };
    let create =
        Change::Create { name: name.clone(), id, settings: Default::default(), max_logs: 1 };
    first.submit(Arc::new(LeaderRequest::Change(create))).await;
    first.submit(append(None)).await;
    // This closes the log.
    let configure = Change::Configure { name: name.clone(), id, change: SettingsChange::default() };
    first.submit(Arc::new(LeaderRequest::Change(configure))).await;
    consensus.replica().log(id).expect("the log").forget_producers();
    device.hang_at_list();
    let second = start();
    let last = consensus.wal().last();
    let appended = second.submit(append(Producer::key("", b"7").ok()));
    let stall = || consensus.log.waits.longest().filter(|wait| wait.as_millis() > 100);
    until("the stall is noticed", stall).await;
    assert_eq!(consensus.wal().last(), last, "it hangs before the round is proposed");
    device.resume();
    appended.await;
}

#[tokio::test]
async fn a_sole_voter_acknowledges_what_is_durable() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("log");
    let device = Device::default();
    let consensus = bootstrap_on(Arc::new(device.clone()), &path).await;
    append(&consensus, 0..3).await;
    device.cut_power();
    consensus.close().await.expect_err("nothing can be written any more");
    let log = Arc::downgrade(consensus.replica());
    drop(consensus);
    until("nobody uses the log", || (log.strong_count() == 0).then_some(())).await;
    device.turn_on(|_| 0);
    let log = Replica::open(Arc::new(device), &path, ReplicaConfig::default()).expect("a log");
    assert_eq!(
        log.wal().last().map(|last| last.index),
        Some(4),
        "members, a blank entry, 3 batches"
    );
}

#[tokio::test]
async fn a_sole_member_says_that_its_disk_is_full_and_continues_once_there_is_space() {
    // The first record needs an index, which is made first.
    for (full_for, file) in [(FullFor::Records, "0.store"), (FullFor::Everything, "0.index")] {
        let dir = tempfile::tempdir().expect("a directory");
        let device = Device::default();
        let consensus = bootstrap_on(Arc::new(device.clone()), &dir.path().join("log")).await;
        device.fill(full_for);
        let proposed = propose(&consensus, 10_000).await;
        let error = until("it says so", || consensus.disk_full_as_sole_voter()).await;
        assert!(error.to_string().contains(file), "{error}");
        consensus.read_index().await.expect("reads still work");
        device.resume();
        assert_eq!(proposed.await.expect("space"), Outcome::Appended(Offset(0)));
        assert!(consensus.disk_full_as_sole_voter().is_none());
        assert_eq!(consensus.status().failure, None);
    }
}

#[tokio::test]
async fn a_sole_member_stops_if_its_disk_turns_out_to_be_full_at_a_sync() {
    let dir = tempfile::tempdir().expect("a directory");
    let device = Device::default();
    let consensus = bootstrap_on(Arc::new(device.clone()), &dir.path().join("log")).await;
    device.fill(FullFor::Syncs);
    let proposed = propose(&consensus, 1).await;
    proposed.await.expect_err("it isn't durable");
    until("it says so", || consensus.status().failure).await;
}

#[tokio::test]
async fn a_sole_member_that_another_node_deposes_keeps_what_it_has_written() {
    let dir = tempfile::tempdir().expect("a directory");
    let consensus = bootstrap_on(Arc::new(OsFileSystem), &dir.path().join("log")).await;
    append(&consensus, 0..20).await;
    let term = consensus.status().term + 1;
    let request = VoteRequest {
        vote: Some(RaftVote { term, id: 9, committed: false }),
        last: Some(EntryId { term: term - 1, index: 1000 }),
        is_leadership_transfer: true,
        ..VoteRequest::default()
    };
    assert!(consensus.vote(request).await.expect("a response").granted);
    let leads = || consensus.status().term > term && consensus.leader() == Some(7);
    until("it leads again", || leads().then_some(())).await;
    append(&consensus, 20..40).await;
    assert_eq!(consensus.status().failure, None);
}

#[tokio::test]
async fn a_sole_member_forgets_entries_that_it_has_just_written() {
    let dir = tempfile::tempdir().expect("a directory");
    let consensus = bootstrap_on(Arc::new(OsFileSystem), &dir.path().join("log")).await;
    append(&consensus, 0..20).await;
    let last = purge(&consensus, || {}).await;
    let is_purged = || consensus.wal().boundary().last.is_some_and(|id| id.index == last);
    until("the log begins after them", || is_purged().then_some(())).await;
}

#[tokio::test]
async fn a_sole_member_serves_reads_while_old_entries_wait_for_space_to_be_removed() {
    let dir = tempfile::tempdir().expect("a directory");
    let device = Device::default();
    let consensus = bootstrap_on(Arc::new(device.clone()), &dir.path().join("log")).await;
    append(&consensus, 0..20).await;
    let last = purge(&consensus, || device.fill(FullFor::Everything)).await;
    until("it waits", || consensus.log.disk_full.is_awaited().then_some(())).await;
    assert!(!consensus.waits_for_free_space());
    assert_eq!(consensus.read_index().await.expect("a response"), last);
    device.resume();
    let is_purged = || consensus.wal().boundary().last.is_some_and(|id| id.index == last);
    until("the log begins after them", || is_purged().then_some(())).await;
}
