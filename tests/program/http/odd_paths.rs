//! Paths with extra slashes and the like, as clients make them of a base URL that ends in a slash.

use crate::http::support::{Server, produce_body};

const ODD: [&str; 6] = [
    "//v1/records",
    "/v1//records",
    "///v1/./records",
    "/v1/log/../records",
    "/v1/%72ecords",
    "//v1/records?expect_offset=5",
];

#[test]
fn an_append_to_an_odd_path_is_an_append() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    for (offset, path) in (0..).zip(ODD) {
        let response = server.send("POST", path, "value");
        assert_eq!(response.status, 201, "{path}: {}", response.text());
        assert_eq!(response.json()["first_offset"], offset, "{path}");
    }
    let rejected = server.send("POST", "//v1/records?expect_offset=0", "value");
    rejected.problem(412, "offset_mismatch");
    assert_eq!(server.send("POST", "//", produce_body("QQ==")).text(), "{\"offset\":6}\n");
    server.send("DELETE", "//v1/records", "").problem(405, "method_not_allowed");
    for path in ["/v1/records/", "/v1%2Frecords", "//v1/nope"] {
        server.send("POST", path, "value").problem(404, "no_such_path");
    }
    server.stop();
}

#[test]
fn a_read_of_an_odd_path_is_sent_to_the_plain_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    for method in ["GET", "HEAD"] {
        for path in ODD {
            let response = server.send(method, path, "");
            let query = path.find('?').map_or("", |at| &path[at..]);
            let location = format!("/v1/records{query}");
            assert_eq!((response.status, response.header("location")), (301, Some(&location[..])));
        }
    }
    let page = server.send("GET", "//v1/records", "").text();
    assert!(page.contains("/v1/records") && page.contains("curl -L"), "{page}");
    server.stop();
}
