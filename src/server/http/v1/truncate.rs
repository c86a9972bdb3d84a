//! `POST /v1/log/truncate`: removes old records. For administrators.

use axum::extract::Request;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::request_error::RequestError;
use super::json_body;
use crate::service::Offset;

/// Which records to remove.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct Truncate {
    /// Segments with only records below this offset are removed. The next offset empties the log.
    before: u64,
}

/// The state of the log after the truncation.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Truncated {
    /// The offset of the oldest record that is still kept. It may be lower than asked for, since only whole segments
    /// are removed, and none that a reader holds.
    lowest_offset: u64,
}

/// Remove old records
///
/// Needs the permission `admin`. Removed records can't be restored.
#[utoipa::path(
    post,
    path = "/v1/log/truncate",
    tag = "log",
    request_body(content = Truncate, content_type = "application/json"),
    responses(
        (status = 200, description = "What is left of the log", body = Truncated, content_type = "application/json"),
        (status = 400, description = "The body is malformed"),
        (status = 415, description = "The body is not application/json"),
        (status = 416, description = "The offset is past the end of the log"),
    ),
)]
pub(super) async fn truncate(context: Context, request: Request) -> Result<Response, Problem> {
    let body = json_body::read(&context, request, &[]).await?.0;
    let Truncate { before } = parse(&body)?;
    let lowest = context.log().await?.truncate_before(Offset(before)).await?;
    let log = (!context.name().is_default()).then(|| context.name().as_str());
    tracing::info!(log, before, lowest = lowest.0, "old records were removed");
    Ok(document(&Truncated { lowest_offset: lowest.0 })?)
}

fn parse(document: &[u8]) -> Result<Truncate, RequestError> {
    json_body::parse(document, r#"one JSON object, such as {"before":1000}"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_object_says_what_to_remove() {
        assert_eq!(parse(b" {\"before\":1500}\n").map(|asked| asked.before).ok(), Some(1500));
        for document in ["[1500]", " [1500]", "1500", "null", "", "{}", "{\"before\":[1]}"] {
            assert!(parse(document.as_bytes()).is_err(), "{document}");
        }
    }
}
