//! `Replica`: everything that a cluster node stores.
//!
//! The node's Raft log is a write-ahead log (WAL) of commands. The applier executes the committed commands on ordinary
//! log directories, and doesn't sync those. From time to time a checkpoint syncs the logs, and records where each of
//! them ended after one entry of the WAL. When the node starts, it cuts each log back to the checkpoint, and applies
//! the later entries again.
//!
//! This file opens and closes the logs, notices lost files, and computes the fingerprints that nodes compare.
//!
//! - `round`, `compressed_round`, `wal_entry`: the commands, and how the WAL holds them
//! - `applied_log`: one log of the node
//! - `apply`: the applier, its checkpoints and the purging of the WAL, producer tables, and outcomes of transactions
//! - `cut_back`: cutting a log back to a checkpoint
//! - `lost_dirs`: whether the missing directory of a log may be created, and the log repaired
//! - `claim`: the segments that peers have to confirm
//! - `maintenance`, `log_copy`: repairs with the help of peers, the scrub, packing, and catching up from a snapshot
//! - `config`, `open`: creating and starting a node, and operations on a stopped one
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
mod claim;
mod compressed_round;
mod config;
mod cut_back;
mod log_copy;
mod lost_dirs;
mod maintenance;
mod open;
mod round;
#[cfg(test)]
mod tests;
mod wal_entry;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use self::claim::Candidates;
use crate::locks::{Mutex, MutexGuard};
use crate::log::catalog::{Ballast, Catalog, LogEntry, LogSettings, LogsFolder, StoredLog};
use crate::log::checking::replica::check_log;
use crate::log::directory::open_logs::{OpenLogFiles, OpenLogs};
use crate::log::log::Log;
use crate::log::log::producers::ProducerBudget;
use crate::log::node::wal::MemberLog;
use crate::log::opening::segment_state::SegmentReport;
use crate::log::opening::survey::{ends_at, examine_if_readable};
use crate::log::raft::RaftDir;
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::Segment;
use crate::log::segment::bounds::{create_empty_segment, lost_start_damage};
use crate::log::system::dir::{LogDir, QUARANTINE_DIR, SegmentFiles};
use crate::log::system::fs::Access;
use crate::log::system::overlap::overlap_syncs;
use crate::log::system::writer_lock::WriterLock;
use crate::log::transactions::Outcomes;
use crate::log::types::{
    CorruptReason, Corruption, EntryId, LogConfig, LogError, LogId, LogName, Offset, Recovery,
};
use crate::log::writing::writer::{Role, WriteBuffer};
use config::unsynced;
use cut_back::roll_back;
use lost_dirs::{LostDirs, lost_directory};

pub(crate) use self::applied_log::AppliedLog;
pub(crate) use self::claim::{Claim, Confirmation};
pub(crate) use self::compressed_round::compress_round;
pub(crate) use self::config::{DEFAULT_WAL_BYTES, DamageObserver, ReplicaConfig};
pub(crate) use self::log_copy::LogCopy;
pub(crate) use self::open::MAX_FRAME_BYTES;
pub(crate) use self::round::{Command, Round};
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
    state: Mutex<ReplicaState>,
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
struct ReplicaState {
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

impl ReplicaState {
    fn next_index(&self) -> u64 {
        self.applied.map_or(0, |applied| applied.index + 1)
    }

    fn change(&mut self, change: impl FnOnce(&mut Catalog)) {
        change(Arc::make_mut(&mut self.catalog));
    }

