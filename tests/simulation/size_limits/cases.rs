//! The ways in which size limits of released versions have lost records.

use std::time::Duration;

use super::Step;
use super::topics::{Kind, LIMIT_BYTES};
use crate::cases::{THREE, run};
use crate::cluster::Cluster;
use crate::runs::Outcome;
use crate::server::{COMPACTION_DELAY, MAX_PACKER_DELAY};

/// Starts a cluster with a topic of each kind.
fn begin(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed, &THREE);
    cluster.world.state().pause_factor = 20;
    cluster.start_topics(&Kind::ALL);
    cluster
}

/// Gives the packer and retention time for all their work. Then each topic must have what the oracle demands, and not
/// much more.
fn settle(cluster: &mut Cluster) {
    cluster.run_for(MAX_PACKER_DELAY + COMPACTION_DELAY + Duration::from_secs(3));
    let leader = cluster.wait_for_leader();
    for (topic, content) in cluster.topics().iter().zip(cluster.demand_topics(leader)) {
        let n_bytes = match topic.kind {
            Kind::Table => content.records.values().map(|value| value.len() as u64).sum(),
            _ => topic.state().oracle.weight_from(content.offsets.start),
        };
        assert!(n_bytes < 2 * LIMIT_BYTES, "UNLIMITED: {} keeps {n_bytes} bytes", topic.name());
    }
}

/// Records arrive faster than they are compressed and compacted. They exceed the limit for good only in the end.
pub(crate) fn bursts(seed: u64) -> Outcome {
    let mut cluster = begin(seed);
    for n_batches in [7, 18] {
        cluster.take_step(Step::Append { n_batches });
        settle(&mut cluster);
    }
    cluster.conclude()
}

/// A replaced node leads with its copy of full topics. Then another one leads with a copy of that copy, which begins
/// amid a batch.
pub(crate) fn replaced_leader(seed: u64) -> Outcome {
    let mut cluster = begin(seed);
    for _ in 0..6 {
        cluster.take_step(Step::Append { n_batches: 2 });
        cluster.run_for(Duration::from_secs(2));
    }
    for name in ["b", "c"] {
        cluster.lose_disk(name);
        cluster.make_leader(name);
        settle(&mut cluster);
        cluster.take_step(Step::Delete { percent: 13 });
    }
    cluster.conclude()
}

#[test]
fn a_size_limit_spares_records_that_wait_for_the_packer() {
    run("bursts");
}

#[test]
fn a_replaced_node_that_leads_removes_no_more_than_its_source() {
    run("replaced leader");
}
