//! The log: a directory of segments, in which each record has an *offset* that counts up.
//!
//! ```text
//! 0.store  0.index     100.store  100.index     250.store  250.index
//! sealed: 0 to 99      sealed: 100 to 249       active: from 250 on
//! ```
//!
//! [`Log`] joins one `Writer`, which appends to the active segment, with a `View` of all segments, which readers use
//! without a lock. They are in the folders `writing` and `reading`. A record takes this way to
//! the disk:
//!
//! 1. [`Log::append`] lets the batches of concurrent callers share one write (`writing/group_commit.rs`). The
//!    command `append` and the server gather their batches themselves, and call [`Log::append_with`].
//! 2. `WriteGroup::add` (`writing/group.rs`) checks each batch, and starts a new segment if the last is full.
//!    A batch that has no company takes `append_alone` in that file instead.
//! 3. `Writer::stage` (`writing/writer.rs`) gives the record its offset, and encodes its frame into a buffer
//!    (`format/frame/encode.rs`). `Writer::write_staged` (`writing/writer.rs`) does the rest.
//! 4. `Store::append` writes the buffer, and `Store::sync` makes it durable if the log's `SyncPolicy` says so.
//! 5. `MappedIndex::store` (`index/mapped.rs`) adds the record's entry to the index.
//! 6. `Segment::publish` shows the record to readers. Only now does the append return.
//!
//! It comes back this way, from [`Log::read`]:
//!
//! 1. `View::read_stable` (`reading/isolation.rs`) checks that its offset is within the log's bounds.
//! 2. `View::with_record` (`reading/view.rs`) picks the segment that holds the offset.
//! 3. `Segment::with_record` asks `Index::exact` for the position, and reads the frame from the store.
//! 4. `decode` (`format/frame/decode.rs`) verifies the checksum, and decodes the record.
//! 5. `read_stable` returns a copy, unless the record belongs to a transaction that hasn't committed.
//!
//! [`Log::scan`] finds its first record like that, and then reads the store in order (`reading/scan.rs`). The
//! command `read` scans through a `LogReader` (`directory/reader.rs`), which needs no lock on the directory.
//!
//! Invariant: the order of an append is frame, sync, index entry, publication. So no reader sees a record before it is
//! as durable as the policy promises. A cluster node's files differ, as `Role` in `writing/writer.rs` explains.
//!
//! The log's other methods are in the folder `log`. Begin with `open.rs`, which recovers from a crash, and
//! `maintenance.rs`, which removes and replaces old segments.

mod committed_log;
mod maintenance;
mod open;
pub(crate) mod producers;
mod server_access;
mod tailing_readers;

use std::mem;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use self::tailing_readers::TailingReaders;
use crate::log::catalog::{EvictionWatch, LogsFolder};
use crate::log::format::record::{NewRecord, Record};
use crate::log::reading::ends::Ends;
use crate::log::reading::record_iter::RecordIter;
use crate::log::reading::scan::Scan;
use crate::log::reading::time_search::stable_offset_at_time;
use crate::log::reading::view::{LogStart, SegmentInfo, View};
use crate::log::system::dir::LogDir;
use crate::log::system::threading::{Mutex, MutexGuard};
use crate::log::system::writer_lock::WriterLock;
use crate::log::types::{CommitPolicy, LogConfig, LogError, Offset, Recovery, SyncPolicy};
use crate::log::writing::background_sync::BackgroundSync;
use crate::log::writing::batch::Append;
use crate::log::writing::group::WriteGroup;
use crate::log::writing::group_commit::GroupCommit;
use crate::log::writing::writer::{Appended, WriteBuffer, Writer};

