//! Tells a topic that a backup has copied completely from one that it hasn't.
//!
//! A new log gets the file `incomplete` in its folder before the catalog lists it. The file stays until the backup has
//! all partitions of the log's topic, with their cursors. A copy that an older version has made has no such file, and
//! counts as complete.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use super::BackupDir;
use crate::log::catalog::LogEntry;
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::system::dir::BACKUP_ID_FILE;
use crate::log::types::{LogError, Offset};

impl BackupDir {
    /// Marks a named log that is about to be created, durably.
    pub(crate) fn mark_unfinished(&self, log: &LogEntry) -> Result<(), LogError> {
        let file = &self.logs.catalog().file;
        // The catalog is written first, so that a log's directory without a catalog always means damage.
        file.create()?;
        let dir = file.folder.log_dir(&log.name, log.id);
        file.folder.create(&dir)?;
        dir.mark_incomplete()
    }

    /// Removes the mark of a log, if it has one. The records and the cursors of its whole topic have to be durable.
    pub(crate) fn mark_finished(&self, log: &LogEntry) -> Result<(), LogError> {
        let reader = self.logs.catalog();
        if !reader.is_unfinished(log) {
            return Ok(());
        }
        reader.file.folder.log_dir(&log.name, log.id).mark_complete()
    }

    pub(crate) fn is_unfinished(&self, log: &LogEntry) -> bool {
        self.logs.catalog().is_unfinished(log)
    }

    /// Whether no run has finished the copy of a log. The default log has no mark of its own, and a later run may mark
    /// the whole backup again. But the backup gets its id only once a run has finished that log.
    pub(crate) fn is_first_copy(&self, log: &LogEntry) -> bool {
        if !log.name.is_default() {
            return self.is_unfinished(log);
        }
        let root = self.default.dir();
        let id_file = || root.fs.is_dir(&root.path.join(BACKUP_ID_FILE));
        self.mark.is_incomplete_anyway()
            && id_file().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    }

    /// Gives an empty segment to a first copy that a crash has left without any.
    pub(crate) fn begin_again(&self, log: &LogEntry) -> Result<(), LogError> {
        self.logs.create_directory((&log.name, log.id), Offset(0))
    }

    pub(crate) fn unfinished_topics(&self) -> Result<Vec<String>, LogError> {
        let catalog = self.catalog()?;
        let marked = catalog.logs().filter(|log| self.is_unfinished(log));
        let topics = BTreeSet::from_iter(marked.map(|log| log.name.topic().to_owned()));
        Ok(Vec::from_iter(topics))
    }
}

impl CatalogReader {
    /// Whether a backup has begun to copy the topic of this log, and hasn't finished.
    pub(crate) fn is_unfinished(&self, log: &LogEntry) -> bool {
        !log.name.is_default() && self.file.folder.log_dir(&log.name, log.id).is_marked_incomplete()
    }
}
