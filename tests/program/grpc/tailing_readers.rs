//! Many tailing readers of one log: each sees every record once and in order, and costs a limited amount of memory.
//! Readers that stop reading slow nobody down.
//!
//! `PROGLOG_FOLLOWERS` is their number, `PROGLOG_BIN` names another binary.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use proglog::testing::wire::v1;
use proglog::testing::wire::v1::log_client::LogClient;
use rustix::process::Signal;
use tokio::task::JoinSet;
use tonic::Streaming;
use tonic::transport::{Channel, Endpoint};

use crate::grpc::support::{Client, produce, within_patience};
use crate::serving::Serving;
use crate::waiting::PATIENCE;

/// Readers on one connection.
const N_PER_CONNECTION: usize = 100;

/// Bytes that a reader may cost the server: a chunk that is being sent, what waits in its stream, and its share of a
/// connection.
const MAX_BYTES_PER_READER: u64 = 160 << 10;

pub(crate) fn serve(dir: &Path) -> Serving {
    let binary = std::env::var_os("PROGLOG_BIN")
        .unwrap_or_else(|| OsString::from(env!("CARGO_BIN_EXE_proglog")));
    let mut command = Command::new(binary);
    command.arg("--dir").arg(dir).env_remove("PROGLOG_DIR").args(["--quiet", "serve"]);
    command.args(["--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
    Serving::start(&mut command)
}

pub(crate) async fn connect(serving: &Serving) -> Client {
    let endpoint = Endpoint::from_shared(format!("http://{}", serving.grpc));
    let channel = endpoint.expect("an address").connect().await.expect("connected");
    LogClient::new(channel)
}

async fn follow(client: &mut Client) -> Streaming<v1::ConsumeResponse> {
    client.consume_stream(v1::ConsumeRequest { offset: 0 }).await.expect("a stream").into_inner()
}

/// Starts `n` streams, with up to `N_PER_CONNECTION` on each connection.
async fn follow_many(serving: &Serving, n: usize) -> Vec<Streaming<v1::ConsumeResponse>> {
    let mut streams = Vec::new();
    while streams.len() < n {
        let mut client: LogClient<Channel> = connect(serving).await;
        for _ in 0..N_PER_CONNECTION.min(n - streams.len()) {
            streams.push(follow(&mut client).await);
        }
    }
    streams
}

/// Reads the first `n_records` of a stream, and checks that none is missing.
async fn take(mut stream: Streaming<v1::ConsumeResponse>, n_records: u64) {
    for offset in 0..n_records {
        let message = stream.next().await.expect("it continues").expect("a record");
        let record = message.record.expect("a record");
        assert_eq!((record.offset, &record.value[..4]), (offset, &offset.to_be_bytes()[4..]));
    }
}

/// Returns a request to append a record of 1 KiB that begins with its number.
fn numbered(number: u64) -> v1::ProduceRequest {
    let mut request = produce("");
    let mut value = vec![7; 1024];
    value[..4].copy_from_slice(&number.to_be_bytes()[4..]);
    request.record = Some(v1::Record { value: value.into(), ..v1::Record::default() });
    request
}

async fn append(client: &mut Client, numbers: std::ops::Range<u64>) -> Duration {
    let start = Instant::now();
    for number in numbers {
        client.produce(numbered(number)).await.expect("appended");
    }
    start.elapsed()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn each_of_many_readers_sees_every_record_once_and_in_order() {
    let n_readers = std::env::var("PROGLOG_FOLLOWERS").ok();
    let n_readers: usize = n_readers.map_or(100, |n| n.parse().expect("a number"));
    const N_RECORDS: u64 = 300;
    let dir = tempfile::tempdir().expect("a directory");
    let serving = serve(dir.path());
    let mut writer = connect(&serving).await;
    append(&mut writer, 0..10).await;
    let before = serving.resident_bytes();
    let mut readers = JoinSet::new();
    for stream in follow_many(&serving, n_readers).await {
        readers.spawn(take(stream, N_RECORDS));
    }
    append(&mut writer, 10..N_RECORDS).await;
    let followed = async { while readers.join_next().await.transpose().expect("all").is_some() {} };
    tokio::time::timeout(PATIENCE, followed).await.expect("all are served in time");
    let grown = serving.resident_bytes().saturating_sub(before);
    let bound = MAX_BYTES_PER_READER * n_readers as u64 + (32 << 20);
    assert!(grown < bound, "{grown} bytes for {n_readers} readers, at most {bound}");
    println!(
        "{n_readers} readers, {N_RECORDS} records each, {} KiB a reader: 0 lost, 0 wrong",
        grown / 1024 / n_readers as u64
    );
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/run runs it"]
async fn stalled_readers_cost_a_buffer_and_slow_nobody() {
    const N_STUCK: usize = 50;
    const N_RECORDS: u64 = 2000;
    let dir = tempfile::tempdir().expect("a directory");
    let serving = serve(dir.path());
    let mut writer = connect(&serving).await;
    // The first appends also set the connection up, so they aren't timed.
    append(&mut writer, 0..100).await;
    let alone = append(&mut writer, 100..N_RECORDS).await;
    let before = serving.resident_bytes();
    // These streams are open and never read.
    let stuck = follow_many(&serving, N_STUCK).await;
    let mut reader = connect(&serving).await;
    let reading = tokio::spawn(take(follow(&mut reader).await, 2 * N_RECORDS));
    let with_stuck = append(&mut writer, N_RECORDS..2 * N_RECORDS).await;
    within_patience(reading).await.expect("the reader sees all");
    let grown = serving.resident_bytes().saturating_sub(before);
    let bound = MAX_BYTES_PER_READER * N_STUCK as u64 + (32 << 20);
    assert!(grown < bound, "{grown} bytes for {N_STUCK} stalled readers, at most {bound}");
    // If the writer waited for the stalled readers, it would take far longer.
    let limit = 4 * alone + Duration::from_secs(2);
    assert!(with_stuck < limit, "{with_stuck:?} with them, {alone:?} alone");
    drop(stuck);
    assert_eq!(serving.stop(Signal::TERM).0, Some(0));
}
