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
use crate::service::health::ScrubState;
use crate::service::{
    DiskWatch, LocalLogSetConfig, LogRegistry, Logs, Packing, Retention, ServedBucket,
    ServiceError, disk_figures,
};
use crate::standalone::LocalLogSet;
use crate::telemetry::Metrics;

/// Opens whichever log the flags name.
pub(super) enum LogOpener {
    Local(Box<LocalOpener>),
    Cluster(Box<ClusterOpener>),
}

impl LogOpener {
    pub(super) async fn run(self) -> anyhow::Result<Opened> {
        match self {
            LogOpener::Local(opener) => Ok(Opened::Local(opener.run().await?)),
            LogOpener::Cluster(opener) => Ok(Opened::Cluster(opener.run().await?)),
        }
    }
}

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

/// Everything needed to start a node.
pub(super) struct ClusterOpener {
    pub(super) listener: TcpListener,
    pub(super) config: NodeConfig,
    pub(super) limits: NodeLimits,
    pub(super) metrics: Arc<Metrics>,
    pub(super) retention: Retention,
    pub(super) packing: Packing,
    pub(super) parts: ServerParts,
}

impl ClusterOpener {
    /// Returns once this node has bootstrapped or joined a cluster, which may wait for its peers.
    async fn run(self) -> anyhow::Result<Node> {
        let dir = self.config.dir.clone();
        let marks = self.config.watermarks;
        self.metrics.watch_disk(move || disk_figures(&dir, marks));
        let metrics = Some(Arc::clone(&self.metrics));
        let dir = self.config.dir.clone();
        let started = Node::start_on(self.listener, self.config, self.limits, self.parts, metrics);
        let node = started.await.map_err(|error| failed_start(&error, &dir))?;
        end_copy(&dir)?;
        let packed = node.pack(self.packing);
        packed.map_err(|error| failed("start the thread for packing", &error))?;
        // Retention comes second, since it has to know which logs are compressed.
        let retained = node.retain(self.retention);
        retained.map_err(|error| failed("start the thread for retention", &error))?;
        Ok(node)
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

/// Everything that is needed to open a standalone log and start its background threads.
pub(super) struct LocalOpener {
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    pub(super) metrics: Arc<Metrics>,
    pub(super) disk: DiskWatch,
    pub(super) limits: LocalLogSetConfig,
    pub(super) has_kafka: bool,
    pub(super) scrub: Option<Arc<ScrubState>>,
    pub(super) bucket: Option<Arc<ServedBucket>>,
}

impl LocalOpener {
    /// Opens the log on a thread of its own, because recovery may take a while and blocks when it reads.
    async fn run(self) -> anyhow::Result<LocalLogSet> {
        if let Some(served) = self.bucket.as_ref().filter(|_| !log_dir::is_log(&self.dir)) {
            served.bucket.check_unused().await?;
        }
        task::spawn_blocking(|| self.open()).await.map_err(|error| {
            Failure::new(StableCode::Internal, format!("opening the log failed: {error}"))
        })?
    }

    /// Opens the log, even if it is damaged: the intact records are served.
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
        if let Some(scrub) = self.scrub {
            logs.set_scrub(scrub);
        }
        logs.watch_disk(self.disk)
            .map_err(|error| failed("start the thread for the disk", &error))?;

        if self.has_kafka
            && let Err(error) = logs.create_catalog()
        {
            tracing::warn!(%error, "Kafka's clients get the cluster id `proglog` while there is no catalog to read");
        }
        Ok(logs)
    }
}
