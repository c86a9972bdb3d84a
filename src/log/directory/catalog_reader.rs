//! `CatalogReader`: access to the logs of a directory by way of its catalog.
//!
//! A consumer finds and reads logs with it, and sets their cursors, also beside a writer. The program also uses it to
//! verify and repair a log, and to settle the open transactions of a backup.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::log::catalog::{
    Ballast, Catalog, CatalogFile, Change, Changed, Cursor, CursorUpdate, Expected, LogEntry,
    LogsFolder, OutcomeWatch,
};
use crate::log::checking::finding::Finding;
use crate::log::checking::repair::{self, Consent, Repaired};
use crate::log::checking::repair_plan::{RepairPlan, RepairStep};
use crate::log::checking::verify::{Report, verify_in};
use crate::log::directory::reader::{LogReader, Writers};
use crate::log::log::Log;
use crate::log::opening::inventory::find_lost_start;
use crate::log::raft::RaftDir;
use crate::log::segment::bounds::LogBounds;
use crate::log::system::dir::{BACKUP_ID_FILE, LogDir};
use crate::log::system::fs::{DirLock, FileSystem, OsFileSystem};
use crate::log::system::writer_lock::{WriterLock, exclude_writers};
use crate::log::transactions::{AbortedRange, Numbers, Outcomes};
use crate::log::types::{CatalogError, Corruption, LogError, LogId, LogName, Offset};

/// Finds the logs of a directory, and sets their cursors. It needs no writer's lock, so it works beside a server.
///
/// ```
/// use proglog::log::{Append, CatalogReader, CursorUpdate, Expected, Log, LogConfig, LogName, NewRecord, Offset};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # Log::open(dir.path(), LogConfig::default())?.append(&Append::new(&[NewRecord::new(b"hello")]))?;
/// let reader = CatalogReader::open(dir.path())?;
/// let catalog = reader.load()?;
/// let log = catalog.get(&LogName::default())?;
/// let cursor = log.cursor("mailer").map(|cursor| cursor.offset);
/// let record = reader.read(log)?.read(cursor.unwrap_or(Offset(0)))?;
/// // Process the record, then move the cursor, unless another consumer has.
/// let update = CursorUpdate::new("mailer", record.offset.next()).expecting(Expected::unchanged(cursor));
/// reader.set_cursor(log, update)?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct CatalogReader {
    /// The logs that are opened share it, so they needn't read it again.
    pub(crate) file: Arc<CatalogFile>,
}

impl CatalogReader {
    /// Opens a directory that exists.
    ///
    /// # Errors
    /// `NoSuchLog`, `NotADirectory`, or an I/O error.
    pub fn open(dir: &Path) -> Result<CatalogReader, LogError> {
        CatalogReader::open_on(Arc::new(OsFileSystem), dir)
    }

