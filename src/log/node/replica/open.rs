//! The start of a node: checks everything, cuts the logs back to the checkpoint, and replays the WAL. Creating,
//! migrating and inspecting a node's directory are here, too, since they also work on a node that isn't running.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::path::Path;
use std::sync::Arc;

use super::applied_log::AppliedLog;
use super::config::{READ_BYTES, ReplicaConfig};
use super::cut_back::roll_back;
use super::lost_dirs::LostDirs;
use super::round::{Command, Round};
use super::wal_entry::{EntryKind, WalEntry};
use super::{Replica, ReplicaState, check_segments, has_peers};
use crate::locks::Mutex;
use crate::log::catalog::{
    Ballast, Catalog, CatalogFile, Checkpoint, Edit, Extent, LogsFolder, StoredLog,
    TransactionChange,
};
use crate::log::checking::replica::{self as checks, check_wal};
use crate::log::checking::{losses, replacement};
use crate::log::directory::catalog_reader::{CatalogReader, existing_dir};
use crate::log::directory::open_logs::OpenLogs;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::item::FileKind;
use crate::log::format::message::DecodeError;
use crate::log::log::Log;
use crate::log::log::producers::ProducerBudget;
use crate::log::node::wal::{
    Boundary, Control, MemberLog, NewEntry, NodeIdentity, Payload, Seat, StoredEntry,
    StoredPayload, Summary,
};
use crate::log::raft::RaftDir;
use crate::log::reading::scan::Scan;
use crate::log::reading::view::SegmentInfo;
use crate::log::segment::bounds::LogBounds;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::overlap::overlap_syncs;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{EntryId, LogConfig, LogError, LogId, LogName, Offset};
use crate::log::writing::received::ReceivedBatch;
use crate::log::writing::writer::{Role, start_segment};

/// Locks a node that has a WAL.
fn lock_wal(root: &LogDir) -> Result<WriterLock, LogError> {
    WriterLock::take(&root.wal()).map_err(|error| match error {
        LogError::InUse { .. } => LogError::InUse { dir: root.path.clone() },
        LogError::NoSuchLog { .. } => checks::damaged(root, "its WAL is missing".to_owned()),
        error => error,
    })
}

/// A node's checkpoint, and the segments of each of its logs; see [`check_segments`].
type Checked = (Checkpoint, BTreeMap<LogId, Option<Vec<SegmentInfo>>>);

/// Checks the WAL and all logs of a stopped node. Any damage is an error.
pub(super) fn check(root: &LogDir) -> Result<Checked, LogError> {
    check_for_start(root, &ReplicaConfig::default())
}

/// Like [`check`], but accepts damaged segments and some missing directories if the node has peers.
fn check_for_start(root: &LogDir, config: &ReplicaConfig) -> Result<Checked, LogError> {
    let checkpoint = Checkpoint::load(&RaftDir::of(root))?;
    let folder = LogsFolder::of(root);
    checks::check_wal(root, &checkpoint)?;
    let lost = LostDirs::of_checkpoint(&folder, &checkpoint)?;
    if let Some(error) = lost.error(root)
        && !(lost.may_be_created() && has_peers(root, config))
    {
        return Err(error);
    }

    let segments = checkpoint.catalog.stored_logs().map(|log| {
        let dir = folder.log_dir(&log.name, log.id);
        let dir = replacement::find(&dir, &checkpoint)?.unwrap_or(dir);
        Ok((log.id, check_segments(root, &dir, &checkpoint.logs[&log.id], config)?))
    });
    let segments = segments.collect::<Result<_, LogError>>()?;
    Ok((checkpoint, segments))
}

/// Checks one named log, if it belongs to a stopped node.
fn check_named(
    root: &LogDir,
    dir: &LogDir,
    id: LogId,
    catalog: Option<&Arc<CatalogFile>>,
) -> Result<(), LogError> {
    let raft = RaftDir::of(root);
    // The log can be checked even if the WAL is missing.
    if !raft.has_wal()? || root.wal().has_writer().unwrap_or(false) {
        return Ok(());
    }
    let load = || Checkpoint::load(&raft).map(Arc::new);
    let checkpoint = catalog.map_or_else(load, |catalog| catalog.checkpoint())?;
    let Some(log) = checkpoint.logs.get(&id) else { return Ok(()) };
    let staged = replacement::find(dir, &checkpoint)?;
    checks::check_log(root, staged.as_ref().unwrap_or(dir), log).map(drop)
}

