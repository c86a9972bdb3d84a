//! Random histories of a cluster, in which one node is killed or loses power between any two writes. It keeps what it
//! has promised, and whatever it holds is what the cluster knows under that index and term.
//!
//! `PROGLOG_HISTORIES` sets how many are tried, and `PROGLOG_SEED` repeats those of an earlier run. With
//! `PROGLOG_CALLS=1` each call is printed that changes something on the node's disk.

use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::thread;

use proglog::testing::log::member::{Boundary, Control, MemberLog, Vote};
use proglog::testing::log::{LogConfig, LogError, Offset, Verdict, verify_on};

use super::cluster::{CLUSTER, Cluster, Request};
use super::memory_disk::{End, MemoryDisk};
use super::promises::{Promises, n_same};
use super::random::Random;
use crate::support::{from_environment, seed};

const DIR: &str = "/log";

/// What has happened in a history, or in how many of them.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    histories: u64,
    kills: u64,
    power_cuts: u64,
    /// The program ended while it opened the log.
    ended_opening: u64,
    truncations: u64,
    /// A snapshot was installed whose entry the log had.
    kept_by_install: u64,
    /// A snapshot was installed whose entry the log didn't have.
    wiped_by_install: u64,
    purges: u64,
    /// The node was the leader.
    led: u64,
}

impl Tally {
    fn counts(&mut self) -> [(&'static str, &mut u64); 9] {
        [
            ("histories", &mut self.histories),
            ("with a kill", &mut self.kills),
            ("with a power cut", &mut self.power_cuts),
            ("that end while opening", &mut self.ended_opening),
            ("with a tail truncation", &mut self.truncations),
            ("with a snapshot that was in the log", &mut self.kept_by_install),
            ("with a snapshot that was not", &mut self.wiped_by_install),
            ("with a purge", &mut self.purges),
            ("in which the member leads", &mut self.led),
        ]
    }

    /// Adds one to each count for which something has happened in `history`.
    fn add(&mut self, mut history: Tally) {
        for ((_, sum), (_, count)) in self.counts().into_iter().zip(history.counts()) {
            *sum += u64::from(*count > 0);
        }
    }

    fn merge(&mut self, mut other: Tally) {
        for ((_, sum), (_, count)) in self.counts().into_iter().zip(other.counts()) {
            *sum += *count;
        }
    }
}

/// Says how to repeat a history that fails, and what has happened in it.
struct Trace {
    seed: u64,
    steps: Vec<String>,
}

impl Drop for Trace {
    fn drop(&mut self) {
        if thread::panicking() {
            let steps = self.steps.join("\n  ");
            eprintln!("PROGLOG_SEED={} PROGLOG_HISTORIES=1 repeats this:\n  {steps}", self.seed);
        }
    }
}

struct History {
    random: Random,
    config: LogConfig,
    cluster: Cluster,
    disk: MemoryDisk,
    /// `None` only while it's being opened.
    log: Option<MemberLog>,
    promises: Promises,
    role: Role,
    tally: Tally,
    trace: Trace,
}

/// What the tested node is in its cluster.
#[derive(Debug)]
enum Role {
    Follower,
    /// It leads. The request is the one that it's just storing.
    Leader {
        request: Option<Request>,
    },
    /// It has led in the current term, but was started again since. Another leader has to be elected.
    FormerLeader,
}

impl History {
    fn new(seed: u64) -> History {
        let mut random = Random::new(seed);
        let config =
            LogConfig { segment_bytes: random.within(1024..=4096), ..LogConfig::default() };
        let first_offset = Offset(if random.happens(80) { 0 } else { random.within(1..=1 << 40) });
        let is_overwritten_in_place = random.happens(50);
        let mut disk = MemoryDisk::new(is_overwritten_in_place);
        if from_environment("PROGLOG_CALLS", 0) > 0 {
            disk = disk.printing_calls();
        }
        let boundary = Boundary { next_offset: first_offset, ..Boundary::default() };
        let fs = Arc::new(disk.clone());
        let log = MemberLog::create_on(fs, Path::new(DIR), config.clone(), (2, CLUSTER), &boundary);
        let log = log.expect("a new log");
        let mut promises = Promises::default();
        promises.opened(&log);
        History {
            cluster: Cluster::new(first_offset),
            log: Some(log),
            tally: Tally { histories: 1, ..Tally::default() },
            trace: Trace {
                seed,
                steps: vec![format!(
                    "first offset {first_offset}, segments of {} bytes, overwritten in place: {is_overwritten_in_place}",
                    config.segment_bytes
                )],
            },
            random,
            config,
            disk,
            promises,
            role: Role::Follower,
        }
    }

