//! `Log`: the one writer of a directory, for appending, reading and truncating.

mod committed_log;
mod deletion;
mod kept_bounds;
mod open;
mod outcomes;
mod own_stores;
mod packs;
pub(crate) mod producers;
mod removal;
mod repair;
mod replica_access;
mod reset;
#[cfg(feature = "program")]
mod scrub;
mod server_access;
mod tailing_readers;
mod withholding;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub use self::committed_log::CommittedLog;
pub(crate) use self::outcomes::StableHold;
use self::tailing_readers::TailingReaders;
use crate::log::base::format::record::{NewRecord, Record};
use crate::log::base::system::dir::LogDir;
use crate::log::base::system::threading::{Mutex, MutexGuard};
use crate::log::base::system::writer_lock::WriterLock;
use crate::log::base::types::{CommitPolicy, LogConfig, LogError, Offset, Recovery};
use crate::log::catalog::EvictionWatch;
use crate::log::single::opening::bounds_state::KeptBounds;
use crate::log::single::reading::ends::Ends;
use crate::log::single::reading::record_iter::RecordIter;
use crate::log::single::reading::scan::Scan;
use crate::log::single::reading::time_search::stable_offset_at_time;
use crate::log::single::reading::view::{LogStart, SegmentInfo, View};
use crate::log::single::writing::background_sync::BackgroundSync;
use crate::log::single::writing::batch::Append;
use crate::log::single::writing::group_commit::{GroupCommit, WhenBusy};
use crate::log::single::writing::writer::{Appended, Writer};

/// A log that is open for appending and reading. Threads share it by reference or in an `Arc`.
///
/// ```
/// use proglog::log::{Log, Offset};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// let log = Log::open_default(dir.path().join("log"))?;
/// let offset = log.append_value("hello")?;
/// assert_eq!(log.read(offset)?.value, b"hello");
/// assert_eq!(log.next_offset(), Offset(1));
/// log.close()?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Log {
    view: Arc<View>,
    group_commit: Arc<GroupCommit>,
    config: LogConfig,
    /// The committed records. With `CommitPolicy::OnAppend` that is all of `view`.
    committed: Arc<View>,
    /// Held while the committed offset is raised, or while records above it are hidden for a tail truncation.
    committing: Mutex<()>,
    /// Locked during a sync that [`Log::sync`] has asked for, so that all callers that wait share
    /// the next one.
    syncing: Mutex<()>,
    /// Held during a pass. Locked before `removing`.
    packing: Mutex<()>,
    /// Held while the file `outcomes` is saved. Locked before the writer.
    saving: Mutex<()>,
    bounds: Mutex<KeptBounds>,
    recovery: Recovery,
    tailing_readers: Arc<TailingReaders>,
    background_sync: Mutex<Option<BackgroundSync>>,
    dir: LogDir,
    /// Locked while segments are removed, so that meanwhile only the newest end of the list
    /// changes. Locked before the writer. Declared last, so that dropping the log releases the
    /// directory last.
    removing: Mutex<WriterLock>,
}

impl Log {
    pub(crate) fn path(&self) -> &Path {
        &self.dir.path
    }

    pub(in crate::log) fn dir(&self) -> &LogDir {
        &self.dir
    }

