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

use std::time::Duration;

use proglog::testing::cluster::simulation::MemoryBucket;

use self::requests::Requests;
use crate::cases::THREE;
use crate::cluster::Cluster;
use crate::owners::Owners;

/// How long the root saves older manifests. It is short, so that sweeps delete objects.
pub(crate) const KEEP: Duration = Duration::from_secs(10);

/// There are few named logs, so that each one lives long enough to be evicted.
const N_OWNERS: u64 = 4;

/// What the bucket, the nodes and the test share.
#[derive(Default)]
pub(crate) struct Backup {
    pub(crate) bucket: MemoryBucket,
    requests: Requests,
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
}
