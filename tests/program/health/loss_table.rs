//! No position hides a loss, whether it is an offset or a time.
//!
//! Each topic has eight records, two in a segment. Record N is from N times ten minutes after noon.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use rustix::process::Signal;

use super::scrub::{NEVER, flip, position_of};
use super::support::dir_of;
use crate::cli::support::Place;
use crate::servers::Servers;
use crate::serving::Serving;

/// The topics, each with the segment that it loses. `flipped` has a damaged record 3 instead, and the loss of `accepted`
/// is accepted.
const LOSSES: [(&str, Option<u64>); 5] = [
    ("first", Some(0)),
    ("middle", Some(2)),
    ("flipped", None),
    ("last", Some(6)),
    ("accepted", Some(2)),
];

/// A range as offsets, the same range as minutes after noon, and the exit code of reading that part of each
/// topic.
const READS: [(&str, (u32, u32), [i32; 5]); 8] = [
    (":8", (0, 75), [0, 3, 3, 3, 0]),
    (":3", (0, 25), [0, 3, 3, 0, 0]),
    ("3:4", (25, 35), [0, 3, 3, 0, 0]),
    ("5:7", (45, 65), [0, 0, 0, 3, 0]),
    ("7:8", (65, 75), [0, 0, 0, 3, 0]),
    // The readable neighbours prove that no lost record is from these times.
    (":1", (0, 10), [0, 0, 0, 0, 0]),
    ("5:5", (41, 50), [0, 0, 0, 0, 0]),
    ("3:3", (25, 25), [0, 0, 0, 0, 0]),
];

/// The exit codes of a search in each topic. These logs are too small for a time index, so any record from the start of
/// the span on may be a late one within it.
const fn exits_of_search(first: u32, end: u32) -> [i32; 5] {
    match first {
        _ if first == end => [0; 5],
        ..40 => [0, 3, 3, 3, 0],
        _ => [0, 0, 0, 3, 0],
    }
}

fn time(minutes: u32) -> String {
    format!("2026-01-31T{}:{:02}:00Z", 12 + minutes / 60, minutes % 60)
}

fn record(number: u32) -> String {
    format!("{{\"text\":\"record {number}{:400}\",\"timestamp\":\"{}\"}}\n", "", time(number * 10))
}

fn with_losses(losses: &[(&str, Option<u64>)]) -> Place {
    let place = Place::new();
    let records = String::from_iter((0..8).map(record));
    for (topic, _) in losses {
        place.run(&format!("topics create {topic} --segment-bytes 1KiB")).success();
        let append = format!("append --log {topic} --format json --batch-records 1");
        place.run_with(&append, records.as_bytes()).success();
    }
    assert_eq!(place.serve().stop(Signal::TERM).0, Some(0));

    for (topic, segment) in losses {
        let dir = dir_of(&place.log(), topic);
        let Some(base) = segment else {
            let store = dir.join("2.store");
            flip(&store, position_of(&store, b"record 3").expect("the record"));
            continue;
        };
        for kind in ["store", "index"] {
            fs::remove_file(dir.join(format!("{base}.{kind}"))).expect("removed");
        }
    }
    place
}

