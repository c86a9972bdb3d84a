//! `POST /v1/records`: appends the records of a body as one batch, all or none.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use utoipa::ToSchema;

use super::super::body::UnreadBody;
use super::super::context::{Context, note_offset};
use super::super::problem::Problem;
use super::super::producer;
use super::super::query::{Query, number};
use super::append_body::{BodyFormat, EXPIRED};
use crate::server::limits::record_check::check_records;
use crate::service::{
    self, Append, Batch, Offset, Producer, Queued, Receipt, Records, SubmitError,
};

const KNOWN: &[&str] = &["expect_offset", "split"];

/// The response to an append.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `created` writes")]
pub(in crate::server::http) struct Appended {
    /// The offset of the first record.
    first_offset: u64,
    /// The offset of the last record.
    last_offset: u64,
    /// The failure that the records survive: `fsync` a power loss, `os` only a crash of the server.
    durability: String,
    /// Present and true if an earlier attempt has appended the records, at these offsets.
    duplicate: Option<bool>,
    /// Present if records are older than the retention, which may remove them at once.
    warning: Option<String>,
}

/// Append records
///
/// A body in NDJSON or JSON has any number of records. A body of any other type, or without one, is a single raw
/// record. With `split`, each line or each JSON object of a body is a raw record. Either all records of a body are
/// appended, or none.
///
/// The usual other names of NDJSON work too, such as `application/jsonl` and `application/json-seq`, and blank lines
/// are skipped. `text/json` is the same as `application/json`. With these two, the body may also be one record as a
/// read has returned it, with its `offset`. A type that ends in `+json` is a document of records if it has the field
/// `records`, and otherwise one raw record. `multipart/form-data` is rejected.
///
/// A body may have the Content-Encoding `gzip`, `zstd` or `deflate`. JSON has to be in UTF-8, with or without a
/// byte-order mark. To append an empty record, send `Content-Length: 0` together with a Content-Type or a key.
#[utoipa::path(
    post,
    path = "/v1/records",
    tag = "records",
    params(
        ("expect_offset" = Option<u64>, Query, description = "Append only if the first record gets this offset, so that a retry can't append twice"),
        ("split" = Option<String>, Query, description = "`json`: each JSON object of the body, in a list or one after the other, becomes a raw record; `lines`: each line does, and a byte-order mark is dropped. It can't be combined with the headers for a record's key and headers"),
        ("Idempotency-Key" = Option<String>, Header, description = "1 to 255 bytes; a retry with the same key isn't appended again"),
        ("X-Proglog-Producer" = Option<String>, Header, description = "The id of an idempotent producer, 1 to 255 bytes"),
        ("X-Proglog-Sequence" = Option<u32>, Header, description = "How many records the producer has appended before, modulo 2^31"),
        ("X-Proglog-Epoch" = Option<u32>, Header, description = "The producer's epoch, at most 32767; a higher one starts at sequence 0, and fences lower ones"),
        ("X-Proglog-Not-Before" = Option<u64>, Header, description = "A next offset that the client saw before its first attempt; with it, no retry is appended twice, however late"),
        ("X-Proglog-Key" = Option<String>, Header, description = "The key of a raw record"),
        ("X-Proglog-Header-NAME" = Option<String>, Header, description = "A header of a raw record; NAME is its name, which the record has in lower case"),
    ),
    request_body(
        content(
            (crate::server::http::schemas::RawBytes = "application/octet-stream"),
            (crate::server::http::schemas::JsonRecord = "application/x-ndjson"),
            (crate::server::http::schemas::NewRecords = "application/json"),
        ),
    ),
    responses(
        (status = 201, description = "Appended", body = Appended, content_type = "application/json"),
        (status = 400, description = "The body, a parameter or a header is malformed, or a timestamp is too far in the future; a message about NDJSON names the line"),
        (status = 408, description = "The body took too long to arrive"),
        (status = 409, description = "The producer is unknown or fenced, or its sequence is out of order"),
        (status = 412, description = "The next offset of the log is not the expected one"),
        (status = 413, description = "The body, a record or the batch is too large"),
        (status = 415, description = "The type of the body is not supported"),
        (status = 422, description = "The key or the sequence was used for other records"),
        (status = 503, description = "The server is too busy (with Retry-After), or the log accepts no appends"),
        (status = 507, description = "The disk is full or nearly full"),
    ),
)]
pub(super) fn append(
    context: Context,
    request: Request,
) -> impl Future<Output = Result<Response, Box<Problem>>> {
    // The head stays out of the future, which is copied and boxed.
    let options = AppendOptions::of(&request, &context);
    let body = UnreadBody::from(request);
    async move {
        let app = &*context.app;
        let (options, log) = match (options, context.log().await.map_err(problem)) {
            (Ok(options), Ok(log)) => (options, log),
            (Err(problem), _) | (_, Err(problem)) => {
                return Err(app.bodies.reject(body, problem).await);
            }
        };

        let AppendOptions { expected_offset, producer, format } = options;
        let fail = format.failure();
        let (mut records, _memory) =
            format.read(body, &app.bodies).await.map_err(|error| fail(error.into()))?;
        let max_record_bytes = log.info().max_record_bytes;
        let checked = check_records(&mut records, max_record_bytes, app.timestamps.of(&log))
            .map_err(|invalid| fail(Problem::of_record(invalid, records.len())));

        let append = Append::new(Records::Separate(Batch { records, expected_offset }), producer);
        let submitted = app.logs.submit(context.name(), &log, append, checked).await;
        let Queued { pending, n_expired } = submitted.map_err(|error| match error {
            SubmitError::Invalid(problem) => problem,
            SubmitError::Service(error) => fail(error.into()),
        })?;
        Ok(created(&pending.receipt().await.map_err(|error| fail(error.into()))?, n_expired > 0))
    }
}

