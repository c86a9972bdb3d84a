//! A topic is restored while the other logs go on. It has to be hidden or exact on every node, whatever fails.

use std::sync::Arc;
use std::time::Duration;

use proglog::testing::cluster::Node;
use proglog::testing::error::StableCode;
use proglog::testing::service::{Offset, ServiceError};
use proglog::testing::simulation::TopicRestore;

use crate::cases::{THREE, run};
use crate::cluster::Cluster;
use crate::memory_disk::{End, MemoryDisk};
use crate::random_faults::shuffled;
use crate::reading::read_from;
use crate::restore_source::{self, Content};
use crate::runs::{Outcome, note};

const N_SKIPPED: u64 = 5_000_000_000;

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerCutOfLeader,
    PowerCutOfAll,
    /// The node catches up from a snapshot.
    LostDisk,
    FullDisks,
}

/// A cluster in which the faults take turns.
struct Troubled {
    cluster: Cluster,
    faults: Vec<Fault>,
}

impl Troubled {
    /// Lets a fault meet a request, and then repeats the request until it succeeds, as the command would.
    fn request<T: Send + 'static>(
        &mut self,
        request: impl AsyncFnOnce(Arc<Node>) -> Result<T, ServiceError> + Clone + Send + 'static,
    ) -> T {
        self.faults.rotate_left(1);
        let fault = self.faults[0];
        let cluster = &mut self.cluster;
        let leader = cluster.wait_for_leader();
        let node = shuffled(cluster, THREE)[0];
        note(&format!("{fault:?} during a request to {node}"));
        if matches!(fault, Fault::FullDisks) {
            THREE.iter().for_each(|name| cluster.leave_free(name, 0));
            cluster.run_for(Duration::from_secs(2));
        }
        let first = cluster.begin_call(node, request.clone());
        let delay = Duration::from_millis(cluster.random.within(4..=60));
        cluster.run_for(delay);
        match fault {
            Fault::PowerCutOfLeader => cluster.crash(leader, End::PowerCut),
            Fault::PowerCutOfAll => {
                THREE.iter().for_each(|name| cluster.crash(name, End::PowerCut))
            }
            Fault::LostDisk => cluster.lose_disk(leader),
            Fault::FullDisks => drop(cluster.wait_for(node, &first)),
        }
        cluster.heal();
        cluster.complete();
        for name in THREE {
            cluster.demand_hidden_or_exact(name);
        }
        cluster.call_until_ok(node, "STANDSTILL: the restore doesn't go on", request)
    }
}

impl Cluster {
    /// Returns whether the topic is published.
    fn demand_hidden_or_exact(&mut self, node: &'static str) -> bool {
        let found =
            self.call_until_ok(node, "LOST: the restored topic can't be read", async |logs| {
                read(&logs).await
            });
        let expected = [0, 1].map(|partition| restore_source::content(partition, N_SKIPPED));
        assert!(found.is_empty() || found == expected, "HALF A TOPIC on {node}: {found:?}");
        !found.is_empty()
    }
}

/// Reads the partitions up to the first one that is hidden.
async fn read(logs: &Node) -> Result<Vec<Content>, ServiceError> {
    let mut found = Vec::new();
    for name in restore_source::names() {
        let log = match logs.get(&name, None).await {
            Err(error) if matches!(error.code(), "no_such_log" | "topic_restoring") => break,
            log => log?,
        };
        let content = read_from(&log, log.latest_info().await?.lowest).await?;
        let cursors = logs.cursors(&name, None, Some(restore_source::CURSOR.to_owned())).await?;
        assert_eq!(cursors[0].cursor.offset, Offset(7), "WRONG: the cursor of {name}");
        found.push((content.offsets, content.records));
    }
    Ok(found)
}

pub(crate) fn faults_at_each_step(seed: u64) -> Outcome {
    let mut cluster = Cluster::new(seed, &THREE);
    cluster.world.state().pause_factor = 20;
    cluster.run_until_appended(5);
    let faults = [Fault::PowerCutOfLeader, Fault::PowerCutOfAll, Fault::LostDisk, Fault::FullDisks];
    let mut troubled = Troubled { faults: shuffled(&mut cluster, faults).to_vec(), cluster };
    let source = Arc::new(restore_source::create(Arc::new(MemoryDisk::new(true))));
    let restore = troubled.request(async move |logs| {
        TopicRestore::begin(&logs, source, &restore_source::names()[0], N_SKIPPED).await
    });
    for partition in 0..2 {
        let mut end = Offset(0);
        while end.0 < N_SKIPPED {
            let restore = restore.clone();
            end = troubled.request(async move |logs| {
                match restore.append(&logs, partition, end).await {
                    Err(error) if error.code == StableCode::OffsetMismatch => {
                        Ok(Offset(error.number("next").expect("the next offset")))
                    }
                    appended => Ok(appended?.expect("a chunk")),
                }
            });
        }
    }
    troubled.request(async move |logs| restore.publish(&logs).await);
    let mut cluster = troubled.cluster;
    cluster.lose_disk("c");
    cluster.complete();
    for name in THREE {
        assert!(cluster.demand_hidden_or_exact(name), "LOST: {name} hides the published topic");
    }
    cluster.conclude()
}

#[test]
fn a_restored_topic_is_hidden_or_exact_after_a_fault_at_each_step() {
    run("restored topic");
}
