//! The page that people see who open the server's address in a browser.

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use hyper::Method;
use hyper::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue, VARY};

use super::accept;

const PAGE: &str = include_str!("welcome.html");

/// Whether a request is a GET of `/` without a body. Clients of the Go original send one.
fn is_bare(request: &Request) -> bool {
    request.method() == Method::GET && request.uri().path() == "/" && request.body().is_end_stream()
}

/// Whether a browser asks for `/`.
pub(super) fn is_visit(request: &Request) -> bool {
    is_bare(request) && accept::is_browser(request.headers())
}

/// The response with the page. The page needs no scripts or other files, so browsers are told to load none.
pub(super) fn page(has_console: bool) -> Response {
    let lines =
        PAGE.split_inclusive('\n').filter(|line| has_console || !line.contains("\"console\""));
    let mut response = Response::new(Body::from(lines.collect::<String>()));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("default-src 'none'"));
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    response
}
