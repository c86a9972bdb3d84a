//! The readers of the command line, HTTP and gRPC beside aborted and open transactions.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, channel};

use proglog::client::{Client, ClientConfig, RecordsOptions};
use proglog::log::LogName;
use proglog::service::{Batch, NewRecord, Offset};
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::cli::http::call;
use crate::cli::logs::assert_fails;
use crate::cli::support::{signal, wait};
use crate::cli::transactions::Scene;
use crate::waiting::PATIENCE;

const NOTE: &str = "t: reading stops at offset 4, since a transaction is open";

/// The lines of a stream, so that a test can wait for one without hanging.
struct Lines(Receiver<String>);

impl Lines {
    fn of(stream: impl Read + Send + 'static) -> Lines {
        let (sender, receiver) = channel();
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line)));
        Lines(receiver)
    }

    fn next(&self) -> String {
        self.0.recv_timeout(PATIENCE).expect("a line")
    }

    /// Skips lines up to the next one that begins like this.
    fn next_with(&self, start: &str) -> String {
        std::iter::repeat_with(|| self.next()).find(|line| line.starts_with(start)).expect("one")
    }
}

fn get(scene: &Scene, path: &str, status: u16) -> Value {
    call(scene.server.http, &format!("GET /v1/{path}"), &[], "", status)
}

