//! Scenarios that break a cluster with another design or other Raft options. Each test provokes one.

use std::sync::Arc;
use std::time::Duration;

use crate::log::Offset;
use crate::log::node::wal::EntryId;
use openraft::raft::AppendEntriesRequest;
use openraft::type_config::alias::VoteOf;
use openraft::{Config, RaftMetrics};

use super::cluster::{Cluster, MEMBERS, Response, TIMEOUT, config, until};
use super::device::FullFor;
use super::history::{History, batch};
use super::rounds::Outcome;
use super::writers::Writers;
use crate::cluster::raft::types::{Types, log_id, raft_entry};

/// The two members besides this one.
fn others(member: u64) -> [u64; 2] {
    let others: Vec<u64> = MEMBERS.into_iter().filter(|other| *other != member).collect();
    [others[0], others[1]]
}

/// Proposes a batch whose response may take until the cluster has recovered.
fn propose_later(cluster: &Arc<Cluster>, to: u64, name: &str) -> tokio::task::JoinHandle<Response> {
    let cluster = Arc::clone(cluster);
    let proposal = batch(name, 10, None);
    tokio::spawn(async move { cluster.propose(to, proposal).await })
}

async fn wait_for_entry(cluster: &Cluster, member: u64, index: u64) {
    let has_it = || cluster.log(member).last().is_some_and(|last| last.index >= index);
    until("the entry is written", || has_it().then_some(())).await;
}

/// Waits until a follower has told the leader that an entry is durable. Without that it gets no other entry.
async fn wait_until_synced(cluster: &Cluster, leader: u64, follower: u64, index: u64) {
    let is_synced = |metrics: &RaftMetrics<Types>| {
        let synced = metrics.replication.as_ref().and_then(|synced| synced.get(&follower).copied());
        synced.flatten().is_some_and(|id| id.index >= index)
    };
    let wait = cluster.node(leader).wait(Some(TIMEOUT));
    wait.metrics(is_synced, "the entry is synced").await.expect("a leader that continues");
}

fn last_index(cluster: &Cluster, member: u64) -> u64 {
    cluster.log(member).last().expect("an entry").index
}

async fn conclude(name: &str, history: History, cluster: Arc<Cluster>) {
    let cluster = Arc::into_inner(cluster).expect("no task that uses the cluster");
    history.conclude(name, cluster).await;
}

