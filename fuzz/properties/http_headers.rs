//! The headers `Accept`, `Host` and `Origin`: a client gets only a type that it takes, and no foreign page gets in.
//!
//! The library compiles this file as a module of its HTTP server, since the parsers are private to that.

use std::net::IpAddr;

use axum::body::Body;
use axum::extract::Request;
use hyper::header::{ACCEPT, HOST, HeaderMap, HeaderValue, ORIGIN};

use super::accept::{JSON, LISTS, choose, is_browser};
use super::origin::Origins;
pub use super::v1::fuzzing::split;
use crate::server::ServerConfig;

/// Takes `bytes` as the header `Accept`, and returns whether it takes a list of records.
///
/// # Panics
/// A property doesn't hold.
pub fn accept(bytes: &[u8]) -> bool {
    let Some(mut headers) = accepting(bytes) else { return false };
    let chosen = choose(&headers, LISTS).ok();
    let text = String::from_utf8_lossy(bytes).to_ascii_lowercase();
    if let Some(chosen) = chosen {
        let is_open = text.contains("/*") || text.trim_ascii().is_empty();
        assert!(is_open || text.contains(chosen), "the client hasn't asked for {chosen}");
    }
    assert!(!is_browser(&headers) || text.contains("text/html"));
    let capitals = accepting(&bytes.to_ascii_uppercase()).expect("a header");
    assert_eq!(choose(&capitals, LISTS).ok(), chosen, "case makes a difference");
    headers.append(ACCEPT, HeaderValue::from_static(JSON));
    assert!(choose(&headers, LISTS).is_ok(), "one field spoils another");
    chosen.is_some()
}

fn accepting(bytes: &[u8]) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    headers.insert(ACCEPT, HeaderValue::from_bytes(bytes).ok()?);
    Some(headers)
}

/// Takes the first line of `bytes` as the header `Host`, and each further one as an `Origin`. Returns whether a server
/// on a loopback address accepts the request.
///
/// # Panics
/// It accepts a foreign host, or a foreign page.
pub fn origin(bytes: &[u8]) -> bool {
    const NAME: &str = "log.example";
    const PAGE: &str = "https://app.example:8443";
    let lines = Vec::from_iter(bytes.split(|byte| *byte == b'\n').take(4));
    let mut request = Request::new(Body::empty());
    for (number, line) in lines.iter().enumerate() {
        let Ok(value) = HeaderValue::from_bytes(line) else { return false };
        request.headers_mut().append(if number == 0 { HOST } else { ORIGIN }, value);
    }
    let config = ServerConfig {
        http_names: vec![NAME.to_owned(), PAGE.to_owned()],
        http_host: "localhost".to_owned(),
        ..ServerConfig::for_records_of(1)
    };
    let origins = Origins::new(&config, "127.0.0.1:8080".parse().ok());
    if let Some(page) = origins.page(&request) {
        assert!(page.as_bytes() == PAGE.as_bytes() || host_in(page.as_bytes()) == NAME);
    }
    if origins.check(&request).is_err() {
        return false;
    }
    let host = host_in(lines[0]);
    let is_ours = host == NAME || host == "localhost" || host.parse::<IpAddr>().is_ok();
    assert!(is_ours || is_bare_ipv6(lines[0]), "a FOREIGN HOST is accepted");
    for page in &lines[1..] {
        let of_page = host_in(page);
        let is_allowed = *page == PAGE.as_bytes() || of_page == NAME || of_page == host;
        assert!(is_allowed, "a FOREIGN PAGE is accepted");
    }
    true
}

/// Whether a `Host` looks like an IPv6 address without its brackets. DNS can't resolve that, so no page can rebind it.
fn is_bare_ipv6(host: &[u8]) -> bool {
    let n_colons = host.iter().filter(|byte| **byte == b':').count();
    n_colons > 1 && host.iter().all(|byte| byte.is_ascii_hexdigit() || b":.".contains(byte))
}

/// The host of a URL or an authority, in lower case and without brackets.
fn host_in(url: &[u8]) -> String {
    let url = String::from_utf8_lossy(url).to_ascii_lowercase();
    let after_scheme = url.split_once("://").map_or(url.as_str(), |(_, rest)| rest);
    let authority = after_scheme.split(['/', '?', '#']).next().unwrap_or_default();
    let with_port = authority.rsplit('@').next().unwrap_or_default();
    let end = if with_port.starts_with('[') { ']' } else { ':' };
    with_port.split(end).next().unwrap_or_default().trim_matches(['[', ']']).to_owned()
}
