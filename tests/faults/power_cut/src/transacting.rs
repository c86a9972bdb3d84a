//! Power cuts amid the workload of `transactions`, with each `--fsync` policy. Its producers outlast the cuts, and go
//! on with their open transactions. After each cut the directory is read, and each backup is restored.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::device::{CutPlan, Device};
use crate::disk::{Disk, Node, ROOT};
use crate::numbers::Numbers;
use crate::program::Program;
use crate::serve::{own_address, with_server};
use crate::transactions::commands::{Source, check_backup};
use crate::transactions::threads::Threads;
use crate::transactions::{Ledger, N_WORKERS, Plan};

/// What the cut is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    /// Any request, such as a join, an append or a commit.
    Anywhere,
    /// The next save of a file `outcomes`: at a log's first join, and later when 64 aborts wait.
    Save,
    /// A pass of `backup` beside the running server.
    Backup,
    Restore,
    /// The start of a server on the backup, which aborts the open transactions. The workload continues there.
    ServedBackup,
}

/// The cuts of one disk.
const MOMENTS: [Moment; 8] = [
    Moment::Save,
    Moment::Anywhere,
    Moment::Backup,
    Moment::Save,
    Moment::Backup,
    Moment::Restore,
    Moment::ServedBackup,
    Moment::Anywhere,
];

const POLICIES: [&str; 3] = ["never", "always", "interval:200ms"];

/// A server that commits this often without a cut will never reach the moment.
const MAX_COMMITS: u64 = 1000;

/// The workload pauses after this many commits during one backup. The backup of a compacted log ends only once it has
/// caught up with compaction, and a debug build on this disk can be slower than the workload.
const MAX_COMMITS_PER_BACKUP: u64 = 50;

/// One disk, with its server, its backups and its workload.
struct Life {
    mount: PathBuf,
    program: Program,
    policy: &'static str,
    address: String,
    plan: Plan,
    threads: Threads,
    /// The number of directories that were begun for backups. The newest one is in use.
    n_backups: u64,
    /// The workers' offsets before the last pass that was finished in that directory.
    backed_up: Option<[u64; N_WORKERS]>,
    is_restored: bool,
}

/// The inodes of all files `outcomes`, and of those that are to replace them.
fn outcome_files(disk: &Disk, dir: u64) -> BTreeSet<u64> {
    let Some(Node::Dir(names)) = disk.node(dir) else { return BTreeSet::new() };
    let within = |(name, inode): (&String, &u64)| match name.starts_with("outcomes") {
        true => BTreeSet::from([*inode]),
        false => outcome_files(disk, *inode),
    };
    names.live().iter().flat_map(within).collect()
}

fn plan_within(n_ops: u64, numbers: &mut Numbers) -> CutPlan {
    CutPlan { after_ops: Some(numbers.below(n_ops)), late_writes: numbers.one_in(2) }
}

impl Life {
    fn new(mount: &Path, policy: &'static str, seed: u64) -> Life {
        let address = own_address(20_000);
        let keeps_plain_appends = policy == "always";
        let plan = Plan { seed, max_pause_ms: 4, abort_percent: 60, keeps_plain_appends };
        Life {
            mount: mount.to_owned(),
            program: Program::new(mount),
            threads: Threads::start(std::slice::from_ref(&address), plan, Ledger::default()),
            policy,
            address,
            plan,
            n_backups: 1,
            backed_up: None,
            is_restored: false,
        }
    }

    fn source<'a>(&'a self, dir: &'a Path) -> Source<'a> {
        Source::directory(&self.program.binary, dir)
    }

    fn backup_dir(&self) -> PathBuf {
        self.mount.join(format!("backup{}", self.n_backups))
    }

    fn begin_new_backup(&mut self) {
        self.n_backups += 1;
        self.backed_up = None;
    }

    /// Runs a server until `clients` returns or the power is cut.
    fn serve(
        &mut self,
        device: &Device,
        clients: impl FnOnce(&mut Life) -> Result<(), String> + Send,
    ) -> Result<(), String> {
        let (program, address) = (self.program.clone(), self.address.clone());
        let flags = ["--fsync", self.policy, "--kafka-addr", &address, "--compact-delay=0s"];
        with_server(&program, device, &flags, |_| clients(self))?.unwrap_or(Ok(()))
    }

    fn wait_for_cut(&self, device: &Device) -> Result<(), String> {
        self.threads.wait_for_commits(MAX_COMMITS, || device.is_cut())?;
        device.is_cut().then_some(()).ok_or_else(|| "the moment of the cut never came".to_owned())
    }

    fn work(
        &mut self,
        moment: Moment,
        device: &Device,
        numbers: &mut Numbers,
    ) -> Result<(), String> {
        // A backup can't be continued if it has plain records that the last cut took from its source.
        if !self.plan.keeps_plain_appends && matches!(moment, Moment::Backup | Moment::Restore) {
            self.begin_new_backup();
        }
        match moment {
            Moment::Anywhere => device.arm(plan_within(600, numbers)),
            Moment::Save => {
                let known = device.read(|disk| outcome_files(disk, ROOT));
                let has_new = move |disk: &Disk| !outcome_files(disk, ROOT).is_subset(&known);
                device.arm_when(plan_within(24, numbers), has_new);
            }
            Moment::Backup => {
                let plan = plan_within(400, numbers);
                return self.serve(device, |life| {
                    life.threads.wait_for_commits(10, || false)?;
                    // The first pass is left alone, so that the interrupted one has something to spoil.
                    life.finish_backup()?;
                    life.threads.wait_for_commits(10, || false)?;
                    device.arm(plan);
                    while !device.is_cut() {
                        life.back_up().or_else(|it| device.is_cut().then_some(()).ok_or(it))?;
                    }
                    Ok(())
                });
            }
            Moment::Restore => return self.restore(device, numbers),
            Moment::ServedBackup => {
                self.move_to_backup()?;
                device.arm(plan_within(40, numbers));
            }
        }
        self.serve(device, |life| life.wait_for_cut(device))
    }

