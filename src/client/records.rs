//! Reads from a server: record streams that resume after a lost connection, and the frames and catalog for a backup.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::Instant;
use tonic::{Response, Streaming};

use super::attempt::AttemptFailure;
use super::backoff::Backoff;
use super::connection::Connection;
use super::{Client, ClientError, Refusal};
use crate::error::StableCode;
use crate::log::copies::backup::kept_ids::{KeptId, KeptIds};
use crate::log::copies::backup::log_copy::SourceOutcomes;
use crate::log::{
    Baselines, CursorStatus, FileLoss, FrameBuffer, FrameForm, Frames, LogEntry, LogId, LogName,
    LogSettings, LogSummary, Numbers, RecordRef, TransactionChange, TransactionOutcome,
};
use crate::records::filter::RecordFilter;
use crate::service::{Chunk, Missing, Offset, Record};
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
    frames: Option<UnreadFrames>,
    /// The open stream, if there is one, and its connection.
    stream: Option<OpenStream>,
    backoff: Backoff,
    is_done: bool,
}

/// The frames of a chunk that haven't been taken yet.
#[derive(Debug, Default)]
struct UnreadFrames {
    bytes: Bytes,
    /// The lowest offset that the first one may have.
    next: Offset,
}

impl Client {
    /// Reads the records from `from` on, chunk by chunk. The first request is sent when the first chunk is asked for.
    #[must_use]
    pub fn records(&self, from: Offset, options: RecordsOptions) -> Records {
        Records {
            client: self.clone(),
            position: from,
            last_record: None,
            options,
            filter: None,
            frames: None,
            stream: None,
            backoff: Backoff::new(&self.shared.config.retry),
            is_done: false,
        }
    }
}

impl Records {
    /// Returns only the records that match; the server does the search. A chunk then may have no records, and only
    /// report progress in [`Chunk::next`].
    #[must_use]
    pub fn matching(mut self, filter: RecordFilter) -> Records {
        self.filter = filter.if_any();
        self.stream = None;
        self
    }

    /// Lets the server send records as frames, which spares building each of them. Their chunk then has no records, so
    /// the caller has to take all of them with [`Records::offer_frames`] before it asks for the next chunk.
    pub(crate) fn accepting_frames(mut self) -> Records {
        self.frames = Some(UnreadFrames::default());
        self
    }

