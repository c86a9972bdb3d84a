//! Connections that are cut after the server has appended, and before its response arrives.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt;
use proglog::client::{Client, ClientError};
use proglog::service::Offset;
use proglog::testing::log::{CursorUpdate, Expected, LogName, LogSettings, ResetOptions, ResetTo};
use proglog::testing::private_methods::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use crate::client::fake_service::{Fake, Fate};
use crate::client::server::{batch, patient};

/// Forwards connections to `server`. Each notification of `cut` closes those that are open.
async fn proxy(server: SocketAddr, cut: Arc<Notify>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(server).await.expect("a server");
            let cut = Arc::clone(&cut);
            tokio::spawn(async move {
                tokio::select! {
                    _ = copy_bidirectional(&mut client, &mut server) => {}
                    () = cut.notified() => {}
                }
            });
        }
    });
    address
}

/// Appends through a proxy that cuts the connection as soon as the server has appended.
async fn append(fake: &Fake, expected: Option<u64>) -> Result<Offset, ClientError> {
    let cut = Arc::new(Notify::new());
    let address = proxy(fake.serve().await, Arc::clone(&cut)).await.to_string();
    let client = Client::connect(&address, patient()).await.expect("a server");
    let appending = client.append(batch(&["a", "b"], expected));
    let cutting = async {
        fake.unheard.notified().await;
        cut.notify_waiters();
    };
    let (appended, ()) = tokio::join!(appending, cutting);
    appended.map(|appended| appended.first_offset)
}

#[tokio::test]
async fn a_connection_cut_before_the_response_leaves_the_outcome_unknown() {
    let fake = Fake::with([Fate::DoneSilently]);
    let error = append(&fake, None).await.expect_err("no response");
    assert!(matches!(error, ClientError::OutcomeUnknown { n_records: 2, .. }), "{error}");
    assert_eq!(fake.values(), ["a", "b"]);
}

#[tokio::test]
async fn a_connection_cut_before_the_response_is_resolved_by_an_expected_offset() {
    let fake = Fake::with([Fate::DoneSilently]);
    assert_eq!(append(&fake, Some(0)).await.expect("appended"), Offset(0));
    assert_eq!(fake.values(), ["a", "b"]);
}

/// Forwards two connections to `target`. The first is cut instead of passing a response once the request `is_done`.
async fn lose_a_response<F: Future<Output = bool> + Send>(
    target: SocketAddr,
    is_done: impl Fn() -> F + Send + Sync + 'static,
) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.expect("a client");
        let mut server = TcpStream::connect(target).await.expect("a server");
        let (mut requests, mut to_client) = client.split();
        let (mut responses, mut to_server) = server.split();
        let respond = async {
            let mut bytes = [0; 4096];
            while let Ok(n_bytes @ 1..) = responses.read(&mut bytes).await
                && !is_done().await
            {
                to_client.write_all(&bytes[..n_bytes]).await.expect("forwarded");
            }
        };
        tokio::select! { _ = tokio::io::copy(&mut requests, &mut to_server) => {}, () = respond => {} }
        drop((client, server));
        let (mut client, _) = listener.accept().await.expect("a retry");
        let mut server = TcpStream::connect(target).await.expect("a server");
        let _ = copy_bidirectional(&mut client, &mut server).await;
    });
    Client::connect(&address, patient()).await.expect("a server")
}

#[tokio::test]
async fn a_batch_whose_response_is_lost_is_stored_once_by_a_server_with_producers() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, watcher, _) = crate::client::logs::serve(&dir).await;
    let is_stored = move || {
        let watcher = watcher.clone();
        async move { watcher.read(Offset(0)).await.is_ok() }
    };
    let client = lose_a_response(server.grpc, is_stored).await;
    for first in [0, 2] {
        let appended = client.append(batch(&["a", "b"], None)).await.expect("appended");
        assert_eq!(appended.first_offset, Offset(first));
    }
}

#[tokio::test]
async fn a_shift_of_a_group_whose_response_is_lost_is_not_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, watcher, topic) = crate::client::logs::serve(&dir).await;
    watcher.log(&topic).append(batch(&["a", "b", "c"], None)).await.expect("appended");
    watcher.reset_group("g", &topic, ResetOptions::new(ResetTo::Start)).await.expect("reset");
    let lag = move || {
        let watcher = watcher.clone();
        async move { watcher.describe_group("g").await.expect("a group").summary.lag() }
    };
    let watched_lag = lag.clone();
    let client = lose_a_response(server.grpc, move || watched_lag().map(|lag| lag < 3)).await;
    let shifted = client.reset_group("g", &topic, ResetOptions::new(ResetTo::Shift(1))).await;
    assert_eq!(shifted.expect_err("no response").code(), "unavailable");
    assert_eq!(lag().await, 2);
}

#[tokio::test]
async fn a_creation_whose_response_is_lost_is_no_conflict() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, watcher, _) = crate::client::logs::serve(&dir).await;
    for text in ["new-log", "new-topic", "used-log", "used-topic"] {
        let name = LogName::new(text).expect("a name");
        let is_used = text.starts_with("used");
        let log = watcher.log(&name);
        let exists = move || {
            let log = log.clone();
            async move {
                if is_used {
                    log.append(batch(&["a"], None)).await.is_ok()
                } else {
                    log.info(&[]).await.is_ok()
                }
            }
        };
        let client = lose_a_response(server.grpc, exists).await;
        let create = async || {
            let created = if text.ends_with("log") {
                client.create_log(&name, LogSettings::default()).await.map(drop)
            } else {
                client.create_topic(&name, 2, LogSettings::default()).await.map(drop)
            };
            created.err().map(|error| error.code().to_owned())
        };
        assert_eq!(create().await.as_deref(), is_used.then_some("answer_lost"), "{text}");
        assert!(create().await.is_some_and(|code| code.ends_with("_exists")), "{text}");
    }
}

#[tokio::test]
async fn a_cursor_that_has_moved_on_after_a_lost_response_is_no_conflict() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, watcher, _) = crate::client::logs::serve(&dir).await;
    watcher.append(batch(&["a", "b"], None)).await.expect("appended");
    let update = |expected, offset| {
        let mut update = CursorUpdate::new("c", Offset(offset));
        update.expected = expected;
        update
    };
    let moves_on = move || {
        let watcher = watcher.clone();
        async move { watcher.set_cursor(update(Expected::At(Offset(1)), 2)).await.is_ok() }
    };
    let client = lose_a_response(server.grpc, moves_on).await;
    for code in ["answer_lost", "cursor_mismatch"] {
        let set = client.set_cursor(update(Expected::Absent, 1)).await;
        assert_eq!(set.expect_err("it has moved on").code(), code);
    }
}
