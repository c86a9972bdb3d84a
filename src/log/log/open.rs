//! Opens a log for writing: recovers it from a crash, and starts the writer where the last one
//! ended.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::log::catalog::{CatalogFile, EvictionWatch, LogEntry, LogsFolder, OutcomeWatch};
use crate::log::checking::rewrite::write_gap;
use crate::log::log::Log;
use crate::log::opening::examine::{self, OtherWriter};
use crate::log::opening::inventory::{
    self, ExpectedEnd, Inventory, LossKind, Purpose, advice_on_deleted_segments, lacks_only_files,
};
use crate::log::opening::recover::{self, RecoveryPlan};
use crate::log::opening::segment_state::SegmentReport;
use crate::log::opening::survey::LogSurvey;
use crate::log::raft::RaftDir;
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::reading::view::View;
use crate::log::segment::bounds::{LogBounds, create_empty_segment};
use crate::log::segment::own_store::{FirstFrame, FirstFrames};
use crate::log::segment::segment_list::SegmentList;
use crate::log::segment::{Lookup, Segment};
use crate::log::system::dir::{DirListing, LogDir, SegmentFiles};
use crate::log::system::fs::{FileSystem, OsFileSystem, StorageFile};
use crate::log::system::threading::Mutex;
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{
    CommitPolicy, LogConfig, LogError, Offset, Recovery, RecoveryProgress, Stopwatch, SyncPolicy,
};
use crate::log::writing::background_sync::BackgroundSync;
use crate::log::writing::group_commit::GroupCommit;
use crate::log::writing::writer::{self, ResumePoint, Role, Writer};

/// How many bytes of a store recovery reads between two reports to the observer.
const BYTES_BETWEEN_REPORTS: u64 = 4 << 20;

/// Whether opening a log has to sync its names, which are the directory entries of its folder and its files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Names {
    /// The caller doesn't know, so opening syncs them.
    MayBeUnsynced,
    SyncedByCheckpoint,
}

/// Who keeps the file with a standalone log's bounds current.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BoundsKeeper {
    Writer,
    Backup,
}

impl Log {
    /// Opens the log in `dir` and recovers it. Creates the directory if it's missing.
    ///
    /// A damaged log opens for reading only: appends are rejected, and [`Log::recovery`] describes
    /// the damage. For a named log, the directory's catalog is read, too: it says which transactions are open.
    ///
    /// A log that has had several segments, and has lost all of them, continues after their offsets.
    ///
    /// # Errors
    /// `InUse` if another writer has the log open, `ClusterMember` if only a cluster node may write to it,
    /// `NotADirectory`, `Config`, or an I/O error; `Damaged` only if no segment has a store.
    pub fn open(dir: &Path, config: LogConfig) -> Result<Log, LogError> {
        Log::open_on(Arc::new(OsFileSystem), dir, config)
    }

    /// Like [`Log::open`] with the default configuration, which syncs each append.
    ///
    /// # Errors
    /// The errors of [`Log::open`].
    pub fn open_default(dir: impl AsRef<Path>) -> Result<Log, LogError> {
        Log::open(dir.as_ref(), LogConfig::default())
    }

    /// Like [`Log::open`], with the policy for lost segments that belongs to the purpose.
    pub(crate) fn open_for(
        purpose: Purpose,
        dir: &Path,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        Log::open_as(purpose, Arc::new(OsFileSystem), dir, config, None)
    }

    /// Like [`Log::open`], on a file system that the caller provides.
    pub(crate) fn open_on(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        Log::open_as(Purpose::Append, fs, dir, config, None)
    }

    /// Opens a log as a server does, for a caller that may have the catalog and the log's part of it already.
    pub(in crate::log) fn open_listed(
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        listed: Option<(&Arc<CatalogFile>, &LogEntry)>,
    ) -> Result<Log, LogError> {
        Log::open_as(Purpose::Serve, fs, dir, config, listed)
    }

