//! What readers, producers and the clock see of transactions on a standalone server.

use std::pin::pin;
use std::time::Duration;

use futures_util::poll;
use tokio::time::Instant;

use super::memory_disk::End;
use super::producers::{LIMITS, Server, TIMEOUT, batch, name, until};
use crate::error::StableCode;
use crate::log::{CursorUpdate, LogSettings, Offset, ResetOptions, ResetTo, TransactionError};
use crate::service::transactions::TransactionClock;
use crate::service::{LocalLogSetConfig, ScanLimits, ServiceError};
use crate::telemetry::{ExpositionFormat, Metrics};
use crate::text::time::now_us;

const DAY_US: u64 = 24 * 3600 * 1_000_000;

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, ServiceError>, why: &TransactionError) {
    assert_eq!(result.unwrap_err().transaction_error(), Some(why));
}

#[tokio::test]
async fn records_and_cursors_appear_only_with_the_commit() {
    let server = Server::new().await;
    server.append("b", "input").await;
    let client = server.init("t").await;
    client.send("a", 0, "first").await;
    server.append("a", "behind").await;
    client.set_cursor("b", 1).await;
    assert_eq!((server.offsets("a").await, server.cursor("b")), ((0, 2), None));
    assert!(server.values("a").await.is_empty());
    client.commit().await.unwrap();
    assert_eq!((server.offsets("a").await, server.cursor("b")), ((2, 2), Some(1)));

    client.send("a", 1, "aborted").await;
    client.set_cursor("b", 0).await;
    client.abort().await.unwrap();
    assert_eq!((server.offsets("a").await, server.cursor("b")), ((3, 3), Some(1)));
    assert_eq!(server.values("a").await, ["first", "behind"]);
    assert_eq!(server.log("a").await.read(Offset(2)).await.unwrap_err().code(), "aborted");
}

#[tokio::test]
async fn a_waiting_reader_wakes_at_the_outcome_even_if_its_log_is_closed() {
    for (commits, max_open_logs) in [(true, 1), (false, 1), (true, 9), (false, 9)] {
        let server = Server::with(LocalLogSetConfig { max_open_logs, ..Default::default() }).await;
        let client = server.init("t").await;
        client.send("a", 0, "value").await;
        let log = server.log("a").await;
        let is_closed = || server.logs.backend.table().n_open() == 0;
        // Opening another log closes this one, but only once its writer has let go of it after the acknowledgement.
        until("the log is closed", async || {
            server.set.create(&name("other"), LogSettings::default()).await.unwrap();
            server.append("other", "value").await;
            server.set.delete(&name("other"), None).await.unwrap();
            max_open_logs > 1 || is_closed()
        })
        .await;
        let mut waiting = pin!(log.wait_for(Offset(0)));
        assert!(poll!(&mut waiting).is_pending());
        assert_eq!(server.offsets("a").await, (0, 1));
        if commits { client.commit().await } else { client.abort().await }.unwrap();
        assert!(poll!(&mut waiting).is_ready());
        assert_eq!(is_closed(), max_open_logs == 1, "an outcome opens no log");
        assert_eq!(server.values("a").await.len(), usize::from(commits));
    }
}

#[tokio::test]
async fn a_new_instance_aborts_the_open_transaction_and_fences_the_old_one() {
    let server = Server::new().await;
    let zombie = server.init("t").await;
    zombie.send("a", 0, "of the zombie").await;
    let successor = server.init("t").await;
    assert_eq!(server.offsets("a").await, (1, 1));
    successor.send("a", 0, "of the successor").await;
    assert_rejected(zombie.commit().await, &TransactionError::Fenced);
    assert_rejected(zombie.join(&["a"]).await, &TransactionError::Fenced);
    assert_eq!(server.offsets("a").await, (1, 2));
    successor.commit().await.unwrap();
    assert_eq!(server.values("a").await, ["of the successor"]);
}

