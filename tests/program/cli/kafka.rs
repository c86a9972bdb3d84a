//! Kafka's protocol by hand: what stock clients don't send, or not on demand. `tests/system/kafka/run` runs those.

mod fields;
mod groups;
mod responses;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::{Buf, BufMut};
use rustix::process::Signal;

use crate::cli::support::Place;
use crate::interruptions::uninterrupted;
use crate::serving::Serving;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const METADATA: i16 = 3;
const API_VERSIONS: i16 = 18;

/// An array with the topic `t`, and in that one with its partition 0.
const ONE_PARTITION: &[u8] = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0";

fn serve(place: &Place) -> Serving {
    place.serve_with("--kafka-addr 127.0.0.1:0")
}

fn place_with_topic() -> Place {
    let place = Place::new();
    place.run("logs create t").success();
    place
}

fn request(api: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let header = [&api.to_be_bytes()[..], &version.to_be_bytes(), b"\0\0\0\x07\0\x04test"].concat();
    [&((header.len() + body.len()) as u32).to_be_bytes()[..], &header, body].concat()
}

/// One record with a value of one byte.
fn record(value: u8) -> Vec<u8> {
    vec![14, 0, 0, 0, 1, 2, value, 0]
}

/// A batch of one record, of an idempotent producer if it has a sequence.
fn batch(attributes: i16, sequence: Option<i32>, records: &[u8]) -> Vec<u8> {
    let mut checked = attributes.to_be_bytes().to_vec();
    checked.put_bytes(0, 20);
    checked.put_i64(sequence.map_or(-1, |_| 42));
    checked.put_i16(0);
    checked.put_i32(sequence.unwrap_or(-1));
    checked.put_i32(1);
    checked.put_slice(records);
    let mut batch = vec![0; 8];
    batch.put_u32(checked.len() as u32 + 9);
    batch.put_slice(b"\0\0\0\0\x02");
    batch.put_u32(crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &checked) as u32);
    [batch, checked].concat()
}

fn produce(acks: i16, batch: &[u8]) -> Vec<u8> {
    let head = [b"\xFF\xFF", &acks.to_be_bytes()[..], &[0; 4], ONE_PARTITION].concat();
    request(PRODUCE, 3, &[&head, &(batch.len() as u32).to_be_bytes()[..], batch].concat())
}

struct Client(TcpStream);

impl Client {
    fn of(serving: &Serving) -> Client {
        let stream = TcpStream::connect(serving.kafka.expect("a listener")).expect("connected");
        stream.set_read_timeout(Some(Duration::from_secs(20))).expect("set");
        Client(stream)
    }

    fn send(&mut self, bytes: &[u8]) -> &mut Client {
        self.0.write_all(bytes).expect("sent");
        self
    }

    /// The next response, after its correlation id.
    fn response(&mut self) -> Vec<u8> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length).expect("a response");
        let mut response = vec![0; u32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut response).expect("a whole response");
        response.split_off(4)
    }

    /// The error code and the offset in the next response to `produce`.
    fn acknowledgement(&mut self) -> (i16, i64) {
        let response = self.response();
        let mut rest = response.strip_prefix(ONE_PARTITION).expect("the partition");
        (rest.get_i16(), rest.get_i64())
    }

    fn is_closed(&mut self) -> bool {
        uninterrupted(|| self.0.read(&mut [0])).expect("no timeout") == 0
    }
}

#[test]
fn five_retried_batches_get_their_first_offsets_also_after_a_kill() {
    let place = place_with_topic();
    let numbered = |number: i32| produce(-1, &batch(0, Some(number), &record(b'a' + number as u8)));
    let in_flight: Vec<u8> = (0..5).flat_map(numbered).collect();
    for _ in 0..2 {
        let serving = serve(&place);
        for _ in 0..2 {
            let mut client = Client::of(&serving);
            client.send(&in_flight);
            for offset in 0..5 {
                assert_eq!(client.acknowledgement(), (0, offset), "a retry isn't recognized");
            }
        }
        assert_eq!(Client::of(&serving).send(&numbered(6)).acknowledgement(), (45, -1));
        serving.stop(Signal::KILL);
    }
    assert_eq!(place.run("--log t read").success(), "a\nb\nc\nd\ne\n");
}

