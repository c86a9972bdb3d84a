//! Reads of a log, for both backends. They run on blocking threads.
//!
//! Most records are in the page cache, and reading one takes less time than the handoff to another thread. But a read
//! that waits for the disk blocks its thread, and on a runtime with few workers a few such reads would stall all other
//! requests. `block_in_place` is no way out: it moves the worker's whole queue at each call, and panics on a
//! single-threaded runtime.

use crate::log::{CommittedLog, LogError, Offset, Revision};
use crate::service::types::chunk;
use crate::service::{Chunk, Meter, Record, ScanLimits, ServiceError};

/// The copy of a log that a server reads. The defaults are those of a standalone server.
pub(crate) trait LocalCopy: Sync {
    /// Whether other servers have copies of damaged records.
    const HAS_PEERS: bool = false;

    fn meter(&self) -> &Meter;

    /// The revision of this copy. `None` unless it is open and may be read. Never waits.
    fn revision(&self) -> Option<Revision>;

    /// Whether this copy is open, and knows that the transaction with this number has committed. Never waits.
    fn has_committed(&self, number: u64) -> bool;

    /// Reads the records that clients may see, on a thread that may block.
    fn with_records<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> impl Future<Output = Result<T, ServiceError>> + Send;

    /// Waits until the end of this copy isn't stale, unless it has the record at `offset`.
    fn read_barrier(
        &self,
        _offset: Option<Offset>,
    ) -> impl Future<Output = Result<(), ServiceError>> + Send {
        async { Ok(()) }
    }

    /// Fetches a chunk that ends after `from` from a peer, if `error` means that this copy is unreadable.
    fn peer_copy(
        &self,
        _from: Offset,
        _limits: ScanLimits,
        _error: &ServiceError,
    ) -> impl Future<Output = Option<Chunk>> + Send {
        async { None }
    }

    /// Why a peer's copy has no record at `offset`.
    fn explain_gap(&self, offset: Offset) -> LogError {
        LogError::Compacted { offset }
    }
}

pub(crate) async fn read(log: &impl LocalCopy, offset: Offset) -> Result<Record, ServiceError> {
    let started = log.meter().start();
    log.read_barrier(Some(offset)).await?;
    let mut read = log.with_records(move |log| log.read(offset)).await.map(Record::from);
    let end = Some(Offset(offset.0.saturating_add(1)));
    let limits = ScanLimits { end, max_records: 1, max_bytes: 0, skips_corrupt: false };
    if let Err(error) = &read
        && let Some(mut copy) = log.peer_copy(offset, limits, error).await
    {
        read = copy.records.pop().ok_or_else(|| log.explain_gap(offset).into());
    }
    log.meter().read(started, &read);
    read
}

pub(crate) async fn scan<L: LocalCopy>(
    log: &L,
    from: Offset,
    limits: ScanLimits,
) -> Result<Chunk, ServiceError> {
    let started = log.meter().start();
    log.read_barrier(Some(from)).await?;
    let scan = |limits| log.with_records(move |log| chunk::read(log.scan(from)?, &limits));
    // With peers, a chunk ends before a damaged record, and the next one begins with a copy of it.
    let skips_corrupt = limits.skips_corrupt && !L::HAS_PEERS;
    let mut chunk = scan(ScanLimits { skips_corrupt, ..limits }).await;
    if let Err(error) = &chunk {
        if let Some(copy) = log.peer_copy(from, limits, error).await {
            chunk = Ok(copy);
        } else if limits.skips_corrupt && L::HAS_PEERS {
            chunk = scan(limits).await;
        }
    }
    log.meter().scanned(started, &chunk);
    chunk
}

pub(crate) async fn offset_at_time(
    log: &impl LocalCopy,
    timestamp_us: u64,
) -> Result<Offset, ServiceError> {
    log.read_barrier(None).await?;
    log.with_records(move |log| log.offset_at_time(timestamp_us)).await
}