    /// Opens a standalone log. `listed` is as in [`Log::open_listed`].
    pub(in crate::log) fn open_as(
        purpose: Purpose,
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        listed: Option<(&Arc<CatalogFile>, &LogEntry)>,
    ) -> Result<Log, LogError> {
        config.validate()?;
        let dir = LogDir::open_or_create(fs, dir)?;
        let lock = RaftDir::lock_unless_member(&dir)?;
        Log::continue_after_lost_segments(&dir, purpose, config.initial_offset)?;
        let log = if purpose.tolerates(LossKind::Damage) {
            let keeper = BoundsKeeper::Writer;
            Log::recover_by(dir, lock, config, Role::Standalone, keeper, recover_past_damage)?
        } else {
            Log::recover(dir, lock, config, Role::Standalone)?
        };
        log.may_have_copy_time.store(true, Ordering::Relaxed);
        let (catalog, entry) = listed.unzip();
        log.adopt_catalog(&OutcomeWatch::new(&log.dir, catalog), entry)?;
        log.continue_after_eviction(catalog)?;
        log.skip_deleted()?;
        Ok(log)
    }

    /// Keeps the timestamps of an empty log from going back behind those of its evicted records.
    pub(in crate::log) fn continue_after_eviction(
        &self,
        catalog: Option<&Arc<CatalogFile>>,
    ) -> Result<(), LogError> {
        if self.append_offset() > Offset(0) && self.view.offsets().is_empty() {
            let eviction = EvictionWatch::new(&self.dir, catalog).look()?;
            self.writer().raise_timestamp(eviction.last_timestamp_us);
        }
        Ok(())
    }

    /// Opens a log that is locked already. It knows only its own file `outcomes`, until [`Log::follow_catalog`].
    pub(in crate::log) fn recover(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
        role: Role,
    ) -> Result<Log, LogError> {
        let recover_segments = |dir: &LogDir, listing, bounds, config: &LogConfig| {
            recover_all(dir, listing, bounds, config, Names::MayBeUnsynced)
        };
        Log::recover_by(dir, lock, config, role, BoundsKeeper::Writer, recover_segments)
    }

    /// Like [`Log::recover`], for a log that a node has created since its last checkpoint. The next checkpoint syncs the
    /// names of its directory and files.
    pub(in crate::log) fn recover_new(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        let recover_segments = |dir: &LogDir, listing, bounds, config: &LogConfig| {
            recover_all(dir, listing, bounds, config, Names::SyncedByCheckpoint)
        };
        Log::recover_by(dir, lock, config, Role::Standalone, BoundsKeeper::Writer, recover_segments)
    }

    /// Like [`Log::recover`], for a log of a backup, which keeps the bounds itself. If segments are missing in the
    /// middle, the log begins after them, so that it can still take new records. The older segments stay untouched.
    pub(in crate::log) fn recover_copy(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        let recover_segments = |dir: &LogDir, listing, bounds, config: &LogConfig| {
            let listing = remove_indexes_of_lost_end(dir, listing)?;
            let plan = recover_all(dir, listing, bounds, config, Names::MayBeUnsynced)?;
            let Some(last_damaged) = last_before_hole(&plan.recovery) else { return Ok(plan) };
            let mut listing = dir.list()?;
            listing.segments.retain(|files| files.base > last_damaged);
            if !listing.segments.iter().any(|files| files.has_store) {
                return Ok(plan);
            }
            recover_all(dir, listing, bounds, config, Names::MayBeUnsynced)
        };
        Log::recover_by(dir, lock, config, Role::Standalone, BoundsKeeper::Backup, recover_segments)
    }

    /// Like [`Log::recover_copy`], for a named log with this entry in the backup's catalog.
    pub(in crate::log) fn open_copy(
        dir: LogDir,
        config: LogConfig,
        catalog: &Arc<CatalogFile>,
        entry: &LogEntry,
    ) -> Result<Log, LogError> {
        let lock = WriterLock::take(&dir)?;
        let log = Log::recover_copy(dir, lock, config)?;
        log.adopt_catalog(&OutcomeWatch::new(&log.dir, Some(catalog)), Some(entry))?;
        log.continue_after_eviction(Some(catalog))?;
        log.skip_deleted()?;
        Ok(log)
    }

