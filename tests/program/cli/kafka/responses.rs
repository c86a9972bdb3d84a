//! The fields of responses that clients act on, as Apache Kafka sets them; and the trace that a rejection leaves.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use bytes::Buf;
use rustix::process::Signal;

use super::fields::{array, damage, string, take_string};
use super::{
    Client, FETCH, METADATA, ONE_PARTITION, PRODUCE, batch, place_with_topic, produce, record,
    request, serve,
};
use crate::cli::support::Place;

const LIST_OFFSETS: i16 = 2;
const CREATE_TOPICS: i16 = 19;
const DELETE_TOPICS: i16 = 20;
const INIT_PRODUCER_ID: i16 = 22;

/// A batch's attributes are at this position.
const ATTRIBUTES_AT: usize = 21;

impl Client {
    /// Returns the record batches of a fetch.
    fn fetch(&mut self, offset: i64, min_bytes: i32, max_wait_ms: i32) -> Vec<u8> {
        let limits = [-1, max_wait_ms, min_bytes, 1 << 20].map(i32::to_be_bytes).concat();
        let body = [&limits, &[0][..], ONE_PARTITION, &offset.to_be_bytes(), &[1; 4]].concat();
        let mut response = self.send(&request(FETCH, 4, &body)).response();
        assert_eq!(response[19..21], [0, 0], "no error");
        response.split_off(45)
    }

    /// Returns the error code, the timestamp and the offset.
    fn search(&mut self, timestamp: i64) -> (i16, i64, i64) {
        let body = [&[0xFF; 4], ONE_PARTITION, &timestamp.to_be_bytes()].concat();
        let response = self.send(&request(LIST_OFFSETS, 1, &body)).response();
        let mut rest = &response[ONE_PARTITION.len()..];
        (rest.get_i16(), rest.get_i64(), rest.get_i64())
    }

    /// Creates topics with one partition, this many replicas, and these settings. Returns the error codes.
    fn create(&mut self, names: &[&str], n_replicas: u8, settings: &[[&str; 2]]) -> Vec<i16> {
        let settings = array(settings.iter().map(|pair| pair.map(string).concat()));
        let topic = |name: &&str| {
            [&string(name)[..], &[0, 0, 0, 1, 0, n_replicas, 0, 0, 0, 0], &settings].concat()
        };
        let body = [array(names.iter().map(topic)), vec![0; 5]].concat();
        let response = self.send(&request(CREATE_TOPICS, 2, &body)).response();
        let mut rest = &response[4..];
        let codes = (0..rest.get_i32())
            .map(|_| (take_string(&mut rest), rest.get_i16(), take_string(&mut rest)).1);
        codes.collect()
    }
}

#[test]
fn a_rejected_batch_gets_the_start_offset_and_the_index_of_its_record() {
    let place = place_with_topic();
    place.run_with("--log t append", b"a\n").success();
    place.run("--log t truncate --before 1").success();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    assert_eq!(
        client.send(&produce(1, &batch(0, Some(0), &record(b'a')))).acknowledgement(),
        (0, 1)
    );
    let mut damaged = batch(0, None, &record(b'a'));
    damaged[67] = b'b';
    for (bad, expected) in [
        (batch(0, Some(5), &record(b'a')), (45, 1, None)),
        (batch(0, None, b"\0"), (87, 1, Some(0))),
        (damaged, (2, -1, None)),
    ] {
        // Version 8 has the same request as version 3.
        let response = client.send(&request(PRODUCE, 8, &produce(1, &bad)[18..])).response();
        let mut rest = &response[ONE_PARTITION.len()..];
        let code = rest.get_i16();
        assert_eq!([rest.get_i64(), rest.get_i64()], [-1, -1]);
        assert_eq!((code, rest.get_i64(), (rest.get_i32() == 1).then(|| rest.get_i32())), expected);
    }
}

#[test]
fn a_search_by_time_goes_by_the_producers_times() {
    let place = place_with_topic();
    let line = |time: i64| format!("{{\"text\":\"a\",\"created_ms\":{time}}}\n");
    // More records without a time than one step of the search reads.
    let lines = [line(-1).repeat(2000), line(5000), line(3000), line(-1), line(7000), line(-1)];
    place.run_with("--log t append --format json", lines.concat().as_bytes()).success();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    for (time, expected) in [
        (0, (0, 5000, 2000)),
        (5000, (0, 5000, 2000)),
        (5001, (0, 7000, 2003)),
        (7001, (0, -1, -1)),
        (-3, (0, 7000, 2003)),
        (-6, (35, -1, -1)),
    ] {
        assert_eq!(client.search(time), expected, "{time}");
    }
}

#[test]
fn min_bytes_counts_the_bytes_that_are_sent() {
    let place = place_with_topic();
    place.run_with("--log t append", &b"a\n".repeat(50)).success();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    let all = client.fetch(0, 1, 0);
    // If it waited, the client would time out.
    assert_eq!(client.fetch(0, all.len() as i32, 30_000), all);
    let started = Instant::now();
    assert_eq!(client.fetch(0, all.len() as i32 + 1, 500), all);
    assert!(started.elapsed() >= Duration::from_millis(400), "it hasn't waited");
}

