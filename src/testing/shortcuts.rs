//! Short forms of calls that tests make often, and that the program makes in several steps.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use tokio::net::TcpListener;

use crate::cluster::{Node, NodeConfig, NodeLimits, ServerParts, StoppedServer};
use crate::log::{Appended, LogError, ResetOptions, ResetTo};
use crate::security::{
    AccessList, AccessListConfig, AccessListError, AclLimits, KeyError, TokenConfig, Verifier,
};
use crate::service::{
    Append, Batch, ClusterChange, ClusterInfo, LogHandle, LogRegistry, Logs, PendingAppend,
    Producer, Records, ServiceError,
};
use crate::standalone::LocalLogSet;
use crate::telemetry::Metrics;

impl LogHandle {
    /// Submits a batch, and returns once it is accepted.
    pub async fn submit(&self, batch: Batch) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), None)).await
    }

    /// Submits the batch of an idempotent producer.
    pub async fn submit_as(
        &self,
        batch: Batch,
        producer: Producer,
    ) -> Result<PendingAppend, ServiceError> {
        self.submit_append(Append::new(Records::Separate(batch), Some(producer))).await
    }

    /// Appends a batch, and returns once it is stored.
    pub async fn append(&self, batch: Batch) -> Result<Appended, ServiceError> {
        self.submit(batch).await?.await
    }

    /// Why the log's server isn't ready.
    pub fn unready(&self) -> Option<ServiceError> {
        self.backend.unready()
    }

    /// Waits until the log's server is ready.
    pub async fn ready(&self) {
        self.backend.wait_for_readiness(true).await;
    }

    /// Waits until the log's server isn't ready, and returns the reason.
    pub async fn refused(&self) -> ServiceError {
        loop {
            self.backend.wait_for_readiness(false).await;
            if let Some(reason) = self.unready() {
                return reason;
            }
        }
    }

    /// The cluster of the log's server.
    pub fn cluster(&self) -> Option<ClusterInfo> {
        self.backend.cluster()
    }

    /// Changes the membership or the leader of that cluster.
    pub async fn change_cluster(&self, change: ClusterChange) -> Result<(), String> {
        self.backend.change_cluster(change).await
    }
}

impl ServiceError {
    /// The code, spelled as users see it.
    pub fn code(&self) -> &'static str {
        self.code.row().name
    }
}

impl LogRegistry {
    /// A registry that offers this default log, and the other logs of its server.
    pub fn of(default: LogHandle) -> Arc<LogRegistry> {
        let registry = LogRegistry::starting(<_>::default(), default.backend.is_replicated());
        registry.open(default);
        Arc::new(registry)
    }
}

impl Node {
    /// Starts a node with the default limits, and without Kafka, a bucket or a scrub.
    pub async fn start(
        listener: TcpListener,
        config: NodeConfig,
        metrics: Option<Arc<Metrics>>,
    ) -> Result<Node, LogError> {
        Node::start_on(listener, config, NodeLimits::default(), ServerParts::default(), metrics)
            .await
    }
}

impl Deref for Node {
    type Target = Logs;

    fn deref(&self) -> &Logs {
        self.logs()
    }
}

impl Deref for LocalLogSet {
    type Target = Logs;

    fn deref(&self) -> &Logs {
        self.logs()
    }
}

impl StoppedServer {
    /// Verifies the node of this directory, and turns it into a single-node cluster.
    pub fn recover(dir: &Path, name: Option<&str>) -> Result<StoppedServer, LogError> {
        StoppedServer::verified(dir, &|_| {})?.into_new_cluster(dir, name)
    }
}

impl ResetOptions {
    /// A reset in all partitions.
    pub const fn new(to: ResetTo) -> ResetOptions {
        ResetOptions { to, partition: None, dry_run: false, force: false }
    }
}

impl AccessList {
    /// Loads the files, without limits on their rules.
    pub fn open(config: AccessListConfig) -> Result<AccessList, AccessListError> {
        AccessList::open_within(config, AclLimits::default())
    }
}

impl Verifier {
    /// Loads the key files.
    pub fn new(config: TokenConfig) -> Result<Verifier, KeyError> {
        Verifier::with_providers(config, Vec::new())
    }
}
