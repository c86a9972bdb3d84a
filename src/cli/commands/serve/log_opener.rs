//! Opens the log for `serve`, while the server already listens.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::task;

use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::reporting::logging::LIFECYCLE;
use crate::cli::reporting::{copy_time, node_advice};
use crate::cli::system::log_dir;
use crate::cluster::{Node, NodeConfig, NodeLimits, ServerParts};
use crate::error::StableCode;
use crate::log::{Log, LogConfig, LogError, Purpose};
use crate::service::health::HealthState;
use crate::service::{
    DiskWatch, KafkaAddresses, LocalLogSetConfig, LogRegistry, Logs, ServedBucket, ServiceError,
    disk_figures,
};
use crate::standalone::LocalLogSet;
use crate::telemetry::Metrics;

/// The open logs or cluster node, which must be closed when the server stops.
pub(super) enum Opened {
    Local(LocalLogSet),
    Cluster(Node),
}

impl Opened {
    pub(super) fn logs(&self) -> &Logs {
        match self {
            Opened::Local(set) => set.logs(),
            Opened::Cluster(node) => node.logs(),
        }
    }

    pub(super) fn offer(&self, logs: &LogRegistry) {
        match self {
            Opened::Local(set) => set.offer(logs),
            Opened::Cluster(node) => logs.open(node.log()),
        }
    }

    /// Transfers leadership to another node. Returns whether this server was a leader, and has ceased to be.
    pub(super) async fn hand_over(&self) -> bool {
        match self {
            Opened::Local(_) => false,
            Opened::Cluster(node) => node.hand_over().await,
        }
    }

    /// Finishes the appends that were accepted, and closes the logs.
    pub(super) async fn close(&self) -> Result<(), ServiceError> {
        match self {
            Opened::Local(set) => set.close().await,
            Opened::Cluster(node) => node.close().await,
        }
    }
}

/// Everything that is needed to open the logs and start their background threads.
pub(super) struct LogOpener {
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    pub(super) limits: LocalLogSetConfig,
    pub(super) disk: DiskWatch,
    pub(super) bucket: Option<Arc<ServedBucket>>,
    pub(super) kafka: KafkaAddresses,
    pub(super) metrics: Arc<Metrics>,
    pub(super) health_state: Arc<HealthState>,
    /// The listener for peers, and the node's settings. `None` for a standalone server.
    pub(super) node: Option<(TcpListener, NodeConfig, NodeLimits)>,
}

impl LogOpener {
    pub(super) async fn run(mut self) -> anyhow::Result<Opened> {
        if let Some((listener, config, limits)) = self.node.take() {
            return self.start_node(listener, config, limits).await.map(Opened::Cluster);
        }
        if let Some(served) = &self.bucket
            && !log_dir::is_log(&self.dir)
        {
            served.bucket.check_unused().await?;
        }

        // Recovery may take a while and blocks when it reads, so it gets a thread of its own.
        let opened = task::spawn_blocking(|| self.open()).await.map_err(|error| {
            Failure::new(StableCode::Internal, format!("opening the log failed: {error}"))
        })?;
        opened.map(Opened::Local)
    }

    /// Returns once this node has bootstrapped or joined a cluster, which may wait for its peers.
    async fn start_node(
        self,
        listener: TcpListener,
        config: NodeConfig,
        limits: NodeLimits,
    ) -> anyhow::Result<Node> {
        let dir = self.dir.clone();
        let marks = config.watermarks;
        self.metrics.watch_disk(move || disk_figures(&dir, marks));

        let LocalLogSetConfig { retention, packing, .. } = self.limits;
        let LogOpener { dir, bucket, kafka, metrics, health_state, .. } = self;
        let parts = ServerParts { kafka, bucket, health_state, size_limit: retention.max_bytes };
        let started = Node::start_on(listener, config, limits, parts, Some(metrics));
        let node = started.await.map_err(|error| failed_start(&error, &dir))?;
        end_copy(&dir)?;

        node.pack(packing).map_err(|error| failed("start the thread for packing", &error))?;
        // Retention comes second, since it has to know which logs are compressed.
        node.retain(retention).map_err(|error| failed("start the thread for retention", &error))?;
        Ok(node)
    }

    /// Opens a standalone log, even if it is damaged: the intact records are served.
    fn open(self) -> anyhow::Result<LocalLogSet> {
        let log = Log::open_for(Purpose::Serve, &self.dir, self.config)?;
        if let Some(refusal) = log.refusal() {
            // This is an error, so that it is printed even with --quiet.
            tracing::error!(
                "READ-ONLY: {refusal}; records are served, appends are rejected with 503; `proglog verify` says what \
                 to do, and works while the server runs"
            );
            for corruption in &log.recovery().damage {
                tracing::warn!("damaged: {corruption}");
            }
        }

        end_copy(&self.dir)?;

        let dir = self.dir;
        let marks = self.disk.watermarks;
        self.metrics.watch_disk(move || disk_figures(&dir, marks));

        let logs = LocalLogSet::start(log, self.limits, Some(&self.metrics));
        let logs = logs.map_err(|error| failed("start to serve the logs", &error))?;
        if let Some(bucket) = self.bucket {
            logs.set_bucket(bucket);
        }
        if let Some(scrub) = self.health_state.scrub.clone() {
            logs.set_scrub(scrub);
        }
        logs.watch_disk(self.disk)
            .map_err(|error| failed("start the thread for the disk", &error))?;

        if self.kafka.internal.is_some()
            && let Err(error) = logs.create_catalog()
        {
            tracing::warn!(%error, "Kafka's clients get the cluster id `proglog` while there is no catalog to read");
        }
        Ok(logs)
    }
}

/// Removes the mark from a copy that this server has opened.
fn end_copy(dir: &Path) -> Result<(), LogError> {
    if let Some(sentence) = copy_time::remove(dir)? {
        tracing::info!(target: LIFECYCLE, "{sentence}");
    }
    Ok(())
}

/// The usual hint for a damaged node is to start it, which has just failed.
fn failed_start(error: &LogError, dir: &Path) -> Failure {
    let failure = Failure::from(error);
    let hint = match error {
        LogError::NodeDamaged { .. } => Some(node_advice::for_failed_start(dir)),
        LogError::DanglingLink { .. } => node_advice::for_missing_volume(dir),
        _ => None,
    };
    Failure { hint: hint.or(failure.hint), ..failure }
}
