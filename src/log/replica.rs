//! `Replica`: all that a cluster node stores. The Raft log is a WAL of commands, which are applied to plain log
//! directories without a sync. A checkpoint says where each log ended at one entry.
//!
//! - `round`, `wal_entry`: the commands, and how the WAL holds them
//! - `applied_log`, `log_files`, `apply`: one log, opening and closing it, and the applier
//! - `fingerprint`: what nodes compare to detect divergence
//! - `checkpointing`, `rollback`: checkpoints, purging the WAL, and cutting a log back
//! - `producers`: completing and saving the producer tables
//! - `lost_files`: files and directories that vanish while the node runs
//! - `ballast`: space that is held back for a full disk
//! - `packing`: compression and compaction, below the checkpoint
//! - `snapshot`, `replacing`: copying records from a peer, and installing them
//! - `config`, `open`, `migrate`, `create`, `inspect`: the start, and what is done to a stopped node
//!
//! Invariants
//! - The state after an entry depends on the entries alone.
//! - The checkpoint, the logs up to it, and the WAL reproduce everything that the node has acknowledged.
//! - Nothing that the durable checkpoint lists is removed, and the WAL is never purged beyond it.
//! - After a failed write or sync there is no further checkpoint: the next start writes the records again.

mod applied_log;
mod apply;
mod ballast;
mod checkpointing;
mod config;
mod create;
mod fingerprint;
mod inspect;
mod log_files;
mod lost_files;
mod migrate;
mod open;
mod packing;
mod producers;
mod replacing;
mod rollback;
mod round;
mod snapshot;
#[cfg(test)]
mod tests;
mod wal_entry;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

pub(crate) use self::applied_log::AppliedLog;
use self::ballast::Ballast;
pub(crate) use self::config::{DEFAULT_WAL_BYTES, ReplicaConfig};
pub(crate) use self::fingerprint::Fingerprint;
pub(crate) use self::round::{Command, Round};
pub(crate) use self::snapshot::LogCopy;
pub(crate) use self::wal_entry::{EntryKind, Growth, WalEntry};
use crate::locks::{Mutex, MutexGuard};
use crate::log::catalog::{Catalog, LogSettings, LogsFolder};
pub(crate) use crate::log::catalog::{Checkpoint, Extent};
use crate::log::member::MemberLog;
use crate::log::open_logs::OpenLogs;
use crate::log::producers::ProducerBudget;
use crate::log::types::{EntryId, LogError, LogId, LogName, Recovery};
use crate::log::writing::writer::WriteBuffer;

/// The WAL and the logs of a running node.
#[derive(Debug)]
pub(crate) struct Replica {
    folder: LogsFolder,
    config: ReplicaConfig,
    default: Arc<AppliedLog>,
    ballast: Ballast,
    /// Whether logs without a setting of their own are compressed.
    compresses: AtomicBool,
    producer_budget: Arc<ProducerBudget>,
    /// Held during a checkpoint or an installation. Locked first.
    checkpointing: Mutex<()>,
    /// Held while an entry is applied. Locked before any log.
    applier: Mutex<Applier>,
    /// Held briefly, never across a system call.
    state: Mutex<State>,
    open: OpenLogs<AppliedLog>,
    /// Why nothing more is applied or checkpointed.
    failure: OnceLock<LogError>,
    /// The WAL's lock keeps other processes out of all logs, so it is dropped last.
    wal: Arc<MemberLog>,
}

#[derive(Debug, Default)]
struct Applier {
    /// The commands of the next entry that were executed before the disk filled up.
    n_executed: usize,
    /// Shared, so that a thousand open logs don't keep one each.
    buffer: WriteBuffer,
}

/// The state machine.
#[derive(Debug)]
struct State {
    applied: Option<EntryId>,
    last_round: u64,
    n_appended: u64,
    catalog: Arc<Catalog>,
    /// The catalog before the round that is being executed, if that creates, configures or deletes logs.
    catalog_before_round: Option<Arc<Catalog>>,
    logs: BTreeMap<LogId, Arc<AppliedLog>>,
    /// Logs whose directories wait for a checkpoint.
    deleted: Vec<Arc<AppliedLog>>,
    /// The index after the last entry that has created, deleted or trimmed a log.
    reshaped_before: u64,
    /// The fingerprint after each of the newest entries.
    history: VecDeque<Fingerprint>,
    durable: Arc<Checkpoint>,
}

