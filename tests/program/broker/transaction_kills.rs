//! Kills servers amid the workload of `transactions`. Between the kills, the logs are read through gRPC and from the
//! directories of running and of killed servers, and backups are taken and restored.
//!
//! `PROGLOG_KILLS` is the number of kills, and `PROGLOG_SEED` repeats the choices. With `PROGLOG_CLUSTER_SECONDS`, the
//! cluster runs for that time at a modest rate. `PROGLOG_BIN` names another binary.

use std::ffi::OsString;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

use rustix::process::Signal;
use tempfile::TempDir;

use crate::broker::support::block_on;
use crate::random::Random;
use crate::servers::{NAMES, Servers, program};
use crate::transactions::commands::{Source, check_backup};
use crate::transactions::threads::Threads;
use crate::transactions::{Ledger, N_WORKERS, Plan};

/// The WAL is small, so that a node which was away for some time needs a snapshot.
const CLUSTER_FLAGS: [&str; 2] = ["--wal-bytes=32KiB", "--election-timeout=1s"];

fn from_environment(name: &str) -> Option<u64> {
    env::var(name).ok().map(|text| text.parse().expect("a number"))
}

struct Run {
    threads: Threads,
    servers: Servers,
    n_servers: usize,
    program: OsString,
    backups: TempDir,
    random: Random,
    n_kills: u64,
    n_of_leaders: u64,
    n_backups: u64,
}

impl Run {
    fn start(servers: Servers, n_servers: usize, max_pause_ms: u64) -> Run {
        let seed = from_environment("PROGLOG_SEED").unwrap_or_else(|| fastrand::u64(..));
        println!("PROGLOG_SEED={seed}");
        let plan = Plan { seed, max_pause_ms, abort_percent: 35, keeps_plain_appends: true };
        Run {
            threads: Threads::start(&servers.kafka[..n_servers], plan, Ledger::default()),
            servers,
            n_servers,
            program: program(),
            backups: tempfile::tempdir().expect("a directory"),
            random: Random::new(!seed),
            n_kills: 0,
            n_of_leaders: 0,
            n_backups: 0,
        }
    }

    fn wait_for_commits(&mut self) -> Result<(), String> {
        // The first rounds are short, for the run that is part of every test.
        let most = (4 + 4 * self.n_kills).min(40);
        self.threads.wait_for_commits(self.random.within(2..=most), || false)
    }

    fn round(&mut self) -> Result<(), String> {
        let leader = if self.n_servers == 1 { 0 } else { block_on(self.servers.leader()) };
        let any = self.random.within(0..=self.n_servers as u64 - 1) as usize;
        let victims = match self.n_kills % 5 {
            4 => Vec::from_iter(0..self.n_servers),
            1 | 3 => vec![any],
            _ => vec![leader],
        };
        self.wait_for_commits()?;
        for victim in &victims {
            self.servers.end(*victim, Signal::KILL);
        }
        self.n_kills += 1;
        self.n_of_leaders += u64::from(victims.contains(&leader));
        self.check_killed(victims[0])?;
        if victims.len() < self.n_servers {
            self.wait_for_commits()?;
        }
        for victim in &victims {
            self.servers.start_one(*victim);
        }
        for victim in &victims {
            block_on(self.servers.wait_for_status(*victim, "/readyz", 200));
        }
        self.check_running(any)
    }

    /// A node's directory may lag, but a standalone server's has every commit.
    fn check_killed(&mut self, number: usize) -> Result<(), String> {
        let dir = self.servers.log_dir(number);
        let source = Source::directory(&self.program, &dir);
        let workload = &self.threads.workload;
        match source.show_to(workload) {
            Err(error) if self.n_servers > 1 && error.contains("no_such_log") => return Ok(()),
            shown => shown?,
        }
        if self.n_servers == 1 {
            source.show_offsets_to(workload)?;
        }
        if !self.n_kills.is_multiple_of(2) {
            return Ok(());
        }
        let dest = self.backups.path().join("of-directory");
        let _ = fs::remove_dir_all(&dest);
        if source.back_up(&dest)? {
            let checked = check_backup(&self.program, &dest, workload, [0; N_WORKERS])?;
            self.n_backups += u64::from(checked.is_some());
        }
        Ok(())
    }

