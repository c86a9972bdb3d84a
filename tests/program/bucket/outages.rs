//! A bucket that fails, hangs, has lost a pack or is left out. Only reads of evicted records notice, and none of them
//! is told that its offset is out of range.

use std::io::Write;
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use proglog::service::Offset;
use proglog::testing::wire::v1::ConsumeRequest;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;
use tonic::Code;

use super::consumers::poll;
use super::support::{
    ALL, JSON_BODY, LOCAL, Server, TOPIC, assert_fails, exit, just_before, just_before_ms, lines,
    printed, value,
};
use crate::broker::support::{block_on, until};
use crate::kafka::{Commit, EARLIEST, Member, code};

const KAFKA_STORAGE_ERROR: i16 = 56;

/// Less than the 25 s after which a read stops waiting for the bucket.
const NO_WAIT: Duration = Duration::from_secs(20);

/// Asserts that each way to read an evicted record fails with this HTTP status, stable code and error code of Kafka.
#[track_caller]
fn assert_cold_reads_fail(server: &Server, (status, stable_code, kafka_code): (u16, &str, i16)) {
    let by_time = format!("?offset={}", just_before(3));
    for rest in ["/3", "", "?offset=3:5", "?key=key-1", &by_time] {
        let (actual, problem) = server.get(&format!("/v1/logs/t/records{rest}"));
        assert_eq!((actual, problem["code"].as_str()), (status, Some(stable_code)), "{rest}");
    }
    let read = block_on(async { server.client().read(Offset(3)).await });
    assert_eq!(read.expect_err("no record").code(), stable_code);
    assert_eq!(poll(&mut server.kafka(), 3), Err(kafka_code));
    assert_eq!(server.kafka().offset_at(TOPIC, just_before_ms(3)), Err(kafka_code));
    assert_eq!(server.on_server("--log t read --offset 10").success(), lines(LOCAL));
}

#[track_caller]
fn assert_unavailable(server: &Server) {
    assert_cold_reads_fail(server, (503, "bucket_unavailable", KAFKA_STORAGE_ERROR));
}

#[test]
fn a_failing_bucket_is_unavailable_until_it_is_back() {
    let server = Server::with_evicted();
    assert!(server.call("POST /v1/records", "Content-Type: text/plain\r\n", "a").0 < 300);
    server.flush();
    server.deny_access();
    let consumed = block_on(async {
        let client = LogClient::connect(format!("http://{}", server.servers.grpc[0])).await;
        client.expect("connected").consume(ConsumeRequest { offset: 0 }).await
    });
    assert_eq!(consumed.expect_err("no record").code(), Code::Unavailable);
    assert_fails(server.on_server("--log t read --retry-for 0s"), exit::FAILED, "bucket status");

    server.s3.set_faults(|_, _| None);
    assert_eq!(server.on_server("--log t read").success(), lines(ALL), "the client retries");
}

#[test]
fn each_interface_says_that_the_bucket_is_unavailable() {
    let mut server = Server::with_evicted();
    server.deny_access();
    assert_unavailable(&server);

    // After a restart the manifest is missing, too.
    server.servers.end(0, Signal::KILL);
    server.start_again();
    assert_unavailable(&server);
}

#[test]
fn a_server_without_its_bucket_keeps_the_evicted_records() {
    let mut server = Server::stopped_with_evicted();
    let flags = std::mem::take(&mut server.servers.flags[0]);
    server.start_again();
    assert_unavailable(&server);
    assert_fails(server.on_server("--log t read --retry-for 0s"), exit::FAILED, "without --bucket");
    assert_fails(server.on_server("bucket status"), exit::PRECONDITION, "without --bucket");
    server.append(15..17);
    server.stop();

    server.servers.flags[0] = flags;
    server.start_again();
    server.flush();
    assert_eq!(server.on_server("--log t read").success(), lines(0..17));
}

#[test]
fn a_lost_pack_is_corrupt() {
    let server = Server::with_evicted();
    server.packs().iter().for_each(|pack| server.s3.remove(pack));
    assert_cold_reads_fail(&server, (500, "corrupt", code::CORRUPT_MESSAGE));
    assert_fails(server.on_server("--log t read"), exit::DAMAGED, "has lost this pack");

    let skipping = server.on_server("--log t read --skip-corrupt --offset 2");
    assert!(skipping.stderr.contains("has lost this pack"), "{}", skipping.stderr);
    assert_eq!((skipping.exit, skipping.stdout), (Some(exit::DAMAGED), lines(LOCAL)));
}

