//! Starts a node and its background tasks.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tower::ServiceExt;

use super::bootstrap::auto_promote;
use super::health::gossip::{announce_stop, run_gossip};
use super::health::{certificate_monitor, damage_monitor, disk_monitor, lag_monitor};
use super::logs::cluster_backend::ClusterBackend;
use super::logs::cluster_log::ClusterLog;
use super::logs::repair;
use super::member::config::{NodeConfig, NodeLimits, ServerParts};
use super::member::node_state::NodeState;
use super::member::sequencer::MAX_RECORD_BYTES;
use super::member::{checkpoints, membership, producer_scans};
use super::peers::channels::{
    KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, MAX_MESSAGE_BYTES, WINDOW_BYTES,
};
use super::peers::inbound::Inbound;
use super::peers_server::PeersService;
use super::runtime::machine::Listener;
use super::runtime::thread::TaskThread;
use crate::locks::Mutex;
use crate::log::{LogError, LogId, LogName};
use crate::security::tls::Alpn;
use crate::service::{DiskWatch, LogHandle, Logs, Packing, Retention, ServiceError};
use crate::telemetry::Metrics;
use crate::wire::coalesce::Coalescer;
use crate::wire::peers::LeaderCause;
use crate::wire::peers::peers_server::PeersServer;
use crate::wire::read_deadline::{PrefaceDeadline, ReadDeadline};

/// A running node of a cluster. Dropping it and the handles of its logs stops it as a crash would; [`Node::close`] shuts
/// it down gracefully.
pub struct Node {
    pub(super) cluster_backend: Arc<ClusterBackend>,
    log: LogHandle,
    logs: Logs,
    /// Aborted when the node is dropped.
    _tasks: JoinSet<()>,
}

impl Node {
    /// Starts a node, and returns once it belongs to a cluster, which may have to wait for other nodes. Peers connect
    /// to `listener`, and learn the Kafka addresses and the health in `parts` before the node can lead. A directory
    /// without a WAL is migrated.
    ///
    /// Fails with the errors of opening a log, and with `HasRecords` if the directory has a standalone log.
    pub(crate) async fn start_on(
        listener: impl Listener,
        mut config: NodeConfig,
        limits: NodeLimits,
        parts: ServerParts,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        config.log.max_record_bytes = config.log.max_record_bytes.min(MAX_RECORD_BYTES);
        let thread = TaskThread::start("proglog-raft");
        let thread =
            thread.map_err(|error| LogError::io("start a thread for", &config.dir, error))?;
        let state = Arc::new(NodeState::new(config, limits, parts, thread));
        state.peer_table.load(&state.peer_table_file());

        // The peer port is served only afterwards, or peers would take this node for an empty one.
        if let Some(replica) = state.open_replica().await? {
            state.start_raft(replica).await?;
        }

        let mut tasks = JoinSet::new();
        let served = serve(listener, Arc::clone(&state));
        tasks.spawn_on(served, state.thread.runtime());
        if let Some(tls) = state.config.tls.clone() {
            tasks.spawn(certificate_monitor::watch(&state, tls));
        }
        tasks.spawn(checkpoints::run(Arc::clone(&state)));
        tasks.spawn(producer_scans::run(Arc::clone(&state)));
        tasks.spawn(disk_monitor::run(Arc::clone(&state)));

        let member = state.find_cluster().await?;
        tasks.spawn(run_gossip(Arc::clone(&state)));
        tasks.spawn(damage_monitor::watch(member.clone()));
        tasks.spawn(lag_monitor::watch(member.clone()));
        tasks.spawn(membership::finish_changes(member.clone()));
        if state.config.wants_vote {
            tasks.spawn(auto_promote::run(Arc::clone(&state), member.clone()));
        }

        let cluster_backend =
            Arc::new(ClusterBackend::start(Arc::clone(&state), member, metrics.as_ref()));
        let _ = state.backend.set(Arc::<ClusterBackend>::downgrade(&cluster_backend));
        tasks.spawn(repair::run(Arc::clone(&cluster_backend)));

        let name = LogName::default();
        let copy =
            Arc::new(ClusterLog::new(Arc::clone(&cluster_backend), &name, LogId::default())?);
        let log = LogHandle::new(&name, LogId::default(), copy, Arc::clone(&cluster_backend) as _);
        let logs = Logs { backend: Arc::clone(&cluster_backend) as _ };
        logs.start_transaction_clock();
        Ok(Node { cluster_backend, log, logs, _tasks: tasks })
    }

    /// Returns the default log.
    #[must_use]
    pub fn log(&self) -> LogHandle {
        self.log.clone()
    }