#[test]
fn a_batch_does_not_overtake_a_failed_one_of_a_forgotten_producer() {
    let place = place_with_topic();
    place.run_with("--log t append", b"a\n").success();
    place.run("--log t truncate --before 1").success();
    let serving = serve(&place);
    // In one request, both are certainly in flight together.
    let failing = batch(0, Some(5), b"");
    let next = batch(0, Some(6), &record(b'b'));
    let mut body = b"\xFF\xFF\xFF\xFF\0\0\0\0\0\0\0\x01\0\x01t\0\0\0\x02".to_vec();
    for batch in [&failing, &next] {
        body.put_i32(0);
        body.put_u32(batch.len() as u32);
        body.put_slice(batch);
    }
    let mut client = Client::of(&serving);
    let response = client.send(&request(PRODUCE, 3, &body)).response();
    let codes = [15, 37].map(|at| (&response[at..]).get_i16());
    assert_eq!(codes, [87, 45]);
    assert_eq!(client.send(&produce(-1, &next)).acknowledgement(), (0, 1), "alone, it is accepted");
}

#[test]
fn a_batch_does_not_overtake_a_failed_one_in_a_new_log() {
    let place = place_with_topic();
    let serving = serve(&place);
    let first = batch(0, Some(0), &record(b'a'));
    let second = produce(-1, &batch(0, Some(1), &record(b'b')));
    let mut damaged = first.clone();
    damaged[67] = b'#';
    let mut client = Client::of(&serving);
    client.send(&[produce(-1, &damaged), second.clone()].concat());
    assert_eq!(client.acknowledgement(), (2, -1));
    assert_eq!(client.acknowledgement(), (45, -1), "OVERTAKEN");
    // A large batch may still be on its way when the one before it is rejected.
    assert_eq!(client.send(&produce(-1, &damaged)).acknowledgement(), (2, -1));
    assert_eq!(client.send(&second).acknowledgement(), (45, -1), "OVERTAKEN");
    client.send(&[produce(-1, &first), second].concat());
    assert_eq!([client.acknowledgement(), client.acknowledgement()], [(0, 0), (0, 1)]);
}

#[test]
fn a_producer_goes_on_when_its_topic_was_created_again() {
    let place = place_with_topic();
    let serving = serve(&place);
    let numbered = |number: i32| produce(-1, &batch(0, Some(number), &record(b'a' + number as u8)));
    let mut client = Client::of(&serving);
    assert_eq!(client.send(&numbered(0)).acknowledgement(), (0, 0));
    for command in ["logs delete t --yes", "logs create t"] {
        place.run(&format!("{command} --server {}", serving.grpc)).success();
    }
    client.send(&[numbered(1), numbered(2)].concat());
    assert_eq!([client.acknowledgement(), client.acknowledgement()], [(0, 0), (0, 1)]);
    assert_eq!(client.send(&numbered(0)).acknowledgement(), (45, -1), "it was never stored here");
}

#[test]
fn a_malformed_request_closes_only_its_connection() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut other = Client::of(&serving);
    let good = produce(1, &batch(0, None, &record(b'a')));
    for (number, bad) in (0..).zip([
        request(METADATA, 1, b"\x7F\xFF\xFF\xFF"),
        request(METADATA, 1, b"\0\0\0\x01\0\x01\xFF"),
        request(METADATA, 99, b""),
        request(FETCH, 4, b"\0"),
        request(33, 0, b""),
        b"\0\0\0\0".to_vec(),
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
    ]) {
        let mut client = Client::of(&serving);
        assert_eq!(client.send(&[&good[..], &bad].concat()).acknowledgement(), (0, 2 * number));
        assert!(client.is_closed(), "{bad:?}");
        assert_eq!(other.send(&good).acknowledgement(), (0, 2 * number + 1));
    }
    drop(other);
    let (exit, said) = serving.stop(Signal::TERM);
    assert!(exit == Some(0) && said.contains("exceeds the bytes that remain"), "{said}");
}