    /// Remembers the fingerprint of the entry that was just applied.
    fn note_fingerprint(&mut self) {
        if self.history.len() == MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(Fingerprint {
            applied: self.applied,
            last_round: self.last_round,
            n_appended: self.n_appended,
        });
    }
}

impl Replica {
    fn state(&self) -> MutexGuard<'_, ReplicaState> {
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

/// Opens a log that is synced only on request, and whose records are visible only once they are committed.
fn open_unsynced(dir: &LogDir, config: LogConfig) -> Result<Log, LogError> {
    Log::recover(dir.clone(), WriterLock::take(dir)?, unsynced(config), Role::Standalone)
}

/// Opens and closes the logs of a node.
impl Replica {
    /// Opens the log if necessary, and calls `work` with it. `work` must not use any other log. Clients may only be
    /// given the records of [`Log::committed`].
    pub(crate) fn with_log<T>(
        &self,
        log: &Arc<AppliedLog>,
        work: impl FnOnce(&Log) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        // Only a limited number of logs are open at a time. Check first, so that no log is closed to make room for a
        // deleted one.
        log.check_exists()?;
        // If closing an idle log fails, `close_log` records the failure, and the next entry or checkpoint reports it.
        let close_idle =
            |idle: &AppliedLog, files: &mut OpenLogFiles| drop(self.close_log(idle, files));
        let work = |open: &Log| log.check_exists().and_then(|()| work(open));
        let done = self.open.with_log(log, |closed| self.open_log(log, closed), close_idle, work);
        let done = done.map_err(|error| self.explain_loss(log, error));
        done.inspect_err(|error| self.note_damage(log, error))
    }

    fn open_log(&self, log: &AppliedLog, closed: &OpenLogFiles) -> Result<Arc<Log>, LogError> {
        log.check_exists()?;
        self.check_working()?;
        let as_damage = |error: LogError| {
            self.note_damage(log, &error);
            match error {
                LogError::Damaged { .. }
                | LogError::Corrupt(_)
                | LogError::OutcomesDamaged { .. } => self.damaged(error.to_string()),
                other => other,
            }
        };
        let opened = self.open_files(log, closed).map_err(as_damage)?;
        // The log follows the catalog before the check for damage, since only the catalog reveals a missing `outcomes`.
        let entry = self.entry(log);
        log.follow(Some(&opened), &entry.numbers);
        opened.refusal().map(as_damage).map_or(Ok(()), Err)?;
        opened.commit(opened.append_offset());
        opened.raise_trimmed_to(log.extent().first_local);
        opened.hide_before(entry.deleted_to);
        Ok(Arc::new(opened))
    }

    /// Opens the files of a closed log. If they are damaged, that takes a node with peers.
    fn open_files(&self, log: &AppliedLog, closed: &OpenLogFiles) -> Result<Log, LogError> {
        let stored = log.stored_in(closed);
        let has_peers = || has_peers(&self.folder.root, &self.config);
        // An ordinary recovery might take a damaged end for a torn tail, and cut it off.
        let is_known_damaged = closed.segments().iter().any(SegmentInfo::is_withheld)
            || !stored.has_intact_end(&log.dir);
        if is_known_damaged && has_peers() {
            return self.open_damaged(log, stored);
        }
        match self.open_intact(log, stored.extent) {
            Err(error) if !error.is_full_disk() && has_peers() => self.open_damaged(log, stored),
            opened => opened,
        }
    }

    /// Fails unless the segments have all offsets of `extent`, and no damage at their ends.
    fn open_intact(&self, log: &AppliedLog, extent: Extent) -> Result<Log, LogError> {
        let config = self.config_of(log, extent.append_offset);
        let opened = if self.is_new(log) {
            Log::recover_new(log.dir.clone(), WriterLock::take(&log.dir)?, unsynced(config))?
        } else {
            open_unsynced(&log.dir, config)?
        };
        let start = opened.view().segments_start();
        let next = opened.append_offset();
        let missing = |offsets| Err(LogError::Corrupt(lost_start_damage(&log.dir, &offsets)));
        if let Some(damage @ LogError::Damaged { .. }) = opened.refusal() {
            Err(damage)
        } else if start > extent.first_local {
            missing(extent.first_local..start)
        } else if next != extent.append_offset {
            missing(next.min(extent.append_offset)..next.max(extent.append_offset))
        } else {
            Ok(opened)
        }
    }

    fn config_of(&self, log: &AppliedLog, initial_offset: Offset) -> LogConfig {
        let observer = if log.name.is_default() { self.config.log.observer.clone() } else { None };
        let config = self.entry(log).settings.apply_with_limit(&self.config.log, self.size_limit());
        LogConfig { initial_offset, observer, ..config }
    }

