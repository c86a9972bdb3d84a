//! Lets a node that lags catch up from a snapshot. The node first copies the records that it lacks into
//! `raft/incoming/`, which doesn't change its state. It then installs the snapshot: it renames the copied segments into
//! its logs, and replaces its checkpoint.
//!
//! A node may carry out a committed trim or deletion before it applies that entry. The records have to go in any case,
//! and the entry then merely has less to do. So before the node copies, it frees the records that the snapshot no
//! longer has. While it copies, it skips the records that the cluster has removed since the snapshot was taken.
//!
//! Invariant: if the source has purged delete markers from the copied records, the copy begins at the log's lowest
//! offset and replaces the whole log. The node can't keep its own older records, because they may include values that
//! those markers have deleted.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;

use super::applied_log::AppliedLog;
use super::cut_back::roll_back;
use super::damaged_log::check_segments;
use super::log_files::open_unsynced;
use super::{Replica, State, replacing};
use crate::log::catalog::{Catalog, Checkpoint, Extent, LogEntry, StoredLog};
use crate::log::copies::receiver::Receiver;
use crate::log::directory::open_logs::Files;
use crate::log::log::Log;
use crate::log::packing::options::MAX_ACTIVE_BYTES;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::system::dir::{LogDir, RAFT_DIR};
use crate::log::types::{LogConfig, LogError, LogId, Offset};

/// The records of one log that are being copied.
#[derive(Debug)]
pub(crate) struct LogCopy {
    receiver: Receiver,
    /// The offsets of the log in the snapshot.
    offsets: Range<Offset>,
    /// The log's stable offset in the snapshot.
    stable: Offset,
}

impl LogCopy {
    /// The offsets that remain to be copied.
    pub(crate) fn missing(&self) -> Range<Offset> {
        self.receiver.next()..self.offsets.end
    }

    /// Whether the copy takes batches of lz4 and snappy whole.
    pub(crate) const fn keeps_fast_codecs(&self) -> bool {
        self.receiver.keeps_fast_codecs
    }

    /// Whether the log has to be copied again with [`Replica::copy_afresh`], instead of appending these frames.
    pub(crate) fn is_stale_for(&self, frames: &Frames) -> bool {
        let continues_own = self.receiver.log.first_readable() > self.offsets.start;
        continues_own && frames.purged_to > Offset(0) || self.receiver.is_stale_for(frames)
    }

    /// Whether the source has compacted beyond the snapshot's stable offset. It may then have removed records whose
    /// successors can't be read in this snapshot, so the node needs a later one.
    pub(crate) fn needs_later_snapshot(&self) -> bool {
        self.receiver.whole_at() > self.stable
    }

    /// Whether the source had purged delete markers from the copied records.
    fn lacks_markers(&self) -> bool {
        self.receiver.log.pack_status().purged_to > Offset(0)
    }

    pub(crate) fn append(&mut self, frames: &Frames) -> Result<(), LogError> {
        debug_assert!(!self.is_stale_for(frames), "the copy would keep keys that are deleted");
        // The peer's active segment is compressed here, too. The peer will soon pack it, whereas this node packs
        // nothing until all logs are copied.
        if self.receiver.compresses {
            self.receiver.append_packed(frames)
        } else {
            self.receiver.append(frames)
        }
    }

    /// Saves the producer table of the source, after the last frames. Those don't show the producers of records that
    /// were removed, evicted or compacted.
    pub(crate) fn save_producers(&mut self, table: &[u8]) -> Result<(), LogError> {
        self.receiver.save_producers(table)
    }

    /// Syncs and closes the copy. A later call of [`Replica::copy`] continues from its end.
    pub(crate) fn close(mut self) -> Result<(), LogError> {
        self.receiver.end_pack()?;
        self.receiver.log.close()
    }
}

impl Replica {
    pub(super) fn incoming(&self) -> LogDir {
        let root = &self.folder.root;
        LogDir { path: root.path.join(RAFT_DIR).join("incoming"), ..root.clone() }
    }

    /// Removes what was copied.
    pub(crate) fn discard_copies(&self) -> Result<(), LogError> {
        self.folder.remove_tree(&self.incoming().path)
    }

    /// Frees disk space before a snapshot is copied: removes the records that the snapshot no longer has, and the
    /// earlier copies that it doesn't need.
    pub(crate) fn trim_to(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let applier = self.applier.lock();
        if self.state().next_index() >= snapshot.next_index() {
            return Ok(());
        }
        let logs = self.state().logs.clone();
        for (id, log) in logs {
            log.trim(
                snapshot.logs.get(&id).map_or(Offset(u64::MAX), |kept| kept.extent.first_local),
            );
        }
        drop(applier);
        let LogDir { fs, path } = self.incoming();
        let is_needed =
            |id| snapshot.logs.get(&id).is_some_and(|log| self.needs_copy(id, log.extent));
        // If the folder doesn't exist, there are no copies to remove.
        for copy in fs.list(&path).unwrap_or_default() {
            if !LogId::parse(&copy.name).is_some_and(is_needed) {
                self.folder.remove_tree(&path.join(copy.name))?;
            }
        }
        self.checkpoint()
    }

