//! `POST /v1/log/truncate` and `POST /v1/topics/{topic}/truncate`: remove old records. For administrators.

use axum::extract::Request;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::request_error::RequestError;
use super::json_body;
use crate::log::LogEntry;
use crate::server::changes::ChangeError;
use crate::service::{Offset, truncation_point};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;

/// Which records to remove.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct Truncate {
    /// Segments with only records below this offset are removed. The next offset empties the log, unless a
    /// transaction is open.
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
///
/// Only whole segments are removed, so the new `lowest_offset` may be lower than `before`.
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
    let lowest =
        context.changes().truncate_log(context.name(), context.log_id, Offset(before)).await?;
    Ok(document(&Truncated { lowest_offset: lowest.0 })?)
}

fn parse(document: &[u8]) -> Result<Truncate, RequestError> {
    json_body::parse(document, r#"one JSON object, such as {"before":1000}"#)
}

/// Which records of a topic to remove.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::server::http) struct TruncateTopic {
    /// `end`, which empties the topic; or `@TIME`, which removes the segments with only older records. A TIME is in
    /// RFC 3339, or how long ago, such as `-30d`.
    before: String,
}

/// The state of a topic after the truncation.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct TopicTruncated {
    partitions: Vec<PartitionTruncated>,
}

/// The offsets that a partition still has. Only whole segments are removed, and none that a reader holds.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct PartitionTruncated {
    partition: u32,
    lowest_offset: u64,
    /// The stable offset. Records from there on belong to an open transaction or follow one, and are never removed.
    next_offset: u64,
    append_offset: u64,
}

/// Remove old records from all partitions
///
/// Needs the permission `admin`. The partitions are truncated one after the other. If one fails, the problem lists
/// those before it in `partitions`, and the request can be repeated.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/truncate",
    tag = "topics",
    params(("topic" = String, Path, description = "The topic's name")),
    request_body(content = TruncateTopic, content_type = "application/json"),
    responses(
        (status = 200, description = "What is left of the partitions", body = TopicTruncated, content_type = "application/json"),
        (status = 400, description = "The body is malformed"),
        (status = 404, description = "There is no such topic"),
        (status = 415, description = "The body is not application/json"),
    ),
)]
pub(super) async fn truncate_topic(
    context: Context,
    request: Request,
) -> Result<Response, Problem> {
    let time_us = parse_time(&json_body::read(&context, request, &[]).await?.0)?;
    let catalog = context.app.logs.set()?.current_catalog().await?;
    let mut partitions = Vec::new();
    for log in catalog.topic(context.name())? {
        let truncated = truncate_partition(&context, log, time_us).await;
        let number = log.name.partition_number();
        match truncated {
            Ok(partition) => partitions.push(partition),
            Err(ChangeError::Failed(error)) => {
                return Err(Problem::of_partition(error, number, &partitions, Vec::new()));
            }
            Err(denied) => return Err(denied.into()),
        }
    }
    Ok(document(&TopicTruncated { partitions })?)
}

/// The time before which records are removed; `None` for all of them.
fn parse_time(document: &[u8]) -> Result<Option<u64>, RequestError> {
    let expected = r#"one JSON object, such as {"before":"end"} or {"before":"@-30d"}"#;
    let TruncateTopic { before } = json_body::parse(document, expected)?;
    let reason = match OffsetSpec::parse(&before) {
        Ok(OffsetSpec::End) => return Ok(None),
        Ok(OffsetSpec::Times { from: Some(time), to: None }) => {
            return Ok(Some(time.to_micros(now_us())));
        }
        _ => "`before` is neither end nor @TIME".to_owned(),
    };
    Err(RequestError::Malformed { reason, expected })
}

async fn truncate_partition(
    context: &Context,
    entry: &LogEntry,
    time_us: Option<u64>,
) -> Result<PartitionTruncated, ChangeError> {
    let log = context.app.logs.get(&entry.name, Some(entry.id)).await?;
    let before = match time_us {
        Some(time_us) => truncation_point(&log, &entry.name, time_us).await?,
        None => log.latest_info().await?.next,
    };
    let lowest = context.changes().truncate_log(&entry.name, Some(entry.id), before).await?;
    let partition = entry.name.partition_number();
    let (info, end) = log.info_and_end();
    Ok(PartitionTruncated {
        partition,
        lowest_offset: lowest.0,
        next_offset: info.next.0,
        append_offset: end.0,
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