/// Returns the WAL, or fails if it is damaged, since a node that may have lost entries must not vote. The error names
/// the node's directory rather than the WAL's.
pub(super) fn intact(wal: MemberLog, root: &LogDir) -> Result<MemberLog, LogError> {
    wal.into_intact().map_err(|error| match error {
        LogError::NodeDamaged { finding, .. } => checks::damaged(root, finding),
        error => error,
    })
}

impl Replica {
    /// Opens the directory of a node. One without a WAL is migrated.
    ///
    /// # Errors
    /// The errors of [`MemberLog::open_on`]. After `NodeDamaged`, no log was changed.
    pub(crate) fn open(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: ReplicaConfig,
    ) -> Result<Replica, LogError> {
        config.log.validate()?;
        let root = LogDir::open(fs, dir)?;
        Ballast::of(&root).retry(|| Replica::open_dir(root.clone(), config.clone()))
    }

    fn open_dir(root: LogDir, config: ReplicaConfig) -> Result<Replica, LogError> {
        let raft = RaftDir::of(&root);
        if !raft.is_member()? {
            losses::check(&root)?;
            return Err(LogError::NotAMember { dir: root.path });
        }
        if !raft.has_wal()? {
            let wal = migrate(&root, &config)?;
            return Replica::start(&root, wal, check(&root)?, config);
        }
        let lock = lock_wal(&root)?;
        // The previous process may have renamed a file in `raft/` and failed before it synced the folder. Make that
        // rename durable before relying on the file.
        raft.sync()?;
        let checked = check_for_start(&root, &config)?;
        let wal = intact(MemberLog::recover(root.wal(), lock, config.of_wal())?, &root)?;
        Replica::start(&root, wal, checked, config)
    }

    fn start(
        root: &LogDir,
        wal: MemberLog,
        (checkpoint, mut segments): Checked,
        config: ReplicaConfig,
    ) -> Result<Replica, LogError> {
        let folder = LogsFolder::of(root);
        let budget = ProducerBudget::new(config.dedup_bytes, config.producer_bytes);
        let damaged =
            Vec::from_iter(segments.iter().filter(|(_, it)| it.is_none()).map(|(id, _)| *id));
        let logs = BTreeMap::from_iter(checkpoint.catalog.stored_logs().map(|log| {
            let dir = folder.log_dir(&log.name, log.id);
            let stored = checkpoint.logs[&log.id];
            let extent = stored.extent;
            let segments = segments.remove(&log.id).flatten();
            let segments = segments.unwrap_or_else(|| vec![stored.last_segment()]);
            (log.id, AppliedLog::new((log.name.clone(), log.id), dir, extent, segments, &budget))
        }));

        let default = Arc::clone(&logs[&LogId::default()]);
        let wal = Arc::new(wal);
        let state = Mutex::new(ReplicaState::at(Arc::new(checkpoint), logs));
        let replica = Replica {
            wal,
            folder,
            open: OpenLogs::new(config.max_open_logs),
            config,
            default,
            ballast: Ballast::of(root),
            compresses: Default::default(),
            size_limit: Default::default(),
            producer_budget: budget,
            checkpointing: Default::default(),
            applier: Default::default(),
            state,
            candidates: Default::default(),
            failure: Default::default(),
        };

        replica.join_wal()?;
        replica.for_each_entry(u64::MAX, |_, _| Ok(()))?;
        if !damaged.is_empty() {
            LostDirs::of_checkpoint(&replica.folder, &replica.durable())?
                .create(&replica.folder)?;
        }
        let left_open = replica.roll_back()?;
        let logs = Vec::from_iter(replica.state().logs.values().cloned());
        logs.iter().for_each(|log| log.adopt_stores(&log.segments()));
        replica.open_default_and(&damaged)?;
        replica.open_for_replay(&left_open);
        replica.replay()?;
        Ok(replica)
    }