    /// Like [`Log::recover`], but `recover_segments` examines the segments, and makes the harmless changes.
    fn recover_by(
        dir: LogDir,
        mut lock: WriterLock,
        config: LogConfig,
        role: Role,
        keeper: BoundsKeeper,
        recover_segments: impl FnOnce(
            &LogDir,
            DirListing,
            Option<LogBounds>,
            &LogConfig,
        ) -> Result<RecoveryPlan, LogError>,
    ) -> Result<Log, LogError> {
        let mut stopwatch = Stopwatch::start(config.observer.as_ref());
        let mut listing = dir.list()?;
        let outcomes = listing.has_outcomes.then(|| OutcomeSources::of_file(&dir)).transpose()?;
        let may_lose_lock = lock.is_on_linked_store(&dir);
        let bounds = match keeper {
            BoundsKeeper::Writer => Log::load_bounds(&dir, &mut listing, &config)?,
            BoundsKeeper::Backup => None,
        };
        let DirListing { has_bounds, has_time_index, .. } = listing;
        let plan = recover_segments(&dir, listing, bounds, &config)?;
        if let Some(observer) = &config.observer {
            observer.opened(&plan.recovery, stopwatch.lap());
        }

        let recovery = plan.recovery.clone();
        let resume = resume(&plan);
        let is_new = plan.kept.is_empty();
        let lost_end = plan.lost_end;
        let passes_damage = plan.passes_damage;
        let ends_in_part_of_batch = plan.kept.last().is_some_and(|last| last.last.has_more);
        let view = Arc::new(open_view(&dir, &config, plan)?);
        if is_new || may_lose_lock || passes_damage {
            lock.cover(&dir)?;
        }

        let active = view.segments().last().cloned();
        let Some(active) = active else {
            // Every store is missing, so there's nothing to read.
            return Err(damaged(&dir, &recovery).unwrap_or(LogError::Closed));
        };
        let mut writer =
            Writer::new(dir.clone(), config.clone(), Arc::clone(&view), active, resume, role)?;
        if !passes_damage && let Some(damaged) = damaged(&dir, &recovery) {
            set_ends_of_damaged(&view, lost_end);
            writer.latch(damaged);
            lock.share(&dir)?;
        } else if ends_in_part_of_batch {
            // The rest of the batch was truncated. The next append must not look like its continuation.
            writer.roll()?;
        }
        if has_time_index {
            writer.load_time_index();
        }

        if let Some(outcomes) = outcomes {
            view.visibility().update(|sources| *sources = outcomes);
        }
        let group_commit = Arc::new(GroupCommit::new(writer, config.max_waiting_bytes));
        let background_sync = start_background_sync(&dir, &config, &group_commit)?;
        let log = Log {
            committed: match config.commit {
                CommitPolicy::OnAppend => Arc::clone(&view),
                CommitPolicy::Explicit => Arc::new(view.committed(view.first_local())),
            },
            committing: Mutex::default(),
            syncing: Mutex::default(),
            packing: Mutex::default(),
            saving: Mutex::default(),
            missing_start: Mutex::default(),
            has_producer_table: AtomicBool::new(false),
            may_have_copy_time: AtomicBool::new(false),
            view,
            group_commit,
            config,
            recovery,
            tailing_readers: Arc::default(),
            background_sync: Mutex::new(background_sync),
            dir,
            removing: Mutex::new(lock),
        };
        if keeper == BoundsKeeper::Writer && log.config.commit == CommitPolicy::OnAppend {
            log.begin_bounds(bounds, has_bounds);
        }
        Ok(log)
    }
}