    /// Offers `take` the remaining records of the last chunk that came as frames, until it returns `false`. Returns the
    /// offset of that record, which the next call offers again.
    #[inline]
    pub(crate) fn offer_frames(
        &mut self,
        mut take: impl FnMut(&RecordRef<'_>) -> bool,
    ) -> Result<Option<Offset>, ClientError> {
        let Some(UnreadFrames { bytes, next }) = &mut self.frames else { return Ok(None) };
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let record = match FrameBuffer::first_record(rest) {
                Some(record) if (*next..self.position).contains(&record.offset) => record,
                _ => {
                    self.position = *next;
                    return Err(self.out_of_order());
                }
            };
            if !take(&record) {
                let offset = record.offset;
                bytes.advance(bytes.len() - rest.len());
                return Ok(Some(offset));
            }
            *next = record.offset.next();
            rest = &rest[record.frame_bytes as usize..];
            if rest.is_empty() {
                // The fingerprint is compared with that of a message, in which 0 stands for no time.
                let last = v1::Record::from(Record::from(record.to_record()));
                self.last_record = Some(RecordFingerprint::of(&last.into()));
            }
        }
        // The stream can reuse its buffer only if nothing else refers to it.
        *bytes = Bytes::new();
        Ok(None)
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

    fn request(&self) -> v1::ConsumeBatchRequest {
        let message = |filter: RecordFilter| v1::Filter {
            key: filter.key.map(Into::into),
            headers: filter.headers.into_iter().map(Into::into).collect(),
            grep: filter.grep.map(|pattern| pattern.regex.to_string()).unwrap_or_default(),
            inverted_grep: filter.inverted_grep.map(|pattern| pattern.regex.to_string()),
            since_us: filter.span.since_us,
            until_us: filter.span.until_us,
            needs_schema_id: filter.needs_schema_id,
        };
        v1::ConsumeBatchRequest {
            filter: self.filter.clone().map(message),
            offset: self.position.0,
            end_offset: self.options.end.map(|end| end.0),
            follow: self.options.follow,
            max_records: self.options.max_records,
            max_bytes: self.options.max_bytes,
            skip_corrupt: self.options.skip_corrupt,
            accepts_frames: self.frames.is_some(),
        }
    }

    /// Opens a new stream at the current position, and checks that the server still has the same log.
    async fn open(&mut self) -> Result<OpenStream, AttemptFailure> {
        let request = &self.request();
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
        if !is_ordered || (self.frames.is_none() && !message.frames.is_empty()) {
            return Err(self.out_of_order());
        }
        if let Some(unread) = &mut self.frames {
            debug_assert!(
                unread.bytes.is_empty(),
                "the records of the last chunk would be skipped"
            );
            *unread = UnreadFrames { bytes: message.frames, next: self.position };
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

    /// Ends the stream, because the server has sent records that are malformed or out of order.
    fn out_of_order(&mut self) -> ClientError {
        self.is_done = true;
        self.client.unexpected(format!("records out of order after offset {}", self.position))
    }
}

// Record fingerprints. After reconnecting, a stream compares its last record's fingerprint to detect a replaced log.

/// Tells one record from another at the same offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordFingerprint {
    pub(super) offset: Offset,
    timestamp_us: Option<u64>,
    content: u64,
}

impl RecordFingerprint {
    pub(super) fn of(record: &Record) -> RecordFingerprint {
        let mut hasher = DefaultHasher::new();
        (&record.value, &record.key, record.term, record.record_type).hash(&mut hasher);
        for header in &record.headers {
            (&header.name, &header.value).hash(&mut hasher);
        }
        let content = hasher.finish();
        RecordFingerprint { offset: record.offset, timestamp_us: record.timestamp_us, content }
    }
}

/// Creates the error for a replaced log. It has the form of a rejection, since it follows from the server's responses,
/// and callers already handle rejections. `next` is the end of a log that no longer reaches the record `last`.
fn log_replaced(address: &str, last: Offset, next: Option<u64>) -> AttemptFailure {
    let what = match next {
        Some(next) => format!(
            "records up to {last} were read before, and now the log ends before offset {next}"
        ),
        None => format!("record {last} is not the one that was read before"),
    };
    let mut numbers = vec![("offset".to_owned(), last.0)];
    numbers.extend(next.map(|next| ("next".to_owned(), next)));
    numbers.sort();
    let message = format!("{address} has another log by now, or lost its newest records: {what}");
    let hint = "check what the log holds now, then read again from the offset that you need";
    let refusal = Refusal::new(StableCode::LogReplaced, message, hint);
    AttemptFailure::Rejected(Refusal { numbers, ..refusal })
}

/// How many large responses a backup waits for at once. `src/backup/pass/workers.rs` sets that limit.
const MAX_LARGE_TRANSFERS: u32 = 4;

/// Reads records as they are stored, for backups.
impl Client {
    /// The first frames of a range: at least one, unless it is empty or compacted. If a node can't read them from its
    /// disk, they come from another one.
    pub(crate) async fn frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ClientError> {
        let error = match self.read_frames(range.clone(), form).await {
            Err(error)
                if [StableCode::Corrupt, StableCode::Damaged, StableCode::Io]
                    .contains(&error.stable_code()) =>
            {
                error
            }
            result => return result,
        };
        for node in self.each_node() {
            if let Ok(frames) = node.read_frames(range.clone(), form).await {
                return Ok(frames);
            }
        }
        Err(error)
    }

    /// The saved producer table of a log that has reached `end`. It is empty if the server has none.
    pub(crate) async fn saved_producers(&self, end: Offset) -> Result<Vec<u8>, ClientError> {
        let mut request = frames_request(end..end, FrameForm::Expanded);
        request.with_producers = true;
        Ok(self.request_frames(&request).await?.producers.into())
    }

    async fn read_frames(
        &self,
        range: Range<Offset>,
        form: FrameForm,
    ) -> Result<Frames, ClientError> {
        // Only a backup asks for whole batches, and several of its transfers share the connection.
        let n_sharing = if form == FrameForm::Expanded { 1 } else { MAX_LARGE_TRANSFERS };
        let client = self.with_call_timeout(self.call_timeout().saturating_mul(n_sharing));
        let response = client.request_frames(&frames_request(range, form)).await?;
        Ok(Frames {
            are_local: false,
            bytes: response.frames.into(),
            next: Offset(response.next_offset),
            starts_segment: response.starts_segment,
            previous_tag: response.previous_tag,
            compacted_to: Offset(response.compacted_to),
            purged_to: Offset(response.purged_to),
            lost_to: Offset(response.lost_to),
            ends_segment: false,
            highest_transaction: response.highest_number,
            has_batches: response.has_batches,
            is_compressed: response.compressed,
            needs_compression: response.from_batches,
            count: response.counted_bytes,
            time_bounds: None,
            segment: response.segment_offset.map(Offset),
            blocks: Vec::new(),
        })
    }

    /// Sends a request about the client's log.
    async fn request_frames(
        &self,
        request: &v1::ReadFramesRequest,
    ) -> Result<v1::ReadFramesResponse, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            connection.logs.read_frames(v1::ReadFramesRequest { log, log_id, ..*request }).await
        };
        self.call_with_retries(call).await
    }
}

