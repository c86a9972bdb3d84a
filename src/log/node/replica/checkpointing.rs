//! Takes checkpoints while the applier keeps running, and decides how much of the WAL may be purged after them.

use std::sync::Arc;
use std::time::Duration;

use super::Replica;
use super::applied_log::AppliedLog;
use super::producers::TableCopies;
use crate::log::catalog::{Checkpoint, StoredLog};
use crate::log::node::wal::Boundary;
use crate::log::raft::RaftDir;
use crate::log::system::overlap::overlap_syncs;
use crate::log::types::{LogError, Offset, check_removal};

/// How long an applied entry may wait for a checkpoint.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// How long the WAL keeps old entries for followers that lag. The time is limited because those entries may hold
/// records that have since been trimmed or deleted.
const MAX_WAL_AGE: Duration = Duration::from_secs(3600);

/// A smaller WAL isn't worth the checkpoint and the new segment that it takes to release it early.
const MIN_RELEASED_BYTES: u64 = 4 << 20;

/// The state at the applied entry.
struct Captured {
    checkpoint: Checkpoint,
    logs: Vec<(Arc<AppliedLog>, StoredLog)>,
    deleted: Vec<Arc<AppliedLog>>,
    /// The producer tables that have changed since they were saved.
    tables: TableCopies,
    /// The bytes that compression has saved in the entries between the last checkpoint and this one.
    saved_bytes: u64,
}

impl StoredLog {
    /// Whether the active segment has trimmed records. It has to be sealed before it can be removed.
    fn needs_sealing(&self) -> bool {
        self.segment < self.extent.first_local
    }
}

fn is_older(timestamp_us: Option<u64>, age: Duration, now_us: u64) -> bool {
    timestamp_us.is_some_and(|at| Duration::from_micros(now_us.saturating_sub(at)) >= age)
}

impl Replica {
    /// Whether a checkpoint is due, which it is in these cases:
    ///
    /// - The last checkpoint came from a snapshot.
    /// - A log was created, deleted or trimmed. Its files are listed or removed only by a checkpoint.
    /// - A newer format was first used. Commands and the previous release learn of that from the checkpoint.
    /// - The WAL has a damaged segment, which can be purged only behind a checkpoint.
    /// - The producer tables of closed logs exceed the memory budget. Only those that a checkpoint has saved can go.
    /// - The entries since the last checkpoint are so large or so old that a restart would have much to replay.
    ///   Their size is counted without compression.
    pub(crate) fn needs_checkpoint(&self, now_us: u64) -> bool {
        let (durable, next_index, reshaped_before, saved_bytes) = {
            let state = self.state();
            let durable = Arc::clone(&state.durable);
            (durable, state.next_index(), state.reshaped_before, state.saved_bytes)
        };
        let has_new_format = || self.state().catalog.has_new_feature(&durable.catalog);
        let is_behind = || {
            let start = self.wal.start_of(durable.next_index());
            start.and_then(|start| self.wal.lag_from(start)).map_or(true, |lag| {
                lag.store_bytes + saved_bytes >= self.config.wal_bytes / 4
                    || is_older(lag.oldest_us, MAX_WAIT, now_us)
            })
        };
        durable.is_installed
            || reshaped_before > durable.next_index()
            || durable.logs.values().any(StoredLog::needs_sealing)
            || next_index > durable.next_index() && self.damaged_wal_segment().is_some()
            || next_index > durable.next_index()
                && (self.producer_budget.is_exceeded_by_closed_logs()
                    || has_new_format()
                    || is_behind())
    }

    /// By how much the WAL may grow before it is purged.
    pub(crate) fn wal_room_bytes(&self) -> u64 {
        self.config.wal_bytes.saturating_sub(self.wal.records().size_bytes())
    }

