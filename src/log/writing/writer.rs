//! The writer of a log: encodes batches, writes and syncs them, and makes them visible.
//!
//! Invariants
//! - Batches are staged in one buffer and written with one call. If the policy asks for a sync, the
//!   next write begins only after the sync of this one has returned.
//! - In a standalone log, the order is: frames, sync, index entries, publication. So an index entry tells readers in
//!   other processes that its record is committed, and nobody sees a record before it has the durability of the log's
//!   policy. [`Role`] says what differs on a cluster node.
//! - After a failed write or sync nothing more is written, since it is unknown what the disk holds. Only after a full
//!   disk can appends be resumed ([`Writer::resume`]).

mod active_segment;
mod early_sync;
mod full_disk;
mod seal;
mod truncation;
mod write_buffer;

use std::borrow::Borrow;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{io, mem};

use tracing::info_span;

use super::batch::{BatchSize, Origin, is_displaced};
use super::received::{Received, ReceivedBatch};
use crate::log::format::frame::{self, BatchFields, Stamp};
use crate::log::format::record::NewRecord;
use crate::log::format::stored_batch::batch_times::TimeBounds;
use crate::log::format::stored_batch::sections::Sections;
use crate::log::format::stored_batch::{StorableRecords, StoredBatch};
use crate::log::index::{ENTRY_BYTES, Index, MappedIndex};
use crate::log::reading::time_index::TimeEntry;
use crate::log::reading::view::View;
use crate::log::segment::bounds::OpenBounds;
use crate::log::segment::open_files::OpenFiles;
use crate::log::segment::own_store::FirstFrame;
use crate::log::segment::{Segment, SegmentExtent};
use crate::log::store::{Store, StoreFile};
use crate::log::system::dir::LogDir;
use crate::log::types::{
    Commit, CommitPolicy, Durability, EntryId, LogConfig, LogError, Offset, SPANS, Stopwatch,
    SyncPolicy, TransactionError,
};
use crate::log::writing::batch::check_batch;
use active_segment::MAX_BATCH_BYTES;
use early_sync::{EarlySync, SyncTask};

pub(in crate::log) use active_segment::{reopen_active, start_segment};
pub(crate) use write_buffer::WriteBuffer;

/// The result of a successful append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the first record of the batch.
    pub first_offset: Offset,
    /// Offset of its last record.
    pub last_offset: Offset,
    /// The batch's durability.
    pub durability: Durability,
}

/// The state of the active segment, and the batches that are staged for it.
#[derive(Debug)]
pub(in crate::log) struct Writer {
    dir: LogDir,
    config: LogConfig,
    view: Arc<View>,
    active: Arc<Segment>,
    /// The files of the active segment, as readers have them. The writer uses their index.
    files: Arc<OpenFiles>,
    store: Store,
    /// The length of the index file, with the space that `MappedIndex::reserve` has added.
    index_len: u64,
    /// The offset that the next staged record gets.
    next: Offset,
    /// All records below this offset are durable.
    synced: Offset,
    early_sync: EarlySync,
    /// Timestamp of the newest record, staged ones included.
    last_timestamp_us: u64,
    /// Timestamp of the newest visible record. `last_timestamp_us` goes back to it when staged batches are rejected.
    published_timestamp_us: u64,
    /// An upper bound on the timestamp of a damaged record that a tail truncation left as the last one. Other nodes may
    /// have that record intact, and would reject an older one after it.
    damaged_timestamp_us: u64,
    /// The times of the newest records, which the time index lacks so far.
    new_times: TimeEntry,
    /// The staged batches.
    buffer: WriteBuffer,
    /// Counts tail truncations of this log.
    n_truncations: u64,
    /// Whether the tail of the active segment has been truncated. Its index is then replaced when it is sealed, not
    /// shortened, since readers may have the old length mapped.
    was_truncated: bool,
    failure: Option<LogError>,
    /// The operation that needs free space, if a full disk is the only cause of `failure`.
    space_needed: Option<SpaceNeeded>,
    /// `None` for a damaged log, for a node's, and for a backup's, which keeps its bounds itself.
    bounds: Option<OpenBounds>,
    closed: bool,
    role: Role,
}

