//! Failovers amid a cycle, and nodes that catch up with logs whose records are evicted.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use proglog::log::{LogId, LogName, LogSettings};
use proglog::testing::cluster::simulation::{Fault, flush_bucket};
use proglog::testing::service::{Batch, ClusterChange, NewRecord, Offset, Producer};

use super::checks::{name_of, read_whole};
use super::requests::{GET_ROOT, Health, PUT_MANIFEST, PUT_ROOT};
use crate::cases::{THREE, run};
use crate::cluster::Cluster;
use crate::disk_call::Call;
use crate::memory_disk::End;
use crate::runs::Outcome;
use crate::transactions::Output;
use crate::world::Order;

/// How long a request of a deposed leader hangs.
const HANG: Duration = Duration::from_secs(8);

/// Starts a cluster that has evicted records, and returns its leader and the other nodes.
fn begin(seed: u64) -> (Cluster, &'static str, [&'static str; 2]) {
    let mut cluster = Cluster::with_bucket(seed);
    let leader = cluster.wait_for_leader();
    assert!(cluster.first_local(leader, LogName::default()) > 0, "records are evicted");
    let others = Vec::from_iter(THREE.into_iter().filter(|name| *name != leader));
    (cluster, leader, [others[0], others[1]])
}

fn transfer(cluster: &mut Cluster, to: &'static str) {
    let order = Order::Change(ClusterChange::Lead(Some(to.to_owned())));
    cluster.order(to, order);
    cluster.run_until("the leadership is transferred", |cluster| cluster.leads(to));
}

/// Demands that the backup continues up to the present, and that every node serves the evicted records.
fn conclude(mut cluster: Cluster) -> Outcome {
    cluster.heal();
    cluster.demand_catching_up();
    let end = cluster.log("a").expect("a node").info().next.0;
    cluster.demand_backup();
    let restored = cluster.drill()[&LogName::default()].offsets.end;
    assert!(restored >= end, "LOST: the backup ends at {restored}, and not at {end}");
    for name in THREE {
        assert!(cluster.demand_records(name) > 0, "{name} reads evicted records");
    }
    cluster.conclude()
}

/// The leader dies. Its successor uploads and evicts without being asked to.
pub(crate) fn new_writer(seed: u64) -> Outcome {
    let (mut cluster, leader, [other, _]) = begin(seed);
    cluster.crash(leader, End::PowerCut);
    cluster.run_until_appended(5);
    let end = cluster.log(other).expect("a node").info().next.0;
    cluster.run_until_appended(60);
    let evicted = cluster.first_local(other, LogName::default());
    assert!(evicted > end, "STANDSTILL: the eviction has stopped at {evicted}");
    let restored = cluster.drill().remove(&LogName::default()).expect("the default log").offsets;
    assert!(restored.start == 0 && restored.end >= evicted, "LOST: the backup has {restored:?}");
    conclude(cluster)
}

/// A deposed leader's request to replace the root arrives late: once after its successor has read the root, and once
/// after the successor has replaced it.
pub(crate) fn late_root(seed: u64) -> Outcome {
    let (mut cluster, _, [second, third]) = begin(seed);
    cluster.run_until_request(PUT_ROOT, Fault::Delay(HANG / 2));
    let arrival = cluster.elapsed() + HANG / 2;
    transfer(&mut cluster, second);
    cluster.run_until_request(PUT_ROOT, Fault::Delay(HANG / 2));
    assert!(cluster.elapsed() < arrival, "both requests replace the same root");
    cluster.demand_backup();

    cluster.run_until_request(PUT_ROOT, Fault::Delay(HANG));
    let arrival = cluster.elapsed() + HANG;
    transfer(&mut cluster, third);
    cluster.demand_backup();
    assert!(cluster.elapsed() < arrival, "the successor has replaced the root first");
    // Without a further cycle, the root would stay as the late request has left it.
    cluster.set_bucket_health(Health::Away);
    let evicted = cluster.first_local(third, LogName::default());
    cluster.run_until("the request arrives", |cluster| cluster.elapsed() > arrival + HANG / 8);
    let restored = cluster.drill()[&LogName::default()].offsets.end;
    assert!(restored >= evicted, "LOST: the backup has gone back from {evicted} to {restored}");
    cluster.set_bucket_health(Health::Healthy);
    conclude(cluster)
}