async fn cut_off_leaders(broadcast: bool) {
    let config = Config { broadcast_submitted_on_append: Some(broadcast), ..config() };
    let cluster = Arc::new(Cluster::new(config).await);
    let writers = Writers::start(&cluster, 8);
    for _ in 0..3 {
        writers.wait_for(50).await;
        let leader = cluster.leader().await;
        cluster.isolate(leader);
        writers.wait_for(50).await;
        cluster.network.heal();
    }
    let history = writers.stop().await;
    conclude(&format!("offsets expected, broadcast {broadcast}"), history, cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn of_competing_rounds_one_is_executed() {
    cut_off_leaders(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn of_competing_rounds_one_is_executed_also_if_they_are_sent_at_once() {
    cut_off_leaders(true).await;
}

/// openraft stops for good after an error of its storage, so a full disk must not be one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn members_continue_by_themselves_once_their_disks_have_space() {
    let cluster = Arc::new(Cluster::new(config()).await);
    let writers = Writers::start(&cluster, 8);
    for hits_leader in [false, true] {
        writers.wait_for(50).await;
        let leader = cluster.leader().await;
        let full = if hits_leader { leader } else { others(leader)[0] };
        cluster.device(full).fill(FullFor::Everything);
        until("it needs space", || (cluster.device(full).n_rejected() > 0).then_some(())).await;
        if hits_leader {
            // As a node does when its disk stalls: only its applier may wait, and then its heartbeats continue.
            let node = cluster.network.node(leader).expect("a running member");
            node.trigger().transfer_leader(others(leader)[0]).await.expect("a transfer");
        }
        writers.wait_for(50).await;
        cluster.device(full).resume();
    }
    let history = writers.stop().await;
    conclude("full disks", history, cluster).await;
}

/// A follower loses the power while it writes a batch, and the end of it is missing.
async fn tear_a_batch(leader_lives: bool) {
    let cluster = Arc::new(Cluster::new(config()).await);
    let mut history = History::default();
    cluster.append(&["before"]).await;
    let leader = cluster.leader().await;
    let [follower, absent] = others(leader);
    cluster.isolate(absent);
    let index = last_index(&cluster, leader) + 1;
    wait_until_synced(&cluster, leader, follower, index - 1).await;
    cluster.device(follower).hang();
    let torn = propose_later(&cluster, leader, "torn");
    wait_for_entry(&cluster, follower, index).await;
    cluster.cut_power(follower, |n_bytes| n_bytes / 2).await;
    if !leader_lives {
        cluster.network.heal();
        cluster.isolate(leader);
    }
    cluster.start(follower).await;
    assert_eq!(last_index(&cluster, follower), index - 1, "half a batch is none");
    cluster.append(&["after"]).await;
    cluster.network.heal();
    history.note_response("torn", &torn.await.expect("a response"));
    conclude(&format!("torn batch, leader lives {leader_lives}"), history, cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_torn_batch_gets_it_again() {
    tear_a_batch(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_torn_batch_gives_way_to_that_of_a_new_leader() {
    tear_a_batch(false).await;
}

/// A leader is cut off while it sends a batch, which the others have received or not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_of_a_leader_that_is_cut_off_is_there_as_a_whole_or_not_at_all() {
    for is_received in [false, true] {
        let cluster = Arc::new(Cluster::new(config()).await);
        let mut history = History::default();
        cluster.append(&["before"]).await;
        let leader = cluster.leader().await;
        let index = last_index(&cluster, leader) + 1;
        for other in others(leader) {
            wait_for_entry(&cluster, other, index - 1).await;
            cluster.network.cut(other, leader);
            if !is_received {
                cluster.network.cut(leader, other);
            }
        }
        let half = propose_later(&cluster, leader, "half");
        wait_for_entry(&cluster, leader, index).await;
        if is_received {
            for other in others(leader) {
                wait_for_entry(&cluster, other, index).await;
            }
        }
        cluster.isolate(leader);
        let offset = cluster.append(&["after"]).await;
        assert_eq!(offset.0, if is_received { 11 } else { 1 }, "all ten records or none");
        history.note_response("half", &half.await.expect("a response"));
        conclude(&format!("cut off with a batch, received {is_received}"), history, cluster).await;
    }
}

/// openraft takes a saved vote as proof that everything written before it is durable.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_entry_is_acknowledged_by_the_next_leaders_vote() {
    // Nobody else is to become a leader.
    let no_elections = Config {
        election_timeout_min: 60_000,
        election_timeout_max: 60_001,
        quorum_loss_probe_interval: None,
        ..config()
    };
    let cluster = Arc::new(Cluster::new(no_elections).await);
    cluster.append(&["before"]).await;
    let leader = cluster.leader().await;
    let [follower, next_leader] = others(leader);
    let before = cluster.log(leader).last().expect("an entry");
    wait_for_entry(&cluster, follower, before.index).await;
    for member in [leader, follower] {
        cluster.isolate(member);
    }
    let in_flight = propose_later(&cluster, leader, "slow");
    let index = before.index + 1;
    wait_for_entry(&cluster, leader, index).await;
    let entry = cluster.log(leader).entries(index..index + 1, 0).expect("an entry").remove(0);
    let request = |term, leader, entries| AppendEntriesRequest::<Types> {
        vote: VoteOf::<Types>::new_committed(term, leader),
        prev_log_id: Some(log_id(before)),
        entries,
        leader_commit: None,
    };
    let send = |request| {
        let node = cluster.node(follower);
        tokio::spawn(async move { node.append_entries(request).await })
    };

    cluster.device(follower).hang();
    let entries = vec![raft_entry(entry).expect("an entry")];
    let mut written = send(request(before.term, leader, entries));
    wait_for_entry(&cluster, follower, index).await;
    let mut voted = send(request(before.term + 1, next_leader, Vec::new()));
    until("the device hangs", || (cluster.device(follower).n_hanging() > 0).then_some(())).await;
    let a_while = Duration::from_millis(300);
    tokio::time::timeout(a_while, &mut written).await.expect_err("the entry isn't durable");
    tokio::time::timeout(a_while, &mut voted).await.expect_err("nor is the vote");

    cluster.device(follower).resume();
    written.await.expect("a response").expect("Raft runs").expect("the entry is written");
    voted.await.expect("a response").expect("Raft runs").expect("the vote is saved");
    cluster.cut_power(follower, |_| 0).await;
    cluster.start(follower).await;
    assert_eq!(cluster.log(follower).last(), Some(EntryId { index, ..before }));
    assert_eq!(cluster.log(follower).vote().map(|vote| vote.term), Some(before.term + 1));
    in_flight.abort();
    println!("vote during a sync: 0 lost, 0 wrong");
}

/// The followers are faster than the leader's own device, which then loses its power.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_has_lost_its_unsynced_tail_gives_out_no_offset_again() {
    let cluster = Arc::new(Cluster::new(config()).await);
    let mut history = History::default();
    cluster.append(&["before"]).await;
    let leader = cluster.leader().await;
    let index = last_index(&cluster, leader);
    // The followers may have acknowledged the first entry before it was durable on the leader.
    cluster.log(leader).sync().expect("a sync");
    cluster.device(leader).hang();
    let response = cluster.propose(leader, batch("fast", 10, None)).await;
    assert!(
        matches!(response, Response::Decided(Outcome::Appended(_))),
        "by two followers: {response:?}"
    );
    history.note_response("fast", &response);
    cluster.cut_power(leader, |_| 0).await;
    cluster.start(leader).await;
    assert_eq!(last_index(&cluster, leader), index, "the tail is lost");
    let first = cluster.append(&["after"]).await;
    assert_eq!(first.0, 11);
    conclude("leader without its tail", history, cluster).await;
}

/// The records of a dead leader have fewer entries than the snapshot that it gets, but higher offsets.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_removes_the_records_of_a_dead_leader() {
    let cluster = Arc::new(Cluster::new(config()).await);
    let mut history = History::default();
    cluster.append(&["before"]).await;
    let dead = cluster.leader().await;
    let index = last_index(&cluster, dead);
    cluster.isolate(dead);
    let in_flight = [1, 2, 3].map(|number| propose_later(&cluster, dead, &format!("dead{number}")));
    wait_for_entry(&cluster, dead, index + 3).await;

    let leader = until("a new leader", || cluster.current_leader().filter(|l| *l != dead)).await;
    for number in 0.. {
        if cluster.log(leader).committed().is_some_and(|last| last.index > index + 5) {
            break;
        }
        let name = format!("void{number}");
        let expected = Offset(1000);
        let response = cluster.propose(leader, batch(&name, 1, Some(expected))).await;
        history.note_response(&name, &response);
    }
    let last = last_committed(&cluster, leader);
    purge(&cluster, leader, last).await;
    cluster.network.heal();
    let boundary = || cluster.log(dead).boundary().last.is_some_and(|id| id.index >= last);
    until("the snapshot arrives", || boundary().then_some(())).await;
    let first = cluster.append(&["after"]).await;
    assert_eq!(first.0, 1);
    for (number, in_flight) in (1..).zip(in_flight) {
        history.note_response(&format!("dead{number}"), &in_flight.await.expect("a response"));
    }
    conclude("snapshot over dead records", history, cluster).await;
}

fn last_committed(cluster: &Cluster, member: u64) -> u64 {
    cluster.log(member).committed().expect("a committed entry").index
}

/// Lets the log of a member begin after a committed entry.
async fn purge(cluster: &Cluster, member: u64, last: u64) {
    let node = cluster.node(member);
    let timeout = Some(TIMEOUT);
    node.trigger().snapshot().await.expect("a member that runs");
    let is_built =
        |metrics: &RaftMetrics<Types>| metrics.snapshot.is_some_and(|id| id.index >= last);
    node.wait(timeout).metrics(is_built, "a snapshot").await.expect("a snapshot");
    node.trigger().purge_log(last).await.expect("a member that runs");
    let is_purged =
        |metrics: &RaftMetrics<Types>| metrics.purged.is_some_and(|id| id.index >= last);
    node.wait(timeout).metrics(is_purged, "a purge").await.expect("a purge");
}