/// Whether a log is written standalone or by a cluster node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum Role {
    /// A standalone log, as its configuration says.
    Standalone,
    /// The log of a cluster node: appends are visible to consensus when they are written, and synced later. Only then
    /// do they get index entries, so that an index entry always implies a durable record.
    Member,
}

impl Role {
    /// Whether records say that others of their batch follow, so that a crash leaves all of them or none. Not in a log
    /// of which the first records of a batch may be kept and the others truncated.
    fn keeps_batches_whole(self, config: &LogConfig) -> bool {
        self == Role::Member || config.commit == CommitPolicy::OnAppend
    }
}

/// The operation for which the log needs free space before it can accept appends again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SpaceNeeded {
    /// The index entries of all staged batches, and this many bytes after the content of the active store; none if
    /// nothing was staged.
    Bytes(u64),
    /// The files of the next segment. Nothing may be added to the active one.
    Segment,
    /// Space to finish truncating the tail at this offset.
    Truncation(Offset),
    /// The files of the first segment of a log that was emptied, and begins at this offset.
    FirstSegment(Offset),
}

/// Where the writer of a log that is opened continues.
#[derive(Clone, Copy, Debug)]
pub(in crate::log) struct ResumePoint {
    /// The records of the active segment.
    pub(in crate::log) extent: SegmentExtent,
    pub(in crate::log) index_len: u64,
    pub(in crate::log) last_timestamp_us: u64,
}

impl Writer {
    pub(in crate::log) fn new(
        dir: LogDir,
        config: LogConfig,
        view: Arc<View>,
        active: Arc<Segment>,
        resume: ResumePoint,
        role: Role,
    ) -> Result<Self, LogError> {
        let next = active.base.plus(resume.extent.n_records);
        let early_sync = EarlySync::after(resume.extent.end, config.segment_bytes);
        view.set_last_timestamp_us(resume.last_timestamp_us);
        let files = active.files()?;
        let file = StoreFile::new(Arc::clone(&files.store), active.store_path());

        Ok(Writer {
            dir,
            config,
            view,
            active,
            files,
            store: Store::new(file, resume.extent.end, role == Role::Member),
            index_len: resume.index_len,
            next,
            synced: next,
            early_sync,
            last_timestamp_us: resume.last_timestamp_us,
            published_timestamp_us: resume.last_timestamp_us,
            damaged_timestamp_us: 0,
            new_times: TimeEntry::at(next),
            buffer: WriteBuffer::default(),
            n_truncations: 0,
            was_truncated: false,
            failure: None,
            space_needed: None,
            bounds: None,
            closed: false,
            role,
        })
    }

    /// Whether an append is synced before it is visible.
    fn syncs_appends(&self) -> bool {
        self.config.sync == SyncPolicy::Always && self.role == Role::Standalone
    }

    /// Why appends are rejected, if they are.
    pub(in crate::log) fn rejection(&self) -> Option<LogError> {
        match &self.failure {
            Some(LogError::Damaged { .. } | LogError::StoreLost { .. }) => self.failure.clone(),
            Some(cause) => Some(LogError::Failed { cause: Box::new(cause.clone()) }),
            None if self.closed => Some(LogError::Closed),
            None => self.view.outcomes_damage(),
        }
    }

    /// Fails if appends are rejected.
    #[inline]
    pub(in crate::log) fn check_writable(&self) -> Result<(), LogError> {
        self.rejection().map_or(Ok(()), Err)
    }

    /// The end that the log may have when it is opened again. After a failed write, that is beyond the visible one.
    pub(in crate::log) fn highest_end(&self) -> Offset {
        self.next.max(self.view.append_offset())
    }

    /// Rejects all further appends because of `failure`. Returns the failure that counts: the first one, unless that
    /// was only a full disk.
    pub(in crate::log) fn latch(&mut self, failure: LogError) -> LogError {
        self.buffer = WriteBuffer::default();
        if self.space_needed.take().is_some() {
            // Free space isn't enough after the new failure.
            self.failure = None;
        }
        self.failure.get_or_insert(failure).clone()
    }

    /// Like [`Writer::latch`], unless the failure was noted where it happened: it may be resumable.
    fn latch_once(&mut self, failure: LogError) -> LogError {
        if self.failure.is_some() { failure } else { self.latch(failure) }
    }

