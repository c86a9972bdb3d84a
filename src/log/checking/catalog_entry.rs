//! Finds a log's entry in the catalog of its directory, together with the owners of its open transactions.

use crate::log::catalog::{CatalogFile, LogEntry, LogsFolder, OutcomeWatch};
use crate::log::system::dir::{BACKUP_ID_FILE, LogDir};
use crate::log::system::fs::Access;
use crate::log::types::{LogError, Offset};

/// A log's entry in the catalog of a standalone directory.
pub(super) struct CatalogEntry {
    pub(super) file: CatalogFile,
    pub(super) entry: LogEntry,
    /// The transactional ids whose open transactions the log has joined, each with its number.
    pub(super) owners: Vec<(String, u64)>,
    /// Whether `backup` has written the directory, and no transactional producer has used it since.
    pub(super) is_backup: bool,
}

impl CatalogEntry {
    /// `None` unless a readable catalog that can be changed lists the log.
    pub(super) fn find(dir: &LogDir) -> Result<Option<CatalogEntry>, LogError> {
        let Some((root, log_id)) = dir.as_named() else { return Ok(None) };
        if OutcomeWatch::new(dir, None).is_on_node()? {
            return Ok(None);
        }
        let file = CatalogFile::new(LogsFolder::of(&root));
        let catalog = match file.load() {
            Err(LogError::Catalog(_)) => return Ok(None),
            loaded => loaded?,
        };
        let Some(entry) = catalog.logs().find(|log| log.id == log_id).cloned() else {
            return Ok(None);
        };
        let owners = catalog.open_transactions().filter_map(|(id, state)| {
            let (_, number) = state.open.as_ref()?.logs.get(&entry.name)?;
            Some((id.to_owned(), *number))
        });
        let is_backup = !catalog.has_own_transactional_ids()
            && root.open_file(&root.path.join(BACKUP_ID_FILE), Access::Read).is_ok();
        Ok(Some(CatalogEntry { owners: owners.collect(), file, entry, is_backup }))
    }

    /// An open transaction that belongs to no transactional id, so that nothing can end it. Returns its number, and
    /// the offset at which it begins.
    pub(super) fn find_ownerless(&self) -> Option<(u64, Offset)> {
        let is_owned = |number| self.owners.iter().any(|(_, owned)| *owned == number);
        self.entry.numbers.open().find(|(number, _)| !is_owned(*number))
    }
}