    /// All segments and offsets, for the parts of this layer that read frames.
    pub(in crate::log) fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// The writer, once the group that is being written is done.
    pub(in crate::log) fn writer(&self) -> MutexGuard<'_, Writer> {
        self.group_commit.writer()
    }

    /// Hides the records below `offset` from readers of committed records.
    pub(in crate::log) fn raise_trimmed_to(&self, offset: Offset) {
        self.committed.raise_trimmed_to(offset);
    }

    /// The configuration that the log was opened with.
    #[must_use]
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// The recovery report: the problems that opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// Why appends are rejected: damage found when opening, an I/O error since then, or a close. `None` if they are
    /// accepted.
    #[must_use]
    pub fn refusal(&self) -> Option<LogError> {
        self.group_commit.writer().rejection()
    }

    /// Why appends are rejected until the log is opened again, if they are. See [`Log::resume`].
    pub(in crate::log) fn permanent_rejection(&self) -> Option<LogError> {
        self.group_commit.writer().permanent_rejection()
    }

    /// Accepts appends again after a full disk, once there is space for what didn't fit. Any other failure needs a new
    /// [`Log::open`]. Rejected batches are not in the log. Does nothing if appends are accepted.
    ///
    /// # Errors
    /// Why appends are still rejected: `DiskFull`, or another failure.
    pub fn resume(&self) -> Result<(), LogError> {
        self.group_commit.writer().resume()
    }

    /// Appends one batch. Returns once it has the durability of the log's policy.
    ///
    /// Applies backpressure: blocks while more than [`LogConfig::max_waiting_bytes`] are waiting.
    ///
    /// # Errors
    /// - `OffsetMismatch`, `RecordTooLarge`, `BatchTooLarge`, `ReservedType`, `EmptyBatch`,
    ///   `Damaged`, `Closed`: nothing was appended.
    /// - `DiskFull`, `Io`: the log may later hold all of the batch or none. It rejects all further appends with
    ///   `Failed` until it's opened again, or resumed after a full disk ([`Log::resume`]). If there was no space for
    ///   index entries, nothing was appended, and further appends are tried.
    pub fn append(&self, batch: &Append<'_>) -> Result<Appended, LogError> {
        self.append_as(batch, WhenBusy::Block)
    }

    /// Appends one record that has only a value, and returns its offset.
    ///
    /// # Errors
    /// The errors of [`Log::append`].
    pub fn append_value(&self, value: impl AsRef<[u8]>) -> Result<Offset, LogError> {
        Ok(self.append(&Append::new(&[NewRecord::new(value.as_ref())]))?.first_offset)
    }

    /// Like [`Log::append`], but never blocks.
    ///
    /// # Errors
    /// The errors of [`Log::append`], and `Busy` if too many bytes are waiting.
    pub fn try_append(&self, batch: &Append<'_>) -> Result<Appended, LogError> {
        self.append_as(batch, WhenBusy::Reject)
    }

    fn append_as(&self, batch: &Append<'_>, when_busy: WhenBusy) -> Result<Appended, LogError> {
        let result = self.group_commit.append(batch, when_busy);
        self.tailing_readers.wake_all();
        result
    }

    /// Appends independent batches with one write and one sync. Returns one result for each, in
    /// order, with the errors of [`Log::append`].
    pub fn append_group(&self, batches: &[Append<'_>]) -> Vec<Result<Appended, LogError>> {
        let results = self.group_commit.append_group(batches);
        self.tailing_readers.wake_all();
        results
    }

    /// Reads one record.
    ///
    /// # Errors
    /// `OutOfRange`, also from the [stable offset](Log::stable_offset) on; `Corrupt` if its bytes aren't what was
    /// written, `Lost` if a repair discarded the record, `Compacted`, `Aborted`, `Evicted`, or a failed read.
    pub fn read(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read_stable(offset).map_err(|error| self.unless_evicted(error))
    }

    /// Reads records in order, starting at `from`, which may be the next offset. The scan skips the records of aborted
    /// transactions, and waits at the [stable offset](Log::stable_offset).
    ///
    /// # Errors
    /// `OutOfRange`, or `Evicted`.
    pub fn scan(&self, from: Offset) -> Result<Scan, LogError> {
        Scan::stable(&self.view, from).map_err(|error| self.unless_evicted(error))
    }

    /// Like [`Log::scan`], as an iterator over records that own their bytes.
    ///
    /// # Errors
    /// The errors of [`Log::scan`].
    pub fn records(&self, from: impl Into<Offset>) -> Result<RecordIter, LogError> {
        self.scan(from.into()).map(RecordIter::new)
    }

    fn unless_evicted(&self, error: LogError) -> LogError {
        EvictionWatch::new(&self.dir, None).explain(error)
    }

    /// The first offset that can be read from the disk. It is the log start offset, unless a server has evicted records.
    #[must_use]
    pub fn lowest_offset(&self) -> Offset {
        self.first_readable()
    }

    pub(crate) fn first_readable(&self) -> Offset {
        self.view.first_readable()
    }

    /// The offset that the next append will get.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.append_offset()
    }

    pub(crate) fn append_offset(&self) -> Offset {
        self.view.append_offset()
    }

    /// The newest record's timestamp in Unix microseconds, even if that record has been removed
    /// since. An appended record with an older timestamp gets this one instead. `None` if no record
    /// has had a timestamp yet. Costs one atomic load.
    #[must_use]
    pub fn last_timestamp_us(&self) -> Option<u64> {
        Some(self.view.last_timestamp_us()).filter(|time| *time > 0)
    }

    /// The end of the durable records: those below it survive a power failure. With
    /// [`SyncPolicy::Always`](crate::log::SyncPolicy::Always) it's the next offset.
    #[must_use]
    pub fn durable_offset(&self) -> Offset {
        self.view.durable_offset()
    }

    /// Makes all records that were appended before the call durable (fsync), and returns the durable offset. Concurrent
    /// callers share a sync. For logs that don't sync each append.
    ///
    /// # Errors
    /// An I/O error. The log then rejects appends until it's opened again.
    pub fn sync(&self) -> Result<Offset, LogError> {
        let target = self.view.append_offset();
        let _syncing = self.syncing.lock();
        // The tail may be truncated and rewritten meanwhile. A sync that began before that doesn't count.
        while self.view.durable_offset() < target.min(self.view.append_offset()) {
            if let Some(rejection) = self.refusal() {
                return Err(rejection);
            }
            self.group_commit.sync(self.config.observer.as_ref())?;
        }
        Ok(self.view.durable_offset())
    }

    /// The end of the committed records, as defined by [`CommitPolicy`]: [`Log::truncate_after`] never removes those
    /// below it. [`Log::durable_offset`] says what survives a power failure. It is at most the stable offset.
    #[must_use]
    pub fn committed_offset(&self) -> Offset {
        self.committed.stable_offset()
    }

    /// The log as its users should see it, if a consensus layer decides what is committed.
    #[must_use]
    pub fn committed(&self) -> CommittedLog {
        CommittedLog::new(Arc::clone(&self.committed), Arc::clone(&self.tailing_readers))
    }

    /// Marks all records below `up_to` as committed, for [`CommitPolicy::Explicit`], and wakes the
    /// threads that wait for them. The committed offset never decreases, and never passes the end of
    /// the log. Doesn't wait for a write or a sync.
    pub fn commit(&self, up_to: Offset) {
        if self.config.commit == CommitPolicy::OnAppend {
            return;
        }
        let committing = self.committing.lock();
        let up_to = up_to.min(self.view.append_offset());
        if up_to > self.committed.append_offset() {
            self.committed.set_append_offset(up_to);
        }
        drop(committing);
        self.tailing_readers.wake_all();
    }

    /// All segments, in order.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        self.view.infos()
    }

    /// The size of all frames and index entries.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// The timestamps and checksums of the oldest and the newest record.
    ///
    /// # Errors
    /// A failed read.
    pub fn ends(&self) -> Result<Ends, LogError> {
        Ends::of(&self.view)
    }

    /// The first offset whose timestamp is `timestamp_us` (Unix microseconds) or later; the
    /// [stable offset](Log::stable_offset) if there is none before that.
    ///
    /// # Errors
    /// `Evicted` if that may be the offset of an evicted record, or a failed read.
    pub fn offset_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        let found = self.local_offset_at_time(timestamp_us)?;
        let first_readable = self.first_readable();
        if found <= first_readable {
            EvictionWatch::new(&self.dir, None).check_time(first_readable, timestamp_us)?;
        }
        Ok(found)
    }

    /// Like [`Log::offset_at_time`], but searches only the records on the disk.
    pub(in crate::log) fn local_offset_at_time(
        &self,
        timestamp_us: u64,
    ) -> Result<Offset, LogError> {
        stable_offset_at_time(&self.view, timestamp_us)
    }

    /// Removes the segments that lie wholly below `offset`, but never the active one, and returns the new lowest
    /// offset. A scan that is reading a removed segment continues to the end of that segment. Appends continue
    /// meanwhile. Works also while appends are rejected because the disk is full. It stops at the stable offset.
    ///
    /// # Errors
    /// `OutOfRange` if `offset` is past the end, `Damaged`, `Closed`, or an I/O error. Segments that were removed
    /// before the failure stay removed.
    pub fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let mut lock = self.removing.lock();
        if offset > self.view.append_offset() {
            return Err(self.view.out_of_range(offset));
        }
        self.forget_lost_start(offset)?;
        // A node that lags may have trimmed beyond a transaction that is still open in its own catalog.
        let limit = self.view.stable_offset().max(self.committed.first_local());
        self.remove_below(offset.min(limit), &mut lock)?;
        Ok(self.first_readable())
    }

    /// Seals the active segment and starts the next one, so that [`Log::truncate_before`] can remove it. Does nothing
    /// if it is empty.
    ///
    /// # Errors
    /// `Damaged`, `Closed`, or an I/O error, after which the log rejects appends.
    pub fn seal(&self) -> Result<(), LogError> {
        let mut writer = self.group_commit.writer();
        if writer.is_active_empty() { Ok(()) } else { writer.roll() }
    }

    /// Truncates the tail: removes the records from `offset` on. For consensus layers.
    ///
    /// # Errors
    /// `Committed` if one of them is committed, `OutOfRange` if `offset` is not in the log, `Catalog` if the log has an
    /// open transaction, `Damaged`, `Closed`, or an I/O error. After an I/O error in mid-truncation, the log rejects
    /// appends until it's opened again; after a full disk [`Log::resume`] finishes the truncation.
    pub fn truncate_after(&self, offset: Offset) -> Result<(), LogError> {
        let mut lock = self.removing.lock();
        // After a failed `truncate_before` the list still begins with the segment that was being
        // removed. It must not become the newest one, since its files may be gone.
        self.remove_below(self.view.first_local(), &mut lock)?;
        let mut writer = self.group_commit.writer();
        if let Some(rejection) = writer.rejection() {
            return Err(rejection);
        }
        let lowest = self.view.first_local();
        let next = self.view.append_offset();
        if offset < lowest || offset > next {
            return Err(self.view.out_of_range(offset));
        }
        if offset == next {
            return Ok(());
        }
        self.check_none_open()?;
        let committing = self.committing.lock();
        let committed =
            self.committed.append_offset().max(self.packed_end()).max(self.deleted_to());
        if offset < committed {
            return Err(LogError::Committed { offset, committed });
        }
        if let Some(batch) =
            self.view.stored_batch_at(offset)?.filter(|batch| batch.offset < offset)
        {
            // A server has acknowledged the batch, and its frame can't be cut.
            return Err(LogError::Committed { offset, committed: batch.end() });
        }
        self.withdraw_bounds()?;
        self.dir.remove_producers()?;
        writer.truncate_after(offset, committing)
    }

    /// Records below this offset are in packs or have superseded others, so they were committed.
    fn packed_end(&self) -> Offset {
        let segments = self.view.segments();
        let heads = segments.iter().filter_map(|segment| segment.pack.as_ref());
        heads.map(|head| head.end.max(head.compacted_to)).max().unwrap_or_default()
    }

    /// Blocks until the log holds `offset` below its stable offset, and returns `true`. Returns `false` if the timeout
    /// ends or the log is closed first.
    pub fn wait_for(&self, offset: Offset, timeout: Duration) -> bool {
        self.tailing_readers.wait(timeout, || self.view.stable_offset() > offset)
    }

    /// Syncs the log, truncates its files to their content and rejects all further appends. Reads still work.
    ///
    /// Dropping the log does the same, but can't report a failure.
    ///
    /// # Errors
    /// The first I/O error. Acknowledged records are safe all the same, within the durability of the log's policy.
    pub fn close(&self) -> Result<(), LogError> {
        let background_sync = self.background_sync.lock().take();
        drop(background_sync);
        let result = self.group_commit.writer().close();
        self.tailing_readers.close();
        // The bounds keep the offsets of a lost store from being used again.
        if matches!(result, Ok(()) | Err(LogError::StoreLost { .. })) {
            self.save_bounds();
        }
        result
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(%error, dir = %self.dir.path.display(), "closing the log failed");
        }
    }
}

#[cfg(test)]
mod tests;
