//! Reading a directory whose catalog or checkpoint is damaged, or lists records that are gone.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use crate::log::catalog::{Catalog, LogEntry, LogSettings, LogsFolder};
use crate::log::directory::catalog_reader::{CatalogReader, existing_dir};
use crate::log::node::wal::MemberLog;
use crate::log::raft::RaftDir;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::OsFileSystem;
use crate::log::transactions::Outcomes;
use crate::log::types::{LogError, LogName};

impl CatalogReader {
    /// Fails if the catalog of a directory can't be read, or lists records that are missing. `dir` may also be the
    /// folder of a named log. The files of a running server keep changing, so only its catalog is checked.
    pub(crate) fn check_intact(dir: &Path) -> Result<(), LogError> {
        let root = LogDir::open(Arc::new(OsFileSystem), dir)?.root();
        let folder = LogsFolder::of(&root);
        // The folders are listed first, so that a log which is deleted meanwhile doesn't count as missing.
        let found = BTreeSet::from_iter(folder.list()?.into_iter().map(|(id, _)| id));
        let catalog = CatalogReader::of(folder.clone()).load()?;
        let raft = RaftDir::of(&root);
        let is_node = raft.is_member()? && raft.has_wal()?;
        let locked = if is_node { root.wal() } else { root.clone() };
        let is_running = || locked.has_writer().unwrap_or(false);
        let checked = if is_node && !is_running() {
            MemberLog::check_stopped(&root)
        } else {
            let mut unfound = catalog.logs().filter(|log| !found.contains(&log.id));
            unfound.try_for_each(|log| existing_dir(&folder, log).map(drop))
        };
        checked.or_else(|error| if is_running() { Ok(()) } else { Err(error) })
    }

    /// A reader that finds the logs by their folders, in place of a damaged catalog. They have no settings and no
    /// cursors, and know only the transactions in their files `outcomes`.
    pub(crate) fn by_folders(&self) -> Result<CatalogReader, LogError> {
        let folder = &self.file.folder;
        let mut by_name = BTreeMap::<LogName, Vec<LogEntry>>::new();
        for (id, path) in folder.list()? {
            let dir = folder.dir.at(path);
            let Some(name) = dir.name().and_then(|name| LogName::new(name).ok()) else { continue };
            let mut log = LogEntry::new(name.clone(), id, LogSettings::default());
            // Reading the log reports a file that is damaged.
            if let Ok(Some(outcomes)) = Outcomes::load(&dir) {
                log.numbers = outcomes.numbers().clone();
                log.deleted_to = outcomes.deleted_to;
            }
            by_name.entry(name).or_default().push(log);
        }
        let mut catalog = Catalog::default();
        for (name, logs) in by_name {
            match &logs[..] {
                [log] => catalog.put_entry(log.clone()),
                _ => tracing::warn!(
                    "log {name} is left out, since only the catalog says which of its folders in {} is the current one",
                    folder.dir.path.display()
                ),
            }
        }
        Ok(CatalogReader::of_file(self.file.showing(catalog)))
    }
}