pub(crate) use self::committed_log::CommittedLog;
pub(crate) use self::server_access::StableHold;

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
    /// Held while sealed segments are compacted or compressed. Locked before `removing`.
    packing: Mutex<()>,
    /// Held while the outcomes of transactions are saved to their file. Locked before the writer.
    saving: Mutex<()>,
    /// The offsets from the start in the log's bounds to its oldest segment. Empty unless segments are missing.
    missing_start: Mutex<Range<Offset>>,
    /// Whether a server keeps the log's producer table in memory, and so is the only one to write its file.
    has_producer_table: AtomicBool,
    /// Whether the next append has to look for the mark of a copy.
    may_have_copy_time: AtomicBool,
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
    /// Appends one batch. Returns once it has the durability of the log's policy.
    ///
    /// Applies backpressure: blocks while more than [`LogConfig::max_waiting_bytes`] are waiting.
    ///
    /// A backup takes no appends until it is promoted. The first append to a restored copy removes its mark, and leaves
    /// no gap: promote the copy first if readers may know offsets that it lacks.
    ///
    /// # Errors
    /// - `OffsetMismatch`, `RecordTooLarge`, `BatchTooLarge`, `ReservedType`, `EmptyBatch`,
    ///   `Damaged`, `UnpromotedCopy`, `Closed`: nothing was appended.
    /// - `DiskFull`, `Io`: the log may later hold all of the batch or none. It rejects all further appends with
    ///   `Failed` until it's opened again, or resumed after a full disk ([`Log::resume`]). If there was no space for
    ///   index entries, nothing was appended, and further appends are tried.
    pub fn append(&self, batch: &Append<'_>) -> Result<Appended, LogError> {
        self.reject_backup()?;
        let result = self.group_commit.append(batch);
        self.tailing_readers.wake_all();
        result.inspect(|_| self.remove_copy_time())
    }

    /// Appends one record that has only a value, and returns its offset.
    ///
    /// # Errors
    /// The errors of [`Log::append`].
    pub fn append_value(&self, value: impl AsRef<[u8]>) -> Result<Offset, LogError> {
        Ok(self.append(&Append::new(&[NewRecord::new(value.as_ref())]))?.first_offset)
    }

    /// Keeps the first append out of a backup.
    fn reject_backup(&self) -> Result<(), LogError> {
        if !self.may_have_copy_time.load(Ordering::Relaxed) {
            return Ok(());
        }
        match LogsFolder::of(&self.dir.root()).check_promoted() {
            Err(LogError::UnpromotedCopy { is_backup: false, .. }) => Ok(()),
            checked => checked,
        }
    }

    /// Removes the time from a copy that has got its first own records, since its backups would inherit that time.
    fn remove_copy_time(&self) {
        if !self.may_have_copy_time.load(Ordering::Relaxed) {
            return;
        }
        self.may_have_copy_time.store(false, Ordering::Relaxed);
        let folder = LogsFolder::of(&self.dir.root());
        if folder.has_copy_time()
            && let Err(error) = folder.end_copy()
        {
            tracing::warn!("backups of this directory will seem older than they are: {error}");
        }
    }

    /// Appends the independent batches that `fill` adds, with one write and one sync. Returns one result for each, in
    /// order. They are encoded in `buffer`, so that a thousand open logs don't keep one each.
    pub(crate) fn append_with(
        &self,
        buffer: &mut WriteBuffer,
        fill: impl FnOnce(&mut WriteGroup<'_>),
    ) -> Vec<Result<Appended, LogError>> {
        let mut writer = self.writer();
        mem::swap(writer.buffer_mut(), buffer);
        let mut group = WriteGroup::new(&mut writer);
        fill(&mut group);
        let results = group.finish();
        mem::swap(writer.buffer_mut(), buffer);
        drop(writer);
        self.tailing_readers.wake_all();
        results
    }

    /// Reads one record.
    ///
    /// # Errors
    /// `OutOfRange`, also from the first record of an open transaction on; `Corrupt` if its bytes aren't what was
    /// written, `Lost` if a repair discarded the record, `Compacted`, `Aborted`, `Evicted`, or a failed read.
    pub fn read(&self, offset: Offset) -> Result<Record, LogError> {
        self.view.read_stable(offset).map_err(|error| self.unless_evicted(error))
    }

    /// Reads records in order, starting at `from`, which may be the next offset. The scan skips the records of aborted
    /// transactions, and waits at the first record of an open one.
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

    /// Blocks until the log holds `offset` below its stable offset, and returns `true`. Returns `false` if the timeout
    /// ends or the log is closed first.
    pub fn wait_for(&self, offset: Offset, timeout: Duration) -> bool {
        self.tailing_readers.wait(timeout, || self.view.stable_offset() > offset)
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
    /// An I/O error, or `StoreLost` if someone has deleted or replaced the file with the newest records. The log then
    /// rejects appends until it's opened again.
    pub fn sync(&self) -> Result<Offset, LogError> {
        let target = self.view.append_offset();
        let _syncing = self.syncing.lock();
        // The tail may be truncated and rewritten meanwhile. A sync that began before that doesn't count.
        while self.view.durable_offset() < target.min(self.view.append_offset()) {
            self.writer().check_writable()?;
            self.group_commit.sync(self.config.observer.as_ref())?;
        }
        // A sync in the background may have found the loss, and counts those records as durable for a backup's sake.
        if self.config.sync != SyncPolicy::Always
            && self.config.commit == CommitPolicy::OnAppend
            && let Some(lost @ LogError::StoreLost { .. }) = self.refusal()
        {
            return Err(lost);
        }
        Ok(self.view.durable_offset())
    }

    /// Why appends are rejected: damage found when opening, an I/O error since then, or a close. `None` if they are
    /// accepted.
    #[must_use]
    pub(crate) fn refusal(&self) -> Option<LogError> {
        self.group_commit.writer().rejection()
    }

    /// Why appends are rejected until the log is opened again, if they are. See [`Log::resume`].
    pub(crate) fn permanent_rejection(&self) -> Option<LogError> {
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

    /// Syncs the log, truncates its files to their content and rejects all further appends. Reads still work.
    ///
    /// Dropping the log does the same, but can't report a failure.
    ///
    /// # Errors
    /// The first I/O error. Acknowledged records are safe all the same, within the durability of the log's policy.
    /// `StoreLost` if someone has deleted or replaced the file with the newest records, which are then gone.
    pub fn close(&self) -> Result<(), LogError> {
        let background_sync = self.background_sync.lock().take();
        drop(background_sync);
        let result = self.group_commit.writer().close();
        self.tailing_readers.close();
        result
    }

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
}

impl Drop for Log {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            tracing::error!(%error, dir = %self.dir.path.display(), "closing the log failed");
        }
    }
}

