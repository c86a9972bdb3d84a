//! What a cluster with a healthy bucket has to do: continue its backup, and serve all records through every node.

use std::sync::Arc;

use proglog::log::LogName;
use proglog::testing::cluster::Node;
use proglog::testing::cluster::simulation::{first_local, flush_bucket};
use proglog::testing::error::StableCode;
use proglog::testing::service::ServiceError;

use crate::cluster::Cluster;
use crate::reading::{Content, read_from};
use crate::transactions::Output;

pub(super) fn name_of(output: Output) -> LogName {
    LogName::new(output.topic()).expect("a name")
}

/// Whether a flush has failed because the cluster is fenced.
pub(super) fn is_fenced(error: &ServiceError) -> bool {
    error.code == StableCode::BucketRejected && error.to_string().contains("fenced")
}

/// Reads a log from its start. Also returns how many of the records were evicted before the read began.
pub(super) async fn read_whole(
    logs: Arc<Node>,
    name: LogName,
) -> Result<(Content, usize), ServiceError> {
    let log = logs.get(&name, None).await?;
    let first_local = first_local(&logs, log.id).unwrap_or_default();
    let content = read_from(&log, log.info().lowest).await?;
    let n_cold = content.records.range(..first_local.0).count();
    Ok((content, n_cold))
}

impl Cluster {
    /// Demands a flush that leaves no problem. It evicts all records that no open transaction holds back.
    pub(super) fn demand_backup(&mut self) {
        let leader = self.wait_for_leader();
        let problems = self.call_until_ok(leader, "STANDSTILL of the backup", async |logs| {
            let flushed = flush_bucket(&logs).await;
            assert!(!flushed.as_ref().is_err_and(is_fenced), "FENCED: {flushed:?}");
            flushed
        });
        assert!(problems.is_empty(), "LOST: {problems:?}");
    }

    /// The offset of the first record of a log that a node has on its disk.
    pub(super) fn first_local(&mut self, node: &'static str, log: LogName) -> u64 {
        self.call_until_ok(node, "STANDSTILL", async move |logs| {
            let id = logs.get(&log, None).await?.id;
            Ok(first_local(&logs, id).expect("a log").0)
        })
    }

    fn demand_reading(&mut self, node: &'static str, log: &LogName) -> (Content, usize) {
        let what = format!("LOST: {log} can't be read");
        let name = log.clone();
        let (content, n_cold) =
            self.call_until_ok(node, &what, async move |logs| read_whole(logs, name).await);
        self.world.see_start(log.as_str(), content.offsets.start);
        (content, n_cold)
    }

    /// Demands that a node serves the default log without a gap. Returns the number of evicted records among them.
    pub(super) fn demand_records(&mut self, node: &'static str) -> usize {
        let (content, n_cold) = self.demand_reading(node, &LogName::default());
        self.see_default(node, content);
        n_cold
    }

    /// Checks what somebody has got from the default log, which has no transactions.
    pub(super) fn see_default(&self, reader: &str, Content { offsets, records }: Content) {
        let missing = offsets.into_iter().find(|offset| !records.contains_key(offset));
        assert_eq!(missing, None, "LOST: {reader} lacks a record");
        self.world.see(reader, records);
    }

    /// Demands that a node serves exactly the committed results. Returns the number of evicted records among them.
    pub(super) fn demand_results(&mut self, node: &'static str) -> usize {
        let workload = self.transacting(|it| it.workload.clone());
        let since = workload.ledger().n_acknowledged();
        let (content, n_cold) = self.demand_reading(node, &name_of(Output::Results));
        let mut ledger = workload.ledger();
        ledger.see(&content.to_reading(format!("node {node}"), Output::Results, since));
        ledger.check().unwrap_or_else(|fault| panic!("{fault}"));
        n_cold
    }
}