    /// Encodes a batch after those that are staged already. [`Writer::write_staged`] writes all of them.
    ///
    /// `size` is the result of [`Writer::check`], and the active segment must have space for it
    /// ([`Writer::is_full_for`]). A `record_limit` replaces the log's `max_record_bytes`.
    pub(in crate::log) fn stage<'a>(
        &mut self,
        records: impl Iterator<Item: Borrow<NewRecord<'a>>>,
        entry: EntryId,
        size: BatchSize,
        origin: Origin,
        record_limit: Option<u64>,
    ) -> Result<Appended, LogError> {
        self.check_writable()?;

        let first_offset = self.next;
        let max_record_bytes = record_limit.unwrap_or(self.config.max_record_bytes);
        let keeps_batches_whole = self.role.keeps_batches_whole(&self.config);
        let now = unix_micros();
        let unsynced = self.n_unsynced();
        let mut timestamp_us = self.last_timestamp_us.max(self.damaged_timestamp_us);
        let mut n_more = size.n_records;
        let batch = BatchFields { has_more: false, raft_index: entry.index };
        let offset = self.next;
        let term = entry.term;
        let Origin { producer, transaction, .. } = origin;
        let may_add_time = origin.keeps_times || origin.keeps_arrivals;
        let mut stamp =
            Stamp { offset, term, unsynced, batch, producer, transaction, ..Stamp::default() };
        self.continue_times();

        for record in records {
            let mut record = record.borrow();
            // Timestamps never go back, so that a record can be found by its time.
            timestamp_us = record.timestamp_us.unwrap_or(now).max(timestamp_us);
            stamp.timestamp_us = Some(timestamp_us);
            // The first record has the batch's oldest stored time, and only a header can hold an older own time.
            if stamp.offset == first_offset {
                self.new_times.add(timestamp_us, timestamp_us);
            }
            let stored;
            if may_add_time || !record.headers.is_empty() {
                stamp.created_ms = origin.created_ms(record, timestamp_us, now, max_record_bytes);
                stored = record.stored_at(timestamp_us);
                record = &stored;
                let added_us = stamp.created_ms.map(|ms| ms * 1000);
                if let Some(own_us) = added_us.or_else(|| record.created_us()) {
                    self.new_times.add(timestamp_us, own_us.min(timestamp_us));
                }
            }
            n_more -= 1;
            stamp.batch.has_more = keeps_batches_whole && n_more > 0;

            self.buffer.reserve(size.max_frame_bytes());
            self.buffer.add(self.active.base, self.store.end(), stamp.offset, |out| {
                frame::encode_into(out, record, &stamp)
            });

            stamp.offset = stamp.offset.next();
            // Only the first record of a batch names its producer.
            stamp.producer = None;
            stamp.unsynced = stamp.unsynced.saturating_add(1);
        }

        self.next = stamp.offset;
        self.new_times.end = self.next;
        self.last_timestamp_us = timestamp_us;
        Ok(self.end_batch(first_offset, transaction))
    }

    /// Like [`Writer::stage`], but writes the checked records as one stored batch.
    pub(in crate::log) fn stage_storable(
        &mut self,
        records: &StorableRecords,
        origin: Origin,
    ) -> Result<Appended, LogError> {
        self.check_writable()?;
        let log_time_us = self.last_timestamp_us.max(self.damaged_timestamp_us);
        let batch = records.at(self.next, log_time_us, origin.producer, origin.transaction);
        let bounds = records.times.bounds(batch.timestamp_us);
        self.add_stored(batch, records.bytes(), records.sections(), Some(bounds));
        Ok(self.end_batch(batch.offset, origin.transaction))
    }

    /// Encodes a stored batch that begins at the next offset. Without `bounds`, the time index has to read it later.
    fn add_stored(
        &mut self,
        batch: StoredBatch,
        compressed: &[u8],
        sections: Sections<'_>,
        bounds: Option<TimeBounds>,
    ) {
        let stamped = StoredBatch { unsynced: self.n_unsynced(), ..batch };
        let frame = stamped.encode(compressed, sections);
        let offsets = batch.offset..batch.end();
        self.buffer.add_stored(self.active.base, self.store.end(), offsets, &frame);
        self.continue_times();
        self.next = batch.end();
        self.new_times.end = self.next;
        match bounds {
            Some(bounds) => self.new_times.add_batch(bounds),
            None => self.new_times = TimeEntry::at(self.next),
        }
        self.last_timestamp_us = batch.last_timestamp_us();
    }

    /// Ends a batch whose records are staged, and returns the result that it has if its write succeeds.
    #[inline]
    fn end_batch(&mut self, first_offset: Offset, transaction: u64) -> Appended {
        self.buffer.end_batch();
        self.buffer.has_transaction |= transaction != 0;
        let last_offset = Offset(self.next.0 - 1);
        let durability =
            if transaction == 0 { self.config.sync.durability() } else { Durability::Fsync };
        Appended { first_offset, last_offset, durability }
    }

    /// Whether a record that arrives now would lose its arrival, since the log is ahead of the clock.
    pub(super) fn displaces_arrivals(&self) -> bool {
        is_displaced(unix_micros(), self.last_timestamp_us.max(self.damaged_timestamp_us))
    }

    /// The number of records before the next one that aren't known to be durable.
    #[inline]
    fn n_unsynced(&self) -> u32 {
        u32::try_from(self.next.since(self.synced)).unwrap_or(u32::MAX)
    }

    /// Encodes a received batch after those that are staged already. Its records keep their offsets and timestamps.
    pub(in crate::log) fn stage_received(
        &mut self,
        batch: &ReceivedBatch<'_>,
    ) -> Result<Appended, LogError> {
        let first_offset = self.next;
        let mut n_more = batch.size.n_records;
        for received in batch.frames() {
            let record = match received {
                Received::Record(record) => record,
                Received::Batch(stored) => {
                    n_more -= stored.batch.summary.n_records;
                    let EntryId { index: raft_index, term } =
                        batch.entry.unwrap_or(EntryId::standalone(0));
                    // Decompressing a batch for its times would hold up the appends.
                    let bounds = match (batch.time_bounds, stored.batch.summary.codec) {
                        (None, None) => TimeBounds::of(&stored),
                        (known, _) => known,
                    };
                    self.add_stored(
                        StoredBatch { term, raft_index, ..stored.batch },
                        stored.compressed,
                        stored.sections,
                        bounds,
                    );
                    continue;
                }
            };

            n_more -= 1;
            let own = record.batch();
            let EntryId { index: raft_index, term } =
                batch.entry.unwrap_or(EntryId { index: own.raft_index, term: record.term });
            let raft_index = if batch.is_standalone { 0 } else { raft_index };
            let (has_more, producer) = match batch.is_one_batch {
                true => (n_more > 0, None),
                false => (own.has_more, record.producer()),
            };
            let stamp = Stamp {
                offset: record.offset,
                term,
                timestamp_us: record.timestamp_us,
                unsynced: self.n_unsynced(),
                batch: BatchFields { has_more, raft_index },
                producer,
                transaction: record.transaction(),
                created_ms: None,
            };

            self.buffer.reserve(record.frame_bytes + frame::MAX_OVERHEAD_BYTES);
            self.buffer.add(self.active.base, self.store.end(), record.offset, |out| {
                frame::encode_again(out, &record, &stamp)
            });
            self.continue_times();
            self.new_times.add(record.timestamp_us.unwrap_or(0), record.own_time_us().unwrap_or(0));
            self.next = self.next.next();
            self.new_times.end = self.next;
            self.last_timestamp_us = record.timestamp_us.unwrap_or(self.last_timestamp_us);
        }

        assert_eq!(
            n_more, 0,
            "records that were checked haven't been staged: this is a bug in proglog"
        );
        self.buffer.end_batch();
        let last_offset = Offset(self.next.0 - 1);
        Ok(Appended { first_offset, last_offset, durability: self.config.sync.durability() })
    }

    /// The write buffer. It is empty between two groups, so it can be exchanged then.
    pub(in crate::log) const fn buffer_mut(&mut self) -> &mut WriteBuffer {
        &mut self.buffer
    }

    /// Continues in `segment`, after its last record. Returns the segment that was active.
    fn switch_to(&mut self, segment: Arc<Segment>, files: Arc<OpenFiles>) -> Arc<Segment> {
        let extent = segment.extent();
        let file = StoreFile::new(Arc::clone(&files.store), segment.store_path());
        self.store.switch_to(file, extent.end);
        self.index_len = extent.n_records * ENTRY_BYTES;
        self.files = files;
        mem::replace(&mut self.active, segment)
    }

    fn mapped(&self) -> Result<&MappedIndex, LogError> {
        match &self.files.index {
            Index::Mapped(index) => Ok(index),
            Index::Read(_) | Index::Absent => Err(self.not_mapped()),
        }
    }

    /// The error if the index of the active segment isn't mapped. That is so only in a log that rejects appends.
    fn not_mapped(&self) -> LogError {
        self.index_error("write to", io::ErrorKind::PermissionDenied.into())
    }

    fn index_error(&self, action: &'static str, error: io::Error) -> LogError {
        LogError::io(action, &self.dir.index_path(self.active.base), error)
    }
}

