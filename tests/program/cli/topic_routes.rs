//! The routes of HTTP that append to a topic, read it and empty it. The command line shows what is right.

use std::io::{Read, Write};
use std::net::TcpStream;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cli::http::call;
use crate::cli::support::Place;
use crate::serving::Serving;
use crate::topic_export::{contents, export};

/// A server with the topic `t`, which has three partitions.
struct Server {
    place: Place,
    serving: Serving,
}

impl Server {
    fn start(flags: &str) -> Server {
        let place = Place::new();
        place.run("topics create t --partitions 3").success();
        let serving = place.serve_with(flags);
        Server { place, serving }
    }

    #[track_caller]
    fn post(&self, query: &str, headers: &[&str], records: &[Value], status: u16) -> Value {
        let body = json!({ "records": records }).to_string();
        call(
            self.serving.http,
            &format!("POST /v1/topics/t/records{query}"),
            headers,
            &body,
            status,
        )
    }

    #[track_caller]
    fn page(&self, query: &str, status: u16) -> Value {
        call(self.serving.http, &format!("GET /v1/topics/t/records?{query}"), &[], "", status)
    }

    /// Follows `resume` until a page has no `more`.
    fn all_pages(&self, query: &str) -> Vec<Value> {
        let mut records = Vec::new();
        let mut resume = String::new();
        loop {
            let page = self.page(&format!("{query}{resume}"), 200);
            records.extend(page["records"].as_array().cloned().expect("records"));
            if page["more"] == false {
                return records;
            }
            resume = format!("&resume={}", page["resume"].as_str().expect("a text"));
        }
    }

    fn lines(&self, query: &str) -> Vec<Value> {
        let mut stream = TcpStream::connect(self.serving.http).expect("connected");
        write!(stream, "GET /v1/topics/t/records?{query} HTTP/1.0\r\nHost: localhost\r\n\r\n")
            .expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        objects(response.split_once("\r\n\r\n").expect("a body").1)
    }

    fn read(&self, flags: &str) -> Vec<Value> {
        objects(&self.place.run(&format!("read --topic t --format json{flags}")).success())
    }
}

