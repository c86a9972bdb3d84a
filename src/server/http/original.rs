//! The interface of the Go original at `/`, kept so that its clients work unchanged:
//!
//! ```text
//! POST / {"record":{"value":"<base64>"}}  ->  {"offset":N}
//! GET  / {"offset":N}                     ->  {"record":{"value":"<base64>","offset":N}}
//! ```
//!
//! Any content type is accepted, since curl sends a form's content type by default, and a query is ignored.
//!
//! Differences, on purpose
//! - A body that isn't one JSON object with the expected fields gets status 400, where the original appends without a
//!   word; see `go_json`. An empty `{}` in a GET still means offset 0.
//! - Responses have the content type `application/json`, and errors are problem documents.
//! - An empty record reads as `""`, where the original returns `null` for some.
//! - The length of a body is limited, as follows from the limit on records.
//! - A browser, which sends no body, gets a page that describes the server. With the schema registry, any other
//!   client that sends none gets `{}`.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use base64::Engine;
use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use utoipa::ToSchema;

use super::context::{Context, note_offset};
use super::problem::Problem;
use super::request_error::RequestError;
use super::response_memory::mark_reserved;
use super::{producer, registry, welcome};
use crate::service::{Append, Batch, NewRecord, Offset, Record, Records};
use crate::text::go_json::{self, BASE64};

const PRODUCE_BODY: &str = r#"one JSON object, such as {"record":{"value":"aGVsbG8="}}"#;
const CONSUME_BODY: &str = r#"one JSON object, such as {"offset":0}, or ask for /v1/records, which needs no body; /openapi.json describes the whole interface"#;

/// Append one record
#[utoipa::path(
    post,
    path = "/",
    tag = "original",
    request_body(content = ProduceRequest, content_type = "application/json"),
    responses(
        (status = 200, description = "Appended", body = ProduceResponse, content_type = "application/json"),
        (status = 400, description = "The body is malformed"),
        (status = 413, description = "The body or the record is too large"),
    ),
)]
pub(super) async fn produce(context: Context, request: Request) -> Result<Response, Problem> {
    let producer = producer::of(request.headers(), &context.caller);
    let body = context.app.bodies.read(request).await?;
    let producer = producer.map_err(|problem| *problem)?;
    let value = go_json::produce_value(&body.bytes)
        .map_err(|error| malformed(&error, &body.bytes, PRODUCE_BODY))?;
    let append = Append::new(Records::Separate(Batch::of(NewRecord::new(value))), producer);
    let offset = context.log().await?.submit_append(append).await?.await?.first_offset;
    Ok(json(offset, format!("{{\"offset\":{offset}}}\n")))
}

/// Read one record
///
/// The offset is in the body. Not every client can send one with a GET.
#[utoipa::path(
    get,
    path = "/",
    tag = "original",
    request_body(content = ConsumeRequest, content_type = "application/json"),
    responses(
        (status = 200, description = "The record; a browser, which sends no body, gets a page that describes the server; with `--registry`, any other client that sends none gets `{}`", content(
            (ConsumeResponse = "application/json"),
            (String = "text/html"),
        )),
        (status = 400, description = "The body is malformed"),
        (status = 404, description = "The offset is not in the log"),
    ),
)]
pub(super) async fn consume(context: Context, request: Request) -> Result<Response, Problem> {
    if welcome::is_visit(&request) {
        return Ok(welcome::page(context.app.has_console));
    }
    if registry::is_probe(&context.app, &request) {
        // A server that is still opening its logs isn't healthy yet.
        context.app.logs.default_log()?;
        return Ok(registry::probe_response());
    }
    let body = context.app.bodies.read(request).await?;
    let offset = go_json::consume_offset(&body.bytes)
        .map_err(|error| malformed(&error, &body.bytes, CONSUME_BODY))?;
    let offset = Offset(offset);
    let write = |record: Record| async move { Ok(Bytes::from(record_json(&record))) };
    let read = context.app.read(&context.log().await?, offset, write).await;
    let (document, _) = read.map_err(Problem::for_original_api)?;
    let mut response = json(offset, document);
    mark_reserved(&mut response);
    Ok(response)
}

fn malformed(error: &serde_json::Error, body: &[u8], expected: &'static str) -> RequestError {
    let reason =
        if body.trim_ascii().is_empty() { "it is empty".into() } else { error.to_string() };
    RequestError::Malformed { reason, expected }
}

fn record_json(record: &Record) -> String {
    let mut json = String::with_capacity(record.value.len() / 3 * 4 + 64);
    json.push_str("{\"record\":{\"value\":\"");
    BASE64.encode_string(&record.value, &mut json);
    json.push_str("\",\"offset\":");
    json.push_str(&record.offset.to_string());
    json.push_str("}}\n");
    json
}

/// Makes a response. The offset is for the request log.
fn json(offset: Offset, document: impl Into<Body>) -> Response {
    let mut response = Response::new(document.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    note_offset(&mut response, offset);
    response
}

/// The body that `produce` reads.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `go_json` reads")]
pub(super) struct ProduceRequest {
    record: ProduceRecord,
}

/// A record to be appended.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `go_json` reads")]
pub(super) struct ProduceRecord {
    /// In base64.
    value: String,
}

/// The offset of the appended record.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `produce` writes")]
pub(super) struct ProduceResponse {
    offset: u64,
}

/// The body that `consume` reads.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `go_json` reads")]
pub(super) struct ConsumeRequest {
    offset: u64,
}

/// The body that `consume` writes.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `record_json` writes")]
pub(super) struct ConsumeResponse {
    record: ConsumedRecord,
}

/// A record of the log.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes what `record_json` writes")]
pub(super) struct ConsumedRecord {
    /// In base64.
    value: String,
    offset: u64,
}
