//! Wraps every request: writes a log line, counts the request, and turns a panic into status 500 instead of a lost
//! connection.

use std::sync::Arc;
use std::time::Instant;

use axum::body::HttpBody;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use hyper::Method;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use tracing::Instrument;

use super::problem::Problem;
use super::request_error::RequestError;
use crate::server::admission::subject_of;
use crate::server::panics::catch_panic;
use crate::service::Offset;
use crate::telemetry::{Metrics, Protocol, continue_from, note_answer, request_span};

/// Runs the inner handlers and catches their panics, then logs and counts the request.
pub(super) async fn respond_and_log(
    State(metrics): State<Arc<Metrics>>,
    request: Request,
    next: Next,
) -> Response {
    let started = Instant::now();
    let label = label(&request);
    let method = request.method().clone();
    let uri = request.uri().clone();
    let span = request_span(Protocol::Http, &label);
    continue_from(&span, request.headers());
    let outcome = catch_panic(next.run(request)).instrument(span.clone()).await;
    let mut response =
        outcome.unwrap_or_else(|| Problem::from(RequestError::Panicked).into_response());
    // Without this header, some caches keep a response for minutes, even one that says that there is no such record
    // yet.
    let no_store = HeaderValue::from_static("no-store");
    response.headers_mut().entry(CACHE_CONTROL).or_insert(no_store);
    let took = started.elapsed();
    let code = response.status().as_str().to_owned();
    note_answer(&span, &code, response.status().is_server_error());
    metrics.requests.answered(Protocol::Http, label.clone(), code);
    metrics.requests.took(Protocol::Http, label, took);
    tracing::info!(
        %method,
        path = uri.path(),
        status = response.status().as_u16(),
        subject = subject_of(&response),
        offset = response.extensions().get::<Offset>().map(|offset| offset.0),
        bytes = response.body().size_hint().exact(),
        duration_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX),
        "request"
    );
    response
}

/// The label of a request in metrics: its method and route. Unknown ones share a label, which bounds the cardinality.
fn label(request: &Request) -> String {
    let Some(route) = request.extensions().get::<MatchedPath>() else {
        return "unknown".to_owned();
    };
    let known = [
        Method::GET,
        Method::HEAD,
        Method::POST,
        Method::PUT,
        Method::DELETE,
        Method::PATCH,
        Method::OPTIONS,
    ];
    let method = known.iter().find(|known| *known == request.method());
    format!("{} {}", method.map_or("other", Method::as_str), route.as_str())
}