    /// Opens the default log, and these damaged logs, so that their segments and their findings are known.
    pub(super) fn open_default_and(&self, damaged: &[LogId]) -> Result<(), LogError> {
        for log in [LogId::default()].iter().chain(damaged).filter_map(|id| self.log(*id)) {
            self.with_log(&log, |_| Ok(()))?;
        }
        Ok(())
    }

    /// Opens as many of these logs as may stay open. Opening a log syncs, and the replay would do that one by one.
    fn open_for_replay(&self, ids: &[LogId]) {
        let logs = ids.iter().take(self.config.max_open_logs).filter_map(|id| self.log(*id));
        // A damaged log must stop the start only if the replay needs it, and the replay then fails by itself.
        let _ = overlap_syncs(&Vec::from_iter(logs), |log| self.with_log(log, |_| Ok(())));
    }

    /// Makes sure that the WAL continues from the checkpoint's last entry. Right after a snapshot was installed, the
    /// WAL doesn't have that entry, and is reset to begin after it. In any other case, a missing entry is damage.
    pub(super) fn join_wal(&self) -> Result<(), LogError> {
        let checkpoint = self.durable();
        let Some(last) = checkpoint.last else { return Ok(()) };
        if self.wal.id_at(last.index)? == Some(last) {
            return self.wal.commit(last.index);
        }
        if !checkpoint.is_installed {
            return Err(self.damaged(format!(
                "its WAL lacks entry {last}, at which raft/checkpoint was taken"
            )));
        }
        self.wal.install(&Boundary {
            last: Some(last),
            next_offset: self.wal.start_of(u64::MAX)?,
            membership: checkpoint.membership.clone(),
            ..Boundary::default()
        })
    }

    /// Returns the directory to the state of the checkpoint: removes all records, logs and files that the checkpoint
    /// doesn't list. Returns the logs that were open when the node crashed.
    fn roll_back(&self) -> Result<Vec<LogId>, LogError> {
        self.finish_replacements()?;
        let checkpoint = self.durable();
        let raft = RaftDir::of(&self.folder.root);
        let left_open = Mutex::new(Vec::new());
        overlap_syncs(&Vec::from_iter(checkpoint.catalog.stored_logs()), |log| {
            if roll_back(&self.folder.log_dir(&log.name, log.id), &checkpoint.logs[&log.id])? {
                left_open.lock().push(log.id);
            }
            Ok(())
        })?;

        let found = self.folder.list()?;
        let mut unlisted = found.iter().filter(|(id, _)| !checkpoint.logs.contains_key(id));
        unlisted.try_for_each(|(_, path)| self.folder.remove(path))?;
        self.discard_copies()?;
        self.folder.remove_tree(&self.repair_dir().path)?;
        // Remove the files that a migration or `cluster init` has left behind. This has to come after the logs are cut
        // back, because until then the file `committed` hides the uncommitted records from readers.
        let old = [FileKind::Durable, FileKind::Vote, FileKind::Control, FileKind::Committed];
        old.into_iter().try_for_each(|kind| raft.remove(kind))?;
        let logs = &self.folder.dir;
        if self.folder.exists()? {
            logs.remove_if_there(&logs.path.join(FileKind::Catalog.name()))?;
        }
        Ok(mem::take(&mut *left_open.lock()))
    }

    /// Applies the entries that are known to be committed.
    fn replay(&self) -> Result<(), LogError> {
        let end = self.wal.committed().map_or(0, |committed| committed.index + 1);
        self.for_each_entry(end, |id, entry| self.apply(id, entry, &mut |_| {}).map(drop))
    }

