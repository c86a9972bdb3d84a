//! Nodes that share a process, each with a directory and a port of its own.

use std::fs::File;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use proglog::log::{LogConfig, Offset};
use proglog::testing::cluster::{Node, NodeConfig, Peer, Seeds, Timing};
use proglog::testing::error::StableCode;
use proglog::testing::service::{
    Batch, LogHandle, NewRecord, ProgressNote, ScanLimits, ServiceError,
};
use proglog::testing::telemetry::{ExpositionFormat, Metrics};
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::waiting::until;

/// The nodes of a test. A node that was stopped is `None`.
pub(crate) struct Nodes {
    dir: TempDir,
    pub(crate) peers: Vec<Peer>,
    nodes: Vec<Option<Node>>,
    metrics: Vec<Arc<Metrics>>,
}

pub(crate) fn all_records() -> ScanLimits {
    ScanLimits { end: None, max_records: usize::MAX, max_bytes: usize::MAX, skips_corrupt: false }
}

/// A value that shrinks too little for a leader to compress it, so it takes its full size in the WAL and on the wire.
pub(crate) fn noise(n_bytes: usize) -> String {
    let mut random = fastrand::Rng::with_seed(1);
    (0..n_bytes).map(|_| random.alphanumeric()).collect()
}

pub(crate) fn batch(values: &[&str]) -> Batch {
    let record = |value: &&str| NewRecord::new((*value).to_owned());
    Batch { records: values.iter().map(record).collect(), expected_offset: None }
}

/// A port that is free now, and its address.
pub(crate) async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    (listener, address)
}

/// The options of the nodes' logs, with segments that are soon full.
pub(crate) fn small_segments() -> LogConfig {
    LogConfig { segment_bytes: 64 << 10, ..LogConfig::default() }
}

pub(crate) fn config(name: &str, dir: PathBuf, address: &str, seeds: Seeds) -> NodeConfig {
    NodeConfig {
        name: name.to_owned(),
        dir,
        log: small_segments(),
        seeds,
        wants_vote: false,
        peer_address: address.to_owned(),
        http_address: None,
        grpc_address: None,
        external_grpc_address: None,
        timing: Timing { heartbeat: Duration::from_millis(100), election: Duration::from_secs(1) },
        progress: ProgressNote::default(),
        watermarks: None,
        tls: None,
    }
}

/// Gives a node so long an election timeout that a busy machine causes no election.
pub(crate) fn steady(config: NodeConfig) -> NodeConfig {
    NodeConfig { timing: Timing { election: Duration::from_secs(4), ..config.timing }, ..config }
}

impl Nodes {
    /// Bootstraps a cluster of nodes with these names.
    pub(crate) async fn bootstrap(names: &[&str]) -> Nodes {
        Nodes::bootstrap_with(names, |config| config).await
    }

    /// Like [`Nodes::bootstrap`], for a test that expects no election.
    pub(crate) async fn bootstrap_steady(names: &[&str]) -> Nodes {
        Nodes::bootstrap_with(names, steady).await
    }

