//! A backup: a standalone directory whose logs are copies, with the ids and offsets of their sources.
//!
//! Invariants, also after a power cut
//! - No cursor points beyond its log: records are synced before the catalog is written.
//! - A new backup is marked as incomplete, by a file `incomplete`, from before its first segment is created until
//!   [`BackupDir::mark_complete`].
//! - An existing backup is marked in the same way while a compacted log in it isn't *whole*. A copy is whole once it
//!   has reached the successors of all records that its source had removed. `receiver` explains this.
//! - A new log is marked until its whole topic is copied. `notes` explains this.
//! - A log with transactions is marked as a backup's in its file `outcomes`. `log_copy` explains that file.
//! - A log's bounds claim no record that was pruned or isn't durable. `log_copy` explains them.
//! - The catalog has the mark for compressed batches before any log has such a batch, and likewise for columns.

pub(crate) mod as_of;
pub(crate) mod cut;
pub(crate) mod kafka_copy;
pub(crate) mod kafka_record;
pub(crate) mod kafka_source;
pub(crate) mod kept_ids;
pub(crate) mod log_copy;
pub(crate) mod notes;
pub(crate) mod promotion_plan;
mod shared_mark;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use self::kept_ids::KeptIds;
use self::shared_mark::SharedMark;
use crate::error::StableCode;
use crate::locks::Mutex;
use crate::log::catalog::{Baselines, Catalog, LogEntry, StoredFeature};
use crate::log::directory::catalog_reader::existing_dir;
use crate::log::directory::log_set::LogSet;
use crate::log::log::Log;
use crate::log::raft::RaftDir;
use crate::log::segment::bounds::{LogBounds, create_empty_segment};
use crate::log::system::dir::{BACKUP_ID_FILE, KAFKA_SOURCE_FILE, LogDir};
use crate::log::system::fs::{FileSystem, OsFileSystem};
use crate::log::system::system_names::is_systems;
use crate::log::types::{
    DEFAULT_SEGMENT_BYTES, LogConfig, LogError, LogId, LogName, Offset, SyncPolicy,
};

pub(crate) use self::log_copy::LogCopy;

/// The most missing records that a backup can mark as lost.
pub(crate) const MAX_GAP_RECORDS: u64 = 100_000_000;

/// The directory of a backup, locked against other writers.
#[derive(Debug)]
pub(crate) struct BackupDir {
    default: Arc<Log>,
    logs: LogSet,
    /// Whether logs without a setting of their own are compressed.
    pub(crate) compresses: bool,
    /// Whether logs with a single segment get bounds, too. Those of a restore don't, like those of a plain `append`.
    pub(crate) keeps_bounds: bool,
    /// Whether opening the backup has created its default log.
    pub(crate) is_new: bool,
    /// Whether this process has written the mark for compressed batches. A mark that a killed process has left
    /// may not be durable, so each process writes it once.
    has_marked_batches: AtomicBool,
    mark: Arc<SharedMark>,
    /// Held while a log is compacted, since that takes about 100 MiB.
    compacting: Arc<Mutex<()>>,
    /// Held while a file of notes is read and replaced, since several logs may be copied at once.
    noting: Mutex<()>,
}

/// The configuration of a copy. A copy starts a new segment wherever its source does. Its own limit on the segment size
/// is twice the default, so that it doesn't usually start one earlier.
fn config(initial_offset: Offset) -> LogConfig {
    let segment_bytes = 2 * DEFAULT_SEGMENT_BYTES;
    LogConfig { segment_bytes, sync: SyncPolicy::Never, initial_offset, ..LogConfig::default() }
}

/// Whether a directory is marked as an unfinished copy. Returns `false` if the directory can't be listed.
pub(crate) fn is_incomplete(dir: &Path) -> bool {
    let listing = LogDir::open(Arc::new(OsFileSystem), dir).and_then(|dir| dir.list());
    listing.is_ok_and(|listing| listing.is_incomplete)
}

/// Whether a directory has any files, apart from those that operating systems create by themselves, such as
/// `lost+found`.
pub(crate) fn has_files(dir: &Path) -> bool {
    OsFileSystem.list(dir).is_ok_and(|entries| entries.iter().any(|entry| !is_systems(&entry.name)))
}

/// Gives an empty segment to a copy that has lost all of them, if its bounds say where it began. The copy then lacks
/// only its end. Returns whether there are such bounds.
fn replace_lost_segments(dir: &LogDir) -> Result<bool, LogError> {
    let Some(bounds) = LogBounds::load(dir)?.filter(LogBounds::has_end) else { return Ok(false) };
    create_empty_segment(dir, bounds.first)?;
    Ok(true)
}

