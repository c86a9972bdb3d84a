//! The file `logs/kept-logs`, which has the ids of the logs that a backup never prunes. Its source's catalog may have
//! been lost together with them.
//!
//! The backup has to remember that. Once it has copied a log of the new catalog, nothing else tells the two apart.

use std::collections::BTreeSet;

use super::BackupDir;
use super::source_starts::{read_notes, write_notes};
use crate::log::base::types::{LogError, LogId};

const FILE: &str = "kept-logs";

impl BackupDir {
    /// Changes the ids durably, and returns the new ones. Ids that the catalog doesn't list are dropped.
    pub(crate) fn change_kept_logs(
        &self,
        change: impl FnOnce(&mut BTreeSet<LogId>),
    ) -> Result<BTreeSet<LogId>, LogError> {
        let folder = &self.logs.catalog().file.folder;
        let old = BTreeSet::from_iter(read_notes(folder, FILE)?.lines().filter_map(LogId::parse));
        let mut changed = old.clone();
        change(&mut changed);
        let catalog = self.catalog()?;
        let new =
            BTreeSet::from_iter(catalog.logs().map(|log| log.id).filter(|id| changed.contains(id)));
        if new != old {
            write_notes(folder, FILE, new.iter().map(|id| format!("{id}\n")))?;
        }
        Ok(new)
    }
}