    fn log(&self) -> &MemberLog {
        self.log.as_ref().expect("an open log")
    }

    fn run(mut self) -> Tally {
        for _ in 0..self.random.within(5..=40) {
            self.step();
            self.promises.check(self.log.as_ref().expect("an open log"), &self.cluster);
        }
        self.tally
    }

    fn note(&mut self, step: impl FnOnce(&History) -> String) {
        let step = step(self);
        self.trace.steps.push(step);
    }

    fn step(&mut self) {
        let needs_leader = self.cluster.term == 0 || matches!(self.role, Role::FormerLeader);
        match self.random.within(0..=99) {
            choice if choice < 20 || needs_leader => self.elect(),
            20..50 if matches!(self.role, Role::Follower) => {
                for _ in 0..self.random.within(1..=4) {
                    self.cluster.append(&mut self.random);
                }
                if self.random.happens(30) {
                    // The others are enough for that.
                    self.commit_without_member();
                }
            }
            50..55 => {
                self.note(|_| "close".into());
                self.log().close().expect("a clean close");
                let committed = self.log().committed();
                let n_power_cuts = self.tally.power_cuts;
                self.end(End::Killed);
                if self.tally.power_cuts == n_power_cuts {
                    assert_eq!(self.log().committed(), committed, "after a clean close");
                }
            }
            55..60 => {
                let end = self.draw_end();
                self.end(end);
            }
            _ => self.work_until_it_ends(),
        }
    }

    fn commit_without_member(&mut self) {
        let n_entries = self.cluster.log().len() as u64;
        let n_committed = self.random.within(0..=n_entries) as usize;
        self.cluster.commit(n_committed);
    }

    fn elect(&mut self) {
        self.role = Role::Follower;
        let n_committed = self.cluster.n_committed;
        let last_committed = n_committed.checked_sub(1).map(|last| self.cluster.log()[last].id());
        let log = self.log();
        let found = last_committed.and_then(|id| log.id_at(id.index).expect("an id"));
        if found == last_committed && self.random.happens(25) {
            self.work(History::take_over);
            return;
        }
        self.cluster.elect(&mut self.random);
        self.note(|history| {
            let log = history.cluster.log();
            let term = history.cluster.term;
            format!("leader of term {term} with {} entries", log.len())
        });
    }

    /// Lets the node lead from a later term on.
    fn take_over(&mut self) -> Result<(), LogError> {
        let log = self.log.as_ref().expect("an open log");
        let term = self.cluster.term + 1;
        self.trace.steps.push(format!("lead in term {term}"));
        self.promises.save_vote(log, Vote { term, node: Some(2), committed: false })?;
        let first = log.boundary().last.map_or(0, |last| last.index + 1);
        let mut entries = self.cluster.log()[..first as usize].to_vec();
        for index in first..log.last().map_or(0, |last| last.index + 1) {
            let id = log.id_at(index)?.expect("an entry before the last one");
            entries.push(Rc::clone(self.cluster.entry(id).expect("an entry that was checked")));
        }
        self.cluster.take_over(entries, term);
        self.role = Role::Leader { request: None };
        self.tally.led += 1;
        self.store(Request::Control(Control::Blank))
    }

    /// Stores a request in the node's log, as the leader.
    fn store(&mut self, request: Request) -> Result<(), LogError> {
        let id = self.cluster.next_id();
        self.trace.steps.push(format!("store {id:?}"));
        self.role = Role::Leader { request: Some(request.clone()) };
        let stored = request.append_to(self.log(), id)?;
        self.cluster.receive(stored);
        self.role = Role::Leader { request: None };
        Ok(())
    }

    /// Does what a leader does.
    fn lead(&mut self) -> Result<(), LogError> {
        for _ in 0..self.random.within(1..=4) {
            let request = self.cluster.draw_request(&mut self.random);
            self.store(request)?;
        }
        if self.random.happens(60) {
            self.trace.steps.push("sync".into());
            self.promises.sync(self.log.as_ref().expect("an open log"))?;
        }
        if self.random.happens(60) {
            self.commit_without_member();
            self.commit(self.cluster.n_committed as u64)?;
        }
        Ok(())
    }