    /// The size limit of logs without a setting of their own.
    pub(crate) fn size_limit(&self) -> Option<u64> {
        self.size_limit.get().copied()
    }

    /// Makes the logs roll early enough for the node's size limit, also those that are open already. Every node does
    /// so, because it frees only whole segments, and may become the leader.
    pub(crate) fn set_size_limit(&self, max_bytes: u64) {
        let _ = self.size_limit.set(max_bytes);
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs {
            if let Some(open) = log.files().log() {
                open.lower_segment_bytes(self.config_of(&log, Offset(0)).segment_bytes);
            }
        }
    }

    /// Closes a log, which syncs it. A failure is recorded while the caller still has `files` locked. Otherwise a
    /// checkpoint could find the log closed, and assume that its records are durable.
    fn close_log(&self, log: &AppliedLog, files: &mut OpenLogFiles) -> Result<(), LogError> {
        match files {
            // If the log is waiting for free space, try to resume it first. If the disk is still full, the log stays
            // open, because a failed close would stop the node.
            OpenLogFiles::Open(open) if open.permanent_rejection().is_none() => open.resume()?,
            _ => {}
        }
        files.log().inspect(|open| log.producers.note_close(open));
        self.open.remove(log.id);
        log.as_ref().close(files).map_err(|failure| self.fail(failure))
    }

    /// Frees the disk space that the open logs have reserved ahead of their records.
    pub(crate) fn release_preallocation(&self) {
        for log in self.open.all().iter().chain([&self.default]) {
            if let Some(open) = log.files().log() {
                open.release_preallocation();
            }
        }
    }

    /// Starts a new segment, so that the active one can be removed.
    pub(crate) fn seal(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        // Sync before sealing. Sealing syncs, too, but blocks the applier while it does, so it should have little left
        // to write.
        self.with_log(log, |log| log.resume().and_then(|()| log.sync()).and_then(|_| log.seal()))
    }
}

/// Whether the newest membership in the WAL has other nodes. This reads files, so it is only for a damaged log.
fn has_peers(root: &LogDir, config: &ReplicaConfig) -> bool {
    let members = MemberLog::seat_in(&root.wal()).ok().and_then(|seat| seat.members);
    members.is_some_and(|members| (config.lists_peers)(&members))
}

/// Checks a closed log, and returns its segments. `None` if they are damaged, but the node can open the log all the
/// same. Only that shows which segments it has.
fn check_segments(
    root: &LogDir,
    dir: &LogDir,
    stored: &StoredLog,
    config: &ReplicaConfig,
) -> Result<Option<Vec<SegmentInfo>>, LogError> {
    // The caller has decided whether a missing directory may be created.
    let is_usable = || matches!(dir.list(), Ok(_) | Err(LogError::NoSuchLog { .. }));
    match check_log(root, dir, stored) {
        Err(_) if is_usable() && has_peers(root, config) => Ok(None),
        checked => checked.map(Some),
    }
}

/// Opens a damaged log on a node that has peers. The damage becomes findings, as if reads had met it.
///
/// Raft's safety doesn't rest on segments, but on the WAL, the vote and the checkpoint. The checkpoint says which
/// offsets a log has, and the peers have its records. `opening/survey.rs` decides about the sealed segments.
///
/// Invariant: the log continues at the end that the node knows, so no offset is used twice.
impl Replica {
    /// Opens a closed log that has to end as `stored` says, and reports its damage.
    fn open_damaged(&self, log: &AppliedLog, stored: StoredLog) -> Result<Log, LogError> {
        let Extent { first_local, append_offset, last_timestamp_us } = stored.extent;
        self.ensure_intact_end(&log.dir, stored)?;
        let config = unsynced(self.config_of(log, append_offset));
        let (opened, survey) = Log::recover_around_damage(&log.dir, config, first_local)?;
        opened.writer().raise_timestamp(last_timestamp_us);

        for damage in survey.damage {
            self.note_damage(log, &LogError::Corrupt(damage));
        }
        self.adopt_candidates(log, &opened, survey.candidates);
        Ok(opened)
    }