    /// Reads the entries that aren't applied yet, up to `end`.
    fn for_each_entry(
        &self,
        end: u64,
        mut visit: impl FnMut(EntryId, Option<WalEntry<'_>>) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut next = self.state().next_index();
        loop {
            let entries = self.wal.entries(next..end, READ_BYTES).map_err(|error| match error {
                LogError::Corrupt(_) | LogError::EntryMissing { .. } => {
                    self.damaged(error.to_string())
                }
                error => error,
            })?;
            let Some(last) = entries.last() else { return Ok(()) };
            next = last.id.index + 1;
            for entry in &entries {
                let unknown = || self.unreadable(entry.id, DecodeError::Newer);
                let found = match &entry.payload {
                    StoredPayload::Frames(frame) => {
                        Some(WalEntry::of_frame(frame).ok_or_else(unknown)?)
                    }
                    StoredPayload::Control(_) => None,
                };
                visit(entry.id, found)?;
            }
        }
    }
}

impl ReplicaState {
    /// The state of a checkpoint, whose `logs` have to be closed.
    pub(super) fn at(
        durable: Arc<Checkpoint>,
        logs: BTreeMap<LogId, Arc<AppliedLog>>,
    ) -> ReplicaState {
        for entry in durable.catalog.stored_logs() {
            logs[&entry.id].follow(None, &entry.numbers);
        }
        let mut state = ReplicaState {
            applied: durable.last,
            last_round: durable.last_round,
            n_appended: durable.n_appended,
            catalog: Arc::clone(&durable.catalog),
            catalog_before_round: None,
            empty_in_term: None,
            logs,
            deleted: Vec::new(),
            reshaped_before: 0,
            saved_bytes: 0,
            history: VecDeque::new(),
            durable,
        };
        state.note_fingerprint();
        state
    }
}

// Migrates the directory of a node whose default log is its Raft log (format 2) to one with a WAL.
//
// The committed records stay where they are. Replacing `raft/id` is the commit point: before it the directory still
// has format 2, and after it the WAL counts.

/// Migrates the directory, and returns the new WAL, which is open.
pub(super) fn migrate(root: &LogDir, config: &ReplicaConfig) -> Result<MemberLog, LogError> {
    let old = MemberLog::open_on(root.fs.clone(), &root.path, config.log.clone())?.into_intact()?;
    old.sync()?;

    // The saved commit index may be lower than the real one. That is harmless: more entries are then copied into the
    // WAL.
    let boundary = old.committed().map_or(Ok(old.boundary()), |last| old.boundary_after(last))?;
    let next = boundary.next_offset;
    let identity = old.identity();
    let lowest = boundary.floor.max(old.boundary().next_offset).min(next);
    let stored = stored_end(old.log(), lowest, next)?;
    let mut checkpoint = Checkpoint::of_boundary(boundary);
    checkpoint.logs.insert(LogId::default(), stored);

    // Opening the old log has counted this start, and opening the WAL will count it again, so subtract one. Peers
    // compare these counts to detect a disk that has gone back in time, and a count that is too high would make this
    // disk look newer than it is.
    let before_start = NodeIdentity { n_starts: identity.n_starts - 1, ..identity };
    let wal = create_wal(root, config, before_start, &checkpoint)?;
    if let Some(vote) = old.vote() {
        wal.save_vote(vote)?;
    }

    let mut index = checkpoint.next_index();
    while let entries @ [.., last] = &old.entries(index..u64::MAX, READ_BYTES)?[..] {
        entries.iter().try_for_each(|entry| copy(entry, &wal))?;
        index = last.id.index + 1;
    }

    wal.sync()?;
    old.close()?;
    commit(root, identity, &checkpoint)?;
    tracing::info!("migrated the node's directory to the format with a WAL");
    Ok(wal)
}

fn copy(entry: &StoredEntry, wal: &MemberLog) -> Result<(), LogError> {
    let offsets;
    let (kind, bytes) = match entry.payload {
        StoredPayload::Frames(ref frames) => (EntryKind::Frames, frames),
        StoredPayload::Control(Control::Floor(lowest)) => {
            offsets = WalEntry::encode_offsets(&[lowest]);
            (EntryKind::LogStart, &offsets)
        }
        StoredPayload::Control(Control::Void { expected, next }) => {
            offsets = WalEntry::encode_offsets(&[expected, next]);
            (EntryKind::Void, &offsets)
        }
        StoredPayload::Control(_) => return wal.append(&[entry.as_received()]),
    };
    let records = &[WalEntry { kind, bytes }.to_record()];
    let payload = Payload::Batch(records);
    wal.append(&[NewEntry { id: entry.id, payload }])
}

/// The largest frame that nodes can send to each other.
pub(crate) const MAX_FRAME_BYTES: u64 = 16 << 20;

/// Turns a directory into a cluster node. The directory is either empty, or a standalone one whose logs and cursors the
/// node takes over.
///
/// `raft/id` is written last, so after a crash the directory is either what it was before or a complete node.
impl Replica {
    /// Creates a node whose log begins after `boundary`. The directory must hold no records.
    ///
    /// # Errors
    /// `HasRecords` or `ClusterMember` if the directory is in use for something else, and the errors of opening a log.
    pub(crate) fn create(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: ReplicaConfig,
        ids: (u64, u64),
        boundary: Boundary,
    ) -> Result<Replica, LogError> {
        config.log.validate()?;
        let root = LogDir::open_or_create(fs, dir)?;
        let lock = lock_standalone(&root)?;
        MemberLog::remove_empty_log(&root)?;
        Replica::establish(&root, lock, config, ids, boundary)
    }