    /// Makes the applied state durable, and then removes the files of what was trimmed or deleted. If this fails
    /// because the disk is full, it can be called again.
    pub(crate) fn checkpoint(&self) -> Result<(), LogError> {
        let _checkpointing = self.checkpointing.lock();
        self.check_working()?;

        let logs = Vec::from_iter(self.state().logs.values().cloned());
        for log in logs.iter().filter(|log| log.stored().needs_sealing()) {
            // Continue if sealing fails. On a full disk, this checkpoint may be what frees space, by removing the other
            // segments. The sync below reports any other failure.
            let _ = self.ballast.retry(|| self.seal(log));
        }

        let Some(Captured { checkpoint, logs, deleted, tables, saved_bytes }) = self.capture()?
        else {
            return Ok(());
        };
        let durable = self.durable();
        if checkpoint == *durable {
            return Ok(());
        }

        // A leader may have applied an entry that only its followers have synced. Sync the WAL, so that the checkpoint
        // never gets ahead of it.
        self.wal.sync()?;
        let written = logs.iter().filter(|(log, now)| durable.logs.get(&log.id) != Some(now));
        let written = Vec::from_iter(written.map(|(log, _)| log));
        overlap_syncs(&written, |log| log.sync().map_err(|failure| self.fail(failure)))?;
        self.sync_new_logs(logs.iter().map(|(log, _)| log))?;
        self.check_working()?;
        debug_assert!(
            logs.iter().all(|(log, stored)| log.is_durable_to(stored.extent.append_offset)),
            "a power cut would take records that the checkpoint counts on"
        );

        self.save(checkpoint)?;
        self.state().deleted.drain(..deleted.len());
        self.state().saved_bytes -= saved_bytes;

        // Save the producer tables before removing segments, because a saved table is valid only while the log still
        // has all records after it. Tables that don't fit on the disk are tried again after the removals.
        let unsaved = self.save_producers(tables);
        // Deleted logs go first, since removing them needs no free space.
        deleted.iter().try_for_each(|log| self.remove_deleted(log))?;
        let removed = logs.iter().try_for_each(|(log, stored)| self.remove_trimmed(log, stored));
        self.save_producers(unsaved);
        self.save_deletions();
        removed
    }

    pub(super) fn save(&self, checkpoint: Checkpoint) -> Result<(), LogError> {
        let raft = RaftDir::of(&self.folder.root);
        let saved = self.ballast.retry_checkpoint(|| checkpoint.save(&raft));
        saved.map_err(|error| if error.is_full_disk() { error } else { self.fail(error) })?;
        self.state().durable = Arc::new(checkpoint);
        Ok(())
    }

    /// Pauses the applier, and copies the state that the checkpoint will record. Returns `None` if a full disk has left
    /// an entry half applied.
    fn capture(&self) -> Result<Option<Captured>, LogError> {
        let applier = self.applier.lock();
        if applier.n_executed > 0 {
            return Ok(None);
        }

        let Boundary { last, membership, .. } = self.applied_boundary()?;
        let state = self.state();
        let last_round = state.last_round;
        let n_appended = state.n_appended;
        let saved_bytes = state.saved_bytes;
        let catalog = Arc::clone(&state.catalog);
        let deleted = state.deleted.clone();
        let logs = Vec::from_iter(state.logs.values().cloned());
        drop(state);

        let copy =
            |log: &Arc<AppliedLog>| Some((Arc::clone(log), log.producers.copy_if_changed()?));
        let tables = logs.iter().filter_map(copy).collect();
        let logs = Vec::from_iter(logs.iter().map(|log| (Arc::clone(log), log.stored())));
        let stored = logs.iter().map(|(log, stored)| (log.id, *stored)).collect();

        let is_installed = false;
        let checkpoint = Checkpoint {
            last,
            membership,
            last_round,
            n_appended,
            is_installed,
            catalog,
            logs: stored,
        };
        Ok(Some(Captured { checkpoint, logs, deleted, tables, saved_bytes }))
    }

    /// The last applied entry, and the membership as of that one.
    pub(crate) fn applied_boundary(&self) -> Result<Boundary, LogError> {
        self.applied().map_or(Ok(Boundary::default()), |applied| self.wal.boundary_after(applied))
    }