fn problem(error: impl Into<Problem>) -> Box<Problem> {
    Box::new(error.into())
}

/// The options of an append, from its query and headers.
struct AppendOptions {
    expected_offset: Option<Offset>,
    producer: Option<Producer>,
    format: BodyFormat,
}

impl AppendOptions {
    fn of(request: &Request, context: &Context) -> Result<AppendOptions, Box<Problem>> {
        let query = Query::of(request, KNOWN).map_err(problem)?;
        Ok(AppendOptions {
            expected_offset: query.get("expect_offset", number).map_err(problem)?.map(Offset),
            format: BodyFormat::of(request, &query).map_err(problem)?,
            producer: producer::of(request.headers(), &context.caller)?,
        })
    }
}

fn created(receipt: &Receipt, has_expired: bool) -> Response {
    let service::Appended { first_offset, last_offset, durability } = receipt.appended;
    // The formatter of `write!` is too slow for every append. Writing to a vector never fails.
    let mut document = Vec::with_capacity(112);
    document.extend_from_slice(b"{\"first_offset\":");
    let _ = serde_json::to_writer(&mut document, &first_offset.0);
    document.extend_from_slice(b",\"last_offset\":");
    let _ = serde_json::to_writer(&mut document, &last_offset.0);
    document.extend_from_slice(b",\"durability\":\"");
    document.extend_from_slice(durability.as_str().as_bytes());
    document.push(b'"');
    if receipt.is_duplicate {
        document.extend_from_slice(b",\"duplicate\":true");
    }
    if has_expired {
        document.extend_from_slice(format!(",\"warning\":\"{EXPIRED}\"").as_bytes());
    }
    document.extend_from_slice(b"}\n");
    let mut response = Response::new(Body::from(document));
    *response.status_mut() = StatusCode::CREATED;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, const { HeaderValue::from_static("application/json") });
    note_offset(&mut response, first_offset);
    response
}
