//! Removes the records and the logs that the source has removed.
//!
//! A source also lacks logs after a restore of one topic or of an older copy, and after damage to its catalog. So a log
//! counts as deleted only if the source has written down its id. A log with damage on either side isn't pruned, because
//! the damage may be why its source begins later.

use std::collections::BTreeSet;

use super::{BackupPass, Checked, Warning};
use crate::backup::error::BackupError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source::Bounds;
use crate::log::copies::backup::LogCopy;
use crate::log::{Catalog, LogEntry, LogId, LogName, Offset};
use crate::text::words::quoted;

impl BackupPass<'_> {
    /// Whether the run may remove records from this copy. Segments that the copy has lost are no obstacle once the
    /// source has removed them.
    pub(super) fn may_prune(&self, copy: &LogCopy, bounds: &Bounds) -> bool {
        let is_source_intact = bounds.damage.is_none() && bounds.removed_to == bounds.offsets.start;
        let is_copy_intact = copy.lost_end().is_none()
            && copy.lost_start().is_none_or(|lost| lost.end <= bounds.removed_to);
        self.options.prunes && is_source_intact && is_copy_intact
    }

    /// Removes the segments that the source has removed from the copies of these logs, and returns their starts.
    pub(super) fn prune_records(
        &self,
        logs: &[Checked],
    ) -> Result<Vec<(LogId, Offset)>, BackupError> {
        let mut starts = Vec::new();
        for log in logs.iter().filter(|log| log.has_prunable) {
            let mut copy = self.own(self.backup.open_log(&log.entry))?;
            let had_hole = copy.has_hole();
            let offsets =
                self.own(copy.prune(log.bounds.removed_to).and_then(|()| copy.finish()))?;
            // The count of pruned records begins after a hole.
            if had_hole {
                self.observer.note(&format!(
                    "log {}: the segments before the lost one are pruned, since the source has removed those records",
                    log.entry.name
                ));
            }
            starts.push((log.entry.id, offsets.start));
        }
        Ok(starts)
    }

    /// With `--prune`, deletes the copies of those `lacking` logs that the source has deleted, and warns of the others.
    /// Otherwise the first pass prints a note about each of them.
    pub(super) fn prune_logs(
        &self,
        lacking: &[LogName],
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        // Don't prune after a mismatch. The source may have been restored from an older backup that never had these
        // logs, and these may be their only copies.
        if !self.options.prunes || outcome.find_mismatch().is_some() {
            if is_first {
                for name in lacking {
                    let note = format!("the source no longer has {name}; the backup keeps it");
                    self.observer.note(&note);
                }
            }
            return Ok(());
        }
        if lacking.is_empty() {
            return Ok(());
        }

        let catalog = self.own(self.backup.catalog())?;
        let lacking = Vec::from_iter(lacking.iter().filter_map(|name| catalog.get(name).ok()));
        let ids = Vec::from_iter(lacking.iter().map(|log| log.id));
        let deleted_ids = BTreeSet::from_iter(self.source.deleted_among(&ids)?);
        let (deleted, kept): (Vec<_>, Vec<_>) =
            lacking.into_iter().partition(|log| deleted_ids.contains(&log.id));
        for log in deleted {
            self.own(self.backup.prune_log(log))?;
            outcome.logs.push(Copied { name: log.name.clone(), ..Copied::default() });
        }
        self.warn_of_kept(&kept, &*self.own(self.backup.catalog())?);
        Ok(())
    }

    /// Says once for each topic or partition that it is kept, and how to delete it.
    fn warn_of_kept(&self, kept: &[&LogEntry], catalog: &Catalog) {
        let kept_ids = BTreeSet::from_iter(kept.iter().map(|log| log.id));
        let mut topics = BTreeSet::new();
        for log in kept.iter().filter(|log| self.is_new_warning(log, Warning::Kept)) {
            let topic = log.name.topic_name();
            if topics.contains(&topic) {
                continue;
            }
            let is_whole = catalog.logs_of_topic(&topic).all(|log| kept_ids.contains(&log.id));
            let (kind, name) = if is_whole { ("topic", &topic) } else { ("log", &log.name) };
            let command = format!("{kind}s delete");
            let words = if name.as_str().starts_with('-') {
                format!("--yes -- {name}")
            } else {
                format!("{name} --yes")
            };
            tracing::warn!(
                "{kind} {name} isn't pruned: the source lacks it, but has no record of deleting it, so this may be \
                 its only copy. If it was deleted, `proglog -d {} {command} {words}` removes it from the backup",
                quoted(self.path.as_os_str())
            );
            if is_whole {
                topics.insert(topic);
            }
        }
    }
}
