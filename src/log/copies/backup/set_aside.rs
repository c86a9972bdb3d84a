//! What a backup sets aside because it can't continue it: the copies of topics, and deleted cursors.
//!
//! A log that is set aside keeps its folder, but leaves the catalog. Before that, the entries of its whole topic are
//! saved as a catalog of their own, in the file `set-aside`. That file is in the folder of the first partition that is
//! set aside, and the id of that folder names the copy.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::BackupDir;
use crate::log::catalog::{Catalog, CatalogFile, LogEntry};
use crate::log::directory::catalog_reader::CatalogReader;
use crate::log::directory::reader::LogReader;
use crate::log::system::dir::{LogDir, SET_ASIDE_FILE};
use crate::log::system::fs::{self, Access};
use crate::log::types::{LogError, LogId, LogName};

/// The file in `logs/` that lists the cursors which the source has deleted.
const DELETED_CURSORS_FILE: &str = "deleted-cursors";

/// One of the copies that a backup has of a topic.
#[derive(Clone, Debug)]
pub(crate) struct TopicCopy {
    pub(crate) id: LogId,
    pub(crate) is_set_aside: bool,
    /// The topic's logs, by partition.
    pub(crate) logs: Vec<LogEntry>,
}

fn saved_entries(dir: &LogDir) -> Result<Option<Arc<Catalog>>, LogError> {
    CatalogFile::read_at(dir, &dir.path.join(SET_ASIDE_FILE))
}

impl BackupDir {
    /// Takes logs of one topic out of the catalog, in one write, and keeps their files and entries. A log that will be
    /// copied again has to be given with a new id, to which [`BackupDir::vacate_folders`] moves its old folder.
    pub(crate) fn set_aside(&self, logs: &[LogEntry]) -> Result<(), LogError> {
        let Some(first) = logs.iter().min_by_key(|log| log.name.partition_number()) else {
            return Ok(());
        };
        let file = &self.logs.catalog().file;
        let catalog = self.catalog()?;
        let mut saved = Catalog::default();
        for log in catalog.logs_of_topic(&first.name.topic_name()).chain(logs) {
            saved.put_entry(log.clone());
        }
        let dir = file.folder.log_dir(&first.name, catalog.get(&first.name)?.id);
        // Someone may have removed the folder of a log that they no longer need.
        file.folder.create(&dir)?;
        CatalogFile::write_at(&dir, &dir.path.join(SET_ASIDE_FILE), saved)?;
        file.update(|catalog| logs.iter().for_each(|log| catalog.remove_log(&log.name)))
    }

    /// Before these logs are created, moves away their old copies that were set aside under new ids. The folder with
    /// the file `set-aside` moves last, so that the next run can finish after a crash.
    pub(super) fn vacate_folders(&self, logs: &[&LogEntry]) -> Result<(), LogError> {
        let folder = &self.logs.catalog().file.folder;
        for first in logs {
            let Some(saved) = saved_entries(&folder.log_dir(&first.name, first.id))? else {
                continue;
            };
            for log in logs.iter().filter(|log| log.id != first.id).chain([first]) {
                let Ok(old) = saved.get(&log.name) else { continue };
                let from = folder.log_dir(&log.name, log.id).path;
                let to = folder.log_dir(&log.name, old.id).path;
                if folder.dir.fs.is_dir(&from).is_ok() && folder.dir.fs.is_dir(&to).is_err() {
                    let renamed = folder.dir.fs.rename(&from, &to);
                    renamed.map_err(|error| LogError::io("rename to", &to, error))?;
                    folder.dir.sync()?;
                }
            }
        }
        Ok(())
    }

    /// Adds lines to the file of deleted cursors, atomically and durably.
    pub(crate) fn add_deleted_cursors(&self, lines: &str) -> Result<(), LogError> {
        let dir = &self.logs.catalog().file.folder.dir;
        let path = dir.path.join(DELETED_CURSORS_FILE);
        let old = match dir.open_file(&path, Access::Read) {
            Err(error) if error.is_not_found() => None,
            opened => Some(opened?),
        };
        dir.replace_file(&path, |new| {
            if let Some(old) = old {
                fs::copy(&*old, &**new, 0..old.len()?)?;
            }
            fs::write_full(&**new, lines.as_bytes(), new.len()?)
        })?;
        Ok(())
    }
}

impl CatalogReader {
    /// The copies of a topic that are set aside, and then the one in the catalog, if there is one.
    pub(crate) fn copies_of(&self, topic: &LogName) -> Result<Vec<TopicCopy>, LogError> {
        let catalog = self.load()?;
        let listed = Vec::from_iter(catalog.topic(topic).unwrap_or_default().into_iter().cloned());
        // A partition that wasn't set aside may have grown since.
        let newest = |log: &LogEntry| catalog.find(&log.name, Some(log.id)).unwrap_or(log).clone();
        let mut copies = Vec::new();
        for (id, dir) in self.file.folder.dirs_of_topic(topic)? {
            if listed.iter().all(|log| log.id != id)
                && let Some(saved) = saved_entries(&dir)?
                && let Ok(logs) = saved.topic(topic)
            {
                let logs = logs.into_iter().map(newest).collect();
                copies.push(TopicCopy { id, is_set_aside: true, logs });
            }
        }
        if let Some(first) = listed.first() {
            copies.push(TopicCopy { id: first.id, is_set_aside: false, logs: listed });
        }
        Ok(copies)
    }

    /// The folders with records of a topic that belong to none of its `copies`. Version 0.1.4 set logs aside like that.
    pub(crate) fn folders_without_entries(
        &self,
        topic: &LogName,
        copies: &[TopicCopy],
    ) -> Result<Vec<PathBuf>, LogError> {
        let catalog = self.load()?;
        let known = copies.iter().flat_map(|copy| &copy.logs).chain(catalog.logs());
        let known = BTreeSet::from_iter(known.map(|log| log.id).chain(catalog.deleted()));
        let is_empty = |dir: &LogDir| {
            LogReader::open_in(dir, Some(&self.shared)).is_ok_and(|log| log.size_bytes() == 0)
        };
        let mut dirs = self.file.folder.dirs_of_topic(topic)?;
        dirs.retain(|(id, dir)| !known.contains(id) && !is_empty(dir));
        Ok(dirs.into_iter().map(|(_, dir)| dir.path).collect())
    }

    /// A reader whose catalog has this copy in place of the topic's listed one. It sees no later change of the catalog.
    pub(crate) fn with_copy(&self, copy: &TopicCopy) -> Result<CatalogReader, LogError> {
        let listed = self.load()?;
        let mut catalog = Catalog::clone(&listed);
        for log in listed.logs_of_topic(&copy.logs[0].name.topic_name()) {
            catalog.remove_log(&log.name);
        }
        copy.logs.iter().for_each(|log| catalog.put_entry(log.clone()));
        Ok(CatalogReader::of_file(self.file.showing(catalog)))
    }
}