impl BackupDir {
    /// Opens a backup, or creates one whose default log begins at `first_offset`.
    pub(crate) fn open_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        first_offset: Offset,
    ) -> Result<BackupDir, LogError> {
        let dir = LogDir::open_or_create(fs, dir)?;
        let lock = RaftDir::lock_unless_member(&dir)?;
        let is_new = dir.list()?.segments.is_empty() && !replace_lost_segments(&dir)?;
        if is_new {
            dir.mark_incomplete()?;
        }
        let default = Arc::new(Log::recover_copy(dir, lock, config(first_offset))?);
        let logs = LogSet::beside(&default)?.with_max_logs(u64::MAX).appending_changes();
        // A directory with only an empty default log counts as a new backup, too. A server may have created that log.
        // With stored rules or users, it is still that server's, and the backup will be refused.
        let is_unused = |it: Arc<Catalog>| it.n_named() == 0 && it.access().is_empty();
        let is_empty =
            default.append_offset() == Offset(0) && !LogBounds::is_end_saved(default.dir());
        if is_empty && is_unused(logs.list()?) {
            default.dir().mark_incomplete()?;
        }
        let backup = BackupDir {
            mark: SharedMark::new(default.dir().clone()),
            default,
            logs,
            compresses: false,
            keeps_bounds: false,
            is_new,
            has_marked_batches: AtomicBool::new(false),
            compacting: Arc::default(),
            noting: Mutex::default(),
        };
        // Any other directory may be a server's, which a run must not lock out before it has compared the records.
        if backup.default.dir().is_marked_incomplete() {
            backup.mark_as_copy()?;
        }
        Ok(backup)
    }

    /// Leaves the id out of a catalog that is created from now on. A backup needs none: a restore gets a new one.
    pub(crate) fn omit_cluster_id(&self) {
        self.logs.catalog().file.omits_id.store(true, Ordering::Relaxed);
    }

    /// Whether the backup is marked as incomplete.
    pub(crate) fn is_incomplete(&self) -> Result<bool, LogError> {
        Ok(self.default.dir().list()?.is_incomplete)
    }

    /// Whether the backup was made from a Kafka cluster.
    pub(crate) fn is_of_kafka(&self) -> bool {
        let dir = self.default.dir();
        dir.fs.is_dir(&dir.path.join(KAFKA_SOURCE_FILE)).is_ok()
    }

    pub(crate) fn has_default_records(&self) -> bool {
        let gaps = self.default.view().segments().gaps();
        gaps.skip(self.default.first_local()) < self.default.append_offset()
    }

    /// Finds a compacted log whose copy has ended too early, and therefore lacks the newest values of some keys.
    pub(crate) fn find_partial(&self) -> Result<Option<LogName>, LogError> {
        if !self.is_incomplete()? {
            return Ok(None);
        }
        // A log that can't be opened is ignored here, because each pass reports that failure when it checks the log.
        let is_partial = |entry: &&LogEntry| self.open_log(entry).is_ok_and(|log| !log.is_whole());
        Ok(self.catalog()?.logs().find(is_partial).map(|entry| entry.name.clone()))
    }

    /// Creates the file `incomplete` durably, unless it exists.
    pub(crate) fn mark_incomplete(&self) -> Result<(), LogError> {
        self.default.dir().mark_incomplete()
    }

    /// Removes the file `incomplete`, if it exists. The caller must have synced everything that was copied.
    pub(crate) fn mark_complete(&self) -> Result<(), LogError> {
        if self.is_incomplete()? { self.default.dir().mark_complete() } else { Ok(()) }
    }

    /// Gives the backup a random id unless it has one. A job that uploads backups can compare ids, to tell a new backup
    /// from the continuation of the one that it has uploaded before.
    pub(crate) fn ensure_id(&self) -> Result<(), LogError> {
        let dir = self.default.dir();
        let path = dir.path.join(BACKUP_ID_FILE);
        if dir.open_if_there(&path)?.is_some() {
            return Ok(());
        }
        dir.write_file(&path, format!("{}\n", LogId::random()).as_bytes())
    }

    pub(crate) fn catalog(&self) -> Result<Arc<Catalog>, LogError> {
        self.logs.list()
    }

    /// Whether the copy of a source's log is stored compressed.
    pub(crate) fn is_compressed(&self, entry: &LogEntry) -> Result<bool, LogError> {
        Ok(self.catalog()?.is_compressed(entry, self.compresses))
    }

    /// Stores the definition of a topic ahead of its records, if its codec has changed. The copies of
    /// its other partitions are compressed according to it.
    pub(crate) fn update_codec(&self, first: &LogEntry) -> Result<(), LogError> {
        let stored = self.catalog()?.get(&first.name)?.definition.clone();
        if stored.producer_codec == first.definition.producer_codec
            && stored.codec() == first.definition.codec()
        {
            return Ok(());
        }
        self.logs.catalog().file.update(|catalog| {
            catalog.put_settings(&first.name, first.settings);
            catalog.put_definition(&first.name, first.definition.clone());
        })
    }

    /// Takes over the baselines of a source, which limit what its old records count in any copy.
    pub(crate) fn add_baselines(&self, of_source: &Baselines) -> Result<(), LogError> {
        let catalog = self.catalog()?;
        let mut baselines = catalog.baselines.clone();
        baselines.get_or_insert_default().add_all(of_source);
        if baselines == catalog.baselines {
            return Ok(());
        }
        self.logs.catalog().file.update(|catalog| catalog.baselines = baselines)
    }

    /// Makes the catalog say durably that logs have compressed batches. Call this before appending such a batch.
    pub(crate) fn mark_batches(&self) -> Result<(), LogError> {
        if !self.has_marked_batches.load(Ordering::Acquire) {
            let file = &self.logs.catalog().file;
            file.update(|catalog| catalog.features.insert(StoredFeature::CompressedBatches))?;
            self.has_marked_batches.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Lets the logs that are opened from now on compress in columns. Version 0.1.9 can't read the backup afterwards.
    pub(crate) fn mark_columns(&self) -> Result<(), LogError> {
        self.logs.catalog().file.mark(StoredFeature::ColumnBlocks)
    }

    fn open_named(&self, entry: &LogEntry) -> Result<Log, LogError> {
        let reader = self.logs.catalog();
        let folder = &reader.file.folder;
        let dir = folder.log_dir(&entry.name, entry.id);
        if let Err(missing) = existing_dir(folder, entry)
            && !(missing.stable_code() == StableCode::LogMissing && replace_lost_segments(&dir)?)
        {
            return Err(missing);
        }
        Log::open_copy(dir, config(Offset(0)), &reader.file, entry)
    }

    /// Creates a named log with the id and the settings of `entry`. A copy that was set aside keeps its records.
    pub(crate) fn create(&self, entry: &LogEntry, first_offset: Offset) -> Result<(), LogError> {
        self.logs.create_at((&entry.name, entry.id), entry.settings, first_offset)?;
        self.update_codec(entry)
    }

    /// Deletes a copy in order to make it again.
    pub(crate) fn delete(&self, name: &LogName) -> Result<(), LogError> {
        self.delete_noting(name, false)
    }

    /// Deletes the copy of a log that the source has deleted. A backup of this backup may then do the same.
    pub(crate) fn prune_log(&self, log: &LogEntry) -> Result<(), LogError> {
        self.delete_noting(&log.name, true)
    }

    /// Forgets that these logs were pruned, before they are copied again from a restored source.
    pub(crate) fn forget_pruned(&self, ids: &BTreeSet<LogId>) -> Result<(), LogError> {
        if ids.is_empty() { Ok(()) } else { self.logs.catalog().file.folder.forget_deleted(ids) }
    }

    fn delete_noting(&self, name: &LogName, notes_deletion: bool) -> Result<(), LogError> {
        match self.logs.delete_noting(name, notes_deletion) {
            // Writing the new catalog needs free space, so delete the log's files first. If the process crashes in
            // between, the next run finishes the deletion.
            Err(error) if error.is_full_disk() => {
                let reader = self.logs.catalog();
                reader.file.folder.remove(&reader.path_of(self.catalog()?.get(name)?))?;
                self.logs.delete_noting(name, notes_deletion)
            }
            deleted => deleted,
        }
    }

    pub(crate) fn path_of(&self, entry: &LogEntry) -> PathBuf {
        self.logs.catalog().path_of(entry)
    }

    /// Finds a copy of this log that was set aside: returns the log's directory if it exists and has segments. The
    /// caller has checked that the catalog doesn't list the log.
    pub(crate) fn find_set_aside(&self, entry: &LogEntry) -> Result<Option<PathBuf>, LogError> {
        let dir = self.logs.catalog().file.folder.log_dir(&entry.name, entry.id);
        match dir.list() {
            Ok(listing) => Ok((!listing.segments.is_empty()).then_some(dir.path)),
            Err(LogError::NoSuchLog { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Gives logs the settings, definitions, cursors and numbers of these entries, in one write. The records before a
    /// cursor, and those of committed transactions, have to be durable. Without `ids`, the backup keeps its own.
    pub(crate) fn update(
        &self,
        entries: &[LogEntry],
        ids: Option<&KeptIds>,
    ) -> Result<(), LogError> {
        let catalog = self.catalog()?;
        let ids = ids.map(|ids| ids.with_hidden_of(&catalog));
        let ids = ids.as_ref();
        if entries.iter().all(|entry| catalog.get(&entry.name).is_ok_and(|own| own == entry))
            && ids.is_none_or(|ids| ids.are_in(&catalog))
        {
            // Logs may have been created or deleted, and a finished backup has no tail.
            return self.logs.catalog().file.fold();
        }
        self.save_deletions(entries)?;
        self.logs.catalog().file.update(|catalog| {
            entries.iter().for_each(|entry| catalog.put_entry(entry.clone()));
            if let Some(ids) = ids {
                ids.put_into(catalog);
            }
        })
    }

    /// Removes the ACL rules and users that a server has stored in this directory.
    pub(crate) fn clear_access(&self) -> Result<(), LogError> {
        self.logs.catalog().file.update(Catalog::clear_access)
    }

    /// Aborts the transactions that the catalog hasn't decided, which ends the directory's time as a backup.
    pub(crate) fn settle(&self) -> Result<(), LogError> {
        self.logs.catalog().settle_backup()
    }

    pub(crate) fn close(&self) -> Result<(), LogError> {
        self.default.close()
    }
}
