//! Turns a stream of requests into batches: requests that have arrived together are appended together.

use std::mem;

use futures_util::future::FutureExt;
use tonic::{Code, Status, Streaming};

use super::batch::new_record;
use super::status::status;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::server::limits::timestamps::TimestampLimit;
use crate::service::{Batch, LogHandle, NewRecord, Offset};
use crate::wire::v1;

/// A batch with this many records or bytes is full.
const MAX_BATCH_RECORDS: usize = 4096;
const MAX_BATCH_BYTES: u64 = 2 << 20;

/// The next event in a stream of requests.
pub(super) enum NextBatch {
    Batch(Batch),
    /// The stream has ended, because of this status or because the client is done.
    End(Option<Status>),
}

/// The requests of one `ProduceStream` call.
pub(super) struct BatchStream {
    requests: Streaming<v1::ProduceRequest>,
    log: LogHandle,
    max_record_bytes: u64,
    timestamps: TimestampLimit,
    /// The next batch so far, and its size in memory.
    batch: Batch,
    batch_bytes: u64,
    /// Charges the buffered requests to the server's memory budget.
    reservation: Reservation,
    /// A request that didn't fit into that batch.
    held_back: Option<StreamRecord>,
    /// Whether a record without a key has come. The first begins a batch: a compacted log would reject the records
    /// before it, too.
    has_keyless: bool,
    /// How the stream ended, if it has.
    end: Option<Option<Status>>,
}

/// A request whose record has passed the log's checks.
struct StreamRecord {
    record: NewRecord,
    expected_offset: Option<Offset>,
}

impl BatchStream {
    pub(super) fn new(
        requests: Streaming<v1::ProduceRequest>,
        log: LogHandle,
        timestamps: TimestampLimit,
    ) -> BatchStream {
        BatchStream {
            requests,
            max_record_bytes: log.info().max_record_bytes,
            log,
            timestamps,
            batch: Batch::default(),
            batch_bytes: 0,
            reservation: Reservation::default(),
            held_back: None,
            has_keyless: false,
            end: None,
        }
    }

    /// The memory of the requests that are kept for the next batch.
    pub(super) const fn held_back_bytes(&self) -> u64 {
        self.batch_bytes
    }

    /// Waits for a request, and returns a batch of all that have arrived. Cancel safe.
    pub(super) async fn next(&mut self) -> NextBatch {
        if self.batch.records.is_empty() && self.end.is_none() {
            self.receive().await;
        }
        while !self.is_complete() && self.receive().now_or_never().is_some() {}
        if self.batch.records.is_empty() {
            return NextBatch::End(self.end.clone().flatten());
        }
        let batch = mem::take(&mut self.batch);
        self.batch_bytes = 0;
        self.reservation = Reservation::default();
        if let Some(request) = self.held_back.take() {
            self.add(request);
        }
        NextBatch::Batch(batch)
    }

    /// Receives requests until the next batch is complete, or `budget` has no memory for it. Cancel safe.
    pub(super) async fn gather(&mut self, budget: &ByteBudget) {
        loop {
            let held_back = self.held_back.as_ref().map(|request| request.record.size());
            let bytes = self.batch_bytes + held_back.map_or(0, |size| size.memory_bytes);
            if budget.resize(&mut self.reservation, budget.clamp(bytes)).is_err()
                || self.is_complete()
            {
                return;
            }
            self.receive().await;
        }
    }

    fn is_complete(&self) -> bool {
        self.batch.records.len() >= MAX_BATCH_RECORDS
            || self.held_back.is_some()
            || self.end.is_some()
    }

    async fn receive(&mut self) {
        let request = self.requests.message().await;
        match self.check(request) {
            Ok(request) => self.add(request),
            Err(end) => self.end = Some(end),
        }
    }

    /// Adds a request to the batch, or holds it back for the one after.
    fn add(&mut self, request: StreamRecord) {
        let bytes = self.batch_bytes + request.record.size().memory_bytes;
        let is_first_keyless =
            request.record.key.is_none() && !mem::replace(&mut self.has_keyless, true);
        if self.batch.records.is_empty() {
            self.batch.expected_offset = request.expected_offset;
        } else if is_first_keyless
            || bytes > MAX_BATCH_BYTES
            || !follows(&self.batch, request.expected_offset)
        {
            self.held_back = Some(request);
            return;
        }
        self.batch_bytes = bytes;
        self.batch.records.push(request.record);
    }

    /// Validates a record as the log would, so that a bad one doesn't get the good records before it in its batch
    /// rejected.
    fn check(
        &self,
        request: Result<Option<v1::ProduceRequest>, Status>,
    ) -> Result<StreamRecord, Option<Status>> {
        let request = request.map_err(|status| Some(correct_size_code(status)))?.ok_or(None)?;
        let mut record = new_record(request.record).map_err(Some)?;
        if record.timestamp_us.is_some() {
            let limit = self.timestamps.of(&self.log);
            limit.admit(&mut record).map_err(|error| Some(status(&error)))?;
        }
        record.check(self.max_record_bytes).map_err(|error| Some(status(&error.into())))?;
        Ok(StreamRecord { record, expected_offset: request.expected_offset.map(Offset) })
    }
}

/// Changes the code that tonic gives to a message over the limit. OUT_OF_RANGE is what the log says about offsets.
fn correct_size_code(status: Status) -> Status {
    match status.code() {
        Code::OutOfRange => Status::resource_exhausted(status.message()),
        _ => status,
    }
}

/// Whether a request that expects this offset may be appended as a part of `batch`.
fn follows(batch: &Batch, expected_offset: Option<Offset>) -> bool {
    let Some(expected) = expected_offset else { return true };
    let next = batch.expected_offset.map(|first| first.plus(batch.records.len() as u64));
    next == Some(expected)
}
