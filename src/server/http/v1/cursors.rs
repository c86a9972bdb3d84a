//! `/v1/logs/{log}/cursors`: the committed offsets of consumers.

use axum::extract::Request;
use axum::response::Response;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::{Query, decode_segment, number};
use super::super::request_error::RequestError;
use super::json_body;
use crate::error::StableCode;
use crate::log::{Cursor, CursorUpdate, Expected, Offset};
use crate::server::changes::{CURSORS, ChangeError, HOLDS};
use crate::text::catalog_json::CursorDocument;

const EXPECT: &str = "expect_offset";
const SET_BODY: &str = r#"one JSON object, such as {"offset":7}"#;

/// The cursors of a log.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Cursors {
    /// Sorted by name.
    cursors: Vec<CursorDocument>,
}

/// Where to move a cursor. What is left out stays as it is.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct SetCursor {
    /// The next offset to read; at most the next offset of the log. A new cursor needs it.
    offset: Option<u64>,
    /// Any text, up to 4 KiB.
    note: Option<String>,
    /// Whether retention and truncation keep the records from `offset` on. `true` needs the permission `admin`.
    hold: Option<bool>,
}

/// List the cursors of a log
#[utoipa::path(
    method(get, head),
    path = "/v1/logs/{log}/cursors",
    tag = "cursors",
    responses(
        (status = 200, description = "All cursors of the log", body = Cursors, content_type = "application/json"),
        (status = 404, description = "There is no such log"),
    ),
)]
pub(super) async fn list_cursors(context: Context, request: Request) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    let cursors = context.app.logs.set()?.cursors(context.name(), context.log_id, None).await?;
    Ok(document(&Cursors { cursors: cursors.into_iter().map(CursorDocument::from).collect() })?)
}

/// Read a cursor
#[utoipa::path(
    method(get, head),
    path = "/v1/logs/{log}/cursors/{cursor}",
    tag = "cursors",
    params(("cursor" = String, Path, description = "The cursor's name")),
    responses(
        (status = 200, description = "The cursor", body = CursorDocument, content_type = "application/json"),
        (status = 404, description = "There is no such log or cursor"),
    ),
)]
pub(super) async fn get_cursor(context: Context, request: Request) -> Result<Response, Problem> {
    Query::of(&request, &[])?;
    let only = Some(cursor_name(&request)?);
    let mut found = context.app.logs.set()?.cursors(context.name(), context.log_id, only).await?;
    Ok(document(&found.pop().map(CursorDocument::from))?)
}

/// Create or move a cursor
#[utoipa::path(
    put,
    path = "/v1/logs/{log}/cursors/{cursor}",
    tag = "cursors",
    params(
        ("cursor" = String, Path, description = "The cursor's name: 1 to 255 bytes without control characters"),
        ("expect_offset" = Option<String>, Query, description = "Compare-and-set: the offset at which the cursor has to be, or `none` if it must not exist, in which case the body needs an `offset`"),
    ),
    request_body(content = SetCursor, content_type = "application/json"),
    responses(
        (status = 200, description = "The cursor, which is durable", body = CursorDocument, content_type = "application/json"),
        (status = 400, description = "The name, the body or a parameter is invalid"),
        (status = 404, description = "There is no such log, or the body has no offset and there is no such cursor"),
        (status = 412, description = "The cursor is not where it was expected"),
        (status = 415, description = "The body is not application/json"),
        (status = 416, description = "The offset is past the end of the log"),
    ),
)]
pub(super) async fn set_cursor(context: Context, request: Request) -> Result<Response, Problem> {
    let name = cursor_name(&request);
    let (body, query) = json_body::read(&context, request, &[EXPECT]).await?;
    let SetCursor { offset, note, hold } = json_body::parse(&body, SET_BODY)?;
    // The change checks this, too, but only after the cursor's offset may have been looked up.
    if hold == Some(true) {
        context.caller.require(context.name(), HOLDS)?;
    }
    let name = name?;
    let expected = expected(&query)?;
    if offset.is_none() && expected == Expected::Absent {
        let reason = "a new cursor needs an offset".to_owned();
        return Err(RequestError::Malformed { reason, expected: SET_BODY }.into());
    }

    let logs = context.app.logs.set()?;
    let changes = context.changes();
    let keeps_offset = offset.is_none() && expected == Expected::Any;
    let mut n_retries = if keeps_offset { Cursor::MAX_RETRIES } else { 0 };
    loop {
        let (offset, expected) = match (offset, expected) {
            (Some(offset), _) => (Offset(offset), expected),
            (None, Expected::At(offset)) => (offset, expected),
            (None, _) => {
                let found =
                    logs.cursors(context.name(), context.log_id, Some(name.clone())).await?;
                let offset = found.first().map_or(Offset(0), |status| status.cursor.offset);
                (offset, Expected::At(offset))
            }
        };

        let update =
            CursorUpdate { expected, note: note.clone(), hold, ..CursorUpdate::new(&name, offset) };
        let updates = vec![(context.name().clone(), context.log_id, update)];
        match changes.set_cursors(updates, CURSORS).await {
            // A consumer has moved the cursor meanwhile.
            Err(ChangeError::Failed(error))
                if error.code == StableCode::CursorMismatch && n_retries > 0 =>
            {
                n_retries -= 1
            }
            set => return Ok(document(&set?.pop().map(CursorDocument::from))?),
        }
    }
}

/// Delete a cursor
#[utoipa::path(
    delete,
    path = "/v1/logs/{log}/cursors/{cursor}",
    tag = "cursors",
    params(
        ("cursor" = String, Path, description = "The cursor's name"),
        ("expect_offset" = Option<String>, Query, description = "The offset at which the cursor has to be"),
    ),
    responses(
        (status = 204, description = "Deleted"),
        (status = 404, description = "There is no such log or cursor"),
        (status = 412, description = "The cursor is not where it was expected"),
    ),
)]
pub(super) async fn delete_cursor(
    context: Context,
    request: Request,
) -> Result<StatusCode, Problem> {
    let name = cursor_name(&request)?;
    let expected = expected(&Query::of(&request, &[EXPECT])?)?;
    context.changes().delete_cursor(context.name(), context.log_id, &name, expected).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn cursor_name(request: &Request) -> Result<String, RequestError> {
    decode_segment("cursor", request.uri().path().rsplit('/').next().unwrap_or_default())
}

fn expected(query: &Query) -> Result<Expected, RequestError> {
    let parse = |text: &str| match text {
        "none" => Ok(Expected::Absent),
        _ => number(text).map(|offset| Expected::At(Offset(offset))),
    };
    Ok(query.get(EXPECT, parse)?.unwrap_or_default())
}
