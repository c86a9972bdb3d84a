//! Handles paths that match no route. Some are only not normalized, such as `//v1/records`, which clients make from a
//! base URL that ends in a slash.
//!
//! A GET of such a path is redirected to the normal one, as by the router of the Go original. Clients would repeat a
//! POST as a GET without its body, so any other request is served at once, as if it had the normal path.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{HeaderValue, LOCATION};
use hyper::http::uri::{PathAndQuery, Uri};
use hyper::{Method, StatusCode};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};

use super::context::Context;
use super::problem::Problem;
use super::request_error::RequestError;

/// The characters that have to be encoded in a segment of a path.
const ENCODED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'/')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// Gives a request its normal path, unless it is one to redirect.
pub(super) fn normalize_unless_redirected(request: &mut Request) -> &Request {
    let is_redirected = matches!(*request.method(), Method::GET | Method::HEAD);
    if !is_redirected && let Some(uri) = normalized(request.uri()) {
        *request.uri_mut() = uri;
    }
    request
}

/// Handles a request that matches no route: redirects it to the normalized path, or responds with 404.
pub(super) async fn redirect_or_reject(_: Context, request: Request) -> Response {
    let uri = normalized(request.uri());
    let location = uri.as_ref().and_then(Uri::path_and_query);
    if let Some(location) = location
        && let Ok(header) = HeaderValue::try_from(location.as_str())
    {
        let text = format!("Moved to {location}; `curl -L` follows.\n");
        return (StatusCode::MOVED_PERMANENTLY, [(LOCATION, header)], text).into_response();
    }
    let path = request.uri().path().to_owned();
    Problem::from(RequestError::NoSuchPath { path }).into_response()
}

/// The URI with a normal path; `None` if it has one already.
fn normalized(uri: &Uri) -> Option<Uri> {
    let path = uri.path();
    let normal = Some(normalize(path)).filter(|normal| path.starts_with('/') && normal != path)?;
    let location = match uri.query() {
        Some(query) => format!("{normal}?{query}"),
        None => normal,
    };
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(location).ok()?);
    Uri::from_parts(parts).ok()
}

/// Removes repeated slashes, `.`, `..`, and needless encoding from a path. The result starts with exactly one slash, so
/// a redirect to it never leaves the server.
fn normalize(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        let bytes: Vec<u8> = percent_decode_str(segment).collect();
        match &bytes[..] {
            b"" | b"." => (),
            b".." => {
                segments.pop();
            }
            bytes => segments.push(percent_encode(bytes, ENCODED).to_string()),
        }
    }
    let mut normal = format!("/{}", segments.join("/"));
    if path.ends_with('/') && !segments.is_empty() {
        normal.push('/');
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unusual_path_has_one_normal_form() {
        for (path, normal) in [
            ("/", "/"),
            ("//", "/"),
            ("///", "/"),
            ("/.", "/"),
            ("/nope", "/nope"),
            ("/nope/", "/nope/"),
            ("//evil.example/", "/evil.example/"),
            ("/a//b/../c/./", "/a/c/"),
            ("/../..", "/"),
            ("/v1/%72ecords/%2e%2E/log", "/v1/log"),
            ("/a%2Fb/%C3%A4:@,;", "/a%2Fb/%C3%A4:@,;"),
            ("/%zz", "/%25zz"),
        ] {
            assert_eq!(normalize(path), normal, "{path}");
            assert_eq!(normalize(normal), normal);
        }
    }
}
