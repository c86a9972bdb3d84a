//! Runs the `proglog` binary as a cluster of three nodes, each on a machine and a disk of its own, and lets them
//! fail: kills, power cuts, partitions, lost large packets, one-way blocks, disks that hang, fail or are full, old WALs,
//! wrong clocks. The cluster has to make progress whenever it has a healthy quorum. What clients were told is compared
//! with the log in the end, and each of 20 named logs with what its only client knows. Transactions run beside them.
//!
//! A machine is a network namespace, and a disk a file system of this program's own (FUSE), which tracks what has been
//! synced. `PROGLOG_MACHINES_SECONDS` is how long it runs, `PROGLOG_SEED` repeats the choices of an earlier run,
//! `PROGLOG_MACHINES_FAULTS` lists the only kinds of fault, such as `OldWal,AllFull`, and `PROGLOG_BIN` names another binary.

mod archive;
mod clients;
mod cluster;
mod compaction;
mod device;
#[path = "../../power_cut/src/disk/mod.rs"]
mod disk;
mod fault;
#[path = "../../power_cut/src/fuse.rs"]
mod fuse;
#[path = "../../../support/history/mod.rs"]
mod history;
mod http;
#[path = "../../../support/kafka/mod.rs"]
#[allow(dead_code, unused_imports, reason = "only `transactions` needs a part of it")]
mod kafka;
#[path = "../../../support/key_updates.rs"]
mod key_updates;
mod liveness;
#[path = "../../../support/log_owner.rs"]
mod log_owner;
mod needs;
mod network;
#[path = "../../power_cut/src/numbers.rs"]
mod numbers;
mod old_wal;
mod owners;
mod progress;
#[path = "../../../support/random.rs"]
mod random;
mod response;
mod rounds;
mod run;
mod server;
mod transacting;
#[path = "../../../support/transactions/mod.rs"]
#[allow(dead_code, reason = "this harness needs only a part of it")]
mod transactions;

use std::fs;
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use fault::{KINDS, Kind};

fn main() -> ExitCode {
    let result = needs::check().and_then(|()| needs::enter_own_namespaces()).and_then(|()| prove());
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("machines: {error}");
            ExitCode::FAILURE
        }
    }
}

fn from_environment(name: &str, default: u64) -> Result<u64, String> {
    match std::env::var(name) {
        Ok(text) => text.parse().map_err(|_| format!("{name} is no number: {text}")),
        Err(_) => Ok(default),
    }
}

fn kinds_from_environment() -> Result<Vec<Kind>, String> {
    let Ok(names) = std::env::var("PROGLOG_MACHINES_FAULTS") else { return Ok(KINDS.to_vec()) };
    let find = |name: &str| {
        let found = KINDS.into_iter().find(|kind| format!("{kind:?}") == name);
        found.ok_or_else(|| format!("PROGLOG_MACHINES_FAULTS: {name} is none of {KINDS:?}"))
    };
    names.split(',').map(find).collect()
}

fn prove() -> Result<(), String> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let seconds = from_environment("PROGLOG_MACHINES_SECONDS", 60)?;
    let seed = from_environment("PROGLOG_SEED", now.as_micros() as u64)?;
    let kinds = kinds_from_environment()?;
    println!("PROGLOG_SEED={seed} PROGLOG_MACHINES_SECONDS={seconds}");
    network::build()?;
    let dir = std::env::temp_dir().join(format!("proglog-machines-{seed}"));
    let in_dir = |name| {
        let dir = dir.join(name);
        fs::create_dir_all(&dir).map(|()| dir).map_err(|error| format!("no directory: {error}"))
    };
    let done = run::check_harness(&in_dir("pretending")?, seed).and_then(|()| {
        if kinds.contains(&Kind::OldWal) {
            println!("machines: {}", old_wal::run(&in_dir("old-wal")?)?);
        }
        run::run(&in_dir("run")?, seed, Duration::from_secs(seconds), &kinds)
    });
    let line = done.map_err(|error| format!("{error}\nwhat the nodes said: {}", dir.display()))?;
    println!("machines: {line}");
    fs::remove_dir_all(&dir).map_err(|error| format!("can't remove {}: {error}", dir.display()))
}
