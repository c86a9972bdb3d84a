//! Clients of Kafka's protocol, for the default log: one as lean as that of Redis, and librdkafka's load generator.

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::BufMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::batches::n_filled;
use super::{Client, VALUE_BYTES};
use crate::outcome::Outcome;

/// An array with the topic `@default`, and in that one with its partition 0.
const PARTITION: &[u8] = b"\0\0\0\x01\0\x08@default\0\0\0\x01\0\0\0\0";

pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    request: Vec<u8>,
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

/// Produce in version 3, with `acks=all` and one record.
fn request() -> Vec<u8> {
    let varint = |number: usize| [(2 * number) as u8 | 0x80, ((2 * number) >> 7) as u8];
    let record = [&[0, 0, 0, 1][..], &varint(VALUE_BYTES), &[7; VALUE_BYTES], &[0]].concat();
    let mut checked = vec![0; 6];
    checked.put_bytes(0xFF, 30);
    checked.put_u32(1);
    checked.extend([&varint(record.len())[..], &record].concat());
    let checksum = crc32c::crc32c(&checked).to_be_bytes();
    let batch = [vec![0; 8], with_length(&[&[0, 0, 0, 0, 2][..], &checksum, &checked].concat())];
    let head = b"\0\0\0\x03\0\0\0\0\0\0\xFF\xFF\xFF\xFF\0\0\x75\x30";
    with_length(&[head, PARTITION, &with_length(&batch.concat())].concat())
}

impl Connection {
    pub(super) async fn connect(address: SocketAddr) -> Connection {
        let stream = TcpStream::connect(address).await.expect("connected");
        stream.set_nodelay(true).expect("no delay");
        Connection { stream: BufReader::new(stream), request: request() }
    }
}

impl Client for Connection {
    async fn append(&mut self) {
        self.stream.get_mut().write_all(&self.request).await.expect("sent");
        let mut response = vec![0; self.stream.read_u32().await.expect("a response") as usize];
        self.stream.read_exact(&mut response).await.expect("a whole response");
        assert_eq!(response[4 + PARTITION.len()..][..2], [0, 0], "rejected");
    }

    async fn stream(self, _: usize, _: Instant) -> u64 {
        unreachable!("librdkafka does that")
    }
}

/// Runs `rdkafka_performance`, which PROGLOG_RDKAFKA names, and takes the time that it reports.
pub(super) fn librdkafka(address: SocketAddr, mode: &[&str]) -> Outcome {
    let mut command = Command::new(std::env::var_os("PROGLOG_RDKAFKA").expect("PROGLOG_RDKAFKA"));
    command.args(mode).args(["-t", "@default", "-p", "0", "-b", &address.to_string()]);
    command.args(["-s", &VALUE_BYTES.to_string(), "-c", &n_filled().to_string(), "-i", "100000"]);
    let output = command.output().expect("rdkafka_performance runs");
    let report = String::from_utf8_lossy(&output.stdout);
    let last = report.lines().rfind(|line| line.contains(" msgs/s") && !line.contains("INTERVAL"));
    let ms = last.and_then(|line| line.split_once(" in ")?.1.split_once("ms")?.0.parse().ok());
    assert!(output.status.success() && ms.is_some(), "{output:?}");
    Outcome::of_records(n_filled() as u64, Duration::from_millis(ms.unwrap_or_default()))
}
