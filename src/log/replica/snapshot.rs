//! Catches up by a snapshot. The records that the node lacks are first copied into `raft/incoming/`, which leaves its
//! state untouched. Installing renames them into the logs, and replaces the checkpoint.
//!
//! A committed trim or deletion may take effect before its entry: those records are gone in any case, and the entry
//! then changes less. So a node drops what a snapshot lacks before it copies, and skips what was removed since.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::applied_log::AppliedLog;
use super::log_files::open_unsynced;
use super::rollback::roll_back;
use super::{Replica, State};
use crate::log::catalog::{Checkpoint, Extent, LogEntry, StoredLog};
use crate::log::checking::replica::check_log;
use crate::log::log::Log;
use crate::log::open_logs::Files;
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::types::{LogConfig, LogError, LogId, Offset};
use crate::log::writing::writer::WriteBuffer;

/// A copy is synced in the background after this many bytes. The disk is hardly faster than the peer, so it has to
/// begin at once, or the final sync would take long.
const BYTES_PER_SYNC: usize = 16 << 20;

/// The records of one log that are being copied.
#[derive(Debug)]
pub(crate) struct LogCopy {
    log: Log,
    end: Offset,
    buffer: WriteBuffer,
    bytes_since_sync_request: usize,
}

impl LogCopy {
    /// The records that it still lacks.
    pub(crate) fn missing(&self) -> Range<Offset> {
        self.log.next_offset()..self.end
    }

    pub(crate) fn append(&mut self, frames: &[u8]) -> Result<(), LogError> {
        self.bytes_since_sync_request += frames.len();
        if self.bytes_since_sync_request >= BYTES_PER_SYNC {
            self.bytes_since_sync_request = 0;
            self.log.writer().request_early_sync();
        }
        self.log.append_frames(frames, None, &mut self.buffer)
    }

    /// Syncs what was copied. A later copy continues there.
    pub(crate) fn close(self) -> Result<(), LogError> {
        self.log.close()
    }
}

impl Replica {
    fn incoming(&self) -> LogDir {
        let root = &self.folder.root;
        LogDir { path: root.path.join(RAFT_DIR).join("incoming"), ..root.clone() }
    }

    /// Removes what was copied.
    pub(crate) fn discard_copies(&self) -> Result<(), LogError> {
        self.folder.remove_tree(&self.incoming().path)
    }

    /// Frees the space of the records and the copies that the cluster has removed before this snapshot.
    pub(crate) fn trim_to(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let applier = self.applier.lock();
        if self.state().next_index() >= snapshot.next_index() {
            return Ok(());
        }
        let logs = self.state().logs.clone();
        for (id, log) in logs {
            log.trim(snapshot.logs.get(&id).map_or(Offset(u64::MAX), |kept| kept.extent.lowest));
        }
        drop(applier);
        let LogDir { fs, path } = self.incoming();
        let is_needed =
            |id| snapshot.logs.get(&id).is_some_and(|log| self.needs_copy(id, log.extent));
        // Without the folder there are no copies.
        for copy in fs.list(&path).unwrap_or_default() {
            if !LogId::parse(&copy.name).is_some_and(is_needed) {
                self.folder.remove_tree(&path.join(copy.name))?;
            }
        }
        self.checkpoint()
    }

    /// Whether a log in a snapshot needs new segments here, be they empty.
    pub(crate) fn needs_copy(&self, id: LogId, extent: Extent) -> bool {
        self.log(id).is_none_or(|log| log.extent().next != extent.next)
    }

    /// The records of a log in a snapshot that this node lacks.
    pub(crate) fn lacks(&self, id: LogId, extent: Extent) -> Range<Offset> {
        let next = self.log(id).map_or(extent.lowest, |log| log.extent().next);
        next.clamp(extent.lowest, extent.next)..extent.next
    }

    /// Begins to copy what a log lacks of its `extent` in a snapshot, or continues an earlier copy.
    pub(crate) fn copy(&self, entry: &LogEntry, extent: Extent) -> Result<LogCopy, LogError> {
        let missing = self.lacks(entry.id, extent);
        let incoming = self.incoming();
        let dir = LogDir { path: incoming.path.join(entry.id.to_string()), ..incoming.clone() };
        let config = entry.settings.apply_to(&self.config.log);
        let config = LogConfig { initial_offset: missing.start, observer: None, ..config };
        let open = || {
            self.folder.create(&incoming)?;
            self.folder.create(&dir)?;
            open_unsynced(&dir, config.clone())
        };
        let mut log = open()?;
        let continues = (log.lowest_offset()..=log.next_offset()).contains(&missing.start);
        if !continues || log.refusal().is_some() {
            drop(log);
            self.folder.remove_tree(&dir.path)?;
            log = open()?;
        }
        // The snapshot of a new leader may be older than the last one.
        log.truncate_after(missing.end.min(log.next_offset()))?;
        log.commit(missing.start);
        log.truncate_before(missing.start)?;
        Ok(LogCopy {
            log,
            end: missing.end,
            buffer: WriteBuffer::default(),
            bytes_since_sync_request: 0,
        })
    }

