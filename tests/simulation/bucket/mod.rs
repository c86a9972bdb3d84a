//! Clusters that keep a backup in a bucket, and evict each record soon after a pack has it.
//!
//! - `random_faults`: random faults of the nodes and of the bucket, and in the end a restored clone
//! - `cases`: failovers amid a cycle, and nodes that catch up with evicted logs
//!
//! Helpers: the faults of the bucket's `requests`, the `checks` of what nodes serve, and `restores`.

pub(crate) mod cases;
mod checks;
pub(crate) mod random_faults;
mod requests;
mod restores;

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use proglog::cluster::ClusterLogSet;
use proglog::cluster::simulation::MemoryBucket;
use proglog::service::ServiceError;
use tokio::task::spawn_local;
use tokio::time::sleep;

use self::requests::Requests;
use crate::cases::THREE;
use crate::cluster::{Cluster, TIMEOUT};
use crate::owners::Owners;
use crate::server::ORDER_INTERVAL;
use crate::world::World;

/// How long the root saves older manifests. It is short, so that sweeps delete objects.
pub(crate) const KEEP: Duration = Duration::from_secs(10);

/// There are few named logs, so that each one lives long enough to be evicted.
const N_OWNERS: u64 = 4;

/// The pause before the test repeats a call that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Something that the test wants a node to do.
type Call = Box<dyn FnOnce(ClusterLogSet) -> LocalBoxFuture<'static, ()> + Send>;

/// What the bucket, the nodes and the test share.
#[derive(Default)]
pub(crate) struct Backup {
    pub(crate) bucket: MemoryBucket,
    requests: Requests,
    /// The calls that each node has yet to begin.
    calls: BTreeMap<&'static str, Vec<Call>>,
}

/// Begins the test's calls on a node. In a simulation without a bucket, it returns at once.
pub(crate) async fn serve_calls(name: &'static str, logs: ClusterLogSet, world: World) {
    let take = || Some(world.state().backup.as_mut()?.calls.remove(name).unwrap_or_default());
    while let Some(calls) = take() {
        calls.into_iter().for_each(|call| drop(spawn_local(call(logs.clone()))));
        sleep(ORDER_INTERVAL).await;
    }
}

impl Cluster {
    /// Starts three nodes with a bucket that works, and lets them evict some records.
    fn with_bucket(seed: u64) -> Cluster {
        let mut cluster = Cluster::new(seed, &THREE);
        let backup = Backup::default();
        requests::connect(&backup.bucket, cluster.world.clone());
        let mut state = cluster.world.state();
        state.backup = Some(backup);
        state.owners = Owners::new(N_OWNERS);
        state.pause_factor = 4;
        drop(state);
        cluster.run_until_appended(10);
        cluster.demand_backup();
        cluster
    }

    fn backup<T>(&self, work: impl FnOnce(&mut Backup) -> T) -> T {
        work(self.world.state().backup.as_mut().expect("a bucket"))
    }

    /// Lets a node begin a call, now or once it runs. The result arrives unless the node stops.
    fn begin_call<T: Send + 'static>(
        &self,
        name: &'static str,
        call: impl AsyncFnOnce(ClusterLogSet) -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (sender, result) = mpsc::channel();
        let call: Call =
            Box::new(move |logs| Box::pin(async move { drop(sender.send(call(logs).await)) }));
        self.backup(|backup| backup.calls.entry(name).or_default().push(call));
        result
    }

    /// Makes a call on a node that keeps running.
    fn call<T: Send + 'static>(
        &mut self,
        name: &'static str,
        call: impl AsyncFnOnce(ClusterLogSet) -> T + Send + 'static,
    ) -> T {
        let result = self.begin_call(name, call);
        self.wait_for(name, &result)
    }

    /// Lets time pass until a call on a node has its result.
    fn wait_for<T>(&mut self, name: &str, result: &mpsc::Receiver<T>) -> T {
        let end = self.elapsed() + TIMEOUT;
        loop {
            if let Ok(result) = result.try_recv() {
                return result;
            }
            assert!(self.elapsed() < end, "STANDSTILL: {name} doesn't respond");
            self.step();
        }
    }

    /// Repeats a call until it succeeds. `what` says what it means if it never does.
    fn call_until_ok<T: Send + 'static>(
        &mut self,
        name: &'static str,
        what: &str,
        call: impl AsyncFnOnce(ClusterLogSet) -> Result<T, ServiceError> + Clone + Send + 'static,
    ) -> T {
        let end = self.elapsed() + TIMEOUT / 4;
        loop {
            match self.call(name, call.clone()) {
                Ok(result) => return result,
                Err(error) => assert!(self.elapsed() < end, "{what}: {name} says: {error}"),
            }
            self.run_for(RETRY_PAUSE);
        }
    }
}