pub(in crate::log) fn unix_micros() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

/// Checks a batch before any of it is encoded.
impl Writer {
    /// Rejects a batch that can't be appended after those that are staged. Returns its size otherwise.
    pub(in crate::log) fn check<'a>(
        &self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>>,
        expected: Option<Offset>,
    ) -> Result<BatchSize, LogError> {
        self.check_with_limit(records, expected, None)
    }

    /// Like [`Writer::check`]. A `record_limit` replaces the log's `max_record_bytes`.
    pub(in crate::log) fn check_with_limit<'a>(
        &self,
        records: impl ExactSizeIterator<Item: Borrow<NewRecord<'a>>>,
        expected: Option<Offset>,
        record_limit: Option<u64>,
    ) -> Result<BatchSize, LogError> {
        self.check_writable()?;
        let max_record_bytes = record_limit.unwrap_or(self.config.max_record_bytes);
        let size = check_batch(records, expected, self.next, max_record_bytes)?;
        let most = size.max_store_bytes();
        if most > MAX_BATCH_BYTES && size.n_records > 1 {
            return Err(LogError::BatchTooLarge { bytes: most, max: MAX_BATCH_BYTES });
        }
        Ok(size)
    }

    /// Like [`Writer::check_with_limit`], for a stored batch.
    pub(in crate::log) fn check_storable(
        &self,
        records: &StorableRecords,
        record_limit: Option<u64>,
    ) -> Result<BatchSize, LogError> {
        self.check_writable()?;
        records.check_append(self.next, record_limit.unwrap_or(self.config.max_record_bytes))?;
        Ok(BatchSize::of_stored_batch(records.summary()))
    }

    /// Rejects a batch of a transaction that isn't open in this log. The number 0 stands for no transaction.
    pub(in crate::log) fn check_open(&self, transaction: u64) -> Result<(), LogError> {
        if transaction != 0 && self.view.outcomes().numbers().joined_at(transaction).is_none() {
            return Err(TransactionError::NotOpen.into());
        }
        Ok(())
    }

    /// Rejects a received batch that doesn't follow the last record.
    pub(in crate::log) fn check_received(&self, batch: &ReceivedBatch<'_>) -> Result<(), LogError> {
        self.check_writable()?;
        let index = batch.entry.map_or(0, |entry| entry.index);
        let rejected = |reason| Err(LogError::EntryRefused { index, reason });
        if batch.first_offset != self.next {
            let first = batch.first_offset;
            let next = self.next;
            return rejected(format!(
                "its first record has offset {first}, but the next one is {next}"
            ));
        }
        // Recovery rejects a frame that is older than the one before it.
        if batch.first_timestamp_us.is_some_and(|time| time < self.last_timestamp_us) {
            return rejected("it is older than the record before it".to_owned());
        }
        Ok(())
    }

    /// Starts the next segment if the active one has no space for a batch of this size. Writes the staged batches
    /// first.
    pub(in crate::log) fn roll_if_full(&mut self, size: BatchSize) -> Result<(), LogError> {
        if self.is_full_for(size) {
            self.write_staged()?;
            self.roll()?;
        }
        Ok(())
    }

    /// Lowers the size at which a segment is full.
    pub(in crate::log) fn lower_segment_bytes(&mut self, max_bytes: u64) {
        self.config.segment_bytes = self.config.segment_bytes.min(max_bytes);
    }

    /// Whether the next segment has to be started before a batch of this size is staged.
    pub(in crate::log) fn is_full_for(&self, size: BatchSize) -> bool {
        let n_records = self.next.since(self.active.base);
        let staged_end = self.store.end() + self.buffer.bytes().len() as u64;
        let capacity = match &self.files.index {
            Index::Mapped(index) => index.capacity(),
            Index::Read(_) | Index::Absent => 0,
        };
        // The index of stored batches may be larger than their frames, so it counts towards the size of their segment.
        let index_bytes =
            if size.n_stored > 0 { (n_records + size.n_records) * ENTRY_BYTES } else { 0 };
        n_records > 0
            && (staged_end + size.store_bytes() + index_bytes > self.config.segment_bytes
                || n_records + size.n_records > capacity
                || self.is_active_shared())
    }
}