    /// Whether this node needs a copy for a log of a snapshot: it lacks the log, or its own log ends at a different
    /// offset. The copy may have no records, and only provide an empty segment at the right offset.
    pub(crate) fn needs_copy(&self, id: LogId, extent: Extent) -> bool {
        self.log(id).is_none_or(|log| log.extent().append_offset != extent.append_offset)
    }

    /// The records of a log in a snapshot that this node lacks.
    pub(crate) fn lacks(&self, id: LogId, extent: Extent) -> Range<Offset> {
        let next = self.log(id).map_or(extent.first_local, |log| log.extent().append_offset);
        next.clamp(extent.first_local, extent.append_offset)..extent.append_offset
    }

    /// Begins to copy what a log lacks of its `extent` in a snapshot, or continues an earlier copy. `catalog` is that
    /// of the snapshot.
    pub(crate) fn copy(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
    ) -> Result<LogCopy, LogError> {
        let missing = self.lacks(entry.id, extent);
        let copy = self.open_copy(catalog, entry, extent, missing.start)?;
        let log = &copy.receiver.log;
        let start = if copy.lacks_markers() { extent.first_local } else { missing.start };
        let continues = (log.first_readable()..=log.append_offset()).contains(&start);
        // An earlier copy may reach beyond this snapshot, because a new leader's snapshot can be older than the
        // previous leader's. Plain segments are then truncated. Packs can't be, so a copy with packs starts again.
        let is_too_long = log.append_offset() > missing.end;
        if !continues || log.refusal().is_some() || is_too_long && log.pack_status().n_packs > 0 {
            drop(copy);
            self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
            return self.open_copy(catalog, entry, extent, missing.start);
        }
        if is_too_long {
            log.truncate_after(missing.end)?;
        }
        log.commit(start);
        log.truncate_before(start)?;
        Ok(copy)
    }

    /// Discards a stale copy, and begins one of all the log's records.
    pub(crate) fn copy_afresh(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
    ) -> Result<LogCopy, LogError> {
        self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
        self.open_copy(catalog, entry, extent, extent.first_local)
    }

    fn copy_dir(&self, id: LogId) -> LogDir {
        let incoming = self.incoming();
        LogDir { path: incoming.path.join(id.to_string()), ..incoming }
    }

    fn open_copy(
        &self,
        catalog: &Catalog,
        entry: &LogEntry,
        extent: Extent,
        initial_offset: Offset,
    ) -> Result<LogCopy, LogError> {
        let dir = self.copy_dir(entry.id);
        let mut config = entry.settings.apply_to(&self.config.log);
        let compresses = catalog.is_compressed(entry, self.compresses());
        if compresses {
            config.segment_bytes = config.segment_bytes.min(MAX_ACTIVE_BYTES);
        }
        self.folder.create(&self.incoming())?;
        self.folder.create(&dir)?;
        let log = open_unsynced(&dir, LogConfig { initial_offset, observer: None, ..config })?;
        let mut receiver = Receiver::new(Arc::new(log));
        receiver.compresses = compresses;
        receiver.keeps_fast_codecs =
            catalog.keeps_fast_codecs(entry, self.compresses(), self.size_limit());
        receiver.layout = catalog.pack_layout(entry);
        let offsets = extent.first_local..extent.append_offset;
        let stable = extent.stable_offset(entry.numbers.stable_limit());
        Ok(LogCopy { receiver, offsets, stable })
    }

    /// Installs a snapshot that is ahead of the applied entry, and whose records have been copied. Any failure stops
    /// the applier until the node restarts.
    pub(crate) fn install(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        let _applier = self.applier.lock();
        self.check_working()?;
        self.replace_state(snapshot).map_err(|failure| self.fail(failure))
    }