    /// Like [`Nodes::bootstrap`], with other options for each node.
    pub(crate) async fn bootstrap_with(
        names: &[&str],
        change: impl Fn(NodeConfig) -> NodeConfig,
    ) -> Nodes {
        let dir = tempfile::tempdir().expect("a directory");
        let mut listeners = Vec::new();
        let mut peers = Vec::new();
        for name in names {
            let (listener, address) = listen().await;
            listeners.push(listener);
            peers.push(Peer { name: (*name).to_owned(), address });
        }
        let metrics: Vec<Arc<Metrics>> = peers.iter().map(|_| Arc::default()).collect();
        let servers = listeners.into_iter().zip(&peers).zip(&metrics);
        let started = servers.map(|((listener, Peer { name, address }), metrics)| {
            let seeds = Seeds::Found(peers.clone());
            let config = config(name, dir.path().join(name), address, seeds);
            Node::start(listener, change(config), Some(Arc::clone(metrics)))
        });
        let nodes = join_all(started).await.into_iter();
        let nodes = nodes.map(|node| Some(node.expect("a node that starts"))).collect();
        Nodes { dir, peers, nodes, metrics }
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn node(&self, number: usize) -> &Node {
        self.nodes[number].as_ref().expect("a node that runs")
    }

    pub(crate) fn log(&self, number: usize) -> LogHandle {
        self.node(number).log()
    }

    pub(crate) fn dir(&self, number: usize) -> PathBuf {
        self.dir.path().join(&self.peers[number].name)
    }

    /// The node that leads.
    pub(crate) async fn leader(&self) -> usize {
        until("a leader", async || {
            let running = self.nodes.iter().enumerate();
            let mut running = running.filter_map(|(number, node)| Some((number, node.as_ref()?)));
            running.find(|(_, node)| node.is_leader()).map(|(number, _)| number)
        })
        .await
    }

    /// All metrics of a node, in the classic format.
    pub(crate) fn scrape(&self, number: usize) -> String {
        self.metrics[number].render(ExpositionFormat::Classic)
    }

    /// A metric of a node, by its name and labels as a scrape has them.
    pub(crate) fn metric(&self, number: usize, series: &str) -> Option<f64> {
        let shown = self.scrape(number);
        let mut lines = shown.lines().filter_map(|line| line.strip_prefix(series));
        lines.find_map(|rest| rest.strip_prefix(' ')).map(|value| value.parse().expect("a number"))
    }

    /// Ends a node as a crash would.
    pub(crate) fn kill(&mut self, number: usize) {
        self.nodes[number] = None;
    }

    /// Waits until no task of killed nodes holds their directories any more.
    pub(crate) async fn wait_for_ends(&self, numbers: Range<usize>) {
        for number in numbers {
            let lock = async || File::open(self.dir(number)).ok()?.try_lock().ok();
            until("the directory is free", lock).await;
        }
    }

    /// Ends a node in order.
    pub(crate) async fn stop(&mut self, number: usize) {
        let node = self.nodes[number].take().expect("a node that runs");
        node.close().await.expect("a clean end");
    }

    /// Starts a node again, at the address that it had.
    pub(crate) async fn start(&mut self, number: usize) {
        self.metrics[number] = Arc::default();
        let Peer { name, address } = &self.peers[number];
        let seeds = Seeds::Found(self.peers.clone());
        let node = until("the port and the directory are free", async || {
            let listener = TcpListener::bind(address).await.ok()?;
            let config = config(name, self.dir(number), address, seeds.clone());
            match Node::start(listener, config, Some(Arc::clone(&self.metrics[number]))).await {
                Ok(node) => Some(node),
                Err(error) => {
                    assert_eq!(error.code(), "in_use", "{error}");
                    None
                }
            }
        });
        self.nodes[number] = Some(node.await);
    }

    /// Appends a batch at a node, however often that takes. Only for a batch that may be there twice.
    pub(crate) async fn append(&self, number: usize, values: &[&str]) -> Offset {
        until("an append", async || match self.log(number).append(batch(values)).await {
            Ok(appended) => Some(appended.first_offset),
            Err(ServiceError {
                code:
                    StableCode::AnswerLost
                    | StableCode::NoLeader
                    | StableCode::CatchingUp
                    | StableCode::TakesNoPart
                    | StableCode::Starting
                    | StableCode::UpgradeNeeded,
                ..
            }) => None,
            Err(error) => panic!("{error}"),
        })
        .await
    }

    /// The values of all records, as a node reads them.
    pub(crate) async fn values(&self, number: usize) -> Vec<String> {
        let log = self.log(number);
        let mut values = Vec::new();
        let mut from = log.info().lowest;
        loop {
            let scan = async || match log.scan(from, all_records()).await {
                Err(ServiceError {
                    code: StableCode::CatchingUp | StableCode::NoLeader, ..
                }) => None,
                chunk => Some(chunk.expect("a chunk")),
            };
            let chunk = until("the node catches up", scan).await;
            if chunk.records.is_empty() {
                return values;
            }
            let texts = chunk.records.iter().map(|record| String::from_utf8(record.value.to_vec()));
            values.extend(texts.map(|text| text.expect("text")));
            from = chunk.next;
        }
    }
}
