//! Cases that have broken other clusters, or earlier designs of this one.

use std::time::Duration;

use proglog::testing::service::{ClusterChange, ServerRole};

use crate::cluster::Cluster;
use crate::memory_disk::End;
use crate::pace;
use crate::runs::{Outcome, Run};
use crate::world::Order;

pub(crate) const THREE: [&str; 3] = ["a", "b", "c"];

/// Starts a cluster that has taken some appends, and returns its leader and the other nodes.
pub(crate) fn begin(
    seed: u64,
    names: &'static [&'static str],
) -> (Cluster, &'static str, Vec<&'static str>) {
    let mut cluster = Cluster::new(seed, names);
    cluster.run_until_appended(20);
    let leader = cluster.wait_for_leader();
    let others = names.iter().copied().filter(|name| *name != leader).collect();
    (cluster, leader, others)
}

/// A leader without the others still takes appends of its own clients. None of them is acknowledged.
pub(crate) fn cut_off_leader(seed: u64) -> Outcome {
    let (mut cluster, leader, _) = begin(seed, &THREE);
    cluster.isolate(leader);
    // A stale read shows only if the old leader is read just after the new one has stored something.
    let isolation = Duration::from_secs(8);
    pace::APPENDS.hurry(isolation);
    pace::OTHERS.hurry(isolation);
    cluster.run_for(isolation);
    cluster.heal();
    cluster.conclude()
}

/// One node still hears a leader that has lost its quorum, and is needed to elect another one.
pub(crate) fn bridge(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &["a", "b", "c", "d", "e"]);
    let [bridge, one, other, alone] = others[..] else { unreachable!("four others") };
    cluster.isolate(alone);
    for cut in [one, other] {
        cluster.sim.partition(leader, cut);
    }
    cluster.run_for(Duration::from_secs(1));
    let begun = cluster.elapsed();
    cluster.run_until("another node leads", |cluster| {
        [bridge, one, other].iter().any(|name| cluster.leads(name))
    });
    cluster.run_until_appended(20);
    let took = cluster.elapsed() - begun;
    assert!(took < Duration::from_secs(20), "nobody else led for {took:?}");
    cluster.heal();
    cluster.conclude()
}

/// A node is removed whose connections hang without an error.
pub(crate) fn hung_node(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    for other in [leader, others[1]] {
        cluster.sim.hold(others[0], other);
    }
    cluster.run_for(Duration::from_secs(2));
    cluster.order(leader, Order::Change(ClusterChange::Remove(others[0].to_owned())));
    let begun = cluster.elapsed();
    cluster.run_until_appended(50);
    let took = cluster.elapsed() - begun;
    assert!(took < Duration::from_secs(15), "50 appends took {took:?}");
    cluster.heal();
    cluster.complete();
    cluster.conclude()
}

/// A leader sends its whole log to a new node, and can't read one record.
pub(crate) fn damaged_leader(seed: u64) -> Outcome {
    let (mut cluster, _, _) = begin(seed, &THREE);
    cluster.run_until_appended(150);
    cluster.crash("a", End::Killed);
    cluster.world.state().hosts["a"].disk.damage_first("store");
    cluster.heal();
    cluster.run_until_appended(5);
    cluster.run_until_ordered(
        "a leads",
        Order::Change(ClusterChange::Lead(Some("a".into()))),
        |c| c.leads("a"),
    );
    cluster.lose_disk("b");
    cluster.complete();
    cluster.conclude()
}

/// Begins a change that needs joint consensus. Adding or removing one voter takes only a single entry.
fn begin_replacement(cluster: &mut Cluster, leader: &'static str, name: &'static str) {
    cluster.lose_disk(name);
    cluster.run_until("the node is back as a learner", |cluster| {
        let info = cluster.log(leader).and_then(|log| log.cluster());
        info.is_some_and(|info| info.servers.iter().any(|it| it.role == ServerRole::Learner))
    });
    cluster.order(leader, Order::Change(ClusterChange::Replace(name.to_owned())));
}

