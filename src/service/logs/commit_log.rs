//! The interface of a commit log for async callers.

use std::future::Future;
use std::ops::Range;

use crate::log::{Appended, Frames, LogError, Offset};
use crate::service::{
    Batch, Chunk, ClusterChange, ClusterInfo, LogDetails, LogInfo, PendingAppend, Producer, Record,
    ScanLimits, ServiceError,
};

/// A commit log for async callers, wherever its records are stored.
///
/// The futures are `Send`, since the servers run on many threads.
pub trait CommitLog: Send + Sync + 'static {
    /// Submits a batch, and returns once it is accepted. The [`PendingAppend`] resolves to the outcome.
    ///
    /// Batches are appended in the order in which they were accepted. To pipeline many in a certain order, submit one
    /// after the other.
    ///
    /// # Errors
    /// [`ServiceError::Busy`], [`ServiceError::DiskNearlyFull`] and [`ServiceError::Closed`]: the batch was not
    /// accepted, and won't be appended.
    fn submit(
        &self,
        batch: Batch,
    ) -> impl Future<Output = Result<PendingAppend, ServiceError>> + Send;

    /// Like [`submit`](CommitLog::submit), but idempotent: if the log has this producer's batch already, the outcome is
    /// that of the first attempt, and its [`receipt`](PendingAppend::receipt) says so.
    ///
    /// # Errors
    /// The errors of `submit`, and `upgrade_needed` from a log that has no producers. Such a log ignores an idempotency
    /// key, as servers of version 0.1.0 do.
    fn submit_as(
        &self,
        batch: Batch,
        producer: Producer,
    ) -> impl Future<Output = Result<PendingAppend, ServiceError>> + Send {
        async move {
            if producer.is_key() {
                self.submit(batch).await
            } else {
                Err(LogError::UpgradeNeeded.into())
            }
        }
    }

    /// Appends a batch, and returns once it has the durability that the result names.
    ///
    /// Dropping the future early doesn't cancel the append: it may still happen.
    ///
    /// # Errors
    /// [`ServiceError::Busy`], [`ServiceError::DiskNearlyFull`] and [`ServiceError::Closed`] if the batch was not
    /// accepted; otherwise the error of the log.
    fn append(&self, batch: Batch) -> impl Future<Output = Result<Appended, ServiceError>> + Send {
        async { self.submit(batch).await?.await }
    }

    /// Reads the record at `offset`.
    ///
    /// # Errors
    /// [`ServiceError::OutOfRange`] if there is no such record, [`ServiceError::Corrupt`] if its bytes are not those
    /// that were written, and `aborted` if its transaction was aborted.
    fn read(&self, offset: Offset) -> impl Future<Output = Result<Record, ServiceError>> + Send;

    /// Reads the records from `from` on, as many as the limits allow; none if `from` is the next offset. Aborted
    /// records are skipped, and count against the limits, so a chunk may be empty although more records follow.
    ///
    /// # Errors
    /// [`ServiceError::OutOfRange`]; and [`ServiceError::Corrupt`] if the first record is damaged, unless the limits
    /// say to skip damaged records.
    fn scan(
        &self,
        from: Offset,
        limits: ScanLimits,
    ) -> impl Future<Output = Result<Chunk, ServiceError>> + Send;

    /// Reads the first records of a range as they are stored, for a backup: at least one, unless the range is empty.
    ///
    /// # Errors
    /// [`ServiceError::OutOfRange`], [`ServiceError::Corrupt`] if the first record is damaged, and `upgrade_needed`
    /// from a log that has no frames.
    fn frames(
        &self,
        _range: Range<Offset>,
    ) -> impl Future<Output = Result<Frames, ServiceError>> + Send {
        async { Err(LogError::UpgradeNeeded.into()) }
    }

    /// Reads the saved table by which the log recognizes retries, for a backup. It is empty if there is none.
    ///
    /// # Errors
    /// A failed read.
    fn saved_producers(&self) -> impl Future<Output = Result<Vec<u8>, ServiceError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Reads the outcomes of the log's transactions, for a backup. They are empty if it has never been in one.
    ///
    /// # Errors
    /// A failed read, or damage.
    fn outcomes(&self) -> impl Future<Output = Result<Vec<u8>, ServiceError>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Waits until [`LogInfo::next`] is beyond `offset`: the log has that offset, and no open transaction holds it up.
    ///
    /// # Errors
    /// [`ServiceError::Closed`] if the log is closed first. In a cluster, why this node gets no more records: another
    /// one may have them.
    fn wait_for(&self, offset: Offset) -> impl Future<Output = Result<(), ServiceError>> + Send;

    /// Finds the first offset whose timestamp is at or after `timestamp_us` (Unix microseconds); the next offset if
    /// there is none.
    ///
    /// # Errors
    /// A failed read.
    fn offset_at_time(
        &self,
        timestamp_us: u64,
    ) -> impl Future<Output = Result<Offset, ServiceError>> + Send;

    /// Removes the segments that lie wholly below `offset`, and returns the new lowest offset. The next offset
    /// empties the log. Holding cursors keep their records, and so do open transactions.
    ///
    /// # Errors
    /// [`ServiceError::OutOfRange`] if `offset` is past the end; otherwise the error of the log.
    fn truncate_before(
        &self,
        offset: Offset,
    ) -> impl Future<Output = Result<Offset, ServiceError>> + Send;

    /// Why the log isn't ready, so that clients should fail over. That is so while appends are rejected. A replicated
    /// log may have other reasons, and ignore a transient rejection that requests wait out. Never waits.
    fn unready(&self) -> Option<ServiceError> {
        self.info().refusal
    }

    /// Waits until there is such a reason, and returns it.
    fn refused(&self) -> impl Future<Output = ServiceError> + Send;

    /// Waits until there is none; forever, if that never happens.
    fn ready(&self) -> impl Future<Output = ()> + Send;

    /// The error of every call while the log is still being opened; `None` once it is open. Until then,
    /// [`info`](CommitLog::info) has no offsets.
    fn starting(&self) -> Option<ServiceError> {
        None
    }

    /// Waits until the log is open, so that it can be read. It may still reject appends.
    fn opened(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// The extent of the log now, and whether it accepts appends. Never waits, so the offsets of a replicated log may
    /// be stale; see [`latest_info`](CommitLog::latest_info).
    fn info(&self) -> LogInfo;

    /// The end of the log, which is the offset that the next append gets. It is beyond [`LogInfo::next`] while an open
    /// transaction holds up readers. Never waits, like [`info`](CommitLog::info).
    fn append_offset(&self) -> Offset {
        self.info().next
    }

    /// The cluster that holds the log; `None` if the server is standalone. Never waits.
    fn cluster(&self) -> Option<ClusterInfo> {
        None
    }

    /// Whether the log is replicated. That is known before [`cluster`](CommitLog::cluster) is.
    fn is_replicated(&self) -> bool {
        self.cluster().is_some()
    }

    /// Changes the membership or the leader, and returns once that is done.
    ///
    /// # Errors
    /// Why it can't be done, for people.
    fn change_cluster(
        &self,
        _change: ClusterChange,
    ) -> impl Future<Output = Result<(), String>> + Send {
        async { Err("the log isn't replicated: only this server has it".to_owned()) }
    }

    /// Like [`info`](CommitLog::info), but linearizable: it covers everything that was acknowledged before the call. A
    /// replicated log waits for a read index.
    ///
    /// # Errors
    /// [`ServiceError::Failed`]: there is no leader, or this node doesn't catch up in time.
    fn latest_info(&self) -> impl Future<Output = Result<LogInfo, ServiceError>> + Send {
        async { Ok(self.info()) }
    }

    /// For diagnostics: like [`latest_info`](CommitLog::latest_info), but returns at once if the log rejects appends.
    /// The result then has the reason, and its offsets are without a read index: they may be stale, so don't act on
    /// them.
    ///
    /// # Errors
    /// [`ServiceError::Failed`]: the read index request failed.
    fn info_or_refusal(&self) -> impl Future<Output = Result<LogInfo, ServiceError>> + Send {
        async {
            let info = self.info();
            if info.refusal.is_some() { Ok(info) } else { self.latest_info().await }
        }
    }

    /// Facts about the log that have to be read from its files.
    ///
    /// # Errors
    /// A failed read.
    fn details(&self) -> impl Future<Output = Result<LogDetails, ServiceError>> + Send;
}
