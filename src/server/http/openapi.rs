//! The OpenAPI document, served at `/openapi.json`. Each operation is described next to its handler; this file has what
//! they share.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::CONTENT_TYPE;
use utoipa::OpenApi;

use super::accept::JSON;
use super::context::Context;
use super::problem::Problem;
use super::query::Query;
use super::schemas::{
    JsonHeader, JsonKey, JsonRecord, Missing, NewRecords, Page, RawBytes, TopicPage,
};
use super::{original, v1};
use crate::text::bucket_status::BucketStatus;
use crate::text::catalog_json::{CursorDocument, ListedLog};
use crate::text::forecast::{Forecast, Removal};
use crate::text::group_json::{GroupDocument, ListedGroup, ResetDocument};
use crate::text::settings_json::{Settings, TopicSettings};
use crate::text::topic_json::{Partition, TopicDocument};

/// All of the document but its operations.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "proglog",
        description = "A commit log: records are appended, numbered, and read in order.\n\n\
            An unknown query parameter is rejected. Every GET route except `GET /` also works with HEAD. A path with \
            repeated slashes works, and a GET or HEAD of it is redirected with 301. A path that ends in a slash gets \
            404. Only a single record may be cached. To get the next page of a list, send its `next_after` as \
            `after`.\n\n\
            `/v1/records` and `/v1/log` work on the default log. In the other routes, `{log}` is the name of a log, \
            or `@default`. With the parameter `log_id`, a log that has another id is rejected with 409. Any route may \
            fail with other statuses than those listed, and each failure has a `Problem` as its body.",
    ),
    servers((url = "/", description = "This server")),
    tags(
        (name = "records", description = "Appending and reading"),
        (name = "log", description = "The log as a whole"),
        (name = "logs", description = "Named logs"),
        (name = "topics", description = "Topics, whose partitions are named logs"),
        (name = "cursors", description = "The offsets of consumers"),
        (name = "groups", description = "Consumer groups"),
        (name = "registry", description = "The schema registry, which is served only with `--registry`"),
        (name = "original", description = "The interface of the Go original, kept for its clients"),
        (name = "server", description = "The server itself"),
    ),
    components(schemas(
        Problem, JsonRecord, JsonKey, JsonHeader, RawBytes, NewRecords, Page, Missing,
        v1::Appended, v1::About, v1::Refusal, v1::Truncate, v1::Truncated, v1::Servers,
        v1::LogServer, v1::NodeStatus, v1::Logs, ListedLog, Settings, v1::ParsedTime,
        v1::Topics, TopicDocument, Partition, TopicSettings, Forecast, Removal,
        v1::TopicAppended, v1::PartitionAppended, TopicPage,
        v1::TruncateTopic, v1::TopicTruncated, v1::PartitionTruncated,
        v1::Cursors, CursorDocument, v1::SetCursor,
        v1::Groups, ListedGroup, GroupDocument, v1::ResetGroup, ResetDocument, BucketStatus,
        original::ProduceRequest, original::ProduceRecord, original::ProduceResponse,
        original::ConsumeRequest, original::ConsumeResponse, original::ConsumedRecord,
    )),
)]
pub(super) struct Document;

/// Describe the interface
#[utoipa::path(
    method(get, head),
    path = "/openapi.json",
    tag = "server",
    responses((status = 200, description = "This document", body = Object, content_type = "application/json")),
)]
pub(super) async fn openapi(context: Context, request: Request) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    Ok(([(CONTENT_TYPE, JSON)], context.app.openapi.clone()).into_response())
}