    fn draw_end(&mut self) -> End {
        if self.random.happens(30) { End::Killed } else { End::PowerCut }
    }

    fn work_until_it_ends(&mut self) {
        match self.role {
            Role::Leader { .. } => self.work(History::lead),
            _ => self.work(History::follow),
        }
    }

    /// Does something that the program may not survive.
    fn work(&mut self, work: impl FnOnce(&mut History) -> Result<(), LogError>) {
        if self.random.happens(50) {
            let n_calls = self.random.within(0..=40);
            self.disk.end_after(n_calls);
        }
        let result = work(self);
        if self.disk.has_ended() {
            let end = self.draw_end();
            self.end(end);
        } else {
            self.disk.never_end();
            result.expect("no call has failed");
        }
    }

    /// Ends the program, and opens the log again.
    fn end(&mut self, mut end: End) {
        loop {
            self.note(|_| format!("{end:?}"));
            match end {
                End::Killed => self.tally.kills += 1,
                End::PowerCut => self.tally.power_cuts += 1,
            }
            let disk = self.disk.after(end, &mut self.random);
            self.log = None;
            self.disk = disk;
            let fs = Arc::new(self.disk.clone());
            let report = verify_on(fs, Path::new(DIR), &|_| {}).expect("a report");
            if self.random.happens(25) {
                let n_calls = self.random.within(0..=20);
                self.disk.end_after(n_calls);
            }
            let fs = Arc::new(self.disk.clone());
            let opened = MemberLog::open_on(fs, Path::new(DIR), self.config.clone());
            if !self.disk.has_ended() {
                self.disk.never_end();
                let log = opened.expect("the log opens again");
                self.promises.opened(&log);
                // Whatever opening has finished or removed was no damage.
                assert_ne!(report.verdict(), Verdict::Damaged, "{:?}", report.findings);
                self.log = Some(log);
                self.resign();
                return;
            }
            self.tally.ended_opening += 1;
            end = self.draw_end();
        }
    }

    /// A leader that was started again leads no more. The request that it was storing may have been stored.
    fn resign(&mut self) {
        let Role::Leader { request } = &self.role else { return };
        if let Some(request) = request {
            let stored = request.find_in(self.log(), self.cluster.next_id()).expect("an entry");
            stored.into_iter().for_each(|stored| self.cluster.receive(stored));
        }
        self.role = Role::FormerLeader;
    }

    /// Takes something from the leader, in the order in which openraft does it.
    fn follow(&mut self) -> Result<(), LogError> {
        let log = self.log.as_ref().expect("an open log");
        if log.vote().is_none_or(|vote| vote.term < self.cluster.term) {
            let node = self.random.happens(80).then_some(1);
            let vote = Vote { term: self.cluster.term, node, committed: self.random.happens(80) };
            self.trace.steps.push(format!("save {vote:?}"));
            self.promises.save_vote(log, vote)?;
            if self.random.happens(30) {
                return Ok(());
            }
        }
        let first = log.boundary().last.map_or(0, |last| last.index + 1);
        let n_same = n_same(log, &self.cluster)?;
        let n_committed = self.cluster.n_committed as u64;
        let is_far_behind = n_committed > n_same && self.random.happens(30);
        if is_far_behind || n_committed > first + 1 && self.random.happens(10) {
            let last = self.random.within(first..=n_committed - 1);
            return self.install(last, n_same);
        }
        let committed = log.committed().filter(|committed| committed.index >= first);
        if let Some(committed) = committed.filter(|_| self.random.happens(10)) {
            let last = self.random.within(first..=committed.index);
            return self.purge(last);
        }
        self.append(n_same)
    }