/// The write path: writes the staged batches, syncs them if the policy says so, and publishes them to readers.
impl Writer {
    /// Writes the staged batches with the durability of the log's policy, and makes them visible.
    pub(in crate::log) fn write_staged(&mut self) -> Result<(), LogError> {
        if self.buffer.bytes().is_empty() {
            return Ok(());
        }

        self.poll_early_sync().map_err(|failure| self.latch(failure))?;
        // This comes first, so that a full disk is usually noticed before anything of the group is written.
        self.reserve_index().map_err(|error| self.reject_staged(error))?;

        let mut stopwatch = Stopwatch::start(self.config.observer.as_ref());
        let start = self.write_frames()?;
        let times = self.sync_frames(&mut stopwatch).map_err(|failure| self.latch(failure))?;
        self.write_entries(start)?;
        self.finish_write(times);
        self.start_early_sync();
        self.renew_bounds_if_due();
        Ok(())
    }

    /// Reserves space for the index entries of all records up to the staged ones.
    fn reserve_index(&mut self) -> Result<(), LogError> {
        let mut result = self.try_to_reserve_index();
        if result.is_err() && self.store.release_preallocation() {
            result = self.try_to_reserve_index();
        }
        self.index_len = result?;
        Ok(())
    }

    fn try_to_reserve_index(&self) -> Result<u64, LogError> {
        let n_records = self.next.since(self.active.base);
        let synced = self.config.sync == SyncPolicy::Always;
        let reserved = self.mapped()?.reserve(self.index_len, n_records, synced);
        reserved.map_err(|error| self.index_error("allocate space in", error))
    }