fn objects(lines: &str) -> Vec<Value> {
    lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_import_is_read_back_as_the_command_line_reads_it() {
    let server = Server::start("");
    let lines = export(300);
    assert_eq!(server.post("", &[], &objects(&lines), 201)["records"], 300);
    let printed = server.place.run("read --topic t --format json").success();
    assert_eq!(contents(&printed), contents(&lines));
    // These have the same time within each partition, and make NDJSON take several chunks.
    let long = |number: usize| json!({"key": number.to_string(), "text": "x".repeat(30_000)});
    server.post("", &[], &Vec::from_iter((0..80).map(long)), 201);
    assert!(server.lines("") == server.read(""));
    assert!(server.all_pages("limit=7") == server.read(""));
    let range = "@2026-01-01T00:00:00.000100Z:2026-01-01T00:00:00.000200Z";
    for offset in ["end", "-1", "-50", "-81", "-200", "-379", "-1000", range] {
        let expected = server.read(&format!(" --offset={offset}"));
        assert!(server.all_pages(&format!("limit=45&offset={offset}")) == expected, "{offset}");
    }
    let mut found = server.lines("grep=^1.2$");
    assert_eq!(found.pop().expect("a last line")["more"], false);
    assert_eq!((found.len(), &found), (5, &server.read(" --grep ^1.2$")));
    assert_eq!(server.all_pages("grep=^1.2$&limit=2"), found);
    assert_eq!(server.page("offset=5", 400)["code"], "bad_parameter");
}

#[test]
fn a_reader_resumes_with_new_records_and_never_in_another_topic() {
    let server = Server::start("");
    let to = format!(" --server {}", server.serving.grpc);
    server.post("", &[], &[json!({"text": "old"})], 201);
    let resume = format!(
        "offset=end&resume={}",
        server.page("offset=end", 200)["resume"].as_str().expect("a text")
    );
    server.place.run(&format!("topics set t --partitions 4{to}")).success();
    server.post("?partition=3", &[], &[json!({"text": "new"})], 201);
    assert_eq!(server.page(&resume, 200)["records"], json!(server.read(" --grep new")));
    server.post("?partition=0", &[], &[json!({"text": "missed"})], 201);
    let emptied =
        call(server.serving.http, "POST /v1/topics/t/truncate", &[], r#"{"before":"end"}"#, 200);
    assert_eq!(
        emptied["partitions"][3],
        json!({"partition": 3, "lowest_offset": 1, "next_offset": 1, "append_offset": 1})
    );
    assert_eq!(server.read(""), [Value::Null; 0]);
    assert_eq!(server.page(&resume, 410)["code"], "offset_out_of_range");
    server.place.run(&format!("topics delete t --yes{to}")).success();
    server.place.run(&format!("topics create t{to}")).success();
    assert_eq!(server.page(&resume, 409)["code"], "log_replaced");
}

#[test]
fn a_retry_with_an_idempotency_key_doubles_nothing() {
    let server = Server::start("");
    let records = [
        json!({"text": "a"}),
        json!({"text": "b", "key": "k"}),
        json!({"text": "c", "partition": 2}),
    ];
    for number in 0..10 {
        let key = format!("Idempotency-Key: {number}");
        let mut first = server.post("", &[&key], &records, 201);
        first["partitions"]
            .as_array_mut()
            .expect("a list")
            .iter_mut()
            .for_each(|it| it["duplicate"] = true.into());
        assert_eq!(server.post("", &[&key], &records, 201), first);
    }
    assert_eq!(server.read("").len(), 30);
    let keyless = server.read(" --grep a");
    assert!(
        keyless.iter().any(|record| record["partition"] != keyless[0]["partition"]),
        "they are spread"
    );
}

#[test]
fn a_rejection_says_what_each_partition_has_stored() {
    let server = Server::start("");
    let to = |partition: u32| json!({"text": "a", "partition": partition});
    let beyond = server.post("", &[], &[to(0), to(3)], 404);
    assert_eq!(json!([beyond["code"], beyond["record"]]), json!(["no_such_partition", 2]));
    assert_eq!(
        server.post("", &["X-Proglog-Producer: p", "X-Proglog-Sequence: 0"], &[to(0)], 400)["code"],
        "bad_header"
    );
    assert_eq!(server.read("").len(), 0);
    server.post("", &["Idempotency-Key: k"], &[to(1), to(1)], 201);
    let partial = server.post("", &["Idempotency-Key: k"], &[to(0), to(1)], 422);
    let stored = json!({"partition": 0, "records": 1, "first_offset": 0, "last_offset": 0, "durability": "fsync"});
    assert_eq!(json!([partial["partition"], partial["partitions"]]), json!([1, [stored]]));
}

#[test]
fn keys_of_the_other_partitioner_are_a_conflict() {
    let server = Server::start("");
    let records =
        Vec::from_iter((0..20).map(|number| json!({"key": number.to_string(), "text": ""})));
    server.post("?partitioner=crc32", &[], &records, 201);
    let conflict = server.post("", &[], &records, 409);
    assert_eq!(
        json!([conflict["code"], conflict["partitioner"]]),
        json!(["partitioner_mismatch", "crc32"])
    );
    assert_eq!(server.read("").len(), 20);
}

#[test]
fn keys_that_mostly_contradict_the_partitioner_get_a_warning() {
    let server = Server::start("");
    let records =
        Vec::from_iter((0..60).map(|number| json!({"key": number.to_string(), "text": ""})));
    server.post("?partitioner=fnv1a", &[], &records, 201);
    server.post("?partition=0", &[], &records[..4], 201);
    let warning = server.post("", &[], &records, 201)["warning"].to_string();
    assert!(warning.contains("fit the partitioner fnv1a"), "{warning}");
}

#[test]
fn records_beyond_the_servers_retention_get_a_warning() {
    let server = Server::start("--retain-age 7d");
    let old = [json!({"text": "a", "timestamp": "2020-01-01T00:00:00Z"})];
    assert!(server.post("?partition=0", &[], &old, 201)["warning"].is_string());
    assert!(server.post("?partition=1&timestamp=now", &[], &old, 201)["warning"].is_null());
    let body = json!({ "records": old }).to_string();
    assert!(call(server.serving.http, "POST /v1/records", &[], &body, 201)["warning"].is_string());
    let (_, said) = server.serving.stop(Signal::TERM);
    assert_eq!(said.matches("older than the retention").count(), 2, "{said}");
}
