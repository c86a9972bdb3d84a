//! `LogReader`: reads a log without locking it, while another process writes it or while nobody
//! does.
//!
//! Invariants
//! - It never changes a segment, and maps no file: a writer may truncate files at any time.
//! - Files are opened by name at each refresh, so they may belong to another log by then. Scans notice, since they
//!   compare the last record that they returned.
//! - While a process writes the log, only records with an index entry are visible: they have the durability of that
//!   process's policy. The first entry of a segment looks like unused space, so a single record at its start is visible
//!   as soon as it is written. Without a writer all intact records are visible, as for an `open` for writing.
//! - A refresh finds the end of the frames first, then reads the catalog, and then the file `outcomes`.

mod refresh;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::locks::Mutex;
use crate::log::catalog::{CatalogFile, EvictionWatch, LogEntry, OutcomeWatch};
use crate::log::format::record::Record;
use crate::log::opening::inventory::{Inventory, Purpose, find_lost_start};
use crate::log::opening::segment_state::CleanSegment;
use crate::log::reading::ends::Ends;
use crate::log::reading::frames::{FrameForm, Frames};
use crate::log::reading::own_times::{checked, read_index};
use crate::log::reading::pack_status::PackStatus;
use crate::log::reading::record_iter::RecordIter;
use crate::log::reading::scan::Scan;
use crate::log::reading::segment_size::SegmentSize;
use crate::log::reading::time_search::{end_of_span, stable_offset_at_time};
use crate::log::reading::view::{SegmentInfo, View};
use crate::log::reading::visibility::ReadStop;
use crate::log::segment::bounds::LogBounds;
use crate::log::segment::own_store::{FirstFrame, FirstFrames};
use crate::log::system::dir::{LogDir, SegmentFiles};
use crate::log::system::fs::{FileId, FileSystem, OsFileSystem};
use crate::log::transactions::Outcomes;
use crate::log::types::{GapList, LogError, Offset, Recovery};

/// The initial and the maximum interval of polling for another process's new records.
const MIN_POLL: Duration = Duration::from_millis(1);
const MAX_POLL: Duration = Duration::from_millis(25);

/// A log that is open for reading only.
#[derive(Debug)]
pub struct LogReader {
    dir: LogDir,
    view: Arc<View>,
    writers: Writers,
    has_writer: AtomicBool,
    last: Mutex<LastRefresh>,
    /// Locked after `last`.
    watching: Mutex<Watching>,
}

/// Whether another process may write to a log while it is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writers {
    Possible,
    /// The reader's caller holds the lock.
    LockedOut,
}

/// A reader's watch, and whether it is needed at each refresh.
#[derive(Debug)]
struct Watching {
    watch: OutcomeWatch,
    /// A standalone server saves the file `outcomes` at a log's first join. Until it is there, the catalog isn't read
    /// again, however often the cursors in it move.
    is_needed: bool,
}

/// The result of the last refresh.
#[derive(Debug, Default)]
struct LastRefresh {
    state: DirectoryState,
    /// Whether a refresh has failed since then. The next one then examines the directory whatever it finds.
    has_failed: bool,
    recovery: Recovery,
    tail: RecordTail,
    /// Sealed segments that needn't be read again, in order.
    clean: Vec<CleanSegment>,
}

/// The properties of the directory that are compared to detect a change.
#[derive(Debug, Default, PartialEq, Eq)]
struct DirectoryState {
    has_writer: bool,
    has_outcomes: bool,
    /// Tells a log that has lost all segments from an empty directory, which needs no examination.
    has_bounds: bool,
    segments: Vec<SegmentFiles>,
    newest_lengths: [u64; 2],
    newest_store: Option<FileId>,
}

/// The last bytes of the newest record's frame, which hold its checksum. If they change, the tail was truncated and
/// rewritten.
type RecordTail = [u8; 5];

impl LogReader {
    /// Opens the log in `dir`. Damage is no error: [`LogReader::recovery`] reports it. For a named log, the
    /// directory's catalog is read, too: it says which transactions are open.
    ///
    /// # Errors
    /// `NoSuchLog`, `NotADirectory`, or an I/O error.
    pub fn open(dir: &Path) -> Result<LogReader, LogError> {
        LogReader::open_on(Arc::new(OsFileSystem), dir)
    }

    /// What the stores begin with now. Nothing for a damaged log, because one of its stores may be foreign already.
    pub(crate) fn first_frames(&self) -> FirstFrames {
        if !self.recovery().damage.is_empty() {
            return FirstFrames::new();
        }
        FirstFrame::of_all(&self.dir, self.segments().iter().map(|segment| segment.base_offset))
    }

