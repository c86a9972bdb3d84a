//! Batches of 1,000 records over gRPC, which only proglog and the echo offer.

use std::net::SocketAddr;
use std::time::Instant;

use futures_util::future::join_all;

use super::grpc::connected;
use super::v1::log_client::LogClient;
use super::{RUN, VALUE_BYTES, v1};
use crate::outcome::Outcome;
use crate::scale::scaled;

const N_RECORDS: usize = 1000;

/// Connections that append at once.
const N_PRODUCERS: usize = 4;

/// Batches in the log that is read.
const N_READ: usize = 1000;

/// The records that [`fill`] appends.
pub(super) fn n_filled() -> usize {
    scaled(N_READ) * N_RECORDS
}

/// Returns the records of one batch.
pub(super) fn records() -> Vec<v1::Record> {
    vec![v1::Record { value: vec![7; VALUE_BYTES].into(), ..v1::Record::default() }; N_RECORDS]
}

/// Appends one batch after the other as long as `more` says so, and returns the number of records.
async fn append(address: SocketAddr, more: impl Fn(usize) -> bool) -> u64 {
    let mut client = LogClient::new(connected(address).await);
    let request = v1::ProduceBatchRequest { records: records(), ..Default::default() };
    let mut n_batches = 0;
    while more(n_batches) {
        client.produce_batch(request.clone()).await.expect("appended");
        n_batches += 1;
    }
    (n_batches * N_RECORDS) as u64
}

pub(super) async fn produce(address: SocketAddr) -> Outcome {
    let start = Instant::now();
    let producer = |_| tokio::spawn(append(address, move |_| start.elapsed() < *RUN));
    let counts = join_all((0..N_PRODUCERS).map(producer)).await;
    let n_records = counts.into_iter().map(|count| count.expect("no panic")).sum();
    Outcome::of_records(n_records, start.elapsed())
}

/// Fills the log for [`consume`].
pub(super) async fn fill(address: SocketAddr) {
    append(address, |n_batches| n_batches < scaled(N_READ)).await;
}

/// Reads all records, over and over.
pub(super) async fn consume(address: SocketAddr) -> Outcome {
    let mut client = LogClient::new(connected(address).await);
    let request = v1::ConsumeBatchRequest {
        max_records: N_RECORDS as u32,
        max_bytes: 2 << 20,
        ..v1::ConsumeBatchRequest::default()
    };
    let start = Instant::now();
    let mut n_records = 0;
    while start.elapsed() < *RUN {
        let mut messages =
            client.consume_batch(request.clone()).await.expect("a stream").into_inner();
        while start.elapsed() < *RUN
            && let Some(message) = messages.message().await.expect("records")
        {
            n_records += message.records.len() as u64;
        }
    }
    Outcome::of_records(n_records, start.elapsed())
}
