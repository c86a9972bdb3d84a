//! Cuts the power under the `proglog` binary, over and over. Everything that it has acknowledged as durable has to be
//! there afterwards, and the log has to be intact.
//!
//! The binary works on a file system of this program's own, mounted by FUSE, which tracks what has been synced. A cut
//! keeps that, and of everything else whatever a disk may keep: nothing, all, single sectors, single names.
//! `PROGLOG_CUTS` is the number of cuts with one log; a third as many follow with many logs, and with a compacted one.
//! About a fifth as many come amid transactions, and a tenth as many with a faulty bucket, and on a node that
//! creates logs.
//! `PROGLOG_WORKLOAD` runs only one of these, by its name in [`WORKLOADS`].
//! `PROGLOG_SEED` repeats the choices of an earlier run, and `PROGLOG_BIN` names another binary.
//!
//! The same seed makes the same choices, but the program's threads are scheduled by the system. So a failure of `serve`
//! may take a few runs to occur again.

mod append;
#[path = "../../../support/bucket_checks/mod.rs"]
#[allow(dead_code, unused_imports, reason = "this harness needs only a part of it")]
mod bucket_checks;
mod compaction;
mod connection;
mod device;
mod disk;
mod evicting;
mod fuse;
#[path = "../../../support/kafka/mod.rs"]
#[allow(dead_code, unused_imports, reason = "only `transactions` needs a part of it")]
mod kafka;
#[path = "../../../support/key_lines.rs"]
mod key_lines;
#[path = "../../../support/key_updates.rs"]
mod key_updates;
mod many_logs;
mod model;
mod new_logs;
mod numbers;
mod program;
#[path = "../../../support/random.rs"]
mod random;
mod round;
#[path = "../../../support/s3.rs"]
#[allow(dead_code, reason = "this harness needs only a part of it")]
mod s3;
mod serve;
mod transacting;
#[path = "../../../support/transactions/mod.rs"]
#[allow(dead_code, reason = "this harness needs only a part of it")]
mod transactions;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use crate::disk::Disk;
use crate::model::{CheckCounts, Model};
use crate::numbers::Numbers;
use crate::program::{Program, said};
use crate::round::Round;

/// Cuts the power a number of times, on a file system that it mounts at the path.
type Workload = fn(&Path, u64, &mut Numbers) -> Result<(), String>;

/// Each workload with its name, and the number by which it divides `PROGLOG_CUTS`.
const WORKLOADS: [(&str, u64, Workload); 6] = [
    ("one-log", 1, cut_one_log),
    ("many-logs", 3, many_logs::cut_often),
    ("compaction", 3, compaction::cut_often),
    ("transactions", 5, transacting::cut_often),
    ("new-logs", 10, new_logs::cut_often),
    ("bucket", 10, evicting::cut_often),
];

/// The results of all rounds.
#[derive(Debug, Default)]
struct Tally {
    n_amid_work: u64,
    n_logs: u64,
    checked: CheckCounts,
}