    /// Installs a snapshot that is ahead of the applied entry, and whose records were copied. Any failure is final.
    pub(crate) fn install(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        let _applier = self.applier.lock();
        self.check_working()?;
        self.replace_state(snapshot).map_err(|failure| self.fail(failure))
    }

    fn replace_state(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let old = self.state().logs.clone();
        // Readers wait, since the files of a log don't fit its extent meanwhile.
        let mut paused = BTreeMap::from_iter(old.iter().map(|(id, log)| (*id, log.exclusive())));
        for (id, files) in &mut paused {
            self.close_log(&old[id], files)?;
        }
        let mut checkpoint = Checkpoint { is_installed: true, ..snapshot.clone() };
        for entry in snapshot.catalog.logs() {
            checkpoint.logs.insert(entry.id, self.complete(snapshot, entry)?);
        }
        self.save(checkpoint)?;
        self.join_wal()?;
        let checkpoint = self.durable();
        let mut logs = BTreeMap::new();
        for entry in checkpoint.catalog.logs() {
            let dir = self.folder.log_dir(&entry.name, entry.id);
            let stored = checkpoint.logs[&entry.id];
            roll_back(&dir, &stored)?;
            let segments = check_log(&self.folder.root, &dir, &stored)?;
            let log = match old.get(&entry.id).zip(paused.get_mut(&entry.id)) {
                Some((log, files)) => {
                    **files = Files::Closed(segments);
                    log.producers.forget();
                    log.set_extent(stored.extent);
                    Arc::clone(log)
                }
                None => {
                    let key = (entry.name.clone(), entry.id);
                    AppliedLog::new(key, dir, stored.extent, segments, &self.producer_budget)
                }
            };
            logs.insert(entry.id, log);
        }
        let mut deleted =
            Vec::from_iter(old.values().filter(|log| !logs.contains_key(&log.id)).cloned());
        deleted.iter().for_each(|log| log.mark_deleted());
        let replaced = std::mem::replace(&mut *self.state(), State::at(checkpoint, logs));
        drop(paused);
        deleted.extend(replaced.deleted);
        deleted.iter().try_for_each(|log| self.remove_deleted(log))?;
        self.discard_copies()?;
        self.with_log(&self.default, |_| Ok(()))
    }

    /// Adds the copied records to a closed log, durably, and returns where it ends then.
    fn complete(&self, snapshot: &Checkpoint, entry: &LogEntry) -> Result<StoredLog, LogError> {
        let mut extent = snapshot.logs[&entry.id].extent;
        let own = self.log(entry.id).map(|log| log.extent());
        // A snapshot of protocol 1 has no timestamp, and may start below the lowest offset.
        let Extent { lowest, last_timestamp_us, .. } = own.unwrap_or_default();
        extent.lowest = extent.lowest.max(lowest);
        extent.last_timestamp_us = extent.last_timestamp_us.max(last_timestamp_us);
        let dir = match own {
            Some(_) => self.folder.log_dir(&entry.name, entry.id),
            None => self.create_dir(&entry.name, entry.id)?,
        };
        if self.needs_copy(entry.id, extent) {
            let copy = self.copy(entry, snapshot.logs[&entry.id].extent)?;
            if !copy.missing().is_empty() {
                return Err(self.damaged(format!("its copy of log `{}` is incomplete", entry.name)));
            }
            match own.filter(|own| own.next > copy.log.lowest_offset()) {
                // This node has applied entries since the copy began.
                Some(_) => append_rest(&copy, &dir, self.config_of(&entry.name, Offset(0)))?,
                None => move_segments(copy, &dir)?,
            }
        }
        // The store of a closed segment ends with its last record.
        let segment = dir.list()?.segments.last().map_or(extent.next, |last| last.base);
        let path = dir.store_path(segment);
        let (_, position) =
            dir.fs.identify(&path).map_err(|error| LogError::io("stat", &path, error))?;
        Ok(StoredLog { extent, segment, position })
    }
}

fn append_rest(copy: &LogCopy, dir: &LogDir, config: LogConfig) -> Result<(), LogError> {
    let log = open_unsynced(dir, config)?;
    let mut buffer = WriteBuffer::default();
    while log.next_offset() < copy.end {
        let frames = copy.log.read_frames(log.next_offset()..copy.end)?;
        log.append_frames(&frames.bytes, None, &mut buffer)?;
    }
    log.close()
}

fn move_segments(copy: LogCopy, to: &LogDir) -> Result<(), LogError> {
    let from = copy.log.dir().clone();
    copy.close()?;
    for base in from.list()?.segments.iter().map(|files| files.base) {
        for (old, new) in [
            (from.store_path(base), to.store_path(base)),
            (from.index_path(base), to.index_path(base)),
        ] {
            to.fs.rename(&old, &new).map_err(|error| LogError::io("rename to", &new, error))?;
        }
    }
    to.sync()
}
