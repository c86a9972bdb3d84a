//! The codec of gRPC messages. It limits the records and headers of a request before decoding it.
//!
//! An empty record or header takes 2 bytes in a message, but many times that once it is decoded. So they are counted
//! first, by decoding the message into types that take no memory.

use std::marker::PhantomData;

use bytes::Buf;
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

use super::status::with_code;
use super::v1;
use crate::error::StableCode;
use crate::log::MAX_PARTITIONS;
use crate::text::json_record::MAX_DOCUMENT_RECORDS as MAX_RECORDS;

/// The most headers of all records of a request together.
pub(crate) const MAX_HEADERS: usize = 5 * MAX_RECORDS;

/// The size of the smallest record or header: a tag and a length.
const MIN_FIELD_BYTES: usize = 2;

/// The most cursors that one request sets.
pub(crate) const MAX_CURSORS: usize = 1000;

/// The buffer that each call allocates for the messages that it sends, and that grows with them. Most are short, and
/// tonic's default of 8 KiB is too large for the allocator's cache.
const FIRST_BUFFER_BYTES: usize = 1 << 10;

/// A stream sends its messages once it has this many bytes. This is tonic's default.
const YIELD_BYTES: usize = 32 << 10;

/// The codec of all methods of `log.v1`.
#[derive(Debug)]
pub(crate) struct BoundedCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for BoundedCodec<T, U> {
    fn default() -> Self {
        BoundedCodec(PhantomData)
    }
}

impl<T, U> Codec for BoundedCodec<T, U>
where
    T: Message + 'static,
    U: MessageLimits + Message + Default + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = BoundedDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::new(FIRST_BUFFER_BYTES, YIELD_BYTES))
    }

    fn decoder(&mut self) -> BoundedDecoder<U> {
        BoundedDecoder(ProstDecoder::default())
    }
}

/// Decodes messages that pass their [`MessageLimits`].
#[derive(Debug)]
pub(crate) struct BoundedDecoder<U>(ProstDecoder<U>);

impl<U: MessageLimits + Message + Default> Decoder for BoundedDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        let message = buffer.chunk();
        debug_assert_eq!(message.len(), buffer.remaining(), "a message comes in one piece");
        U::check(message)?;
        self.0.decode(buffer)
    }
}

/// The limits of a type of message, which are checked before it is decoded.
pub(crate) trait MessageLimits {
    /// Rejects a message that would take much more memory than its bytes. By default there is no limit.
    fn check(_message: &[u8]) -> Result<(), Status> {
        Ok(())
    }
}

impl MessageLimits for v1::ProduceRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        check_headers(
            message,
            &StableCode::RecordTooLarge,
            "put the contents of the headers into its value",
        )
    }
}

impl MessageLimits for v1::RestoreRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        check_partitions(count_records(message)?)
    }
}

impl MessageLimits for v1::CancelRestoreRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        check_partitions(count_records(message)?)
    }
}

impl MessageLimits for v1::ReplaceTopicsRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        let counts = ReplacementCounts::decode(message).map_err(malformed)?;
        check_partitions(counts.logs.len().max(counts.live.len()))
    }
}

/// A request to replace topics, whose logs are only counted.
#[derive(Clone, PartialEq, Message)]
struct ReplacementCounts {
    #[prost(message, repeated, tag = "1")]
    logs: Vec<()>,
    #[prost(message, repeated, tag = "2")]
    live: Vec<()>,
}

/// Limits the logs of one restore.
fn check_partitions(n_logs: usize) -> Result<(), Status> {
    let hint = "restore fewer topics at a time";
    check_count(n_logs, MAX_PARTITIONS as usize, "partitions", &StableCode::BadRestore, hint)
}

impl MessageLimits for v1::ProduceBatchRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        const CODE: &StableCode = &StableCode::BatchTooLarge;
        const HINT: &str = "append them in parts";
        if message.len() / MIN_FIELD_BYTES > MAX_RECORDS {
            check_count(count_records(message)?, MAX_RECORDS, "records", CODE, HINT)?;
        }
        check_headers(message, CODE, HINT)
    }
}

impl MessageLimits for v1::SetCursorsRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        let n_cursors = count_records(message)?;
        check_count(n_cursors, MAX_CURSORS, "cursors", &StableCode::BadCursor, "set them in parts")
    }
}

impl MessageLimits for v1::ConfigureLogRequest {
    /// Limits the length, since the decoded list of names would take a dozen times the memory of the message.
    fn check(message: &[u8]) -> Result<(), Status> {
        if message.len() > 4096 {
            let text = "the request is longer than 4096 bytes";
            let hint = "name each setting once";
            return Err(with_code(&StableCode::BadLogSettings, text, hint));
        }
        Ok(())
    }
}

impl MessageLimits for v1::ConfigureTopicRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        v1::ConfigureLogRequest::check(message)
    }
}

fn check_headers(message: &[u8], code: &StableCode, hint: &str) -> Result<(), Status> {
    if message.len() / MIN_FIELD_BYTES <= MAX_HEADERS {
        return Ok(());
    }
    let headers = MergedRecords::decode(message).map_err(malformed)?;
    let n_headers = headers.record.map_or(0, |record| record.headers.len());
    check_count(n_headers, MAX_HEADERS, "headers", code, hint)
}

fn count_records(message: &[u8]) -> Result<usize, Status> {
    Ok(RecordCount::decode(message).map_err(malformed)?.records.len())
}

