//! The start of a node: checks everything, cuts the logs back to the checkpoint, and replays the WAL.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::path::Path;
use std::sync::Arc;

use super::applied_log::AppliedLog;
use super::config::{READ_BYTES, ReplicaConfig};
use super::cut_back::roll_back;
use super::damaged_log::{check_segments, has_peers};
use super::lost_dirs::LostDirs;
use super::wal_entry::WalEntry;
use super::{Replica, State, migrate};
use crate::locks::Mutex;
use crate::log::catalog::{Ballast, Checkpoint, LogsFolder, SharedCatalog};
use crate::log::checking::{losses, replacement, replica as checks};
use crate::log::directory::open_logs::OpenLogs;
use crate::log::format::item::FileKind;
use crate::log::format::message::DecodeError;
use crate::log::log::producers::ProducerBudget;
use crate::log::node::wal::{Boundary, MemberLog, StoredPayload};
use crate::log::raft::RaftDir;
use crate::log::reading::view::SegmentInfo;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::FileSystem;
use crate::log::system::overlap::overlap_syncs;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{EntryId, LogError, LogId};

/// Locks a node that has a WAL.
pub(super) fn lock_wal(root: &LogDir) -> Result<WriterLock, LogError> {
    WriterLock::take(&root.wal()).map_err(|error| match error {
        LogError::InUse { .. } => LogError::InUse { dir: root.path.clone() },
        LogError::NoSuchLog { .. } => LogError::NodeDamaged {
            dir: root.path.clone(),
            finding: "its WAL is missing".to_owned(),
        },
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
pub(super) fn check_named(
    root: &LogDir,
    dir: &LogDir,
    id: LogId,
    catalog: Option<&Arc<SharedCatalog>>,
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
        LogError::NodeDamaged { finding, .. } => {
            LogError::NodeDamaged { dir: root.path.clone(), finding }
        }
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
            let wal = migrate::migrate(&root, &config)?;
            return Replica::start(&root, wal, config);
        }
        let lock = lock_wal(&root)?;
        // The previous process may have renamed a file in `raft/` and failed before it synced the folder. Make that
        // rename durable before relying on the file.
        raft.sync()?;
        let checked = check_for_start(&root, &config)?;
        let wal = intact(MemberLog::recover(root.wal(), lock, config.of_wal())?, &root)?;
        Replica::start_checked(&root, wal, checked, config)
    }

    /// Starts with a WAL that has just been created.
    pub(super) fn start(
        root: &LogDir,
        wal: MemberLog,
        config: ReplicaConfig,
    ) -> Result<Replica, LogError> {
        Replica::start_checked(root, wal, check(root)?, config)
    }

    fn start_checked(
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
        let state = Mutex::new(State::at(Arc::new(checkpoint), logs));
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
        let mut logs = [LogId::default()]
            .into_iter()
            .chain(damaged.iter().copied())
            .filter_map(|id| self.log(id));
        logs.try_for_each(|log| self.with_log(&log, |_| Ok(())))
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
        if self.folder.exists()? {
            self.folder
                .dir
                .remove_if_there(&self.folder.dir.path.join(FileKind::Catalog.name()))?;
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

impl State {
    /// The state of a checkpoint, whose `logs` have to be closed.
    pub(super) fn at(durable: Arc<Checkpoint>, logs: BTreeMap<LogId, Arc<AppliedLog>>) -> State {
        durable
            .catalog
            .stored_logs()
            .for_each(|entry| logs[&entry.id].follow(None, &entry.numbers));
        let mut state = State {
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