    /// Makes a standalone directory a node. Its logs and cursors are the state after the entry of `boundary`.
    ///
    /// # Errors
    /// `Damaged`, `Corrupt`, a `CatalogError`, `RecordTooLarge`, `ClusterMember`, `InUse`, or an I/O error.
    pub(crate) fn adopt(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        ids: (u64, u64),
        boundary: Boundary,
    ) -> Result<Replica, LogError> {
        let root = LogDir::open_or_create(fs, dir)?;
        Replica::establish(&root, lock_standalone(&root)?, ReplicaConfig::default(), ids, boundary)
    }

    fn establish(
        root: &LogDir,
        lock: WriterLock,
        config: ReplicaConfig,
        (node, cluster): (u64, u64),
        boundary: Boundary,
    ) -> Result<Replica, LogError> {
        let folder = LogsFolder::of(root);
        let log_config = LogConfig { initial_offset: boundary.next_offset, ..LogConfig::default() };
        let default = Log::recover(root.clone(), lock, log_config, Role::Standalone)?;
        default.continue_after_eviction(None)?;

        let reader = CatalogReader::of(folder.clone());
        reader.settle_backup()?;
        let catalog = reader.load()?;

        let mut logs = BTreeMap::from([(LogId::default(), close_intact(&default)?)]);
        for entry in catalog.stored_logs().filter(|entry| !entry.name.is_default()) {
            let dir = existing_dir(&folder, entry)?;
            let listed = Some((&reader.file, entry));
            let log = Log::open_listed(dir.fs, &dir.path, LogConfig::default(), listed)?;
            logs.insert(entry.id, close_intact(&log)?);
        }

        let is_known =
            |id| logs.contains_key(&id) || catalog.deleted().any(|deleted| deleted == id);
        // Reject a log directory that the catalog doesn't know. It may hold records, and the node would delete it when
        // it starts.
        if let Some((_, dir)) = folder.list()?.into_iter().find(|(id, _)| !is_known(*id)) {
            return Err(LogError::HasRecords { dir });
        }

        let ends = logs.values().map(|log| log.extent.append_offset.0);
        let checkpoint = Checkpoint {
            n_appended: ends.fold(0, u64::saturating_add),
            catalog: Arc::new(catalog.for_cluster()),
            logs,
            ..Checkpoint::of_boundary(boundary)
        };

        let identity = NodeIdentity { node, cluster, n_starts: 0 };
        let wal = create_wal(root, &config, identity, &checkpoint)?;
        commit(root, identity, &checkpoint)?;
        drop(default);
        Replica::start(root, wal, check(root)?, config)
    }
}

fn lock_standalone(root: &LogDir) -> Result<WriterLock, LogError> {
    let lock = WriterLock::take(root)?;
    RaftDir::reject_member(root)?;
    losses::check(root)?;
    Ok(lock)
}

/// Verifies every record, because no other node could supply a damaged one later. Then closes and syncs the log, and
/// returns its end.
fn close_intact(log: &Log) -> Result<StoredLog, LogError> {
    log.refusal().map_or(Ok(()), Err)?;
    let mut scan = log.scan_raw(log.first_local())?;
    while let Some(record) = scan.next_record() {
        let bytes = record?.frame_bytes;
        if bytes > MAX_FRAME_BYTES {
            return Err(LogError::RecordTooLarge { bytes, max: MAX_FRAME_BYTES });
        }
    }
    log.close()?;
    // From now on, the checkpoint has the log's bounds.
    LogBounds::remove(log.dir())?;
    // Sync all files, because the log may have been written by a program that never syncs, such as the Go original.
    log.sync_all_files()?;
    stored_end(log, log.first_local(), log.append_offset())
}

/// Describes the log for a checkpoint, as if it ended at `end`: its offsets, and the segment and the byte position at
/// which the records before `end` end.
pub(super) fn stored_end(log: &Log, start: Offset, end: Offset) -> Result<StoredLog, LogError> {
    let view = log.view();
    let segments = log.view().segments();
    let last = segments.iter().take_while(|segment| segment.base <= end).last();
    let last = last.ok_or_else(|| view.out_of_range(end))?;
    let last_timestamp_us = match end.0.checked_sub(1).map(Offset) {
        _ if end == log.append_offset() => view.last_timestamp_us(),
        Some(newest) if newest >= view.first_local() => {
            view.with_record(newest, |record| record.timestamp_us.unwrap_or(0))?
        }
        _ => 0,
    };
    let extent = Extent { first_local: start, append_offset: end, last_timestamp_us };
    Ok(StoredLog { extent, segment: last.base, position: last.position_of(end)? })
}

/// Creates and opens a WAL that begins after the checkpoint. Removes any WAL that an interrupted attempt has left.
fn create_wal(
    root: &LogDir,
    config: &ReplicaConfig,
    identity: NodeIdentity,
    checkpoint: &Checkpoint,
) -> Result<MemberLog, LogError> {
    let dir = root.wal();
    let folder = LogsFolder::of(root);
    folder.remove_tree(&dir.path)?;
    // Make the removal durable first. Otherwise a power cut could bring the old files back under the new folder's name.
    root.sync()?;
    folder.create(&dir)?;
    let membership = checkpoint.membership.clone();
    let boundary = Boundary { last: checkpoint.last, membership, ..Boundary::default() };
    // Create the first segment now. The WAL of a migrated node counts earlier starts, and such a WAL is expected to
    // have a segment.
    start_segment(&dir, &config.of_wal(), Offset(0))?;
    let lock = WriterLock::take(&dir)?;
    MemberLog::create_in(dir, lock, config.of_wal(), identity, &boundary)
}

/// The commit point: from here on, the directory belongs to a node with a WAL.
pub(super) fn commit(
    root: &LogDir,
    identity: NodeIdentity,
    checkpoint: &Checkpoint,
) -> Result<(), LogError> {
    let raft = RaftDir::of(root);
    raft.create()?;
    checkpoint.save(&raft)?;
    identity.save_with_wal(&raft)
}

// Offline operations on a node's directory, with or without a WAL: inspecting it, forcing a new cluster, and detaching
// it from a cluster that never started.

impl MemberLog {
    /// The identity and membership of the node in `dir`; `None` if it belongs to no cluster. The node may be running.
    ///
    /// # Errors
    /// `MemberDamaged`; `NodeDamaged`, if a node has lost its folder `raft` or its WAL; or an I/O error.
    pub fn seat(dir: &Path) -> Result<Option<Seat>, LogError> {
        let dir = match LogDir::open(Arc::new(OsFileSystem), dir) {
            Err(LogError::NoSuchLog { .. }) => return Ok(None),
            dir => dir?,
        };
        let raft = RaftDir::of(&dir);
        if !raft.is_member()? {
            return losses::check(&dir).map(|()| None);
        }
        MemberLog::seat_in(&if raft.has_wal()? { dir.wal() } else { dir }).map(Some)
    }

