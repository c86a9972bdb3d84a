//! The parts of a response that all formats of a record list share.

use axum::body::Body;
use axum::response::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderValue, VARY};

use super::super::accept::{self, NDJSON};
use super::super::response_memory::mark_reserved;
use crate::service::{Offset, ServiceError};

/// The response with a page or with lines.
pub(super) struct Listed {
    pub(super) response: Response,
    /// If the response is complete and empty: the offset at which its read has ended.
    pub(super) empty_to: Option<Offset>,
}

/// A response that no cache may keep: the log may have more records a moment later. The memory of `body` has to be
/// reserved.
pub(super) fn response(media_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    mark_reserved(&mut response);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    response
}

/// The media type for NDJSON. Browsers would save that as a file, but they show text.
pub(super) fn lines_type(headers: &HeaderMap) -> &'static str {
    if accept::is_browser(headers) { "text/plain; charset=utf-8" } else { NDJSON }
}

/// Logs an error that aborts a response after its start, and returns it. The client sees only a connection reset.
pub(super) fn log_abort(error: ServiceError) -> ServiceError {
    if !error.is_interruption() {
        tracing::warn!(%error, "a response is aborted");
    }
    error
}
