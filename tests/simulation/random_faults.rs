//! Random faults in random clusters.

use std::collections::VecDeque;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use proglog::testing::service::ClusterChange;

use crate::cluster::Cluster;
use crate::firewall::MTU;
use crate::memory_disk::End;
use crate::pace;
use crate::runs::{Outcome, Run, note};
use crate::world::Order;

const N_ROUNDS: u64 = 8;

/// How many clusters are simulated at a time.
const N_AT_ONCE: usize = 3;

/// What goes wrong in a round.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    CutOff,
    CutOneWay,
    CutPair,
    Delayed,
    Killed,
    PowerCut,
    AllWithoutPower,
    SlowDisk,
    LostDisk,
    OldDisk,
    OldWal,
    FullDisk,
    LargePacketsLost,
    CallsBlocked,
}

const FAULTS: [Fault; 14] = [
    Fault::CutOff,
    Fault::CutOneWay,
    Fault::CutPair,
    Fault::Delayed,
    Fault::Killed,
    Fault::PowerCut,
    Fault::AllWithoutPower,
    Fault::SlowDisk,
    Fault::LostDisk,
    Fault::OldDisk,
    Fault::OldWal,
    Fault::FullDisk,
    Fault::LargePacketsLost,
    Fault::CallsBlocked,
];

pub(crate) fn pick<T: Copy>(cluster: &mut Cluster, from: &[T]) -> T {
    from[cluster.random.within(0..=from.len() as u64 - 1) as usize]
}

pub(crate) fn shuffled<T, const N: usize>(cluster: &mut Cluster, mut items: [T; N]) -> [T; N] {
    for last in 1..N {
        items.swap(last, cluster.random.within(0..=last as u64) as usize);
    }
    items
}

pub(crate) fn run_for_random(cluster: &mut Cluster, max_ms: u64) {
    let time = Duration::from_millis(cluster.random.within(0..=max_ms));
    cluster.run_for(time);
}

/// Something goes wrong for a while. Often a person changes the cluster meanwhile.
fn round(cluster: &mut Cluster) {
    let names = cluster.names.clone();
    let fault = pick(cluster, &FAULTS);
    let is_leader = cluster.random.happens(50);
    let leader = cluster.leader().filter(|_| is_leader);
    let victim = leader.unwrap_or_else(|| pick(cluster, &names));
    let others: Vec<_> = names.iter().copied().filter(|name| *name != victim).collect();
    let other = pick(cluster, &others);
    cluster.begin_random_steps();
    inflict(cluster, fault, victim, other);
    let is_removing = change(cluster, fault, victim, other);
    let time = Duration::from_millis(cluster.random.within(100..=6000));
    cluster.run_for(time);
    let has_healthy_quorum = !is_removing && !matches!(fault, Fault::AllWithoutPower);
    if has_healthy_quorum {
        cluster.demand_appends();
    }
    cluster.heal();
    cluster.run_until_appended(5);
    cluster.demand_commits(1);
    cluster.complete();
    if is_removing {
        // With two nodes left, none of them may be lost in the next round.
        cluster.finish_calls();
        cluster.complete();
    }
    cluster.demand_catching_up();
    if matches!(fault, Fault::LostDisk | Fault::OldDisk | Fault::OldWal) {
        // Retention then goes by a copy that has come as a snapshot.
        cluster.make_leader(victim);
    }
    cluster.demand_topics(victim);
}

/// Begins a fault. Some faults concern the link to an `other` node.
pub(crate) fn inflict(cluster: &mut Cluster, fault: Fault, victim: &'static str, other: &str) {
    // The fault meets requests in flight.
    pace::rush();
    run_for_random(cluster, pace::RUSH.as_millis() as u64);
    let names = cluster.names.clone();
    let others: Vec<_> = names.iter().copied().filter(|name| *name != victim).collect();
    note(&format!("{:>8} ms: {fault:?} {victim} {other}", cluster.elapsed().as_millis()));
    match fault {
        Fault::CutOff => others.iter().for_each(|other| cluster.sim.partition(victim, *other)),
        Fault::CutOneWay => cluster.sim.partition_oneway(victim, other),
        Fault::CutPair => cluster.sim.partition(victim, other),
        Fault::Delayed => others.iter().for_each(|other| cluster.sim.hold(victim, *other)),
        Fault::Killed => cluster.crash(victim, End::Killed),
        Fault::PowerCut => {
            let n_calls = cluster.random.within(0..=60);
            cluster.world.state().hosts[victim].disk.end_after(n_calls);
        }
        Fault::AllWithoutPower => {
            names.iter().for_each(|name| cluster.crash(name, End::PowerCut));
        }
        Fault::SlowDisk => cluster.set_disk_wait(victim, Duration::from_millis(1500)),
        Fault::LostDisk => cluster.lose_disk(victim),
        Fault::OldDisk => cluster.bring_back_old_disk(victim),
        Fault::OldWal => bring_back_old_wal(cluster, victim),
        Fault::FullDisk => cluster.leave_free(victim, 1000),
        Fault::LargePacketsLost => {
            others.iter().for_each(|other| cluster.filter(victim, other, MTU));
            cluster.order(victim, Order::AppendLarge);
        }
        Fault::CallsBlocked => others.iter().for_each(|other| cluster.filter(other, victim, 0)),
    }
}