/// Whether a request ends with a complete, successful response.
fn succeeds(server: &Serving, line: &str, body: &str) -> bool {
    let mut stream = TcpStream::connect(server.http).expect("a connection");
    let head = "Host: localhost\r\nConnection: close\r\nContent-Type: application/json";
    write!(stream, "{line} HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .expect("sent");
    let mut response = String::new();
    let has_ended = stream.read_to_string(&mut response).is_ok();
    let is_cut =
        response.contains("transfer-encoding: chunked") && !response.ends_with("0\r\n\r\n");
    has_ended && !is_cut && response.starts_with("HTTP/1.1 200")
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_read_fails_if_it_may_lack_a_record_whose_loss_nobody_has_accepted() {
    let place = with_losses(&LOSSES);
    place.run("repair --topic accepted --yes --accept-loss").success();
    let server = place.serve_with(NEVER);

    for (row, (offsets, (first, end), exits)) in READS.into_iter().enumerate() {
        for (index, (topic, _)) in LOSSES.into_iter().enumerate() {
            let exit = exits[index];
            let search_exit = exits_of_search(first, end)[index];
            let span = format!("@{}:{}", time(first), time(end));
            let by_time = format!("--log {topic} --offset {span}");
            let to = format!("--server {}", server.grpc);
            let mut reads = vec![
                (format!("{by_time} {to}"), search_exit),
                (by_time.clone(), search_exit),
                (format!("{by_time} --cursor c{row} {to}"), exit),
            ];
            // The damaged record 3 may be older than minute 25, but it isn't among these offsets.
            if (topic, offsets) != ("flipped", ":3") {
                reads.push((format!("--log {topic} --offset {offsets}"), exit));
            }
            // The other ways to read get the spans that end in a lost segment.
            if [":3", "5:7"].contains(&offsets) {
                reads.push((format!("{by_time} --skip-corrupt"), search_exit));
                reads.push((format!("--topic {topic} --offset {span}"), search_exit));
                reads.push((format!("--topic {topic} --offset {span} --group g{row} {to}"), exit));
            }

            for (read, exit) in reads {
                let said = place.run(&format!("read {read}"));
                assert_eq!(said.exit, Some(exit), "{read}: {}", said.stderr);
                let is_outside = |number: u32| !(first..end).contains(&(number * 10));
                let is_printed = |number: u32| said.stdout.contains(&format!("record {number}"));
                assert!(!(0..8).any(|number| is_outside(number) && is_printed(number)), "{read}");
            }
            for kind in ["logs", "topics"] {
                let line = format!("GET /v1/{kind}/{topic}/records?offset={span}");
                assert_eq!(succeeds(&server, &line, ""), search_exit == 0, "{line}");
            }
        }
    }
}

#[test]
fn a_time_accepts_a_lost_start_only_if_a_surviving_record_is_older() {
    let ways = ["directory", "topic", "grpc", "http"];
    let place = with_losses(&ways.map(|way| (way, Some(0))));

    // The lost records are from minutes 0 and 10, but only record 2 from minute 20 can prove their age.
    for (minutes, exit) in [(0, 3), (15, 3), (20, 3), (21, 0)] {
        let before = format!("@{}", time(minutes));
        for flags in ["--log directory", "--topic topic"] {
            let said = place.run(&format!("truncate {flags} --before {before}"));
            assert_eq!(said.stderr.contains("doesn't accept their loss"), exit == 3, "{flags}");
            said.success();
        }
        let server = place.serve();
        let remote = format!("truncate --log grpc --before {before} --server {}", server.grpc);
        place.run(&remote).success();
        let body = format!("{{\"before\":\"{before}\"}}");
        assert!(succeeds(&server, "POST /v1/topics/http/truncate", &body));
        assert_eq!(server.stop(Signal::TERM).0, Some(0));

        for way in ways {
            let verdict = place.run(&format!("verify --log {way}")).exit;
            assert_eq!(verdict, Some(exit), "{way}, minute {minutes}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_gets_the_end_of_a_span_from_a_peer_if_its_own_records_are_damaged() {
    let servers = Servers::start_with(&[NEVER]).await;
    let json = "Content-Type: application/x-ndjson\r\n";
    let records = String::from_iter((0..8).map(record));
    let leader = servers.leader().await;
    let appended = servers.call(leader, "POST /v1/records", json, &records).await;
    assert_eq!(appended.as_ref().map(|(status, _)| *status), Some(201), "{appended:?}");
    servers.wait_for_status(0, "/v1/records/7", 200).await;

    let store = servers.log_dir(0).join("0.store");
    for text in [b"record 2", b"record 3", b"record 4"] {
        flip(&store, position_of(&store, text).expect("the record"));
    }
    let read = format!("read --offset :@{} --format %o", time(35));
    assert_eq!(servers.run(0, &read).await.as_deref(), Ok("0\n1\n2\n3\n"));
}