fn frames_request(range: Range<Offset>, form: FrameForm) -> v1::ReadFramesRequest {
    v1::ReadFramesRequest {
        offset: range.start.0,
        end_offset: range.end.0,
        accepts_compacted: true,
        accepts_transactions: true,
        accepts_batches: form != FrameForm::Expanded,
        accepts_fast_codecs: form == FrameForm::WholeBatches,
        ..Default::default()
    }
}

/// The most ids in one request, which has to stay below the smallest limit that a server may have.
const MAX_ASKED_IDS: usize = 1000;

/// One version of a server's catalog.
pub(crate) struct CatalogVersion {
    pub(crate) logs: Vec<(LogEntry, Offset)>,
    pub(crate) ids: KeptIds,
    pub(crate) baselines: Option<Baselines>,
    pub(crate) has_stored_access: bool,
    pub(crate) hides_logs: bool,
    pub(crate) has_columns: bool,
    pub(crate) allows_columns: bool,
}

/// Reads one version of a server's catalog, and a log's outcomes and missing files, for backups.
impl Client {
    /// The cursors and the numbers of the logs that the caller may consume, or of those that `only` covers, at one
    /// moment. Each log comes with a stable offset from before that moment, and without its settings. The
    /// transactional ids are of the same moment.
    pub(crate) async fn catalog(
        &self,
        only: Option<&LogName>,
    ) -> Result<CatalogVersion, ClientError> {
        let only = only.map(ToString::to_string).unwrap_or_default();
        let request =
            v1::GetCatalogRequest { only, with_transactional_ids: true, ..Default::default() };
        let mut logs: Vec<v1::CatalogPart> = Vec::new();
        let mut pages = Vec::new();
        for part in self.catalog_parts(&request).await? {
            if let Some(page) = part.transactional_ids {
                pages.push(page);
                continue;
            }
            match logs.last_mut() {
                // A part without a name continues the cursors of the log before it.
                Some(log) if part.log.is_empty() => log.cursors.extend(part.cursors),
                _ => logs.push(part),
            }
        }

        let invalid = |what: &str| self.unexpected(format!("it has an invalid {what}"));
        let mut baselines: Option<Baselines> = None;
        for bytes in logs.iter().filter_map(|log| log.baselines.as_ref()) {
            let of_log = Baselines::decode(bytes).ok_or_else(|| invalid("baseline"))?;
            baselines.get_or_insert_default().add_all(&of_log);
        }

        let parse_log = |log| parse(log).ok_or_else(|| invalid("log"));
        Ok(CatalogVersion {
            has_stored_access: logs.iter().any(|log| log.has_stored_access),
            hides_logs: logs.iter().any(|log| log.hides_logs),
            has_columns: logs.iter().any(|log| log.has_columns),
            allows_columns: logs.iter().any(|log| log.allows_columns),
            logs: logs.into_iter().map(parse_log).collect::<Result<_, _>>()?,
            ids: parse_ids(pages).ok_or_else(|| invalid("list of transactional ids"))?,
            baselines,
        })
    }

