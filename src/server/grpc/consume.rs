//! Streams records, one or many in each message.
//!
//! Records are read in chunks of a limited size, each one only when the client has received the one before it. With
//! this backpressure, a stalled client costs the memory of one chunk, and slows nobody down. At the stable offset, a
//! stream waits until records are appended or a transaction ends.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;

use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use tonic::Status;

use super::response_memory::ResponseMemory;
use super::status::status;
use crate::error::StableCode;
use crate::log::LogError;
use crate::records::filter::RecordFilter;
use crate::records::time_span::TimeSpan;
use crate::server::Shutdown;
use crate::server::limits::byte_budget::{ByteBudget, Reservation};
use crate::service::{Chunk, LogHandle, Offset, ScanLimits, ServiceError, search};
use crate::wire::codec::bad_filter;
use crate::wire::v1;

/// The size of a chunk for a stream with one record in each message.
const CHUNK_BYTES: usize = 64 << 10;
const CHUNK_RECORDS: usize = 1024;

/// The default and the largest size of a message in a stream of batches.
const DEFAULT_BATCH_BYTES: u32 = 1 << 20;
const DEFAULT_BATCH_RECORDS: u32 = 1000;
const MAX_BATCH_BYTES: u32 = 3 << 20;
const MAX_BATCH_RECORDS: u32 = 100_000;

/// The budget for the buffers of all tailing readers, beyond [`CHUNK_BYTES`] each. tonic keeps a buffer as large as a
/// stream's longest message, even while the stream waits at the end of the log.
pub(super) const MAX_BUFFERS_BYTES: u64 = 64 << 20;

/// The longest message that gRPC clients accept by default.
const USUAL_MESSAGE_BYTES: usize = 4 << 20;

/// The most bytes that a range of missing records adds to a message, without its reason.
const BYTES_PER_MISSING: usize = 40;

/// A stream of messages with records.
pub(super) type Records<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The log that a stream reads, and the resources for reading it.
pub(super) struct LogSource {
    pub(super) log: LogHandle,
    pub(super) memory: ResponseMemory,
    /// See [`MAX_BUFFERS_BYTES`].
    pub(super) buffer_budget: ByteBudget,
    pub(super) shutdown: Shutdown,
}

/// Reads the log chunk by chunk, for one stream.
struct ChunkReader {
    source: LogSource,
    next: Offset,
    limits: ScanLimits,
    follows: bool,
    sends_frames: bool,
    filter: Option<Arc<RecordFilter>>,
    _filter_memory: Reservation,
    buffer_memory: Reservation,
    has_sent: bool,
}

/// The content of one message: a chunk, whose records may be in `frames` instead.
struct MessageContent {
    chunk: Chunk,
    frames: Vec<u8>,
}

/// Streams all records from `from` on, forever. If that offset is past the end of the log, waits for it, as the Go
/// original does.
pub(super) fn one_by_one(source: LogSource, from: Offset) -> Records<v1::ConsumeResponse> {
    let limits = ScanLimits {
        end: None,
        max_records: CHUNK_RECORDS,
        max_bytes: CHUNK_BYTES,
        skips_corrupt: false,
    };
    let reader = ChunkReader::following(source, from, limits);
    let message =
        |record: crate::service::Record| v1::ConsumeResponse { record: Some(record.into()) };
    Box::pin(reader.into_chunks().flat_map(move |chunk| match chunk {
        Ok(MessageContent { chunk, .. }) => {
            stream::iter(chunk.records).map(move |record| Ok(message(record))).left_stream()
        }
        Err(error) => stream::iter([Err(status(&error))]).right_stream(),
    }))
}

/// Streams records in batches, with the limits in the request.
pub(super) async fn in_batches(
    source: LogSource,
    request: &v1::ConsumeBatchRequest,
    filter: Option<RecordFilter>,
    filter_memory: Reservation,
) -> Result<Records<v1::ConsumeBatchResponse>, ServiceError> {
    let or_default = |requested: u32, default: u32, max: u32| {
        (if requested == 0 { default } else { requested.min(max) }) as usize
    };

    let info = source.log.latest_info().await?;
    let at = Offset(request.offset);
    if at < info.lowest || at > source.log.append_offset() {
        let error = LogError::OutOfRange { offset: at, lowest: info.lowest, next: info.next };
        return Err(error.into());
    }

    let end_now = (!request.follow).then_some(info.next);
    let limits = ScanLimits {
        end: request.end_offset.map(Offset).into_iter().chain(end_now).min(),
        max_records: or_default(request.max_records, DEFAULT_BATCH_RECORDS, MAX_BATCH_RECORDS),
        max_bytes: or_default(request.max_bytes, DEFAULT_BATCH_BYTES, MAX_BATCH_BYTES),
        skips_corrupt: request.skip_corrupt,
    };
    let reader = ChunkReader {
        follows: request.follow,
        sends_frames: request.accepts_frames && !request.follow && filter.is_none(),
        filter: filter.map(Arc::new),
        _filter_memory: filter_memory,
        ..ChunkReader::following(source, at, limits)
    };

    let message = |MessageContent { chunk, frames }| v1::ConsumeBatchResponse {
        frames: frames.into(),
        next_offset: Some(chunk.next.0),
        records: chunk.records.into_iter().map(v1::Record::from).collect(),
        missing: chunk.missing.into_iter().map(v1::Missing::from).collect(),
    };
    Ok(Box::pin(reader.into_chunks().map_ok(message).map_err(Status::from)))
}

