//! `LogSet`: creates, opens and deletes the named logs of a directory.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::slice;
use std::sync::Arc;

use crate::log::catalog::{
    Catalog, CatalogFile, Change, Changed, DEFAULT_MAX_LOGS, LogEntry, LogSettings, LogsFolder,
    SettingsChange, TopicAction, TopicChange,
};
use crate::log::directory::catalog_reader::{CatalogReader, existing_dir};
use crate::log::log::Log;
use crate::log::opening::inventory::Purpose;
use crate::log::raft::RaftDir;
use crate::log::system::dir::LogDir;
use crate::log::system::fs::{DirLock, FileSystem, OsFileSystem};
use crate::log::system::overlap::overlap_syncs;
use crate::log::system::writer_lock::{self, WriterLock};
use crate::log::types::{CatalogError, LogConfig, LogError, LogId, LogName, Offset};

/// The named logs of a directory. Each is a plain log directory below `logs/`, with a writer of its own.
///
/// ```
/// use proglog::log::{Append, LogConfig, LogName, LogSet, LogSettings, NewRecord};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// let logs = LogSet::open(dir.path(), LogConfig::default())?;
/// let name = LogName::new("orders")?;
/// logs.create(&name, LogSettings::default())?;
/// let orders = logs.get(&name)?;
/// orders.append(&Append::new(&[NewRecord::new(b"hello")]))?;
/// assert!(logs.list()?.logs().any(|log| log.name == name));
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct LogSet {
    reader: CatalogReader,
    config: LogConfig,
    max_logs: u64,
    /// See [`LogSet::appending_changes`].
    appends_changes: bool,
    /// Keeps a server out, which has to be the only one that writes its logs.
    _lock: DirLock,
}

impl LogSet {
    /// Opens the named logs in `dir`, and creates that with an empty default log if it has none. Other programs may do
    /// the same meanwhile, but nobody may write the default log: see [`LogSet::beside`].
    ///
    /// # Errors
    /// `InUse` if a server or another writer has the default log open; the others of [`Log::open`].
    pub fn open(dir: &Path, config: LogConfig) -> Result<LogSet, LogError> {
        LogSet::open_on(Arc::new(OsFileSystem), dir, config)
    }

