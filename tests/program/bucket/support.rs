//! A standalone server with a bucket. It runs a cycle only at its start, at its end and for a flush, which evicts all.

use std::ops::Range;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proglog::client::Client;
use proglog::log::LogName;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::broker::support::block_on;
use crate::cli::support::RunOutput;
use crate::kafka::{Batch, Connection, Record};
use crate::s3::{Fault, S3, set_aws_variables};
use crate::servers::{Servers, program};

/// A topic with one partition, and so also the name of a log.
pub(super) const TOPIC: &str = "t";

/// The offsets of [`TOPIC`] after [`Server::with_evicted`].
pub(super) const EVICTED: Range<u64> = 0..10;
pub(super) const LOCAL: Range<u64> = 10..15;
pub(super) const ALL: Range<u64> = EVICTED.start..LOCAL.end;

/// The header of a request with a JSON body.
pub(super) const JSON_BODY: &str = "Content-Type: application/json\r\n";

/// The exit codes of the program.
pub(super) mod exit {
    pub(in crate::bucket) const FAILED: i32 = 1;
    pub(in crate::bucket) const USAGE: i32 = 2;
    pub(in crate::bucket) const DAMAGED: i32 = 3;
    pub(in crate::bucket) const NOT_IN_LOG: i32 = 4;
    pub(in crate::bucket) const PRECONDITION: i32 = 5;
}

pub(super) struct Server {
    pub(super) servers: Servers,
    pub(super) s3: S3,
    pub(super) url: String,
    /// The working directory of commands.
    work: TempDir,
}

pub(super) fn value(offset: u64) -> String {
    format!("record {offset:02}")
}

/// What `read` prints for these offsets.
pub(super) fn lines(offsets: impl IntoIterator<Item = u64>) -> String {
    offsets.into_iter().map(|offset| value(offset) + "\n").collect()
}

/// Records are five minutes apart, and too young for a pack of their own accord.
const fn age_minutes(offset: u64) -> u64 {
    200 - 5 * offset
}

fn minutes_ago_ms(n_minutes: u64) -> i64 {
    let then = SystemTime::now() - Duration::from_secs(60 * n_minutes);
    then.duration_since(UNIX_EPOCH).expect("a time").as_millis() as i64
}

/// A time between a record and the one before it, as the value of `--offset`.
pub(super) fn just_before(offset: u64) -> String {
    format!("@-{}m", age_minutes(offset) + 4)
}

/// The same in Unix milliseconds.
pub(super) fn just_before_ms(offset: u64) -> i64 {
    minutes_ago_ms(age_minutes(offset) + 4)
}