    /// Like [`LogReader::open`], on a file system that the caller provides.
    ///
    /// # Errors
    /// The errors of [`LogReader::open`].
    pub(crate) fn open_on(fs: Arc<dyn FileSystem>, dir: &Path) -> Result<LogReader, LogError> {
        LogReader::open_in(&LogDir::open(fs, dir)?, None)
    }

    /// Opens a log, for a caller that may have read its catalog already.
    pub(in crate::log) fn open_in(
        dir: &LogDir,
        catalog: Option<&Arc<CatalogFile>>,
    ) -> Result<LogReader, LogError> {
        LogReader::open_with(dir, catalog, Writers::Possible)
    }

    pub(super) fn open_with(
        dir: &LogDir,
        catalog: Option<&Arc<CatalogFile>>,
        writers: Writers,
    ) -> Result<LogReader, LogError> {
        let mut view = View::new(&dir.path, Vec::new(), Offset(0), Offset(0));
        view.is_reopened = true;
        view.start = Some(Box::new(EvictionWatch::new(dir, catalog)));
        let watch = OutcomeWatch::new(dir, catalog);
        let reader = LogReader {
            view: Arc::new(view),
            dir: dir.clone(),
            writers,
            has_writer: AtomicBool::new(false),
            last: Mutex::default(),
            watching: Mutex::new(Watching { is_needed: watch.is_named(), watch }),
        };
        reader.refresh()?;
        Ok(reader)
    }

    fn look_for_writer(&self) -> Result<bool, LogError> {
        Ok(self.writers == Writers::Possible && self.dir.has_writer()?)
    }

    /// Whether another process had the log open for writing at the last refresh.
    #[must_use]
    pub fn has_writer(&self) -> bool {
        self.has_writer.load(Ordering::Acquire)
    }

    /// The recovery report: the problems that an `open` for writing would find and repair.
    #[must_use]
    pub fn recovery(&self) -> Recovery {
        self.last.lock().recovery.clone()
    }

    /// The offsets that are missing before the oldest segment.
    pub(crate) fn lost_start(&self) -> Result<Option<Range<Offset>>, LogError> {
        find_lost_start(&self.dir, self.view.segments_start(), self.view.visibility().deleted_to())
    }

    /// What was missing or damaged at the last refresh.
    pub(crate) fn inventory(&self) -> Result<Inventory, LogError> {
        Ok(Inventory::take(&self.dir, self.lost_start()?, &self.recovery()))
    }

    /// Like [`LogReader::recovery`], with all the damage that a check has to report.
    pub(crate) fn checked_recovery(&self) -> Result<Recovery, LogError> {
        let damage = self.inventory()?.damage(Purpose::Check).cloned().collect();
        Ok(Recovery { damage, ..self.recovery() })
    }

    /// Saves the start of a log that has no bounds. Nobody may open it for writing meanwhile.
    pub(super) fn save_start(&self) -> Result<(), LogError> {
        LogBounds::without_end(self.view.segments_start()).save(&self.dir).map(drop)
    }

    /// Saves the bounds of a log that needs no recovery, and has no saved end. Nobody may open it for writing meanwhile.
    pub(crate) fn save_missing_bounds(&self) -> Result<(), LogError> {
        let end = self.view.append_offset();
        let is_closed = !self.has_writer() && self.recovery().is_clean();
        if !is_closed || end == Offset(0) || LogBounds::is_end_saved(&self.dir) {
            return Ok(());
        }
        self.save_end(end)
    }

    /// Saves the log's bounds with this end. Nobody may open it for writing meanwhile.
    pub(in crate::log) fn save_end(&self, end: Offset) -> Result<(), LogError> {
        let oldest = self.view.segments_start();
        let first = LogBounds::load(&self.dir)?.map_or(oldest, |saved| saved.first.min(oldest));
        LogBounds::new(first, end).save(&self.dir).map(drop)
    }

    /// Reads one record.
    ///
    /// # Errors
    /// The errors of [`Log::read`](crate::log::Log::read).
    pub fn read(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read_stable(offset)
    }

    /// Reads records in order, starting at `from`, which may be the append offset. After a
    /// [`LogReader::refresh`] the scan continues with new records, or reports that another log is
    /// in the directory.
    ///
    /// # Errors
    /// `OutOfRange`, `Evicted`, or a failed read.
    pub fn scan(&self, from: Offset) -> Result<Scan, LogError> {
        let mut scan = Scan::stable(&self.view, from)?;
        if from >= self.view.stable_offset() {
            scan.remember_before()?;
        }
        Ok(scan)
    }

    /// Like [`LogReader::scan`], as an iterator over records that own their bytes.
    ///
    /// # Errors
    /// The errors of [`LogReader::scan`].
    pub fn records(&self, from: impl Into<Offset>) -> Result<RecordIter, LogError> {
        self.scan(from.into()).map(RecordIter::new)
    }