    /// Starts a new segment at the log's end, unless the last one can take appends.
    fn ensure_intact_end(&self, dir: &LogDir, stored: StoredLog) -> Result<(), LogError> {
        // Trimmed segments have to stay until a checkpoint says that they are trimmed.
        let untrimmed = Extent { first_local: Offset(0), ..stored.extent };
        roll_back(dir, &StoredLog { extent: untrimmed, ..stored })?;
        let end = stored.extent.append_offset;
        let has_stored_end = |report: &SegmentReport| {
            report.pack.is_none() && report.next() == end && report.extent.end == stored.position
        };

        if let Some(last) = dir.list()?.segments.pop().filter(|last| last.base == stored.segment) {
            let as_active = examine_if_readable(dir, last)?;
            if as_active.is_some_and(|it| it.damage().is_none() && has_stored_end(&it)) {
                return Ok(());
            }
            // Only now is the store's true length known. Once it is sealed, the right number of records would pass.
            let as_sealed =
                examine_if_readable(dir, SegmentFiles { next_base: Some(end), ..last })?;
            if last.base < end
                && as_sealed.is_some_and(|it| ends_at(&it, end) && !has_stored_end(&it))
            {
                self.set_aside(dir, last.base)?;
            }
        }

        create_empty_segment(dir, end)
    }

    /// Moves a store that isn't the node's own out of its log, durably. It may be the only copy of another log's
    /// records.
    fn set_aside(&self, dir: &LogDir, base: Offset) -> Result<(), LogError> {
        let quarantine = dir.join(QUARANTINE_DIR);
        self.folder.create(&quarantine)?;
        let from = dir.store_path(base);
        let to = quarantine.store_path(base);
        dir.rename(&from, &to)?;
        tracing::warn!(
            "{} wasn't written by this node for this log, so it is now {}; delete it if nobody needs it",
            from.display(),
            to.display()
        );
        quarantine.sync()?;
        dir.sync()
    }
}

/// Creates the logs of a node without a sync, so that a topic of many partitions doesn't hold up the applier.
///
/// A log is *new* until the durable checkpoint lists it. A power cut may take any of its names, that is, the directory
/// entries of `logs/`, of its own directory, or of its first files. That loses nothing, because a start removes the
/// logs that the checkpoint doesn't list, and the WAL creates them again.
///
/// Only the names that are created here wait for a checkpoint. All of them exist before the log enters the node's
/// state, so no checkpoint can miss one. Whatever changes the directory later, such as starting the next segment, syncs
/// as in any other log. The records are synced when the log is closed, or else by the checkpoint.
///
/// Invariant: the names and the first stores of all its logs are durable before a checkpoint is saved, also that of a
/// snapshot.
impl Replica {
    /// Creates the directory of a new log, with an empty segment. After a full disk, the call can be repeated.
    fn create_files(&self, name: &LogName, id: LogId) -> Result<LogDir, LogError> {
        let dir = self.folder.log_dir(name, id);
        self.folder.create_unsynced(&self.folder.dir)?;
        self.folder.create_unsynced(&dir)?;
        for path in [dir.store_path(Offset(0)), dir.index_path(Offset(0))] {
            match dir.fs.open(&path, Access::CreateNew) {
                Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                    return Err(LogError::io("create", &path, error));
                }
                _ => {}
            }
        }
        Ok(dir)
    }

    fn is_new(&self, log: &AppliedLog) -> bool {
        !self.state().durable.logs.contains_key(&log.id)
    }

