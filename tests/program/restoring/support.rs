//! A directory to restore from, and servers to restore into.

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use proglog::log::{CatalogReader, LogName};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::Value;

use crate::broker::support::{block_on, until};
use crate::cli::support::{Place, RunOutput, alone};
use crate::kafka::Connection;
use crate::servers::Servers;

/// More offsets than 32 bits can count.
pub(crate) const FAR_START: u64 = 5_000_000_000;

/// A source in the directory `log`, and the servers.
pub(super) struct Scene {
    pub(super) source: Place,
    pub(super) servers: Servers,
    pub(super) nodes: Range<usize>,
    /// The server that gets the commands. In a cluster it is a follower at first, so that they are forwarded.
    pub(super) entry: usize,
}

impl Scene {
    pub(super) fn standalone(flags: &[&str]) -> Scene {
        Scene {
            source: Place::new(),
            servers: block_on(Servers::standalone(flags)),
            nodes: 0..1,
            entry: 0,
        }
    }

    pub(super) fn cluster() -> Scene {
        Scene::cluster_with(&[])
    }

    pub(super) fn cluster_with(flags: &[&str]) -> Scene {
        let servers = block_on(Servers::with_kafka(3, flags));
        let entry = (block_on(servers.leader()) + 1) % 3;
        Scene { source: Place::new(), servers, nodes: 0..3, entry }
    }

    pub(super) fn run_at(&self, node: usize, words: &str, input: &str) -> RunOutput {
        let words = format!("{} --retry-for 1m --server {}", words.trim(), self.servers.grpc[node]);
        self.source.run_with(&words, input.as_bytes())
    }

    pub(super) fn run(&self, words: &str) -> RunOutput {
        self.run_at(self.entry, words, "")
    }

    /// Restores from the source, with JSON as the output. There are no gaps unless the words ask for them.
    pub(super) fn restore(&self, words: &str) -> RunOutput {
        let gaps = if words.contains("--skip-offsets") { "" } else { " --skip-offsets 0" };
        self.run(&format!("topics restore --from log --output json{gaps} {words}"))
    }

    /// A connection to the leader.
    pub(super) fn kafka(&self) -> Connection {
        let leader = if self.nodes.len() == 1 { 0 } else { block_on(self.servers.leader()) };
        let mut kafka = Connection::to(&self.servers.kafka[leader]);
        until("a coordinator", || kafka.all_committed("g").ok());
        kafka
    }

    pub(super) fn kill_and_restart(&mut self) {
        for node in self.nodes.clone() {
            self.servers.end(node, Signal::KILL);
        }
        self.nodes.clone().for_each(|node| self.servers.start_one(node));
        for node in self.nodes.clone() {
            block_on(self.servers.wait_for_status(node, "/readyz", 200));
        }
    }

    /// Asserts that every server has the records that the source has in a log.
    #[track_caller]
    pub(super) fn assert_exact(&self, log: &str) {
        let words = format!("read --log {} --format json", alone(log));
        let expected = records(self.source.run(&words));
        for node in self.nodes.clone() {
            assert!(
                records(self.run_at(node, &words, "")) == expected,
                "DIFFERENT: {log} on server {node}"
            );
        }
    }
}

/// The output of `read --format json`, without the terms, which belong to a cluster.
pub(crate) fn records(read: RunOutput) -> Vec<Value> {
    let parse = |line| {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        record.as_object_mut().expect("an object").remove("term");
        record
    };
    read.success().lines().map(parse).collect()
}

pub(super) fn document(run: RunOutput) -> Value {
    serde_json::from_str(&run.success()).expect("JSON")
}

/// Asserts that a command with `--output json` has failed with this code.
#[track_caller]
pub(super) fn assert_rejected(run: &RunOutput, code: &str) {
    let has_code = run.stderr.contains(&format!(r#""code":"{code}""#));
    assert!(
        run.exit != Some(0) && has_code,
        "NOT REJECTED with {code}: {}{}",
        run.stdout,
        run.stderr
    );
}

/// Appends records with a header and one of seven keys.
pub(crate) fn fill(source: &Place, log: &str, numbers: Range<u64>) {
    let lines =
        String::from_iter(numbers.map(|number| format!("k{}:value {number:04}\n", number % 7)));
    source
        .run_with(&format!("append --log {} -K : --header from=test", alone(log)), lines.as_bytes())
        .success();
}

pub(super) fn folder_of(source: &Place, log: &str) -> PathBuf {
    let reader = CatalogReader::open(&source.log()).expect("a directory");
    reader.path_of(
        reader.load().expect("a catalog").get(&LogName::new(log).expect("a name")).expect("a log"),
    )
}

/// Lets an empty log begin at [`FAR_START`].
pub(crate) fn start_far(source: &Place, log: &str) {
    let folder = folder_of(source, log);
    for extension in ["store", "index"] {
        let [old, new] = [0, FAR_START].map(|base| folder.join(format!("{base}.{extension}")));
        fs::rename(old, new).expect("renamed");
    }
}

/// Flips a bit in the middle of a log's first segment. A second call mends it.
pub(super) fn flip_bit(source: &Place, log: &str) {
    let path = folder_of(source, log).join("0.store");
    let mut bytes = fs::read(&path).expect("a store");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).expect("written");
}
