//! Offline operations on a node's directory, with or without a WAL: inspecting it, forcing a new cluster, and detaching
//! it from a cluster that never started.

use std::path::Path;
use std::sync::Arc;

use super::Replica;
use super::config::ReplicaConfig;
use super::lost_dirs::LostDirs;
use super::open::{check, check_named, lock_wal};
use super::round::{Command, Round};
use super::wal_entry::{EntryKind, WalEntry};
use crate::log::catalog::{Catalog, Checkpoint, Edit, LogsFolder, TransactionChange};
use crate::log::checking::losses;
use crate::log::checking::replica::check_wal;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::format::frame_source::FrameSource;
use crate::log::format::message::DecodeError;
use crate::log::node::wal::{Entry, MemberLog, Payload, Seat, Summary};
use crate::log::raft::RaftDir;
use crate::log::reading::scan::Scan;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{EntryId, LogError, LogId, LogName};
use crate::log::writing::received::ReceivedBatch;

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
        let payload = Payload::Batch { records: &[entry.to_record()], expected_offset: None };
        self.wal.append(&[Entry { id, payload }])?;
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
                Command::Append(frames) => {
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
