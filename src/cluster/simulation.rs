//! Nodes in a deterministic simulation, for the project's own tests.

use std::future::pending;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use turmoil::net::{TcpListener, TcpStream};

use super::bootstrap::offline::beginning;
use super::logs::repair::rewrite::repair_segment;
use super::member::config::{NodeConfig, NodeLimits, ServerParts};
use super::node::Node;
use super::runtime::machine::{Listener, now_us, spawn_blocking};
pub use super::runtime::simulated_machine::Machine;
pub use crate::bucket::memory::{Fault, MemoryBucket};
use crate::bucket::{Restore, Scope};
use crate::log::access::{
    AccessChange, AccessOutcome, AclFilter, AclRule, Operation, PatternFilter, PatternType,
    Permission, ResourceType, ScramMechanism, StoredCredential, UserChange, UserId, WILDCARD,
};
use crate::log::fs::FileSystem;
use crate::log::node::replica::{Replica, ReplicaConfig};
use crate::log::{Log, LogError, LogId, Offset, PackOptions, Packed};
use crate::security::AccessTrust;
use crate::service::audit::Actor;
use crate::service::{BucketAction, BucketSettings, Logs, ServedBucket, ServiceError};

/// Starts a node on the current simulated machine, as `serve` would. Its limits are low, so that there are many
/// checkpoints, snapshots and compressed rounds, and logs are often closed.
///
/// # Errors
/// The errors of opening its directory.
pub async fn start_node(listener: TcpListener, config: NodeConfig) -> Result<Node, LogError> {
    start_node_behind(listener, |stream| stream, config).await
}

/// Like [`start_node`], with a filter on each incoming connection.
///
/// # Errors
/// The errors of opening its directory.
pub async fn start_node_behind<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    listener: TcpListener,
    filter: impl Fn(TcpStream) -> S + Send + Sync + 'static,
    config: NodeConfig,
) -> Result<Node, LogError> {
    Node::start_on(Filtered(listener, filter), config, limits(), ServerParts::default(), None).await
}

/// Like [`start_node_behind`], with a bucket. The node uploads small packs each second, evicts all that it may, and
/// saves older manifests for `keep`. Its uploads end with its machine.
///
/// # Errors
/// The errors of opening its directory.
pub async fn start_node_with_bucket<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    listener: TcpListener,
    filter: impl Fn(TcpStream) -> S + Send + Sync + 'static,
    config: NodeConfig,
    (bucket, keep): (MemoryBucket, Duration),
) -> Result<Node, LogError> {
    let settings = BucketSettings {
        interval: Duration::from_secs(1),
        keep,
        local_age: Some(Duration::ZERO),
        pack_bytes: 2 << 10,
        ..BucketSettings::default()
    };
    let bucket = Some(ServedBucket::new(bucket.client(), settings));
    let served = ServerParts { bucket, ..ServerParts::default() };
    let node = Node::start_on(Filtered(listener, filter), config, limits(), served, None).await?;
    let uploads = node.logs().start_bucket();
    tokio::spawn(async move {
        let _uploads = uploads;
        pending::<()>().await;
    });
    Ok(node)
}

/// Lets the leader pack all logs, commit, sweep and evict, as `proglog bucket flush` does. Returns the problems that
/// its status names afterwards.
///
/// # Errors
/// There is no leader, it is fenced, or its cycle has failed.
pub async fn flush_bucket(node: &Node) -> Result<Vec<String>, ServiceError> {
    Ok(node.logs().backend.ask_bucket(BucketAction::Flush).await?.problems)
}

/// Whether a node's new packs store what they count towards size limits.
#[must_use]
pub fn writes_counts(node: &Node) -> bool {
    node.cluster_backend.member.consensus.replica().catalog().baselines.is_some()
}

/// The offset of the first record that a node has on its disk; `None` if it lacks the log.
#[must_use]
pub fn first_local(node: &Node, id: LogId) -> Option<Offset> {
    Some(node.cluster_backend.member.consensus.replica().log(id)?.extent().first_local)
}

/// Restores the newest backup up to a time, or the newest of all, into `dir`.
///
/// With the name of a `successor`, this is `proglog restore --take-over` and then `proglog cluster init`: it fences the
/// bucket's writer, and makes `dir` the only node of a new cluster.
///
/// # Errors
/// The bucket has no such backup, or a request has failed.
pub async fn restore(
    bucket: &MemoryBucket,
    at_us: Option<u64>,
    (files, dir): (Arc<dyn FileSystem>, &Path),
    successor: Option<&str>,
) -> Result<(), LogError> {
    let scope = if successor.is_some() { Scope::TakeOver } else { Scope::All };
    let restore = Restore::prepare(bucket.client(), scope, at_us, dir).await?;
    restore.run(Arc::clone(&files), dir, false, &|_| {}).await?;
    let Some(name) = successor else { return Ok(()) };
    let (ids, boundary) = beginning(dir, name, Offset(0))?;
    Replica::adopt(files, dir, ids, boundary)?.close()
}

fn limits() -> NodeLimits {
    NodeLimits {
        wal_bytes: Some(32 << 10),
        max_open_logs: 8,
        min_compressed_bytes: 400,
        has_stored_access: true,
        ..NodeLimits::default()
    }
}