    /// The first frames of a range. They come with the compressed blocks that hold them, for a backup.
    pub(crate) fn frames(&self, range: std::ops::Range<Offset>) -> Result<Frames, LogError> {
        self.frames_as(range, FrameForm::Expanded)
    }

    /// Like [`LogReader::frames`], in either form.
    pub(crate) fn frames_as(
        &self,
        range: std::ops::Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, LogError> {
        Frames::read_locally(&self.view, range, form)
    }

    /// What each segment counts towards a size limit.
    pub(crate) fn segment_sizes(&self) -> Vec<SegmentSize> {
        SegmentSize::of_all(&self.view)
    }

    /// The saved producer table, for a copy of this log. Empty if there is none.
    pub(crate) fn saved_producers(&self) -> Result<Vec<u8>, LogError> {
        crate::log::log::producers::transfer::export(&self.dir, &self.view)
    }

    /// The first offset that clients can read, from the disk or from a server's bucket.
    pub(crate) fn log_start(&self) -> Result<Offset, LogError> {
        let first_readable = self.view.first_readable();
        self.view.start.as_ref().map_or(Ok(first_readable), |start| start.log_start(first_readable))
    }

    /// The first offset that can be read from the disk. It is the log start offset, unless a server has evicted records.
    #[must_use]
    pub fn lowest_offset(&self) -> Offset {
        self.first_readable()
    }

    pub(crate) fn first_readable(&self) -> Offset {
        self.view.first_readable()
    }

    /// The offset after the last visible record: an open transaction hides its own and all later ones.
    ///
    /// The catalog of a cluster node or of a backup may be older than the log. Once a read meets a record of a
    /// transaction that the catalog doesn't know yet, this is the offset of that record.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.stable_offset()
    }

    pub(crate) fn stable_offset(&self) -> Offset {
        self.view.stable_offset()
    }

    /// All segments, in order.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.view.infos()
    }

    pub(crate) fn gaps(&self) -> GapList {
        self.view.segments().gaps()
    }

    /// The size of all frames and index entries.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// How much of the log was packed when the directory was last examined.
    #[must_use]
    pub fn pack_status(&self) -> PackStatus {
        PackStatus::of(&self.view)
    }

    /// Like [`LogReader::pack_status`], for a node's log that its cluster has truncated before `start`.
    pub(crate) fn pack_status_from(&self, start: Offset) -> PackStatus {
        PackStatus::starting_at(&self.view, start)
    }

    /// The timestamps and checksums of the oldest and the newest record.
    ///
    /// # Errors
    /// A failed read.
    pub fn ends(&self) -> Result<Ends, LogError> {
        Ends::of(&self.view)
    }

    /// The first offset of a time, as [`Log::offset_at_time`](crate::log::Log::offset_at_time)
    /// finds it.
    ///
    /// # Errors
    /// `Evicted` if that may be the offset of an evicted record, or a failed read.
    pub fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        let found = stable_offset_at_time(&self.view, timestamp_us)?;
        let first_readable = self.view.first_readable();
        if found <= first_readable
            && let Some(start) = &self.view.start
        {
            start.check_time(first_readable, timestamp_us)?;
        }
        Ok(found)
    }

    /// The offset at which a span of time ends. Unlike [`LogReader::offset_at_time`], it lies after the damaged records
    /// that may be older than the time.
    pub(crate) fn end_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        end_of_span(&self.view, self.offset_at_time(timestamp_us)?)
    }

    /// An offset from which on no record has an own time before `until_us`. This loads the time index, which
    /// later scans use, too.
    pub(crate) fn end_of_search(&self, until_us: u64) -> Result<Offset, LogError> {
        let position = self.end_at_time(until_us)?;
        let index = checked(read_index(&self.dir).unwrap_or_default(), &self.view);
        let last = index.last_candidates(self.stable_offset(), until_us);
        self.view.set_time_index(index);
        let found = last.time_to_look_up(position).map(|time_us| self.end_at_time(time_us));
        Ok(last.end_of_search(position, found.transpose()?))
    }

    /// Makes the records before `offset` durable, whatever the writer's policy is.
    pub(crate) fn sync_before(&self, offset: Offset) -> Result<(), LogError> {
        if offset > self.view.append_offset() {
            return Err(self.view.out_of_range(offset));
        }
        // Older segments were synced when they were sealed.
        let segments = self.view.segments();
        let Some(newest) = segments.last().filter(|newest| newest.base < offset) else {
            return Ok(());
        };
        let synced = newest.files()?.store.sync_data();
        synced.map_err(|error| LogError::io("sync", &newest.store_path(), error))
    }

    /// Waits until `offset` is below the [next offset](LogReader::next_offset), and returns `true`; `false` if the
    /// timeout ends first. Another process can't wake this thread, so it polls the directory at least every 25 ms.
    ///
    /// # Errors
    /// An I/O error.
    pub fn wait_for(&self, offset: Offset, timeout: Duration) -> Result<bool, LogError> {
        let deadline = Instant::now().checked_add(timeout);
        let mut pause = MIN_POLL;
        loop {
            if self.view.stable_offset() > offset {
                return Ok(true);
            }
            self.refresh()?;
            if self.view.stable_offset() > offset {
                return Ok(true);
            }
            let left = deadline.map_or(pause, |at| at.saturating_duration_since(Instant::now()));
            if left.is_zero() {
                return Ok(false);
            }
            thread::sleep(pause.min(left));
            pause = (2 * pause).min(MAX_POLL);
        }
    }
}