/// Requests the records of `t`, and returns the lines of the response as they come.
fn stream(scene: &Scene, query: &str, media_type: &str) -> Lines {
    let mut stream = TcpStream::connect(scene.server.http).expect("a connection");
    let request = format!(
        "GET /v1/logs/t/records?{query} HTTP/1.0\r\nHost: localhost\r\nAccept: {media_type}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).expect("sent");
    Lines::of(stream)
}

fn texts(page: &Value) -> Value {
    page["records"].as_array().expect("records").iter().map(|it| it["text"].clone()).collect()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn read_prints_only_committed_records_and_says_why_it_ends() {
    let scene = Scene::new();
    for (number, to) in scene.targets().iter().enumerate() {
        for (words, expected) in [
            ("--log t read", "plain\ncommitted\n"),
            ("--log t read --grep aborted|open|behind", ""),
            ("--log t read --latest", "committed\n"),
            ("--log t read --offset -2", "committed\n"),
            ("--log t read --offset @now", ""),
            ("--log t read --offset 5", ""),
            ("--log t read --offset 6", ""),
            (&format!("--log t read --cursor c{number}"), "plain\ncommitted\n"),
            ("read --topic t", "plain\ncommitted\n"),
            ("read --topic t --latest", "committed\n"),
        ] {
            let output = scene.place.run(&format!("{words}{to}"));
            assert_eq!(output.stderr.matches(NOTE).count(), 1, "{words}{to}: {}", output.stderr);
            let hint = output.stderr.split('`').nth(1).and_then(|it| it.strip_prefix("proglog "));
            assert!(scene.place.run_bare(hint.expect("a hint")).success().contains("shop"));
            assert_eq!(output.success(), expected, "{words}{to}");
        }
        let run = |words: &str| scene.place.run(&format!("--log t {words}{to}"));
        assert_eq!(run("read --offset 1:2").success(), "");
        assert_eq!(run("read --count 1").stderr, "", "it has all that it asked for");
        assert_fails(run("read --offset 7"), 4, "out of range");
    }
}

#[test]
fn a_reader_of_a_backup_stops_at_a_transaction_that_was_open() {
    let scene = Scene::new();
    scene.place.run(&format!("backup copy{}", scene.to_server())).success();
    for words in ["--log t read", "--log t read --latest", "read --topic t"] {
        let output = scene.place.run_bare(&format!("--dir copy {words}"));
        assert!(output.stderr.contains("4, since a transaction was open"), "{}", output.stderr);
        assert!(output.success().ends_with("committed\n"), "{words}");
    }
}

#[test]
fn offsets_are_stable_and_lag_counts_to_the_end() {
    let scene = Scene::new();
    let offsets = |log: &Value| json!([log["next_offset"], log["append_offset"]]);
    for to in scene.targets() {
        let run = |words: &str| -> Value {
            let printed = scene.place.run(&format!("{words} --output json{to}")).success();
            serde_json::from_str(&printed).expect("JSON")
        };
        assert_eq!(offsets(&run("--log t info")), json!([4, 6]));
        assert_eq!(offsets(&run("topics describe t")["logs"][0]), json!([4, 6]));
        for (position, expected) in [("end", json!([4, 2])), ("5", json!([5, 1]))] {
            let cursor = run(&format!("--log t cursors set c {position}"));
            assert_eq!(json!([cursor["offset"], cursor["lag"]]), expected, "{position}{to}");
            run(&format!("groups reset g --topic t --to {position} --yes"));
            let moved = &run("groups describe g")["partitions"][0];
            assert_eq!(json!([moved["offset"], moved["lag"]]), expected, "{position}{to}");
        }
        assert!(
            scene.place.run(&format!("--log t info{to}")).success().contains("append offset: 6")
        );
    }
    assert_eq!(offsets(&get(&scene, "logs/t", 200)), json!([4, 6]));
}

#[test]
fn tailing_readers_say_why_they_wait_and_see_the_commit() {
    let mut scene = Scene::new();
    let mut readers = Vec::new();
    for (number, to) in scene.targets().iter().enumerate() {
        let cursor = format!("--log t read --cursor c{number}");
        for words in ["--log t read", "read --topic t", &cursor] {
            let mut child = scene.place.start(&format!("{words} --follow --count 5{to}"));
            let out = Lines::of(child.stdout.take().expect("a pipe"));
            let notes = Lines::of(child.stderr.take().expect("a pipe"));
            readers.push((child, out, notes));
        }
    }
    for (_, out, notes) in &readers {
        assert_eq!([out.next(), out.next()], ["plain", "committed"]);
        assert!(notes.next().contains(NOTE));
    }
    scene.producer.commit().expect("committed");
    for (mut child, out, notes) in readers {
        assert_eq!([out.next(), out.next()], ["open", "behind"]);
        signal(&child, Signal::TERM);
        assert!(wait(&mut child).success());
        assert_eq!(notes.0.iter().count(), 0);
    }
}

#[test]
fn http_shows_only_committed_records() {
    let scene = Scene::new();
    assert_eq!(get(&scene, "logs/t/records/1", 410)["code"], "aborted");
    get(&scene, "logs/t/records/4", 416);
    get(&scene, "logs/t/records?offset=7", 416);
    let page = get(&scene, "logs/t/records?tags=true", 200);
    assert_eq!((texts(&page), &page["next_offset"]), (json!(["plain", "committed"]), &json!(4)));
    assert_eq!(page["missing"], Value::Null, "an abort is no damage");
    let tag = page["records"][1]["tag"].as_str().expect("a tag");
    for query in [&format!("offset=4&previous={tag}"), "offset=5", "grep=aborted|open|behind"] {
        assert_eq!(texts(&get(&scene, &format!("logs/t/records?{query}"), 200)), json!([]));
    }
    let page = get(&scene, "topics/t/records", 200);
    assert_eq!((texts(&page), &page["more"]), (json!(["plain", "committed"]), &json!(false)));
    let between = page["resume"].as_str().expect("text").replace(".0-4", ".0-5");
    assert_eq!(texts(&get(&scene, &format!("topics/t/records?resume={between}"), 200)), json!([]));
}

#[test]
fn http_waits_through_aborted_records_for_a_commit() {
    let mut scene = Scene::new();
    // Offset 3 is aborted. A poll that it ended would be repeated at once, for as long as the transaction is open.
    let polls = ["application/x-ndjson", "application/json"]
        .map(|media_type| stream(&scene, "offset=3&wait=1m", media_type));
    let events = [(3, "id: 3", "open"), (5, "id: 4", "behind")].map(|(offset, id, value)| {
        let events = stream(&scene, &format!("offset={offset}&tags=true"), "text/event-stream");
        assert_eq!(events.next_with("id: "), id);
        (events, value)
    });
    scene.producer.commit().expect("committed");
    for poll in polls {
        assert!(poll.next_with("{").contains("open"));
    }
    for (events, value) in events {
        assert!(events.next_with("data: ").contains(value));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_reads_and_appends_beside_transactions() {
    let mut scene = Scene::new();
    let client = Client::lazy(&scene.server.grpc.to_string(), ClientConfig::default());
    let client = client.expect("an address").log(&LogName::new("t").expect("a name"));
    assert_eq!(client.read(Offset(1)).await.expect_err("aborted").code(), "aborted");
    assert_eq!(client.read(Offset(4)).await.expect_err("open").code(), "offset_out_of_range");
    assert_eq!(client.info(&[]).await.expect("a status").next, Offset(4));
    let expected_offset = Some(client.append_offset().await.expect("an offset"));
    let batch = Batch { records: vec![NewRecord::new("more")], expected_offset };
    assert_eq!(client.append(batch).await.expect("appended").first_offset, Offset(6));

    let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
    let mut streams = [3, 5].map(|from| client.records(Offset(from), options));
    let mut next = async |index: usize| {
        let chunk = tokio::time::timeout(PATIENCE, streams[index].next_chunk()).await;
        let chunk = chunk.expect("in time").expect("no error").expect("a chunk");
        (Vec::from_iter(chunk.records.iter().map(|record| record.offset.0)), chunk.next.0)
    };
    assert_eq!(next(0).await, (vec![], 4), "a stream reports progress through aborted records");
    scene.producer.abort().expect("aborted");
    assert_eq!(next(0).await, (vec![5, 6], 7));
    assert_eq!(next(1).await, (vec![5, 6], 7));
}
