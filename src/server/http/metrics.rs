//! The metrics of this server, for Prometheus.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{ACCEPT, CONTENT_TYPE, VARY};

use super::context::Context;
use super::problem::Problem;
use crate::service::ServiceError;
use crate::telemetry::ExpositionFormat;

/// Show the metrics
#[utoipa::path(
    method(get, head),
    path = "/metrics",
    tag = "server",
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
pub(super) async fn metrics(
    Context { app, .. }: Context,
    request: Request,
) -> Result<Response, Problem> {
    let accepted =
        request.headers().get_all(ACCEPT).iter().filter_map(|accept| accept.to_str().ok());
    let format = ExpositionFormat::for_accept(&accepted.collect::<Vec<_>>().join(","));
    let metrics = Arc::clone(&app.metrics);
    // Some metrics come from the file system, so this may block.
    let rendered = tokio::task::spawn_blocking(move || metrics.render(format)).await;
    let text = rendered.map_err(|error| ServiceError::Internal { message: error.to_string() })?;
    let headers = [(CONTENT_TYPE, format.content_type()), (VARY, "Accept")];
    Ok((headers, text).into_response())
}
