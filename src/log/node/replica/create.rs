//! Turns a directory into a cluster node. The directory is either empty, or a standalone one whose logs and cursors the
//! node takes over.
//!
//! `raft/id` is written last, so after a crash the directory is either what it was before or a complete node.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use super::Replica;
use super::config::ReplicaConfig;
use crate::log::catalog::{Checkpoint, Extent, LogsFolder, StoredLog};
use crate::log::checking::losses;
use crate::log::directory::catalog_reader::{CatalogReader, existing_dir};
use crate::log::log::Log;
use crate::log::node::wal::{Boundary, Identity, MemberLog};
use crate::log::raft::RaftDir;
use crate::log::segment::bounds::Bounds;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::FileSystem;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{LogConfig, LogError, LogId, Offset};
use crate::log::writing::writer::{Role, start_segment};

/// The largest frame that nodes can send to each other.
pub(crate) const MAX_FRAME_BYTES: u64 = 16 << 20;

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
            let listed = Some((&reader.shared, entry));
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

        let checkpoint = Checkpoint {
            n_appended: logs
                .values()
                .map(|it| it.extent.append_offset.0)
                .fold(0, u64::saturating_add),
            catalog: Arc::new(catalog.for_cluster()),
            logs,
            ..Checkpoint::of_boundary(boundary)
        };

        let identity = Identity { node, cluster, n_starts: 0 };
        let wal = create_wal(root, &config, identity, &checkpoint)?;
        commit(root, identity, &checkpoint)?;
        drop(default);
        Replica::start(root, wal, config)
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
    Bounds::remove(log.dir())?;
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
pub(super) fn create_wal(
    root: &LogDir,
    config: &ReplicaConfig,
    identity: Identity,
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
    identity: Identity,
    checkpoint: &Checkpoint,
) -> Result<(), LogError> {
    let raft = RaftDir::of(root);
    raft.create()?;
    checkpoint.save(&raft)?;
    identity.save_with_wal(&raft)
}