    fn replace_state(&self, snapshot: &Checkpoint) -> Result<(), LogError> {
        let old = self.state().logs.clone();
        // Lock all logs against readers, because a log's files and its offsets in memory disagree during the
        // installation.
        let mut paused = BTreeMap::from_iter(old.iter().map(|(id, log)| (*id, log.exclusive())));
        for (id, files) in &mut paused {
            self.close_log(&old[id], files)?;
        }
        self.sync_new_logs(old.values().filter(|log| snapshot.logs.contains_key(&log.id)))?;

        let mut checkpoint = Checkpoint { is_installed: true, ..snapshot.clone() };
        for entry in snapshot.catalog.stored_logs() {
            let closed = paused.get(&entry.id).map(|files| &**files);
            checkpoint.logs.insert(entry.id, self.complete(snapshot, entry, closed)?);
        }
        self.save(checkpoint)?;
        self.join_wal()?;
        let checkpoint = self.durable();
        self.finish_replacements()?;

        let mut logs = BTreeMap::new();
        let mut damaged = Vec::new();
        for entry in checkpoint.catalog.stored_logs() {
            let dir = self.folder.log_dir(&entry.name, entry.id);
            let stored = checkpoint.logs[&entry.id];
            roll_back(&dir, &stored)?;
            let segments = check_segments(&self.folder.root, &dir, &stored, &self.config)?;
            damaged.extend(segments.is_none().then_some(entry.id));
            let segments = segments.unwrap_or_else(|| vec![stored.last_segment()]);

            let log = match old.get(&entry.id).zip(paused.get_mut(&entry.id)) {
                Some((log, files)) => {
                    **files = Files::Closed(segments.clone());
                    log.producers.forget();
                    log.set_extent(stored.extent);
                    Arc::clone(log)
                }
                None => {
                    let key = (entry.name.clone(), entry.id);
                    AppliedLog::new(
                        key,
                        dir,
                        stored.extent,
                        segments.clone(),
                        &self.producer_budget,
                    )
                }
            };
            log.adopt_stores(&segments);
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
        self.open_default_and(&damaged)
    }

    /// Adds the copied records to a closed log, durably, and returns the log's new end for the checkpoint.
    /// `closed` has the log's files, unless the log is new to this node.
    fn complete(
        &self,
        snapshot: &Checkpoint,
        entry: &LogEntry,
        closed: Option<&Files>,
    ) -> Result<StoredLog, LogError> {
        let mut extent = snapshot.logs[&entry.id].extent;
        let log = self.log(entry.id);
        let old = log.as_deref().zip(closed);
        let own = log.as_ref().map(|log| log.extent());
        // A snapshot of protocol 1 has no timestamp, and may start below this node's lowest offset. So keep the
        // node's own values where they are higher.
        let Extent { first_local, last_timestamp_us, .. } = own.unwrap_or_default();
        extent.first_local = extent.first_local.max(first_local);
        extent.last_timestamp_us = extent.last_timestamp_us.max(last_timestamp_us);
        let mut dir = self.folder.log_dir(&entry.name, entry.id);
        if own.is_none() {
            self.folder.create(&self.folder.dir)?;
            self.folder.create(&dir)?;
        }
        // The log's files may be damaged, so they don't say where it ends.
        if let Some((log, closed)) = old
            && !self.needs_copy(entry.id, extent)
        {
            self.install_outcomes(entry, &dir)?;
            return Ok(StoredLog { extent, ..log.stored_in(closed) });
        }

        let copy = self.copy(&snapshot.catalog, entry, snapshot.logs[&entry.id].extent)?;
        if !copy.missing().is_empty() || copy.needs_later_snapshot() {
            return Err(self.damaged(format!(
                "the copy of log `{}` that it fetched for a snapshot is incomplete",
                entry.name
            )));
        }
        match old.filter(|(log, _)| log.extent().append_offset > copy.receiver.log.first_readable())
        {
            Some((log, _)) if copy.lacks_markers() && !entry.name.is_default() => {
                // The copy replaces all stores of the log.
                log.as_ref().set_first_frames(Default::default());
                copy.close()?;
                dir = replacing::stage(&self.copy_dir(entry.id), &dir, snapshot)?;
            }
            // This node has applied entries since the copy began, so the copy overlaps the log. Append only the
            // records that the log still lacks.
            Some((log, closed)) => append_rest(&copy, self.open_files(log, closed)?)?,
            None => move_segments(copy, &dir)?,
        }
        move_producers(&self.copy_dir(entry.id), &dir)?;
        // Remove an overlapping copy now, so that only one log at a time is on the disk twice.
        self.folder.remove_tree(&self.copy_dir(entry.id).path)?;
        self.install_outcomes(entry, &dir)?;
        // Closing the log has cut off the preallocated space, so the store's length is the position after its last
        // record.
        let segment = dir.list()?.segments.last().map_or(extent.append_offset, |last| last.base);
        let path = dir.store_path(segment);
        let (_, position) =
            dir.fs.identify(&path).map_err(|error| LogError::io("stat", &path, error))?;
        Ok(StoredLog { extent, segment, position })
    }
}

fn append_rest(copy: &LogCopy, log: Log) -> Result<(), LogError> {
    let mut own = Receiver::new(Arc::new(log));
    own.layout = copy.receiver.layout;
    while own.next() < copy.offsets.end {
        let rest = own.next()..copy.offsets.end;
        own.append(&copy.receiver.log.read_frames_as(rest, FrameForm::WholeBatches)?)?;
    }
    own.end_pack()?;
    own.log.close()
}

/// Replaces a log's producer table with that of its copy, if the copy has one. This comes before the snapshot's
/// checkpoint, so that no installed log lacks its table. After a crash in between, the table is ahead of the log and is
/// discarded, and the next snapshot brings another.
fn move_producers(from: &LogDir, to: &LogDir) -> Result<(), LogError> {
    let new = to.producers_path();
    match to.fs.rename(&from.producers_path(), &new) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(LogError::io("rename to", &new, error)),
        Ok(()) => to.sync(),
    }
}

fn move_segments(copy: LogCopy, to: &LogDir) -> Result<(), LogError> {
    let from = copy.receiver.log.dir().clone();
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
