//! The checks that the harnesses make of a server with a faulty bucket, beside the workload of `transactions`:
//!
//! - the server returns every acknowledged record and no aborted one, whether it is on the disk or evicted;
//! - a restore gives a cut, which has at least what was there before the last flush;
//! - each saved state has the archive as it was at its time, or its restore names the object that it lacks;
//! - the bucket has no record that the server lacks.
//!
//! The modules:
//!
//! - `faulty_bucket`: the bucket and its faults
//! - `commands`: the program, as an operator runs it
//! - `archive`: one more log, whose whole content is known
//! - `states`: restores of the saved states

mod archive;
mod commands;
mod faulty_bucket;
mod states;

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;
use std::{fmt, fs};

use serde_json::Value;
use tempfile::TempDir;

use self::archive::Archive;
use self::commands::Commands;
pub(crate) use self::faulty_bucket::{FaultyBucket, Health, Step};
use crate::transactions::commands::{Source, check_restored};
use crate::transactions::{Ledger, N_WORKERS, Workload};

/// The server's flags beside `--bucket`. Cycles, evictions, sweeps and compactions follow each other closely.
pub(crate) const FLAGS: [&str; 5] = [
    "--bucket-interval=200ms",
    "--bucket-keep=3s",
    "--bucket-cache=1MiB",
    "--local-age=50ms",
    "--compact-delay=0s",
];

/// What has happened in a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) n_faults: u64,
    /// The flushes after which the archive's records have left the disk.
    pub(crate) n_evictions: u64,
    /// The archive's records that a server has returned although they were evicted.
    pub(crate) n_cold_reads: u64,
    pub(crate) n_deletions: u64,
    pub(crate) n_restores: u64,
    /// The restores in which compaction had removed records.
    pub(crate) n_compacted: u64,
    /// The saved states that were compared with the archive as of their time.
    pub(crate) n_states: u64,
    /// The restores that have named a lost, damaged or withheld object.
    pub(crate) n_spoiled: u64,
}

/// One backup in a faulty bucket, and what it has to contain. A server is named by its address for gRPC.
pub(crate) struct Checks {
    pub(crate) bucket: FaultyBucket,
    pub(crate) commands: Commands,
    archive: Archive,
    scratch: TempDir,
    /// The workers' offsets and the archive's end before the last flush that has succeeded.
    flushed: ([u64; N_WORKERS], u64),
    counts: Counts,
}

pub(crate) fn on_server(address: &str) -> String {
    format!("--server={address}")
}

pub(crate) fn on_dir(dir: &Path) -> String {
    format!("--dir={}", dir.display())
}

/// A number of `info`, or 0 if it is left out.
fn number(info: &Value, name: &str) -> u64 {
    info[name].as_u64().unwrap_or(0)
}

impl Checks {
    pub(crate) fn new(
        bucket: FaultyBucket,
        program: OsString,
        patience: Duration,
        keeps_appends: bool,
    ) -> Checks {
        let scratch = tempfile::tempdir().expect("a directory");
        Checks {
            commands: Commands { program, env: bucket.s3.env(), patience },
            bucket,
            archive: Archive::new(scratch.path().join("input"), keeps_appends),
            scratch,
            flushed: Default::default(),
            counts: Counts::default(),
        }
    }

    pub(crate) fn counts(&self) -> Counts {
        Counts {
            n_faults: self.bucket.n_faults(),
            n_deletions: self.bucket.n_deletions(),
            ..self.counts
        }
    }

    /// Prepares a new server, whose workload has made its first commits.
    pub(crate) fn begin(&mut self, server: &str, workload: &Workload) -> Result<(), String> {
        let create = ["logs", "create", "archive", "--segment-bytes=16KiB"];
        self.commands.run(&on_server(server), &create)?;
        self.bucket.set_health(Health::Flaky);
        self.append(server)?;
        self.flush(server, workload)
    }

    pub(crate) fn try_append(&mut self, server: &str) -> Result<(), String> {
        self.archive.try_append(&self.commands, &on_server(server))
    }

    pub(crate) fn append(&mut self, server: &str) -> Result<(), String> {
        self.commands.clone().repeat(|| self.try_append(server))
    }

    pub(crate) fn try_flush(&self, server: &str) -> Result<(), String> {
        self.commands.try_run(&on_server(server), &["bucket", "flush"]).map(drop)
    }

    /// Flushes, and waits until the server has evicted the archive. It fails if the server is fenced.
    pub(crate) fn flush(&mut self, server: &str, workload: &Workload) -> Result<(), String> {
        let (positions, end) = (workload.ledger().positions(), self.archive.end());
        self.commands.repeat(|| self.try_flush(server))?;
        self.flushed = (positions, end);
        self.archive.kept_to = end;
        self.wait_for_archive(server, "first_local_offset", end)?;
        self.counts.n_evictions += 1;
        Ok(())
    }

    /// Waits until an offset in the archive's `info` has reached `least`, and returns that document.
    fn wait_for_archive(&self, server: &str, name: &str, least: u64) -> Result<Value, String> {
        let mut info = Value::Null;
        self.commands.until(&format!("BEHIND: the archive's {name} is below {least}"), || {
            info = self.commands.json(&on_server(server), &["info", archive::LOG])?;
            Ok(number(&info, name) >= least)
        })?;
        Ok(info)
    }

    /// Reads all logs through a server.
    pub(crate) fn check_server(&mut self, server: &str, workload: &Workload) -> Result<(), String> {
        // A follower may lag.
        let info = self.wait_for_archive(server, "next_offset", self.archive.kept_to)?;
        let found = archive::read(&self.commands, &on_server(server))?;
        self.counts.n_cold_reads +=
            found.range(..number(&info, "first_local_offset")).count() as u64;
        self.archive.see_server(found)?;
        let source = Source::server(&self.commands.program, server);
        self.commands.repeat(|| source.show_running_to(workload))?;
        workload.ledger().check()
    }

