//! Replays recorded requests to the Go original. Statuses and bytes are the same, except for the differences listed
//! here.

use std::collections::HashSet;

use serde::Deserialize;

use crate::http::support::Server;

const RECORDED: &str = include_str!("../../data/http/original.jsonl");

/// Requests that the original accepted and proglog rejects: each would append something that nobody meant, or ignore a
/// part of the body.
const REJECTED: [&str; 6] = [
    "POST null",
    "POST {}",
    "POST record null",
    "POST value array of bytes",
    "POST trailing garbage",
    "POST two objects",
];

#[derive(Deserialize)]
struct Exchange {
    name: String,
    method: String,
    path: String,
    body: String,
    status: u16,
    #[serde(rename = "answer")]
    response: Option<String>,
}

impl Exchange {
    /// Converts each character to a byte, since some bodies aren't UTF-8.
    fn body(&self) -> Vec<u8> {
        let byte = |character: char| u8::try_from(u32::from(character)).expect("a byte");
        self.body.chars().map(byte).collect()
    }

    /// Returns the recorded response, with an offset that is lower by the number of rejected appends.
    fn response(&self, n_rejected: u64) -> Option<String> {
        let response = self.response.clone()?;
        let offset =
            response.strip_prefix("{\"offset\":").and_then(|rest| rest.strip_suffix("}\n"));
        Some(match offset {
            Some(offset) => {
                let offset: u64 = offset.parse().expect("an offset");
                format!("{{\"offset\":{}}}\n", offset - n_rejected)
            }
            None => response,
        })
    }
}

#[test]
fn every_request_gets_the_response_of_the_original() {
    let dir = tempfile::tempdir().expect("a directory");
    let server = Server::of_dir(dir.path());
    let mut not_met: HashSet<&str> = REJECTED.into();
    let mut n_rejected = 0;
    for line in RECORDED.lines() {
        let recorded: Exchange = serde_json::from_str(line).expect("a recorded exchange");
        let name = recorded.name.as_str();
        let response = server.send(&recorded.method, &recorded.path, recorded.body());
        if not_met.remove(name) {
            assert_eq!(recorded.status, 200, "{name}: the original took it");
            response.problem(400, "malformed_body");
            n_rejected += 1;
            continue;
        }
        assert_eq!(response.status, recorded.status, "{name}: {}", response.text());
        match response.status {
            200 => {
                assert_eq!(Some(response.text()), recorded.response(n_rejected), "{name}");
                assert_eq!(response.header("content-type"), Some("application/json"), "{name}");
            }
            301 => assert_eq!(response.header("location"), Some("/"), "{name}"),
            405 => assert_eq!(response.header("allow"), Some("GET, POST"), "{name}"),
            _ => (),
        }
        if response.status >= 400 {
            let content_type = response.header("content-type");
            assert_eq!(content_type, Some("application/problem+json"), "{name}");
        }
    }
    assert!(not_met.is_empty(), "never asked: {not_met:?}");
    server.stop();
}