#[test]
fn a_server_whose_bucket_is_gone_begins_anew_once_it_has_given_up_its_evicted_records() {
    let mut server = Server::stopped_with_evicted();
    server.s3.names().iter().for_each(|name| server.s3.remove(name));
    let url = server.s3.url("anew");
    let flag = server.servers.flags[0].iter_mut().find(|flag| **flag == server.url);
    flag.expect("the URL").clone_from(&url);
    server.start_again();
    assert_unavailable(&server);
    assert_fails(
        server.on_server("bucket flush"),
        exit::PRECONDITION,
        "lacks this server's backup",
    );

    server.on_server("--log t truncate --before 10").success();
    server.flush();
    assert_eq!(server.on_server("--log t read").success(), lines(LOCAL));
    server.run(&format!("bucket verify {url}")).success();
}

#[test]
fn the_log_start_is_the_first_offset_everywhere_without_the_bucket() {
    let mut server = Server::with_evicted();
    assert_eq!(server.kafka().delete_records(TOPIC, 2), Ok(2));
    server.kafka().commit(&Member::outside("g"), Commit::new(TOPIC, 0, 3)).expect("committed");
    server.stop();
    server.deny_access();
    server.start_again();

    for (path, pointer) in [
        ("/v1/logs/t", "/lowest_offset"),
        ("/v1/logs", "/logs/1/lowest_offset"),
        ("/v1/topics/t", "/logs/0/lowest_offset"),
        ("/v1/groups/g", "/partitions/0/lowest_offset"),
    ] {
        assert_eq!(server.document(path).pointer(pointer), Some(&2.into()), "{path}");
    }
    let group = server.document("/v1/groups/g");
    assert_eq!((&group["lag"], &group["behind_retention"]), (&12.into(), &false.into()));
    let info = printed(server.on_server("--log t --output json info"));
    let offsets = ["lowest_offset", "first_local_offset", "records"].map(|name| info[name].clone());
    assert_eq!(offsets, [2, 10, 13]);
    assert_eq!(server.kafka().offset_at(TOPIC, EARLIEST), Ok(2));
    let (_, metrics) = server.call("GET /metrics", "", "");
    for series in [
        "proglog_lowest_offset{log=\"t\"} 2",
        "proglog_group_lag_records{group=\"g\",topic=\"t\"} 12",
        "proglog_group_behind_retention{group=\"g\",topic=\"t\"} 0",
    ] {
        assert!(metrics.lines().any(|line| line.trim_end_matches(".0") == series), "{series}");
    }

    let (status, problem) = server.get("/v1/logs/t/records/1");
    assert_eq!((status, &problem["lowest"]), (410, &2.into()), "{problem}");
    assert_eq!(server.get("/v1/logs/t/records/15").1["lowest"], 2);
    assert_eq!(server.kafka().fetch(TOPIC, 1), Err(code::OFFSET_OUT_OF_RANGE));
}

#[test]
fn readers_that_wait_for_the_bucket_hold_up_no_other_request() {
    let n_permits = 2 * thread::available_parallelism().map_or(2, usize::from);
    let n_readers = 2 * n_permits;
    let server = Server::start();
    server.kafka().grow_topic(TOPIC, 1 + n_readers as i32).expect("grown");
    let paths = Vec::from_iter((1..=n_readers).map(|index| format!("/v1/logs/t~{index}/records")));
    for path in &paths {
        assert!(server.call(&format!("POST {path}"), "Content-Type: text/plain\r\n", "a").0 < 300);
    }
    server.flush();
    server.append(0..1);
    server.hang_downloads();

    let n_earlier = server.s3.requests().len();
    let begun = Instant::now();
    let address = &server.servers.http[0];
    let _readers = Vec::from_iter(paths.iter().map(|path| {
        let mut reader = TcpStream::connect(address).expect("connected");
        write!(reader, "GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").expect("sent");
        reader
    }));
    // A server has at most 32 downloads at a time.
    let has_downloads = || server.s3.requests().len() >= n_earlier + n_permits.min(32);
    until("the downloads", || has_downloads().then_some(()));
    server.append(1..2);
    assert_eq!(server.document("/v1/logs/t/records")["records"][1]["text"], value(1));
    assert_eq!(server.on_server("--log t~0 read").success(), lines(0..2));
    assert!(begun.elapsed() < NO_WAIT, "BLOCKED: a local read has waited for the bucket");
}

/// Such an append compares the newest keys of the topic with its partitioner.
#[test]
fn an_append_by_key_does_not_wait_for_the_bucket() {
    let server = Server::with_evicted();
    server.flush();
    server.kafka().grow_topic(TOPIC, 2).expect("grown");
    server.hang_downloads();
    let begun = Instant::now();
    let records = r#"{"records":[{"key":"k","text":"a"}]}"#;
    let (status, body) = server.call("POST /v1/topics/t/records", JSON_BODY, records);
    assert!(status < 300, "{body}");
    std::fs::write(server.path("input"), "b\n").expect("written");
    server.on_server("append --topic t --key k input").success();
    assert!(begun.elapsed() < NO_WAIT, "an append has waited for the bucket");
}