/// The stored offsets of a log below its log start offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DeletedRecords {
    pub(crate) offsets: Range<Offset>,
    /// The ranges within `offsets` that the source of a backup had deleted before they were copied.
    pub(crate) never_copied: Vec<Range<Offset>>,
    /// Whether the records may have values whose delete markers the log lacks.
    pub(crate) may_revive_keys: bool,
    /// Whether the records may belong to a transaction that was aborted among the offsets that were never copied.
    pub(crate) may_lack_aborts: bool,
}

impl DeletedRecords {
    pub(crate) fn has_records(&self) -> bool {
        self.never_copied.first() != Some(&self.offsets)
    }
}

/// The deleted records that a log's files still have. A backup keeps them, so that a restore can bring them back.
impl LogReader {
    /// `None` if the log hides no offsets. `entry` is its entry in the catalog.
    pub(crate) fn deleted_records(&self, entry: &LogEntry) -> Option<DeletedRecords> {
        let outcomes = self.outcomes();
        let offsets = self.view.first_local().max(outcomes.complete_from())..self.first_readable();
        if offsets.is_empty() {
            return None;
        }

        let is_compacted = entry.may_be_compacted() || self.pack_status().was_compacted();
        let mut deleted = DeletedRecords { offsets, ..DeletedRecords::default() };
        // The `clean_to` of the records before a segment, if there are any.
        let mut clean_to = None::<Offset>;
        for segment in self.view.segments().iter() {
            let head = segment.pack.as_deref().copied().unwrap_or_default();
            deleted.may_revive_keys |= clean_to.is_some_and(|it| it < head.purged_to);
            if segment.base >= deleted.offsets.end {
                continue;
            }
            if segment.is_gap() {
                match deleted.never_copied.last_mut() {
                    Some(last) if last.end == head.base => last.end = head.end,
                    _ => deleted.never_copied.push(head.base..head.end),
                }
                deleted.may_revive_keys |= clean_to.is_some() && is_compacted;
                deleted.may_lack_aborts |= clean_to.is_some() && outcomes.complete_from_number > 0;
            } else {
                let own = if segment.pack.is_some() { head.clean_to() } else { segment.base };
                clean_to = Some(clean_to.map_or(own, |older| older.min(own)));
            }
        }
        Some(deleted)
    }
}

/// Keeps a reader's outcomes up to date. A commit changes no segment, so the reader watches the catalog, too.
impl LogReader {
    /// Reads the catalog and the file `outcomes`. The end of the frames has to be known already: every record before
    /// it then has a number that a standalone catalog has handed out.
    fn refresh_outcomes(&self, has_file: bool) -> Result<(), LogError> {
        let mut watching = self.watching.lock();
        let visibility = self.view.visibility();
        let offsets = self.view.offsets();
        if !(watching.is_needed || has_file || visibility.has_met_undecided()) {
            visibility.catch_up(None, offsets);
            return Ok(());
        }
        let sources = watching.watch.look()?;
        let is_used = sources.catalog.as_ref().is_some_and(|numbers| !numbers.is_unused());
        watching.is_needed = is_used || has_file || watching.watch.is_on_node()?;
        visibility.catch_up(Some(sources), offsets);
        Ok(())
    }

    /// The offset after the last record, even if an open transaction keeps readers from getting there.
    #[must_use]
    pub fn append_offset(&self) -> Offset {
        self.view.append_offset()
    }

    /// Where and why reading stops before the [append offset](LogReader::append_offset), if it does.
    pub(crate) fn stop(&self) -> Option<ReadStop> {
        let stable = self.view.stable_offset();
        (stable < self.view.append_offset()).then(|| self.view.visibility().explain(stable))?
    }

    /// What had become of the log's transactions at the last refresh.
    pub(crate) fn outcomes(&self) -> Arc<Outcomes> {
        self.view.outcomes()
    }

    /// The error if the file `outcomes` is missing, outdated or damaged.
    pub(crate) fn outcomes_damage(&self) -> Option<LogError> {
        self.view.outcomes_damage()
    }

    /// Like [`LogReader::read`], also for a record that is aborted or undecided.
    pub(crate) fn read_raw(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read(offset)
    }
}
