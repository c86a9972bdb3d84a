//! CORS. A browser shows a response to a page of another origin only if the response's headers allow it. Before
//! requests that no HTML form could send, it asks for permission with a preflight request.
//!
//! [`Origins`] decides which pages are allowed; this file writes the headers.

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, HeaderName, HeaderValue, VARY,
};
use hyper::{HeaderMap, Method, StatusCode};

use super::origin::Origins;

/// The headers that a page may read, in addition to those that browsers always show.
const EXPOSED: HeaderValue = HeaderValue::from_static(
    "Accept-Ranges, Allow, Content-Range, ETag, Location, Retry-After, WWW-Authenticate",
);

const METHODS: HeaderValue = HeaderValue::from_static("DELETE, GET, HEAD, PATCH, POST, PUT");

/// The headers that a page may send, if the preflight request names none.
const HEADERS: HeaderValue = HeaderValue::from_static(
    "Authorization, Content-Encoding, Content-Type, If-None-Match, If-Range, Last-Event-ID, Range, X-Proglog-Key",
);

/// For how many seconds a browser may cache a preflight response.
const MAX_AGE: HeaderValue = HeaderValue::from_static("3600");

const REQUEST_PRIVATE_NETWORK: HeaderName =
    HeaderName::from_static("access-control-request-private-network");
const ALLOW_PRIVATE_NETWORK: HeaderName =
    HeaderName::from_static("access-control-allow-private-network");

/// Lets the page that has sent a request read its response, even an error.
pub(super) fn allow_page(page: Option<HeaderValue>, headers: &mut HeaderMap) {
    // Needed even if no page asks: a cache might otherwise give this response to a page later.
    headers.append(VARY, HeaderValue::from_static("Origin"));
    if let Some(page) = page {
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, page);
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED);
    }
}

/// Responds to a preflight request from an allowed origin. Browsers send no credentials with it, so this has to come
/// before authentication.
pub(super) fn preflight(origins: &Origins, request: &Request) -> Option<Response> {
    let asked = request.headers();
    if request.method() != Method::OPTIONS || !asked.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return None;
    }
    origins.page(request)?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, METHODS);
    // Record headers can have any name, so all headers that the page asks for are allowed.
    let requested = asked.get(ACCESS_CONTROL_REQUEST_HEADERS).cloned().unwrap_or(HEADERS);
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, requested);
    headers.insert(ACCESS_CONTROL_MAX_AGE, MAX_AGE);
    // Private Network Access: requested if a public page calls a server in a private network.
    if asked.contains_key(REQUEST_PRIVATE_NETWORK) {
        headers.insert(ALLOW_PRIVATE_NETWORK, HeaderValue::from_static("true"));
    }
    Some(response)
}