fn check_count(
    n: usize,
    max: usize,
    items: &str,
    code: &StableCode,
    hint: &str,
) -> Result<(), Status> {
    if n > max {
        return Err(with_code(code, &format!("{n} {items} are more than {max}"), hint));
    }
    Ok(())
}

/// Converts the error of a malformed message. Decoding the message itself would fail, too, since its type has the same
/// fields and more.
fn malformed(error: prost::DecodeError) -> Status {
    Status::internal(error.to_string())
}

/// A request of which only the records or cursors are counted: a list of `()` takes no memory.
#[derive(Clone, PartialEq, Message)]
struct RecordCount {
    #[prost(message, repeated, tag = "1")]
    records: Vec<()>,
}

/// A request to append, of which only the headers are counted. Its records are decoded as one field that is repeated,
/// so their headers are added up.
#[derive(Clone, PartialEq, Message)]
struct MergedRecords {
    #[prost(message, optional, tag = "1")]
    record: Option<HeaderCount>,
}

#[derive(Clone, PartialEq, Message)]
struct HeaderCount {
    #[prost(message, repeated, tag = "8")]
    headers: Vec<()>,
}

impl MessageLimits for v1::ConsumeBatchRequest {
    fn check(message: &[u8]) -> Result<(), Status> {
        if message.len() > 64 << 10 {
            return Err(bad_filter("the filter is longer than 64 KiB"));
        }
        Ok(())
    }
}

pub(crate) fn bad_filter(reason: &str) -> Status {
    with_code(&StableCode::BadFilter, reason, "correct the filter")
}

/// Lists the messages that are decoded without a check.
macro_rules! no_limits {
    ($($message:ident),*) => { $(impl MessageLimits for v1::$message {})* };
}

no_limits! {
    AbortTransactionRequest, AbortTransactionResponse, BeginRestoreResponse, BucketRequest, BucketStatus, CatalogPart,
    ChangeClusterRequest, ChangeClusterResponse, CheckRestoreResponse, ConsumeBatchResponse, ConsumeRequest,
    ConsumeResponse, CreateLogRequest, CreateTopicRequest, DeleteCursorRequest, DeleteCursorResponse,
    DeleteGroupOffsetsRequest, DeleteGroupRequest, DeleteGroupResponse, DeleteLogRequest, DeleteLogResponse,
    DeleteTopicRequest, DeleteTopicResponse, GetCatalogRequest, GetClusterRequest, GetClusterResponse,
    GetGroupRequest, GetHealthRequest, GetHealthResponse, GetLogRequest, GetLogResponse, GetOutcomesRequest,
    GetOutcomesResponse, GetRollbackRequest, GetRollbackResponse, GetServersRequest, GetServersResponse,
    GetTopicRequest, Group, ListCursorsRequest, ListCursorsResponse, ListGroupsRequest, ListGroupsResponse,
    ListLogsRequest, ListLogsResponse, ListTopicsRequest, ListTopicsResponse, ListTransactionsRequest,
    ListTransactionsResponse, LogSummary, ProduceBatchResponse, ProduceResponse, ReadFramesRequest,
    ReadFramesResponse, ResetGroupOffsetsRequest, ResetGroupRequest, ResetGroupResponse, RestoreChunk,
    RestoreResponse, SetCursorsResponse, TakeOverPreview, Topic, TruncateLogRequest, TruncateLogResponse
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    fn batch(n_records: usize, n_headers: usize) -> Vec<u8> {
        let record = v1::Record {
            value: vec![0x0A; 10].into(),
            headers: vec![v1::Header::default(); n_headers],
            ..v1::Record::default()
        };
        let records = vec![record; n_records];
        v1::ProduceBatchRequest { records, expected_offset: Some(7), producer: None }
            .encode_to_vec()
    }

    #[test]
    fn records_and_headers_are_counted_without_memory_for_them() {
        for (n_records, n_headers) in [(0, 0), (1, 0), (7, 3), (300, 1)] {
            let message = batch(n_records, n_headers);
            let records = RecordCount::decode(&*message).expect("records").records;
            assert_eq!((records.len(), records.capacity()), (n_records, usize::MAX));
            let headers = MergedRecords::decode(&*message).expect("records").record;
            assert_eq!(
                headers.map_or(0, |record| record.headers.len()),
                n_records * n_headers,
                "{n_records} records"
            );
        }
    }

    #[test]
    fn the_limits_are_exact() {
        let check = v1::ProduceBatchRequest::check;
        for (most, more) in [
            (batch(MAX_RECORDS, 0), batch(MAX_RECORDS + 1, 0)),
            (batch(MAX_RECORDS, 5), batch(MAX_RECORDS, 6)),
            (batch(1, MAX_HEADERS), batch(1, MAX_HEADERS + 1)),
        ] {
            check(&most).expect("it may");
            assert_eq!(check(&more).expect_err("too many").code(), Code::InvalidArgument);
        }
        v1::ProduceRequest::check(&batch(1, MAX_HEADERS)).expect("it may");
        v1::ProduceRequest::check(&batch(1, MAX_HEADERS + 1)).expect_err("too many");
    }

    #[test]
    fn a_malformed_message_over_the_limits_is_not_decoded() {
        let mut message = batch(MAX_RECORDS + 1, 0);
        message.push(0x0A);
        let status = v1::ProduceBatchRequest::check(&message).expect_err("malformed");
        assert_eq!(status.code(), Code::Internal);
    }
}