impl State {
    fn next_index(&self) -> u64 {
        self.applied.map_or(0, |applied| applied.index + 1)
    }
}

impl Replica {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) const fn wal(&self) -> &Arc<MemberLog> {
        &self.wal
    }

    pub(crate) const fn default_log(&self) -> &Arc<AppliedLog> {
        &self.default
    }

    pub(crate) const fn ballast(&self) -> &Ballast {
        &self.ballast
    }

    /// Restores the ballast, at this size. Does nothing once the node has stopped.
    pub(crate) fn fill_ballast(&self, n_bytes: u64) -> Result<(), LogError> {
        self.check_working().map_or(Ok(()), |()| self.ballast.fill(n_bytes))
    }

    pub(crate) fn log(&self, id: LogId) -> Option<Arc<AppliedLog>> {
        self.state().logs.get(&id).cloned()
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.state().catalog)
    }

    /// Like [`Replica::catalog`], but never with some of the logs that a round changes: a topic is whole in it.
    pub(crate) fn whole_catalog(&self) -> Arc<Catalog> {
        let state = self.state();
        Arc::clone(state.catalog_before_round.as_ref().unwrap_or(&state.catalog))
    }

    pub(crate) fn settings(&self, name: &LogName) -> LogSettings {
        self.state().catalog.get(name).map(|log| log.settings).unwrap_or_default()
    }

    /// The last entry that was applied.
    pub(crate) fn applied(&self) -> Option<EntryId> {
        self.state().applied
    }

    /// The id of the last round that was executed. It changes after the round's commands.
    pub(crate) fn last_round(&self) -> u64 {
        self.state().last_round
    }

    /// The records that all logs together have ever got.
    pub(crate) fn n_appended(&self) -> u64 {
        self.state().n_appended
    }

    /// Like `n_appended`, as it was before the entry `index`, if that entry is recent.
    pub(crate) fn n_appended_before(&self, index: u64) -> Option<u64> {
        self.fingerprint_before(index).map(|fingerprint| fingerprint.n_appended)
    }

    /// The checkpoint that is on the disk.
    pub(crate) fn durable(&self) -> Arc<Checkpoint> {
        Arc::clone(&self.state().durable)
    }

    pub(crate) fn n_open(&self) -> usize {
        self.open.len()
    }

    /// Whether a log's files are open. Never blocks.
    pub(crate) fn is_open(&self, id: LogId) -> bool {
        id == LogId::default() || self.open.contains(id)
    }

    /// The recovery report: the problems that opening the WAL found and repaired.
    pub(crate) fn recovery(&self) -> &Recovery {
        self.wal.recovery()
    }

    /// Why nothing more is applied, unless the node was only closed.
    pub(crate) fn failure(&self) -> Option<&LogError> {
        self.failure.get().filter(|failure| !matches!(failure, LogError::Closed))
    }

    fn check_working(&self) -> Result<(), LogError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Stops the applier and checkpoints. Free space doesn't undo that.
    fn fail(&self, mut failure: LogError) -> LogError {
        while let LogError::Failed { cause } = failure {
            failure = *cause;
        }
        self.failure.get_or_init(|| failure.into_unknown()).clone()
    }

    fn damaged(&self, finding: String) -> LogError {
        LogError::NodeDamaged { dir: self.folder.root.path.clone(), finding }
    }

    /// Writes a checkpoint, so that the logs have all applied records, and closes all files.
    pub(crate) fn close(&self) -> Result<(), LogError> {
        // If the disk is too full for a checkpoint, the next start only has more to replay.
        let checkpointed = self
            .checkpoint()
            .or_else(|error| if error.is_full_disk() { Ok(()) } else { Err(error) });
        let _checkpointing = self.checkpointing.lock();
        let _applier = self.applier.lock();
        self.fail(LogError::Closed);
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let closed = logs.iter().map(|log| log.stop()).fold(Ok(()), Result::and);
        self.wal.close().and(checkpointed).and(closed)
    }
}