/// A leader's upload of a manifest hangs while another node leads and commits. When it returns, the first node leads
/// again. If its old cycle recorded that manifest, the catalog would forget the current one, and fence the cluster.
pub(crate) fn deposed_writer(seed: u64) -> Outcome {
    let (mut cluster, leader, [other, _]) = begin(seed);
    cluster.run_until_request(PUT_MANIFEST, Fault::Delay(HANG));
    let arrival = cluster.elapsed() + HANG;
    transfer(&mut cluster, other);
    cluster.demand_backup();
    transfer(&mut cluster, leader);
    assert!(cluster.elapsed() < arrival, "the upload still hangs");
    conclude(cluster)
}

/// A leader is deposed amid a flush. It reads the root, and gets the catalog only after its successor has committed
/// again, so that the catalog no longer names the root's manifest.
pub(crate) fn outdated_root(seed: u64) -> Outcome {
    let (mut cluster, leader, [other, _]) = begin(seed);
    let flushed = cluster.begin_call(leader, async |logs| flush_bucket(&logs).await);
    cluster.run_until_request(GET_ROOT, Fault::Delay(HANG / 8));
    let arrival = cluster.elapsed() + HANG / 8;
    transfer(&mut cluster, other);
    THREE.into_iter().filter(|it| *it != leader).for_each(|it| cluster.sim.hold(leader, it));
    cluster.run_until("the root is read", |cluster| cluster.elapsed() > arrival);
    cluster.demand_backup();
    assert!(flushed.try_recv().is_err(), "the deposed leader still waits for the catalog");
    cluster.heal();
    let flushed = cluster.wait_for(leader, &flushed);
    assert_eq!(flushed.map_err(|error| error.code()), Err("no_leader"), "FENCED by a failover");
    conclude(cluster)
}

/// Gives a node an empty disk, and demands that it catches up from a snapshot without a record that is evicted.
fn replace(cluster: &mut Cluster, name: &'static str) {
    let evicted = cluster.first_local(name, LogName::default());
    cluster.lose_disk(name);
    let copied = Arc::new(Mutex::new(Vec::new()));
    let bases = Arc::clone(&copied);
    let folder = Path::new("incoming").join(LogId::default().to_string());
    cluster.world.state().hosts[name].disk.intercept(move |call, path| {
        if call == Call::Create && path.parent().is_some_and(|dir| dir.ends_with(&folder)) {
            let base = path.file_stem().and_then(|stem| stem.to_str()?.parse::<u64>().ok());
            bases.lock().expect("no panic").extend(base);
        }
        Ok(())
    });
    cluster.demand_progress();
    let first = copied.lock().expect("no panic").iter().copied().min().expect("a snapshot");
    assert!(first >= evicted, "{name} has copied from {first} on, but {evicted} are evicted");
}

/// A node is replaced while the bucket is away. It then leads, and is the source for another replaced node. By then the
/// records of all aborts that it has got with its own snapshot are evicted.
pub(crate) fn replaced_nodes(seed: u64) -> Outcome {
    let (mut cluster, _, [first, second]) = begin(seed);
    let results = name_of(Output::Results);
    cluster.start_transactions(400);
    cluster.world.state().transacting.as_mut().expect("a workload").kept_offsets = u64::MAX;
    cluster.demand_commits(10);
    cluster.demand_backup();
    cluster.set_bucket_health(Health::Away);
    replace(&mut cluster, first);
    let read = cluster.call(first, async |logs| read_whole(logs, LogName::default()).await);
    assert_eq!(read.map(drop).map_err(|error| error.code()), Err("bucket_unavailable"));
    cluster.set_bucket_health(Health::Healthy);
    assert!(cluster.demand_results(first) > 0, "{first} reads evicted results");

    transfer(&mut cluster, first);
    let name = results.clone();
    let end = cluster.call_until_ok(first, "STANDSTILL", async move |logs| {
        Ok(logs.get(&name, None).await?.append_offset().0)
    });
    let deadline = cluster.elapsed() + 4 * HANG;
    while cluster.first_local(first, results.clone()) <= end {
        assert!(cluster.elapsed() < deadline, "STANDSTILL: the results aren't evicted");
        cluster.demand_commits(1);
        cluster.demand_backup();
    }
    replace(&mut cluster, second);
    assert!(cluster.demand_results(second) > 0, "{second} reads evicted results");
    let n_aborted = cluster.transacting(|it| it.workload.ledger().counts.n_aborted);
    assert!(n_aborted > 5, "only {n_aborted} transactions were aborted");
    conclude(cluster)
}