fn main() -> ExitCode {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let result = from_environment("PROGLOG_CUTS", 100).and_then(|n_cuts| {
        let seed = from_environment("PROGLOG_SEED", now.as_micros() as u64)?;
        println!("PROGLOG_SEED={seed} PROGLOG_CUTS={n_cuts}");
        cut_often(seed, n_cuts)
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("power cut: {error}");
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

fn cut_often(seed: u64, n_cuts: u64) -> Result<(), String> {
    if !Path::new("/dev/fuse").exists() {
        return Err(
            "there is no /dev/fuse here, which this needs, as root\nhint: modprobe fuse, or \
                    a container with --device /dev/fuse --cap-add SYS_ADMIN"
                .to_owned(),
        );
    }
    let mount = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))?;
    Program::new(mount.path()).is_there()?;
    let mut workloads = WORKLOADS.to_vec();
    if let Ok(wanted) = std::env::var("PROGLOG_WORKLOAD") {
        workloads.retain(|(name, ..)| *name == wanted);
        if workloads.is_empty() {
            let names = WORKLOADS.map(|(name, ..)| name).join(", ");
            return Err(format!("PROGLOG_WORKLOAD is {wanted}, but must be one of {names}"));
        }
    }
    // Each workload starts from the seed, so that it makes the same choices when it runs alone.
    workloads.into_iter().try_for_each(|(_, divisor, workload)| {
        workload(mount.path(), n_cuts / divisor, &mut Numbers::new(seed))
    })
}

fn cut_one_log(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let mut disk = Disk::empty();
    let mut model = Model::default();
    let mut tally = Tally::default();
    for number in 0..n_cuts {
        if number == 0 || numbers.one_in(12) {
            disk = Disk::empty();
            model = Model::default();
            tally.n_logs += 1;
        }
        let round = Round::choose(number, &model, numbers);
        let worked = round.work(disk.clone(), mount, &model, numbers);
        let failed = |error| explain(error, number, &round);
        let (done, left, is_amid_work) = worked.map_err(failed)?;
        tally.n_amid_work += u64::from(is_amid_work);
        let checked = round.check(&left, mount, &mut model, &done).map_err(|error| {
            let kept = keep(&left, numbers.next(), number);
            format!("{}\nthe log as the cut left it: {}", explain(error, number, &round), kept)
        })?;
        tally.checked.new += checked.new;
        tally.checked.old += checked.old;
        disk = left;
        if (number + 1).is_multiple_of(1000) {
            println!("{} cuts", number + 1);
        }
    }
    goes_on(disk, mount)?;
    println!(
        "{n_cuts} power cuts, {} of them amid work, in {} logs: {} acknowledged records checked, and \
         {} times one of an earlier cut; 0 lost, 0 wrong",
        tally.n_amid_work, tally.n_logs, tally.checked.new, tally.checked.old
    );
    if tally.checked.new == 0 && n_cuts >= 20 {
        return Err("nothing was ever acknowledged, so nothing was tested".to_owned());
    }
    Ok(())
}

fn explain(error: String, number: u64, round: &Round) -> String {
    format!("in round {number}, {round:?}:\n{error}")
}

/// Checks that the log takes another record after the last cut, and that it is intact then.
fn goes_on(disk: Disk, mount: &Path) -> Result<(), String> {
    let device = device::Device::new(disk);
    let session = fuse::mount(&device, mount)?;
    let program = Program::new(mount);
    let outputs = [program.output(&["append", "/proc/self/cmdline"]), program.output(&["verify"])];
    fuse::unmount(session)?;
    match outputs.iter().find(|output| !output.status.success()) {
        Some(output) => Err(format!("after the last cut: {}", said(output))),
        None => Ok(()),
    }
}

/// Works on a mounted disk, and returns its device. After a failure, a copy of the disk is kept.
fn work_on(
    disk: Disk,
    mount: &Path,
    seed: u64,
    work: impl FnOnce(&device::Device) -> Result<(), String>,
) -> Result<device::Device, String> {
    let device = device::Device::new(disk);
    let session = fuse::mount(&device, mount)?;
    let worked = work(&device);
    fuse::unmount(session)?;
    let kept = || device.read(|disk| keep(disk, seed, 0));
    worked.map_err(|error| format!("{error}\nthe disk: {}", kept())).map(|()| device)
}

/// Copies the log of a failed round to a temporary directory, and returns its path.
fn keep(disk: &Disk, id: u64, number: u64) -> String {
    let to = std::env::temp_dir().join(format!("proglog-power-cut-{id}-{number}"));
    copy(disk, disk::ROOT, &to)
        .map_or_else(|error| error.to_string(), |()| to.display().to_string())
}

fn copy(disk: &Disk, inode: u64, to: &PathBuf) -> std::io::Result<()> {
    match disk.node(inode) {
        Some(disk::Node::File(content)) => fs::write(to, content.live()),
        Some(disk::Node::Dir(names)) => {
            fs::create_dir_all(to)?;
            names.live().iter().try_for_each(|(name, inode)| copy(disk, *inode, &to.join(name)))
        }
        None => Ok(()),
    }
}