/// A former leader has a membership that was never agreed on, and gets a snapshot which takes its place.
pub(crate) fn snapshot_over_membership(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &["a", "b", "c", "d", "e"]);
    begin_replacement(&mut cluster, leader, others[0]);
    cluster.run_until("the leader has another list", |cluster| cluster.is_half_changed(leader));
    cluster.isolate(leader);
    assert!(!others.iter().any(|name| cluster.is_half_changed(name)), "only the leader has it");
    cluster.run_until_appended(300);
    let end = cluster.log(leader).map_or(0, |log| log.info().next.0);
    cluster.run_until_ordered("old records are removed", Order::Truncate, |cluster| {
        let lowest = |name: &&str| cluster.log(name).map_or(0, |log| log.info().lowest.0);
        others.iter().all(|name| lowest(name) > end + 5)
    });
    // The others forget them a little later.
    cluster.run_for(Duration::from_secs(5));
    cluster.heal();
    cluster.run_until("the old leader follows", |cluster| {
        cluster.log(leader).is_some_and(|log| log.info().lowest.0 > end)
    });
    cluster.conclude()
}

/// A node comes back with an old copy of its disk. With one that lacks the same records, it would make a quorum.
pub(crate) fn old_disk(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    let [forgetful, absent] = others[..] else { unreachable!("two others") };
    cluster.crash(forgetful, End::Killed);
    cluster.heal();
    cluster.run_until_appended(10);
    cluster.isolate(absent);
    cluster.run_until_appended(20);
    // A leader that reaches it notices the lost entries. Otherwise only its incarnation shows the old disk.
    if seed % 2 == 1 {
        cluster.isolate(leader);
    }
    cluster.bring_back_old_disk(forgetful);
    cluster.run_for(Duration::from_secs(3));
    cluster.heal();
    cluster.isolate(leader);
    cluster.run_for(Duration::from_secs(15));
    cluster.heal();
    cluster.complete();
    cluster.conclude()
}

/// The node that has bootstrapped the cluster comes back without its disk, and with the same command line. It finds
/// nobody.
pub(crate) fn initial_voter_without_disk(seed: u64) -> Outcome {
    let (mut cluster, _, _) = begin(seed, &THREE);
    cluster.isolate("a");
    cluster.lose_disk("a");
    cluster.run_for(Duration::from_secs(20));
    cluster.heal();
    cluster.complete();
    cluster.conclude()
}

/// A node without its disk comes back while old records wait to be removed: the leader still sends entries to a slow
/// one.
pub(crate) fn join_during_removal(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    cluster.run_until_appended(150);
    cluster.set_disk_wait(others[1], Duration::from_millis(1500));
    cluster.order(leader, Order::Truncate);
    cluster.run_for(Duration::from_secs(2));
    cluster.lose_disk(others[0]);
    cluster.run_for(Duration::from_secs(8));
    cluster.heal();
    cluster.complete();
    cluster.conclude()
}

/// A leader dies while it replaces a node. The next one finishes that, or the loss of one more node might stop a
/// cluster that seems to have a quorum.
pub(crate) fn half_a_change(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    begin_replacement(&mut cluster, leader, others[0]);
    cluster.run_until("the change is half done", |cluster| cluster.is_half_changed(others[1]));
    cluster.crash(leader, End::Killed);
    cluster.run_for(Duration::from_secs(3));
    cluster.heal();
    cluster.complete();
    cluster.conclude()
}

pub(crate) fn run(name: &'static str) {
    println!("{}", Run::start(name, 1).finish());
}

#[test]
fn a_leader_without_the_others_acknowledges_nothing() {
    run("cut-off leader");
}

#[test]
fn a_leader_without_a_quorum_is_replaced_although_some_still_hear_it() {
    run("bridge");
}

#[test]
fn appends_continue_while_a_node_is_removed_that_hangs() {
    run("hung node");
}

#[test]
fn a_leader_sends_intact_copies_of_its_damaged_records() {
    run("damaged leader");
}

#[test]
fn a_snapshot_replaces_members_that_were_never_agreed_on() {
    run("snapshot");
}

#[test]
fn a_node_with_an_old_disk_makes_no_quorum() {
    run("old disk");
}

#[test]
fn a_node_joins_while_old_records_are_removed() {
    run("join during removal");
}

#[test]
fn a_change_is_finished_whose_leader_has_died() {
    run("half a change");
}

#[test]
fn an_initial_voter_without_its_disk_bootstraps_no_second_cluster() {
    run("initial voter without disk");
}