/// Examines all segments and repairs what costs no records. Changes nothing if there is damage.
fn recover_all(
    dir: &LogDir,
    listing: DirListing,
    bounds: Option<LogBounds>,
    config: &LogConfig,
    names: Names,
) -> Result<RecoveryPlan, LogError> {
    let DirListing { segments, has_producers, .. } = listing;
    if has_producers && segments.is_empty() {
        // The table is that of an earlier log.
        dir.remove_producers()?;
    }

    let n_segments = segments.len() as u64;
    let mut n_listed = 0;
    let examine = |(n_examined, files): (u64, SegmentFiles)| {
        let mut last_report = None;
        let report = &mut |position, store_bytes| {
            let Some(observer) = &config.observer else { return };
            if last_report.is_none_or(|last_report| position >= last_report + BYTES_BETWEEN_REPORTS)
            {
                last_report = Some(position);
                observer.recovering(&RecoveryProgress {
                    n_examined,
                    n_segments,
                    position,
                    store_bytes,
                });
            }
        };
        let mut report = examine::examine(dir, files, OtherWriter::None, report)?;
        report.limit_damage(&mut n_listed);
        Ok(report)
    };

    let examined: Result<Vec<_>, LogError> = (0..).zip(segments).map(examine).collect();
    let mut plan = recover::make_plan(dir, examined?);
    if config.commit == CommitPolicy::OnAppend {
        ExpectedEnd { bounds, purpose: Purpose::Append }.check(dir, &mut plan)?;
    }

    if plan.recovery.damage.is_empty() {
        recover::apply(dir, &mut plan)?;
        // A checkpoint that is being written may have synced the directory before recovery has changed it.
        if names == Names::MayBeUnsynced || !plan.recovery.is_clean() {
            sync_names(dir, config, &plan)?;
        }
    }
    Ok(plan)
}

/// Like [`recover_all`], but lets a damaged log take appends. If its end is damaged or lost, it gets a new segment.
/// The damaged ones stay as they are, and the offsets that are missing before the new one keep a loss known.
fn recover_past_damage(
    dir: &LogDir,
    listing: DirListing,
    bounds: Option<LogBounds>,
    config: &LogConfig,
) -> Result<RecoveryPlan, LogError> {
    let mut plan = recover_all(dir, listing, bounds, config, Names::MayBeUnsynced)?;
    let expected = ExpectedEnd { bounds, purpose: Purpose::Rotate };
    if let Some(gap) = expected.gap_after_damage(&plan) {
        Log::continue_after_gap(dir, gap)?;
        // With a segment after it, what looked like a torn tail is damage.
        plan = recover_all(dir, dir.list()?, bounds, config, Names::MayBeUnsynced)?;
    }

    if !plan.recovery.damage.is_empty() && plan.has_intact_end() {
        let Recovery { torn_tails, damage, .. } = &mut plan.recovery;
        torn_tails.retain(|tail| damage.iter().all(|damage| damage.segment != tail.segment));
        recover::apply(dir, &mut plan)?;
        sync_names(dir, config, &plan)?;
        plan.passes_damage = true;
    }
    Ok(plan)
}

/// Removes the indexes after a copy's last store, which a transfer leaves if it is cut short. The lost records can then
/// be copied again. Those indexes stay unless the bounds prove the loss, too. Returns the new listing.
fn remove_indexes_of_lost_end(dir: &LogDir, listing: DirListing) -> Result<DirListing, LogError> {
    let n_kept = listing.segments.iter().rposition(|files| files.has_store).map_or(0, |at| at + 1);
    let lost = &listing.segments[n_kept..];
    let Some(newest) = lost.last() else { return Ok(listing) };
    let Some(bounds) = LogBounds::load(dir)?.filter(|bounds| bounds.end > newest.base) else {
        return Ok(listing);
    };
    lost.iter().rev().try_for_each(|files| dir.remove_segment(*files))?;
    if n_kept == 0 {
        create_empty_segment(dir, bounds.start_without_segments())?;
    }
    dir.list()
}

/// If all damage consists of missing stores: the base offset of the last segment that lacks its store, or is followed
/// by a gap.
fn last_before_hole(recovery: &Recovery) -> Option<Offset> {
    if !lacks_only_files(recovery) {
        return None;
    }
    recovery.damage.iter().map(|damage| damage.segment).max()
}

