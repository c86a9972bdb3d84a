//! Compressed bodies: their content is appended within the same limits, or they are rejected.

use std::io::Write;
use std::thread;

use flate2::Compression;
use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};
use proglog::log::LogConfig;
use proglog::testing::server::ServerConfig;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use crate::http::support::{BYTES, NDJSON, Response, Server, defaults, request_with};

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(body).and_then(|()| packed.finish()).expect("a Vec takes all")
}

fn zlib(body: &[u8]) -> Vec<u8> {
    let mut packed = ZlibEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(body).and_then(|()| packed.finish()).expect("a Vec takes all")
}

fn deflate(body: &[u8]) -> Vec<u8> {
    let mut packed = DeflateEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(body).and_then(|()| packed.finish()).expect("a Vec takes all")
}

fn zstd(body: &[u8]) -> Vec<u8> {
    compress_to_vec(body, CompressionLevel::Fastest)
}

fn server_with(config: ServerConfig) -> (tempfile::TempDir, Server) {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::with_limits(dir.path(), LogConfig::default(), config);
    (dir, server)
}

fn post(server: &Server, coding: &str, content_type: &str, body: impl AsRef<[u8]>) -> Response {
    let headers = [("Content-Encoding", coding), ("Content-Type", content_type)];
    server.send_with("POST", "/v1/records", &headers, body)
}

fn value(server: &Server, offset: u64) -> Vec<u8> {
    server.send_with("GET", &format!("/v1/records/{offset}"), &[("Accept", BYTES)], "").body
}

#[test]
fn a_packed_body_is_what_is_in_it() {
    let (_dir, server) = server_with(defaults());
    let long: Vec<u8> = (0..300_000_u32).flat_map(|n| (n / 7).to_le_bytes()).collect();
    let mut next = 0;
    for (coding, pack) in [
        ("gzip", gzip as fn(&[u8]) -> Vec<u8>),
        ("X-GZip", gzip),
        ("deflate", zlib),
        ("deflate", deflate),
        ("zstd", zstd),
        ("identity, zstd", zstd),
        ("", <[u8]>::to_vec),
        ("identity", <[u8]>::to_vec),
    ] {
        let lines = post(&server, coding, NDJSON, pack(b"{\"text\":\"a\"}\n{\"text\":\"b\"}\n"));
        assert_eq!(lines.json()["last_offset"], next + 1, "{coding}: {}", lines.text());
        let raw = post(&server, coding, BYTES, pack(&long));
        assert_eq!(raw.json()["first_offset"], next + 2, "{coding}: {}", raw.text());
        assert!(value(&server, next + 2) == long, "{coding}");
        next += 3;
    }
    // Both formats allow several compressed parts in a row.
    for (coding, parts) in [("gzip", [gzip(b"a"), gzip(b"b")]), ("zstd", [zstd(b"a"), zstd(b"b")])]
    {
        assert_eq!(post(&server, coding, BYTES, parts.concat()).status, 201);
        assert_eq!(value(&server, next), b"ab", "{coding}");
        next += 1;
    }
    server.stop();
}

#[test]
fn what_is_not_packed_as_it_says_appends_nothing() {
    let (_dir, server) = server_with(defaults());
    let body = b"hello hello hello hello hello";
    for (coding, packed) in [
        ("gzip", gzip(body)),
        ("deflate", zlib(body)),
        ("deflate", deflate(body)),
        ("zstd", zstd(body)),
    ] {
        let cut = &packed[..packed.len() - 2];
        let more = [&packed[..], b"more"].concat();
        for broken in [cut, &more, body] {
            let problem = post(&server, coding, BYTES, broken).problem(400, "malformed_body");
            let detail = problem["detail"].as_str().expect("a text");
            assert!(detail.contains(&format!("it isn't {coding}")), "{detail}");
        }
    }
    for (coding, said) in [("br", "`br`"), ("gzip, gzip", "more than once"), ("snappy", "`snappy`")]
    {
        let problem = post(&server, coding, BYTES, body).problem(415, "unsupported_media_type");
        assert!(
            problem["detail"].as_str().is_some_and(|detail| detail.contains(said)),
            "{problem}"
        );
        assert!(problem["hint"].as_str().is_some_and(|hint| hint.contains("zstd")), "{problem}");
    }
    assert_eq!(server.send("GET", "/v1/log", "").json()["next_offset"], 0);
    server.stop();
}

#[test]
fn a_small_body_with_much_in_it_has_the_bounds_of_a_large_one() {
    let (_dir, server) = server_with(ServerConfig { max_body_bytes: 100_000, ..defaults() });
    let zeros = vec![0; 10_000_000];
    for (coding, packed) in
        [("gzip", gzip(&zeros)), ("deflate", zlib(&zeros)), ("zstd", zstd(&zeros))]
    {
        assert!(packed.len() < 100_000, "{coding}: {}", packed.len());
        post(&server, coding, BYTES, packed).problem(413, "body_too_large");
        assert_eq!(
            post(&server, coding, BYTES, gzip(b"a")).status,
            if coding == "gzip" { 201 } else { 400 }
        );
    }
    server.stop();
    let config = ServerConfig { max_body_bytes: 1 << 20, max_bodies_bytes: 1 << 20, ..defaults() };
    let (_dir, server) = server_with(config);
    // With the compressed body it needs more memory than there is, so it takes all: no retry would find more.
    assert_eq!(post(&server, "gzip", BYTES, gzip(&zeros[..1 << 20])).status, 201);
    server.stop();
}

#[test]
fn a_body_that_takes_long_to_decompress_holds_up_nobody_else() {
    let (_dir, server) = server_with(defaults());
    let empty_members = gzip(b"").repeat(30_000);
    let headers = [("Content-Encoding", "gzip"), ("Content-Type", BYTES)];
    let slow = request_with("POST", "/v1/records", &headers, &empty_members);
    let n_threads = thread::available_parallelism().map_or(1, usize::from);
    let mut clients: Vec<_> = (0..2 * n_threads).map(|_| server.connect()).collect();
    clients.iter_mut().for_each(|client| client.write(&slow));
    assert_eq!(server.send("GET", "/livez", "").status, 200);
    assert!(clients.iter_mut().any(|client| client.is_silent()), "they were quick");
    assert!(clients.iter_mut().all(|client| client.response("POST").status == 201));
    server.stop();
}