    /// Summarizes the node in `dir`, with the offsets of its default log. Changes nothing.
    ///
    /// # Errors
    /// `NotAMember`; `InUse`, if the node is running; `MemberDamaged`, `NodeDamaged`, `Corrupt`, or an I/O error.
    pub fn summary(dir: &Path) -> Result<Summary, LogError> {
        let (dir, _lock) = lock_node(dir)?;
        summary(&dir)
    }

    /// Whether the stopped node in `dir` has lost data that it had acknowledged, or has a damaged Raft file. Takes no
    /// lock, so the result is meaningless while the node runs. For the directory of a named log, only that log counts.
    pub(crate) fn has_lost_data(dir: &Path, logs: &CatalogReader) -> Result<bool, LogError> {
        let catalog = logs.shared_with(dir);
        let dir = LogDir::open(Arc::new(OsFileSystem), dir)?;
        let checked = match dir.as_named() {
            Some((root, id)) => check_named(&root, &dir, id, catalog),
            None => RaftDir::of(&dir).has_wal().and_then(|has_wal| match has_wal {
                true => check(&dir).map(drop),
                false => losses::check(&dir),
            }),
        };
        match checked {
            Err(
                LogError::NodeDamaged { .. }
                | LogError::MemberDamaged { .. }
                | LogError::Corrupt(_),
            ) => Ok(true),
            checked => checked.map(|()| false),
        }
    }