fn set_ends_of_damaged(view: &View, lost_end: Option<Offset>) {
    // Recovery has synced nothing. Sealed segments were synced when they were sealed.
    view.set_durable_offset(
        view.segments().last().map_or(view.first_local(), |newest| newest.base),
    );
    // A reader has to reach the missing records, to learn of them.
    view.set_append_offset(lost_end.unwrap_or(view.append_offset()));
}

fn damaged(dir: &LogDir, recovery: &Recovery) -> Option<LogError> {
    let first = Box::new(recovery.damage.first()?.clone());
    let n_findings = recovery.damage.len() as u64 + recovery.damage_untold;
    Some(LogError::Damaged { dir: dir.path.clone(), n_findings, first })
}

/// Syncs directory entries that an earlier open, or the creator of the directory, may have left
/// unsynced.
fn sync_names(dir: &LogDir, config: &LogConfig, plan: &RecoveryPlan) -> Result<(), LogError> {
    let is_empty = |segment: &SegmentReport| segment.extent.n_records == 0;
    if plan.kept.iter().all(is_empty) {
        dir.sync_parent()?;
    }
    // The last writer may have stopped between removing a segment in a tail truncation and syncing the directory. After
    // a power cut the segment would reappear, behind a gap.
    let may_be_truncated = config.commit == CommitPolicy::Explicit;
    if may_be_truncated || plan.kept.last().is_none_or(is_empty) || !plan.recovery.is_clean() {
        dir.sync()?;
    }
    Ok(())
}

fn resume(plan: &RecoveryPlan) -> ResumePoint {
    let last_timestamp_us = plan.kept.iter().map(|segment| segment.last.timestamp_us).max();
    // An intact log that ends in a pack continues in a new segment.
    let is_continued = |last: &&SegmentReport| last.pack.is_none() || !plan.takes_appends();
    let last = plan.kept.last().filter(is_continued);
    let (extent, index_len) = last.map(|last| (last.extent, last.index_len)).unwrap_or_default();
    ResumePoint { extent, index_len, last_timestamp_us: last_timestamp_us.unwrap_or(0) }
}

/// The segments as readers see them. A new log gets its first segment. Segments whose offsets are
/// all in another one are left out.
fn open_view(dir: &LogDir, config: &LogConfig, plan: RecoveryPlan) -> Result<View, LogError> {
    if plan.kept.is_empty() && plan.recovery.damage.is_empty() {
        let base = config.initial_offset;
        let first = writer::start_segment(dir, config, base)?;
        return Ok(View::new(&dir.path, vec![first], base, base));
    }
    let takes_appends = plan.takes_appends();
    let view = plan.into_view(dir, || Lookup::Mapped);
    let mut segments = (*view.segments()).clone();
    if let Some(last) = segments.pop().filter(|_| takes_appends) {
        if last.pack.is_some() {
            let active = writer::start_segment(dir, config, last.next())?;
            segments.push(last);
            segments.push(active);
        } else {
            segments.push(writer::reopen_active(dir, config, &last)?);
        }
        view.set_segments(segments);
    }
    Ok(view)
}

fn start_background_sync(
    dir: &LogDir,
    config: &LogConfig,
    group_commit: &Arc<GroupCommit>,
) -> Result<Option<BackgroundSync>, LogError> {
    let SyncPolicy::Interval(interval) = config.sync else { return Ok(None) };
    let started =
        BackgroundSync::start(Arc::clone(group_commit), interval, config.observer.clone());
    let failed = |error| LogError::io("start a thread for", &dir.path, error);
    started.map(Some).map_err(failed)
}

// What an open log does about lost segments, as `Purpose::tolerates` says.
//
// A log that has lost its end is damaged. One that has lost its start works as before. That loss is reported until the
// log is truncated up to its oldest segment or further.

