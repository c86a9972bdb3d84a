//! A source, the directory of its copy, and a server for that directory.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::broker::support::block_on;
use crate::cli::support::{RunOutput, alone};
use crate::kafka::{
    Batch, Commit, Connection, EARLIEST, LATEST, Member, Record, decode, position_after,
};
use crate::servers::{Servers, program};

pub(super) struct Move {
    pub(super) source: Servers,
    /// Its directory is DEST. It is stopped until [`Move::serve`].
    pub(super) copy: Servers,
}

/// A command whose words have no spaces.
pub(super) fn command(words: &str) -> Command {
    let mut command = Command::new(program());
    command.args(words.split_whitespace()).stdin(Stdio::null());
    command
}

pub(super) fn run(words: &str) -> RunOutput {
    RunOutput::of(command(words).output().expect("proglog runs"))
}

impl Move {
    /// Starts a source with these flags.
    pub(super) fn start(flags: &[&str]) -> Move {
        Move::of(block_on(Servers::standalone(flags)))
    }

    pub(super) fn of(source: Servers) -> Move {
        Move { source, copy: Servers::stopped_standalone(&[]) }
    }

    pub(super) fn kafka(&self) -> Connection {
        Connection::to(&self.source.kafka[0])
    }

    pub(super) fn destination(&self) -> PathBuf {
        self.copy.log_dir(0)
    }

    pub(super) fn is_incomplete(&self) -> bool {
        self.destination().join("incomplete").exists()
    }

    /// Creates a topic with one partition, and returns the connection that has done so.
    pub(super) fn create(&self, topic: &str, settings: &[(&str, &str)]) -> Connection {
        let settings = settings.iter().map(|(name, value)| (*name, (*value).to_owned()));
        let mut kafka = self.kafka();
        kafka.create_topic(topic, 1, &Vec::from_iter(settings)).expect("created");
        kafka
    }

    /// Appends records to partition 0, each in a batch of its own.
    pub(super) fn fill(&self, topic: &str, n_records: usize) {
        let mut kafka = self.kafka();
        for number in 0..n_records {
            produce(&mut kafka, topic, &[Record::of(format!("{number:0300}").as_bytes())]);
        }
    }

    /// Commits an offset in partition 0.
    pub(super) fn commit(&self, group: &str, topic: &str, offset: i64) {
        let commit = Commit::new(topic, 0, offset);
        self.kafka().commit(&Member::outside(group), commit).expect("committed");
    }

    pub(super) fn backup_words(&self, flags: &str) -> String {
        format!("backup {} --kafka {} {flags}", self.destination().display(), self.source.kafka[0])
    }

    pub(super) fn backup(&self, flags: &str) -> RunOutput {
        run(&self.backup_words(flags))
    }

    /// Runs a backup that has to fail with this exit code and error code, and returns the error.
    pub(super) fn backup_fails(&self, flags: &str, exit: i32, code: &str) -> Value {
        let ran = self.backup(&format!("{flags} --output json --quiet"));
        assert_eq!(ran.exit, Some(exit), "{}", ran.stderr);
        let last = ran.stderr.lines().last().expect("an error");
        let mut document: Value = serde_json::from_str(last).expect("JSON");
        assert_eq!(document["error"]["code"], code, "{}", ran.stderr);
        document["error"].take()
    }

    /// Runs a command on DEST, which has to succeed, and returns its output.
    pub(super) fn in_copy(&self, words: &str) -> String {
        run(&format!("--dir {} {words}", self.destination().display())).success()
    }

    pub(super) fn in_source(&self, words: &str) -> String {
        run(&format!("{words} --server {}", self.source.grpc[0])).success()
    }

    /// The offsets of the records that DEST has in a log.
    pub(super) fn copied_offsets(&self, log: &str) -> Vec<i64> {
        let lines = self.in_copy(&format!("read --log {} --format %o", alone(log)));
        lines.lines().map(|line| line.parse().expect("an offset")).collect()
    }

    /// Removes the mark of a copy, as `--final` would. Many tests need sources that wouldn't pass its check.
    pub(super) fn unmark(&self) {
        let _ = std::fs::remove_file(self.destination().join("logs/as-of"));
    }

    /// Verifies DEST, and starts a server on it.
    pub(super) fn serve(&mut self, flags: &[&str]) -> Connection {
        self.in_copy("verify --all");
        self.unmark();
        self.copy.flags[0] = flags.iter().map(ToString::to_string).collect();
        start(&mut self.copy)
    }
}

/// Starts the first of some servers, and connects to it.
pub(super) fn start(servers: &mut Servers) -> Connection {
    servers.start_one(0);
    block_on(servers.wait_for_status(0, "/readyz", 200));
    Connection::to(&servers.kafka[0])
}

pub(super) fn produce(kafka: &mut Connection, topic: &str, records: &[Record]) -> i64 {
    kafka.produce(topic, &Batch::of(records).encode()).expect("produced")
}

/// The first and the next offset of partition 0.
pub(super) fn bounds(kafka: &mut Connection, topic: &str) -> [i64; 2] {
    [EARLIEST, LATEST].map(|end| kafka.offset_at(topic, end).expect("an offset"))
}

/// All records of partition 0, as a consumer gets them.
pub(super) fn consume(kafka: &mut Connection, topic: &str) -> Vec<(i64, Record)> {
    let [mut next, end] = bounds(kafka, topic);
    let mut records = Vec::new();
    while next < end {
        kafka.send_fetch(topic, next, 0);
        let batches = kafka.fetched_batches().expect("fetched");
        records.extend(decode(&batches));
        let reached = position_after(&batches).unwrap_or(next);
        assert!(reached > next, "{topic} has no record from {next} on");
        next = reached;
    }
    records
}

pub(super) fn assert_says(text: &str, words: &str) {
    assert!(text.contains(words), "no `{words}` in:\n{text}");
}
