//! Power cuts under a node of a cluster while it creates logs. The node syncs a new log only with its next checkpoint,
//! which comes within a second. Whether the cut comes before, during or after that checkpoint, the node has to start
//! again with each log and each record that it has acknowledged.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::connection::Connection;
use crate::device::{CutPlan, Device};
use crate::disk::{Disk, ROOT};
use crate::fuse;
use crate::numbers::Numbers;
use crate::program::{Program, said};
use crate::serve::{own_address, with_server};

/// A round leaves a third of these empty. Of the others, two stay open.
const LOGS_PER_ROUND: u64 = 6;

/// How long a node may take to become ready, or to write a checkpoint.
const PATIENCE: Duration = Duration::from_secs(60);

/// The logs whose creation was acknowledged, and whether their one record was.
type Acknowledged = BTreeMap<String, bool>;

/// The inode of the node's checkpoint, which changes with each new one.
fn checkpoint(disk: &Disk) -> Option<u64> {
    disk.child(disk.child(disk.child(ROOT, "log")?, "raft")?, "checkpoint")
}

fn wait_for(what: &str, mut has_happened: impl FnMut() -> bool) -> Result<(), String> {
    let deadline = Instant::now() + PATIENCE;
    while !has_happened() {
        if Instant::now() > deadline {
            return Err(format!("{what} didn't happen within {PATIENCE:?}"));
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// Waits until the node is ready, and checks that it has all that was acknowledged.
fn check(address: &str, acknowledged: &Acknowledged) -> Result<Connection, String> {
    let list_logs = || Connection::open(address)?.call("GET /v1/logs", "", "");
    wait_for("the node's start", || matches!(list_logs(), Ok((200, _))))?;
    let mut connection = Connection::open(address).map_err(|error| error.to_string())?;
    for (log, has_record) in acknowledged {
        let (status, body) =
            connection.call(&format!("GET /v1/logs/{log}"), "", "").map_err(|it| it.to_string())?;
        if status != 200 || *has_record && body["next_offset"] != 1 {
            return Err(format!("LOST: log {log} or its record: {status} {body}"));
        }
    }
    Ok(connection)
}

/// Creates logs until the power is cut.
fn create_logs(connection: &mut Connection, round: u64, acknowledged: &mut Acknowledged) {
    let mut succeeds =
        |request: String, body: &str| matches!(connection.call(&request, "", body), Ok((201, _)));
    for number in 0..LOGS_PER_ROUND {
        let log = format!("{round}-{number}");
        if !succeeds(format!("PUT /v1/logs/{log}"), "") {
            return;
        }
        let has_record = number % 3 > 0 && succeeds(format!("POST /v1/logs/{log}/records"), "x");
        acknowledged.insert(log, has_record);
    }
}

/// The disk of a node that is alone in its cluster, and has no named log yet.
fn new_node(program: &Program, mount: &Path) -> Result<Disk, String> {
    let device = Device::new(Disk::empty());
    let session = fuse::mount(&device, mount)?;
    let created = program.output(&["cluster", "init", "--node-name", "a"]);
    fuse::unmount(session)?;
    if !created.status.success() {
        return Err(format!("cluster init: {}", said(&created)));
    }
    Ok(device.read(Disk::clone))
}

/// Runs the node, checks it, and then calls `work`.
fn with_node(
    program: &Program,
    mount: &Path,
    device: &Device,
    acknowledged: &mut Acknowledged,
    work: impl FnOnce(&mut Connection, &mut Acknowledged) -> Result<(), String> + Send,
) -> Result<(), String> {
    let session = fuse::mount(device, mount)?;
    let peer = own_address(8401);
    let flags = ["--node-name", "a", "--peer-addr", &peer, "--max-open-logs", "2"];
    let verified = program.output(&["verify", "--all"]);
    let ran = with_server(program, device, &flags, |address| {
        work(&mut check(address, acknowledged)?, acknowledged)
    });
    fuse::unmount(session)?;
    if !matches!(verified.status.code(), Some(0 | 7)) {
        return Err(format!("LOST: verify: {}", said(&verified)));
    }
    ran?.ok_or("the node didn't start")?
}

/// Cuts the power `n_cuts` times, and prints what was checked.
pub(crate) fn cut_often(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let program = Program::new(mount);
    let mut disk = new_node(&program, mount)?;
    let mut acknowledged = Acknowledged::new();
    let mut n_after_checkpoint = 0;
    let mut n_checked = 0;
    for round in 0..n_cuts {
        // The first named log also creates the folder of all logs.
        if numbers.one_in(4) {
            disk = new_node(&program, mount)?;
            acknowledged.clear();
        }
        let device = Device::new(disk);
        let after_ops = numbers.one_in(2).then(|| numbers.below(120));
        let plan = CutPlan { after_ops, late_writes: numbers.one_in(2) };
        let worked = with_node(&program, mount, &device, &mut acknowledged, |connection, logs| {
            let old = device.read(checkpoint);
            device.arm(plan);
            create_logs(connection, round, logs);
            wait_for("a checkpoint", || device.is_cut() || device.read(checkpoint) != old)?;
            n_after_checkpoint += u64::from(device.read(checkpoint) != old);
            Ok(())
        });
        worked.map_err(|error| format!("with new logs on a node, in round {round}:\n{error}"))?;
        disk = device.read(|disk| disk.after_cut(numbers));

        let restarted = Device::new(disk.clone());
        let checked = with_node(&program, mount, &restarted, &mut acknowledged, |_, _| Ok(()));
        checked
            .map_err(|error| format!("with new logs on a node, after round {round}:\n{error}"))?;
        n_checked += acknowledged.len();
    }
    println!(
        "{n_cuts} power cuts of a node that creates logs, {n_after_checkpoint} of them after a checkpoint: \
         {n_checked} times an acknowledged log was there"
    );
    if n_cuts >= 10 && (n_checked == 0 || n_after_checkpoint == 0) {
        return Err("too little was acknowledged to test new logs".to_owned());
    }
    Ok(())
}