/// Checks the filter of a request; `None` if it has no condition.
pub(super) fn filter_of(request: &v1::ConsumeBatchRequest) -> Result<Option<RecordFilter>, Status> {
    let Some(v1::Filter { key, headers, grep, inverted_grep, since_us, until_us, needs_schema_id }) =
        &request.filter
    else {
        return Ok(None);
    };
    let mut filter = RecordFilter { key: key.as_deref().map(Vec::from), ..RecordFilter::default() };
    filter =
        headers.iter().fold(filter, |filter, header| filter.header(&header.name, &*header.value));
    filter.span = TimeSpan { since_us: *since_us, until_us: *until_us };
    filter.needs_schema_id = *needs_schema_id;
    filter.check_size().map_err(bad_filter)?;
    if !grep.is_empty() {
        filter = filter.grep(grep).map_err(|error| bad_filter(&error.to_string()))?;
    }
    if let Some(pattern) = inverted_grep {
        filter = filter.inverted_grep(pattern).map_err(|error| bad_filter(&error.to_string()))?;
    }
    Ok(filter.if_any())
}

/// The approximate memory of a message with the chunk.
fn bytes_of(chunk: &Chunk) -> usize {
    chunk.records.iter().map(crate::service::Record::memory_bytes).sum()
}

/// Defers a large record to the next message, if a list of missing records before it would make this message too long
/// for most clients.
fn defer_large_record(mut chunk: Chunk) -> Chunk {
    let missing_bytes =
        chunk.missing.iter().map(|missing| missing.reason.len() + BYTES_PER_MISSING).sum::<usize>();
    if let [first, ..] = &*chunk.records
        && missing_bytes > 0
        && bytes_of(&chunk) + missing_bytes > USUAL_MESSAGE_BYTES
        && chunk.missing.iter().all(|missing| missing.offsets.end <= first.offset)
    {
        chunk.next = first.offset;
        chunk.records.clear();
    }
    chunk
}

/// Awaits a future, and is pending at least once. tonic then hands over the messages that it has buffered, and isn't
/// polled again until the client reads. A stream that is left like that in the middle of a read would keep its place
/// among the concurrent readers of all clients.
async fn after_flush<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    let mut was_pending = false;
    let output = poll_fn(|context| {
        let polled = future.as_mut().poll(context);
        was_pending |= polled.is_pending();
        polled
    });
    let output = output.await;
    if !was_pending {
        tokio::task::yield_now().await;
    }
    output
}

impl ChunkReader {
    /// A tailing reader without a filter.
    fn following(source: LogSource, from: Offset, limits: ScanLimits) -> ChunkReader {
        ChunkReader {
            source,
            next: from,
            limits,
            follows: true,
            sends_frames: false,
            filter: None,
            _filter_memory: Reservation::default(),
            buffer_memory: Reservation::default(),
            has_sent: false,
        }
    }

    /// Streams chunks up to the end of the range, or to the first error.
    fn into_chunks(self) -> impl Stream<Item = Result<MessageContent, ServiceError>> + Send {
        stream::try_unfold(self, async |mut reader| {
            let chunk = reader.next_chunk().await?;
            Ok::<_, ServiceError>(chunk.map(|chunk| (chunk, reader)))
        })
    }

    /// The size of the next chunk, which is less than the client has asked for while memory is short.
    fn max_bytes(&self) -> usize {
        let max_bytes = self.limits.max_bytes.min(self.source.memory.room());
        if !self.follows {
            return max_bytes;
        }
        let buffer_bytes = CHUNK_BYTES + self.buffer_memory.n_bytes();
        max_bytes.min(buffer_bytes + self.source.buffer_budget.free_bytes() / 2)
    }