#[tokio::test]
async fn a_batch_that_arrives_after_the_outcome_is_rejected() {
    let server = Server::new().await;
    let client = server.init("t").await;
    client.send("a", 0, "in time").await;
    let repeated = client.sender("a", 0).await;
    let late = client.sender("a", 1).await;
    client.commit().await.unwrap();
    assert_rejected(client.send_as(late, "a", batch("late")).await, &TransactionError::NotOpen);
    let repeated = client.send_as(repeated, "a", batch("in time")).await;
    assert_rejected(repeated, &TransactionError::NotOpen);
    assert_eq!(server.offsets("a").await, (1, 1));
}

#[tokio::test]
async fn a_batch_is_a_duplicate_only_within_its_transaction() {
    let server = Server::new().await;
    server.init("keeps the stable offset at 0").await.join(&["a"]).await.unwrap();
    let client = server.init("t").await;
    let retry = async || client.send_as(client.sender("a", 0).await, "a", batch("value")).await;
    client.send("a", 0, "value").await;
    assert!(retry().await.unwrap().is_duplicate);
    client.abort().await.unwrap();
    client.join(&["a"]).await.unwrap();
    let error = retry().await.unwrap_err();
    let is_out_of_order = matches!(error, ServiceError { code: StableCode::SequenceReused, .. });
    assert!(is_out_of_order, "{error}");
}

#[tokio::test]
async fn a_timeout_aborts_and_fences_without_any_request() {
    let server = Server::new().await;
    let client = server.init_with("t", Duration::from_millis(1)).await;
    client.join(&["a"]).await.unwrap();
    server.append("a", "behind").await;
    until("the reader gets on", async || server.offsets("a").await == (1, 1)).await;
    assert_rejected(client.join(&["a"]).await, &TransactionError::Fenced);
}

#[tokio::test]
async fn each_transaction_gets_its_whole_timeout_and_again_after_a_restart() {
    let server = Server::new().await;
    let client = server.init("t").await;
    let start = Instant::now();
    let clock = &mut TransactionClock::default();
    client.send("a", 0, "first").await;
    clock.check(&server.logs, start, now_us()).await;
    client.commit().await.unwrap();
    client.send("a", 1, "second").await;
    for (passed, stable) in [(TIMEOUT, 1), (2 * TIMEOUT, 2)] {
        clock.check(&server.logs, start + passed, now_us()).await;
        assert_eq!(server.offsets("a").await, (stable, 2));
    }

    server.init("t").await.send("a", 0, "third").await;
    let server = server.after(End::Killed, 0);
    let clock = &mut TransactionClock::default();
    for (passed, stable) in [(Duration::ZERO, 2), (TIMEOUT / 2, 2), (TIMEOUT, 3)] {
        clock.check(&server.logs, start + 9 * TIMEOUT + passed, now_us() + DAY_US).await;
        assert_eq!(server.offsets("a").await, (stable, 3));
    }
    assert_eq!(server.values("a").await, ["first"]);
}

#[tokio::test]
async fn an_id_expires_after_seven_idle_days_unless_its_transaction_is_open() {
    let server = Server::new().await;
    server.init("idle").await;
    server.init("open").await.join(&["a"]).await.unwrap();
    for (n_days, ids) in [(6, &["idle", "open"][..]), (8, &["open"])] {
        let now_us = now_us() + n_days * DAY_US;
        TransactionClock::default().check(&server.logs, Instant::now(), now_us).await;
        assert_eq!(Vec::from_iter(server.catalog().transactions_after("").map(|it| it.0)), ids);
    }
}

#[tokio::test]
async fn a_timeout_beyond_the_limit_is_rejected() {
    let server = Server::new().await;
    server.logs.set_max_transaction_timeout(Duration::from_secs(2));
    for timeout_ms in [2001, 0, -1] {
        let started = server.logs.lock_transaction("t").await.unwrap().init(timeout_ms, None).await;
        assert_rejected(started, &TransactionError::BadTimeout { max_ms: 2000 });
    }
    server.init_with("t", Duration::from_secs(2)).await;
}