    /// Like [`CatalogReader::open`], on a file system that the caller provides.
    ///
    /// # Errors
    /// The errors of [`CatalogReader::open`].
    pub(crate) fn open_on(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<CatalogReader, LogError> {
        Ok(CatalogReader::of(LogsFolder::of(&LogDir::open(fs, dir)?)))
    }

    pub(in crate::log) fn of(folder: LogsFolder) -> CatalogReader {
        CatalogReader::of_file(CatalogFile::new(folder))
    }

    pub(in crate::log) fn of_file(file: CatalogFile) -> CatalogReader {
        CatalogReader { file: Arc::new(file) }
    }

    /// Reads the catalog as it is now.
    ///
    /// # Errors
    /// [`CatalogError::Damaged`], `NewerFormat`, or an I/O error.
    pub fn load(&self) -> Result<Arc<Catalog>, LogError> {
        self.file.load()
    }

    /// Whether the directory is that of a named log, which makes it look like a default log without a catalog.
    pub(crate) fn is_of_named_log(&self) -> bool {
        self.file.folder.root.as_named().is_some()
    }

    /// The directory with the segments of a log.
    #[must_use]
    pub(crate) fn path_of(&self, log: &LogEntry) -> PathBuf {
        self.file.folder.log_dir(&log.name, log.id).path
    }

    /// Like [`CatalogReader::path_of`], but checks that a named log's segments are there.
    ///
    /// # Errors
    /// [`CatalogError::LogMissing`], in a node's directory `NodeDamaged`; or an I/O error.
    pub(crate) fn locate(&self, log: &LogEntry) -> Result<PathBuf, LogError> {
        Ok(existing_dir(&self.file.folder, log)?.path)
    }

    /// Like [`CatalogReader::locate`], also for a log that has lost all of its segments, if its bounds are still there.
    pub(crate) fn locate_for_repair(&self, log: &LogEntry) -> Result<PathBuf, LogError> {
        let dir = self.file.folder.log_dir(&log.name, log.id);
        if matches!(LogBounds::load(&dir), Ok(Some(_))) { Ok(dir.path) } else { self.locate(log) }
    }

    /// Whether a log has had records, but has no saved end. This doesn't open the log, since it is asked of all logs.
    pub(crate) fn lacks_bounds(&self, log: &LogEntry) -> bool {
        let dir = self.file.folder.log_dir(&log.name, log.id);
        let is_new = matches!(dir.fs.identify(&dir.store_path(Offset(0))), Ok((_, 0)));
        !is_new && !LogBounds::is_end_saved(&dir)
    }

    /// The offsets that a log has lost since its oldest segment began at `oldest`, unless they are below `deleted_to`.
    /// This takes one system call while that segment is there. A writer raises the bounds before it removes a segment,
    /// so retention never looks like a loss.
    pub(crate) fn newly_lost_start(
        &self,
        log: &LogEntry,
        oldest: Offset,
        deleted_to: Offset,
    ) -> Result<Option<Range<Offset>>, LogError> {
        let dir = self.file.folder.log_dir(&log.name, log.id);
        if dir.fs.identify(&dir.store_path(oldest)).is_ok() {
            return Ok(None);
        }
        match dir.list()?.segments.iter().find(|files| files.has_store) {
            Some(first) => find_lost_start(&dir, first.base, deleted_to),
            None => Ok(None),
        }
    }

    /// Saves the start of a log that has several segments and no bounds. Nobody may open it for writing meanwhile.
    pub(crate) fn save_missing_start(&self, log: &LogEntry) -> Result<(), LogError> {
        let listing = self.file.folder.log_dir(&log.name, log.id).list()?;
        if listing.has_bounds || listing.segments.len() < 2 {
            return Ok(());
        }
        self.read(log)?.save_start()
    }

    /// Opens a log for reading.
    ///
    /// # Errors
    /// `LogMissing` if the log's directory or its segments are gone, and the errors of [`LogReader::open`].
    pub fn read(&self, log: &LogEntry) -> Result<LogReader, LogError> {
        let dir = existing_dir(&self.file.folder, log)?;
        // The directory itself may be a named log, whose transactions are in another catalog.
        let is_foreign = log.name.is_default() && self.is_of_named_log();
        let shared = if is_foreign { None } else { Some(&self.file) };
        LogReader::open_in(&LogDir::open(dir.fs, &dir.path)?, shared)
    }

    /// Like [`CatalogReader::read`], for a caller that may hold [`CatalogReader::lock`]. That lock would pass for a
    /// writer of the default log, beside which a reader ignores a lost end, and the records that the index lacks.
    pub(in crate::log) fn read_under(
        &self,
        log: &LogEntry,
        lock: Option<&DirLock>,
    ) -> Result<LogReader, LogError> {
        let dir = existing_dir(&self.file.folder, log)?;
        let writers = if lock.is_some() { Writers::LockedOut } else { Writers::Possible };
        LogReader::open_with(&LogDir::open(dir.fs, &dir.path)?, Some(&self.file), writers)
    }

    /// Like [`LogReader::open`] for a log of this directory, without reading the catalog again.
    pub(crate) fn read_at(&self, dir: &Path) -> Result<LogReader, LogError> {
        LogReader::open_in(&self.open_dir(dir)?, self.shared_with(dir))
    }

    /// The places where the log in `dir` lacks any of these offsets: before, between or after its segments.
    pub(crate) fn gaps_at(
        &self,
        dir: &Path,
        offsets: &Range<u64>,
    ) -> Result<Vec<Corruption>, LogError> {
        Ok(self.read_at(dir)?.inventory()?.losses_among(Offset(offsets.start)..Offset(offsets.end)))
    }

    /// What is known about the transactions of the log in `dir`; `None` if it has never been in one. After damage, all
    /// are undecided.
    pub(crate) fn dump_outcomes(&self, dir: &Path) -> Result<Option<Outcomes>, LogError> {
        let sources = OutcomeWatch::new(&self.open_dir(dir)?, self.shared_with(dir)).look()?;
        Ok(Some(sources.outcomes()).filter(|it| !it.is_unused() || sources.damage().is_some()))
    }

    /// This catalog, if `dir` has one of its named logs. The directory itself may be a named log of another catalog.
    pub(in crate::log) fn shared_with(&self, dir: &Path) -> Option<&Arc<CatalogFile>> {
        dir.starts_with(&self.file.folder.dir.path).then_some(&self.file)
    }

    /// Like [`verify`](crate::log::verify), without reading the catalog again. If segments are damaged, it also returns
    /// the steps that would repair them.
    pub(crate) fn verify(
        &self,
        log: &LogEntry,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(Report, Vec<RepairStep>), LogError> {
        let path = self.locate(log)?;
        verify_in(self.open_dir(&path)?, self.shared_with(&path), progress)
    }

    /// Plans a repair, without reading the catalog again. It also returns the damage
    /// that no step repairs.
    pub(crate) fn plan_repair(
        &self,
        log: &LogEntry,
    ) -> Result<(RepairPlan, Vec<Finding>), LogError> {
        let path = self.locate_for_repair(log)?;
        repair::plan_in(self.open_dir(&path)?, self.shared_with(&path))
    }

    /// Like [`repair`](crate::log::repair), without reading the catalog again. It also returns the damage that no step
    /// repairs.
    pub(crate) fn repair(
        &self,
        log: &LogEntry,
        consent: Consent,
        quarantine: Option<&Path>,
    ) -> Result<(Repaired, Vec<Finding>), LogError> {
        let path = self.locate_for_repair(log)?;
        repair::carry_out(self.open_dir(&path)?, self.shared_with(&path), consent, quarantine)
    }

    fn open_dir(&self, path: &Path) -> Result<LogDir, LogError> {
        LogDir::open(Arc::clone(&self.file.folder.root.fs), path)
    }

    /// In a node's directory: the offset below which the cluster has truncated a log. The files may still have older
    /// records, or only some of them. 0 in any other directory.
    pub(crate) fn trimmed_to(&self, log: &LogEntry) -> Result<Offset, LogError> {
        let raft = RaftDir::of(&self.file.folder.root);
        if self.file.shows_other() || !raft.has_checkpoint()? {
            return Ok(Offset(0));
        }
        let checkpoint = self.file.checkpoint()?;
        Ok(checkpoint.logs.get(&log.id).map_or(Offset(0), |stored| stored.extent.first_local))
    }

    /// The directories that look like logs, but aren't in the catalog. A crash while a log is created leaves one, and
    /// so does restoring an older catalog. They are never removed.
    ///
    /// # Errors
    /// The errors of [`CatalogReader::load`].
    pub(crate) fn unlisted(&self) -> Result<Vec<PathBuf>, LogError> {
        let found = self.file.folder.list()?;
        let catalog = self.load()?;
        let known: BTreeSet<LogId> =
            catalog.stored_logs().map(|log| log.id).chain(catalog.deleted()).collect();
        Ok(found.into_iter().filter(|(id, _)| !known.contains(id)).map(|(_, path)| path).collect())
    }

    /// Returns the `ids` of the logs that a user has deleted, as far as the directory has recorded that.
    pub(crate) fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, LogError> {
        self.file.folder.deleted_among(ids)
    }

    /// Creates or moves a cursor, durably. The records before it are synced first, so that no power cut leaves it
    /// beyond the end of its log.
    ///
    /// # Errors
    /// `OutOfRange` beyond the next offset, `ClusterMember`, a [`CatalogError`] such as `CursorMismatch`, or an I/O
    /// error, after which it may have been set.
    pub fn set_cursor(&self, log: &LogEntry, update: CursorUpdate) -> Result<Cursor, LogError> {
        self.check_standalone()?;
        self.read(log)?.sync_before(update.offset)?;
        let change = Change::SetCursors(vec![(log.name.clone(), log.id, update)]);
        Ok(self.change_cursors(&change)?.pop().unwrap_or_default())
    }

    /// Changes cursors or a group's offsets, durably. On a full disk, the ballast makes room if one of them has a hold,
    /// since the held records may be what fills the disk.
    pub(crate) fn change_cursors(&self, change: &Change) -> Changed {
        let write = || self.file.change(change.clone());
        match write() {
            Err(error) if error.is_full_disk() && self.is_about_hold(change) => {
                let changed = Ballast::of_catalog(&self.file).retry_keeping(0, write);
                // The reader may need the ballast many times before a segment can go, so nobody else may get its space.
                self.fill_ballast();
                changed
            }
            changed => changed,
        }
    }

    fn is_about_hold(&self, change: &Change) -> bool {
        let Ok(catalog) = self.load() else { return false };
        let holds = |name: &str| catalog.logs().any(|log| log.is_held_by(name));
        match change {
            Change::SetCursors(updates) => updates.iter().any(|(.., update)| holds(&update.name)),
            Change::DeleteCursor { cursor: name, .. } | Change::Group(name, _) => holds(name),
            _ => false,
        }
    }

    /// Reserves the space with which a hold can be moved on a full disk, if the log has a hold.
    pub(crate) fn reserve_for_hold(&self, log: &LogName) {
        if self.load().is_ok_and(|catalog| catalog.get(log).is_ok_and(|log| log.hold().is_some())) {
            self.fill_ballast();
        }
    }

    fn fill_ballast(&self) {
        let Ok(catalog) = self.load() else { return };
        let ballast = Ballast::of_catalog(&self.file);
        let n_bytes = Ballast::bytes_for(&catalog);
        if !ballast.has(n_bytes)
            && let Err(error) = ballast.fill(n_bytes)
        {
            tracing::debug!(%error, "the ballast is incomplete");
        }
    }

    /// Sets the cursors that lie beyond the end of a log back to that end, since their consumers would skip the next
    /// records. Has to come before the first append. A log that rejects appends for good keeps its cursors.
    pub(crate) fn rewind_cursors(
        &self,
        name: &LogName,
        id: LogId,
        log: &Log,
    ) -> Result<(), LogError> {
        let end = log.append_offset();
        let beyond = |catalog: &Catalog| {
            let cursors = catalog.find(name, Some(id)).into_iter().flat_map(LogEntry::cursors);
            Vec::from_iter(cursors.filter(|cursor| cursor.offset > end).cloned())
        };
        // The default log takes appends without its catalog.
        let Ok(catalog) = self.load() else { return Ok(()) };
        let found = beyond(&catalog);
        if found.is_empty() || log.permanent_rejection().is_some() {
            return Ok(());
        }

        self.file.update(|catalog| {
            for cursor in beyond(catalog) {
                catalog.put_cursor(name, Cursor { offset: end, ..cursor });
            }
        })?;
        for Cursor { name: cursor, offset, is_group, .. } in found {
            let kind = if is_group { "group" } else { "cursor" };
            tracing::warn!(
                "{kind} {cursor:?} was at offset {offset}, but log {name} ends at {end}, so the log may have lost its \
                 newest records. The {kind} is set back to {end}, or it would skip the new records at those offsets"
            );
        }
        Ok(())
    }

    /// Whether `backup` has written this directory, and nothing shows that it has been served since. A backup stores no
    /// cursor beyond the end of its log.
    pub(crate) fn is_backup(&self) -> bool {
        let root = &self.file.folder.root;
        root.fs.is_dir(&root.path.join(BACKUP_ID_FILE)).is_ok()
            && self.check_standalone().is_ok()
            && self.load().is_ok_and(|catalog| !catalog.has_own_transactional_ids())
    }

    /// Rejects the directory of a cluster's node, where a cursor would be known to one node only.
    pub(crate) fn check_standalone(&self) -> Result<(), LogError> {
        RaftDir::reject_member(&self.file.folder.root)
    }

    /// Keeps a server or a backup from changing the directory. Rejects that of a node.
    pub(crate) fn lock(&self) -> Result<DirLock, LogError> {
        self.check_standalone()?;
        let root = &self.file.folder.root;
        match WriterLock::take(root) {
            // On a network file system, a writer's lock needs the permission to write.
            Err(LogError::Io { .. }) => exclude_writers(root),
            lock => lock.map(DirLock::new),
        }
    }

    /// Deletes a cursor, durably.
    ///
    /// # Errors
    /// `ClusterMember`, a [`CatalogError`] such as `NoSuchCursor` or `CursorMismatch`, or an I/O error.
    pub fn delete_cursor(
        &self,
        log: &LogEntry,
        cursor: &str,
        expected: Expected,
    ) -> Result<(), LogError> {
        self.check_standalone()?;
        let name = log.name.clone();
        let cursor = cursor.to_owned();
        self.change_cursors(&Change::DeleteCursor { name, id: log.id, cursor, expected }).map(drop)
    }
}

/// The directory of a log. A named log's directory must contain a segment.
pub(in crate::log) fn existing_dir(
    folder: &LogsFolder,
    log: &LogEntry,
) -> Result<LogDir, LogError> {
    let dir = folder.log_dir(&log.name, log.id);
    if log.name.is_default() {
        return Ok(dir);
    }
    match dir.list() {
        Ok(listing) if !listing.segments.is_empty() => Ok(dir),
        Ok(_) | Err(LogError::NoSuchLog { .. } | LogError::DanglingLink { .. }) => {
            let missing = CatalogError::LogMissing { name: log.name.to_string(), dir: dir.path };
            if RaftDir::of(&folder.root).is_member()? {
                let finding = missing.to_string();
                return Err(LogError::NodeDamaged { dir: folder.root.path.clone(), finding });
            }
            Err(missing.into())
        }
        Err(error) => Err(error),
    }
}

/// Settles a backup, so that it can be written to: aborts the transactions that its catalog hasn't decided. No producer
/// could ever end them, because a backup has fenced all producers.
///
/// The files get the aborts first, then the catalog closes the numbers, and the marks are removed last. Readers see
/// the same records after each step, and after a crash the marks make the next start repeat all steps.
impl CatalogReader {
    /// Settles all logs that are marked as a backup's. None of them may be open for writing.
    pub(crate) fn settle_backup(&self) -> Result<(), LogError> {
        let catalog = self.load()?;
        let named = || catalog.logs().filter(|log| !log.name.is_default());
        for log in named().filter(|log| log.deleted_to > Offset(0)) {
            self.remove_stale_segments(log)?;
        }
        self.settle(named())
    }

    /// Removes the segments of deleted records, if a backup has kept them although it has missed their delete markers.
    /// Snapshots and uploads copy all segments, and would reject such a log as stale.
    fn remove_stale_segments(&self, log: &LogEntry) -> Result<(), LogError> {
        // Skip a log that can't be opened. Its clients get that error.
        let status = self.read(log).map(|log| log.pack_status());
        if !status.is_ok_and(|status| status.clean_to < status.purged_to) {
            return Ok(());
        }
        let dir = self.file.folder.log_dir(&log.name, log.id);
        let mut deleted = dir.list()?.segments;
        deleted.retain(|files| files.next_base.is_some_and(|end| end <= log.deleted_to));
        deleted.into_iter().try_for_each(|files| dir.remove_segment(files))
    }

    /// Settles those of these logs that are marked. Nobody else may write them meanwhile. A log with damaged outcomes
    /// is skipped, because it rejects appends anyway.
    pub(in crate::log) fn settle<'a>(
        &self,
        logs: impl Iterator<Item = &'a LogEntry>,
    ) -> Result<(), LogError> {
        let mut settled = Vec::new();
        for log in logs {
            let dir = self.file.folder.log_dir(&log.name, log.id);
            let file = match Outcomes::load(&dir) {
                Err(LogError::OutcomesDamaged { .. } | LogError::NewerFormat { .. }) => None,
                loaded => loaded?,
            };
            if let Some(file) = file.filter(|file| file.is_backup() && file.covers(&log.numbers)) {
                let outcomes = abort_undecided(&file, &log.numbers, &self.read(log)?);
                outcomes.save(&dir)?;
                settled.push((log, dir, outcomes));
            }
        }
        if settled.is_empty() {
            return Ok(());
        }

        self.file.update(|catalog| {
            for (log, _, outcomes) in &settled {
                catalog.put_numbers(&log.name, outcomes.numbers().clone());
            }
        })?;

        let n_aborted = |(log, _, outcomes): &(&LogEntry, _, Outcomes)| {
            outcomes.numbers().n_aborts() - log.numbers.n_aborts()
        };
        if let n_logs @ 1.. = settled.iter().filter(|log| n_aborted(log) > 0).count() {
            let most = settled.iter().map(n_aborted).max().unwrap_or(0);
            tracing::warn!(
                n_logs,
                most_in_one_log = most,
                "transactions that were still open in the backup were aborted"
            );
        }

        let unmarked = |outcomes: Outcomes| Outcomes { is_backup: false, ..outcomes };
        settled.into_iter().try_for_each(|(_, dir, outcomes)| unmarked(outcomes).save(&dir))
    }
}

/// Aborts the catalog's open numbers, and those from its next number up to the file's, whose frames the log may have.
fn abort_undecided(file: &Outcomes, numbers: &Numbers, log: &LogReader) -> Outcomes {
    let end = log.append_offset();
    let known = file.with_numbers(numbers, end);
    let next = known.numbers().next();
    let open = numbers.open().map(|(number, _)| AbortedRange::of(number, end));
    let newer = AbortedRange { first: numbers.next(), last: next - 1, end };
    let mut settled = known.with_aborts(open.chain((numbers.next() < next).then_some(newer)));
    // The count follows from the catalog's alone, so that repeating this step gives the same.
    let n_undecided = numbers.open().count() as u64 + (next - numbers.next());
    settled.numbers = Numbers::new(next, [], [], numbers.n_aborts() + n_undecided);
    settled
}