    /// The logs that the caller may consume, without their offsets. Unlike [`Client::list_logs`], this also works if
    /// the server has lost the file of its catalog.
    pub(crate) async fn list_logs_from_memory(&self) -> Result<Vec<LogSummary>, ClientError> {
        let request = v1::GetCatalogRequest { with_summaries: true, ..Default::default() };
        let parts = self.catalog_parts(&request).await?;
        parts.into_iter().filter_map(|part| part.summary).map(|log| self.summary(log)).collect()
    }

    /// Returns the `ids` of the logs that the server has recorded as deleted by a user.
    pub(crate) async fn deleted_among(&self, ids: &[LogId]) -> Result<Vec<LogId>, ClientError> {
        let mut deleted = Vec::new();
        for ids in ids.chunks(MAX_ASKED_IDS) {
            let deleted_among = ids.iter().map(LogId::to_string).collect();
            let request = v1::GetCatalogRequest { deleted_among, ..Default::default() };
            for part in self.catalog_parts(&request).await? {
                deleted.extend(part.deleted_log_ids.iter().filter_map(|id| LogId::parse(id)));
            }
        }
        Ok(deleted)
    }

    /// Reads all parts of the catalog. A retry begins anew, because the parts have to be of one version.
    async fn catalog_parts(
        &self,
        request: &v1::GetCatalogRequest,
    ) -> Result<Vec<v1::CatalogPart>, ClientError> {
        let call = |mut connection: Connection| async move {
            let mut stream = connection.logs.get_catalog(request.clone()).await?.into_inner();
            let mut parts = Vec::new();
            while let Some(part) = stream.message().await? {
                parts.push(part);
            }
            Ok(Response::new(parts))
        };
        self.unbound().call_with_retries(call).await
    }

    /// The files that the client's log has lost. A node names none.
    pub(crate) async fn missing_files(&self) -> Result<FileLoss, ClientError> {
        let request = v1::ReadFramesRequest { only_missing_files: true, ..Default::default() };
        let response = self.request_frames(&request).await?;
        let offsets =
            response.missing_offsets.chunks_exact(2).map(|it| Offset(it[0])..Offset(it[1]));
        Ok(FileLoss { offsets: offsets.collect(), explains_damage: response.lacks_only_files })
    }

    /// The outcomes of the client's log, which is `log` of a catalog, and has reported `end` since.
    pub(crate) async fn outcomes(
        &self,
        log: &LogEntry,
        end: Offset,
    ) -> Result<SourceOutcomes, ClientError> {
        let call = |mut connection: Connection| async move {
            let (log, log_id) = connection.log_and_id();
            let request = v1::GetOutcomesRequest { log, log_id };
            connection.logs.get_outcomes(request).await
        };
        let response = self.call_with_retries(call).await?;
        let invalid = || self.unexpected("its outcomes are invalid");
        SourceOutcomes::decode(&response.outcomes, log, end).ok_or_else(invalid)
    }
}

fn parse(part: v1::CatalogPart) -> Option<(LogEntry, Offset)> {
    let name = LogName::new(&part.log).ok()?;
    let log = LogEntry::new(name, LogId::parse(&part.log_id)?, LogSettings::default());
    let mut log =
        log.with_cursors(part.cursors.into_iter().map(|it| CursorStatus::from(it).cursor));
    log.deleted_to = Offset(part.deleted_to);
    let open = part.open_numbers.into_iter().map(|(number, end)| (number, Offset(end)));
    log.numbers = Numbers::new(part.next_number.max(1), open, part.unsaved_aborts, part.n_aborts);
    Some((log, Offset(part.stable_offset)))
}

fn parse_ids(pages: Vec<v1::TransactionalIds>) -> Option<KeptIds> {
    // A server without ids sends an empty page.
    pages.first()?;
    let n_hidden = pages.iter().map(|page| page.n_hidden as usize).sum();
    let ids = pages.into_iter().flat_map(|page| page.ids).map(|message| {
        let v1::TransactionalId { id, producer_id, timeout_ms, committed, used_us } = message;
        TransactionChange::check_id(&id).ok()?;
        let last_outcome = committed.map(|is_commit| {
            if is_commit { TransactionOutcome::Commit } else { TransactionOutcome::Abort }
        });
        Some((id, KeptId { producer_id, timeout_ms, last_outcome, used_us }))
    });
    Some(KeptIds { ids: ids.collect::<Option<_>>()?, n_hidden })
}