    fn remove_trimmed(&self, log: &Arc<AppliedLog>, stored: &StoredLog) -> Result<(), LogError> {
        // Keep the checkpoint's last segment even if it has been sealed since, because a restart cuts the log back into
        // it.
        let before = stored.extent.first_local.min(stored.segment);
        if log.second_base().is_none_or(|second| second > before) {
            return Ok(());
        }
        let is_covered =
            self.durable().logs.get(&log.id).is_some_and(|it| before <= it.extent.first_local);
        if let Err(failure) = check_removal(is_covered, "the node's checkpoint still has them") {
            failure.report();
            tracing::error!(log = log.name.as_str(), "{failure}");
            return Ok(());
        }
        let remove = || self.with_log(log, |log| log.truncate_before(before));
        match self.ballast.retry_checkpoint(remove) {
            Err(_) if log.check_exists().is_err() => Ok(()),
            removed => removed.map(drop),
        }
    }

    pub(super) fn remove_deleted(&self, log: &AppliedLog) -> Result<(), LogError> {
        debug_assert!(
            !self.durable().logs.contains_key(&log.id),
            "a restart would miss a log of its checkpoint"
        );
        self.discard_log(log);
        self.folder.remove(&log.dir.path)
    }

    /// Prepares to release the WAL early, which no peer needs below the entry `needed_from`: seals its active segment,
    /// unless that is small. Returns the index of the last sealed entry, if neither a peer nor the applier needs it.
    /// The caller may purge up to that entry once a checkpoint covers it.
    pub(crate) fn prepare_release(&self, needed_from: u64) -> Result<Option<u64>, LogError> {
        let wal = self.wal.records();
        if wal.size_bytes() < MIN_RELEASED_BYTES {
            return Ok(None);
        }
        if wal.segments().last().is_some_and(|active| active.store_bytes >= MIN_RELEASED_BYTES) {
            self.wal.seal()?;
        }
        let [.., sealed, _active] = &wal.segments()[..] else { return Ok(None) };
        let last = self.wal.entry_of(Offset(sealed.next_offset.0.saturating_sub(1)))?.index;
        Ok((last < needed_from.min(self.state().next_index())).then_some(last))
    }

    /// The base offset of the newest segment that is known to be damaged, while the WAL still has it.
    pub(super) fn damaged_wal_segment(&self) -> Option<Offset> {
        let base = self.wal.damage.lock().as_ref()?.0;
        (self.wal.log().view().segments().first()?.base <= base).then_some(base)
    }

    /// Returns the index of the last entry that may be purged from the WAL. Only whole segments that the checkpoint
    /// covers are purged, and only while the WAL exceeds its size limit, or they are older than `MAX_WAL_AGE`, or one is
    /// damaged. This also seals an active segment that has become old or damaged, so that it can be purged later.
    pub(crate) fn purge_limit(&self, now_us: u64) -> Result<Option<u64>, LogError> {
        let wal = self.wal.records();
        let durable = self.durable();
        let has_age =
            |offset, age| Ok::<_, LogError>(is_older(self.wal.time_of(offset)?, age, now_us));
        let damaged = self.damaged_wal_segment();
        if let Some(active) = wal.segments().last()
            && (damaged == Some(active.base_offset)
                || has_age(active.base_offset, MAX_WAL_AGE / 4)?)
        {
            self.wal.seal()?;
        }

        let segments = wal.segments();
        let end = self.wal.start_of(durable.next_index())?;
        let mut n_bytes = wal.size_bytes();
        let mut last = None;
        for segment in &segments[..segments.len().saturating_sub(1)] {
            let newest = Offset(segment.next_offset.0.saturating_sub(1));
            let must_go = n_bytes > self.config.wal_bytes
                || damaged.is_some_and(|it| segment.base_offset <= it);
            if segment.next_offset > end || !must_go && !has_age(newest, MAX_WAL_AGE)? {
                break;
            }
            n_bytes = n_bytes.saturating_sub(segment.store_bytes + segment.index_bytes);
            last = Some(newest);
        }

        match last.map(|last| self.wal.entry_of(last)).transpose() {
            Err(LogError::Corrupt(_)) => Ok(durable.last.map(|last| last.index)),
            found => {
                let index = found?.map(|entry| entry.index);
                debug_assert!(
                    index < Some(durable.next_index()),
                    "a restart would miss entries that no checkpoint covers"
                );
                Ok(index)
            }
        }
    }
}
