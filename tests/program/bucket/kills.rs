//! Kills servers at chosen steps of their cycles, beside a bucket that fails, hangs and responds late. Nodes lose their
//! disks, and a restored clone takes the bucket over. `bucket_checks` says what has to hold.
//!
//! `PROGLOG_KILLS` is the number of kills, and `PROGLOG_SEED` repeats the choices. With `PROGLOG_CLUSTER_SECONDS`, the
//! cluster runs for that time at a modest rate. `PROGLOG_BIN` names another binary.

use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{env, fs, mem, thread};

use rustix::process::Signal;

use crate::broker::support::block_on;
use crate::bucket_checks::{Checks, FLAGS, FaultyBucket, Health, Step, on_dir, on_server};
use crate::random::Random;
use crate::s3::Fault;
use crate::servers::{NAMES, Servers, program};
use crate::transactions::commands::Source;
use crate::transactions::threads::Threads;
use crate::transactions::{Ledger, Plan};
use crate::waiting::PATIENCE;

/// The WAL is small, so that a node which was away for some time needs a snapshot.
const CLUSTER_FLAGS: [&str; 3] = ["--wal-bytes=32KiB", "--election-timeout=1s", "--vote"];

const KILLS_PER_TAKEOVER: u64 = 20;

fn from_environment(name: &str) -> Option<u64> {
    env::var(name).ok().map(|text| text.parse().expect("a number"))
}

/// Only a long run has time for requests that hang until their sender gives up, and for a last restore.
fn is_long() -> bool {
    ["PROGLOG_KILLS", "PROGLOG_CLUSTER_SECONDS"].map(from_environment) != [None; 2]
}

fn stopped_servers(n_servers: usize, bucket: &FaultyBucket) -> Servers {
    let flags = [&FLAGS[..], &["--bucket", &bucket.url]].concat();
    let mut servers = match n_servers {
        1 => Servers::stopped_standalone(&flags),
        _ => Servers::stopped_with_kafka(n_servers, &[&flags[..], &CLUSTER_FLAGS].concat()),
    };
    servers.env = bucket.s3.env();
    servers
}

fn start(servers: &mut Servers, numbers: &[usize]) {
    for number in numbers {
        servers.start_one(*number);
    }
    for number in numbers {
        block_on(servers.wait_for_status(*number, "/readyz", 200));
    }
}

struct Run {
    threads: Threads,
    servers: Servers,
    /// The numbers of all servers.
    all: Vec<usize>,
    checks: Checks,
    plan: Plan,
    random: Random,
    n_kills: u64,
    n_of_leaders: u64,
    n_replaced: u64,
    n_takeovers: u64,
}

impl Run {
    fn start(n_servers: usize, max_pause_ms: u64) -> Run {
        let seed = from_environment("PROGLOG_SEED").unwrap_or_else(|| fastrand::u64(..));
        println!("PROGLOG_SEED={seed}");
        let plan = Plan { seed, max_pause_ms, abort_percent: 35, keeps_plain_appends: true };
        let bucket = FaultyBucket::start(seed, is_long());
        let mut servers = stopped_servers(n_servers, &bucket);
        let all = Vec::from_iter(0..n_servers);
        start(&mut servers, &all);
        Run {
            threads: Threads::start(&servers.kafka, plan, Ledger::default()),
            servers,
            all,
            checks: Checks::new(bucket, program(), PATIENCE, true),
            plan,
            random: Random::new(!seed),
            n_kills: 0,
            n_of_leaders: 0,
            n_replaced: 0,
            n_takeovers: 0,
        }
    }

    fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.within(0..=choices.len() as u64 - 1) as usize]
    }

    fn leader(&self) -> usize {
        if self.all.len() == 1 { 0 } else { block_on(self.servers.leader()) }
    }

    fn wait_for_commits(&mut self) -> Result<(), String> {
        // The first rounds are short, for the run that is part of every test.
        let most = (3 + self.n_kills).min(20);
        self.threads.wait_for_commits(self.random.within(2..=most), || false)
    }

    /// Lets all logs grow.
    fn work(&mut self) -> Result<(), String> {
        self.wait_for_commits()?;
        self.checks.append(&self.servers.grpc[self.leader()])
    }

    fn begin(&mut self) -> Result<(), String> {
        self.wait_for_commits()?;
        self.checks.begin(&self.servers.grpc[0], &self.threads.workload)
    }

    fn round(&mut self) -> Result<(), String> {
        self.work()?;
        let any = self.choose(&self.all.clone());
        let victims = match self.n_kills % 5 {
            4 => self.all.clone(),
            1 | 3 => vec![any],
            _ => vec![self.leader()],
        };
        let loses_disk = victims.len() < self.all.len() && self.n_kills.is_multiple_of(7);
        self.kill(&victims)?;
        // Elections, appends, restarts and the replacement of a node all have to do without the bucket.
        let is_down = self.random.happens(25);
        if is_down {
            self.checks.bucket.set_health(Health::Down);
        }
        self.check_killed(victims[0])?;
        if loses_disk {
            fs::remove_dir_all(self.servers.log_dir(victims[0]))
                .map_err(|error| error.to_string())?;
            self.n_replaced += 1;
        }
        if victims.len() < self.all.len() {
            // The workers may need the bucket for their input.
            if !is_down {
                self.wait_for_commits()?;
            }
            self.checks.append(&self.servers.grpc[self.leader()])?;
        }
        start(&mut self.servers, &victims);
        self.checks.bucket.set_health(Health::Flaky);
        if self.random.happens(50) {
            self.work()?;
            self.checks.flush(&self.servers.grpc[any], &self.threads.workload)?;
        }
        self.checks.check_all(&self.servers.grpc[victims[0]], &self.threads.workload)?;
        let is_due = self.n_kills % KILLS_PER_TAKEOVER == 1;
        if is_due && self.has_takeovers() { self.take_over() } else { Ok(()) }
    }

    /// A second cluster takes too long for the run that is part of every test.
    fn has_takeovers(&self) -> bool {
        self.all.len() == 1 || is_long()
    }

    /// Kills the servers while a request of the writer is under way, or just after it.
    fn kill(&mut self, victims: &[usize]) -> Result<(), String> {
        let leader = self.leader();
        let time = Duration::from_millis(self.random.within(0..=2000));
        let faults = [Fault::Hang, Fault::Delay(time / 4), Fault::Late(time), Fault::LoseResponse];
        let fault =
            (victims.contains(&leader) && self.random.happens(75)).then(|| self.choose(&faults));
        let step = self.choose(&Step::ALL);
        let (checks, servers) = (&self.checks, &mut self.servers);
        let address = servers.grpc[leader].clone();
        let (sender, arrived) = mpsc::channel();
        checks.bucket.at(step, fault, move || _ = sender.send(()));
        let begun = Instant::now();
        thread::scope(|scope| {
            scope.spawn(|| {
                while step.needs_flush() && checks.bucket.is_waiting() && begun.elapsed() < PATIENCE
                {
                    // The kill ends one of these.
                    let _ = checks.try_flush(&address);
                }
            });
            arrived
                .recv_timeout(PATIENCE)
                .map_err(|_| format!("NO PROGRESS: no cycle got to {step:?}"))?;
            for victim in victims {
                servers.end(*victim, Signal::KILL);
            }
            self.n_kills += 1;
            self.n_of_leaders += u64::from(victims.contains(&leader));
            Ok(())
        })
    }

    fn check_killed(&self, number: usize) -> Result<(), String> {
        let dir = self.servers.log_dir(number);
        let source = Source::directory(&self.checks.commands.program, &dir);
        source.verify()?;
        match source.show_to(&self.threads.workload) {
            // A node's directory may lag.
            Err(error) if self.all.len() > 1 && error.contains("no_such_log") => {}
            shown => shown?,
        }
        self.threads.workload.ledger().check()
    }

    /// Restores a clone beside the running servers, and moves the workload to it once they are fenced.
    fn take_over(&mut self) -> Result<(), String> {
        let mut clone = stopped_servers(self.all.len(), &self.checks.bucket);
        let (dir, commands) = (clone.log_dir(0), self.checks.commands.clone());
        let old = self.servers.grpc[0].clone();
        self.checks.restore(&dir, &["--take-over", "--yes"])?;
        commands.until("UNFENCED: the old writer hasn't noticed the takeover", || {
            let status = commands.try_run(&on_server(&old), &["bucket", "status"]);
            Ok(status.is_err_and(|printed| printed.contains("\"fenced\":true")))
        })?;
        // A fenced server goes on serving, and gives out offsets that the clone will use for other records.
        self.work()?;
        self.conclude()?;
        let ledger = self.checks.move_to(&dir, &self.threads.workload)?;
        if self.all.len() > 1 {
            commands.run(&on_dir(&dir), &["cluster", "init", "--node-name", NAMES[0]])?;
        }
        for number in &self.all {
            start(&mut clone, &[*number]);
        }
        let _fenced = mem::replace(&mut self.servers, clone);
        self.plan.seed = self.plan.seed.wrapping_add(1);
        self.threads = Threads::start(&self.servers.kafka, self.plan, ledger);
        self.n_takeovers += 1;
        self.work()?;
        self.checks.flush(&self.servers.grpc[0], &self.threads.workload)?;
        match commands.run(&on_server(&old), &["bucket", "flush"]) {
            Err(error) if error.contains("is fenced") => Ok(()),
            flushed => Err(format!("UNFENCED: a flush of the old writer gives {flushed:?}")),
        }
    }

    /// Ends the workload, and reads everything through each server.
    fn conclude(&mut self) -> Result<(), String> {
        self.checks.bucket.set_health(Health::Good);
        self.threads.conclude()?;
        for &number in &self.all {
            self.checks.check_server(&self.servers.grpc[number], &self.threads.workload)?;
            if self.servers.said(number).contains("panicked") {
                return Err(format!("{} has panicked", NAMES[number]));
            }
        }
        self.checks.bucket.set_health(Health::Flaky);
        Ok(())
    }

    fn summary(&self) -> String {
        let Run { n_kills, n_of_leaders, n_replaced, n_takeovers, .. } = self;
        format!(
            "{n_kills} kills, {n_of_leaders} of them of the leader, {n_replaced} nodes replaced, {n_takeovers} \
             takeovers, {}: {}",
            self.checks.counts(),
            self.threads.workload.ledger().counts
        )
    }

    fn try_until(&mut self, is_over: impl Fn(&Run) -> bool) -> Result<(), String> {
        self.begin()?;
        while !is_over(self) {
            self.round()?;
            if self.n_kills.is_multiple_of(KILLS_PER_TAKEOVER) {
                println!("so far {}", self.summary());
            }
        }
        self.conclude()?;
        if is_long() {
            self.checks.check_all(&self.servers.grpc[0], &self.threads.workload)?;
        }
        assert!(self.n_of_leaders > 0, "UNTESTED: no leader was killed");
        assert!(self.n_replaced > 0 || self.all.len() == 1, "UNTESTED: no node was replaced");
        assert!(self.n_takeovers > 0 || !self.has_takeovers(), "UNTESTED: there was no takeover");
        self.checks.counts().check()
    }

    fn kill_until(mut self, is_over: impl Fn(&Run) -> bool) {
        if let Err(error) = self.try_until(is_over) {
            let kept = tempfile::tempdir().expect("a directory").keep();
            let dirs = self.all.iter().map(|number| self.servers.log_dir(*number));
            let _ = Command::new("cp").arg("-r").args(dirs).arg(&kept).status();
            panic!("{error}\nafter {}\nthe directories: {}", self.summary(), kept.display());
        }
        println!("{}; 0 lost, 0 wrong", self.summary());
    }
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_record_is_lost_between_a_killed_standalone_server_and_a_faulty_bucket() {
    let n_kills = from_environment("PROGLOG_KILLS").unwrap_or(1);
    Run::start(1, 100).kill_until(|run| run.n_kills >= n_kills);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_record_is_lost_between_killed_nodes_and_a_faulty_bucket() {
    let Some(seconds) = from_environment("PROGLOG_CLUSTER_SECONDS") else {
        let n_kills = from_environment("PROGLOG_KILLS").unwrap_or(1);
        return Run::start(NAMES.len(), 200).kill_until(|run| run.n_kills >= n_kills);
    };
    let end = Instant::now() + Duration::from_secs(seconds);
    Run::start(NAMES.len(), 300).kill_until(|_| Instant::now() > end);
}
