//! The console: static files for a browser, which use only the public API. They hold no data, so they need no
//! credentials.

use std::future::ready;
use std::sync::Arc;

use axum::Router;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use hyper::header::{
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};

use super::app::App;
use super::guarded_handler::GuardedHandler;
use crate::server::admission::Access;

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

/// Adds the routes of the console.
pub(super) fn add_to(router: Router<Arc<App>>) -> Router<Arc<App>> {
    let files = files![
        "api.js",
        "charts.js",
        "console.css",
        "dialogs.js",
        "dom.js",
        "format.js",
        "icon.svg",
        "links.js",
        "log.js",
        "main.js",
        "overview.js",
        "record.js",
        "records.js"
    ];
    // Relative, like all addresses in the files, so that a proxy's prefix is kept.
    let handler = |_, _| ready(Redirect::temporary("../console"));
    let router = router.route("/console/", get(GuardedHandler { handler, access: Access::Open }));
    files.into_iter().fold(router, |router, (path, content)| {
        let handler = move |_, _| ready(file(path, content));
        router.route(path, get(GuardedHandler { handler, access: Access::Open }))
    })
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
