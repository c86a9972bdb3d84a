//! Three nodes, or a standalone server, as processes of the program, or of the build that `PROGLOG_BIN` names.

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use proglog::client::{Client, ClientConfig, RecordsOptions, RetryConfig};
use proglog::testing::private_methods::*;
use proglog::testing::service::{Batch, NewRecord, Offset, ServerRole};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::s3::set_aws_variables;
use crate::waiting::until;

pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

/// An address of this machine that nobody else uses. A free port of 127.0.0.1 might be taken by another test before the
/// node listens there, and so might one that the system gives to connections.
pub(crate) fn own_address() -> String {
    static N_GIVEN: AtomicU16 = AtomicU16::new(0);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let port = 20_000 + N_GIVEN.fetch_add(1, Ordering::Relaxed);
    format!("127.{}.{middle}.{low}:{port}", 100 + high)
}

pub(crate) fn program() -> OsString {
    std::env::var_os("PROGLOG_BIN").unwrap_or_else(|| env!("CARGO_BIN_EXE_proglog").into())
}

/// Runs a command, and returns its output; or, if it fails, all that it printed.
pub(crate) async fn proglog(args: &[&str]) -> Result<String, String> {
    let mut command = tokio::process::Command::new(program());
    let output = command.args(args).stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output = output.expect("proglog runs");
    let [out, error] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if output.status.success() { Ok(out.into_owned()) } else { Err(format!("{out}{error}")) }
}

/// Nodes as processes of their own.
pub(crate) struct Servers {
    dir: TempDir,
    /// The addresses for peers, of gRPC, and of gRPC for clients from outside.
    pub(crate) peers: Vec<String>,
    pub(crate) grpc: Vec<String>,
    pub(crate) external_grpc: Vec<String>,
    pub(crate) http: Vec<String>,
    /// Empty unless they were started with Kafka's protocol.
    pub(crate) kafka: Vec<String>,
    is_cluster: bool,
    /// Further flags for the next start of each.
    pub(crate) flags: [Vec<String>; 3],
    /// The `AWS_*` variables for the next start of each.
    pub(crate) env: Vec<(&'static str, String)>,
    running: Vec<Option<Child>>,
}

impl Servers {
    pub(crate) async fn start() -> Servers {
        Servers::start_with(&[]).await
    }

    pub(crate) async fn start_with(flags: &[&str]) -> Servers {
        Servers::stopped(flags).start_first(NAMES.len()).await
    }

    /// Starts a cluster of up to three nodes that also speaks Kafka's protocol.
    pub(crate) async fn with_kafka(n_nodes: usize, flags: &[&str]) -> Servers {
        Servers::stopped_with_kafka(n_nodes, flags).start_first(n_nodes).await
    }

    pub(crate) fn stopped_with_kafka(n_nodes: usize, flags: &[&str]) -> Servers {
        let mut servers = Servers::stopped(flags);
        servers.kafka = NAMES.map(|_| own_address()).to_vec();
        servers.peers.truncate(n_nodes);
        servers.grpc.truncate(n_nodes);
        servers
    }

    /// Starts a standalone server that also speaks Kafka's protocol. It has the number 0.
    pub(crate) async fn standalone(flags: &[&str]) -> Servers {
        Servers::stopped_standalone(flags).start_first(1).await
    }

    pub(crate) fn stopped_standalone(flags: &[&str]) -> Servers {
        let mut servers = Servers::stopped(flags);
        servers.kafka = vec![own_address()];
        servers.is_cluster = false;
        servers
    }

    pub(crate) async fn start_first(mut self, n_servers: usize) -> Servers {
        for number in 0..n_servers {
            self.start_one(number);
        }
        for number in 0..n_servers {
            self.wait_for_status(number, "/readyz", 200).await;
        }
        self
    }

    pub(crate) fn stopped(flags: &[&str]) -> Servers {
        let dir = tempfile::tempdir().expect("a directory");
        let [peers, grpc, external_grpc, http] =
            [(); 4].map(|()| NAMES.map(|_| own_address()).to_vec());
        let running = vec![None, None, None];
        let flags = NAMES.map(|_| flags.iter().map(ToString::to_string).collect());
        Servers {
            dir,
            peers,
            grpc,
            external_grpc,
            http,
            kafka: Vec::new(),
            is_cluster: true,
            flags,
            env: Vec::new(),
            running,
        }
    }

    pub(crate) fn log_dir(&self, number: usize) -> PathBuf {
        self.dir.path().join(NAMES[number])
    }

    pub(crate) fn start_one(&mut self, number: usize) {
        let list: Vec<String> = NAMES
            .iter()
            .zip(&self.peers)
            .map(|(name, address)| format!("{name}={address}"))
            .collect();
        let said = self.dir.path().join(format!("{}.log", NAMES[number]));
        let said = File::options().create(true).append(true).open(said);
        let mut command = Command::new(program());
        set_aws_variables(&mut command, &self.env);
        command.arg("--dir").arg(self.log_dir(number)).arg("serve");
        if self.is_cluster {
            command.args(["--node-name", NAMES[number], "--initial-nodes", &list.join(",")]);
        }
        if let Some(address) = self.kafka.get(number) {
            command.args(["--kafka-addr", address]);
        }
        let started = command
            .args(["--http-addr", &self.http[number], "--grpc-addr", &self.grpc[number]])
            .args(["--external-grpc-addr", &self.external_grpc[number]])
            .args(["--advertise-external-grpc", &format!("{}.example.com:8400", NAMES[number])])
            .args(&self.flags[number])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(said.expect("a file"))
            .spawn();
        self.running[number] = Some(started.expect("proglog runs"));
    }

