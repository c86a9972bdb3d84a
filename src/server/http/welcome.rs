//! The page that people see who open the server's address in a browser.

use axum::body::HttpBody;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::Method;
use hyper::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, VARY};

use super::accept;

const PAGE: &str = include_str!("welcome.html");

/// Whether a browser asks for `/`. Clients of the Go original send a body.
pub(super) fn is_visit(request: &Request) -> bool {
    request.method() == Method::GET
        && request.uri().path() == "/"
        && request.body().is_end_stream()
        && accept::is_browser(request.headers())
}

/// The response with the page. The page needs no scripts or other files, so browsers are told to load none.
pub(super) fn page(has_console: bool) -> Response {
    let lines =
        PAGE.split_inclusive('\n').filter(|line| has_console || !line.contains("\"console\""));
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CONTENT_SECURITY_POLICY, "default-src 'none'"),
        (VARY, "Accept"),
    ];
    (headers, lines.collect::<String>()).into_response()
}