    /// Restores the backup as a drill, and checks it against the history and against the server.
    pub(crate) fn check_all(&mut self, server: &str, workload: &Workload) -> Result<(), String> {
        let dir = self.scratch.path().join("restored");
        self.restore(&dir, &[])?;
        self.check_server(server, workload)?;
        let restored = Source::directory(&self.commands.program, &dir);
        restored.verify()?;
        check_restored(restored, workload, self.flushed.0)
            .map_err(|it| format!("{it}\nin a restore"))?;
        self.archive.see_restore(&archive::read(&self.commands, &on_dir(&dir))?, self.flushed.1)?;
        let totals = self.commands.json(&on_dir(&dir), &["info", "--log=totals"])?;
        self.counts.n_compacted += u64::from(number(&totals, "removed") > 0);
        self.counts.n_restores += 1;
        let drill = states::Drill {
            bucket: &self.bucket,
            commands: &self.commands,
            archive: &self.archive,
            dir: &dir,
        };
        let drilled = self.bucket.with_frozen_root(|| drill.run())?;
        self.counts.n_states += drilled.n_equal;
        self.counts.n_spoiled += drilled.n_named;
        Ok(())
    }

    /// Restores into a new directory, and continues if a fault interrupts that. It begins anew if it has failed beside a
    /// sweep, since it may have taken longer than `--bucket-keep`.
    pub(crate) fn restore(&self, dir: &Path, flags: &[&str]) -> Result<(), String> {
        let args = [&["restore", self.bucket.url.as_str()][..], flags].concat();
        self.commands.until("NO PROGRESS: a sweep has overtaken each restore", || {
            let _ = fs::remove_dir_all(dir);
            let n_deletions = self.bucket.n_deletions();
            match self.commands.run(&on_dir(dir), &args) {
                Err(_) if self.bucket.n_deletions() > n_deletions => Ok(false),
                restored => restored.map(|_| true),
            }
        })
    }

    /// Checks that no log in the bucket goes beyond its end in the directory of a stopped standalone server.
    #[allow(dead_code, reason = "only a power cut takes records from a disk")]
    pub(crate) fn check_not_ahead_of(&self, dir: &Path) -> Result<(), String> {
        let verified =
            match self.commands.json(&on_dir(dir), &["bucket", "verify", &self.bucket.url]) {
                Err(error) if error.contains("the backup has no record;") => return Ok(()),
                verified => verified?,
            };
        for log in verified["logs"].as_array().ok_or_else(|| format!("no logs: {verified}"))? {
            let name = log["log"].as_str().unwrap_or_default();
            let info = self.commands.json(&on_dir(dir), &["info", "--log", name])?;
            if number(log, "next_offset") > number(&info, "append_offset") {
                return Err(format!("AHEAD: the bucket has {log}, but the server {info}"));
            }
        }
        Ok(())
    }

    /// Promotes and checks the directory that `restore --take-over` has made, and returns the history that continues
    /// there.
    pub(crate) fn move_to(&mut self, dir: &Path, workload: &Workload) -> Result<Ledger, String> {
        self.commands.run(&on_dir(dir), &["promote", "--yes", "--skip-offsets=0"])?;
        let end =
            number(&self.commands.json(&on_dir(dir), &["info", archive::LOG])?, "next_offset");
        if !(self.flushed.1..=self.archive.end()).contains(&end) {
            let expected = self.flushed.1..=self.archive.end();
            return Err(format!(
                "LOST: after a takeover the archive ends at {end}, not in {expected:?}"
            ));
        }
        self.archive.rewind(end);
        let restored = Source::directory(&self.commands.program, dir);
        check_restored(restored, workload, self.flushed.0)
            .map_err(|it| format!("{it}\nin a takeover"))
    }
}

impl Counts {
    #[allow(dead_code, reason = "only the power cuts use several buckets")]
    pub(crate) const fn plus(self, other: Counts) -> Counts {
        Counts {
            n_faults: self.n_faults + other.n_faults,
            n_evictions: self.n_evictions + other.n_evictions,
            n_cold_reads: self.n_cold_reads + other.n_cold_reads,
            n_deletions: self.n_deletions + other.n_deletions,
            n_restores: self.n_restores + other.n_restores,
            n_compacted: self.n_compacted + other.n_compacted,
            n_states: self.n_states + other.n_states,
            n_spoiled: self.n_spoiled + other.n_spoiled,
        }
    }

    /// Fails if a run has never got to one of the things that it is meant to test.
    pub(crate) fn check(self) -> Result<(), String> {
        let Counts { n_faults, n_evictions, n_cold_reads, n_deletions, n_restores, .. } = self;
        match [n_faults, n_evictions, n_cold_reads, n_deletions, n_restores, self.n_states]
            .contains(&0)
        {
            true => Err(format!("UNTESTED: the run had only {self}")),
            false => Ok(()),
        }
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts {
            n_faults,
            n_evictions,
            n_cold_reads,
            n_deletions,
            n_restores,
            n_compacted,
            n_states,
            n_spoiled,
        } = self;
        write!(
            f,
            "{n_faults} faults of the bucket, {n_evictions} evictions, {n_cold_reads} cold reads, {n_deletions} \
             deletions by sweeps, {n_restores} restores, {n_compacted} of them with compacted records, {n_states} \
             saved states compared, {n_spoiled} spoiled objects named"
        )
    }
}