/// Restores a node's WAL alone. The other nodes have all entries by then, or the cluster might lose some.
fn bring_back_old_wal(cluster: &mut Cluster, name: &'static str) {
    cluster.demand_catching_up();
    let old = cluster.copy_disk(name);
    let age = Duration::from_millis(cluster.random.within(0..=500));
    cluster.run_for(age);
    cluster.crash(name, End::Killed);
    cluster.run_until_appended(5);
    cluster.run_for(Duration::from_secs(1));
    cluster.restore(name, "/log/wal", &old);
    cluster.replace_if_damaged(name);
    // A leader notices lost entries with its next message.
    cluster.run_for(Duration::from_secs(2));
}

/// Mostly changes the cluster in some way. Returns whether it asks for a removal.
fn change(cluster: &mut Cluster, fault: Fault, victim: &str, other: &str) -> bool {
    let orders = [
        None,
        Some(Order::Truncate),
        Some(Order::Change(ClusterChange::Lead(Some(other.to_owned())))),
        Some(Order::Change(ClusterChange::Lead(None))),
        Some(Order::Change(ClusterChange::Remove(victim.to_owned()))),
        Some(Order::Change(ClusterChange::Remove(other.to_owned()))),
    ];
    let n_orders = match fault {
        Fault::LostDisk | Fault::OldDisk | Fault::OldWal => 4,
        _ => orders.len() as u64,
    };
    let number = cluster.random.within(0..=n_orders - 1) as usize;
    if let Some(order) = orders[number].clone() {
        note(&format!("             {order:?}"));
        let names = cluster.names.clone();
        let asked = pick(cluster, &names);
        cluster.order(asked, order);
    }
    matches!(orders[number], Some(Order::Change(ClusterChange::Remove(_))))
}

pub(crate) fn live(seed: u64) -> Outcome {
    let names: &[&str] =
        if seed.is_multiple_of(4) { &["a", "b", "c", "d", "e"] } else { &["a", "b", "c"] };
    let mut cluster = Cluster::new(seed, names);
    cluster.start_transactions(400);
    cluster.start_random_topics();
    cluster.run_until_appended(5);
    for _ in 0..N_ROUNDS {
        round(&mut cluster);
    }
    cluster.conclude()
}

fn from_environment(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().expect("a number in the environment"))
}

/// Runs a simulation with as many seeds as `PROGLOG_CLUSTERS` says, or `n_clusters`, and prints their sums.
pub(crate) fn run_seeds(simulation: &'static str, n_clusters: u64, n_faults: u64) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a time").as_millis() as u64;
    let first = from_environment("PROGLOG_SEED").unwrap_or(now);
    let n_clusters = from_environment("PROGLOG_CLUSTERS").unwrap_or(n_clusters);
    let mut running = VecDeque::new();
    let mut total = [0; 5];
    let begun = Instant::now();
    let mut finish = |run: Run| {
        let said = run.finish();
        let last = said.lines().last().unwrap_or_default();
        let numbers = last.split([' ', ',']).filter_map(|word| word.parse::<u64>().ok());
        total.iter_mut().zip(numbers).for_each(|(total, number)| *total += number);
    };
    for seed in first..first + n_clusters {
        running.push_back(Run::start(simulation, seed));
        if running.len() == N_AT_ONCE {
            running.pop_front().into_iter().for_each(&mut finish);
        }
    }
    running.into_iter().for_each(&mut finish);
    let [n_records, n_acknowledged, n_rejected, n_unknown, n_reads] = total;
    println!(
        "PROGLOG_SEED={first}: {n_clusters} clusters with {n_faults} faults each in {} s, {n_records} records, \
         {n_acknowledged} batches acknowledged, {n_rejected} rejected, {n_unknown} unknown, {n_reads} reads: \
         0 lost, 0 wrong",
        begun.elapsed().as_secs()
    );
}

#[test]
fn clients_are_told_the_truth_whatever_fails() {
    run_seeds("random faults", 4, N_ROUNDS);
}

#[test]
fn the_same_seed_leads_to_the_same_history() {
    let runs = [(); 2].map(|()| Run::start("random faults", 2));
    let [first, second] = runs.map(Run::finish);
    assert_eq!(first, second);
    assert!(first.contains("batches acknowledged"), "{first}");
}
