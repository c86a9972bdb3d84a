//! Web pages of other servers that the configuration names: they may send requests and read the responses.

use proglog::log::LogConfig;
use proglog::testing::server::ServerConfig;

use crate::http::support::{Response, Server, defaults};

const PAGE: &str = "https://app.example.com";

fn started() -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let http_names = vec![PAGE.to_owned(), "shop.example".to_owned()];
    let config = ServerConfig { http_names, ..defaults() };
    let server = Server::with_limits(dir.path(), LogConfig::default(), config);
    (dir, server)
}

fn allowed(response: &Response) -> Option<&str> {
    response.header("access-control-allow-origin")
}

#[test]
fn a_named_page_sees_every_response() {
    let (_dir, server) = started();
    for page in [PAGE, "http://shop.example"] {
        for (method, path, body, status) in [
            ("POST", "/v1/records", "x", 201),
            ("GET", "/v1/records/0", "", 200),
            ("GET", "/v1/records?offset=9", "", 416),
            ("POST", "/v1/records?nonsense=1", "x", 400),
            ("GET", "/nowhere", "", 404),
            ("DELETE", "/v1/records", "", 405),
        ] {
            let headers = [("Origin", page), ("Content-Type", "text/plain")];
            let response = server.send_with(method, path, &headers, body);
            assert_eq!(
                (response.status, allowed(&response)),
                (status, Some(page)),
                "{method} {path}"
            );
            let exposed = response.header("access-control-expose-headers").unwrap_or_default();
            assert!(exposed.contains("ETag") && exposed.contains("Retry-After"), "{exposed}");
            assert_eq!(response.header("access-control-allow-credentials"), Some("true"));
        }
    }
    let varying = |response: &Response| {
        response.headers.iter().any(|(name, value)| name == "vary" && value == "Origin")
    };
    let unasked = server.send("GET", "/v1/records/0", "");
    assert_eq!(allowed(&unasked), None);
    assert!(varying(&unasked), "a cache keeps it apart from what a page gets");
    server.stop();
}

#[test]
fn a_browser_that_asks_first_is_told_what_may_be_sent() {
    let (_dir, server) = started();
    let asked = "authorization,content-type,x-proglog-header-trace";
    let mut headers = vec![
        ("Origin", PAGE),
        ("Access-Control-Request-Method", "POST"),
        ("Access-Control-Request-Headers", asked),
    ];
    for path in ["/v1/records", "/v1/log/truncate", "/"] {
        let response = server.send_with("OPTIONS", path, &headers, "");
        assert_eq!((response.status, allowed(&response)), (204, Some(PAGE)), "{}", response.text());
        assert_eq!(response.header("access-control-allow-headers"), Some(asked));
        assert_eq!(
            response.header("access-control-allow-methods"),
            Some("DELETE, GET, HEAD, PATCH, POST, PUT")
        );
        assert_eq!(response.header("access-control-allow-private-network"), None);
    }
    headers.push(("Access-Control-Request-Private-Network", "true"));
    let private = server.send_with("OPTIONS", "/v1/records", &headers, "");
    assert_eq!(private.header("access-control-allow-private-network"), Some("true"));
    let no_page = server.send("OPTIONS", "/v1/records", "");
    no_page.problem(405, "method_not_allowed");
    server.stop();
}

#[test]
fn other_pages_are_told_nothing() {
    let (_dir, server) = started();
    for page in
        ["https://evil.example", "http://app.example.com", "https://app.example.com:8443", "null"]
    {
        for method in ["OPTIONS", "POST"] {
            let headers = [("Origin", page), ("Access-Control-Request-Method", "POST")];
            let response = server.send_with(method, "/v1/records", &headers, "x");
            response.problem(403, "foreign_origin");
            assert_eq!(allowed(&response), None, "{page}");
        }
    }
    assert_eq!(server.send("GET", "/v1/log", "").json()["next_offset"], 0);
    server.stop();
}
