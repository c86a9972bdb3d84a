//! The workload of `transactions` in a simulated cluster. Its clients run on a machine of their own, which never fails
//! and reaches every node. Each node also reads and truncates its own copy of the outputs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use proglog::log::LogName;
use proglog::testing::cluster::Node;
use proglog::testing::service::{Offset, ServiceError};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cases::{THREE, begin, run};
use crate::cluster::Cluster;
use crate::kafka_client::{Client, Simulated};
use crate::memory_disk::End;
use crate::pace;
use crate::reading::read_from;
use crate::runs::Outcome;
use crate::transactions::{self, Ledger, N_TASKS, Output, Plan, Workload, requests};
use crate::world::World;

/// The offsets that a truncation usually leaves of the output that isn't compacted.
const KEPT_OFFSETS: u64 = 200;

/// What the clients, the nodes and the test share.
pub(crate) struct Transacting {
    pub(crate) workload: Arc<Workload>,
    /// The offsets that a truncation leaves.
    pub(crate) kept_offsets: u64,
    /// The ends of the outputs after the last check, or its fault.
    ends: Option<Result<[u64; 2], String>>,
    /// How far each node has read each output.
    reached: BTreeMap<&'static str, [u64; 2]>,
}

/// Runs the workload until it is ended, and then its last check.
async fn run_clients(world: World, workload: Arc<Workload>, network: Simulated) -> turmoil::Result {
    // The results get no size limit here, so that only a truncation may raise their log start offset.
    let results =
        requests::create_topic_with(Output::Results.topic(), &[("segment.bytes", "8192")]);
    Client::new(network.clone()).call(&results).await;
    let mut tasks = JoinSet::new();
    for task in 0..N_TASKS {
        let (workload, network) = (Arc::clone(&workload), network.clone());
        tasks.spawn_local(async move { workload.run(task, network).await });
    }
    tasks.join_all().await;
    let ends = transactions::conclude(&workload, network).await;
    world.state().transacting.as_mut().expect("a workload").ends = Some(ends);
    std::future::pending().await
}

/// Reads and truncates a node's outputs, once there is a workload.
pub(crate) async fn look_after(name: &'static str, logs: Arc<Node>, world: World) {
    loop {
        let pause = Duration::from_secs(world.state().pause_factor);
        pace::OTHERS.pause(pause).await;
        let workload = world.state().transacting.as_ref().map(|it| Arc::clone(&it.workload));
        let Some(workload) = workload else { continue };
        for output in Output::BOTH {
            let step = step(name, &logs, output, &world, &workload);
            // Any call may fail.
            if let Ok(Ok(end)) = timeout(Duration::from_secs(2), step).await {
                let mut state = world.state();
                let reached = &mut state.transacting.as_mut().expect("a workload").reached;
                reached.entry(name).or_default()[output as usize] = end;
            }
        }
    }
}

/// Sometimes truncates the results. Then reads the output, and returns how far it got.
async fn step(
    name: &str,
    logs: &Node,
    output: Output,
    world: &World,
    workload: &Workload,
) -> Result<u64, ServiceError> {
    let log = logs.get(&LogName::new(output.topic()).expect("a name"), None).await?;
    if output == Output::Results && world.state().random.happens(25) {
        let kept_offsets = world.state().transacting.as_ref().expect("a workload").kept_offsets;
        let before = log.append_offset().0.saturating_sub(kept_offsets);
        world.allow_truncation(output.topic(), before);
        log.truncate_before(Offset(before)).await?;
    }
    let since = workload.ledger().n_acknowledged();
    let content = read_from(&log, log.info().lowest).await?;
    workload.ledger().see(&content.to_reading(format!("node {name}"), output, since));
    Ok(content.offsets.end)
}

impl Cluster {
    pub(crate) fn start_transactions(&mut self, max_pause_ms: u64) {
        let seed = self.random.number();
        let plan = Plan { seed, max_pause_ms, abort_percent: 50, keeps_plain_appends: true };
        let workload = Workload::new(plan, Ledger::default());
        self.world.state().transacting = Some(Transacting {
            workload: Arc::clone(&workload),
            kept_offsets: KEPT_OFFSETS,
            ends: None,
            reached: BTreeMap::new(),
        });
        let (world, network) = (self.world.clone(), Simulated(self.names.clone()));
        let clients = move || run_clients(world.clone(), Arc::clone(&workload), network.clone());
        self.sim.host("clients", clients);
    }

    pub(crate) fn transacting<T>(&self, look: impl FnOnce(&Transacting) -> T) -> T {
        look(self.world.state().transacting.as_ref().expect("a workload"))
    }

    /// Lets time pass until so many more transactions are committed.
    pub(crate) fn demand_commits(&mut self, n_commits: u64) {
        let workload = self.transacting(|it| Arc::clone(&it.workload));
        let enough = workload.ledger().counts.n_committed + n_commits;
        self.run_until("STANDSTILL: transactions are committed", |_| {
            pace::TRANSACTIONS.hurry(Duration::ZERO);
            let ledger = workload.ledger();
            ledger.check().unwrap_or_else(|fault| panic!("{fault}"));
            ledger.counts.n_committed >= enough
        });
    }

    /// Ends the workload in a healthy cluster, and checks it through the leader and on each node.
    pub(crate) fn conclude_transactions(&mut self) -> Outcome {
        self.demand_commits(3);
        let workload = self.transacting(|it| Arc::clone(&it.workload));
        workload.end();
        pace::rush();
        self.run_until("the last check of transactions", |it| {
            it.transacting(|it| it.ends.is_some())
        });
        let ends = self.transacting(|it| it.ends.clone()).expect("a last check")?;
        let has_all = |reached: &[u64; 2]| reached[0] >= ends[0] && reached[1] >= ends[1];
        self.run_until("STANDSTILL: each node reads all transactions", |cluster| {
            pace::OTHERS.hurry(Duration::ZERO);
            let names = &cluster.names;
            cluster.transacting(|it| {
                names.iter().all(|name| it.reached.get(name).is_some_and(has_all))
            })
        });
        let ledger = workload.ledger();
        ledger.check().map(|()| ledger.counts.to_string())
    }
}

/// The leader is cut off amid transactions. A node then misses enough aborts for a save of the file `outcomes`, and
/// needs a snapshot. Another one starts with an empty disk, and in the end all lose their power.
pub(crate) fn failovers_and_snapshots(seed: u64) -> Outcome {
    let (mut cluster, leader, others) = begin(seed, &THREE);
    cluster.start_transactions(20);
    cluster.demand_commits(10);
    cluster.isolate(leader);
    cluster.demand_commits(10);
    cluster.heal();
    cluster.crash(others[0], End::PowerCut);
    cluster.demand_commits(50);
    cluster.heal();
    cluster.demand_catching_up();
    cluster.lose_disk(others[1]);
    cluster.demand_progress();
    THREE.into_iter().for_each(|name| cluster.crash(name, End::PowerCut));
    cluster.heal();
    cluster.conclude()
}

#[test]
fn transactions_stay_whole_through_failovers_and_snapshots() {
    run("transactions");
}
