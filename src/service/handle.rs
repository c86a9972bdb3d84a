//! `LogHandle`: one log, as the handlers of all protocols use it. Its reads are the same on every kind of server.
//!
//! Reads run on blocking threads. Most records are in the page cache, and reading one takes less time than the handoff
//! to another thread. But a read that waits for the disk blocks its thread, and on a runtime with few workers a few such
//! reads would stall all other requests. `block_in_place` is no way out: it moves the worker's whole queue at each
//! call, and panics on a single-threaded runtime.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::backend::Backend;
use super::bucket::evicted::Attempt;
use super::cold_reads;
use super::log_copy::{LogCopy, Reply};
use crate::bucket::ReadPattern;
use crate::error::StableCode;
use crate::log::{
    CommittedLog, FileLoss, FrameForm, Frames, Log, LogError, LogId, LogName, Offset, PackStatus,
    Scan, TimeRules,
};
use crate::service::types::chunk;
use crate::service::{
    Append, Chunk, LogDetails, LogInfo, Meter, PendingAppend, Receipt, Record, ScanLimits,
    ServiceError,
};

/// A log of a standalone server or of a node. Cheap to clone.
///
/// A handle stays bound to its id: once the log is deleted, its calls fail with `no_such_log`. In a cluster, reads are
/// linearizable: they return only records that a quorum has committed, and see all that was acknowledged before.
#[derive(Clone)]
pub struct LogHandle {
    /// The id of the log.
    pub id: LogId,
    pub(super) name: LogName,
    pub(crate) copy: Arc<dyn LogCopy>,
    pub(crate) backend: Arc<dyn Backend>,
}

impl LogHandle {
    pub(crate) fn new(
        name: &LogName,
        id: LogId,
        copy: Arc<dyn LogCopy>,
        backend: Arc<dyn Backend>,
    ) -> LogHandle {
        LogHandle { id, name: name.clone(), copy, backend }
    }

    /// The extent of the log now, and whether it accepts appends. Never waits, so the offsets of a replicated log may
    /// be stale; see [`LogHandle::latest_info`].
    #[must_use]
    pub fn info(&self) -> LogInfo {
        self.copy.info()
    }

    /// Like [`LogHandle::info`], but it covers everything that was acknowledged before the call.
    ///
    /// # Errors
    /// There is no leader, or this node doesn't catch up in time.
    pub async fn latest_info(&self) -> Result<LogInfo, ServiceError> {
        self.read_barrier(None).await?;
        Ok(self.info())
    }

    /// The end of the log, which is the offset that the next append gets. It is beyond [`LogInfo::next`] while an open
    /// transaction holds up readers. Never waits.
    #[must_use]
    pub fn append_offset(&self) -> Offset {
        self.copy.append_offset()
    }

    /// [`LogHandle::info`], and the append offset. That is beyond `next` only if a transaction holds back records, and
    /// never because of a concurrent append.
    pub(crate) fn info_and_end(&self) -> (LogInfo, Offset) {
        let end = self.append_offset();
        let info = self.info();
        let end = end.max(info.next);
        (info, end)
    }

    /// The offsets from the log's start to its stable offset. This costs less than all of [`LogHandle::info`].
    pub(crate) fn readable(&self) -> Range<Offset> {
        self.copy.readable()
    }

    /// The first offset that can be read from this server's disk. Never waits.
    pub(crate) fn first_readable(&self) -> Offset {
        match self.copy.evicted() {
            Ok(Some(evicted)) => evicted.offsets.end,
            _ => self.info().lowest,
        }
    }

    /// The first of the offsets that a standalone log has lost before its oldest segment.
    pub(crate) fn first_lost(&self) -> Option<Offset> {
        self.copy.first_lost()
    }

    /// The rules of the log's topic, as this server knows them now. A stream keeps its handle while they change.
    pub(crate) fn time_rules(&self) -> TimeRules {
        // The default log belongs to no topic.
        if self.name.is_default() {
            return TimeRules::default();
        }
        let catalog = self.backend.cached_catalog();
        catalog.map(|catalog| catalog.time_rules(&self.name)).unwrap_or_default()
    }

    /// The meter for reads that bypass [`LogHandle::scan`].
    pub(crate) fn meter(&self) -> Meter {
        self.copy.meter().clone()
    }