    /// Makes the names of the new ones among these logs durable, whether they are open or closed. The caller holds
    /// `checkpointing`. A failure stops the node, because a later sync might succeed without writing anything.
    fn sync_new_logs<'a>(
        &self,
        logs: impl Iterator<Item = &'a Arc<AppliedLog>>,
    ) -> Result<(), LogError> {
        let new = Vec::from_iter(logs.filter(|log| self.is_new(log)));
        if new.is_empty() {
            return Ok(());
        }

        overlap_syncs(&new, |log| {
            match sync_first_store(&log.dir).and_then(|()| log.dir.sync()) {
                Err(error) if error.is_not_found() => {
                    Err(self.fail(self.damaged(lost_directory(&log.dir))))
                }
                synced => synced.map_err(|failure| self.fail(failure)),
            }
        })?;

        let synced = self.folder.dir.sync().and_then(|()| self.folder.root.sync());
        synced.map_err(|failure| self.fail(failure))
    }
}

/// Nothing else syncs a store that stays empty. Without a journal, a file system may then lose the file, although its
/// name is durable.
fn sync_first_store(dir: &LogDir) -> Result<(), LogError> {
    let path = dir.store_path(Offset(0));
    match dir.open_file(&path, Access::Read) {
        Err(error) if error.is_not_found() => Ok(()),
        store => store?.sync_all().map_err(|error| LogError::io("sync", &path, error)),
    }
}

/// Finds files and directories that have vanished while the node runs. The node reports that as damage, just as it
/// would if they were missing when it starts.
impl Replica {
    /// Tells the observer of the error of an operation on a log, which may show damage. The log's files may be locked.
    pub(crate) fn note_damage(&self, log: &AppliedLog, error: &LogError) {
        let Some(observer) = &self.config.damage_observer else { return };
        // The files of a deleted log vanish on purpose, and a stopped applier gives its failure for all logs.
        if log.check_exists().is_err() || self.failure.get().is_some() {
            return;
        }
        match error {
            LogError::Damaged { first, .. } => {
                observer.note(&log.name, log.id, &LogError::Corrupt(Corruption::clone(first)));
            }
            other => observer.note(&log.name, log.id, other),
        }
    }

    /// Turns the error about a missing file or directory of a log into damage.
    fn explain_loss(&self, log: &AppliedLog, error: LogError) -> LogError {
        let is_lost = error.is_not_found()
            || matches!(error, LogError::NoSuchLog { .. } | LogError::DanglingLink { .. });
        if !is_lost {
            return error;
        }
        let damage = || match error.store_base() {
            Some(base) if log.dir.fs.is_dir(&log.dir.path).is_ok() => no_store(log, base),
            _ => self.damaged(format!("log {} has lost files: {error}", log.name)),
        };
        log.check_exists().err().unwrap_or_else(damage)
    }

    /// Stops the applier if a directory or an active store is missing, and no peer can replace it. This check is needed
    /// because writes to an open file that was deleted still succeed, and their data is lost. Returns the damage that
    /// has stopped the applier, whether this call found it or an earlier operation did.
    pub(crate) fn find_damage(&self) -> Option<LogError> {
        if let Some(LogError::Closed) = self.failure.get() {
            return None;
        }
        // Search even if the applier has already stopped, because a missing file may be why its write failed. An error
        // during the search doesn't prove that anything is missing, so it is ignored.
        if let Ok(Some(finding)) = self.find_loss() {
            let damage = self.damaged(finding);
            self.fail(damage.clone());
            return Some(damage);
        }
        let is_damage = |failure: &&LogError| {
            matches!(failure, LogError::NodeDamaged { .. } | LogError::Corrupt(_))
        };
        self.failure.get().filter(is_damage).cloned()
    }

