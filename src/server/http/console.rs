//! The console: static files for a browser, which use only the public API. They hold no data, so they need no
//! credentials.

use axum::response::{IntoResponse, Redirect, Response};
use hyper::header::{
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};

use super::resource::Resource;

/// Only these files run, and they can't turn a string into markup or code.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'; trusted-types 'none'";

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        [
            ("/console", include_str!("console/index.html")),
            $((concat!("/console/", $name), include_str!(concat!("console/", $name)))),*
        ]
    };
}

pub(super) fn resources() -> Vec<Resource> {
    let files = files![
        "api.js",
        "append.js",
        "ask.js",
        "bytes.js",
        "charts.js",
        "console.css",
        "decoded.js",
        "details.js",
        "dialogs.js",
        "dom.js",
        "download.js",
        "format.js",
        "group.js",
        "groups.js",
        "icon.svg",
        "input.js",
        "key.js",
        "line.js",
        "links.js",
        "list.js",
        "log.js",
        "login.js",
        "main.js",
        "merge.js",
        "overview.js",
        "parts.js",
        "record.js",
        "records.js",
        "scan.js",
        "schema_text.js",
        "schemas.js",
        "search.js",
        "tail.js",
        "topic.js",
        "value.js"
    ];
    // Relative, like all addresses in the files, so that a proxy's prefix is kept.
    let redirect =
        Resource::page("/console/", || Redirect::temporary("../console").into_response());
    let pages = files.map(|(path, content)| Resource::page(path, move || file(path, content)));
    pages.into_iter().chain([redirect]).collect()
}

fn file(path: &str, content: &'static str) -> Response {
    let media_type = match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    };
    let headers = [
        (CONTENT_TYPE, media_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "same-origin"),
    ];
    (headers, content).into_response()
}
