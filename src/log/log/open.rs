//! Opens a log for writing: recovers it from a crash, and starts the writer where the last one
//! ended.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::log::catalog::{EvictionWatch, LogEntry, OutcomeWatch, SharedCatalog};
use crate::log::log::Log;
use crate::log::opening::examine::{self, OtherWriter};
use crate::log::opening::inventory::{ExpectedEnd, LossKind, Purpose, lacks_only_files};
use crate::log::opening::recover::{self, RecoveryPlan};
use crate::log::opening::segment_state::SegmentReport;
use crate::log::raft::RaftDir;
use crate::log::reading::outcome_sources::OutcomeSources;
use crate::log::reading::view::View;
use crate::log::segment::Lookup;
use crate::log::segment::bounds::{Bounds, create_empty_segment};
use crate::log::system::dir::{Listing, LogDir, SegmentFiles};
use crate::log::system::fs::{FileSystem, OsFileSystem};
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
    ///
    /// # Errors
    /// The errors of [`Log::open`].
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
        listed: Option<(&Arc<SharedCatalog>, &LogEntry)>,
    ) -> Result<Log, LogError> {
        Log::open_as(Purpose::Serve, fs, dir, config, listed)
    }

    /// Opens a standalone log. `listed` is as in [`Log::open_listed`].
    pub(in crate::log) fn open_as(
        purpose: Purpose,
        fs: Arc<dyn FileSystem>,
        dir: &Path,
        config: LogConfig,
        listed: Option<(&Arc<SharedCatalog>, &LogEntry)>,
    ) -> Result<Log, LogError> {
        config.validate()?;
        let dir = LogDir::open_or_create(fs, dir)?;
        RaftDir::reject_member(&dir)?;
        let lock = WriterLock::take(&dir)?;
        // Again, since a node may have been created while this waited for the lock.
        RaftDir::reject_member(&dir)?;
        Log::continue_after_lost_segments(&dir, purpose, config.initial_offset)?;
        let log = if purpose.tolerates(LossKind::Damage) {
            Log::recover_by(dir, lock, config, Role::Standalone, recover_past_damage)?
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
        catalog: Option<&Arc<SharedCatalog>>,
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
        Log::recover_by(dir, lock, config, role, |dir, listing, bounds, config| {
            recover_all(dir, listing, bounds, config, Names::MayBeUnsynced)
        })
    }

    /// Like [`Log::recover`], for a log that a node has created since its last checkpoint. The next checkpoint syncs the
    /// names of its directory and files.
    pub(in crate::log) fn recover_new(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
    ) -> Result<Log, LogError> {
        Log::recover_by(dir, lock, config, Role::Standalone, |dir, listing, bounds, config| {
            recover_all(dir, listing, bounds, config, Names::SyncedByCheckpoint)
        })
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
        Log::recover_with(
            dir,
            lock,
            config,
            Role::Standalone,
            BoundsKeeper::Backup,
            recover_segments,
        )
    }

    /// Like [`Log::recover_copy`], for a named log with this entry in the backup's catalog.
    pub(in crate::log) fn open_copy(
        dir: LogDir,
        config: LogConfig,
        catalog: &Arc<SharedCatalog>,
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
    pub(super) fn recover_by(
        dir: LogDir,
        lock: WriterLock,
        config: LogConfig,
        role: Role,
        recover_segments: impl FnOnce(
            &LogDir,
            Listing,
            Option<Bounds>,
            &LogConfig,
        ) -> Result<RecoveryPlan, LogError>,
    ) -> Result<Log, LogError> {
        Log::recover_with(dir, lock, config, role, BoundsKeeper::Writer, recover_segments)
    }

    fn recover_with(
        dir: LogDir,
        mut lock: WriterLock,
        config: LogConfig,
        role: Role,
        keeper: BoundsKeeper,
        recover_segments: impl FnOnce(
            &LogDir,
            Listing,
            Option<Bounds>,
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
        let Listing { has_bounds, has_time_index, .. } = listing;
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
    listing: Listing,
    bounds: Option<Bounds>,
    config: &LogConfig,
    names: Names,
) -> Result<RecoveryPlan, LogError> {
    let Listing { segments, has_producers, .. } = listing;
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
    listing: Listing,
    bounds: Option<Bounds>,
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
fn remove_indexes_of_lost_end(dir: &LogDir, listing: Listing) -> Result<Listing, LogError> {
    let n_kept = listing.segments.iter().rposition(|files| files.has_store).map_or(0, |at| at + 1);
    let lost = &listing.segments[n_kept..];
    let Some(newest) = lost.last() else { return Ok(listing) };
    let Some(bounds) = Bounds::load(dir)?.filter(|bounds| bounds.end > newest.base) else {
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
