//! A log whose responses a test chooses, for the errors and waits that a disk can't cause on request.

use std::ops::Range;
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::log::{DEFAULT_MAX_RECORD_BYTES, Durability, Log, LogError, Offset};
use crate::service::{
    Append, AppendAnswer, Batch, Chunk, Evicted, LogCopy, LogDetails, LogHandle, LogInfo, LogWork,
    Meter, PendingAppend, Reply, ScanLimits, ServiceError,
};
use crate::standalone::LocalLogSet;

/// A log that stores nothing, and claims to have one record. Every read fails.
pub struct FakeLog {
    /// Gets each batch, and decides its outcome.
    pub append: Box<dyn Fn(Batch, AppendAnswer) + Send + Sync>,
    /// Runs before each read from an offset. Its error is that of the read.
    pub before_read: fn(Offset) -> Result<(), ServiceError>,
    /// Sees the limits of each read that has got past `before_read`.
    pub on_scan: Box<dyn Fn(ScanLimits) + Send + Sync>,
}

impl FakeLog {
    /// Creates a log that rejects each append with this error.
    pub fn rejecting(error: ServiceError) -> FakeLog {
        FakeLog {
            append: Box::new(move |_, answer| answer.give_receipt(Err(error.clone()))),
            before_read: |_| Ok(()),
            on_scan: Box::new(drop),
        }
    }

    /// Returns this log in the place of a directory's default log.
    pub fn replacing_default_of(self, set: &LocalLogSet) -> LogHandle {
        let mut handle = set.log();
        handle.copy = Arc::new(FakeCopy { fake: self, meter: Meter::default() });
        handle
    }
}

struct FakeCopy {
    fake: FakeLog,
    meter: Meter,
}

fn closed<'a, T>() -> Reply<'a, T> {
    Box::pin(async { Err(ServiceError::closed()) })
}

impl LogCopy for FakeCopy {
    fn info(&self) -> LogInfo {
        LogInfo {
            lowest: Offset(0),
            next: Offset(1),
            committed: Offset(1),
            durability: Durability::Os,
            max_record_bytes: DEFAULT_MAX_RECORD_BYTES,
            refusal: None,
            disk: None,
        }
    }

    fn readable(&self) -> Range<Offset> {
        Offset(0)..Offset(1)
    }

    fn append_offset(&self) -> Offset {
        Offset(1)
    }

    fn meter(&self) -> &Meter {
        &self.meter
    }

    fn evicted(&self) -> Result<Option<Evicted>, LogError> {
        Ok(None)
    }

    fn submit_append(&self, append: Append) -> Reply<'_, PendingAppend> {
        let (answer, pending) = PendingAppend::new();
        (self.fake.append)(append.into_batch(), answer);
        Box::pin(async { Ok(pending) })
    }

    fn truncate_before(&self, _: Offset) -> Reply<'_, Offset> {
        closed()
    }

    fn wait_for(&self, _: Offset) -> Reply<'_, ()> {
        closed()
    }

    fn with_log(&self, _: LogWork) -> Reply<'_, ()> {
        closed()
    }

    fn blocking_with_log(
        &self,
        _: &mut dyn FnMut(&Log) -> Result<(), LogError>,
    ) -> Result<(), ServiceError> {
        Err(ServiceError::closed())
    }

    fn details(&self) -> Reply<'_, LogDetails> {
        closed()
    }

    fn outcomes(&self) -> Reply<'_, Vec<u8>> {
        closed()
    }

    fn read_barrier(&self, offset: Option<Offset>) -> Option<Reply<'_, ()>> {
        let outcome = (self.fake.before_read)(offset?);
        Some(Box::pin(async { outcome }))
    }

    fn peer_copy<'a>(
        &'a self,
        _: Offset,
        limits: ScanLimits,
        _: &'a ServiceError,
    ) -> BoxFuture<'a, Option<Chunk>> {
        (self.fake.on_scan)(limits);
        Box::pin(async { None })
    }
}
