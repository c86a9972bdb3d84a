//! `Replica`: everything that a cluster node stores.
//!
//! The node's Raft log is a write-ahead log (WAL) of commands. The applier executes the committed commands on ordinary
//! log directories, and doesn't sync those. From time to time a checkpoint syncs the logs, and records where each of
//! them ended after one entry of the WAL. When the node starts, it cuts each log back to the checkpoint, and applies
//! the later entries again.
//!
//! - `round`, `compressed_round`, `wal_entry`: the commands, and how the WAL holds them
//! - `applied_log`, `log_files`, `apply`: one log, opening and closing it, and the applier
//! - `new_logs`: creating a log, whose syncs wait for the next checkpoint
//! - `fingerprint`: what nodes compare to detect divergence
//! - `checkpointing`, `cut_back`: checkpoints, purging the WAL, and cutting a log back
//! - `producers`: completing and saving the producer tables
//! - `outcomes`: saving the aborts of transactions, and the file with them that comes with a snapshot
//! - `lost_files`: files and directories that vanish while the node runs
//! - `lost_dirs`: whether the missing directory of a log may be created, and the log repaired
//! - `scrub`: damage in the WAL, and in the other files that the next start needs
//! - `packing`: compressing and compacting the segments that the checkpoint covers
//! - `damaged_log`, `candidates`, `claim`: opening a damaged log, and the segments that peers have to confirm
//! - `repair`: writing a damaged segment anew, with the help of peers
//! - `snapshot`, `replacing`: copying records from a peer, and installing them
//! - `config`, `open`, `migrate`, `create`, `inspect`: creating and starting a node, and operations on a stopped one
//!
//! Invariants
//! - The state after an entry depends only on the entries up to it, so it is the same on all nodes. They differ only
//!   in which aborts they have moved from the catalog to a log's file.
//! - The checkpoint, the logs up to it, and the WAL reproduce everything that the node has acknowledged.
//! - No log or segment that the durable checkpoint needs is removed, and the WAL keeps all entries after that
//!   checkpoint.
//! - After a failed write or sync, the node takes no further checkpoint, because the records may not be on the disk.
//!   The next start writes them again from the WAL.

mod applied_log;
mod apply;
mod candidates;
mod checkpointing;
mod claim;
mod compressed_round;
mod config;
mod create;
mod cut_back;
mod damaged_log;
mod deletion;
mod fingerprint;
mod inspect;
mod log_files;
mod lost_dirs;
mod lost_files;
mod migrate;
mod new_logs;
mod open;
mod outcomes;
mod packing;
mod producers;
mod repair;
mod replacing;
mod round;
#[cfg(feature = "program")]
mod scrub;
mod snapshot;
#[cfg(test)]
mod tests;
mod wal_entry;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use self::claim::Candidates;
use crate::locks::{Mutex, MutexGuard};
use crate::log::catalog::{Ballast, Catalog, LogEntry, LogSettings, LogsFolder};
use crate::log::directory::open_logs::OpenLogs;
use crate::log::log::producers::ProducerBudget;
use crate::log::node::wal::MemberLog;
use crate::log::system::overlap::overlap_syncs;
use crate::log::types::{EntryId, LogError, LogId, LogName, Recovery};
use crate::log::writing::writer::WriteBuffer;

pub(crate) use self::applied_log::AppliedLog;
pub(crate) use self::claim::{Claim, Confirmation};
pub(crate) use self::compressed_round::compress_round;
pub(crate) use self::config::{DEFAULT_WAL_BYTES, DamageObserver, ReplicaConfig};
pub(crate) use self::create::MAX_FRAME_BYTES;
pub(crate) use self::fingerprint::Fingerprint;
pub(crate) use self::round::{Command, Round};
pub(crate) use self::snapshot::LogCopy;
pub(crate) use self::wal_entry::{EntryKind, Growth, WalEntry};
pub(crate) use crate::log::catalog::{Checkpoint, Extent};
pub(crate) use crate::log::format::frame_source::FrameSource;
pub(crate) use crate::log::packing::repair::SegmentRepair;
pub(crate) use crate::log::packing::repair_error::{Protection, RepairError};

