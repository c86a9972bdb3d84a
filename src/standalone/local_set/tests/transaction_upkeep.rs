//! Retention, truncation and compaction beside open and aborted transactions.

use std::time::Duration;

use super::producers::{Server, name, until};
use crate::log::{LogSettings, Offset, SettingsChange};
use crate::service::packer::compactable_to;
use crate::service::{LocalLogSetConfig, Packing, RetainedLog};
use crate::text::time::now_us;

/// A value that fills a segment.
fn large(text: &str) -> String {
    format!("{text:1024}")
}

async fn configure(server: &Server, settings: LogSettings) {
    server.logs.configure(&name("a"), None, SettingsChange::to(settings)).await.unwrap();
}

async fn lowest(server: &Server) -> u64 {
    server.log("a").await.info().lowest.0
}

#[tokio::test]
async fn retention_removes_aborted_records_and_stops_at_an_open_transaction() {
    let by_age = LogSettings { retain_age: Some(Duration::from_millis(1)), ..Default::default() };
    let by_size = LogSettings { retain_bytes: Some(1), ..Default::default() };
    let check = async |settings| {
        let server = Server::new().await;
        let client = server.init("t").await;
        client.send("a", 0, &large("aborted")).await;
        client.abort().await.unwrap();
        client.send("a", 1, &large("open")).await;
        server.append("a", &large("behind")).await;
        let appended_us = now_us();
        until("the records have expired", async || now_us() > appended_us + 1000).await;
        configure(&server, settings).await;
        server.set.run_retention().await;
        assert_eq!(lowest(&server).await, 1);
        client.commit().await.unwrap();
        // A new segment starts the next check at once.
        server.append("a", &large("new")).await;
        server.append("a", &large("new")).await;
        server.set.run_retention().await;
        assert!(lowest(&server).await > 1, "retention goes on");
    };
    tokio::join!(check(by_age), check(by_size));
}

#[tokio::test]
async fn retention_finds_the_time_of_an_aborted_record() {
    let server = Server::new().await;
    let client = server.init("t").await;
    client.send("a", 0, "aborted").await;
    client.abort().await.unwrap();
    let open_log =
        server.set.backend.log_table.get(server.catalog().get(&name("a")).unwrap()).unwrap();
    let times = open_log.timestamps(&[Offset(0)]);
    assert!(matches!(times.as_deref(), Ok([Some(_)])), "NO TIME: {times:?}");
}

#[tokio::test]
async fn truncation_stops_at_the_stable_offset_and_checks_its_range_by_the_end() {
    let server = Server::new().await;
    server.append("a", &large("before")).await;
    let client = server.init("t").await;
    client.send("a", 0, &large("open")).await;
    let log = server.log("a").await;
    assert_eq!(log.truncate_before(Offset(2)).await.unwrap(), Offset(1));
    assert_eq!(log.truncate_before(Offset(3)).await.unwrap_err().code(), "offset_out_of_range");
    client.commit().await.unwrap();
    assert_eq!(server.values("a").await, ["open"]);
}

#[tokio::test]
async fn compaction_leaves_an_open_transaction_to_a_later_pass() {
    let packing = Packing { delay: Duration::ZERO, ..Packing::default() };
    let server = Server::with(LocalLogSetConfig { packing, ..Default::default() }).await;
    server.append("a", &large("old")).await;
    server.append("a", &large("new")).await;
    let client = server.init("t").await;
    client.send("a", 0, &large("open")).await;
    configure(&server, LogSettings { compact: true, ..Default::default() }).await;
    server.set.run_packer().await;
    assert_eq!(server.values("a").await, ["new"]);
    client.commit().await.unwrap();
    server.set.run_packer().await;
    assert_eq!(server.values("a").await, ["open"]);
}

#[tokio::test]
async fn a_sealed_segment_with_an_open_transaction_is_no_reason_to_seal_again() {
    let server = Server::new().await;
    server.append("a", "before").await;
    server.init("t").await.send("a", 0, "open").await;
    let open_log =
        server.set.backend.log_table.get(server.catalog().get(&name("a")).unwrap()).unwrap();
    assert_eq!(compactable_to(&open_log), Offset(1));
    open_log.changing(crate::log::Log::seal).unwrap();
    server.append("a", "behind").await;
    assert_eq!(compactable_to(&open_log), Offset(0));
}