    /// Submits an append, and returns once it is accepted. The [`PendingAppend`] resolves to the outcome.
    ///
    /// Appends are stored in the order in which they were accepted. After an error here, nothing will be stored.
    pub(crate) fn submit_append(&self, append: Append) -> Reply<'_, PendingAppend> {
        self.copy.submit_append(append)
    }

    /// Looks for an earlier attempt that has stored these records, and never appends them.
    pub(super) async fn find_stored(
        &self,
        append: Append,
    ) -> Result<Option<Receipt>, ServiceError> {
        if append.producer.is_none() {
            return Ok(None);
        }
        let pending = self.submit_append(append.into_duplicate_probe()).await?;
        match pending.receipt().await {
            Err(error) if is_about_the_batch(&error) => Ok(None),
            // After any other error, such as a lost leader, the records may be stored all the same.
            result => result.map(Some),
        }
    }

    /// Removes the segments that lie wholly below `offset`, and returns the new lowest offset. The next offset
    /// empties the log. Holding cursors keep their records, and so do open transactions.
    ///
    /// # Errors
    /// `offset_out_of_range` if `offset` is past the end; otherwise the error of the log.
    pub async fn truncate_before(&self, offset: Offset) -> Result<Offset, ServiceError> {
        self.copy.truncate_before(offset).await
    }

    /// Waits until [`LogInfo::next`] is beyond `offset`: the log has that offset, and no open transaction holds it up.
    ///
    /// # Errors
    /// `closed` if the log is closed first. In a cluster, why this node gets no more records: another
    /// one may have them.
    pub fn wait_for(&self, offset: Offset) -> Reply<'_, ()> {
        self.copy.wait_for(offset)
    }

    /// Reads the record at `offset`.
    ///
    /// # Errors
    /// `offset_out_of_range` if there is no such record, `corrupt` if its bytes are not those
    /// that were written, and `aborted` if its transaction was aborted.
    pub fn read(&self, offset: Offset) -> Reply<'_, Record> {
        // The futures of reads are boxed, so that they don't enlarge that of every handler and stream.
        Box::pin(async move {
            let started = self.copy.meter().start();
            self.read_barrier(Some(offset)).await?;
            let record = move |log: &CommittedLog| log.read(offset).map(Record::from);
            let mut read = self.copy.with_records(record).await;

            let end = Some(Offset(offset.0.saturating_add(1)));
            let limits = ScanLimits { end, max_records: 1, max_bytes: 0, skips_corrupt: false };
            if let Err(error) = &read
                && let Some(mut chunk) = self.copy.peer_copy(offset, limits, error).await
            {
                read = chunk.records.pop().ok_or_else(|| self.explain_gap(offset).into());
            }

            let at = (offset, ReadPattern::Random);
            let read = cold_reads::unless_evicted(&*self.copy, read, at, record).await;
            self.copy.meter().read(started, &read);
            read
        })
    }

    /// Why a peer's copy has no record at `offset`.
    fn explain_gap(&self, offset: Offset) -> LogError {
        let catalog = self.backend.cached_catalog().unwrap_or_default();
        match catalog.get(&self.name) {
            Ok(log) if !log.settings.compact && log.numbers.n_aborts() > 0 => {
                LogError::Aborted { offset }
            }
            _ => LogError::Compacted { offset },
        }
    }

    /// Reads the records from `from` on, as many as the limits allow; none if `from` is the next offset. Aborted
    /// records are skipped, and count against the limits, so a chunk may be empty although more records follow.
    ///
    /// # Errors
    /// `offset_out_of_range`; and `corrupt` if the first record is damaged, unless the limits
    /// say to skip damaged records.
    pub fn scan(&self, from: Offset, limits: ScanLimits) -> Reply<'_, Chunk> {
        Box::pin(async move {
            let started = self.copy.meter().start();
            self.read_barrier(Some(from)).await?;
            let scan =
                |limits| self.copy.with_records(move |log| chunk::read(log.scan(from)?, &limits));

            // With peers, a chunk ends before a damaged record, and the next one begins with a copy of it.
            let has_peers = self.backend.is_replicated();
            let skips_corrupt = limits.skips_corrupt && !has_peers;
            let mut chunk = scan(ScanLimits { skips_corrupt, ..limits }).await;
            if let Err(error) = &chunk {
                if let Some(copy) = self.copy.peer_copy(from, limits, error).await {
                    chunk = Ok(copy);
                } else if limits.skips_corrupt && has_peers {
                    chunk = scan(limits).await;
                }
            }

            let chunk = cold_reads::chunk_unless_evicted(&*self.copy, chunk, from, limits).await;
            self.copy.meter().scanned(started, &chunk);
            chunk
        })
    }

    /// Reads the records from `from` on as frames, and returns them with the offset at which to continue. Returns `None`
    /// if they need any special care. The caller then has to use [`LogHandle::scan`].
    pub(crate) async fn scan_as_frames(
        &self,
        from: Offset,
        limits: ScanLimits,
    ) -> Result<Option<(Vec<u8>, Offset)>, ServiceError> {
        let meter = self.copy.meter();
        let started = meter.start();
        self.read_barrier(Some(from)).await?;
        let read = move |log: &CommittedLog| {
            Ok(log.scan(from).ok().and_then(|scan| chunk::read_frames(scan, &limits)))
        };
        let Ok(Some((buffer, next))) = self.copy.with_records(read).await else { return Ok(None) };
        meter.count_read(started, buffer.n_records as u64, buffer.content_bytes as u64);
        Ok(Some((buffer.into_frames(), next)))
    }

    /// Calls `work` with a scan of this server's copy, which blocks the thread. Returns `None` if that fails. The caller
    /// then has to use [`LogHandle::scan`], which in a cluster confirms the bounds of the log and gets damaged records
    /// from a peer.
    pub(crate) fn blocking_scan<T>(
        &self,
        from: Offset,
        mut work: impl FnMut(Scan) -> Result<T, LogError>,
    ) -> Option<T> {
        let mut result = None;
        let mut scan = |log: &Log| {
            result = Some(work(log.committed().scan(from)?)?);
            Ok(())
        };
        self.copy.blocking_with_log(&mut scan).ok()?;
        result
    }

    /// Calls `work` with a scan of evicted records, and never waits for the bucket. Returns `None` if the record at
    /// `from` isn't evicted.
    pub(crate) fn with_cold_scan<T: Send + 'static>(
        &self,
        from: Offset,
        work: impl FnOnce(Scan) -> Result<T, LogError> + Send + 'static,
    ) -> Reply<'_, Option<Attempt<T>>> {
        let of_pack = move |pack: &CommittedLog| work(pack.scan(from)?);
        Box::pin(cold_reads::attempt(&*self.copy, (from, ReadPattern::Sequential), of_pack))
    }

    /// Reads the first records of a range as they are stored: at least one, unless the range is empty.
    ///
    /// # Errors
    /// `offset_out_of_range`, and `corrupt` if the first record is damaged.
    pub(crate) fn frames(&self, range: Range<Offset>, form: FrameForm) -> Reply<'_, Frames> {
        Box::pin(async move {
            self.read_barrier(Some(range.start)).await?;
            let wanted = range.clone();
            let local = self.copy.with_records(move |log| log.readable_frames(wanted, form)).await;
            let from = (range.start, ReadPattern::Sequential);
            let of_pack = move |pack: &CommittedLog| pack.frames(range.clone());
            cold_reads::unless_evicted(&*self.copy, local, from, of_pack).await
        })
    }

    /// Finds the first offset whose timestamp is at or after `timestamp_us` (Unix microseconds); the next offset if
    /// there is none.
    ///
    /// # Errors
    /// A failed read.
    pub fn offset_at_time(&self, timestamp_us: u64) -> Reply<'_, Offset> {
        Box::pin(async move {
            self.read_barrier(None).await?;
            let local = self.copy.with_records(move |log| log.offset_at_time(timestamp_us)).await?;
            let evicted = cold_reads::offset_at_time(&*self.copy, timestamp_us, local).await?;
            Ok(evicted.unwrap_or(local))
        })
    }

    /// Facts about the log that have to be read from its files.
    ///
    /// # Errors
    /// A failed read.
    pub async fn details(&self) -> Result<LogDetails, ServiceError> {
        let mut details = self.copy.details().await?;
        // The time of the oldest record isn't known if that record is evicted.
        if let Ok(Some(evicted)) = self.copy.evicted() {
            details.ends.first_timestamp_us = None;
            details.ends.last_timestamp_us.get_or_insert(evicted.last_timestamp_us);
        }
        Ok(details)
    }

    /// Reads the saved table by which the log recognizes retries, for a backup. It is empty if there is none.
    pub(crate) async fn saved_producers(&self) -> Result<Vec<u8>, ServiceError> {
        self.copy.query(Log::saved_producers).await
    }

    /// Reads the outcomes of the log's transactions, for a backup. They are empty if it has never been in one.
    pub(crate) async fn outcomes(&self) -> Result<Vec<u8>, ServiceError> {
        self.read_barrier(None).await?;
        self.copy.outcomes().await
    }

    /// How far this server's copy is compacted.
    pub(super) async fn pack_status(&self) -> Result<PackStatus, ServiceError> {
        self.copy.with_records(|log| Ok(log.pack_status())).await
    }

    /// The files that a standalone log has lost. A node names none, since its peers have the records.
    pub(crate) async fn missing_files(&self) -> Result<FileLoss, ServiceError> {
        if self.backend.is_replicated() {
            return Ok(FileLoss::default());
        }
        self.copy.query(|log| Ok(log.missing_files())).await
    }

    /// Whether this server's disk has the record at `offset`, and it is intact.
    pub(super) async fn is_intact_at(&self, offset: Offset) -> Result<bool, ServiceError> {
        if offset < self.first_readable() {
            return Ok(false);
        }
        Ok(!self.copy.with_records(move |log| log.is_damaged_at(offset)).await?)
    }

    pub(super) async fn read_barrier(&self, offset: Option<Offset>) -> Result<(), ServiceError> {
        match self.copy.read_barrier(offset) {
            Some(wait) => wait.await,
            None => Ok(()),
        }
    }
}

impl fmt::Debug for LogHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogHandle")
    }
}

/// Whether the log has looked at a batch and its producer, and has rejected them.
fn is_about_the_batch(error: &ServiceError) -> bool {
    match error.code {
        StableCode::OffsetMismatch
        | StableCode::BatchTooLarge
        | StableCode::ReservedType
        | StableCode::TimestampAhead
        | StableCode::KeyRequired
        | StableCode::BadProducer
        | StableCode::SequenceReused
        | StableCode::SequenceOutOfOrder
        | StableCode::ProducerUnknown => true,
        StableCode::ProducerFenced => error.transaction_error().is_none(),
        _ => false,
    }
}
