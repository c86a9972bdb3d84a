//! A server's catalog: kills lose no appended commit, commands on the directory see them, and topics share writes.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use serde_json::{Value, json};

use crate::cli::http::{call, try_call};
use crate::cli::support::Place;
use crate::waiting::PATIENCE;

/// Sets a cursor of the log `a`, with `number` in a note of this length. Returns whether that was acknowledged.
fn commit(address: SocketAddr, cursor: &str, number: u64, n_bytes: usize) -> bool {
    let body = json!({"offset": 1, "note": format!("{number:0n_bytes$}")}).to_string();
    let response = try_call(address, &format!("PUT /v1/logs/a/cursors/{cursor}"), &[], &body);
    response.is_some_and(|(status, _)| status == 200)
}

/// The log `a` with two records, in a catalog that is large enough for a tail.
fn place_with_large_catalog() -> Place {
    let place = Place::new();
    place.run("logs create a").success();
    place.run_with("--log a append", b"one\ntwo\n").success();
    let server = place.serve();
    assert!((0..17).all(|number| commit(server.http, &format!("padding-{number}"), 0, 4000)));
    server.stop(Signal::TERM);
    place
}

fn has_tail(place: &Place) -> bool {
    let bytes = fs::read(place.log().join("logs/catalog")).expect("a catalog");
    let message_bytes = u32::from_be_bytes(*bytes.first_chunk().expect("a length"));
    bytes.len() > 8 + message_bytes.next_multiple_of(4) as usize
}

/// The number in the note of a cursor, from the output of `cursors list`.
fn number_in(listed: &str, cursor: &str) -> Option<u64> {
    let mut cursors = listed.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    cursors.find(|found| found["name"] == cursor)?["note"].as_str()?.parse().ok()
}

const LIST: &str = "--log a cursors list --output json";