    fn back_up(&mut self) -> Result<(), String> {
        let at_least = self.threads.workload.ledger().positions();
        let n_committed = || self.threads.workload.ledger().counts.n_committed;
        let pause_at = n_committed() + MAX_COMMITS_PER_BACKUP;
        let is_complete = thread::scope(|scope| {
            let backup = scope.spawn(|| self.source(&self.program.dir).back_up(&self.backup_dir()));
            while n_committed() < pause_at && !backup.is_finished() {
                thread::sleep(Duration::from_millis(5));
            }
            // Every task of the workload needs the ledger, so holding its lock pauses them.
            let _paused = self.threads.workload.ledger();
            backup.join().expect("no panic")
        });
        match is_complete? {
            true => self.backed_up = Some(at_least),
            false => self.begin_new_backup(),
        }
        Ok(())
    }

    fn finish_backup(&mut self) -> Result<(), String> {
        self.back_up()?;
        if self.backed_up.is_none() { self.back_up() } else { Ok(()) }
    }

    fn restore(&mut self, device: &Device, numbers: &mut Numbers) -> Result<(), String> {
        self.finish_backup()?;
        device.arm(plan_within(250, numbers));
        let restored = self.source(&self.mount.join("restored")).restore(&self.backup_dir());
        self.is_restored = restored.is_ok();
        restored.or_else(|error| device.is_cut().then_some(()).ok_or(error))
    }

    /// Gives up the server's directory for the backup, with all that has happened since.
    fn move_to_backup(&mut self) -> Result<(), String> {
        self.threads.stop();
        let ledger = self.check_copy(&self.backup_dir())?.ok_or("the backup is incomplete")?;
        // Only a backup without the mark, as version 0.1.8 makes it, is served without a promotion.
        let logs = self.backup_dir().join("logs");
        let unmarked = std::fs::remove_file(logs.join("as-of"));
        let synced = unmarked.and_then(|()| std::fs::File::open(&logs)?.sync_all());
        synced.map_err(|error| format!("the mark of the backup: {error}"))?;
        self.program.dir = self.backup_dir();
        self.begin_new_backup();
        self.plan.seed = self.plan.seed.wrapping_add(1);
        self.threads = Threads::start(std::slice::from_ref(&self.address), self.plan, ledger);
        Ok(())
    }

    fn check_copy(&self, dir: &Path) -> Result<Option<Ledger>, String> {
        let at_least = self.backed_up.unwrap_or_default();
        check_backup(&self.program.binary, dir, &self.threads.workload, at_least)
    }

    /// Checks what the cut has left. An interrupted copy may say that it is incomplete.
    fn check(&self, moment: Moment) -> Result<(), String> {
        let (source, workload) = (self.source(&self.program.dir), &self.threads.workload);
        source.verify()?;
        source.show_to(workload)?;
        source.show_offsets_to(workload)?;
        workload.ledger().check()?;
        match moment {
            Moment::Backup => self.check_copy(&self.backup_dir()).map(drop),
            Moment::Restore => match self.check_copy(&self.mount.join("restored"))? {
                None if self.is_restored => {
                    Err("LOST: a finished restore is incomplete".to_owned())
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Works on a mounted disk, and returns its device.
    fn on(
        &mut self,
        disk: Disk,
        work: impl FnOnce(&mut Life, &Device) -> Result<(), String>,
    ) -> Result<Device, String> {
        crate::work_on(disk, &self.mount.clone(), self.plan.seed, |device| work(self, device))
    }

    fn run(&mut self, numbers: &mut Numbers) -> Result<(), String> {
        let mut disk = Disk::empty();
        for (round, moment) in MOMENTS.into_iter().enumerate() {
            let failed = |error| format!("in round {round}, {moment:?}:\n{error}");
            let worked = self.on(disk, |life, device| life.work(moment, device, numbers));
            let left = worked.map_err(failed)?.read(|disk| disk.after_cut(numbers));
            disk = self.on(left, |life, _| life.check(moment)).map_err(failed)?.read(Disk::clone);
        }
        let conclude = |life: &mut Life| {
            life.threads.wait_for_commits(10, || false)?;
            life.threads.conclude()
        };
        self.on(disk, |life, device| life.serve(device, conclude)).map(drop)
    }
}

/// Cuts the power about `n_cuts` times, and prints what was checked.
pub(crate) fn cut_often(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let n_disks = n_cuts.div_ceil(MOMENTS.len() as u64);
    let mut counts = Ledger::default().counts;
    for policy in POLICIES.into_iter().cycle().take(n_disks as usize) {
        let mut life = Life::new(mount, policy, numbers.next());
        life.threads.workload.ledger().counts = counts;
        let lived = life.run(numbers);
        lived.map_err(|error| format!("with transactions and --fsync {policy}, {error}"))?;
        counts = life.threads.workload.ledger().counts;
    }
    let n_cuts = n_disks * MOMENTS.len() as u64;
    println!("{n_cuts} power cuts with transactions on {n_disks} disks: {counts}; 0 lost, 0 wrong");
    Ok(())
}
