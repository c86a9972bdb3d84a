//! The table in docs/reference/errors.md lists the errors that a server returns, no more and no less.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use proglog::log::DEFAULT_MAX_RECORD_BYTES;
use proglog::server::{self, Listeners, ServerConfig, ShutdownTrigger};
use proglog::service::ServiceError;
use proglog::wire::v1::log_client::LogClient;
use proglog::wire::v1::{ProduceRequest, Record};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tonic_types::StatusExt;

use crate::docs::failures;
use crate::docs::page::Page;
use crate::docs::rejecting_log::RejectingLog;

/// A server whose log rejects every call with one error.
struct Server {
    http: SocketAddr,
    grpc: SocketAddr,
    _trigger: ShutdownTrigger,
}

impl Server {
    async fn rejecting_with(error: ServiceError) -> Server {
        let http = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let grpc = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = |listener: &TcpListener| listener.local_addr().expect("an address");
        let http_address = address(&http);
        let grpc_address = address(&grpc);
        let (trigger, shutdown) = server::shutdown();
        let listeners = Listeners { http: Some(http), grpc: Some(grpc) };
        let config = ServerConfig::for_records_of(DEFAULT_MAX_RECORD_BYTES);
        tokio::spawn(server::run(listeners, Arc::new(RejectingLog(error)), config, shutdown));
        Server { http: http_address, grpc: grpc_address, _trigger: trigger }
    }

    /// Appends over HTTP, and returns the code and the status of the rejection.
    async fn http_error(&self) -> (String, u16) {
        let mut stream = TcpStream::connect(self.http).await.expect("connected");
        let request = "POST /v1/records HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
                       Content-Length: 1\r\n\r\nx";
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        let (_, body) = response.split_once("\r\n\r\n").expect("a header and a body");
        let problem: serde_json::Value = serde_json::from_str(body).expect("a problem document");
        let status = problem["status"].as_u64().and_then(|status| u16::try_from(status).ok());
        (problem["code"].as_str().expect("a code").to_owned(), status.expect("a status"))
    }

    /// Appends over gRPC, and returns the reason, the code and the names of the numbers of the rejection.
    async fn grpc_error(&self) -> (String, GrpcRow) {
        let client = LogClient::connect(format!("http://{}", self.grpc)).await;
        let request = ProduceRequest { record: Some(Record::default()), ..Default::default() };
        let status = client.expect("a client").produce(request).await.expect_err("rejected");
        let info = status.get_details_error_info().expect("details");
        let numbers = info.metadata.into_keys().filter(|name| name != "hint").collect();
        (info.reason, GrpcRow { code: screaming(&format!("{:?}", status.code())), numbers })
    }
}

/// The table's columns for a reason of gRPC.
#[derive(Clone, Debug, PartialEq, Eq)]
struct GrpcRow {
    code: String,
    numbers: BTreeSet<String>,
}

/// Converts `OutOfRange` to `OUT_OF_RANGE`.
fn screaming(name: &str) -> String {
    let mut screaming = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !screaming.is_empty() {
            screaming.push('_');
        }
        screaming.extend(letter.to_uppercase());
    }
    screaming
}

/// Returns the codes that the table lists for HTTP, each with its statuses.
fn http_rows() -> BTreeSet<(String, u16)> {
    let mut codes = BTreeSet::new();
    for row in Page::read("docs/reference/errors.md").rows("Codes") {
        for status in items(&row[1]) {
            let status = status.parse().expect("a status");
            codes.extend(items(&row[0]).map(|code| (code.to_owned(), status)));
        }
    }
    codes
}

/// Returns the rows that the table has for gRPC, by reason.
fn grpc_rows() -> BTreeMap<String, GrpcRow> {
    let rows = Page::read("docs/reference/errors.md").rows("Codes");
    let reasons = |row: &Vec<String>| {
        let numbers = items(&row[3]).map(str::to_owned).collect();
        let documented = GrpcRow { code: row[2].clone(), numbers };
        items(&row[0]).map(|name| (name.to_uppercase(), documented.clone())).collect::<Vec<_>>()
    };
    rows.iter().filter(|row| !row[2].is_empty()).flat_map(reasons).collect()
}

/// Returns the items of a cell, which may be empty.
fn items(cell: &str) -> impl Iterator<Item = &str> {
    cell.split(", ").filter(|item| !item.is_empty())
}

#[tokio::test]
async fn each_failure_of_a_log_is_reported_as_documented() {
    let http = http_rows();
    let grpc = grpc_rows();
    for failure in failures::all() {
        let server = Server::rejecting_with(failure).await;
        let response = server.http_error().await;
        assert!(http.contains(&response), "docs/reference/errors.md has no row for {response:?}");
        let (reason, row) = server.grpc_error().await;
        assert_eq!(grpc.get(&reason), Some(&row), "docs/reference/errors.md, {reason}");
    }
}

#[test]
fn http_lists_exactly_the_codes_that_there_are() {
    let mut codes: BTreeSet<_> = failures::all().map(|error| error.code().to_owned()).collect();
    codes.extend(literals("src/server/http", codes_of_requests));
    let listed: BTreeSet<_> = http_rows().into_iter().map(|(code, _)| code).collect();
    assert_eq!(listed, codes);
}

#[test]
fn grpc_lists_exactly_the_reasons_that_there_are() {
    let mut codes: BTreeSet<_> = failures::all().map(|error| error.code().to_owned()).collect();
    for folder in ["src/server/grpc", "src/wire"] {
        codes.extend(literals(folder, |text| quoted(text).filter(|word| is_code(word)).collect()));
    }
    let reasons: BTreeSet<_> = codes.iter().map(|code| code.to_uppercase()).collect();
    let listed: BTreeSet<_> = grpc_rows().into_keys().collect();
    assert_eq!(listed, reasons);
}

/// Returns the literals that `find` sees in the Rust files of a folder. The codes of requests that never reach a log
/// are in no public type, so they are read from the source.
fn literals(folder: &str, find: fn(&str) -> Vec<&str>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("a folder of sources") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                folders.push(path);
            } else if !path.ends_with("tests.rs") {
                let text = fs::read_to_string(path).expect("source text");
                found.extend(find(&text).into_iter().map(str::to_owned));
            }
        }
    }
    assert!(!found.is_empty(), "{folder} has no codes: where are they now?");
    found
}

/// Returns the literals in functions called `code`.
fn codes_of_requests(text: &str) -> Vec<&str> {
    let functions = text.split("fn code(").skip(1);
    let bodies = functions.map(|rest| rest.split("\n    }\n").next().unwrap_or(rest));
    bodies.flat_map(|body| quoted(body).step_by(2)).collect()
}

/// Returns the text between each quote and the next: the literals, and what stands between them.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('"').skip(1)
}

/// Whether a literal of the gRPC layer is the name of an error: words joined by `_`, which nothing else there has.
fn is_code(literal: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_lowercase());
    literal == "unauthenticated" || (literal.contains('_') && literal.split('_').all(is_word))
}
