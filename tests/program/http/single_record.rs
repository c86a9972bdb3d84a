//! `GET /v1/records/{offset}`: one record, whole, in part, or not at all if the client has it already.

use std::collections::HashSet;

use crate::http::support::{BYTES, JSON, Response, Server};

fn with_one() -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    server.append_lines(r#"{"key":"k","value":"AAH+/w==","timestamp":0}"#);
    (dir, server)
}

fn get(server: &Server, headers: &[(&str, &str)]) -> Response {
    server.send_with("GET", "/v1/records/0", headers, "")
}

fn tag(response: &Response) -> String {
    response.header("etag").expect("an entity tag").to_owned()
}

#[test]
fn a_record_is_json_or_bytes() {
    let (_dir, server) = with_one();
    let object = get(&server, &[]);
    assert_eq!((object.status, object.header("content-type")), (200, Some(JSON)));
    let expected = "{\"offset\":0,\"timestamp\":\"1970-01-01T00:00:00.000000Z\",\"key\":\"k\",\"value\":\"AAH+/w==\"}\n";
    assert_eq!(object.text(), expected);
    let bytes = get(&server, &[("Accept", BYTES)]);
    assert_eq!((bytes.status, bytes.header("content-type")), (200, Some(BYTES)));
    assert_eq!(bytes.body, b"\0\x01\xFE\xFF");
    for response in [&object, &bytes] {
        assert_eq!(response.header("cache-control"), Some("no-cache"));
        assert_eq!(response.header("vary"), Some("Accept"));
    }
    assert_ne!(tag(&object), tag(&bytes), "a strong tag belongs to one form");
    get(&server, &[("Accept", "text/html")]).problem(406, "not_acceptable");
    server.stop();
}

#[test]
fn head_tells_the_same_without_the_body() {
    let (_dir, server) = with_one();
    for accept in [JSON, BYTES] {
        let headers = [("Accept", accept)];
        let whole = get(&server, &headers);
        let head = server.send_with("HEAD", "/v1/records/0", &headers, "");
        for name in ["content-type", "content-length", "etag", "cache-control", "accept-ranges"] {
            assert_eq!(head.header(name), whole.header(name), "{name}");
        }
        assert_eq!(head.status, 200);
    }
    server.stop();
}

#[test]
fn what_the_client_has_already_is_not_sent_again() {
    let (_dir, server) = with_one();
    let tag = tag(&get(&server, &[]));
    for known in [tag.clone(), format!("\"x\", W/{tag}"), "*".to_owned()] {
        let response = get(&server, &[("If-None-Match", &known)]);
        assert_eq!(
            (response.status, response.header("etag")),
            (304, Some(tag.as_str())),
            "{known}"
        );
        assert_eq!(response.header("cache-control"), Some("no-cache"));
    }
    assert_eq!(get(&server, &[("If-None-Match", "\"x\"")]).status, 200);
    let other_form = [("If-None-Match", tag.as_str()), ("Accept", BYTES)];
    assert_eq!(get(&server, &other_form).status, 200);
    server.stop();
}

#[test]
fn a_record_of_another_log_is_not_taken_for_the_one_that_is_known() {
    let tags = [
        "\"text\":\"a\",\"timestamp\":1",
        "\"text\":\"a\",\"timestamp\":2",
        "\"text\":\"b\",\"timestamp\":1",
    ]
    .map(|record| {
        let dir = tempfile::tempdir().expect("a directory");
        let server = Server::of_dir(dir.path());
        server.append_lines(format!("{{{record}}}"));
        let tags = [JSON, BYTES].map(|form| tag(&get(&server, &[("Accept", form)])));
        server.stop();
        tags
    });
    for form in 0..2 {
        let different: HashSet<&String> = tags.iter().map(|tags| &tags[form]).collect();
        assert_eq!(different.len(), tags.len(), "{tags:?}");
    }
}

#[test]
fn nothing_has_no_parts() {
    let (_dir, server) = with_one();
    server.append_lines(r#"{"text":""}"#);
    for range in ["bytes=0-", "bytes=0-0", "bytes=-1", "bytes=5-9"] {
        let headers = [("Accept", BYTES), ("Range", range)];
        let response = server.send_with("GET", "/v1/records/1", &headers, "");
        assert_eq!((response.status, response.body.as_slice()), (200, &b""[..]), "{range}");
    }
    server.stop();
}

#[test]
fn a_part_of_the_bytes_may_be_had() {
    let (_dir, server) = with_one();
    let part = |range| get(&server, &[("Accept", BYTES), ("Range", range)]);
    for (range, expected, served) in [
        ("bytes=0-1", &b"\0\x01"[..], "bytes 0-1/4"),
        ("bytes=2-", b"\xFE\xFF", "bytes 2-3/4"),
        ("bytes=-1", b"\xFF", "bytes 3-3/4"),
        ("bytes=3-99", b"\xFF", "bytes 3-3/4"),
        ("bytes=-100", b"\0\x01\xFE\xFF", "bytes 0-3/4"),
    ] {
        let response = part(range);
        assert_eq!(
            (response.status, response.header("content-range")),
            (206, Some(served)),
            "{range}"
        );
        assert_eq!(response.body, expected, "{range}");
        assert!(response.header("etag").is_some());
    }
    for range in ["bytes=4-", "bytes=99-100"] {
        let response = part(range);
        response.problem(416, "range_not_satisfiable");
        assert_eq!(response.header("content-range"), Some("bytes */4"), "{range}");
    }
    for range in [
        "bytes=0-0,2-3",
        "bytes=0-2,1-3",
        "bytes=0-0,99-100",
        "bytes=2-1",
        "bytes",
        "lines=1-2",
        "bytes=x-y",
    ] {
        let response = part(range);
        assert_eq!((response.status, response.body.len()), (200, 4), "{range} gets the whole");
    }
    assert_eq!(get(&server, &[("Range", "bytes=0-1")]).status, 200, "JSON comes whole");
    server.stop();
}

#[test]
fn a_part_of_something_else_is_never_given() {
    let (_dir, server) = with_one();
    let known = tag(&get(&server, &[("Accept", BYTES)]));
    let part = |tag: &str| {
        get(&server, &[("Accept", BYTES), ("Range", "bytes=0-1"), ("If-Range", tag)]).status
    };
    assert_eq!(part(&known), 206);
    assert_eq!(part("\"other\""), 200);
    assert_eq!(part("Thu, 26 Nov 2026 00:00:00 GMT"), 200);
    server.stop();
}

#[test]
fn an_offset_that_is_malformed_or_not_there_is_rejected() {
    let (_dir, server) = with_one();
    server.send("GET", "/v1/records/7", "").problem(416, "offset_out_of_range");
    for path in ["/v1/records/x", "/v1/records/-1", "/v1/records/18446744073709551616"] {
        server.send("GET", path, "").problem(400, "bad_parameter");
    }
    server.send("GET", "/v1/records/0?raw=1", "").problem(400, "unknown_parameter");
    server.send("GET", "/v1/records/0/", "").problem(404, "no_such_path");
    server.stop();
}
