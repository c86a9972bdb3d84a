//! Finds the outcomes of a log's transactions from outside a server: in the catalog that the log's path leads to, and
//! in the log's own file.
//!
//! The log's evicted records are found in the same way.
//!
//! Invariant: the catalog is read before the file. An abort moves from the catalog to the file, so in the other order
//! it could be missed in both.

use std::io::ErrorKind;
use std::sync::Arc;

use super::bucket::Eviction;
use super::cached::{Cached, read_cached};
use super::entry::LogEntry;
use super::file::CatalogFile;
use super::folder::LogsFolder;
use crate::log::format::item::FileKind;
use crate::log::raft::RaftDir;
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::reading::view::LogStart;
use crate::log::system::dir::LogDir;
use crate::log::transactions::OUTCOMES_FILE;
use crate::log::types::{LogError, LogId, LogName, Offset};

/// A log's place in a catalog.
#[derive(Debug)]
struct Listed {
    catalog: Arc<CatalogFile>,
    /// The name in the directory's path, which is cut short if it is very long.
    name: Option<LogName>,
    id: LogId,
}

impl Listed {
    /// Reads nothing yet. Without `shared`, the catalog is read for this log alone.
    fn new(
        root: &LogDir,
        name: Option<LogName>,
        id: LogId,
        shared: Option<&Arc<CatalogFile>>,
    ) -> Listed {
        let own = || Arc::new(CatalogFile::new(LogsFolder::of(root)));
        Listed { catalog: shared.map_or_else(own, Arc::clone), name, id }
    }

    /// The place of the named log in `dir`.
    fn of_named(dir: &LogDir, shared: Option<&Arc<CatalogFile>>) -> Option<Listed> {
        let (root, id) = dir.as_named()?;
        Some(Listed::new(&root, dir.name().and_then(|name| LogName::new(name).ok()), id, shared))
    }

    /// `None` if no readable catalog lists the log.
    fn entry(&self) -> Result<Option<LogEntry>, LogError> {
        let loaded = self.catalog.load();
        let is_disk_error = matches!(
            &loaded,
            Err(LogError::Io { source, .. }) if source.kind() != ErrorKind::PermissionDenied
        );
        // A log can be read without a catalog that is damaged or forbidden.
        if loaded.is_err() && !is_disk_error {
            return Ok(None);
        }
        let catalog = loaded?;
        let by_name =
            self.name.as_ref().and_then(|name| catalog.find_stored(name, Some(self.id)).ok());
        Ok(by_name.or_else(|| catalog.logs().find(|log| log.id == self.id)).cloned())
    }
}

/// Looks up the evicted records of one log, which may be the default log.
#[derive(Debug)]
pub(in crate::log) struct EvictionWatch(Listed);

impl EvictionWatch {
    pub(in crate::log) fn new(dir: &LogDir, shared: Option<&Arc<CatalogFile>>) -> EvictionWatch {
        let of_default = || Listed::new(dir, Some(LogName::default()), LogId::default(), shared);
        EvictionWatch(Listed::of_named(dir, shared).unwrap_or_else(of_default))
    }

    pub(in crate::log) fn look(&self) -> Result<Eviction, LogError> {
        Ok(self.0.entry()?.map(|entry| entry.eviction).unwrap_or_default())
    }
}

impl LogStart for EvictionWatch {
    fn log_start(&self, first_readable: Offset) -> Result<Offset, LogError> {
        if first_readable == Offset(0) {
            return Ok(first_readable);
        }
        let LogEntry { eviction, deleted_to, .. } = self.0.entry()?.unwrap_or_default();
        Ok(eviction.first_retained(first_readable).max(deleted_to).min(first_readable))
    }

    fn evicted_end(&self) -> Result<Offset, LogError> {
        let eviction = self.look()?;
        Ok(if eviction.has_records() { eviction.end } else { Offset(0) })
    }

    fn check_time(&self, first_readable: Offset, timestamp_us: u64) -> Result<(), LogError> {
        let offset = self.log_start(first_readable)?;
        if offset < first_readable && timestamp_us <= self.look()?.last_timestamp_us {
            return Err(LogError::Evicted { offset, first_local: first_readable });
        }
        Ok(())
    }
}

/// Looks up the outcomes of one log.
#[derive(Debug)]
pub(in crate::log) struct OutcomeWatch {
    dir: LogDir,
    /// `None` for the default log, and for a log's directory that was moved elsewhere.
    listed: Option<Listed>,
    file: Option<Cached<OutcomeSources>>,
}

impl OutcomeWatch {
    /// Reads nothing yet. Without `shared`, the watch reads the catalog for itself.
    pub(in crate::log) fn new(dir: &LogDir, shared: Option<&Arc<CatalogFile>>) -> OutcomeWatch {
        OutcomeWatch { dir: dir.clone(), listed: Listed::of_named(dir, shared), file: None }
    }

    /// Whether the log's path leads to a catalog. Only such a log can have transactions and no file `outcomes`.
    pub(in crate::log) const fn is_named(&self) -> bool {
        self.listed.is_some()
    }

    /// Whether the log belongs to a cluster node, whose catalog is only as new as its last checkpoint.
    pub(in crate::log) fn is_on_node(&self) -> Result<bool, LogError> {
        // A copy that salvages a damaged node has only the checkpoint.
        let raft = RaftDir::of(&self.dir.root());
        Ok(raft.is_member()? || raft.has(FileKind::Checkpoint)?)
    }

    /// The log's entry; `None` if no readable catalog lists it.
    pub(in crate::log) fn entry(&self) -> Result<Option<LogEntry>, LogError> {
        self.listed.as_ref().map_or(Ok(None), Listed::entry)
    }

    /// The offset below which the catalog or the file says that records are deleted.
    pub(in crate::log) fn deleted_to(&mut self) -> Result<Offset, LogError> {
        let sources = self.look()?;
        Ok(sources.deleted_to.max(sources.saved_deleted_to()))
    }

    /// Reads the catalog, and then the file.
    pub(in crate::log) fn look(&mut self) -> Result<OutcomeSources, LogError> {
        let entry = self.entry()?;
        let deleted_to = entry.as_ref().map_or(Offset(0), |entry| entry.deleted_to);
        let catalog = entry.map(|entry| entry.numbers);
        let path = self.dir.path.join(OUTCOMES_FILE);
        let read = || OutcomeSources::of_file(&self.dir);
        let sources = read_cached(&mut self.file, &self.dir, &path, read)?;
        let mut sources = OutcomeSources { catalog, deleted_to, ..sources };
        // A server may have saved the file after the catalog was read. Then the catalog has moved on, too.
        if sources.catalog.as_ref().is_some_and(|numbers| sources.is_ahead_of(numbers))
            && !self.is_on_node()?
            && self.entry()?.is_some_and(|entry| sources.is_ahead_of(&entry.numbers))
        {
            sources.note_replaced_catalog();
        }
        Ok(sources)
    }
}
