//! The copy of a log that a server reads, as both backends offer it.

use std::ops::Range;

use super::bucket::evicted::Evicted;
use crate::log::{CommittedLog, FrameForm, Frames, LogError, MissingFiles, Offset};
use crate::service::{Append, Chunk, Meter, PendingAppend, ScanLimits, ServiceError};

/// The copy of a log that a server reads. The defaults are those of a standalone server.
pub(crate) trait LocalCopy: Sync {
    /// Whether other servers have copies of damaged records.
    const HAS_PEERS: bool = false;

    /// Queues an append of any kind.
    fn submit_append(
        &self,
        append: Append,
    ) -> impl Future<Output = Result<PendingAppend, ServiceError>> + Send;

    fn meter(&self) -> &Meter;

    /// The offsets from the log's start to its stable offset. Never waits.
    fn readable(&self) -> Range<Offset>;

    /// The log's evicted records, if it has any. Never waits.
    fn evicted(&self) -> Result<Option<Evicted>, LogError>;

    /// The first of the offsets that a standalone log has lost before its oldest segment.
    fn first_lost(&self) -> Option<Offset> {
        None
    }

    /// The files that a standalone log has lost. A node names none, since its peers have the records.
    fn missing_files(&self) -> impl Future<Output = Result<MissingFiles, ServiceError>> + Send {
        async { Ok(MissingFiles::default()) }
    }

    /// Reads the records that clients may see, on a thread that may block.
    fn with_records<T: Send + 'static>(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError> + Send + 'static,
    ) -> impl Future<Output = Result<T, ServiceError>> + Send;

    /// Like [`LocalCopy::with_records`], on the calling thread.
    fn blocking_with_records(
        &self,
        work: impl FnOnce(&CommittedLog) -> Result<(), LogError>,
    ) -> Result<(), ServiceError>;

    /// Like `CommitLog::frames`, in either form.
    fn frames_as(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> impl Future<Output = Result<Frames, ServiceError>> + Send;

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