    /// Returns all logs, with their cursors.
    #[must_use]
    pub const fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Whether this node is the leader, as far as it knows.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.cluster_backend.member.is_leader()
    }

    /// Replaces the way in which the disk is monitored, from the next measurement on. While it is nearly full, this
    /// node rejects records and transfers its leadership.
    pub fn watch_disk(&self, watch: DiskWatch) {
        self.cluster_backend.member.disk.set_watch(watch);
    }

    /// Starts to remove the old segments of all logs whenever this node is the leader; the removal is replicated.
    /// `retention` is for logs without settings of their own. The cluster's status warns if nodes have different
    /// limits.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        self.cluster_backend.retain(retention)
    }

    /// Starts to compress and compact this node's copies of all logs, as their settings and `packing` demand.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn pack(&self, packing: Packing) -> io::Result<()> {
        self.cluster_backend.pack(packing)
    }

    /// Begins a shutdown: this node is no longer ready, and transfers leadership, now and whenever it is elected again.
    /// The node still serves its clients. Returns whether it was the leader, and another node has taken over.
    pub(crate) async fn hand_over(&self) -> bool {
        let ClusterBackend { state, member, .. } = &*self.cluster_backend;
        let was_leader = self.is_leader();
        state.is_stopping.send_replace(true);
        tokio::join!(
            announce_stop(state, member),
            member.transfer_leadership(LeaderCause::Stopping)
        );
        was_leader && member.consensus.leader().is_some_and(|leader| leader != member.id())
    }

    /// Completes the accepted requests, transfers leadership, and closes all logs of the node. A second call returns at
    /// once.
    ///
    /// # Errors
    /// The error of closing a log.
    pub async fn close(&self) -> Result<(), ServiceError> {
        self.cluster_backend.close().await
    }
}

// The peer port: accepts connections, with TLS if there is any, and serves gRPC on them.

/// The timeout of the TLS handshake, and then of the HTTP/2 preface.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The backoff after `accept` has run out of files or memory.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(500);

/// The connection limit. Each peer opens four.
const MAX_CONNECTIONS: usize = 256;

/// Serves until the task is aborted, which also ends all connections.
pub(super) async fn serve(listener: impl Listener, state: Arc<NodeState>) {
    let tls = state.config.tls.as_ref().map(|tls| tls.server.acceptor(Alpn::Http2));
    let inbound = state.inbound.clone();
    let methods = PeersServer::new(PeersService { state })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);

    let mut connections = JoinSet::new();
    let warnings = Arc::new(HandshakeWarnings::default());
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection on the peer port");
                sleep(EXHAUSTED_PAUSE).await;
                continue;
            }
        };

        let tls = tls.clone();
        let methods = methods.clone();
        let warnings = Arc::clone(&warnings);
        let inbound = inbound.clone();
        connections.spawn(async move {
            match tls {
                None => serve_connection(stream, methods, inbound).await,
                Some(tls) => match tls.accept(stream, HANDSHAKE_TIMEOUT).await {
                    Ok(stream) => serve_connection(stream, methods, inbound).await,
                    Err(error) => warnings.warn(&error),
                },
            }
        });
    }
}

/// When a failed handshake was last logged. A peer with wrong flags connects several times a second.
#[derive(Default)]
struct HandshakeWarnings(Mutex<Option<Instant>>);

impl HandshakeWarnings {
    const INTERVAL: Duration = Duration::from_secs(60);

    fn warn(&self, error: &impl Display) {
        let mut last = self.0.lock();
        if last.is_none_or(|at| at.elapsed() >= Self::INTERVAL) {
            *last = Some(Instant::now());
            tracing::warn!(
                %error,
                "a TLS handshake on the peer port failed: all nodes need the --peer-tls flags and the same CA \
                 (logged once a minute)"
            );
        }
    }
}

async fn serve_connection<S>(stream: S, methods: PeersServer<PeersService>, inbound: Inbound)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    // hyper sends no keepalive pings before the preface has arrived.
    let stream = ReadDeadline::new(stream, PrefaceDeadline::new(HANDSHAKE_TIMEOUT));
    let coalescer = Coalescer::default();
    let stream = coalescer.server(stream);
    let methods = methods.map_request(move |call: hyper::Request<Incoming>| {
        let inbound = inbound.clone();
        let note = move |frame: Frame<Bytes>| {
            inbound.note(frame.data_ref().map_or(0, Bytes::len));
            frame
        };
        coalescer.request(call).map(|body| body.map_frame(note))
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .serve_connection(TokioIo::new(stream), TowerToHyperService::new(methods));
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a peer's connection ended early");
    }
}