#[tokio::test]
async fn a_change_keeps_its_lock_and_goes_on_without_its_caller() {
    let server = Server::new().await;
    let client = server.init("t").await;
    client.send("a", 0, "value").await;
    assert!(poll!(pin!(client.commit())).is_pending());
    drop(server.logs.lock_transaction("t").await.unwrap());
    assert_eq!(server.offsets("a").await, (1, 1));
}

#[tokio::test]
async fn cursors_and_lag_go_by_the_end_but_a_reset_to_the_end_skips_nothing() {
    let server = Server::new().await;
    let client = server.init("t").await;
    client.send("a", 0, "undecided").await;
    server.append("a", "behind").await;
    let update = CursorUpdate::new("g", Offset(1));
    server.set.set_cursors(vec![(name("a"), None, update)]).await.unwrap();
    assert_eq!(server.set.cursors(&name("a"), None, None).await.unwrap()[0].lag, 1);
    for (to, offset) in [(ResetTo::Offset(Offset(2)), 2), (ResetTo::End, 0)] {
        let reset = server.logs.reset_group("g", &name("a"), ResetOptions::new(to)).await.unwrap();
        assert_eq!((server.cursor("a"), reset.partitions[0].lag), (Some(offset), 2 - offset));
    }
}

#[tokio::test]
async fn chunks_get_over_a_long_aborted_run_in_bounded_steps() {
    let server = Server::new().await;
    let client = server.init("t").await;
    for sequence in 0..12 {
        client.send("a", sequence, &"x".repeat(100 << 10)).await;
    }
    client.abort().await.unwrap();
    server.append("a", "after").await;
    let log = server.log("a").await;
    let limits = ScanLimits { max_bytes: 1, ..LIMITS };
    let mut chunk =
        log.scan(Offset(0), ScanLimits { end: Some(Offset(1)), ..limits }).await.unwrap();
    assert_eq!(chunk.next, Offset(1));
    while chunk.records.is_empty() {
        let from = chunk.next;
        chunk = log.scan(from, limits).await.unwrap();
        assert!((1..=4).contains(&chunk.next.since(from)), "from {from} to {}", chunk.next);
    }
    assert_eq!(chunk.records[0].value, "after");
}

#[tokio::test]
async fn metrics_show_what_is_open_and_how_transactions_have_ended() {
    let server = Server::new().await;
    let metrics = Metrics::new();
    let backend = &server.set.backend;
    crate::service::export_logs(&backend.log_table, server.logs.backend.coordinator(), &metrics);
    let client = server.init("t").await;
    client.send("a", 0, "value").await;
    client.commit().await.unwrap();
    client.commit().await.unwrap();
    client.send("a", 1, "value").await;
    server.init("t").await.send("a", 0, "value").await;
    server.logs.abort_transaction("t").await.unwrap();
    server.init("u").await.send("a", 0, "value").await;
    let text = metrics.render(ExpositionFormat::for_accept(""));
    for line in [
        "proglog_transactional_ids 2",
        "proglog_open_transactions 1",
        r#"proglog_unstable_records{log="a"} 1"#,
        r#"proglog_transactions_total{outcome="commit",cause="producer"} 1"#,
        r#"proglog_transactions_total{outcome="abort",cause="producer"} 0"#,
        r#"proglog_transactions_total{outcome="abort",cause="restart"} 1"#,
        r#"proglog_transactions_total{outcome="abort",cause="operator"} 1"#,
    ] {
        assert!(text.lines().any(|it| it.trim_end_matches(".0") == line), "{line} in {text}");
    }
    assert!(!text.contains(r#"proglog_unstable_records{log="b"}"#));
    let age =
        text.lines().find_map(|it| it.strip_prefix("proglog_oldest_transaction_age_seconds "));
    assert!(age.unwrap().parse::<f64>().unwrap() > 0.0);
}