/// A node is down while records are evicted, and some of those are truncated. It catches up once after a few entries,
/// and once after so many that it needs a snapshot.
pub(crate) fn missed_eviction(seed: u64) -> Outcome {
    let (mut cluster, leader, [absent, _]) = begin(seed);
    for n_batches in [3, 100] {
        let known = cluster.log(absent).expect("a node").info().next.0;
        cluster.crash(absent, End::PowerCut);
        cluster.run_until_appended(n_batches);
        cluster.demand_backup();
        // The checker has to see the records before they are removed.
        cluster.demand_records(leader);
        let start = Offset(cluster.first_local(leader, LogName::default()) - 1);
        assert!(start.0 >= known, "{absent} has never had the evicted records");
        cluster.world.allow_truncation(LogName::default().as_str(), start.0);
        let truncated = cluster.call_until_ok(leader, "STANDSTILL", async move |logs| {
            logs.get(&LogName::default(), None).await?.truncate_before(start).await
        });
        assert_eq!(truncated, start);
        cluster.heal();
        cluster.demand_catching_up();
        assert!(cluster.demand_records(absent) > 0, "{absent} reads evicted records");
        let removed = cluster.call(absent, async move |logs| {
            logs.get(&LogName::default(), None).await?.read(Offset(start.0 - 1)).await
        });
        let is_gone = matches!(removed, Err(ref error) if error.removed_before() == Some(start));
        assert!(is_gone, "STALE: the log starts at {start}, but {absent} says {removed:?}");
    }
    conclude(cluster)
}

/// Sends a producer's first batch to a log, and returns the offset that it has got.
fn send_first_batch(cluster: &mut Cluster, name: LogName) -> Offset {
    let leader = cluster.wait_for_leader();
    cluster.call_until_ok(leader, "STANDSTILL", async move |logs| {
        let batch = Batch { records: vec![NewRecord::new("once")], expected_offset: None };
        let producer = Producer::new("", b"p", 0, 0).expect("a producer");
        let log = logs.get(&name, None).await?;
        Ok(log.submit_as(batch, producer).await?.await?.first_offset)
    })
}

/// A batch is evicted. Its retry goes to a replaced node that has never had it.
pub(crate) fn evicted_retry(seed: u64) -> Outcome {
    let (mut cluster, leader, [other, _]) = begin(seed);
    let name = || LogName::new("retried").expect("a name");
    let created = cluster.call(leader, async move |logs| {
        logs.create(&name(), LogSettings::default()).await.map(drop)
    });
    created.expect("a new log");
    let first = send_first_batch(&mut cluster, name());
    cluster.demand_backup();
    assert!(cluster.first_local(leader, name()) > first.0, "the batch is evicted");
    // The WAL has to lose the batch, too.
    cluster.run_until_appended(100);
    replace(&mut cluster, other);
    transfer(&mut cluster, other);
    assert_eq!(send_first_batch(&mut cluster, name()), first, "TWICE");
    conclude(cluster)
}

#[test]
fn a_replaced_node_recognizes_the_retry_of_an_evicted_batch() {
    run("evicted retry");
}

#[test]
fn a_new_leader_continues_the_backup() {
    run("new writer");
}

#[test]
fn a_late_request_of_a_deposed_leader_neither_fences_nor_rewinds_the_backup() {
    run("late root");
}

#[test]
fn a_deposed_leader_records_no_manifest_even_if_it_leads_again() {
    run("deposed writer");
}

#[test]
fn a_deposed_leader_does_not_report_that_it_is_fenced() {
    run("outdated root");
}

#[test]
fn a_replaced_node_needs_no_bucket_and_keeps_the_aborts_of_evicted_records() {
    run("replaced without the bucket");
}

#[test]
fn a_node_that_missed_an_eviction_and_a_truncation_has_the_same_start() {
    run("missed eviction");
}
