//! Connections that are cut after the server has appended, and before its response arrives.

use std::net::SocketAddr;
use std::sync::Arc;

use proglog::client::{Client, ClientError};
use proglog::service::Offset;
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

#[tokio::test]
async fn a_batch_whose_response_is_lost_is_stored_once_by_a_server_with_producers() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, watcher, _) = crate::client::logs::serve(&dir).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let target = server.grpc;
    tokio::spawn(async move {
        // Responses pass until the batch is in the log, so its acknowledgement never does.
        let (mut client, _) = listener.accept().await.expect("a client");
        let mut server = TcpStream::connect(target).await.expect("a server");
        let (mut requests, mut to_client) = client.split();
        let (mut responses, mut to_server) = server.split();
        let respond = async {
            let mut bytes = [0; 4096];
            while let Ok(n_bytes @ 1..) = responses.read(&mut bytes).await
                && watcher.read(Offset(0)).await.is_err()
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
    let client = Client::connect(&address, patient()).await.expect("a server");
    for first in [0, 2] {
        let appended = client.append(batch(&["a", "b"], None)).await.expect("appended");
        assert_eq!(appended.first_offset, Offset(first));
    }
}
