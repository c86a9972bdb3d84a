//! Cases in which a cluster with a quorum might stand still, or diverge in silence.

use std::time::Duration;

use crate::cases::{THREE, begin, run};
use crate::cluster::Cluster;
use crate::firewall::MTU;
use crate::memory_disk::End;
use crate::pace;
use crate::runs::Outcome;
use crate::world::Order;

/// A node goes back in time and elects one that is behind, while the only other node is down. That loses acknowledged
/// records, so the history isn't checked.
pub(crate) fn old_wal(seed: u64) -> Outcome {
    let (mut cluster, witness, others) = begin(seed, &THREE);
    let [restored, behind] = others[..] else { unreachable!("two others") };
    cluster.crash(behind, End::Killed);
    // A node doesn't start with a WAL that is older than its checkpoint.
    let old = cluster.copy_disk(restored);
    cluster.run_until_appended(100);
    cluster.crash(witness, End::Killed);
    cluster.restore(restored, "/log", &old);
    cluster.sim.bounce(behind);
    cluster.demand_appends();
    cluster.heal();
    cluster.run_until("SILENT: the node that differs stops", |cluster| {
        assert!(!cluster.is_ready(witness), "SILENT: {witness} is ready");
        cluster.has_diverged(witness)
    });
    cluster.demand_appends();
    assert!(!others.iter().any(|name| cluster.has_diverged(name)), "the quorum continues");
    cluster.lose_disk(witness);
    cluster.demand_progress();
    Ok(format!("{witness} has stopped, and was replaced"))
}

/// One disk fills up, then all do, and the leader changes. Only truncations free space.
pub(crate) fn full_disks(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    cluster.run_until_appended(600);
    cluster.leave_free(others[0], 50_000);
    cluster.leave_free(others[1], 150_000);
    cluster.leave_free(leader, 150_000);
    let rejects = |cluster: &Cluster, name: &str| {
        let refusal = cluster.log(name).and_then(|log| log.info().refusal);
        refusal.is_some_and(|refusal| refusal.code() == "disk_nearly_full")
    };
    cluster.run_until("appends are rejected", |it| {
        pace::APPENDS.hurry(Duration::ZERO);
        it.leader().is_some_and(|name| rejects(it, name))
    });
    let leader = cluster.wait_for_leader();
    cluster.crash(leader, End::Killed);
    cluster.sim.bounce(leader);
    // Half of a growing log would never fit on the smallest disk.
    cluster.run_until_ordered("STANDSTILL: all nodes are freed", Order::Empty, |cluster| {
        cluster.names.iter().all(|name| cluster.is_ready(name))
            && cluster
                .names
                .iter()
                .all(|name| cluster.log(name).is_some_and(|log| log.info().lowest.0 > 0))
    });
    cluster.demand_appends();
    cluster.demand_catching_up();
    cluster.heal();
    cluster.conclude()
}

/// The leader's heartbeats arrive, and its large entries don't.
pub(crate) fn lost_large_packets(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    others.iter().for_each(|other| cluster.filter(leader, other, MTU));
    cluster.order(leader, Order::AppendLarge);
    cluster.run_for(Duration::from_secs(1));
    cluster.demand_appends();
    assert!(others.iter().any(|name| cluster.leads(name)), "another node leads");
    cluster.heal();
    cluster.conclude()
}

/// A follower hears its leader, but its own calls, or their large packets, don't arrive there.
pub(crate) fn blocked_follower(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    for longest in [0, MTU] {
        cluster.demand_catching_up();
        cluster.filter(others[0], leader, longest);
        cluster.run_until("it isn't ready", |cluster| !cluster.is_ready(others[0]));
        cluster.demand_appends();
        assert!(cluster.leads(leader) && cluster.is_ready(others[1]), "the others are unaffected");
        cluster.heal();
    }
    cluster.conclude()
}

/// The leader reaches its followers, and neither reaches it.
pub(crate) fn blocked_leader(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    others.iter().for_each(|other| cluster.filter(other, leader, 0));
    cluster.run_until("STANDSTILL: the others continue without it", |cluster| {
        others.iter().any(|name| cluster.leads(name))
            && others.iter().all(|name| cluster.is_ready(name))
    });
    cluster.demand_appends();
    cluster.heal();
    cluster.conclude()
}

#[test]
fn a_node_that_differs_from_the_quorum_stops() {
    run("old WAL");
}

#[test]
fn truncations_free_full_disks() {
    run("full disks");
}

#[test]
fn a_leader_whose_large_packets_are_lost_gives_way() {
    run("lost large packets");
}

#[test]
fn a_follower_that_can_not_call_its_leader_is_not_ready() {
    run("blocked follower");
}

#[test]
fn a_leader_that_no_follower_can_call_gives_way() {
    run("blocked leader");
}
