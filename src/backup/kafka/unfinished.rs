//! Tracks the compacted partitions whose copies may lack keys: those that are copied from their start, and those that
//! haven't caught up with Kafka's compaction.
//!
//! Invariant: the backup is marked as incomplete for as long as it has such a copy, also after a kill.

use std::collections::{BTreeMap, BTreeSet};

use super::partition::Partition;
use crate::backup::error::BackupError;
use crate::backup::session::Session;
use crate::log::{Cursor, LogId, LogName};

/// The copies that this run still has to finish.
#[derive(Default)]
pub(super) struct Unfinished {
    logs: BTreeSet<LogName>,
    /// The cursors that each discarded copy had. Kafka may not tell the offsets of all these groups again.
    cursors: BTreeMap<LogName, Vec<Cursor>>,
    /// Whether the backup is marked as incomplete only because of these copies.
    has_marked: bool,
}

impl Unfinished {
    /// Marks the backup as incomplete until a pass has copied these logs without a failure.
    pub(super) fn add(
        &mut self,
        session: &Session<'_>,
        logs: Vec<LogName>,
    ) -> Result<(), BackupError> {
        if logs.is_empty() {
            return Ok(());
        }
        self.logs.extend(logs);
        self.has_marked |= !session.own(session.backup.is_incomplete())?;
        session.own(session.backup.mark_incomplete())
    }

    /// Takes partitions of one topic out of the backup, so that they can be copied again. Only `--prune` deletes them.
    pub(super) fn discard(
        &mut self,
        session: &Session<'_>,
        partitions: &mut [&mut Partition],
    ) -> Result<(), BackupError> {
        self.add(session, partitions.iter().map(|it| it.entry.name.clone()).collect())?;
        let catalog = session.own(session.backup.catalog())?;
        let mut kept = Vec::new();
        for partition in partitions {
            let Ok(mut log) = catalog.get(&partition.entry.name).cloned() else { continue };
            self.cursors.entry(log.name.clone()).or_default().extend(log.cursors().cloned());
            if session.options.prunes || partition.copied().is_empty() {
                session.own(session.backup.delete(&log.name))?;
                partition.report.n_pruned += partition.copied().end.since(partition.copied().start);
            } else {
                log.id = LogId::random();
                partition.report.set_aside = Some(session.backup.path_of(&log));
                kept.push(log);
            }
        }
        session.set_aside(&kept, "has to be copied again")
    }

    /// Gives their cursors back to the discarded partitions that were copied again.
    pub(super) fn restore_cursors(
        &mut self,
        session: &Session<'_>,
        partitions: &[Partition],
    ) -> Result<(), BackupError> {
        let mut entries = Vec::new();
        for partition in partitions.iter().filter(|partition| partition.failure.is_none()) {
            let Some(mut cursors) = self.cursors.remove(&partition.entry.name) else { continue };
            for cursor in &mut cursors {
                cursor.offset = cursor.offset.min(partition.copied().end);
            }
            entries.push(partition.entry.with_cursors(cursors));
        }
        if !entries.is_empty() {
            session.own(session.backup.update(&entries, None))?;
        }
        Ok(())
    }

    /// Removes the mark once the last of the logs is copied. The caller must have stored their settings, because a
    /// server would apply a size limit that hasn't been raised yet.
    pub(super) fn finish(
        &mut self,
        session: &Session<'_>,
        partitions: &[Partition],
    ) -> Result<(), BackupError> {
        for partition in partitions.iter().filter(|partition| partition.failure.is_none()) {
            self.logs.remove(&partition.entry.name);
        }
        if self.logs.is_empty() && std::mem::take(&mut self.has_marked) {
            session.own(session.backup.mark_complete())?;
        }
        Ok(())
    }
}