    fn find_loss(&self) -> Result<Option<String>, LogError> {
        // Skip the search during a checkpoint or the installation of a snapshot, because those remove directories on
        // purpose.
        let Some(_checkpointing) = self.checkpointing.try_lock() else { return Ok(None) };

        let root = &self.folder.root;
        if !RaftDir::of(root).is_member()? {
            return Ok(Some("raft/id is missing".to_owned()));
        }
        if !RaftDir::of(&root.wal()).is_member()? {
            return Ok(Some("its WAL is missing".to_owned()));
        }

        // Take the list of logs before listing the directories. A log's directory is created before the log enters the
        // state, so a log that is being created can't look lost.
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let found = BTreeSet::from_iter(self.folder.list()?.into_iter().map(|(id, _)| id));
        if logs.iter().any(|log| !log.name.is_default() && !found.contains(&log.id)) {
            let lost = self.lost_dirs(&logs)?;
            if !lost.may_be_created()
                || !has_peers(root, &self.config)
                || self.check_working().is_err()
            {
                return Ok(lost.finding());
            }
            lost.create(&self.folder)?;
            lost.dirs
                .iter()
                .filter_map(|(id, _)| self.log(*id))
                .for_each(|log| self.note_all_lost(&log));
        }

        let describe = |path: PathBuf| Some(format!("{} is missing", path.display()));
        if let Some(path) = lost_store(self.wal.log()) {
            return Ok(describe(path));
        }
        for log in &logs {
            let Some(path) = log.files().log().and_then(lost_store) else { continue };
            if !has_peers(root, &self.config) {
                return Ok(describe(path));
            }
            // The next search tries again, as after a full disk.
            let _ = self.leave_lost_store(log);
        }
        Ok(None)
    }

    fn lost_dirs(&self, logs: &[Arc<AppliedLog>]) -> Result<LostDirs, LogError> {
        let entries = Vec::from_iter(logs.iter().map(|log| self.entry(log)));
        LostDirs::among(&self.folder, entries.iter().zip(logs.iter().map(|log| log.dir.clone())))
    }

    /// Whether the applier has stopped for missing directories of logs, which the next start can deal with.
    pub(crate) fn needs_only_restart(&self) -> bool {
        let logs = Vec::from_iter(self.state().logs.values().cloned());
        let is_repairable = |lost: LostDirs| !lost.dirs.is_empty() && !lost.had_outcomes;
        has_peers(&self.folder.root, &self.config) && self.lost_dirs(&logs).is_ok_and(is_repairable)
    }

    /// Reports the sealed segments of a log whose directory was missing.
    fn note_all_lost(&self, log: &Arc<AppliedLog>) {
        if log.files().log().is_none() {
            // Opening the log reports them, and also its own failure.
            let _ = self.with_log(log, |_| Ok(()));
        } else if let [sealed @ .., _active] = &log.segments()[..] {
            sealed.iter().for_each(|it| self.note_damage(log, &no_store(log, it.base_offset)));
        }
    }

    /// Lets new records go to a new store. The open log can still read the lost one, which a repair then writes anew.
    fn leave_lost_store(&self, log: &Arc<AppliedLog>) -> Result<(), LogError> {
        let stored = log.stored();
        if stored.position == 0 {
            self.close_log(log, &mut log.exclusive())?;
            return self.with_log(log, |_| Ok(()));
        }
        self.note_damage(log, &no_store(log, stored.segment));
        self.seal(log)
    }
}

fn no_store(log: &AppliedLog, base: Offset) -> LogError {
    LogError::Corrupt(Corruption::at_start(base, CorruptReason::NoStore, log.dir.store_path(base)))
}

/// The path of an open log's active store, if that has vanished.
fn lost_store(log: &Log) -> Option<PathBuf> {
    log.view().lost_active(Segment::is_removed).map(|active| active.store_path())
}

/// The number of recent entries whose fingerprints are kept.
const MAX_HISTORY: usize = 1 << 16;

/// A fingerprint of the commands that a node has executed up to an entry. At the same entry, all nodes agree on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    /// The last applied entry.
    pub(crate) applied: Option<EntryId>,
    /// The id of the last executed round. Round ids are random, and each round names its predecessor, so this id
    /// identifies the whole sequence of executed rounds.
    pub(crate) last_round: u64,
    /// The number of records that were ever appended, summed over all logs.
    pub(crate) n_appended: u64,
}

// Fingerprints of the applied state, which nodes compare to detect that they have diverged. Raft rules out divergence,
// but only as long as no node's disk goes back to an earlier state, as it does when it is restored from an image.

impl EntryId {
    /// Whether no Raft log can have both entries, since terms never decrease along a log.
    pub(crate) const fn contradicts(self, other: EntryId) -> bool {
        self.index <= other.index && self.term > other.term
            || self.index >= other.index && self.term < other.term
    }
}

