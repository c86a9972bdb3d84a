//! The workload of `transactions`, through Kafka's protocol, beside the other clients.

use std::path::Path;

use crate::cluster::{Cluster, until};
use crate::needs;
use crate::network::{NAMES, address};
use crate::transactions::commands::{Source, check_backup};
use crate::transactions::threads::Threads;
use crate::transactions::{Ledger, Plan};

pub(crate) const PORT: u16 = 9092;

pub(crate) fn start(seed: u64) -> Threads {
    let addresses = Vec::from_iter((0..NAMES.len()).map(|it| format!("{}:{PORT}", address(it))));
    let plan = Plan { seed, max_pause_ms: 100, abort_percent: 35, keeps_plain_appends: true };
    Threads::start(&addresses, plan, Ledger::default())
}

/// Checks that transactions go on after a fault, and reads the directory of each node.
pub(crate) fn check_round(threads: &Threads, cluster: &Cluster) -> Result<(), String> {
    threads.wait_for_commits(1, || false)?;
    let program = needs::proglog();
    for server in &cluster.servers {
        // A node may still be catching up, with an empty disk or with a snapshot.
        let _ = Source::directory(&program, &server.log_dir()).show_to(&threads.workload);
    }
    threads.workload.ledger().check()
}

/// Checks the records and the offsets through the leader, then each node's own records, its directory and its backup.
pub(crate) fn check_all(
    mut threads: Threads,
    cluster: &Cluster,
    dir: &Path,
) -> Result<String, String> {
    threads.conclude()?;
    let (program, workload) = (needs::proglog(), &threads.workload);
    for (number, name) in NAMES.iter().enumerate() {
        let (grpc, log_dir) =
            (format!("{}:8400", address(number)), cluster.servers[number].log_dir());
        let server = Source::server(&program, &grpc);
        server.show_running_to(workload)?;
        Source::directory(&program, &log_dir).show_running_to(workload)?;
        let dest = dir.join(format!("transactions-{name}"));
        until("a backup", || {
            server.back_up(&dest)?.then_some(()).ok_or("it has a gap".to_owned())
        })?;
        let at_least = workload.ledger().positions();
        check_backup(&program, &dest, workload, at_least)?.ok_or("the backup is incomplete")?;
    }
    let ledger = workload.ledger();
    ledger.check().map(|()| ledger.counts.to_string())
}