impl Log {
    /// Lets a log that has lost all segments continue after their offsets, if that suits the purpose. It then lacks
    /// only its start. Returns whether it has done so. The caller holds the lock.
    pub(in crate::log) fn continue_after_lost_segments(
        dir: &LogDir,
        purpose: Purpose,
        initial_offset: Offset,
    ) -> Result<bool, LogError> {
        if !purpose.tolerates(LossKind::AllSegments) {
            return Ok(false);
        }
        let Some(bounds) = LogBounds::load(dir)? else { return Ok(false) };
        if bounds.safe_end() <= initial_offset || !dir.list()?.segments.is_empty() {
            return Ok(false);
        }
        // The next run of a backup copies a lost end again, but can't add a lost start.
        if dir.is_in_incomplete_copy() || LogsFolder::of(&dir.root()).has_copy_time() {
            return Ok(false);
        }

        dir.remove_producers()?;
        // After a crash the end is unknown. The offsets that may never have had a record become a gap, not a loss.
        Log::continue_after_gap(dir, bounds.least_end()..bounds.safe_end())?;
        Ok(true)
    }

    /// Makes a closed log continue at the end of a gap, which may be empty.
    fn continue_after_gap(dir: &LogDir, gap: Range<Offset>) -> Result<(), LogError> {
        if gap.is_empty() { create_empty_segment(dir, gap.end) } else { write_gap(dir, gap) }
    }

    /// Reads the bounds of a log that is being opened, and updates the `listing` if that changes a file.
    ///
    /// A log that has lost all segments gets an empty one. It then opens as damaged, which a default log has to, or
    /// else its server and all named logs would be unavailable.
    fn load_bounds(
        dir: &LogDir,
        listing: &mut DirListing,
        config: &LogConfig,
    ) -> Result<Option<LogBounds>, LogError> {
        if !listing.has_bounds {
            return Ok(None);
        }
        // A node's checkpoint has the bounds of its logs.
        let is_standalone = config.commit == CommitPolicy::OnAppend;
        let found = if is_standalone { LogBounds::load(dir)? } else { None };
        if is_standalone && !listing.segments.is_empty() {
            return Ok(found);
        }

        // A caller that starts a new log behind the old one's end uses no offset twice.
        let is_lost = |found: &LogBounds| found.safe_end() > config.initial_offset;
        let Some(found) = found.filter(|found| is_lost(found) && !dir.is_in_incomplete_copy())
        else {
            listing.has_bounds = false;
            return LogBounds::remove(dir).map(|()| None);
        };
        // The empty segment could pass for the newest one, so only an end still proves the loss.
        let closed = LogBounds::new(found.first, found.safe_end());
        if closed != found {
            closed.save_durably(dir)?;
        }
        create_empty_segment(dir, closed.start_without_segments())?;
        *listing = dir.list()?;
        Ok(Some(closed))
    }

    /// Takes over the bounds that opening has `found`. If damage stops the log, the file stays as it is, since it may
    /// be the proof.
    pub(super) fn begin_bounds(&self, found: Option<LogBounds>, has_file: bool) {
        let oldest = self.view.segments_start();
        let first = found.map_or(oldest, |found| found.first.min(oldest));
        *self.missing_start.lock() = first..oldest;
        if self.permanent_rejection().is_some() {
            return;
        }

        if first < oldest {
            tracing::warn!(
                "the oldest segments in {} are missing, from offset {first} on; if that is intended, \
                 `truncate --before {oldest}` for this log accepts it. Until then, backups keep those \
                 records, so a restore brings them back; {}",
                self.dir.path.display(),
                advice_on_deleted_segments(self.dir.as_named().is_some())
            );
        }
        self.writer().begin_bounds(first, has_file);
    }

    /// Makes the log save its bounds when it is closed, even if it has a single segment.
    pub(crate) fn keep_bounds(&self) {
        self.writer().save_bounds_at_close();
    }

    /// The offsets that are missing before the oldest segment.
    pub(crate) fn lost_start(&self) -> Option<Range<Offset>> {
        let missing = self.missing_start.lock().clone();
        inventory::lost_start(missing, self.deleted_to())
    }

