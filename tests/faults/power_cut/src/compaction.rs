//! Power cuts under a compacted log: in appends, in passes of `pack` and of a server, and in backups to the same disk.
//! In the log and in its backup each key has to have the model's newest value, at its offset.

use std::io::Write;
use std::path::Path;
use std::process::{Output, Stdio};
use std::thread;
use std::time::Duration;

use crate::connection::Connection;
use crate::device::{CutPlan, Device};
use crate::disk::Disk;
use crate::fuse;
use crate::key_lines::{self, FORMAT};
use crate::key_updates::LOG;
use crate::numbers::Numbers;
use crate::program::{Program, check_end, said};
use crate::serve::with_server;

/// A server looks at its logs once a second, and takes two looks for a pass. These batches outlast that.
const SERVED_BATCHES: u64 = 25;
const BATCH_PAUSE: Duration = Duration::from_millis(100);

/// What the cut is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Append,
    Pack,
    Serve,
    Backup,
}

/// The log and its backup, and the offsets that each has to reach.
struct Copies {
    source: Program,
    backup: Program,
    end: u64,
    backup_end: u64,
}

#[derive(Debug, Default)]
struct Tally {
    n_in_passes: u64,
    n_in_backups: u64,
    n_with_gaps: u64,
    n_backups_with_gaps: u64,
    n_incomplete: u64,
    n_stale: u64,
}

/// Runs a command, which may fail only if the power is cut.
fn run(program: &Program, device: &Device, args: &[&str], input: &str) -> Result<bool, String> {
    let mut child = program.command(args).stdin(Stdio::piped()).spawn().expect("the program runs");
    // After a cut the program may end without reading.
    let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
    succeeded(&child.wait_with_output().expect("an end"), device)
}

fn succeeded(output: &Output, device: &Device) -> Result<bool, String> {
    check_end(output.status, &said(output), device.is_cut()).map(|()| output.status.success())
}

/// Returns the end of a copy, and its number of removed records.
fn check(program: &Program, min_end: u64) -> Result<(u64, u64), String> {
    let failed = |error| format!("{}: {error}", program.dir.display());
    let report = program.output(&["--log", LOG, "verify"]);
    let read = program.output(&["--log", LOG, "read", FORMAT]);
    let is_missing = min_end == 0 && said(&read).contains("no log");
    if !is_missing && (!matches!(report.status.code(), Some(0 | 7)) || !read.status.success()) {
        return Err(failed(format!("{}\n{}", said(&report), said(&read))));
    }
    key_lines::check(&String::from_utf8_lossy(&read.stdout), min_end).map_err(failed)
}

impl Copies {
    fn new(mount: &Path) -> Copies {
        let mut backup = Program::new(mount);
        backup.dir = mount.join("backup");
        Copies { source: Program::new(mount), backup, end: 0, backup_end: 0 }
    }

    /// Appends and packs, up to `work`, for which it arms the cut.
    fn work(
        &mut self,
        work: Work,
        device: &Device,
        numbers: &mut Numbers,
        tally: &mut Tally,
    ) -> Result<(), String> {
        let plan = CutPlan { after_ops: Some(numbers.below(70)), late_writes: numbers.one_in(2) };
        let arm_for = |step| device.arm(if step == work { plan } else { CutPlan::NEVER });
        let settings = ["--compact", "--segment-bytes=4KiB", "--compact-max-lag=1s"];
        let verb = if self.source.dir.exists() { "set" } else { "create" };
        let compress = numbers.one_of(&["--compress", "--compress=false"]);
        run(&self.source, device, &[&["logs", verb, LOG, compress], &settings[..]].concat(), "")?;
        arm_for(Work::Append);
        self.append(1 + numbers.below(120), device)?;
        // A purge makes the backup stale, so most rounds keep the markers.
        let retain = if numbers.one_in(5) { "--retain-deletes=1ms" } else { "--retain-deletes=1d" };
        match work {
            Work::Append => Ok(()),
            Work::Serve => self.serve(device, retain, plan),
            Work::Pack | Work::Backup => {
                arm_for(Work::Pack);
                if work == Work::Pack || !numbers.one_in(3) {
                    run(&self.source, device, &["pack", retain], "")?;
                }
                if work == Work::Backup {
                    arm_for(Work::Backup);
                    self.back_up(device, numbers.one_in(2), tally)?;
                }
                Ok(())
            }
        }
    }

    fn append(&mut self, n_records: u64, device: &Device) -> Result<(), String> {
        let expected = format!("--expect-offset={}", self.end);
        let args = ["--log", LOG, "append", "--format=json", "--batch-records=10", &expected];
        if run(&self.source, device, &args, &key_lines::lines(self.end..self.end + n_records))? {
            self.end += n_records;
        }
        Ok(())
    }