impl Extent {
    /// Whether this can't be an earlier state of the same log.
    fn contradicts(self, later: Extent) -> bool {
        // An empty log and a snapshot of protocol 1 have no reliable timestamp.
        let has_time = |it: Extent| it.first_local < it.append_offset && it.last_timestamp_us > 0;
        let times_differ =
            has_time(self) && has_time(later) && self.last_timestamp_us != later.last_timestamp_us;
        self.append_offset > later.append_offset
            || self.append_offset == later.append_offset && times_differ
    }
}

impl Replica {
    /// The fingerprint after the last entry that was applied in full.
    pub(crate) fn fingerprint(&self) -> Option<Fingerprint> {
        self.state().history.back().copied()
    }

    /// The fingerprint before the entry `index`, or `None` if that entry is too old. For an entry that isn't applied
    /// yet, this is the newest fingerprint.
    pub(crate) fn fingerprint_before(&self, index: u64) -> Option<Fingerprint> {
        let state = self.state();
        let n_later = usize::try_from(state.next_index().saturating_sub(index)).ok()?;
        state.history.iter().rev().nth(n_later).copied()
    }

    /// Whether a snapshot that is ahead of this node lacks records that were applied here, judging by the logs' ends.
    pub(crate) fn is_contradicted_by(&self, snapshot: &Checkpoint) -> bool {
        let differs = snapshot.logs.iter().any(|(id, later)| {
            self.log(*id).is_some_and(|log| log.extent().contradicts(later.extent))
        });
        // Check last that the snapshot is still ahead. The applier may have passed it during the comparison, and the
        // logs are then rightly longer than the snapshot's.
        differs && self.state().next_index() < snapshot.next_index()
    }

    /// Whether a node with this fingerprint has certainly executed something else than this one. May read the WAL.
    pub(crate) fn has_diverged_from(&self, other: Fingerprint) -> bool {
        let Some((own, theirs)) = self.applied().zip(other.applied) else { return false };
        if own.contradicts(theirs) {
            return true;
        }
        if theirs.index > own.index {
            return false;
        }
        match self.fingerprint_before(theirs.index + 1) {
            Some(own) => own != other,
            // A purged or unreadable entry proves nothing.
            None => matches!(self.wal.id_at(theirs.index), Ok(Some(own)) if own != theirs),
        }
    }
}

/// A node's part in deleted records, which `log/maintenance.rs` explains.
impl Replica {
    /// The first offset that clients can read, from the disk or from the bucket.
    pub(crate) fn log_start(&self, log: &AppliedLog) -> Offset {
        let extent = log.extent();
        let deleted_to = self.state().catalog.deleted_to(&log.name);
        self.first_retained(&log.name, extent.first_local).max(deleted_to.min(extent.append_offset))
    }

    /// Hides the records that the entry which is being applied has deleted in the catalog.
    fn hide_deleted(&self, log: &AppliedLog, before: Offset) {
        if let Some(open) = log.files().log() {
            open.hide_before(before);
        }
        // Readers of the directory learn of a deletion from a checkpoint. That syncs all logs, so only a log's first
        // deletion asks for one: from then on, the directory shows that the log has deleted records.
        let mut state = self.state();
        if state.durable.catalog.deleted_to(&log.name) == Offset(0) {
            state.reshaped_before = state.next_index() + 1;
        }
    }

    /// Copies the checkpoint's deletions to the logs' files `outcomes`. The caller holds `checkpointing`. A failure
    /// loses nothing, and the next checkpoint tries again.
    fn save_deletions(&self) {
        let durable = self.durable();
        for entry in durable.catalog.logs().filter(|entry| entry.deleted_to > Offset(0)) {
            let dir = self.folder.log_dir(&entry.name, entry.id);
            if let Err(error) = Outcomes::save_deleted_to(&dir, entry.deleted_to) {
                let log = entry.name.as_str();
                tracing::warn!(log, %error, "the log's folder doesn't have its new start offset yet");
            }
        }
    }
}