/// Parses JSON with one document in each line.
pub(super) fn documents(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// The words of the first command that a message has between backticks, without `proglog`.
pub(super) fn command_in(message: &str) -> &str {
    let (_, rest) = message.split_once("`proglog ").expect(message);
    rest.split_once('`').expect(message).0
}

/// Asserts that a command has failed with this exit code, and has said these words. Returns its standard error.
#[track_caller]
pub(super) fn assert_fails(run: RunOutput, exit: i32, words: &str) -> String {
    let RunOutput { exit: actual, stdout, stderr } = run;
    assert!(actual == Some(exit) && stderr.contains(words), "{actual:?}: {stdout}{stderr}");
    stderr
}

impl Server {
    /// Starts a server that evicts, without any topic.
    pub(super) fn start_with(flags: &[&str]) -> Server {
        let s3 = S3::start();
        let url = s3.url("server");
        let own = ["--bucket", &url, "--bucket-interval", "1d", "--local-age", "1ms"];
        // A host whose disk is nearly full mustn't cause further cycles.
        let disk = ["--disk-high", "100", "--disk-low", "100"];
        let mut servers = Servers::stopped_standalone(&[&own[..], &disk, flags].concat());
        servers.env = s3.env();
        let work = tempfile::tempdir().expect("a directory");
        let mut server = Server { servers, s3, url, work };
        server.start_again();
        server
    }

    /// Starts a server whose [`TOPIC`] is empty.
    pub(super) fn start() -> Server {
        let server = Server::start_with(&[]);
        server.kafka().create_topic(TOPIC, 1, &[]).expect("created");
        server
    }

    /// Starts a server whose [`TOPIC`] has the records [`EVICTED`] and [`LOCAL`].
    pub(super) fn with_evicted() -> Server {
        let server = Server::start();
        server.append(EVICTED);
        server.flush();
        server.append(LOCAL);
        assert_eq!(server.document("/v1/logs/t")["first_local_offset"], LOCAL.start);
        server
    }

    /// The same, once it has stopped.
    pub(super) fn stopped_with_evicted() -> Server {
        let mut server = Server::with_evicted();
        server.stop();
        server
    }

    pub(super) fn stop(&mut self) {
        assert!(self.servers.end(0, Signal::TERM), "the server ends well");
    }

    pub(super) fn start_again(&mut self) {
        self.servers.start_one(0);
        block_on(self.servers.wait_for_status(0, "/readyz", 200));
    }

    /// Makes all requests to the bucket fail. The server doesn't retry this status.
    pub(super) fn deny_access(&self) {
        self.s3.set_faults(|_, _| Some(Fault::Status(403)));
    }

    pub(super) fn hang_downloads(&self) {
        self.s3.set_faults(|method, _| (method == "GET").then_some(Fault::Hang));
    }

    /// The names of the packs in the bucket.
    pub(super) fn packs(&self) -> Vec<String> {
        Vec::from_iter(self.s3.names().into_iter().filter(|name| name.contains("/logs/")))
    }

    pub(super) fn kafka(&self) -> Connection {
        Connection::to(&self.servers.kafka[0])
    }

    /// A client of [`TOPIC`] that doesn't retry. It has to be made inside a runtime.
    pub(super) fn client(&self) -> Client {
        self.servers.client(Duration::ZERO).log(&LogName::new(TOPIC).expect("a name"))
    }

    /// Appends the records of these offsets to [`TOPIC`]. Every third record has the same key.
    pub(super) fn append(&self, offsets: Range<u64>) {
        let record = |offset| Record {
            timestamp: minutes_ago_ms(age_minutes(offset)),
            key: Some(format!("key-{}", offset % 3).into_bytes()),
            ..Record::of(value(offset).as_bytes())
        };
        let batch = Batch::of(&Vec::from_iter(offsets.clone().map(record)));
        assert_eq!(self.kafka().produce(TOPIC, &batch.encode()), Ok(offsets.start.cast_signed()));
    }

    /// Evicts all records.
    pub(super) fn flush(&self) {
        let (status, body) = self.call("POST /v1/bucket/flush", JSON_BODY, "{}");
        assert_eq!(status, 200, "{body}");
    }

    /// The status and the body for `METHOD PATH`. Each line of `headers` ends with CRLF.
    pub(super) fn call(&self, line: &str, headers: &str, body: &str) -> (u16, String) {
        block_on(self.servers.call(0, line, headers, body)).expect("a response")
    }

    /// The status and the JSON of a GET.
    pub(super) fn get(&self, path: &str) -> (u16, Value) {
        let (status, body) = self.call(&format!("GET {path}"), "Accept: application/json\r\n", "");
        (status, serde_json::from_str(&body).expect(&body))
    }

    #[track_caller]
    pub(super) fn document(&self, path: &str) -> Value {
        let (status, document) = self.get(path);
        assert_eq!(status, 200, "{path}: {document}");
        document
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    /// A command that can reach the bucket. Its words have no spaces.
    pub(super) fn command(&self, words: &str) -> Command {
        let mut command = Command::new(program());
        set_aws_variables(&mut command, &self.s3.env());
        command.args(words.split(' ')).current_dir(self.work.path()).stdin(Stdio::null());
        command
    }

    pub(super) fn run(&self, words: &str) -> RunOutput {
        RunOutput::of(self.command(words).output().expect("proglog runs"))
    }

    pub(super) fn on_server(&self, words: &str) -> RunOutput {
        self.run(&format!("{words} --server {}", self.servers.grpc[0]))
    }

    pub(super) fn on_directory(&self, words: &str) -> RunOutput {
        self.run(&format!("--dir {} {words}", self.servers.log_dir(0).display()))
    }
}

/// The last JSON document of a command that has succeeded.
#[track_caller]
pub(super) fn printed(run: RunOutput) -> Value {
    documents(&run.success()).pop().expect("a document")
}
