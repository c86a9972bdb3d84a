//! Tracks the compacted partitions whose copies `--accept-loss` has discarded, until they are copied again.
//!
//! Invariant: the backup is marked as incomplete for as long as such a partition lacks keys, also after a kill.

use std::collections::BTreeMap;

use super::super::session::Session;
use super::partition::Partition;
use crate::cli::reporting::failure::Failure;
use crate::log::{Cursor, LogName};

/// The copies that this run has discarded, and hasn't replaced yet.
#[derive(Default)]
pub(super) struct Discarded {
    /// The cursors that each copy had. Kafka may not tell the offsets of all these groups again.
    cursors: BTreeMap<LogName, Vec<Cursor>>,
    /// Whether the backup is marked as incomplete only because of these copies.
    has_marked: bool,
}

impl Discarded {
    /// Deletes a log from the backup.
    pub(super) fn delete(&mut self, session: &Session<'_>, name: &LogName) -> Result<(), Failure> {
        let backup = session.backup;
        self.has_marked |= !session.own(backup.is_incomplete())?;
        session.own(backup.mark_incomplete())?;
        let catalog = session.own(backup.catalog())?;
        let cursors = self.cursors.entry(name.clone()).or_default();
        if let Ok(log) = catalog.get(name) {
            cursors.extend(log.cursors().cloned());
        }
        session.own(backup.delete(name))
    }

    /// Gives their cursors back to the partitions that were copied again. After the last one, it removes the mark.
    pub(super) fn finish(
        &mut self,
        session: &Session<'_>,
        partitions: &[Partition],
    ) -> Result<(), Failure> {
        let mut entries = Vec::new();
        for partition in partitions.iter().filter(|partition| partition.failure.is_none()) {
            let Some(mut cursors) = self.cursors.remove(&partition.entry.name) else { continue };
            for cursor in &mut cursors {
                cursor.offset = cursor.offset.min(partition.copied().end);
            }
            entries.push(partition.entry.with_cursors(cursors));
        }
        if !entries.is_empty() {
            session.own(session.backup.update(&entries))?;
        }
        if self.cursors.is_empty() && std::mem::take(&mut self.has_marked) {
            session.own(session.backup.mark_complete())?;
        }
        Ok(())
    }
}
