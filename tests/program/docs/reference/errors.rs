//! docs/reference/errors.md lists the errors that a server returns and those of the commands, no more and no less.
//!
//! The codes and their meanings come from the table of codes. Each error of a log is also provoked over HTTP and gRPC,
//! so the page has the statuses and the numbers that clients really get.

use std::collections::{BTreeMap, BTreeSet};

use proglog::testing::error::StableCode;
use proglog::testing::wire::v1::log_client::LogClient;
use proglog::testing::wire::v1::{ProduceRequest, Record};
use proglog::testing::{FakeLog, failures};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic_types::StatusExt;

use super::{Markdown, names};
use crate::docs::page::Page;
use crate::in_process::{Server, defaults};

impl Server {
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

    /// Appends over gRPC, and returns the reason, the status and the names of the numbers of the rejection.
    async fn grpc_error(&self) -> (String, String, BTreeSet<String>) {
        let client = LogClient::connect(self.endpoint()).await;
        let request = ProduceRequest { record: Some(Record::default()), ..Default::default() };
        let status = client.expect("a client").produce(request).await.expect_err("rejected");
        let info = status.get_details_error_info().expect("details");
        let numbers = info.metadata.into_keys().filter(|name| name != "hint").collect();
        (info.reason, screaming(&format!("{:?}", status.code())), numbers)
    }
}

/// What the page says about one code.
#[derive(Default)]
struct Row {
    http: BTreeSet<u16>,
    grpc: BTreeSet<String>,
    numbers: BTreeSet<String>,
}

/// The rows by their codes.
type Rows = BTreeMap<String, Row>;

async fn provoked() -> Rows {
    let mut rows = Rows::new();
    for failure in failures::all() {
        let code = failure.code().to_owned();
        let server = Server::of_fake(FakeLog::rejecting(failure), defaults());
        let (http_code, http_status) = server.http_error().await;
        let (reason, grpc_status, numbers) = server.grpc_error().await;
        assert_eq!(http_code, code);
        assert_eq!(reason, code.to_uppercase());
        let row = rows.entry(http_code).or_default();
        row.http.insert(http_status);
        row.grpc.insert(grpc_status);
        row.numbers.extend(numbers);
    }
    rows
}

/// The errors that both interfaces return before a request reaches a log.
const OF_ACCESS: [&str; 3] = ["unauthenticated", "permission_denied", "access_unconfirmed"];

#[test]
fn every_code_of_the_table_is_in_use() {
    let files =
        Page::sources("src").into_iter().filter(|file| !file.path.ends_with("error/table.rs"));
    let source = String::from_iter(files.map(|file| file.text));
    let words =
        source.split("StableCode::").map(|rest| rest.split(|c: char| !c.is_alphanumeric()).next());
    let used = BTreeSet::from_iter(words.flatten());
    for (code, _) in StableCode::ALL {
        assert!(used.contains(&*format!("{code:?}")), "nothing has the code {code}");
    }
}

#[tokio::test]
async fn the_page_has_every_error_with_the_statuses_that_clients_get() {
    let mut provoked = provoked().await;
    let mut rows = Vec::new();
    let mut of_commands = Vec::new();
    for (code, meaning) in
        BTreeMap::from_iter(StableCode::ALL.iter().map(|(code, text)| (code.name(), text.trim())))
    {
        let listed = StableCode::named(code).row();
        let http = BTreeSet::from_iter(listed.http);
        let grpc = BTreeSet::from_iter(listed.grpc.map(|status| screaming(&format!("{status:?}"))));
        if http.is_empty() && grpc.is_empty() {
            of_commands.push([names([code]), meaning.to_owned()]);
            continue;
        }
        let row = match provoked.remove(code) {
            Some(row) => {
                assert!(
                    row.http.is_superset(&http) && row.grpc == grpc,
                    "{code} has other statuses"
                );
                row
            }
            None => {
                let is_of_requests =
                    http.is_empty() || grpc.is_empty() || OF_ACCESS.contains(&code);
                assert!(is_of_requests, "src/testing/failures.rs needs an example of {code}");
                Row { http, grpc, numbers: BTreeSet::new() }
            }
        };
        rows.push((code, row, meaning));
    }

    rows.sort_by_key(|(_, row, _)| row.http.first().copied().unwrap_or(u16::MAX));
    let rows = rows.into_iter().map(|(code, row, meaning)| {
        let statuses = Vec::from_iter(row.http.iter().map(u16::to_string)).join(", ");
        [names([code]), statuses, names(row.grpc), names(row.numbers), meaning.to_owned()]
    });
    let mut page = Markdown::default();
    page.table(["code", "HTTP", "gRPC", "numbers", "meaning"], rows.collect());
    page.heading(2, "Codes of commands");
    page.text(
        "With `--output json`, a command that fails prints its error's code. That is either a server's code from above, \
         or one of these. The library has some of them, too.",
    );
    page.table(["code", "meaning"], of_commands);
    page.assert_is_page("errors.md");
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