    /// Installs the snapshot after entry `last` of the leader, who has `n_same` entries in common with this log. An
    /// entry with that index, but of another term, is truncated first. If the log has no entry with that index,
    /// installing the snapshot has to empty it.
    fn install(&mut self, last: u64, n_same: u64) -> Result<(), LogError> {
        let log = self.log.as_ref().expect("an open log");
        let found = log.id_at(last)?;
        let boundary = self.cluster.boundary_after(last as usize + 1);
        if found.is_some() && found != boundary.last {
            self.trace.steps.push(format!("undo after {:?}", n_same.checked_sub(1)));
            self.promises.undo_after(log, n_same.checked_sub(1))?;
            self.tally.truncations += 1;
        }
        self.trace.steps.push(format!("install {boundary:?}"));
        match found == boundary.last {
            true => self.tally.kept_by_install += 1,
            false => self.tally.wiped_by_install += 1,
        }
        self.promises.install(log, &boundary)
    }

    fn purge(&mut self, last: u64) -> Result<(), LogError> {
        let id = self.cluster.log()[last as usize].id();
        self.trace.steps.push(format!("purge {id:?}"));
        self.tally.purges += 1;
        self.promises.purge(self.log.as_ref().expect("an open log"), id)
    }

    /// Appends some of the leader's entries, after the `n_same` that both have.
    fn append(&mut self, n_same: u64) -> Result<(), LogError> {
        let log = self.log.as_ref().expect("an open log");
        let leader = self.cluster.log();
        let has_others = log.last().is_some_and(|last| last.index >= n_same);
        if has_others && leader.len() as u64 == n_same {
            return Ok(());
        }
        if has_others {
            self.trace.steps.push(format!("undo after {:?}", n_same.checked_sub(1)));
            self.promises.undo_after(log, n_same.checked_sub(1))?;
            self.tally.truncations += 1;
        }
        let n_new = self.random.within(0..=5).min(leader.len() as u64 - n_same);
        let n_both = n_same + n_new;
        let mut new = &leader[n_same as usize..n_both as usize];
        while !new.is_empty() {
            let (now, later) = new.split_at(self.random.within(1..=new.len() as u64) as usize);
            let ids = now.iter().map(|entry| (entry.id().index, entry.id().term));
            self.trace.steps.push(format!("append {:?}", ids.collect::<Vec<_>>()));
            self.promises.append(log, now)?;
            new = later;
        }
        if self.random.happens(30) {
            // Others have these entries already.
            self.commit(n_both.min(self.cluster.n_committed as u64))?;
        }
        if self.random.happens(20) {
            return Ok(());
        }
        self.trace.steps.push("sync".into());
        self.promises.sync(self.log.as_ref().expect("an open log"))?;
        if self.random.happens(70) {
            self.cluster.commit(n_both as usize);
        }
        if self.random.happens(70) {
            let n_committed = n_both.min(self.cluster.n_committed as u64);
            self.commit(n_committed)?;
            let committed = self.log().committed().map_or(0, |last| last.index + 1);
            assert!(committed >= n_committed, "{committed} entries are committed");
        }
        Ok(())
    }

    /// Tells the node that the first `n_entries` are committed.
    fn commit(&mut self, n_entries: u64) -> Result<(), LogError> {
        let Some(last) = n_entries.checked_sub(1) else { return Ok(()) };
        self.trace.steps.push(format!("commit up to {last}"));
        self.log().commit(last)?;
        if self.random.happens(30) { self.log().save_committed() } else { Ok(()) }
    }
}

fn run(seeds: impl Iterator<Item = u64>) -> Tally {
    let mut tally = Tally::default();
    for seed in seeds {
        tally.add(History::new(seed).run());
    }
    tally
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_member_keeps_its_promises_through_random_histories() {
    let seed = seed();
    let n_histories = from_environment("PROGLOG_HISTORIES", 200);
    let n_threads = thread::available_parallelism().map_or(1, usize::from);
    let mut tally = Tally::default();
    thread::scope(|scope| {
        let start = |number| {
            let numbers = (number as u64..n_histories).step_by(n_threads);
            scope.spawn(move || run(numbers.map(|number| seed.wrapping_add(number))))
        };
        let threads: Vec<_> = (0..n_threads).map(start).collect();
        for thread in threads {
            tally.merge(thread.join().expect("a history that holds"));
        }
    });
    let counts = tally.counts();
    for (what, count) in &counts {
        assert!(**count > 0 || n_histories < 100, "no history {what}");
    }
    let counts = counts.map(|(what, count)| format!("{count} {what}"));
    println!("{}: 0 lost, 0 wrong", counts.join(", "));
}