/// Seals a node's log and packs it, as the thread of a server would.
///
/// # Errors
/// The errors of a checkpoint or a pass.
pub async fn pack(node: &Node, id: LogId, options: PackOptions) -> Result<Packed, LogError> {
    let replica = Arc::clone(node.cluster_backend.member.consensus.replica());
    let served = node.cluster_backend.state.bucket.clone();
    let pass = spawn_blocking(move || {
        if options.compact && served.is_some_and(|served| served.is_compaction_paused()) {
            return Ok(Packed::default());
        }
        let Some(log) = replica.log(id) else { return Ok(Packed::default()) };
        replica.seal(&log)?;
        let may_checkpoint = &mut true;
        let mut before = replica.prepare_pass(&log, Offset(u64::MAX), may_checkpoint, now_us())?;
        if options.compact {
            before = replica.prepare_compaction(&log, before, may_checkpoint, now_us())?;
        }
        let options = PackOptions { before, ..options };
        let progress = &mut |_| ControlFlow::Continue(());
        replica.with_log(&log, |open| replica.pack((&log, open), &options, now_us(), progress))
    });
    pass.await.unwrap_or(Err(LogError::Panicked))
}

/// Repairs the segment of a node's log that holds an offset, as a server would after a finding.
///
/// # Errors
/// Why the segment is as it was.
pub async fn repair(node: &Node, id: LogId, offset: Offset) -> Result<(), String> {
    let repaired = repair_segment(&node.cluster_backend, id, offset).await;
    repaired.map(drop).map_err(|error| error.to_string())
}

/// Reads a node's own copy of a log, without the help of its peers. Returns `None` if the node lacks the log.
///
/// # Errors
/// The log can't be opened.
pub fn read_own_copy<T>(
    node: &Node,
    id: LogId,
    read: impl FnOnce(&Log) -> T,
) -> Result<Option<T>, LogError> {
    read_replica(node.cluster_backend.member.consensus.replica(), id, read)
}

/// Like [`read_own_copy`], for the log as a start would leave it before it replays the WAL.
///
/// # Errors
/// The node wouldn't start, or the log can't be opened.
pub fn read_stopped_copy<T>(
    files: Arc<dyn FileSystem>,
    dir: &Path,
    id: LogId,
    read: impl FnOnce(&Log) -> T,
) -> Result<Option<T>, LogError> {
    read_replica(&Replica::open(files, dir, ReplicaConfig::default())?, id, read)
}

fn read_replica<T>(
    replica: &Replica,
    id: LogId,
    read: impl FnOnce(&Log) -> T,
) -> Result<Option<T>, LogError> {
    replica.log(id).map(|log| replica.with_log(&log, |open| Ok(read(open)))).transpose()
}

/// The indexes of the last entry that a node has purged from its WAL, and of the last one that it has applied.
#[must_use]
pub fn purged_and_applied(node: &Node) -> (Option<u64>, Option<u64>) {
    let consensus = &node.cluster_backend.member.consensus;
    let purged = consensus.wal().boundary().last;
    (purged.map(|id| id.index), consensus.replica().applied().map(|id| id.index))
}

/// The stored rules and users, as the guard of a node gets them.
pub struct StoredRights {
    logs: Logs,
    trust: AccessTrust,
}

impl StoredRights {
    /// Begins to renew the node's trust, as `serve --stored-access` does.
    #[must_use]
    pub fn connect(logs: Logs) -> StoredRights {
        let trust = AccessTrust::default();
        logs.connect_access(&trust);
        StoredRights { logs, trust }
    }

    /// The topics of the rules and then the names of the users; `None` without trust.
    #[must_use]
    pub fn names(&self) -> Option<Vec<String>> {
        let access = self.trust.current()?;
        let topics = access.rules().map(|rule| rule.name.clone());
        Some(topics.chain(access.users().map(|(name, _)| name.to_owned())).collect())
    }

    /// Stores a rule for the topic of this name, and a user of this name. Returns `false` if that is rejected.
    ///
    /// # Errors
    /// The errors of any change.
    pub async fn grant(&self, name: &str) -> Result<bool, ServiceError> {
        let rule = AclRule {
            resource: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: name.to_owned(),
            principal: format!("User:{name}"),
            host: WILDCARD.to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        let key = vec![0; ScramMechanism::Sha256.key_bytes()];
        let credential = StoredCredential {
            iterations: 4096,
            salt: vec![0],
            stored_key: key.clone(),
            server_key: key,
        };
        self.change(AccessChange::AddRules(vec![rule]), name, Some(credential)).await
    }

    /// Undoes [`StoredRights::grant`].
    ///
    /// # Errors
    /// The errors of any change.
    pub async fn revoke(&self, name: &str) -> Result<bool, ServiceError> {
        let filter = AclFilter {
            resource: None,
            pattern: PatternFilter::Any,
            name: Some(name.to_owned()),
            principal: None,
            host: None,
            operation: None,
            permission: None,
        };
        self.change(AccessChange::DeleteRules(vec![filter]), name, None).await
    }

    async fn change(
        &self,
        of_rules: AccessChange,
        user: &str,
        credential: Option<StoredCredential>,
    ) -> Result<bool, ServiceError> {
        let credentials = vec![(ScramMechanism::Sha256, credential)];
        let of_user = UserChange { name: user.to_owned(), new_id: UserId([0; 16]), credentials };
        let mut outcomes = Vec::new();
        for change in [of_rules, AccessChange::AlterUsers(vec![of_user])] {
            let logs = &self.logs;
            let catalog = logs.backend.read_barrier().await?;
            outcomes.extend(logs.change_access(&Actor::default(), &catalog, change).await?);
        }
        Ok(!outcomes.iter().any(|outcome| matches!(outcome, AccessOutcome::Rejected(_))))
    }
}

struct Filtered<F>(TcpListener, F);

impl<F, S> Listener for Filtered<F>
where
    F: Fn(TcpStream) -> S + Send + Sync + 'static,
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Stream = S;

    async fn accept(&self) -> io::Result<S> {
        self.0.accept().await.map(|(stream, _)| (self.1)(stream))
    }
}