#[test]
fn only_the_first_record_of_a_response_may_exceed_the_limit_of_its_partition() {
    let place = place_with_topic();
    place.run("logs create u").success();
    place.run_with("--log t append", b"first-record\n").success();
    place.run_with("--log u append", b"second-record\n").success();
    let serving = serve(&place);
    let limits = [-1, 0, 1, 1 << 20].map(i32::to_be_bytes).concat();
    for (max_bytes, has_second) in [(5_i32, false), (500, true)] {
        let partition = [&[0; 12][..], &max_bytes.to_be_bytes()].concat();
        let topics =
            array(["t", "u"].map(|name| [string(name), array([partition.clone()])].concat()));
        let fetch = request(FETCH, 4, &[&limits[..], &[0], &topics].concat());
        let response = Client::of(&serving).send(&fetch).response();
        let text = String::from_utf8_lossy(&response);
        assert_eq!(
            [text.contains("first-record"), text.contains("second-record")],
            [true, has_second]
        );
    }
}

#[test]
fn a_request_that_is_dropped_with_its_connection_is_counted() {
    let place = place_with_topic();
    fs::write(place.log().join("logs/catalog"), "damaged").expect("written");
    let serving = serve(&place);
    assert!(Client::of(&serving).send(&request(METADATA, 1, &[0xFF; 4])).is_closed());
    let mut http = TcpStream::connect(serving.http).expect("connected");
    http.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .expect("sent");
    let mut metrics = String::new();
    http.read_to_string(&mut metrics).expect("read");
    assert!(metrics.contains(r#"method="Metadata",code="BROKER_NOT_AVAILABLE"} 1"#), "{metrics}");
}

#[test]
fn an_abort_marker_stands_for_discarded_records_at_the_end() {
    let place = place_with_topic();
    for word in ["a\n", "last-word\n"] {
        place.run_with("--log t append", word.as_bytes()).success();
    }
    damage(&place, "last-word");
    place.run("--log t repair --yes --accept-loss").success();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    assert!(client.fetch(0, 1, 30_000).ends_with(&record(b'a')));
    let marker = client.fetch(1, 1, 30_000);
    assert_eq!(((&marker[..]).get_i64(), (&marker[ATTRIBUTES_AT..]).get_i16()), (1, 0x30));
    assert!(client.fetch(2, 1, 0).is_empty());
}

#[test]
fn topics_are_rejected_with_the_codes_of_kafka() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    assert_eq!(client.create(&["t"], 3, &[["cleanup.policy", "compact"]]), [36], "it exists");
    assert_eq!(client.create(&["u", "v", "u"], 1, &[]), [42, 0]);
    let body = [array([string("no name")]), vec![0; 4]].concat();
    assert!(client.send(&request(DELETE_TOPICS, 1, &body)).response().ends_with(&[0, 3]));
}

#[test]
fn rejections_are_logged_with_their_reasons_up_to_a_rate() {
    let place = Place::new();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    for _ in 0..30 {
        assert_eq!(client.create(&["u"], 1, &[["flush.us", "1"]]), [40]);
    }
    client.send(&request(METADATA, 1, &array([string("log")]))).response();
    client
        .send(&request(INIT_PRODUCER_ID, 0, &[string("billing"), vec![0; 4]].concat()))
        .response();
    // Asking whether a topic exists is no rejection.
    client.send(&request(METADATA, 4, &[array([string("absent")]), vec![0]].concat())).response();
    drop(client);
    let (_, said) = serving.stop(Signal::TERM);
    let n_lines = |words: [&str; 2]| {
        said.lines().filter(|line| words.iter().all(|it| line.contains(it))).count()
    };
    assert_eq!(n_lines(["topic u", "flush.us=1"]), 10, "{said}");
    assert_eq!(n_lines(["topic log", "--log-name"]), 1, "{said}");
    assert_eq!(n_lines(["transactional id billing", "transaction.timeout.ms"]), 1, "{said}");
    assert!(!said.contains("absent"), "{said}");
}

/// A zstd frame that declares a window of 2^`window_log` bytes. Each block repeats a zero for 128 KiB; the last one has
/// `rest`.
fn zstd_frame(window_log: u8, n_blocks: usize, rest: &[u8]) -> Vec<u8> {
    let header = [0x28, 0xB5, 0x2F, 0xFD, 0, (window_log - 10) << 3];
    let last = ((rest.len() as u32) << 3 | 1).to_le_bytes();
    [&header, &[0x02, 0, 0x10, 0].repeat(n_blocks)[..], &last[..3], rest].concat()
}

#[test]
fn zstd_may_declare_any_window_but_its_output_is_bounded() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    for (offset, window_log) in (0..).zip([27, 31, 40]) {
        let two_frames = [zstd_frame(window_log, 0, b""), zstd_frame(window_log, 0, &record(b'a'))];
        assert_eq!(
            client.send(&produce(1, &batch(4, None, &two_frames.concat()))).acknowledgement(),
            (0, offset)
        );
    }
    for bomb in [zstd_frame(31, 16_000, b""), zstd_frame(31, 100, b"").repeat(100)] {
        assert_eq!(client.send(&produce(1, &batch(4, None, &bomb))).acknowledgement(), (10, -1));
    }
    assert!(serving.peak_bytes() < 200 << 20, "{} bytes", serving.peak_bytes());
}

#[test]
fn a_batch_has_the_same_limit_with_and_without_compression() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    // Zeros are no records, which shows only if their length passes.
    for (more, code) in [(0, 87), (1, 10)] {
        let plain = batch(0, None, &vec![0; (16 << 20) + more]);
        let compressed = batch(4, None, &zstd_frame(27, 128, &vec![0; more]));
        for batch in [plain, compressed] {
            assert_eq!(client.send(&produce(1, &batch)).acknowledgement(), (code, -1));
        }
    }
}
