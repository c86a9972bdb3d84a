//! The readers of a directory. They need no lock, so a writer or a server may run meanwhile.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::cli::reporting::failure::Failure;
use crate::cli::system::{file_limit, log_dir, rescue, unfinished_copy};
use crate::locks::Mutex;
use crate::log::copies::backup::as_of::AsOf;
use crate::log::{
    Catalog, CatalogReader, LogConfig, LogEntry, LogError, LogId, LogName, LogReader, LogSet,
    Offset,
};

#[derive(Default)]
pub(crate) struct Directory {
    pub(super) root: PathBuf,
    catalog: OnceLock<CatalogReader>,
    /// The named logs, once a truncation has locked them.
    locked: OnceLock<LogSet>,
    /// The readers that stay open between calls: up to `max_readers`.
    readers: Mutex<BTreeMap<LogId, Arc<LogReader>>>,
    max_readers: usize,
    /// The logs whose deleted records a restore brings back, each with the offset at which they begin.
    pub(super) undeleted: BTreeMap<LogId, Offset>,
    /// Whether the directory is the source of a restore.
    is_restored: bool,
}

impl Directory {
    pub(crate) fn new(root: &Path) -> Directory {
        Directory { root: root.to_owned(), max_readers: 1, ..Directory::default() }
    }

    /// For a command that takes turns between many logs: keeps them open between calls, as far as the limit of open
    /// files allows.
    pub(crate) fn keeping_readers(self) -> Directory {
        Directory { max_readers: file_limit::readers(file_limit::raise()), ..self }
    }

    pub(super) fn to_restore(
        root: &Path,
        reader: CatalogReader,
        undeleted: BTreeMap<LogId, Offset>,
    ) -> Directory {
        Directory { catalog: reader.into(), undeleted, is_restored: true, ..Directory::new(root) }
    }

    /// Finds the logs by their folders if the catalog is damaged. Returns whether it is.
    pub(crate) fn ignore_damaged_catalog(&mut self) -> bool {
        let Some(reader) = rescue::by_folders(&self.root) else { return false };
        self.catalog = reader.into();
        true
    }

    /// Fails if the directory is a backup that lacks a part of this log's topic. The log ends at `end`.
    pub(super) fn check_copied(&self, log: &LogEntry, end: Offset) -> Result<(), Failure> {
        let reader = self.catalog()?;
        unfinished_copy::check(reader, &self.root, log)?;
        if self.is_restored {
            unfinished_copy::check_end(reader, &self.root, log, end)?;
        }
        Ok(())
    }

    /// How current the directory is at `now_us`. Whatever is restored is a copy, perhaps an old snapshot of a server's
    /// files, so it has a time only if it states one.
    pub(super) fn as_of(&self, now_us: u64) -> AsOf {
        match self.catalog() {
            Ok(reader) if self.is_restored => reader.as_of().unwrap_or_default(),
            Ok(reader) => reader.as_of_source(now_us),
            Err(_) => AsOf::default(),
        }
    }

    pub(crate) fn catalog(&self) -> Result<&CatalogReader, LogError> {
        match self.catalog.get() {
            Some(catalog) => Ok(catalog),
            None => CatalogReader::open(&self.root).map(|new| self.catalog.get_or_init(|| new)),
        }
    }

    /// The named logs, for writing. They stay locked, so that the partitions of a topic don't each read the catalog.
    pub(super) fn locked(&self) -> Result<&LogSet, LogError> {
        if let Some(logs) = self.locked.get() {
            return Ok(logs);
        }
        let logs = LogSet::open(&self.root, LogConfig::default())?;
        Ok(self.locked.get_or_init(|| logs))
    }

    /// The catalog. Rejects a directory without a log, and that of a node, where groups and transactions may be stale.
    pub(super) fn standalone_catalog(&self) -> Result<Arc<Catalog>, Failure> {
        let reader = self.catalog()?;
        reader.check_standalone().map_err(Directory::rejected)?;
        self.existing(&LogEntry::default())?;
        Ok(reader.load()?)
    }

    /// The log of this name, as the catalog has it now.
    pub(super) fn entry(&self, name: &LogName) -> Result<LogEntry, LogError> {
        Ok(self.catalog()?.load()?.get(name)?.clone())
    }

    /// A reader of a log, as of its last refresh.
    pub(crate) fn reader(&self, log: &LogEntry) -> Result<Arc<LogReader>, LogError> {
        let mut readers = self.readers.lock();
        if let Some(reader) = readers.get(&log.id) {
            return Ok(Arc::clone(reader));
        }
        let reader = Arc::new(self.catalog()?.read(log)?);
        if readers.len() >= self.max_readers {
            readers.pop_last();
        }
        readers.insert(log.id, Arc::clone(&reader));
        Ok(reader)
    }

    /// A reader of a log as it is now.
    pub(crate) fn refreshed(&self, log: &LogEntry) -> Result<Arc<LogReader>, LogError> {
        let known = self.readers.lock().get(&log.id).cloned();
        known.map_or_else(|| self.reader(log), |reader| reader.refresh().map(|_| reader))
    }

    /// Like [`Directory::refreshed`], but fails if the directory holds no log.
    pub(super) fn existing(&self, log: &LogEntry) -> Result<Arc<LogReader>, Failure> {
        let reader = self.refreshed(log)?;
        log_dir::check(&reader, &self.catalog()?.path_of(log))?;
        Ok(reader)
    }

    /// The failure of a change of logs or cursors, which a node's directory rejects.
    pub(super) fn rejected(error: LogError) -> Failure {
        match error {
            LogError::ClusterMember { .. } => {
                Failure::from(error).hint("start the node, and add --server HOST:PORT")
            }
            _ => error.into(),
        }
    }
}
