//! What people see who open an address of the server in a browser, or try it with curl.

use crate::http::support::{NDJSON, Response, Server};

const BROWSER: &str = "text/html,application/xhtml+xml,application/xml;q=0.9,image/webp,*/*;q=0.8";

fn visit(server: &Server, path: &str) -> Response {
    let response = server.send_with("GET", path, &[("Accept", BROWSER)], "");
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response
}

#[test]
fn the_first_page_says_what_this_is_and_its_links_lead_somewhere() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    server.append_lines("{\"text\":\"<b>a\"}");
    let page = visit(&server, "/");
    assert_eq!(page.header("content-type"), Some("text/html; charset=utf-8"));
    let page = page.text();
    assert!(page.contains("commit log") && page.contains("docs"), "{page}");
    assert!(!page.contains("<script"), "{page}");
    let links: Vec<&str> =
        page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert!(links.contains(&"openapi.json"), "{links:?}");
    for link in links {
        let shown = visit(&server, &format!("/{link}"));
        let is_shown = |shown: &str| shown.starts_with("text/") || shown == "application/json";
        assert!(shown.header("content-type").is_some_and(is_shown), "{link}: {shown:?}");
    }
    assert_eq!(visit(&server, "/v1/records/0").header("content-type"), Some("application/json"));
    server.stop();
}

#[test]
fn only_browsers_get_the_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    let problem =
        server.send_with("GET", "/", &[("Accept", "*/*")], "").problem(400, "malformed_body");
    assert!(problem["hint"].as_str().is_some_and(|hint| hint.contains("/v1/records")), "{problem}");
    let headers = [("Accept", BROWSER)];
    server.produce("QQ==");
    let record = server.send_with("GET", "/", &headers, "{\"offset\":0}");
    assert_eq!(record.text(), "{\"record\":{\"value\":\"QQ==\",\"offset\":0}}\n");
    server.send_with("HEAD", "/", &headers, "").header("allow").expect("405");
    server.stop();
}

#[test]
fn a_java_program_that_chooses_nothing_is_no_browser() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    server.append_lines("{\"text\":\"a\"}");
    let old = "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2";
    for accept in [old, "text/html, image/gif, image/jpeg, */*; q=0.2"] {
        let headers = [("Accept", accept)];
        let lines = server.send_with("GET", "/v1/records", &headers, "");
        assert_eq!(lines.header("content-type"), Some(NDJSON), "{accept}");
        server.send_with("GET", "/", &headers, "").problem(400, "malformed_body");
    }
    server.stop();
}
