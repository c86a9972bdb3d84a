//! Streams end if the server comes back with another log: one from a backup, an empty one, or one that lost its newest
//! records in a power cut.

use std::fs;

use proglog::client::{Client, ClientError, Records, RecordsOptions};
use proglog::service::Offset;

use crate::client::fake_service::Fake;
use crate::client::server::{Server, batch, patient};

/// Stops the server, removes its log, and starts it again.
async fn start_empty(server: &mut Server) {
    server.stop().await;
    for entry in fs::read_dir(server.dir()).expect("a directory") {
        fs::remove_file(entry.expect("an entry").path()).expect("removed");
    }
    server.restart();
}

async fn append(client: &Client, values: &[&'static str]) {
    client.append(batch(values, None)).await.expect("appended");
}

/// Returns the values of the next chunk, or the error that ends the stream.
async fn next(records: &mut Records) -> Result<Vec<String>, ClientError> {
    let chunk = records.next_chunk().await?.expect("the stream continues");
    Ok(chunk.records.iter().map(|record| String::from_utf8_lossy(&record.value).into()).collect())
}

fn follow(client: &Client, from: u64) -> Records {
    client.records(Offset(from), RecordsOptions { follow: true, ..RecordsOptions::default() })
}

#[tokio::test]
async fn a_stream_is_not_continued_in_another_log() {
    for (n_new, said) in [(1, "ends before offset 1"), (2, "is not the one"), (4, "is not the one")]
    {
        let mut server = Server::start();
        let client = server.client().await;
        append(&client, &["a", "b"]).await;
        let mut records = follow(&client, 0);
        assert_eq!(next(&mut records).await.expect("records"), ["a", "b"]);
        start_empty(&mut server).await;
        append(&client, &["a", "b", "c", "d"][..n_new]).await;
        let error = next(&mut records).await.expect_err("another log");
        assert_eq!(error.code(), "log_replaced", "{error}");
        assert!(error.to_string().contains(said), "{error}");
        assert!(records.next_chunk().await.expect("it is over").is_none());
    }
}

#[tokio::test]
async fn who_waits_at_the_end_without_having_read_notices_it_too() {
    let fake = Fake::default();
    let address = fake.serve().await.to_string();
    let client = Client::connect(&address, patient()).await.expect("a server");
    append(&client, &["a", "b"]).await;
    let mut records = follow(&client, 2);
    let replacing = async {
        // The stream has read the record before the one that it waits for.
        fake.read.notified().await;
        for (record, value) in fake.records.lock().expect("no panic").iter_mut().zip(["1", "2"]) {
            record.value = value.into();
        }
        client.append(batch(&["3"], None)).await.expect("appended");
        fake.cut.notify_one();
    };
    let (ended, ()) = tokio::join!(next(&mut records), replacing);
    assert_eq!(ended.expect_err("another log").code(), "log_replaced");
}

#[tokio::test]
async fn a_log_that_gave_up_old_records_is_still_the_same() {
    let config = proglog::log::LogConfig { segment_bytes: 1024, ..Default::default() };
    let mut server = Server::with(config.clone());
    let client = server.client().await;
    append(&client, &["old"]).await;
    let mut records = follow(&client, 0);
    assert_eq!(next(&mut records).await.expect("a record"), ["old"]);
    server.stop().await;
    let log = proglog::log::Log::open(server.dir(), config).expect("a log");
    let value = [7; 1000];
    let large = [proglog::log::NewRecord::new(&value)];
    log.append(&proglog::log::Append::new(&large)).expect("an append");
    assert_eq!(log.truncate_before(Offset(1)).expect("a truncated log"), Offset(1));
    drop(log);
    server.restart();
    assert_eq!(next(&mut records).await.expect("the next record")[0].len(), 1000);
}
