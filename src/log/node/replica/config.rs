//! The local limits of a node's storage, and the configuration of its WAL.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use crate::log::log::producers::{DEFAULT_DEDUP_BYTES, MAX_TABLES_BYTES};
use crate::log::types::{
    Commit, CommitPolicy, LogConfig, LogError, LogId, LogName, MAX_RECORD_BYTES_LIMIT, Observer,
    ObserverHandle, Recovery, RecoveryProgress, SyncPolicy,
};

/// The default limit on the size of the WAL.
pub(crate) const DEFAULT_WAL_BYTES: u64 = 1 << 30;

/// A WAL of the full size has this many segments. It is purged one whole segment at a time.
const WAL_SEGMENTS: u64 = 16;

/// How much of the WAL is read at a time.
pub(super) const READ_BYTES: u64 = 4 << 20;

/// Learns of the damage that a node meets in its logs.
pub(crate) trait DamageObserver: Debug + Send + Sync {
    /// Gets each error of an operation on a log, and ignores those that show no damage.
    fn note(&self, name: &LogName, id: LogId, error: &LogError);
}

/// The local limits of a node's storage. They may differ between nodes.
#[derive(Clone, Debug)]
pub(crate) struct ReplicaConfig {
    /// The configuration of the default log, and of named logs without settings.
    pub(crate) log: LogConfig,
    pub(crate) wal_bytes: u64,
    pub(crate) max_open_logs: usize,
    /// How much of a log is read to complete a producer table.
    pub(crate) dedup_bytes: u64,
    /// The memory for the producer tables of all closed logs.
    pub(crate) producer_bytes: u64,
    pub(crate) damage_observer: Option<Arc<dyn DamageObserver>>,
    /// Whether an encoded membership lists more than one node. Only then does a damaged log open.
    pub(crate) lists_peers: fn(&[u8]) -> bool,
}

impl Default for ReplicaConfig {
    fn default() -> ReplicaConfig {
        ReplicaConfig {
            log: LogConfig::default(),
            wal_bytes: DEFAULT_WAL_BYTES,
            max_open_logs: 16,
            dedup_bytes: DEFAULT_DEDUP_BYTES,
            producer_bytes: MAX_TABLES_BYTES,
            damage_observer: None,
            lists_peers: |_| false,
        }
    }
}

impl ReplicaConfig {
    pub(super) fn of_wal(&self) -> LogConfig {
        let observer = self.log.observer.clone().map(|observer| Arc::new(WalObserver(observer)));
        LogConfig {
            segment_bytes: (self.wal_bytes / WAL_SEGMENTS).clamp(1 << 10, 1 << 30),
            max_record_bytes: MAX_RECORD_BYTES_LIMIT,
            observer: observer.map(|observer| ObserverHandle::new(observer)),
            ..LogConfig::default()
        }
    }
}

/// The configuration of a log that is synced only on request, and whose records are visible only once they are
/// committed.
pub(super) fn unsynced(config: LogConfig) -> LogConfig {
    LogConfig { sync: SyncPolicy::Never, commit: CommitPolicy::Explicit, ..config }
}

/// Passes the WAL's recovery and syncs on to the default log's observer. It leaves out the WAL's appends, because those
/// are Raft entries, which must not be counted as clients' records.
struct WalObserver(ObserverHandle);

impl Observer for WalObserver {
    fn recovering(&self, progress: &RecoveryProgress) {
        self.0.recovering(progress);
    }

    fn opened(&self, recovery: &Recovery, took: Duration) {
        self.0.opened(recovery, took);
    }

    fn committed(&self, _: &Commit) {}

    fn synced(&self, took: Duration) {
        self.0.synced(took);
    }
}
