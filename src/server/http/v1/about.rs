//! `GET /v1/log`: the extent and the state of the log.

use axum::extract::Request;
use axum::response::Response;
use serde::Serialize;
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use crate::log::{LogId, LogSummary};
use crate::service::{Checksums, ServiceError};
use crate::text::settings_json::{Settings, WaitingRetention};
use crate::text::time::display_time;

const ALLOW_UNCONFIRMED: &str = "allow_unconfirmed";

/// A summary of the log.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct About {
    /// The name of the log.
    name: String,
    /// The log's id. A log that is deleted and created again has another one.
    log_id: String,
    /// The log's own settings.
    settings: Settings,
    /// The limits that start once compaction is turned off. Left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    waiting_retention: Option<WaitingRetention>,
    /// The caller's permissions on the log: `produce`, `consume`, `admin`.
    permissions: Vec<String>,
    /// Present and true if only stored rules let the caller read the log, since those don't cover cursors.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    cursors_denied: bool,
    /// The offset of the oldest record that is still kept.
    lowest_offset: u64,
    /// The first offset on the server's disk. Left out unless older records are only in its bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false, nullable = false)]
    first_local_offset: Option<u64>,
    /// The stable offset, up to which records can be read. It is `append_offset`, unless a transaction is open.
    next_offset: u64,
    /// The offset of the next record to be appended.
    append_offset: u64,
    /// How many of the offsets up to `next_offset` lie in gaps, as after a promotion. Left out if it is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false, nullable = false)]
    gap_offsets: Option<u64>,
    /// Records below this offset survive a power cut.
    committed_offset: u64,
    /// When the oldest record was appended, in RFC 3339; `null` for an empty log, and if that record is evicted.
    first_time: Option<String>,
    /// When the newest record was appended, in RFC 3339; `null` for an empty log.
    last_time: Option<String>,
    /// The number of segments on the disk.
    segments: u64,
    /// The size of all files of the segments on the disk, in bytes.
    bytes: u64,
    /// The bytes that the records of packs would take more in plain segments. Left out if it is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false, nullable = false)]
    saved_bytes: Option<u64>,
    /// The number of records that compaction or repair has removed. Left out if it is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(required = false, nullable = false)]
    removed: Option<u64>,
    /// The failure that acknowledged records survive: `fsync` a power loss, `os` only a crash of the server.
    durability: &'static str,
    /// Which records have a checksum: `none`, `some` or `all`; `null` for an empty log.
    checksums: Option<&'static str>,
    /// The number of damaged places that were found when the log was opened.
    damaged: u64,
    /// The role of the server: `standalone` if the log isn't replicated, else `leader`, `follower` or `learner`.
    role: &'static str,
    /// The longest record that is accepted, in bytes: value, key and headers together.
    max_record_bytes: u64,
    /// Why appends are rejected; `null` if they are accepted.
    refusal: Option<Refusal>,
    /// Present and true if the offsets are this node's own, without a read index, and may be stale.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    unconfirmed: bool,
}

/// Why appends are rejected.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct Refusal {
    /// The stable code of the error, as in a problem document.
    code: String,
    /// The message for people, as in a problem document.
    detail: String,
    /// A hint on what to do next, as in a problem document.
    hint: String,
}

impl From<ServiceError> for Refusal {
    fn from(error: ServiceError) -> Refusal {
        Refusal {
            code: error.code.to_string(),
            detail: error.to_string(),
            hint: error.hint().to_owned(),
        }
    }
}

async fn settings_and_savings(context: &Context, id: LogId) -> Result<LogSummary, ServiceError> {
    let logs = context.app.logs.set()?;
    if !context.name().is_default() {
        return logs.describe(context.name(), Some(id)).await;
    }
    logs.packs_of_default_log().await
}

/// Describe the log
///
/// The offsets are linearizable: a node of a cluster waits for a read index.
#[utoipa::path(
    method(get, head),
    path = "/v1/log",
    tag = "log",
    params(
        ("allow_unconfirmed" = Option<bool>, Query, description = "For diagnostics: respond at once, also without a leader, with offsets that may be stale"),
    ),
    responses(
        (status = 200, description = "A summary of the log", body = About, content_type = "application/json"),
        (status = 400, description = "A parameter is invalid"),
    ),
)]
pub(super) async fn about(context: Context, request: Request) -> Result<Response, Problem> {
    let allowed = Query::of(&request, &[ALLOW_UNCONFIRMED])?.flag(ALLOW_UNCONFIRMED)?;
    let log = context.log().await?;
    let unconfirmed = allowed && context.app.logs.is_replicated();
    if !unconfirmed {
        log.latest_info().await?;
    }

    let details = log.details().await?;
    let (info, end) = log.info_and_end();
    let LogSummary { settings, waiting_retention, saved_bytes, n_removed, gaps, .. } =
        settings_and_savings(&context, log.id).await?;

    let about = About {
        name: context.name().to_string(),
        log_id: log.id.to_string(),
        settings: settings.into(),
        waiting_retention: waiting_retention.map(Into::into),
        permissions: context.caller.permissions(context.name()),
        cursors_denied: context.caller.lacks_cursors(context.name()),
        lowest_offset: info.lowest.0,
        first_local_offset: Some(log.first_readable().0).filter(|first| *first > info.lowest.0),
        next_offset: info.next.0,
        append_offset: end.0,
        gap_offsets: Some(gaps.n_offsets(info.lowest..info.next)).filter(|n| *n > 0),
        committed_offset: info.committed.0,
        first_time: details.ends.first_timestamp_us.map(display_time),
        last_time: details.ends.last_timestamp_us.map(display_time),
        segments: details.n_segments,
        bytes: details.size_bytes,
        saved_bytes: Some(saved_bytes).filter(|bytes| *bytes > 0),
        removed: Some(n_removed).filter(|n_removed| *n_removed > 0),
        durability: info.durability.as_str(),
        checksums: details.ends.checksums.map(Checksums::as_str),
        damaged: details.n_damaged,
        role: context.app.logs.cluster().map_or("standalone", |cluster| cluster.role().as_str()),
        max_record_bytes: info.max_record_bytes,
        refusal: info.refusal.map(Refusal::from),
        unconfirmed,
    };
    Ok(document(&about)?)
}
