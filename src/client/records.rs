//! Record streams that resume after a lost connection.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use tonic::Streaming;

use super::attempt::AttemptFailure;
use super::backoff::Backoff;
use super::connection::Connection;
use super::record_fingerprint::{RecordFingerprint, log_replaced};
use super::{Client, ClientError};
use crate::error::StableCode;
use crate::log::FrameBuffer;
use crate::records::filter::RecordFilter;
use crate::service::{Chunk, Header, Missing, Offset, Record};
use crate::wire::v1;

/// The range of a stream of records, and the size of its chunks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordsOptions {
    /// The offset before which the stream ends. Without it, the stream ends at the stable offset that the log had when
    /// the server got the request, or never with `follow`.
    pub end: Option<Offset>,
    /// Whether to tail the log: wait for more records at its end.
    pub follow: bool,
    /// The most records in one chunk. With 0, the server decides.
    pub max_records: u32,
    /// The most bytes of records in one chunk, which has at least one record. With 0, the server decides.
    pub max_bytes: u32,
    /// Whether to skip damaged records, and list them in [`Chunk::missing`], instead of ending with an error.
    pub skip_corrupt: bool,
}

type OpenStream = (Connection, Streaming<v1::ConsumeBatchResponse>);

/// A stream of records in offset order. If the connection breaks, it reconnects and resumes after the last record that
/// it returned, unless the server now has a different record there.
#[derive(Debug)]
pub struct Records {
    client: Client,
    position: Offset,
    /// The last record that was returned. At the start of a tailing stream, the record before its position.
    last_record: Option<RecordFingerprint>,
    options: RecordsOptions,
    filter: Option<RecordFilter>,
    /// If the caller accepts frames: the records of the last chunk that came in that form.
    frames: Option<Bytes>,
    /// The open stream, if there is one, and its connection.
    stream: Option<OpenStream>,
    backoff: Backoff,
    is_done: bool,
}

impl Client {
    /// Reads the records from `from` on, chunk by chunk. The first request is sent when the first chunk is asked for.
    #[must_use]
    pub fn records(&self, from: Offset, options: RecordsOptions) -> Records {
        Records::new(self.clone(), from, options)
    }
}

impl Records {
    fn new(client: Client, from: Offset, options: RecordsOptions) -> Records {
        let backoff = Backoff::new(&client.shared.config.retry);
        Records {
            client,
            position: from,
            last_record: None,
            options,
            filter: None,
            frames: None,
            stream: None,
            backoff,
            is_done: false,
        }
    }

    /// Returns only the records that match; the server does the search. A chunk then may have no records, and only
    /// report progress in [`Chunk::next`].
    #[must_use]
    pub fn matching(mut self, filter: RecordFilter) -> Records {
        self.filter = filter.if_any();
        self.stream = None;
        self
    }

    /// Lets the server send records as frames, which spares building each of them. Their chunk then has no records, so
    /// the caller has to call [`Records::take_frames`] after each chunk.
    pub(crate) fn accepting_frames(mut self) -> Records {
        self.frames = Some(Bytes::new());
        self
    }

