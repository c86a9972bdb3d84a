//! `GET /v1/bucket` and `POST /v1/bucket/flush`: the backup in the server's bucket.

use axum::extract::Request;
use axum::response::Response;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use super::json_body;
use crate::service::{BucketAction, BucketStatus};

/// Show the state of the bucket
///
/// Needs the permission `metrics`. A follower asks its leader. The status is 200 even if the backup has stopped, so
/// check that `problems` is empty.
#[utoipa::path(
    method(get, head),
    path = "/v1/bucket",
    tag = "log",
    responses(
        (status = 200, description = "The state of the backup", body = BucketStatus, content_type = "application/json"),
        (status = 400, description = "The query has a parameter, but none are supported"),
        (status = 409, description = "The server has no bucket"),
    ),
)]
pub(super) async fn bucket_status(context: Context, request: Request) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    ask(&context, BucketAction::Status).await
}

/// Upload everything to the bucket now
///
/// Packs all logs, commits, sweeps and evicts, and responds when that is done. Needs the permission `admin` on `*`, and
/// the Content-Type `application/json`. The body is ignored.
#[utoipa::path(
    post,
    path = "/v1/bucket/flush",
    tag = "log",
    responses(
        (status = 200, description = "The state of the backup", body = BucketStatus, content_type = "application/json"),
        (status = 409, description = "The server has no bucket, or is fenced"),
        (status = 415, description = "The Content-Type is not application/json"),
    ),
)]
pub(super) async fn flush_bucket(context: Context, request: Request) -> Result<Response, Problem> {
    // The change checks this, too, but only after the body has been read.
    context.changes().require_bucket()?;
    json_body::read(&context, request, &[]).await?;
    ask(&context, BucketAction::Flush).await
}

async fn ask(context: &Context, action: BucketAction) -> Result<Response, Problem> {
    Ok(document(&context.changes().ask_bucket(action).await?)?)
}