    fn serve(&mut self, device: &Device, retain: &str, plan: CutPlan) -> Result<(), String> {
        let end = &mut self.end;
        let client = |address: &str| {
            let Ok(mut connection) = Connection::open(address) else { return Ok(()) };
            for batch in 0..SERVED_BATCHES {
                // Otherwise the appends would use up the operations before a pass begins.
                if batch == 8 {
                    device.arm(plan);
                }
                let request = format!("POST /v1/logs/{LOG}/records?expect_offset={end}");
                let json_lines = "Content-Type: application/x-ndjson\r\n";
                match connection.call(&request, json_lines, &key_lines::lines(*end..*end + 3)) {
                    Ok((201, _)) => *end += 3,
                    _ if device.is_cut() => break,
                    other => return Err(format!("WRONG: {request}: {other:?}")),
                }
                thread::sleep(BATCH_PAUSE);
            }
            Ok(())
        };
        with_server(&self.source, device, &["--compact-delay=0s", retain], client)?
            .unwrap_or(Ok(()))
    }

    /// Follows the hint of a stale backup.
    fn back_up(&mut self, device: &Device, prunes: bool, tally: &mut Tally) -> Result<(), String> {
        let destination = self.backup.dir.to_string_lossy();
        let args = ["backup", &destination, "--prune"];
        let output = self.source.output(&args[..2 + usize::from(prunes)]);
        if said(&output).contains("has purged delete markers") && self.backup_end > 0 {
            tally.n_stale += 1;
            self.backup_end = 0;
            if run(&self.backup, device, &["logs", "delete", LOG, "--yes"], "")? {
                return self.back_up(device, prunes, tally);
            }
        } else if succeeded(&output, device)? {
            self.backup_end = self.end;
        }
        Ok(())
    }

    /// A backup that says that it is incomplete has to be whole after the next run.
    fn check(&mut self, work: Work, device: &Device, tally: &mut Tally) -> Result<(), String> {
        let (end, n_removed) = check(&self.source, self.end)?;
        self.end = end;
        tally.n_with_gaps += u64::from(n_removed > 0);
        if work != Work::Backup {
            return Ok(());
        }
        if said(&self.backup.output(&["verify", "--all"])).contains("incomplete") {
            tally.n_incomplete += 1;
            self.back_up(device, false, tally)?;
        }
        let (end, n_removed) = check(&self.backup, self.backup_end)?;
        self.backup_end = end;
        tally.n_backups_with_gaps += u64::from(n_removed > 0);
        Ok(())
    }
}

/// Cuts the power `n_cuts` times, and prints what was checked.
pub(crate) fn cut_often(mount: &Path, n_cuts: u64, numbers: &mut Numbers) -> Result<(), String> {
    let mut disk = Disk::empty();
    let mut copies = Copies::new(mount);
    let mut tally = Tally::default();
    for round in 0..n_cuts {
        if numbers.one_in(20) {
            disk = Disk::empty();
            copies = Copies::new(mount);
        }
        let commands = [Work::Append, Work::Pack, Work::Pack, Work::Backup, Work::Backup];
        let work = if round % 10 == 9 { Work::Serve } else { numbers.one_of(&commands) };
        let failed = |error| format!("with a compacted log, in round {round}, {work:?}:\n{error}");
        let device = Device::new(disk);
        let session = fuse::mount(&device, mount)?;
        let worked = copies.work(work, &device, numbers, &mut tally);
        fuse::unmount(session)?;
        worked.map_err(failed)?;
        tally.n_in_passes += u64::from(device.is_cut() && work == Work::Pack);
        tally.n_in_backups += u64::from(device.is_cut() && work == Work::Backup);

        let device = Device::new(device.read(|disk| disk.after_cut(numbers)));
        let session = fuse::mount(&device, mount)?;
        let checked = copies.check(work, &device, &mut tally);
        fuse::unmount(session)?;
        checked.map_err(failed)?;
        disk = device.read(Disk::clone);
    }
    tally.report(n_cuts)
}

impl Tally {
    fn report(&self, n_cuts: u64) -> Result<(), String> {
        let Tally { n_in_passes, n_in_backups, n_with_gaps, n_backups_with_gaps, .. } = *self;
        println!(
            "{n_cuts} power cuts with a compacted log, {n_in_passes} of them amid `pack` and {n_in_backups} amid \
             `backup`: {n_with_gaps} times the log had gaps and {n_backups_with_gaps} times its backup, which was {} \
             times incomplete and {} times stale; 0 lost, 0 wrong",
            self.n_incomplete, self.n_stale
        );
        if n_cuts >= 30
            && [n_in_passes, n_in_backups, n_with_gaps, n_backups_with_gaps].contains(&0)
        {
            return Err("too little was packed to test compaction".to_owned());
        }
        Ok(())
    }
}