    pub(crate) fn client(&self, retry_for: Duration) -> Client {
        let retry = RetryConfig { total: retry_for, ..RetryConfig::default() };
        let config = ClientConfig { retry, ..ClientConfig::default() };
        Client::lazy(&self.grpc.join(","), config).expect("addresses")
    }

    pub(crate) async fn leader(&self) -> usize {
        let client = self.client(Duration::ZERO);
        until("a leader", async || {
            let cluster = client.cluster().await.ok()?;
            let mut servers = cluster.servers.iter();
            let leader = servers.find(|server| server.role == ServerRole::Leader)?;
            let number = NAMES.iter().position(|name| *name == leader.name)?;
            // What another one says may be from before it ended.
            self.running[number].is_some().then_some(number)
        })
        .await
    }

    pub(crate) fn process_id(&self, number: usize) -> u32 {
        self.running[number].as_ref().expect("a node that runs").id()
    }

    /// For `STOP`, this returns once all threads have stopped. Until then, the node may still acknowledge records.
    pub(crate) fn signal(&self, number: usize, signal: Signal) {
        let id = Pid::from_raw(self.process_id(number).cast_signed()).expect("a process");
        kill_process(id, signal).expect("a signal");
        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(id), options).expect("a child process");
        }
    }

    /// Ends a node by a signal, and returns whether it ended well.
    pub(crate) fn end(&mut self, number: usize, signal: Signal) -> bool {
        self.signal(number, signal);
        let mut child = self.running[number].take().expect("a node that runs");
        child.wait().expect("its end").success()
    }

    /// Runs a command of the program, whose words have no spaces, against one node.
    pub(crate) async fn run(&self, number: usize, command: &str) -> Result<String, String> {
        proglog(&Vec::from_iter(command.split(' ').chain(["--server", &self.grpc[number]]))).await
    }

    /// Appends a batch through the leader.
    pub(crate) async fn append(&self, values: &[&str]) {
        let records = values.iter().map(|value| NewRecord::new((*value).to_owned())).collect();
        let client = Client::lazy(&self.grpc[self.leader().await], ClientConfig::default());
        let batch = Batch { records, expected_offset: None };
        client.expect("an address").append(batch).await.expect("an append");
    }

    /// The status and the body of a request over HTTP; `None` if the node doesn't listen.
    pub(crate) async fn get(&self, number: usize, path: &str) -> Option<(u16, String)> {
        self.call(number, &format!("GET {path}"), "", "").await
    }

    /// The same for any `METHOD PATH`. Each line of `headers` ends with CRLF.
    pub(crate) async fn call(
        &self,
        number: usize,
        line: &str,
        headers: &str,
        body: &str,
    ) -> Option<(u16, String)> {
        let address = &self.http[number];
        let length = body.len();
        let mut connection = TcpStream::connect(address).await.ok()?;
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{headers}\
             Content-Length: {length}\r\n\r\n{body}"
        );
        connection.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        connection.read_to_string(&mut response).await.ok()?;
        let (head, body) = response.split_once("\r\n\r\n")?;
        Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
    }

    pub(crate) async fn wait_for_status(&self, number: usize, path: &str, status: u16) -> String {
        let has_it = async || self.get(number, path).await.filter(|(got, _)| *got == status);
        until(&format!("{path} of {} is {status}", NAMES[number]), has_it).await.1
    }

    /// Waits until `cluster status --check` at a node fails with these words, and returns all that it printed.
    pub(crate) async fn wait_for_problem(&self, number: usize, words: &str) -> String {
        let status = ["cluster", "status", "--check", "--server", &self.grpc[number]];
        until(words, async || proglog(&status).await.err().filter(|said| said.contains(words)))
            .await
    }

    /// What a node has logged, over all its starts.
    pub(crate) fn said(&self, number: usize) -> String {
        // A server writes its lines on a thread of their own, maybe after its response.
        while self.running[number].as_ref().is_some_and(is_writing_lines) {
            std::thread::sleep(Duration::from_millis(1));
        }
        let file = self.dir.path().join(format!("{}.log", NAMES[number]));
        std::fs::read_to_string(file).unwrap_or_default()
    }

    /// The values of all records, as one node returns them.
    pub(crate) async fn values(&self, number: usize) -> Vec<Vec<u8>> {
        let client = Client::lazy(&self.grpc[number], ClientConfig::default()).expect("an address");
        let mut records = client.records(Offset(0), RecordsOptions::default());
        let mut values = Vec::new();
        while let Some(chunk) = records.next_chunk().await.expect("a chunk") {
            values.extend(chunk.records.into_iter().map(|record| record.value.to_vec()));
        }
        values
    }
}

/// Whether the thread that writes a server's standard error is running, or waiting for the disk.
fn is_writing_lines(server: &Child) -> bool {
    let threads =
        std::fs::read_dir(format!("/proc/{}/task", server.id())).into_iter().flatten().flatten();
    let mut states =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
    states.any(|state| state.contains("(proglog-stderr) R") || state.contains("(proglog-stderr) D"))
}

impl Drop for Servers {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (number, name) in NAMES.iter().enumerate() {
                eprintln!("what {name} said:\n{}", self.said(number));
            }
        }
        for child in self.running.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