    fn count_buffer(&mut self, chunk: &Chunk) {
        if self.follows {
            let n_bytes = bytes_of(chunk).saturating_sub(CHUNK_BYTES);
            let n_bytes = n_bytes.max(self.buffer_memory.n_bytes());
            // A single long record is sent even if its buffer doesn't fit.
            let _ = self.source.buffer_budget.resize(&mut self.buffer_memory, n_bytes);
        }
    }

    /// Whether the log has the next record. A tailing reader waits for it.
    async fn wait_for_next(&mut self) -> Result<bool, ServiceError> {
        if self.source.shutdown.is_requested() {
            return Err(ServiceError::closed());
        }
        let is_there = self.next < self.source.log.info().next;
        if is_there || !self.follows {
            return Ok(is_there);
        }
        tokio::select! {
            () = self.source.shutdown.requested() => Err(ServiceError::closed()),
            arrived = self.source.log.wait_for(self.next) => arrived.map(|()| true),
        }
    }

    async fn read(&self) -> Result<MessageContent, ServiceError> {
        let log = &self.source.log;
        let limits = ScanLimits { max_bytes: self.max_bytes(), ..self.limits };
        if self.sends_frames
            && let Some((frames, next)) = log.scan_as_frames(self.next, limits).await?
        {
            return Ok(MessageContent { chunk: Chunk { next, ..Chunk::default() }, frames });
        }
        let chunk = search(log, self.next, limits, self.filter.as_ref()).await?;
        Ok(MessageContent { chunk: defer_large_record(chunk), frames: Vec::new() })
    }

    async fn next_chunk(&mut self) -> Result<Option<MessageContent>, ServiceError> {
        while self.limits.end.is_none_or(|end| self.next < end) {
            if !after_flush(self.wait_for_next()).await? {
                return Ok(None);
            }
            let n_bytes =
                |content: &MessageContent| bytes_of(&content.chunk) + content.frames.len();
            let MessageContent { chunk, frames } =
                match self.source.memory.read(|| self.read(), n_bytes).await {
                    // The stream's own last message may hold the memory, and a client may pause for as long as it likes.
                    Err(ServiceError { code: StableCode::Busy, .. }) if self.has_sent => continue,
                    content => content?,
                };
            // Without a message, a client's deadline could pass in a long run of aborted records, and its retry would
            // begin that run again.
            let goes_on = self.limits.end.is_none_or(|end| chunk.next < end);
            let shows_progress = chunk.next > self.next && (goes_on || self.filter.is_some());
            self.next = chunk.next;
            let has_records = !chunk.records.is_empty() || !frames.is_empty();
            if shows_progress || has_records || !chunk.missing.is_empty() {
                self.has_sent = true;
                self.count_buffer(&chunk);
                return Ok(Some(MessageContent { chunk, frames }));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message;

    use super::*;
    use crate::log::DEFAULT_MAX_RECORD_BYTES;
    use crate::service::{Missing, Record};

    fn chunk(n_missing: u64) -> Chunk {
        let missing = |start| Missing {
            offsets: Offset(start)..Offset(start + 1),
            reason: "x".repeat(300),
            is_lost: true,
        };
        let value = Bytes::from(vec![7; DEFAULT_MAX_RECORD_BYTES as usize]);
        let record = Record {
            offset: Offset(n_missing),
            value,
            key: None,
            headers: Vec::new(),
            timestamp_us: Some(u64::MAX),
            term: u64::MAX,
            record_type: u32::MAX,
        };
        let next = Offset(n_missing + 1);
        Chunk { records: vec![record], missing: (0..n_missing).map(missing).collect(), next }
    }

    fn message_bytes(chunk: Chunk) -> usize {
        let records = chunk.records.into_iter().map(v1::Record::from).collect();
        let missing = chunk.missing.into_iter().map(v1::Missing::from).collect();
        let next_offset = Some(u64::MAX);
        v1::ConsumeBatchResponse { records, missing, next_offset, frames: Bytes::new() }
            .encoded_len()
    }

    #[test]
    fn the_longest_record_comes_in_a_message_that_every_client_takes() {
        assert!(message_bytes(chunk(0)) <= USUAL_MESSAGE_BYTES);
        let alone = defer_large_record(chunk(0));
        assert_eq!((alone.records.len(), alone.next), (1, Offset(1)));
        assert!(message_bytes(chunk(9)) > USUAL_MESSAGE_BYTES);
        let first = defer_large_record(chunk(9));
        assert_eq!((first.records.len(), first.missing.len(), first.next), (0, 9, Offset(9)));
    }
}