/// The WAL and the logs of a running node.
#[derive(Debug)]
pub(crate) struct Replica {
    folder: LogsFolder,
    config: ReplicaConfig,
    default: Arc<AppliedLog>,
    ballast: Ballast,
    /// Whether logs without a setting of their own are compressed.
    compresses: AtomicBool,
    /// The size limit of logs without a setting of their own.
    size_limit: OnceLock<u64>,
    producer_budget: Arc<ProducerBudget>,
    /// Held during a checkpoint or the installation of a snapshot. It is taken before any other lock.
    checkpointing: Mutex<()>,
    /// Held while an entry is applied. Locked before any log.
    applier: Mutex<Applier>,
    /// Held briefly, never across a system call.
    state: Mutex<State>,
    open: OpenLogs<AppliedLog>,
    /// Held briefly, never across a system call.
    candidates: Mutex<Candidates>,
    /// The failure that has stopped the applier and checkpoints, or `Closed` after [`Replica::close`].
    failure: OnceLock<LogError>,
    /// The WAL's lock keeps other processes out of all logs, so it is dropped last.
    wal: Arc<MemberLog>,
}

#[derive(Debug, Default)]
struct Applier {
    /// How many commands of the next entry were executed before the disk filled up. A retry continues after them.
    n_executed: usize,
    /// One write buffer for all logs, so that a thousand open logs don't need a thousand buffers.
    buffer: WriteBuffer,
}

/// The state machine.
#[derive(Debug)]
struct State {
    applied: Option<EntryId>,
    last_round: u64,
    n_appended: u64,
    catalog: Arc<Catalog>,
    /// While a round that creates, configures or deletes logs is being executed: the catalog as it was before that
    /// round.
    catalog_before_round: Option<Arc<Catalog>>,
    /// The last term that is known to have begun without any record.
    empty_in_term: Option<u64>,
    logs: BTreeMap<LogId, Arc<AppliedLog>>,
    /// Deleted logs whose directories still exist. They are removed once a checkpoint without them is durable.
    deleted: Vec<Arc<AppliedLog>>,
    /// The index after the last entry that has created, deleted or trimmed a log.
    reshaped_before: u64,
    /// The bytes that compression has saved in the entries that were applied after the durable checkpoint.
    saved_bytes: u64,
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

    /// Creates the missing files of the ballast, so that it takes `n_bytes`. Does nothing once the node has stopped.
    pub(crate) fn fill_ballast(&self, n_bytes: u64) -> Result<(), LogError> {
        self.check_working().map_or(Ok(()), |()| self.ballast.fill(n_bytes))
    }

    pub(crate) fn log(&self, id: LogId) -> Option<Arc<AppliedLog>> {
        self.state().logs.get(&id).cloned()
    }

    pub(crate) fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.state().catalog)
    }

    /// Like [`Replica::catalog`], but never shows a round that is only partly executed. So the catalog has either all
    /// the partitions that a round creates or deletes, or none of them.
    pub(crate) fn whole_catalog(&self) -> Arc<Catalog> {
        let state = self.state();
        Arc::clone(state.catalog_before_round.as_ref().unwrap_or(&state.catalog))
    }

    /// The log's entry in the newest catalog. A staged log may share its name with a live one, so this goes by the id.
    fn entry(&self, log: &AppliedLog) -> LogEntry {
        self.state().catalog.find_stored(&log.name, Some(log.id)).cloned().unwrap_or_default()
    }

    /// The settings of the live log of this name.
    pub(crate) fn settings(&self, name: &LogName) -> LogSettings {
        self.state().catalog.find_stored(name, None).map(|log| log.settings).unwrap_or_default()
    }

    /// The last entry that was applied.
    pub(crate) fn applied(&self) -> Option<EntryId> {
        self.state().applied
    }

    /// The id of the last round that was executed. It changes only after all commands of the round have been executed.
    pub(crate) fn last_round(&self) -> u64 {
        self.state().last_round
    }

    /// The number of records that were ever appended, summed over all logs.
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

    /// Returns the `ids` of the logs whose deletion this node has applied. A log that a snapshot has dropped isn't one.
    pub(crate) fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError> {
        self.folder.deleted_among(ids)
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

    /// The failure that has stopped the applier. `None` if the node works, or was closed normally.
    pub(crate) fn failure(&self) -> Option<&LogError> {
        self.failure.get().filter(|failure| !matches!(failure, LogError::Closed))
    }

    fn check_working(&self) -> Result<(), LogError> {
        self.failure.get().cloned().map_or(Ok(()), Err)
    }

    /// Stops the applier and checkpoints until the node restarts, even if the cause was a full disk and space is freed
    /// later. Returns the first failure.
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
        let closed = overlap_syncs(&logs, |log| log.stop());
        self.wal.close().and(checkpointed).and(closed)
    }
}
