//! `POST /v1/log/truncate`: removes old records. For administrators.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::app::App;
use super::super::coding;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use super::super::request_error::RequestError;
use super::body_type::BodyType;
use super::charset;
use crate::service::{CommitLog, Offset};
use crate::text::object::parse_object;

/// Which records to remove.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct Truncate {
    /// Segments with only records below this offset are removed.
    before: u64,
}

/// What is left of the log.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Truncated {
    /// The offset of the oldest record that is still kept. It may be lower than asked for, since only whole segments
    /// are removed.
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
pub(super) async fn truncate<L: CommitLog>(
    State(app): State<Arc<App<L>>>,
    request: Request,
) -> Result<Response, Problem> {
    let checked = Query::of(&request, &[]).and(BodyType::expect_document(request.headers()));
    if let Err(error) = checked {
        return Err(app.bodies.reject(request, error).await.into());
    }
    let body = coding::read_body(&app.bodies, request).await?;
    let Truncate { before } = parse(&charset::without_byte_order_mark(&body.bytes)?)?;
    let lowest = app.log.truncate_before(Offset(before)).await?;
    tracing::info!(before, lowest = lowest.0, "old records were removed");
    Ok(document(&Truncated { lowest_offset: lowest.0 })?)
}

fn parse(document: &[u8]) -> Result<Truncate, RequestError> {
    parse_object(document, "an object such as {\"before\":1000}").map_err(|error| {
        let expected = r#"one JSON object, such as {"before":1000}"#;
        RequestError::Malformed { reason: error.to_string(), expected }
    })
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
