//! Starts a node and its background tasks.

use std::io;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::bootstrap::auto_promote;
use super::health::gossip::{announce_stop, run_gossip};
use super::health::{certificate_monitor, damage_monitor, disk_monitor, lag_monitor};
use super::logs::cluster_log::ClusterLog;
use super::logs::frontend::Frontend;
use super::logs::repair;
use super::member::config::{NodeConfig, NodeLimits, ServerParts};
use super::member::node_state::NodeState;
use super::member::sequencer::MAX_RECORD_BYTES;
use super::member::{checkpoints, membership_guard, producer_scans};
use super::peer_port;
use super::runtime::directory::failed;
use super::runtime::machine::Listener;
use super::runtime::thread::TaskThread;
use crate::log::{LogError, LogId, LogName};
use crate::service::{DiskWatch, LogHandle, Logs, Packing, Retention, ServiceError};
use crate::telemetry::Metrics;
use crate::wire::peers::LeaderCause;

/// A running node of a cluster. Dropping it and the handles of its logs stops it as a crash would; [`Node::close`] shuts
/// it down gracefully.
pub struct Node {
    pub(super) frontend: Arc<Frontend>,
    log: LogHandle,
    logs: Logs,
    /// Aborted when the node is dropped.
    _tasks: JoinSet<()>,
}

impl Node {
    /// Starts a node, and returns once it belongs to a cluster, which may have to wait for other nodes. Peers connect
    /// to `listener`, and learn `kafka` and `vitals` before the node can lead. A directory without a WAL is migrated.
    ///
    /// Fails with the errors of opening a log, and with `HasRecords` if the directory has a standalone log.
    pub(crate) async fn start_on(
        listener: impl Listener,
        mut config: NodeConfig,
        limits: NodeLimits,
        ServerParts { kafka, bucket, vitals, size_limit }: ServerParts,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        config.log.max_record_bytes = config.log.max_record_bytes.min(MAX_RECORD_BYTES);
        let thread = TaskThread::start("proglog-raft");
        let thread = thread.map_err(|error| failed("start a thread for", &config.dir, error))?;
        let state = Arc::new(NodeState::new(config, limits, kafka, vitals, thread));
        bucket.map(|bucket| state.bucket.set(bucket));
        size_limit.map(|max_bytes| state.size_limit.set(max_bytes));
        state.peer_table.load(&state.peer_table_file());

        // The peer port is served only afterwards, or peers would take this node for an empty one.
        if let Some(replica) = state.open_replica().await? {
            state.start_raft(replica).await?;
        }

        let mut tasks = JoinSet::new();
        let served = peer_port::serve(listener, Arc::clone(&state));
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
        tasks.spawn(membership_guard::finish_changes(member.clone()));
        if state.config.wants_vote {
            tasks.spawn(auto_promote::run(Arc::clone(&state), member.clone()));
        }

        let frontend = Arc::new(Frontend::start(Arc::clone(&state), member, metrics.as_ref()));
        let _ = state.backend.set(Arc::<Frontend>::downgrade(&frontend));
        tasks.spawn(repair::run(Arc::clone(&frontend)));

        let name = LogName::default();
        let copy = Arc::new(ClusterLog::new(Arc::clone(&frontend), &name, LogId::default())?);
        let log = LogHandle::new(&name, LogId::default(), copy, Arc::clone(&frontend) as _);
        let logs = Logs { backend: Arc::clone(&frontend) as _ };
        logs.start_transaction_clock();
        Ok(Node { frontend, log, logs, _tasks: tasks })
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
        self.frontend.member.consensus.leader() == Some(self.frontend.member.id())
    }

    /// Replaces the way in which the disk is monitored, from the next measurement on. While it is nearly full, this
    /// node rejects records and transfers its leadership.
    pub fn watch_disk(&self, watch: DiskWatch) {
        self.frontend.member.disk.set_watch(watch);
    }

    /// Starts to remove the old segments of all logs whenever this node is the leader; the removal is replicated.
    /// `retention` is for logs without settings of their own. The cluster's status warns if nodes have different
    /// limits.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn retain(&self, retention: Retention) -> io::Result<()> {
        self.frontend.retain(retention)
    }

    /// Starts to compress and compact this node's copies of all logs, as their settings and `packing` demand.
    ///
    /// # Errors
    /// The system can't start a thread.
    pub fn pack(&self, packing: Packing) -> io::Result<()> {
        self.frontend.pack(packing)
    }

    /// Begins a shutdown: this node is no longer ready, and transfers leadership, now and whenever it is elected again.
    /// The node still serves its clients. Returns whether it was the leader, and another node has taken over.
    pub(crate) async fn hand_over(&self) -> bool {
        let Frontend { state, member, .. } = &*self.frontend;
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
        self.frontend.close().await
    }
}