    /// Like [`LogSet::open`], on a file system that the caller provides.
    ///
    /// # Errors
    /// The errors of [`LogSet::open`].
    pub(crate) fn open_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
    ) -> Result<LogSet, LogError> {
        config.validate()?;
        let root = LogDir::open_or_create(Arc::clone(&fs), dir)?;
        RaftDir::reject_member(&root)?;
        if root.list()?.segments.is_empty() {
            Log::open_on(fs, dir, new_log(&config))?.close()?;
        }
        let lock = writer_lock::exclude_writers(&root)?;
        LogSet::locked(&root, config, lock)
    }

    /// Opens the named logs beside a default log that this program writes. They get its configuration.
    ///
    /// # Errors
    /// An I/O error.
    pub fn beside(default: &Arc<Log>) -> Result<LogSet, LogError> {
        LogSet::locked(default.dir(), default.config().clone(), DirLock::new(Arc::clone(default)))
    }

    fn locked(root: &LogDir, config: LogConfig, lock: DirLock) -> Result<LogSet, LogError> {
        let reader = CatalogReader::of(LogsFolder::of(root));
        // Records must not be acknowledged in a log that a power cut could take out of the catalog.
        reader.file.make_durable()?;
        let logs = LogSet {
            reader,
            config,
            max_logs: DEFAULT_MAX_LOGS,
            appends_changes: false,
            _lock: lock,
        };
        match logs.remove_deleted(&[]) {
            // Each call that needs the catalog reports these errors.
            Ok(()) | Err(LogError::Catalog(_) | LogError::NewerFormat { .. }) => {}
            Err(error) => tracing::warn!(%error, "the files of a deleted log are still there"),
        }
        Ok(logs)
    }

    /// Sets the limit on the number of named logs. Default 10,000.
    #[must_use]
    pub fn with_max_logs(self, max_logs: u64) -> LogSet {
        LogSet { max_logs, ..self }
    }

    /// Lets creations and deletions be appended to the catalog's file. Writing the whole file for each of thousands of
    /// logs would take quadratic time. The caller has to [fold](CatalogFile::fold) the tail afterwards.
    pub(in crate::log) fn appending_changes(self) -> LogSet {
        LogSet { appends_changes: true, ..self }
    }

    /// The catalog, with the cursors of all logs.
    #[must_use]
    pub const fn catalog(&self) -> &CatalogReader {
        &self.reader
    }

    fn file(&self) -> &CatalogFile {
        &self.reader.file
    }

    /// Applies changes durably, with one write.
    fn commit(&self, changes: &[Change]) -> Result<Vec<Changed>, LogError> {
        let file = self.file();
        if self.appends_changes { file.append_all(changes) } else { file.change_all(changes) }
    }

    fn commit_one(&self, change: &Change) -> Result<(), LogError> {
        self.commit(slice::from_ref(change))?.into_iter().try_for_each(|changed| changed.map(drop))
    }

    /// All logs, as they are now.
    ///
    /// # Errors
    /// The errors of [`CatalogReader::load`].
    pub fn list(&self) -> Result<Arc<Catalog>, LogError> {
        self.reader.load()
    }

    /// Creates an empty log durably, and returns its id.
    ///
    /// # Errors
    /// A [`CatalogError`] such as `LogExists` or `TooManyLogs`, or an I/O error.
    pub fn create(&self, name: &LogName, settings: LogSettings) -> Result<LogId, LogError> {
        let id = LogId::for_new_log(name);
        self.create_at((name, id), settings, Offset(0)).map(|()| id)
    }

    /// Like [`LogSet::create`], with this id and first offset.
    pub(in crate::log) fn create_at(
        &self,
        (name, id): (&LogName, LogId),
        settings: LogSettings,
        initial_offset: Offset,
    ) -> Result<(), LogError> {
        let dir = self.file().folder.log_dir(name, id);
        // A backup may have set aside a log with this id.
        let is_new =
            dir.fs.is_dir(&dir.path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        let prepared = self.prepare((name, id), settings, initial_offset);
        let created = prepared.and_then(|change| self.commit_one(&change));
        if created.is_err() && is_new {
            self.abandon(name, id);
        }
        created
    }

    /// Creates the directory of a new log durably, and returns the change that lists it in the catalog.
    pub(crate) fn prepare(
        &self,
        (name, id): (&LogName, LogId),
        settings: LogSettings,
        initial_offset: Offset,
    ) -> Result<Change, LogError> {
        let catalog = self.list()?;
        catalog.check_create(name, &settings, self.max_logs)?;
        if catalog.n_named() == 0 {
            // Write the catalog first, so that a log's directory without a catalog always means damage.
            self.file().change_all(&[])?;
        }
        self.create_directory((name, id), initial_offset)?;
        Ok(Change::Create { name: name.clone(), id, settings, max_logs: self.max_logs })
    }

    pub(in crate::log) fn create_directory(
        &self,
        (name, id): (&LogName, LogId),
        initial_offset: Offset,
    ) -> Result<(), LogError> {
        let folder = &self.file().folder;
        let dir = folder.log_dir(name, id);
        folder.create(&dir)?;
        let config = LogConfig { initial_offset, ..new_log(&self.config) };
        let listed = (&self.reader.file, &LogEntry::default());
        Log::open_listed(dir.fs, &dir.path, config, Some(listed))?.close()
    }

    /// Removes the new directory of a log whose creation has failed.
    pub(crate) fn abandon(&self, name: &LogName, id: LogId) {
        let folder = &self.file().folder;
        let dir = folder.log_dir(name, id);
        // After an I/O error the catalog may list the log all the same.
        let is_unlisted = || {
            let now = self.file().settle().and_then(|()| self.list());
            now.is_ok_and(|now| now.find(name, Some(id)).is_err())
        };
        if !name.is_default() && dir.fs.is_dir(&dir.path).is_ok() && is_unlisted() {
            let _ = folder.remove(&dir.path);
        }
    }

    /// Replaces the settings of a log. They apply when it is next opened.
    ///
    /// # Errors
    /// A [`CatalogError`] such as `NoSuchLog` or `BadLogSettings`, or an I/O error.
    pub fn configure(&self, name: &LogName, settings: LogSettings) -> Result<(), LogError> {
        self.change_settings(name, SettingsChange::to(settings))
    }

    pub(crate) fn change_settings(
        &self,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<(), LogError> {
        let id = self.list()?.get(name)?.id;
        self.file().change(Change::Configure { name: name.clone(), id, change }).map(drop)
    }

    /// Deletes a log with its records and cursors, durably.
    ///
    /// # Errors
    /// `InUse` if it is open for writing, a [`CatalogError`] such as `NoSuchLog`, or an I/O error.
    pub fn delete(&self, name: &LogName) -> Result<(), LogError> {
        self.delete_noting(name, self.notes_deletions())
    }

    /// Whether a user's deletions are written down for `backup --prune`. In a backup they aren't, since people delete a
    /// log there to have it copied again.
    fn notes_deletions(&self) -> bool {
        !self.reader.is_backup() && !self.file().folder.root.is_marked_incomplete()
    }

    /// Like [`LogSet::delete`], for a caller that decides whether backups of this directory may repeat the deletion.
    pub(in crate::log) fn delete_noting(
        &self,
        name: &LogName,
        notes_deletion: bool,
    ) -> Result<(), LogError> {
        let id = self.list()?.get(name)?.id;
        let lock = if name.is_default() { None } else { self.exclude_writer(name, id)? };
        let change = Change::Delete { name: name.clone(), id };
        self.commit_one(&change)?;
        if notes_deletion {
            self.note_deletions(slice::from_ref(&change));
        }
        // On NFS a locked file can't be removed for good.
        drop(lock);
        self.remove_deleted(&[change])
    }

    /// Writes down the logs that a user's durable changes have deleted, for `backup --prune`.
    pub(crate) fn note_deletions(&self, changes: &[Change]) {
        // The lock keeps the lines of concurrent commands apart. Without it, one of them may merely be lost.
        let _locked = self.file().begin();
        self.file().folder.note_deleted_by(changes);
    }

    /// Locks a named log. `None` if its directory is gone.
    fn exclude_writer(&self, name: &LogName, id: LogId) -> Result<Option<WriterLock>, LogError> {
        match WriterLock::take(&self.file().folder.log_dir(name, id)) {
            Err(LogError::NoSuchLog { .. } | LogError::DanglingLink { .. }) => Ok(None),
            lock => lock.map(Some),
        }
    }

    /// Removes the directories of the logs that the catalog marks as deleted, and then the marks.
    fn remove_deleted(&self, committed: &[Change]) -> Result<(), LogError> {
        let forget = self.remove_directories(committed)?;
        if forget.is_empty() { Ok(()) } else { self.commit(&forget).map(drop) }
    }

    /// Removes the directories of the logs that the catalog marks as deleted. Returns the changes that drop the marks.
    ///
    /// If the `committed` changes have made all marks, they name the directories, and no other one is looked at.
    pub(crate) fn remove_directories(&self, committed: &[Change]) -> Result<Vec<Change>, LogError> {
        let folder = &self.file().folder;
        if self.list()?.deleted().next().is_none() {
            return Ok(Vec::new());
        }
        // Under the lock, since a process that is creating a topic has marked its new logs, too.
        let deleted = BTreeSet::from_iter(self.file().begin()?.catalog().deleted());
        // First the marks have to be durable, whoever has written them. Then an earlier removal, too.
        self.file().make_durable()?;
        let named = Vec::from_iter(committed.iter().filter_map(|change| match change {
            Change::Delete { name, id } => Some((*id, folder.log_dir(name, *id).path)),
            _ => None,
        }));
        let are_all_named = deleted == named.iter().map(|(id, _)| *id).collect();
        let found = if are_all_named { named } else { folder.list()? };
        for (_, path) in found.iter().filter(|(id, _)| deleted.contains(id)) {
            folder.remove_unsynced(path)?;
        }
        folder.dir.sync()?;
        Ok(deleted.into_iter().map(Change::Forget).collect())
    }

    /// Opens a named log for writing, with its settings. If it is a backup's, this aborts its open transactions.
    ///
    /// # Errors
    /// A [`CatalogError`] such as `NoSuchLog` or `LogMissing`; the errors of [`Log::open`].
    pub fn get(&self, name: &LogName) -> Result<Log, LogError> {
        self.get_for(Purpose::Append, name)
    }

    /// Like [`LogSet::get`], with the policy for lost segments that belongs to the purpose.
    pub(crate) fn get_for(&self, purpose: Purpose, name: &LogName) -> Result<Log, LogError> {
        let open = |entry: &LogEntry, config: LogConfig| self.open_settled(purpose, entry, config);
        match self.get_by(name, open) {
            Err(LogError::Catalog(CatalogError::LogMissing { .. }))
                if self.continue_after_lost_segments(purpose, name)? =>
            {
                self.get_by(name, open)
            }
            opened => opened,
        }
    }

    fn continue_after_lost_segments(
        &self,
        purpose: Purpose,
        name: &LogName,
    ) -> Result<bool, LogError> {
        let id = self.list()?.get(name)?.id;
        let Some(_lock) = self.exclude_writer(name, id)? else { return Ok(false) };
        Log::continue_after_lost_segments(&self.file().folder.log_dir(name, id), purpose, Offset(0))
    }

    /// Like [`LogSet::get`], for a caller that appends nothing. A backup can be continued afterwards.
    pub(crate) fn get_unsettled(&self, name: &LogName) -> Result<Log, LogError> {
        self.get_by(name, |entry, config| self.open_unsettled(Purpose::Append, entry, config))
    }

    fn get_by(
        &self,
        name: &LogName,
        open: impl Fn(&LogEntry, LogConfig) -> Result<Log, LogError>,
    ) -> Result<Log, LogError> {
        if name.is_default() {
            let reason = "the default log is the directory itself";
            return Err(CatalogError::bad_log_name(name.as_str(), reason).into());
        }
        let catalog = self.list()?;
        let entry = catalog.get(name)?;
        let log = open(entry, entry.settings.apply_to(&self.config))?;
        // Another process may have deleted it before the lock was taken.
        self.list()?.find(name, Some(entry.id))?;
        Ok(log)
    }

    /// Opens a listed log for appends. A backup's log is settled first.
    pub(crate) fn open_entry(&self, entry: &LogEntry, config: LogConfig) -> Result<Log, LogError> {
        self.open_settled(Purpose::Serve, entry, config)
    }

    fn open_settled(
        &self,
        purpose: Purpose,
        entry: &LogEntry,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        let log = self.open_unsettled(purpose, entry, config.clone())?;
        if !log.outcomes().is_backup() {
            return Ok(log);
        }
        let current = || Ok::<_, LogError>(self.list()?.find(&entry.name, Some(entry.id))?.clone());
        // The open log keeps other writers out meanwhile.
        self.reader.settle([&current()?].into_iter())?;
        drop(log);
        self.open_unsettled(purpose, &current()?, config)
    }

    /// Opens a listed log as it is. It is never created: that would hand out its offsets again.
    fn open_unsettled(
        &self,
        purpose: Purpose,
        entry: &LogEntry,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        let dir = existing_dir(&self.file().folder, entry)?;
        Log::open_as(purpose, dir.fs, &dir.path, config, Some((&self.reader.file, entry)))
    }
}

/// The configuration for creating an empty log, which nobody observes.
fn new_log(config: &LogConfig) -> LogConfig {
    LogConfig { initial_offset: Offset(0), observer: None, ..config.clone() }
}

/// Changes all logs of a topic with one write of the catalog, so that a crash leaves the topic whole or absent.
///
/// The ids of new logs are marked as deleted before their directories are made, and the write that lists the logs drops
/// the marks. So after a crash, the next start removes the directories.
impl LogSet {
    /// Changes a topic durably. Other processes may use the directory meanwhile, but none may write a log to delete.
    pub(crate) fn change_topic(&self, change: &TopicChange) -> Result<(), LogError> {
        // Locking creates the folder `logs/`, which a rejected change must not.
        self.plan(change)?;
        let changed = self.change_topic_locked(change).map(|plan| {
            if matches!(change.action, TopicAction::Delete) && self.notes_deletions() {
                self.note_deletions(&plan);
            }
        });
        changed.and(self.remove_deleted(&[]))
    }

    /// Holds the catalog's lock throughout, so that no other process takes the marks for those of deleted logs.
    fn change_topic_locked(&self, change: &TopicChange) -> Result<Vec<Change>, LogError> {
        let mut transaction = self.file().begin()?;
        let plan = transaction.catalog().plan(change, self.max_logs)?;
        let mut writer_locks = Vec::new();
        for change in &plan {
            if let Change::Delete { name, id } = change {
                writer_locks.push(self.exclude_writer(name, *id)?);
            }
        }
        self.execute(&plan, |change| transaction.commit(&change))?;
        Ok(plan)
    }

    /// The changes of logs that a change of a topic consists of now.
    pub(crate) fn plan(&self, change: &TopicChange) -> Result<Vec<Change>, LogError> {
        Ok(self.list()?.plan(change, self.max_logs)?)
    }

    /// Makes the directories that a plan needs, and commits it. Until this returns, the caller has to keep others from
    /// changing logs and from removing deleted ones. Then it removes the deleted logs itself, also after a failure.
    pub(crate) fn execute(
        &self,
        plan: &[Change],
        mut commit: impl FnMut(Change) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        let mut new_logs = Vec::new();
        let mut marks = Vec::new();
        for change in plan {
            if let Change::Create { name, id, .. } = change {
                new_logs.push(((name, *id), Offset(0)));
                // Creating and deleting a log in one change leaves only its mark.
                marks.extend([change.clone(), Change::Delete { name: name.clone(), id: *id }]);
            } else if let Change::Stage(log) = change {
                new_logs.push(((&log.name, log.id), Offset(0)));
                // An earlier restore may still have the name, and a mark needs only the id.
                let name = LogName::new(&log.id.to_string())?;
                let unnamed = LogEntry::new(name.clone(), log.id, log.settings);
                marks.extend([
                    Change::Stage(Box::new(unnamed)),
                    Change::Delete { name, id: log.id },
                ]);
            }
        }
        if !new_logs.is_empty() {
            commit(Change::All(marks))?;
            self.create_directories(new_logs)?;
        }
        commit(Change::All(plan.to_vec()))
    }

    /// Creates the directories of empty logs that begin at these offsets, durably.
    pub(in crate::log) fn create_directories(
        &self,
        logs: Vec<((&LogName, LogId), Offset)>,
    ) -> Result<(), LogError> {
        overlap_syncs(&logs, |&(log, start)| self.create_directory(log, start))
    }
}
