//! Reading and following the log, across as many connections as that takes.

use proglog::client::{Records, RecordsOptions};
use proglog::service::{Chunk, Offset};

use crate::client::server::{Server, batch};

const FOLLOW: RecordsOptions =
    RecordsOptions { end: None, follow: true, max_records: 0, max_bytes: 0, skip_corrupt: false };

async fn all_chunks(mut records: Records) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    while let Some(chunk) = records.next_chunk().await.expect("a server") {
        chunks.push(chunk);
    }
    chunks
}

/// Returns the values of the next records, at least `n_records`.
async fn next_values(records: &mut Records, n_records: usize) -> Vec<String> {
    let mut values = Vec::new();
    while values.len() < n_records {
        let chunk = records.next_chunk().await.expect("a server").expect("the stream continues");
        let text = chunk.records.iter().map(|record| String::from_utf8_lossy(&record.value).into());
        values.extend(text);
    }
    values
}

#[tokio::test]
async fn a_range_is_read_to_its_end() {
    let server = Server::start();
    let client = server.client().await;
    client.append(batch(&["a", "b", "c", "d"], None)).await.expect("appended");
    let options =
        RecordsOptions { end: Some(Offset(3)), max_records: 1, ..RecordsOptions::default() };
    let mut records = client.records(Offset(1), options);
    assert_eq!(next_values(&mut records, 2).await, ["b", "c"]);
    assert_eq!(records.position(), Offset(3));
    assert!(records.next_chunk().await.expect("a server").is_none());
    let chunks = all_chunks(client.records(Offset(0), RecordsOptions::default())).await;
    assert_eq!(chunks.iter().flat_map(|chunk| &chunk.records).count(), 4);
}

#[tokio::test]
async fn following_waits_for_what_comes() {
    let server = Server::start();
    let client = server.client().await;
    let mut records = client.records(Offset(0), FOLLOW);
    let (first, _) = tokio::join!(records.next_chunk(), client.append(batch(&["a"], None)));
    assert_eq!(first.expect("a server").expect("a chunk").records[0].value, "a");
    client.append(batch(&["b"], None)).await.expect("appended");
    assert_eq!(next_values(&mut records, 1).await, ["b"]);
}

#[tokio::test]
async fn following_continues_after_a_restart() {
    let mut server = Server::start();
    let client = server.client().await;
    client.append(batch(&["a", "b"], None)).await.expect("appended");
    let mut records = client.records(Offset(0), FOLLOW);
    assert_eq!(next_values(&mut records, 2).await, ["a", "b"]);
    for value in ["c", "d"] {
        server.stop().await;
        server.restart();
        client.append(batch(&[value], None)).await.expect("appended");
        assert_eq!(next_values(&mut records, 1).await, [value], "neither lost nor twice");
    }
}

#[tokio::test]
async fn an_offset_that_is_not_there_ends_the_stream() {
    let server = Server::start();
    let client = server.client().await;
    let mut records = client.records(Offset(5), FOLLOW);
    let error = records.next_chunk().await.expect_err("the log is empty");
    assert_eq!(error.code(), "offset_out_of_range");
    assert!(records.next_chunk().await.expect("it is over").is_none());
}

#[tokio::test]
async fn records_before_damage_are_read_and_those_after_it_on_demand() {
    let mut server = Server::start();
    let client = server.client().await;
    client.append(batch(&["before", "corrupt", "after"], None)).await.expect("appended");
    server.stop().await;
    let store = server.dir().join("0.store");
    let mut bytes = std::fs::read(&store).expect("a store");
    let at = bytes.windows(7).position(|window| window == b"corrupt").expect("a value");
    bytes[at] ^= 1;
    std::fs::write(&store, bytes).expect("written");
    server.restart();
    let mut records = client.records(Offset(0), RecordsOptions::default());
    assert_eq!(next_values(&mut records, 1).await, ["before"]);
    let error = records.next_chunk().await.expect_err("damage");
    assert_eq!(error.code(), "corrupt");
    let options = RecordsOptions { skip_corrupt: true, ..RecordsOptions::default() };
    let chunks = all_chunks(client.records(Offset(0), options)).await;
    assert_eq!(chunks.iter().flat_map(|chunk| &chunk.records).count(), 2);
    let missing: Vec<_> = chunks.iter().flat_map(|chunk| &chunk.missing).collect();
    assert_eq!(missing.len(), 1);
    assert_eq!(missing[0].offsets, Offset(1)..Offset(2));
}
