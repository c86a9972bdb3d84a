//! docs/reference/errors.md lists the errors that a server returns and those of the commands, no more and no less.
//!
//! Each error of a log is provoked over HTTP and gRPC, so the page has the statuses that clients really get. The
//! meanings are comments in the source. So are the errors of requests that never reach a log, since no public type has
//! them.

use std::collections::{BTreeMap, BTreeSet};

use proglog::testing::FakeLog;
use proglog::testing::wire::v1::log_client::LogClient;
use proglog::testing::wire::v1::{ProduceRequest, Record};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic_types::StatusExt;

use super::{Markdown, names};
use crate::docs::failures;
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
    meaning: Option<String>,
}

/// The rows by their codes.
type Rows = BTreeMap<String, Row>;

async fn provoked() -> Rows {
    let mut rows = Rows::new();
    for failure in failures::all() {
        let code = failure.code();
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

/// Returns the Rust code below these paths, without its tests.
fn source(paths: &[&str]) -> String {
    let files = paths.iter().flat_map(Page::sources);
    files
        .filter(|file| file.path.extension().is_some_and(|it| it == "rs"))
        .map(|it| it.text)
        .collect()
}

/// Returns the comments of the form ``// Error `code`: meaning``, each with the source that follows it.
fn comments(source: &str) -> impl Iterator<Item = (&str, String, &str)> {
    comments_after("// Error `", source)
}

fn comments_after<'a>(
    start: &'static str,
    source: &'a str,
) -> impl Iterator<Item = (&'a str, String, &'a str)> {
    source.match_indices(start).map(move |(at, _)| {
        let (code, rest) = source[at + start.len()..].split_once("`: ").expect("a meaning");
        let mut lines = rest.lines().map(str::trim);
        let first = lines.next();
        let further = lines.take_while(|line| line.starts_with("// ") && !line.starts_with(start));
        let meaning = Vec::from_iter(first.into_iter().chain(further.map(|line| &line[3..])));
        (code, meaning.join(" "), rest)
    })
}

/// Returns the name that follows the first `path` in the source.
fn first_name<'a>(source: &'a str, path: &str) -> &'a str {
    let (_, rest) = source.split_once(path).expect("a status");
    rest.split(|c: char| !c.is_ascii_alphabetic() && c != '_').next().unwrap_or_default()
}

fn first_http_status(source: &str) -> u16 {
    let is_named = |status: &u16| {
        let phrase = hyper::StatusCode::from_u16(*status).ok().and_then(|it| it.canonical_reason());
        let name = phrase.unwrap_or_default().to_uppercase().replace(' ', "_");
        name == first_name(source, "StatusCode::")
    };
    (400..600).find(is_named).expect("a status of errors")
}

fn first_grpc_status(source: &str) -> String {
    screaming(first_name(&source.replacen("invalid(", "Code::InvalidArgument(", 1), "Code::"))
}

/// Adds the meanings, and the errors of requests. A code that both interfaces have is explained for HTTP.
fn add_comments(rows: &mut Rows, http: &str, grpc: &str) {
    for (code, meaning, _) in comments(&source(&["src/server/status_table.rs"])) {
        rows.get_mut(code).expect("`failures` has an example of each code").meaning = Some(meaning);
    }
    for (code, meaning, rest) in comments(http) {
        let row = rows.entry(code.to_owned()).or_default();
        row.meaning.get_or_insert(meaning);
        row.http.insert(first_http_status(rest));
    }
    for (code, meaning, rest) in comments(grpc) {
        let row = rows.entry(code.to_owned()).or_default();
        row.meaning.get_or_insert(meaning);
        row.grpc.insert(first_grpc_status(rest));
    }
}

/// Fails unless the codes with a status in an interface are those of logs and those in its source.
fn assert_complete(rows: &Rows, has_status: fn(&Row) -> bool, in_source: Vec<&str>) {
    let listed = rows.iter().filter(|(_, row)| has_status(row)).map(|(code, _)| &**code);
    let mut codes = BTreeSet::from_iter(in_source);
    for failure in failures::all() {
        codes.insert(failure.code());
    }
    assert_eq!(BTreeSet::from_iter(listed), codes, "each code needs a comment with its meaning");
}

/// Returns the codes that only commands and the library have, with their meanings. Fails if one has no comment.
fn rows_of_commands(of_servers: &Rows) -> Vec<[String; 2]> {
    let source = source(&["src/cli", "src/backup", "src/client/error.rs", "src/log/base/types"]);
    let meanings = comments_after("// Command error `", &source);
    let meanings = BTreeMap::from_iter(meanings.map(|(code, meaning, _)| (code, meaning)));
    for code in meanings.keys() {
        assert!(source.contains(&format!("\"{code}\"")), "no command has the code {code}");
        assert!(!of_servers.contains_key(*code), "{code} is listed twice");
    }

    // A code is the second argument of `Failure::new`, follows its class, or is returned by a function `code`.
    let place = r#"(?:Failure::new\([^,]*,|ErrorClass::\w+,|unmet\()\s*"([a-z_]+)""#;
    let place = regex::Regex::new(place).expect("a pattern");
    let given = place.captures_iter(&source).map(|found| found.extract::<1>().1[0]);
    let is_name = |code: &&str| code.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    let mut codes = BTreeSet::from_iter(given.chain(codes_of_requests(&source)).filter(is_name));
    assert!(codes.contains("deleted_keys") && codes.contains("evicted"), "{codes:?}");
    codes.retain(|code| !of_servers.contains_key(*code) && !meanings.contains_key(code));
    assert!(codes.is_empty(), "each needs a comment \"Command error `code`: meaning\": {codes:?}");

    meanings.into_iter().map(|(code, meaning)| [names([code]), meaning]).collect()
}

#[tokio::test]
async fn the_page_has_every_error_with_the_statuses_that_clients_get() {
    let http = source(&["src/server/http"]);
    let grpc = source(&["src/server/grpc", "src/wire"]);
    let mut rows = provoked().await;
    add_comments(&mut rows, &http, &grpc);
    assert_complete(&rows, |row| !row.http.is_empty(), codes_of_requests(&http));
    let reasons = quoted(&grpc).filter(|word| is_code(word)).collect();
    assert_complete(&rows, |row| !row.grpc.is_empty(), reasons);
    let of_commands = rows_of_commands(&rows);
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|(_, row)| row.http.first().copied().unwrap_or(u16::MAX));
    let rows = rows.into_iter().map(|(code, row)| {
        let statuses = Vec::from_iter(row.http.iter().map(u16::to_string)).join(", ");
        let meaning = row.meaning.unwrap_or_else(|| panic!("status_table.rs lacks {code}"));
        [names([code]), statuses, names(row.grpc), names(row.numbers), meaning]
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
