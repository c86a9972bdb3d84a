//! A run: a cluster under clients, one fault after the other, and the comparison with the log in the end.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::archive::Archive;
use crate::clients::Clients;
use crate::cluster::{Cluster, TIMEOUT};
use crate::fault::Kind;
use crate::history::{History, Records};
use crate::numbers::Numbers;
use crate::owners::{self, Owners};
use crate::rounds::Rounds;
use crate::server::Server;
use crate::{compaction, liveness, transacting};

/// Checks the harness itself: what disks that only pretend to sync lose with the power has to be found.
pub(crate) fn check_harness(dir: &Path, seed: u64) -> Result<(), String> {
    let mut cluster = Cluster::bootstrap(dir)?;
    let clients = Clients::start(1, 0, seed);
    clients.progress.wait_for_append(Duration::ZERO, TIMEOUT)?;
    cluster.pretend_to_sync()?;
    clients.progress.wait_for_append(clients.progress.now(), TIMEOUT)?;
    let history = clients.end();
    cluster.cut_power(&mut Numbers::new(seed))?;
    cluster.start_all()?;
    cluster.wait_until_ready()?;
    match history.check(&cluster.records(Archive::default())?) {
        Err(error) if error.starts_with("LOST") => Ok(()),
        other => Err(format!("disks that don't sync have lost nothing, it seems: {other:?}")),
    }
}

/// Runs a cluster for some time, and returns what happened in a line.
pub(crate) fn run(dir: &Path, seed: u64, time: Duration, kinds: &[Kind]) -> Result<String, String> {
    let mut cluster = Cluster::bootstrap(dir)?;
    let done = run_cluster(&mut cluster, dir, seed, time, kinds);
    done.inspect_err(|_| cluster.servers.iter().for_each(Server::keep_log))
}

fn run_cluster(
    cluster: &mut Cluster,
    dir: &Path,
    seed: u64,
    time: Duration,
    kinds: &[Kind],
) -> Result<String, String> {
    liveness::prepare()?;
    let clients = Clients::start(12, 6, seed);
    let progress = Arc::clone(&clients.progress);
    let owners = Owners::start(&progress, seed);
    let updater = compaction::start(&progress);
    let workload = transacting::start(seed);
    let mut rounds = Rounds::new(dir, Arc::clone(&progress), seed)?;
    let mut result = progress.wait_for_append(Duration::ZERO, TIMEOUT);
    while result.is_ok() && progress.check_responses().is_ok() && progress.now() < time {
        result = rounds.run_one(kinds, cluster);
        result = result.and_then(|()| transacting::check_round(&workload, cluster));
    }
    let history = clients.end();
    let owners = owners.end();
    updater.join().expect("no client panics");
    result.and_then(|()| rounds.check_links())?;
    liveness::all_catch_up(progress.end())?;
    let transacted = transacting::check_all(workload, cluster, dir)?;
    let records = cluster.records(rounds.take_archive())?;
    let summary = history.check(&records).inspect_err(|_| keep(dir, &history, &records))?;
    progress.check_responses()?;
    let named = owners::check_all(owners)?;
    let compacted = compaction::check_all(dir)?;
    notices_a_lost_batch(&history, records)?;
    cluster.stop_and_verify()?;
    let n_snapshots: usize = cluster.servers.iter().map(Server::n_snapshots).sum();
    let longest = progress.longest_pause().as_secs_f64();
    Ok(format!(
        "{rounds}: {summary}, longest pause {longest:.1} s; {named}; {compacted}; {transacted}; \
         {n_snapshots} snapshots; 0 lost, 0 wrong"
    ))
}

/// Keeps what clients were told and what the log has, for a person to compare.
fn keep(dir: &Path, history: &History, records: &Records) {
    let records =
        records.iter().map(|(offset, value)| format!("{offset} {}\n", value.escape_ascii()));
    let _ = fs::write(dir.join("records"), records.collect::<String>());
    let _ = fs::write(dir.join("history"), format!("{history:#?}"));
}

/// Checks the harness itself: a log without the newest batch that was acknowledged doesn't explain the responses.
fn notices_a_lost_batch(history: &History, mut records: Records) -> Result<(), String> {
    while let Some((_, newest)) = records.pop_last() {
        let name = newest.split(|byte| *byte == b' ').next().unwrap_or_default().to_vec();
        records.retain(|_, value| value.split(|byte| *byte == b' ').next() != Some(&name));
        // The newest batch may be one whose client got no response.
        if history.check(&records).is_err() {
            return Ok(());
        }
    }
    Err("the harness doesn't notice that batches are missing".to_owned())
}