    /// Rejects the staged batches, none of which is written yet. A standalone log accepts further ones. A cluster node
    /// rejects all until these would fit, so that it knows when the disk is full and when it no longer is.
    fn reject_staged(&mut self, error: LogError) -> LogError {
        if self.role == Role::Member && error.is_full_disk() {
            let n_bytes = self.buffer.bytes().len() as u64;
            return self.latch_until_space(error, SpaceNeeded::Bytes(n_bytes));
        }
        self.next = Offset(self.next.0 - self.buffer.entries().len() as u64);
        self.buffer.clear();
        self.last_timestamp_us = self.published_timestamp_us;
        error
    }

    /// Appends the staged frames to the store, and returns the position of the first.
    fn write_frames(&mut self) -> Result<u64, LogError> {
        let frames = self.buffer.bytes();
        let n_bytes = frames.len() as u64;
        if self.store.end() == 0 && self.view.knows_stores() {
            self.active.first_frame.set(FirstFrame::of(frames));
        }
        let appended = self.store.append(frames, self.config.segment_bytes);
        appended.map_err(|failure| self.latch_until_space(failure, SpaceNeeded::Bytes(n_bytes)))
    }

    /// Syncs the frames if the policy says so. Returns how long the write took, and the sync.
    fn sync_frames(
        &mut self,
        stopwatch: &mut Stopwatch,
    ) -> Result<(Duration, Option<Duration>), LogError> {
        // Otherwise a power cut could take records of a transaction that commits later.
        let syncs = self.syncs_appends() || self.buffer.has_transaction;
        // A cluster node also syncs almost every write, though not here.
        if syncs || self.role == Role::Member {
            self.store.zero_fill(self.buffer.bytes().len() as u64, self.config.segment_bytes);
        }
        let write = stopwatch.lap();

        if syncs {
            let _syncing = info_span!(target: SPANS, "fsync").entered();
            self.store.sync()?;
            self.check_synced_store()?;
            self.set_synced(self.next);
        }
        Ok((write, syncs.then(|| stopwatch.lap())))
    }

