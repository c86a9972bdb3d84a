//! What all forms of an answer with a list of records share.

use axum::body::Body;
use axum::response::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, VARY};

use crate::service::ServiceError;

/// An answer that no cache may keep: the log may have more records a moment later.
pub(super) fn response(media_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    response
}

/// Logs an error that ends an answer after its start, and gives it back. The client sees only that the connection
/// breaks off.
pub(super) fn log_abort(error: ServiceError) -> ServiceError {
    tracing::warn!(%error, "an answer is cut off");
    error
}
