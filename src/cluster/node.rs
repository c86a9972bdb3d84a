//! Starts a node and its background tasks.

use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::bootstrap::auto_promote;
use super::health::gossip::{announce_stop, run_gossip};
use super::health::{certificate_monitor, damage_monitor, disk_monitor, lag_monitor};
use super::logs::cluster_log::ClusterLog;
use super::logs::cluster_log_set::ClusterLogSet;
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
use crate::telemetry::Metrics;
use crate::wire::peers::LeaderCause;

/// A running node of a cluster. Dropping it stops it as a crash would; [`ClusterLog::close`] shuts it down gracefully.
pub struct Node {
    log: Arc<ClusterLog>,
    logs: ClusterLogSet,
    /// Aborted when the node is dropped.
    _tasks: JoinSet<()>,
}

impl Node {
    /// Starts a node, and returns once it belongs to a cluster, which may have to wait for other nodes. Peers connect
    /// to `listener`. The directory of version 0.1.0 is migrated, after which that version can't open it.
    ///
    /// # Errors
    /// The errors of opening a log; `HasRecords`: the directory has a standalone log.
    pub async fn start(
        listener: TcpListener,
        config: NodeConfig,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        Node::start_with_limits(listener, config, NodeLimits::default(), metrics).await
    }

    /// Like [`Node::start`], with other limits than the default ones.
    ///
    /// # Errors
    /// The errors of [`Node::start`].
    pub async fn start_with_limits(
        listener: TcpListener,
        config: NodeConfig,
        limits: NodeLimits,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        Node::start_on(listener, config, limits, ServerParts::default(), metrics).await
    }

    /// Like [`Node::start`], also in a simulation. Its peers learn `kafka` and `vitals` before it can lead.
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

        let log = Arc::new(ClusterLog::new(
            Arc::clone(&frontend),
            &LogName::default(),
            LogId::default(),
        )?);
        let logs = ClusterLogSet(frontend);
        logs.service().start_transaction_clock();
        Ok(Node { log, logs, _tasks: tasks })
    }

    /// Begins a shutdown: this node is no longer ready, and transfers leadership, now and whenever it is elected again.
    /// The node still serves its clients. Returns whether it was the leader, and another node has taken over.
    pub(crate) async fn hand_over(&self) -> bool {
        let Frontend { state, member, .. } = &*self.logs.0;
        let was_leader = self.log.is_leader();
        state.is_stopping.send_replace(true);
        tokio::join!(
            announce_stop(state, member),
            member.transfer_leadership(LeaderCause::Stopping)
        );
        was_leader && member.consensus.leader().is_some_and(|leader| leader != member.id())
    }

    /// The named logs and the cursors of the cluster.
    #[must_use]
    pub fn logs(&self) -> ClusterLogSet {
        self.logs.clone()
    }

    /// The default log of the cluster.
    #[must_use]
    pub fn log(&self) -> Arc<ClusterLog> {
        Arc::clone(&self.log)
    }
}