    /// Writes the index entries of the frames from `start` on. That can fail on a full disk although space was
    /// reserved: copy-on-write file systems never overwrite a block.
    fn write_entries(&mut self, start: u64) -> Result<(), LogError> {
        let n_bytes = self.buffer.bytes().len() as u64;
        let entries = self.buffer.entries();
        let first = self.next.since(self.active.base) - entries.len() as u64;
        if self.role == Role::Member {
            self.mapped()?.hold(first, entries);
            return Ok(());
        }
        let Err(error) = self.mapped()?.store(first, entries) else { return Ok(()) };

        // The rejected records must not appear when the log is opened again.
        self.store.undo_append(start);
        let failure = self.index_error("write to", error);
        Err(self.latch_until_space(failure, SpaceNeeded::Bytes(n_bytes)))
    }

    /// Makes the group visible and reports it to the observer.
    fn finish_write(&mut self, (write, sync): (Duration, Option<Duration>)) {
        let n_bytes = self.buffer.bytes().len() as u64;
        let n_records = self.buffer.entries().len() as u64;
        let n_batches = self.buffer.n_batches();
        debug_assert_eq!(
            self.view.append_offset().plus(n_records),
            self.next,
            "offsets would be skipped or used twice"
        );
        self.buffer.clear();
        self.publish();
        if let Some(observer) = &self.config.observer {
            observer.committed(&Commit { n_records, n_batches, n_bytes, write, sync });
        }
    }

    fn publish(&mut self) {
        if self.syncs_appends() {
            debug_assert_eq!(self.synced, self.next, "readers would see unsynced records");
        }
        self.published_timestamp_us = self.last_timestamp_us;
        let n_records = self.next.since(self.active.base);
        self.active.publish(SegmentExtent { n_records, end: self.store.end() });
        self.view.set_last_timestamp_us(self.last_timestamp_us);
        self.view.set_append_offset(self.next);
    }
}

/// Tracks which records are durable, and the syncs that run concurrently with appends.
impl Writer {
    /// A sync that covers all records written so far; `None` if all of them are durable.
    pub(in crate::log) fn sync_task(&self) -> Option<SyncTask> {
        let task = || SyncTask {
            file: self.store.file(),
            up_to: self.next,
            n_truncations: self.n_truncations,
        };
        (self.synced < self.next).then(task)
    }

    /// Notes that a sync has succeeded. If the tail was truncated meanwhile, it is ignored: other records may have
    /// those offsets.
    pub(in crate::log) fn note_synced(&mut self, task: &SyncTask) -> Result<(), LogError> {
        self.check_synced_store()?;
        if task.n_truncations == self.n_truncations {
            self.write_held_entries(task.up_to)?;
            self.set_synced(self.synced.max(task.up_to));
        }
        Ok(())
    }

    /// Writes the index entries that waited for the records below `synced` to be durable.
    fn write_held_entries(&mut self, synced: Offset) -> Result<(), LogError> {
        if self.role == Role::Standalone || self.failure.is_some() {
            return Ok(());
        }
        let written = self.mapped()?.write_held(synced.since(self.active.base));
        written.map_err(|error| {
            // The index entries are still held in memory, so writing them can be retried.
            let failure = self.index_error("write to", error);
            self.latch_until_space(failure, SpaceNeeded::Bytes(0))
        })
    }

    fn set_synced(&mut self, synced: Offset) {
        self.synced = synced;
        self.view.set_durable_offset(synced);
    }

    /// Starts an early sync if one is due. Only for a log that doesn't sync its appends.
    fn start_early_sync(&mut self) {
        if self.config.sync != SyncPolicy::Never || !self.early_sync.is_due(self.store.end()) {
            return;
        }
        if let Some(task) = self.sync_task() {
            self.early_sync.start(task, self.store.end(), &self.config);
        }
    }

    /// Takes the result of an early sync that has ended. After a failed one nothing more may be
    /// written.
    fn poll_early_sync(&mut self) -> Result<(), LogError> {
        if self.early_sync.is_done() { self.finish_early_sync() } else { Ok(()) }
    }

    /// Waits for the early sync, if one is running, and takes its result.
    fn finish_early_sync(&mut self) -> Result<(), LogError> {
        if let Some(task) = self.early_sync.finish()? {
            self.note_synced(&task)?;
        }
        Ok(())
    }
}
