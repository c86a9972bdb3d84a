//! A node with an older copy of its WAL, and a node that is behind, elect a leader while the third node is down.
//!
//! That may lose acknowledged records, so it has a cluster of its own, without a history. But the loss must not be
//! silent: ready nodes never differ for good, the status fails, and the node that has the records keeps them.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::archive::{Archive, records_of};
use crate::cluster::{self, Cluster, get, until};
use crate::liveness::{self, call, call_any, is_ready};
use crate::network::{NAMES, address};
use crate::server::Server;

const ACKNOWLEDGED: &str = "acknowledged";

/// How long the two nodes get to elect a leader. They needn't: one of them may know that its WAL is old.
const ELECTION_WAIT: Duration = Duration::from_secs(15);

/// Splits a cluster and heals it, and returns what happened in a line.
pub(crate) fn run(dir: &Path) -> Result<String, String> {
    let mut cluster = Cluster::bootstrap(dir)?;
    let done = split(&mut cluster).and_then(|first| check_and_heal(&mut cluster, first));
    done.inspect_err(|_| cluster.servers.iter().for_each(Server::keep_log))
        .map_err(|error| format!("an old WAL: {error}"))
}

/// Returns the node that has all acknowledged records, after it has come back.
fn split(cluster: &mut Cluster) -> Result<usize, String> {
    liveness::prepare()?;
    let first = until("a leader", || cluster.leader().ok_or_else(|| "none".to_owned()))?;
    let restored = (first + 1) % NAMES.len();
    let behind = (first + 2) % NAMES.len();
    liveness::all_catch_up(0)?;
    // A checkpoint that is newer than the WAL would reveal its age, and new logs make one due.
    stop(&mut cluster.servers[restored])?;
    cluster.servers[restored].start(None)?;
    liveness::all_catch_up(0)?;
    stop(&mut cluster.servers[behind])?;
    cluster.servers[restored].save_wal()?;
    call_any("POST /v1/records", ACKNOWLEDGED, &[201])?;
    until("the first node has applied it", || get(first, "/v1/log"))?;
    cluster.servers[restored].restore_wal()?;
    stop(&mut cluster.servers[first])?;

    cluster.servers[restored].start(None)?;
    cluster.servers[behind].start(None)?;
    let begun = Instant::now();
    while begun.elapsed() < ELECTION_WAIT
        && call(behind, "POST /v1/records", "other", &[201]).is_err()
    {
        thread::sleep(Duration::from_millis(50));
    }
    cluster.servers[first].start(None)?;
    Ok(first)
}

fn stop(server: &mut Server) -> Result<(), String> {
    server.signal(Signal::TERM).and_then(|()| server.wait())
}

fn check_and_heal(cluster: &mut Cluster, first: usize) -> Result<String, String> {
    liveness::ready_nodes_serve()?;
    let (unready, is_lost) = until("DIVERGED in silence", || check_status(cluster))?;
    if is_lost {
        if unready != Some(first) {
            return Err(format!(
                "the node with the lost records isn't the one that stops: {unready:?}"
            ));
        }
        cluster.servers[first].kill()?;
        let dir = cluster.servers[first].log_dir().display().to_string();
        if !cluster::run(&["read", "--dir", &dir])?.contains(ACKNOWLEDGED) {
            return Err("LOST: the diverged node hasn't kept its records".to_owned());
        }
    }
    if let Some(unready) = unready {
        cluster.replace_disk(unready)?;
    }
    liveness::all_catch_up(0)?;
    cluster.records(Archive::default())?;
    let stopped = unready.map_or("no node", |unready| NAMES[unready]);
    let loss =
        if is_lost { "which has the records that the quorum lost" } else { "and nothing was lost" };
    Ok(format!("after an old WAL {stopped} stopped, {loss}"))
}

/// Checks that the ready nodes have the same records, and that the status names any other one. Returns that node, and
/// whether the ready ones have lost the acknowledged record.
fn check_status(cluster: &mut Cluster) -> Result<(Option<usize>, bool), String> {
    let (ready, unready): (Vec<usize>, Vec<usize>) =
        (0..NAMES.len()).partition(|server| is_ready(*server));
    if unready.len() > 1 {
        return Err("no quorum is ready".to_owned());
    }
    let read = |server: &usize| Ok(records_of(&get(*server, "/v1/records?offset=0&limit=10000")?));
    let logs: Vec<_> = ready.iter().map(read).collect::<Result<_, String>>()?;
    if logs.iter().any(|log| *log != logs[0]) {
        return Err(format!("the ready nodes {ready:?} have {logs:?}"));
    }
    let is_lost = !logs[0].iter().any(|(_, record)| record.value == ACKNOWLEDGED.as_bytes());
    let Some(&unready) = unready.first() else {
        return if is_lost {
            Err("all nodes are ready, and a record is LOST".to_owned())
        } else {
            Ok((None, false))
        };
    };
    // A node that is still starting is unready, too.
    let server = format!("{}:8400", address(ready[0]));
    let status = cluster::run(&["cluster", "status", "--check", "--server", &server]);
    let problems = status.err().ok_or("the status finds no problem")?;
    let is_out = match is_lost {
        true => problems.contains("diverged"),
        false => problems.contains("cluster replace") || cluster.servers[unready].has_ended(),
    };
    if is_out { Ok((Some(unready), is_lost)) } else { Err(problems) }
}