#[test]
fn a_length_without_its_request_takes_no_memory_from_others() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut stalled = [(); 3].map(|()| Client::of(&serving));
    for client in &mut stalled {
        client
            .send(&[&request(API_VERSIONS, 0, b"")[..], &(31_u32 << 20).to_be_bytes()].concat())
            .response();
    }
    let long = produce(1, &batch(0, None, &vec![0; 4 << 20]));
    assert_eq!(Client::of(&serving).send(&long).acknowledgement(), (87, -1));
}

#[test]
fn a_bad_batch_is_rejected_in_bounded_memory() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(&[0; 1 << 20]).expect("compressed");
    let mut damaged = batch(0, None, &record(b'a'));
    let mut old = batch(0, None, &record(b'a'));
    damaged[67] = b'b';
    old[16] = 1;
    let mut client = Client::of(&serving);
    for (bad, code) in [
        (damaged, 2),
        (old, 43),
        (batch(0x10, None, &record(b'a')), 53),
        (batch(0, None, &record(b'a').repeat(2)), 87),
        (batch(1, None, &gzip.finish().expect("compressed").repeat(1000)), 10),
        (batch(2, None, b"\xFF\xFF\xFF\xFF\x07"), 10),
        (batch(5, None, b""), 76),
    ] {
        assert_eq!(client.send(&produce(1, &bad)).acknowledgement(), (code, -1));
    }
    assert!(serving.peak_bytes() < 200 << 20, "{} bytes", serving.peak_bytes());
    assert_eq!(place.run("--log t read").success(), "");
}

#[test]
fn without_acks_there_is_no_response_and_an_error_closes_the_connection() {
    let place = place_with_topic();
    let serving = serve(&place);
    let mut client = Client::of(&serving);
    let good = batch(0, None, &record(b'a'));
    assert_eq!(client.send(&produce(0, &good)).send(&produce(1, &good)).acknowledgement(), (0, 1));
    assert!(client.send(&produce(0, b"")).is_closed());
}

#[test]
fn a_newer_client_learns_the_versions() {
    let place = Place::new();
    let serving = serve(&place);
    let response = Client::of(&serving).send(&request(API_VERSIONS, 5, b"\0")).response();
    assert!(response.starts_with(b"\0\x23\0\0\0\x2a\0\0\0\0\0\x0b"), "{response:?}");
}

#[test]
fn a_fetch_waits_for_a_record_of_any_interface() {
    let place = place_with_topic();
    let serving = serve(&place);
    let limits = [-1, 30_000, 1, 1 << 20].map(i32::to_be_bytes).concat();
    let fetch = [&limits, &[0][..], ONE_PARTITION, &[0; 8], &[1; 4]].concat();
    let mut client = Client::of(&serving);
    client.send(&request(FETCH, 4, &fetch));
    place.run_with(&format!("--log t append --server {}", serving.grpc), b"a\n").success();
    assert!(client.response().ends_with(&record(b'a')));
}

#[test]
fn other_machines_need_protection_and_an_address_to_use() {
    let serve = "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --kafka-addr 0.0.0.0:0";
    for (flags, advice) in [
        ("--advertise-kafka log:9092", "--tls-cert"),
        ("--insecure", "--advertise-kafka HOST:PORT"),
    ] {
        let run = Place::new().run(&format!("{serve} {flags}"));
        assert!(run.exit == Some(2) && run.stderr.contains(advice), "{}", run.stderr);
    }
}
