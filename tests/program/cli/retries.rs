//! Idempotent appends: each batch is stored once, however often it is sent and the server is killed.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use rustix::process::Signal;

use crate::cli::http::{call, try_call};
use crate::cli::support::{Place, RunOutput, promote};
use crate::serving::Serving;
use crate::waiting::wait_until;

#[test]
fn a_producer_is_held_to_its_sequence_and_epoch() {
    let place = Place::new();
    let server = place.serve();
    let append = |epoch: u32, sequence: u32, value, status| {
        let headers =
            [format!("X-Proglog-Epoch: {epoch}"), format!("X-Proglog-Sequence: {sequence}")];
        let headers = ["X-Proglog-Producer: p", &headers[0], &headers[1]];
        call(server.http, "POST /v1/records", &headers, value, status)
    };
    assert_eq!(append(0, 1, "b", 409)["code"], "producer_unknown");
    assert_eq!(append(0, 0, "a", 201)["first_offset"], 0);
    assert_eq!(append(0, 0, "a", 201)["duplicate"], true);
    assert_eq!(append(0, 0, "other", 422)["code"], "sequence_reused");
    assert_eq!(append(0, 2, "c", 409)["code"], "sequence_out_of_order");
    assert_eq!(append(1, 0, "b", 201)["first_offset"], 1);
    assert_eq!(append(0, 1, "c", 409)["code"], "producer_fenced");
    assert_eq!(place.run("read").success(), "a\nb\n");
}