    /// The logs whose directories a node lacks. Fails if its Raft files are damaged, which no repair mends. Reads no
    /// segment of a log, and takes no lock.
    pub(crate) fn lost_dirs(dir: &Path) -> Result<LostDirs, LogError> {
        MemberLog::seat(dir)?;
        let root = LogDir::open(Arc::new(OsFileSystem), dir)?;
        let checkpoint = Checkpoint::load(&RaftDir::of(&root))?;
        if !root.wal().has_writer()? {
            check_wal(&root, &checkpoint)?;
        }
        LostDirs::of_checkpoint(&LogsFolder::of(&root), &checkpoint)
    }

    /// Fails if a stopped node with a WAL has lost data that it had acknowledged. Takes no lock.
    pub(in crate::log) fn check_stopped(root: &LogDir) -> Result<(), LogError> {
        check(root).map(drop)
    }

    /// Turns the directory of a node without entries into one that belongs to no cluster. Returns `false`, and changes
    /// nothing, if there are entries: the cluster has been bootstrapped.
    ///
    /// # Errors
    /// The errors of [`MemberLog::summary`], or an I/O error.
    pub fn forget(dir: &Path) -> Result<bool, LogError> {
        let (dir, _lock) = lock_node(dir)?;
        if summary(&dir)?.last.is_some() {
            return Ok(false);
        }
        RaftDir::of(&dir).clear()?;
        LogsFolder::of(&dir).remove_tree(&dir.wal().path)?;
        for segment in dir.list()?.segments {
            dir.remove_segment(segment)?;
        }
        Ok(true)
    }
}

impl Replica {
    /// Makes the node in `dir` the only member of a new cluster, as [`MemberLog::start_afresh`] does, and applies all
    /// of its entries. Then it aborts the open transactions, since the lost nodes may have had more of their records.
    pub(crate) fn force_new_cluster(
        fs: &Arc<dyn FileSystem>,
        dir: &Path,
        ids: (u64, u64),
        members: &[u8],
    ) -> Result<(), LogError> {
        let config = ReplicaConfig::default();
        let open = || Replica::open(Arc::clone(fs), dir, config.clone());
        // Opening migrates the directory, or finishes the installation of a snapshot.
        let replica = open()?;
        replica.rewind_outcomes()?;
        replica.close()?;
        let wal = replica.wal.path().to_owned();
        drop(replica);
        MemberLog::start_afresh_on(Arc::clone(fs), &wal, config.of_wal(), ids, members)?.close()?;
        let replica = open()?;
        replica.abort_open_transactions()?;
        replica.close()
    }