    /// What was missing or damaged when the log was opened, without a lost start that has been accepted since.
    pub(crate) fn inventory(&self) -> Inventory {
        Inventory::take(&self.dir, self.lost_start(), &self.recovery)
    }

    /// Forgets a lost start, if a truncation before `offset` would have removed those records.
    pub(super) fn forget_lost_start(&self, offset: Offset) -> Result<(), LogError> {
        let missing = self.missing_start.lock().clone();
        // The file of a damaged log may also prove that its end is lost.
        if missing.is_empty() || missing.end > offset || self.permanent_rejection().is_some() {
            return Ok(());
        }
        let raised = self.writer().raise_start(missing.end)?;
        *self.missing_start.lock() = Range::default();
        self.sync_start(raised)
    }

    /// Makes a raised start durable, while appends continue. On a file system without a journal, a power cut could
    /// otherwise bring the earlier start back, and records that were removed on purpose would count as lost. If the
    /// sync fails, as it may on a full disk, the log goes without the file until its next segment.
    pub(super) fn sync_start(&self, raised: Option<Arc<dyn StorageFile>>) -> Result<(), LogError> {
        let Some(Err(error)) = raised.map(|file| file.sync_all()) else { return Ok(()) };
        tracing::debug!(%error, "a loss of this log's first or last segment would go unnoticed");
        self.writer().withdraw_bounds()
    }
}

/// Opens a node's damaged log for appends, and takes in the segments that a peer has confirmed.
/// `opening/survey.rs` says which segments are withheld.
impl Log {
    /// Opens a log that has the records from `start` on, whatever has happened to them. Only its last segment has to be
    /// intact.
    pub(in crate::log) fn recover_around_damage(
        dir: &LogDir,
        config: LogConfig,
        start: Offset,
    ) -> Result<(Log, LogSurvey), LogError> {
        let mut survey = LogSurvey::default();
        let lock = WriterLock::take(dir)?;
        let recover_segments = |dir: &LogDir, listing: DirListing, _, _: &LogConfig| {
            let mut plan = survey.examine(dir, &listing.segments, start)?;
            recover::apply(dir, &mut plan)?;
            Ok(plan)
        };
        let keeper = BoundsKeeper::Writer;
        let log =
            Log::recover_by(dir.clone(), lock, config, Role::Standalone, keeper, recover_segments)?;

        let mut segments = Vec::from_iter(log.view.segments().iter().cloned());
        segments
            .extend(survey.withheld.iter().map(|offsets| log.withheld_segment(offsets.clone())));
        segments.sort_by_key(|segment| segment.base);
        log.view.set_segments_start(segments.first().map_or(start, |first| first.base));
        log.view.set_segments(segments.into());
        Ok((log, survey))
    }

    fn withheld_segment(&self, offsets: Range<Offset>) -> Arc<Segment> {
        Arc::new(Segment::withheld(Arc::new(self.dir.clone()), offsets))
    }

    /// Divides a withheld segment at an offset, and returns its first part. `None` if the log no longer has it.
    pub(super) fn split_withheld(
        &self,
        withheld: &Arc<Segment>,
        at: Offset,
    ) -> Result<Option<Arc<Segment>>, LogError> {
        let _removing = self.removing.lock();
        let is_it = |listed: &Arc<Segment>| Arc::ptr_eq(listed, withheld);
        if !self.view.segments().holding(withheld.base).is_some_and(is_it) {
            return Ok(None);
        }
        // An index without a store shows where the second part begins. Without it, a pack of the first part would end
        // too early, and be withheld again when the log is next opened.
        self.dir.replace_file(&self.dir.index_path(at), |_| Ok(()))?;

        let first = self.withheld_segment(withheld.base..at);
        let _writer = self.writer();
        let mut segments =
            Vec::from_iter(self.view.segments().iter().filter(|it| !is_it(it)).cloned());
        segments.extend([Arc::clone(&first), self.withheld_segment(at..withheld.next())]);
        segments.sort_by_key(|segment| segment.base);
        self.view.set_segments(segments.into());
        Ok(Some(first))
    }