#[test]
fn a_retry_whose_first_attempt_may_be_forgotten_is_rejected() {
    let place = Place::new();
    let headers = ["Idempotency-Key: k", "X-Proglog-Not-Before: 0"];
    let server = place.serve();
    call(server.http, "POST /v1/records", &headers, "a", 201);
    call(server.http, "POST /v1/log/truncate", &[], r#"{"before":1}"#, 200);
    server.stop(Signal::TERM);
    std::fs::remove_file(place.log().join("producers")).expect("a saved table");
    let server = place.serve();
    assert_eq!(
        call(server.http, "POST /v1/records", &headers, "a", 409)["code"],
        "producer_unknown"
    );
    assert_eq!(call(server.http, "POST /v1/records", &[], "b", 201)["first_offset"], 1);
}

/// With these flags a scan reaches two records, so only a saved table can know an older key.
const SHORT_SCAN: &str = "--dedup-bytes 256 --segment-bytes 1KiB";

/// Sends the same payment each time, and returns its offset.
fn pay(server: &Serving, log: &str) -> u64 {
    let request = format!("POST /v1/logs/{log}/records");
    let receipt = call(server.http, &request, &["Idempotency-Key: order-7"], "paid", 201);
    receipt["first_offset"].as_u64().expect("an offset")
}

/// Appends several segments of records without a producer.
fn fill(place: &Place, log: &str, flags: &str) {
    for _ in 0..4 {
        let lines = format!("{}\n", "x".repeat(99)).repeat(10);
        place.run_with(&format!("append --log {log} {flags}"), lines.as_bytes()).success();
    }
}

/// A stopped server whose log has the payment at offset 0. The default log is the only one of its directory.
fn paid(log: &str, signal: Signal) -> Place {
    let place = Place::new();
    if log != "@default" {
        place.run(&format!("logs create {log}")).success();
    }
    let server = place.serve_with(SHORT_SCAN);
    assert_eq!(pay(&server, log), 0);
    server.stop(signal);
    place
}

#[test]
fn a_key_outlives_stops_and_kills_and_other_records() {
    for log in ["@default", "named"] {
        for signal in [Signal::TERM, Signal::KILL] {
            let place = paid(log, signal);
            let server = place.serve_with(SHORT_SCAN);
            fill(&place, log, &format!("--server {}", server.grpc));
            server.stop(signal);
            assert_eq!(pay(&place.serve_with(SHORT_SCAN), log), 0, "TWICE in {log}, {signal:?}");
        }
    }
}

#[test]
fn a_key_outlives_the_commands_that_write_the_directory() {
    for log in ["@default", "named"] {
        let truncate = format!("truncate --log {log} --before end");
        for command in ["verify", "pack --compress", &truncate] {
            let place = paid(log, Signal::TERM);
            fill(&place, log, "--segment-bytes 1KiB");
            place.run(command).success();
            assert_eq!(pay(&place.serve_with(SHORT_SCAN), log), 0, "TWICE in {log}, {command}");
        }
    }
}

#[test]
fn a_key_outlives_a_backup_and_a_restore() {
    for log in ["@default", "named"] {
        let truncations =
            ["30", "end"].map(|before| format!("truncate --log {log} --before {before}"));
        for command in ["verify", "pack --compress", &truncations[0], &truncations[1]] {
            for is_served in [false, true] {
                let place = paid(log, Signal::TERM);
                fill(&place, log, "--segment-bytes 1KiB");
                place.run(command).success();
                let server = is_served.then(|| place.serve());
                let source = server.as_ref().map(|it| format!(" --server {}", it.grpc));
                place.run(&format!("backup copy{}", source.unwrap_or_default())).success();
                server.map(|server| server.stop(Signal::TERM));

                std::fs::remove_dir_all(place.log()).expect("removed");
                place.run("restore copy").success();
                promote(place.log());
                let offset = pay(&place.serve_with(SHORT_SCAN), log);
                assert_eq!(offset, 0, "TWICE in {log}, {command}, served: {is_served}");
            }
        }
    }
}

#[test]
fn a_log_without_producers_and_its_backup_get_no_table() {
    let place = Place::new();
    let server = place.serve_with(SHORT_SCAN);
    for _ in 0..40 {
        call(server.http, "POST /v1/records", &[], &"x".repeat(99), 201);
    }
    server.stop(Signal::TERM);
    assert!(!place.log().join("producers").exists(), "the server has saved a NEEDLESS table");
    place.run("truncate --before 30").success();
    place.run("backup copy").success();
    for dir in [place.log(), place.log().with_file_name("copy")] {
        assert!(!dir.join("producers").exists(), "a NEEDLESS table in {}", dir.display());
    }
}

/// Sends batch after batch of two records, and moves a cursor behind each.
struct Writer {
    log: &'static str,
    has_keys: bool,
    n_acknowledged: u64,
    cursor: u64,
}

impl Writer {
    /// Runs until the server is gone. It begins with retries: of the first key, and of the last four batches.
    fn run(&mut self, server: SocketAddr, progress: &AtomicU64) -> Option<()> {
        let log = self.log;
        let cursor = format!("/v1/logs/{}/cursors/c", self.log);
        let (_, stored) = try_call(server, &format!("GET {cursor}"), &[], "")?;
        assert!(stored["offset"].as_u64().unwrap_or(0) >= self.cursor, "LOST cursor: {stored}");
        let first_key = (self.has_keys && self.n_acknowledged > 0).then_some(0);
        for batch in first_key.into_iter().chain(self.n_acknowledged.saturating_sub(4)..) {
            let headers = match self.has_keys {
                true => format!("Idempotency-Key: {batch}"),
                false => format!("X-Proglog-Producer: p\r\nX-Proglog-Sequence: {}", 2 * batch),
            };
            let path = format!("POST /v1/logs/{log}/records?split=lines");
            let lines = format!("{}\n{}\n", 2 * batch, 2 * batch + 1);
            let (_, appended) = try_call(server, &path, &[&headers], &lines)?;
            assert_eq!(appended["first_offset"], 2 * batch, "TWICE or lost: {appended}");
            if batch < self.n_acknowledged {
                continue;
            }
            self.n_acknowledged = batch + 1;
            let body = format!(r#"{{"offset":{}}}"#, (2 * batch + 2).max(self.cursor));
            let (status, moved) = try_call(server, &format!("PUT {cursor}"), &[], &body)?;
            assert_eq!(status, 200, "{moved}");
            self.cursor = self.cursor.max(2 * batch + 2);
            progress.fetch_add(1, Ordering::Relaxed);
        }
        None
    }
}

/// Creates logs and deletes every second one, until the server is gone. Notes which ones are known to exist, or not to.
fn create_and_delete(
    server: SocketAddr,
    round: u64,
    exists: &mut BTreeMap<String, bool>,
) -> Option<()> {
    for number in 0.. {
        let path = format!("/v1/logs/{round}-{number}");
        assert_eq!(try_call(server, &format!("PUT {path}"), &[], "")?.0, 201);
        assert_eq!(try_call(server, &format!("POST {path}/records"), &[], "x")?.0, 201);
        if number % 2 == 0 {
            assert_eq!(try_call(server, &format!("DELETE {path}"), &[], "")?.0, 204);
        }
        exists.insert(path, number % 2 == 1);
    }
    None
}

/// A scan covers only two batches, so older ones are recognized by saved tables alone. `PROGLOG_KILLS` sets the number of kills.
#[test]
#[ignore = "slow; .ci/run runs it"]
fn kills_among_blind_retries_deletes_and_cursors_leave_each_batch_once() {
    let n_kills = std::env::var("PROGLOG_KILLS").map_or(12, |text| text.parse().expect("a number"));
    let place = Place::new();
    let mut random = fastrand::Rng::with_seed(1);
    place.run("logs create keys --segment-bytes 1KiB").success();
    place.run("logs create sequences --segment-bytes 1KiB").success();
    let mut writers = [("@default", true), ("keys", true), ("sequences", false)]
        .map(|(log, has_keys)| Writer { log, has_keys, n_acknowledged: 0, cursor: 0 });
    let mut exists = BTreeMap::new();
    for round in 0..n_kills {
        // An address of its own, so that no late request reaches the server of another test.
        let server = place.serve_with("--http-addr 127.0.44.2:0 --dedup-bytes 256");
        let progress = &AtomicU64::new(0);
        let http = server.http;
        let goal = random.u64(1..40);
        thread::scope(|scope| {
            let threads =
                writers.each_mut().map(|writer| scope.spawn(move || writer.run(http, progress)));
            let exists = &mut exists;
            scope.spawn(move || create_and_delete(http, round, exists));
            let has_failed = || threads.iter().any(|thread| thread.is_finished());
            wait_until("progress", || progress.load(Ordering::Relaxed) >= goal || has_failed());
            server.stop(Signal::KILL);
        });
    }
    let server = place.serve();
    for (path, exists) in exists {
        call(
            server.http,
            &format!("GET {path}/records/0"),
            &[],
            "",
            if exists { 200 } else { 404 },
        );
    }
    for Writer { log, n_acknowledged, .. } in writers {
        let read = place.run(&format!("--log {log} read --server {}", server.grpc)).success();
        let numbers =
            Vec::from_iter(read.lines().map(|line| line.parse::<u64>().expect("a number")));
        let is_whole = |n_batches: u64| numbers.iter().copied().eq(0..2 * n_batches);
        assert!(is_whole(n_acknowledged) || is_whole(n_acknowledged + 1), "{log}: {numbers:?}");
    }
    // A log is recovered at its first use.
    for log in call(server.http, "GET /v1/logs", &[], "", 200)["logs"].as_array().expect("a list") {
        let name = log["name"].as_str().expect("a name");
        call(server.http, &format!("GET /v1/logs/{name}"), &[], "", 200);
    }
    server.stop(Signal::TERM);
    place.run("verify --all").success();
}

#[test]
fn a_pipe_stores_each_line_once_through_kills_of_the_server() {
    let place = Place::new();
    place.run("logs create a").success();
    // No other test has this address, so none takes the port while the server is down.
    let mut server = place.serve_with("--grpc-addr 127.0.44.1:0");
    let grpc = server.grpc;
    let mut append = place.start(&format!("--log a append --server {grpc}"));
    let mut stdin = append.stdin.take().expect("a pipe");
    let mut expected = String::new();
    for round in 0..4 {
        let lines = String::from_iter((0..2000).map(|line| format!("{round} {line}\n")));
        stdin.write_all(lines.as_bytes()).expect("written");
        expected.push_str(&lines);
        let next = || call(server.http, "GET /v1/logs/a", &[], "", 200)["next_offset"].as_u64();
        wait_until("progress", || next() > Some(round * 2000));
        // The next line is in flight when the server dies.
        server.signal(Signal::STOP);
        stdin.write_all(b"in flight\n").expect("written");
        expected += "in flight\n";
        server.stop(Signal::KILL);
        server = place.serve_with(&format!("--grpc-addr {grpc}"));
    }
    drop(stdin);
    RunOutput::of(append.wait_with_output().expect("it ends")).success();
    assert!(place.run("--log a read").success() == expected, "TWICE or lost");
}