    /// Appends and applies an entry that aborts all open transactions. Nodes that join later get it like any other.
    fn abort_open_transactions(&self) -> Result<(), LogError> {
        let applied = self.catalog();
        let mut catalog = Catalog::clone(&applied);
        let mut round =
            Round { id: LogId::random().0, after: self.last_round(), commands: Vec::new() };
        for (id, _) in applied.open_transactions() {
            for edit in catalog.edits_of_transaction(id, &TransactionChange::abort_any())? {
                round.push_edit(&catalog, edit.clone())?;
                catalog.put(edit);
            }
        }
        if round.commands.is_empty() {
            return Ok(());
        }
        let Some(last) = self.wal.last() else { return Ok(()) };
        let bytes = round.encode();
        let entry = WalEntry { kind: EntryKind::Round, bytes: &bytes };
        let id = EntryId { index: last.index + 1, ..last };
        let records = [entry.to_record()];
        let payload = Payload::Batch(&records);
        self.wal.append(&[NewEntry { id, payload }])?;
        self.wal.sync()?;
        self.wal.commit(id.index)?;
        self.apply(id, Some(entry), &mut |_| {}).map(drop)
    }
}

/// Locks the directory of a node that isn't running.
fn lock_node(dir: &Path) -> Result<(LogDir, WriterLock), LogError> {
    let dir = LogDir::open(Arc::new(OsFileSystem), dir)?;
    match RaftDir::of(&dir).has_wal()? {
        true => lock_wal(&dir).map(|lock| (dir, lock)),
        false => MemberLog::lock(dir.fs, &dir.path),
    }
}

fn summary(dir: &LogDir) -> Result<Summary, LogError> {
    if !RaftDir::of(dir).has_wal()? {
        return MemberLog::summary_of(dir);
    }
    let checkpoint = check(dir)?.0;
    let wal = MemberLog::summary_of(&dir.wal())?;
    let extent = checkpoint.logs[&LogId::default()].extent;
    let lowest_offset = extent.first_local.max(checkpoint.catalog.deleted_to(&LogName::default()));
    let summary = Summary { lowest_offset, next_offset: extent.append_offset, ..wal.clone() };
    if wal.last.is_none_or(|last| last.index < checkpoint.next_index()) {
        return Ok(Summary { last: checkpoint.last, ..summary });
    }
    after_replay(dir, &checkpoint, &wal, summary)
}

/// Updates the default log's offsets in `summary` with the appends and trims in the WAL's entries after the checkpoint.
fn after_replay(
    dir: &LogDir,
    checkpoint: &Checkpoint,
    wal: &Summary,
    mut summary: Summary,
) -> Result<Summary, LogError> {
    let view = Arc::new(losses::view(&dir.wal())?);
    let after = checkpoint.last.map(|last| last.index);
    let start = MemberLog::end_of(&view, view.first_local(), after)?;
    let mut scan = Scan::new(&view, start)?;

    let mut last_round = checkpoint.last_round;
    while scan.position() < wal.next_offset
        && let Some(record) = scan.next_record()
    {
        let record = record?;
        let entry = WalEntry::of_record(record.record_type, record.value);
        let unreadable = |flaw| match flaw {
            DecodeError::Newer => LogError::NewerFormat { path: dir.wal().path },
            DecodeError::Damage(reason) => LogError::NodeDamaged {
                dir: dir.path.clone(),
                finding: format!("record {} of its WAL can't be decoded: {reason}", record.offset),
            },
        };
        let plain = entry.ok_or(DecodeError::Newer).and_then(WalEntry::to_plain);
        let plain = plain.map_err(unreadable)?;
        let round = plain.to_round(last_round).map_err(unreadable)?;

        if round.after != last_round {
            continue;
        }
        last_round = round.id;
        for command in round.commands.into_iter().filter(|(log, _)| *log == LogId::default()) {
            match command.1 {
                Command::Append(frames, _) => {
                    let batch = ReceivedBatch::of_round(&frames, None, FrameSource::Foreign)?;
                    summary.next_offset = batch.first_offset.plus(batch.size.n_records);
                }
                Command::Trim(lowest) | Command::Edit(Edit::DeleteRecords(_, lowest)) => {
                    summary.lowest_offset = summary.lowest_offset.max(lowest)
                }
                _ => {}
            }
        }
    }
    Ok(summary)
}