    /// The frames of the last chunk, each of which [`FrameBuffer::first_record`] can decode.
    pub(crate) fn take_frames(&mut self) -> Bytes {
        self.frames.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Lets the stream go on up to `end`, or tail the log without one. It still notices if the log is replaced.
    pub(crate) fn set_end(&mut self, end: Option<Offset>) {
        let options = RecordsOptions { end, follow: end.is_none(), ..self.options };
        if options != self.options || self.is_done {
            self.options = options;
            self.stream = None;
            self.is_done = false;
        }
    }

    /// Returns the offset after the last record that was returned or skipped.
    #[must_use]
    pub const fn position(&self) -> Offset {
        self.position
    }

    /// Reads the next chunk; `None` at the end, and after an error. A tailing stream waits without a deadline.
    ///
    /// Records of aborted transactions are skipped, so a chunk may have none, and only report progress in
    /// [`Chunk::next`].
    ///
    /// # Errors
    /// The server could not be reached for too long, or [`ClientError::Refused`] with one of these codes:
    /// `offset_out_of_range`; `corrupt` at a damaged record, after the chunks before it; `log_replaced` if the server
    /// has a different log now.
    pub async fn next_chunk(&mut self) -> Result<Option<Chunk>, ClientError> {
        while !self.is_done {
            let failed = match self.receive().await {
                Ok(Some(message)) => {
                    self.backoff.reset();
                    return self.chunk(message).map(Some);
                }
                Ok(None) => break,
                Err(failed) => failed,
            };
            self.stream = None;
            if self.options.follow && failed.is_retryable() {
                let position = self.position;
                tracing::info!(%position, ?failed, "connection lost; retrying");
            }
            let paused = self.client.back_off(&mut self.backoff, failed).await;
            self.is_done = paused.is_err();
            paused?;
        }
        self.is_done = true;
        Ok(None)
    }

    async fn receive(&mut self) -> Result<Option<v1::ConsumeBatchResponse>, AttemptFailure> {
        if self.options.end.is_some_and(|end| self.position >= end) {
            return Ok(None);
        }
        let stream = match self.stream.take() {
            Some(stream) => stream,
            None => self.open().await?,
        };
        let (connection, messages) = self.stream.insert(stream);
        let after = if self.options.follow { Duration::MAX } else { self.client.call_timeout() };
        let start = Instant::now();
        let message = self.client.await_response(connection, after, messages.message()).await;
        // Proxies close idle streams. One that stayed open for a while counts as a success, even without records.
        if self.options.follow && start.elapsed() > self.client.shared.config.retry.max_pause {
            self.backoff.reset();
        }
        message
    }

    /// Opens a new stream at the current position, and checks that the server still has the same log.
    async fn open(&mut self) -> Result<OpenStream, AttemptFailure> {
        let request = &v1::ConsumeBatchRequest {
            accepts_frames: self.frames.is_some(),
            ..request(self.position, &self.options, self.filter.as_ref())
        };
        let open = |connection: Connection| async move {
            let opened = connection.clone().consume_batch(request.clone()).await?;
            Ok(opened.map(|messages| (connection, messages)))
        };
        let opened = self.client.attempt(open).await;
        let stream = opened.map_err(|failed| self.explain(failed))?;
        // The check comes after the stream is open. The other way round, the server could be replaced between the two,
        // and the stream would begin in a log that was never checked.
        match self.last_record {
            Some(last_record) => self.check(&stream.0, last_record).await?,
            None if self.options.follow && self.position > Offset(0) => {
                self.last_record = self.fingerprint(&stream.0, Offset(self.position.0 - 1)).await?;
            }
            None => {}
        }
        Ok(stream)
    }

    /// Checks that the server doesn't have a different record in the place of the last one that was returned. The
    /// record may be gone, since logs remove old records.
    async fn check(
        &self,
        connection: &Connection,
        last_record: RecordFingerprint,
    ) -> Result<(), AttemptFailure> {
        match self.fingerprint(connection, last_record.offset).await? {
            Some(stored) if stored != last_record => {
                Err(log_replaced(self.client.address(), last_record.offset, None))
            }
            _ => Ok(()),
        }
    }

    /// Reads the fingerprint of a record from the server; `None` if that record was removed, is damaged, or can't be
    /// read because of a transaction.
    async fn fingerprint(
        &self,
        connection: &Connection,
        offset: Offset,
    ) -> Result<Option<RecordFingerprint>, AttemptFailure> {
        let request = v1::ConsumeRequest { offset: offset.0 };
        let call = |connection: Connection| connection.consume(request);
        match self.client.attempt_on(connection, call).await {
            Ok(response) => Ok(response.record.map(|record| RecordFingerprint::of(&record.into()))),
            // The record was read before, so it was committed. Only a restore can have aborted it.
            Err(failed)
                if failed.code() == Some(StableCode::Aborted) && self.last_record.is_some() =>
            {
                Err(log_replaced(self.client.address(), offset, None))
            }
            Err(AttemptFailure::Rejected(rejection)) if rejection.retry_after.is_none() => Ok(None),
            Err(failed) => Err(failed),
        }
    }

    /// Reports `log_replaced` if the stream couldn't be opened because the log now ends before the last returned
    /// record.
    fn explain(&self, failed: AttemptFailure) -> AttemptFailure {
        let (AttemptFailure::Rejected(rejection), Some(last_record)) = (&failed, self.last_record)
        else {
            return failed;
        };
        match rejection.number("next") {
            Some(next)
                if rejection.stable_code() == StableCode::OffsetOutOfRange
                    && next <= last_record.offset.0 =>
            {
                log_replaced(self.client.address(), last_record.offset, Some(next))
            }
            _ => failed,
        }
    }

    fn chunk(&mut self, message: v1::ConsumeBatchResponse) -> Result<Chunk, ClientError> {
        let mut records: Vec<Record> = message.records.into_iter().map(Record::from).collect();
        let missing: Vec<Missing> = message.missing.into_iter().map(Missing::from).collect();
        let is_ordered = records.is_sorted_by(|one, next| one.offset < next.offset)
            && records.first().is_none_or(|first| first.offset >= self.position);
        if !is_ordered || !self.keep_frames(message.frames) {
            self.is_done = true;
            let reason = format!("records out of order after offset {}", self.position);
            return Err(self.client.error(AttemptFailure::Protocol(reason)));
        }
        self.last_record = records.last().map(RecordFingerprint::of).or(self.last_record);
        let after_records = records.last().map(|record| record.offset.next());
        let after_missing = missing.last().map(|missing| missing.offsets.end);
        let next = after_records.max(after_missing).max(message.next_offset.map(Offset));
        self.position = self.position.max(next.unwrap_or_default());

        // A server of 0.1.9 ignores the span of a filter.
        if let Some(filter) = self.filter.as_ref().filter(|filter| filter.span.is_limited()) {
            records.retain(|record| filter.span.contains(&record.borrowed()));
        }
        Ok(Chunk { records, missing, next: self.position })
    }

    /// Keeps the frames of a message, and moves past them. Returns whether they are well-formed and in order.
    fn keep_frames(&mut self, frames: Bytes) -> bool {
        let Some(kept) = &mut self.frames else { return frames.is_empty() };
        let mut next = self.position;
        let mut rest = &frames[..];
        while !rest.is_empty() {
            let Some(record) = FrameBuffer::first_record(rest).filter(|it| it.offset >= next)
            else {
                return false;
            };
            next = record.offset.next();
            rest = &rest[record.frame_bytes as usize..];
            if rest.is_empty() {
                // The fingerprint is compared with that of a message, in which 0 stands for no time.
                let last = v1::Record::from(Record::from(record.to_record()));
                self.last_record = Some(RecordFingerprint::of(&last.into()));
            }
        }
        self.position = next;
        *kept = frames;
        true
    }
}

fn request(
    from: Offset,
    options: &RecordsOptions,
    filter: Option<&RecordFilter>,
) -> v1::ConsumeBatchRequest {
    let header = |Header { name, value }| v1::Header { name, value: value.into() };
    let filter = filter.cloned().map(
        |RecordFilter { key, headers, grep, inverted_grep, span, needs_schema_id, .. }| {
            v1::Filter {
                key: key.map(Into::into),
                headers: headers.into_iter().map(header).collect(),
                grep: grep.map(|pattern| pattern.regex.to_string()).unwrap_or_default(),
                inverted_grep: inverted_grep.map(|pattern| pattern.regex.to_string()),
                since_us: span.since_us,
                until_us: span.until_us,
                needs_schema_id,
            }
        },
    );
    v1::ConsumeBatchRequest {
        filter,
        offset: from.0,
        end_offset: options.end.map(|end| end.0),
        follow: options.follow,
        max_records: options.max_records,
        max_bytes: options.max_bytes,
        skip_corrupt: options.skip_corrupt,
        accepts_frames: false,
    }
}
