//! `GET /v1/time`: parses a time as `read --since` does, so that the console needs no grammar of its own.
//!
//! A server may lack the rules of the caller's time zone. So it works out only the date and the time on the caller's
//! clock, for which the present offset from UTC is enough.

use axum::extract::Request;
use axum::response::Response;
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use serde::Serialize;
use utoipa::ToSchema;

use super::super::context::Context;
use super::super::document::document;
use super::super::problem::Problem;
use super::super::query::Query;
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::now_us;
use crate::text::time_limit::TimeLimit;
use crate::text::time_point::TimePoint;

/// A span of time. A time that depends on the caller's zone has none, and any other is in RFC 3339.
#[derive(Serialize, ToSchema)]
pub(in crate::server::http) struct ParsedTime {
    /// The start; `null` if the span has none.
    since: Option<String>,
    /// The end; `null` if the span has none.
    until: Option<String>,
}

/// Parse a time
///
/// Takes what `proglog read --since` takes, and returns it with its date.
#[utoipa::path(
    method(get, head),
    path = "/v1/time",
    tag = "server",
    params(
        ("text" = Option<String>, Query, description = "A time such as 22:00, yesterday or 1h; or a span, TIME:TIME or :TIME. By default it is now"),
        ("utc_offset" = Option<i32>, Query, description = "How many seconds the caller's clock is ahead of UTC at present; 0 by default"),
    ),
    responses(
        (status = 200, description = "The time or the span", body = ParsedTime, content_type = "application/json"),
        (status = 400, description = "The text is no time, or a parameter is invalid"),
    ),
)]
pub(super) async fn parse_time(_: Context, request: Request) -> Result<Response, Problem> {
    let query = Query::of(&request, &["text", "utc_offset"])?;
    let zone = query.get("utc_offset", zone_of)?.unwrap_or(TimeZone::UTC);
    let now_us = now_us();
    let span = query.get("text", |text| span_of(text, &zone, now_us))?;
    let (since, until) = span.unwrap_or((Some(TimePoint::At(now_us)), None));

    let written = |time: TimePoint| {
        let moment =
            Timestamp::from_microsecond(i64::try_from(time.to_micros(now_us)).ok()?).ok()?;
        let is_local = matches!(time, TimePoint::InZone(_) | TimePoint::AtClockChange(_));
        Some(if is_local { zone.to_datetime(moment).to_string() } else { moment.to_string() })
    };
    Ok(document(&ParsedTime { since: since.and_then(written), until: until.and_then(written) })?)
}

fn zone_of(seconds: &str) -> Result<TimeZone, String> {
    let offset = seconds.parse().ok().and_then(|seconds| Offset::from_seconds(seconds).ok());
    offset.map(TimeZone::fixed).ok_or_else(|| format!("`{seconds}` is no offset in seconds"))
}

/// The start and the end of the span that a text means.
fn span_of(
    text: &str,
    zone: &TimeZone,
    now_us: u64,
) -> Result<(Option<TimePoint>, Option<TimePoint>), String> {
    let given_zone = || Ok::<_, String>(zone.clone());
    let spec = match text.strip_prefix(':') {
        Some(end) => TimeLimit::until(end, given_zone)?.to_spec(|time| {
            let to = time.moment(zone, now_us, None);
            to.map(|to| OffsetSpec::Times { from: None, to: Some(to) })
        }),
        None => TimeLimit::since(text, given_zone)?.to_spec(|time| {
            let from = time.moment(zone, now_us, None);
            from.map(|from| OffsetSpec::Times { from: Some(from), to: None })
        }),
    };
    match spec? {
        OffsetSpec::Times { from, to } => Ok((from, to)),
        _ => Err(format!("`{text}` is not a time")),
    }
}