    /// Puts a confirmed segment in the place of the withheld one, whose later offsets stay withheld. Returns `false` if
    /// the log no longer withholds it, or if it would bring a deleted key back.
    pub(in crate::log) fn take_confirmed(&self, confirmed: &Arc<Segment>) -> bool {
        let _removing = self.removing.lock();
        let _writer = self.writer();
        let segments = self.view.segments();
        let is_its_place = |it: &&Arc<Segment>| {
            it.is_withheld() && it.base == confirmed.base && confirmed.next() <= it.next()
        };
        let Some(withheld) = segments.holding(confirmed.base).filter(is_its_place) else {
            return false;
        };
        if !agrees_on_deletes(&segments, confirmed) {
            return false;
        }

        confirmed.first_frame.set(withheld.first_frame.get());
        let mut replaced =
            Vec::from_iter(segments.iter().filter(|it| it.base != confirmed.base).cloned());
        replaced.push(Arc::clone(confirmed));
        if confirmed.next() < withheld.next() {
            replaced.push(self.withheld_segment(confirmed.next()..withheld.next()));
        }
        replaced.sort_by_key(|segment| segment.base);
        self.view.set_segments(replaced.into());
        true
    }
}

/// Whether no segment may have a value whose delete marker a later one has purged. An old copy of the log's own segment
/// has only true records, but may fail this.
fn agrees_on_deletes(segments: &SegmentList, new: &Segment) -> bool {
    let clean_to = |it: &Segment| it.pack.as_ref().map_or(it.base, |head| head.clean_to());
    let purged_to = |it: &Segment| it.pack.as_ref().map_or(Offset(0), |head| head.purged_to);
    segments.iter().filter(|other| !other.is_withheld()).all(|other| {
        if other.base < new.base {
            purged_to(new) <= clean_to(other)
        } else {
            purged_to(other) <= clean_to(new)
        }
    })
}

/// Lets a server's log recognize its own stores. `segment/own_store.rs` says how.
impl Log {
    /// Makes reads fail in a store that is replaced from now on, or that no longer has its `known` first frame. Has to
    /// be called before the log is shared.
    pub(crate) fn know_stores(&self, known: &FirstFrames) {
        self.view.set_knows_stores();
        // A damaged log may have a foreign store already. The right one must not count as foreign when it is put back.
        let is_intact = self.recovery.damage.is_empty();
        for segment in self.view.segments().iter().filter(|it| it.base < it.next()) {
            segment.first_frame.set(match known.get(&segment.base) {
                None if is_intact => FirstFrame::in_dir(&self.dir, segment.base),
                first_frame => first_frame.copied(),
            });
        }
    }

    /// Makes a standalone log reject appends if its active store was deleted or replaced, and returns whether that is
    /// why it rejects them. A sync may have found the loss first. Waits for the writer only if the store is lost.
    pub(crate) fn reject_if_store_is_lost(&self) -> bool {
        if self.view.lost_active(Segment::is_removed_or_replaced).is_none() {
            return false;
        }
        let mut writer = self.writer();
        let rejection = writer.check_store().err().or_else(|| writer.rejection());
        matches!(rejection, Some(LogError::StoreLost { .. }))
    }

    /// Whether someone has deleted a store that is still open, so that its records are gone once it is closed.
    pub(crate) fn reads_deleted_store(&self) -> bool {
        // The lock keeps out retention and packing, which remove stores on purpose.
        let _removing = self.removing.lock();
        let segments = self.view.segments();
        let mut kept = segments.iter().filter(|it| it.base >= self.view.segments_start());
        kept.any(|segment| segment.files_if_open().is_some() && segment.is_removed())
    }

    pub(in crate::log) fn first_frames(&self) -> FirstFrames {
        let segments = self.view.segments();
        // An empty segment may remember the frame of a write that has failed.
        let filled = segments.iter().filter(|it| it.base < it.next());
        filled.filter_map(|it| Some((it.base, it.first_frame.get()?))).collect()
    }
}
