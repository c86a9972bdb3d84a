//! Random faults of the nodes and of their bucket, amid transactions and truncations. In the end a restored clone takes
//! the bucket over.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proglog::log::{LogError, LogName};
use proglog::testing::cluster::simulation::flush_bucket;
use proglog::testing::service::ClusterChange;

use super::requests::Health;
use crate::cases::THREE;
use crate::cluster::Cluster;
use crate::memory_disk::End;
use crate::random_faults::{Fault, inflict, pick, run_for_random, run_seeds, shuffled};
use crate::runs::{Outcome, note};
use crate::world::Order;

/// The faults of a cluster, in random order: one of each list.
const FAULTS: [&[Fault]; 6] = [
    &[Fault::CutOff, Fault::Delayed],
    &[Fault::Killed],
    &[Fault::PowerCut],
    &[Fault::AllWithoutPower],
    &[Fault::LostDisk],
    &[Fault::CutOneWay, Fault::CutPair, Fault::SlowDisk, Fault::FullDisk, Fault::CallsBlocked],
];

/// The bucket's health during those faults, in another random order.
const HEALTHS: [Health; 6] = [
    Health::Healthy,
    Health::Flaky,
    Health::Flaky,
    Health::FlakyRoot,
    Health::FlakyRoot,
    Health::Away,
];

/// What has happened, so that a run can't pass without it.
#[derive(Debug, Default)]
struct Counts {
    leaders: BTreeSet<&'static str>,
    /// The ends of the default log in the restored backups.
    cuts: BTreeSet<u64>,
    n_cold_records: usize,
    n_cold_results: usize,
}

fn drill(cluster: &Cluster, counts: &mut Counts) {
    counts.cuts.insert(cluster.drill()[&LogName::default()].offsets.end);
}

fn read_through(cluster: &mut Cluster, node: &'static str, counts: &mut Counts) {
    counts.n_cold_records += cluster.demand_records(node);
    counts.n_cold_results += cluster.demand_results(node);
    cluster.demand_topics(node);
}

/// A node fails, often amid a flush. Afterwards the backup has to continue, and that node has to serve all records.
fn round(cluster: &mut Cluster, fault: Fault, health: Health, counts: &mut Counts) {
    note(&format!("{:>8} ms: the bucket is {health:?}", cluster.elapsed().as_millis()));
    cluster.set_bucket_health(health);
    run_for_random(cluster, 1500);
    let asked = pick(cluster, &THREE);
    cluster.begin_call(asked, async |logs| flush_bucket(&logs).await);
    cluster.begin_random_steps();
    run_for_random(cluster, 800);
    let is_leader = matches!(fault, Fault::CutOff | Fault::Delayed) || cluster.random.happens(50);
    let victim = if is_leader { cluster.wait_for_leader() } else { pick(cluster, &THREE) };
    let other = pick(cluster, &Vec::from_iter(THREE.into_iter().filter(|name| *name != victim)));
    inflict(cluster, fault, victim, other);
    let transfer = Order::Change(ClusterChange::Lead(None));
    if cluster.random.happens(66) {
        let order = if cluster.random.happens(50) { Order::Truncate } else { transfer };
        note(&format!("             {order:?}"));
        cluster.order(other, order);
    }
    run_for_random(cluster, 3000);
    if !matches!(fault, Fault::AllWithoutPower) {
        cluster.demand_appends();
    }
    drill(cluster, counts);
    cluster.heal();
    cluster.demand_progress();
    if matches!(fault, Fault::LostDisk) {
        cluster.make_leader(victim);
    }
    drill(cluster, counts);
    cluster.set_bucket_health(Health::Healthy);
    cluster.demand_commits(1);
    cluster.demand_backup();
    counts.leaders.insert(cluster.wait_for_leader());
    read_through(cluster, victim, counts);
}

/// The clone begins with a saved manifest if there is one, so that it has other records at offsets that the old cluster
/// has evicted.
fn take_over(cluster: &mut Cluster) {
    let earlier = SystemTime::now() - Duration::from_secs(3);
    let at_us = earlier.duration_since(UNIX_EPOCH).expect("a time").as_micros() as u64;
    let (at_us, restored) = match cluster.drill_at(Some(at_us)) {
        Err(LogError::BucketRejected { .. }) => (None, cluster.drill()),
        restored => (Some(at_us), restored.expect("LOST: a saved backup")),
    };
    note(&format!("{:>8} ms: a clone takes over at {at_us:?}", cluster.elapsed().as_millis()));
    cluster.replace_by_clone(at_us, restored);
}

pub(crate) fn live(seed: u64) -> Outcome {
    let mut cluster = Cluster::with_bucket(seed);
    let mut counts = Counts::default();
    counts.leaders.insert(cluster.wait_for_leader());
    cluster.start_transactions(1000);
    cluster.start_random_topics();
    cluster.demand_commits(1);
    let faults = shuffled(&mut cluster, FAULTS);
    for (faults, health) in faults.into_iter().zip(shuffled(&mut cluster, HEALTHS)) {
        let fault = pick(&mut cluster, faults);
        round(&mut cluster, fault, health, &mut counts);
    }
    take_over(&mut cluster);
    // After a restart the nodes have to find their own manifest in the bucket.
    THREE.into_iter().for_each(|name| cluster.crash(name, End::PowerCut));
    cluster.heal();
    cluster.demand_fencing();
    THREE.into_iter().for_each(|name| read_through(&mut cluster, name, &mut counts));
    let Counts { leaders, cuts, n_cold_records, n_cold_results } = counts;
    let (n_faults, n_deletes) = cluster.backup(|it| (it.requests.n_faults, it.requests.n_deletes));
    let happened = format!(
        "{} leaders, {} different cuts restored, {n_cold_records} records and {n_cold_results} results read cold, \
         {n_faults} faulty requests, {n_deletes} sweeps that deleted objects",
        leaders.len(),
        cuts.len()
    );
    note(&happened);
    let has_faults = leaders.len() > 1 && n_faults > 0;
    let has_evicted = n_cold_records > 100 && n_cold_results > 10 && n_deletes > 0;
    assert!(has_faults && has_evicted && cuts.len() > 3, "too little has happened: {happened}");
    cluster.conclude()
}

#[test]
fn no_record_is_missing_from_both_the_disks_and_the_bucket() {
    run_seeds("random faults with a bucket", 1, FAULTS.len() as u64);
}