#[test]
#[ignore = "slow; .ci/run runs it"]
fn kills_lose_no_acknowledged_commit() {
    let place = place_with_large_catalog();
    let acknowledged = [const { AtomicU64::new(0) }; 3];
    let mut n_with_tail = 0;
    for round in 0..8 {
        let server = place.serve();
        let address = server.http;
        let goal = acknowledged[0].load(Ordering::Relaxed) + 5 + 3 * round;
        thread::scope(|scope| {
            for (cursor, number) in acknowledged.iter().enumerate() {
                let next = move || number.load(Ordering::Relaxed) + 1;
                scope.spawn(move || {
                    while commit(address, &format!("c{cursor}"), next(), 1500) {
                        number.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            let deadline = Instant::now() + PATIENCE;
            while acknowledged[0].load(Ordering::Relaxed) < goal && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(1));
            }
            server.stop(Signal::KILL);
        });
        n_with_tail += u64::from(has_tail(&place));
        let listed = place.run(LIST).success();
        for (cursor, number) in acknowledged.iter().enumerate() {
            let number = number.load(Ordering::Relaxed);
            let found = number_in(&listed, &format!("c{cursor}")).unwrap_or(0);
            assert!((number..=number + 1).contains(&found), "LOST: {found} instead of {number}");
        }
    }
    assert!(n_with_tail > 0, "no kill has left a tail");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn commands_on_the_directory_see_the_tail_beside_a_server_and_after_its_kill() {
    for is_killed in [false, true] {
        let place = place_with_large_catalog();
        let mut server = Some(place.serve());
        let address = server.as_ref().expect("a server").http;
        assert!(commit(address, "padding-0", 1, 4000) && commit(address, "c", 7, 1));
        server.take_if(|_| is_killed).map(|server| server.stop(Signal::KILL));

        assert_eq!(number_in(&place.run(LIST).success(), "c"), Some(7), "LOST");
        assert!(place.run("logs list --output json").success().contains(r#""name":"a""#));
        place.run("verify --all").success();
        let copy = Place::new();
        place.run(&format!("backup {}", copy.log().display())).success();
        assert_eq!(number_in(&copy.run(LIST).success(), "c"), Some(7), "LOST");
        assert!(has_tail(&place) && !has_tail(&copy));

        assert_eq!(place.run("--log a read --cursor c").success(), "two\n");
        let server = server.unwrap_or_else(|| place.serve());
        assert!(commit(server.http, "d", 1, 1) && commit(server.http, "d", 2, 1));
        assert_eq!(call(server.http, "GET /v1/logs/a/cursors/c", &[], "", 200)["offset"], 2);
        assert!(has_tail(&place));
        server.stop(Signal::TERM);
        assert!(!has_tail(&place));
        assert_eq!(number_in(&place.run(LIST).success(), "d"), Some(2), "LOST");
    }
}

#[test]
fn a_commit_is_appended_to_a_small_catalog_too_and_survives_a_kill() {
    let place = Place::new();
    place.run("logs create a").success();
    place.run_with("--log a append", b"one\ntwo\n").success();
    let server = place.serve();
    assert!((1..=2).all(|number| commit(server.http, "c", number, 1)));
    server.stop(Signal::KILL);
    assert!(has_tail(&place), "the commit has REPLACED the file");
    assert_eq!(number_in(&place.run(LIST).success(), "c"), Some(2), "LOST");
}

#[test]
fn a_torn_change_is_ignored_and_the_next_writer_warns() {
    let place = place_with_large_catalog();
    let server = place.serve();
    assert!((1..=3).all(|number| commit(server.http, "c", number, 100)));
    server.stop(Signal::KILL);
    let path = place.log().join("logs/catalog");
    let mut bytes = fs::read(&path).expect("a catalog");

    *bytes.last_mut().expect("a byte") ^= 1;
    fs::write(&path, &bytes).expect("written");
    assert_eq!(place.run(LIST).exit, Some(3));

    fs::write(&path, &bytes[..bytes.len() - 10]).expect("written");
    assert_eq!(number_in(&place.run(LIST).success(), "c"), Some(2));
    let created = place.run("logs create b");
    assert!(created.stderr.contains("torn change"), "{}", created.stderr);
    assert!(!has_tail(&place));
}

/// Sends a request of Kafka's protocol in version 2, about the topic `t`. Returns its error code.
fn call_kafka(address: SocketAddr, api: u8, fields: &[u8], code_from_end: usize) -> [u8; 2] {
    let request = [&[0, api, 0, 2, 0, 0, 0, 0, 0, 0], &b"\0\0\0\x01\0\x01t"[..], fields].concat();
    let mut stream = TcpStream::connect(address).expect("connected");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let n_bytes = (request.len() as u32).to_be_bytes();
    stream.write_all(&[&n_bytes[..], &request].concat()).expect("sent");
    let mut n_bytes = [0; 4];
    stream.read_exact(&mut n_bytes).expect("a response");
    let mut response = vec![0; u32::from_be_bytes(n_bytes) as usize];
    stream.read_exact(&mut response).expect("a response");
    *response[response.len() - code_from_end..].first_chunk().expect("a code")
}

#[test]
fn the_partitions_of_a_topic_share_the_writes_of_the_catalog() {
    const N_PARTITIONS: u32 = 300;
    let place = Place::new();
    let server = place.serve_with("--kafka-addr 127.0.0.1:0");
    let address = server.kafka.expect("a listener");
    let n_names = || fs::read_dir(place.log().join("logs")).expect("a folder").count();
    let topic = [&N_PARTITIONS.to_be_bytes()[..], &[0xFF; 2], &[0; 8 + 4 + 1]].concat();
    assert_eq!(call_kafka(address, 19, &topic, 4), [0, 0]);
    assert_eq!(n_names(), 1 + N_PARTITIONS as usize);
    assert_eq!(call_kafka(address, 20, &[0; 4], 2), [0, 0]);
    assert_eq!(n_names(), 2, "only the catalog and the ids of the deleted logs stay");
    assert_eq!(place.run("logs list --output json").success().lines().count(), 1);
    // Most of these bytes are messages. With a write for each log, there would be 2 MB.
    let n_bytes = bytes_written(server.pid());
    assert!(n_bytes < 300_000, "{n_bytes} bytes");
}

fn bytes_written(pid: Pid) -> u64 {
    let io = fs::read_to_string(format!("/proc/{}/io", pid.as_raw_nonzero())).expect("read");
    io.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse().ok()).expect("a count")
}

#[test]
fn changes_of_topics_and_logs_do_not_rewrite_the_catalog_and_outlive_a_kill() {
    let place = place_with_large_catalog();
    let server = place.serve();
    // A server's first change replaces the file.
    assert!(commit(server.http, "c", 1, 1));
    let before = bytes_written(server.pid());
    for (request, body, status) in [
        ("PUT /v1/topics/kept", r#"{"partitions":2}"#, 201),
        ("PATCH /v1/topics/kept", r#"{"partitions":3,"retain_bytes":1000000}"#, 200),
        ("PUT /v1/topics/gone", r#"{"partitions":2}"#, 201),
        ("DELETE /v1/topics/gone", "", 204),
        ("PUT /v1/logs/single", "{}", 201),
        ("PATCH /v1/logs/single", r#"{"retain_bytes":1000000}"#, 200),
        ("DELETE /v1/logs/single", "", 204),
    ] {
        let response = try_call(server.http, request, &[], body);
        assert_eq!(response.map(|(status, _)| status), Some(status), "{request}");
    }
    // The catalog has more than 68,000 bytes.
    let n_bytes = bytes_written(server.pid()) - before;
    assert!(n_bytes < 30_000, "{n_bytes} bytes");
    server.stop(Signal::KILL);
    assert!(has_tail(&place));
    let listed = place.run("logs list --output json").success();
    let kept = listed.lines().filter(|log| log.contains("kept") && log.contains("1000000"));
    assert_eq!((kept.count(), listed.lines().count()), (3, 5), "LOST: {listed}");
    assert_eq!(fs::read_dir(place.log().join("logs")).expect("a folder").count(), 6);
}