    fn check_running(&mut self, number: usize) -> Result<(), String> {
        let workload = &self.threads.workload;
        let dir = self.servers.log_dir(number);
        let server = Source::server(&self.program, &self.servers.grpc[number]);
        for source in [server, Source::directory(&self.program, &dir)] {
            source.show_running_to(workload)?;
        }
        if self.n_kills.is_multiple_of(2) {
            return Ok(());
        }
        let dest = self.backups.path().join("of-server");
        let at_least = workload.ledger().positions();
        if !server.back_up(&dest)? {
            return fs::remove_dir_all(&dest).map_err(|error| error.to_string());
        }
        self.n_backups +=
            u64::from(check_backup(&self.program, &dest, workload, at_least)?.is_some());
        Ok(())
    }

    /// Ends with one more check of each server, and of what it leaves.
    fn conclude(&mut self) -> Result<(), String> {
        self.wait_for_commits()?;
        self.threads.conclude()?;
        for number in 0..self.n_servers {
            Source::server(&self.program, &self.servers.grpc[number])
                .show_running_to(&self.threads.workload)?;
        }
        for (number, name) in NAMES.iter().enumerate().take(self.n_servers) {
            self.servers.end(number, Signal::KILL);
            let dir = self.servers.log_dir(number);
            Source::directory(&self.program, &dir).verify()?;
            if self.servers.said(number).contains("panicked") {
                return Err(format!("{name} has panicked"));
            }
        }
        self.threads.workload.ledger().check()
    }

    fn summary(&self) -> String {
        let Run { n_kills, n_of_leaders, n_backups, .. } = self;
        let snapshots =
            |number| self.servers.said(number).matches("snapshot was installed").count();
        let n_snapshots: usize = (0..self.n_servers).map(snapshots).sum();
        let counts = self.threads.workload.ledger().counts;
        format!(
            "{n_kills} kills, {n_of_leaders} of them of the leader, {n_snapshots} snapshots, {n_backups} backups \
             restored: {counts}"
        )
    }

    fn kill_until(mut self, is_over: impl Fn(&Run) -> bool) {
        let mut result = Ok(());
        while result.is_ok() && !is_over(&self) {
            result = self.round();
            if self.n_kills.is_multiple_of(50) {
                println!("so far {}", self.summary());
            }
        }
        if let Err(error) = result.and_then(|()| self.conclude()) {
            let summary = self.summary();
            let kept = self.backups.keep();
            let dirs = (0..self.n_servers).map(|number| self.servers.log_dir(number));
            let _ = Command::new("cp").arg("-r").args(dirs).arg(&kept).status();
            panic!("{error}\nafter {summary}\nthe directories and backups: {}", kept.display());
        }
        println!("{}; 0 lost, 0 wrong", self.summary());
    }
}

/// Without a delay, compaction overtakes slow backups, which then repeat their pass. Only a long run has time for that.
fn compact_delay() -> &'static str {
    let is_long = ["PROGLOG_KILLS", "PROGLOG_CLUSTER_SECONDS"].map(from_environment) != [None; 2];
    if is_long { "--compact-delay=0s" } else { "--compact-delay=5s" }
}

fn n_kills() -> u64 {
    from_environment("PROGLOG_KILLS").unwrap_or(2)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn transactions_stay_whole_when_a_standalone_server_is_killed() {
    let servers = block_on(Servers::standalone(&[compact_delay()]));
    Run::start(servers, 1, 50).kill_until(|run| run.n_kills >= n_kills());
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn transactions_stay_whole_when_nodes_and_leaders_are_killed() {
    let flags = [&CLUSTER_FLAGS[..], &[compact_delay()]].concat();
    let servers = block_on(Servers::with_kafka(NAMES.len(), &flags));
    let Some(seconds) = from_environment("PROGLOG_CLUSTER_SECONDS") else {
        return Run::start(servers, NAMES.len(), 100).kill_until(|run| run.n_kills >= n_kills());
    };
    let end = Instant::now() + Duration::from_secs(seconds);
    Run::start(servers, NAMES.len(), 200).kill_until(|_| Instant::now() > end);
}
