//! Deletes the copies of the logs that the source has deleted.
//!
//! A source that has lost its folder `logs/` begins a new catalog, which lacks those logs, too. So a log counts as
//! deleted only if the source's catalog is the one that had it. The evidence for that is a named log that the source
//! and the backup have under one id. The default log proves nothing, since it lies outside of that folder.

use std::collections::BTreeSet;

use super::BackupPass;
use crate::backup::error::BackupError;
use crate::backup::outcome::{Copied, Outcome};
use crate::backup::source;
use crate::log::{Catalog, LogEntry, LogId, LogName};
use crate::text::words::quoted;

impl BackupPass<'_> {
    /// Returns the logs that the source's catalog may never have had, and notes them durably. This has to come before
    /// the backup gets a new log, which would pass for evidence in the next run.
    pub(super) fn note_kept_logs(
        &self,
        catalog: &Catalog,
        listed: &[LogEntry],
        has_deleted: bool,
    ) -> Result<BTreeSet<LogId>, BackupError> {
        let is_named = |log: &&LogEntry| !log.name.is_default();
        let changes_named = has_deleted || listed.iter().any(|log| is_named(&log));
        if self.options.is_restore || catalog.n_named() == 0 || !changes_named {
            return Ok(BTreeSet::new());
        }

        let has_common = |logs: &[LogEntry]| {
            logs.iter().filter(is_named).any(|log| catalog.find(&log.name, Some(log.id)).is_ok())
        };
        // `--log` and `--exclude` may leave out all logs that the two have in common.
        let has_evidence = has_common(listed) || has_common(&source::logs(self.source, None)?);
        self.own(self.backup.change_kept_logs(|kept| {
            if !has_evidence {
                kept.extend(catalog.logs().filter(is_named).map(|log| log.id));
            }
            for log in listed {
                kept.remove(&log.id);
            }
        }))
    }

    /// With `--prune`, deletes the copies of the logs that the source lacks, apart from the `kept` ones. Otherwise the
    /// first pass prints a note about each of them.
    pub(super) fn prune_logs(
        &self,
        lacking: Vec<LogName>,
        kept: &BTreeSet<LogId>,
        is_first: bool,
        outcome: &mut Outcome,
    ) -> Result<(), BackupError> {
        // Don't prune after a mismatch. The source may have been restored from an older backup that never had these
        // logs, and these may be their only copies.
        let prunes = self.options.prunes && outcome.find_mismatch().is_none();
        let catalog = self.own(self.backup.catalog())?;
        let mut kept_topics = BTreeSet::new();
        for name in lacking {
            let kept_id = catalog.get(&name).ok().map(|log| log.id).filter(|id| kept.contains(id));
            match kept_id {
                Some(id) if prunes => {
                    let is_new = self.warned.lock().insert(id);
                    if is_new {
                        kept_topics.insert(name.topic_name());
                    }
                }
                None if prunes => {
                    self.own(self.backup.delete(&name))?;
                    outcome.logs.push(Copied { name, ..Copied::default() });
                }
                _ if is_first => {
                    self.observer
                        .note(&format!("the source no longer has {name}; the backup keeps it"));
                }
                _ => {}
            }
        }

        for topic in kept_topics {
            tracing::warn!(
                "topic {topic} isn't pruned, because nothing shows that the source has deleted it rather than lost it \
                 with its folder `logs`. If it was deleted, `proglog -d {} topics delete {topic} --yes` removes it \
                 from the backup",
                quoted(self.path.as_os_str())
            );
        }
        Ok(())
    }
}