/// What a log can tell about itself: its configuration, its sizes, and the times of its records.
impl Log {
    /// The configuration that the log was opened with.
    #[must_use]
    pub(crate) fn config(&self) -> &LogConfig {
        &self.config
    }

    /// The recovery report: the problems that opening the log found and repaired.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.recovery
    }

    /// All segments, in order.
    #[must_use]
    pub(crate) fn segments(&self) -> Vec<SegmentInfo> {
        self.view.infos()
    }

    /// The base offset of the active segment.
    pub(crate) fn active_base(&self) -> Offset {
        self.view.segments().last().map_or(Offset(0), |active| active.base)
    }

    /// The free space on the log's disk; `u64::MAX` if that is unknown.
    pub(crate) fn available_bytes(&self) -> u64 {
        let files = self.view.segments().last().and_then(|active| active.files().ok());
        files.and_then(|files| files.store.available_bytes()).unwrap_or(u64::MAX)
    }

    /// The size of all frames and index entries.
    #[must_use]
    pub(crate) fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// The timestamps and checksums of the oldest and the newest record.
    ///
    /// # Errors
    /// A failed read.
    pub(crate) fn ends(&self) -> Result<Ends, LogError> {
        Ends::of(&self.view)
    }

    /// The newest record's timestamp in Unix microseconds, even if that record has been removed
    /// since. An appended record with an older timestamp gets this one instead. `None` if no record
    /// has had a timestamp yet. Costs one atomic load.
    #[must_use]
    pub(crate) fn last_timestamp_us(&self) -> Option<u64> {
        Some(self.view.last_timestamp_us()).filter(|time| *time > 0)
    }

    /// The first offset whose timestamp is `timestamp_us` (Unix microseconds) or later; the
    /// end of the readable records if there is none.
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
    pub(super) fn local_offset_at_time(&self, timestamp_us: u64) -> Result<Offset, LogError> {
        stable_offset_at_time(&self.view, timestamp_us)
    }
}

#[cfg(test)]
pub(super) mod tests;
