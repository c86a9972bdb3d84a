//! Starts a node and its background tasks.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::bootstrap::auto_promote;
use super::cluster_log::ClusterLog;
use super::health::gossip::run_gossip;
use super::health::lag_monitor;
use super::member::config::{NodeConfig, PeerTls};
use super::member::local_member::Member;
use super::member::membership_guard;
use super::member::node_state::{GOSSIP_INTERVAL, NodeState};
use super::member::proposals::MAX_RECORD_BYTES;
use super::peers_server;
use super::runtime::directory::failed;
use super::runtime::machine::Listener;
use super::runtime::thread::TaskThread;
use crate::log::LogError;
use crate::telemetry::Metrics;

/// How often certificate files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// A running node of a cluster. Dropping it stops it as a crash would; [`ClusterLog::close`] shuts it down gracefully.
pub struct Node {
    log: Arc<ClusterLog>,
    /// Aborted when the node is dropped.
    _tasks: JoinSet<()>,
}

impl Node {
    /// Starts a node, and returns once it belongs to a cluster, which may have to wait for other nodes. Peers connect
    /// to `listener`.
    ///
    /// # Errors
    /// Those of opening a log; `HasRecords`: the directory has a standalone log.
    pub async fn start(
        listener: TcpListener,
        config: NodeConfig,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        Node::start_on(listener, config, metrics).await
    }

    /// Like [`Node::start`], also in a simulation.
    pub(super) async fn start_on(
        listener: impl Listener,
        mut config: NodeConfig,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        let max_record_bytes = config.log.max_record_bytes.min(MAX_RECORD_BYTES);
        config.log.max_record_bytes = max_record_bytes;
        let thread = TaskThread::start("proglog-raft");
        let thread = thread.map_err(|error| failed("start a thread for", &config.dir, error))?;
        let state = Arc::new(NodeState::new(config, thread));
        state.peer_table.load(&state.peer_table_file());
        // The peer port is served only afterwards, or peers would take this node for an empty one.
        if let Some(log) = state.open_log().await? {
            state.start_raft(log).await?;
        }
        let mut tasks = JoinSet::new();
        let served = peers_server::serve(listener, Arc::clone(&state));
        tasks.spawn_on(served, state.thread.runtime());
        if let Some(PeerTls { server, client }) = state.config.tls.clone() {
            tasks.spawn(server.reload_every(RELOAD_INTERVAL));
            tasks.spawn(client.reload_every(RELOAD_INTERVAL));
        }
        let member = state.find_cluster().await?;
        tasks.spawn(run_gossip(Arc::clone(&state)));
        tasks.spawn(lag_monitor::watch(member.clone()));
        tasks.spawn(remove_old_segments(member.clone()));
        tasks.spawn(membership_guard::finish_changes(member.clone()));
        if state.config.wants_vote {
            tasks.spawn(auto_promote::run(Arc::clone(&state), member.clone()));
        }
        let log = ClusterLog::new(Arc::clone(&state), member, max_record_bytes, metrics.as_ref());
        Ok(Node { log: Arc::new(log), _tasks: tasks })
    }

    /// The log of the cluster.
    #[must_use]
    pub fn log(&self) -> Arc<ClusterLog> {
        Arc::clone(&self.log)
    }
}

/// Removes segments once a higher log start offset is committed.
async fn remove_old_segments(member: Member) {
    let mut visible = member.consensus.visible();
    while visible.changed().await.is_ok() {
        if let Err(error) = member.remove_old_segments().await {
            tracing::warn!(%error, "old segments are still there");
        }
        sleep(GOSSIP_INTERVAL).await;
    }
}
