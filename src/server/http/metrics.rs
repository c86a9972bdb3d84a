//! The metrics of this server, for Prometheus.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{ACCEPT, CONTENT_TYPE, VARY};
use percent_encoding::percent_decode_str;

use super::context::Context;
use super::problem::Problem;
use crate::service::ServiceError;
use crate::telemetry::ExpositionFormat;

/// Show the metrics
#[utoipa::path(
    method(get, head),
    path = "/metrics",
    tag = "server",
    params(
        ("name[]" = Option<Vec<String>>, Query, description = "Only the metrics with these names"),
    ),
    responses(
        (
            status = 200,
            description = "All metrics, in OpenMetrics if `Accept` names it",
            content(
                (String = "text/plain"),
                (String = "application/openmetrics-text"),
            ),
        ),
    ),
)]
pub(super) async fn metrics(context: Context, request: Request) -> Result<Response, Problem> {
    let accepted =
        request.headers().get_all(ACCEPT).iter().filter_map(|accept| accept.to_str().ok());
    let format = ExpositionFormat::for_accept(&accepted.collect::<Vec<_>>().join(","));
    let names = names(request.uri().query().unwrap_or_default());
    let failed = || ServiceError::internal("reading the metrics has failed");
    let text = context.app.metrics.scrape(format, &names).await.ok_or_else(failed)?;
    let headers = [(CONTENT_TYPE, format.content_type()), (VARY, "Accept")];
    Ok((headers, text).into_response())
}

/// The values of `name[]`, as Prometheus's client libraries spell it. Other parameters are ignored: scrapers add their
/// own.
fn names(query: &str) -> Vec<String> {
    let pairs = query.split('&').map(|pair| percent_decode_str(pair).decode_utf8_lossy());
    pairs.filter_map(|pair| pair.strip_prefix("name[]=").map(str::to_owned)).collect()
}
